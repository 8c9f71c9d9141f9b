//! The conversion of an eventually consistent table to a strongly consistent one.
//!
//! `ALTER TABLE` only sets a pending mode. The cluster then makes the replicas equal, and applies [`finish_conversion`].

use std::sync::Arc;

use cql_types::TableId;

use super::cdc_log::with_logs;
use super::follow_base::altered_views;
use super::proposer::Proposer;
use super::table::check_tablets;
use super::transaction::{TableChange, Transaction, table_error};
use super::view::check_strong;
use crate::change::{AlterTable, AlterTableAction, Change, PropertyValue};
use crate::delta::Delta;
use crate::error::SchemaError;
use crate::keyspace::Keyspace;
use crate::options::TransactionalMode;
use crate::schema::Schema;
use crate::table::{Table, TableParts};

const ALREADY_CONVERTING: &str =
    "The table is being converted already; see system.table_conversions";

/// Takes the mode that a statement has written into `parts`, and returns the warnings.
pub(super) fn set_mode(
    parts: &mut TableParts,
    table: &Table,
    keyspace: &Keyspace,
) -> Result<Vec<String>, SchemaError> {
    let wanted = parts.options.transactional_mode;
    if table.is_strongly_consistent {
        if !wanted.is_on() && table.options.transactional_mode.is_on() {
            return Err(SchemaError::invalid("transactional_mode cannot be switched off")
                .at(TransactionalMode::NAME)
                .help("create an eventually consistent table, and restore a backup into it or copy the rows"));
        }
        return Ok(Vec::new());
    }
    parts.options.transactional_mode = TransactionalMode::Off;
    parts.options.pending_mode = wanted;
    if !wanted.is_on() {
        return Ok(Vec::new());
    }
    if table.is_converting() {
        return Ok(vec![ALREADY_CONVERTING.to_owned()]);
    }
    check_tablets(keyspace)?;
    // Storage now builds each global index as an attached one too. It takes their old numbers for those of dropped indexes.
    let dependents = &mut parts.dependents;
    for index in dependents
        .indexes
        .iter_mut()
        .filter(|one| !one.is_attached())
    {
        index.number = dependents.next_index;
        let next = index.number.checked_add(1);
        dependents.next_index = next
            .filter(|next| i32::try_from(*next).is_ok())
            .ok_or_else(|| {
                SchemaError::invalid("The table has used up the numbers of its indexes")
            })?;
    }
    Ok(Vec::new())
}

/// Checks that the views of a table that is being converted can become strongly consistent.
pub(super) fn check_views(schema: &Schema, base: &Table) -> Result<(), SchemaError> {
    let views = schema.views_of(base).filter(|view| !view.is_index());
    for view in views.filter(|_| base.is_converting()) {
        check_strong(base, view).map_err(|mut error| {
            error.message = format!("Cannot convert view {}: {}", view.name, error.message);
            error
        })?;
    }
    Ok(())
}

/// Makes a table that is being converted strongly consistent, with its views and its CDC log. Its global indexes become
/// attached ones.
///
/// # Errors
/// The table is gone, or is not being converted.
pub fn finish_conversion(
    schema: &Schema,
    table: TableId,
    proposer: &mut dyn Proposer,
) -> Result<Delta, SchemaError> {
    let before = schema.table_by_id(table).filter(|one| one.is_converting());
    let found = before.and_then(|before| Some((before, schema.keyspace(&before.keyspace)?)));
    let (before, keyspace) =
        found.ok_or_else(|| SchemaError::invalid("The table is not being converted"))?;
    let mut parts = before.to_parts();
    parts.version = proposer.version();
    parts.is_strongly_consistent = true;
    parts.options.transactional_mode = std::mem::take(&mut parts.options.pending_mode);
    let indexes = parts.dependents.indexes.iter_mut();
    let entries = Vec::from_iter(indexes.filter_map(|index| index.table.take()));
    parts.dependents.views.retain(|id| !entries.contains(id));
    let after = Table::from_parts(parts).map_err(|error| table_error(&error))?;
    let dropped = entries.iter().filter_map(|id| schema.table_by_id(*id));
    let mut changes = Vec::from_iter(dropped.map(Arc::clone).map(TableChange::Drop));
    let (version, views) = (after.version, altered_views(schema, before, &after)?);
    changes.extend(views.into_iter().chain([after]).map(TableChange::from));
    let mut transaction = Transaction { schema, proposer };
    let mut delta = transaction.change_tables(keyspace, version, changes);
    delta.add_changes_since(keyspace);
    with_logs(delta, &mut transaction)
}

/// Leaves a table that is being converted eventually consistent.
///
/// # Errors
/// Its keyspace is gone.
pub fn cancel_conversion(
    schema: &Schema,
    table: &Table,
    proposer: &mut dyn Proposer,
) -> Result<Delta, SchemaError> {
    let off = PropertyValue::Literal(TransactionalMode::Off.as_str().to_owned());
    let change = Change::AlterTable(AlterTable {
        keyspace: table.keyspace.to_string(),
        name: table.name.to_string(),
        if_exists: false,
        action: AlterTableAction::With {
            properties: vec![(TransactionalMode::NAME.to_owned(), off)],
        },
    });
    super::apply(&change, schema, proposer)
}
