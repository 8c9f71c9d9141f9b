//! Plans the writes of a follower. They are the stored rows of its source, to which the rules for new writes do not apply.

use std::sync::Arc;

use cql_schema::Table;

use crate::compile::resolve::Scope;
use crate::plan::WritePlan;

impl Scope<'_> {
    /// Whether the statement writes stored rows to a table. Whether this follower may do so is checked when it runs.
    pub(super) fn has_stored_rows(&self, table: &Table) -> bool {
        self.is_follower && table.standby().is_some()
    }

    /// The definition that a write is planned against. For stored rows it lacks the constraints, so binding need not ask.
    pub(super) fn for_write(&self, table: &Arc<Table>) -> Arc<Table> {
        if !table.has_constraints() || !self.has_stored_rows(table) {
            return Arc::clone(table);
        }
        let mut parts = table.to_parts();
        for column in &mut parts.columns {
            column.constraints.clear();
        }
        match Table::from_parts(parts) {
            Ok(table) => Arc::new(table),
            Err(error) => unreachable!("a table is invalid without its constraints: {error}"),
        }
    }
}

impl WritePlan {
    /// Lets it write the vectors that an index refuses, because a row may be older than the index.
    pub(super) fn accept_any_vector(&mut self) {
        for operation in self
            .operations
            .iter_mut()
            .chain(&mut self.static_operations)
        {
            operation.index = None;
        }
    }
}
