//! Stored metadata that no version of the program writes.

use std::fmt;

use cql_schema::{Column, TableParts};
use system_tables::TableError;

/// Why the system tables of a node do not form a valid cluster state.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// A table cannot be read, or has an invalid value.
    #[error(transparent)]
    Table(#[from] TableError),
    /// A stored object is invalid.
    #[error(
        "invalid stored metadata for {name}: {detail}; replace the node, or see docs/operations/recovery.md"
    )]
    Object {
        /// Its name, with the keyspace.
        name: String,
        /// The rule that its rows violate, for the operator.
        detail: String,
    },
}

pub(crate) fn invalid(name: impl Into<String>, detail: impl fmt::Display) -> LoadError {
    LoadError::Object {
        name: name.into(),
        detail: detail.to_string(),
    }
}

/// A number that is stored with a sign and never has one.
pub(crate) fn non_negative(value: i32, what: impl Fn() -> String) -> Result<u32, LoadError> {
    u32::try_from(value).map_err(|_| invalid(what(), format!("{value} is negative")))
}

/// The column of a table that a stored row names.
pub(crate) fn stored_column<'t>(
    table: &'t mut TableParts,
    name: &str,
) -> Result<&'t mut Column, LoadError> {
    let found = table
        .columns
        .iter_mut()
        .find(|column| *column.name == *name);
    found.ok_or_else(|| {
        invalid(
            format!("table {}.{}", table.keyspace, table.name),
            format!("it has no column {name}"),
        )
    })
}
