//! A batch of tombstone GC: the work of one ingest, after which other jobs run.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use backend::Direction;
use cql_types::{Seconds, Space, Token, WriteTime};
use node_env::injected_bug;

use super::index::DuePartition;
use super::large_row::{RowSweep, Swept};
use super::partition::{GcProgress, PartitionGc};
use crate::engine::compression::stored;
use crate::error::StorageError;
use crate::flush::gc_cursor::{GcCursor, GcState};
use crate::flush::partition::gc_due;
use crate::flush::sink::Sink;
use crate::flush::{FlushContext, Step, WorkBudget};
use crate::layout::key::PartitionPrefix;
use crate::layout::metadata_keys::{MetadataKey, dictionary_prefixes, encode_gc_index_key};
use crate::space::SpaceRange;
use crate::spaces::rules::{SpaceRules, key_bounds};

/// Operators know these lines by this name.
const LOGGER: &str = "node_storage::flush::tombstone_gc::batch";

/// Dead spaces that one batch forgets.
const SPACES_MAX: usize = 1024;

/// Tombstones that should be gone and have to stay are looked at again after so many seconds, and then after twice as
/// long each time: the purge watermark rises with the next flush, but it may also wait for somebody who knows the table.
const RETRY_S: u32 = 60;

/// The same for a space of no known table, once the node has started. It is mostly a dropped table that a snapshot keeps for days.
const RETRY_UNKNOWN_S: u32 = 24 * 60 * 60;

/// After so many seconds partitions with damaged blocks are tried again.
const RETRY_DAMAGED_S: u32 = 24 * 60 * 60;

/// Partitions get at least so much of a batch, however many are due.
const SHARE_MIN: WorkBudget = WorkBudget {
    rows: 1_024,
    bytes: 1 << 20,
};

/// After this time a batch begins no further partition. Each may cost reads of the disk, and flushes wait for the batch's lock.
const TIME_MAX: Duration = Duration::from_millis(250);

/// A batch in progress.
pub(super) struct GcBatch {
    rules: Arc<SpaceRules>,
    now: Seconds,
    sink: Sink,
    left: WorkBudget,
    /// The monotonic time at which it ends, counted from its first partition.
    ends_at: Option<Duration>,
    /// The budget of each partition.
    share: WorkBudget,
    visit: Option<(DuePartition, PartitionGc)>,
    /// How far walks will be when the batch is installed.
    cursors: Vec<(PartitionPrefix, Option<GcState>)>,
    /// The partitions in which it has purged, with the largest write time that went.
    purged: Vec<(Space, Token, WriteTime)>,
    /// The partition that it has begun last. Keys must ascend, so it begins none twice.
    last: Option<PartitionPrefix>,
    /// What it has done to the large rows of each space.
    swept: Vec<(Space, Swept)>,
    /// Dead spaces of which nothing is left.
    forgotten: BTreeSet<Space>,
    /// Something that is due needs another batch.
    pub(super) again: bool,
}

impl GcBatch {
    pub(super) fn new(context: &FlushContext) -> Self {
        Self {
            rules: context.catalogs.spaces.rules(),
            now: context.clock.purge_seconds(),
            sink: Sink::of_background_work(context),
            left: WorkBudget::GC_BATCH,
            ends_at: None,
            share: SHARE_MIN,
            visit: None,
            cursors: Vec::new(),
            purged: Vec::new(),
            last: None,
            swept: Vec::new(),
            forgotten: BTreeSet::new(),
            again: false,
        }
    }

    /// Divides the batch among so many partitions.
    pub(super) fn share_among(&mut self, partitions: usize) {
        let part = |of: usize, min: usize| (of / partitions.max(1)).max(min);
        self.share = WorkBudget {
            rows: part(self.left.rows, SHARE_MIN.rows),
            bytes: part(self.left.bytes, SHARE_MIN.bytes),
        };
    }

    /// Removes the marks and dictionaries of those `locked` spaces of which nothing is left. They come first in key order.
    pub(super) fn forget_reclaimed(
        &mut self,
        context: &FlushContext,
        locked: &BTreeSet<Space>,
    ) -> Result<(), StorageError> {
        if context.engine.stats().pending_discards > 0 {
            return Ok(());
        }
        let rules = Arc::clone(&self.rules);
        for range in rules.dead_ranges() {
            let (start, end) = key_bounds(range);
            let reader = &self.sink.reader;
            if range == SpaceRange::whole(range.space)
                && locked.contains(&range.space)
                && !context.catalogs.watermarks.is_pinned(range.space)
                && !self.sink.postings.indexes.has_postings(range.space)
                && reader
                    .scan(start, end, Direction::Forward)?
                    .next()?
                    .is_none()
            {
                if self.forgotten.len() == SPACES_MAX {
                    self.again = true;
                    break;
                }
                self.forgotten.insert(range.space);
            }
        }
        let gone = rules
            .dead_ranges()
            .filter(|range| self.forgotten.contains(&range.space));
        let mut keys: BTreeSet<Vec<u8>> = gone
            .map(|range| MetadataKey::Dead(range).encode())
            .collect();
        let (compressed, [first, second]) =
            (context.catalogs.compression.load(), dictionary_prefixes());
        for space in self
            .forgotten
            .iter()
            .filter(|space| compressed.contains_key(space))
        {
            keys.extend(stored::keys(*space, &first));
            stored::keys(*space, &second).for_each(|key| self.sink.delete_last(key));
        }
        for key in keys {
            self.sink.delete(&key)?;
        }
        Ok(())
    }

    /// Removes entries of the index that name no partition.
    pub(super) fn drop_damaged(&mut self, entries: Vec<Vec<u8>>) {
        for entry in entries {
            tracing::error!(
                target: LOGGER,
                ?entry,
                "removing a damaged entry of the tombstone GC index; tombstones of its partition are kept until it gets another one"
            );
            self.sink.delete_last(entry);
        }
    }

    /// Goes on with the partition in progress, begins the next one of the page, or installs what was done.
    pub(super) fn step(
        &mut self,
        context: &FlushContext,
        page: &mut VecDeque<DuePartition>,
    ) -> Result<Step, StorageError> {
        let (due, visited) = match self.visit.take() {
            Some((due, visit)) => {
                let visited = self.resume(context, &due, visit);
                (due, visited)
            }
            None => match page.pop_front() {
                Some(due)
                    if self.last.as_ref() != Some(&due.prefix)
                        && !self.left.is_spent()
                        && self.has_time(context) =>
                {
                    self.last = Some(due.prefix.clone());
                    if !due.rows.is_empty() {
                        return self.sweep(context, due, page);
                    }
                    let opened = self.open(context, &due);
                    (due, opened)
                }
                later => {
                    later.into_iter().for_each(|due| page.push_front(due));
                    self.finish(context)?;
                    return Ok(Step::Finished);
                }
            },
        };
        match visited {
            Ok(Next::PartitionGc(visit)) => self.visit = Some((due, *visit)),
            Ok(Next::Again(cursor)) => {
                self.again = true;
                self.cursors
                    .push((due.prefix, Some(GcState::Walking(cursor))));
            }
            Ok(Next::At(time)) => self.reschedule(due, time, None),
            Ok(Next::Paused { next, until }) => {
                self.reschedule(due, Some(next.max(until)), Some(until));
            }
            Err(error) if error.is_damage() => {
                let (space, token, key) = (due.space, due.token, &due.key);
                tracing::error!(target: LOGGER, %space, ?token, ?key, error = %error, "keeping the tombstones of a partition that cannot be read completely");
                context.counters.damaged.add(1);
                self.reschedule(due, Some(self.now.after(RETRY_DAMAGED_S)), None);
            }
            Err(error) => return Err(error),
        }
        Ok(Step::More)
    }

    /// Looks at large rows of a partition. Those beyond the budget of the batch go back to the page.
    fn sweep(
        &mut self,
        context: &FlushContext,
        mut due: DuePartition,
        page: &mut VecDeque<DuePartition>,
    ) -> Result<Step, StorageError> {
        let (space, token) = (due.space, due.token);
        let mut rows = std::mem::take(&mut due.rows);
        let floor = watermark(context, space, token);
        let sweep = RowSweep::new(context, &self.rules, &due, self.now, floor);
        let swept = sweep.run(&mut rows, &mut self.sink, &mut self.left)?;
        // The watermark does not count in such a space.
        let newest = swept.newest.filter(|_| !self.rules.is_append_only(space));
        self.purged.extend(newest.map(|time| (space, token, time)));
        self.swept.push((space, swept));
        if !rows.is_empty() {
            page.push_front(DuePartition { rows, ..due });
        }
        Ok(Step::More)
    }

    fn has_time(&mut self, context: &FlushContext) -> bool {
        let now = context.clock.monotonic();
        now < *self.ends_at.get_or_insert(now + TIME_MAX)
    }

    fn open(&mut self, context: &FlushContext, due: &DuePartition) -> Result<Next, StorageError> {
        self.left.spend(0);
        if self.rules.is_dead(due.space, due.token) {
            return Ok(Next::At(None));
        }
        let (space, first, last) = (due.space, due.token, due.token);
        let partition = SpaceRange { space, first, last };
        // A walk would miss the rows that a loss hides, and they are back if the operator accepts the loss.
        if self.sink.stored.may_hide_rows(partition) {
            return Ok(Next::At(Some(self.now.after(RETRY_S))));
        }
        let cursors = &context.tombstone_gc.cursors;
        let state = cursors.lock().get(&due.prefix);
        let cursor = match state {
            Some(GcState::Walking(cursor)) => cursor,
            Some(GcState::PausedUntil(until)) if self.now < until => {
                return Ok(Next::Paused { next: until, until });
            }
            Some(GcState::PausedUntil(_)) | None => {
                GcCursor::new(due.space, due.token, due.key.clone(), self.now)
            }
        };
        let visit = PartitionGc::open(due, cursor, self.share, &self.sink.reader, &mut self.left)?;
        Ok(visit.map_or(Next::At(None), |visit| Next::PartitionGc(Box::new(visit))))
    }

    fn resume(
        &mut self,
        context: &FlushContext,
        due: &DuePartition,
        mut visit: PartitionGc,
    ) -> Result<Next, StorageError> {
        Ok(match visit.step(due, &mut self.sink, &mut self.left)? {
            GcProgress::Pending => Next::PartitionGc(Box::new(visit)),
            GcProgress::Again => Next::Again(visit.cursor),
            GcProgress::Complete => self.purge(context, due, visit)?,
        })
    }

    fn purge(
        &mut self,
        context: &FlushContext,
        due: &DuePartition,
        visit: PartitionGc,
    ) -> Result<Next, StorageError> {
        let (space, now, is_last) = (due.space, self.now, visit.is_last_slice());
        let watermark = watermark(context, space, due.token);
        let policy = self.rules.policy(space, now, watermark);
        let grace_s = self.rules.gc_grace_s(space);
        let due_of = |deleted_at| gc_due(deleted_at, grace_s, now);
        let (cursor, newest) = visit.purge(due, &policy, due_of, &mut self.sink)?;
        self.purged
            .extend(newest.map(|time| (space, due.token, time)));
        if !is_last {
            return Ok(Next::Again(cursor));
        }
        let is_unknown = grace_s.is_none() && watermark > WriteTime::MIN;
        let retry_s = if is_unknown { RETRY_UNKNOWN_S } else { RETRY_S };
        let period_s = context.catalogs.statistics.deadlines.period_s(space);
        let wait_max_s = period_s.map_or(i64::MAX, i64::from);
        let next = cursor.due.map(|time| match now.0.saturating_sub(time.0) {
            late if late >= 0 => {
                Seconds(now.0.saturating_add(late.min(wait_max_s))).max(now.after(retry_s))
            }
            _ => time,
        });
        Ok(match next.zip(cursor.pause(now)) {
            Some((next, until)) => Next::Paused { next, until },
            None => Next::At(next),
        })
    }

    /// The partition is done with until that second, or for good.
    fn reschedule(&mut self, due: DuePartition, next: Option<Seconds>, pause: Option<Seconds>) {
        for entry in due.entries {
            self.sink.delete_last(entry);
        }
        if let Some(next) = next {
            self.sink.put_index(encode_gc_index_key(next, &due.prefix));
        }
        self.cursors
            .push((due.prefix, pause.map(GcState::PausedUntil)));
    }

    fn finish(&mut self, context: &FlushContext) -> Result<(), StorageError> {
        let looked_at = (WorkBudget::GC_BATCH.rows - self.left.rows) as u64;
        // A batch may have looked at more than flushes have brought since the last one.
        let unmatched = |rows: u64| Some(rows.saturating_sub(looked_at));
        let merged_rows = &context.tombstone_gc.merged_rows;
        let _always_ok = merged_rows.try_update(Relaxed, Relaxed, unmatched);
        context.counters.tombstone_gc_rows.add(looked_at);
        let mut purged = self.purged.iter();
        if purged.any(|(space, token, newest)| watermark(context, *space, *token) <= *newest) {
            // Older writes have just arrived. The next batch knows of them, and nothing of this one has happened.
            self.again = true;
            return Ok(());
        }
        self.sink.finish(context)?;
        for (space, swept) in &self.swept {
            swept.installed(context, *space, self.now);
        }
        for (partition, cursor) in std::mem::take(&mut self.cursors) {
            context.tombstone_gc.cursors.lock().set(partition, cursor);
        }
        if !self.forgotten.is_empty() {
            tracing::debug!(target: LOGGER, spaces = ?self.forgotten, "dropped spaces are fully reclaimed");
            context.catalogs.spaces.forget_dead(&self.forgotten);
            context.catalogs.compression.forget(&self.forgotten);
        }
        Ok(())
    }
}

fn watermark(context: &FlushContext, space: Space, token: Token) -> WriteTime {
    if injected_bug!(context.bugs, IgnorePurgeWatermark) {
        return WriteTime::MAX;
    }
    context.catalogs.watermarks.of_partition(space, token)
}

/// The next step of a partition.
enum Next {
    /// The visit goes on.
    PartitionGc(Box<PartitionGc>),
    /// Another visit, in another batch.
    Again(GcCursor),
    /// It is due again at a second, or not at all.
    At(Option<Seconds>),
    /// It is due at `next`, but waits `until` a second, also if it gets tombstones that are due sooner.
    Paused { next: Seconds, until: Seconds },
}
