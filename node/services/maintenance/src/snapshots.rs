//! Carries out the snapshot and backup requests of operators.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use node_api::{
    AdminError, BackupSchedule, BackupScheduleRequest, ClusterSnapshotChange, ClusterSnapshots,
    SnapshotApi, SnapshotRequest, SnapshotTable,
};
use node_group0::Group0Handle;
use node_snapshot::QueuedStep;
use tokio::sync::mpsc;

use crate::local_snapshots::{self, SnapshotContext};
use crate::{backup_schedule, cluster_snapshots};

/// The handles that snapshot and backup requests use.
pub struct SnapshotAdmin {
    /// The handles that snapshots use.
    pub context: SnapshotContext,
    /// The queue of the router that sends each step to its nodes.
    pub backup_steps: mpsc::Sender<QueuedStep>,
    /// The handle that changes the schedule of backups.
    pub group0: Group0Handle,
}

impl SnapshotApi for SnapshotAdmin {
    fn list(&self) -> BoxFuture<'static, Result<Vec<(String, SnapshotTable)>, AdminError>> {
        Box::pin(local_snapshots::list(self.context.clone()))
    }

    fn change_snapshots(
        &self,
        request: SnapshotRequest,
    ) -> BoxFuture<'static, Result<Vec<String>, AdminError>> {
        Box::pin(local_snapshots::change(self.context.clone(), request))
    }

    fn cluster_snapshots(&self) -> BoxFuture<'static, Result<ClusterSnapshots, AdminError>> {
        let (node, steps) = (self.context.clone(), self.backup_steps.clone());
        Box::pin(cluster_snapshots::list(node, steps))
    }

    fn change_cluster_snapshots(
        &self,
        request: SnapshotRequest,
    ) -> BoxFuture<'static, Result<ClusterSnapshotChange, AdminError>> {
        let (node, steps) = (self.context.clone(), self.backup_steps.clone());
        Box::pin(cluster_snapshots::change(node, steps, request))
    }

    fn backup_schedule(&self) -> Result<Option<BackupSchedule>, AdminError> {
        let node = &self.context;
        let (check, now) = (
            node.backups.restore_check.load(),
            node.env.clock.request_time(),
        );
        backup_schedule::show(&node.published.load(), Option::as_ref(&check), now)
    }

    fn change_backup_schedule(
        &self,
        request: BackupScheduleRequest,
    ) -> BoxFuture<'static, Result<(), AdminError>> {
        let (node, steps) = (self.context.clone(), self.backup_steps.clone());
        let group0 = self.group0.clone();
        Box::pin(backup_schedule::change(node, steps, group0, request))
    }

    fn backup_step(&self, request: Bytes) -> BoxFuture<'static, Result<Bytes, AdminError>> {
        Box::pin(local_snapshots::step(self.backup_steps.clone(), request))
    }
}
