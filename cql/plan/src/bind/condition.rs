//! The values of one condition.

use bytes::Bytes;
use cql_mutation::{ColumnCondition, Operator, ValueTest};
use cql_types::{Bound, CqlType, ListIter};

use crate::bind::read::operator;
use crate::error::{DiagnosticCode, PlanError};
use crate::expr::{BindContext, BindValues, Term};
use crate::plan::{ConditionTerm, ConditionTest, ValueSet};

pub(super) fn bind_condition(
    term: &ConditionTerm,
    values: &dyn BindValues,
    ctx: &BindContext,
) -> Result<ColumnCondition, PlanError> {
    let invalid = |message: &str| {
        PlanError::invalid(message)
            .with_code(DiagnosticCode::Condition)
            .at(term.span)
    };
    // A non-frozen collection cannot tell null from empty.
    let ty = &term.column.ty;
    let is_whole_collection = term.part.is_none() && ty.is_collection() && ty.is_multi_cell();
    let unless_empty = |operand: Option<Bytes>| {
        operand.filter(|value| !is_whole_collection || ListIter::trusted(value).next().is_some())
    };
    let nullable = |operand: &Term| match operand.evaluate(values, ctx)? {
        Bound::Value(bytes) => Ok(Some(Bytes::copy_from_slice(&bytes))),
        Bound::Null => Ok(None),
        Bound::Unset => Err(invalid("Invalid 'unset' value in condition")),
    };
    let null_comparison = |symbol: &str| {
        invalid(&format!(
            "Invalid comparison with null for operator \"{symbol}\""
        ))
        .help("only =, != and IN take null or an empty non-frozen collection")
    };
    let part = match &term.part {
        None => None,
        Some(key) => {
            Some(nullable(key)?.ok_or_else(|| invalid("Invalid null value for element access"))?)
        }
    };
    if let (CqlType::List { .. }, Some(index)) = (ty, &part) {
        match <[u8; 4]>::try_from(&**index).map(i32::from_be_bytes) {
            Ok(0..) => {}
            Ok(index) => return Err(invalid(&format!("Invalid negative list index {index}"))),
            Err(_) => return Err(invalid("Invalid value for list index")),
        }
    }
    let test = match &term.test {
        ConditionTest::Compare(op, operand) => {
            match (operator(*op), unless_empty(nullable(operand)?)) {
                (Operator::Lt | Operator::LtEq | Operator::Gt | Operator::GtEq, None) => {
                    return Err(null_comparison(op.symbol()));
                }
                (operator, operand) => ValueTest::Compare(operator, operand),
            }
        }
        ConditionTest::In(ValueSet::One(operand)) => {
            ValueTest::In(vec![unless_empty(nullable(operand)?)])
        }
        ConditionTest::In(ValueSet::Many(terms)) => {
            let mut operands = Vec::with_capacity(terms.len());
            for operand in terms {
                // As in Cassandra, a value that is not set is left out of the list.
                if operand.evaluate(values, ctx)? != Bound::Unset {
                    operands.push(unless_empty(nullable(operand)?));
                }
            }
            ValueTest::In(operands)
        }
        ConditionTest::In(ValueSet::List(list)) => {
            let list =
                nullable(list)?.ok_or_else(|| invalid("Invalid null list in IN condition"))?;
            ValueTest::In(
                ListIter::trusted(&list)
                    .map(|operand| unless_empty(operand.map(|operand| list.slice_ref(operand))))
                    .collect(),
            )
        }
        ConditionTest::Contains(operand) => {
            ValueTest::Contains(nullable(operand)?.ok_or_else(|| null_comparison("CONTAINS"))?)
        }
        ConditionTest::ContainsKey(operand) => ValueTest::ContainsKey(
            nullable(operand)?.ok_or_else(|| null_comparison("CONTAINS KEY"))?,
        ),
    };
    let test = match term.default.as_ref().map(nullable).transpose()?.flatten() {
        Some(default) => ValueTest::WithDefault(default, Box::new(test)),
        None => test,
    };
    Ok(ColumnCondition {
        column: term.column.number,
        part,
        test,
    })
}
