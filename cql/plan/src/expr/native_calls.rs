//! The calls of a statement that mean a native function because no user-defined one has their name.

use std::collections::BTreeSet;
use std::sync::Arc;

use cql_schema::{Keyspace, Schema};

/// The names of those calls, each with the keyspace in which a later function would shadow the native one.
#[derive(Debug, Clone, Default)]
pub struct NativeCalls(BTreeSet<(Arc<str>, Box<str>)>);

impl NativeCalls {
    /// Whether no user-defined function or aggregate has taken one of the names.
    #[must_use]
    pub fn are_current(&self, schema: &Schema) -> bool {
        self.0.iter().all(|(keyspace, name)| {
            schema.keyspace(keyspace).is_none_or(|keyspace| {
                keyspace.functions_named(name).next().is_none()
                    && keyspace.aggregates_named(name).next().is_none()
            })
        })
    }

    pub(super) fn note(&mut self, keyspace: &Keyspace, name: &str) {
        self.0.insert((Arc::clone(&keyspace.name), name.into()));
    }
}
