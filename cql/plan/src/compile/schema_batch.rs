//! Schema statements that follow each other: those of a schema batch, and those that a tool tries on a copy of the schema.

use cql_schema::{
    Change, Delta, Proposer, Schema, SchemaError, apply, check_batch_length, check_not_staging,
};
use cql_syntax::{SchemaBatch, Span, Statement, StatementKind};
use cql_types::Uuid;

use crate::compile::resolve::Scope;
use crate::compile::user_code::UserCode;
use crate::compile::{ddl, function};
use crate::error::{DiagnosticCode, PlanError, WithCode as _};
use crate::plan::SchemaBatchPlan;

/// Why a node would refuse a schema statement.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DdlError {
    /// It does not compile.
    #[error(transparent)]
    Plan(#[from] PlanError),
    /// It breaks a rule of the schema.
    #[error(transparent)]
    Schema(#[from] SchemaError),
}

/// What a client's statement does to a schema, by all rules of a node that need nothing else. It compiles the patterns and
/// function bodies of the statement on the calling thread.
///
/// # Errors
/// As the client would be told.
pub fn apply_ddl(
    statement: &Statement,
    schema: &Schema,
    keyspace: Option<&str>,
    proposer: &mut dyn Proposer,
) -> Result<Delta, DdlError> {
    if !statement.markers().is_empty() {
        return Err(no_markers(&statement.kind).into());
    }
    let change = compile_ddl(&statement.kind, statement.span, schema, keyspace)?;
    UserCode::check_definitions(&change, schema)?;
    Ok(apply(&change, schema, proposer)?)
}

/// The change that a client's statement without markers asks of a schema. `span` is the place of the statement.
///
/// # Errors
/// It is no schema statement, or does not compile.
pub fn compile_ddl(
    statement: &StatementKind,
    span: Span,
    schema: &Schema,
    keyspace: Option<&str>,
) -> Result<Change, PlanError> {
    let compile = || {
        let Some(change) = change(statement, &Scope::new(schema, keyspace))? else {
            let message = format!("{} is no change of the schema", statement.verb());
            return Err(PlanError::invalid(message).help("send it by itself"));
        };
        check_not_staging(&change).map_err(|error| PlanError::invalid(error.message))?;
        Ok(change)
    };
    let compiled = compile().with_code(DiagnosticCode::Ddl);
    compiled.map_err(|error| PlanError {
        span: error.span.or(Some(span)),
        ..error
    })
}

/// The change that a statement asks for; `None` if it is no schema statement.
pub(super) fn change(
    statement: &StatementKind,
    scope: &Scope<'_>,
) -> Result<Option<Change>, PlanError> {
    let change = match function::plan(statement, scope) {
        Ok(None) => ddl::plan(statement, scope),
        other => other,
    };
    change.with_code(DiagnosticCode::Ddl)
}

pub(super) fn no_markers(statement: &StatementKind) -> PlanError {
    let verb = statement.verb();
    PlanError::invalid(format!(
        "Bind variables are not allowed in {verb} statements"
    ))
}

pub(super) fn plan(batch: &SchemaBatch, scope: &Scope<'_>) -> Result<SchemaBatchPlan, PlanError> {
    check_batch_length(batch.statements.len()).map_err(|error| {
        let limit = PlanError::invalid(error.message).with_code(DiagnosticCode::Limit);
        PlanError {
            help: error.help,
            ..limit
        }
    })?;
    let version = batch.version.as_ref().map(|version| {
        Uuid::parse_str(&version.node)
            .map_err(|_| PlanError::invalid("IF VERSION takes a UUID").at(version.span))
    });
    Ok(SchemaBatchPlan {
        version: version.transpose()?,
        keyspace: scope.keyspace.map(Box::from),
        statements: batch.statements.clone(),
    })
}
