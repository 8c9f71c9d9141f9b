//! The steps that end requests once their tablets have moved.

use cql_types::HostId;
use node_cluster::ClusterState;
use system_tables::types::{NodeRequest, NodeState};

use crate::plan::Plan;
use crate::removal::replication_reached;
use crate::step::TopologyStep;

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
    (state.tablets_naming(emptied) == 0).then_some(step)
}

/// The steps of all requests that the moves of tablets have completed, or that `plan` finds impossible.
#[must_use]
pub fn request_steps(state: &ClusterState, plan: &Plan) -> Vec<TopologyStep> {
    let topology = &state.topology;
    let nodes = topology
        .nodes
        .keys()
        .filter_map(|host| node_request_step(state, *host));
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
