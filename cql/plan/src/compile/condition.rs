//! Planning the `IF` clause of UPDATE and DELETE, and what a conditional statement must not do.

use std::sync::Arc;

use cql_schema::{Column, ColumnKind, Table};
use cql_syntax::{
    ComparisonOperator, Condition, ConditionKind, InValues, Left, Relation, Span, Test,
};
use cql_types::CqlType;

use crate::compile::assignment::{compile_part, part_name, user_field};
use crate::compile::relation::list_of;
use crate::compile::resolve;
use crate::error::{DiagnosticCode, PlanError, PlanErrorKind, WithCode as _};
use crate::expr::{Receiver, Term, Variables};
use crate::plan::{ConditionTerm, ConditionTest, Conditions, RangeOp, ValueSet, WritePlan};

pub(crate) fn conditions(
    condition: Option<&Condition>,
    table: &Table,
    variables: &mut Variables,
) -> Result<Option<Conditions>, PlanError> {
    let relations = match condition.map(|condition| &condition.kind) {
        None => return Ok(None),
        Some(ConditionKind::Exists) => return Ok(Some(Conditions::Exists)),
        Some(ConditionKind::All(relations)) => relations,
    };
    let terms = relations
        .iter()
        .map(|relation| term(relation, table, variables));
    let mut terms = terms
        .collect::<Result<Vec<_>, _>>()
        .with_code(DiagnosticCode::Condition)?;
    terms.sort_by_key(|term| term.column.kind == ColumnKind::Static);
    Ok(Some(Conditions::Columns(terms)))
}

fn term(
    relation: &Relation,
    table: &Table,
    variables: &mut Variables,
) -> Result<ConditionTerm, PlanError> {
    let span = relation.span;
    let (Left::Column(name)
    | Left::Coalesce { column: name, .. }
    | Left::Element { column: name, .. }
    | Left::Field { column: name, .. }) = &relation.left
    else {
        unreachable!("the parser takes only columns, elements and fields in conditions")
    };
    let column = resolve::column(table, name)?;
    if matches!(
        column.kind,
        ColumnKind::PartitionKey | ColumnKind::Clustering
    ) {
        return Err(PlanError::invalid(format!(
            "PRIMARY KEY column '{}' cannot have IF conditions",
            column.name
        ))
        .at(name.span)
        .help("use IF EXISTS"));
    }
    let (part, name, ty) =
        operand(&relation.left, column, variables).map_err(|error| PlanError {
            span: error.span.or(Some(span)),
            ..error
        })?;
    let mut default = None;
    if let Left::Coalesce { default: expr, .. } = &relation.left {
        if ty.is_multi_cell() {
            return Err(PlanError::invalid(format!(
                "A condition cannot coalesce {name}, which is not frozen"
            ))
            .at(span)
            .help("test the column itself; without elements it equals null"));
        }
        variables.calls_coalesce = true;
        default = Some(compile_part(expr, &name, ty, variables)?);
    }
    let test = test(
        relation,
        Receiver { name: &name, ty },
        part.is_some(),
        variables,
    )?;
    Ok(ConditionTerm {
        column: column.clone(),
        part,
        default,
        test,
        span,
    })
}

/// The part of the column that is compared, the name of a marker for its value, and its type.
fn operand<'c>(
    left: &Left,
    column: &'c Column,
    variables: &mut Variables,
) -> Result<(Option<Term>, String, &'c CqlType), PlanError> {
    match (left, &column.ty) {
        (
            Left::Element { key, .. },
            CqlType::Map {
                key: key_ty, value, ..
            },
        ) => {
            let key = compile_part(key, &part_name("key", column), key_ty, variables)?;
            Ok((Some(key), part_name("value", column), value))
        }
        (Left::Element { key, .. }, CqlType::List { element, .. }) => {
            let index = compile_part(key, &part_name("idx", column), &CqlType::Int, variables)?;
            Ok((Some(index), part_name("value", column), element))
        }
        (Left::Element { .. }, CqlType::Set { .. }) => Err(PlanError::invalid(format!(
            "Invalid element access syntax for set column {}",
            column.name
        ))
        .help("use CONTAINS")),
        (Left::Element { .. }, _) => Err(PlanError::invalid(format!(
            "Invalid element access syntax for non-collection column {}",
            column.name
        ))),
        (Left::Field { field, .. }, CqlType::Udt { def, .. }) => {
            let (index, ty) = user_field(def, field)?;
            let index = Term::Constant(Arc::from(i32::from(index).to_be_bytes()));
            Ok((
                Some(index),
                format!("{}.{}", column.name, field.as_str()),
                ty,
            ))
        }
        (Left::Field { .. }, ty) => Err(PlanError::invalid(format!(
            "Column {} of type {ty} has no fields",
            column.name
        ))),
        (
            Left::Column(_)
            | Left::Coalesce { .. }
            | Left::Columns(_)
            | Left::Token(_)
            | Left::Index(_),
            ty,
        ) => Ok((None, column.name.to_string(), ty)),
    }
}

fn test(
    relation: &Relation,
    of: Receiver<'_>,
    is_part: bool,
    variables: &mut Variables,
) -> Result<ConditionTest, PlanError> {
    let Receiver { name, ty } = of;
    let invalid = |message: String| PlanError::invalid(message).at(relation.span);
    let unsupported = || {
        invalid("this operator is not supported in a condition".to_owned())
            .kind(PlanErrorKind::Syntax)
            .help(match relation.test {
                Test::IsNull | Test::IsNotNull => "write = null or != null",
                _ => "use =, !=, <, <=, >, >= or IN; on a whole collection also CONTAINS or CONTAINS KEY",
            })
    };
    Ok(match (&relation.test, ty) {
        (Test::Compare(op, _), _) if RangeOp::of(op.node).is_some() && ty.contains_duration() => {
            return Err(invalid(format!(
                "Slice conditions are not supported on {name}: durations are not ordered"
            )));
        }
        (Test::Compare(op, value), _) => {
            let op: ComparisonOperator = op.node;
            ConditionTest::Compare(op, Term::compile(value, of, variables)?)
        }
        (Test::In(InValues::List(items)), _) => {
            let terms = items.iter().map(|item| Term::compile(item, of, variables));
            ConditionTest::In(ValueSet::Many(terms.collect::<Result<_, _>>()?))
        }
        (Test::In(InValues::Marker(marker)), _) => {
            let list = Receiver {
                name: &format!("in({name})"),
                ty: &list_of(ty),
            };
            ConditionTest::In(ValueSet::List(variables.marker(marker, list)))
        }
        (Test::Contains(_) | Test::ContainsKey(_), _) if is_part => return Err(unsupported()),
        (
            Test::Contains(value),
            CqlType::List { element: ty, .. }
            | CqlType::Set { element: ty, .. }
            | CqlType::Map { value: ty, .. },
        ) => ConditionTest::Contains(compile_part(
            value,
            &format!("value({name})"),
            ty,
            variables,
        )?),
        (Test::Contains(_), _) => {
            return Err(invalid(format!(
                "Cannot use CONTAINS on non-collection column {name}"
            )));
        }
        (Test::ContainsKey(key), CqlType::Map { key: ty, .. }) => {
            ConditionTest::ContainsKey(compile_part(key, &format!("key({name})"), ty, variables)?)
        }
        (Test::ContainsKey(_), _) => {
            return Err(invalid(format!(
                "Cannot use CONTAINS KEY on non-map column {name}"
            )));
        }
        (
            Test::NotIn(_)
            | Test::NotContains(_)
            | Test::NotContainsKey(_)
            | Test::Like(_)
            | Test::Between(..)
            | Test::IsNull
            | Test::IsNotNull
            | Test::Matches(_),
            _,
        ) => return Err(unsupported()),
    })
}

/// A conditional statement writes regular cells, and takes its write time from the transaction.
pub(crate) fn check_conditional(plan: &WritePlan, span: Span) -> Result<(), PlanError> {
    let (message, help) = match plan.conditions {
        None => return Ok(()),
        Some(_) if plan.table.is_counter() => (
            "Conditional updates are not supported on counter tables",
            "keep the value in a bigint column",
        ),
        Some(_) if &*plan.table.keyspace == "system" => (
            "Conditional updates are not supported by virtual tables",
            "remove IF",
        ),
        Some(_) if plan.has_timestamp() => (
            "Cannot provide custom timestamp for conditional updates",
            "remove USING TIMESTAMP",
        ),
        Some(_) => return Ok(()),
    };
    Err(PlanError::invalid(message)
        .with_code(DiagnosticCode::Condition)
        .at(span)
        .help(help))
}
