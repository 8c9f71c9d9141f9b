//! What topology requests wait for when no tablet does.

use cql_types::HostId;
use node_cluster::ClusterState;
use system_tables::types::NodeState;

use super::{OperationContext, pending_requests};

/// A line for each cause that neither the balancer nor a transition knows of. `obstacle` is what
/// keeps this node from leaving, if anything does.
pub fn of_requests(
    node: &OperationContext,
    state: &ClusterState,
    obstacle: Option<String>,
) -> Vec<String> {
    let (topology, down) = (&state.topology, node.liveness.down.load());
    let down = down
        .iter()
        .copied()
        .filter(|host| !topology.is_excluded(*host));
    let down = topology.format_addresses(down);
    let has_work = pending_requests(state) > 0 || state.tablets.has_transitions();
    let mut lines = Vec::new();
    if let Some(down) = down
        .as_ref()
        .filter(|_| has_work && node.group0.leader() == HostId::default())
    {
        lines.push(format!(
            "all changes wait for a Raft leader; start the nodes that are down ({down}), or see `nodetool recover`"
        ));
    }
    let leaving = topology
        .present()
        .filter(|(_, one)| one.state == NodeState::Decommissioning && !one.is_excluded);
    let leaving = topology.format_addresses(leaving.map(|(host, _)| host));
    if let Some(obstacle) = obstacle {
        lines.push(obstacle);
    } else if let Some((leaving, down)) = leaving.zip(down) {
        lines.push(format!(
            "the last step of a decommission ({leaving}) needs its node, and waits up to 5 minutes to deliver its hints and logged batches, or longer if it has the only copy of a write, as `nodetool decommission` there shows; these nodes are down: {down}"
        ));
    }
    lines
}
