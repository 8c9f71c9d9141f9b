//! What the status says of self-healing, and of the recovery from damage.

use node_cluster::RetainedRange;
use node_env::{Metric, metrics};
use node_repair::{Recovery, purge_problems};

use crate::context::MonitorContext;

pub(super) fn notices(node: &MonitorContext) -> Vec<String> {
    let mut notices = node.group0.reports().healing.load().notices.clone();
    let delivery = node.group0.reports().delivery.load();
    notices.extend(delivery.obstacle.iter().map(|why| {
        format!("This node cannot deliver the rows of replicas that were rebuilt without it: {why}")
    }));
    let recovery = Recovery {
        repairs: &node.repairs,
        state: &node.published.load(),
        losses: &node.storage.for_repair().lost_ranges(),
        down: &node.liveness.down.load(),
        is_automatic: node.config.load().options.auto_repair_enabled,
        now: node.env.clock.expiry_seconds(),
    };
    notices.extend(recovery.problems());
    notices.extend(purge_problems(
        recovery.state,
        recovery.repairs,
        node.config.load().options.auto_repair_interval_in_seconds,
        recovery.now,
    ));
    if !node.group0.reports().quorum_keyspaces.load().is_empty() {
        notices.push(
            "This node is cut off from the Raft leader, and self-healing may have rebuilt its replicas, so its requests need a quorum at every consistency level; if the other nodes are dead, set self_healing_delay_in_s to 0 on this one".to_owned(),
        );
    }
    let lease = *node.group0.reports().lease.load();
    if lease.is_some_and(|until| until <= node.env.clock.monotonic()) {
        notices.push(
            "This node has no lease from the Raft leader, so its requests need a quorum and at least two replicas; if the other nodes are dead, set require_lease_to_answer_alone to false on this one".to_owned(),
        );
    }
    notices
}

pub(super) fn metrics(node: &MonitorContext) -> Vec<Metric> {
    let state = node.published.load();
    let (reports, healing) = (node.group0.reports(), &state.topology.healing);
    let (status, delivery) = (reports.healing.load(), reports.delivery.load());
    metrics! {
        /// Time for which a node is down before its replicas are rebuilt; 0 if self-healing is off.
        Gauge "messina_self_healing_delay_seconds" = u64::from(status.delay_s),
        /// 1 while self-healing should rebuild replicas and cannot; `/health` says why.
        Gauge "messina_self_healing_blocked" = status.is_blocked,
        /// Nodes of the cluster that self-healing has marked out.
        Gauge "messina_nodes_out" = healing.out.len(),
        /// Nodes of the cluster whose maintenance is announced.
        Gauge "messina_nodes_in_maintenance" = healing.maintenance.len(),
        /// Token ranges that this node keeps of replicas that were rebuilt without it, until it has delivered their rows.
        Gauge "messina_retained_ranges" = RetainedRange::all(&state.system_cache).len(),
        /// Rows of such ranges that a replica lacked and has taken.
        Counter "messina_retained_rows_delivered_total" = delivery.delivered_rows,
        /// Rows of such ranges that a replica lacked, and that were too old to be delivered.
        Counter "messina_retained_rows_too_old_total" = delivery.too_old_rows.values().sum::<u64>(),
    }
}
