//! The tablet maps of all tables, with indexes that follow their changes.
//!
//! Whoever reacts to every state must not look at all tablets. It asks for the
//! [changes](Tablets::changes_since) since the tablets that it saw last, or for the
//! [transitions of its node](Tablets::transitions_on).
//!
//! A CDC log shares the map of its base table. Only [`Tablets::get`] finds it; nothing here lists or counts it.

use std::sync::Arc;

use cql_schema::PersistentMap;
use cql_types::{HostId, ShardId, TableId, Token};
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};
use system_tables::catalog;

use crate::tablet::{Tablet, TabletMap, TabletReplica};
use crate::transition::Transition;

/// The tablets of all tables at one moment.
#[derive(Debug, Clone, Default)]
pub struct Tablets {
    maps: PersistentMap<TableId, TabletMap>,
    /// The base table of each CDC log.
    bases: PersistentMap<TableId, TableId>,
    indexes: Indexes,
    strongly_consistent: RedBlackTreeSetSync<TableId>,
    converting: RedBlackTreeSetSync<TableId>,
    /// How often the tablets of this node have moved while this process runs.
    moves: u64,
}

/// What is known of the tablets of user tables without a look at each.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Indexes {
    count: usize,
    /// How many tablets have an old or new replica on each shard.
    replicas: RedBlackTreeMapSync<TabletReplica, usize>,
    /// The tablets in transition, by their last tokens.
    moving: RedBlackTreeSetSync<(TableId, Token)>,
    /// The same, once for each node that has an old or new replica.
    moving_on: RedBlackTreeSetSync<(HostId, TableId, Token)>,
    /// The tablets that are frozen for a merge.
    frozen: RedBlackTreeSetSync<(TableId, Token)>,
}

impl Indexes {
    /// Puts one tablet in the place of another with the same last token; either may be missing.
    fn replace(&mut self, table: TableId, old: Option<&Tablet>, new: Option<&Tablet>) {
        if let Some((old, new)) = old.zip(new)
            && old.is_placed_like(new)
            && old.merge() == new.merge()
        {
            return;
        }
        if let Some(old) = old {
            self.remove(table, old);
        }
        if let Some(new) = new {
            self.add(table, new);
        }
    }

    fn add(&mut self, table: TableId, tablet: &Tablet) {
        self.count += 1;
        if tablet.merge().is_some() {
            self.frozen.insert_mut((table, tablet.last_token));
        }
        for replica in tablet.distinct_replicas() {
            match self.replicas.get_mut(replica) {
                Some(count) => *count += 1,
                None => self.replicas.insert_mut(*replica, 1),
            }
        }
        if tablet.transition.is_some() {
            self.moving.insert_mut((table, tablet.last_token));
            for replica in tablet.distinct_replicas() {
                self.moving_on
                    .insert_mut((replica.host, table, tablet.last_token));
            }
        }
    }

    fn remove(&mut self, table: TableId, tablet: &Tablet) {
        self.count -= 1;
        if tablet.merge().is_some() {
            self.frozen.remove_mut(&(table, tablet.last_token));
        }
        for replica in tablet.distinct_replicas() {
            match self.replicas.get_mut(replica).filter(|count| **count > 1) {
                Some(count) => *count -= 1,
                None => _ = self.replicas.remove_mut(replica),
            }
        }
        if tablet.transition.is_some() {
            self.moving.remove_mut(&(table, tablet.last_token));
            for replica in tablet.distinct_replicas() {
                self.moving_on
                    .remove_mut(&(replica.host, table, tablet.last_token));
            }
        }
    }
}

/// The tablets of one table in an earlier state and in a later one.
#[derive(Debug, Clone, Copy)]
pub struct TableDiff<'a> {
    /// The table.
    pub table: TableId,
    /// `None` if the table is new.
    pub before: Option<&'a TabletMap>,
    /// `None` if it is gone.
    pub after: Option<&'a TabletMap>,
}

impl<'a> TableDiff<'a> {
    /// For each last token whose tablet differs, the earlier tablet and the later one.
    pub fn tablets(self) -> impl Iterator<Item = (Option<&'a Tablet>, Option<&'a Tablet>)> {
        let both = self.before.zip(self.after).into_iter();
        let changed = both.flat_map(|(before, after)| after.changes_since(before));
        let gone = self.before.filter(|_| self.after.is_none()).into_iter();
        let new = self.after.filter(|_| self.before.is_none()).into_iter();
        let gone = gone.flat_map(TabletMap::tablets);
        let new = new.flat_map(TabletMap::tablets);
        changed
            .map(|change| (change.removed(), change.added()))
            .chain(gone.map(|tablet| (Some(tablet), None)))
            .chain(new.map(|tablet| (None, Some(tablet))))
    }
}

impl PartialEq for Tablets {
    fn eq(&self, other: &Self) -> bool {
        self.maps == other.maps && self.bases == other.bases && self.indexes == other.indexes
    }
}

impl Eq for Tablets {}

impl Tablets {
    /// The tablets of a table, or of its base if it is a CDC log.
    #[must_use]
    #[inline]
    pub fn get(&self, table: TableId) -> Option<&TabletMap> {
        let shared = || self.maps.get(**self.bases.get(table)?);
        self.maps.get(table).or_else(shared).map(|map| &**map)
    }

    /// The table to which the tablets of a table belong: the base of a CDC log, and otherwise itself.
    #[must_use]
    #[inline]
    pub fn base_of(&self, table: TableId) -> TableId {
        self.bases.get(table).map_or(table, |base| **base)
    }

    /// Lets a CDC log share the tablets of its base, until it is [set](Self::set) to have none.
    pub(crate) fn share(&mut self, log: TableId, base: TableId) {
        if self.base_of(log) != base {
            self.bases.insert(log, Arc::new(base));
        }
    }

    /// Those of all tables.
    pub fn iter(&self) -> impl Iterator<Item = (TableId, &TabletMap)> {
        self.maps.iter().map(|(table, map)| (table, &**map))
    }

    /// The tables whose maps may differ from those in an earlier state. It costs what has changed,
    /// however many states lie between the two, unless one of them was loaded whole.
    pub fn changes_since<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = TableDiff<'a>> {
        let changes = self.maps.changes_since(&before.maps).into_iter();
        changes.map(|(table, before, after)| TableDiff {
            table,
            before: before.map(|map| &**map),
            after: after.map(|map| &**map),
        })
    }

    /// How many tablets the tables of users have.
    #[must_use]
    pub const fn count(&self) -> usize {
        self.indexes.count
    }

    /// How many of those have an old or new replica on each shard of a node, if any have. The node
    /// may no longer run with [that shard](TabletReplica::shard_of).
    pub fn counts_on(&self, host: HostId) -> impl Iterator<Item = (ShardId, usize)> {
        let [first, last] = [0, u32::MAX].map(|shard| TabletReplica {
            host,
            shard: ShardId(shard),
        });
        let counts = self.indexes.replicas.range(first..=last);
        counts.map(|(replica, count)| (replica.shard, *count))
    }

    /// The tablets that are in transition, each with its table and first token.
    pub fn transitions(&self) -> impl Iterator<Item = (TableId, Token, &Tablet, &Transition)> {
        let all = self.indexes.moving.iter();
        all.filter_map(move |(table, last)| self.transition(*table, *last))
    }

    /// Those of them that have an old or new replica on a node.
    pub fn transitions_on(
        &self,
        host: HostId,
    ) -> impl Iterator<Item = (TableId, Token, &Tablet, &Transition)> {
        let first = (host, TableId::default(), Token::MIN);
        let own = self.indexes.moving_on.range(first..);
        own.take_while(move |(other, ..)| *other == host)
            .filter_map(move |(_, table, last)| self.transition(*table, *last))
    }

    fn transition(
        &self,
        table: TableId,
        last: Token,
    ) -> Option<(TableId, Token, &Tablet, &Transition)> {
        let map = self.get(table)?;
        let tablet = map.tablet(last)?;
        let transition = tablet.transition.as_deref()?;
        Some((table, map.first_token(last), tablet, transition))
    }

    /// How many tablets are in transition.
    #[must_use]
    pub fn transition_count(&self) -> usize {
        self.indexes.moving.size()
    }

    /// Whether some tablet is in transition.
    #[must_use]
    pub fn has_transitions(&self) -> bool {
        !self.indexes.moving.is_empty()
    }

    /// The tablets that are frozen for a merge, ascending, each with its table and first token.
    pub fn frozen(&self) -> impl Iterator<Item = (TableId, Token, &Tablet)> {
        self.indexes
            .frozen
            .iter()
            .filter_map(move |&(table, last)| {
                let map = self.get(table)?;
                Some((table, map.first_token(last), map.tablet(last)?))
            })
    }

    /// The tables whose tablets have Raft groups.
    pub fn strongly_consistent(&self) -> impl Iterator<Item = TableId> {
        self.strongly_consistent.iter().copied()
    }

    /// The tables with a stored conversion that has not ended.
    pub fn converting(&self) -> impl Iterator<Item = TableId> {
        self.converting.iter().copied()
    }

    /// Whether there are any.
    #[must_use]
    #[inline]
    pub fn has_conversions(&self) -> bool {
        !self.converting.is_empty()
    }

    /// Grows whenever a shard of this node gains or loses tokens, or begins or ceases to be read
    /// for some; tables that come and go do not count.
    #[must_use]
    pub const fn moves(&self) -> u64 {
        self.moves
    }

    /// Whether both are the same in memory.
    #[must_use]
    pub fn is(&self, other: &Self) -> bool {
        self.maps.is(&other.maps) && self.bases.is(&other.bases)
    }

    /// Other tablets for a table, or none any more, on the node `local`.
    pub fn set(&mut self, table: TableId, map: Option<TabletMap>, local: HostId) {
        if self.bases.get(table).is_some() {
            self.bases.remove(table);
        }
        let role = |tablet: &Tablet| {
            let (here, _) = tablet.storage_on(local)?;
            let mut read = tablet.replica_sets().read.iter();
            Some((here.shard, read.any(|one| one.host == local)))
        };
        let has_moved = self.get(table).zip(map.as_ref()).is_some_and(|(old, new)| {
            let mut changes = new.changes_since(old);
            changes.any(|change| role(change.before) != role(change.after))
        });
        self.moves += u64::from(has_moved);
        self.replace(table, map);
    }

    fn replace(&mut self, table: TableId, map: Option<TabletMap>) {
        if catalog::find(table).is_none() {
            let change = TableDiff {
                table,
                before: self.maps.get(table).map(|map| &**map),
                after: map.as_ref(),
            };
            for (old, new) in change.tablets() {
                self.indexes.replace(table, old, new);
            }
        }
        let is_strong = map.as_ref().is_some_and(TabletMap::is_strongly_consistent);
        if is_strong {
            self.strongly_consistent.insert_mut(table);
        } else if self.strongly_consistent.contains(&table) {
            self.strongly_consistent.remove_mut(&table);
        }
        let conversion = map.as_ref().and_then(TabletMap::conversion);
        if conversion.is_some_and(|conversion| !conversion.has_ended()) {
            self.converting.insert_mut(table);
        } else if self.converting.contains(&table) {
            self.converting.remove_mut(&table);
        }
        match map {
            Some(map) => self.maps.insert(table, Arc::new(map)),
            None => self.maps.remove(table),
        }
    }

    /// As if all of them had moved since `before`.
    pub(crate) fn moved_since(mut self, before: &Self) -> Self {
        self.moves = before.moves + 1;
        self
    }
}

impl FromIterator<(TableId, TabletMap)> for Tablets {
    fn from_iter<I: IntoIterator<Item = (TableId, TabletMap)>>(maps: I) -> Self {
        let mut tablets = Self::default();
        for (table, map) in maps {
            tablets.replace(table, Some(map));
        }
        tablets
    }
}

#[cfg(test)]
mod tests {
    use cql_types::{Uuid, WriteTime};
    use node_env::{Rng as _, SeededRng};
    use system_tables::types::{TabletStage, TabletTransition};

    use super::*;
    use crate::tablet::RepairTimes;

    fn host(number: u64) -> HostId {
        HostId(Uuid::from_u64_pair(number, 0))
    }

    fn random_tablet(last_token: Token, rng: &mut SeededRng) -> Tablet {
        let [replicas, new_replicas] = [0; 2].map(|_| {
            Vec::from([0; 2].map(|_| TabletReplica {
                host: host(rng.below(5)),
                shard: ShardId(u32::from(rng.one_in(2))),
            }))
        });
        let transition = Transition {
            stage: TabletStage::Streaming,
            new_replicas,
            kind: TabletTransition::Migration,
            id: Uuid::nil(),
            version: 1,
            started: WriteTime(0),
            reason: "".into(),
        };
        Tablet {
            last_token,
            replicas,
            transition: rng.one_in(3).then(|| Box::new(transition)),
            raft_group: None,
        }
    }

    #[test]
    fn a_log_follows_the_map_of_its_base_and_is_not_counted() {
        let [base, log] = [1, 2].map(|id| TableId(Uuid::from_u128(id)));
        let before = Tablets::from_iter([(base, TabletMap::even(host(0), 2, 2))]);
        let mut tablets = before.clone();
        tablets.share(log, base);
        assert!(!tablets.is(&before));
        assert_eq!(tablets.changes_since(&before).count(), 0);
        tablets.set(base, Some(TabletMap::even(host(0), 2, 4)), host(0));
        assert_eq!(tablets.get(log), tablets.get(base));
        assert_eq!((tablets.count(), tablets.iter().count()), (4, 1));
        tablets.set(log, None, host(0));
        assert_eq!((tablets.get(log), tablets.count()), (None, 4));
    }

    #[test]
    fn the_indexes_follow_moves_splits_merges_and_drops() {
        let (mut rng, mut tablets) = (SeededRng::new(1), Tablets::default());
        for _ in 0..400 {
            let table = TableId(Uuid::from_u64_pair(0, rng.below(3)));
            let [put, removed] = [0; 2].map(|_| Token(rng.below(20).cast_signed()));
            let row = (random_tablet(put, &mut rng), RepairTimes::default());
            let map = match tablets.get(table) {
                None => Some(TabletMap::even(host(0), 2, 2)),
                Some(_) if rng.one_in(40) => None,
                Some(map) => Some(map.with_rows(&[removed], [row]).unwrap()),
            };
            let before = tablets.clone();
            tablets.set(table, map, host(0));
            let changed = tablets.changes_since(&before).map(|change| change.table);
            assert_eq!(Vec::from_iter(changed), [table]);

            let anew = |map: &TabletMap| TabletMap::new(map.tablets().to_vec()).unwrap();
            let whole = Tablets::from_iter(tablets.iter().map(|(id, map)| (id, anew(map))));
            assert_eq!(tablets, whole);
            let all = tablets
                .iter()
                .flat_map(|(id, map)| map.ranges().map(move |(first, tablet)| (id, first, tablet)));
            let mut all = Vec::from_iter(all);
            assert_eq!(tablets.count(), all.len());
            all.retain(|(.., tablet)| tablet.all_replicas().any(|one| one.host == host(1)));
            let counts = tablets.counts_on(host(1)).map(|(_, count)| count);
            assert_eq!(counts.sum::<usize>(), all.len());
            all.retain(|(.., tablet)| tablet.transition.is_some());
            let moving = tablets.transitions_on(host(1));
            let moving = moving.map(|(id, first, tablet, _)| (id, first, tablet));
            assert_eq!(Vec::from_iter(moving), all);
        }
    }
}
