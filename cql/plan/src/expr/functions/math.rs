//! Functions on numbers; the result has the type of the argument.

use cql_types::Decimal;
use num_bigint::BigInt;

use super::big_math;
use super::function::{Function, FunctionResult, Invocation, ParameterType, ReturnType};
use crate::error::PlanError;
use crate::expr::number::Number;

const NUMBER: &[ParameterType] = &[ParameterType::Number];

pub(super) static TABLE: &[Function] = &[
    Function::new(&["abs"], NUMBER, ReturnType::First, |given| {
        number(given, |number| {
            Ok(match number {
                Number::Whole(whole) => Number::Whole(whole.wrapping_abs()),
                Number::Float(float) => Number::Float(float.abs()),
                Number::Double(double) => Number::Double(double.abs()),
                Number::Varint(varint) => Number::Varint(magnitude(&varint)),
                Number::Decimal(decimal) => Number::Decimal(Decimal {
                    scale: decimal.scale,
                    unscaled: magnitude(&decimal.unscaled),
                }),
            })
        })
    }),
    Function::new(&["exp"], NUMBER, ReturnType::First, |given| {
        number(given, |number| either(&number, f64::exp, big_math::exp))
    }),
    Function::new(&["log"], NUMBER, ReturnType::First, |given| {
        number(given, |number| either(&number, f64::ln, big_math::ln))
    }),
    Function::new(&["log10"], NUMBER, ReturnType::First, |given| {
        number(given, |number| either(&number, f64::log10, big_math::log10))
    }),
    Function::new(&["round"], NUMBER, ReturnType::First, |given| {
        number(given, rounded)
    }),
];

fn number(given: &Invocation<'_>, run: fn(Number) -> Result<Number, PlanError>) -> FunctionResult {
    let bytes = given.value(0).unwrap_or_default();
    Number::decode(given.ty(0), bytes)?
        .map(|number| run(number)?.encode(given.returns))
        .transpose()
}

fn magnitude(number: &BigInt) -> BigInt {
    number.magnitude().clone().into()
}

/// A function of doubles, and the same of numbers of any size.
fn either(
    number: &Number,
    of_double: fn(f64) -> f64,
    precise: fn(&Decimal) -> Option<Decimal>,
) -> Result<Number, PlanError> {
    let decimal = match number {
        Number::Whole(_) | Number::Float(_) | Number::Double(_) => {
            return Ok(Number::Double(of_double(number.to_f64())));
        }
        Number::Decimal(decimal) => precise(decimal),
        Number::Varint(unscaled) => precise(&Decimal {
            scale: 0,
            unscaled: unscaled.clone(),
        }),
    };
    let out_of_range = || PlanError::invalid("the function is undefined for this number");
    decimal.map(Number::Decimal).ok_or_else(out_of_range)
}

/// Half goes up, of a decimal away from zero; a float ends at the limits of `int`, a double at those of `bigint`.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_precision_loss,
    reason = "as in the ecosystem"
)]
fn rounded(number: Number) -> Result<Number, PlanError> {
    let half_up = |number: f64| {
        let floor = number.floor();
        if number - floor >= 0.5 {
            floor + 1.0
        } else {
            floor
        }
    };
    Ok(match number {
        Number::Whole(_) | Number::Varint(_) => number,
        Number::Float(float) => Number::Float(half_up(float.into()) as i32 as f32),
        Number::Double(double) => Number::Double(half_up(double) as i64 as f64),
        Number::Decimal(decimal) => Number::Decimal(decimal.rounded()),
    })
}
