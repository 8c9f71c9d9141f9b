//! What an operator asks of the cluster, and the checks of a request.
//!
//! ```text
//! decommission  normal, its tablets migrate away ─► decommissioning, it hands over hints ─► out of the Raft group ─► left
//! removenode    excluded ─► out of the Raft group ─► left, its replicas are rebuilt ─► done
//! replace       excluded ─► the new node joins ─► left and normal, its replicas are rebuilt ─► done
//! ```

use std::collections::BTreeSet;

use cql_types::{HostId, Uuid};
use node_cluster::{ClusterNode, ClusterState, Topology};
use system_tables::types::{NodeRequest, NodeState};

use crate::removal::{RemovalError, check_removal};

/// A request of an operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeOperation {
    /// The node that is asked leaves.
    Decommission {
        /// Also if tablets then have fewer replicas than their factor.
        force: bool,
    },
    /// A dead node is removed.
    Remove {
        /// That node.
        host: HostId,
        /// Other dead nodes, which are excluded too, and must be removed or replaced afterwards.
        ignore: BTreeSet<HostId>,
        /// Also if tablets then have fewer replicas than their factor, or lose data.
        force: bool,
        /// The nodes that are down for the node that is asked.
        down: BTreeSet<HostId>,
    },
    /// Dead nodes are given up, whatever is lost with them, and must be removed or replaced afterwards.
    Exclude {
        /// Those nodes.
        dead: BTreeSet<HostId>,
        /// The nodes that are down for the node that is asked.
        down: BTreeSet<HostId>,
    },
    /// Takes back a decommission whose node still has tablets.
    Cancel(Uuid),
    /// Starts or stops the balancer.
    SetBalancing(bool),
}

/// Why a request is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OperationError {
    /// The host id or address is not that of a member.
    #[error("there is no node {0} in this cluster; `nodetool status` lists the nodes")]
    UnknownNode(String),
    /// It must be dead.
    #[error("node {0} is up; decommission it, or stop it first")]
    Alive(String),
    /// It has not finished joining.
    #[error("node {0} is still joining; it is removed by itself if it stays down")]
    Joining(String),
    /// It has another request.
    #[error("node {0} has a pending {1} request; wait until that is done")]
    Busy(String, &'static str),
    /// The pending request cannot be changed.
    #[error(
        "node {0} is already being removed, without ignoring {1}; run removenode for those nodes too"
    )]
    AlreadyRemoving(String, String),
    /// No node would be left that stores data.
    #[error("no other node of the cluster can own tablets; add one first")]
    LastNode,
    /// Tablets would suffer.
    #[error(transparent)]
    Removal(#[from] RemovalError),
    /// The request is done, or cannot be taken back.
    #[error(
        "request {0} cannot be cancelled: only a decommission can, until its node has no tablets left"
    )]
    NotCancellable(Uuid),
}

/// What is left to do for a request that passes its checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Accepted {
    /// It must be recorded.
    New,
    /// The same request is pending under this id.
    Pending(Uuid),
}

fn name(topology: &Topology, host: HostId) -> String {
    topology.format_addresses([host]).unwrap_or_default()
}

fn pending(node: &ClusterNode, request: NodeRequest) -> Option<Accepted> {
    node.request_id
        .filter(|_| node.request == Some(request))
        .map(Accepted::Pending)
}

/// Checks a request that the node of `state` was given.
///
/// # Errors
/// Why it is refused.
pub fn check_operation(
    state: &ClusterState,
    operation: &NodeOperation,
) -> Result<Accepted, OperationError> {
    let topology = &*state.topology;
    let find = |host: HostId| {
        topology
            .nodes
            .get(&host)
            .ok_or_else(|| OperationError::UnknownNode(host.to_string()))
    };
    let (leaving, force, are_dead) = match operation {
        NodeOperation::SetBalancing(_) => return Ok(Accepted::New),
        NodeOperation::Exclude { dead, down } => {
            let checked = dead
                .iter()
                .try_for_each(|host| check_dead(topology, *host, down));
            return checked.map(|()| Accepted::New);
        }
        NodeOperation::Cancel(id) => {
            let is_draining = |node: &ClusterNode| {
                node.state == NodeState::Normal
                    && pending(node, NodeRequest::Leave) == Some(Accepted::Pending(*id))
            };
            return topology
                .nodes
                .values()
                .any(is_draining)
                .then_some(Accepted::New)
                .ok_or(OperationError::NotCancellable(*id));
        }
        NodeOperation::Decommission { force } => {
            let (host, node) = (state.local.host_id, find(state.local.host_id)?);
            if let Some(request) = node.request {
                return pending(node, NodeRequest::Leave)
                    .ok_or_else(|| OperationError::Busy(name(topology, host), request.stored()));
            }
            (BTreeSet::from([host]), *force, false)
        }
        NodeOperation::Remove {
            host,
            ignore,
            force,
            down,
        } => {
            if let Some(same) = pending(find(*host)?, NodeRequest::Remove) {
                let others = ignore.iter().filter(|other| !topology.is_excluded(**other));
                return match topology.format_addresses(others.copied()) {
                    None => Ok(same),
                    Some(others) => Err(OperationError::AlreadyRemoving(
                        name(topology, *host),
                        others,
                    )),
                };
            }
            let mut nodes = topology.present();
            if let Some((other, _)) = nodes.find(|(_, node)| node.replaces == Some(*host)) {
                return Err(OperationError::Busy(
                    name(topology, other),
                    NodeRequest::Replace.stored(),
                ));
            }
            let dead = ignore | &BTreeSet::from([*host]);
            dead.iter()
                .try_for_each(|host| check_dead(topology, *host, down))?;
            (dead, *force, true)
        }
    };
    let mut others = topology
        .present()
        .filter(|(host, _)| !leaving.contains(host));
    if !others.any(|(_, node)| node.accepts_tablets()) {
        return Err(OperationError::LastNode);
    }
    if !force {
        check_removal(state, &leaving, are_dead)?;
    }
    Ok(Accepted::New)
}

/// Checks that a node may be excluded.
pub(crate) fn check_dead(
    topology: &Topology,
    host: HostId,
    down: &BTreeSet<HostId>,
) -> Result<(), OperationError> {
    match topology.nodes.get(&host).map(|node| node.state) {
        None | Some(NodeState::Left) => Err(OperationError::UnknownNode(host.to_string())),
        Some(_) if !topology.is_member(host) => Err(OperationError::Joining(name(topology, host))),
        Some(_) if !down.contains(&host) && !topology.is_excluded(host) => {
            Err(OperationError::Alive(name(topology, host)))
        }
        Some(_) => Ok(()),
    }
}
