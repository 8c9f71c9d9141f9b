//! Runs the statements by which a restore creates schema and roles.

use cql_plan::{PreparedKind, UserCode, prepare};
use cql_schema::{Change, Schema, SchemaError};
use cql_syntax::{Statement, parse_statement};
use node_auth::{AccessStatement, CidrGroup, CidrGroupChange, operator_login};
use node_cluster::{ClusterFeature, ClusterState};
use node_env::ColdSort as _;
use node_group0::{
    Author, BatchStatement, ChangeOutcome, Group0Error, Group0Handle, SchemaBatch, recovery,
};
use system_tables::types::UpgradeState;

use crate::error::StepError;
use crate::import::Target;

/// Returns the warnings. Creating what exists does nothing, so that a statement can be repeated.
pub(crate) async fn execute(
    group0: &Group0Handle,
    state: &ClusterState,
    is_authenticated: bool,
    author: Author,
    text: &str,
    column_order: &[String],
    unique_indexes: &[String],
) -> Result<Vec<String>, StepError> {
    let statement = parse(text)?;
    let description = format!("restore: {}", statement.kind.verb());
    let outcome = if let Some(group) = CidrGroup::from_statement(&statement.kind) {
        check_access_can_change(state)?;
        if !is_authenticated {
            return Err(StepError::Permanent(
                "a node without an authenticator cannot restore CIDR groups".to_owned(),
            ));
        }
        let change = CidrGroupChange::Create(group).into();
        group0.change_access(&change, None, &description).await
    } else if statement.kind.is_about_access() {
        check_access_can_change(state)?;
        match node_auth::plan(&statement.kind, None)? {
            AccessStatement::Change(change) if !change.needs_hash() && !change.is_removal() => {
                // A node that anybody may ask must not make superusers for the others.
                let login = operator_login(&state.access, &change).filter(|_| is_authenticated);
                group0
                    .change_access(&change, login.as_ref(), &description)
                    .await
            }
            AccessStatement::Change(_) | AccessStatement::List(_) => {
                return Err(refused(&statement));
            }
        }
    } else {
        let is_finalized = state.feature_enabled(ClusterFeature::FINALIZED);
        let change = schema_change(&statement, &state.schema, column_order, is_finalized)?;
        let is_new = matches!(&change, Change::CreateTable(create) if state.schema.table(&create.keyspace, &create.name).is_none());
        // Without records of restores, an index would count as built although the imports pass it by.
        let takes_indexes = is_new
            && state.feature_enabled(ClusterFeature::RestoreRecords)
            && state.feature_enabled(ClusterFeature::SchemaBatches);
        let indexes = if takes_indexes { unique_indexes } else { &[] };
        change_with_indexes(group0, change, indexes, author, &description).await
    };
    outcome.map(|outcome| outcome.warnings).map_err(step_error)
}

/// A statement of the batch that creates a table.
#[derive(Debug)]
enum TablePart {
    Table(Box<Change>),
    Index(String),
}

impl BatchStatement for TablePart {
    fn compile(&self, schema: &Schema) -> Result<Change, SchemaError> {
        match self {
            Self::Table(change) => Ok((**change).clone()),
            Self::Index(text) => parse(text)
                .and_then(|statement| schema_change(&statement, schema, &[], true))
                .map_err(|error| SchemaError::invalid(error.to_string())),
        }
    }
}

/// Makes a change in one batch with those indexes that can be created. The command tries the others again, and reports them.
async fn change_with_indexes(
    group0: &Group0Handle,
    change: Change,
    indexes: &[String],
    author: Author,
    description: &str,
) -> Result<ChangeOutcome, Group0Error> {
    let mut indexes = indexes.to_vec();
    while !indexes.is_empty() {
        let parts = std::iter::once(TablePart::Table(Box::new(change.clone())))
            .chain(indexes.iter().cloned().map(TablePart::Index));
        let batch = SchemaBatch {
            version: None,
            statements: Vec::from_iter(
                parts.map(|part| -> Box<dyn BatchStatement> { Box::new(part) }),
            ),
        };
        match group0
            .apply_schema_batch(batch, author.clone(), description)
            .await
        {
            Err(Group0Error::InStatement(number @ 2.., _)) => drop(indexes.remove(number - 2)),
            Err(Group0Error::InStatement(..) | Group0Error::TooLarge { .. }) => break,
            outcome => return outcome,
        }
    }
    group0.change_schema(change, author, description).await
}

fn step_error(error: Group0Error) -> StepError {
    let is_transient = matches!(
        error,
        Group0Error::Rejected(_)
            | Group0Error::QueueTimeout { .. }
            | Group0Error::Timeout { .. }
            | Group0Error::OutcomeUnknown(_)
            | Group0Error::Stopping
    );
    if is_transient {
        StepError::Transient(error.to_string())
    } else {
        StepError::Permanent(error.to_string())
    }
}

/// Empties a table that a restore replaces. `state` must be current, so that a repetition finds its truncation.
pub(crate) async fn truncate(
    group0: &Group0Handle,
    state: &ClusterState,
    target: Target,
) -> Result<(), StepError> {
    let marker = state.restore_by_id(target.table);
    if !marker.is_some_and(|marker| marker.id == target.restore && marker.is_replacing()) {
        return Err(StepError::Permanent(
            "the table was dropped, or its comment was changed, which ends its restore".to_owned(),
        ));
    }
    if target.is_open(state) {
        let truncated = group0.truncate(target.table, None, None, "restore: TRUNCATE");
        truncated.await.map_err(step_error)?;
    }
    Ok(())
}

/// Neither errors nor the history of group 0 may quote a password hash.
pub(crate) fn parse(text: &str) -> Result<Statement, StepError> {
    parse_statement(text).map_err(|_| {
        StepError::Permanent(format!(
            "invalid syntax in `{}`",
            cql_syntax::without_passwords(text)
        ))
    })
}

fn refused(statement: &Statement) -> StepError {
    StepError::Permanent(format!("a restore runs no such {}", statement.kind.verb()))
}

/// The change that a restore makes for a statement.
pub(crate) fn schema_change(
    statement: &Statement,
    schema: &Schema,
    column_order: &[String],
    is_finalized: bool,
) -> Result<Change, StepError> {
    let prepared = prepare(statement, schema, None)
        .map_err(|error| StepError::Permanent(error.to_string()))?;
    let PreparedKind::Schema(change) = prepared.kind else {
        return Err(refused(statement));
    };
    let change = repeatable(change, column_order).ok_or_else(|| refused(statement))?;
    UserCode::check_definitions(&change, schema)
        .map_err(|error| StepError::Permanent(error.to_string()))?;
    if !is_finalized && UserCode::of_change(&change).defines_new_java(schema) {
        return Err(StepError::Permanent(format!(
            "the body uses Java that release 0.5 cannot run, and {}",
            ClusterFeature::FINALIZED.not_enabled()
        )));
    }
    Ok(change)
}

/// Group 0 would call the statement invalid, and the restore would skip it like a conflict.
fn check_access_can_change(state: &ClusterState) -> Result<(), StepError> {
    let is_frozen = matches!(
        recovery::UpgradeState::of(&state.system_cache),
        recovery::UpgradeState::Recovery | recovery::UpgradeState::Synchronize
    );
    if is_frozen || state.access.upgrade_state() == UpgradeState::BuildCoordinatorState {
        return Err(StepError::Transient(
            "roles cannot be changed during their upgrade or a recovery; finish that first"
                .to_owned(),
        ));
    }
    Ok(())
}

/// `None` for a change that no restore makes.
fn repeatable(mut change: Change, column_order: &[String]) -> Option<Change> {
    match &mut change {
        Change::CreateKeyspace(create) => create.if_not_exists = true,
        Change::CreateType(create) => create.if_not_exists = true,
        Change::CreateTable(create) => {
            create.if_not_exists = true;
            create.columns.cold_sort_by_key(|column| {
                column_order.iter().position(|name| *name == column.name)
            });
        }
        Change::CreateIndex(create) => create.if_not_exists = true,
        Change::CreateView(create) => {
            create.if_not_exists = true;
            // A `SELECT *` view does not gain the static columns that were added after it.
            create.columns.get_or_insert_default();
        }
        Change::AlterTable(alter)
            if matches!(alter.action, cql_schema::AlterTableAction::With { .. }) => {}
        Change::CreateFunction(create) if !create.or_replace => create.if_not_exists = true,
        Change::CreateAggregate(create) if !create.or_replace => create.if_not_exists = true,
        Change::DropTable(drop) if cql_schema::is_staging_name(&drop.name) => drop.if_exists = true,
        Change::AlterType(_) | Change::Annotate(_) => {}
        Change::AlterTable(_)
        | Change::AlterKeyspace(_)
        | Change::AlterView(_)
        | Change::DropKeyspace(_)
        | Change::DropTable(_)
        | Change::DropType(_)
        | Change::CreateFunction(_)
        | Change::CreateAggregate(_)
        | Change::DropFunction(_)
        | Change::DropAggregate(_)
        | Change::DropIndex(_)
        | Change::DropView(_) => return None,
    }
    Some(change)
}

#[cfg(test)]
mod tests {
    use cql_schema::{Keyspace, KeyspaceKind, Replication};
    use cql_types::Uuid;

    use super::*;

    #[test]
    fn code_that_does_not_compile_is_refused() {
        let keyspace = Keyspace::new("k", KeyspaceKind::User, Replication::Simple { rf: 1 });
        let schema = Schema::from_parts(vec![keyspace], Uuid::nil());
        for (text, cause) in [
            (
                "CREATE FUNCTION k.f(a int) CALLED ON NULL INPUT RETURNS int LANGUAGE java AS 'return b;'",
                "Java source compilation failed",
            ),
            (
                r"CREATE TABLE k.t (p int PRIMARY KEY, v text CHECK REGEXP() = '\p{L}{9999}')",
                "it is too large",
            ),
        ] {
            let error = schema_change(&parse(text).unwrap(), &schema, &[], true).unwrap_err();
            assert!(error.to_string().contains(cause), "{error}");
        }
    }

    #[test]
    fn newer_java_waits_until_the_upgrade_is_finalized() {
        let keyspace = Keyspace::new("k", KeyspaceKind::User, Replication::Simple { rf: 1 });
        let schema = Schema::from_parts(vec![keyspace], Uuid::nil());
        let change = |body: &str, is_finalized: bool| {
            let text = format!(
                "CREATE FUNCTION k.f(a int) CALLED ON NULL INPUT RETURNS int LANGUAGE java AS '{body}'"
            );
            schema_change(&parse(&text).unwrap(), &schema, &[], is_finalized)
        };
        let newer = "try { return a; } finally {}";
        change("return a;", false).unwrap();
        change(newer, true).unwrap();
        let error = change(newer, false).unwrap_err();
        assert!(error.to_string().contains("0.5 cannot run"), "{error}");
    }
}
