//! Authorizes a request once more when its rows have been read.
//!
//! A client chooses how long its request waits for a feed, a lock, a replica or a function, so its admission may be an hour old.

use cql_plan::{BoundTransaction, TransactionPlan, UserFunctions};
use cql_protocol::{ErrorBody, ErrorKind};
use cql_schema::{Column, Table};
use cql_syntax::Permission;
use node_auth::AccessError;
use node_cluster::ClusterState;
use node_env::injected_bug;

use crate::audit::Checks;
use crate::authorization::Caller;
use crate::failure;
use crate::rights::Rights;
use crate::statement::{Select, Statement, StatementKind};

/// In an error, this and the advice behind it follow the cause.
const NOTHING_WRITTEN: &str = "; nothing was written";

impl Rights {
    /// Before the rows of a SELECT are sent.
    #[inline]
    pub(crate) fn readmit_select(&self, select: &Select) -> Result<(), ErrorBody> {
        self.readmit(|caller, state| {
            let plan = &select.plan;
            check_name(plan.fragments_of().unwrap_or(plan.table()), state)?;
            caller
                .check_select(plan, &mut Checks::default())
                .map_err(denied)?;
            let (table, shows_masks) = match plan.fragments_of() {
                Some(base) => (&**base, false),
                None => (&**plan.table(), select.masked.is_none()),
            };
            // The poll of a feed ends by itself when its table is altered.
            let current = match plan.changes_of() {
                Some(_) => table,
                None => newest(table, state),
            };
            check_masks(caller, table, current, shows_masks)
        })
    }

    /// Before the page of a feed is sent, and its functions are called.
    pub(crate) fn readmit_poll(
        &self,
        select: &Select,
        functions: Option<&UserFunctions>,
    ) -> Result<(), ErrorBody> {
        self.readmit_select(select)?;
        self.readmit(|caller, _| caller.check_functions(functions).map_err(denied))
    }

    /// Waits until the poll of a feed may not go on, and returns why.
    ///
    /// # Cancel safety
    /// Safe.
    pub(crate) async fn revoked_poll(
        &self,
        select: &Select,
        functions: Option<&UserFunctions>,
    ) -> ErrorBody {
        let base = select.plan.changes_of();
        self.watch_changes(|| {
            let error = self.readmit_poll(select, functions).err()?;
            // A dropped table takes its grants along, and the poll then ends with a better error.
            let state = self.states.load();
            base.is_none_or(|base| state.schema.table_by_id(base.id).is_some())
                .then_some(error)
        })
        .await
    }

    /// Before a transaction is evaluated.
    pub(crate) fn readmit_transaction(
        &self,
        plan: &TransactionPlan,
        bound: &BoundTransaction,
    ) -> Result<(), ErrorBody> {
        self.readmit(|caller, state| {
            check_transaction_names(plan, state)?;
            caller
                .check_transaction(plan, &mut Checks::default())
                .map_err(denied)?;
            plan.reads().try_for_each(|read| {
                let table = read.table();
                check_masks(
                    caller,
                    table,
                    newest(table, state),
                    bound.shows_masks(table.id),
                )
            })
        })
    }

    /// Before the row that has failed a condition is sent.
    pub(crate) fn readmit_row(&self, table: &Table, shows_masks: bool) -> Result<(), ErrorBody> {
        self.readmit(|caller, state| {
            check_name(table, state)?;
            caller
                .check_table(Permission::Select, table)
                .map_err(denied)?;
            check_masks(caller, table, newest(table, state), shows_masks)
        })
    }

    /// Before a statement is bound whose functions have run.
    pub(crate) fn readmit_statement(&self, statement: &Statement) -> Result<(), ErrorBody> {
        self.readmit(|caller, state| {
            check_names(&statement.kind, state)?;
            let checked = caller.authorize(&statement.kind, state, &mut Checks::default());
            checked
                .and_then(|()| caller.check_functions(statement.functions.as_deref()))
                .map_err(denied)
        })
    }

    #[inline]
    fn readmit(
        &self,
        check: impl FnOnce(&Caller, &ClusterState) -> Result<(), ErrorBody>,
    ) -> Result<(), ErrorBody> {
        self.newer_user().map_or(Ok(()), |(user, state)| {
            if user.login.direct_roles().is_empty() {
                return Err(login_ended());
            }
            check(&Caller::of_user(user, self), &state)
        })
    }
}

/// A token expires in ordinary operation. Drivers repeat a request that gets this code, and log in again when the node has
/// closed the connection.
#[cold]
fn login_ended() -> ErrorBody {
    ErrorBody::new(
        ErrorKind::Overloaded,
        format!(
            "the login expired or was revoked while the statement waited{NOTHING_WRITTEN}, log in again and repeat the statement"
        ),
    )
}

/// The message of an error without the claim that nothing was written, for a statement that has been applied.
pub(crate) fn cause_of(error: &ErrorBody) -> &str {
    let parts = error.message.split_once(NOTHING_WRITTEN);
    parts.map_or(&*error.message, |(cause, _)| cause)
}

fn denied(error: AccessError) -> ErrorBody {
    failure::access(&error, "")
}

fn newest<'t>(table: &'t Table, state: &'t ClusterState) -> &'t Table {
    state.schema.table_by_id(table.id).map_or(table, |one| one)
}

/// Grants go by the name of a table, so those of the planned name may be gone by now, or be another table's.
fn check_name(table: &Table, state: &ClusterState) -> Result<(), ErrorBody> {
    fn names(table: &Table) -> (&str, Option<&str>) {
        let view = table.view.as_ref().and_then(|view| view.materialized());
        (&table.name, view.map(|view| &*view.base_name))
    }
    if names(table) == names(newest(table, state))
        || injected_bug!(state.local.bugs, ReadmitByFormerName)
    {
        return Ok(());
    }
    // Drivers repeat a request that gets this code, and its names are then looked up again.
    Err(ErrorBody::new(
        ErrorKind::Overloaded,
        format!(
            "a table was renamed while the statement waited{NOTHING_WRITTEN}, repeat the statement"
        ),
    ))
}

fn check_transaction_names(plan: &TransactionPlan, state: &ClusterState) -> Result<(), ErrorBody> {
    let mut tables =
        (plan.reads().map(|read| read.table())).chain(plan.writes().map(|write| write.table()));
    tables.try_for_each(|table| check_name(table, state))
}

fn check_names(kind: &StatementKind, state: &ClusterState) -> Result<(), ErrorBody> {
    match kind {
        StatementKind::Read(select) => {
            let plan = &select.plan;
            check_name(plan.fragments_of().unwrap_or(plan.table()), state)
        }
        StatementKind::Write(write) => {
            let mut plans = write.plans().iter();
            plans.try_for_each(|plan| check_name(plan.table(), state))
        }
        StatementKind::Transaction(one) => check_transaction_names(&one.plan, state),
        StatementKind::Explain(explain) => check_names(&explain.explained, state),
        StatementKind::Use(_) | StatementKind::Utility(_) => Ok(()),
    }
}

/// Rejects a result that was planned with clear values of a column which is now masked for its client.
fn check_masks(
    caller: &Caller,
    planned: &Table,
    current: &Table,
    shows_masks: bool,
) -> Result<(), ErrorBody> {
    let is_exposed = |column: &Column| {
        // A column may have been renamed, and those of a CDC log have no lasting numbers.
        let old = [
            planned.column_by_id(column.id()),
            planned.column(&column.name),
        ];
        let mut old = old.into_iter().flatten();
        column.mask.is_some() && old.any(|old| !shows_masks || old.mask.is_none())
    };
    if caller.sees_masks(current) && current.columns().iter().any(is_exposed) {
        // Drivers repeat a request that gets this code, and it then shows the masks.
        return Err(ErrorBody::new(
            ErrorKind::Overloaded,
            format!(
                "a column was masked for this role while the statement waited{NOTHING_WRITTEN}, repeat the statement"
            ),
        ));
    }
    Ok(())
}
