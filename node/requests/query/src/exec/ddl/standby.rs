//! What a coordinator does around the standby state of a table: it completes the fence of a change, and it stops the table.

use std::rc::Rc;
use std::time::Duration;

use cql_plan::{BindContext, KeyLimits, Writes};
use cql_protocol::{Consistency, ErrorBody, ErrorKind, WriteType};
use cql_schema::{
    AlterTable, AlterTableAction, Change, PropertyValue, STANDBY_POSITIONS, Standby, StandbyState,
    Table,
};
use node_auth::Login;
use node_coordinator::{Coordinator, RequestOptions, WriteKind};
use node_env::injected_bug;
use node_group0::{Author, ChangeOutcome, Group0Error, Group0Handle};

use crate::failure;
use crate::statement::{Statement, StatementKind, WriteStatement};
use crate::values::MarkerValues;

/// How long a change waits for the Raft groups of one table.
const FENCE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a stop waits for the position. The state alone shuts the follower out too, although not its writes in flight.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The assignments that close a position.
pub(in crate::exec) const CLOSE: &str = "is_closed = true, term = null";

/// Waits until the Raft groups of the tables whose standby state a change has set take no write from before it.
///
/// # Errors
/// One of a read-only table does not confirm that. For other tables it is a warning, so that a promotion always succeeds.
pub(in crate::exec) async fn complete_fences(
    coordinator: &Coordinator,
    outcome: &mut ChangeOutcome,
) -> Result<(), ErrorBody> {
    for table in std::mem::take(&mut outcome.fenced) {
        let Err(error) = coordinator.fence_writes(table.id, FENCE_TIMEOUT).await else {
            continue;
        };
        let why = format!(
            "the change is committed, but a tablet of {}.{} may still take writes that were admitted before: {error}; repeat the statement",
            table.keyspace, table.name
        );
        if table.standby().is_some_and(Standby::refuses_others) {
            return Err(ErrorBody::new(ErrorKind::Overloaded, why));
        }
        outcome.warnings.push(why);
    }
    Ok(())
}

/// Runs an UPDATE of the row with the position of a followed table.
pub(in crate::exec) async fn update_position(
    coordinator: &Rc<Coordinator>,
    table: &Table,
    assignments: &str,
    timeout: Option<Duration>,
) -> Result<(), ErrorBody> {
    let (state, Table { keyspace, id, .. }) = (coordinator.state(), table);
    let text = format!(
        "UPDATE \"{keyspace}\".{STANDBY_POSITIONS} SET {assignments} WHERE table_id = {id}"
    );
    let statement = Statement::plan(&state, None, &text)?;
    let plan = match &statement.kind {
        StatementKind::Write(WriteStatement::One(plan)) if plan.table().is_standby_positions() => {
            plan
        }
        _ => return Err(failure::invalid("the keyspace has no positions any more")),
    };
    let (time, mut writes) = (coordinator.clock().request_time(), Writes::default());
    let context = BindContext {
        timestamp: time,
        node_time: time.0,
        now: time.seconds(),
        unique: coordinator.unique(),
        statement: 0,
        key_limits: KeyLimits::DEFAULT,
    };
    let bound = plan.bind(&MarkerValues::Named(Vec::new()), &context, &mut writes);
    bound.map_err(|error| failure::plan(&error, &text))?;
    let options = RequestOptions {
        timeout,
        ..Consistency::Quorum.into()
    };
    let failed = |error| failure::write(&error, options.level, WriteType::Simple);
    let writing = coordinator.write(&state, writes.mutations, options, WriteKind::Statement);
    let written = coordinator.await_write(writing.map_err(failed)?, options);
    written.await.map(drop).map_err(failed)
}

/// Says that a role does something through this node now.
pub(in crate::exec) fn cause(
    coordinator: &Coordinator,
    login: Option<&Login>,
    what: &str,
) -> String {
    /// The label of an external user has no bound, but a cause has one.
    const ROLE_CHARS_MAX: usize = 128;
    let role = login.map_or("a client", |login| &login.role);
    let node = coordinator.state().local.rpc_address;
    let what = format!("{role:.ROLE_CHARS_MAX$} {what} through {node}");
    Standby::cause_of(&what, coordinator.clock().request_time())
}

/// Stops a table that takes other writers, unless it has another follower or state by now.
pub(in crate::exec) async fn stop(
    coordinator: &Rc<Coordinator>,
    group0: &Group0Handle,
    table: &Table,
    cause: &str,
) -> Result<(), Group0Error> {
    let follower = |table: &Table| Some(table.standby().filter(|one| one.notes_others())?.follower);
    let current = || {
        let newest = coordinator.state().schema.table_by_id(table.id).cloned();
        newest.filter(|newest| follower(newest).is_some() && follower(newest) == follower(table))
    };
    if current().is_some()
        && !injected_bug!(coordinator.state().local.bugs, StopWithoutClosing)
        && let Err(error) = update_position(coordinator, table, CLOSE, Some(CLOSE_TIMEOUT)).await
    {
        tracing::debug!(error = error.message, "failed to close a position");
    }
    let Some(table) = current() else {
        return Ok(());
    };
    let change = stopping(&table, cause);
    let stopped = group0.change_schema(change, Author::default(), "stop a standby's table");
    match stopped.await {
        Ok(outcome) if outcome.done.is_some() => {
            tracing::warn!(keyspace = %table.keyspace, table = %table.name, cause, "stopped the follower of a standby's table, because somebody else writes to it");
            Ok(())
        }
        Err(error) if current().is_some() => Err(error),
        Ok(_) | Err(_) => Ok(()),
    }
}

fn stopping(table: &Table, cause: &str) -> Change {
    let entries = [("state", StandbyState::Stopped.name()), ("cause", cause)];
    let entries = entries.map(|(key, value)| (key.to_owned(), value.to_owned()));
    Change::AlterTable(AlterTable {
        keyspace: table.keyspace.to_string(),
        name: table.name.to_string(),
        if_exists: false,
        action: AlterTableAction::With {
            properties: vec![(Standby::NAME.to_owned(), PropertyValue::Map(entries.into()))],
        },
    })
}
