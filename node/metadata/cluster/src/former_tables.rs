//! The types that names had before renames, as `system.messina_former_tables` says.
//!
//! Drivers keep the types of bind markers for as long as a statement keeps its ID, and a rename can give a name another type.
//! So the first type of each name is kept, and statements that bind another one get another ID.
//!
//! A dropped table leaves its types too, because a rename may take its name. If `CREATE` takes it instead, they are forgotten,
//! and statements keep their IDs as in Cassandra.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_schema::{Column, Delta, Diff, Keyspace, Table};
use cql_types::{CqlType, WriteTime};
use node_env::{ColdFromIter as _, ColdSort as _};
use system_tables::system::messina_former_tables as former;
use system_tables::{Change, Group0, TableError};

use crate::feature::ClusterFeature;
use crate::state::ClusterState;

/// How many names that no table has a keyspace remembers.
const FREE_NAMES_MAX: usize = 1_000;

/// A longer row forgets the names that no column has, so that it never makes a change too large.
const ROW_BYTES_MAX: usize = 256 << 10;

/// The rows of a keyspace, by the name of the table.
type Rows = BTreeMap<String, former::Row>;

/// A type as far as the encoding of its values depends on it. Fields that are added to a user type do not change that.
#[must_use]
pub fn wire_type(ty: &CqlType) -> String {
    ty.freeze().to_string()
}

fn former_table(state: &ClusterState, keyspace: &str, name: &str) -> Option<former::Row> {
    let key = former::Key {
        keyspace_name: keyspace.to_owned(),
    };
    let place = former::Clustering {
        table_name: name.to_owned(),
    };
    former::read_row(&*state.system_cache, &key, &place).ok()?
}

/// Whether a table of this name has seen a rename.
#[must_use]
pub fn was_renamed(state: &ClusterState, keyspace: &str, name: &str) -> bool {
    former_table(state, keyspace, name).is_some_and(|row| row.is_renamed)
}

/// The columns of a table whose names had another type before a rename.
#[must_use]
pub fn retyped_columns<'t>(state: &ClusterState, table: &'t Table) -> Vec<&'t Column> {
    let Some(row) = former_table(state, &table.keyspace, &table.name) else {
        return Vec::new();
    };
    let is_retyped = |column: &&Column| {
        let first = row.column_types.get(&*column.name);
        first.is_some_and(|first| *first != wire_type(&column.ty))
    };
    Vec::from_iter(table.columns().iter().filter(is_retyped))
}

/// The rows that keep the types of the names which a delta frees.
///
/// # Errors
/// The stored rows are damaged.
pub fn former_table_rows(
    delta: &Delta,
    state: &ClusterState,
    at: WriteTime,
) -> Result<Change<Group0>, TableError> {
    let mut change = Change::new();
    // A statement changes only one keyspace.
    let name = delta.done.as_ref().map(|done| &done.keyspace);
    let Some(name) = name.filter(|_| state.feature_enabled(ClusterFeature::Renames)) else {
        return Ok(change);
    };
    let key = former::Key {
        keyspace_name: name.to_string(),
    };
    let stored = || former::read(&*state.system_cache, &key);
    let Some(keyspace) = delta.schema.keyspace(name) else {
        if !stored()?.is_empty() {
            change.add(former::delete_partition(&key, at));
        }
        return Ok(change);
    };
    let tables = delta.tables.iter().flat_map(|diff| match diff {
        Diff::Created(table) | Diff::Dropped(table) => [table, table],
        Diff::Updated { before, after } => [before, after],
    });
    let touched = tables.filter_map(|table| former_table(state, name, &table.name));
    let mut before = Rows::cold_from_iter(touched.map(|row| (row.table_name.clone(), row)));
    let mut after = before.clone();
    for diff in &delta.tables {
        follow(&mut after, diff, at);
    }
    // Most statements add no row, and so need not read the others.
    if after.keys().any(|name| !before.contains_key(name)) {
        for row in stored()? {
            if !before.contains_key(&row.table_name) {
                // Only their names and ages matter here.
                let row = former::Row {
                    column_types: BTreeMap::new(),
                    ..row
                };
                before.insert(row.table_name.clone(), row.clone());
                after.insert(row.table_name.clone(), row);
            }
        }
        forget_oldest(&mut after, keyspace);
    }
    for (name, row) in &before {
        if !after.contains_key(name) {
            change.add(former::delete_row(&key, &row.clustering(), at));
        }
    }
    for (name, row) in &after {
        if before.get(name) != Some(row) {
            change.add(former::upsert(&key, row, at));
        }
    }
    Ok(change)
}

fn follow(rows: &mut Rows, diff: &Diff<Table>, at: WriteTime) {
    match diff {
        // No statement names the table of an index.
        _ if diff.outcome().1.is_index() => {}
        Diff::Created(table) => {
            if rows.get(&*table.name).is_some_and(|row| !row.is_renamed) {
                rows.remove(&*table.name);
            }
        }
        Diff::Dropped(table) => {
            if is_too_long(remember(rows, table, at)) {
                rows.remove(&*table.name);
            }
        }
        Diff::Updated { before, after } if is_rename(before, after) => {
            remember(rows, before, at).is_renamed = true;
            if let Some(taken) = rows.get_mut(&*after.name) {
                taken.is_renamed = true;
            }
        }
        Diff::Updated { .. } => {}
    }
}

fn is_rename(before: &Table, after: &Table) -> bool {
    fn key(table: &Table) -> impl Iterator<Item = &Arc<str>> {
        let columns = table.partition_key().iter().chain(table.clustering());
        columns.map(|column| &column.name)
    }
    before.name != after.name || before.renames != after.renames || key(before).ne(key(after))
}

/// Adds the types of the names that the row of a table lacks.
fn remember<'r>(rows: &'r mut Rows, table: &Table, at: WriteTime) -> &'r mut former::Row {
    let row = rows
        .entry(table.name.to_string())
        .or_insert_with(|| former::Row {
            table_name: table.name.to_string(),
            changed_at: at.0,
            column_types: BTreeMap::new(),
            is_renamed: false,
        });
    row.changed_at = at.0;
    let live = table.columns().iter().map(|one| (&one.name, &one.ty));
    for (name, ty) in live.chain(table.dropped.iter().map(|one| (&one.name, &one.ty))) {
        let first = row.column_types.entry(name.to_string());
        first.or_insert_with(|| wire_type(ty));
    }
    if is_too_long(row) {
        row.column_types
            .retain(|name, _| table.column(name).is_some());
    }
    row
}

fn is_too_long(row: &former::Row) -> bool {
    let lengths = row
        .column_types
        .iter()
        .map(|(name, ty)| name.len() + ty.len());
    lengths.sum::<usize>() > ROW_BYTES_MAX
}

/// Bounds the rows of free names. That of a name in use stays, because the IDs of statements depend on it.
fn forget_oldest(rows: &mut Rows, keyspace: &Keyspace) {
    let free = rows
        .iter()
        .filter(|(name, _)| keyspace.table(name).is_none());
    let mut free = Vec::from_iter(free.map(|(name, row)| (row.changed_at, name.clone())));
    free.cold_sort();
    for (_, name) in free.iter().rev().skip(FREE_NAMES_MAX) {
        rows.remove(name);
    }
}
