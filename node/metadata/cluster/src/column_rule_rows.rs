//! The rows of a table's constraints and of its TTL column.

use std::collections::BTreeMap;

use cql_schema::{Comparison, Constraint, Diff, Table, TableParts};
use cql_types::{CqlType, WriteTime, validate};
use system_tables::system::{
    messina_constraints as constraints, messina_ttl_columns as ttl_columns,
};
use system_tables::{Change, Group0, TableReader};

use crate::load_error::{LoadError, invalid, stored_column};
use crate::row_difference::row_difference;

pub(crate) fn constraint_rows(diff: &Diff<Table>, at: WriteTime) -> Change<Group0> {
    let (_, table) = diff.outcome();
    let key = constraints::Key {
        keyspace_name: table.keyspace.to_string(),
        table_name: table.name.to_string(),
    };
    let rows = |table: &Table| {
        let mut rows = BTreeMap::new();
        for column in table.columns() {
            for (constraint, position) in column.constraints.iter().zip(0..) {
                let place = constraints::Clustering {
                    column_name: column.name.to_string(),
                    position,
                };
                rows.insert(place.clone(), constraint_row(place, constraint));
            }
        }
        rows
    };
    row_difference(
        diff,
        rows,
        |row| constraints::upsert(&key, row, at),
        |place| constraints::delete_row(&key, place, at),
    )
}

fn constraint_row(place: constraints::Clustering, constraint: &Constraint) -> constraints::Row {
    let (kind, test, value) = match constraint.clone() {
        Constraint::NotNull => ("not_null", None, None),
        Constraint::Json => ("json", None, None),
        Constraint::Value {
            comparison,
            literal,
            value,
        } => ("value", Some((comparison, literal)), Some(value)),
        Constraint::Length(comparison, limit) => {
            ("length", Some((comparison, limit.to_string())), None)
        }
        Constraint::OctetLength(comparison, limit) => {
            ("octet_length", Some((comparison, limit.to_string())), None)
        }
        Constraint::Regexp {
            is_negated,
            pattern,
            ..
        } => {
            let comparison = if is_negated {
                Comparison::NotEqual
            } else {
                Comparison::Equal
            };
            ("regexp", Some((comparison, pattern)), None)
        }
    };
    let (comparison, operand) = test.unzip();
    constraints::Row {
        column_name: place.column_name,
        position: place.position,
        kind: kind.to_owned(),
        comparison: comparison.map(|one| one.as_str().to_owned()),
        operand,
        value,
    }
}

fn constraint_of(row: constraints::Row, ty: &CqlType) -> Option<Constraint> {
    let comparison = row.comparison.as_deref().and_then(Comparison::parse);
    Some(match row.kind.as_str() {
        "not_null" => Constraint::NotNull,
        "json" => Constraint::Json,
        "value" => Constraint::Value {
            comparison: comparison?,
            literal: row.operand?,
            value: row.value.filter(|value| validate(ty, value).is_ok())?,
        },
        "length" => Constraint::Length(comparison?, row.operand?.parse().ok()?),
        "octet_length" => Constraint::OctetLength(comparison?, row.operand?.parse().ok()?),
        "regexp" => Constraint::Regexp {
            compiled: cql_schema::Compiled::default(),
            is_negated: comparison? == Comparison::NotEqual,
            pattern: row.operand?,
        },
        _ => return None,
    })
}

pub(crate) fn ttl_column_rows(diff: &Diff<Table>, at: WriteTime) -> Change<Group0> {
    let (_, table) = diff.outcome();
    let key = ttl_columns::Key {
        keyspace_name: table.keyspace.to_string(),
        table_name: table.name.to_string(),
    };
    match [diff.before(), diff.after()].map(|table| table?.ttl_column()) {
        [_, Some(column)] => ttl_columns::set_column_name(&key, &column.name, at),
        [Some(_), None] => ttl_columns::delete_partition(&key, at),
        [None, None] => Change::new(),
    }
}

/// Gives the columns of a table their constraints, and marks its TTL column.
pub(crate) fn load_column_rules(
    system_cache: &impl TableReader,
    table: &mut TableParts,
) -> Result<(), LoadError> {
    let key = constraints::Key {
        keyspace_name: table.keyspace.to_string(),
        table_name: table.name.to_string(),
    };
    for row in constraints::read(system_cache, &key)? {
        let column = stored_column(table, &row.column_name)?;
        let Some(constraint) = constraint_of(row, &column.ty) else {
            let full = format!(
                "column {}.{}.{}",
                key.keyspace_name, key.table_name, column.name
            );
            return Err(invalid(full, "unknown constraint"));
        };
        column.constraints.push(constraint);
    }
    let key = ttl_columns::Key {
        keyspace_name: table.keyspace.to_string(),
        table_name: table.name.to_string(),
    };
    if let Some(row) = ttl_columns::read(system_cache, &key)? {
        stored_column(table, &row.column_name)?.is_ttl = true;
    }
    Ok(())
}
