//! From a parsed statement to a [`Prepared`] one.

use std::sync::Arc;

use cql_schema::{AlterTable, AlterTableAction, Change, Schema, Table};
use cql_syntax::{Span, Statement, StatementKind};
use cql_types::{CqlType, TableId, Uuid};

use crate::bind::literal_timeout;
use crate::compile::drop_unsupported::drops_nothing;
use crate::compile::resolve::Scope;
use crate::compile::{describe, explain, modify, schema_batch, select, transaction};
use crate::error::{DiagnosticCode, PlanError, WithCode as _};
use crate::expr::{Term, Variables};
use crate::plan::{Prepared, PreparedKind, ResultColumn};

/// How many parts may be described to the client in one answer: a statement can name a column with thousands of fields
/// thousands of times.
const METADATA_PARTS_MAX: usize = 100_000;

/// Resolves a statement against a schema.
///
/// # Errors
/// What is wrong with it, with the place in the text.
pub fn prepare(
    statement: &Statement,
    schema: &Schema,
    keyspace: Option<&str>,
) -> Result<Prepared, PlanError> {
    prepare_with_markers(statement, statement.markers().len(), schema, keyspace)
}

/// As [`prepare`], for the session of a follower. A write to a table with a standby state is exempt from constraints, and may
/// have a timestamp for [`WritePlan::bind_in_order`](crate::WritePlan::bind_in_order). No other session may run the plan.
///
/// # Errors
/// As [`prepare`].
pub fn prepare_for_follower(
    statement: &Statement,
    schema: &Schema,
    keyspace: Option<&str>,
) -> Result<Prepared, PlanError> {
    // The leader of a transaction may plan that again, and knows of no follower.
    let is_write = matches!(
        statement.kind,
        StatementKind::Insert(_)
            | StatementKind::Update(_)
            | StatementKind::Delete(_)
            | StatementKind::Batch(_)
    );
    let scope = Scope {
        schema,
        keyspace,
        is_follower: is_write,
    };
    prepare_in(&scope, statement, statement.markers().len())
}

/// Resolves a statement whose tree has `marker_count` markers, which need not be in its text.
pub(super) fn prepare_with_markers(
    statement: &Statement,
    marker_count: usize,
    schema: &Schema,
    keyspace: Option<&str>,
) -> Result<Prepared, PlanError> {
    prepare_in(&Scope::new(schema, keyspace), statement, marker_count)
}

fn prepare_in(
    scope: &Scope<'_>,
    statement: &Statement,
    marker_count: usize,
) -> Result<Prepared, PlanError> {
    let mut variables = Variables::new(marker_count);
    let takes_no_markers = |kind: &StatementKind| {
        matches!(
            kind,
            StatementKind::CreateView(_)
                | StatementKind::CreateTable(_)
                | StatementKind::AlterTable(_)
                | StatementKind::CreateAggregate(_)
                | StatementKind::SchemaBatch(_)
                | StatementKind::PruneView(_)
                | StatementKind::Truncate(..)
        )
    };
    let planned = match &statement.kind {
        kind if !statement.markers().is_empty()
            && (takes_no_markers(kind)
                || matches!(kind, StatementKind::Explain { explained, .. } if takes_no_markers(explained))) =>
        {
            Err(schema_batch::no_markers(kind))
        }
        StatementKind::Explain { explained, .. } if explained.is_about_access() => Err(
            PlanError::invalid(format!("{} has no plan to explain", explained.verb())),
        ),
        StatementKind::Explain {
            analyzes,
            explained,
        } => plan(explained, statement.span, scope, &mut variables).and_then(|(kind, columns)| {
            Ok((
                explain::explain(kind, columns, *analyzes)?,
                Some(explain::columns()),
            ))
        }),
        other => plan(other, statement.span, scope, &mut variables),
    };
    // What is about no one part is about the whole.
    let (kind, columns) = planned.map_err(|error| PlanError {
        span: error.span.or(Some(statement.span)),
        ..error
    })?;
    let functions = (!variables.functions.is_empty()).then(|| {
        let mut functions = std::mem::take(&mut variables.functions);
        functions.timeouts = timeouts(&kind);
        Arc::new(functions)
    });
    let native_calls = std::mem::take(&mut variables.native_calls);
    let calls_coalesce = variables.calls_coalesce;
    let (variables, pk_indexes) = variables.finish()?;
    let markers = variables.iter().map(|variable| &variable.ty);
    let results = columns.iter().flat_map(|columns| columns.iter());
    let types = markers.chain(results.map(|column| &column.ty));
    if CqlType::have_more_parts(types, METADATA_PARTS_MAX) {
        return Err(PlanError::invalid(format!(
            "the types of the result columns and bind markers have more than {METADATA_PARTS_MAX} components in total"
        ))
        .help("use fewer columns"));
    }
    Ok(Prepared {
        variables,
        pk_indexes,
        columns,
        functions,
        native_calls,
        calls_coalesce,
        tables: tables(&kind, scope.schema),
        kind,
    })
}

/// The plan of a statement, and the columns of its result.
type Planned = (PreparedKind, Option<Arc<[ResultColumn]>>);

fn plan(
    statement: &StatementKind,
    span: Span,
    scope: &Scope<'_>,
    variables: &mut Variables,
) -> Result<Planned, PlanError> {
    // PRUNE binds its terms by itself, without the results of calls.
    if !matches!(statement, StatementKind::PruneView(_)) {
        variables.schema = Some(scope.schema.clone());
    }
    let kind = match statement {
        StatementKind::Insert(one) => {
            modify::single_insert(one, scope, variables).with_code(DiagnosticCode::Write)?
        }
        StatementKind::Update(one) => PreparedKind::Write(Arc::new(
            modify::update(one, scope, variables).with_code(DiagnosticCode::Write)?,
        )),
        StatementKind::Delete(one) => PreparedKind::Write(Arc::new(
            modify::delete(one, scope, variables).with_code(DiagnosticCode::Write)?,
        )),
        StatementKind::Batch(one) => PreparedKind::Batch(
            modify::batch(one, scope, variables).with_code(DiagnosticCode::Batch)?,
        ),
        StatementKind::Transaction(one) => {
            let (plan, result) = transaction::transaction(one, scope, variables)
                .with_code(DiagnosticCode::Transaction)?;
            return Ok((PreparedKind::Transaction(Arc::new(plan)), result));
        }
        StatementKind::Select(one) => {
            let (plan, result) =
                select::select(one, scope, variables).with_code(DiagnosticCode::Selection)?;
            return Ok((PreparedKind::Read(plan), Some(result)));
        }
        StatementKind::Use(name) => {
            if scope.schema.keyspace(name.as_str()).is_none() {
                let known = scope.schema.keyspaces().map(|keyspace| &*keyspace.name);
                return Err(PlanError::invalid(format!(
                    "Keyspace '{}' does not exist",
                    name.as_str()
                ))
                .with_code(DiagnosticCode::Keyspace)
                .at(name.span)
                .did_you_mean(name.as_str(), known));
            }
            PreparedKind::Use(Arc::from(name.as_str()))
        }
        StatementKind::Truncate(name, using) => {
            let table = Arc::clone(scope.writable(name)?);
            let timeout = modify::UsingClause::compile(using, variables)?.timeout;
            PreparedKind::Truncate(table, timeout.as_ref().map(literal_timeout).transpose()?)
        }
        StatementKind::PruneView(rows) => {
            PreparedKind::PruneView(Box::new(select::pruned_rows(rows, scope, variables)?))
        }
        StatementKind::Describe(one) => {
            let (plan, result) = describe::describe(one, scope);
            return Ok((PreparedKind::Describe(plan), Some(result)));
        }
        StatementKind::SchemaBatch(batch) => {
            PreparedKind::SchemaBatch(Arc::new(schema_batch::plan(batch, scope)?))
        }
        other if other.is_about_access() => PreparedKind::Access,
        other if drops_nothing(other, scope)? => PreparedKind::Nothing,
        other => match schema_batch::change(other, scope)? {
            Some(change) => PreparedKind::Schema(change),
            None => return Err(PlanError::unsupported(other.verb(), span)),
        },
    };
    Ok((kind, None))
}

/// The terms of all `USING TIMEOUT` in a plan.
fn timeouts(kind: &PreparedKind) -> Vec<Term> {
    let terms = match kind {
        PreparedKind::Write(plan) => vec![&plan.timeout],
        PreparedKind::Read(plan) => vec![&plan.timeout],
        PreparedKind::Batch(batch) => batch
            .statements
            .iter()
            .map(|one| &one.timeout)
            .chain([&batch.timeout])
            .collect(),
        PreparedKind::Transaction(plan) => {
            let reads = plan.reads().map(|read| &read.timeout);
            reads
                .chain(plan.writes().map(|write| &write.timeout))
                .collect()
        }
        PreparedKind::Explain(plan) => return timeouts(&plan.explained),
        PreparedKind::Schema(_)
        | PreparedKind::SchemaBatch(_)
        | PreparedKind::Use(_)
        | PreparedKind::Truncate(..)
        | PreparedKind::PruneView(_)
        | PreparedKind::Nothing
        | PreparedKind::Access
        | PreparedKind::Describe(_) => Vec::new(),
    };
    terms.into_iter().flatten().cloned().collect()
}

/// The tables that a plan was made for, with their versions.
fn tables(kind: &PreparedKind, schema: &Schema) -> Vec<(TableId, Uuid)> {
    let tables: Vec<&Arc<Table>> = match kind {
        PreparedKind::Write(plan) => vec![&plan.table],
        PreparedKind::Batch(batch) => batch.statements.iter().map(|one| &one.table).collect(),
        PreparedKind::Transaction(plan) => plan.tables().collect(),
        PreparedKind::Read(plan) => [&plan.table].into_iter().chain(plan.changes_of()).collect(),
        PreparedKind::PruneView(plan) => vec![&plan.table],
        PreparedKind::Truncate(table, _) => vec![table],
        PreparedKind::Schema(Change::CreateView(create)) => {
            Vec::from_iter(schema.table_by_id(create.base))
        }
        PreparedKind::Schema(Change::AlterTable(AlterTable {
            keyspace,
            name,
            action: AlterTableAction::Mask { .. } | AlterTableAction::Check { .. },
            ..
        })) => Vec::from_iter(schema.table(keyspace, name)),
        PreparedKind::Schema(_)
        | PreparedKind::SchemaBatch(_)
        | PreparedKind::Use(_)
        | PreparedKind::Nothing
        | PreparedKind::Access
        | PreparedKind::Describe(_) => Vec::new(),
        PreparedKind::Explain(plan) => return tables(&plan.explained, schema),
    };
    let mut versions: Vec<_> = tables
        .iter()
        .map(|table| (table.id, table.version))
        .collect();
    versions.sort_unstable();
    versions.dedup();
    versions
}
