//! ALTER TABLE ... RENAME. Rows are stored by the ID of their table and the numbers of their columns, so only names change.

use std::sync::Arc;

use super::table::no_column;
use crate::column::ColumnNumber;
use crate::error::SchemaError;
use crate::keyspace::Keyspace;
use crate::names;
use crate::staging::is_staging_name;
use crate::table::{Table, TableParts};

pub(super) fn rename_table(
    parts: &mut TableParts,
    keyspace: &Keyspace,
    name: &str,
) -> Result<(), SchemaError> {
    // Its name is what keeps its unmasked rows from all but superusers.
    if is_staging_name(&parts.name) {
        return Err(
            SchemaError::invalid("Cannot rename the staging table of a restore").at(&parts.name),
        );
    }
    names::check_table(name)?;
    if keyspace.tables.contains_key(name) {
        return Err(SchemaError::table_exists(&keyspace.name, name));
    }
    parts.name = Arc::from(name);
    parts.renames = parts.renames.saturating_add(1);
    Ok(())
}

/// Renames columns one after the other, so that a third name lets two swap theirs.
pub(super) fn rename_columns(
    parts: &mut TableParts,
    table: &Table,
    names: &[(String, String)],
    if_exists: bool,
) -> Result<(), SchemaError> {
    for (from, to) in names {
        names::check_column(to)?;
        let is_taken = parts.columns.iter().any(|column| *column.name == **to);
        let Some(column) = parts.columns.iter_mut().find(|one| *one.name == **from) else {
            if if_exists {
                continue;
            }
            return Err(no_column(table, from));
        };
        if is_taken {
            return Err(SchemaError::invalid(format!(
                "Cannot rename column {from} to {to} in table '{}.{}'; another column with that name already exists",
                table.keyspace, table.name
            ))
            .at(to));
        }
        column.name = Arc::from(to.as_str());
        if !column.is_key() {
            let (number, name) = (column.number, Arc::clone(&column.name));
            rename_dropped(parts, number, &name);
            parts.renames = parts.renames.saturating_add(1);
        }
    }
    for index in &mut parts.dependents.indexes {
        index.follow_columns(&parts.columns);
    }
    Ok(())
}

/// Keeps one name for each number and one number for each name, because ADD gives a column the number that its name has.
///
/// So an earlier drop of the renamed column follows it, and a dropped column gives its name up.
fn rename_dropped(parts: &mut TableParts, number: ColumnNumber, name: &Arc<str>) {
    let mut dropped = parts.dropped.iter();
    let displaced = dropped.find(|one| one.name == *name && one.number != number);
    let displaced = displaced.map(|one| (one.number, unused_name(parts, one.number)));
    for dropped in &mut parts.dropped {
        match &displaced {
            _ if dropped.number == number => dropped.name = Arc::clone(name),
            Some((other, unused)) if dropped.number == *other => dropped.name = Arc::clone(unused),
            Some(_) | None => {}
        }
    }
}

fn unused_name(parts: &TableParts, number: ColumnNumber) -> Arc<str> {
    let is_used = |name: &str| {
        let live = parts.columns.iter().map(|one| &one.name);
        let mut all = live.chain(parts.dropped.iter().map(|one| &one.name));
        all.any(|one| **one == *name)
    };
    let mut name = format!("dropped_column_{number}");
    while is_used(&name) {
        name.push('_');
    }
    name.into()
}
