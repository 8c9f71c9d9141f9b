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

use crate::cancellation::{CANCELLABLE, cancellation};
use crate::removal::{RemovalError, check_data_loss, check_removal, lacking_factors};
use crate::resize::{Resize, ResizeError};

/// What an operator accepts of a removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Force {
    /// Keyspaces are left with fewer replicas than their factor.
    pub fewer_replicas: bool,
    /// Writes that only the dead nodes had are lost.
    pub data_loss: bool,
}

impl From<bool> for Force {
    /// Both, or neither.
    fn from(force: bool) -> Self {
        Self {
            fewer_replicas: force,
            data_loss: force,
        }
    }
}

impl Force {
    /// Checks the removal of dead nodes, except for what is accepted.
    ///
    /// # Errors
    /// All that stands against it, so that the operator needs only one more attempt.
    pub fn check(
        self,
        state: &ClusterState,
        dead: &BTreeSet<HostId>,
    ) -> Result<(), OperationError> {
        let mut risks = Vec::new();
        if !self.data_loss
            && let Err(loss) = check_data_loss(state, dead)
        {
            risks.push(format!("{loss} (with --accept-data-loss)"));
        }
        if !self.fewer_replicas {
            let lacking = lacking_factors(state, dead, true);
            risks.extend(lacking.first().map(ToString::to_string));
        }
        if risks.is_empty() {
            return Ok(());
        }
        Err(OperationError::Unforced(risks))
    }
}

/// A request of an operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeOperation {
    /// The node that is asked leaves.
    Decommission {
        /// Also if tablets then have fewer replicas than their factor.
        force: bool,
    },
    /// Nodes leave, stay or may join again by their names.
    Resize(Box<Resize>),
    /// A dead node is removed.
    Remove {
        /// That node.
        host: HostId,
        /// Other dead nodes, which are excluded too, and must be removed or replaced afterwards.
        ignore: BTreeSet<HostId>,
        /// What may happen to the tablets.
        force: Force,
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
    /// Takes back the request or transition with this id, as far as [`Cancellation`](crate::Cancellation) says.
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
    /// Several members have the address.
    #[error(
        "several nodes have the address {0}; name the node by its host ID, which `nodetool status` prints"
    )]
    SharedAddress(String),
    /// It has left, and no node has its place.
    #[error(
        "node {0} has already left the cluster, and cannot be removed or replaced again; start a new node without naming it"
    )]
    Left(String),
    /// It has left, and another node has its place.
    #[error(
        "node {0} was replaced by node {1} at {2}; if that one is dead or has lost its disk, name {1} instead"
    )]
    Replaced(String, HostId, String),
    /// Another node is joining in its place.
    #[error(
        "node {0} is being replaced by node {1} at {2}, which is still joining; if that one is gone, its join is given up \
         15 minutes after it fell silent, and this can be repeated"
    )]
    BeingReplaced(String, HostId, String),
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
    /// The cluster cannot have just these names.
    #[error(transparent)]
    Resize(#[from] ResizeError),
    /// A removal needs the operator's consent to these risks.
    #[error("{}. --dry-run lists all that is at stake", .0.join(". Also, "))]
    Unforced(Vec<String>),
    /// The request is done, or cannot be taken back.
    #[error("task {0} cannot be cancelled: {CANCELLABLE}")]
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
    match operation {
        NodeOperation::SetBalancing(_) => {}
        NodeOperation::Resize(resize) => {
            resize.plan(state)?;
        }
        NodeOperation::Exclude { dead, down } => {
            for host in dead {
                check_dead(topology, *host, down)?;
            }
        }
        NodeOperation::Cancel(id) => {
            cancellation(state, *id).ok_or(OperationError::NotCancellable(*id))?;
        }
        NodeOperation::Decommission { force } => {
            let (host, node) = (state.local.host_id, find(state.local.host_id)?);
            if let Some(request) = node.request {
                return pending(node, NodeRequest::Leave)
                    .ok_or_else(|| OperationError::Busy(name(topology, host), request.stored()));
            }
            let leaving = BTreeSet::from([host]);
            check_others_stay(topology, &leaving)?;
            if !force {
                check_removal(state, &leaving, false)?;
            }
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
            check_not_replaced(topology, *host)?;
            let dead = ignore | &BTreeSet::from([*host]);
            // The node of a cancelled removal has usually left by now.
            let mut unchecked = dead
                .iter()
                .filter(|host| !topology.cancelled_removals.contains(host));
            unchecked.try_for_each(|host| check_dead(topology, *host, down))?;
            check_others_stay(topology, &dead)?;
            force.check(state, &dead)?;
        }
    }
    Ok(Accepted::New)
}

fn check_others_stay(
    topology: &Topology,
    leaving: &BTreeSet<HostId>,
) -> Result<(), OperationError> {
    let mut others = topology
        .present()
        .filter(|(host, _)| !leaving.contains(host));
    let is_any = others.any(|(_, node)| node.accepts_tablets());
    is_any.then_some(()).ok_or(OperationError::LastNode)
}

/// Checks that no node has taken the place of this one, or is about to.
pub(crate) fn check_not_replaced(topology: &Topology, host: HostId) -> Result<(), OperationError> {
    let Some(successor) = topology.successor(host) else {
        return Ok(());
    };
    let (old, address) = (host.to_string(), name(topology, successor));
    Err(if topology.is_member(successor) {
        OperationError::Replaced(old, successor, address)
    } else {
        OperationError::BeingReplaced(old, successor, address)
    })
}

/// The node that has this host id or address, and has not left.
///
/// # Errors
/// What has become of it, if the cluster ever had it.
pub fn find_node(topology: &Topology, name: &str) -> Result<HostId, OperationError> {
    if let Some(host) = topology.find_node(name) {
        return Ok(host);
    }
    if topology.is_shared_address(name) {
        return Err(OperationError::SharedAddress(name.to_owned()));
    }
    let is_named = |(host, node): &(&HostId, &ClusterNode)| {
        name.parse() == Ok(host.0)
            || node
                .addresses
                .is_some_and(|at| name.parse() == Ok(at.internal))
    };
    let former = Vec::from_iter(
        topology
            .nodes
            .iter()
            .filter(is_named)
            .map(|(host, _)| *host),
    );
    former
        .iter()
        .try_for_each(|host| check_not_replaced(topology, *host))?;
    Err(if former.is_empty() {
        OperationError::UnknownNode(name.to_owned())
    } else {
        OperationError::Left(name.to_owned())
    })
}

/// Checks that a node may be excluded.
pub(crate) fn check_dead(
    topology: &Topology,
    host: HostId,
    down: &BTreeSet<HostId>,
) -> Result<(), OperationError> {
    match topology.nodes.get(&host).map(|node| node.state) {
        None => Err(OperationError::UnknownNode(host.to_string())),
        Some(NodeState::Left) => Err(OperationError::Left(host.to_string())),
        Some(_) if !topology.is_member(host) => Err(OperationError::Joining(name(topology, host))),
        Some(_) if topology.is_up(host, down) => Err(OperationError::Alive(name(topology, host))),
        Some(_) => Ok(()),
    }
}
