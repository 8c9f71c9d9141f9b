//! Numbers of every type, and how one becomes a number of another type.

use std::ops::{Add, Div, Mul, Rem, Sub};

use cql_syntax::ArithmeticOp;
use cql_types::{CqlType, DIGITS_MAX, Decimal, can_calculate, product, to_text};
use num_bigint::BigInt;

use crate::error::PlanError;

/// A number.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Number {
    /// `tinyint` to `bigint`, and `counter`.
    Whole(i64),
    Float(f32),
    Double(f64),
    Varint(BigInt),
    Decimal(Decimal),
}

/// Whether it is a type of numbers.
pub(crate) fn is_number(ty: &CqlType) -> bool {
    whole_len(ty).is_some()
        || matches!(
            ty,
            CqlType::Float | CqlType::Double | CqlType::Varint | CqlType::Decimal
        )
}

/// How many bytes a whole number of the type has.
fn whole_len(ty: &CqlType) -> Option<usize> {
    match ty {
        CqlType::TinyInt => Some(1),
        CqlType::SmallInt => Some(2),
        CqlType::Int => Some(4),
        CqlType::BigInt | CqlType::Counter => Some(8),
        _ => None,
    }
}

impl Number {
    /// The number in serialized bytes; none in an empty value.
    ///
    /// # Errors
    /// It has too many digits to calculate with.
    pub(crate) fn decode(ty: &CqlType, bytes: &[u8]) -> Result<Option<Self>, PlanError> {
        check_digits(ty, bytes)?;
        Ok(Self::read(ty, bytes))
    }

    fn read(ty: &CqlType, bytes: &[u8]) -> Option<Self> {
        Some(match ty {
            CqlType::TinyInt => Self::Whole(i8::from_be_bytes(bytes.try_into().ok()?).into()),
            CqlType::SmallInt => Self::Whole(i16::from_be_bytes(bytes.try_into().ok()?).into()),
            CqlType::Int => Self::Whole(i32::from_be_bytes(bytes.try_into().ok()?).into()),
            CqlType::BigInt | CqlType::Counter => {
                Self::Whole(i64::from_be_bytes(bytes.try_into().ok()?))
            }
            CqlType::Float => Self::Float(f32::from_be_bytes(bytes.try_into().ok()?)),
            CqlType::Double => Self::Double(f64::from_be_bytes(bytes.try_into().ok()?)),
            CqlType::Varint if !bytes.is_empty() => {
                Self::Varint(BigInt::from_signed_bytes_be(bytes))
            }
            CqlType::Decimal => Self::Decimal(Decimal::from_bytes(bytes)?),
            _ => return None,
        })
    }

    /// The number as a value of a type: whole numbers keep their low bits, others lose their fraction and end at the
    /// limits of `int` and `bigint`.
    ///
    /// # Errors
    /// It has no such value: NaN as a `decimal`, a `varint` of too many digits.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_precision_loss,
        reason = "that is what a conversion does"
    )]
    pub(crate) fn encode(&self, to: &CqlType) -> Result<Vec<u8>, PlanError> {
        if let Some(len) = whole_len(to) {
            let wide = matches!(to, CqlType::BigInt | CqlType::Counter);
            let bytes = self.low_bits(wide)?.to_be_bytes();
            return Ok(bytes.get(bytes.len() - len..).unwrap_or_default().to_vec());
        }
        Ok(match (to, self) {
            (CqlType::Float, Self::Whole(whole)) => (*whole as f32).to_be_bytes().to_vec(),
            (CqlType::Float, Self::Float(float)) => float.to_be_bytes().to_vec(),
            (CqlType::Float, Self::Double(double)) => (*double as f32).to_be_bytes().to_vec(),
            (CqlType::Float, exact) => {
                // The text is read with one rounding; through a double there would be two.
                let float: f32 = exact.text().parse().map_err(|_| no_value(to))?;
                float.to_be_bytes().to_vec()
            }
            (CqlType::Double, number) => number.to_f64().to_be_bytes().to_vec(),
            (CqlType::Varint, number) => number.to_varint()?.to_signed_bytes_be(),
            (CqlType::Decimal, number) => number.to_decimal()?.to_bytes(),
            _ => unreachable!("{self:?} as {to}"),
        })
    }

    /// The nearest double.
    #[expect(clippy::cast_precision_loss, reason = "the nearest is wanted")]
    pub(crate) fn to_f64(&self) -> f64 {
        match self {
            Self::Whole(whole) => *whole as f64,
            Self::Float(float) => f64::from(*float),
            Self::Double(double) => *double,
            Self::Varint(_) | Self::Decimal(_) => self.text().parse().unwrap_or(f64::NAN),
        }
    }

    /// Whether nothing can be divided by it; floats can by their zero.
    pub(crate) fn is_exact_zero(&self) -> bool {
        match self {
            Self::Whole(whole) => *whole == 0,
            Self::Float(_) | Self::Double(_) => false,
            Self::Varint(varint) => *varint == BigInt::ZERO,
            Self::Decimal(decimal) => decimal.unscaled == BigInt::ZERO,
        }
    }

    /// The result of an operator on two numbers of one kind.
    ///
    /// # Errors
    /// It has too many digits.
    ///
    /// # Panics
    /// A division by an exact zero.
    pub(crate) fn calculate(&self, op: ArithmeticOp, other: &Self) -> Result<Self, PlanError> {
        Ok(match (self, other) {
            (Self::Whole(a), Self::Whole(b)) => Self::Whole(match op {
                ArithmeticOp::Add => a.wrapping_add(*b),
                ArithmeticOp::Subtract => a.wrapping_sub(*b),
                ArithmeticOp::Multiply => a.wrapping_mul(*b),
                ArithmeticOp::Divide => a.wrapping_div(*b),
                ArithmeticOp::Remainder => a.wrapping_rem(*b),
            }),
            (Self::Float(a), Self::Float(b)) => Self::Float(floats(op, *a, *b)),
            (Self::Double(a), Self::Double(b)) => Self::Double(floats(op, *a, *b)),
            (Self::Varint(a), Self::Varint(b)) => Self::Varint(match op {
                ArithmeticOp::Add => a + b,
                ArithmeticOp::Subtract => a - b,
                ArithmeticOp::Multiply => product(a, b).ok_or_else(too_many_digits)?,
                ArithmeticOp::Divide => a / b,
                ArithmeticOp::Remainder => a % b,
            }),
            (Self::Decimal(a), Self::Decimal(b)) => {
                let result = match op {
                    ArithmeticOp::Add => a.plus(b),
                    ArithmeticOp::Subtract => a.minus(b),
                    ArithmeticOp::Multiply => a.times(b),
                    ArithmeticOp::Divide => a.over(b),
                    ArithmeticOp::Remainder => a.modulo(b),
                };
                Self::Decimal(result.ok_or_else(too_many_digits)?)
            }
            (a, b) => unreachable!("{a:?} {} {b:?}", op.symbol()),
        })
    }

    /// A float has the digits of its text.
    fn to_decimal(&self) -> Result<Decimal, PlanError> {
        let whole = |unscaled| Decimal { scale: 0, unscaled };
        Ok(match self {
            Self::Whole(number) => whole(BigInt::from(*number)),
            Self::Varint(number) => whole(number.clone()),
            Self::Decimal(decimal) => decimal.clone(),
            Self::Float(_) | Self::Double(_) => {
                let decimal = self.text().parse();
                decimal.map_err(|_| no_value(&CqlType::Decimal))?
            }
        })
    }

    fn to_varint(&self) -> Result<BigInt, PlanError> {
        match self {
            Self::Whole(_) | Self::Float(_) | Self::Double(_) => {
                self.low_bits(true).map(BigInt::from)
            }
            Self::Varint(varint) => Ok(varint.clone()),
            Self::Decimal(decimal) => decimal.truncated().ok_or_else(too_many_digits),
        }
    }

    /// The low bits of the whole part; a float ends at the limits of `bigint` if it is to be `wide`, else of `int`.
    #[expect(clippy::cast_possible_truncation, reason = "floats end at the limits")]
    fn low_bits(&self, wide: bool) -> Result<i64, PlanError> {
        Ok(match self {
            Self::Whole(whole) => *whole,
            Self::Float(_) | Self::Double(_) if wide => self.to_f64() as i64,
            Self::Float(_) | Self::Double(_) => (self.to_f64() as i32).into(),
            // Ten to the 64th is a multiple of two to the 64th.
            Self::Decimal(decimal) if decimal.scale <= -64 => 0,
            Self::Varint(_) | Self::Decimal(_) => {
                let low = self.to_varint()? & BigInt::from(u64::MAX);
                u64::try_from(low).map_or(0, u64::cast_signed) // 64 bits of it, so it always fits
            }
        })
    }

    fn text(&self) -> String {
        let text = match self {
            Self::Whole(whole) => Some(whole.to_string()),
            Self::Float(float) => to_text(&CqlType::Float, &float.to_be_bytes()),
            Self::Double(double) => to_text(&CqlType::Double, &double.to_be_bytes()),
            Self::Varint(varint) => Some(varint.to_string()),
            Self::Decimal(decimal) => Some(decimal.to_string()),
        };
        text.unwrap_or_default()
    }
}

fn floats<F>(op: ArithmeticOp, a: F, b: F) -> F
where
    F: Add<Output = F> + Sub<Output = F> + Mul<Output = F> + Div<Output = F> + Rem<Output = F>,
{
    match op {
        ArithmeticOp::Add => a + b,
        ArithmeticOp::Subtract => a - b,
        ArithmeticOp::Multiply => a * b,
        ArithmeticOp::Divide => a / b,
        ArithmeticOp::Remainder => a % b,
    }
}

/// Refuses a number that is too long to calculate with, or to write as text.
pub(crate) fn check_digits(ty: &CqlType, bytes: &[u8]) -> Result<(), PlanError> {
    let digits = match ty {
        CqlType::Varint => bytes,
        CqlType::Decimal => bytes.get(size_of::<i32>()..).unwrap_or_default(),
        _ => return Ok(()),
    };
    if can_calculate(digits.len()) {
        Ok(())
    } else {
        Err(too_many_digits())
    }
}

/// The answer to a calculation that would take too long.
pub(crate) fn too_many_digits() -> PlanError {
    PlanError::invalid(format!(
        "calculations are limited to {DIGITS_MAX} digits and exponents of {}",
        i32::MAX
    ))
}

fn no_value(ty: &CqlType) -> PlanError {
    PlanError::invalid(format!("the number cannot be represented as {ty}"))
}
