//! A decommission, as the leaving node runs it.
//!
//! [`decommission`] records the request in group 0, and the balancer moves the node's tablets away. Then
//! [`run`] stops serving clients, and hands over the writes that only this node knows of.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use node_api::AdminError;
use node_archive::Archive;
use node_cluster::{ClusterState, LocalProgress, RetainedRange};
use node_coordinator::{Coordinator, CoordinatorOptions, HintBacklog};
use node_env::{Deadline, Published, injected_bug};
use node_group0::{Group0Handle, NodeOperation};
use node_liveness::Liveness;
use node_replica::ShardHandle;
use node_views::ViewChecks;
use parking_lot::Mutex;
use system_tables::types::NodeState;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::LOGGER;
use crate::operations::{OperationContext, await_request, rejected, request};

/// Drivers have been told that the node is gone, and act on that after about a second.
const CLIENT_GRACE: Duration = Duration::from_secs(2);

/// Hints for a node that stays down do not hold it back for longer, unless they are the only copies of writes at ANY.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(300);

/// A location that is down does not hold it back for longer; the archive then has a gap.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(60);

const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Between two searches for such copies.
const SEARCH_INTERVAL: Duration = Duration::from_secs(10);

/// The handles that the last step of a decommission uses.
pub struct DecommissionContext {
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The handle that proposes changes to group 0.
    pub group0: Group0Handle,
    pub liveness: Liveness,
    /// The request queues of the shards, by shard number.
    pub requests: Vec<ShardHandle>,
    /// The live timeouts of requests.
    pub coordinator: Published<CoordinatorOptions>,
    /// How far the hints of all shards are delivered.
    pub hint_backlog: HintBacklog,
    /// The view checks that this node runs.
    pub view_checks: Arc<ViewChecks>,
    /// Cancelled when the node must stop serving clients, because it leaves.
    pub closes_clients: CancellationToken,
    /// What keeps a leaving node from leaving.
    pub handover: Arc<Handover>,
    /// The archive of writes.
    pub archive: Archive,
}

/// The wait of a leaving node for writes that would be lost with it.
#[derive(Debug, Default)]
pub struct Handover {
    obstacle: Mutex<Option<String>>,
    is_abandoned: CancellationToken,
}

impl Handover {
    /// What the node waits for without a time limit, and what the operator can do.
    #[must_use]
    pub fn obstacle(&self) -> Option<String> {
        self.obstacle.lock().clone()
    }

    /// Lets the node leave without those writes. Returns `false`, and does nothing, unless [`Self::obstacle`] names them.
    pub(crate) fn abandon(&self) -> bool {
        if self.obstacle.lock().is_some() {
            self.is_abandoned.cancel();
        }
        self.is_abandoned.is_cancelled()
    }
}

/// Makes the node leave, or attaches to that. `force` allows fewer replicas, and never a loss of writes.
///
/// # Errors
/// The request is rejected, or has failed.
///
/// # Cancel safety
/// Safe; it continues.
pub async fn decommission(node: &OperationContext, force: bool) -> Result<(), AdminError> {
    // In its last step the node is out of the Raft group, and can propose nothing.
    let last_step = {
        let state = node.published.load();
        let own = state.topology.nodes.get(&state.local.host_id);
        own.filter(|own| own.state == NodeState::Decommissioning)
            .and_then(|own| own.request_id)
    };
    match last_step {
        Some(request) => await_request(node, request).await,
        None => request(node, NodeOperation::Decommission { force }).await,
    }
}

/// Ends the wait of a leaving node for the writes that only it has, and waits until it has left.
///
/// # Errors
/// The node does not wait for such writes, so the operator cannot know what would be lost.
///
/// # Cancel safety
/// Safe; it continues.
pub async fn decommission_with_loss(
    node: &OperationContext,
    handover: &Handover,
) -> Result<(), AdminError> {
    if !handover.abandon() {
        return Err(rejected(
            "this node does not wait for writes that only it has, so there is no loss to accept; run `nodetool decommission` without --accept-data-loss, which names such writes if it finds any",
        ));
    }
    decommission(node, false).await
}

/// Why the node may have the only copies of view updates.
async fn pending_view_updates(node: &DecommissionContext) -> Option<String> {
    for shard in &node.requests {
        let stats = shard.stats().await;
        if stats.is_some_and(|stats| stats.has_pending_view_updates) {
            let down = node.liveness.down.load();
            let down = (node.published.load().topology).format_addresses(down.iter().copied());
            let remedy = match down {
                Some(down) => format!("start or remove the nodes that are down ({down})"),
                None => "run `nodetool health` on the other nodes".to_owned(),
            };
            return Some(format!(
                "too few replicas take its view updates, without which views need `nodetool viewcheck --repair`; {remedy}"
            ));
        }
    }
    None
}

/// Why the node may have the only copies of rows of replicas that were rebuilt without it.
fn undelivered_rows(node: &DecommissionContext) -> Option<String> {
    let state = node.published.load();
    if !RetainedRange::any(&state.system_cache)
        || injected_bug!(state.local.bugs, LeaveWithRetainedRows)
    {
        return None;
    }
    let status = node.group0.reports().delivery.load();
    Some(format!(
        "it has yet to deliver the rows of replicas that were rebuilt without it ({})",
        status.obstacle.as_deref().unwrap_or("this is under way")
    ))
}

/// All that the node may have the only copy of: the operator accepts the loss of everything at once.
async fn find_obstacle(node: &DecommissionContext, coordinator: &Coordinator) -> Option<String> {
    let mut causes = Vec::from_iter(pending_view_updates(node).await);
    causes.extend(undelivered_rows(node));
    match coordinator.hints().find_only_copies().await {
        Ok(hosts) if hosts.is_empty() => {}
        Ok(hosts) => {
            let topology = &node.published.load().topology;
            let names = hosts.into_iter().map(|host| {
                let address = topology.format_addresses([host]);
                format!("node {}", address.unwrap_or_default())
            });
            causes.push(format!(
                "it has the only copy of writes at ANY for {}; start each, check its health, or remove it",
                Vec::from_iter(names).join(", ")
            ));
        }
        Err(why) => causes.push(format!("it cannot read its hints: {why}")),
    }
    (!causes.is_empty()).then(|| causes.join(". Also, "))
}

/// Waits until there is no such obstacle, or the operator accepts the loss.
async fn await_only_copies(node: &DecommissionContext, coordinator: &Coordinator) {
    let (handover, address) = (&node.handover, node.published.load().local.listen_address);
    while let Some(why) = find_obstacle(node, coordinator).await {
        let line = format!(
            "node {address} cannot leave, because {why}. To lose these writes instead, run `nodetool decommission --accept-data-loss` on {address}"
        );
        if handover.obstacle.lock().replace(line.clone()).as_ref() != Some(&line) {
            tracing::warn!(target: LOGGER, "{line}");
        }
        let abandoned = Deadline::after(SEARCH_INTERVAL).run(handover.is_abandoned.cancelled());
        if abandoned.await.is_ok() {
            tracing::warn!(
                target: LOGGER,
                why,
                "leaving without the writes that only this node has, as the operator has accepted"
            );
            break;
        }
    }
    *handover.obstacle.lock() = None;
}

/// Waits until all tablets have left the node, and then lets it leave. It runs on one shard, and
/// never ends.
pub fn run(node: DecommissionContext, coordinator: Rc<Coordinator>) -> LocalBoxFuture<'static, ()> {
    Box::pin(leave_when_empty(node, coordinator))
}

async fn leave_when_empty(node: DecommissionContext, coordinator: Rc<Coordinator>) {
    let mut states = node.published.subscribe();
    let host = states.load().local.host_id;
    while states.load().topology.nodes.get(&host).map(|own| own.state)
        != Some(NodeState::Decommissioning)
    {
        states.changed().await;
    }
    drop(states);
    tracing::info!(
        target: LOGGER,
        "all tablets have left this node; closing client connections, and handing over hints, view updates and logged batches"
    );
    sleep(CLIENT_GRACE).await;
    node.closes_clients.cancel();
    let write_timeout = node.coordinator.load().write_timeout;
    sleep(write_timeout.min(CLIENT_GRACE)).await;
    let handover = async {
        while !coordinator.batchlog().replay_all().await {
            sleep(write_timeout).await;
        }
        for shard in &node.requests {
            while shard
                .stats()
                .await
                .is_some_and(|stats| stats.has_pending_view_updates)
            {
                sleep(RETRY_INTERVAL).await;
            }
        }
        node.hint_backlog.settled(write_timeout).await;
        while node.hint_backlog.queues() > 0 {
            sleep(RETRY_INTERVAL).await;
        }
    };
    if Deadline::after(HANDOVER_TIMEOUT)
        .run(handover)
        .await
        .is_err()
    {
        await_only_copies(&node, &coordinator).await;
        tracing::warn!(
            target: LOGGER,
            "leaving with hints or logged batches that could not be delivered; the replicas that are down miss these writes until they are repaired"
        );
    } else if undelivered_rows(&node).is_some() {
        await_only_copies(&node, &coordinator).await;
    }
    if node.view_checks.required() > 0 {
        tracing::warn!(
            target: LOGGER,
            "leaving with unfinished view checks; run `nodetool viewcheck --repair` on another node"
        );
    }
    node.archive.finish(ARCHIVE_TIMEOUT).await;
    let progress = &node.group0.reports().progress;
    progress.publish_with(|old| {
        Arc::new(LocalProgress {
            is_ready_to_leave: true,
            ..LocalProgress::clone(old)
        })
    });
    std::future::pending().await
}
