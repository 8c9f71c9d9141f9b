//! How nodes join: what they say of themselves, why they are refused, and which step comes next. Pure.
//!
//! ```text
//!  Join ─► none ─► bootstrapping ─► a learner, which gets the tables ─► a voter, if one is wanted ─► normal
//!            └───────────┴───► left: it lacks a feature or has fallen silent; its request says which
//! ```
//!
//! Every step follows from the agreed rows and from what the leader sees, so another leader goes on where one has stopped.

use std::collections::BTreeSet;
use std::net::IpAddr;

use cql_types::{HostId, Uuid, WriteTime};
use node_cluster::{ClusterNode, ClusterState, LocalNode, NodeAddresses, Topology, topology_key};
use node_raft::{MemberId, MemberStep, Members};
use serde::{Deserialize, Serialize};
use system_tables::types::{NodeRequest, NodeState};
use system_tables::{Change, Group0, TableError, system};

use crate::raft_rows::member_of;
use crate::requests;
use crate::versions::Versions;
use crate::voters::{Candidate, voters};

/// Clocks may differ by so much when a node joins: its writes compete with those of the others by their times.
const CLOCKS_MICROS: u64 = 10_000_000;

/// What a node is told whose join was refused or given up.
pub(crate) const LEFT: &str = "its host id was refused or removed before; start it with an empty data directory to get another one";

/// A node's description of itself when it asks to join.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct JoinRequest {
    pub(crate) cluster_name: String,
    pub(crate) data_center: String,
    pub(crate) rack: String,
    pub(crate) release: String,
    pub(crate) features: BTreeSet<String>,
    pub(crate) shards: i32,
    pub(crate) ignore_msb: u8,
    pub(crate) internal: IpAddr,
    pub(crate) clients: IpAddr,
    pub(crate) native_port: u16,
    /// Its clock, in µs.
    pub(crate) clock: i64,
}

impl JoinRequest {
    pub(crate) fn new(local: &LocalNode, versions: &Versions, now: WriteTime) -> Self {
        Self {
            cluster_name: local.cluster_name.clone(),
            data_center: local.data_center.clone(),
            rack: local.rack.clone(),
            release: versions.release.to_owned(),
            features: versions
                .features
                .iter()
                .map(|name| (*name).to_owned())
                .collect(),
            shards: local.shards.cast_signed(),
            ignore_msb: local.ignore_msb,
            internal: local.listen_address,
            clients: local.rpc_address,
            native_port: local.native_port,
            clock: now.0,
        }
    }

    fn addresses(&self) -> NodeAddresses {
        NodeAddresses {
            internal: self.internal,
            clients: self.clients,
            native_port: self.native_port,
        }
    }
}

/// How far a node is that asks to join.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// Nobody knows it, and nothing speaks against it.
    New,
    /// It has asked before, and nothing is decided.
    Asked,
    /// It may get the tables.
    Admitted,
    /// It may not join.
    Refused(String),
}

/// How far the node `host` is; `now` is the time here.
pub(crate) fn standing(
    request: &JoinRequest,
    host: HostId,
    state: &ClusterState,
    now: WriteTime,
) -> Standing {
    let refused = Standing::Refused;
    let (ours, theirs) = (&state.local.cluster_name, &request.cluster_name);
    if ours != theirs {
        return refused(format!(
            "this is cluster {ours:?}, and the node has the cluster_name {theirs:?}; set that, or other seeds"
        ));
    }
    if let Some(node) = state.topology.nodes.get(&host) {
        return known(node, request);
    }
    let same = state.topology.nodes.keys();
    let mut same = same.filter(|other| member_of(**other) == member_of(host));
    if let Some(other) = same.next() {
        return refused(format!(
            "its host id begins like that of node {other}; start it with an empty data directory to get another one"
        ));
    }
    let is_there = |node: &ClusterNode| {
        node.state == NodeState::Normal
            && node
                .addresses
                .is_some_and(|at| at.internal == request.internal)
    };
    if let Some((other, _)) = state.topology.present().find(|(_, node)| is_there(node)) {
        return refused(format!(
            "its address {} belongs to node {other}; start it with the data directory of that node, or at another address",
            request.internal
        ));
    }
    if request.shards < 1 {
        return refused(format!("it says that it has {} shards", request.shards));
    }
    let ahead = request.clock.saturating_sub(now.0);
    if ahead.unsigned_abs() > CLOCKS_MICROS {
        let (seconds, where_to) = (
            ahead.unsigned_abs() / 1_000_000,
            if ahead > 0 { "ahead of" } else { "behind" },
        );
        return refused(format!(
            "its clock is {seconds} s {where_to} that of the cluster, and later writes would lose to earlier ones; \
             synchronise the clocks and start it again"
        ));
    }
    match lacking(&state.topology, &request.features) {
        Some(why) => refused(why),
        None => Standing::New,
    }
}

fn known(node: &ClusterNode, request: &JoinRequest) -> Standing {
    let is_same = node.addresses == Some(request.addresses());
    match node.state {
        NodeState::None if is_same => Standing::Asked,
        NodeState::Bootstrapping | NodeState::Normal if is_same => Standing::Admitted,
        NodeState::Left => Standing::Refused(LEFT.to_owned()),
        NodeState::None
        | NodeState::Bootstrapping
        | NodeState::Replacing
        | NodeState::Normal
        | NodeState::Decommissioning
        | NodeState::Removing
        | NodeState::Rebuilding => {
            let place = node.addresses.map(|addresses| addresses.internal);
            let place = place.map_or("another address".to_owned(), |address| address.to_string());
            Standing::Refused(format!(
                "its host id belongs to the node at {place}; if its data directory is a copy, start it with an empty one"
            ))
        }
    }
}

pub(crate) fn lacking(topology: &Topology, features: &BTreeSet<String>) -> Option<String> {
    let lacking: Vec<&str> = topology
        .features
        .difference(features)
        .map(String::as_str)
        .collect();
    (!lacking.is_empty()).then(|| {
        let names = lacking.join(", ");
        format!("it does not know {names}, which this cluster uses; start the version that the other nodes have")
    })
}

/// Facts that the leader knows in addition to the agreed rows.
pub(crate) struct Facts<'a> {
    pub(crate) members: &'a Members,
    pub(crate) leader: MemberId,
    /// Members whose log is almost the leader's.
    pub(crate) caught_up: BTreeSet<MemberId>,
    /// Nodes that have been silent for long.
    pub(crate) silent: BTreeSet<HostId>,
    /// Those of them that have been for much longer than any restart takes.
    pub(crate) abandoned: BTreeSet<HostId>,
    /// The oldest version of the topology under which a node that is heard may still work.
    pub(crate) oldest_version: i64,
}

/// The next step of the cluster towards what was asked for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Step {
    /// Rows that all agree on.
    Topology(TopologyStep),
    /// Another set of members.
    Members(Vec<MemberStep>),
}

/// A step that is agreed on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TopologyStep {
    /// The node may get the tables.
    Admit(HostId),
    /// The node must not join.
    Refuse(HostId, String),
    /// The node has everything, and takes part.
    Welcome(HostId),
    /// All nodes are able to do this.
    Enable(BTreeSet<String>),
    /// All that are heard have drained the versions before this one, for which these requests have waited.
    Fence(i64, BTreeSet<Uuid>),
}

/// The next step; `None` if all is as it should be, or somebody must come first.
pub(crate) fn next(topology: &Topology, facts: &Facts<'_>) -> Option<Step> {
    if !topology.requests.is_empty() && facts.oldest_version >= topology.version {
        return Some(Step::Topology(TopologyStep::Fence(
            topology.version,
            topology.requests.clone(),
        )));
    }
    for (host, node) in topology.present() {
        let member = member_of(host)?;
        if let Some(why) = why_given_up(host, node, topology, facts) {
            // Out of the Raft group first: a node that is left alone takes no further step.
            return Some(if facts.members.contains(member) {
                Step::Members(vec![MemberStep::Remove(member)])
            } else {
                Step::Topology(TopologyStep::Refuse(host, why))
            });
        }
        match (node.state, node.request) {
            (NodeState::None, Some(NodeRequest::Join)) => {
                return Some(Step::Topology(match lacking(topology, &node.features) {
                    Some(why) => TopologyStep::Refuse(host, why),
                    None => TopologyStep::Admit(host),
                }));
            }
            (NodeState::Bootstrapping, _) if !facts.members.contains(member) => {
                return Some(Step::Members(vec![MemberStep::AddLearner(member)]));
            }
            (NodeState::Bootstrapping, _)
                if facts.caught_up.contains(&member) || member == facts.leader =>
            {
                // Votes first: once three nodes have said that they are ready, any of them may fail.
                if !facts.members.outgoing.is_empty() {
                    return None;
                }
                let welcome = Step::Topology(TopologyStep::Welcome(host));
                return Some(change_of_voters(topology, facts).map_or(welcome, Step::Members));
            }
            (
                NodeState::None
                | NodeState::Bootstrapping
                | NodeState::Replacing
                | NodeState::Normal
                | NodeState::Decommissioning
                | NodeState::Removing
                | NodeState::Rebuilding
                | NodeState::Left,
                _,
            ) => {}
        }
    }
    let able = common_features(topology, |_| true)?;
    if !able.is_subset(&topology.features) {
        return Some(Step::Topology(TopologyStep::Enable(able)));
    }
    change_of_voters(topology, facts).map(Step::Members)
}

/// The features that all nodes have which `counts` chooses; `None` without such nodes.
fn common_features(
    topology: &Topology,
    counts: impl Fn(HostId) -> bool,
) -> Option<BTreeSet<String>> {
    let nodes = topology.present().filter(|(host, _)| counts(*host));
    let able = nodes.map(|(_, node)| node.features.clone());
    able.reduce(|all, one| &all & &one)
}

/// Why a join is ended whose node has fallen silent. It has no rows yet, so nothing is lost.
fn why_given_up(
    host: HostId,
    node: &ClusterNode,
    topology: &Topology,
    facts: &Facts<'_>,
) -> Option<String> {
    let is_joining = matches!(node.state, NodeState::None | NodeState::Bootstrapping);
    if !is_joining || !facts.silent.contains(&host) {
        return None;
    }
    if facts.abandoned.contains(&host) {
        return Some("it fell silent while it joined, and did not come back".to_owned());
    }
    let able = common_features(topology, |member| topology.is_normal(member))?;
    let feature = able.difference(&node.features).next()?;
    Some(format!(
        "it fell silent while it joined, and lacks {feature}, which all members have"
    ))
}

fn change_of_voters(topology: &Topology, facts: &Facts<'_>) -> Option<Vec<MemberStep>> {
    let present = topology.present();
    let admitted = present
        .filter(|(_, node)| matches!(node.state, NodeState::Bootstrapping | NodeState::Normal));
    let candidates = admitted.filter_map(|(host, node)| {
        let member = member_of(host)?;
        let is_voter = facts.members.voters.contains(&member);
        // One that has yet to catch up would hold up every change.
        (is_voter || facts.caught_up.contains(&member)).then(|| Candidate {
            member,
            data_center: node.data_center.clone(),
            rack: node.rack.clone(),
            is_alive: !facts.silent.contains(&host),
            is_leader: member == facts.leader,
            is_voter,
        })
    });
    let wanted = voters(&candidates.collect::<Vec<_>>());
    if wanted.is_empty() || wanted == facts.members.voters {
        return None;
    }
    let new = wanted.difference(&facts.members.voters);
    let old = facts.members.voters.difference(&wanted);
    let steps = new.map(|member| MemberStep::AddVoter(*member));
    Some(
        steps
            .chain(old.map(|member| MemberStep::AddLearner(*member)))
            .collect(),
    )
}

fn place(host: HostId) -> system::topology::Clustering {
    system::topology::Clustering { host_id: host.0 }
}

/// The rows of a node that asks to join, and the end of requests that are long done.
pub(crate) fn request_rows(
    state: &ClusterState,
    host: HostId,
    request: &JoinRequest,
    id: Uuid,
    at: WriteTime,
) -> Result<Change<Group0>, TableError> {
    let row = system::topology::Row {
        host_id: host.0,
        broadcast_address: Some(request.internal),
        cleanup_status: None,
        datacenter: request.data_center.clone(),
        ignore_msb: i32::from(request.ignore_msb),
        intended_storage_mode: None,
        node_state: NodeState::None,
        num_tokens: 0,
        rack: request.rack.clone(),
        rebuild_option: None,
        release_version: request.release.clone(),
        replaced_id: None,
        request_id: Some(id),
        rpc_address: Some(request.clients),
        rpc_port: Some(i32::from(request.native_port)),
        shard_count: request.shards,
        supported_features: request.features.clone(),
        tokens: BTreeSet::new(),
        tokens_string: None,
        topology_request: Some(NodeRequest::Join),
    };
    let mut rows = system::topology::upsert(&topology_key(), &row, at);
    rows.add(requests::opened(
        state,
        id,
        NodeRequest::Join.stored(),
        host,
    )?);
    Ok(rows)
}

/// The rows of a step; none if it was found in another state than this one, and does not fit any more.
pub(crate) fn step_rows(topology: &Topology, step: &TopologyStep, at: WriteTime) -> Change<Group0> {
    let key = topology_key();
    let mut rows = Change::new();
    let (host, before, state, error) = match step {
        TopologyStep::Admit(host) => (host, NodeState::None, NodeState::Bootstrapping, None),
        TopologyStep::Refuse(host, why) => {
            let before = match topology.nodes.get(host) {
                Some(node) if node.state == NodeState::Bootstrapping => node.state,
                _ => NodeState::None,
            };
            (host, before, NodeState::Left, Some(why.as_str()))
        }
        TopologyStep::Welcome(host) => (host, NodeState::Bootstrapping, NodeState::Normal, None),
        TopologyStep::Fence(version, done) => {
            return requests::fenced(topology, *version, done, at);
        }
        TopologyStep::Enable(features) => {
            let mut nodes = topology.present();
            if !nodes.all(|(_, node)| features.is_subset(&node.features)) {
                return rows;
            }
            let features = &topology.features | features;
            return system::topology::set_enabled_features(&key, &features, at);
        }
    };
    if topology.nodes.get(host).map(|node| node.state) != Some(before) {
        return rows;
    }
    rows.add(system::topology::set_node_state(
        &key,
        &place(*host),
        state,
        at,
    ));
    rows.add(system::topology::set_version(
        &key,
        topology.version + 1,
        at,
    ));
    // In the same step, for a node that is left alone.
    if state == NodeState::Left
        && let Some(able) = common_features(topology, |other| other != *host)
        && !able.is_subset(&topology.features)
    {
        let features = &topology.features | &able;
        rows.add(system::topology::set_enabled_features(&key, &features, at));
    }
    let request = topology.nodes.get(host).and_then(|node| node.request_id);
    if let Some(id) = request.filter(|_| state != NodeState::Bootstrapping) {
        let place = place(*host);
        rows.add(system::topology::clear_topology_request(&key, &place, at));
        rows.add(system::topology::clear_request_id(&key, &place, at));
        rows.add(requests::closed(id, error, at));
    }
    rows
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::sync::Arc;

    use cql_schema::Schema;

    use super::*;

    const NOW: WriteTime = WriteTime(1_750_000_000_000_000);

    fn host(number: u64, rest: u64) -> HostId {
        HostId(Uuid::from_u64_pair(number, rest))
    }

    fn request() -> JoinRequest {
        let address = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));
        JoinRequest {
            cluster_name: "test".to_owned(),
            data_center: "dc1".to_owned(),
            rack: "rack1".to_owned(),
            release: "5.0.0".to_owned(),
            features: BTreeSet::from(["one".to_owned(), "two".to_owned()]),
            shards: 2,
            ignore_msb: 12,
            internal: address,
            clients: address,
            native_port: 9042,
            clock: NOW.0,
        }
    }

    fn node(state: NodeState) -> ClusterNode {
        let request = request();
        ClusterNode {
            state,
            request: (state == NodeState::None).then_some(NodeRequest::Join),
            request_id: None,
            data_center: request.data_center.clone(),
            rack: request.rack.clone(),
            release: request.release.clone(),
            shards: 2,
            addresses: Some(request.addresses()),
            features: request.features,
        }
    }

    fn topology(nodes: &[(u64, NodeState)]) -> Topology {
        let nodes = nodes.iter().map(|(id, state)| (host(*id, 1), node(*state)));
        Topology {
            requests: BTreeSet::new(),
            session: None,
            version: 1,
            fence_version: 1,
            features: BTreeSet::from(["one".to_owned(), "two".to_owned()]),
            nodes: nodes.collect(),
        }
    }

    /// What a node is told that joins a cluster of node 1, where node 2 is or was in some state.
    fn told(id: HostId, state: NodeState, change: impl Fn(&mut JoinRequest)) -> String {
        let address = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let state = ClusterState {
            access: Default::default(),
            version: 1,
            schema: Schema::empty(Uuid::nil()),
            local: Arc::new(LocalNode {
                host_id: host(1, 1),
                cluster_name: "test".to_owned(),
                data_center: "dc1".to_owned(),
                rack: "rack1".to_owned(),
                listen_address: address,
                storage_port: 7000,
                rpc_address: address,
                native_port: 9042,
                shards: 2,
                ignore_msb: 12,
            }),
            topology: Arc::new(topology(&[(1, NodeState::Normal), (2, state)])),
            tablets: Default::default(),
            spaces: Default::default(),
            system_cache: Arc::default(),
        };
        let mut request = request();
        change(&mut request);
        match standing(&request, id, &state, NOW) {
            Standing::Refused(why) => why,
            standing => format!("{standing:?}"),
        }
    }

    #[test]
    fn joiners_are_told_what_to_do() {
        let new = |change: fn(&mut JoinRequest)| {
            told(host(3, 1), NodeState::Normal, |request| {
                request.internal = Ipv4Addr::new(127, 0, 0, 3).into();
                change(request);
            })
        };
        assert!(
            told(host(3, 1), NodeState::Normal, |_| {})
                .starts_with("its address 127.0.0.2 belongs to node")
        );
        assert_eq!(new(|_| {}), "New");
        assert_eq!(
            new(|request| request.cluster_name = "other".to_owned()),
            "this is cluster \"test\", and the node has the cluster_name \"other\"; set that, or other seeds"
        );
        assert_eq!(
            new(|request| request.clock -= 11_000_000),
            "its clock is 11 s behind that of the cluster, and later writes would lose to earlier ones; \
             synchronise the clocks and start it again"
        );
        assert_eq!(
            new(|request| {
                request.features.remove("two");
            }),
            "it does not know two, which this cluster uses; start the version that the other nodes have"
        );
        assert_eq!(
            new(|request| request.shards = -1),
            "it says that it has -1 shards"
        );
        assert_eq!(
            told(host(2, 9), NodeState::Normal, |_| {}),
            "its host id begins like that of node 00000000-0000-0002-0000-000000000001; \
             start it with an empty data directory to get another one"
        );
        let known = |state| told(host(2, 1), state, |_| {});
        assert_eq!(known(NodeState::None), "Asked");
        assert_eq!(known(NodeState::Bootstrapping), "Admitted");
        assert_eq!(
            known(NodeState::Left),
            "its host id was refused or removed before; start it with an empty data directory to get another one"
        );
        let elsewhere = |request: &mut JoinRequest| request.native_port = 9043;
        assert_eq!(
            told(host(2, 1), NodeState::Normal, elsewhere),
            "its host id belongs to the node at 127.0.0.2; if its data directory is a copy, start it with an empty one"
        );
    }

    #[test]
    fn a_silent_joiner_is_given_time_unless_it_holds_back_a_feature() {
        let (leader, member) = (MemberId::new(1).unwrap(), MemberId::new(2).unwrap());
        let joiner = BTreeSet::from([host(2, 1)]);
        let step = |topology: &Topology, learners: &[MemberId], abandoned: &BTreeSet<HostId>| {
            let members = Members {
                learners: learners.iter().copied().collect(),
                ..Members::of_voters([leader])
            };
            let facts = Facts {
                oldest_version: 0,
                members: &members,
                leader,
                caught_up: BTreeSet::new(),
                silent: joiner.clone(),
                abandoned: abandoned.clone(),
            };
            next(topology, &facts)
        };
        let mut nodes = topology(&[(1, NodeState::Normal), (2, NodeState::Bootstrapping)]);
        let removal = Some(Step::Members(vec![MemberStep::Remove(member)]));
        assert_eq!(step(&nodes, &[member], &BTreeSet::new()), None);
        assert_eq!(step(&nodes, &[member], &joiner), removal);
        assert!(matches!(
            step(&nodes, &[], &joiner),
            Some(Step::Topology(TopologyStep::Refuse(..)))
        ));
        let upgraded = nodes.nodes.get_mut(&host(1, 1)).unwrap();
        upgraded.features.insert("three".to_owned());
        assert_eq!(step(&nodes, &[member], &BTreeSet::new()), removal);
        let both = topology(&[(1, NodeState::Normal), (2, NodeState::Normal)]);
        assert_eq!(step(&both, &[member], &joiner), None);
    }

    #[test]
    fn one_step_follows_the_other() {
        let set = |ids: &[u64]| -> BTreeSet<MemberId> {
            ids.iter().copied().filter_map(MemberId::new).collect()
        };
        let step =
            |states: &[(u64, NodeState)], voters: &[u64], learners: &[u64], caught_up: &[u64]| {
                let members = Members {
                    voters: set(voters),
                    learners: set(learners),
                    ..Members::default()
                };
                let facts = Facts {
                    oldest_version: 0,
                    members: &members,
                    leader: MemberId::new(1).unwrap(),
                    caught_up: set(caught_up),
                    silent: BTreeSet::new(),
                    abandoned: BTreeSet::new(),
                };
                next(&topology(states), &facts)
            };
        use NodeState::{Bootstrapping, Left, None as Asked, Normal};
        let member = |id| MemberId::new(id).unwrap();
        assert_eq!(step(&[(1, Normal)], &[1], &[], &[]), None);
        assert_eq!(
            step(&[(1, Normal), (2, Asked)], &[1], &[], &[]),
            Some(Step::Topology(TopologyStep::Admit(host(2, 1))))
        );
        let joining = [(1, Normal), (2, Bootstrapping)];
        assert_eq!(
            step(&joining, &[1], &[], &[]),
            Some(Step::Members(vec![MemberStep::AddLearner(member(2))]))
        );
        assert_eq!(step(&joining, &[1], &[2], &[]), None);
        assert_eq!(
            step(&joining, &[1], &[2], &[2]),
            Some(Step::Topology(TopologyStep::Welcome(host(2, 1))))
        );
        // Two nodes have one voter, three have three.
        assert_eq!(step(&[(1, Normal), (2, Normal)], &[1], &[2], &[2]), None);
        let three = [(1, Normal), (2, Normal), (3, Normal)];
        assert_eq!(step(&three, &[1], &[2, 3], &[2]), None);
        let both = vec![
            MemberStep::AddVoter(member(2)),
            MemberStep::AddVoter(member(3)),
        ];
        assert_eq!(
            step(&three, &[1], &[2, 3], &[2, 3]),
            Some(Step::Members(both.clone()))
        );
        let third = [(1, Normal), (2, Normal), (3, Bootstrapping)];
        assert_eq!(
            step(&third, &[1], &[2, 3], &[2, 3]),
            Some(Step::Members(both))
        );
        assert_eq!(
            step(&third, &[1, 2, 3], &[], &[2, 3]),
            Some(Step::Topology(TopologyStep::Welcome(host(3, 1))))
        );
        assert_eq!(step(&[(1, Normal), (2, Left)], &[1], &[], &[]), None);
    }
}
