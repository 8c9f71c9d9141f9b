//! System table errors, in terms of table, key and column.

use cql_types::{KeyError, ValueError};

/// Whatever made a store fail.
pub type StoreFailure = Box<dyn std::error::Error + Send + Sync>;

/// A system table cannot be read, holds what it must not, or cannot take a value.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct TableError(Box<TableFailure>);

impl TableError {
    /// The reason, without the table's name.
    #[must_use]
    pub fn failure(&self) -> &TableFailure {
        &self.0
    }
}

impl From<TableFailure> for TableError {
    fn from(failure: TableFailure) -> Self {
        Self(Box::new(failure))
    }
}

/// The reason of a [`TableError`].
#[derive(Debug, thiserror::Error)]
pub enum TableFailure {
    /// The store below failed. Nothing is known of the data; reading again may succeed.
    #[error("cannot read {table}: {source}")]
    Store {
        /// `keyspace.table`
        table: String,
        /// The store's words.
        source: StoreFailure,
    },
    /// A stored key is not one of this table: the store is damaged, or was written by a newer version.
    #[error("{table} contains the invalid key 0x{key}: {source}")]
    StoredKey {
        /// `keyspace.table`
        table: String,
        /// The key as hexadecimal digits.
        key: String,
        /// The part of the key that cannot be decoded.
        source: KeyError,
    },
    /// A stored value is not of its type or no value of its enum: the store is damaged, or was written by a newer
    /// version.
    #[error("{table}, key {key}: cannot decode the value of {column}: {source}")]
    StoredValue {
        /// `keyspace.table`
        table: String,
        /// The primary key as CQL literals.
        key: String,
        /// The column's name.
        column: String,
        /// The reason why its bytes are no value of its type.
        source: ValueError,
    },
    /// A mandatory value is absent: only part of the row was written.
    #[error("{table}, key {key}: required column {column} has no value; write the row again")]
    Absent {
        /// `keyspace.table`
        table: String,
        /// The primary key as CQL literals.
        key: String,
        /// The column's name.
        column: String,
    },
    /// A key cannot be written, most often because it is too long. Nothing was changed.
    #[error("cannot write to {table}: {source}")]
    Key {
        /// `keyspace.table`
        table: String,
        /// The rule for keys that it breaks.
        source: KeyError,
    },
    /// A value cannot be written. Nothing was changed.
    #[error("cannot write {column} of {table}: {source}")]
    Value {
        /// `keyspace.table`
        table: String,
        /// The column's name.
        column: String,
        /// The reason why the value does not fit its type.
        source: ValueError,
    },
}

/// `keyspace.table`
pub(crate) fn full_name(table: &cql_schema::Table) -> String {
    format!("{}.{}", table.keyspace, table.name)
}
