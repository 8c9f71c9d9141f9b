//! Takes a running node out of service: for a drain, a stop, or after its decommission.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use node_api::{AdminError, Membership};
use node_archive::Archive;
use node_cluster::ClusterState;
use node_env::Published;
use node_group0::Group0Handle;
use node_liveness::{Liveness, Phase};
use node_replica::ShardHandle;
use node_storage::Storage;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use crate::LOGGER;
use crate::node_states::own_membership;
use crate::operations::flush;

/// How long a stopping node waits for another one to lead the Raft log.
const STEP_DOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a node that has left stays up, so that those who wait for that get their response.
const LINGER: Duration = Duration::from_secs(3);

/// How long a drain waits for the last writes to be archived.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(30);

/// The handles that a drain or a stop uses.
pub struct DrainContext {
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The handle that proposes changes to group 0.
    pub group0: Group0Handle,
    pub liveness: Liveness,
    /// The request queues of the shards, by shard number.
    pub requests: Vec<ShardHandle>,
    /// The storage of all shards.
    pub storage: Storage,
    /// The archive of writes.
    pub archive: Archive,
}

/// Waits until the node was decommissioned, and should stop.
pub async fn left(group0: Group0Handle) {
    let mut has_left = group0.reports().has_left.subscribe();
    while !**has_left.load() {
        has_left.changed().await;
    }
    tracing::info!(target: LOGGER, "this node has left the cluster, and stops; its data directory can be deleted");
    tokio::time::sleep(LINGER).await;
}

/// Tells the other nodes to send nothing new, and lets one of them lead.
pub fn announce_stop(node: &DrainContext) -> LocalBoxFuture<'_, ()> {
    Box::pin(async move {
        node.liveness.phase.publish(Phase::Stopping);
        // Alone it leads nobody; of several, another one takes over, or is elected later.
        let has_peers = node.published.load().topology.present().nth(1).is_some();
        if has_peers
            && !*node.group0.reports().has_left.load()
            && let Err(error) = node.group0.step_down(STEP_DOWN_TIMEOUT).await
        {
            tracing::info!(target: LOGGER, %error, "failed to transfer Raft leadership; the other nodes will elect a leader");
        }
    })
}

/// Drains the node in a task of its own, which goes on if the operator stops waiting.
#[derive(Clone)]
pub struct Drainer {
    requests: mpsc::Sender<oneshot::Sender<Result<(), AdminError>>>,
    is_drained: Arc<AtomicBool>,
}

impl Drainer {
    /// The handle and its task. That cancels `stops_cql`, and waits for `closed`, which has a token for each shard.
    pub fn new(
        node: DrainContext,
        stops_cql: CancellationToken,
        closed: Vec<CancellationToken>,
    ) -> (Self, LocalBoxFuture<'static, ()>) {
        let (requests, mut incoming) = mpsc::channel(1);
        let drainer = Self {
            requests,
            is_drained: Arc::default(),
        };
        let is_drained = Arc::clone(&drainer.is_drained);
        let task = async move {
            while let Some(reply) = incoming.recv().await {
                let result = drain(&node, &stops_cql, &closed).await;
                is_drained.fetch_or(result.is_ok(), Ordering::Relaxed);
                drop(reply.send(result));
            }
            // The task is vital: it must not end before the node.
            std::future::pending().await
        };
        (drainer, Box::pin(task))
    }

    /// Whether a drain has succeeded.
    pub fn is_drained(&self) -> bool {
        self.is_drained.load(Ordering::Relaxed)
    }

    /// Stops serving clients, flushes all shards, and waits for both.
    pub async fn drain(&self) -> Result<(), AdminError> {
        let (reply, response) = oneshot::channel();
        self.requests
            .send(reply)
            .await
            .map_err(|_| AdminError::Stopping)?;
        response.await.unwrap_or(Err(AdminError::Stopping))
    }
}

async fn drain(
    node: &DrainContext,
    stops_cql: &CancellationToken,
    closed: &[CancellationToken],
) -> Result<(), AdminError> {
    if own_membership(&node.published.load()) == Membership::Leaving {
        let why = "the node is being decommissioned, which a drain would stall; wait for that, or abort its task first";
        return Err(AdminError::Rejected {
            why: why.to_owned(),
        });
    }
    announce_stop(node).await;
    stops_cql.cancel();
    for shard in closed {
        shard.cancelled().await;
    }
    flush(&node.requests, &node.storage, &node.published).await?;
    node.archive.finish(ARCHIVE_TIMEOUT).await;
    tracing::info!(target: LOGGER, "drained; the node serves no clients until it is restarted");
    Ok(())
}
