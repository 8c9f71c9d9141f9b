//! Retains all that a reconciler reads, tombstones included, for comparison with other replicas.
//!
//! The sources are watched while the reconciler reads as it always does: what it takes out of them is kept.
//! So these are exactly the rows that its answer was decided by, up to where it stopped to look.
//!
//! Range tombstones are no rows. They are looked up before the rows of their partition, and if there are too many for one
//! answer, it ends where they do.

use std::collections::BTreeMap;

use cql_schema::Table;
use cql_types::{PartitionKey, Token, WriteTime, length_usize};

use super::{Progress, Reconciler};
use crate::clustering::{ClusteringKey, Slice};
use crate::header::RangeChunks;
use crate::large::{CellPosition, RowPart, row_of_head};
use crate::range::{RangeTombstoneRef, RangeTombstoneRuns, RangeTombstones};
use crate::read::narrow::NarrowedRow;
use crate::read::next_source::{Head, first_source};
use crate::read::partition_state::slices_up_to;
use crate::read::{
    FirstRanges, Narrowing, Order, PageLimit, PartitionHead, PartitionRows, Position, ReadCommand,
    ReadResult, ReplicaRows, RowName, RowSource, SourceEnd,
};
use crate::row::{Deletion, RowBuf, RowRef};
use crate::update::{PartitionUpdate, PartitionUpdateBuilder};
use crate::view::liveness::generation;

/// About what a partition takes beside its rows.
const PARTITION_BYTES: usize = size_of::<PartitionRows>() + 32;

/// The rows retained from the partitions that were read.
#[derive(Debug, Default)]
pub(super) struct RetainedRows {
    partitions: Vec<PartitionRows>,
    /// Of everything that is kept.
    bytes: usize,
    current: RetainedPartition,
}

/// The partition that is being read.
#[derive(Debug, Default)]
struct RetainedPartition {
    deletion: Option<Deletion>,
    /// Versions of the static row, or parts of them.
    static_rows: Vec<RowBuf>,
    /// Versions of rows, or parts of them, in any order.
    rows: Vec<(ClusteringKey, RowBuf)>,
    narrowed: BTreeMap<RowName, Option<CellPosition>>,
    /// The range tombstones in the slices that are read; `None` before they were looked up.
    ranges: Option<RangeTombstones>,
    /// The position up to and including which `ranges` are complete; `None` if they are all there are.
    ranges_end: Option<ClusteringKey>,
}

impl RetainedRows {
    /// Whether a page has no room for another partition.
    pub(super) fn is_full(&self, page: &PageLimit) -> bool {
        self.bytes >= length_usize(page.bytes)
    }

    /// Begins a partition. Parts of its static row are there already.
    pub(super) fn begin(&mut self, head: &PartitionHead, wants_statics: bool) {
        let static_row = head.static_row.as_ref().filter(|_| wants_statics);
        let static_row = static_row.map(|row| whole_or_front(row.as_ref()));
        let current = &mut self.current;
        current.deletion = head.deletion;
        current.static_rows.extend(static_row);
        self.bytes += PARTITION_BYTES;
    }

    /// Adds parts of the static row of the partition that begins next.
    pub(super) fn add_static_parts(&mut self, parts: &[RowPart]) {
        let parts = parts.iter().map(|part| RowBuf::copy_of(&part.cells));
        self.current.static_rows.extend(parts);
    }
}

/// A row as it is; of a large one, what is not in its parts.
fn whole_or_front(row: RowRef<'_>) -> RowBuf {
    if row.is_head() {
        row_of_head(row)
    } else {
        row.to_buf()
    }
}

impl<'c> Reconciler<'c> {
    /// As [`Reconciler::new`], for an answer that is compared with those of other replicas: it keeps all that it looks at,
    /// for [`Reconciler::finish_rows`]. What it keeps counts for the bytes of the page, too.
    #[must_use]
    pub fn retaining(command: &'c ReadCommand, table: &'c Table) -> Self {
        let mut reconciler = Self::merging(command, table);
        reconciler.whole_bytes = reconciler
            .narrowing()
            .map_or(usize::MAX, Narrowing::whole_bytes);
        reconciler
    }

    /// As [`Reconciler::retaining`], over answers of replicas, which have narrowed their rows already.
    pub(crate) fn merging(command: &'c ReadCommand, table: &'c Table) -> Self {
        Self {
            retained: Some(Box::default()),
            ..Self::new(command, table)
        }
    }

    /// A view row whose generation differs between replicas is repaired whole, so it is never narrowed.
    fn narrowing(&self) -> Option<&'c Narrowing> {
        self.command
            .narrowing
            .as_deref()
            .filter(|_| !self.needs_liveness)
    }

    /// Whether it keeps all parts of large rows.
    pub(super) fn retains_all_columns(&self) -> bool {
        self.retained.is_some() && self.narrowing().is_none()
    }

    /// What collects the cells of a large row, if that is narrowed.
    pub(super) fn narrowed_row(
        &self,
        key: &PartitionKey,
        row: Option<&[u8]>,
    ) -> Option<NarrowedRow> {
        let narrowing = self.retained.as_ref().and(self.narrowing())?;
        Some(NarrowedRow::new(
            narrowing,
            key,
            &row.map(ClusteringKey::new),
        ))
    }

    /// Keeps the cells of a narrowed row. The rest of it comes from its sources, or from the head of its partition.
    pub(super) fn retain_narrowed(
        &mut self,
        key: Option<&ClusteringKey>,
        row: Option<NarrowedRow>,
    ) {
        let (Some(retained), Some(row)) = (&mut self.retained, row) else {
            return;
        };
        let bytes = row.len();
        let (pieces, cut) = row.finish();
        match key {
            None => retained.current.static_rows.extend(pieces),
            Some(key) => {
                retained.bytes += key.len() + bytes + cut.as_ref().map_or(0, |cut| cut.len());
                retained
                    .current
                    .rows
                    .extend(pieces.map(|piece| (key.clone(), piece)));
            }
        }
        retained.current.narrowed.insert(key.cloned(), cut);
    }

    /// The answer, and all that decided it.
    ///
    /// # Panics
    /// If the reconciler was not made by [`Reconciler::retaining`].
    #[must_use]
    pub fn finish_rows(mut self) -> (ReadResult, ReplicaRows) {
        let Some(retained) = self.retained.take() else {
            unreachable!("rows requested from a reconciler that does not retain them")
        };
        // An answer that has reached LIMIT goes on nowhere, but there may be more rows for all that it knows.
        let end = match &self.more {
            None if self.rows_left == 0 => self.position(),
            more => more.clone(),
        };
        let rows = ReplicaRows {
            partitions: retained.partitions,
            complete_to: end.map(|end| (end.token, end.key)),
        };
        (self.finish(), rows)
    }

    /// Ends the answer behind a partition if it did not end before: there are others of which nothing is known here.
    pub fn end_after(&mut self, token: Token, key: &PartitionKey) {
        if self.more.is_none() && self.rows_left > 0 {
            self.more = Some(Box::new(Position {
                token,
                key: key.clone(),
                clustering: None,
                partition_has_rows: false,
                remaining_rows: self.command.row_limit.map(|_| self.rows_left),
                remaining_in_partition: None,
            }));
        }
    }

    /// As [`Reconciler::run`], and keeps what is read.
    pub(super) fn run_retaining<S: RowSource>(
        &mut self,
        sources: &mut [S],
        budget: u64,
    ) -> Result<Progress, S::Error> {
        self.find_ranges(sources)?;
        let end = self.work.saturating_add(budget.max(1));
        let watch =
            |source| RecordingSource::new(source, self.whole_bytes, self.retains_all_columns());
        let mut sources: Vec<RecordingSource<'_, S>> = sources.iter_mut().map(watch).collect();
        let retained = self.retained.as_deref();
        let ranges_end = retained.and_then(|retained| retained.current.ranges_end.clone());
        let bytes_left = length_usize(self.command.page.bytes);
        let progress = loop {
            if let Some(end) = &ranges_end
                && self.has_passed(&sources, Some(end))
            {
                break self.end_at_cut(end);
            }
            let progress = self.merge_rows(&mut sources, 1)?;
            if progress != Progress::Budget {
                break progress;
            }
            let taken: usize = sources.iter().map(|source| source.bytes).sum();
            let retained = self.retained.as_ref().map_or(0, |retained| retained.bytes);
            if retained + taken >= bytes_left && self.large.is_none() && self.has_scanned() {
                self.more = self.position();
                break Progress::Stop;
            }
            if self.work >= end {
                break Progress::Budget;
            }
        };
        let is_whole = ranges_end.is_none() && self.has_passed(&sources, None);
        let Some(retained) = &mut self.retained else {
            unreachable!("only a retaining reconciler records its sources")
        };
        for source in sources {
            retained.bytes += source.bytes;
            retained.current.rows.extend(source.taken);
        }
        match progress {
            Progress::Partition | Progress::Stop => self.retain_partition(is_whole),
            Progress::Budget | Progress::RowOutgrowsPage => {}
        }
        Ok(progress)
    }

    /// Looks up the range tombstones in the slices of the partition, once.
    fn find_ranges<S: RowSource>(&mut self, sources: &mut [S]) -> Result<(), S::Error> {
        let (Some(retained), Some(current)) = (&mut self.retained, &self.current) else {
            return Ok(());
        };
        if retained.current.ranges.is_some() {
            return Ok(());
        }
        let order = self.command.order;
        let lists = (current.tombstones.iter().len() + sources.len()).max(1);
        let mut found = RangeTombstoneRuns::default();
        let mut slices = current.slices.iter();
        let mut next = || match order {
            Order::Forward => slices.next(),
            Order::Reverse => slices.next_back(),
        };
        let mut end: Option<ClusteringKey> = None;
        while let Some(slice) = next().filter(|_| end.is_none()) {
            let bytes_left =
                length_usize(self.command.page.bytes).saturating_sub(retained.bytes) / lists;
            let in_memory = current.tombstones.iter();
            let mut firsts: Vec<FirstRanges> = in_memory
                .map(|ranges| FirstRanges::of(ranges, slice, order, bytes_left))
                .collect();
            if current.stored_ranges == RangeChunks::Present {
                let before = firsts.len();
                for source in &mut *sources {
                    firsts.extend(source.ranges(slice, order, bytes_left)?);
                }
                assert!(
                    firsts.len() > before,
                    "the partition header has range tombstones, but no source provides them"
                );
            }
            for first in firsts {
                end = match (end, first.end, order) {
                    (Some(a), Some(b), Order::Forward) => Some(a.min(b)),
                    (Some(a), Some(b), Order::Reverse) => Some(a.max(b)),
                    (a, b, _) => a.or(b),
                };
                retained.bytes += first.ranges.heap_bytes();
                found.add(first.ranges);
            }
        }
        retained.current.ranges = Some(found.merged());
        retained.current.ranges_end = end;
        Ok(())
    }

    /// Whether the sources have no row left up to `end`, or without an end no wanted one at all.
    fn has_passed<S: RowSource>(&self, sources: &[S], end: Option<&ClusteringKey>) -> bool {
        let order = self.command.order;
        let first = match first_source(sources, order) {
            Head::Nothing => return true,
            Head::Cut(_) => return false,
            Head::Row(first) => first.key(sources),
        };
        match (end, order) {
            (Some(end), Order::Forward) => first > *end,
            (Some(end), Order::Reverse) => first < *end,
            (None, _) => self
                .current
                .as_ref()
                .is_none_or(|current| current.is_behind_slices(&first, order)),
        }
    }

    /// Puts what was read of the current partition together.
    fn retain_partition(&mut self, is_whole: bool) {
        let (Some(retained), Some(current)) = (&mut self.retained, &self.current) else {
            return;
        };
        let RetainedPartition {
            deletion,
            static_rows,
            rows,
            narrowed,
            ranges,
            ranges_end: _,
        } = std::mem::take(&mut retained.current);
        // Counted last: it comes with every answer, and a long one would leave room for one row each time.
        let static_bytes = static_rows.iter().map(|row| row.as_bytes().len());
        retained.bytes += static_bytes.sum::<usize>();
        let complete_to = (!is_whole).then(|| current.last.clone());
        let read = slices_up_to(&current.slices, self.command.order, complete_to.as_ref());
        let mut update = PartitionUpdateBuilder::from(PartitionUpdate {
            deletion,
            static_row: None,
            tombstones: ranges.unwrap_or_default().in_slices(&read),
            rows: merged(rows),
            capture: None,
        });
        update.static_row(RowBuf::merged_all(static_rows));
        let update = update.finish();
        if complete_to.is_some() || !update.is_empty() || !narrowed.is_empty() {
            retained.partitions.push(PartitionRows {
                token: current.token,
                key: current.key.clone().into_owned(),
                update,
                narrowed,
                complete_to,
            });
        }
    }
}

/// One row for each key, of all its versions and parts.
fn merged(mut rows: Vec<(ClusteringKey, RowBuf)>) -> Vec<(ClusteringKey, RowBuf)> {
    rows.sort_by(|(a, _), (b, _)| a.cmp(b));
    let mut rows = rows.into_iter().peekable();
    let mut merged = Vec::new();
    while let Some((key, row)) = rows.next() {
        let mut versions = vec![row];
        while let Some((_, row)) = rows.next_if(|(next, _)| *next == key) {
            versions.push(row);
        }
        // A part of a large view row must not join an old generation, and be dropped with it.
        if versions.len() > 2 {
            let has_generation = |row: &mut RowBuf| generation(RowBuf::as_ref(row)).is_some();
            let generations = Vec::from_iter(versions.extract_if(.., has_generation));
            if !generations.is_empty() {
                versions.push(RowBuf::merged_all(generations));
            }
        }
        let row = RowBuf::merged_all(versions);
        if !row.as_ref().is_empty() {
            merged.push((key, row));
        }
    }
    merged
}

/// A source, and copies of what was taken out of it.
struct RecordingSource<'s, S> {
    source: &'s mut S,
    taken: Vec<(ClusteringKey, RowBuf)>,
    bytes: usize,
    /// Where the last part begins that was asked for in the current row: parts are asked for more than once.
    last_part: Option<CellPosition>,
    /// Of a longer row it takes no cells: that is narrowed.
    whole_bytes: usize,
    takes_parts: bool,
}

impl<'s, S> RecordingSource<'s, S> {
    fn new(source: &'s mut S, whole_bytes: usize, takes_parts: bool) -> Self {
        Self {
            source,
            taken: Vec::new(),
            bytes: 0,
            last_part: None,
            whole_bytes,
            takes_parts,
        }
    }

    fn take(&mut self, key: ClusteringKey, row: RowBuf) {
        self.bytes += key.len() + row.as_bytes().len();
        self.taken.push((key, row));
    }
}

impl<S: RowSource> RowSource for RecordingSource<'_, S> {
    type Error = S::Error;

    fn current(&self) -> Option<(&[u8], RowRef<'_>)> {
        self.source.current()
    }

    fn advance(&mut self) -> Result<(), Self::Error> {
        let row = self.source.current();
        let copy = |row: RowRef<'_>| {
            if row.as_bytes().len() > self.whole_bytes {
                row_of_head(row)
            } else {
                whole_or_front(row)
            }
        };
        if let Some((key, row)) = row.map(|(key, row)| (key.into(), copy(row))) {
            self.take(key, row);
        }
        self.last_part = None;
        self.source.advance()
    }

    fn part(&mut self, place: &[u8]) -> Result<Option<RowPart>, Self::Error> {
        let part = self.source.part(place)?;
        let key = self.source.current().map(|(key, _)| key.into());
        if let (Some(part), Some(key)) = (&part, key)
            && self.takes_parts
            && self.last_part.as_ref() != Some(&part.start)
        {
            self.last_part = Some(part.start.clone());
            self.take(key, RowBuf::copy_of(&part.cells));
        }
        Ok(part)
    }

    /// Takes no part: those of an earlier generation must not join the later one.
    fn generation(&mut self) -> Result<Option<WriteTime>, Self::Error> {
        self.source.generation()
    }

    fn end(&self) -> SourceEnd<'_> {
        self.source.end()
    }

    fn range_deletion(&mut self, key: &[u8]) -> Result<Option<Deletion>, Self::Error> {
        self.source.range_deletion(key)
    }

    fn ranges(
        &mut self,
        slice: &Slice,
        order: Order,
        bytes: usize,
    ) -> Result<Option<FirstRanges>, Self::Error> {
        self.source.ranges(slice, order, bytes)
    }

    /// Takes no row: the answer has the deletion, which leaves nothing of them.
    fn skip_shadowed(
        &mut self,
        deleted: Option<RangeTombstoneRef<'_>>,
        order: Order,
    ) -> Result<(), Self::Error> {
        self.source.skip_shadowed(deleted, order)
    }

    fn seek(&mut self, position: &[u8], order: Order) -> Result<(), Self::Error> {
        self.source.seek(position, order)
    }
}
