//! Merged rows in memory, owned by one shard; sealed, shared and read-only while they are flushed.
//!
//! ```text
//!  place (space, token) ─► partition: key, highest position, rows, and, boxed because rare, deletion, static row, ranges
//! ```
//!
//! A write merges with the row that is there, so a row that is overwritten often is one row, in memory and at flush.
//! Short writes to a long row are kept beside it, and merged with it in batches.
//! A large row is kept in parts, so that a write costs the parts that it touches, and not the row. A long value moves in
//! without a copy.
//! A deletion of a partition or range is only noted; reads apply it, and what it shadows goes at flush, by
//! [`Memtable::drop_shadowed_rows`], or once a read has met it.
//!
//! Cost: one lookup in a hash index, then one in the rows of the partition; no lock anywhere.

pub(crate) mod cache_lines;
mod hash_index;
mod heavy_partitions;
mod partition;
mod row;
mod row_versions;
mod rows;
mod space_usage;
mod token_map;
mod token_order;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use cql_mutation::{
    BorrowedMutation, ClusteringKey, LongCell, Mutation, PartitionUpdate, RowMutation,
};
use cql_types::{PartitionKey, Space, Token, WriteTime};
use smallvec::SmallVec;

pub(crate) use partition::Partition;
pub(crate) use row::{Row, large_row_bytes};

use self::heavy_partitions::HeavyPartitions;
use self::space_usage::{SpaceUsage, Usage};
use self::token_map::TokenMap;
use crate::commitlog::{LogId, LogPosition};
use crate::error::StorageError;
use crate::index::catalog::IndexCatalog;
use crate::index::memtable::{IndexedMemtable, MemtablePostings};
use crate::layout::key::SpaceToken;
use crate::memtable::cache_lines::{prefetch, touch};
use crate::scheduling::cpu_priority::{CpuPriority, TimeSlice, Urgency};
use crate::space::SpaceRange;
use crate::spaces::partition_times::PartitionTimes;
use crate::spaces::watermark::{PurgeWatermarks, WatermarkPin};

/// A flush touches the rows of this many partitions before it reads any of them.
const TOUCHED_PARTITIONS: usize = 8;

/// The partitions of a smaller memtable stay in the processor's caches.
const PREFETCHED_PARTITIONS_MIN: usize = 4_096;

/// The most partitions that are prefetched together.
pub(crate) const PREFETCH_BATCH: usize = 16;

/// The rows that one shard accepted since the last seal.
#[derive(Debug)]
pub(crate) struct Memtable {
    partitions: TokenMap<Slot>,
    bytes: usize,
    /// The highest position in it.
    last: LogPosition,
    /// Up to where its log was durable when its flush was asked for.
    durable: AtomicU64,
    /// The first segment that its log needs once it is flushed.
    first_segment: AtomicU64,
    /// Its flush drops tombstones, and may be in the engine.
    flush_purges: AtomicBool,
    /// The largest write time that this node assigned.
    assigned: WriteTime,
    watermarks: Arc<PurgeWatermarks>,
    pins: BTreeMap<Space, WatermarkPin>,
    /// All pins share them; they are made for the first one.
    partition_times: Option<Arc<PartitionTimes>>,
    postings: MemtablePostings,
    heavy: HeavyPartitions,
    spaces: SpaceUsage,
    /// How long the parts of large rows are.
    part_bytes: usize,
    origin: Origin,
}

/// Where the rows came from, which decides what a flush may forget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The log of this run: once flushed, its frames are never replayed.
    Log(LogId),
    /// Logs of older runs: they may be replayed again until all of them are retired.
    Replay,
    /// Another node or a file: no log has them.
    Import,
}

/// The partitions of one position; more than one only if two keys have the same token.
#[derive(Debug)]
enum Slot {
    One(Partition),
    /// Sorted by key, which orders as encoded keys do.
    Several(Vec<Partition>),
}

impl Slot {
    fn as_slice(&self) -> &[Partition] {
        match self {
            Self::One(partition) => std::slice::from_ref(partition),
            Self::Several(partitions) => partitions,
        }
    }
}

impl Memtable {
    pub(crate) fn new(watermarks: Arc<PurgeWatermarks>, part_bytes: usize, origin: Origin) -> Self {
        Self {
            partitions: TokenMap::new(),
            bytes: 0,
            last: LogPosition::NONE,
            durable: AtomicU64::new(0),
            first_segment: AtomicU64::new(0),
            flush_purges: AtomicBool::new(false),
            assigned: WriteTime::MIN,
            watermarks,
            pins: BTreeMap::new(),
            partition_times: None,
            postings: MemtablePostings::default(),
            heavy: HeavyPartitions::default(),
            spaces: SpaceUsage::default(),
            part_bytes,
            origin,
        }
    }

    /// Lets an empty memtable keep the postings of its updates, for reads.
    pub(crate) fn with_postings(mut self, catalog: &Arc<IndexCatalog>) -> Self {
        self.postings = MemtablePostings::new(Arc::clone(catalog));
        self
    }

    pub(crate) const fn postings(&self) -> &MemtablePostings {
        &self.postings
    }

    /// Merges an update in; it becomes visible at once. The change in bytes can be read from [`Memtable::bytes`].
    pub(crate) fn apply(
        &mut self,
        space: Space,
        token: Token,
        key: PartitionKey,
        mut update: PartitionUpdate,
        position: LogPosition,
    ) {
        let long = update.take_long(large_row_bytes(self.part_bytes));
        self.merge(space, token, key, update, long, position);
    }

    /// As [`Memtable::apply`], for an update whose long values were taken out.
    pub(crate) fn merge(
        &mut self,
        space: Space,
        token: Token,
        key: PartitionKey,
        update: PartitionUpdate,
        long: Vec<LongCell>,
        position: LogPosition,
    ) {
        self.spaces.enter(space, self.usage());
        // The watermark comes down before anything can be read or flushed.
        let of_long = long.iter().filter_map(LongCell::timestamp);
        if let Some(oldest) = update.min_timestamp().into_iter().chain(of_long).min() {
            let pin = self.pins.entry(space).or_insert_with(|| {
                self.postings.begin_space(space);
                let times = self.partition_times.get_or_insert_default();
                self.watermarks.pin_partitions(space, times)
            });
            pin.lower(token, oldest);
        } else if !self.pins.contains_key(&space) {
            // An empty update leaves a partition too.
            self.postings.begin_space(space);
        }
        if self.postings.has_indexes() {
            self.bytes += self.postings.add((space, token, &key), &update, &long);
        }
        let (space_token, part_bytes) = (SpaceToken::new(space, token), self.part_bytes);
        self.change_partition(space_token, key, position, |partition| {
            let (mut before, mut after) = partition.apply(update, position, part_bytes);
            for cell in long {
                let (was, is) = partition.put(cell, part_bytes);
                (before, after) = (before + was, after + is);
            }
            (before, after)
        });
    }

    /// As [`Memtable::merge`], for a mutation of one row that is not large.
    #[inline]
    pub(crate) fn merge_row(
        &mut self,
        space: Space,
        mutation: &RowMutation<'_>,
        position: LogPosition,
    ) {
        let pin = self.pins.get(&space);
        let Some(pin) = pin.filter(|_| !self.postings.has_indexes_in(space)) else {
            // The first write to a space begins its postings, and postings are made from an update.
            let Mutation {
                token, key, update, ..
            } = mutation.to_mutation();
            return self.merge(space, token, key, update, Vec::new(), position);
        };
        pin.lower(mutation.header().token, mutation.min_timestamp());
        self.spaces.enter(space, self.usage());
        let space_token = SpaceToken::new(space, mutation.header().token);
        let (key, part_bytes) = (mutation.partition_key(), self.part_bytes);
        self.change_partition(space_token, key, position, |partition| {
            partition.apply_row(mutation, position, part_bytes)
        });
    }

    /// As [`Memtable::merge_row`], for a mutation of several rows.
    pub(crate) fn merge_rows(
        &mut self,
        space: Space,
        mutation: &BorrowedMutation<'_>,
        position: LogPosition,
    ) {
        let pin = self.pins.get(&space);
        let Some(pin) = pin.filter(|_| !self.postings.has_indexes_in(space)) else {
            let Mutation {
                token, key, update, ..
            } = mutation.to_mutation();
            return self.merge(space, token, key, update, Vec::new(), position);
        };
        pin.lower(mutation.header().token, mutation.min_timestamp());
        self.spaces.enter(space, self.usage());
        let space_token = SpaceToken::new(space, mutation.header().token);
        let (key, part_bytes) = (mutation.partition_key(), self.part_bytes);
        self.change_partition(space_token, key, position, |partition| {
            let (mut before, mut after) = (0, 0);
            for row in mutation.rows() {
                let (was, is) = partition.apply_row(row, position, part_bytes);
                (before, after) = (before + was, after + is);
            }
            (before, after)
        });
    }

    /// Finds or adds a partition, and accounts for a change of it. `change` returns the bytes that
    /// the changed parts took before and take now.
    #[inline]
    fn change_partition(
        &mut self,
        space_token: SpaceToken,
        key: PartitionKey,
        position: LogPosition,
        change: impl FnOnce(&mut Partition) -> (usize, usize),
    ) {
        debug_assert!(
            self.last <= position,
            "log position regressed from {:?} to {position:?}",
            self.last
        );
        self.last = self.last.max(position);
        let partition = match self.partitions.get_mut(space_token) {
            Some(slot) => {
                let (partition, added) = slot.find_or_add(key);
                self.bytes += added;
                partition
            }
            None => {
                self.bytes += TokenMap::<Slot>::ENTRY_BYTES + Partition::base_bytes(&key);
                let slot = Slot::One(Partition::new(key));
                match self.partitions.insert(space_token, slot) {
                    Slot::One(partition) => partition,
                    Slot::Several(_) => unreachable!("a new slot holds one partition"),
                }
            }
        };
        let (before, after) = change(partition);
        resize(&mut self.bytes, before, after);
        self.heavy.charge_growth(space_token, self.bytes);
    }

    /// Frees the first rows of a partition, as far as its range tombstones hide them.
    pub(crate) fn drop_shadowed_rows(&mut self, space: Space, token: Token) {
        self.spaces.enter(space, self.usage());
        if let Some(Slot::One(partition)) = self.partitions.get_mut(SpaceToken::new(space, token)) {
            resize(&mut self.bytes, partition.drop_shadowed_rows(), 0);
        }
    }

    /// Frees those of some rows that the deletions of their partition hide, so that no further read passes them.
    pub(crate) fn drop_rows_if_shadowed(&mut self, at: SpaceToken, rows: &[ClusteringKey]) {
        self.spaces.enter(at.space(), self.usage());
        if let Some(Slot::One(partition)) = self.partitions.get_mut(at) {
            resize(&mut self.bytes, partition.drop_hidden_among(rows), 0);
        }
    }

    pub(crate) const fn has_heavy_partition(&self) -> bool {
        self.heavy.has_one
    }

    /// Notes a write time that this node assigned.
    pub(crate) fn assigned(&mut self, time: WriteTime) {
        self.assigned = self.assigned.max(time);
    }

    pub(crate) fn largest_assigned(&self) -> WriteTime {
        self.assigned
    }

    pub(crate) fn partition(
        &self,
        space: Space,
        token: Token,
        key: &PartitionKey,
    ) -> Option<&Partition> {
        let slot = self.partitions.get(SpaceToken::new(space, token))?;
        slot.as_slice()
            .iter()
            .find(|partition| partition.key() == key)
    }

    pub(crate) fn is_worth_prefetching(&self) -> bool {
        self.partitions.len() >= PREFETCHED_PARTITIONS_MIN
    }

    /// Prefetches what [`Memtable::prefetch_partitions`] reads first.
    #[inline]
    pub(crate) fn prefetch_index(&self, key: SpaceToken) {
        self.partitions.prefetch_slot(key);
    }

    /// Prefetches all partitions and then their only rows, so that the misses of each step overlap.
    pub(crate) fn prefetch_partitions(&self, keys: &[SpaceToken]) {
        let mut slots: [Option<&Slot>; PREFETCH_BATCH] = [None; PREFETCH_BATCH];
        for (slot, key) in slots.iter_mut().zip(keys) {
            *slot = self.partitions.prefetch_entry(*key);
        }
        for slot in slots.into_iter().flatten() {
            if let Slot::One(partition) = slot
                && let Some(Row::Whole(row)) = partition.only_row()
            {
                prefetch(row.as_bytes());
            }
        }
    }

    /// Partitions from `start` up to but not including `end`, in the order of their keys in the engine.
    pub(crate) fn range(
        &self,
        start: SpaceToken,
        end: SpaceToken,
    ) -> impl DoubleEndedIterator<Item = (SpaceToken, &Partition)> {
        let range = if start < end {
            Some(self.partitions.range(start..end))
        } else {
            None
        };
        let slots = range.into_iter().flatten();
        slots.flat_map(|(space_token, slot)| {
            slot.as_slice()
                .iter()
                .map(move |partition| (space_token, partition))
        })
    }

    /// The tokens of its partitions, ascending.
    pub(crate) fn tokens(&self) -> impl Iterator<Item = SpaceToken> {
        self.partitions.keys()
    }

    /// The partitions from a cursor on, each with the cursor behind it. Their rows lie all over the
    /// heap, so it touches several together, which lets their cache misses overlap.
    pub(crate) fn partitions_from(
        &self,
        from: Cursor,
    ) -> impl Iterator<Item = (Cursor, SpaceToken, &Partition)> {
        let slots = self.partitions.range(from.space_token..);
        let mut partitions = slots.flat_map(move |(space_token, slot)| {
            let passed = if space_token == from.space_token {
                from.index
            } else {
                0
            };
            let numbered = slot.as_slice().iter().zip(1..).skip(passed);
            numbered.map(move |(partition, index)| {
                (Cursor { space_token, index }, space_token, partition)
            })
        });
        let batches = std::iter::from_fn(move || {
            let batch: SmallVec<_, TOUCHED_PARTITIONS> =
                partitions.by_ref().take(TOUCHED_PARTITIONS).collect();
            let rows = batch
                .iter()
                .filter_map(|(.., partition)| partition.only_row());
            let touched = rows.fold(0_u8, |all, row| all | touch(row.as_ref().as_bytes()));
            std::hint::black_box(touched);
            (!batch.is_empty()).then_some(batch)
        });
        batches.flatten()
    }

    /// Drops it on a background thread, if nobody else holds it. That takes long, so it yields to shards on the same CPU.
    pub(crate) fn free(self: Arc<Self>, priority: &Arc<CpuPriority>) {
        let Some(memtable) = Arc::into_inner(self) else {
            return;
        };
        let mut slice = TimeSlice::new(priority, Urgency::LOW);
        for slot in memtable.partitions.into_values() {
            if let Slot::One(partition) = slot {
                partition.free(&mut slice);
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Whether it has a partition in one of the ranges.
    pub(crate) fn has_some_of(&self, ranges: &[SpaceRange]) -> bool {
        ranges.iter().any(|range| {
            let (first, last) = (
                SpaceToken::new(range.space, range.first),
                SpaceToken::new(range.space, range.last),
            );
            first <= last && self.partitions.range(first..=last).next().is_some()
        })
    }

    /// About the bytes of memory that it takes, with those that it reserves for its flush.
    pub(crate) fn bytes(&self) -> usize {
        let allowance = self.postings.allowance();
        self.bytes + allowance.puts + allowance.deletes
    }

    #[inline]
    fn usage(&self) -> Usage {
        Usage {
            partitions: self.partitions.len(),
            bytes: self.bytes,
        }
    }

    pub(crate) fn usage_by_space(&self) -> BTreeMap<Space, Usage> {
        self.spaces.by_space(self.usage())
    }

    pub(crate) fn last(&self) -> LogPosition {
        self.last
    }

    /// Notes a frame of its log that has no mutation.
    pub(crate) fn note_empty_frame(&mut self, position: LogPosition) {
        self.last = self.last.max(position);
    }

    /// Notes up to where its log is durable. The flush stores it, so that a replay knows what it must find.
    pub(crate) fn set_durable(&self, position: LogPosition) {
        debug_assert!(
            self.durable() <= position,
            "durable position regressed to {position:?}"
        );
        self.durable.store(position.0, Ordering::Relaxed);
    }

    pub(crate) fn durable(&self) -> LogPosition {
        LogPosition(self.durable.load(Ordering::Relaxed))
    }

    /// Notes which segment its log needs first once it is flushed, for the same reason.
    pub(crate) fn set_first_segment(&self, segment: u64) {
        self.first_segment.store(segment, Ordering::Relaxed);
    }

    pub(crate) fn first_segment(&self) -> u64 {
        self.first_segment.load(Ordering::Relaxed)
    }

    /// The position of its log that must be durable before a partition of it may be told. Positions of different logs cannot
    /// be compared, but what another shard has shared is durable.
    pub(crate) fn depends_on(&self, partition: &Partition) -> LogPosition {
        let position = partition.position();
        if position <= self.durable() {
            LogPosition::NONE
        } else {
            position
        }
    }

    pub(crate) fn origin(&self) -> Origin {
        self.origin
    }

    /// Notes, before it is installed, that its flush drops tombstones.
    pub(crate) fn mark_purging(&self) {
        self.flush_purges.store(true, Ordering::SeqCst);
    }

    /// Its commit log, if its flush drops tombstones.
    #[inline]
    pub(crate) fn purging_log(&self) -> Option<LogId> {
        match (self.flush_purges.load(Ordering::SeqCst), self.origin) {
            (true, Origin::Log(log)) => Some(log),
            (false, Origin::Log(_)) | (_, Origin::Import | Origin::Replay) => None,
        }
    }

    /// Whether it must not be read beside a snapshot: that has its flush, and may lack a tombstone that hid a write of it.
    ///
    /// `flushed` gives the position up to which the snapshot has a commit log.
    #[inline]
    pub(crate) fn is_outdated(
        &self,
        flushed: impl FnOnce(LogId) -> Result<Option<u64>, StorageError>,
    ) -> Result<bool, StorageError> {
        match self.purging_log() {
            Some(log) => Ok(flushed(log)? >= Some(self.last.0)),
            None => Ok(false),
        }
    }

    /// The purge watermark of a whole space once this memtable is flushed. With those of its partitions, a flush would purge
    /// beside a trickle of old writes, and mostly have to begin again because one of them has arrived meanwhile.
    pub(crate) fn watermark_after_flush(&self, space: Space) -> WriteTime {
        let own = match self.origin {
            Origin::Log(_) | Origin::Import => self.pins.get(&space).map(WatermarkPin::id),
            // Its logs may be replayed again, so it holds the watermark down for itself too.
            Origin::Replay => None,
        };
        self.watermarks.watermark_without(space, own)
    }

    /// A write time that nothing of a partition in it is below.
    pub(crate) fn oldest(&self, space: Space, token: Token) -> WriteTime {
        // Without a pin nobody knows.
        let pin = self.pins.get(&space);
        pin.map_or(WriteTime::MIN, |pin| pin.time_at(token))
    }

    /// Takes the pins out, to be held longer than the rows.
    pub(crate) fn take_pins(&mut self) -> Vec<WatermarkPin> {
        std::mem::take(&mut self.pins).into_values().collect()
    }
}

/// Accounts for a part of a memtable that took `before` bytes and takes `after` bytes now.
#[inline]
fn resize(total: &mut usize, before: usize, after: usize) {
    // One update may change a row twice, so `before` alone can exceed the total.
    debug_assert!(
        before <= *total + after,
        "released {before} bytes of a memtable that holds {total} and gains {after}"
    );
    *total = *total + after - before;
}

/// A position in an iteration over all partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Cursor {
    space_token: SpaceToken,
    index: usize,
}

impl Cursor {
    pub(crate) const START: Self = Self {
        space_token: SpaceToken::new(Space::STORE, Token::MIN),
        index: 0,
    };
}

impl Slot {
    /// The partition with this key and the bytes that adding it took.
    fn find_or_add(&mut self, key: PartitionKey) -> (&mut Partition, usize) {
        if let Self::One(only) = self
            && *only.key() != key
        {
            let placeholder = Partition::new(key.clone());
            let first = std::mem::replace(only, placeholder);
            *self = Self::Several(vec![first]);
        }
        match self {
            Self::One(only) => (only, 0),
            Self::Several(partitions) => {
                let at = partitions.binary_search_by(|one| one.key().cmp(&key));
                let (at, added) = match at {
                    Ok(at) => (at, 0),
                    Err(at) => {
                        let added = Partition::base_bytes(&key);
                        partitions.insert(at, Partition::new(key));
                        (at, added)
                    }
                };
                #[expect(clippy::indexing_slicing, reason = "found or inserted above")]
                (&mut partitions[at], added)
            }
        }
    }
}

impl IndexedMemtable for Memtable {
    fn postings(&self) -> &MemtablePostings {
        &self.postings
    }

    fn has_some_of(&self, ranges: &[SpaceRange]) -> bool {
        Self::has_some_of(self, ranges)
    }

    fn row_count(&self, space: Space, token: Token, key: &PartitionKey) -> usize {
        self.partition(space, token, key)
            .map_or(0, |partition| partition.row_count())
    }
}

#[cfg(test)]
mod tests {
    use cql_mutation::{BorrowedBatch, ClusteringKey, Liveness, RowBuilder};
    use cql_schema::{ColumnNumber, Table};
    use cql_types::CqlType;
    use node_env::{Rng as _, SeededRng};

    use super::*;

    const SPACE: Space = Space(1_025);
    const PART_BYTES: usize = 40;

    /// A row that is not large, though a few of them merge into a large one.
    fn random_row(rng: &mut SeededRng, table: &Table) -> Mutation {
        let (mut row, time) = (RowBuilder::new(), WriteTime(rng.below(50).cast_signed()));
        row.liveness(Liveness::non_expiring(time));
        for number in [[0, 1], [0, 1], [0, 2], [3, 4]][rng.index(4)] {
            row.set(ColumnNumber(number), time, &vec![7; [5, 60][rng.index(2)]]);
        }
        let key = PartitionKey::from_slice(&rng.below(3).to_be_bytes()).unwrap();
        let clustering = ClusteringKey::new(&rng.below(20).to_be_bytes());
        Mutation::new(
            table,
            key,
            PartitionUpdate::of_row(clustering, row.finish()),
        )
    }

    #[test]
    fn a_cursor_resumes_behind_its_partition_even_within_a_token() {
        let mut memtable = Memtable::new(Arc::default(), PART_BYTES, Origin::Replay);
        let keys = [1, 0, 2].map(|byte| PartitionKey::from_slice(&[byte]).unwrap());
        for (token, key) in (0..20).zip(keys.iter().cycle()) {
            let (token, update) = (Token(token / 2), PartitionUpdate::default());
            memtable.apply(SPACE, token, key.clone(), update, LogPosition(1));
        }
        let from = |cursor| {
            let partitions = memtable.partitions_from(cursor);
            Vec::from_iter(partitions.map(|(next, token, one)| (next, (token, one.key()))))
        };
        let all = from(Cursor::START);
        assert_eq!(all.len(), 20);
        assert!(all.is_sorted_by(|one, other| one.1 < other.1));
        for (at, (next, _)) in all.iter().enumerate() {
            assert_eq!(from(*next), all[at + 1..]);
        }
    }

    #[test]
    fn borrowed_rows_give_the_memtable_of_owned_ones() {
        let table = Table::builder("k", "t").partition_key("p", CqlType::Blob);
        let (table, mut rng) = (table.build().unwrap(), SeededRng::new(1));
        let [mut owned, mut borrowed] =
            [(); 2].map(|()| Memtable::new(Arc::default(), PART_BYTES, Origin::Replay));
        for position in (1..600).map(LogPosition) {
            let mutation = random_row(&mut rng, &table);
            borrowed.merge_row(SPACE, &RowMutation::of(&mutation).unwrap(), position);
            let Mutation {
                token, key, update, ..
            } = mutation;
            owned.apply(SPACE, token, key.clone(), update, position);
            let summary = |memtable: &Memtable| {
                let partition = memtable.partition(SPACE, token, &key).unwrap();
                let pin = memtable.oldest(SPACE, token);
                format!("{partition:?} {pin:?} {:?}", memtable.usage_by_space())
            };
            assert_eq!(summary(&borrowed), summary(&owned));
        }
    }

    #[test]
    fn borrowed_mutations_of_several_rows_give_the_memtable_of_owned_ones() {
        let table = Table::builder("k", "t").partition_key("p", CqlType::Blob);
        let (table, mut rng) = (table.build().unwrap(), SeededRng::new(1));
        let [mut owned, mut borrowed] =
            [(); 2].map(|()| Memtable::new(Arc::default(), PART_BYTES, Origin::Replay));
        for position in (1..200).map(LogPosition) {
            let mut mutation = random_row(&mut rng, &table);
            let rows = &mut mutation.update.rows;
            for _ in 0..3 {
                rows.extend(random_row(&mut rng, &table).update.rows);
            }
            // The builder would merge rows with one key, and could so make a large one.
            rows.sort_by(|(a, _), (b, _)| a.cmp(b));
            rows.dedup_by(|one, other| one.0 == other.0);
            let mut bytes = Vec::new();
            mutation.encode(&mut bytes);
            let batch = BorrowedBatch::default().with_mutation(&bytes).unwrap();
            for one in batch.mutations() {
                borrowed.merge_rows(SPACE, &one, position);
            }
            let Mutation {
                token, key, update, ..
            } = mutation;
            owned.apply(SPACE, token, key.clone(), update, position);
            let summary = |memtable: &Memtable| {
                let partition = memtable.partition(SPACE, token, &key).unwrap();
                let pin = memtable.oldest(SPACE, token);
                format!("{partition:?} {pin:?} {:?}", memtable.usage_by_space())
            };
            assert_eq!(summary(&borrowed), summary(&owned));
        }
    }
}
