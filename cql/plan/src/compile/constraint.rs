//! The definition of constraints, and what they demand of the text of a write.

use std::cmp::Ordering;

use cql_schema::{Comparison, Compiled, Constraint, Table};
use cql_syntax::{
    self as ast, ComparisonOperator, ConstraintKind, Expr, ExprKind, Literal, Name, Span,
};
use cql_types::{CqlType, compare, parse_scalar};

use crate::error::{DiagnosticCode, PlanError};
use crate::expr::is_number;
use crate::pattern::Pattern;
use crate::plan::Operation;

/// Each write tests all constraints of its columns.
const CONSTRAINTS_MAX: usize = 64;

fn invalid(message: impl Into<String>, span: Span) -> PlanError {
    PlanError::invalid(message)
        .with_code(DiagnosticCode::Constraint)
        .at(span)
}

/// Validates the constraints of a column.
pub(crate) fn definition(
    written: &[ast::Constraint],
    column: &str,
    ty: &CqlType,
) -> Result<Vec<Constraint>, PlanError> {
    let Some(&ast::Constraint { span, .. }) = written.last() else {
        return Ok(Vec::new());
    };
    if written.len() > CONSTRAINTS_MAX {
        return Err(invalid(
            format!("a column can have at most {CONSTRAINTS_MAX} constraints"),
            span,
        ));
    }
    if ty.is_multi_cell() || matches!(ty, CqlType::Tuple(_) | CqlType::Udt { .. }) {
        return Err(invalid(
            format!("Constraint cannot be defined on the column {column} of type {ty}"),
            span,
        )
        .help("tuples, user types and collections that are not frozen have no constraints"));
    }
    let all = written
        .iter()
        .map(|one| constraint(one, column, ty))
        .collect::<Result<Vec<_>, _>>()?;
    for (one, written) in all.iter().zip(written).rev() {
        let is_alike =
            |other: &&Constraint| std::mem::discriminant(*other) == std::mem::discriminant(one);
        let alike = Vec::from_iter(all.iter().filter(is_alike));
        if let Some(why) = conflict(one, &alike, ty) {
            let texts = Vec::from_iter(alike.iter().map(|one| one.to_cql(column)));
            return Err(invalid(
                format!(
                    "The constraints of column '{column}' {why}: {}",
                    texts.join(" AND ")
                ),
                written.span,
            )
            .help("use one =, or at most one lower and one upper bound with any != between them"));
        }
    }
    Ok(all)
}

fn constraint(
    written: &ast::Constraint,
    column: &str,
    ty: &CqlType,
) -> Result<Constraint, PlanError> {
    match &written.kind {
        ConstraintKind::NotNull => Ok(Constraint::NotNull),
        ConstraintKind::Scalar { column: name, .. } if name.as_str() != column => Err(invalid(
            format!(
                "A constraint of column '{column}' cannot test '{}'",
                name.as_str()
            ),
            name.span,
        )
        .help("compare the column itself, or call LENGTH(), OCTET_LENGTH() or REGEXP()")),
        ConstraintKind::Scalar { op, value, .. } => {
            if *ty == CqlType::Counter {
                return Err(invalid("A counter cannot be compared in a constraint, because no write knows its total", written.span)
                    .help("use a bigint with conditional writes"));
            }
            if !is_number(ty) && !matches!(ty, CqlType::Date | CqlType::Time | CqlType::Timestamp) {
                return Err(invalid(
                    format!(
                        "Only numbers, dates and times can be compared in a constraint, and '{column}' has type {ty}"
                    ),
                    written.span,
                ).help("test text with LENGTH() or REGEXP()"));
            }
            let bytes = parse_scalar(ty, text_of(value)?)
                .ok()
                .filter(|bytes| !bytes.is_empty());
            Ok(Constraint::Value {
                comparison: comparison(*op),
                literal: value.to_string(),
                value: bytes.ok_or_else(|| {
                    invalid(
                        format!("Cannot parse the constant for column '{column}' as {ty}"),
                        value.span,
                    )
                })?,
            })
        }
        ConstraintKind::Function {
            name,
            arguments,
            test,
        } => {
            let constraint = function(name, test.as_ref())?;
            let name = name.as_str().to_ascii_uppercase();
            if let Some(argument) = arguments.iter().flatten().next() {
                return Err(invalid(
                    format!("Constraint {name} does not accept any arguments"),
                    argument.span,
                )
                .help("it tests the column that it is defined on"));
            }
            let (fits, types) = match constraint {
                Constraint::NotNull => (true, ""),
                Constraint::Length(..) | Constraint::OctetLength(..) => {
                    (*ty == CqlType::Blob, "text, ascii or blob")
                }
                Constraint::Json | Constraint::Regexp { .. } | Constraint::Value { .. } => {
                    (false, "text or ascii")
                }
            };
            if !fits && !matches!(ty, CqlType::Ascii | CqlType::Text) {
                return Err(invalid(
                    format!(
                        "Constraint {name} needs a column of type {types}, and '{column}' has type {ty}"
                    ),
                    written.span,
                ));
            }
            Ok(constraint)
        }
    }
}

fn function(
    name: &Name,
    test: Option<&(ComparisonOperator, Expr)>,
) -> Result<Constraint, PlanError> {
    use ComparisonOperator::{Equal, NotEqual};
    let length = |value: &Expr| {
        text_of(value)?
            .parse()
            .map_err(|_| invalid("A length must be an int", value.span))
    };
    Ok(match (&*name.as_str().to_ascii_lowercase(), test) {
        ("json", None) => Constraint::Json,
        ("not_null", None) => Constraint::NotNull,
        ("length", Some((op, value))) => Constraint::Length(comparison(*op), length(value)?),
        ("octet_length", Some((op, value))) => {
            Constraint::OctetLength(comparison(*op), length(value)?)
        }
        ("regexp", Some((op @ (Equal | NotEqual), value))) => {
            let pattern = text_of(value)?.to_owned();
            Pattern::check_syntax(&pattern)
                .map_err(|why| invalid(format!("Invalid regular expression: {why}"), value.span))?;
            Constraint::Regexp {
                is_negated: *op == NotEqual,
                pattern,
                compiled: Compiled::default(),
            }
        }
        _ => {
            return Err(invalid(format!("Unrecognized constraint {}", name.as_str()), name.span)
                .help("write NOT NULL, JSON, LENGTH() < n, OCTET_LENGTH() < n, REGEXP() = 'pattern' or REGEXP() != 'pattern'"));
        }
    })
}

/// As in Cassandra, the quotes of a constant do not matter.
fn text_of(value: &Expr) -> Result<&str, PlanError> {
    if let ExprKind::Literal(
        Literal::Integer(text) | Literal::Float(text) | Literal::String(text),
    ) = &value.kind
    {
        Ok(text)
    } else {
        Err(invalid(
            "The right side of a constraint must be a number or a string",
            value.span,
        ))
    }
}

fn comparison(op: ComparisonOperator) -> Comparison {
    Comparison::parse(op.symbol()).unwrap_or_else(|| unreachable!("{op:?} is no comparison"))
}

fn operator(constraint: &Constraint) -> Comparison {
    match constraint {
        Constraint::Value { comparison, .. }
        | Constraint::Length(comparison, _)
        | Constraint::OctetLength(comparison, _) => *comparison,
        Constraint::Regexp {
            is_negated: true, ..
        } => Comparison::NotEqual,
        Constraint::Regexp { .. } | Constraint::NotNull | Constraint::Json => Comparison::Equal,
    }
}

/// What Cassandra's rules have against a constraint beside those of its kind, which include it.
fn conflict(one: &Constraint, alike: &[&Constraint], ty: &CqlType) -> Option<&'static str> {
    let is_bound = |constraint: &Constraint| operator(constraint) != Comparison::NotEqual;
    let repeats =
        |other: &Constraint| other == one || is_bound(one) && operator(other) == operator(one);
    if alike.iter().filter(|other| repeats(other)).count() > 1 {
        return Some("are repeated");
    }
    let &[first, second] = alike else {
        return (alike.iter().filter(|one| is_bound(one)).count() > 2)
            .then_some("have more than two bounds");
    };
    let order = match (first, second) {
        _ if !is_bound(first) && !is_bound(second) => return None,
        (Constraint::Value { value: a, .. }, Constraint::Value { value: b, .. }) => {
            compare(ty, a, b)
        }
        (
            Constraint::Length(_, a) | Constraint::OctetLength(_, a),
            Constraint::Length(_, b) | Constraint::OctetLength(_, b),
        ) => a.cmp(b),
        _ => Ordering::Equal,
    };
    // Each constant must satisfy the other constraint.
    let (first, second) = (operator(first), operator(second));
    let fits = ![first, second].contains(&Comparison::Equal)
        && first.holds(order.reverse())
        && second.holds(order);
    (!fits).then_some("are contradictory or redundant")
}

/// Whether the rows that result from an INSERT or UPDATE must be tested, because it leaves out a NOT NULL column.
///
/// # Errors
/// Only a Raft log can order that test with other writes. In any other table, the statement must name each such column, since
/// it may create the row.
pub(super) fn tests_not_null(
    table: &Table,
    operations: &[Operation],
    span: Span,
) -> Result<bool, PlanError> {
    if !table.has_constraints() {
        return Ok(false);
    }
    let left_out = table.columns().iter().find(|column| {
        column.is_not_null() && operations.iter().all(|one| one.number != column.number)
    });
    let Some(first) = left_out else {
        return Ok(false);
    };
    if table.is_strongly_consistent && !table.is_counter() {
        return Ok(true);
    }
    Err(invalid(
        format!(
            "Column '{}' has to be specified as part of this query.",
            first.name
        ),
        span,
    )
    .help("every INSERT and UPDATE must set all NOT NULL columns"))
}

/// A DELETE must name no NOT NULL column.
pub(super) fn check_deleted(
    table: &Table,
    operations: &[Operation],
    span: Span,
) -> Result<(), PlanError> {
    let deleted = table.columns().iter().find(|column| {
        column.is_not_null() && operations.iter().any(|one| one.number == column.number)
    });
    deleted.map_or(Ok(()), |column| {
        let message = format!("Column '{}' can not be set to null.", column.name);
        Err(invalid(message, span).help("it is NOT NULL; delete the whole row"))
    })
}
