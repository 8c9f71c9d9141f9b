//! The conditions and the selected references of a transaction.

use std::convert::Infallible;
use std::sync::Arc;

use cql_schema::Table;
use cql_syntax::{
    ArithmeticOp, Expr, ExprKind, Let, Name, Selector, Span, TransactionCondition, TransactionTest,
};
use cql_types::CqlType;

use crate::bind::APPLIED;
use crate::error::{PlanError, PlanErrorKind};
use crate::expr::{
    CAST, Compiler, NoRow, Receiver, Term, Typed, Variables, assignable, call, is_number, label,
    reference_name, result_of,
};
use crate::plan::{ReferenceTest, ResultColumn, Selected};

/// The column of a result that has the number of the branch that was taken.
const BRANCH: &str = "[branch]";

pub(super) fn condition(
    condition: &TransactionCondition,
    variables: &mut Variables,
) -> Result<ReferenceTest, PlanError> {
    let TransactionCondition { left, test, span } = condition;
    let TransactionTest::Compare(operator, right) = test else {
        let is_null = *test == TransactionTest::IsNull;
        if let ExprKind::Column(name) = &left.kind {
            let (index, _) = variables.references().row(name)?;
            return Ok(ReferenceTest::Row { index, is_null });
        }
        let (_, Typed { term, ty }) = typed(left, variables)?;
        return Ok(ReferenceTest::Null { ty, term, is_null });
    };
    let is_reversed = !left.has_column();
    let (subject, other) = if is_reversed {
        (right, left)
    } else {
        (left, right)
    };
    let (_, first) = typed(subject, variables)?;
    let (ty, mut operands) = if other.has_column() {
        comparable([first, typed(other, variables)?.1], *span)?
    } else {
        let to = Receiver {
            name: &reference_name(subject),
            ty: &first.ty,
        };
        let second = Term::compile(other, to, variables)?;
        if matches!(second, Term::Null) {
            return Err(PlanError::invalid("A comparison with null never holds")
                .at(*span)
                .help("use IS NULL or IS NOT NULL"));
        }
        (first.ty, [first.term, second])
    };
    if is_reversed {
        operands.reverse();
    }
    Ok(ReferenceTest::Compare {
        ty,
        operator: *operator,
        operands,
    })
}

/// Two values in one type. Numbers are widened as in their sum.
fn comparable(
    operands: [Typed<Infallible>; 2],
    span: Span,
) -> Result<(CqlType, [Term; 2]), PlanError> {
    let [left, right] = operands.each_ref().map(|operand| &operand.ty);
    if let Some(ty) = result_of(ArithmeticOp::Add, left, right).filter(is_number) {
        let widened = operands.map(|operand| {
            if operand.ty == ty {
                operand.term
            } else {
                call(&CAST, vec![operand], ty.clone(), span).term
            }
        });
        return Ok((ty, widened));
    }
    let ty = if assignable(left, right) {
        right.clone()
    } else if assignable(right, left) {
        left.clone()
    } else {
        return Err(
            PlanError::invalid(format!("Type error: cannot compare {left} with {right}"))
                .at(span)
                .help("convert one side with CAST"),
        );
    };
    Ok((ty, operands.map(|operand| operand.term)))
}

/// A column of the result. `[applied]` and `[branch]` belong to `first_table`.
pub(super) fn selected(
    Selector { expr, alias }: &Selector,
    lets: &[Let],
    first_table: &Arc<Table>,
    variables: &mut Variables,
) -> Result<(Selected, ResultColumn), PlanError> {
    let is_named = |name| matches!(expr.kind, ExprKind::List(_)) && label(expr) == name;
    let (table, selected, ty) = if is_named(APPLIED) {
        (Arc::clone(first_table), Selected::Applied, CqlType::Boolean)
    } else if is_named(BRANCH) {
        (Arc::clone(first_table), Selected::Branch, CqlType::Int)
    } else {
        let (table, Typed { term, ty }) = typed(expr, variables)?;
        (table, Selected::Value(term), ty)
    };
    let mut name = variables.labels.of(expr);
    // As in Cassandra, the name of the row keeps its case.
    if let Some(row) = first_row(expr).filter(|row| row.span.start == expr.span.start)
        && let Some(row) = lets
            .iter()
            .find(|one| one.name.text == row.text && !one.name.quoted)
    {
        name = name.replacen(row.name.as_str(), &row.spelling, 1);
    }
    let column = ResultColumn {
        keyspace: Arc::clone(&table.keyspace),
        table: Arc::clone(&table.name),
        name: Arc::from(alias.as_ref().map_or(&*name, Name::as_str)),
        ty,
    };
    Ok((selected, column))
}

/// Compiles an expression whose type follows from its references. Its markers belong to the table of the first, which is returned.
fn typed(
    expr: &Expr,
    variables: &mut Variables,
) -> Result<(Arc<Table>, Typed<Infallible>), PlanError> {
    let Some(row) = first_row(expr) else {
        return Err(PlanError::invalid("expected a reference")
            .kind(PlanErrorKind::Syntax)
            .at(expr.span)
            .help("name a column of the row of a LET, such as x.a"));
    };
    let table = Arc::clone(&variables.references().row(row)?.1.table);
    variables.enter(&table);
    let mut compiler = Compiler {
        names: &mut NoRow,
        variables,
    };
    let expr = match &expr.kind {
        ExprKind::Tuple(items) if let [only] = items.as_slice() => only,
        _ => expr,
    };
    if !matches!(expr.kind, ExprKind::Binary { .. }) {
        return Ok((table, compiler.typed(expr)?));
    }
    // In `x.a + ?` the marker has the type of the reference.
    let beside = compiler.typed(first_operand(expr))?.ty;
    Ok((table, compiler.arithmetic(expr, Some(&beside))?))
}

/// The first operand of a calculation that has a reference.
fn first_operand(expr: &Expr) -> &Expr {
    match &expr.kind {
        ExprKind::Binary { left, right, .. } => {
            first_operand(if left.has_column() { left } else { right })
        }
        ExprKind::Tuple(items) if let [only] = items.as_slice() => first_operand(only),
        _ => expr,
    }
}

/// The row of the first reference that can give an expression its type.
fn first_row(expr: &Expr) -> Option<&Name> {
    match &expr.kind {
        ExprKind::Column(row) => Some(row),
        ExprKind::Binary { left, right, .. } => first_row(left).or_else(|| first_row(right)),
        ExprKind::Tuple(items)
        | ExprKind::Call {
            arguments: items, ..
        } => items.iter().find_map(first_row),
        ExprKind::Field { base: inner, .. }
        | ExprKind::Element { base: inner, .. }
        | ExprKind::Cast { value: inner, .. }
        | ExprKind::TypeHint { value: inner, .. }
        | ExprKind::Negate(inner) => first_row(inner),
        _ => None,
    }
}
