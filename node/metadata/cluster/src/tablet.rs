//! Which shard owns which tokens of a table.
//!
//! A table is divided into tablets; tablet *i* owns the tokens above the last token of tablet *i - 1* up to its own last
//! token.
//! The map is read from the table of tablets and never changed in place. A changed map shares all
//! other tablets with the one before, so it can [tell what has changed](TabletMap::changes_since).

use std::collections::BTreeSet;
use std::ops::{Index, Range};
use std::sync::Arc;

use cql_schema::{MapEntries, PersistentMap};
use cql_types::{HostId, Partitioner, Seconds, ShardId, TableId, Token, Uuid, WriteTime};

use crate::conversion::Conversion;
use crate::raft_group::RaftGroup;
use crate::transition::Transition;

/// A place for a tablet: a shard of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TabletReplica {
    /// The node that holds the replica.
    pub host: HostId,
    /// The shard of that node; see [`TabletReplica::shard_of`].
    pub shard: ShardId,
}

impl TabletReplica {
    /// The shard that keeps it while its node runs with so many shards. A node may start with fewer than it had, and needs
    /// nobody's consent for it.
    #[must_use]
    pub const fn shard_of(self, shards: u32) -> ShardId {
        if self.shard.0 < shards {
            self.shard
        } else {
            ShardId(self.shard.0 % shards)
        }
    }
}

/// A tablet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tablet {
    /// The last token it owns.
    pub last_token: Token,
    /// Where it is kept.
    pub replicas: Vec<TabletReplica>,
    /// While it changes its replicas.
    pub transition: Option<Box<Transition>>,
    /// If its table is strongly consistent.
    pub raft_group: Option<Arc<RaftGroup>>,
}

impl Tablet {
    /// Its replicas, and then its new ones.
    pub fn all_replicas(&self) -> impl Iterator<Item = &TabletReplica> {
        self.replicas.iter().chain(
            self.transition
                .iter()
                .flat_map(|transition| &transition.new_replicas),
        )
    }

    /// Its old and new replicas, one for each node.
    pub fn distinct_replicas(&self) -> impl Iterator<Item = &TabletReplica> {
        let new = self.transition.iter().flat_map(|one| &one.new_replicas);
        let added = new.filter(|new| self.replicas.iter().all(|old| old.host != new.host));
        self.replicas.iter().chain(added)
    }

    /// Whether both have the same old and new replicas, and both or neither are in transition. Most
    /// changes are those of a stage, which no total and no index follows.
    pub(crate) fn is_placed_like(&self, other: &Self) -> bool {
        self.transition.is_some() == other.transition.is_some()
            && self.distinct_replicas().eq(other.distinct_replicas())
    }

    /// The merge that it is frozen for, if it is strongly consistent.
    #[must_use]
    #[inline]
    pub fn merge(&self) -> Option<Uuid> {
        self.raft_group.as_ref()?.merge
    }

    /// The shard of `host` that stores it in its current stage, if one does, while that node runs with so many shards.
    #[must_use]
    pub fn shard_on(&self, host: HostId, shards: u32) -> Option<ShardId> {
        let (here, _) = self.storage_on(host)?;
        Some(here.shard_of(shards))
    }
}

/// It allocates nothing, unlike a set of the hosts.
fn has_repeated_host(mut replicas: &[TabletReplica]) -> bool {
    while let [first, rest @ ..] = replicas {
        if rest.iter().any(|other| other.host == first.host) {
            return true;
        }
        replicas = rest;
    }
    false
}

/// What a row of the table of tablets says.
#[derive(Debug, PartialEq, Eq)]
struct TabletEntry {
    tablet: Tablet,
    repair_times: RepairTimes,
}

impl TabletEntry {
    /// A host that a tablet names twice is one replica: its response must count once towards a
    /// consistency level.
    fn new(mut tablet: Tablet, repair_times: RepairTimes) -> Result<Arc<Self>, TabletMapError> {
        let new = tablet
            .transition
            .as_mut()
            .map(|transition| &mut transition.new_replicas);
        for replicas in new.into_iter().chain([&mut tablet.replicas]) {
            if has_repeated_host(replicas) {
                let mut hosts = BTreeSet::new();
                replicas.retain(|replica| hosts.insert(replica.host));
            }
        }
        if tablet.replicas.is_empty() {
            return Err(TabletMapError::NoReplica(tablet.last_token));
        }
        Ok(Arc::new(Self {
            tablet,
            repair_times,
        }))
    }
}

/// The tablets of a table, ascending. It is read like a slice, but an index costs a search.
#[derive(Debug, Clone, Default)]
pub struct TabletList(PersistentMap<Token, TabletEntry>);

/// A repair changes no tablet, so its times count only in the equality of [`TabletMap`].
impl PartialEq for TabletList {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for TabletList {}

/// Tablets of a table, ascending.
#[derive(Clone)]
#[must_use]
pub struct TabletIter<'a>(MapEntries<'a, Token, TabletEntry>);

impl<'a> Iterator for TabletIter<'a> {
    type Item = &'a Tablet;

    #[inline]
    fn next(&mut self) -> Option<&'a Tablet> {
        self.0.next().map(|(_, entry)| &entry.tablet)
    }

    fn nth(&mut self, skipped: usize) -> Option<&'a Tablet> {
        self.0.nth(skipped).map(|(_, entry)| &entry.tablet)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.0.size_hint()
    }
}

impl DoubleEndedIterator for TabletIter<'_> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.0.next_back().map(|(_, entry)| &entry.tablet)
    }
}

impl ExactSizeIterator for TabletIter<'_> {}

impl TabletList {
    /// The number of tablets.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether it has no tablet, unlike the list of any table.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The tablet with this index.
    #[must_use]
    pub fn get(&self, index: usize) -> Option<&Tablet> {
        self.0.at(index).map(|(_, entry)| &entry.tablet)
    }

    /// The tablet with the lowest tokens.
    #[must_use]
    pub fn first(&self) -> Option<&Tablet> {
        self.get(0)
    }

    /// The tablet with the highest tokens.
    #[must_use]
    pub fn last(&self) -> Option<&Tablet> {
        self.iter().next_back()
    }

    /// All tablets.
    pub fn iter(&self) -> TabletIter<'_> {
        self.range(0..self.len())
    }

    /// The tablets with these indexes, as far as there are any.
    pub fn range(&self, indexes: Range<usize>) -> TabletIter<'_> {
        TabletIter(self.0.range(indexes))
    }

    /// Copies of all tablets.
    #[must_use]
    pub fn to_vec(&self) -> Vec<Tablet> {
        self.iter().cloned().collect()
    }
}

impl<'a> IntoIterator for &'a TabletList {
    type Item = &'a Tablet;
    type IntoIter = TabletIter<'a>;

    fn into_iter(self) -> TabletIter<'a> {
        self.iter()
    }
}

impl Index<usize> for TabletList {
    type Output = Tablet;

    fn index(&self, index: usize) -> &Tablet {
        match self.get(index) {
            Some(tablet) => tablet,
            None => unreachable!("there is no tablet {index} among {}", self.len()),
        }
    }
}

/// All tablets of a table, ascending; the last one ends with the largest token. A clone is cheap.
#[derive(Debug, Clone)]
pub struct TabletMap {
    tablets: TabletList,
    ballot_floor: WriteTime,
    conversion: Option<Arc<Conversion>>,
    /// How many tablets name each node among their old or new replicas, ascending by node.
    hosts: Arc<Vec<(HostId, usize)>>,
    /// How many tablets are in transition.
    transitions: usize,
    is_strongly_consistent: bool,
    is_derived: bool,
}

impl PartialEq for TabletMap {
    fn eq(&self, other: &Self) -> bool {
        self.tablets.0 == other.tablets.0
            && self.ballot_floor == other.ballot_floor
            && self.conversion == other.conversion
            && self.hosts == other.hosts
            && self.transitions == other.transitions
            && self.is_strongly_consistent == other.is_strongly_consistent
    }
}

impl Eq for TabletMap {}

/// Tokens that have one tablet in an earlier map of their table, and another one in a later map.
#[derive(Debug, Clone, Copy)]
pub struct TabletDiff<'a> {
    /// The first token.
    pub first: Token,
    /// The last token, with which one of the two tablets ends, or both.
    pub last: Token,
    /// The earlier tablet.
    pub before: &'a Tablet,
    /// The later tablet. It is equal to the earlier one if only the repair times differ.
    pub after: &'a Tablet,
}

impl<'a> TabletDiff<'a> {
    /// The earlier tablet, unless it was only split here. No other difference returns it.
    #[must_use]
    pub fn removed(self) -> Option<&'a Tablet> {
        (self.before.last_token == self.last).then_some(self.before)
    }

    /// The later tablet, unless it has only grown by a merge here. No other difference returns it.
    #[must_use]
    pub fn added(self) -> Option<&'a Tablet> {
        (self.after.last_token == self.last).then_some(self.after)
    }
}

/// What repairs have established about a tablet. It holds through moves and splits; a merge keeps the earlier times.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RepairTimes {
    /// All replicas have what any of them had at this second, and no node has an earlier write left to deliver.
    /// Purging goes by this time, and all else by [`Self::compared`].
    pub repaired: Option<Seconds>,
    /// When the last repair began, if undelivered writes have kept `repaired` earlier.
    pub held_repair: Option<Seconds>,
    /// No value below this ballot is undecided, or can still be proposed.
    pub paxos_settled_before: Option<WriteTime>,
}

impl RepairTimes {
    /// How many seconds the [ballot floor](TabletMap::ballot_floor) of a table stays behind its repairs.
    #[must_use]
    pub fn ballot_age_s(table: &cql_schema::Table) -> u32 {
        // However short the propagation delay is, a transaction gets so long before its ballot is rejected.
        const AGE_MIN_S: u32 = 60;
        table
            .options
            .tombstone_gc
            .propagation_delay_s
            .max(AGE_MIN_S)
    }

    /// All replicas have what any of them had at this second.
    #[must_use]
    pub fn compared(self) -> Option<Seconds> {
        self.held_repair.or(self.repaired)
    }

    /// What holds for both.
    #[must_use]
    pub fn earliest(self, other: Self) -> Self {
        let repaired = self.repaired.min(other.repaired);
        let compared = self.compared().min(other.compared());
        Self {
            repaired,
            held_repair: compared.filter(|_| compared > repaired),
            paxos_settled_before: self.paxos_settled_before.min(other.paxos_settled_before),
        }
    }
}

/// Why a list of tablets is not a valid tablet map.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TabletMapError {
    /// The tablets are not sorted, or two have the same last token.
    #[error("the last tokens are not in ascending order")]
    NotAscending,
    /// Some tokens have no tablet.
    #[error("the last tablet does not end at the maximum token")]
    Incomplete,
    /// The tablet with this last token has no replica.
    #[error("the tablet with last token {} has no replica", .0.0)]
    NoReplica(Token),
}

impl TabletMap {
    /// Checks that the tablets ascend, cover all tokens and have replicas. A host that a tablet
    /// names twice is one replica.
    ///
    /// # Errors
    /// What is wrong, for the log of a node that rejects its own tables.
    pub fn new(tablets: Vec<Tablet>) -> Result<Self, TabletMapError> {
        let rows = tablets.into_iter().map(|one| (one, RepairTimes::default()));
        Self::of_rows(rows.collect())
    }

    /// As [`TabletMap::new`], with the repair times of each tablet.
    pub(crate) fn of_rows(rows: Vec<(Tablet, RepairTimes)>) -> Result<Self, TabletMapError> {
        if !rows.is_sorted_by(|a, b| a.0.last_token < b.0.last_token) {
            return Err(TabletMapError::NotAscending);
        }
        if rows.last().map(|(last, _)| last.last_token) != Some(Token::MAX) {
            return Err(TabletMapError::Incomplete);
        }
        let mut map = Self {
            tablets: TabletList::default(),
            ballot_floor: WriteTime::MIN,
            conversion: None,
            hosts: Arc::default(),
            transitions: 0,
            is_strongly_consistent: rows.first().is_some_and(|row| row.0.raft_group.is_some()),
            is_derived: false,
        };
        let mut entries = Vec::with_capacity(rows.len());
        for (tablet, repair_times) in rows {
            let entry = TabletEntry::new(tablet, repair_times)?;
            map.count(&entry.tablet, 1);
            entries.push((entry.tablet.last_token, entry));
        }
        map.tablets = TabletList(entries.into_iter().collect());
        Ok(map)
    }

    /// The same without the tablets that end at the tokens `removed`, and then with `rows` added,
    /// each in the place of the tablet with its last token. It costs what it changes.
    ///
    /// # Errors
    /// As [`TabletMap::new`].
    pub fn with_rows(
        &self,
        removed: &[Token],
        rows: impl IntoIterator<Item = (Tablet, RepairTimes)>,
    ) -> Result<Self, TabletMapError> {
        let mut map = Self {
            is_derived: true,
            ..self.clone()
        };
        for &last_token in removed {
            if let Some(old) = map.tablets.0.get(last_token).cloned() {
                map.count(&old.tablet, -1);
                map.tablets.0.remove(last_token);
            }
        }
        for (tablet, repair_times) in rows {
            let new = TabletEntry::new(tablet, repair_times)?;
            let last_token = new.tablet.last_token;
            match map.tablets.0.get(last_token).cloned() {
                Some(old) if old.tablet.is_placed_like(&new.tablet) => {}
                Some(old) => {
                    map.count(&new.tablet, 1);
                    map.count(&old.tablet, -1);
                }
                None => map.count(&new.tablet, 1),
            }
            map.tablets.0.insert(last_token, new);
        }
        let last = map.tablets.0.get(Token::MAX);
        let last = last.ok_or(TabletMapError::Incomplete)?;
        map.is_strongly_consistent = last.tablet.raft_group.is_some();
        Ok(map)
    }

    /// Adds a tablet to the totals, or subtracts it.
    fn count(&mut self, tablet: &Tablet, change: isize) {
        if tablet.transition.is_some() {
            self.transitions = self.transitions.strict_add_signed(change);
        }
        let hosts = Arc::make_mut(&mut self.hosts);
        for replica in tablet.distinct_replicas() {
            let at = hosts.partition_point(|(host, _)| *host < replica.host);
            match hosts.get_mut(at).filter(|(host, _)| *host == replica.host) {
                Some((_, count)) => *count = count.strict_add_signed(change),
                None => hosts.insert(at, (replica.host, 0_usize.strict_add_signed(change))),
            }
            if hosts.get(at).is_some_and(|(_, count)| *count == 0) {
                hosts.remove(at);
            }
        }
    }

    /// The same with a [floor](Self::ballot_floor).
    #[must_use]
    pub fn with_ballot_floor(self, ballot_floor: WriteTime) -> Self {
        Self {
            ballot_floor,
            ..self
        }
    }

    pub(crate) fn with_conversion(self, conversion: Option<Conversion>) -> Self {
        Self {
            conversion: conversion.map(Arc::new),
            ..self
        }
    }

    /// The last conversion of its table as it is stored; see [`ClusterState::conversion`](crate::ClusterState::conversion).
    #[must_use]
    pub fn conversion(&self) -> Option<&Conversion> {
        self.conversion.as_deref()
    }

    /// Whether it was made [from another map](Self::with_rows), and not read whole.
    #[must_use]
    pub const fn is_derived(&self) -> bool {
        self.is_derived
    }

    /// The tokens whose tablets or repair times differ from those in an earlier map, ascending. It
    /// costs what has changed if this map was derived from that one, in any number of steps.
    pub fn changes_since<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = TabletDiff<'a>> {
        let changes = self.tablets.0.changes_since(&before.tablets.0).into_iter();
        let changes = changes.filter(|(_, old, new)| old != new);
        changes.filter_map(move |(last, ..)| {
            Some(TabletDiff {
                first: self.first_token(last).max(before.first_token(last)),
                last,
                before: before.tablet(last)?,
                after: self.tablet(last)?,
            })
        })
    }

    /// Those of the tablet that owns a token.
    #[must_use]
    pub fn repair_times(&self, token: Token) -> RepairTimes {
        let found = self.tablets.0.ceiling(token);
        found.map_or_else(RepairTimes::default, |(_, entry)| entry.repair_times)
    }

    /// The tablets that own some of these tokens.
    pub fn overlapping(&self, first: Token, last: Token) -> TabletIter<'_> {
        self.tablets.range(self.index(first)..self.index(last) + 1)
    }

    /// The same tablets, each with its own first token.
    pub fn overlapping_ranges(
        &self,
        first: Token,
        last: Token,
    ) -> impl Iterator<Item = (Token, &Tablet)> {
        let mut next = self.first_token(first);
        self.overlapping(first, last).map(move |tablet| {
            let last = tablet.last_token;
            (
                std::mem::replace(&mut next, last.next().unwrap_or(last)),
                tablet,
            )
        })
    }

    /// The last token of the tablet below the one that owns a token.
    #[must_use]
    pub fn previous_last_token(&self, token: Token) -> Option<Token> {
        let (last, _) = self.tablets.0.at(self.index(token).checked_sub(1)?)?;
        Some(last)
    }

    /// The first token of the tablet that owns a token.
    #[must_use]
    pub fn first_token(&self, token: Token) -> Token {
        let previous = self.previous_last_token(token);
        previous.and_then(Token::next).unwrap_or(Token::MIN)
    }

    /// The nodes that some tablet names among its old or new replicas, ascending.
    pub fn hosts(&self) -> impl ExactSizeIterator<Item = HostId> {
        self.hosts.iter().map(|(host, _)| *host)
    }

    /// Whether a node is among the [hosts](Self::hosts).
    #[must_use]
    pub fn has_host(&self, host: HostId) -> bool {
        let found = self.hosts.binary_search_by_key(&host, |(host, _)| *host);
        found.is_ok()
    }

    /// Acceptors reject ballots up to this time, so that older Paxos state can be purged.
    /// No node that was the only replica of a tablet, and no longer is, has applied a conditional update at a later time.
    #[must_use]
    pub const fn ballot_floor(&self) -> WriteTime {
        self.ballot_floor
    }

    /// Divides a table evenly into at least `least` tablets, a power of two, and assigns them to the shards of one node:
    /// neighbours to the same, so that a read of the whole table asks each shard once.
    #[must_use]
    pub fn even(host: HostId, shards: u32, least: u32) -> Self {
        assert!(shards > 0, "a node must have at least one shard");
        let count = shards.max(least).next_power_of_two();
        let tablets = even_last_tokens(count).enumerate();
        let tablets = tablets.map(|(index, last_token)| Tablet {
            last_token,
            replicas: vec![TabletReplica {
                host,
                shard: shard_for_tablet(index, count as usize, shards),
            }],
            transition: None,
            raft_group: None,
        });
        Self::of_valid(tablets.collect())
    }

    /// The tablets of a table of which every shard of one node keeps a part. They follow from the number of shards, and no
    /// tablet moves while the node runs.
    pub(crate) fn of_shards(partitioner: Partitioner, host: HostId, shards: u32) -> Self {
        match partitioner {
            Partitioner::Murmur3 => Self::even(host, shards, 1),
            Partitioner::FixedShard => Self::named(host, shards),
        }
    }

    /// A tablet for each shard, with the tokens that name it; the last shard has those that name none of them, too.
    fn named(host: HostId, shards: u32) -> Self {
        assert!(shards > 0, "a node must have at least one shard");
        // A token cannot name more.
        let shards = shards.min(u32::from(i16::MAX.unsigned_abs()) + 1);
        let tablets = ShardId::all(shards).map(|shard| Tablet {
            last_token: if shard.0 + 1 == shards {
                Token::MAX
            } else {
                Partitioner::last_token_of(shard)
            },
            replicas: vec![TabletReplica { host, shard }],
            transition: None,
            raft_group: None,
        });
        Self::of_valid(tablets.collect())
    }

    fn of_valid(tablets: Vec<Tablet>) -> Self {
        match Self::new(tablets) {
            Ok(map) => map,
            Err(error) => unreachable!("the tablets of one node are invalid: {error}"),
        }
    }

    /// The tablets, ascending.
    #[must_use]
    pub fn tablets(&self) -> &TabletList {
        &self.tablets
    }

    /// The tablets, ascending, each with its first token.
    pub fn ranges(&self) -> impl Iterator<Item = (Token, &Tablet)> {
        self.overlapping_ranges(Token::MIN, Token::MAX)
    }

    /// Whether both have the same tablets in memory.
    #[must_use]
    pub fn is(&self, other: &Self) -> bool {
        self.tablets.0.is(&other.tablets.0)
    }

    /// Whether its tablets have Raft groups.
    #[must_use]
    #[inline]
    pub fn is_strongly_consistent(&self) -> bool {
        self.is_strongly_consistent
    }

    /// The replica that leads the group of a token while it is up, unless its keyspace prefers a data center. All nodes compute
    /// the same, and neighbours differ.
    #[must_use]
    pub fn preferred_leader(&self, table: TableId, token: Token) -> Option<TabletReplica> {
        self.preferred_leader_among(table, token, |_| true)
    }

    /// The same among the replicas on some nodes.
    #[must_use]
    pub fn preferred_leader_among(
        &self,
        table: TableId,
        token: Token,
        is_eligible: impl Fn(HostId) -> bool,
    ) -> Option<TabletReplica> {
        let index = self.index(token);
        let voters = self.tablet(token)?.replica_sets().write;
        let eligible = || voters.iter().filter(|one| is_eligible(one.host));
        let rank = (index + usize::from(table.0.as_u64_pair().1.to_le_bytes()[0]))
            .checked_rem(eligible().count())?;
        let has_rank =
            |one: &&TabletReplica| eligible().filter(|other| other.host < one.host).count() == rank;
        eligible().find(has_rank).copied()
    }

    /// Whether some tablet is in transition.
    #[must_use]
    pub fn has_transitions(&self) -> bool {
        self.transitions > 0
    }

    /// The tablet that owns a token.
    #[must_use]
    #[inline]
    pub fn tablet(&self, token: Token) -> Option<&Tablet> {
        let (_, entry) = self.tablets.0.ceiling(token)?;
        Some(&entry.tablet)
    }

    /// The place of the tablet that owns a token.
    #[must_use]
    #[inline]
    pub fn index(&self, token: Token) -> usize {
        self.tablets.0.rank(token)
    }

    /// The shard of `host` that keeps a token, if one does, while that node runs with so many shards.
    #[must_use]
    pub fn shard_on(&self, host: HostId, shards: u32, token: Token) -> Option<ShardId> {
        self.tablet(token)?.shard_on(host, shards)
    }
}

/// The last tokens of so many ranges of one length, a power of two.
pub fn even_last_tokens(count: u32) -> impl Iterator<Item = Token> {
    let width = (1_u128 << 64) / u128::from(count);
    (0..count).map(move |index| {
        let end = i128::from(i64::MIN) + (i128::from(index) + 1) * width.cast_signed();
        match i64::try_from(end - 1) {
            Ok(last) => Token(last),
            Err(_) => unreachable!("tablet {index} of {count} ends at {end}"),
        }
    })
}

/// The shard of the tablet with this index among so many.
#[must_use]
pub fn shard_for_tablet(index: usize, count: usize, shards: u32) -> ShardId {
    let shard = index * shards as usize / count;
    let Ok(shard) = u32::try_from(shard) else {
        unreachable!("tablet {index} of {count} gets shard {shard} of {shards}")
    };
    ShardId(shard)
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;

    use super::*;

    const HOST: HostId = HostId(Uuid::from_u128(7));

    #[test]
    fn an_even_map_covers_every_token_once() {
        for (shards, least) in [(1, 1), (3, 2), (4, 16), (7, 1)] {
            let map = TabletMap::even(HOST, shards, least);
            assert_eq!(TabletMap::new(map.tablets().to_vec()), Ok(map.clone()));
            assert!(map.tablets().len() >= shards.max(least) as usize);
            for token in [i64::MIN, i64::MIN + 1, -1, 0, 1, i64::MAX - 1, i64::MAX] {
                let token = Token(token);
                let index = map.index(token);
                let searched = map
                    .tablets
                    .to_vec()
                    .partition_point(|tablet| tablet.last_token < token);
                assert_eq!(
                    index,
                    searched,
                    "{token:?} of {} tablets",
                    map.tablets().len()
                );
            }
            let mut owners: Vec<u32> = map
                .tablets()
                .iter()
                .flat_map(|tablet| tablet.replicas.iter().map(|replica| replica.shard.0))
                .collect();
            owners.sort_unstable();
            owners.dedup();
            assert_eq!(owners.len(), shards as usize, "every shard owns something");
        }
    }

    #[test]
    fn a_changed_map_names_the_tokens_that_differ() {
        let before = TabletMap::even(HOST, 1, 16_384);
        let last = |index: usize| before.tablets()[index].last_token;
        let first = |index: usize| last(index - 1).next().unwrap();
        let other = TabletReplica {
            host: HostId(Uuid::from_u128(8)),
            shard: ShardId(0),
        };
        let moved = Tablet {
            replicas: vec![other],
            ..before.tablets()[100].clone()
        };
        let child = Tablet {
            last_token: Token(last(9_000).0 - 5),
            ..before.tablets()[9_000].clone()
        };
        let rows = [moved, child.clone(), before.tablets()[7].clone()];
        let rows = rows.map(|tablet| (tablet, RepairTimes::default()));
        let after = before.with_rows(&[last(5_000)], rows).unwrap();
        let changes = after.changes_since(&before).map(|change| {
            let sides = (change.removed().is_some(), change.added().is_some());
            (change.first, change.last, sides)
        });
        assert_eq!(
            Vec::from_iter(changes),
            [
                (first(100), last(100), (true, true)),
                (first(5_000), last(5_000), (true, false)),
                (first(9_000), child.last_token, (false, true)),
            ]
        );
        assert_eq!(Vec::from_iter(after.hosts()), [HOST, other.host]);
        assert_eq!(TabletMap::new(after.tablets().to_vec()), Ok(after));
        assert_eq!(
            before.with_rows(&[Token::MAX], []),
            Err(TabletMapError::Incomplete)
        );
    }

    #[test]
    fn a_repair_changes_the_map_but_not_its_tablets() {
        let before = TabletMap::even(HOST, 1, 4);
        let mut tablet = before.tablets()[1].clone();
        let times = RepairTimes {
            repaired: Some(Seconds(1)),
            ..RepairTimes::default()
        };
        let repaired = before.with_rows(&[], [(tablet.clone(), times)]).unwrap();
        assert_eq!(repaired.tablets(), before.tablets());
        assert_ne!(repaired, before);
        tablet.replicas[0].shard = ShardId(1);
        let moved = repaired.with_rows(&[], [(tablet, times)]).unwrap();
        assert_ne!(moved.tablets(), repaired.tablets());
    }

    #[test]
    fn a_host_that_is_named_twice_is_one_replica() {
        let replica = |host, shard| TabletReplica {
            host: HostId(Uuid::from_u128(host)),
            shard: ShardId(shard),
        };
        let tablet = Tablet {
            last_token: Token::MAX,
            replicas: vec![replica(1, 1), replica(2, 0), replica(1, 0)],
            transition: None,
            raft_group: None,
        };
        let map = TabletMap::new(vec![tablet]).unwrap();
        assert_eq!(map.tablets()[0].replicas, [replica(1, 1), replica(2, 0)]);
    }

    #[test]
    fn named_shards_keep_what_names_them() {
        for shards in [1, 2, 3, 8, 40_000] {
            let map = TabletMap::of_shards(Partitioner::FixedShard, HOST, shards);
            assert_eq!(TabletMap::new(map.tablets().to_vec()), Ok(map.clone()));
            let owner = |token| map.shard_on(HOST, shards, Token(token)).unwrap();
            for shard in [0, 1, 2, 7, 32_767_i64] {
                let kept_by = shard.min(i64::from(shards) - 1);
                for token in [
                    shard << 48,
                    (shard << 48) | 0x7fff,
                    (shard << 48) | ((1 << 48) - 1),
                ] {
                    assert_eq!(i64::from(owner(token).0), kept_by, "{token} of {shards}");
                }
            }
            assert_eq!((owner(i64::MIN), owner(-1)), (ShardId(0), ShardId(0)));
        }
    }

    #[test]
    fn a_list_with_a_hole_is_no_map() {
        let replica = TabletReplica {
            host: HOST,
            shard: ShardId(0),
        };
        let tablet = |last| Tablet {
            last_token: Token(last),
            replicas: vec![replica],
            transition: None,
            raft_group: None,
        };
        assert!(TabletMap::new(vec![tablet(0)]).is_err());
        assert!(TabletMap::new(vec![tablet(i64::MAX), tablet(0)]).is_err());
        assert!(TabletMap::new(Vec::new()).is_err());
        assert!(TabletMap::new(vec![tablet(0), tablet(i64::MAX)]).is_ok());
    }
}
