//! The second at which a statement on strongly consistent tables judges expiry.
//!
//! What it sees expire stays expired for all clients, so none may choose that second with `now_in_seconds`. A table and its
//! views have tablets with times of their own, so all nodes go by one clock for them: the fastest that agrees with the majority.

use cql_plan::BindContext;
use cql_schema::Table;
use cql_types::WriteTime;

use crate::statement::StatementKind;

/// The warning for a client whose time [is not taken](takes_client_time).
pub(super) const IGNORED_NOW: &str = "now_in_seconds was ignored, because a strongly consistent table expires cells at the same time for all clients";

/// Whether a statement reads or writes the rows of a table that passes a test.
fn uses(kind: &StatementKind, test: fn(&Table) -> bool) -> bool {
    match kind {
        StatementKind::Read(select) => test(select.plan.table()),
        StatementKind::Write(write) => write.plans().iter().any(|plan| test(plan.table())),
        StatementKind::Transaction(one) => one.plan.tables().any(|table| test(table)),
        StatementKind::Explain(explain) => uses(&explain.explained, test),
        StatementKind::Use(_) | StatementKind::Utility(_) => false,
    }
}

fn shares_cells(table: &Table) -> bool {
    table.is_strongly_consistent && (table.view.is_some() || !table.views().is_empty())
}

/// Whether a client may say what time it is for a statement.
pub(super) fn takes_client_time(kind: &StatementKind) -> bool {
    !uses(kind, |table| table.is_strongly_consistent)
}

/// The node's context for a statement. `lag` is [that of its clock](node_env::NodeClock::lag).
#[inline]
pub(super) fn for_statement(kind: &StatementKind, context: BindContext, lag: i64) -> BindContext {
    if lag == 0 || !uses(kind, shares_cells) {
        return context;
    }
    BindContext {
        now: WriteTime(context.node_time.saturating_add(lag)).seconds(),
        ..context
    }
}

/// Prepares the context of a batch, which may have its client's time, for the statement at `index`.
#[inline]
pub(super) fn follow_batch(context: &mut BindContext, table: &Table, index: usize, lag: i64) {
    if !table.is_strongly_consistent {
        return;
    }
    let lag = if shares_cells(table) { lag } else { 0 };
    let now = WriteTime(context.node_time.saturating_add(lag)).seconds();
    // The conditions of all statements are judged at the second of the last one.
    context.now = if index == 0 {
        now
    } else {
        now.max(context.now)
    };
}
