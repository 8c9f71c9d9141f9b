//! From a text to its types.

use std::collections::BTreeMap;

use cql_plan::{PlanSummary, Prepared, PreparedKind, ReadPlan, Variable, prepare};
use cql_syntax::{Select, Span, Statement, StatementKind, TransactionSelect, parse_statement};

use super::advice;
use super::catalog::{Catalog, Scope};
use super::declared::{self, Found};
use super::markers::{Null, Walk};
use super::results::{self, Shape};
use super::text::Rewrite;
use super::typed::{Kind, Mistake, Parameter, Typed};
use super::types;
use crate::diagnostic::{Diagnostic, has_errors};
use crate::model::{self, Model};

/// Types statements against the tables of a model.
pub struct Planner<'m> {
    model: &'m Model,
    catalog: Catalog,
}

impl<'m> Planner<'m> {
    /// Creates all tables of the model, as a server would.
    pub fn new(model: &'m Model) -> Self {
        Self {
            model,
            catalog: Catalog::of(model),
        }
    }

    /// Types a statement of the files.
    ///
    /// # Errors
    /// What `check` reports for it.
    pub fn declared(&self, statement: &model::Statement) -> Result<Typed, Vec<Diagnostic>> {
        match self.check(statement) {
            (Some(typed), diagnostics) if !has_errors(&diagnostics) => Ok(typed),
            (_, diagnostics) => Err(diagnostics),
        }
    }

    /// Types any statement that reads or writes rows. A parameter is nullable if it is only written to columns with `?`.
    ///
    /// # Errors
    /// Why a server would not prepare it, or that markers of one name differ in their types.
    pub fn type_cql(&self, keyspace: &str, cql: &str) -> Result<Typed, Mistake> {
        let found = self.find(keyspace, cql)?;
        found.conflict.map_or(Ok(found.typed), Err)
    }

    pub(super) fn check(&self, statement: &model::Statement) -> (Option<Typed>, Vec<Diagnostic>) {
        let (keyspace, cql) = (&statement.keyspace, &statement.cql);
        match self.find(keyspace, cql) {
            Ok(found) => declared::check(statement, found),
            Err(mistake) => {
                let lenient = self.with_filtering(keyspace, cql);
                let error = declared::unprepared(statement, mistake, lenient.as_ref());
                (None, vec![error])
            }
        }
    }

    /// What the text would be with `ALLOW FILTERING`, if a server would then prepare it.
    fn with_filtering(&self, keyspace: &str, cql: &str) -> Option<Typed> {
        let mut statement = parse(cql).ok()?;
        result_of_mut(&mut statement.kind)?.allow_filtering = Some(statement.span);
        Some(self.find_parsed(&statement, keyspace, cql).ok()?.typed)
    }

    fn find(&self, keyspace: &str, cql: &str) -> Result<Found, Mistake> {
        self.find_parsed(&parse(cql)?, keyspace, cql)
    }

    fn find_parsed(
        &self,
        statement: &Statement,
        keyspace: &str,
        cql: &str,
    ) -> Result<Found, Mistake> {
        let prepared = self.prepare(statement, keyspace, cql)?;
        let scope = Scope {
            model: self.model,
            schema: &self.catalog.schema,
            keyspace,
            table: None,
            lets: &[],
            is_result: false,
        };
        let walk = Walk::of(statement, scope);
        let shape = shape(statement, &prepared, &walk, scope);
        let rewrite = Rewrite {
            statement,
            keyspace,
            tables: &walk.tables,
            result: result_of(&statement.kind).map(|select| (select, shape.columns.as_slice())),
        };
        let mut found = Found {
            typed: Typed {
                cql: rewrite.of(cql),
                parameters: Vec::new(),
                binds: Vec::new(),
                is_idempotent: is_idempotent(&prepared, shape.kind, &walk, scope),
                scans: matches!(&prepared.kind, PreparedKind::Read(plan) if scans(plan)),
                filters: self.needs_filtering(statement, keyspace)
                    || matches!(&prepared.kind, PreparedKind::Read(plan) if filters_without_index(plan)),
                columns: shape.columns,
                rows: shape.rows,
                kind: shape.kind,
            },
            markers: statement
                .markers()
                .iter()
                .cloned()
                .zip(walk.places)
                .collect(),
            table: result_of(&statement.kind).map(|select| select.from.span()),
            allow_filtering: result_of(&statement.kind).and_then(|select| select.allow_filtering),
            conflict: None,
            unknown_values: walk.unknown_values,
            missing_outcome: if let StatementKind::Transaction(one) = &statement.kind {
                results::missing_outcome(one)
            } else {
                None
            },
        };
        self.bind(&mut found, &prepared.variables);
        Ok(found)
    }

    fn prepare(
        &self,
        statement: &Statement,
        keyspace: &str,
        cql: &str,
    ) -> Result<Prepared, Mistake> {
        prepare(statement, &self.catalog.schema, Some(keyspace)).map_err(|error| {
            let mut refused = self.catalog.refused.iter();
            let cause = refused.find(|(name, _)| cql_syntax::find_name(cql, name).is_some());
            let cause = cause.map(|(name, reason)| {
                format!("the server would refuse the declaration of `{name}`: {reason}")
            });
            Mistake {
                message: advice::for_files(&error.message),
                help: cause.or_else(|| error.help.as_deref().map(advice::for_files)),
                span: error.span,
            }
        })
    }

    /// Only the planner knows which restrictions an index serves, so it is asked again without `ALLOW FILTERING`.
    fn needs_filtering(&self, statement: &Statement, keyspace: &str) -> bool {
        let mut strict = statement.clone();
        result_of_mut(&mut strict.kind)
            .is_some_and(|select| select.allow_filtering.take().is_some())
            && prepare(&strict, &self.catalog.schema, Some(keyspace)).is_err()
    }

    /// Makes one parameter of all markers that have one name.
    fn bind(&self, found: &mut Found, variables: &[Variable]) {
        let Typed {
            parameters, binds, ..
        } = &mut found.typed;
        let mut by_name = BTreeMap::new();
        for ((marker, place), variable) in found.markers.iter().zip(variables) {
            let own = Parameter {
                name: variable.name.to_string(),
                ty: types::of(self.model, &variable.ty, place.ty.as_ref()),
                is_nullable: place.null == Null::Declared,
                may_be_unset: false,
            };
            let index = match &marker.name {
                Some(name) => *by_name.entry(name.as_str()).or_insert(parameters.len()),
                None => parameters.len(),
            };
            binds.push(index);
            let Some(first) = parameters.get_mut(index) else {
                parameters.push(own);
                continue;
            };
            first.is_nullable &= own.is_nullable;
            match types::common(self.model, &first.ty, &own.ty).cloned() {
                Some(ty) => first.ty = ty,
                None => {
                    _ = found
                        .conflict
                        .get_or_insert(conflict(first, &own, marker.span))
                }
            }
        }
    }
}

fn conflict(first: &Parameter, other: &Parameter, span: Span) -> Mistake {
    Mistake {
        message: format!(
            "`{}` is `{}` here, but `{}` before",
            first.name,
            types::text(&other.ty),
            types::text(&first.ty)
        ),
        help: Some("use one parameter for each type".to_owned()),
        span: Some(span),
    }
}

fn parse(cql: &str) -> Result<Statement, Mistake> {
    let statement = parse_statement(cql).map_err(|error| Mistake {
        message: error.kind.to_string(),
        help: error.help,
        span: Some(error.span),
    })?;
    let is_about_rows = matches!(
        statement.kind,
        StatementKind::Select(_)
            | StatementKind::Insert(_)
            | StatementKind::Update(_)
            | StatementKind::Delete(_)
            | StatementKind::Batch(_)
            | StatementKind::Transaction(_)
    );
    if is_about_rows {
        return Ok(statement);
    }
    Err(Mistake {
        message: format!(
            "{} has no parameters and results to type",
            statement.kind.verb()
        ),
        help: Some("write a SELECT, INSERT, UPDATE, DELETE, BATCH or TRANSACTION".to_owned()),
        span: Some(statement.span),
    })
}

/// The SELECT whose rows a statement returns.
fn result_of(kind: &StatementKind) -> Option<&Select> {
    if let StatementKind::Select(select) = kind {
        Some(select)
    } else if let StatementKind::Transaction(transaction) = kind
        && let Some(TransactionSelect::Rows(select)) = &transaction.select
    {
        Some(select)
    } else {
        None
    }
}

fn result_of_mut(kind: &mut StatementKind) -> Option<&mut Select> {
    if let StatementKind::Select(select) = kind {
        Some(select)
    } else if let StatementKind::Transaction(transaction) = kind
        && let Some(TransactionSelect::Rows(select)) = &mut transaction.select
    {
        Some(select)
    } else {
        None
    }
}

fn shape(statement: &Statement, prepared: &Prepared, walk: &Walk<'_>, scope: Scope<'_>) -> Shape {
    let scope = Scope {
        is_result: true,
        ..scope
    };
    let planned = prepared.columns.as_deref().unwrap_or_default();
    match (&statement.kind, &prepared.kind) {
        (StatementKind::Select(select), PreparedKind::Read(plan)) => {
            results::select(select, planned, plan.is_aggregate(), scope)
        }
        (StatementKind::Transaction(one), _) => results::transaction(one, planned, scope),
        (_, PreparedKind::Write(plan)) if plan.is_conditional() => {
            results::conditional(walk, false, scope)
        }
        (_, PreparedKind::Batch(plan)) if plan.is_conditional() => {
            results::conditional(walk, true, scope)
        }
        _ => Shape::WRITE,
    }
}

/// A range of tokens counts too, because it can be the whole ring.
fn scans(plan: &ReadPlan) -> bool {
    let summary = PlanSummary::of_read(plan);
    summary.is_full_scan
        || (summary.lines.iter()).any(|line| line == "partitions: token range (scan)")
}

/// An index lets a server accept such a read without `ALLOW FILTERING`, even where it cannot use that index.
fn filters_without_index(plan: &ReadPlan) -> bool {
    let summary = PlanSummary::of_read(plan);
    summary.is_filtered && !summary.lines.iter().any(|line| line.starts_with("index: "))
}

fn is_idempotent(prepared: &Prepared, kind: Kind, walk: &Walk<'_>, scope: Scope<'_>) -> bool {
    match kind {
        Kind::Read => true,
        // On a strongly consistent table, a repeated write gets a later time, and could undo the write of another client.
        Kind::Write => {
            let mut tables = walk.tables.iter().filter_map(|one| scope.of(one).planned());
            !walk.is_volatile && !tables.any(|table| table.is_strongly_consistent)
        }
        Kind::Conditional => false,
        Kind::Transaction { .. } => {
            matches!(&prepared.kind, PreparedKind::Transaction(plan) if plan.is_read_only())
        }
    }
}
