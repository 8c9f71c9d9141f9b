//! `+`, `-`, `*`, `/` and `%`, and the minus sign.

use cql_syntax::ArithmeticOp;
use cql_types::{CqlDuration, CqlType};

use super::function::{Function, FunctionResult, Invocation, ReturnType};
use super::time::date;
use crate::error::PlanError;
use crate::expr::number::{Number, is_number};

static ADD: Function = Function::new(&[], &[], ReturnType::First, |given| {
    calculate(ArithmeticOp::Add, given)
});

static SUBTRACT: Function = Function::new(&[], &[], ReturnType::First, |given| {
    calculate(ArithmeticOp::Subtract, given)
});

static MULTIPLY: Function = Function::new(&[], &[], ReturnType::First, |given| {
    calculate(ArithmeticOp::Multiply, given)
});

static DIVIDE: Function = Function::new(&[], &[], ReturnType::First, |given| {
    calculate(ArithmeticOp::Divide, given)
});

static REMAINDER: Function = Function::new(&[], &[], ReturnType::First, |given| {
    calculate(ArithmeticOp::Remainder, given)
});

/// The function of an operator.
pub(crate) fn operator(op: ArithmeticOp) -> &'static Function {
    match op {
        ArithmeticOp::Add => &ADD,
        ArithmeticOp::Subtract => &SUBTRACT,
        ArithmeticOp::Multiply => &MULTIPLY,
        ArithmeticOp::Divide => &DIVIDE,
        ArithmeticOp::Remainder => &REMAINDER,
    }
}

/// The type of the result; none if the types do not go together.
pub(crate) fn result_of(op: ArithmeticOp, left: &CqlType, right: &CqlType) -> Option<CqlType> {
    use CqlType as Ty;
    match (left, right) {
        (Ty::Timestamp | Ty::Date, Ty::Duration) => {
            matches!(op, ArithmeticOp::Add | ArithmeticOp::Subtract).then(|| left.clone())
        }
        (Ty::Ascii | Ty::Text, Ty::Ascii | Ty::Text) if op == ArithmeticOp::Add => {
            let both_ascii = left == right;
            Some(if both_ascii { left.clone() } else { Ty::Text })
        }
        _ if is_number(left) && is_number(right) => Some(wider(left, right)),
        _ => None,
    }
}

/// The type that holds the numbers of both, about.
fn wider(left: &CqlType, right: &CqlType) -> CqlType {
    use CqlType as Ty;
    let either = |ty: Ty| *left == ty || *right == ty;
    let is_float = either(Ty::Float) || either(Ty::Double);
    if either(Ty::Decimal) || (is_float && either(Ty::Varint)) {
        return Ty::Decimal;
    }
    let is_long = either(Ty::BigInt) || either(Ty::Counter);
    if either(Ty::Double) || (is_float && is_long) {
        return Ty::Double;
    }
    if is_float {
        return Ty::Float;
    }
    let wide = [Ty::Varint, Ty::BigInt, Ty::Counter, Ty::Int, Ty::SmallInt];
    match wide.into_iter().find(|ty| either(ty.clone())) {
        Some(Ty::Counter) => Ty::BigInt,
        Some(ty) => ty,
        None => Ty::TinyInt,
    }
}

#[expect(
    clippy::cast_precision_loss,
    reason = "a bigint beside a decimal is rounded in the ecosystem, too"
)]
fn calculate(op: ArithmeticOp, given: &Invocation<'_>) -> FunctionResult {
    let (left, right) = (
        given.value(0).unwrap_or_default(),
        given.value(1).unwrap_or_default(),
    );
    let failed = |why: String| {
        PlanError::calculation(format!(
            "the operation '{} {} {}' failed: {why}",
            given.ty(0),
            op.symbol(),
            given.ty(1)
        ))
    };
    if matches!(given.returns, CqlType::Ascii | CqlType::Text) {
        return Ok(Some([left, right].concat()));
    }
    if *given.ty(1) == CqlType::Duration {
        let moment = given.millis(0);
        let Some((moment, span)) = moment.zip(CqlDuration::from_bytes(right).ok()) else {
            return Ok(None);
        };
        return moved(op, moment, span, given.returns)
            .map(Some)
            .map_err(failed);
    }
    let number = |index: usize, bytes: &[u8]| -> Result<Option<Number>, PlanError> {
        let number = match Number::decode(given.ty(index), bytes)? {
            None => return Ok(None),
            // Beside a decimal 2 is 2.0, as in the ecosystem: the result has that scale.
            Some(Number::Whole(whole)) if *given.returns == CqlType::Decimal => {
                Number::Double(whole as f64)
            }
            Some(Number::Float(float)) if *given.returns == CqlType::Decimal => {
                Number::Double(float.into())
            }
            Some(number) => number,
        };
        Number::decode(
            given.returns,
            &number
                .encode(given.returns)
                .map_err(|error| failed(error.message))?,
        )
    };
    let divides = matches!(op, ArithmeticOp::Divide | ArithmeticOp::Remainder);
    match (number(0, left)?, number(1, right)?) {
        (Some(_), Some(right)) if divides && right.is_exact_zero() => {
            Err(failed("/ by zero".to_owned()))
        }
        (Some(left), Some(right)) => left.calculate(op, &right)?.encode(given.returns).map(Some),
        _ => Ok(None),
    }
}

/// A timestamp or date before or after a duration.
fn moved(
    op: ArithmeticOp,
    moment: i64,
    span: CqlDuration,
    ty: &CqlType,
) -> Result<Vec<u8>, String> {
    let (precise, unit) = match ty {
        CqlType::Date => (span.nanos == 0, "day"),
        _ => (span.nanos % 1_000_000 == 0, "millisecond"),
    };
    if !precise {
        return Err(format!(
            "The duration must have a {unit} precision. Was: {span}"
        ));
    }
    let span = match op {
        ArithmeticOp::Subtract => span.negated(),
        _ => span,
    };
    let moved = span.after(moment).ok_or("the result is out of range")?;
    Ok(match ty {
        CqlType::Date => date(moved),
        _ => moved.to_be_bytes().to_vec(),
    })
}
