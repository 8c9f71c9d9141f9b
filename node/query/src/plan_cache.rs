//! The plans of statements that are not prepared, but come again with other values for their markers. Each shard has its own.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use cql_protocol::ErrorBody;
use cql_types::Uuid;
use node_cluster::ClusterState;

use crate::statement::{Statement, StatementKind};

/// Some hundreds of usual statements. More empty it.
const CACHE_BYTES: usize = 1 << 20;
const STATEMENT_BYTES_MAX: usize = CACHE_BYTES / 32;

#[derive(Default)]
pub(crate) struct PlanCache(RefCell<Plans>);

/// A plan, and the keyspace that its names were resolved in.
type Planned = (Option<Box<str>>, Rc<Statement>);

#[derive(Default)]
struct Plans {
    /// The version that all were planned against.
    schema: Uuid,
    by_text: BTreeMap<Arc<str>, Planned>,
    bytes: usize,
}

impl PlanCache {
    /// As [`Statement::plan`].
    pub(crate) fn plan(
        &self,
        state: &ClusterState,
        keyspace: Option<&str>,
        text: &str,
    ) -> Result<Rc<Statement>, ErrorBody> {
        let (mut plans, schema) = (self.0.borrow_mut(), state.schema.version());
        if let Some((used, statement)) = plans.by_text.get(text)
            && plans.schema == schema
            && used.as_deref() == keyspace
        {
            return Ok(Rc::clone(statement));
        }
        let statement = Rc::new(Statement::plan(state, keyspace, text)?);
        // Other kinds can hold passwords.
        let is_of_rows = matches!(
            statement.kind,
            StatementKind::Read(_) | StatementKind::Write(_)
        );
        if is_of_rows && statement.bytes <= STATEMENT_BYTES_MAX {
            if plans.schema != schema || plans.bytes + statement.bytes > CACHE_BYTES {
                *plans = Plans {
                    schema,
                    ..Plans::default()
                };
            }
            plans.bytes += statement.bytes;
            let entry = (keyspace.map(Box::from), Rc::clone(&statement));
            let replaced = plans.by_text.insert(Arc::clone(&statement.text), entry);
            plans.bytes -= replaced.map_or(0, |(_, replaced)| replaced.bytes);
        }
        Ok(statement)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::empty_cluster;

    #[test]
    fn a_plan_is_kept_for_its_keyspace_and_within_the_limit() {
        let (state, cache) = (empty_cluster(), PlanCache::default());
        let text = "SELECT key FROM local WHERE key = ?";
        let first = cache.plan(&state, Some("system"), text).unwrap();
        assert!(Rc::ptr_eq(
            &first,
            &cache.plan(&state, Some("system"), text).unwrap()
        ));
        assert!(cache.plan(&state, Some("system_schema"), text).is_err());
        assert!(cache.plan(&state, None, text).is_err());
        for limit in 1..1_000 {
            cache
                .plan(&state, Some("system"), &format!("{text} LIMIT {limit}"))
                .unwrap();
            let plans = cache.0.borrow();
            let bytes: usize = plans.by_text.values().map(|(_, one)| one.bytes).sum();
            assert!(bytes == plans.bytes && bytes <= CACHE_BYTES);
        }
    }
}
