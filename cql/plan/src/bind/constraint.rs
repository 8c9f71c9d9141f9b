//! Tests the values of a write against the constraints of their columns.
//!
//! No message shows a value, which may have been read from a masked column.

use std::cmp::Ordering;

use cql_schema::{Column, Constraint, Table};
use cql_types::{CqlType, compare};
use serde_json::value::RawValue;

use crate::code::pattern_matches;
use crate::error::{DiagnosticCode, PlanError};

/// Tests a value; `None` is null, which satisfies no constraint.
#[inline]
pub(super) fn check(column: &Column, value: Option<&[u8]>) -> Result<(), PlanError> {
    for constraint in &column.constraints {
        let Some(value) = value else {
            return Err(violation(column, constraint, "is null, and does not satisfy").help("leave the column unset, as with DEFAULT UNSET in INSERT JSON; only DELETE removes a constrained value"));
        };
        match holds(constraint, &column.ty, value) {
            Some(true) => {}
            Some(false) => return Err(violation(column, constraint, "does not satisfy")),
            None => {
                return Err(
                    violation(column, constraint, "is too complex to be matched by")
                        .help("simplify the pattern"),
                );
            }
        }
    }
    Ok(())
}

/// Tests the value of a restored row as an INSERT would; `None` is a column that it leaves out.
///
/// # Errors
/// A constraint or a vector index refuses it.
pub fn check_restored_value(
    table: &Table,
    column: &Column,
    value: Option<&[u8]>,
) -> Result<(), PlanError> {
    let Some(value) = value else {
        if column.is_not_null() {
            let verb = "is null, and does not satisfy";
            return Err(violation(column, &Constraint::NotNull, verb));
        }
        return Ok(());
    };
    if let Some((_, index)) = table.vector_index(column.id())
        && let Err(error) = index.check(value)
        && !value.is_empty()
    {
        let name = &column.name;
        return Err(PlanError::invalid(format!(
            "Cannot index this vector in column {name}: {error}"
        )));
    }
    check(column, Some(value))
}

/// A calculation with null writes no cell, but the rest of its statement could create the row.
pub(super) fn check_null_result(column: &Column) -> Result<(), PlanError> {
    if column.is_not_null() {
        return Err(violation(
            column,
            &Constraint::NotNull,
            "is calculated from null, and does not satisfy",
        )
        .help("both the stored cell and the operand need a value"));
    }
    Ok(())
}

/// Tests the components of a partition key or a clustering key.
#[inline(never)]
pub(super) fn check_key(columns: &[Column], values: &[&[u8]]) -> Result<(), PlanError> {
    columns
        .iter()
        .zip(values)
        .try_for_each(|(column, value)| check(column, Some(value)))
}

#[cold]
fn violation(column: &Column, constraint: &Constraint, verb: &str) -> PlanError {
    let name = &column.name;
    PlanError::invalid(format!(
        "The value for column '{name}' {verb} its constraint {}",
        constraint.to_cql(name)
    ))
    .with_code(DiagnosticCode::Constraint)
}

/// Returns `None` if a pattern cannot decide.
#[inline]
fn holds(constraint: &Constraint, ty: &CqlType, value: &[u8]) -> Option<bool> {
    let order = |length: usize, limit: i32| {
        usize::try_from(limit).map_or(Ordering::Greater, |limit| length.cmp(&limit))
    };
    Some(match constraint {
        // Drivers read an empty value of another type as null.
        _ if value.is_empty() && !matches!(ty, CqlType::Ascii | CqlType::Text | CqlType::Blob) => {
            false
        }
        Constraint::NotNull => true,
        Constraint::Value {
            comparison,
            value: constant,
            ..
        } => comparison.holds(compare(ty, value, constant)),
        Constraint::Length(comparison, limit) if matches!(ty, CqlType::Text) => {
            comparison.holds(order(utf16_length(value), *limit))
        }
        Constraint::Length(comparison, limit) | Constraint::OctetLength(comparison, limit) => {
            comparison.holds(order(value.len(), *limit))
        }
        Constraint::Json => begins_with_json(value),
        Constraint::Regexp {
            is_negated,
            pattern,
            compiled,
        } => pattern_matches(pattern, compiled, value)? != *is_negated,
    })
}

/// Each character of valid UTF-8 has one leading byte, and one of four bytes is a surrogate pair.
fn utf16_length(text: &[u8]) -> usize {
    if text.is_ascii() {
        return text.len();
    }
    text.iter()
        .map(|byte| usize::from(byte & 0xC0 != 0x80) + usize::from(*byte >= 0xF0))
        .sum()
}

/// Cassandra ignores what follows the first value, but only white space ends a number.
#[inline(never)]
fn begins_with_json(text: &[u8]) -> bool {
    let mut values = serde_json::Deserializer::from_slice(text).into_iter::<&RawValue>();
    let Some(Ok(first)) = values.next() else {
        return false;
    };
    !first.get().ends_with(|last: char| last.is_ascii_digit())
        || text
            .get(values.byte_offset())
            .is_none_or(u8::is_ascii_whitespace)
}
