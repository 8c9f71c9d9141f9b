//! Iterates over the partitions, rows and tombstones of a key range, in key order.
//!
//! A partition gives its header, then its range tombstones in chunks, then its rows. A large row
//! comes once, at the place of its head, and the scan skips its parts. Small rows are lent without
//! a copy, since nearly all entries are small rows.

use std::ops::ControlFlow;

use backend::Direction;
use bytes::Bytes;
use cql_mutation::{Deletion, RangeChunks, RowRef};
use cql_types::{PartitionKey, Token};

use crate::error::StorageError;
use crate::key::{Kind, PartitionPrefix, STATIC_ROW, parse_front, prefix_len};
use crate::large_row::LargeRow;
use crate::long_keys::{KeyScan, Reader};
use crate::value::decode_header;

/// The partition that an entry belongs to.
#[derive(Clone, Debug)]
pub struct StoredPartition {
    /// Its token.
    pub token: Token,
    /// Its key.
    pub key: PartitionKey,
    /// What the keys of its entries begin with.
    pub prefix: PartitionPrefix,
}

impl StoredPartition {
    /// Reads it at the front of an entry's key.
    pub fn of(entry_key: &[u8]) -> Result<Self, StorageError> {
        let (_, token, key, prefix) = parse_front(entry_key).ok_or_else(damaged_key)?;
        Ok(Self { token, key, prefix })
    }

    /// The kind and the clustering in the key of one of its entries.
    #[inline]
    pub fn split<'k>(&self, entry_key: &'k [u8]) -> Result<(Kind, &'k [u8]), StorageError> {
        self.prefix.split(entry_key).ok_or_else(damaged_key)
    }
}

const fn damaged_key() -> StorageError {
    StorageError::corrupt("a key")
}

/// A header, a chunk of range tombstones or a large row, which is not decoded yet.
pub struct Item {
    /// The partition that has it.
    pub partition: StoredPartition,
    /// The key of its entry, at which a later scan can resume.
    pub key: Vec<u8>,
    value: Bytes,
}

/// What an [`Item`] holds.
pub enum Content<'a> {
    /// What applies to the whole partition.
    Header(Header<'a>),
    /// A chunk of range tombstones, for [`add_chunk`](crate::range_tombstones::add_chunk).
    Tombstones(&'a [u8]),
    /// A large row, after its clustering key.
    LargeRow(&'a [u8], LargeRow<'a>),
}

/// The header of a partition.
pub struct Header<'a> {
    /// The partition tombstone.
    pub deletion: Option<Deletion>,
    /// The static row.
    pub static_row: Option<StaticRow<'a>>,
    /// Whether chunks of range tombstones follow.
    pub has_range_tombstones: bool,
}

/// A static row of any size.
pub enum StaticRow<'a> {
    /// The header has all its cells.
    Small(RowRef<'a>),
    /// Its cells are in parts.
    Large(LargeRow<'a>),
}

impl Item {
    /// The bytes of its partition key, clustering and value, without the parts of a large row.
    pub fn bytes(&self) -> usize {
        let clustering = self.partition.prefix.split(&self.key);
        let clustering = clustering.map_or(0, |(_, clustering)| clustering.len());
        self.partition.key.as_bytes().len() + clustering + self.value.len()
    }

    /// Decodes it. A large row reads its cells from `reader`, which must be that of the scan.
    pub fn content(&self, reader: &Reader) -> Result<Content<'_>, StorageError> {
        let large =
            |head, clustering| LargeRow::new(head, reader, &self.partition.prefix, clustering);
        Ok(match self.partition.split(&self.key)? {
            (Kind::Header, _) => {
                let header = decode_header(&self.value)?;
                Content::Header(Header {
                    deletion: header.deletion,
                    static_row: header.static_row.map(|row| {
                        if row.is_head() {
                            StaticRow::Large(large(row, STATIC_ROW))
                        } else {
                            StaticRow::Small(row)
                        }
                    }),
                    has_range_tombstones: header.ranges != RangeChunks::Absent,
                })
            }
            (Kind::Chunk, _) => Content::Tombstones(&self.value),
            (Kind::Row, clustering) => {
                Content::LargeRow(clustering, large(RowRef::trusted(&self.value), clustering))
            }
            (Kind::Part, _) => unreachable!("a scan skips the parts of large rows"),
        })
    }

    /// The header of a partition, if a scan from `start` begins behind it.
    pub fn header_before(reader: &Reader, start: &[u8]) -> Result<Option<Self>, StorageError> {
        let Ok(partition) = StoredPartition::of(start) else {
            return Ok(None);
        };
        let key = partition.prefix.header().to_vec();
        if key[..] >= *start {
            return Ok(None);
        }
        Ok(reader.get(&key)?.map(|value| Self {
            partition,
            key,
            value,
        }))
    }

    /// The chunk of range tombstones before `start`, if a scan from there begins among the chunks of a partition.
    pub fn tombstones_before(reader: &Reader, start: &[u8]) -> Result<Option<Self>, StorageError> {
        let Ok(partition) = StoredPartition::of(start) else {
            return Ok(None);
        };
        if !matches!(partition.prefix.split(start), Some((Kind::Chunk, _))) {
            return Ok(None);
        }
        let (first, _) = partition.prefix.chunks();
        let mut before = reader.scan(first, start.to_vec(), Direction::Reverse)?;
        Ok(before.next()?.map(|(key, value)| Self {
            partition,
            key: key.to_vec(),
            value,
        }))
    }
}

/// A forward scan over the rows of a space, including tombstones.
pub struct RangeScan<'r> {
    reader: &'r Reader,
    entries: KeyScan,
    end: Vec<u8>,
}

impl<'r> RangeScan<'r> {
    /// Covers the entries with keys from `start` up to but not including `end`.
    pub fn new(reader: &'r Reader, start: Vec<u8>, end: Vec<u8>) -> Result<Self, StorageError> {
        let entries = reader.scan(start, end.clone(), Direction::Forward)?;
        Ok(Self {
            reader,
            entries,
            end,
        })
    }

    /// Lends `small_row` the key and the cells of each small row up to the next item, and returns that item.
    ///
    /// Returns `None` at the end of the range, or when `small_row` breaks.
    pub fn next_item(
        &mut self,
        mut small_row: impl FnMut(&[u8], RowRef<'_>) -> Result<ControlFlow<()>, StorageError>,
    ) -> Result<Option<Item>, StorageError> {
        loop {
            let (mut other, mut failure) = (None, None);
            self.entries.visit(|key, value| {
                let kind = prefix_len(key).and_then(|at| key.get(at)).copied();
                let row = RowRef::trusted(value);
                if kind == Some(Kind::Row.byte()) && !row.is_head() {
                    return small_row(key, row).unwrap_or_else(|error| {
                        failure = Some(error);
                        ControlFlow::Break(())
                    });
                }
                let is_part = kind == Some(Kind::Part.byte());
                let value = if is_part { &[] } else { value };
                other = Some((key.to_vec(), Bytes::copy_from_slice(value)));
                ControlFlow::Break(())
            })?;
            let Some((key, value)) = other else {
                return failure.map_or(Ok(None), Err);
            };
            let partition = StoredPartition::of(&key)?;
            if partition.split(&key)?.0 != Kind::Part {
                return Ok(Some(Item {
                    partition,
                    key,
                    value,
                }));
            }
            // The parts of all large rows lie at the end of their partition.
            let (behind, end) = (partition.prefix.end(), self.end.clone());
            self.entries = self.reader.scan(behind, end, Direction::Forward)?;
        }
    }
}
