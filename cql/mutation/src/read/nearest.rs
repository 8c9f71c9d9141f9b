//! `ORDER BY ... ANN OF`: what is searched for.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cql_schema::{ColumnId, ColumnKind, Table};
use cql_types::{PartitionKey, Seconds, Token};
use cql_vector::Similarity;

use super::columns::ColumnSet;
use super::command::{Partitions, ReadCommand};
use super::filter::{FilterRow, column_value, decode_column, encode_column};
use super::result::{ReadResult, ResultRow};
use crate::clustering::{Slice, Slices};
use crate::codec::{DecodeError, OrTruncated as _, Reader, put_bytes, put_varint};

/// The vector whose nearest rows a read wants.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Nearest {
    /// The column that is compared with it.
    pub column: ColumnId,
    /// That of the column's index.
    pub similarity: Similarity,
    /// A value of the column's type.
    pub vector: Bytes,
    /// For [`Partitions::Range`]: the tokens in it that are searched, first and last, ascending. A replica searches all its
    /// tablets at once.
    pub ranges: Vec<(Token, Token)>,
}

impl Nearest {
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        encode_column(self.column, out);
        out.push(match self.similarity {
            Similarity::Cosine => 0,
            Similarity::Euclidean => 1,
            Similarity::DotProduct => 2,
        });
        put_bytes(out, &self.vector);
        put_varint(out, self.ranges.len() as u64);
        for (first, last) in &self.ranges {
            out.extend(
                [first, last]
                    .into_iter()
                    .flat_map(|token| token.0.to_be_bytes()),
            );
        }
    }

    pub(super) fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        const WHAT: &str = "a vector search";
        let column = decode_column(reader)?;
        let similarity = match reader.byte().or_truncated(WHAT)? {
            0 => Similarity::Cosine,
            1 => Similarity::Euclidean,
            2 => Similarity::DotProduct,
            _ => {
                return Err(DecodeError::Invalid {
                    what: "unknown similarity function",
                });
            }
        };
        let vector = Bytes::copy_from_slice(reader.bytes().or_truncated(WHAT)?);
        let mut ranges: Vec<(Token, Token)> = Vec::new();
        for _ in 0..reader.count(2 * size_of::<i64>()).or_truncated(WHAT)? {
            let mut token = || {
                reader
                    .array()
                    .or_truncated(WHAT)
                    .map(i64::from_be_bytes)
                    .map(Token)
            };
            let (first, last) = (token()?, token()?);
            if first > last || ranges.last().is_some_and(|(_, before)| *before >= first) {
                return Err(DecodeError::NotAscending { what: WHAT });
            }
            ranges.push((first, last));
        }
        Ok(Self {
            column,
            similarity,
            vector,
            ranges,
        })
    }

    /// Whether all rows of a partition have one vector.
    #[must_use]
    pub fn is_per_partition(&self, table: &Table) -> bool {
        let column = table.column_by_id(self.column);
        column.is_some_and(|column| {
            matches!(column.kind, ColumnKind::PartitionKey | ColumnKind::Static)
        })
    }

    /// The columns that it takes to filter and to rank the rows of a command.
    #[must_use]
    pub fn columns(&self, command: &ReadCommand) -> ColumnSet {
        let filtered = command.filter.comparisons().iter().map(|one| one.column);
        let cells = filtered
            .chain([self.column])
            .filter_map(|column| match column {
                ColumnId::Cell(number) => Some(number),
                ColumnId::PartitionKey(_) | ColumnId::Clustering(_) => None,
            });
        cells.collect()
    }

    /// The values of its column in a result.
    pub fn vectors<'r>(
        &'r self,
        table: &'r Table,
        result: &'r ReadResult,
        now: Seconds,
    ) -> impl Iterator<Item = Bytes> {
        result.iter().filter_map(move |row| {
            let key = result.partition_key(&row.partition)?;
            self.value(table, (&key, &row), now)
                .map(|value| Bytes::copy_from_slice(&value))
        })
    }

    pub(super) fn value<'r>(
        &self,
        table: &'r Table,
        (key, row): (&'r PartitionKey, &ResultRow<'r>),
        now: Seconds,
    ) -> Option<Cow<'r, [u8]>> {
        let subject = FilterRow {
            key,
            clustering: row.clustering,
            static_row: row.partition.static_row,
            row: row.row,
            now,
        };
        column_value(self.column, table, &subject).map(|(_, value)| value)
    }

    /// The plain read of some candidates of a search; one without a clustering key stands for its partition.
    #[must_use]
    pub fn read_of<'r>(
        &self,
        table: &Table,
        search: &ReadCommand,
        rows: impl IntoIterator<Item = (Token, &'r PartitionKey, Option<&'r [u8]>)>,
    ) -> ReadCommand {
        let is_per_partition = self.is_per_partition(table);
        let mut partitions: BTreeMap<(Token, &PartitionKey), Vec<Slice>> = BTreeMap::new();
        for (token, key, clustering) in rows {
            match clustering.filter(|_| !is_per_partition) {
                Some(row) if search.slices.contains(row) => {
                    partitions
                        .entry((token, key))
                        .or_default()
                        .push(Slice::row(row));
                }
                Some(_) => {}
                None => partitions
                    .entry((token, key))
                    .or_default()
                    .extend_from_slice(search.slices.as_slice()),
            }
        }
        let keys = partitions
            .keys()
            .map(|(_, key)| PartitionKey::clone(key))
            .collect();
        let named = partitions
            .into_iter()
            .map(|((_, key), slices)| (key.clone(), Slices::new(slices)));
        let has_clustering = !table.clustering().is_empty();
        ReadCommand {
            partitions: Partitions::Keys(keys),
            slices: if has_clustering {
                search.slices.clone()
            } else {
                Slices::new([Slice::row(&[])])
            },
            rows: has_clustering.then(|| Arc::new(named.collect())),
            per_partition_limit: search.row_limit.filter(|_| is_per_partition),
            row_limit: None,
            nearest: None,
            resume: None,
            columns: search.columns.clone(),
            filter: search.filter.clone(),
            narrowing: None,
            ..*search
        }
    }
}
