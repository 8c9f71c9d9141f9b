//! The part of a read that no longer needs the shard: a scan that merges memtable copies with the engine, partition by partition.
//!
//! It owns what it needs and runs a turn at a time; what a turn does is counted, whatever comes of it.

use std::borrow::Cow;
use std::collections::VecDeque;

use backend::Direction;
use bytes::Bytes;
use cql_mutation::{
    Order, PartitionAction, PartitionHead, Position, Progress, RangeChunks, ReadCommand,
    ReadResult, Reconciler, ReplicaRows, RowRef, SortedRows,
};
use cql_types::{PartitionKey, Token};

use super::RowKeys;
use super::copy::{Copied, CopiedPartition, CopiedRows, Extent, hull, is_whole};
use super::cursor::Cursor;
use super::row_lookups::{RowLookups, StoredRow};
use super::shadowed::Skipper;
use super::source::{EngineRows, Source};
use crate::error::StorageError;
use crate::layout::key::{
    PartitionPrefix, STATIC_ROW, SpaceToken, first_key, parse_bare_row, parse_front, prefix_len,
};
use crate::layout::long_keys::Reader;
use crate::layout::parts::StoredParts;
use crate::layout::range_tombstones::{StoredRanges, add_header};
use crate::statistics::shared::Statistics;

/// A read's budget for one turn of its shard: this many rows, or equivalent work.
const WORK_PER_POLL: u64 = 128;
/// Opening a partition is as much work as so many rows.
const WORK_PER_PARTITION: u64 = 4;

/// A read reports its place whenever it has passed so much more garbage.
const GARBAGE_PER_REPORT: u64 = 256;

/// A read in progress.
pub(crate) struct MergeScan<'c> {
    command: &'c ReadCommand,
    reconciler: Reconciler<'c>,
    reader: Reader,
    /// Each partition with a deletion gets a clone.
    skipper: Skipper,
    copied: VecDeque<CopiedPartition>,
    ranges: VecDeque<(Vec<u8>, Vec<u8>)>,
    /// Whether the copies name all partitions that are read.
    is_listed: bool,
    lookups: RowLookups,
    /// Over the range that is being read; only for token ranges.
    cursor: Option<Cursor>,
    /// A partition whose large static row is being read.
    opening: Option<Box<Opening>>,
    open: Option<Open>,
    partitions_opened: u64,
    /// Set when the copies end early: where the read may go on, in another turn.
    horizon: Option<Box<Position>>,
    statistics: &'c Statistics,
    reported_garbage: u64,
}

/// A partition on its way to being read.
struct Opening {
    token: Token,
    key: PartitionKey,
    prefix: PartitionPrefix,
    head: PartitionHead,
    rows: Vec<CopiedRows>,
    candidates: Option<RowKeys>,
    /// What the engine has of the only candidate, if that was looked up ahead.
    stored_row: Option<Option<Bytes>>,
    /// Of the static row, if it is large.
    static_parts: Option<StoredParts>,
}

/// The partition being read.
struct Open {
    sources: Vec<Source>,
    prefix: PartitionPrefix,
}

/// How a turn ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ScanPoll {
    /// Others are to have theirs before the next.
    Pending,
    /// The scan is at its end.
    Done,
}

impl<'c> MergeScan<'c> {
    pub(crate) fn new(
        command: &'c ReadCommand,
        reconciler: Reconciler<'c>,
        copied: Copied,
        reader: Reader,
        skipper: Skipper,
        statistics: &'c Statistics,
    ) -> Self {
        let horizon = match copied.extent {
            Extent::All => None,
            Extent::Cut => copied.partitions.last().map(|last| {
                Box::new(Position {
                    token: last.token,
                    key: last.key.clone(),
                    clustering: None,
                    partition_has_rows: false,
                    remaining_rows: None,
                    remaining_in_partition: None,
                })
            }),
        };
        assert!(
            copied.extent == Extent::All || horizon.is_some(),
            "a truncated copy has no partition"
        );
        let end_at = match copied.extent {
            Extent::All => None,
            Extent::Cut => copied.partitions.last().map(|last| last.prefix.end()),
        };
        let mut ranges = VecDeque::new();
        for range in copied.ranges.iter().flatten() {
            let start = first_key(SpaceToken::new(range.space, range.first));
            let end = match range.last.next() {
                Some(next) => first_key(SpaceToken::new(range.space, next)),
                // A loss of the next space may begin before that space's first token.
                None => range.space.0.saturating_add(1).to_be_bytes().to_vec(),
            };
            match &end_at {
                Some(cut) if start < *cut && *cut <= end => {
                    ranges.push_back((start, cut.clone()));
                    break;
                }
                Some(_) | None => ranges.push_back((start, end)),
            }
        }
        Self {
            command,
            reconciler,
            reader,
            skipper,
            copied: copied.partitions.into(),
            ranges,
            is_listed: copied.ranges.is_none(),
            lookups: RowLookups::new(command),
            cursor: None,
            opening: None,
            open: None,
            partitions_opened: 0,
            horizon,
            statistics,
            reported_garbage: 0,
        }
    }

    /// Reads on until it has done the work of a turn.
    pub(crate) fn poll(&mut self) -> Result<ScanPoll, StorageError> {
        let start = self.work();
        loop {
            let before = self.work();
            let done = before - start;
            if done >= WORK_PER_POLL {
                return Ok(ScanPoll::Pending);
            }
            if self.step(WORK_PER_POLL - done)? == ScanPoll::Done {
                return Ok(ScanPoll::Done);
            }
            debug_assert!(self.work() > before, "a step did no counted work");
        }
    }

    fn work(&self) -> u64 {
        self.reconciler.work() + self.partitions_opened * WORK_PER_PARTITION
    }

    /// Merges rows for so much work, or opens the next partition.
    fn step(&mut self, work: u64) -> Result<ScanPoll, StorageError> {
        if let Some(opening) = self.opening.take() {
            return self.open_partition(*opening, work);
        }
        let Some(open) = &mut self.open else {
            self.take_single_row_partitions(work)?;
            return self.next_partition(work);
        };
        let progress = self.reconciler.run(&mut open.sources, work)?;
        report_garbage(
            &self.reconciler,
            &open.prefix,
            self.statistics,
            &mut self.reported_garbage,
        );
        match progress {
            Progress::Budget => Ok(ScanPoll::Pending),
            Progress::Partition => {
                self.leave_partition()?;
                Ok(ScanPoll::Pending)
            }
            Progress::Stop => Ok(self.stop()),
            Progress::RowOutgrowsPage => Err(StorageError::RowOutgrowsPage),
        }
    }

    /// The number of copied partitions that it has not reached.
    pub(crate) fn copies_left(&self) -> usize {
        self.copied.len()
    }

    /// The number of partitions that it has looked at.
    pub(crate) fn partitions_read(&self) -> u64 {
        self.reconciler.partitions_read()
    }

    /// All that was looked at, dead or alive; for a reconciler that keeps it.
    pub(crate) fn finish_rows(mut self) -> ReplicaRows {
        if let Some(position) = &self.horizon {
            self.reconciler.end_after(position.token, &position.key);
        }
        let (_, rows) = self.reconciler.finish_rows();
        rows
    }

    /// The rows. They also say where to go on if the copies ended before the page was full.
    pub(crate) fn finish(self) -> ReadResult {
        let rows_left = self.command.rows_left();
        let has_rows = self.reconciler.partition_has_rows();
        let mut result = self.reconciler.finish();
        let limit_left = rows_left.saturating_sub(result.row_count());
        if let (None, Some(mut position)) = (&result.more, self.horizon) {
            // A page that is full here must end as on a replica whose copies go further.
            position.partition_has_rows = has_rows;
            position.remaining_rows = self.command.row_limit.map(|_| limit_left);
            result.more = Some(position);
        }
        if limit_left == 0 {
            result.more = None;
        }
        result
    }

    /// Passes partitions that have nothing but a row in the engine, for so much work. A header would lie before the row.
    fn take_single_row_partitions(&mut self, work: u64) -> Result<(), StorageError> {
        let (Some(cursor), Some((start, end))) = (&mut self.cursor, self.ranges.front()) else {
            return Ok(());
        };
        let reconciler = &mut self.reconciler;
        if !reconciler.takes_single_row_partitions() {
            return Ok(());
        }
        let next_copied = self.copied.front().map(|copied| copied.prefix.as_bytes());
        // A later range may be in a space with a lower number.
        let next_copied = next_copied.filter(|next| (&start[..]..&end[..]).contains(next));
        let (work_end, mut partition_key) = (reconciler.work() + work, Vec::new());
        cursor.take_while(|key, value| {
            reconciler.work() < work_end
                && next_copied.is_none_or(|next| key < next)
                && parse_bare_row(key, &mut partition_key).is_some_and(|token| {
                    reconciler.offer_partition(token, &partition_key, RowRef::trusted(value))
                })
        })
    }

    fn next_partition(&mut self, work: u64) -> Result<ScanPoll, StorageError> {
        self.partitions_opened += 1;
        let mut looked_up = None;
        let next = if self.is_listed {
            if !self.reconciler.is_retaining() {
                looked_up = self.lookups.next(&self.copied, &self.reader);
            }
            self.copied.pop_front()
        } else {
            self.next_in_ranges()?
        };
        let Some(next) = next else {
            return Ok(ScanPoll::Done);
        };
        let CopiedPartition {
            token,
            key,
            prefix,
            mut head,
            rows,
            candidates,
        } = next;
        let (header, stored_row) = match looked_up {
            Some(StoredRow { header, row }) => (header, Some(row)),
            None => (self.read_header(&prefix)?, None),
        };
        if let Some(header) = header {
            add_header(&header, &mut head)?;
        }
        let static_parts = head
            .has_large_static_row()
            .then(|| StoredParts::new(&self.reader, &prefix, STATIC_ROW));
        let opening = Opening {
            token,
            key,
            prefix,
            head,
            rows,
            candidates,
            stored_row,
            static_parts,
        };
        self.open_partition(opening, work)
    }

    /// Reads a large static row for so much work, and when it is there, or if there is none, goes on to the rows.
    fn open_partition(
        &mut self,
        mut opening: Opening,
        work: u64,
    ) -> Result<ScanPoll, StorageError> {
        let Opening {
            key,
            head,
            static_parts,
            ..
        } = &mut opening;
        if let Some(parts) = static_parts {
            let stored = |place: &[u8]| parts.part(place);
            match self.reconciler.read_static(key, head, stored, work)? {
                Progress::Budget => {
                    self.opening = Some(Box::new(opening));
                    return Ok(ScanPoll::Pending);
                }
                Progress::RowOutgrowsPage => return Err(StorageError::RowOutgrowsPage),
                Progress::Partition | Progress::Stop => {}
            }
        }
        let Opening {
            token,
            key,
            prefix,
            head,
            rows,
            candidates,
            stored_row,
            ..
        } = opening;
        let stored_ranges = head.stored_ranges;
        let has_deletions = head.deletion.is_some()
            || !head.tombstones.is_empty()
            || stored_ranges == RangeChunks::Present;
        if self
            .reconciler
            .begin_partition(Cow::Owned(key), token, head)
            == PartitionAction::Stop
        {
            return Ok(self.stop());
        }
        if let (Some(stored), Some([clustering])) = (&stored_row, candidates.as_deref())
            && let row = stored.as_deref().map(RowRef::trusted)
            && stored_ranges == RangeChunks::Absent
            && !row.is_some_and(RowRef::is_head)
        {
            let is_full = offer(&mut self.reconciler, clustering, row);
            return Ok(self.stop_if(is_full));
        }
        if rows.is_empty()
            && stored_ranges == RangeChunks::Absent
            && let Some(polled) = self.offer_only_row(&prefix)?
        {
            return Ok(polled);
        }
        let mut sources = Vec::with_capacity(rows.len() + 1);
        sources.extend(rows.into_iter().map(|rows| {
            Source::Memory(match rows.extent {
                Extent::All => SortedRows::complete(rows.rows),
                Extent::Cut => SortedRows::cut(rows.rows),
            })
        }));
        if let Some(rows) = self.engine_rows(&prefix, stored_ranges, has_deletions, candidates)? {
            sources.push(Source::Engine(Box::new(rows)));
        }
        self.open = Some(Open { sources, prefix });
        Ok(ScanPoll::Pending)
    }

    /// Reads the open partition without sources, if a scan of a table without clustering columns stands on its small row.
    fn offer_only_row(
        &mut self,
        prefix: &PartitionPrefix,
    ) -> Result<Option<ScanPoll>, StorageError> {
        let Some(cursor) = &mut self.cursor else {
            return Ok(None);
        };
        let row = cursor.current().and_then(|(key, value)| {
            let has_no_clustering = prefix.clustering_of_row(key)?.is_empty();
            Some(RowRef::trusted(value)).filter(|row| has_no_clustering && !row.is_head())
        });
        let is_wanted = matches!(self.reconciler.slices(), [only] if only.contains(&[]));
        if row.is_none() || !is_wanted || self.reconciler.is_retaining() {
            return Ok(None);
        }
        let is_full = offer(&mut self.reconciler, &[], row);
        report_garbage(
            &self.reconciler,
            prefix,
            self.statistics,
            &mut self.reported_garbage,
        );
        if !is_full {
            cursor.advance()?;
            if cursor
                .current()
                .is_some_and(|(key, _)| key.starts_with(prefix.as_bytes()))
            {
                cursor.seek(&prefix.end())?;
            }
        }
        Ok(Some(self.stop_if(is_full)))
    }

    fn stop_if(&mut self, is_full: bool) -> ScanPoll {
        if is_full {
            self.stop()
        } else {
            ScanPoll::Pending
        }
    }

    /// The page is full, so the end of the copies does not matter.
    fn stop(&mut self) -> ScanPoll {
        self.horizon = None;
        ScanPoll::Done
    }

    /// What the engine has beside rows.
    fn read_header(&self, prefix: &PartitionPrefix) -> Result<Option<Bytes>, StorageError> {
        let header = prefix.header();
        // A scan over the range stands on the header, if there is one.
        let Some(cursor) = &self.cursor else {
            return self.reader.get(&header);
        };
        let stored = cursor.current().filter(|(key, _)| **key == header[..]);
        Ok(stored.map(|(_, value)| Bytes::copy_from_slice(value)))
    }

    /// The rows of the engine in the slices that are left, or `None` if no row is wanted.
    fn engine_rows(
        &mut self,
        prefix: &PartitionPrefix,
        stored_ranges: RangeChunks,
        has_deletions: bool,
        candidates: Option<RowKeys>,
    ) -> Result<Option<EngineRows>, StorageError> {
        let Some((start, end)) = hull(self.reconciler.slices()) else {
            return Ok(None);
        };
        let ranges = match stored_ranges {
            RangeChunks::Absent => None,
            RangeChunks::Present => Some(StoredRanges::new(self.reader.clone(), prefix.clone())),
        };
        let direction = match self.command.order {
            Order::Forward => Direction::Forward,
            Order::Reverse => Direction::Reverse,
        };
        if let Some(rows) = candidates {
            let keys = rows.iter().map(|row| Bytes::from(prefix.row_position(row)));
            let cursor = Cursor::of_keys(&self.reader, keys.collect(), direction)?;
            return Ok(Some(EngineRows::new(cursor, prefix.clone(), ranges, None)));
        }
        let skipper = has_deletions.then(|| self.skipper.clone());
        if let (Some(mut cursor), Order::Forward) = (self.cursor.take(), self.command.order) {
            let from = prefix.row_position(start);
            cursor.seek(&from)?;
            return Ok(Some(EngineRows::new(
                cursor,
                prefix.clone(),
                ranges,
                skipper,
            )));
        }
        let (start, end) = if is_whole(start, end) {
            prefix.rows()
        } else {
            prefix.rows_between(start, Some(end))
        };
        let cursor = Cursor::open(&self.reader, start, end, direction)?;
        Ok(Some(EngineRows::new(
            cursor,
            prefix.clone(),
            ranges,
            skipper,
        )))
    }

    /// Takes the scan over the range back and moves it behind the partition.
    fn leave_partition(&mut self) -> Result<(), StorageError> {
        let Some(Open { sources, prefix }) = self.open.take() else {
            return Ok(());
        };
        if self.is_listed {
            return Ok(());
        }
        if self.command.order == Order::Forward {
            for source in sources {
                if let Source::Engine(rows) = source {
                    self.cursor = Some(rows.cursor);
                }
            }
        }
        match &mut self.cursor {
            Some(cursor) => cursor.seek(&prefix.end()),
            // A reverse read took no scan away; it is opened again behind the partition.
            None => self.reopen(prefix.end()),
        }
    }

    fn reopen(&mut self, from: Vec<u8>) -> Result<(), StorageError> {
        if let Some((start, end)) = self.ranges.front_mut() {
            *start = from;
            let (start, end) = (start.clone(), end.clone());
            self.cursor = Some(Cursor::open(&self.reader, start, end, Direction::Forward)?);
        }
        Ok(())
    }

    /// The next partition in token order that a memtable or the engine has.
    fn next_in_ranges(&mut self) -> Result<Option<CopiedPartition>, StorageError> {
        loop {
            let Some((start, end)) = self.ranges.front() else {
                return Ok(None);
            };
            if self.cursor.is_none() {
                let cursor =
                    Cursor::open(&self.reader, start.clone(), end.clone(), Direction::Forward)?;
                self.cursor = Some(cursor);
            }
            let stored = self
                .cursor
                .as_ref()
                .and_then(Cursor::current)
                .map(|(key, _)| key);
            let stored = match stored {
                None => None,
                Some(key) => {
                    let length = prefix_len(key).ok_or(StorageError::corrupt("a partition key"))?;
                    key.get(..length)
                }
            };
            // A later range may be in a space with a lower number.
            let copied = self
                .copied
                .front()
                .filter(|copied| (&start[..]..&end[..]).contains(&copied.prefix.as_bytes()));
            let take_copied = match (copied, &stored) {
                (None, None) => {
                    self.ranges.pop_front();
                    self.cursor = None;
                    continue;
                }
                (Some(copied), Some(stored)) => copied.prefix.as_bytes() <= *stored,
                (Some(_), None) => true,
                (None, Some(_)) => false,
            };
            if take_copied {
                return Ok(self.copied.pop_front());
            }
            let Some(stored) = stored else { continue };
            let (_, token, key, prefix) =
                parse_front(stored).ok_or(StorageError::corrupt("a partition key"))?;
            let resume = self.command.resume.as_ref();
            let is_done = resume.is_some_and(|position| {
                let done = (position.token, &position.key);
                (token, &key) < done || (token, &key) == done && position.clustering.is_none()
            });
            if !is_done {
                return Ok(Some(CopiedPartition {
                    token,
                    key,
                    prefix,
                    head: PartitionHead::default(),
                    rows: Vec::new(),
                    candidates: None,
                }));
            }
            if let Some(cursor) = &mut self.cursor {
                cursor.seek(&prefix.end())?;
            }
        }
    }
}

/// Says where a read is if it has passed much garbage since it had `reported` so much, so that a merge can remove that.
#[inline]
fn report_garbage(
    reconciler: &Reconciler<'_>,
    prefix: &PartitionPrefix,
    statistics: &Statistics,
    reported: &mut u64,
) {
    let passed = reconciler.garbage() - *reported;
    if passed >= GARBAGE_PER_REPORT {
        *reported += passed;
        statistics.note_garbage_read(&prefix.row(reconciler.last_row()), passed);
    }
}

/// Gives the open partition its only wanted row, and closes it. Returns whether the page is full.
fn offer(reconciler: &mut Reconciler<'_>, clustering: &[u8], row: Option<RowRef<'_>>) -> bool {
    row.is_some_and(|row| reconciler.offer(clustering, row) == Progress::Stop)
        || reconciler.close_partition() == Progress::Stop
}
