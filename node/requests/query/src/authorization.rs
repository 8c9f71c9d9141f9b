//! Authorization: the one check that every statement passes before it is bound.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use cql_plan::{ReadBeforeWrite, ReadPlan, TransactionPlan, UserFunctions, WritePlan};
use cql_protocol::{ErrorBody, ErrorKind};
use cql_schema::Table;
use cql_syntax::Permission;
use cql_types::{Consistency, Uuid};
use node_auth::{Access, AccessError, Login, User, is_public};
use node_cluster::ClusterState;
use node_coordinator::{CoordinatorOptions, RequestOptions};
use node_env::injected_bug;
use node_group0::authorize_schema_change;
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;

use crate::audit::{AuditTrail, Check, Checks};
use crate::failure;
use crate::held;
use crate::rights::Rights;
use crate::shedding::Wait;
use crate::statement::{
    Group0Statement, Select, Statement, StatementKind, UtilityKind, WriteStatement,
};

/// A client with its rights and its terms, as of the newest state that its connection has seen.
#[derive(Debug, Clone, Default)]
pub(crate) struct Caller {
    /// `None` on a node without logins.
    pub(crate) user: Option<User>,
    /// What `user` was made of. A request keeps it while it waits.
    pub(crate) rights: Option<Arc<Rights>>,
    /// The ID of the follower, if this is one of its sessions.
    pub(crate) follower: Option<Uuid>,
    /// That of its service level.
    pub(crate) timeout: Option<Duration>,
    /// Of the request at hand, if that has waited in a queue.
    pub(crate) wait: Option<Arc<Wait>>,
    /// Of the request at hand, if that is audited.
    pub(crate) trail: Option<Arc<AuditTrail>>,
    /// Whether it has done more than a driver does to follow the cluster.
    pub(crate) is_data_connection: Cell<bool>,
    /// Cancelled when the node closes the connection, which does not wait for the poll of a feed.
    pub(crate) stop: CancellationToken,
    offload_lock: Arc<Mutex<()>>,
}

/// What a statement that is carried out later keeps of its caller.
pub(crate) struct Requester {
    pub(crate) login: Option<Login>,
    pub(crate) follower: Option<Uuid>,
    /// Of its request, if that is audited.
    pub(crate) trail: Option<Arc<AuditTrail>>,
    /// Held while a hash or a list is made. With one at a time for each connection, none gets far ahead of the others, or has
    /// many responses made that it does not take.
    pub(crate) offload_lock: Arc<Mutex<()>>,
}

impl Caller {
    /// One without a connection, who can only be checked.
    #[cold]
    pub(crate) fn of_user(user: User, rights: &Rights) -> Self {
        Self {
            user: Some(user),
            rights: Some(Arc::new(rights.clone())),
            ..Self::default()
        }
    }

    pub(crate) fn login(&self) -> Option<&Login> {
        self.user.as_ref().map(|user| &user.login)
    }

    pub(crate) fn requester(&self) -> Requester {
        self.is_data_connection.set(true);
        Requester {
            login: self.login().cloned(),
            follower: self.follower,
            trail: self.trail.clone(),
            offload_lock: Arc::clone(&self.offload_lock),
        }
    }

    /// A statement was rejected before it came to the gate, as writes to the system tables are.
    pub(crate) fn audit_denial(&self, text: &str, error: &ErrorBody) {
        if let (Some(trail), ErrorKind::Unauthorized) = (&self.trail, &error.kind) {
            trail.record_event("AUTH", text);
        }
    }

    /// For a request that is bound in later time slices.
    pub(crate) fn to_detached(&self) -> Self {
        self.is_data_connection.set(true);
        self.clone()
    }

    /// Takes the rights of a newer state: a table comes with those of its creator.
    pub(crate) fn refresh(&mut self, access: &Access) {
        if let Some(user) = &mut self.user {
            *user = User::new(user.login.clone(), access);
        }
    }

    /// Takes the time that a request has waited off its timeout. `default` gives the node's timeout for its kind.
    ///
    /// # Errors
    /// `OVERLOADED` if it has expired or is shed. Nothing of it may have been executed before this.
    #[inline]
    pub(crate) fn check_wait(
        &self,
        options: &mut RequestOptions,
        default: impl FnOnce(&CoordinatorOptions) -> Duration,
    ) -> Result<(), ErrorBody> {
        let Some(wait) = &self.wait else {
            return Ok(());
        };
        wait.check(options, self.timeout.unwrap_or_else(|| default(&wait.node)))
    }

    /// As [`Caller::check_wait`], for a write without conditions.
    #[inline]
    pub(crate) fn check_write_wait(
        &self,
        options: &mut RequestOptions,
        is_counter: bool,
    ) -> Result<(), ErrorBody> {
        self.check_wait(options, |node| {
            if is_counter {
                node.counter_timeout
            } else {
                node.write_timeout
            }
        })
    }

    /// Authorizes a statement, and records it for the audit. `sent` is the client's text, if the
    /// statement is parameterized.
    #[inline]
    pub(crate) fn admit(
        &self,
        statement: &Statement,
        sent: Option<&str>,
        level: Consistency,
        state: &ClusterState,
    ) -> Result<(), ErrorBody> {
        if state.tablets.has_conversions() {
            let is_write = matches!(statement.kind, StatementKind::Write(_));
            held::check(state, statement.table_ids(), is_write)?;
        }
        let was_allowed = |permission, table: &Table| {
            // Without logins there is nothing to find out but whether it works.
            self.user
                .as_ref()
                .map_or(self.is_data_connection.get(), |user| {
                    user.was_allowed(permission, table)
                })
        };
        let may_write = |table: &Table| {
            table.standby().is_none_or(|standby| match self.follower {
                None => !standby.refuses_others(),
                Some(id) => standby.is_followed_by(id) && was_allowed(Permission::Alter, table),
            })
        };
        let is_cached = match &statement.kind {
            _ if self.trail.is_some() || statement.functions.is_some() => false,
            StatementKind::Read(select) => {
                was_allowed(Permission::Select, select.plan.table())
                    && select.masked.is_none()
                    && select.plan.fragments_of().is_none()
            }
            StatementKind::Write(WriteStatement::One(plan)) => {
                was_allowed(Permission::Modify, plan.table())
                    && may_write(plan.table())
                    && (!plan.discloses_values()
                        || (was_allowed(Permission::Select, plan.table())
                            && plan.tested_masks().next().is_none()))
            }
            StatementKind::Transaction(transaction) => {
                self.user.is_none()
                    && self.is_data_connection.get()
                    && (transaction.plan.writes()).all(|write| may_write(write.table()))
            }
            _ => false,
        };
        if is_cached {
            Ok(())
        } else {
            self.authorize_and_audit(statement, sent, level, state)
        }
    }

    #[cold]
    fn authorize_and_audit(
        &self,
        statement: &Statement,
        sent: Option<&str>,
        level: Consistency,
        state: &ClusterState,
    ) -> Result<(), ErrorBody> {
        let mut checks = Checks::kept_if(self.trail.is_some());
        let result = self
            .authorize(&statement.kind, state, &mut checks)
            .and_then(|()| self.check_functions(statement.functions.as_deref()));
        if let Some(trail) = &self.trail {
            if result.is_err() {
                // The checks have ended at the first denial, but a batch may aim at further tables.
                checks = Self::all_checks(statement, state);
            }
            trail.record_statement(
                statement,
                sent,
                Some(level),
                result.is_err(),
                &checks,
                &state.schema,
            );
        }
        result.map_err(|error| failure::access(&error, sent.unwrap_or(&statement.text)))?;
        try_written_tables(&statement.kind, &|table| self.check_standby(table, state))
    }

    /// Rejects a write that the standby state of its table does not allow.
    #[inline]
    fn check_standby(&self, table: &Table, state: &ClusterState) -> Result<(), ErrorBody> {
        let standby = table.standby();
        let Some(standby) = standby.filter(|_| !injected_bug!(state.local.bugs, AdmitAnyWriter))
        else {
            return Ok(());
        };
        let checked = standby.check_writer((&table.keyspace, &table.name), self.follower);
        checked.map_err(|error| failure::invalid(error.message))?;
        // Anybody can read the ID of the follower, and send it.
        if self.follower.is_some() && !injected_bug!(state.local.bugs, TrustFollowerId) {
            let allowed = self.check_table(Permission::Alter, table);
            allowed.map_err(|why| failure::invalid(format!("The follower is shut out: {why}")))?;
        }
        Ok(())
    }

    /// What an execution checks if nothing is denied. A caller without a login gets through all of those checks.
    fn all_checks<'s>(statement: &'s Statement, state: &'s ClusterState) -> Checks<'s> {
        let mut checks = Checks::kept_if(true);
        let _is_allowed = Self::default().authorize(&statement.kind, state, &mut checks);
        checks
    }

    /// Authorizes what an admitted statement does in addition if its batch has conditions.
    pub(crate) fn admit_to_conditional_batch(
        &self,
        plan: &WritePlan,
        text: &str,
    ) -> Result<(), ErrorBody> {
        self.check_write(plan, true, &mut Checks::default())
            .map_err(|error| failure::access(&error, text))
            .inspect_err(|error| self.audit_denial(text, error))
    }

    /// Preparing needs no permission: it tells no more than the schema, which all may read.
    pub(crate) fn admit_prepare(
        &self,
        statement: &Statement,
        state: &ClusterState,
    ) -> Result<(), ErrorBody> {
        if let Some(trail) = &self.trail {
            let checks = Self::all_checks(statement, state);
            trail.record_statement(statement, None, None, false, &checks, &state.schema);
        }
        self.check(User::check_login)
            .map_err(|error| failure::access(&error, &statement.text))
    }

    /// Whether its PREPARE compiles the statement. Tools prepare the definition of a function to learn whether the node can run it.
    /// The keyspace does not matter, because the function's own may not exist yet.
    pub(crate) fn compiles_at_prepare(&self, statement: &Statement) -> bool {
        statement.defined_function().is_some()
            && self.user.as_ref().is_none_or(User::may_create_functions)
    }

    /// Whether it sees masks instead of values in a table.
    pub(crate) fn sees_masks(&self, table: &Table) -> bool {
        self.user
            .as_ref()
            .is_some_and(|user| table.has_masks() && !user.may_unmask(table))
    }

    /// The form of a SELECT that it may run.
    #[inline]
    pub(crate) fn visible<'s>(&self, select: &'s Arc<Select>) -> &'s Arc<Select> {
        select
            .masked
            .as_ref()
            .filter(|_| self.sees_masks(select.plan.table()))
            .unwrap_or(select)
    }

    /// Keeps the lists that a write must read from a role that may not select them, or sees masks.
    #[inline(always)]
    pub(crate) fn conceal(
        &self,
        drafts: &mut [ReadBeforeWrite],
        text: &str,
    ) -> Result<(), ErrorBody> {
        for draft in drafts {
            if self.check_table(Permission::Select, draft.table()).is_err()
                || self.sees_masks(draft.table())
            {
                draft
                    .conceal()
                    .map_err(|error| failure::plan(&error, text))
                    .inspect_err(|error| self.audit_denial(text, error))?;
            }
        }
        Ok(())
    }

    /// Checks the permissions of a statement, and notes in `checks` what it has looked at.
    pub(crate) fn authorize<'s>(
        &self,
        kind: &'s StatementKind,
        state: &'s ClusterState,
        checks: &mut Checks<'s>,
    ) -> Result<(), AccessError> {
        let access = &state.access;
        match kind {
            StatementKind::Read(select) => self.check_select(&select.plan, checks),
            StatementKind::Write(write) => {
                let is_conditional = write.is_conditional();
                write
                    .plans()
                    .iter()
                    .try_for_each(|plan| self.check_write(plan, is_conditional, checks))
            }
            StatementKind::Transaction(transaction) => {
                self.check_transaction(&transaction.plan, checks)
            }
            StatementKind::Explain(explain) => self.authorize(&explain.explained, state, checks),
            StatementKind::Use(keyspace) => {
                checks.note_check(Check::Keyspace(keyspace));
                self.check(User::check_login)
            }
            StatementKind::Utility(utility) => match &utility.kind {
                UtilityKind::Group0(Group0Statement::Schema(change)) => {
                    checks.note_check(Check::Change(change));
                    self.check(|user| authorize_schema_change(user, change, state))
                }
                UtilityKind::Group0(Group0Statement::Truncate(table, _)) => {
                    self.check_noted(Permission::Modify, table, checks)
                }
                UtilityKind::Group0(Group0Statement::Access(change)) => {
                    change.authorize(self.user.as_ref(), access)
                }
                UtilityKind::PruneView(plan) => {
                    // The filter of the audit may name the view.
                    checks.note_check(Check::Table(Permission::Select, plan.table()));
                    self.check_table(Permission::Modify, state.schema.base_of(plan.table()))
                }
                UtilityKind::List(list) => list.authorize(self.user.as_ref()),
                // The statements of a schema batch are checked when the schema before each is known.
                UtilityKind::SchemaBatch(_) | UtilityKind::Nothing | UtilityKind::Describe(..) => {
                    self.check(User::check_login)
                }
            },
        }
    }

    pub(crate) fn check_functions(
        &self,
        functions: Option<&UserFunctions>,
    ) -> Result<(), AccessError> {
        let mut executed = functions.into_iter().flat_map(UserFunctions::executed);
        self.check(|user| {
            executed.try_for_each(|(keyspace, signature)| user.check_execute(keyspace, signature))
        })
    }

    pub(crate) fn check_select<'s>(
        &self,
        plan: &'s ReadPlan,
        checks: &mut Checks<'s>,
    ) -> Result<(), AccessError> {
        let Some(base) = plan.fragments_of() else {
            return self.check_read(plan, checks);
        };
        self.check_noted(Permission::Select, base, checks)?;
        // Fragments show values as they are stored.
        if base.has_masks() {
            self.check_table(Permission::Unmask, base)?;
        }
        Ok(())
    }

    fn check_read<'s>(
        &self,
        plan: &'s ReadPlan,
        checks: &mut Checks<'s>,
    ) -> Result<(), AccessError> {
        // The table of a feed has the name of the CDC log, which the statement does not use.
        let named = plan.changes_of().unwrap_or(plan.table());
        checks.note_check(Check::Table(Permission::Select, named));
        self.check_table(Permission::Select, plan.table())?;
        let tested = plan.restricted_masks().iter().map(|name| &**name);
        self.check(|user| user.check_masked_tests(plan.table(), tested))
    }

    /// The result of a condition shows the row. With `discloses_reads`, errors also tell of the cells that the write reads.
    fn check_write<'s>(
        &self,
        plan: &'s WritePlan,
        discloses_reads: bool,
        checks: &mut Checks<'s>,
    ) -> Result<(), AccessError> {
        self.check_noted(Permission::Modify, plan.table(), checks)?;
        if plan.discloses_values() || (discloses_reads && plan.needs_read()) {
            self.check_table(Permission::Select, plan.table())?;
            self.check(|user| user.check_masked_tests(plan.table(), plan.tested_masks()))?;
        }
        Ok(())
    }

    pub(crate) fn check_transaction<'s>(
        &self,
        plan: &'s TransactionPlan,
        checks: &mut Checks<'s>,
    ) -> Result<(), AccessError> {
        plan.reads()
            .try_for_each(|read| self.check_read(read, checks))?;
        plan.writes()
            .try_for_each(|write| self.check_write(write, true, checks))?;
        self.check(|user| {
            for (table, column) in plan.tested_masks() {
                user.check_masked_tests(table, [&*column.name].into_iter())?;
            }
            // A copy has no mask, and a copy of the masked value would silently be wrong.
            plan.copied_masks()
                .try_for_each(|(table, _)| user.check_table(Permission::Unmask, table))
        })
    }

    fn check_noted<'s>(
        &self,
        permission: Permission,
        table: &'s Table,
        checks: &mut Checks<'s>,
    ) -> Result<(), AccessError> {
        checks.note_check(Check::Table(permission, table));
        self.check_table(permission, table)
    }

    pub(crate) fn check_table(
        &self,
        permission: Permission,
        table: &Table,
    ) -> Result<(), AccessError> {
        let was_allowed = |user: &User| user.was_allowed(permission, table);
        if self.user.as_ref().is_some_and(was_allowed) {
            return Ok(());
        }
        if !is_public(table) {
            self.is_data_connection.set(true);
        }
        if table.is_standby_positions() {
            return self.check(|user| self.check_positions(user, permission, table));
        }
        self.check(|user| user.check_table(permission, table))
    }

    /// The positions of a standby are for those who may alter one of the followed tables of their keyspace.
    /// Which rows they get is checked in `standby_positions`, once the keys are bound.
    #[cold]
    fn check_positions(
        &self,
        user: &User,
        permission: Permission,
        positions: &Table,
    ) -> Result<(), AccessError> {
        let state = self.rights.as_ref().map(|rights| rights.states.load());
        let keyspaces = state.iter();
        let keyspaces = keyspaces.filter_map(|state| state.schema.keyspace(&positions.keyspace));
        let tables = keyspaces.flat_map(|keyspace| keyspace.tables.values());
        let mut followed = tables.filter(|table| table.is_followed());
        if followed.any(|table| self.check_table(Permission::Alter, table).is_ok()) {
            return Ok(());
        }
        // A grant on the whole keyspace may show them, but changes them only if it has ALTER.
        let is_read = permission == Permission::Select;
        let needed = if is_read {
            permission
        } else {
            Permission::Alter
        };
        user.check_table(needed, positions)
    }

    fn check(
        &self,
        check: impl FnOnce(&User) -> Result<(), AccessError>,
    ) -> Result<(), AccessError> {
        self.user.as_ref().map_or(Ok(()), check)
    }
}

/// Calls `check` with each table whose rows a statement may change.
#[inline]
pub(crate) fn try_written_tables<E>(
    kind: &StatementKind,
    check: &impl Fn(&Table) -> Result<(), E>,
) -> Result<(), E> {
    let kind = match kind {
        StatementKind::Explain(explain) if explain.analyzes => &explain.explained,
        kind => kind,
    };
    match kind {
        StatementKind::Write(write) => write.plans().iter().try_for_each(|one| check(one.table())),
        StatementKind::Transaction(one) => one.plan.writes().try_for_each(|one| check(one.table())),
        StatementKind::Utility(utility) => match &utility.kind {
            UtilityKind::Group0(Group0Statement::Truncate(table, _)) => check(table),
            _ => Ok(()),
        },
        StatementKind::Read(_) | StatementKind::Use(_) | StatementKind::Explain(_) => Ok(()),
    }
}
