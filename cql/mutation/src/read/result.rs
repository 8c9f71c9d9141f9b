//! The answer of a read: one flat buffer of partitions and rows, and views of it.
//!
//! ```text
//! partition   01   token, 8 bytes   length, partition key   length, static row (0: none)
//! row         02   length, clustering key   length u32, row
//! alone       03
//! ```
//!
//! A partition comes before its rows. `alone` is the one row, without clustering, of a partition that stands
//! for itself: DISTINCT, or only static columns. Rows hold live cells only, of wanted columns only, and are
//! rows in the stored form, so two answers with equal content are equal bytes.
//! A row that would be empty, because it exists by other columns, has the first live cell of them without its value.

use bytes::Bytes;
use cql_types::{PartitionKey, Seconds, Token, length_u32, length_usize};
use xxhash_rust::xxh3::xxh3_128;

use super::{FilterRow, Position};
use crate::codec::{DecodeError, OrTruncated as _, Reader, bytes_len, put_bytes, put_varint};
use crate::digest::digest_128;
use crate::row::{ColumnRef, RowRef};

pub(crate) const ITEM_PARTITION: u8 = 1;
pub(crate) const ITEM_ROW: u8 = 2;
pub(crate) const ITEM_STATIC_ONLY: u8 = 3;

const RESULT_FORMAT: u8 = 1;
/// Followed by the digest of rejected rows, which only the reads of an index have.
const RESULT_FORMAT_REJECTED: u8 = 2;

const FLAG_MORE: u8 = 0x01;
/// Only nodes that know indexes read a table that has one.
const FLAG_INDEX_BUILDING: u8 = 0x02;

/// The answer of a read.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ReadResult {
    pub(crate) items: Bytes,
    pub(crate) rows: u64,
    /// Where to go on; `None` if nothing is left.
    pub more: Option<Box<Position>>,
    /// Counts for warnings and metrics.
    pub stats: ReadStats,
}

/// Counts of a read, for warnings and metrics.
#[derive(Debug, Clone, Copy, Eq, Default)]
pub struct ReadStats {
    /// Partitions looked at.
    pub partitions: u64,
    /// Rows looked at, after merging.
    pub rows_scanned: u64,
    /// Cells that are deleted, expired or shadowed, and deletions of rows, ranges and partitions.
    pub tombstones: u64,
    /// The sum of the hashes of the rows that only the [driving](super::ReadCommand::driving) comparison accepted.
    pub rejected: u128,
    /// Whether rows were scanned because an index that would have served the read is not built yet.
    pub is_index_building: bool,
    /// The latest second at which something has expired that the read would otherwise have seen, or 0. It stays on the
    /// node that has read, and so takes no part in comparisons.
    pub last_expiry: Seconds,
    /// In a strongly consistent table: the first second at which a cell expires that a filter or DISTINCT has looked at and left
    /// out, or 0. It stays on that node too.
    pub hidden_expiry: Seconds,
}

fn next_expiry_of(row: RowRef<'_>, after: Seconds) -> Seconds {
    let mut next = Seconds::MAX;
    let mut note = |ttl: u32, expires_at: Seconds| {
        if ttl > 0 && expires_at > after {
            next = next.min(expires_at);
        }
    };
    if let Some(marker) = row.liveness() {
        note(marker.ttl, marker.expires_at);
    }
    for (_, column) in row.cells() {
        match column {
            ColumnRef::Simple(cell) => note(cell.ttl, cell.expires_at),
            ColumnRef::Complex(complex) => {
                for (_, cell) in complex.elements() {
                    note(cell.ttl, cell.expires_at);
                }
            }
        }
    }
    next
}

impl PartialEq for ReadStats {
    fn eq(&self, other: &Self) -> bool {
        self.partitions == other.partitions
            && self.rows_scanned == other.rows_scanned
            && self.tombstones == other.tombstones
            && self.rejected == other.rejected
            && self.is_index_building == other.is_index_building
    }
}

impl ReadStats {
    /// Rows and partitions looked at.
    #[must_use]
    #[inline]
    pub const fn visits(&self) -> u64 {
        self.partitions + self.rows_scanned
    }

    /// Adds the numbers of another part of the same read.
    pub const fn add(&mut self, other: Self) {
        self.partitions += other.partitions;
        self.rows_scanned += other.rows_scanned;
        self.tombstones += other.tombstones;
        self.rejected = self.rejected.wrapping_add(other.rejected);
        self.is_index_building |= other.is_index_building;
        self.note_expiry(other.last_expiry);
        self.note_hidden_expiry(other.hidden_expiry);
    }

    /// Notes a row that has decided the result, and is not a part of it.
    pub(super) fn note_hidden(&mut self, subject: &FilterRow<'_>) {
        for row in subject.row.into_iter().chain(subject.static_row) {
            self.note_hidden_expiry(next_expiry_of(row, Seconds::MIN));
        }
    }

    const fn note_hidden_expiry(&mut self, second: Seconds) {
        let is_first = self.hidden_expiry.0 == 0 || second.0 < self.hidden_expiry.0;
        if is_first && second.0 != 0 && second.0 != Seconds::MAX.0 {
            self.hidden_expiry = second;
        }
    }

    /// Whether a cell that was left out has expired by a second.
    #[must_use]
    pub const fn has_hidden_expiry_by(&self, second: Seconds) -> bool {
        self.hidden_expiry.0 != 0 && self.hidden_expiry.0 <= second.0
    }

    #[inline]
    pub(super) const fn note_expiry(&mut self, second: Seconds) {
        if second.0 > self.last_expiry.0 {
            self.last_expiry = second;
        }
    }
}

/// The partition of a row in an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResultPartition<'a> {
    /// The token of the partition key.
    pub token: Token,
    /// The serialized partition key.
    pub key: &'a [u8],
    /// The live static cells.
    pub static_row: Option<RowRef<'a>>,
}

/// A row of an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResultRow<'a> {
    /// Its partition; the same for all rows until the next partition.
    pub partition: ResultPartition<'a>,
    /// The encoded clustering key; `None` if the partition stands alone.
    pub clustering: Option<&'a [u8]>,
    /// The live cells; `None` if the partition stands alone.
    pub row: Option<RowRef<'a>>,
}

impl ReadResult {
    /// How many rows there are, in the sense of LIMIT.
    #[must_use]
    #[inline]
    pub const fn row_count(&self) -> u64 {
        self.rows
    }

    /// How long the buffer is.
    #[must_use]
    #[inline]
    pub const fn byte_count(&self) -> usize {
        self.items.len()
    }

    /// The rows, in the order of the command.
    #[must_use]
    pub fn iter(&self) -> ResultRows<'_> {
        ResultRows {
            reader: Reader::new(&self.items),
            partition: None,
        }
    }

    /// The first second after `after` at which a cell or row marker expires that it depends on, or [`Seconds::MAX`].
    #[must_use]
    pub fn next_expiry(&self, after: Seconds) -> Seconds {
        let hidden = Some(self.stats.hidden_expiry).filter(|one| one.0 != 0 && *one > after);
        let rows = self.iter();
        rows.flat_map(|one| one.row.into_iter().chain(one.partition.static_row))
            .map(|row| next_expiry_of(row, after))
            .fold(hidden.unwrap_or(Seconds::MAX), Ord::min)
    }

    /// The key of a partition of this answer, sharing its memory.
    ///
    /// # Panics
    /// If the partition belongs to another answer.
    #[must_use]
    pub fn partition_key(&self, partition: &ResultPartition<'_>) -> Option<PartitionKey> {
        PartitionKey::from_bytes(self.items.slice_ref(partition.key)).ok()
    }

    /// The position behind the partition of the last row; `None` without a row.
    #[must_use]
    pub fn behind_last_partition(&self, remaining_rows: Option<u64>) -> Option<Box<Position>> {
        let last = self.iter().last()?;
        Some(Box::new(Position {
            token: last.partition.token,
            key: self.partition_key(&last.partition)?,
            clustering: None,
            partition_has_rows: true,
            remaining_rows,
            remaining_in_partition: None,
        }))
    }

    /// One answer of several that follow each other; it goes on where the last one does.
    #[must_use]
    pub fn whole(mut parts: Vec<Self>) -> Self {
        if parts.len() < 2 {
            return parts.pop().unwrap_or_default();
        }
        let mut whole = Self::default();
        for part in &mut parts {
            whole.rows += part.rows;
            whole.stats.add(part.stats);
            whole.more = part.more.take();
        }
        let items: Vec<&[u8]> = parts.iter().map(|part| &part.items[..]).collect();
        whole.items = items.concat().into();
        whole
    }

    /// The rows of each of some lists of keys, which follow each other in the command. They share its memory, and have
    /// neither counts nor an end. Returns `None` if it has other rows, or another order.
    #[must_use]
    pub fn split_by_keys<'k>(
        &self,
        lists: impl Iterator<Item = &'k [PartitionKey]>,
    ) -> Option<Vec<Self>> {
        let (mut rest, mut start, mut parts) = (self.iter(), 0, Vec::new());
        for keys in lists {
            let mut rows = 0;
            for key in keys {
                let is_of_key = |row: ResultRow<'_>| row.partition.key == key.as_bytes();
                let mut ahead = rest.clone();
                while ahead.next().is_some_and(is_of_key) {
                    rest = ahead.clone();
                    rows += 1;
                }
            }
            let end = self.items.len() - rest.reader.len();
            parts.push(Self {
                items: self.items.slice(start..end),
                rows,
                ..Self::default()
            });
            start = end;
        }
        rest.next().is_none().then_some(parts)
    }

    /// A digest of all that a client could see of the rows, and of where the answer ends: equal for equal answers.
    ///
    /// Without the end, an answer that stopped early would equal one that knows of nothing more, and what is behind it would
    /// never be asked for. Whether equal digests are enough for a read says
    /// [`ReadCommand::digests_suffice`](super::ReadCommand::digests_suffice).
    ///
    /// Dead rows and cells are not in it. So replicas that differ in nothing but tombstones, as they do when one has purged
    /// them, agree, and reads do not repair that.
    #[must_use]
    pub fn digest(&self) -> u128 {
        self.digest_with_end(self.more.as_deref())
    }

    /// The digest that the result would have if it ended there.
    pub(super) fn digest_with_end(&self, end: Option<&Position>) -> u128 {
        let rows = digest_128(&self.items).wrapping_add(self.stats.rejected);
        match end {
            None => rows,
            Some(end) => digest_128(&[&rows.to_le_bytes()[..], &end.encode()].concat()),
        }
    }

    /// The digest of the result of a [`RowRead`](super::RowRead), by whatever path it was read; the
    /// same in all releases. It covers the same cells as [`ReadResult::digest`].
    ///
    /// A result with its row is complete, wherever it says that it ends. One that ended before it
    /// came to the row differs from that of an absent row.
    #[must_use]
    pub fn row_digest(&self) -> u128 {
        let is_cut_short = self.rows == 0 && self.more.is_some();
        xxh3_128(&self.items) ^ u128::from(is_cut_short)
    }

    /// Whether both have the same rows and end at the same place; what equal [digests](ReadResult::digest) say.
    #[must_use]
    pub fn has_same_rows(&self, other: &Self) -> bool {
        self.items == other.items
            && self.more == other.more
            && self.stats.rejected == other.stats.rejected
    }

    /// Appends the bytes that go to another shard or node.
    pub fn encode(&self, out: &mut Vec<u8>) {
        match self.stats.rejected {
            0 => out.push(RESULT_FORMAT),
            rejected => {
                out.push(RESULT_FORMAT_REJECTED);
                out.extend(rejected.to_le_bytes());
            }
        }
        let flag = |set: bool, flag: u8| if set { flag } else { 0 };
        out.push(
            flag(self.more.is_some(), FLAG_MORE)
                | flag(self.stats.is_index_building, FLAG_INDEX_BUILDING),
        );
        if let Some(position) = &self.more {
            put_bytes(out, &position.encode());
        }
        for number in [
            self.rows,
            self.stats.partitions,
            self.stats.rows_scanned,
            self.stats.tombstones,
        ] {
            put_varint(out, number);
        }
        put_bytes(out, &self.items);
    }

    /// Reads an answer that fills `bytes`, sharing its memory, and checks every row.
    ///
    /// # Errors
    /// [`DecodeError`] says what is wrong.
    pub fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        const WHAT: &str = "a read result";
        let mut reader = Reader::new(bytes);
        let rejected = match reader.byte().or_truncated(WHAT)? {
            RESULT_FORMAT => 0,
            RESULT_FORMAT_REJECTED => u128::from_le_bytes(reader.array().or_truncated(WHAT)?),
            found => return Err(DecodeError::UnknownFormat { what: WHAT, found }),
        };
        let flags = reader.byte().or_truncated(WHAT)?;
        let more = match flags & !FLAG_INDEX_BUILDING {
            0 => None,
            FLAG_MORE => Some(Position::decode(reader.bytes().or_truncated(WHAT)?)?.into()),
            _ => {
                return Err(DecodeError::Invalid {
                    what: "unknown end marker in a read result",
                });
            }
        };
        let mut number = || reader.varint().or_truncated(WHAT);
        let rows = number()?;
        let stats = ReadStats {
            partitions: number()?,
            rows_scanned: number()?,
            tombstones: number()?,
            rejected,
            is_index_building: flags & FLAG_INDEX_BUILDING != 0,
            last_expiry: Seconds(0),
            hidden_expiry: Seconds(0),
        };
        let items = reader.bytes().or_truncated(WHAT)?;
        reader.finish(WHAT)?;
        if check_items(items)? != rows {
            return Err(DecodeError::Invalid {
                what: "row count mismatch in a read result",
            });
        }
        let items = if items.is_empty() {
            Bytes::new()
        } else {
            bytes.slice_ref(items)
        };
        Ok(Self {
            items,
            rows,
            more,
            stats,
        })
    }
}

impl<'a> IntoIterator for &'a ReadResult {
    type Item = ResultRow<'a>;
    type IntoIter = ResultRows<'a>;

    fn into_iter(self) -> ResultRows<'a> {
        self.iter()
    }
}

/// The rows of a [`ReadResult`].
#[derive(Debug, Clone)]
pub struct ResultRows<'a> {
    reader: Reader<'a>,
    partition: Option<ResultPartition<'a>>,
}

impl<'a> Iterator for ResultRows<'a> {
    type Item = ResultRow<'a>;

    #[inline(always)]
    fn next(&mut self) -> Option<ResultRow<'a>> {
        loop {
            match self.reader.byte()? {
                ITEM_PARTITION => {
                    let token = Token(i64::from_le_bytes(self.reader.array()?));
                    let key = self.reader.bytes()?;
                    let row = self.reader.bytes()?;
                    let static_row = (!row.is_empty()).then(|| RowRef::trusted(row));
                    self.partition = Some(ResultPartition {
                        token,
                        key,
                        static_row,
                    });
                }
                ITEM_ROW => {
                    let clustering = Some(self.reader.bytes()?);
                    let len = u32::from_le_bytes(self.reader.array()?);
                    let row = self.reader.take(length_usize(len.into()))?;
                    let row = Some(RowRef::trusted(row));
                    return Some(ResultRow {
                        partition: self.partition?,
                        clustering,
                        row,
                    });
                }
                _alone => {
                    let partition = self.partition?;
                    return Some(ResultRow {
                        partition,
                        clustering: None,
                        row: None,
                    });
                }
            }
        }
    }
}

/// Appends the item that comes before the rows of a partition.
#[inline]
pub(super) fn put_partition(out: &mut Vec<u8>, token: Token, key: &[u8], static_row: &[u8]) {
    out.push(ITEM_PARTITION);
    out.extend_from_slice(&token.0.to_le_bytes());
    put_bytes(out, key);
    put_bytes(out, static_row);
}

/// How many bytes [`put_partition`] appends without a static row.
#[inline]
pub(super) fn partition_item_len(key: &[u8]) -> usize {
    1 + size_of::<i64>() + bytes_len(key) + 1
}

/// Appends the item of a row.
#[inline(always)]
pub(super) fn put_row(out: &mut Vec<u8>, key: &[u8], row: &[u8]) {
    out.push(ITEM_ROW);
    put_bytes(out, key);
    out.extend_from_slice(&length_u32(row.len()).to_le_bytes());
    out.extend_from_slice(row);
}

/// How many bytes [`put_row`] appends.
#[inline]
pub(super) fn row_item_len(key: &[u8], row_bytes: usize) -> usize {
    1 + bytes_len(key) + size_of::<u32>() + row_bytes
}

/// Checks items of a peer; answers the number of rows.
fn check_items(items: &[u8]) -> Result<u64, DecodeError> {
    const WHAT: &str = "the rows of a read result";
    let mut reader = Reader::new(items);
    let (mut partitions, mut rows) = (0, 0);
    while let Some(item) = reader.byte() {
        match item {
            ITEM_PARTITION => {
                reader.take(8).or_truncated(WHAT)?;
                reader.bytes().or_truncated(WHAT)?;
                let row = reader.bytes().or_truncated(WHAT)?;
                if !row.is_empty() {
                    RowRef::parse(row)?;
                }
                partitions += 1;
            }
            ITEM_ROW | ITEM_STATIC_ONLY if partitions == 0 => {
                return Err(DecodeError::Invalid {
                    what: "a row of a read result has no partition",
                });
            }
            ITEM_ROW => {
                reader.bytes().or_truncated(WHAT)?;
                let len = u32::from_le_bytes(reader.array().or_truncated(WHAT)?);
                let row = reader.take(length_usize(len.into()));
                RowRef::parse(row.or_truncated(WHAT)?)?;
                rows += 1;
            }
            ITEM_STATIC_ONLY => rows += 1,
            _ => {
                return Err(DecodeError::Invalid {
                    what: "unknown item in a read result",
                });
            }
        }
    }
    Ok(rows)
}
