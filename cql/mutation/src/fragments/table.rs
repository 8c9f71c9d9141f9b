//! The columns of mutation fragments.

use cql_schema::{ColumnNumber, Table, TablePartsError};
use cql_types::{CqlType, Seconds, WriteTime, decode_bound};

use super::json;
use crate::read::ColumnSet;
use crate::row::{Deletion, RowBuf, RowBuilder, RowRef};

/// The table of the fragments of `base`, with its id and partition key.
///
/// All other columns are regular, since a bound has only a prefix of the clustering key. Their numbers are the order of `SELECT *`.
///
/// # Errors
/// `base` has too many key columns.
pub fn fragments_table(base: &Table) -> Result<Table, TablePartsError> {
    let unique = |name: &str| {
        let mut name = name.to_owned();
        while base
            .column(&name)
            .is_some_and(|column| column.number == ColumnNumber::KEY)
        {
            name.push('_');
        }
        name
    };
    let mut table = Table::builder(&base.keyspace, &base.name)
        .id(base.id)
        .version(base.version)
        .partitioner(base.partitioner)
        .options(base.options.clone())
        .regular(&unique("mutation_source"), CqlType::Text)
        .regular(&unique("partition_region"), CqlType::TinyInt);
    for column in base.partition_key() {
        table = table.partition_key(&column.name, column.ty.clone());
    }
    for column in base.clustering() {
        table = table.regular(&column.name, column.ty.clone());
    }
    table
        .regular(&unique("position_weight"), CqlType::TinyInt)
        .regular(&unique("metadata"), CqlType::Text)
        .regular(&unique("mutation_fragment_kind"), CqlType::Text)
        .regular(&unique("value"), CqlType::Text)
        .build()
}

#[derive(Clone, Copy)]
pub(super) enum Fragment<'a> {
    PartitionStart(Option<Deletion>),
    StaticRow(RowRef<'a>),
    Row(&'a [u8], RowRef<'a>),
    /// The range tombstone from this position on.
    RangeChange(&'a [u8], Option<Deletion>),
    PartitionEnd,
}

impl Fragment<'_> {
    /// Its row in [`fragments_table`].
    pub(super) fn to_row(self, base: &Table, wanted: &ColumnSet, now: Seconds) -> RowBuf {
        let types = base.clustering_types();
        let (region, kind, key, weight) = match self {
            Self::PartitionStart(_) => (0, "partition start", Vec::new(), None),
            Self::StaticRow(_) => (1, "static row", Vec::new(), None),
            Self::Row(key, _) => (2, "clustering row", decode_bound(types, key).0, Some(0_i8)),
            Self::RangeChange(position, _) => {
                let (prefix, is_after) = decode_bound(types, position);
                (
                    2,
                    "range tombstone change",
                    prefix,
                    Some(if is_after { 1 } else { -1 }),
                )
            }
            Self::PartitionEnd => (3, "partition end", Vec::new(), None),
        };
        let (metadata, value) = match self {
            Self::PartitionStart(deletion) | Self::RangeChange(_, deletion) => {
                (Some(json::tombstone(deletion)), None)
            }
            Self::StaticRow(row) | Self::Row(_, row) => (
                Some(json::metadata(base, row, now)),
                Some(json::values(base, row, now)),
            ),
            Self::PartitionEnd => (None, None),
        };
        let mut cells = vec![Some(b"merged".to_vec()), Some(vec![region])];
        cells.extend(
            key.into_iter()
                .map(Some)
                .chain(std::iter::repeat(None))
                .take(types.len()),
        );
        cells.extend([
            weight.map(|weight| weight.to_be_bytes().into()),
            metadata.map(String::into_bytes),
            Some(kind.into()),
            value.map(String::into_bytes),
        ]);
        let mut row = RowBuilder::new();
        for (cell, number) in cells.into_iter().zip((0..).map(ColumnNumber)) {
            if let Some(cell) = cell.filter(|_| wanted.contains(number)) {
                row.set(number, WriteTime(0), &cell);
            }
        }
        row.finish()
    }
}
