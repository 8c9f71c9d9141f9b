//! Saved functions and aggregates. Field names are file format.

use std::collections::BTreeSet;
use std::sync::Arc;

use cql_schema::{Keyspace, Signature, describe_aggregate, describe_function};
use cql_types::CqlType;
use serde::{Deserialize, Serialize};

/// A function or an aggregate.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SavedFunction {
    /// Without quotes.
    pub name: String,
    /// Its name and the types of its arguments: `f(int, text)`.
    pub signature: String,
    /// Its CREATE statement.
    pub create: String,
    /// The user types that it uses, at any depth. Those of an aggregate are listed for its functions.
    pub types: BTreeSet<String>,
}

impl SavedFunction {
    /// `function k.f(int)` or `aggregate k.f(int)`.
    #[must_use]
    pub fn subject(&self, keyspace: &str) -> String {
        let kind = if self.create.starts_with("CREATE AGGREGATE") {
            "aggregate"
        } else {
            "function"
        };
        format!("{kind} {keyspace}.{}", self.signature)
    }
}

pub(crate) fn saved_functions(keyspace: &Keyspace) -> Vec<SavedFunction> {
    let saved = |signature: &Signature, create, types| SavedFunction {
        name: signature.name.to_string(),
        signature: signature.to_string(),
        create,
        types,
    };
    let functions = keyspace.functions.iter().map(|(signature, function)| {
        // A body can create a value of a type by its name. A type too many does no harm.
        let body = function
            .body
            .contains("udfContext")
            .then(|| function.body.to_lowercase());
        let named = keyspace.types.values().filter(|def| {
            body.as_ref()
                .is_some_and(|body| body.contains(&def.name.to_lowercase()))
        });
        let named = Vec::from_iter(named.map(|def| CqlType::Udt {
            def: Arc::clone(def),
            frozen: true,
        }));
        let own = || {
            function
                .argument_types
                .iter()
                .chain([&function.return_type])
                .chain(&named)
        };
        let used = keyspace
            .types
            .keys()
            .filter(|name| own().any(|ty| ty.references_udt(&keyspace.name, name)));
        saved(
            signature,
            describe_function(function),
            used.map(ToString::to_string).collect(),
        )
    });
    let aggregates = keyspace.aggregates.iter().map(|(signature, aggregate)| {
        saved(signature, describe_aggregate(aggregate), BTreeSet::new())
    });
    functions.chain(aggregates).collect()
}
