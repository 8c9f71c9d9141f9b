//! Notices that view updates may have been lost: on a shard of this node, or with a whole node.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use cql_types::{HostId, ShardId};
use futures_util::future::{LocalBoxFuture, join_all};
use node_cluster::ClusterState;
use node_coordinator::Coordinator;
use node_replica::{LossCause, PossibleLoss, PossibleLosses};
use node_storage::{ReplayReport, StorageOptions, SyncMode};
use system_tables::types::NodeState;
use tokio::time::sleep;

use super::context::ViewCheckContext;

/// The least time between two reports of a shard: without hints, every write to a dead view replica is a loss.
const REPORT_PERIOD: Duration = Duration::from_secs(1);

/// Whether a start may have found less in the commit logs than the node had acknowledged. In periodic mode view updates leave
/// before their base write is synced; a node that stops cleanly leaves nothing to replay.
pub fn may_lack_writes(options: &StorageOptions, replay: &ReplayReport) -> bool {
    !options.start_without.is_empty() || options.log.sync != SyncMode::Batch && replay.frames > 0
}

/// Requires checks for what one shard has lost; never ends.
pub fn report(node: ViewCheckContext, coordinator: Rc<Coordinator>) -> LocalBoxFuture<'static, ()> {
    Box::pin(report_periodically(node, coordinator))
}

async fn report_periodically(node: ViewCheckContext, coordinator: Rc<Coordinator>) {
    let unread = &coordinator.view_backlog().losses;
    let has_views = || node.published.load().views().next().is_some();
    if coordinator.shard() == ShardId(0) && node.may_have_lost_writes {
        if has_views() {
            unread.note(None, LossCause::CommitLog);
            require_checks(&node, unread).await;
        }
        node.unsynced_file.checks_are_recorded();
    }
    loop {
        require_checks(&node, unread).await;
        sleep(REPORT_PERIOD).await;
    }
}

/// Waits for possible losses, and until their checks are durable.
async fn require_checks(node: &ViewCheckContext, unread: &PossibleLosses) {
    let require = |loss: PossibleLoss| {
        node.view_checks
            .require(loss.table, &loss.cause.to_string())
    };
    join_all(unread.take().await.into_iter().map(require)).await;
}

/// Waits until the cluster has lost a node that is not among `known`, and this node is the one to check for it. Returns all
/// lost nodes.
///
/// The duty lies with the least host id, so it passes on when that node leaves or is lost as well.
pub(super) async fn await_lost_nodes(
    node: &ViewCheckContext,
    known: &BTreeSet<HostId>,
) -> BTreeSet<HostId> {
    let (mut states, mut excluded) = (node.published.subscribe(), 0);
    loop {
        let state = states.load();
        let nodes = &state.topology.nodes;
        let mut able = nodes
            .iter()
            .filter(|(_, one)| one.state == NodeState::Normal && !one.is_excluded);
        let count = nodes.values().filter(|one| one.is_excluded).count();
        if able
            .next()
            .is_some_and(|(host, _)| *host == state.local.host_id)
            && std::mem::replace(&mut excluded, count) != count
        {
            let lost = lost_nodes(state);
            if !lost.is_subset(known) {
                return lost;
            }
        }
        let seen = nodes.clone();
        while states.changed().await.topology.nodes.is(&seen) {}
    }
}

/// The nodes that are gone without having handed over their pending view updates, as far as the cluster remembers.
fn lost_nodes(state: &ClusterState) -> BTreeSet<HostId> {
    let requests = state.requests().into_iter();
    let removed = requests
        .filter(|request| matches!(request.kind.as_str(), "remove" | "replace"))
        .filter_map(|request| request.target);
    let present = state.topology.present().map(|(host, _)| host);
    let all = removed.chain(present);
    all.filter(|host| state.topology.is_excluded(*host))
        .collect()
}
