//! The next step of the topology coordinator, which is the leader of group 0.
//!
//! ```text
//!  Join ─► none ─► bootstrapping ─► learner, installs a snapshot ─► voter, if one is wanted ─► normal
//!            └───────────┴───► left: it lacks a feature or is unreachable; its request says which
//! ```

use std::collections::BTreeSet;
use std::fmt;

use cql_types::{HostId, Uuid};
use node_cluster::{ClusterNode, Topology};
use node_raft::{MemberId, MemberStep, Members};
use system_tables::types::{NodeRequest, NodeState};

use crate::admission::{JoinRejection, check_features};
use crate::features::common_features;
use crate::member::member_id;
use crate::voters::{Candidate, select_voters};

/// Fewer voters survive no failure.
const VOTERS_MIN: usize = 3;

/// What the leader observes, in addition to the committed topology.
#[derive(Debug)]
pub struct LeaderView<'a> {
    /// The Raft configuration.
    pub members: &'a Members,
    /// The leader itself.
    pub leader: MemberId,
    /// Members whose log is close to the leader's.
    pub caught_up: BTreeSet<MemberId>,
    /// Nodes that have been unreachable for longer than a restart takes.
    pub unreachable: BTreeSet<HostId>,
    /// Those of them that have been unreachable for much longer.
    pub abandoned: BTreeSet<HostId>,
    /// The oldest topology version that a live node may still use.
    pub oldest_version: i64,
    /// Nodes that are being decommissioned, and have handed over their hints and logged batches.
    pub ready_to_leave: BTreeSet<HostId>,
    /// Before the upgrade onto group 0 the founder stays the only voter.
    pub keeps_voters: bool,
}

/// What the leader does next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Commit a change of the topology.
    Topology(TopologyStep),
    /// Change the Raft configuration.
    Members(Vec<MemberStep>),
    /// Let this voter lead: the leader is about to leave.
    TransferLeadership(MemberId),
}

/// A change of the topology. Its text is the description in the group 0 history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TopologyStep {
    /// The node may fetch a snapshot.
    Admit(HostId),
    /// The node must not join.
    Reject(HostId, JoinRejection),
    /// The node has caught up, and becomes normal.
    CompleteJoin(HostId),
    /// All nodes support these features.
    EnableFeatures(BTreeSet<String>),
    /// These nodes have just confirmed that they run this release. The step applies only if they are all nodes.
    FinalizeUpgrade(BTreeSet<HostId>),
    /// All live nodes have drained the versions before this one, which completes these requests.
    Fence(i64, BTreeSet<Uuid>),
    /// The leaving node has no tablets any more.
    Drained(HostId),
    /// The tablets of the leaving node can go nowhere, so it stays.
    FailDrain(HostId, String),
    /// The node is out of the Raft group, and has left.
    Leave(HostId),
    /// All replicas of the node that this request has removed or replaced are rebuilt.
    CompleteRequest(HostId),
    /// All tablets of the keyspace have its new replication.
    CompleteReplicationChange(String),
    /// No range of a vnode keyspace moves any more.
    CloseSession,
}

impl fmt::Display for TopologyStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Admit(host) => write!(f, "admit node {host}"),
            Self::Reject(host, rejection) => write!(f, "reject node {host}: {rejection}"),
            Self::CompleteJoin(host) => write!(f, "complete the join of node {host}"),
            Self::Drained(host) => write!(f, "node {host} has no tablets left"),
            Self::FailDrain(host, reason) => write!(f, "node {host} cannot leave: {reason}"),
            Self::Leave(host) => write!(f, "node {host} has left"),
            Self::CompleteRequest(host) => write!(f, "complete the request of node {host}"),
            Self::CompleteReplicationChange(keyspace) => {
                write!(f, "complete the replication change of {keyspace}")
            }
            Self::CloseSession => f.write_str("close the topology session"),
            Self::EnableFeatures(features) => write!(f, "enable features {features:?}"),
            Self::FinalizeUpgrade(_) => f.write_str("finalize the upgrade"),
            Self::Fence(version, requests) => {
                write!(
                    f,
                    "fence topology version {version} for requests {requests:?}"
                )
            }
        }
    }
}

/// The next step; `None` if there is nothing to do, or the leader must wait.
#[must_use]
pub fn next_step(topology: &Topology, view: &LeaderView<'_>) -> Option<Step> {
    decide(topology, view).inspect(|step| tracing::debug!(?step, "next topology step"))
}

fn decide(topology: &Topology, view: &LeaderView<'_>) -> Option<Step> {
    if !topology.requests.is_empty() && view.oldest_version >= topology.version {
        let fence = TopologyStep::Fence(topology.version, topology.requests.clone());
        return Some(Step::Topology(fence));
    }
    if let Some(step) = topology
        .present()
        .find_map(|(host, node)| departure(host, node, topology, view))
    {
        return Some(step);
    }
    for (host, node) in topology.present() {
        let member = member_id(host)?;
        if let Some(rejection) = abort_reason(host, node, topology, view) {
            // Out of the Raft group first: a node that is left alone takes no further step.
            return Some(if view.members.contains(member) {
                Step::Members(vec![MemberStep::Remove(member)])
            } else {
                Step::Topology(TopologyStep::Reject(host, rejection))
            });
        }
        match (node.state, node.request) {
            (NodeState::None, Some(NodeRequest::Join | NodeRequest::Replace)) => {
                let step = match check_features(topology, &node.features) {
                    Ok(()) => TopologyStep::Admit(host),
                    Err(rejection) => TopologyStep::Reject(host, rejection),
                };
                return Some(Step::Topology(step));
            }
            (NodeState::Bootstrapping, _) if !view.members.contains(member) => {
                return Some(Step::Members(vec![MemberStep::AddLearner(member)]));
            }
            (NodeState::Bootstrapping, _)
                if view.caught_up.contains(&member) || member == view.leader =>
            {
                // Votes first: once three nodes have said that they are ready, any of them may fail.
                if !view.members.outgoing.is_empty() {
                    return None;
                }
                let complete = Step::Topology(TopologyStep::CompleteJoin(host));
                return Some(voter_changes(topology, view).map_or(complete, Step::Members));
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
    // One node that supports nothing new is enough, and spares a look at the features of the rest.
    let has_news = |(_, node): (HostId, &ClusterNode)| !node.features.is_subset(&topology.features);
    if topology.present().all(has_news) {
        let supported = common_features(topology, |_| true)?;
        if !supported.is_subset(&topology.features) {
            return Some(Step::Topology(TopologyStep::EnableFeatures(supported)));
        }
    }
    voter_changes(topology, view).map(Step::Members)
}

/// The next step of a node that is excluded, or has been drained.
fn departure(
    host: HostId,
    node: &ClusterNode,
    topology: &Topology,
    view: &LeaderView<'_>,
) -> Option<Step> {
    let (member, is_drained) = (member_id(host)?, node.state == NodeState::Decommissioning);
    if !node.is_excluded && !is_drained || !view.members.outgoing.is_empty() {
        return None;
    }
    if member == view.leader {
        let staying = topology
            .present()
            .filter(|(host, node)| topology.is_normal(*host) && !node.is_excluded);
        let staying = staying.filter_map(|(host, _)| member_id(host));
        let successor = staying
            .filter(|member| view.caught_up.contains(member))
            .max_by_key(|member| view.members.voters.contains(member))?;
        return Some(if view.members.voters.contains(&successor) {
            Step::TransferLeadership(successor)
        } else {
            Step::Members(vec![MemberStep::AddVoter(successor)])
        });
    }
    if !node.is_excluded && !view.ready_to_leave.contains(&host) {
        return None;
    }
    if view.members.contains(member) {
        // Others take its vote first, so that no failure more is needed to lose the quorum.
        let votes = voter_changes(topology, view).filter(|_| view.members.voters.contains(&member));
        return Some(Step::Members(
            votes.unwrap_or_else(|| vec![MemberStep::Remove(member)]),
        ));
    }
    // One that is only ignored or being replaced waits for its own request.
    matches!(node.request, Some(NodeRequest::Leave | NodeRequest::Remove))
        .then_some(Step::Topology(TopologyStep::Leave(host)))
}

/// Why the join of an unreachable node is aborted. It has no data yet, so nothing is lost.
fn abort_reason(
    host: HostId,
    node: &ClusterNode,
    topology: &Topology,
    view: &LeaderView<'_>,
) -> Option<JoinRejection> {
    let is_joining = matches!(node.state, NodeState::None | NodeState::Bootstrapping);
    if is_joining && node.is_excluded {
        return Some(JoinRejection::Abandoned);
    }
    if !is_joining || !view.unreachable.contains(&host) {
        return None;
    }
    if view.abandoned.contains(&host) {
        return Some(JoinRejection::Abandoned);
    }
    let supported = common_features(topology, |member| topology.is_normal(member))?;
    let feature = supported.difference(&node.features).next()?;
    Some(JoinRejection::BlocksFeature(feature.clone()))
}

fn voter_changes(topology: &Topology, view: &LeaderView<'_>) -> Option<Vec<MemberStep>> {
    if view.keeps_voters {
        return None;
    }
    let present = topology.present();
    let admitted = present.filter(|(_, node)| {
        matches!(node.state, NodeState::Bootstrapping | NodeState::Normal) && !node.is_excluded
    });
    let candidates = admitted.filter_map(|(host, node)| {
        let member = member_id(host)?;
        let is_voter = view.members.voters.contains(&member);
        // One that has yet to catch up would hold up every change.
        (is_voter || view.caught_up.contains(&member)).then(|| Candidate {
            member,
            data_center: node.data_center.clone(),
            rack: node.rack.clone(),
            is_alive: !view.unreachable.contains(&host),
            is_leader: member == view.leader,
            is_voter,
        })
    });
    let mut candidates = Vec::from_iter(candidates);
    // A node that is marked out may never return, and as a voter it would count towards every quorum.
    let out = BTreeSet::from_iter(topology.healing.out.keys().copied().filter_map(member_id));
    let is_in = |one: &Candidate| one.is_leader || !out.contains(&one.member);
    if candidates.iter().filter(|one| is_in(one)).count() >= VOTERS_MIN {
        candidates.retain(is_in);
    }
    let wanted = select_voters(&candidates);
    // A leader that is about to leave hands over first.
    let is_leaving = |(host, node): (HostId, &ClusterNode)| {
        member_id(host) == Some(view.leader) && node.state == NodeState::Decommissioning
    };
    if wanted.is_empty() || wanted == view.members.voters || topology.present().any(is_leaving) {
        return None;
    }
    let new = wanted.difference(&view.members.voters);
    let old = view.members.voters.difference(&wanted);
    let steps = new.map(|member| MemberStep::AddVoter(*member));
    Some(
        steps
            .chain(old.map(|member| MemberStep::AddLearner(*member)))
            .collect(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{host, topology};

    #[test]
    fn the_fence_waits_until_all_live_nodes_have_drained() {
        let leader = MemberId::new(1).unwrap();
        let mut topology = topology(&[(1, NodeState::Normal)]);
        (topology.version, topology.requests) = (2, [Uuid::nil()].into());
        let step = |oldest_version| {
            let view = LeaderView {
                keeps_voters: false,
                ready_to_leave: BTreeSet::new(),
                members: &Members::of_voters([leader]),
                leader,
                caught_up: BTreeSet::new(),
                unreachable: BTreeSet::new(),
                abandoned: BTreeSet::new(),
                oldest_version,
            };
            next_step(&topology, &view)
        };
        assert_eq!(step(1), None);
        let fence = TopologyStep::Fence(2, topology.requests.clone());
        assert_eq!(step(2), Some(Step::Topology(fence)));
    }

    #[test]
    fn an_unreachable_joiner_is_given_time_unless_it_blocks_a_feature() {
        let (leader, member) = (MemberId::new(1).unwrap(), MemberId::new(2).unwrap());
        let joiner = BTreeSet::from([host(2, 1)]);
        let step = |topology: &Topology, learners: &[MemberId], abandoned: &BTreeSet<HostId>| {
            let members = Members {
                learners: learners.iter().copied().collect(),
                ..Members::of_voters([leader])
            };
            let view = LeaderView {
                keeps_voters: false,
                ready_to_leave: BTreeSet::new(),
                oldest_version: 0,
                members: &members,
                leader,
                caught_up: BTreeSet::new(),
                unreachable: joiner.clone(),
                abandoned: abandoned.clone(),
            };
            next_step(topology, &view)
        };
        let mut nodes = topology(&[(1, NodeState::Normal), (2, NodeState::Bootstrapping)]);
        let removal = Some(Step::Members(vec![MemberStep::Remove(member)]));
        assert_eq!(step(&nodes, &[member], &BTreeSet::new()), None);
        assert_eq!(step(&nodes, &[member], &joiner), removal);
        assert!(matches!(
            step(&nodes, &[], &joiner),
            Some(Step::Topology(TopologyStep::Reject(..)))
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
                let view = LeaderView {
                    keeps_voters: false,
                    ready_to_leave: BTreeSet::new(),
                    oldest_version: 0,
                    members: &members,
                    leader: MemberId::new(1).unwrap(),
                    caught_up: set(caught_up),
                    unreachable: BTreeSet::new(),
                    abandoned: BTreeSet::new(),
                };
                next_step(&topology(states), &view)
            };
        use NodeState::{Bootstrapping, Left, None as Pending, Normal};
        let member = |id| MemberId::new(id).unwrap();
        assert_eq!(step(&[(1, Normal)], &[1], &[], &[]), None);
        assert_eq!(
            step(&[(1, Normal), (2, Pending)], &[1], &[], &[]),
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
            Some(Step::Topology(TopologyStep::CompleteJoin(host(2, 1))))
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
            Some(Step::Topology(TopologyStep::CompleteJoin(host(3, 1))))
        );
        assert_eq!(step(&[(1, Normal), (2, Left)], &[1], &[], &[]), None);
    }
}
