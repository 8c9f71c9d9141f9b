//! Carries out the snapshot and backup requests of operators.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use node_api::{
    AdminError, ClusterSnapshotChange, ClusterSnapshots, SnapshotApi, SnapshotRequest,
    SnapshotTable,
};
use node_snapshot::QueuedStep;
use tokio::sync::mpsc;

use crate::cluster_snapshots;
use crate::local_snapshots::{self, SnapshotContext};

/// The handles that snapshot and backup requests use.
pub struct SnapshotAdmin {
    /// The handles that snapshots use.
    pub context: SnapshotContext,
    /// The queue of the router that sends each step to its nodes.
    pub backup_steps: mpsc::Sender<QueuedStep>,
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

    fn backup_step(&self, request: Bytes) -> BoxFuture<'static, Result<Bytes, AdminError>> {
        Box::pin(local_snapshots::step(self.backup_steps.clone(), request))
    }
}
