//! Authorizes the rows of `messina_standby`, which are known only when a statement is bound.
//!
//! Admission lets in every role that may alter one followed table of the keyspace, but each row belongs to the table that its
//! key names. The node's own updates of a position have no caller, and do not come here.

use std::collections::BTreeMap;
use std::iter::once;
use std::sync::Arc;

use cql_mutation::{Mutation, Partitions, ReadCommand};
use cql_plan::{BoundConditional, ReadBeforeWrite, ReadPlan, TransactionKeys, WritePlan};
use cql_protocol::{ErrorBody, ErrorKind};
use cql_schema::{Schema, Table};
use cql_syntax::Permission::{self, Alter, Select};
use cql_types::{PartitionKey, TableId, Uuid};
use node_auth::User;
use node_env::injected_bug;

use crate::authorization::Caller;
use crate::failure;

/// Some rows of a table.
#[derive(Clone, Copy)]
enum Rows<'k> {
    Keys(&'k [PartitionKey]),
    All,
}

impl<'k> Rows<'k> {
    const fn of_key(key: &'k PartitionKey) -> Self {
        Self::Keys(std::slice::from_ref(key))
    }

    fn of_read(command: &'k ReadCommand) -> Self {
        match &command.partitions {
            Partitions::Keys(keys) => Self::Keys(keys),
            Partitions::Range { .. } => Self::All,
        }
    }
}

impl Caller {
    /// Authorizes what a SELECT reads.
    #[inline]
    pub(crate) fn admit_read_keys(
        &self,
        plan: &ReadPlan,
        command: &ReadCommand,
        text: &str,
    ) -> Result<(), ErrorBody> {
        let table = plan.fragments_of().unwrap_or(plan.table());
        self.admit_rows(Select, table, Rows::of_read(command), text)
    }

    /// Authorizes what these plans without conditions have been bound to.
    #[inline]
    pub(crate) fn admit_written_keys(
        &self,
        plans: &[Arc<WritePlan>],
        (mutations, drafts): (&[Mutation], &[ReadBeforeWrite]),
        text: &str,
    ) -> Result<(), ErrorBody> {
        if plans.iter().any(|plan| plan.table().is_standby_positions()) {
            return self.admit_written_positions(plans, mutations, drafts, text);
        }
        Ok(())
    }

    #[cold]
    fn admit_written_positions(
        &self,
        plans: &[Arc<WritePlan>],
        mutations: &[Mutation],
        drafts: &[ReadBeforeWrite],
        text: &str,
    ) -> Result<(), ErrorBody> {
        let tables = BTreeMap::from_iter(plans.iter().map(|plan| (plan.table().id, plan.table())));
        for Mutation { table, key, .. } in mutations {
            let Some(table) = tables.get(table) else {
                unreachable!("a mutation has no plan")
            };
            self.admit_rows(Alter, table, Rows::of_key(key), text)?;
        }
        drafts.iter().try_for_each(|draft| {
            self.admit_rows(Alter, draft.table(), Rows::of_read(draft.command()), text)
        })
    }

    /// Authorizes what a conditional statement or batch may write.
    #[inline]
    pub(crate) fn admit_conditional_keys(
        &self,
        bound: &BoundConditional,
        text: &str,
    ) -> Result<(), ErrorBody> {
        (once(bound).chain(&bound.others)).try_for_each(|one| {
            self.admit_rows(Alter, &one.table, Rows::of_key(&one.update.key), text)
        })
    }

    /// Authorizes what a transaction reads, and what any of its branches may write.
    #[inline]
    pub(crate) fn admit_transaction_keys(
        &self,
        keys: &TransactionKeys,
        text: &str,
    ) -> Result<(), ErrorBody> {
        for (table, key) in &keys.writes {
            self.admit_rows(Alter, table, Rows::of_key(key), text)?;
        }
        for (table, command) in &keys.reads {
            self.admit_rows(Select, table, Rows::of_read(command), text)?;
        }
        Ok(())
    }

    #[inline]
    fn admit_rows(
        &self,
        permission: Permission,
        table: &Table,
        rows: Rows<'_>,
        text: &str,
    ) -> Result<(), ErrorBody> {
        if table.is_standby_positions() {
            return self.admit_positions(permission, table, rows, text);
        }
        Ok(())
    }

    #[cold]
    fn admit_positions(
        &self,
        permission: Permission,
        positions: &Table,
        rows: Rows<'_>,
        text: &str,
    ) -> Result<(), ErrorBody> {
        let Some(rights) = &self.rights else {
            return Ok(());
        };
        let state = rights.states.load();
        if injected_bug!(state.local.bugs, AdmitAnyPosition) {
            return Ok(());
        }
        // Grants go by the name of a table, so they must be of the state in which its ID is looked up.
        let user = User::new(rights.login.clone(), &state.access);
        check_rows(&user, permission, positions, rows, &state.schema)
            .inspect_err(|error| self.audit_denial(text, error))
    }
}

/// `permission` is ALTER for a write, and SELECT for a read, for which ALTER does too.
fn check_rows(
    user: &User,
    permission: Permission,
    positions: &Table,
    rows: Rows<'_>,
    schema: &Schema,
) -> Result<(), ErrorBody> {
    let check = |table: &Table| {
        (user.check_table(Alter, table)).or_else(|_| user.check_table(permission, table))
    };
    let Err(lacks_all) = check(positions) else {
        return Ok(());
    };
    let Table { keyspace, name, .. } = positions;
    let denied = |why: String| ErrorBody::new(ErrorKind::Unauthorized, why);
    let Rows::Keys(keys) = rows else {
        return Err(denied(format!(
            "{lacks_all}; name the rows of your own tables by table_id"
        )));
    };
    for key in keys {
        let id = Uuid::from_slice(key.as_bytes()).unwrap_or_default();
        let owner = schema.table_by_id(TableId(id));
        // This node may be behind with the schema, or the table may come back with its ID, so the row is not free.
        // A request that is invalid is repeated under a newer schema.
        let Some(owner) = owner.filter(|owner| owner.keyspace == *keyspace) else {
            return Err(failure::invalid(format!(
                "No table of keyspace {keyspace} has the ID {id}, so its row in {name} needs {} on the keyspace",
                permission.word()
            )));
        };
        check(owner).map_err(|why| {
            denied(format!(
                "{why}, and the row {id} of {keyspace}.{name} belongs to that table"
            ))
        })?;
    }
    Ok(())
}
