//! The stored header of a partition: its deletion, its static row, and whether range tombstones follow.
//!
//! ```text
//! format 01   flags   [deletion]   [static row, to the end]
//! ```
//!
//! A partition has a header exactly if it has one of the three, so a missing header proves that a read
//! of rows needs neither deletions nor static cells.

use crate::codec::{DecodeError, OrTruncated as _, Reader};
use crate::range::{put_deletion, take_deletion};
use crate::row::{Deletion, RowRef};

/// The format byte of a partition header.
pub const PARTITION_HEADER_FORMAT: u8 = 1;

const FLAG_DELETION: u8 = 0x01;
const FLAG_STATIC: u8 = 0x02;
const FLAG_RANGES: u8 = 0x04;

/// Whether a partition has range tombstone chunks beside its header.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum RangeChunks {
    /// There are none.
    #[default]
    Absent,
    /// There may be some.
    Present,
}

/// The header of a partition, decoded; the static row stays where it lies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PartitionHeader<'a> {
    /// The deletion of the partition.
    pub deletion: Option<Deletion>,
    /// The static row, or its head if it is a large one.
    pub static_row: Option<RowRef<'a>>,
    /// Range tombstones.
    pub ranges: RangeChunks,
}

impl<'a> PartitionHeader<'a> {
    /// Whether the header says nothing and must not be stored.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Appends the bytes.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let mut flags = match self.ranges {
            RangeChunks::Absent => 0,
            RangeChunks::Present => FLAG_RANGES,
        };
        if self.deletion.is_some() {
            flags |= FLAG_DELETION;
        }
        if self.static_row.is_some() {
            flags |= FLAG_STATIC;
        }
        out.extend_from_slice(&[PARTITION_HEADER_FORMAT, flags]);
        if let Some(deletion) = self.deletion {
            put_deletion(deletion, out);
        }
        if let Some(row) = self.static_row {
            out.extend_from_slice(row.as_bytes());
        }
    }

    /// Reads and checks a header.
    ///
    /// # Errors
    /// [`DecodeError`] says what is wrong.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        Self::decode_checking::<true>(bytes)
    }

    /// As [`PartitionHeader::decode`], but it [trusts](RowRef::trusted) the elements of static collections, as a read does
    /// those of any stored row. Checking them would cost each read of the partition all of them.
    ///
    /// # Errors
    /// [`DecodeError`] says what is wrong.
    pub fn decode_for_read(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        Self::decode_checking::<false>(bytes)
    }

    fn decode_checking<const ELEMENTS: bool>(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        const WHAT: &str = "a partition header";
        let mut reader = Reader::new(bytes);
        let format = reader.byte().or_truncated(WHAT)?;
        if format != PARTITION_HEADER_FORMAT {
            return Err(DecodeError::UnknownFormat {
                what: WHAT,
                found: format,
            });
        }
        let flags = reader.byte().or_truncated(WHAT)?;
        if flags & !(FLAG_DELETION | FLAG_STATIC | FLAG_RANGES) != 0 {
            return Err(DecodeError::UnknownFlags {
                what: WHAT,
                found: flags,
            });
        }
        let deletion = match flags & FLAG_DELETION {
            0 => None,
            _ => Some(take_deletion(&mut reader).or_truncated("a partition deletion")?),
        };
        let static_row = match flags & FLAG_STATIC {
            0 => None,
            _ => Some(RowRef::parse_stored::<ELEMENTS>(reader.rest())?),
        };
        if static_row.is_none() {
            reader.finish(WHAT)?;
        }
        let ranges = match flags & FLAG_RANGES {
            0 => RangeChunks::Absent,
            _ => RangeChunks::Present,
        };
        Ok(Self {
            deletion,
            static_row,
            ranges,
        })
    }
}

#[cfg(test)]
mod tests {
    use cql_schema::ColumnNumber;
    use cql_types::WriteTime;

    use super::*;
    use crate::row::{CellRef, RowBuilder};

    #[test]
    fn a_read_checks_the_static_columns_but_not_their_elements() {
        let (mut row, cell) = (RowBuilder::new(), CellRef::live(WriteTime(1), b"v"));
        for path in [b"key1", b"key2"] {
            row.element(ColumnNumber(1), path, cell);
        }
        let (row, mut bytes) = (row.finish(), Vec::new());
        let header = PartitionHeader {
            static_row: Some(row.as_ref()),
            ..PartitionHeader::default()
        };
        header.encode(&mut bytes);
        assert_eq!(PartitionHeader::decode_for_read(&bytes), Ok(header));
        assert!(PartitionHeader::decode_for_read(&bytes[..bytes.len() - 1]).is_err());

        // Only a walk over the elements finds that they no longer ascend.
        let first = bytes.windows(4).position(|path| path == b"key1").unwrap();
        bytes[first] = b'z';
        assert!(PartitionHeader::decode(&bytes).is_err());
        assert!(PartitionHeader::decode_for_read(&bytes).is_ok());
    }
}
