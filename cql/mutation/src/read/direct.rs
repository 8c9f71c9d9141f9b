//! A read of one slice of one partition that finishes in one step, from rows that are only lent.
//!
//! Its rows go to a [`LiveRowSink`], such as the response to a client, or else into a [`ReadResult`].
//! Rows, counts and position are those of the [`Reconciler`](super::Reconciler), and `emit` decides
//! for both what a reader sees of a row. A read that meets a large row, or is too long for one step,
//! is declined and left to the reconciler.

use std::ops::ControlFlow;

use cql_schema::Table;
use cql_types::{PartitionKey, Token, length_usize};

use super::emit::{RowFilterView, gc_before};
use super::partition_state::slices_after;
use super::plain_rows::work_of;
use super::result::{partition_item_len, put_partition, put_row, row_item_len};
use super::wanted::{merge_for_reader, write_wanted};
use super::{ColumnSet, Position, ReadCommand, ReadResult, ReadStats};
use crate::clustering::{ClusteringKey, Slice};
use crate::range::{RangeTombstoneRuns, RangeTombstones};
use crate::row::{Deletion, PlainRow, RowBuf, RowRef, VersionRef, WantedCells};

/// The most work of a read. A plain row counts one, any other two, and each 4 KiB of it one more.
const WORK_MAX: u64 = 512;

/// The result of a slice has room for so many rows like its first one, before it has to grow.
const ROWS_EXPECTED: u64 = 128;

/// Takes the live rows of a [`DirectRead`]. Each method returns the bytes of all rows so far.
pub trait LiveRowSink {
    /// Takes a plain row, which may also have columns that are not wanted.
    fn write_plain(&mut self, clustering: &[u8], row: PlainRow<'_>) -> usize;

    /// Takes a row as a [`ReadResult`] would have it.
    fn write(&mut self, clustering: &[u8], row: RowRef<'_>) -> usize;
}

/// The summary of the rows that a sink has taken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WrittenRows {
    /// The number of rows, as [`ReadResult::row_count`] gives it.
    pub rows: u64,
    /// The bytes of the rows, as [`ReadResult::byte_count`] gives them.
    pub bytes: u64,
    /// The counts for warnings and metrics.
    pub stats: ReadStats,
    /// The client's paging state. As in Cassandra, a full page has one although no row follows it.
    pub more: Option<Box<Position>>,
}

/// The outcome for the row behind a limit.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rest {
    /// No such row was offered.
    Nothing,
    NextPage,
    Declined,
}

/// Makes the result of a command with [one slice](ReadCommand::only_slice).
///
/// Add the deletions of the partition, and then offer its merged rows in reading order.
pub struct DirectRead<'c> {
    command: &'c ReadCommand,
    table: &'c Table,
    key: &'c PartitionKey,
    token: Token,
    /// The clustering key, if the command asks for one row.
    single_row: Option<&'c [u8]>,
    known: ColumnSet,
    /// The columns of the command that exist.
    wanted: ColumnSet,
    deletion: Option<Deletion>,
    tombstones: RangeTombstoneRuns,
    /// The deletion of a range at the last row.
    range_deletion: Option<Deletion>,
    /// Plain rows are taken as they are if only their own content decides what is seen of them.
    takes_plain_rows: bool,
    sink: Option<&'c mut dyn LiveRowSink>,
    /// The result, unless there is a sink.
    items: Vec<u8>,
    /// The visible part of the current row, if that row is not plain.
    visible: Vec<u8>,
    rows: u64,
    /// The length of the result, with the item of its partition from the start.
    bytes: usize,
    stats: ReadStats,
    work: u64,
    rows_max: u64,
    bytes_max: usize,
    work_max: u64,
    /// The row that has reached one of these three limits.
    last: Option<ClusteringKey>,
    rest: Rest,
}

impl<'c> DirectRead<'c> {
    /// No row follows once the result or the sink has so many bytes.
    pub const BYTES_MAX: u64 = 64 << 10;

    /// Begins a read, or returns `None` if the command needs the reconciler. `token` is that of the
    /// partition, if the caller has it.
    #[must_use]
    #[inline]
    pub fn new(command: &'c ReadCommand, table: &'c Table, token: Option<Token>) -> Option<Self> {
        let (key, slice) = command.only_slice()?;
        let token = token.unwrap_or_else(|| table.token(key));
        debug_assert_eq!(token, table.token(key), "a read was routed by another key");
        let (known, page) = (ColumnSet::stored_in(table), &command.page);
        let rows_max = command.rows_left().min(page.rows);
        Some(Self {
            command,
            table,
            key,
            token,
            single_row: slice.single_row().filter(|_| command.resume.is_none()),
            wanted: known.intersection(&command.columns),
            known,
            deletion: None,
            tombstones: RangeTombstoneRuns::default(),
            range_deletion: None,
            takes_plain_rows: table.void().is_empty() && !needs_liveness(table),
            sink: None,
            items: Vec::new(),
            visible: Vec::new(),
            rows: 0,
            bytes: partition_item_len(key.as_bytes()),
            stats: ReadStats {
                partitions: 1,
                ..ReadStats::default()
            },
            work: 0,
            rows_max: rows_max.min(rows_left_in_partition(command)),
            // Where these limits end a page depends on the rounds of the general read, so stay far
            // below them.
            bytes_max: length_usize(Self::BYTES_MAX.min(page.bytes / 2)),
            work_max: WORK_MAX.min(page.visits / 2),
            last: None,
            rest: Rest::Nothing,
        })
    }

    /// Gives the rows to `sink`. Such a read ends with [`DirectRead::finish_written`].
    #[inline]
    pub fn write_to(&mut self, sink: &'c mut dyn LiveRowSink) {
        self.sink = Some(sink);
    }

    /// The command that is read.
    #[must_use]
    #[inline]
    pub const fn command(&self) -> &'c ReadCommand {
        self.command
    }

    /// The schema with which rows are read.
    #[must_use]
    #[inline]
    pub const fn table(&self) -> &'c Table {
        self.table
    }

    /// The token and the key of the partition.
    #[must_use]
    #[inline]
    pub const fn partition(&self) -> (Token, &'c PartitionKey) {
        (self.token, self.key)
    }

    /// The clustering key of the only row that is wanted, if this is a point read.
    #[must_use]
    #[inline]
    pub const fn single_row(&self) -> Option<&'c [u8]> {
        self.single_row
    }

    /// The part of the slice that earlier pages have left, if any.
    #[must_use]
    pub fn slice(&self) -> Option<Slice> {
        let resume = self.command.resume.as_deref();
        let left = slices_after(self.command, self.key, resume);
        left.first().cloned()
    }

    /// The number of further live rows that the limits of the command allow in this page.
    #[must_use]
    #[inline]
    pub const fn rows_wanted(&self) -> u64 {
        self.rows_max.saturating_sub(self.rows)
    }

    /// The counts so far.
    #[must_use]
    #[inline]
    pub const fn stats(&self) -> &ReadStats {
        &self.stats
    }

    /// The deletion of the partition, as far as it was added.
    #[must_use]
    #[inline]
    pub const fn deletion(&self) -> Option<Deletion> {
        self.deletion
    }

    /// Adds the deletion of the partition that one source has.
    #[inline]
    pub fn add_deletion(&mut self, deletion: Option<Deletion>) {
        self.deletion = self.deletion.max(deletion);
        self.takes_plain_rows &= deletion.is_none();
    }

    /// Adds the range tombstones of a memtable.
    pub fn share_ranges(&mut self, ranges: &RangeTombstoneRuns) {
        self.tombstones.share(ranges);
        self.takes_plain_rows &= ranges.is_empty();
    }

    /// Adds range tombstones that were read from the engine.
    pub fn add_ranges(&mut self, ranges: RangeTombstones) {
        self.takes_plain_rows &= ranges.is_empty();
        self.tombstones.add(ranges);
    }

    /// Takes the next row of the slice, merged over all sources. After a break it takes no more.
    #[inline(always)]
    pub fn offer(&mut self, key: &[u8], row: RowRef<'_>) -> ControlFlow<()> {
        if self.last.is_some() {
            return self.leave_row();
        }
        self.stats.rows_scanned += 1;
        self.work += 1 + work_of(row.as_bytes().len());
        if self.takes_plain_rows
            && let Some(cells) =
                WantedCells::of(row, self.command.now, |number| self.wanted.contains(number))
        {
            if let Some(sink) = &mut self.sink {
                let written = sink.write_plain(key, cells.row);
                self.count_row(key, cells.bytes);
                return self.check_limits(key, written);
            }
            if let Some(prefix) = cells.prefix(row) {
                self.push_row(key, prefix);
                return self.check_limits(key, 0);
            }
        }
        self.offer_any(key, row)
    }

    /// Merges as much of the next row as the read needs, to be offered. Returns `None` if the caller is to merge it whole.
    pub fn merge_needed(&mut self, key: &[u8], versions: &[VersionRef<'_>]) -> Option<RowBuf> {
        let row = merge_for_reader(versions, &self.view(self.tombstones.covering(key)))?;
        self.work += work_of(versions.iter().map(|one| one.row().as_bytes().len()).sum());
        Some(row)
    }

    /// Declines the read for a reason of the caller.
    pub const fn decline(&mut self) {
        self.rest = Rest::Declined;
    }

    /// Returns whether the read is left to the reconciler. The rows in its sink must then be dropped.
    #[must_use]
    #[inline]
    pub fn is_declined(&self) -> bool {
        self.rest == Rest::Declined
    }

    /// The result of a read without a sink.
    #[must_use]
    #[inline]
    pub fn finish(self) -> ReadResult {
        debug_assert!(self.sink.is_none() && !self.is_declined());
        debug_assert!(self.rows == 0 || self.items.len() == self.bytes);
        let more = match (self.rest, &self.last) {
            (Rest::NextPage, Some(last)) => Some(self.position(last)),
            (Rest::NextPage | Rest::Nothing | Rest::Declined, _) => None,
        };
        ReadResult {
            items: self.items.into(),
            rows: self.rows,
            more,
            stats: self.stats,
        }
    }

    /// The summary of a read with a sink.
    #[must_use]
    #[inline]
    pub fn finish_written(&self) -> WrittenRows {
        debug_assert!(self.sink.is_some() && !self.is_declined());
        // No row can follow the one of a table without clustering columns.
        let is_full = |last: &&ClusteringKey| self.rows == self.rows_max && !last.is_empty();
        let last = self.last.as_ref().filter(is_full);
        WrittenRows {
            rows: self.rows,
            bytes: if self.rows == 0 { 0 } else { self.bytes as u64 },
            stats: self.stats,
            more: last.map(|last| self.position(last)),
        }
    }

    #[inline]
    fn view(&self, of_range: Option<Deletion>) -> RowFilterView<'_> {
        RowFilterView {
            now: self.command.now,
            gc_before: gc_before(self.table, self.command.now),
            known: &self.known,
            wanted: &self.wanted,
            wants_all: self.wanted.has_columns_of(&self.known),
            void: self.table.void(),
            needs_liveness: needs_liveness(self.table),
            bound: self.deletion.max(of_range).map(|found| found.timestamp),
        }
    }

    #[inline(never)]
    fn offer_any(&mut self, key: &[u8], row: RowRef<'_>) -> ControlFlow<()> {
        if row.is_head() {
            self.decline();
            return ControlFlow::Break(());
        }
        self.work += 1;
        let of_range = self.tombstones.covering(key);
        // A range counts once, however many rows are under it, and not at all if none is.
        if of_range.is_some() && of_range != self.range_deletion {
            self.stats.tombstones += 1;
        }
        self.range_deletion = of_range;
        let mut visible = std::mem::take(&mut self.visible);
        visible.clear();
        visible.reserve(row.as_bytes().len());
        let seen = write_wanted(row, &self.view(of_range), &mut visible);
        self.stats.tombstones += seen.tombstones;
        self.stats.note_expiry(seen.last_expiry);
        if self.stats.tombstones >= self.command.page.tombstones {
            self.work_max = 0;
        }
        let mut written = 0;
        if seen.live {
            if let Some(sink) = &mut self.sink {
                written = sink.write(key, RowRef::trusted(&visible));
                self.count_row(key, visible.len());
            } else {
                self.push_row(key, &visible);
            }
        }
        self.visible = visible;
        self.check_limits(key, written)
    }

    #[inline(always)]
    fn count_row(&mut self, key: &[u8], row_bytes: usize) {
        self.rows += 1;
        self.bytes += row_item_len(key, row_bytes);
    }

    #[inline(never)]
    fn push_row(&mut self, key: &[u8], row: &[u8]) {
        self.count_row(key, row.len());
        if self.items.is_empty() {
            // The result of a point read fills its buffer, which `Bytes` then takes as it is.
            let further = match self.single_row {
                Some(_) => 0,
                None => length_usize(self.rows_wanted().min(ROWS_EXPECTED)),
            };
            let expected = further * row_item_len(key, row.len());
            self.items = Vec::with_capacity(self.bytes + expected.min(self.bytes_max));
            put_partition(&mut self.items, self.token, self.key.as_bytes(), &[]);
        }
        put_row(&mut self.items, key, row);
    }

    /// `written` are the bytes that the sink has.
    #[inline(always)]
    fn check_limits(&mut self, key: &[u8], written: usize) -> ControlFlow<()> {
        if self.rows < self.rows_max
            && self.work < self.work_max
            && self.bytes.max(written) < self.bytes_max
        {
            return ControlFlow::Continue(());
        }
        self.reach_limit(key)
    }

    /// Unless LIMIT or PER PARTITION LIMIT is reached, the end depends on whether a row follows.
    #[inline(never)]
    fn reach_limit(&mut self, key: &[u8]) -> ControlFlow<()> {
        let command = self.command;
        if self.rows == command.rows_left().min(rows_left_in_partition(command)) {
            return ControlFlow::Break(());
        }
        self.last = Some(ClusteringKey::new(key));
        ControlFlow::Continue(())
    }

    #[cold]
    fn leave_row(&mut self) -> ControlFlow<()> {
        self.rest = if self.rows == self.rows_max {
            Rest::NextPage
        } else {
            Rest::Declined
        };
        ControlFlow::Break(())
    }

    /// The place behind the last row of a full page.
    fn position(&self, last: &ClusteringKey) -> Box<Position> {
        let command = self.command;
        let left = |limit: Option<u64>, allowed: u64| limit.map(|_| allowed - self.rows);
        let in_partition = rows_left_in_partition(command);
        Box::new(Position {
            token: self.token,
            key: self.key.clone(),
            clustering: Some(last.clone()),
            partition_has_rows: true,
            remaining_rows: left(command.row_limit, command.rows_left()),
            remaining_in_partition: left(command.per_partition_limit, in_partition),
        })
    }
}

#[inline]
fn needs_liveness(table: &Table) -> bool {
    table.view.as_ref().is_some_and(|view| view.has_liveness())
}

/// The number of rows that PER PARTITION LIMIT still allows in the only partition.
#[inline]
fn rows_left_in_partition(command: &ReadCommand) -> u64 {
    let resume = command.resume.as_ref();
    let resumed = resume.and_then(|position| position.remaining_in_partition);
    resumed.or(command.per_partition_limit).unwrap_or(u64::MAX)
}
