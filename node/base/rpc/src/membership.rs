//! What hellos say about membership, and what they reveal about this node. Acting on that is up to the endpoint's owner.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use cql_types::{HostId, Uuid, timeuuid_micros};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use crate::error::Rejection;
use crate::handshake::Hello;
use crate::lineage::{Generation, Lineage};

/// A node inherits at most so many former groups.
const INHERITED_GROUPS_MAX: usize = 16;

/// The ID of a cluster that has had these groups: that of the first, which a recovery does not change.
#[must_use]
pub fn cluster_id_of(groups: &[Uuid]) -> Option<Uuid> {
    let groups = groups.iter().copied();
    groups.min_by_key(|group| (timeuuid_micros(group), *group))
}

/// The part of a hello that the endpoint fills in for each peer. Older versions send none of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Claims {
    /// The id of the sender's group 0, once it has one.
    pub(crate) group: Option<u128>,
    /// Of the sender's data directory.
    pub(crate) lineage: Option<Lineage>,
    /// The host id that the sender takes the receiver for.
    pub(crate) expects: Option<u128>,
    /// The last generation of that host that the sender has heard of.
    pub(crate) remembers: Option<Generation>,
    /// The groups that its own has replaced by recoveries.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) former_groups: Vec<u128>,
    /// The same for new members to inherit, with those that the sender has inherited. They stop nobody.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) group_history: Vec<u128>,
    /// Whether the receiver is a survivor of the last recovery, which may not have switched groups yet.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) awaits_receiver: bool,
}

impl Claims {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// A peer remembers a generation of this node that the data directory has not been through.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LostGeneration {
    /// Where that peer is.
    pub witness: SocketAddr,
    /// What it remembers.
    pub generation: Generation,
}

/// A member of a cluster with this node's name has called another member at this node's address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MisdirectedCall {
    /// Where the caller is.
    pub caller: SocketAddr,
    /// The id of its group 0.
    pub group: Uuid,
    /// The member that it expected.
    pub expected: HostId,
}

/// This node's group and lineage, and the generations of its peers.
#[derive(Debug, Default)]
pub struct Membership {
    state: Mutex<State>,
    conflicts: Notify,
}

#[derive(Debug, Default)]
struct State {
    group: Option<Uuid>,
    lineage: Lineage,
    peers: BTreeMap<HostId, Generation>,
    lost: Option<LostGeneration>,
    misdirected: Option<MisdirectedCall>,
    heard_member: Option<SocketAddr>,
    former_groups: Vec<u128>,
    survivors: BTreeSet<HostId>,
    superseded_by: Option<SocketAddr>,
    /// The members that have turned up in another recovered group.
    recovered_apart: BTreeSet<HostId>,
    /// The groups that were replaced before this node joined.
    inherited_groups: Vec<u128>,
    /// A group and its history, from a hello.
    heard_history: Option<(u128, Vec<u128>)>,
    /// `None` until the topology is known.
    members: Option<BTreeSet<HostId>>,
}

impl Membership {
    /// The id of this node's group 0.
    pub fn group(&self) -> Option<Uuid> {
        self.state.lock().group
    }

    /// The groups that this node's own has replaced, as far as it knows.
    pub fn group_history(&self) -> Vec<Uuid> {
        let state = self.state.lock();
        let groups = state.former_groups.iter().chain(&state.inherited_groups);
        groups.copied().map(Uuid::from_u128).collect()
    }

    /// The ID of this node's cluster, while it has a group.
    pub fn cluster_id(&self) -> Option<Uuid> {
        let mut groups = self.group_history();
        groups.push(self.group()?);
        cluster_id_of(&groups)
    }

    /// From now on, nodes of other groups are rejected.
    #[cfg(test)]
    fn set_group(&self, group: Uuid) {
        self.state.lock().group = Some(group);
    }

    /// Sets the group, or none, with those that it has replaced. Of their members only `survivors` are accepted.
    pub fn set_groups(&self, group: Option<Uuid>, former: Vec<u128>, survivors: BTreeSet<HostId>) {
        let mut state = self.state.lock();
        (state.group, state.former_groups, state.survivors) = (group, former, survivors);
    }

    /// Sets the groups that were replaced before this node joined.
    pub fn set_inherited_groups(&self, groups: Vec<u128>) {
        self.state.lock().inherited_groups = groups;
    }

    /// Inherits the former groups that members of its own have named. If any is new, returns all, to be stored.
    pub fn inherit_groups(&self) -> Option<Vec<u128>> {
        let state = &mut *self.state.lock();
        let own = state.group?.as_u128();
        let (_, mut groups) = state
            .heard_history
            .take()
            .filter(|(group, _)| *group == own)?;
        let room = INHERITED_GROUPS_MAX.saturating_sub(state.inherited_groups.len());
        groups.retain(|group| {
            *group != own
                && !state.former_groups.contains(group)
                && !state.inherited_groups.contains(group)
        });
        groups.truncate(room);
        state.inherited_groups.extend(&groups);
        (!groups.is_empty()).then(|| state.inherited_groups.clone())
    }

    /// Inherited groups stop only other nodes than these, since a member may be a survivor that has not switched groups yet.
    pub fn set_members(&self, members: Option<BTreeSet<HostId>>) {
        self.state.lock().members = members;
    }

    /// A node that has recovered the cluster without this one.
    pub fn superseded_by(&self) -> Option<SocketAddr> {
        self.state.lock().superseded_by
    }

    /// The members that run as a second cluster, because they were recovered without this node, and this one without them.
    pub fn recovered_apart(&self) -> BTreeSet<HostId> {
        let state = self.state.lock();
        let members = state.members.as_ref();
        members.map_or_else(BTreeSet::new, |all| all & &state.recovered_apart)
    }

    /// The lineage of this node's data directory.
    pub fn lineage(&self) -> Lineage {
        self.state.lock().lineage.clone()
    }

    /// The lineage must be durable: peers will hold this node to it.
    pub fn set_lineage(&self, lineage: Lineage) {
        self.state.lock().lineage = lineage;
    }

    /// The last generation of a peer that was heard of.
    pub fn peer_generation(&self, peer: HostId) -> Option<Generation> {
        self.state.lock().peers.get(&peer).copied()
    }

    /// From now on, the peer is rejected unless it has been through this generation.
    pub fn set_peer_generation(&self, peer: HostId, generation: Generation) {
        self.state.lock().peers.insert(peer, generation);
    }

    /// The evidence that this node runs on an older copy of its data directory.
    pub fn lost_generation(&self) -> Option<LostGeneration> {
        self.state.lock().lost
    }

    /// The last call that was meant for another member, once.
    pub fn take_misdirected_call(&self) -> Option<MisdirectedCall> {
        self.state.lock().misdirected.take()
    }

    /// Notes the address of a peer with this node's cluster name, if it belongs to a cluster.
    pub fn note_member(&self, peer: &Hello) {
        if peer.claims.group.is_some() {
            self.state.lock().heard_member = Some(peer.address);
        }
    }

    /// The last member of any cluster of this name that was heard, once.
    pub fn take_heard_member(&self) -> Option<SocketAddr> {
        self.state.lock().heard_member.take()
    }

    /// Waits until there may be a lost generation, a misdirected call, a newer group or groups to inherit. For one waiter.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn conflict(&self) {
        self.conflicts.notified().await;
    }

    /// What this node says to a peer, or to whoever is at an address.
    pub(crate) fn claims(&self, to: Option<HostId>) -> Claims {
        let state = self.state.lock();
        let history = [&state.former_groups[..], &state.inherited_groups].concat();
        let is_given_up = to
            .zip(state.members.as_ref())
            .is_some_and(|(host, members)| {
                !members.contains(&host) && !state.survivors.contains(&host)
            });
        Claims {
            group: state.group.map(|group| group.as_u128()),
            lineage: Some(state.lineage.clone()),
            expects: to.map(|host| host.0.as_u128()),
            remembers: to.and_then(|host| state.peers.get(&host).copied()),
            former_groups: if is_given_up {
                history.clone()
            } else {
                state.former_groups.clone()
            },
            group_history: history,
            awaits_receiver: to.is_some_and(|host| state.survivors.contains(&host)),
        }
    }

    fn note_recovery(&self, peer: HostId, is_apart: bool) {
        let mut state = self.state.lock();
        if is_apart && (state.members.as_ref()).is_some_and(|all| all.contains(&peer)) {
            state.recovered_apart.insert(peer);
        } else {
            state.recovered_apart.remove(&peer);
        }
    }

    /// Notes what a peer's hello reveals about this node. Only members of a cluster of the same name count.
    pub(crate) fn observe(&self, own: &Hello, peer: &Hello) {
        let Some(group) = peer
            .claims
            .group
            .filter(|_| peer.cluster_name == own.cluster_name)
        else {
            return;
        };
        self.note_member(peer);
        self.note_recovery(peer.host_id, own.is_recovered_apart(peer));
        // A node that joins has no group yet.
        if !peer.claims.group_history.is_empty() && own.claims.group.is_none_or(|own| own == group)
        {
            self.state.lock().heard_history = Some((group, peer.claims.group_history.clone()));
            self.conflicts.notify_one();
        }
        let Some(expected) = peer.claims.expects else {
            return;
        };
        let expected = HostId(Uuid::from_u128(expected));
        if let Some(generation) = own.generation_lost_to(peer) {
            self.state.lock().lost = Some(LostGeneration {
                witness: peer.address,
                generation,
            });
        } else if own.is_superseded_by(peer) {
            self.state.lock().superseded_by = Some(peer.address);
        } else if expected != own.host_id && own.claims.group != Some(group) {
            self.state.lock().misdirected = Some(MisdirectedCall {
                caller: peer.address,
                group: Uuid::from_u128(group),
                expected,
            });
        } else {
            return;
        }
        self.conflicts.notify_one();
    }
}

impl Hello {
    /// The ids of both groups, if the two nodes are known to be in different ones.
    fn other_groups(&self, peer: &Self) -> Option<(u128, u128)> {
        let groups = self.claims.group.zip(peer.claims.group);
        let awaits = |new: &Self, old: &Self| new.succeeds(old) && new.claims.awaits_receiver;
        groups.filter(|(own, other)| own != other && !awaits(self, peer) && !awaits(peer, self))
    }

    fn succeeds(&self, old: &Self) -> bool {
        old.claims
            .group
            .is_some_and(|group| self.claims.former_groups.contains(&group))
    }

    /// Whether `peer` has recovered the cluster without this node. If each side has recovered without the other, neither
    /// wins: only the operator knows which one to keep.
    pub(crate) fn is_superseded_by(&self, peer: &Self) -> bool {
        let (own, other) = (&self.claims, &peer.claims);
        // This node was given up during its own recovery, before the peer had followed it.
        let is_abandoned = own.awaits_receiver
            && own
                .former_groups
                .iter()
                .any(|group| other.former_groups.contains(group));
        self.other_groups(peer).is_some()
            && other.expects == Some(self.host_id.0.as_u128())
            && !other.awaits_receiver
            && (peer.succeeds(self) || is_abandoned)
    }

    /// Whether two groups have replaced the same one, and neither stops the other.
    fn is_recovered_apart(&self, peer: &Self) -> bool {
        let (own, other) = (&self.claims.group_history, &peer.claims.group_history);
        let is_behind = |old: &Self, new: &Self| {
            let history = &new.claims.group_history;
            old.is_superseded_by(new) || old.claims.group.is_some_and(|id| history.contains(&id))
        };
        self.other_groups(peer).is_some()
            && own.iter().any(|group| other.contains(group))
            && !is_behind(self, peer)
            && !is_behind(peer, self)
    }

    /// The generation of this node that `witness` remembers, if this node has not been through it.
    pub(crate) fn generation_lost_to(&self, witness: &Self) -> Option<Generation> {
        let (lineage, generation) = (self.claims.lineage.as_ref()?, witness.claims.remembers?);
        let is_lost = witness.claims.expects == Some(self.host_id.0.as_u128())
            && self.other_groups(witness).is_none()
            // A heartbeat may overtake a hello of the same process.
            && generation.run != self.incarnation
            && !lineage.contains(generation);
        is_lost.then_some(generation)
    }

    /// Why two nodes with one cluster name are not members of one cluster.
    pub(crate) fn check_membership(&self, peer: &Self) -> Option<Rejection> {
        let mut pairs = [(self, peer), (peer, self)].into_iter();
        if let Some((old, _)) = pairs.clone().find(|(old, new)| old.is_superseded_by(new)) {
            return Some(Rejection::FormerGroup(old.address));
        }
        if self.is_recovered_apart(peer) {
            return Some(Rejection::RecoveredApart {
                local: self.address,
                remote: peer.address,
            });
        }
        if let Some((local, remote)) = self.other_groups(peer) {
            return Some(Rejection::GroupMismatch {
                local: self.address,
                remote: peer.address,
                cluster_name: self.cluster_name.clone(),
                local_group: Uuid::from_u128(local),
                remote_group: Uuid::from_u128(remote),
            });
        }
        pairs.find_map(|(node, witness)| {
            node.generation_lost_to(witness)
                .map(|_| Rejection::StaleDataDirectory {
                    node: node.address,
                    witness: witness.address,
                })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::handshake::HELLO_MAX;
    use crate::handshake::tests::hello;

    fn member(group: u128) -> Membership {
        let membership = Membership::default();
        membership.set_group(Uuid::from_u128(group));
        membership
    }

    /// What node `from` says to node `to`, as it arrives.
    fn says(membership: &Membership, from: u8, to: u8) -> Hello {
        let said = Hello {
            claims: membership.claims(Some(hello(to).host_id)),
            ..hello(from)
        };
        Hello::from_bytes(&said.to_bytes()).unwrap()
    }

    #[test]
    fn other_groups_are_refused_and_older_versions_are_not() {
        let own = says(&member(7), 1, 2);
        let why = own.check_peer(&says(&member(8), 2, 1)).unwrap().to_string();
        assert!(why.contains("two different clusters"), "{why}");
        let joiner = says(&Membership::default(), 2, 1);
        for welcome in [says(&member(7), 2, 1), joiner, hello(2)] {
            assert_eq!(own.check_peer(&welcome), None);
            assert_eq!(welcome.check_peer(&own), None);
        }
    }

    #[test]
    fn only_a_member_of_another_group_of_this_name_makes_a_misdirected_call() {
        let own = member(7);
        let is_misdirected = |caller: Hello| {
            own.observe(&says(&own, 1, 2), &caller);
            own.take_misdirected_call().is_some()
        };
        assert!(is_misdirected(says(&member(8), 2, 3)));
        assert!(!is_misdirected(says(&member(8), 2, 1)));
        assert!(!is_misdirected(says(&member(7), 2, 3)), "swapped addresses");
        assert!(!is_misdirected(says(&Membership::default(), 2, 3)));
        assert!(!is_misdirected(Hello {
            cluster_name: "prod".to_owned(),
            ..says(&member(8), 2, 3)
        }));
    }

    #[test]
    fn only_the_own_group_is_a_witness_of_a_lost_generation() {
        for (group, run, is_lost) in [
            (7, 9, true),
            (8, 9, false),
            (7, hello(1).incarnation, false),
        ] {
            let (own, witness) = (member(7), member(group));
            witness.set_peer_generation(hello(1).host_id, Generation { count: 1, run });
            own.observe(&says(&own, 1, 2), &says(&witness, 2, 1));
            assert_eq!(own.lost_generation().is_some(), is_lost);
            assert_eq!(says(&witness, 2, 1).check_peer(&hello(1)), None);
        }
    }

    #[test]
    fn a_recovered_group_stops_only_those_that_it_has_given_up() {
        let recovered = |group, survivors: &[u8]| {
            let membership = Membership::default();
            let survivors = survivors.iter().map(|number| hello(*number).host_id);
            membership.set_groups(Some(Uuid::from_u128(group)), vec![7], survivors.collect());
            membership
        };
        for (first, second, connects, stops) in [
            (member(7), recovered(8, &[1, 2]), true, false),
            (member(7), recovered(8, &[2]), false, true),
            (member(6), recovered(8, &[2]), false, false),
            (recovered(9, &[1, 2]), recovered(8, &[2]), false, true),
            (recovered(9, &[1]), recovered(8, &[2]), false, false),
        ] {
            let (one, two) = (says(&first, 1, 2), says(&second, 2, 1));
            first.observe(&one, &two);
            second.observe(&two, &one);
            assert_eq!(one.check_peer(&two).is_none(), connects);
            assert_eq!(two.check_peer(&one).is_none(), connects);
            assert_eq!(first.superseded_by().is_some(), stops);
            assert_eq!(second.superseded_by(), None);
            let is_apart = matches!(one.check_peer(&two), Some(Rejection::RecoveredApart { .. }));
            assert_eq!(
                is_apart,
                first.group() == Some(Uuid::from_u128(9)) && !stops
            );
        }
    }

    #[test]
    fn a_later_member_stops_only_former_members_that_are_not_in_its_topology() {
        let (survivor, later) = (Membership::default(), Membership::default());
        survivor.set_groups(Some(Uuid::from_u128(8)), vec![7], BTreeSet::new());
        later.observe(&says(&later, 2, 3), &says(&survivor, 3, 2));
        assert_eq!(later.inherit_groups(), None);
        later.set_group(Uuid::from_u128(8));
        assert_eq!(later.inherit_groups(), Some(vec![7]));
        for (members, stops) in [(None, false), (Some([1, 2]), false), (Some([2, 3]), true)] {
            later.set_members(members.map(|numbers| numbers.map(|n| hello(n).host_id).into()));
            let former = member(7);
            let (one, two) = (says(&former, 1, 2), says(&later, 2, 1));
            former.observe(&one, &two);
            assert!(one.check_peer(&two).is_some() && two.check_peer(&one).is_some());
            assert_eq!(former.superseded_by().is_some(), stops);
        }
        for (group, inherited) in [(8, Some(vec![7])), (9, None)] {
            let next = member(group);
            next.observe(&says(&next, 3, 2), &says(&later, 2, 3));
            assert_eq!(next.inherit_groups(), inherited);
        }
    }

    #[test]
    fn a_cluster_keeps_its_id_over_recoveries() {
        // The first bytes of a timeuuid are the lowest of its time.
        let [first, second, third] = [
            0xf000_0000_0001_11f0_8000_0000_0000_0000,
            0x0000_0001_0002_11f0_8000_0000_0000_0000,
            0x0000_0000_0003_11f0_8000_0000_0000_0000,
        ];
        let (own, id) = (member(first), Some(Uuid::from_u128(first)));
        assert_eq!(own.cluster_id(), id);
        own.set_groups(Some(Uuid::from_u128(third)), vec![second], BTreeSet::new());
        own.set_inherited_groups(vec![first]);
        assert_eq!(own.cluster_id(), id);
        assert_eq!(Membership::default().cluster_id(), None);
    }

    #[test]
    fn the_longest_claims_fit_in_a_hello() {
        let (own, mut lineage) = (member(u128::MAX), Lineage::default());
        lineage.supersede(0);
        (0..100).for_each(|run| lineage.advance(u64::MAX - run));
        own.set_peer_generation(hello(2).host_id, lineage.current().unwrap());
        own.set_lineage(lineage);
        assert!(says(&own, 1, 2).to_bytes().len() < HELLO_MAX / 4);
        let groups = Vec::from_iter((1..=16).map(|number| u128::MAX - number));
        own.set_groups(own.group(), groups.clone(), BTreeSet::new());
        own.set_inherited_groups(groups);
        own.set_members(Some(BTreeSet::new()));
        assert!(says(&own, 1, 2).to_bytes().len() < HELLO_MAX);
    }
}
