//! The user-defined functions of a statement, noted while it is compiled.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cql_schema::{Keyspace, Schema, Signature, Table, UserFunction};

use crate::expr::term::Term;
use crate::expr::user_call::{Callee, UserCall};

/// The user-defined functions and aggregates that a statement depends on.
#[derive(Debug, Clone, Default)]
pub struct UserFunctions {
    /// The names that were resolved, each with its keyspace as it was then.
    resolved: BTreeMap<(Arc<str>, Arc<str>), Arc<Keyspace>>,
    executed: BTreeSet<(Arc<str>, Signature)>,
    /// The calls that read no row. Their results follow the bound values.
    pub(crate) calls: Vec<UserCall>,
    /// The terms of `USING TIMEOUT`.
    pub(crate) timeouts: Vec<Term>,
}

impl UserFunctions {
    /// Whether each name still has the same overloads, with the same definitions.
    #[must_use]
    pub fn are_current(&self, schema: &Schema) -> bool {
        self.resolved.iter().all(|((keyspace, name), old)| {
            schema.keyspace(keyspace).is_some_and(|new| {
                Arc::ptr_eq(old, new)
                    || are_same(old.functions_named(name), new.functions_named(name))
                        && are_same(old.aggregates_named(name), new.aggregates_named(name))
            })
        })
    }

    /// The keyspace and signature of each that needs the permission EXECUTE. Masks need none.
    pub fn executed(&self) -> impl Iterator<Item = &(Arc<str>, Signature)> {
        self.executed.iter()
    }

    /// Whether [`UserFunctions::call`] must run before the statement is bound.
    #[must_use]
    #[inline]
    pub fn precede_binding(&self) -> bool {
        !self.calls.is_empty()
    }

    /// The functions that it may call, also through aggregates and masks, each with its keyspace.
    pub(crate) fn bodies(&self) -> Vec<(Arc<UserFunction>, Arc<Keyspace>)> {
        let mut bodies = Vec::new();
        for ((_, name), keyspace) in &self.resolved {
            let parts = keyspace
                .aggregates_named(name)
                .flat_map(|one| one.final_function.iter().chain([&one.state_function]));
            let functions = keyspace.functions_named(name).chain(parts);
            bodies.extend(functions.map(|one| (Arc::clone(one), Arc::clone(keyspace))));
        }
        bodies
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.resolved.is_empty()
    }

    pub(super) fn note_name(&mut self, keyspace: &Arc<Keyspace>, name: &str) {
        self.resolved.insert(
            (Arc::clone(&keyspace.name), name.into()),
            Arc::clone(keyspace),
        );
    }

    pub(crate) fn note_masks(&mut self, keyspace: &Arc<Keyspace>, table: &Table) {
        let masks = table
            .columns()
            .iter()
            .filter_map(|column| column.mask.as_ref());
        for function in masks.filter_map(|mask| mask.user_function(keyspace)) {
            self.note_name(keyspace, &function.name);
        }
    }

    /// As in Cassandra, an aggregate needs the permission on its functions too.
    pub(super) fn note_call(&mut self, callee: &Callee) {
        let aggregate = callee.aggregate().into_iter();
        let parts =
            aggregate.flat_map(|one| one.final_function.iter().chain([&one.state_function]));
        for signature in parts
            .map(|part| part.signature())
            .chain([callee.signature()])
        {
            self.executed
                .insert((Arc::clone(&callee.function().keyspace), signature));
        }
    }
}

/// Equal definitions would not do: a body is compiled anew when a type that it names has changed.
fn are_same<'a, T: 'a>(
    old: impl Iterator<Item = &'a Arc<T>>,
    new: impl Iterator<Item = &'a Arc<T>>,
) -> bool {
    old.map(Arc::as_ptr).eq(new.map(Arc::as_ptr))
}
