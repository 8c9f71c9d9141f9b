//! Which row an entry holds cells of, and the entries that hold the cells of a row.
//!
//! A *position* names a row without its space:
//!
//! ```text
//! [token][partition key] 00                 the static row
//! [token][partition key] 02 [clustering]    a row
//! ```

use backend::Direction;
use cql_mutation::{IndexedRow, PartitionHeader, RowRef, prefix_end};
use cql_schema::{ColumnNumber, Table};
use cql_types::{ClusteringDecoder, Space, split_partition_key};

use crate::error::StorageError;
use crate::key::{Kind, STATIC_ROW, SUB_PART, SUB_PIECE, SUB_ROW, prefix_len};
use crate::long_keys::Reader;

const SPACE_BYTES: usize = size_of::<u32>();
const TOKEN_BYTES: usize = size_of::<u64>();

/// The token and the partition key at the front of a position; `None` if it has no whole key.
#[inline]
pub fn partition_of(position: &[u8]) -> Option<&[u8]> {
    let (key, _) = split_partition_key(position.get(TOKEN_BYTES..)?).ok()?;
    position.get(..TOKEN_BYTES + key.len())
}

/// The column of the long value that an entry is a piece of; `None` for any other entry.
pub fn column_of_piece(table: &Table, key: &[u8]) -> Option<ColumnNumber> {
    let rest = key.get(prefix_len(key)?..)?;
    let rest = rest.strip_prefix(&[Kind::Part.byte()])?;
    let rest = match rest.strip_prefix(STATIC_ROW) {
        Some(rest) => rest,
        None => ClusteringDecoder::new(table.clustering_types(), rest)
            .skip_key()
            .ok()?,
    };
    let (length, rest) = rest.strip_prefix(&[SUB_PIECE])?.split_first_chunk::<4>()?;
    let (place, _number) = rest.split_last_chunk::<4>()?;
    let column = ColumnNumber(u16::from_be_bytes(*place.first_chunk::<2>()?));
    (place.len() == u32::from_be_bytes(*length) as usize).then_some(column)
}

/// The row that an entry of a table's space, or a position, belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowKey<'a> {
    /// The token and the encoded partition key.
    pub partition: &'a [u8],
    /// `None` for the static row.
    pub clustering: Option<&'a [u8]>,
    /// Where the entry begins, if it is a part of a large row.
    pub part: Option<&'a [u8]>,
}

impl<'a> RowKey<'a> {
    /// The inverse of [`position`](Self::position); `None` for other bytes.
    #[inline]
    pub fn of_position(position: &'a [u8]) -> Option<Self> {
        let partition = partition_of(position)?;
        let (kind, rest) = position.get(partition.len()..)?.split_first()?;
        let clustering = match Kind::from_byte(*kind)? {
            Kind::Header if rest.is_empty() => None,
            Kind::Row => Some(rest),
            Kind::Header | Kind::Chunk | Kind::Part => return None,
        };
        Some(Self {
            partition,
            clustering,
            part: None,
        })
    }

    /// `None` for entries without cells of their own: range tombstones, and pieces of long values.
    #[inline]
    pub fn of_entry(table: &Table, key: &'a [u8]) -> Option<Self> {
        let key = key.get(SPACE_BYTES..)?;
        let partition = partition_of(key)?;
        let (kind, rest) = key.get(partition.len()..)?.split_first()?;
        let (clustering, part) = match Kind::from_byte(*kind)? {
            Kind::Header => (None, None),
            Kind::Chunk => return None,
            Kind::Row => (Some(rest.split_last()?.1), None),
            Kind::Part => {
                let (clustering, rest) = match rest.strip_prefix(STATIC_ROW) {
                    Some(rest) => (None, rest),
                    None => {
                        let behind = ClusteringDecoder::new(table.clustering_types(), rest)
                            .skip_key()
                            .ok()?;
                        let (clustering, behind) = rest.split_at(rest.len() - behind.len());
                        (Some(clustering), behind)
                    }
                };
                (clustering, Some(rest.strip_prefix(&[SUB_PART])?))
            }
        };
        Some(Self {
            partition,
            clustering,
            part,
        })
    }

    /// Its position, in pieces.
    #[inline]
    pub fn position(&self) -> [&'a [u8]; 3] {
        const HEADER: &[u8] = &[Kind::Header.byte()];
        const ROW: &[u8] = &[Kind::Row.byte()];
        match self.clustering {
            None => [self.partition, HEADER, &[]],
            Some(clustering) => [self.partition, ROW, clustering],
        }
    }

    /// The key of the row, or of the header that has the static row.
    pub fn entry_key(&self, space: Space) -> Vec<u8> {
        let [partition, kind, clustering] = self.position();
        [
            &space.0.to_be_bytes(),
            partition,
            kind,
            clustering,
            &[SUB_ROW],
        ]
        .concat()
    }

    /// The keys of the row's parts, the end excluded.
    pub fn parts(&self, space: Space) -> (Vec<u8>, Vec<u8>) {
        let clustering = self.clustering.unwrap_or(STATIC_ROW);
        let start = [
            &space.0.to_be_bytes(),
            self.partition,
            &[Kind::Part.byte()],
            clustering,
            &[SUB_PART],
        ]
        .concat();
        let end = prefix_end(&start);
        (start, end)
    }

    /// Shows `is_wanted` the row's entry and then, if the row is large, its parts, until it accepts one.
    ///
    /// Returns whether it did; `None` if it has accepted none of the first `parts_max` parts.
    pub fn find(
        &self,
        reader: &Reader,
        table: &Table,
        space: Space,
        parts_max: usize,
        mut is_wanted: impl FnMut(&RowKey<'_>, &[u8]) -> bool,
    ) -> Result<Option<bool>, StorageError> {
        let Some(value) = reader.get(&self.entry_key(space))? else {
            return Ok(Some(false));
        };
        if is_wanted(self, &value) {
            return Ok(Some(true));
        }
        if !self
            .with_value(&value)
            .is_some_and(|found| found.row.is_head())
        {
            return Ok(Some(false));
        }
        let (start, end) = self.parts(space);
        let mut parts = reader.scan(start, end, Direction::Forward)?;
        for _ in 0..parts_max {
            let Some((key, value)) = parts.next()? else {
                return Ok(Some(false));
            };
            if RowKey::of_entry(table, &key).is_some_and(|part| is_wanted(&part, &value)) {
                return Ok(Some(true));
            }
        }
        Ok(None)
    }

    /// Joins the key with the row's cells.
    #[inline]
    pub fn with_row(&self, row: RowRef<'a>) -> IndexedRow<'a> {
        IndexedRow {
            partition: self.partition.get(TOKEN_BYTES..).unwrap_or_default(),
            clustering: self.clustering,
            part: self.part,
            row,
        }
    }

    /// The row in the value of its entry; `None` for a header that has none, or is damaged.
    #[inline]
    pub fn with_value(&self, value: &'a [u8]) -> Option<IndexedRow<'a>> {
        let row = match self.clustering.or(self.part) {
            Some(_) => RowRef::trusted(value),
            None => PartitionHeader::decode(value).ok()?.static_row?,
        };
        Some(self.with_row(row))
    }
}
