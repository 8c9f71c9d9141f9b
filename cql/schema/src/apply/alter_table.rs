//! ALTER TABLE: ADD, DROP, RENAME, masks, constraints, TTL, WITH.

use std::sync::Arc;

use cql_types::{ComponentOrder, CqlType, WriteTime};

use super::cdc_log::{check_not_log, follow_option};
use super::column_rules::{check_constraints, check_ttl_column, checked_mask};
use super::conversion::{check_views, set_mode};
use super::follow_base::{altered_index_tables, altered_views};
use super::rename::{rename_columns, rename_table};
use super::standby;
use super::table::{
    MAX_COLUMNS, check_counters, check_tombstone_gc, find, no_column, read_column,
    static_without_clustering,
};
use super::transaction::{Transaction, table_error};
use crate::annotation::Annotations;
use crate::apply::table::NOT_COMPACT;
use crate::change::{AlterTable, AlterTableAction, ColumnDefinition, PropertyValue};
use crate::column::{Column, ColumnKind, ColumnNumber, DroppedColumn};
use crate::delta::Delta;
use crate::error::SchemaError;
use crate::keyspace::Keyspace;
use crate::options::{Reader, TransactionalMode};
use crate::standby::Standby;
use crate::table::{Table, TableParts};
use crate::types;

pub(super) fn alter(
    alter: &AlterTable,
    transaction: &mut Transaction<'_>,
) -> Result<Delta, SchemaError> {
    let Some(keyspace) = transaction
        .keyspace_if(&alter.keyspace, alter.if_exists)?
        .cloned()
    else {
        return Ok(transaction.nothing());
    };
    let Some(table) = find(&keyspace, &alter.name, alter.if_exists)? else {
        return Ok(transaction.nothing());
    };
    if table.view.is_some() {
        return Err(SchemaError::invalid(
            "Cannot use ALTER TABLE on a materialized view; use ALTER MATERIALIZED VIEW instead",
        )
        .at(&alter.name));
    }
    check_not_log(table, "alter")?;
    let mut parts = table.to_parts();
    let warnings = act(&alter.action, &mut parts, table, &keyspace, transaction)?;
    standby::stop_for_others(&mut parts, table, transaction)?;
    if unchanged(&parts, table) {
        return Ok(Delta {
            warnings,
            ..transaction.nothing()
        });
    }
    parts.version = transaction.proposer.version();
    standby::stamp(&mut parts, table, transaction);
    let (version, mut after) = (
        parts.version,
        Table::from_parts(parts).map_err(|error| table_error(&error))?,
    );
    check_counters(&after)?;
    check_constraints(&after)?;
    check_ttl_column(&after)?;
    check_tombstone_gc(&after, &after)?;
    follow_option(Some(table), &mut after, transaction);
    check_views(transaction.schema, &after)?;
    let mut views = altered_views(transaction.schema, table, &after)?;
    views.extend(altered_index_tables(table, &after));
    let changes = views.into_iter().chain([after]).map(Into::into).collect();
    let mut delta = transaction.change_tables(&keyspace, version, changes);
    delta.warnings = warnings;
    Ok(delta)
}

/// Changes the parts of a table, and returns the warnings.
fn act(
    action: &AlterTableAction,
    parts: &mut TableParts,
    table: &Table,
    keyspace: &Keyspace,
    transaction: &Transaction<'_>,
) -> Result<Vec<String>, SchemaError> {
    let mut warnings = Vec::new();
    match action {
        AlterTableAction::Add {
            columns,
            if_not_exists,
        } => {
            add(parts, table, keyspace, columns, *if_not_exists)?;
        }
        AlterTableAction::Drop {
            columns,
            if_exists,
            timestamp,
        } => {
            let dropped_at = timestamp.unwrap_or_else(|| transaction.proposer.write_time());
            drop_columns(parts, table, columns, *if_exists, dropped_at)?;
        }
        AlterTableAction::DropCompactStorage => warnings.push(NOT_COMPACT.to_owned()),
        AlterTableAction::Rename { columns, if_exists } => {
            rename_columns(parts, table, columns, *if_exists)?;
        }
        AlterTableAction::RenameTo { name } => rename_table(parts, keyspace, name)?,
        AlterTableAction::AlterType { column } => {
            return Err(
                SchemaError::invalid("Altering column types is no longer supported")
                    .at(column)
                    .help("add a column of the new type"),
            );
        }
        AlterTableAction::Mask {
            column,
            if_exists,
            mask,
        } => {
            if let Some(column) = column_mut(parts, table, column, *if_exists)? {
                column.mask = checked_mask(mask.as_ref(), &column.ty, keyspace)?;
            }
        }
        AlterTableAction::Check {
            column: name,
            if_exists,
            constraints,
        } => {
            if let Some(column) = column_mut(parts, table, name, *if_exists)? {
                column.constraints = constraints.clone().ok_or_else(|| {
                    SchemaError::invalid(format!("Column {name} is newer than this statement"))
                        .help("run the statement again, unprepared")
                })?;
            }
        }
        AlterTableAction::Ttl { column: Some(name) } => {
            if let Some(column) = column_mut(parts, table, name, false)? {
                column.is_ttl = true;
            }
        }
        AlterTableAction::Ttl { column: None } => {
            for column in &mut parts.columns {
                column.is_ttl = false;
            }
        }
        AlterTableAction::With { properties } => {
            warnings = with(parts, table, properties, transaction)?;
            if TransactionalMode::set_by(properties).is_some() {
                warnings.extend(set_mode(parts, table, keyspace)?);
            }
        }
    }
    Ok(warnings)
}

/// The column of that name; `None` if the statement says that it may be missing.
fn column_mut<'p>(
    parts: &'p mut TableParts,
    table: &Table,
    name: &str,
    if_exists: bool,
) -> Result<Option<&'p mut Column>, SchemaError> {
    match parts.columns.iter_mut().find(|one| *one.name == *name) {
        None if !if_exists => Err(no_column(table, name)),
        found => Ok(found),
    }
}

/// Nothing to do: IF [NOT] EXISTS of single columns, or options set to what they are.
fn unchanged(parts: &TableParts, table: &Table) -> bool {
    parts.renames == table.renames
        && parts.columns == table.columns()
        && parts.options == table.options
        && parts.dropped == table.dropped
        && parts.dependents.standby == table.dependents.standby
}

fn add(
    parts: &mut TableParts,
    table: &Table,
    keyspace: &Keyspace,
    columns: &[ColumnDefinition],
    if_not_exists: bool,
) -> Result<(), SchemaError> {
    for definition in columns {
        let (name, ty) = read_column(definition, keyspace)?;
        if parts.columns.iter().any(|column| column.name == name) {
            if if_not_exists {
                continue;
            }
            let message = format!("Column with name '{name}' already exists");
            return Err(SchemaError::invalid(message).at(&name));
        }
        types::check_cell_column(&ty, &name)?;
        if definition.is_static && table.clustering().is_empty() {
            return Err(static_without_clustering(&name));
        }
        let kind = if definition.is_static {
            ColumnKind::Static
        } else {
            ColumnKind::Regular
        };
        if parts.columns.len() >= MAX_COLUMNS {
            return Err(SchemaError::invalid(format!(
                "A table may have at most {MAX_COLUMNS} columns"
            ))
            .at(&name));
        }
        let place = match parts.dropped.iter().find(|dropped| dropped.name == name) {
            Some(dropped) => {
                check_re_add(dropped, &ty, kind)?;
                (dropped.number, Some(dropped.dropped_at))
            }
            None => (new_number(parts, table, &name)?, None),
        };
        if (ty == CqlType::Counter) != table.is_counter() {
            let (column, kind) = if table.is_counter() {
                ("non counter", "counter")
            } else {
                ("counter", "non counter")
            };
            return Err(SchemaError::config(format!(
                "Cannot have a {column} column (\"{name}\") in a {kind} table"
            ))
            .at(&name)
            .help("keep the counters in a table of their own"));
        }
        let (number, void_until) = place;
        parts.columns.push(Column {
            mask: checked_mask(definition.mask.as_ref(), &ty, keyspace)?,
            constraints: definition.constraints.clone(),
            is_ttl: definition.is_ttl,
            annotations: Annotations::default(),
            name,
            ty,
            kind,
            number,
            position: 0,
            order: ComponentOrder::Asc,
            void_until,
        });
    }
    Ok(())
}

/// Refuses to add a column again as what it was not: values that are younger than the drop come back with it.
fn check_re_add(
    dropped: &DroppedColumn,
    ty: &CqlType,
    kind: ColumnKind,
) -> Result<(), SchemaError> {
    let DroppedColumn { name, .. } = dropped;
    let refuse = |what: String| {
        Err(SchemaError::invalid(format!(
            "Cannot re-add previously dropped column '{name}' {what}"
        ))
        .at(name)
        .help("choose another name"))
    };
    if dropped.ty == CqlType::Counter {
        return refuse("of a counter table".to_owned());
    }
    if dropped.kind != kind {
        let (new, old) = (kind.as_str(), dropped.kind.as_str());
        return refuse(format!("as {new} column, it was {old}"));
    }
    if types::reads_as(&dropped.ty, ty) {
        Ok(())
    } else {
        refuse(format!(
            "of type {ty}, incompatible with previous type {}",
            dropped.ty
        ))
    }
}

fn new_number(
    parts: &mut TableParts,
    table: &Table,
    name: &str,
) -> Result<ColumnNumber, SchemaError> {
    if parts.next_column >= ColumnNumber::MAX {
        return Err(SchemaError::invalid(format!(
            "Table '{}.{}' has exhausted its {} column numbers",
            table.keyspace,
            table.name,
            ColumnNumber::MAX
        ))
        .at(name)
        .help("create a new table and copy the rows"));
    }
    let number = ColumnNumber(parts.next_column);
    parts.next_column += 1;
    Ok(number)
}

fn drop_columns(
    parts: &mut TableParts,
    table: &Table,
    names: &[String],
    if_exists: bool,
    dropped_at: WriteTime,
) -> Result<(), SchemaError> {
    for name in names {
        let Some(at) = parts
            .columns
            .iter()
            .position(|column| *column.name == **name)
        else {
            if if_exists || table.column(name).is_some() {
                continue;
            }
            return Err(no_column(table, name));
        };
        let column = parts.columns.remove(at);
        match column.kind {
            ColumnKind::PartitionKey | ColumnKind::Clustering => {
                return Err(
                    SchemaError::invalid(format!("Cannot drop PRIMARY KEY column {name}")).at(name),
                );
            }
            ColumnKind::Static | ColumnKind::Regular => {}
        }
        if column.is_ttl {
            return Err(
                SchemaError::invalid(format!("Cannot drop the TTL column {name}"))
                    .at(name)
                    .help("first run ALTER TABLE ... TTL NULL"),
            );
        }
        if let CqlType::Udt { frozen: false, .. } = column.ty {
            return Err(SchemaError::invalid(format!(
                "Cannot drop non-frozen column {name} of user type {}",
                column.ty
            ))
            .at(name));
        }
        parts.dropped.retain(|dropped| dropped.name != column.name);
        let Column {
            name,
            ty,
            kind,
            number,
            ..
        } = column;
        // The type outlives the user types in it, which may be dropped now.
        let ty = types::without_user_types(&ty);
        parts.dropped.push(DroppedColumn {
            name,
            ty,
            kind,
            number,
            dropped_at,
        });
    }
    Ok(())
}

fn with(
    parts: &mut TableParts,
    table: &Table,
    properties: &[(String, PropertyValue)],
    transaction: &Transaction<'_>,
) -> Result<Vec<String>, SchemaError> {
    if properties.is_empty() {
        return Err(SchemaError::invalid(
            "ALTER TABLE WITH invoked, but no parameters found",
        ));
    }
    let mut options = Reader::all(properties)?.into_iter();
    if let Some(option) = options.find(|option| option.name == Standby::NAME) {
        let new = standby::read_option(option, table, transaction.proposer.follower())?;
        parts.dependents.standby = Some(Arc::new(new));
    }
    let others = properties.iter().filter(|(name, _)| name != Standby::NAME);
    let others = Vec::from_iter(others.cloned());
    if others.is_empty() {
        return Ok(Vec::new());
    }
    let supports_table_options = transaction.proposer.supports_table_options();
    let altered = table.options.with(&others, supports_table_options)?;
    if altered.id.is_some() {
        return Err(SchemaError::config("Cannot alter the id of a table").at("id"));
    }
    parts.options = altered.options;
    Ok(altered.warnings)
}
