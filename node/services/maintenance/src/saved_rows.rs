//! The rows of a staging table, and whether the table that they were saved from would take them now.

use std::collections::BTreeMap;

use cql_mutation::{ClusteringKey, Column, Position, Row, RowBuf, RowName, RowRef, Value};
use cql_plan::check_restored_value;
use cql_schema::Table;
use cql_types::{CqlType, PartitionKey, Seconds, decode_clustering, quoted, to_literal};
use node_coordinator::ReadPage;
use node_expiry::has_expired;

/// A longer value of a key is cut in a message.
const LITERAL_CHARS_MAX: usize = 200;

/// What a page has of one partition.
pub(crate) struct SavedPartition {
    pub(crate) key: PartitionKey,
    /// Only the first page of a partition has it.
    pub(crate) static_row: Option<RowBuf>,
    pub(crate) rows: Vec<(ClusteringKey, RowBuf)>,
}

/// Copies the rows of a page that began at `resumed`.
pub(crate) fn partitions_of(page: &ReadPage, resumed: Option<&Position>) -> Vec<SavedPartition> {
    let mut partitions = Vec::<SavedPartition>::new();
    for found in page.parts.iter().flatten() {
        let last = partitions.last();
        if last.is_none_or(|last| last.key.as_bytes() != found.partition.key) {
            let Ok(key) = PartitionKey::from_slice(found.partition.key) else {
                continue;
            };
            let is_continued = resumed.is_some_and(|at| at.key == key && at.partition_has_rows);
            let static_row = found.partition.static_row.filter(|_| !is_continued);
            partitions.push(SavedPartition {
                key,
                static_row: static_row.map(RowRef::to_buf),
                rows: Vec::new(),
            });
        }
        if let Some((partition, (key, row))) =
            partitions.last_mut().zip(found.clustering.zip(found.row))
        {
            partition.rows.push((ClusteringKey::new(key), row.to_buf()));
        }
    }
    partitions
}

/// Whether the rows of a staging table fit a table: all but the numbers of their columns are the same.
pub(crate) fn has_same_columns(staging: &Table, table: &Table) -> bool {
    staging.columns().iter().all(|column| {
        table.column(&column.name).is_some_and(|other| {
            (other.kind, other.position, other.order, &other.ty)
                == (column.kind, column.position, column.order, &column.ty)
        })
    }) && staging.columns().len() == table.columns().len()
}

/// A row of a staging table with the column numbers of `table`.
pub(crate) fn renumbered(staging: &Table, table: &Table, row: RowRef<'_>) -> Row {
    let mut row = Row::from(row);
    let mut columns = BTreeMap::new();
    for column in staging.statics().iter().chain(staging.regulars()) {
        let number = table.column(&column.name).map(|other| other.number.0);
        columns.extend(number.zip(row.columns.remove(&column.number.0)));
    }
    Row { columns, ..row }
}

fn simple_value<'r>(row: &'r Row, column: &cql_schema::Column) -> Option<&'r [u8]> {
    match row.columns.get(&column.number.0)? {
        Column::Simple(cell) => match &cell.value {
            Value::Live(bytes) => Some(bytes),
            Value::Expired | Value::Tombstone(_) => None,
        },
        Column::Complex { .. } => None,
    }
}

/// Whether the table's TTL column would delete a row again at once.
pub(crate) fn is_past_its_ttl(table: &Table, row: &Row, now: Seconds) -> bool {
    table.ttl_column().is_some_and(|column| {
        simple_value(row, column).is_some_and(|value| has_expired(&column.ty, value, now))
    })
}

/// The columns of a row's primary key with their values. A static row has only those of the partition key.
fn key_values<'t>(
    table: &'t Table,
    key: &PartitionKey,
    name: &RowName,
) -> Vec<(&'t cql_schema::Column, Vec<u8>)> {
    let partition = key.components(table.partition_key().len());
    let partition = partition.into_iter().flatten().map(<[u8]>::to_vec);
    let clustering = name
        .as_ref()
        .and_then(|name| decode_clustering(table.clustering_types(), name).ok());
    let clustering = table
        .clustering()
        .iter()
        .zip(clustering.unwrap_or_default());
    let both = table.partition_key().iter().zip(partition);
    both.chain(clustering).collect()
}

/// Why an INSERT of a row would be refused before it is sent.
pub(crate) fn violation(
    table: &Table,
    key: &PartitionKey,
    name: &RowName,
    row: &Row,
) -> Option<String> {
    let keys = key_values(table, key, name);
    let keys = keys
        .iter()
        .map(|(column, value)| (*column, Some(value.as_slice())));
    let columns = if name.is_some() {
        table.regulars()
    } else {
        table.statics()
    };
    let cells = columns.iter().map(|one| (one, simple_value(row, one)));
    let mut values = keys.chain(cells);
    let error = values.find_map(|(column, value)| check_restored_value(table, column, value).err());
    error.map(|error| error.message)
}

fn short_literal(ty: &CqlType, value: &[u8]) -> String {
    let mut literal = to_literal(ty, value);
    if let Some((end, _)) = literal.char_indices().nth(LITERAL_CHARS_MAX) {
        literal.replace_range(end.., "...");
    }
    literal
}

/// `p = 1 AND c = 'a': why`. The command escapes it for its terminal.
pub(crate) fn refusal(table: &Table, key: &PartitionKey, name: &RowName, why: &str) -> String {
    let values = key_values(table, key, name);
    let relations = values.iter().map(|(column, value)| {
        let literal = short_literal(&column.ty, value);
        format!("{} = {literal}", quoted(&column.name))
    });
    let kind = if name.is_some() { "" } else { " (static)" };
    let relations = Vec::from_iter(relations).join(" AND ");
    format!("{relations}{kind}: {why}")
}
