//! The clauses of `SELECT ... FROM CHANGES(t)` that differ from those of a table.

use std::sync::Arc;

use cql_mutation::cdc::PositionError;
use cql_schema::cdc::feed_table;
use cql_schema::{KeyspaceKind, Table};
use cql_syntax::{
    ComparisonOperator, Expr, ExprKind, Left, Literal, Relation, Select, Selectors, Test,
};
use cql_types::CqlType;

use crate::compile::assignment::compile_part;
use crate::compile::resolve::Scope;
use crate::error::{DiagnosticCode, PlanError};
use crate::expr::Variables;
use crate::plan::{FeedPlan, PositionTerm, RangeOp};

/// The table that has the columns of the feed.
pub(super) fn table(select: &Select, scope: &Scope<'_>) -> Result<Arc<Table>, PlanError> {
    let (keyspace, base) = scope.table(&select.from)?;
    let invalid = |message: String| PlanError::invalid(message).at(select.from.span());
    let has_no_feed = |what: &str| {
        invalid(format!(
            "CDC is not enabled for {}.{}, and cannot be for {what}",
            base.keyspace, base.name
        ))
    };
    let use_base = || {
        format!(
            "read the changes of its base table {}",
            scope.schema.base_of(base).name
        )
    };
    // Programs read the columns of `*` by their indexes, so that gets new ones only if they ask.
    let all_columns = matches!(select.selectors, Selectors::List(_))
        || select.relations.iter().any(asks_for_all_columns);
    let log = base.active_cdc_log();
    match log.and_then(|log| scope.schema.table_by_id(log.table)) {
        Some(log) => feed_table(log, all_columns)
            .map(Arc::new)
            .map_err(|error| invalid(error.to_string())),
        None if base.is_cdc_log() => Err(has_no_feed("a CDC log").help(use_base())),
        None if base.view.is_some() => Err(has_no_feed("a materialized view").help(use_base())),
        None if base.is_counter() => Err(has_no_feed("a counter table")),
        None if keyspace.kind != KeyspaceKind::User => Err(has_no_feed("a system table")),
        None => Err(invalid(PositionError::without_log(base).to_string())),
    }
}

/// Whether it is `all_columns = true`.
fn asks_for_all_columns(relation: &Relation) -> bool {
    let (Left::Column(name), Test::Compare(op, value)) = (&relation.left, &relation.test) else {
        return false;
    };
    name.as_str() == "all_columns"
        && op.node == ComparisonOperator::Equal
        && matches!(value.kind, ExprKind::Literal(Literal::Boolean(true)))
}

/// The statement without its WHERE clause, which restricts no column.
pub(super) fn selection(select: &Select) -> Result<Select, PlanError> {
    let clauses = [
        (select.distinct, "DISTINCT"),
        (!select.group_by.is_empty(), "GROUP BY"),
        (!select.order_by.is_empty(), "ORDER BY"),
        (select.per_partition_limit.is_some(), "PER PARTITION LIMIT"),
        (select.allow_filtering.is_some(), "ALLOW FILTERING"),
    ];
    match clauses.into_iter().find(|(is_used, _)| *is_used) {
        Some((_, clause)) => Err(unsupported(clause)),
        None => Ok(Select {
            relations: Vec::new(),
            ..select.clone()
        }),
    }
}

pub(super) fn unsupported(what: &str) -> PlanError {
    PlanError::invalid(format!("{what} cannot be used with CHANGES"))
        .help("a feed returns all changes in order; query the CDC log table instead")
}

impl FeedPlan {
    pub(super) fn compile(
        relations: &[Relation],
        base: &Arc<Table>,
        variables: &mut Variables,
    ) -> Result<Self, PlanError> {
        let mut plan = Self {
            base: Arc::clone(base),
            position: None,
            last_position: None,
            tokens: Vec::new(),
        };
        for relation in relations.iter().filter(|one| !asks_for_all_columns(one)) {
            plan.restrict(relation, variables)?;
        }
        if plan.last_position.is_some() && !matches!(plan.position, Some(PositionTerm::Blob(_))) {
            return Err(Self::end_without_start());
        }
        // The position looks like a partition key, but any node can serve a feed.
        variables.route_by(Vec::new());
        Ok(plan)
    }

    fn restrict(
        &mut self,
        relation: &Relation,
        variables: &mut Variables,
    ) -> Result<(), PlanError> {
        let invalid = |message: &str| {
            PlanError::invalid(message)
                .with_code(DiagnosticCode::Where)
                .at(relation.span)
                .help("use WHERE position > ? AND token >= ? AND token <= ?, or a part of that")
        };
        match (&relation.left, &relation.test) {
            (Left::Column(name), Test::Compare(op, value))
                if name.as_str() == "position" && op.node == ComparisonOperator::Greater =>
            {
                let start = position(value, "position", variables)?;
                if self.position.replace(start).is_some() {
                    return Err(invalid("CHANGES takes only one position"));
                }
            }
            (Left::Column(name), Test::Compare(op, value))
                if name.as_str() == "position" && op.node == ComparisonOperator::LessOrEqual =>
            {
                let PositionTerm::Blob(last) = position(value, "last_position", variables)? else {
                    return Err(PlanError::invalid("position <= takes no function")
                        .with_code(DiagnosticCode::Where)
                        .at(value.span)
                        .help("pass the position that position > frontier() has returned"));
                };
                if self.last_position.replace(last).is_some() {
                    return Err(invalid("CHANGES takes only one last position"));
                }
            }
            (Left::Token(columns), Test::Compare(op, value))
                if columns.is_empty()
                    && let Some(op) = RangeOp::of(op.node) =>
            {
                if self
                    .tokens
                    .iter()
                    .any(|(other, _)| other.is_start() == op.is_start())
                {
                    return Err(invalid("CHANGES takes only one token range"));
                }
                let name = if op.is_start() {
                    "start_token"
                } else {
                    "end_token"
                };
                self.tokens
                    .push((op, compile_part(value, name, &CqlType::BigInt, variables)?));
            }
            _ => return Err(invalid("This condition cannot be used with CHANGES")),
        }
        Ok(())
    }
}

fn position(
    value: &Expr,
    name: &str,
    variables: &mut Variables,
) -> Result<PositionTerm, PlanError> {
    if let ExprKind::Call {
        function,
        arguments,
    } = &value.kind
        && function
            .keyspace
            .as_ref()
            .is_none_or(|name| name.as_str() == "system")
        && arguments.is_empty()
    {
        match function.name.as_str() {
            "now" => return Ok(PositionTerm::Now),
            // A user's function keeps these names, which it could have before.
            "frontier" | "created" if variables.defining_keyspace(function).is_some() => {}
            "frontier" => return Ok(PositionTerm::Frontier),
            "created" => return Ok(PositionTerm::Created),
            _ => {}
        }
    }
    compile_part(value, name, &CqlType::Blob, variables).map(PositionTerm::Blob)
}
