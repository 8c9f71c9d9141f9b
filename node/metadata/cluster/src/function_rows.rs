//! The rows of user-defined functions and aggregates.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_schema::{CreateAggregate, CreateFunction, Diff, Keyspace, UserAggregate, UserFunction};
use cql_types::{WriteTime, to_literal};
use system_tables::system::messina_aggregates;
use system_tables::system_schema::{aggregates, functions, scylla_aggregates};
use system_tables::{Change, Group0, TableReader};

use crate::load_error::{LoadError, invalid};
use crate::row_difference::row_difference;

/// The changes in a table that has at most one row for a function or aggregate.
macro_rules! signature_rows {
    ($table:ident . $name:ident, $diff:expr, $row:expr, $at:expr) => {{
        let key = $table::Key {
            keyspace_name: $diff.outcome().1.keyspace.to_string(),
        };
        row_difference(
            $diff,
            |one| BTreeMap::from_iter($row(one).map(|row| (one.signature(), row))),
            |row| $table::upsert(&key, row, $at),
            |signature| {
                let place = $table::Clustering {
                    $name: signature.name.to_string(),
                    argument_types: signature.argument_types.clone(),
                };
                $table::delete_row(&key, &place, $at)
            },
        )
    }};
}

pub(crate) fn function_rows(diff: &Diff<UserFunction>, at: WriteTime) -> Change<Group0> {
    let row = |function: &UserFunction| {
        Some(functions::Row {
            function_name: function.name.to_string(),
            argument_types: function.signature().argument_types,
            argument_names: function.argument_names.clone(),
            body: function.body.to_string(),
            called_on_null_input: function.called_on_null_input,
            language: function.language.clone(),
            return_type: function.return_type.to_string(),
        })
    };
    signature_rows!(functions.function_name, diff, row, at)
}

pub(crate) fn aggregate_rows(diff: &Diff<UserAggregate>, at: WriteTime) -> Change<Group0> {
    let definition = |one: &UserAggregate| {
        Some(aggregates::Row {
            aggregate_name: one.name.to_string(),
            argument_types: one.signature().argument_types,
            final_func: one
                .final_function
                .as_ref()
                .map(|function| function.name.to_string()),
            initcond: one
                .initial_state
                .as_ref()
                .map(|value| to_literal(&one.state_type, value)),
            return_type: one.return_type.to_string(),
            state_func: one.state_function.name.to_string(),
            state_type: one.state_type.to_string(),
        })
    };
    let reduce = |one: &UserAggregate| {
        Some(scylla_aggregates::Row {
            aggregate_name: one.name.to_string(),
            argument_types: one.signature().argument_types,
            reduce_func: Some(one.reduce_function.as_ref()?.name.to_string()),
            state_type: Some(one.state_type.to_string()),
        })
    };
    let state = |one: &UserAggregate| {
        Some(messina_aggregates::Row {
            aggregate_name: one.name.to_string(),
            argument_types: one.signature().argument_types,
            initial_state: one.initial_state.clone()?,
        })
    };
    let mut change = signature_rows!(aggregates.aggregate_name, diff, definition, at);
    change.add(signature_rows!(
        scylla_aggregates.aggregate_name,
        diff,
        reduce,
        at
    ));
    change.and(signature_rows!(
        messina_aggregates.aggregate_name,
        diff,
        state,
        at
    ))
}

/// Gives a keyspace, which has its types, its stored functions and aggregates.
/// An unchanged function is kept, so that its body is not compiled again.
pub(crate) fn load_functions(
    system_cache: &impl TableReader,
    keyspace: &mut Keyspace,
) -> Result<(), LoadError> {
    let keyspace_name = keyspace.name.to_string();
    let mut before = std::mem::take(&mut keyspace.functions);
    let key = functions::Key {
        keyspace_name: keyspace_name.clone(),
    };
    for row in functions::read(system_cache, &key)? {
        let full = format!("function {keyspace_name}.{}", row.function_name);
        if row.argument_names.len() != row.argument_types.len() {
            return Err(invalid(
                full,
                "its arguments and their types differ in number",
            ));
        }
        let definition = CreateFunction {
            name: row.function_name,
            arguments: row
                .argument_names
                .into_iter()
                .zip(row.argument_types)
                .collect(),
            return_type: row.return_type,
            called_on_null_input: row.called_on_null_input,
            language: row.language,
            body: row.body,
            ..CreateFunction::default()
        };
        let function = definition
            .to_function(keyspace)
            .map_err(|error| invalid(full, error))?;
        let signature = function.signature();
        let kept = before.remove(&signature).filter(|old| **old == function);
        keyspace
            .functions
            .insert(signature, kept.unwrap_or_else(|| Arc::new(function)));
    }
    keyspace.aggregates.clear();
    for row in aggregates::read(system_cache, &aggregates::Key { keyspace_name })? {
        let aggregate = load_aggregate(system_cache, keyspace, row)?;
        keyspace
            .aggregates
            .insert(aggregate.signature(), Arc::new(aggregate));
    }
    Ok(())
}

fn load_aggregate(
    system_cache: &impl TableReader,
    keyspace: &Keyspace,
    row: aggregates::Row,
) -> Result<UserAggregate, LoadError> {
    macro_rules! row_in {
        ($table:ident) => {{
            let key = $table::Key {
                keyspace_name: keyspace.name.to_string(),
            };
            let place = $table::Clustering {
                aggregate_name: row.aggregate_name.clone(),
                argument_types: row.argument_types.clone(),
            };
            $table::read_row(system_cache, &key, &place)?
        }};
    }
    let full = format!("aggregate {}.{}", keyspace.name, row.aggregate_name);
    let definition = CreateAggregate {
        reduce_function: row_in!(scylla_aggregates).and_then(|row| row.reduce_func),
        initial_state: row_in!(messina_aggregates).map(|row| row.initial_state),
        name: row.aggregate_name,
        argument_types: row.argument_types,
        state_function: row.state_func,
        state_type: row.state_type,
        final_function: row.final_func,
        ..CreateAggregate::default()
    };
    if row.initcond.is_some() != definition.initial_state.is_some() {
        return Err(invalid(full, "its initial state is incomplete"));
    }
    definition
        .to_aggregate(keyspace)
        .map_err(|error| invalid(full, error))
}
