//! Admission of a joining node: the checks that it must pass.

use std::collections::BTreeSet;
use std::net::IpAddr;

use cql_types::{HostId, WriteTime};
use node_cluster::{ClusterFeature, ClusterNode, ClusterState, Topology};
use system_tables::types::{NodeRequest, NodeState};

use crate::join_request::JoinRequest;
use crate::member::member_id;
use crate::names::{Applicant, NameConflict, check_name, name_owner};
use crate::operations::{OperationError, check_dead, check_not_replaced, find_node};
use crate::removal::{RemovalError, check_data_loss};
use crate::tokens::{TokenError, parse_tokens};

/// As in Cassandra.
const TOKENS_MAX: u32 = 1_536;

/// The largest clock skew of a joining node: its writes compete with those of the others by timestamp.
const CLOCK_SKEW_MAX_MICROS: u64 = 10_000_000;

/// The status of a node that asks to join.
#[derive(Debug, PartialEq, Eq)]
pub enum JoinStatus {
    /// It is not in the topology, and passes all checks.
    New,
    /// Its request is recorded, and not decided yet.
    Pending,
    /// It may fetch a snapshot.
    Admitted,
    /// It cannot have its name yet, and keeps asking.
    Waiting(Box<NameConflict>),
    /// It must not join.
    Rejected(JoinRejection),
}

/// Why a node must not join. The text is sent to that node, and stored with its request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum JoinRejection {
    /// It is configured for another cluster.
    #[error(
        "cluster name mismatch: the cluster is {cluster:?}, but the node has cluster_name {node:?}; correct cluster_name or the seeds"
    )]
    ClusterName {
        /// The name of this cluster.
        cluster: String,
        /// The name in the request.
        node: String,
    },
    /// It would have the Raft member id of this node.
    #[error(
        "its host id has the same first half as that of node {0}; start it with an empty data directory to get a new one"
    )]
    MemberIdTaken(HostId),
    /// A normal node has its address.
    #[error(
        "its address {address} belongs to node {owner}; start it with the data directory of that node, or at another address, or \
         with --replace-node-first-boot {owner} if that directory is lost"
    )]
    AddressTaken {
        /// The address in the request.
        address: IpAddr,
        /// The node that has it.
        owner: HostId,
    },
    /// A node at another address, if that is known, has its host id.
    #[error(
        "its host id belongs to the node at {}; if its data directory is a copy, start it with an empty one",
        .0.map_or("another address".to_owned(), |address| address.to_string())
    )]
    HostIdTaken(Option<IpAddr>),
    /// Its host id has left the cluster.
    #[error(
        "its host id was rejected or removed earlier; start it with an empty data directory to get a new one"
    )]
    Left,
    /// It reports fewer than one shard.
    #[error("it reports an invalid shard count of {0}")]
    ShardCount(i32),
    /// Its clock is ahead by so many µs, or behind if they are negative.
    #[error(
        "its clock is {} s {} that of the cluster, so later writes would lose to earlier ones; \
         synchronize the clocks and restart it",
        .0.unsigned_abs() / 1_000_000,
        if *.0 > 0 { "ahead of" } else { "behind" }
    )]
    ClockSkew(i64),
    /// It lacks these enabled features.
    #[error(
        "it does not support {}, which this cluster uses; run the same version as the other nodes",
        .0.join(", ")
    )]
    MissingFeatures(Vec<String>),
    /// It has been unreachable for much longer than a restart takes.
    #[error("it became unreachable while joining and did not come back")]
    Abandoned,
    /// It is unreachable, and keeps the cluster from enabling this feature.
    #[error("it became unreachable while joining and lacks {0}, which all members support")]
    BlocksFeature(String),
    /// It asks for what the cluster cannot do yet.
    #[error(
        "replacing a node, initial_token and join_ring: false need all nodes at this release; upgrade them first"
    )]
    MigrationDisabled,
    /// It cannot have the tokens that it asks for.
    #[error("Failed to assign tokens: {0}")]
    Tokens(#[from] TokenError),
    /// It asks for more tokens than a node may have.
    #[error("it asks for {0} tokens, and the limit is {TOKENS_MAX}; lower num_tokens")]
    TooManyTokens(u32),
    /// The node that it names cannot be replaced.
    #[error("it cannot replace that node: {0}")]
    Replace(#[from] OperationError),
    /// It is in another place than the node that it replaces.
    #[error(
        "the node that it replaces is in data center {data_center}, rack {rack}; give it the same dc and rack"
    )]
    OtherRack {
        /// That of the dead node.
        data_center: String,
        /// That of the dead node.
        rack: String,
    },
}

impl JoinRequest {
    /// The node that has its name.
    #[must_use]
    pub fn name_owner(&self, topology: &Topology) -> Option<HostId> {
        name_owner(topology, self.name.as_deref()?)
    }

    fn name_conflict(
        &self,
        state: &ClusterState,
        down: &BTreeSet<HostId>,
    ) -> Option<Box<NameConflict>> {
        let replaces = self
            .replace
            .as_ref()
            .map(|old| find_node(&state.topology, old));
        let applicant = Applicant {
            name: self.name.as_deref()?,
            data_center: &self.data_center,
            rack: &self.rack,
            joins_ring: self.num_tokens != Some(0),
            // `check_place` rejects an unknown node.
            replaces: replaces.transpose().ok()?,
        };
        check_name(state, &applicant, down).err()
    }

    /// The node that it replaces, if any, and all that it excludes.
    ///
    /// # Errors
    /// It names a node that the cluster does not have.
    pub fn dead_nodes(
        &self,
        topology: &Topology,
    ) -> Result<(Option<HostId>, BTreeSet<HostId>), OperationError> {
        let Some(replace) = &self.replace else {
            let owner = self.name_owner(topology);
            return Ok((owner, owner.into_iter().collect()));
        };
        let find = |name: &String| find_node(topology, name);
        let all = self.ignore_nodes.iter().chain([replace]).map(find);
        Ok((Some(find(replace)?), all.collect::<Result<_, _>>()?))
    }
}

impl JoinRejection {
    /// Whether its cause may be that the member is behind, or is still founding the cluster.
    #[must_use]
    pub const fn needs_barrier(&self) -> bool {
        matches!(
            self,
            Self::Replace(OperationError::UnknownNode(_)) | Self::MigrationDisabled
        )
    }

    /// The earliest time that was acceptable at `now`, if the request had an earlier one. It may just have been delayed.
    #[must_use]
    pub const fn earliest_clock(&self, now: WriteTime) -> Option<WriteTime> {
        match self {
            Self::ClockSkew(..0) => Some(WriteTime(
                now.0.saturating_sub_unsigned(CLOCK_SKEW_MAX_MICROS),
            )),
            _ => None,
        }
    }

    /// Whether its cause ends by itself: no node lacks the feature, so it is about to be enabled.
    #[must_use]
    pub fn is_temporary(&self, topology: &Topology) -> bool {
        let mut nodes = topology.present();
        *self == Self::MigrationDisabled
            && nodes.all(|(_, node)| node.supports(ClusterFeature::TabletMigration))
    }
}

/// Decides on the request of `host`; `now` is the local time, and `down` are the nodes that may be replaced.
#[must_use]
pub fn check_join(
    request: &JoinRequest,
    host: HostId,
    state: &ClusterState,
    down: &BTreeSet<HostId>,
    now: WriteTime,
) -> JoinStatus {
    let status = if state.local.cluster_name != request.cluster_name {
        Err(JoinRejection::ClusterName {
            cluster: state.local.cluster_name.clone(),
            node: request.cluster_name.clone(),
        })
    } else if let Some(node) = state.topology.nodes.get(&host) {
        check_known_node(node, request)
    } else if let Some(conflict) = request.name_conflict(state, down) {
        Ok(JoinStatus::Waiting(conflict))
    } else {
        check_place(request, state, down)
            .and_then(|replaced| check_new_node(request, host, replaced, &state.topology, now))
            .map(|()| JoinStatus::New)
    };
    status.unwrap_or_else(|rejection| {
        tracing::debug!(node = %host, %rejection, "join request rejected");
        JoinStatus::Rejected(rejection)
    })
}

fn check_known_node(
    node: &ClusterNode,
    request: &JoinRequest,
) -> Result<JoinStatus, JoinRejection> {
    let is_same = node.addresses == Some(request.addresses());
    match node.state {
        // A node may restart at another address during its join. It commits that address once it is normal.
        NodeState::None => Ok(JoinStatus::Pending),
        NodeState::Bootstrapping => Ok(JoinStatus::Admitted),
        NodeState::Normal if is_same => Ok(JoinStatus::Admitted),
        NodeState::Left => Err(JoinRejection::Left),
        NodeState::Replacing
        | NodeState::Normal
        | NodeState::Decommissioning
        | NodeState::Removing
        | NodeState::Rebuilding => Err(JoinRejection::HostIdTaken(
            node.addresses.map(|addresses| addresses.internal),
        )),
    }
}

/// Checks the tokens or the place of a dead node that it asks for; returns that node.
fn check_place(
    request: &JoinRequest,
    state: &ClusterState,
    down: &BTreeSet<HostId>,
) -> Result<Option<HostId>, JoinRejection> {
    let topology = &*state.topology;
    if request.needs_migration() && !state.feature_enabled(ClusterFeature::TabletMigration) {
        return Err(JoinRejection::MigrationDisabled);
    }
    if let Some(count) = request.num_tokens.filter(|count| *count > TOKENS_MAX) {
        return Err(JoinRejection::TooManyTokens(count));
    }
    request
        .initial_token
        .as_deref()
        .map(parse_tokens)
        .transpose()?;
    let (replaced, dead) = request.dead_nodes(topology)?;
    let Some((replaced, old)) = replaced.and_then(|host| Some((host, topology.nodes.get(&host)?)))
    else {
        return Ok(None);
    };
    dead.iter()
        .try_for_each(|host| check_dead(topology, *host, down))?;
    if old.request == Some(NodeRequest::Remove) {
        let name = topology.format_addresses([replaced]).unwrap_or_default();
        return Err(OperationError::Busy(name, NodeRequest::Remove.stored()).into());
    }
    check_not_replaced(topology, replaced)?;
    if (&old.data_center, &old.rack) != (&request.data_center, &request.rack) {
        let (data_center, rack) = (old.data_center.clone(), old.rack.clone());
        return Err(JoinRejection::OtherRack { data_center, rack });
    }
    match check_data_loss(state, &dead) {
        // The operator has accepted that loss by a recovery or a forced removal, and they cannot come back.
        Err(RemovalError::Quorum { .. }) if dead.iter().all(|host| topology.is_excluded(*host)) => {
        }
        checked => checked.map_err(OperationError::from)?,
    }
    Ok(Some(replaced))
}

fn check_new_node(
    request: &JoinRequest,
    host: HostId,
    replaced: Option<HostId>,
    topology: &Topology,
    now: WriteTime,
) -> Result<(), JoinRejection> {
    let mut hosts = topology.nodes.keys();
    if let Some(other) = hosts.find(|other| member_id(**other) == member_id(host)) {
        return Err(JoinRejection::MemberIdTaken(*other));
    }
    let address = request.internal;
    let has_address = |(host, node): &(HostId, &ClusterNode)| {
        // Names tell a node that has lost its directory from one that has only got the address of another.
        (request.name.is_none() || node.name.is_none())
            && topology.is_member(*host)
            && Some(*host) != replaced
            && node.addresses.is_some_and(|at| at.internal == address)
    };
    if let Some((owner, _)) = topology.present().find(has_address) {
        return Err(JoinRejection::AddressTaken { address, owner });
    }
    if request.shards < 1 {
        return Err(JoinRejection::ShardCount(request.shards));
    }
    let skew = request.clock.saturating_sub(now.0);
    if skew.unsigned_abs() > CLOCK_SKEW_MAX_MICROS {
        return Err(JoinRejection::ClockSkew(skew));
    }
    check_features(topology, &request.features)
}

/// Rejects a node that does not support all enabled features.
pub(crate) fn check_features(
    topology: &Topology,
    supported: &BTreeSet<String>,
) -> Result<(), JoinRejection> {
    let missing = Vec::from_iter(topology.features.difference(supported).cloned());
    if missing.is_empty() {
        Ok(())
    } else {
        Err(JoinRejection::MissingFeatures(missing))
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;
    use crate::fixtures::{NOW, cluster, host, request};

    /// The response to a node that joins the cluster of node 1, in which node 2 has the given state.
    fn response(id: HostId, state: NodeState, change: impl Fn(&mut JoinRequest)) -> String {
        let state = cluster(&[(1, NodeState::Normal), (2, state)]);
        let mut request = request();
        change(&mut request);
        match check_join(&request, id, &state, &BTreeSet::new(), NOW) {
            JoinStatus::Rejected(rejection) => rejection.to_string(),
            status => format!("{status:?}"),
        }
    }

    #[test]
    fn rejections_name_cause_and_remedy() {
        let new = |change: fn(&mut JoinRequest)| {
            response(host(3, 1), NodeState::Normal, |request| {
                request.internal = Ipv4Addr::new(127, 0, 0, 3).into();
                change(request);
            })
        };
        assert!(
            response(host(3, 1), NodeState::Normal, |_| {})
                .starts_with("its address 127.0.0.2 belongs to node")
        );
        assert_eq!(new(|_| {}), "New");
        assert_eq!(
            new(|request| request.cluster_name = "other".to_owned()),
            "cluster name mismatch: the cluster is \"test\", but the node has cluster_name \"other\"; correct cluster_name or the seeds"
        );
        assert_eq!(
            new(|request| request.clock -= 11_000_000),
            "its clock is 11 s behind that of the cluster, so later writes would lose to earlier ones; \
             synchronize the clocks and restart it"
        );
        assert_eq!(
            new(|request| {
                request.features.remove("two");
            }),
            "it does not support two, which this cluster uses; run the same version as the other nodes"
        );
        assert_eq!(
            new(|request| request.shards = -1),
            "it reports an invalid shard count of -1"
        );
        assert_eq!(
            response(host(2, 9), NodeState::Normal, |_| {}),
            "its host id has the same first half as that of node 00000000-0000-0002-0000-000000000001; \
             start it with an empty data directory to get a new one"
        );
        let known = |state| response(host(2, 1), state, |_| {});
        assert_eq!(known(NodeState::None), "Pending");
        assert_eq!(known(NodeState::Bootstrapping), "Admitted");
        assert_eq!(
            known(NodeState::Left),
            "its host id was rejected or removed earlier; start it with an empty data directory to get a new one"
        );
        let elsewhere = |request: &mut JoinRequest| request.native_port = 9043;
        assert_eq!(response(host(2, 1), NodeState::None, elsewhere), "Pending");
        assert_eq!(
            response(host(2, 1), NodeState::Bootstrapping, elsewhere),
            "Admitted"
        );
        assert_eq!(
            response(host(2, 1), NodeState::Normal, elsewhere),
            "its host id belongs to the node at 127.0.0.2; if its data directory is a copy, start it with an empty one"
        );
    }
}
