//! One flush: a memtable becomes part of the engine.

use std::sync::Arc;

use cql_mutation::{ClusteringKey, PurgePolicy, RowRef};
use cql_types::{Seconds, Space, WriteTime};

use super::large::is_large;
use super::partition::{OpenPartition, PartitionStep};
use super::sink::{RowChange, Sink};
use super::{Allowance, FloorRule, MergeContext, MergeJob, Step};
use crate::error::StorageError;
use crate::layout::key::{PartitionPrefix, SpaceToken};
use crate::layout::store_keys::{StoreKey, encode_cleanup};
use crate::layout::value::encode_number;
use crate::log::LogId;
use crate::memtable::{Cursor, Memtable, Origin, Partition};
use crate::purge::rules::SpaceRules;

/// A flush under way.
pub(super) struct Flush {
    memtable: Arc<Memtable>,
    rules: Arc<SpaceRules>,
    now: Seconds,
    sink: Sink,
    stage: Stage,
    purging: Purging,
    cursor: Cursor,
    /// The partition at the cursor was flushed up to and with this row.
    flushed_to: Option<ClusteringKey>,
    /// For rows that new deletions shadow.
    shadowing: Allowance,
    /// Some of them are left to the clean-up.
    left_rows: bool,
}

enum Stage {
    /// Nothing is written.
    Start,
    /// Partition by partition.
    Rows,
    /// In a partition with more than small rows.
    Partition(Box<OpenPartition>),
    /// Every partition is written.
    Last,
}

/// Why the rows of a partition ended.
enum RowsEnd {
    /// There are no more.
    Partition,
    /// The turn is over.
    Turn,
    /// The next one is a large row.
    Large,
}

/// Whether tombstones may go in this flush.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purging {
    Allowed,
    /// Older writes arrived while the flush ran; its tombstones are needed.
    Off,
}

impl Flush {
    pub(super) fn new(memtable: Arc<Memtable>, context: &MergeContext) -> Self {
        Self {
            memtable,
            rules: context.spaces.rules(),
            now: context.clock.purge_seconds(),
            sink: Sink::new(context),
            stage: Stage::Start,
            purging: Purging::Allowed,
            cursor: Cursor::START,
            flushed_to: None,
            shadowing: Allowance::SHADOW,
            left_rows: false,
        }
    }

    /// The entries of the store come first in key order: up to where the log is in the engine.
    fn write_positions(&mut self, context: &MergeContext) -> Result<(), StorageError> {
        if let Origin::Log(log) = self.memtable.origin() {
            let key = StoreKey::Flushed(log).encode();
            self.sink
                .put(&key, &encode_number(self.memtable.last().0))?;
        }
        let assigned = self.memtable.largest_assigned();
        if assigned > context.assigned {
            let number = encode_number(assigned.0.cast_unsigned());
            self.sink.put(&StoreKey::Assigned.encode(), &number)?;
        }
        if let Origin::Log(log) = self.memtable.origin()
            && log.shard != LogId::LOCAL
        {
            let key = StoreKey::Durable(log).encode();
            let durable = encode_number(self.memtable.durable().0);
            self.sink.put(&key, &durable)?;
        }
        if let Some((key, durable)) = context.definitions() {
            self.sink.put(&key, &encode_number(durable))?;
        }
        if let Origin::Log(log) = self.memtable.origin() {
            let key = StoreKey::FirstSegment(log).encode();
            let number = encode_number(self.memtable.first_segment());
            self.sink.put(&key, &number)?;
        }
        Ok(())
    }

    fn policy(&self, context: &MergeContext, space: Space) -> PurgePolicy {
        let floor = match (self.purging, context.floor_rule) {
            (Purging::Off, _) => WriteTime::MIN,
            (Purging::Allowed, FloorRule::Respected) => self.memtable.floor_after_flush(space),
            (Purging::Allowed, FloorRule::Ignored) => WriteTime::MAX,
        };
        self.rules.policy(space, self.now, floor)
    }

    /// Flushes rows of partitions that have nothing but small rows; stops at one that has more.
    fn rows(&mut self, context: &MergeContext) -> Result<(), StorageError> {
        let memtable = Arc::clone(&self.memtable);
        let mut turn = Allowance::TURN;
        let mut policy: Option<(Space, PurgePolicy)> = None;
        while !turn.is_spent() {
            let Some((next, place, partition)) = memtable.next_from(self.cursor) else {
                self.stage = Stage::Last;
                break;
            };
            let space = place.space();
            if self.rules.is_dead(space, place.token()) {
                context.counters.flush_skipped_dead.add(1);
                (self.cursor, self.flushed_to) = (next, None);
                continue;
            }
            let policy = match policy {
                Some((known, policy)) if known == space => policy,
                Some(_) | None => policy.insert((space, self.policy(context, space))).1,
            };
            if partition.extras().is_some() {
                let part_bytes = context.part_bytes;
                let open =
                    OpenPartition::open(place, partition, part_bytes, &policy, &mut self.sink)?;
                self.stage = Stage::Partition(Box::new(open));
                self.cursor = next;
                break;
            }
            match self.rows_of(context, place, partition, &policy, &mut turn)? {
                RowsEnd::Turn => {}
                RowsEnd::Partition => (self.cursor, self.flushed_to) = (next, None),
                RowsEnd::Large => {
                    let after = self.flushed_to.take();
                    let open = OpenPartition::of_rows(place, partition, after, context.part_bytes);
                    self.stage = Stage::Partition(Box::new(open));
                    self.cursor = next;
                    break;
                }
            }
        }
        Ok(())
    }

    /// Flushes small rows of one partition, and notes the last one of them.
    fn rows_of(
        &mut self,
        context: &MergeContext,
        place: SpaceToken,
        partition: &Partition,
        policy: &PurgePolicy,
        turn: &mut Allowance,
    ) -> Result<RowsEnd, StorageError> {
        let prefix = PartitionPrefix::new(place.space(), place.token(), partition.key());
        let after = self.flushed_to.take();
        let mut last = None;
        let mut end = RowsEnd::Partition;
        for (clustering, row) in partition.rows_after(after.as_ref()) {
            if turn.is_spent() {
                end = RowsEnd::Turn;
                break;
            }
            let key = prefix.row(clustering);
            let older = self.sink.older(&key)?;
            let stored = older.as_ref().map(|older| RowRef::trusted(older));
            if is_large(stored, row, context.part_bytes) {
                end = RowsEnd::Large;
                break;
            }
            turn.spend(older.as_ref().map_or(0, |older| older.len()));
            let change = RowChange {
                key: &key,
                older: older.as_ref(),
                newer: row.as_ref(),
                deletion: None,
            };
            self.sink.row(place.space(), policy, change)?;
            last = Some(clustering);
        }
        self.flushed_to = last.cloned().or(after);
        Ok(end)
    }

    fn partition(
        &mut self,
        context: &MergeContext,
        mut open: Box<OpenPartition>,
    ) -> Result<(), StorageError> {
        let memtable = Arc::clone(&self.memtable);
        let (place, key) = (open.place, &open.key);
        let policy = self.policy(context, place.space());
        let Some(partition) = memtable.partition(place.space(), place.token(), key) else {
            unreachable!("a sealed memtable has lost partition {key:?} of {place:?}");
        };
        match open.step(partition, &policy, &mut self.sink, &mut self.shadowing)? {
            PartitionStep::More => self.stage = Stage::Partition(open),
            PartitionStep::Done { cut_short } => {
                self.left_rows |= cut_short;
                let due = if cut_short {
                    // Reads pass these rows until they are gone.
                    Some(self.now)
                } else {
                    open.cleanup_due(self.rules.gc_grace_s(place.space()))
                };
                if let Some(due) = due {
                    self.sink.put_index(encode_cleanup(due, &open.prefix));
                }
            }
        }
        Ok(())
    }

    /// Writes that are older than a purged tombstone may have arrived meanwhile; then the tombstone must stay.
    fn must_start_again(&self, context: &MergeContext) -> bool {
        // A second try forgets nothing, though what has expired loses its bytes; there is no third.
        self.purging == Purging::Allowed
            && context.floor_rule == FloorRule::Respected
            && self
                .sink
                .purged_too_much(|space| self.memtable.floor_after_flush(space))
    }

    fn start_again(&mut self, context: &MergeContext) {
        let memtable = Arc::clone(&self.memtable);
        *self = Self {
            purging: Purging::Off,
            ..Self::new(memtable, context)
        };
    }

    fn finish(&mut self, context: &mut MergeContext) -> Result<Step, StorageError> {
        if self.must_start_again(context) {
            self.start_again(context);
            return Ok(Step::More);
        }
        if self.sink.has_purged() {
            self.memtable.note_purge();
        }
        let rows = self.sink.tally.rows;
        self.sink.finish(context)?;
        context.counters.merges.add(1);
        context.assigned = context.assigned.max(self.memtable.largest_assigned());
        context.cleanup.walks.flushed(&self.memtable);
        context.cleanup.merged_rows += rows;
        context.cleanup.is_due |= self.left_rows;
        Ok(Step::Finished)
    }
}

impl MergeJob for Flush {
    fn step(&mut self, context: &mut MergeContext) -> Result<Step, StorageError> {
        match std::mem::replace(&mut self.stage, Stage::Rows) {
            Stage::Start => self.write_positions(context)?,
            Stage::Rows => self.rows(context)?,
            Stage::Partition(open) => self.partition(context, open)?,
            Stage::Last => return self.finish(context),
        }
        Ok(Step::More)
    }
}
