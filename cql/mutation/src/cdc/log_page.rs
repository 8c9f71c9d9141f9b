//! A page of a log table, made of the merged records of one stream after the other.

use std::collections::VecDeque;
use std::ops::RangeBounds as _;

use cql_schema::Table;
use cql_types::{BoundKind, CdcStream, PartitionKey};

use super::expand::{ExpandError, Expander};
use super::key::{bound, clustering, split_clustering};
use super::log_row::LogRows;
use super::merge::{MergedRecords, RecordMerge, StoredRecord, behind, intersect};
use super::record::Record;
use crate::clustering::{ClusteringKey, Slice, Slices};
use crate::read::{
    FilterRow, Order, OwnedItems, Partitions, Position, ReadCommand, ReadResult, ReadStats,
};
use crate::row::Liveness;

/// With a filter, a merge takes at least so many records, however few rows are wanted.
const FILTERED_RECORDS_MIN: u64 = 256;

/// The page of a read of a log table.
pub struct LogPage<'r> {
    command: &'r ReadCommand,
    log: &'r Table,
    expander: Expander<'r>,
    /// The streams that are left.
    streams: VecDeque<CdcStream>,
    /// The last row that was looked at in the first of them.
    last_row: Option<ClusteringKey>,
    last_stream: Option<CdcStream>,
    rows_left: u64,
    left_in_stream: u64,
    items: OwnedItems,
    stats: ReadStats,
}

fn key_of(stream: CdcStream) -> PartitionKey {
    match PartitionKey::from_slice(&stream.id()) {
        Ok(key) => key,
        Err(error) => unreachable!("a stream ID is no partition key: {error}"),
    }
}

impl<'r> LogPage<'r> {
    /// An empty page.
    ///
    /// # Errors
    /// `log` is not that of this version of `base`.
    pub fn new(
        base: &'r Table,
        log: &'r Table,
        command: &'r ReadCommand,
    ) -> Result<Self, ExpandError> {
        let streams = match &command.partitions {
            Partitions::Keys(keys) => VecDeque::from_iter(
                keys.iter()
                    .filter_map(|key| CdcStream::from_id(key.as_bytes())),
            ),
            Partitions::Range { start, end } => CdcStream::all()
                .filter(|stream| (*start, *end).contains(&stream.last_token()))
                .collect(),
        };
        let mut page = Self {
            command,
            log,
            expander: Expander::new(base, log)?,
            streams,
            last_row: None,
            last_stream: None,
            rows_left: command.rows_left(),
            left_in_stream: Self::stream_limit(command),
            items: OwnedItems::default(),
            stats: ReadStats::default(),
        };
        if let Some(position) = &command.resume {
            let is_earlier = |stream: &mut CdcStream| stream.id() != position.key.as_bytes();
            while page.streams.pop_front_if(is_earlier).is_some() {}
            page.last_row.clone_from(&position.clustering);
            page.left_in_stream = position
                .remaining_in_partition
                .unwrap_or(page.left_in_stream);
            if page.last_row.is_none() || page.left_in_stream == 0 {
                page.end_stream();
            }
        }
        Ok(page)
    }

    fn stream_limit(command: &ReadCommand) -> u64 {
        if command.distinct {
            return 1;
        }
        command.per_partition_limit.unwrap_or(u64::MAX)
    }

    fn end_stream(&mut self) {
        self.last_stream = self.streams.pop_front();
        (self.last_row, self.left_in_stream) = (None, Self::stream_limit(self.command));
    }

    fn is_full(&self) -> bool {
        let (page, items) = (&self.command.page, &self.items);
        self.rows_left == 0 || items.rows() >= page.rows || items.bytes() >= page.bytes
    }

    /// The stream to read next; `None` if the page is complete.
    #[must_use]
    pub fn next_stream(&self) -> Option<CdcStream> {
        self.streams.front().copied().filter(|_| !self.is_full())
    }

    /// The rows of that stream which are yet to be looked at.
    fn slices(&self) -> Slices {
        let ReadCommand { slices, order, .. } = self.command;
        match &self.last_row {
            Some(last) => intersect(slices, &behind(Slice::row(last), *order)),
            None => slices.clone(),
        }
    }

    /// The merge for the next records of that stream, which lies in about so many `partitions`.
    #[must_use]
    pub fn next_merge(&self, partitions: u64) -> RecordMerge {
        // A bound between two rows of a record includes the record.
        let widen = |position: &ClusteringKey, kind| match split_clustering(position) {
            Some((time, number)) if (0..i32::MAX).contains(&number) => bound(&time, kind),
            Some(_) | None => position.clone(),
        };
        let rows = self.slices();
        let slices = Slices::new(rows.as_slice().iter().map(|slice| Slice {
            start: widen(&slice.start, BoundKind::StartInclusive),
            end: widen(&slice.end, BoundKind::EndInclusive),
        }));
        let room = self.command.page.rows.saturating_sub(self.items.rows());
        let mut wanted = room.min(self.rows_left).min(self.left_in_stream);
        // Records that have just expired are passed over as those that fail a filter are.
        if !self.command.filter.is_empty() || self.stats.tombstones > 0 {
            wanted = wanted.max(FILTERED_RECORDS_MIN);
        }
        RecordMerge::new(slices, self.command.order, false, wanted, partitions)
    }

    /// Adds the result of that merge.
    ///
    /// # Errors
    /// A record cannot be shown.
    pub fn add(&mut self, merged: &MergedRecords) -> Result<(), ExpandError> {
        let (slices, mut rows) = (self.slices(), LogRows::default());
        let mut is_complete = !merged.has_more;
        for stored in &merged.records {
            if !self.add_record(stored, &slices, &mut rows)? {
                is_complete = false;
                break;
            }
            let beyond = match self.command.order {
                Order::Forward => i32::MAX,
                Order::Reverse => -1,
            };
            self.last_row = Some(clustering(&stored.time, beyond));
        }
        if is_complete || self.left_in_stream == 0 {
            self.stats.partitions += 1;
            self.end_stream();
        }
        Ok(())
    }

    /// Returns whether the page had room for all its rows.
    fn add_record(
        &mut self,
        stored: &StoredRecord,
        slices: &Slices,
        rows: &mut LogRows,
    ) -> Result<bool, ExpandError> {
        let (command, record) = (self.command, Record::decode(&stored.bytes)?);
        let (ttl, key) = (record.header.options.ttl, key_of(stored.stream));
        let stamp = Liveness::expiring(stored.key.time, ttl, record.header.now.after(ttl));
        if !stamp.is_live(command.now) {
            self.stats.tombstones = 1;
            return Ok(true);
        }
        self.expander.expand(&record, rows)?;
        for step in 0..rows.len() {
            if self.is_full() || self.left_in_stream == 0 {
                return Ok(false);
            }
            let index = match command.order {
                Order::Forward => step,
                Order::Reverse => rows.len() - 1 - step,
            };
            let name = clustering(&stored.time, i32::try_from(index).unwrap_or(i32::MAX));
            if !slices.contains(&name) {
                continue;
            }
            let row = rows.row(index, stamp, &[]);
            let subject = FilterRow {
                key: &key,
                clustering: Some(&name),
                static_row: None,
                row: Some(row.as_ref()),
                now: command.now,
            };
            self.stats.rows_scanned += 1;
            if command.filter.matches(self.log, &subject) {
                let row = (!command.distinct).then(|| (name.as_bytes(), row.as_ref()));
                self.items
                    .push(stored.stream.last_token(), key.as_bytes(), row);
                self.rows_left -= 1;
                self.left_in_stream -= 1;
            }
            self.last_row = Some(name);
        }
        Ok(true)
    }

    /// The page. It may end before it is complete, once something was added.
    #[must_use]
    pub fn finish(self) -> ReadResult {
        let next = self.streams.front().filter(|_| self.rows_left > 0);
        let stream = next.and_then(|next| match self.last_row {
            Some(_) => Some(*next),
            None => self.last_stream,
        });
        let more = stream.map(|stream| Position {
            token: stream.last_token(),
            key: key_of(stream),
            partition_has_rows: true,
            remaining_rows: self.command.row_limit.map(|_| self.rows_left),
            remaining_in_partition: self
                .command
                .per_partition_limit
                .map(|_| self.left_in_stream),
            clustering: self.last_row,
        });
        let mut result = self.items.finish();
        (result.more, result.stats) = (more.map(Box::new), self.stats);
        result
    }
}
