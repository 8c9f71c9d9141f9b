//! The snapshots of this node and of the cluster, and the steps and the schedule of backups.

use axum::body::Bytes;
use futures_util::future::BoxFuture;
use node_api_types::{
    BackupSchedule, BackupScheduleRequest, ClusterSnapshotChange, ClusterSnapshots,
    SnapshotRequest, SnapshotTable,
};

use super::error::AdminError;

/// The area that [`AdminApi::snapshots`](crate::AdminApi::snapshots) returns.
pub trait SnapshotApi {
    /// The tables of all snapshots, each with the tag.
    ///
    /// # Errors
    /// The node is too busy to measure them.
    fn list(&self) -> BoxFuture<'static, Result<Vec<(String, SnapshotTable)>, AdminError>>;

    /// Takes or clears snapshots, and returns their tags.
    ///
    /// # Errors
    /// [`AdminError::Rejected`]: a name is unknown, or the tag is invalid or taken.
    fn change_snapshots(
        &self,
        request: SnapshotRequest,
    ) -> BoxFuture<'static, Result<Vec<String>, AdminError>>;

    /// The snapshots of all nodes that respond.
    ///
    /// # Errors
    /// [`AdminError::Rejected`]: some nodes run an earlier release.
    fn cluster_snapshots(&self) -> BoxFuture<'static, Result<ClusterSnapshots, AdminError>>;

    /// Takes or clears snapshots on all nodes.
    ///
    /// # Errors
    /// As [`SnapshotApi::change_snapshots`]; [`AdminError::Failed`] names the nodes that have not done it, while the others have.
    fn change_cluster_snapshots(
        &self,
        request: SnapshotRequest,
    ) -> BoxFuture<'static, Result<ClusterSnapshotChange, AdminError>>;

    /// The schedule of backups, if the cluster has one.
    ///
    /// # Errors
    /// Its rows are damaged.
    fn backup_schedule(&self) -> Result<Option<BackupSchedule>, AdminError>;

    /// Changes the schedule of backups. This node has applied the change when it returns.
    ///
    /// # Errors
    /// [`AdminError::Rejected`]: a setting is invalid, a node cannot use the location, there is no schedule, or some node is not upgraded.
    fn change_backup_schedule(
        &self,
        request: BackupScheduleRequest,
    ) -> BoxFuture<'static, Result<(), AdminError>>;

    /// Carries out an encoded step of a backup or restore. The response says whether it has failed.
    ///
    /// # Errors
    /// The node is busy or stopping.
    fn backup_step(&self, request: Bytes) -> BoxFuture<'static, Result<Bytes, AdminError>>;
}
