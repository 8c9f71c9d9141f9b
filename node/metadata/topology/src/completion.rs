//! The steps that end requests once their tablets have moved.

use cql_types::HostId;
use node_cluster::ClusterState;
use system_tables::types::{NodeRequest, NodeState};

use crate::plan::Plan;
use crate::removal::{check_removal, replication_reached};
use crate::step::TopologyStep;

/// How many replicas a node has, with those of the nodes that it has replaced: it may have been lost
/// before it had rebuilt them.
#[must_use]
pub fn tablets_to_rebuild(state: &ClusterState, host: HostId) -> usize {
    let nodes = &state.topology.nodes;
    let chain = std::iter::successors(Some(host), |host| nodes.get(host)?.replaces);
    chain
        .take(nodes.len())
        .map(|host| state.tablets_naming(host))
        .sum()
}

/// The step that a node's request has reached by the moves of tablets, if any. It looks at all tablets.
#[must_use]
pub fn node_request_step(state: &ClusterState, host: HostId) -> Option<TopologyStep> {
    let node = state.topology.nodes.get(&host)?;
    let (emptied, step) = match (node.state, node.request?) {
        (NodeState::Normal, NodeRequest::Leave) => (host, TopologyStep::Drained(host)),
        (NodeState::Left, NodeRequest::Remove) => (host, TopologyStep::CompleteRequest(host)),
        (NodeState::Normal, NodeRequest::Replace) => {
            (node.replaces?, TopologyStep::CompleteRequest(host))
        }
        _ => return None,
    };
    (tablets_to_rebuild(state, emptied) == 0).then_some(step)
}

/// The steps of all requests that the moves of tablets have completed, or that `plan` finds impossible.
#[must_use]
pub fn request_steps(state: &ClusterState, plan: &Plan) -> Vec<TopologyStep> {
    let topology = &state.topology;
    let nodes = topology.nodes.iter().filter_map(|(host, node)| {
        // A factor may have risen, or another node may have gone, since the request was checked.
        let is_draining = (node.state, node.request, node.is_forced)
            == (NodeState::Normal, Some(NodeRequest::Leave), false);
        match is_draining.then(|| check_removal(state, &[*host].into(), false)) {
            Some(Err(refusal)) => Some(TopologyStep::FailDrain(*host, refusal.to_string())),
            Some(Ok(())) | None => node_request_step(state, *host),
        }
    });
    let failed = plan
        .undrainable
        .iter()
        .map(|(host, reason)| TopologyStep::FailDrain(*host, reason.clone()));
    let changes = topology.replication_changes.iter();
    let reached =
        changes.filter(|(keyspace, change)| replication_reached(state, keyspace, &change.goal));
    let reached =
        reached.map(|(keyspace, _)| TopologyStep::CompleteReplicationChange(keyspace.clone()));
    let idle = state.has_idle_session() && plan.actions.is_empty();
    let closed = idle.then_some(TopologyStep::CloseSession);
    nodes.chain(failed).chain(reached).chain(closed).collect()
}
