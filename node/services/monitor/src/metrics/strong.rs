//! The metrics and the problems of strongly consistent tables.

use node_cluster::{ClusterFeature, ClusterState};
use node_env::{Metric, metrics};
use node_membership::strong_replicas::lost_majority::lost_tablets;

use crate::context::MonitorContext;

pub(super) fn metrics(node: &MonitorContext, unavailable: u64) -> Vec<Metric> {
    let cluster = metrics! {
        /// Strongly consistent tablets of the cluster that lack a majority, because their replicas are down, starting or suspended.
        Gauge "messina_strong_tablets_unavailable" = unavailable,
    };
    [cluster, node.strong.metrics()].concat()
}

/// Anybody may read the status, so it names no keys. A bug report leaves out what follows the colon.
fn blocked(node: &MonitorContext) -> Option<String> {
    const NAMED_MAX: usize = 3;
    let transactions = node.strong.transactions();
    let count = Some(transactions.blocked_partitions()).filter(|count| *count > 0)?;
    let reports = transactions.reports();
    let blocked = reports
        .iter()
        .flat_map(|one| &one.partitions)
        .filter(|one| one.is_blocked);
    let named = Vec::from_iter(blocked.take(NAMED_MAX).map(ToString::to_string)).join(", ");
    Some(format!(
        "{count} partitions are blocked by transactions that wait for a tablet without a leader, such as: {named}; start the nodes that are down, and see `messina nodetool transactions`"
    ))
}

/// For the status of the node.
pub(super) fn problems(
    node: &MonitorContext,
    state: &ClusterState,
    unavailable: u64,
) -> impl Iterator<Item = String> + use<> {
    let (lost, leaderless, failed) = (
        lost_tablets(state).count(),
        node.strong.leaderless_groups(),
        node.strong.failed_groups(),
    );
    let quorum = if lost > 0 {
        Some(format!(
            "{lost} strongly consistent tablets have lost their Raft majority; see `messina nodetool recovertablets`"
        ))
    } else if unavailable > 0 {
        Some(format!(
            "{unavailable} strongly consistent tablets have no Raft majority, and take no writes; start the nodes that are down, or if they are gone for good, run `messina nodetool recover --all`"
        ))
    } else {
        (leaderless > 0).then(|| {
            format!("{leaderless} strongly consistent tablets have no Raft leader; start the nodes that are down, and check the network between their replicas")
        })
    };
    let failed = (failed > 0).then(|| {
        format!("{failed} replicas of strongly consistent tablets have stopped after an error, which the log names; restart or replace the node")
    });
    let suspended = match node.strong.suspended_groups() {
        0 if node.strong.awaits_suspects() && state.tablets.strongly_consistent().next().is_some() => Some(
            "the strongly consistent replicas of this node may have lost writes, and wait for a Raft quorum of the cluster; start the nodes that are down".to_owned(),
        ),
        0 => None,
        count if !state.feature_enabled(ClusterFeature::TabletLogTimes) => Some(format!(
            "{count} strongly consistent replicas of this node may have lost writes, and are rebuilt when all nodes run this release; finish the upgrade"
        )),
        count => Some(format!(
            "{count} strongly consistent replicas of this node may have lost writes, and are rebuilt as soon as the other replicas respond; start the nodes that are down, or remove them"
        )),
    };
    quorum
        .into_iter()
        .chain(failed)
        .chain(suspended)
        .chain(blocked(node))
}
