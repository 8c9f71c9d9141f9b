//! The flush of one memtable into the engine.

use std::sync::Arc;

use cql_mutation::{ClusteringKey, PurgePolicy, RowRef};
use cql_types::{Seconds, Space, WriteTime};
use node_env::injected_bug;

use super::large_row::is_large;
use super::lookahead::Lookahead;
use super::partition::{OpenPartition, PartitionStep, gc_due};
use super::sink::{RowChange, Sink};
use super::{FlushContext, FlushJob, Step, WorkBudget};
use crate::commitlog::LogId;
use crate::error::StorageError;
use crate::layout::key::{PartitionPrefix, SpaceToken};
use crate::layout::metadata_keys::{MetadataKey, encode_gc_index_key};
use crate::layout::value::encode_number;
use crate::memtable::{Cursor, Memtable, Origin, Partition};
use crate::spaces::rules::SpaceRules;

/// A flush in progress.
pub(crate) struct MemtableFlush {
    memtable: Arc<Memtable>,
    rules: Arc<SpaceRules>,
    now: Seconds,
    sink: Sink,
    stage: Stage,
    purging: Purging,
    cursor: Cursor,
    lookahead: Lookahead,
    /// The partition at the cursor was flushed up to and with this row.
    flushed_to: Option<ClusteringKey>,
    /// For rows that new deletions shadow.
    shadowing: WorkBudget,
    /// Some of them are left to tombstone GC.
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
    /// The step is over.
    Step,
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

impl MemtableFlush {
    pub(crate) fn new(memtable: Arc<Memtable>, context: &FlushContext) -> Self {
        Self::with_sink(memtable, Sink::new(context), context)
    }

    /// For rows that the engine has had before, and so need no position of a log. It purges nothing,
    /// since it cannot begin again with this sink.
    pub(super) fn onto_files(memtable: Arc<Memtable>, sink: Sink, context: &FlushContext) -> Self {
        Self {
            stage: Stage::Rows,
            purging: Purging::Off,
            ..Self::with_sink(memtable, sink, context)
        }
    }

    fn with_sink(memtable: Arc<Memtable>, mut sink: Sink, context: &FlushContext) -> Self {
        // A system table is written again from memory after a loss, but its tombstones are not. So no row may be left under one.
        let shadowing = match memtable.origin() {
            Origin::Log(log) if log.shard == LogId::LOCAL => WorkBudget::UNLIMITED,
            Origin::Log(_) | Origin::Replay | Origin::Import => WorkBudget::SHADOW,
        };
        sink.postings.allowance = memtable.postings().allowance();
        Self {
            memtable,
            rules: context.catalogs.spaces.rules(),
            now: context.clock.purge_seconds(),
            sink,
            stage: Stage::Start,
            purging: Purging::Allowed,
            cursor: Cursor::START,
            lookahead: Lookahead::default(),
            flushed_to: None,
            shadowing,
            left_rows: false,
        }
    }

    /// The entries of the store come first in key order: up to where the log is in the engine.
    fn write_positions(&mut self, context: &FlushContext) -> Result<(), StorageError> {
        if let Origin::Log(log) = self.memtable.origin() {
            let key = MetadataKey::Flushed(log).encode();
            self.sink
                .put(&key, &encode_number(self.memtable.last().0))?;
        }
        let assigned = self.memtable.largest_assigned();
        if assigned > context.assigned {
            let (key, number) = (MetadataKey::Assigned.encode(), assigned.0.cast_unsigned());
            self.sink.put_maximum(context, &key, number)?;
        }
        if let Origin::Log(log) = self.memtable.origin()
            && log.shard != LogId::LOCAL
        {
            let key = MetadataKey::Durable(log).encode();
            let durable = encode_number(self.memtable.durable().0);
            self.sink.put(&key, &durable)?;
        }
        if let Some((key, durable)) = context.schema_log_position() {
            self.sink.put_maximum(context, &key, durable)?;
        }
        if let Origin::Log(log) = self.memtable.origin() {
            let key = MetadataKey::FirstSegment(log).encode();
            let number = encode_number(self.memtable.first_segment());
            self.sink.put(&key, &number)?;
        }
        Ok(())
    }

    fn policy(&self, context: &FlushContext, space: Space) -> PurgePolicy {
        let watermark = match self.purging {
            Purging::Off => WriteTime::MIN,
            Purging::Allowed if injected_bug!(context.bugs, IgnorePurgeWatermark) => WriteTime::MAX,
            Purging::Allowed => self.memtable.watermark_after_flush(space),
        };
        self.rules.policy(space, self.now, watermark)
    }

    /// Flushes rows of partitions that have nothing but small rows; stops at one that has more.
    fn rows(&mut self, context: &FlushContext) -> Result<(), StorageError> {
        let memtable = Arc::clone(&self.memtable);
        let mut step_budget = WorkBudget::STEP;
        let mut policy: Option<(Space, PurgePolicy)> = None;
        let mut partitions = memtable.partitions_from(self.cursor);
        while !step_budget.is_spent() {
            let Some((next, space_token, partition)) = partitions.next() else {
                self.stage = Stage::Last;
                break;
            };
            let space = space_token.space();
            if self.rules.is_dead(space, space_token.token()) {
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
                let open = OpenPartition::open(
                    space_token,
                    partition,
                    part_bytes,
                    &policy,
                    &mut self.sink,
                )?;
                self.stage = Stage::Partition(Box::new(open));
                self.cursor = next;
                break;
            }
            match self.rows_of(context, space_token, partition, &policy, &mut step_budget)? {
                RowsEnd::Step => break,
                RowsEnd::Partition => (self.cursor, self.flushed_to) = (next, None),
                RowsEnd::Large => {
                    let after = self.flushed_to.take();
                    let open =
                        OpenPartition::of_rows(space_token, partition, after, context.part_bytes);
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
        context: &FlushContext,
        space_token: SpaceToken,
        partition: &Partition,
        policy: &PurgePolicy,
        step_budget: &mut WorkBudget,
    ) -> Result<RowsEnd, StorageError> {
        let prefix =
            PartitionPrefix::new(space_token.space(), space_token.token(), partition.key());
        let after = self.flushed_to.take();
        let mut last = None;
        let mut end = RowsEnd::Partition;
        for (clustering, row) in partition.prefetched_rows_after(after.as_ref()) {
            if step_budget.is_spent() {
                end = RowsEnd::Step;
                break;
            }
            let key = prefix.row(clustering);
            let is_bare = clustering.is_empty();
            let is_cached = is_bare && matches!(self.memtable.origin(), Origin::Log(_));
            if self.sink.try_blind_write(&key, row.as_ref(), is_cached)? {
                step_budget.spend(0);
                last = Some(clustering);
                continue;
            }
            let from = (&*self.memtable, self.cursor);
            self.lookahead
                .before_read(&key, clustering, from, &mut self.sink);
            let older = if is_bare {
                self.sink.older_bare_row(&key, row.as_ref())?
            } else {
                self.sink.older(&key)?
            };
            let stored = older.as_ref().map(|older| RowRef::trusted(older));
            if is_large(stored, row, context.part_bytes) {
                end = RowsEnd::Large;
                break;
            }
            step_budget.spend(older.as_ref().map_or(0, |older| older.len()));
            let change = RowChange {
                key: &key,
                older: older.as_ref(),
                newer: row.as_ref(),
                deletion: None,
            };
            if is_cached {
                self.sink
                    .visible_bare_row(space_token.space(), policy, change)?;
            } else {
                self.sink.row(space_token.space(), policy, change)?;
            }
            last = Some(clustering);
        }
        self.flushed_to = last.cloned().or(after);
        Ok(end)
    }

    fn partition(
        &mut self,
        context: &FlushContext,
        mut open: Box<OpenPartition>,
    ) -> Result<(), StorageError> {
        let memtable = Arc::clone(&self.memtable);
        let (space_token, key) = (open.space_token, &open.key);
        let policy = self.policy(context, space_token.space());
        let Some(partition) = memtable.partition(space_token.space(), space_token.token(), key)
        else {
            unreachable!("a sealed memtable has lost partition {key:?} of {space_token:?}");
        };
        match open.step(partition, &policy, &mut self.sink, &mut self.shadowing)? {
            PartitionStep::More => self.stage = Stage::Partition(open),
            PartitionStep::Done { cut_short } => {
                self.left_rows |= cut_short;
                let due = if cut_short {
                    // Reads pass these rows until they are gone.
                    Some(self.now)
                } else {
                    let grace_s = self.rules.gc_grace_s(space_token.space());
                    let earliest = open.earliest_deletion();
                    earliest.map(|second| gc_due(second, grace_s, self.now))
                };
                if let Some(due) = due {
                    self.sink.put_index(encode_gc_index_key(due, &open.prefix));
                    let cursors = &context.tombstone_gc.cursors;
                    cursors.lock().indexed(&open.prefix, due, cut_short);
                }
            }
        }
        Ok(())
    }

    /// Writes that are older than a purged tombstone may have arrived meanwhile; then the tombstone must stay.
    fn must_start_again(&self, context: &FlushContext) -> bool {
        // A second try forgets nothing, though what has expired loses its bytes; there is no third.
        self.purging == Purging::Allowed
            && !injected_bug!(context.bugs, IgnorePurgeWatermark)
            && self
                .sink
                .purged_above_watermark(|space| self.memtable.watermark_after_flush(space))
    }

    fn start_again(&mut self, context: &FlushContext) {
        let memtable = Arc::clone(&self.memtable);
        *self = Self {
            purging: Purging::Off,
            ..Self::new(memtable, context)
        };
    }

    fn finish(&mut self, context: &mut FlushContext) -> Result<Step, StorageError> {
        if self.must_start_again(context) {
            self.start_again(context);
            return Ok(Step::More);
        }
        if self.sink.has_purged() {
            self.memtable.mark_purging();
        }
        let rows = self.sink.stats.rows;
        self.sink.finish(context)?;
        context.counters.merges.add(1);
        context.assigned = context.assigned.max(self.memtable.largest_assigned());
        context
            .tombstone_gc
            .flushed(&self.memtable, rows, self.left_rows);
        Ok(Step::Finished)
    }
}

impl FlushJob for MemtableFlush {
    fn step(&mut self, context: &mut FlushContext) -> Result<Step, StorageError> {
        match std::mem::replace(&mut self.stage, Stage::Rows) {
            Stage::Start => self.write_positions(context)?,
            Stage::Rows => self.rows(context)?,
            Stage::Partition(open) => self.partition(context, open)?,
            Stage::Last => return self.finish(context),
        }
        Ok(Step::More)
    }

    fn list_spaces(&self) -> Vec<Space> {
        match self.stage {
            Stage::Last => self.sink.postings.list_spaces().collect(),
            Stage::Start | Stage::Rows | Stage::Partition(_) => Vec::new(),
        }
    }
}
