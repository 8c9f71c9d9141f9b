//! How many replicas must respond, and whether enough are alive. Pure.
//!
//! # Invariants
//! * A replica is listed once, and its first response is the one that counts. Duplicate responses and those of other nodes are
//!   ignored, so responses never exceed replicas.
//! * Every set requires at least one response: no level is reached before anybody has responded.
//! * A keyspace may ask for more replicas than a table has. [`Quorum::check_alive`] rejects such a request, so a quorum that is
//!   sent never requires more responses than it has replicas.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_schema::{Replication, Table};
use cql_types::{Consistency, HostId, Token, length_u32};
use node_cluster::{ClusterNode, ClusterState, ReplicaSets, TabletReplica};
use node_env::injected_bug;
use node_replica::{ShardView, Unavailable};
use smallvec::SmallVec;

/// Where a response stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Vote {
    Pending,
    Yes,
    No,
}

/// What follows from the responses so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// More have to come.
    Open,
    /// Enough have responded.
    Reached,
    /// Too many have failed.
    Lost,
}

/// The responses of the replicas of a partition. Each counts once, and nobody else's does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Quorum {
    level: Consistency,
    /// The replicas that the keyspace asks for.
    factor: u32,
    /// The responses that are needed of each set of replicas. `EACH_QUORUM` has one for each data center.
    required: SmallVec<u32, 2>,
    /// Where the sets of the old replicas end, and those of the new ones begin.
    old_sets: usize,
    replicas: SmallVec<Voter, 3>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Voter {
    host: HostId,
    /// Among the old and among the new replicas; `None` where it is none, or the level does not look at its data center.
    sets: [Option<usize>; 2],
    vote: Vote,
}

fn majority(count: u32) -> u32 {
    count / 2 + 1
}

/// A replica with its data center, unless it is excluded: that one gets no request and no hint, but counts towards the factor.
pub(crate) fn voter(host: HostId, node: Option<&ClusterNode>) -> Option<(HostId, &str)> {
    match node {
        Some(node) if node.is_excluded => None,
        node => Some((host, node.map_or("", |node| &node.data_center))),
    }
}

/// What levels are counted from while a keyspace changes its replication: the replicas that a tablet has, but no fewer than
/// both the old and the new factor. So a higher factor causes no outage, and quorums still meet.
pub(crate) fn replication_in_change<'d>(
    old: &Replication,
    goal: &Replication,
    data_centers: impl Iterator<Item = &'d str>,
) -> Replication {
    let Replication::NetworkTopology { per_dc: old } = old else {
        let least = total_factor(old).min(total_factor(goal));
        return Replication::Simple {
            rf: length_u32(data_centers.count()).max(least),
        };
    };
    let mut per_dc = BTreeMap::<Arc<str>, u32>::new();
    for name in data_centers {
        *per_dc.entry(name.into()).or_default() += 1;
    }
    if let Replication::NetworkTopology { per_dc: goal } = goal {
        for (name, factor) in old {
            let count = per_dc.entry(Arc::clone(name)).or_default();
            *count = (*count).max(goal.get(name).map_or(0, |goal| *goal.min(factor)));
        }
    }
    Replication::NetworkTopology { per_dc }
}

pub(crate) fn total_factor(replication: &Replication) -> u32 {
    match replication {
        Replication::Local | Replication::Everywhere => 1,
        Replication::Simple { rf } => *rf,
        Replication::NetworkTopology { per_dc } => per_dc.values().sum(),
    }
}

impl Quorum {
    /// For a coordinator in the data center `local_dc`, before anybody has responded; `replicas` come with their data centers.
    ///
    /// The level is counted from the factor of the keyspace, whatever replicas there are.
    pub(crate) fn new<'r>(
        level: Consistency,
        replication: &Replication,
        local_dc: &str,
        replicas: impl IntoIterator<Item = (HostId, &'r str)>,
    ) -> Self {
        let (total, per_dc) = match replication {
            Replication::Local | Replication::Everywhere => (1, None),
            Replication::Simple { rf } => (*rf, None),
            Replication::NetworkTopology { per_dc } => (per_dc.values().sum(), Some(per_dc)),
        };
        // The other strategies know no data centers: all of their replicas are local.
        let local = per_dc.map(|_| local_dc);
        let sets: SmallVec<(Option<&str>, u32), 2> = match (level, per_dc) {
            (Consistency::Any | Consistency::One, _) => SmallVec::from([(None, 1)]),
            (Consistency::Two, _) => SmallVec::from([(None, 2)]),
            (Consistency::Three, _) => SmallVec::from([(None, 3)]),
            (Consistency::All, _) => SmallVec::from([(None, total.max(1))]),
            (Consistency::LocalOne, _) => SmallVec::from([(local, 1)]),
            (Consistency::LocalQuorum | Consistency::LocalSerial, Some(per_dc)) => {
                SmallVec::from([(local, per_dc.get(local_dc).map_or(1, |rf| majority(*rf)))])
            }
            (Consistency::EachQuorum, Some(per_dc)) if total > 0 => {
                let used = per_dc.iter().filter(|(_, rf)| **rf > 0);
                used.map(|(name, rf)| (Some(&**name), majority(*rf)))
                    .collect()
            }
            (
                Consistency::Quorum
                | Consistency::Serial
                | Consistency::LocalQuorum
                | Consistency::LocalSerial
                | Consistency::EachQuorum,
                _,
            ) => SmallVec::from([(None, majority(total))]),
        };
        let replicas = replicas.into_iter().map(|(host, dc)| Voter {
            host,
            sets: [
                sets.iter()
                    .position(|(name, _)| name.is_none_or(|name| name == dc)),
                None,
            ],
            vote: Vote::Pending,
        });
        let mut quorum = Self {
            level,
            factor: total,
            replicas: replicas.collect(),
            old_sets: sets.len(),
            required: sets.iter().map(|(_, count)| *count).collect(),
        };
        if matches!(level, Consistency::Serial | Consistency::LocalSerial) {
            // Two Paxos majorities must meet, even if a tablet has more replicas than its keyspace asks for.
            let least = majority(length_u32(quorum.set(0).count()));
            quorum
                .required
                .iter_mut()
                .for_each(|required| *required = least.max(*required));
        }
        debug_assert!(
            quorum.has_distinct_replicas(),
            "a replica is listed twice: {quorum:?}"
        );
        debug_assert!(
            quorum.verdict() != Verdict::Reached,
            "a level is reached without a response: {quorum:?}"
        );
        quorum
    }

    /// For these replicas of a table; `None` if its keyspace was dropped.
    pub(crate) fn for_table(
        state: &ClusterState,
        table: &Table,
        level: Consistency,
        hosts: impl Iterator<Item = HostId>,
    ) -> Option<Self> {
        let (topology, local_dc) = (&state.topology, &*state.local.data_center);
        let replication = &state.schema.keyspace(&table.keyspace)?.replication;
        let bugs = state.local.bugs;
        let is_known =
            |node: &&ClusterNode| !(injected_bug!(bugs, ForgetLeftNode) && node.is_excluded);
        let nodes = hosts.map(|host| (host, topology.nodes.get(&host).filter(is_known)));
        let Some(change) = topology.replication_changes.get(&*table.keyspace) else {
            return Some(Self::new(
                level,
                replication,
                local_dc,
                nodes.filter_map(|(host, node)| voter(host, node)),
            ));
        };
        let nodes = Vec::from_iter(nodes);
        let data_centers = nodes
            .iter()
            .map(|(_, node)| node.map_or("", |node| &*node.data_center));
        let replication = if injected_bug!(bugs, CountFromNewFactor) {
            change.goal.clone()
        } else {
            replication_in_change(replication, change.floor(), data_centers)
        };
        Some(Self::new(
            level,
            &replication,
            local_dc,
            nodes
                .into_iter()
                .filter_map(|(host, node)| voter(host, node)),
        ))
    }

    /// For a write to a token of a table; `None` if that was dropped.
    #[inline]
    pub(crate) fn for_write(
        state: &ShardView,
        table: &Table,
        level: Consistency,
        token: Token,
    ) -> Option<Self> {
        Self::for_sets(
            state,
            table,
            level,
            state.route(table.id)?.replica_sets(token),
        )
    }

    /// For the replicas that are written.
    #[inline]
    pub(crate) fn for_sets(
        state: &ClusterState,
        table: &Table,
        level: Consistency,
        sets: ReplicaSets<'_>,
    ) -> Option<Self> {
        let of = |replicas: &[TabletReplica]| {
            Self::for_table(
                state,
                table,
                level,
                replicas.iter().map(|replica| replica.host),
            )
        };
        match sets.pending {
            None => of(sets.write),
            Some(pending) => Some(of(sets.write)?.and(of(pending)?)),
        }
    }

    /// A level among these very nodes, wherever they are.
    pub(crate) fn among(level: Consistency, hosts: &[HostId]) -> Self {
        let replication = Replication::Simple {
            rf: length_u32(hosts.len()),
        };
        Self::new(
            level,
            &replication,
            "",
            hosts.iter().map(|host| (*host, "")),
        )
    }

    /// For a tablet in migration: the old and the new replicas must each reach the level by themselves.
    pub(crate) fn and(mut self, new: Self) -> Self {
        for Voter {
            host,
            sets: [set, _],
            vote,
        } in new.replicas
        {
            let set = set.map(|set| self.old_sets + set);
            match self.replicas.iter_mut().find(|old| old.host == host) {
                Some(old) => old.sets[1] = set,
                None => self.replicas.push(Voter {
                    host,
                    sets: [None, set],
                    vote,
                }),
            }
        }
        self.required.extend(new.required);
        assert!(
            self.has_distinct_replicas(),
            "a replica is listed twice: {self:?}"
        );
        self
    }

    pub(crate) fn level(&self) -> Consistency {
        self.level
    }

    /// All replicas, also those whose responses do not count.
    pub(crate) fn hosts(&self) -> impl Iterator<Item = HostId> {
        self.replicas.iter().map(|voter| voter.host)
    }

    /// The replicas whose responses count.
    pub(crate) fn voters(&self) -> impl Iterator<Item = HostId> {
        self.replicas
            .iter()
            .filter(|voter| voter.sets != [None; 2])
            .map(|voter| voter.host)
    }

    /// Whether one response reaches the level.
    pub(crate) fn is_one_response(&self) -> bool {
        self.required[..] == [1]
    }

    /// Whether every replica has responded with success.
    pub(crate) fn is_unanimous(&self) -> bool {
        self.replicas.iter().all(|voter| voter.vote == Vote::Yes)
    }

    /// Rejects a request for which too few replicas are alive.
    ///
    /// # Errors
    /// [`Unavailable`] with the numbers of the first set that falls short.
    pub(crate) fn check_alive(&self, is_up: impl Fn(HostId) -> bool) -> Result<(), Unavailable> {
        match self.short_sets(|voter| is_up(voter.host)).next() {
            Some((_, required, alive)) => {
                let replicas = length_u32(self.replicas.len());
                let is_unreachable = !self.is_reachable();
                Err(Unavailable {
                    level: self.level,
                    required,
                    alive,
                    missing_replicas: (is_unreachable && replicas < self.factor)
                        .then_some((replicas, self.factor)),
                })
            }
            None => Ok(()),
        }
    }

    /// Whether every set has as many replicas as it requires responses.
    pub(crate) fn is_reachable(&self) -> bool {
        self.short_sets(|_| true).next().is_none()
    }

    /// Whether a replica must be contacted even if all of `contacted` that have not failed will respond.
    pub(crate) fn needs(&self, host: HostId, contacted: &[HostId]) -> bool {
        let mut short =
            self.short_sets(|voter| voter.vote != Vote::No && contacted.contains(&voter.host));
        short.any(|(set, ..)| self.set(set).any(|voter| voter.host == host))
    }

    /// Whether the response of a replica would bring the level nearer.
    pub(crate) fn can_use(&self, host: HostId) -> bool {
        let mut short = self.short_sets(|voter| voter.vote == Vote::Yes);
        short.any(|(set, ..)| self.set(set).any(|voter| voter.host == host))
    }

    /// Counts a response, unless it is a duplicate or not from a replica.
    pub(crate) fn count(&mut self, host: HostId, succeeded: bool) {
        let is_pending = |voter: &&mut Voter| voter.host == host && voter.vote == Vote::Pending;
        if let Some(voter) = self.replicas.iter_mut().find(is_pending) {
            voter.vote = if succeeded { Vote::Yes } else { Vote::No };
        }
    }

    /// The replicas that have not responded.
    pub(crate) fn pending(&self) -> impl Iterator<Item = HostId> {
        self.replicas
            .iter()
            .filter(|replica| replica.vote == Vote::Pending)
            .map(|replica| replica.host)
    }

    #[inline]
    pub(crate) fn verdict(&self) -> Verdict {
        let mut verdict = Verdict::Reached;
        for (set, required) in self.required.iter().enumerate() {
            let (mut acknowledged, mut possible) = (0, 0);
            for voter in self.set(set) {
                acknowledged += u32::from(voter.vote == Vote::Yes);
                possible += u32::from(voter.vote != Vote::No);
            }
            if possible < *required {
                return Verdict::Lost;
            }
            if acknowledged < *required {
                verdict = Verdict::Open;
            }
        }
        verdict
    }

    /// How many responses it takes.
    pub(crate) fn required(&self) -> u32 {
        self.reported_sets().map(|(_, required)| required).sum()
    }

    /// How many of those have come.
    pub(crate) fn received(&self) -> u32 {
        let done = |set| {
            length_u32(
                self.set(set)
                    .filter(|voter| voter.vote == Vote::Yes)
                    .count(),
            )
        };
        let received = self
            .reported_sets()
            .map(|(set, required)| required.min(done(set)))
            .sum();
        assert!(
            received <= self.required().min(length_u32(self.replicas.len())),
            "{received} responses exceed the replicas or the level: {self:?}"
        );
        received
    }

    /// The sets of which a client is told: those of the new replicas if only they fall short.
    fn reported_sets(&self) -> impl Iterator<Item = (usize, u32)> {
        let is_new = self
            .short_sets(|voter| voter.vote == Vote::Yes)
            .next()
            .is_some_and(|(set, ..)| set >= self.old_sets);
        self.required
            .iter()
            .copied()
            .enumerate()
            .filter(move |(set, _)| (*set >= self.old_sets) == is_new)
    }

    fn has_distinct_replicas(&self) -> bool {
        self.hosts()
            .enumerate()
            .all(|(index, host)| self.hosts().take(index).all(|earlier| earlier != host))
    }

    fn set(&self, set: usize) -> impl Iterator<Item = &Voter> {
        self.replicas
            .iter()
            .filter(move |voter| voter.sets[0] == Some(set) || voter.sets[1] == Some(set))
    }

    /// The sets in which too few voters count, each with how many must and how many do.
    fn short_sets(
        &self,
        counts: impl Fn(&Voter) -> bool,
    ) -> impl Iterator<Item = (usize, u32, u32)> {
        self.required
            .iter()
            .enumerate()
            .filter_map(move |(set, required)| {
                let found = length_u32(self.set(set).filter(|voter| counts(voter)).count());
                (found < *required).then_some((set, *required, found))
            })
    }
}

/// Whether one replica is enough, whatever the keyspace has.
#[inline]
pub(crate) fn needs_one_replica(level: Consistency) -> bool {
    matches!(
        level,
        Consistency::One | Consistency::LocalOne | Consistency::Any
    )
}

/// Rejects a level that a table cannot reach whose only replica is this node.
pub(crate) fn check_single_replica(
    state: &ClusterState,
    table: &Table,
    level: Consistency,
) -> Result<(), Unavailable> {
    // The keyspace need not be looked up for most requests.
    if needs_one_replica(level) {
        return Ok(());
    }
    let Some(keyspace) = state.schema.keyspace(&table.keyspace) else {
        // It was dropped, which the replica finds out next.
        return Ok(());
    };
    if keyspace.replication == Replication::Local {
        // No other replica can exist.
        return Ok(());
    }
    let (host, local_dc) = (state.local.host_id, &*state.local.data_center);
    let change = state.topology.replication_changes.get(&*table.keyspace);
    let changing = change.map(|change| {
        replication_in_change(
            &keyspace.replication,
            change.floor(),
            [local_dc].into_iter(),
        )
    });
    let replication = changing.as_ref().unwrap_or(&keyspace.replication);
    Quorum::new(level, replication, local_dc, [(host, local_dc)]).check_alive(|_| true)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use cql_types::Uuid;
    use rstest::rstest;

    use super::*;

    fn host(number: u128) -> HostId {
        HostId(Uuid::from_u128(number))
    }

    /// Replicas by their data centers, in a keyspace with three in `a`, two in `b` and none in `c`.
    fn votes(level: Consistency, dcs: &str) -> Quorum {
        let per_dc = BTreeMap::from([("a".into(), 3), ("b".into(), 2), ("c".into(), 0)]);
        let replicas = (1..).map(host).zip(dcs.split_inclusive(|_| true));
        Quorum::new(
            level,
            &Replication::NetworkTopology { per_dc },
            "a",
            replicas,
        )
    }

    /// `+` and `-` are the responses, in the order of the replicas.
    #[rstest]
    #[case(Consistency::One, "....+", Verdict::Reached)]
    #[case(Consistency::One, "----.", Verdict::Open)]
    #[case(Consistency::One, "-----", Verdict::Lost)]
    #[case(Consistency::Quorum, "+..++", Verdict::Reached)]
    #[case(Consistency::Quorum, "+-.+-", Verdict::Open)]
    #[case(Consistency::Quorum, "+-.--", Verdict::Lost)]
    #[case(Consistency::LocalQuorum, "+..++", Verdict::Open)]
    #[case(Consistency::LocalQuorum, "++.--", Verdict::Reached)]
    #[case(Consistency::LocalQuorum, "+--++", Verdict::Lost)]
    #[case(Consistency::EachQuorum, "+++.+", Verdict::Open)]
    #[case(Consistency::EachQuorum, "++.++", Verdict::Reached)]
    #[case(Consistency::EachQuorum, "+++-.", Verdict::Lost)]
    #[case(Consistency::All, "++++.", Verdict::Open)]
    #[case(Consistency::All, "+++++", Verdict::Reached)]
    #[case(Consistency::LocalOne, "---++", Verdict::Lost)]
    fn responses_make_a_verdict(
        #[case] level: Consistency,
        #[case] responses: &str,
        #[case] verdict: Verdict,
    ) {
        let mut votes = votes(level, "aaabb");
        for (number, response) in (1..).zip(responses.chars()) {
            if response != '.' {
                votes.count(host(number), response == '+');
            }
        }
        assert_eq!(votes.verdict(), verdict);
    }

    /// Every sequence of five responses of the four replicas and another node, twice the same among them.
    #[test]
    fn old_and_new_replicas_each_reach_the_level() {
        let sets = [[1, 2, 3], [2, 3, 4]];
        let [old, new] = sets.map(|set| Quorum::among(Consistency::Quorum, &set.map(host)));
        let both = old.and(new);
        assert_eq!(both.hosts().count(), 4);
        for sequence in 0..100_000_u128 {
            let (mut quorum, mut first) = (both.clone(), BTreeMap::new());
            for digit in (0..5).map(|place| sequence / 10_u128.pow(place) % 10) {
                quorum.count(host(digit / 2), digit % 2 == 0);
                first.entry(digit / 2).or_insert(digit % 2 == 0);
            }
            let most_say = |said| {
                sets.map(|set| {
                    set.iter()
                        .filter(|one| first.get(one) == Some(&said))
                        .count()
                        >= 2
                })
            };
            assert_eq!(
                quorum.verdict() == Verdict::Reached,
                most_say(true) == [true; 2]
            );
            assert_eq!(
                quorum.verdict() == Verdict::Lost,
                most_say(false) != [false; 2]
            );
            assert_eq!(
                (quorum.required(), quorum.received() == 2),
                (2, most_say(true) == [true; 2])
            );
        }
    }

    #[test]
    fn duplicates_and_other_nodes_do_not_count() {
        let mut votes = votes(Consistency::Two, "aaabb");
        votes.count(host(1), true);
        votes.count(host(1), true);
        votes.count(host(9), true);
        votes.count(host(1), false);
        assert_eq!((votes.verdict(), votes.received()), (Verdict::Open, 1));
    }

    #[rstest]
    #[case(Consistency::Three, "ab", 3, 2)]
    #[case(Consistency::Quorum, "aa", 3, 2)]
    #[case(Consistency::All, "aaab", 5, 4)]
    #[case(Consistency::LocalOne, "bb", 1, 0)]
    #[case(Consistency::LocalQuorum, "abb", 2, 1)]
    #[case(Consistency::EachQuorum, "aaab", 2, 1)]
    fn missing_replicas_are_counted_where_the_level_looks(
        #[case] level: Consistency,
        #[case] dcs: &str,
        #[case] required: u32,
        #[case] alive: u32,
    ) {
        assert_eq!(
            votes(level, dcs).check_alive(|_| true),
            Err(Unavailable {
                level,
                required,
                alive,
                missing_replicas: Some((length_u32(dcs.len()), 5)),
            })
        );
    }

    #[test]
    fn only_replicas_that_help_are_asked_and_counted() {
        let mut each = votes(Consistency::EachQuorum, "aaabb");
        let contacted = [host(1), host(2)];
        assert!(!each.needs(host(3), &contacted) && each.needs(host(4), &contacted));
        each.count(host(1), false);
        assert!(each.needs(host(3), &contacted));

        let mut local = votes(Consistency::LocalQuorum, "aaabb");
        assert!(local.can_use(host(3)) && !local.can_use(host(4)));
        local.count(host(4), true);
        assert_eq!(local.received(), 0);
    }
}
