//! Takes, lists and clears the snapshots of this node, and queues the steps of backups.

use std::sync::Arc;

use bytes::Bytes;
use node_api::{AdminError, SnapshotRequest, SnapshotTable};
use node_cluster::ClusterState;
use node_config::Ttl;
use node_env::{Env, Published};
use node_liveness::Liveness;
use node_snapshot::{BackupService, Names, QueuedStep, Snapshots, StepError, TableUsage, Take};
use tokio::sync::{mpsc, oneshot};

/// The handles that snapshot requests use.
#[derive(Clone)]
pub struct SnapshotContext {
    /// The environment interfaces.
    pub env: Env,
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    pub liveness: Liveness,
    /// The snapshots of this node.
    pub snapshots: Arc<Snapshots>,
    /// This node's part in backups and restores.
    pub backups: Arc<BackupService>,
}

pub(crate) fn admin_error(error: impl Into<StepError>) -> AdminError {
    match error.into() {
        StepError::Transient(why) => AdminError::Failed { why },
        StepError::Permanent(why) => AdminError::Rejected { why },
    }
}

/// A table in a snapshot, and the tag.
pub(crate) fn listed(one: TableUsage) -> (String, SnapshotTable) {
    let table = SnapshotTable {
        keyspace: one.keyspace,
        table: one.table,
        total: one.total,
        live: one.live,
        created_at: one.created_at,
        expires_at: one.expires_at,
        directory: one.directory,
    };
    (one.tag, table)
}

pub(crate) async fn list(
    node: SnapshotContext,
) -> Result<Vec<(String, SnapshotTable)>, AdminError> {
    let all = node.backups.list_snapshots().await.map_err(admin_error)?;
    Ok(all.into_iter().map(listed).collect())
}

/// The snapshot that the arguments of [`SnapshotRequest::Take`] describe.
pub(crate) fn to_take(
    node: &SnapshotContext,
    tag: Option<String>,
    names: Vec<String>,
    skip_flush: bool,
    ttl: Option<String>,
) -> Result<Take, AdminError> {
    let ttl = ttl.map_or(Ok(Ttl(0)), |text| text.parse());
    let Ttl(ttl) = ttl.map_err(|why| AdminError::Rejected {
        why: format!("invalid ttl: {why}"),
    })?;
    Ok(Take {
        tag: tag.unwrap_or_else(|| (node.env.clock.write_time().0 / 1_000).to_string()),
        names: Names(names),
        ttl,
        skip_flush,
    })
}

pub(crate) async fn change(
    node: SnapshotContext,
    request: SnapshotRequest,
) -> Result<Vec<String>, AdminError> {
    match request {
        SnapshotRequest::Take {
            tag,
            names,
            skip_flush,
            ttl,
        } => {
            let take = to_take(&node, tag, names, skip_flush, ttl)?;
            let taken = node.backups.take(take, false).await;
            Ok(vec![taken.map_err(admin_error)?.tag.clone()])
        }
        SnapshotRequest::Clear { tag, names } => node
            .snapshots
            .clear(tag, Names(names))
            .await
            .map_err(admin_error),
    }
}

pub(crate) async fn step(
    queue: mpsc::Sender<QueuedStep>,
    request: Bytes,
) -> Result<Bytes, AdminError> {
    let (response, responded) = oneshot::channel();
    queue
        .send((request, response))
        .await
        .map_err(|_| AdminError::Stopping)?;
    responded.await.map_err(|_| AdminError::Stopping)
}
