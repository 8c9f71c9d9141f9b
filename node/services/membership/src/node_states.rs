//! The state of each node as operators see it: joining, normal, leaving or excluded.

use cql_types::HostId;
use node_api::Membership;
use node_cluster::{ClusterNode, ClusterState, Topology};
use system_tables::types::{NodeRequest, NodeState};

/// The state that operators are shown for a node.
pub fn membership(node: &ClusterNode) -> Membership {
    match (node.state, node.request) {
        _ if node.is_excluded => Membership::Excluded,
        (NodeState::Decommissioning, _) | (_, Some(NodeRequest::Leave)) => Membership::Leaving,
        (NodeState::Normal, request) if request != Some(NodeRequest::Replace) => Membership::Normal,
        _ => Membership::Joining,
    }
}

/// The nodes that an operator is shown: one that is being removed stays until its replicas are rebuilt, unless another node has
/// taken its address, by which tools tell nodes apart.
pub fn listed_nodes(topology: &Topology) -> impl Iterator<Item = (HostId, &ClusterNode)> {
    let address = |node: &ClusterNode| node.addresses.map(|at| at.internal);
    let nodes = topology.nodes.iter().map(|(host, node)| (*host, node));
    nodes.filter(move |(host, node)| {
        let is_unfinished =
            node.request == Some(NodeRequest::Remove) || topology.cancelled_removals.contains(host);
        let is_taken = || {
            let mut present = topology.present();
            present.any(|(_, other)| address(other) == address(node))
        };
        node.state != NodeState::Left || is_unfinished && !is_taken()
    })
}

/// The state that operators are shown for this node.
pub fn own_membership(state: &ClusterState) -> Membership {
    let own = state.topology.nodes.get(&state.local.host_id);
    own.map_or(Membership::Joining, membership)
}

/// What this node waits for while it replaces another, in a sentence without a full stop.
pub fn replacement_notice(state: &ClusterState) -> Option<String> {
    let replaced = replaced_node(state)?;
    Some(format!(
        "The node is not ready until the replicas of the replaced node {replaced} are rebuilt: {} tablets are left; \
         see `messina nodetool tasks`",
        node_topology::tablets_to_rebuild(state, replaced)
    ))
}

/// Says that this node has moved, and serves as no replica yet: coordinators use the address in group 0.
#[must_use]
pub fn address_notice(state: &ClusterState) -> Option<String> {
    let own = state.topology.nodes.get(&state.local.host_id)?;
    let recorded = own.addresses?.internal;
    (recorded != state.local.listen_address).then(|| {
        format!(
            "The node waits for group 0 to record its new address, which needs a Raft quorum; \
             other nodes still send their requests to {recorded}"
        )
    })
}

/// The node that this one is replacing, until its replicas are rebuilt.
pub fn replaced_node(state: &ClusterState) -> Option<HostId> {
    let own = state.topology.nodes.get(&state.local.host_id)?;
    own.replaces
        .filter(|_| own.request == Some(NodeRequest::Replace))
}

/// The nodes of the cluster but for this one.
pub(crate) fn others(state: &ClusterState) -> impl Iterator<Item = (HostId, &ClusterNode)> {
    state
        .topology
        .present()
        .filter(|(host, _)| *host != state.local.host_id)
}
