//! An update to one partition, and its encoding in the log and between nodes.
//!
//! ```text
//! flags  [capture]  [deletion]  [length, static row]  [range tombstones]  count of rows  (length, key; length, row) ...
//! ```
//!
//! An update is *normal* if its rows ascend without repeats and nothing in it is shadowed by its own
//! deletions; then equal effect is equal content. The builder and [`PartitionUpdate::merge`] make normal
//! ones; decoding checks the order and takes the rest on trust.

pub(crate) mod capture;

use bytes::Bytes;
use cql_types::WriteTime;

use self::capture::Capture;
use crate::clustering::ClusteringKey;
use crate::codec::{DecodeError, OrTruncated as _, Reader, bytes_len, put_bytes, put_varint};
use crate::large::{RowParts, long_value, shadow, take_long};
use crate::merge::Shadowed;
use crate::range::{
    RangeTombstone, RangeTombstoneRuns, RangeTombstones, put_deletion, take_deletion,
};
use crate::row::{Deletion, RowBuf, RowRef};
use crate::view::liveness::generation;

const FLAG_DELETION: u8 = 0x01;
const FLAG_STATIC: u8 = 0x02;
const FLAG_RANGES: u8 = 0x04;
const FLAG_CAPTURE: u8 = 0x08;

/// Stands for the write time of an update until it has one.
pub(crate) const UNASSIGNED: WriteTime = WriteTime(0);

/// The flags of an update that has rows and nothing else.
pub(crate) const ONLY_ROWS: u8 = 0;

/// The flags and the count of rows of an update that has one row and nothing else.
pub(crate) const ONE_ROW: [u8; 2] = [ONLY_ROWS, 1];

/// The shortest row has two lengths, its format, its flags and its base time.
pub(crate) const ROW_BYTES_MIN: usize = 11;

/// The most bytes that the flags, a deletion and the count of rows take.
pub(crate) const FIXED_BYTES_MAX: usize = 1 + 18 + 10;

/// Changes of one partition.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PartitionUpdate {
    /// Deletes the whole partition, its static row included.
    pub deletion: Option<Deletion>,
    /// The static row; not empty.
    pub static_row: Option<RowBuf>,
    /// Deletions of ranges of rows.
    pub tombstones: RangeTombstones,
    /// The rows, ascending by key, without repeats.
    pub rows: Vec<(ClusteringKey, RowBuf)>,
    /// What its replicas need to write its CDC log. They take it out before they store the update.
    pub capture: Option<Box<Capture>>,
}

/// A cell with a long value or path, taken out of its row.
#[derive(Debug, Clone)]
pub struct LongCell {
    /// Its row; `None` for the static one.
    pub clustering: Option<ClusteringKey>,
    /// The cell alone, as a part of a [large row](crate::LargeRow).
    pub cell: Bytes,
    value: Bytes,
    /// Of its row, in a view.
    generation: Option<WriteTime>,
}

impl LongCell {
    /// Whether a row in memory, whole or in `parts`, is a later generation of a view row than the one that it came with.
    #[must_use]
    pub fn is_outdated_by(&self, row: RowRef<'_>, parts: Option<&RowParts>) -> bool {
        self.generation.is_some()
            && self.generation < parts.map_or_else(|| generation(row), RowParts::generation)
    }

    /// Its write time.
    #[must_use]
    pub fn timestamp(&self) -> Option<WriteTime> {
        RowRef::trusted(&self.cell).min_timestamp()
    }

    /// The long value or path, in the same memory.
    #[must_use]
    pub fn value(&self) -> Bytes {
        self.value.clone()
    }
}

/// Where a long value belongs among bytes that lack it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OmittedValue {
    /// Before the byte with this index.
    pub at: usize,
    /// Its length.
    pub bytes: usize,
}

impl PartitionUpdate {
    /// An update of a single row, the usual INSERT or UPDATE.
    #[must_use]
    #[inline]
    pub fn of_row(key: ClusteringKey, row: RowBuf) -> Self {
        Self {
            rows: vec![(key, row)],
            ..Self::default()
        }
    }

    /// Whether nothing changes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.deletion.is_none()
            && self.static_row.is_none()
            && self.tombstones.is_empty()
            && self.rows.is_empty()
    }

    /// This update and `other` together.
    #[must_use]
    pub fn merge(self, other: Self) -> Self {
        let mut builder = PartitionUpdateBuilder::from(self);
        builder.add(other);
        builder.finish()
    }

    /// The deletion that applies at a clustering position: of the partition or of a range, the larger.
    #[must_use]
    pub fn deletion_at(&self, position: &[u8]) -> Option<Deletion> {
        self.deletion.max(self.tombstones.covering(position))
    }

    /// The smallest write time in it; `None` if it is empty. What a log segment's replay floor needs.
    #[must_use]
    pub fn min_timestamp(&self) -> Option<WriteTime> {
        self.fold_timestamps(Ord::min)
    }

    /// The largest write time in it; `None` if it is empty.
    #[must_use]
    pub fn max_timestamp(&self) -> Option<WriteTime> {
        self.fold_timestamps(Ord::max)
    }

    fn fold_timestamps(
        &self,
        pick: impl Fn(WriteTime, WriteTime) -> WriteTime + Copy,
    ) -> Option<WriteTime> {
        let mut found = self.deletion.map(|deletion| deletion.timestamp);
        let mut add = |time| found = Some(found.map_or(time, |other| pick(other, time)));
        for range in self.tombstones.iter() {
            add(range.deletion.timestamp);
        }
        for row in self.rows.iter().map(|(_, row)| row).chain(&self.static_row) {
            if let Some(time) = row.as_ref().fold_timestamps(pick) {
                add(time);
            }
        }
        found
    }

    /// Takes out of rows of more than `row_bytes` the values or paths that make up most of them. Values are not copied.
    pub fn take_long(&mut self, row_bytes: usize) -> Vec<LongCell> {
        let of_static = self.static_row.iter_mut().map(|row| (None, row));
        let of_rows = self.rows.iter_mut().map(|(key, row)| (Some(&*key), row));
        let rows = of_static.chain(of_rows);
        let long = rows.filter_map(|(key, row)| {
            let (cell, value) = take_long(row, row_bytes)?;
            Some(LongCell {
                clustering: key.cloned(),
                cell,
                value,
                generation: generation(row.as_ref()),
            })
        });
        long.collect()
    }

    /// Appends the bytes; one pass, nothing else is allocated.
    pub fn encode(&self, out: &mut Vec<u8>) {
        self.encode_with(out, |row, out| put_bytes(out, row.as_bytes()));
    }

    /// As [`PartitionUpdate::encode`], without the values that [`PartitionUpdate::take_long`] takes out, in their order.
    pub fn encode_without_long(
        &self,
        row_bytes: usize,
        out: &mut Vec<u8>,
        left_out: &mut Vec<OmittedValue>,
    ) {
        self.encode_with(out, |row, out| {
            let bytes = row.as_bytes();
            let Some(value) = long_value(row.as_ref(), row_bytes) else {
                return put_bytes(out, bytes);
            };
            put_varint(out, bytes.len() as u64);
            out.extend_from_slice(bytes.get(..value.start).unwrap_or_default());
            left_out.push(OmittedValue {
                at: out.len(),
                bytes: value.len(),
            });
            out.extend_from_slice(bytes.get(value.end..).unwrap_or_default());
        });
    }

    fn encode_with(&self, out: &mut Vec<u8>, mut put_row: impl FnMut(&RowBuf, &mut Vec<u8>)) {
        let mut flags = 0;
        if self.deletion.is_some() {
            flags |= FLAG_DELETION;
        }
        if self.static_row.is_some() {
            flags |= FLAG_STATIC;
        }
        if !self.tombstones.is_empty() {
            flags |= FLAG_RANGES;
        }
        match &self.capture {
            None => out.push(flags),
            Some(capture) => {
                out.push(flags | FLAG_CAPTURE);
                capture.encode(out);
            }
        }
        if let Some(deletion) = self.deletion {
            put_deletion(deletion, out);
        }
        if let Some(row) = &self.static_row {
            put_row(row, out);
        }
        if !self.tombstones.is_empty() {
            self.tombstones.encode(out);
        }
        put_varint(out, self.rows.len() as u64);
        for (key, row) in &self.rows {
            put_bytes(out, key);
            put_row(row, out);
        }
    }

    /// An upper bound of what [`PartitionUpdate::encode`] appends; exact but for a few bytes. With a capture it also covers
    /// the change records, so that all limits and reservations count those.
    #[must_use]
    pub fn encoded_len(&self) -> usize {
        let row = |(key, row): &(ClusteringKey, RowBuf)| bytes_len(key) + bytes_len(row.as_bytes());
        let ranges = if self.tombstones.is_empty() {
            0
        } else {
            self.tombstones.encoded_len()
        };
        FIXED_BYTES_MAX
            + ranges
            + self.capture.as_ref().map_or(0, |one| one.encoded_len())
            + self
                .static_row
                .as_ref()
                .map_or(0, |row| bytes_len(row.as_bytes()))
            + self.rows.iter().map(row).sum::<usize>()
    }

    /// Reads an update that fills `bytes`, checking every row.
    ///
    /// # Errors
    /// [`DecodeError`] for bytes that are not an update.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let update = Self::decode(&mut reader)?;
        reader.finish("a partition update")?;
        Ok(update)
    }

    /// Reads what [`PartitionUpdate::encode`] wrote, checking every row. Each row is one allocation of its
    /// size, ready to be moved into a memtable; what is allocated in all is bounded by a small multiple
    /// of the bytes read.
    ///
    /// # Errors
    /// [`DecodeError`] for bytes that are not an update.
    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        const WHAT: &str = "a partition update";
        let flags = reader.byte().or_truncated(WHAT)?;
        if flags & !(FLAG_DELETION | FLAG_STATIC | FLAG_RANGES | FLAG_CAPTURE) != 0 {
            return Err(DecodeError::UnknownFlags {
                what: WHAT,
                found: flags,
            });
        }
        let mut update = Self::default();
        if flags & FLAG_CAPTURE != 0 {
            update.capture = Some(Capture::decode(reader)?);
        }
        if flags & FLAG_DELETION != 0 {
            update.deletion = Some(take_deletion(reader).or_truncated("a partition deletion")?);
        }
        if flags & FLAG_STATIC != 0 {
            let row = reader.bytes().or_truncated("a static row")?;
            update.static_row = Some(RowBuf::parse(row)?);
        }
        if flags & FLAG_RANGES != 0 {
            update.tombstones = RangeTombstones::decode(reader)?;
        }
        let count = reader
            .count(ROW_BYTES_MIN)
            .or_truncated("the number of rows")?;
        update.rows.reserve_exact(count);
        for _ in 0..count {
            let key = reader.bytes().or_truncated("the key of a row")?;
            let row = RowBuf::parse(reader.bytes().or_truncated("a row")?)?;
            if update
                .rows
                .last()
                .is_some_and(|(last, _)| last.as_bytes() >= key)
            {
                return Err(DecodeError::NotAscending {
                    what: "the rows of an update",
                });
            }
            update.rows.push((ClusteringKey::new(key), row));
        }
        Ok(update)
    }

    /// Makes the rows ascend, and removes what the update's own deletions shadow.
    fn normalize(&mut self) {
        let ascending = self.rows.is_sorted_by(|(a, _), (b, _)| a < b);
        if !ascending {
            self.sort_rows();
        }
        if let Some(deletion) = self.deletion {
            self.tombstones.shadow(deletion);
            self.static_row = self
                .static_row
                .take()
                .and_then(|row| remains(row, deletion));
        }
        if self.deletion.is_some() || !self.tombstones.is_empty() {
            let rows = std::mem::take(&mut self.rows).into_iter();
            let remaining = rows.filter_map(|(key, row)| {
                let row = match self.deletion_at(&key) {
                    Some(deletion) => remains(row, deletion)?,
                    None => row,
                };
                Some((key, row))
            });
            self.rows = remaining.collect();
        }
    }

    fn sort_rows(&mut self) {
        self.rows.sort_by(|(a, _), (b, _)| a.cmp(b));
        let mut merged: Vec<(ClusteringKey, RowBuf)> = Vec::with_capacity(self.rows.len());
        let mut rows = std::mem::take(&mut self.rows).into_iter().peekable();
        while let Some((key, mut row)) = rows.next() {
            if rows.peek().is_some_and(|(next, _)| *next == key) {
                let others = std::iter::from_fn(|| rows.next_if(|(next, _)| *next == key));
                let versions = std::iter::once(row).chain(others.map(|(_, row)| row));
                row = RowBuf::merged_all(versions.collect());
            }
            merged.push((key, row));
        }
        self.rows = merged;
    }
}

fn remains(row: RowBuf, deletion: Deletion) -> Option<RowBuf> {
    match shadow(row.as_ref(), deletion) {
        Shadowed::Untouched => Some(row),
        Shadowed::Partly(rest) => Some(rest),
        Shadowed::Gone => None,
    }
}

/// Collects changes of one partition in any order.
#[derive(Debug, Clone, Default)]
pub struct PartitionUpdateBuilder {
    /// Without range tombstones.
    update: PartitionUpdate,
    tombstones: RangeTombstoneRuns,
    /// Changes of the static row after the first. Merging each at once would be quadratic.
    static_rows: Vec<RowBuf>,
}

impl From<PartitionUpdate> for PartitionUpdateBuilder {
    fn from(mut update: PartitionUpdate) -> Self {
        let tombstones = std::mem::take(&mut update.tombstones).into();
        Self {
            update,
            tombstones,
            static_rows: Vec::new(),
        }
    }
}

impl PartitionUpdateBuilder {
    /// A builder without changes.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Deletes the partition.
    pub fn delete_partition(&mut self, deletion: Deletion) -> &mut Self {
        self.update.deletion = self.update.deletion.max(Some(deletion));
        self
    }

    /// Deletes a range of rows.
    pub fn delete_range(&mut self, range: RangeTombstone) -> &mut Self {
        self.tombstones.add(range.into());
        self
    }

    /// Changes the static row. An empty row changes nothing.
    pub fn static_row(&mut self, row: RowBuf) -> &mut Self {
        if row.as_ref().is_empty() {
            return self;
        }
        match self.update.static_row {
            Some(_) => self.static_rows.push(row),
            None => self.update.static_row = Some(row),
        }
        self
    }

    /// Changes a row. An empty row changes nothing.
    pub fn row(&mut self, key: ClusteringKey, row: RowBuf) -> &mut Self {
        if !row.as_ref().is_empty() {
            self.update.rows.push((key, row));
        }
        self
    }

    /// Makes all changes of another update.
    pub fn add(&mut self, other: PartitionUpdate) -> &mut Self {
        self.update.deletion = self.update.deletion.max(other.deletion);
        self.tombstones.add(other.tombstones);
        if let Some(row) = other.static_row {
            self.static_row(row);
        }
        self.update.rows.extend(other.rows);
        // Writes are captured after they are merged, so there is at most one.
        if other.capture.is_some() {
            self.update.capture = other.capture;
        }
        self
    }

    /// The normal update. Costs nothing more if rows came in order and nothing was deleted.
    #[must_use]
    pub fn finish(mut self) -> PartitionUpdate {
        if !self.tombstones.is_empty() {
            self.update.tombstones = self.tombstones.merged();
        }
        if !self.static_rows.is_empty() {
            self.static_rows.extend(self.update.static_row.take());
            self.update.static_row = Some(RowBuf::merged_all(self.static_rows));
        }
        self.update.normalize();
        self.update
    }
}
