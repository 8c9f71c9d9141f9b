//! Summarizes the entries of an SSTable while it is written.
//!
//! Its memory is bounded: neighbouring records are joined, the smallest or nearest first, which only makes them less exact.

use std::ops::RangeInclusive;

use backend::{Gc, PropertyCollector};
use cql_mutation::{PartitionHeader, RowRef};
use cql_types::{Seconds, Space, WriteTime};

use super::format::{
    BUCKET_RECORDS_MAX, BucketRecord, LARGE_RECORDS_MAX, LargeRecord, SPACE_RECORDS_MAX,
    SpaceRecord, encode, position_of, space_of,
};
use crate::index::layout::StoredPosting;
use crate::layout::key::{Kind, prefix_len};
use crate::layout::long_keys::{CUT_KEY_BYTES, filter_list, is_list};
use crate::statistics::earliest::Earliest;
use crate::statistics::histogram::{Bucket, add_to_buckets, join_buckets};
use crate::statistics::row_summary::{RowSummary, RowsSummary};

/// A longer row is recorded with its position, so that it does not stand for all rows of its table.
const USUAL_ROW_BYTES_MAX: u32 = 4 << 10;

/// While it collects, a record has up to so many buckets, and in the end up to the second number.
const OPEN_BUCKETS_MAX: usize = 128;
const BUCKETS_MAX: usize = 16;

/// The second of a tombstone is rounded up by at most one such part of its age.
const AGE_PARTS: u64 = 16;

/// The clock of a client may be so far ahead before its writes count as future ones.
const CLOCK_SKEW_S: u32 = 60;

struct OpenRecord {
    record: SpaceRecord,
    /// They ascend by expiry.
    buckets: Vec<Bucket>,
    earliest: Earliest,
    /// The spaces that have added to the buckets, or to `earliest`.
    bucket_spaces: Option<RangeInclusive<Space>>,
}

impl OpenRecord {
    fn new(space: Space) -> Self {
        Self {
            record: SpaceRecord {
                spaces: space..=space,
                rows: RowsSummary::EMPTY,
                has_other_entries: false,
                window_timestamp: WriteTime::MIN,
                largest_row: 0,
                entries: 0,
                deletions: 0,
                bytes: 0,
            },
            buckets: Vec::new(),
            earliest: Earliest::NONE,
            bucket_spaces: None,
        }
    }

    fn join(&mut self, next: Self) {
        let (record, other) = (&mut self.record, next.record);
        record.spaces = *record.spaces.start()..=*other.spaces.end();
        record.rows.add(&other.rows);
        record.has_other_entries |= other.has_other_entries;
        record.window_timestamp = record.window_timestamp.max(other.window_timestamp);
        record.largest_row = record.largest_row.max(other.largest_row);
        record.entries += other.entries;
        record.deletions += other.deletions;
        record.bytes += other.bytes;
        if let Some(spaces) = next.bucket_spaces {
            let first = *self.bucket_spaces.as_ref().unwrap_or(&spaces).start();
            self.bucket_spaces = Some(first..=*spaces.end());
        }
        self.earliest.add(next.earliest);
        for bucket in next.buckets {
            add_to_buckets(&mut self.buckets, bucket, OPEN_BUCKETS_MAX);
        }
    }

    fn add_earliest(&mut self, earliest: Earliest) {
        if earliest != Earliest::NONE {
            let space = *self.record.spaces.end();
            self.bucket_spaces = Some(space..=space);
            self.earliest.add(earliest);
        }
    }

    /// Counts the garbage in a piece of a list of long keys.
    #[cold]
    fn add_list(&mut self, key: &[u8], piece: &[u8], now: Seconds) {
        let space = space_of(key);
        filter_list(key, piece, |key, value| {
            let kind = prefix_len(key).and_then(|at| Kind::from_byte(*key.get(at)?));
            if space == Space::POSTINGS {
                if let Some(stored) = StoredPosting::parse(key, value) {
                    self.add_earliest(Earliest::expiring_at(stored.posting.expires_at));
                }
            } else if let Some(row) = row_of(kind.filter(|_| space.is_for_data()), value) {
                let summary = RowSummary::of(row);
                if summary.has_ttl || summary.tombstones.is_some() {
                    // The entries share the front of their keys.
                    let own_key = key.get(CUT_KEY_BYTES..).unwrap_or_default();
                    self.add_garbage(own_key, row, &summary, now);
                }
            }
            Gc::Keep
        });
    }

    /// Counts what a compaction will purge from a row some day. The node's own tables start no compaction.
    fn add_garbage(&mut self, key: &[u8], row: RowRef<'_>, summary: &RowSummary, now: Seconds) {
        if self.record.spaces.end().primary() < Space::FIRST_DYNAMIC {
            return;
        }
        self.add_earliest(Earliest::of_row(row, summary, now));
        if row.is_head() {
            return;
        }
        let mut add = |bucket: Bucket| {
            if bucket.total_bytes() > 0 {
                add_to_buckets(&mut self.buckets, bucket, OPEN_BUCKETS_MAX);
            }
        };
        if summary.has_ttl {
            Bucket::of_row(row, key.len(), &mut add);
        }
        let tombstone_bytes = if summary.is_deleted() {
            (key.len() + row.as_bytes().len()) as u64
        } else {
            summary.tombstone_bytes
        };
        if let Some(latest) = summary.tombstones.filter(|_| tombstone_bytes > 0) {
            let age = u64::try_from(now.0.saturating_sub(latest.deleted_at.0)).unwrap_or(0);
            add(Bucket {
                expires_at: Seconds(
                    latest.deleted_at.0 | ((1 << (age / AGE_PARTS).max(1).ilog2()) - 1),
                ),
                written_at: latest.deleted_at,
                timestamp: latest.timestamp,
                value_bytes: 0,
                tombstone_bytes,
            });
        }
    }
}

pub(crate) struct Collector {
    /// It is [`Seconds::MIN`] without a clock.
    now: Seconds,
    /// Later write times lie in the future.
    latest_timestamp: WriteTime,
    closed: Vec<OpenRecord>,
    open: Option<OpenRecord>,
    large: Vec<LargeRecord>,
    /// Large rows up to this distance share a record.
    large_gap: u128,
}

impl Collector {
    pub(crate) fn new(now: Option<Seconds>) -> Self {
        let micros = |now: Seconds| WriteTime(now.after(CLOCK_SKEW_S).0.saturating_mul(1_000_000));
        Self {
            now: now.unwrap_or(Seconds::MIN),
            latest_timestamp: now.map_or(WriteTime::MAX, micros),
            closed: Vec::new(),
            open: None,
            large: Vec::new(),
            large_gap: 0,
        }
    }

    /// A large table keeps a record to itself, because the smallest neighbours are joined.
    fn close_record(&mut self) {
        self.closed.extend(self.open.take());
        let pairs = self.closed.iter().zip(self.closed.iter().skip(1));
        let sizes = pairs.map(|(a, b)| a.record.bytes + b.record.bytes);
        if self.closed.len() > SPACE_RECORDS_MAX
            && let Some((at, _)) = sizes.enumerate().min_by_key(|(_, bytes)| *bytes)
        {
            let next = self.closed.remove(at + 1);
            if let Some(record) = self.closed.get_mut(at) {
                record.join(next);
            }
        }
    }

    fn add_large(&mut self, position: u128, bytes: u32) {
        if let Some(last) = self.large.last_mut()
            && position.saturating_sub(last.last) <= self.large_gap
        {
            (last.last, last.largest_row) = (position, last.largest_row.max(bytes));
            return;
        }
        self.large.push(LargeRecord {
            first: position,
            last: position,
            largest_row: bytes,
        });
        let pairs = self.large.iter().zip(self.large.iter().skip(1));
        let gaps = pairs.map(|(a, b)| b.first.saturating_sub(a.last));
        if self.large.len() > LARGE_RECORDS_MAX
            && let Some((at, gap)) = gaps.enumerate().min_by_key(|(_, gap)| *gap)
        {
            let next = self.large.remove(at + 1);
            if let Some(record) = self.large.get_mut(at) {
                record.last = next.last;
                record.largest_row = record.largest_row.max(next.largest_row);
            }
            self.large_gap = gap;
        }
    }
}

fn row_of(kind: Option<Kind>, value: &[u8]) -> Option<RowRef<'_>> {
    match kind? {
        Kind::Row | Kind::Part => Some(RowRef::trusted(value)),
        Kind::Header => PartitionHeader::decode(value).ok()?.static_row,
        Kind::Chunk => None,
    }
}

/// Returns `None` for what is no entry of a partition, as a cut list is not.
#[inline]
fn kind_of(key: &[u8], known_prefix_len: Option<usize>) -> Option<Kind> {
    if !space_of(key).is_for_data() || key.len() >= CUT_KEY_BYTES {
        return None;
    }
    Kind::from_byte(*key.get(known_prefix_len.or_else(|| prefix_len(key))?)?)
}

impl Collector {
    #[inline]
    fn add_entry(&mut self, key: &[u8], kind: Option<Kind>, value: Option<&[u8]>) {
        if kind != Some(Kind::Row) || value.and_then(|row| self.add_plain_row(key, row)).is_none() {
            self.add_any(key, kind, value);
        }
    }

    /// Adds a short, plain row of the open record's space. It is `None` and adds nothing for others.
    #[inline]
    fn add_plain_row(&mut self, key: &[u8], row: &[u8]) -> Option<()> {
        let record = &mut self.open.as_mut()?.record;
        let bytes = u32::try_from(row.len()).ok()?;
        if bytes > USUAL_ROW_BYTES_MAX || *record.spaces.end() != space_of(key) {
            return None;
        }
        let (timestamp, columns) = RowRef::trusted(row).plain_columns()?;
        record.entries += 1;
        record.bytes += (key.len() + row.len()) as u64;
        record
            .rows
            .add(&RowsSummary::of_plain_row(timestamp, columns));
        if timestamp <= self.latest_timestamp {
            record.window_timestamp = record.window_timestamp.max(timestamp);
        }
        record.largest_row = record.largest_row.max(bytes);
        Some(())
    }

    /// Adds any entry. Its large stack frame would slow the plain rows down if it were inlined.
    #[inline(never)]
    pub(super) fn add_any(&mut self, key: &[u8], kind: Option<Kind>, value: Option<&[u8]>) {
        let space = space_of(key);
        if self
            .open
            .as_ref()
            .is_some_and(|open| *open.record.spaces.end() != space)
        {
            self.close_record();
        }
        let open = self.open.get_or_insert_with(|| OpenRecord::new(space));
        let record = &mut open.record;
        record.entries += 1;
        record.bytes += (key.len() + value.map_or(0, <[u8]>::len)) as u64;
        record.has_other_entries |= kind != Some(Kind::Row);
        let Some(value) = value else {
            record.deletions += u64::from(kind.is_some());
            return;
        };
        if is_list(key, value) {
            open.add_list(key, value, self.now);
            return;
        }
        if space == Space::POSTINGS
            && let Some(stored) = StoredPosting::parse(key, value)
        {
            open.add_earliest(Earliest::expiring_at(stored.posting.expires_at));
        }
        let Some(row) = row_of(kind, value) else {
            return;
        };
        let summary = RowSummary::of(row);
        if summary.has_ttl || summary.tombstones.is_some() {
            open.add_garbage(key, row, &summary, self.now);
        }
        if kind != Some(Kind::Row) {
            return;
        }
        let record = &mut open.record;
        record.rows.add(&summary.rows);
        record.deletions += u64::from(summary.is_deleted());
        if summary.rows.max_timestamp <= self.latest_timestamp {
            record.window_timestamp = record.window_timestamp.max(summary.rows.max_timestamp);
        }
        match u32::try_from(value.len())
            .ok()
            .filter(|_| !summary.needs_put)
        {
            Some(bytes @ ..=USUAL_ROW_BYTES_MAX) => {
                record.largest_row = record.largest_row.max(bytes)
            }
            bytes => self.add_large(position_of(key), bytes.unwrap_or(u32::MAX)),
        }
    }
}

impl PropertyCollector for Collector {
    fn add(&mut self, key: &[u8], value: Option<&[u8]>) {
        self.add_entry(key, kind_of(key, None), value);
    }

    fn add_with_prefix(&mut self, key: &[u8], prefix_len: usize, value: Option<&[u8]>) {
        self.add_entry(key, kind_of(key, Some(prefix_len)), value);
    }

    fn finish(mut self: Box<Self>) -> Vec<u8> {
        self.close_record();
        let with_buckets = self
            .closed
            .iter()
            .filter(|open| open.bucket_spaces.is_some());
        // One of each record's share is its `earliest`.
        let share = (BUCKET_RECORDS_MAX / with_buckets.count().max(1) - 1).min(BUCKETS_MAX);
        let (mut spaces, mut buckets) = (Vec::new(), Vec::new());
        for mut open in self.closed {
            spaces.push(open.record);
            join_buckets(&mut open.buckets, share);
            if let Some(spaces) = open.bucket_spaces {
                open.buckets.push(open.earliest.to_bucket());
                buckets.extend(open.buckets.into_iter().map(|bucket| BucketRecord {
                    spaces: spaces.clone(),
                    bucket,
                }));
            }
        }
        encode(self.now, &spaces, &self.large, &buckets)
    }
}
