//! From sources of rows to an answer: merge, shadow, expire, filter, count.
//!
//! ```text
//! for each partition, in the order of the command:
//!     begin_partition(key, token, head)     Stop: the page is full, nothing was read
//!     open sources for slices()
//!     run(sources, budget)                  Budget: yield and call again
//!                                           Partition: go to the next     Stop: finish
//! finish() -> ReadResult, with the position to go on from
//! ```
//!
//! Nothing is decided by a clock or by the order of sources. With one source and no deletions a row costs one
//! walk over its columns and a copy.
//!
//! What counts: LIMIT and PER PARTITION LIMIT count rows that exist and pass the filter.
//! A row exists by its marker or by any live cell of a column that exists, wanted or not.
//! A partition whose static row is live and which has no row at all counts as one row under
//! [`Statics::StandAlone`].

mod retain;
mod single_row_partitions;

use std::borrow::Cow;
use std::sync::Arc;

use cql_schema::Table;
use cql_types::{PartitionKey, Seconds, Token, length_u32};

use super::emit::{RowFilterView, RowVisibility, gc_before};
use super::large::{LargeRead, LargeStep, outdated_sources};
use super::next_source::{Head, NextSource, first_source};
use super::partition_state::{PartitionState, SlicePosition, slices_after};
use super::plain_rows::{PlainSlice, work_of};
use super::result::{ITEM_ROW, ITEM_STATIC_ONLY};
use super::wanted::{merge_for_reader, write_wanted};
use super::{
    ColumnSet, FilterRow, Position, ReadCommand, ReadResult, ReadStats, RowSource, Statics,
    may_omit_shadowed,
};
use crate::clustering::{ClusteringKey, Slice};
use crate::codec::put_bytes;
use crate::header::RangeChunks;
use crate::large::{PART_BYTES, RowPart, RowParts, head_of, merge_heads};
use crate::merge::{SHORT_ROW_BYTES, merge, replaces};
use crate::range::RangeTombstoneRuns;
use crate::row::{Deletion, RowBuf, RowRef, VersionRef};
use retain::RetainedRows;

/// Room for a row of usual size, so that reading one grows nothing.
const RESULT_BYTES: usize = 512;

/// Sources are asked to skip after so many shadowed rows, which cost about as much as a seek.
const SHADOWED_PER_SKIP: u64 = 16;

/// A row without anything.
const NOTHING: RowRef<'static> = RowRef::trusted(&[]);

/// Deletions and static row of a partition, merged over all sources.
#[derive(Debug, Clone, Default)]
pub struct PartitionHead {
    /// The deletion of the partition.
    pub deletion: Option<Deletion>,
    /// The static row, or its head if it is large.
    pub static_row: Option<RowBuf>,
    /// The parts of a large static row, one list for each version: for [`Reconciler::read_static`].
    pub static_parts: Vec<Arc<RowParts>>,
    /// The range tombstones that are at hand.
    pub tombstones: RangeTombstoneRuns,
    /// Whether sources have more of them, to be looked up row by row.
    pub stored_ranges: RangeChunks,
}

impl PartitionHead {
    /// Adds the deletion and the static row of one source.
    pub fn add(&mut self, deletion: Option<Deletion>, static_row: Option<RowRef<'_>>) {
        self.deletion = self.deletion.max(deletion);
        let Some(row) = static_row else { return };
        let old = self.static_row.take();
        if row.is_head() || old.as_ref().is_some_and(|old| old.as_ref().is_head()) {
            let old = old.as_ref().map_or(NOTHING, RowBuf::as_ref);
            for whole in [old, row].into_iter().filter(|row| !row.is_head()) {
                self.static_parts
                    .push(Arc::new(RowParts::of(whole, PART_BYTES)));
            }
            self.static_row = Some(merge_heads(old, row));
        } else {
            let merged = old.map(|old| {
                let mut out = Vec::with_capacity(old.as_bytes().len() + row.as_bytes().len());
                merge(old.as_ref(), row, &mut out);
                RowBuf::from_written(out)
            });
            self.static_row = Some(merged.unwrap_or_else(|| row.to_buf()));
        }
    }

    /// Whether [`Reconciler::read_static`] has something to put together.
    #[must_use]
    pub fn has_large_static_row(&self) -> bool {
        let row = self.static_row.as_ref();
        row.is_some_and(|row| row.as_ref().is_head())
    }
}

/// Whether a partition is to be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PartitionAction {
    /// Its rows are wanted: open sources for [`Reconciler::slices`] and call [`Reconciler::run`].
    Read,
    /// The answer is full; call [`Reconciler::finish`].
    Stop,
}

/// The progress of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// The budget is used up; call again with the same sources.
    Budget,
    /// The partition is done; go to the next, or finish.
    Partition,
    /// The answer is full or complete; call [`Reconciler::finish`].
    Stop,
    /// The wanted columns of one row have more than [`PageLimit::row_bytes`](super::PageLimit::row_bytes); the answer is
    /// lost.
    RowOutgrowsPage,
}

/// A row that is being written into the answer.
#[derive(Debug, Clone, Copy, Default)]
struct PendingRow {
    /// Where it begins, with the partition if that was not announced before.
    start: usize,
    /// Where its length belongs.
    len_at: usize,
    was_announced: bool,
}

/// Makes the answer of one read, one partition at a time.
#[derive(Debug)]
pub struct Reconciler<'c> {
    command: &'c ReadCommand,
    table: &'c Table,
    known: ColumnSet,
    /// The columns of the command that exist.
    wanted: ColumnSet,
    wants_all: bool,
    /// See [`View::has_liveness`](cql_schema::View::has_liveness).
    needs_liveness: bool,
    out: Vec<u8>,
    rows: u64,
    rows_left: u64,
    stats: ReadStats,
    gc_before: Seconds,
    /// See [`Reconciler::garbage`].
    garbage: u64,
    /// The rows under a deletion that it has passed since it last asked the sources to skip.
    shadowed: u64,
    work: u64,
    /// Work that the filter adds for each row.
    filter_work: u64,
    current: Option<PartitionState<'c>>,
    more: Option<Box<Position>>,
    /// The large row that the sources stand on, while it is read part by part. It holds `out` meanwhile.
    large: Option<Box<LargeRead>>,
    /// Where that row begins.
    large_begun: PendingRow,
    /// The static row of the partition that begins next, if it is a large one: what a reader sees of it.
    large_static: Option<(Vec<u8>, RowVisibility)>,
    /// Buffers for merging, kept from row to row.
    merged: Vec<u8>,
    spare: Vec<u8>,
    /// The rows kept for [`Reconciler::finish_rows`]; most reads keep nothing.
    retained: Option<Box<RetainedRows>>,
    /// A longer row is read as one in parts, so that it is narrowed.
    whole_bytes: usize,
}

impl<'c> Reconciler<'c> {
    /// Begins an answer. `table` is the schema to look at the data with.
    #[must_use]
    pub fn new(command: &'c ReadCommand, table: &'c Table) -> Self {
        debug_assert!(
            !command.page.is_reached(0, 0, &ReadStats::default()),
            "a page must have capacity for one row"
        );
        let known = ColumnSet::stored_in(table);
        let wanted = known.intersection(&command.columns);
        Self {
            command,
            table,
            wants_all: wanted.has_columns_of(&known),
            needs_liveness: table.view.as_ref().is_some_and(|view| view.has_liveness()),
            wanted,
            known,
            out: Vec::with_capacity(RESULT_BYTES),
            rows: 0,
            rows_left: command.rows_left(),
            stats: ReadStats::default(),
            gc_before: gc_before(table, command.now),
            garbage: 0,
            shadowed: 0,
            work: 0,
            filter_work: command.filter.work(),
            current: None,
            more: None,
            large: None,
            large_begun: PendingRow::default(),
            large_static: None,
            merged: Vec::new(),
            spare: Vec::new(),
            retained: None,
            whole_bytes: usize::MAX,
        }
    }

    /// Begins the next partition.
    pub fn begin_partition(
        &mut self,
        key: Cow<'c, PartitionKey>,
        token: Token,
        head: PartitionHead,
    ) -> PartitionAction {
        if self.rows_left == 0 {
            self.more = None;
            return PartitionAction::Stop;
        }
        let retained = self.retained.as_deref();
        if self.is_page_full()
            || retained.is_some_and(|retained| retained.is_full(&self.command.page))
        {
            self.more = self.position();
            return PartitionAction::Stop;
        }
        let resume = self.resumed(&key);
        let is_done = resume.is_some_and(|position| position.clustering.is_none());
        // What was read by the page before is not looked at again, or it could fill this page too.
        let head = if is_done {
            PartitionHead::default()
        } else {
            head
        };
        self.stats.partitions += u64::from(!is_done);
        if let Some(retained) = self.retained.as_mut().filter(|_| !is_done) {
            retained.begin(&head, self.command.wants_statics());
        }
        let limit = self.command.per_partition_limit.unwrap_or(u64::MAX);
        let static_row = self.static_row(&head);
        let last = resume.and_then(|position| position.clustering.as_deref());
        self.current = Some(PartitionState {
            slices: slices_after(self.command, &key, resume),
            passed_slices: 0,
            key,
            token,
            deletion: head.deletion,
            tombstones: head.tombstones,
            stored_ranges: head.stored_ranges,
            stored_deletion: None,
            range_deletion: None,
            static_row,
            rows_left: resume
                .and_then(|position| position.remaining_in_partition)
                .unwrap_or(limit),
            announced: false,
            has_rows: resume.is_some_and(|position| position.partition_has_rows),
            has_scanned: false,
            last: ClusteringKey::new(last.unwrap_or_default()),
            is_done,
        });
        PartitionAction::Read
    }

    /// Where the page before ended, if that was in this partition or behind it.
    fn resumed(&self, key: &PartitionKey) -> Option<&'c Position> {
        let position = self.command.resume.as_deref();
        position.filter(|position| position.key == *key)
    }

    /// Puts a large static row together, as far as the command wants it, until it has done that much work; `stored` gives
    /// the part at a place that is stored elsewhere. [`Progress::Budget`] means: call again, with the same head.
    /// Comes before [`Reconciler::begin_partition`], which needs it only for a head with a large static row.
    ///
    /// # Errors
    /// That of `stored`.
    pub fn read_static<E>(
        &mut self,
        key: &PartitionKey,
        head: &PartitionHead,
        mut stored: impl FnMut(&[u8]) -> Result<Option<RowPart>, E>,
        budget: u64,
    ) -> Result<Progress, E> {
        let is_done = self
            .resumed(key)
            .is_some_and(|position| position.clustering.is_none());
        let is_wanted = !is_done
            && self.command.wants_statics()
            && self.rows_left > 0
            && !self.is_page_full()
            && head.has_large_static_row();
        let Some(row) = head.static_row.as_ref().filter(|_| is_wanted) else {
            return Ok(Progress::Partition);
        };
        let end = self.work.saturating_add(budget.max(1));
        let mut large = self.large.take().unwrap_or_else(|| {
            let view = self.view_of_parts(head.deletion);
            let most_bytes = self.command.page.row_bytes;
            Box::new(LargeRead::new(
                &[],
                row.clone(),
                &view,
                most_bytes,
                Vec::new(),
                self.narrowed_row(key, None),
            ))
        });
        while self.work < end {
            let view = self.view_of_parts(head.deletion);
            let mut looked_at = Vec::new();
            let step = large.step(&view, |_, place| {
                let in_memory = head
                    .static_parts
                    .iter()
                    .filter_map(|parts| parts.part(place));
                let mut parts: Vec<RowPart> = in_memory.collect();
                parts.extend(stored(place)?);
                if self.retains_all_columns() {
                    looked_at.clone_from(&parts);
                }
                Ok(parts)
            })?;
            if let Some(retained) = &mut self.retained {
                retained.add_static_parts(&looked_at);
            }
            match step {
                LargeStep::More(bytes) => self.work += 1 + work_of(bytes),
                LargeStep::OutgrowsPage => return Ok(Progress::RowOutgrowsPage),
                LargeStep::Done => {
                    self.retain_narrowed(None, large.narrowed.take());
                    let (_, row, seen) = large.finish(&self.view_of_parts(head.deletion));
                    self.work += 1 + work_of(row.len());
                    self.large_static = Some((row, seen));
                    return Ok(Progress::Partition);
                }
            }
        }
        self.large = Some(large);
        Ok(Progress::Budget)
    }

    /// The slices still to read in the current partition, ascending; a resumed one lacks what is done.
    #[must_use]
    pub fn slices(&self) -> &[Slice] {
        self.current.as_ref().map_or(&[], |current| &current.slices)
    }

    /// Whether it was made by [`Reconciler::retaining`].
    #[must_use]
    pub const fn is_retaining(&self) -> bool {
        self.retained.is_some()
    }

    /// Work so far: each row and each jump counts one, and so do 4 KiB of a row.
    #[must_use]
    pub const fn work(&self) -> u64 {
        self.work
    }

    /// What it has passed that a flush or a compaction may remove: tombstones that are old enough to be purged, and rows
    /// under a partition or range deletion.
    #[must_use]
    pub const fn garbage(&self) -> u64 {
        self.garbage
    }

    /// Whether the partition that was begun last has shown a row.
    #[must_use]
    pub fn partition_has_rows(&self) -> bool {
        self.current
            .as_ref()
            .is_some_and(|current| current.has_rows)
    }

    /// The clustering key of the last row that it has looked at in the current partition.
    #[must_use]
    pub fn last_row(&self) -> &[u8] {
        self.current
            .as_ref()
            .map_or(&[], |current| current.last.as_bytes())
    }

    /// Reads rows of the current partition until it has done that much work, see [`Reconciler::work`].
    ///
    /// Call it also for a partition without rows: it may have a static row to show.
    ///
    /// # Errors
    /// That of a source; the answer is lost then.
    pub fn run<S: RowSource>(
        &mut self,
        sources: &mut [S],
        budget: u64,
    ) -> Result<Progress, S::Error> {
        if self.retained.is_some() {
            return self.run_retaining(sources, budget);
        }
        self.merge_rows(sources, budget)
    }

    fn merge_rows<S: RowSource>(
        &mut self,
        sources: &mut [S],
        budget: u64,
    ) -> Result<Progress, S::Error> {
        let end = self.work.saturating_add(budget.max(1));
        if let Some(large) = self.large.take() {
            return self.read_parts(large, sources, end);
        }
        let mut may_be_plain = self.takes_plain_rows();
        while self.work < end {
            self.work += 1;
            if self.current.as_ref().is_none_or(|current| current.is_done) {
                return Ok(Progress::Partition);
            }
            let first = match first_source(sources, self.command.order) {
                Head::Row(first) => first,
                Head::Cut(last) => return Ok(self.end_at_cut(last)),
                Head::Nothing => return Ok(self.close_partition()),
            };
            let key = sources.get(first.index).and_then(RowSource::current);
            let place = match (&mut self.current, key) {
                (Some(current), Some((key, _))) => current.locate(key, self.command.order),
                _ => SlicePosition::Behind,
            };
            match place {
                SlicePosition::Inside => {}
                SlicePosition::Behind => return Ok(self.close_partition()),
                SlicePosition::Before(target) => {
                    for source in sources.iter_mut() {
                        source.seek(&target, self.command.order)?;
                    }
                    continue;
                }
            }
            if self.is_page_full() && self.has_scanned() {
                self.more = self.position();
                return Ok(Progress::Stop);
            }
            if may_be_plain
                && first.is_alone
                && let Some(source) = sources.get_mut(first.index)
            {
                match self.take_plain_rows(source, end)? {
                    Some(Progress::Budget) => continue,
                    Some(progress) => return Ok(progress),
                    // The rows of a partition are mostly alike.
                    None => may_be_plain = false,
                }
            }
            let progress = self.take_row(first, sources)?;
            if progress != Progress::Budget || self.large.is_some() {
                return Ok(progress);
            }
            if self.shadowed >= SHADOWED_PER_SKIP {
                self.skip_deleted(sources)?;
            }
        }
        Ok(Progress::Budget)
    }

    /// Lets each source seek past what is deleted at its row.
    #[cold]
    fn skip_deleted<S: RowSource>(&mut self, sources: &mut [S]) -> Result<(), S::Error> {
        self.shadowed = 0;
        let Some(current) = self
            .current
            .as_ref()
            .filter(|_| may_omit_shadowed(self.table))
        else {
            return Ok(());
        };
        for source in sources {
            let Some((key, _)) = source.current() else {
                continue;
            };
            let deleted = current.deleted_range_at(key);
            source.skip_shadowed(deleted, self.command.order)?;
            self.work += 1;
        }
        Ok(())
    }

    /// Takes one row that the caller has merged and that lies in the slices; for reads of single rows, and not for a
    /// reconciler that [retains](Reconciler::retaining) them.
    ///
    /// [`Progress::Budget`] means that more rows are welcome; after the last one call
    /// [`Reconciler::close_partition`].
    pub fn offer(&mut self, key: &[u8], row: RowRef<'_>) -> Progress {
        debug_assert!(
            self.retained.is_none(),
            "a retaining reconciler cannot be offered rows"
        );
        if self.is_page_full() && self.has_scanned() {
            self.more = self.position();
            return Progress::Stop;
        }
        self.emit_row(key, row)
    }

    /// Merges as much of a row of the current partition as the read needs. Returns `None` if it is to be merged whole.
    pub fn merge_needed(&mut self, key: &[u8], versions: &[VersionRef<'_>]) -> Option<RowBuf> {
        let current = self.current.as_ref()?;
        let deletion = current.deletion.max(current.range_deletion_at(key));
        let row = merge_for_reader(versions, &self.view(deletion))?;
        self.work += work_of(versions.iter().map(|one| one.row().as_bytes().len()).sum());
        Some(row)
    }

    /// Ends the current partition: it may yet show its static row.
    pub fn close_partition(&mut self) -> Progress {
        let Some(current) = &mut self.current else {
            return Progress::Partition;
        };
        if !std::mem::replace(&mut current.is_done, true) {
            let alone = self.command.distinct || self.command.statics == Statics::StandAlone;
            if alone && !current.has_rows && !current.static_row.is_empty() {
                self.emit_static_only();
            }
        }
        match self.rows_left {
            0 => Progress::Stop,
            _ => Progress::Partition,
        }
    }

    /// The answer.
    #[must_use]
    pub fn finish(mut self) -> ReadResult {
        // Only its length counts for the memory of reads.
        if self.out.capacity() > 2 * self.out.len() + RESULT_BYTES {
            self.out.shrink_to_fit();
        }
        ReadResult {
            items: self.out.into(),
            rows: self.rows,
            more: self.more,
            stats: self.stats,
        }
    }

    fn is_page_full(&self) -> bool {
        let page = &self.command.page;
        page.is_reached(self.rows, self.out.len() as u64, &self.stats)
    }

    /// The place behind the last row that was looked at; `None` if there is nothing to go on for.
    fn position(&self) -> Option<Box<Position>> {
        let current = self.current.as_ref()?;
        let is_done = current.is_done || current.rows_left == 0;
        let limited = |limit: Option<u64>, left: u64| limit.map(|_| left);
        Some(Box::new(Position {
            token: current.token,
            key: PartitionKey::clone(&current.key),
            clustering: (!is_done).then(|| current.last.clone()),
            partition_has_rows: current.has_rows,
            remaining_rows: limited(self.command.row_limit, self.rows_left),
            remaining_in_partition: limited(self.command.per_partition_limit, current.rows_left)
                .filter(|_| !is_done),
        }))
    }

    /// The static row with the columns that are read.
    fn static_row(&mut self, head: &PartitionHead) -> Vec<u8> {
        let large = self.large_static.take();
        let Some(row) = head
            .static_row
            .as_ref()
            .filter(|_| self.command.wants_statics())
        else {
            return Vec::new();
        };
        let (mut out, seen) = large.unwrap_or_else(|| {
            let mut out = Vec::new();
            let seen = write_wanted(row.as_ref(), &self.view(head.deletion), &mut out);
            (out, seen)
        });
        self.stats.tombstones += seen.tombstones;
        self.stats.note_expiry(seen.last_expiry);
        if !seen.live {
            out.clear();
        }
        out
    }

    /// The page ends where a source was cut.
    fn end_at_cut(&mut self, cut: &[u8]) -> Progress {
        if let Some(current) = &mut self.current {
            current.last = ClusteringKey::new(cut);
        }
        self.more = self.position();
        Progress::Stop
    }

    /// Whether this answer has come to a row of the current partition, so that it may end behind it.
    fn has_scanned(&self) -> bool {
        self.current
            .as_ref()
            .is_some_and(|current| current.has_scanned)
    }

    /// Takes the first row out of all sources that have it.
    fn take_row<S: RowSource>(
        &mut self,
        first: NextSource,
        sources: &mut [S],
    ) -> Result<Progress, S::Error> {
        self.find_stored_deletion(first, sources)?;
        if !first.is_shared {
            let Some(source) = sources.get_mut(first.index) else {
                unreachable!("there is no source {}", first.index)
            };
            let Some((key, row)) = source.current() else {
                unreachable!("source {} has no row", first.index)
            };
            if row.is_head() {
                self.large = Some(Box::new(self.open_large(key, row.to_buf())));
                return Ok(Progress::Budget);
            }
            if row.as_bytes().len() <= self.whole_bytes {
                let progress = self.emit_row(key, row);
                source.advance()?;
                return Ok(progress);
            }
        }
        let key = first.key(sources);
        let versions = || {
            let rows = sources.iter().filter_map(RowSource::current);
            rows.filter_map(|(found, row)| (found == key.as_bytes()).then_some(row))
        };
        if versions().any(|row| row.is_head() || row.as_bytes().len() > self.whole_bytes) {
            let head = versions().fold(head_of(NOTHING), |head, row| {
                merge_heads(head.as_ref(), row)
            });
            let mut large = self.open_large(&key, head);
            if self.needs_liveness {
                large.outdated = outdated_sources(sources, &key)?;
            }
            for (at, source) in sources.iter().enumerate() {
                let row = source
                    .current()
                    .filter(|(found, row)| *found == key.as_bytes() && !row.is_head());
                if let Some((_, row)) = row.filter(|_| !large.outdated.contains(&at)) {
                    large.add_whole(row);
                }
            }
            self.large = Some(Box::new(large));
            return Ok(Progress::Budget);
        }
        if versions().any(|row| row.as_bytes().len() > SHORT_ROW_BYTES)
            && let Some(row) =
                self.merge_needed(&key, &Vec::from_iter(versions().map(VersionRef::from)))
        {
            for source in sources.iter_mut() {
                if source
                    .current()
                    .is_some_and(|(found, _)| found == key.as_bytes())
                {
                    source.advance()?;
                }
            }
            return Ok(self.emit_row(&key, row.as_ref()));
        }
        let mut merged = std::mem::take(&mut self.merged);
        merged.clear();
        for source in sources.iter_mut().skip(first.index) {
            let Some((_, row)) = source
                .current()
                .filter(|(found, _)| *found == key.as_bytes())
            else {
                continue;
            };
            if merged.is_empty() {
                merged.extend_from_slice(row.as_bytes());
            } else if !replaces(RowRef::trusted(&merged), row) {
                self.spare.clear();
                merge(RowRef::trusted(&merged), row, &mut self.spare);
                std::mem::swap(&mut merged, &mut self.spare);
            }
            source.advance()?;
        }
        let progress = self.emit_row(&key, RowRef::trusted(&merged));
        self.merged = merged;
        Ok(progress)
    }

    /// Asks sources for the deletion of a range at the first row, if they have ranges of their own.
    fn find_stored_deletion<S: RowSource>(
        &mut self,
        first: NextSource,
        sources: &mut [S],
    ) -> Result<(), S::Error> {
        let current = self.current.as_mut();
        let Some(current) = current.filter(|current| current.stored_ranges == RangeChunks::Present)
        else {
            return Ok(());
        };
        let key = first.key(sources);
        current.stored_deletion = None;
        for source in sources {
            let deletion = source.range_deletion(&key)?;
            current.stored_deletion = current.stored_deletion.max(deletion);
        }
        Ok(())
    }

    fn open_large(&mut self, key: &[u8], head: RowBuf) -> LargeRead {
        let (begun, deletion) = self.begin_row(key);
        self.large_begun = begun;
        let out = std::mem::take(&mut self.out);
        let most_bytes = self.command.page.row_bytes;
        let current = self.current.as_ref();
        let narrowed = current.and_then(|current| self.narrowed_row(&current.key, Some(key)));
        let view = self.view_of_parts(deletion);
        LargeRead::new(key, head, &view, most_bytes, out, narrowed)
    }

    /// Goes on with a large row until so much work is done in all.
    fn read_parts<S: RowSource>(
        &mut self,
        mut large: Box<LargeRead>,
        sources: &mut [S],
        end: u64,
    ) -> Result<Progress, S::Error> {
        while self.work < end {
            let view = self.view_of_parts(None);
            let outdated = large.outdated.clone();
            let step = large.step(&view, |key, place| {
                let on_it = |(at, source): &(usize, &mut S)| {
                    !outdated.contains(at)
                        && matches!(source.current(), Some((found, row)) if found == key && row.is_head())
                };
                let sources = sources.iter_mut().enumerate().filter(on_it);
                sources.filter_map(|(_, source)| source.part(place).transpose()).collect()
            })?;
            match step {
                LargeStep::More(bytes) => self.work += 1 + work_of(bytes),
                LargeStep::OutgrowsPage => return Ok(Progress::RowOutgrowsPage),
                LargeStep::Done => {
                    let narrowed = large.narrowed.take();
                    let (key, out, seen) = large.finish(&view);
                    self.out = out;
                    self.retain_narrowed(Some(&key), narrowed);
                    for source in sources {
                        if source.current().is_some_and(|(found, _)| *found == *key) {
                            source.advance()?;
                        }
                    }
                    self.work += 1;
                    return Ok(self.end_row(&key, self.large_begun, seen));
                }
            }
        }
        self.large = Some(large);
        Ok(Progress::Budget)
    }

    #[inline]
    fn view(&self, deletion: Option<Deletion>) -> RowFilterView<'_> {
        RowFilterView {
            now: self.command.now,
            gc_before: self.gc_before,
            known: &self.known,
            wanted: &self.wanted,
            wants_all: self.wants_all,
            void: self.table.void(),
            needs_liveness: self.needs_liveness,
            bound: deletion.map(|deletion| deletion.timestamp),
        }
    }

    /// How a row is looked at that lies in parts. A reader that keeps it needs all of them, unless it narrows: another
    /// replica may have deleted the columns that are wanted, and then the others say whether the row exists.
    fn view_of_parts(&self, deletion: Option<Deletion>) -> RowFilterView<'_> {
        let view = self.view(deletion);
        if !self.retains_all_columns() {
            return view;
        }
        RowFilterView {
            wanted: &self.known,
            wants_all: true,
            ..view
        }
    }

    /// Shows a merged row, if it exists and passes.
    #[inline]
    fn emit_row(&mut self, key: &[u8], row: RowRef<'_>) -> Progress {
        self.work += work_of(row.as_bytes().len());
        let (begun, deletion) = self.begin_row(key);
        let mut out = std::mem::take(&mut self.out);
        let seen = write_wanted(row, &self.view(deletion), &mut out);
        self.out = out;
        self.end_row(key, begun, seen)
    }

    /// Writes what comes before a row; gives the deletion around the row, too.
    #[inline]
    fn begin_row(&mut self, key: &[u8]) -> (PendingRow, Option<Deletion>) {
        let Some(current) = &mut self.current else {
            unreachable!("a row outside of a partition")
        };
        self.stats.rows_scanned += 1;
        current.has_scanned = true;
        current.last = ClusteringKey::new(key);
        let of_range = current.range_deletion_at(key);
        // A range counts once, however many rows are under it, and not at all if none is.
        if of_range.is_some() && of_range != current.range_deletion {
            self.stats.tombstones += 1;
        }
        current.range_deletion = of_range;
        let start = self.out.len();
        let was_announced = current.announced;
        current.announce(&mut self.out);
        self.out.push(ITEM_ROW);
        put_bytes(&mut self.out, key);
        let len_at = self.out.len();
        self.out.extend_from_slice(&[0; 4]);
        let begun = PendingRow {
            start,
            len_at,
            was_announced,
        };
        (begun, current.deletion.max(of_range))
    }

    /// Keeps the row that was written, if it exists and passes.
    #[inline]
    fn end_row(&mut self, key: &[u8], begun: PendingRow, seen: RowVisibility) -> Progress {
        let PendingRow {
            start,
            len_at,
            was_announced,
        } = begun;
        let RowVisibility {
            live,
            tombstones,
            purgeable,
            last_expiry,
        } = seen;
        let Some(current) = &mut self.current else {
            unreachable!("a row outside of a partition")
        };
        self.stats.tombstones += tombstones;
        self.stats.note_expiry(last_expiry);
        self.garbage += purgeable;
        if seen == RowVisibility::default() {
            let shadowed = u64::from(current.deletion.or(current.range_deletion).is_some());
            self.garbage += shadowed;
            self.shadowed += shadowed;
        }
        self.work += self.filter_work;
        current.has_rows |= live;
        let visible = self.out.get(len_at + 4..).unwrap_or_default();
        let subject = FilterRow {
            key: &current.key,
            clustering: Some(key),
            static_row: current.visible_static_row(),
            row: Some(RowRef::trusted(visible)),
            now: self.command.now,
        };
        let passes = live
            && (self.command.filter.is_empty()
                || self
                    .command
                    .passes(self.table, &subject, &mut self.stats.rejected));
        if !passes || self.command.distinct {
            if live && self.table.is_strongly_consistent {
                self.stats.note_hidden(&subject);
            }
            self.out.truncate(start);
            current.announced = was_announced;
        }
        if !passes {
            return Progress::Budget;
        }
        if self.command.distinct {
            current.announce(&mut self.out);
            self.out.push(ITEM_STATIC_ONLY);
            current.is_done = true;
        } else {
            let len = length_u32(self.out.len() - len_at - 4);
            if let Some(slot) = self.out.get_mut(len_at..len_at + 4) {
                slot.copy_from_slice(&len.to_le_bytes());
            }
        }
        self.count_rows(1)
    }

    /// Shows the current partition as a row without clustering, if it passes.
    fn emit_static_only(&mut self) {
        let Some(current) = &mut self.current else {
            return;
        };
        let subject = FilterRow {
            key: &current.key,
            clustering: None,
            static_row: current.visible_static_row(),
            row: None,
            now: self.command.now,
        };
        if self.command.filter.is_empty() || self.command.filter.matches(self.table, &subject) {
            current.announce(&mut self.out);
            self.out.push(ITEM_STATIC_ONLY);
            self.rows += 1;
            self.rows_left = self.rows_left.saturating_sub(1);
        } else if self.table.is_strongly_consistent {
            self.stats.note_hidden(&subject);
        }
    }

    /// Whether nothing but a row's own content decides what is seen of it.
    fn takes_plain_rows(&self) -> bool {
        self.retained.is_none()
            && self.command.filter.is_empty()
            && !self.command.distinct
            && self.current.as_ref().is_some_and(|current| {
                current.tombstones.is_empty()
                    && current.stored_ranges == RangeChunks::Absent
                    && self.view(current.deletion).hides_nothing()
            })
    }

    /// Takes rows of the only source that has any, which stands within a slice, while they are plain and the page and the
    /// work allow. `None` if the first one is not plain.
    fn take_plain_rows<S: RowSource>(
        &mut self,
        source: &mut S,
        work_end: u64,
    ) -> Result<Option<Progress>, S::Error> {
        let Some(current) = &mut self.current else {
            unreachable!("plain rows outside of a partition")
        };
        let (page, out) = (&self.command.page, &mut self.out);
        let (start, was_announced) = (out.len(), current.announced);
        current.announce(out);
        let Some(slice) = current.slice(self.command.order) else {
            unreachable!("plain rows outside of a slice")
        };
        let plain = PlainSlice {
            slice,
            order: self.command.order,
            wanted: &self.wanted,
            now: self.command.now,
            work_max: (self.rows_left.min(current.rows_left))
                .min(page.rows.saturating_sub(self.rows))
                .min(page.visits.saturating_sub(self.stats.visits()))
                .min(work_end.saturating_sub(self.work) + 1),
            bytes_max: page.bytes,
        };
        let copied = plain.copy(source, out)?;
        if copied.rows == 0 {
            out.truncate(start);
            current.announced = was_announced;
            return Ok(None);
        }
        current.last = ClusteringKey::new(out.get(copied.last_key).unwrap_or_default());
        (current.has_scanned, current.has_rows) = (true, true);
        self.stats.rows_scanned += copied.rows;
        // The caller has counted the first row.
        self.work += copied.work - 1;
        Ok(Some(self.count_rows(copied.rows)))
    }

    fn count_rows(&mut self, rows: u64) -> Progress {
        let Some(current) = &mut self.current else {
            return Progress::Partition;
        };
        self.rows += rows;
        self.rows_left = self.rows_left.saturating_sub(rows);
        current.rows_left = current.rows_left.saturating_sub(rows);
        current.is_done |= current.rows_left == 0;
        match (self.rows_left, current.is_done) {
            (0, _) => Progress::Stop,
            (_, true) => Progress::Partition,
            (_, false) => Progress::Budget,
        }
    }
}
