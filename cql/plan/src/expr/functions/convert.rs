//! CAST: a value as one of another type.

use cql_types::{CqlType, to_text};

use super::function::{Function, FunctionResult, Invocation, ReturnType};
use super::time::date;
use crate::expr::number::{Number, check_digits, is_number};

/// `CAST(x AS t)`: the type of the result is the one that is asked for.
pub(crate) static CAST: Function = Function::new(&[], &[], ReturnType::First, cast);

/// Whether a value of one type can become one of the other.
pub(crate) fn can_cast(from: &CqlType, to: &CqlType) -> bool {
    use CqlType as Ty;
    match to {
        Ty::Text | Ty::Ascii => {
            is_number(from)
                || matches!(
                    from,
                    Ty::Ascii
                        | Ty::Boolean
                        | Ty::Date
                        | Ty::Inet
                        | Ty::Time
                        | Ty::Timestamp
                        | Ty::TimeUuid
                        | Ty::Uuid
                )
        }
        Ty::Timestamp => matches!(from, Ty::Date | Ty::TimeUuid),
        Ty::Date => matches!(from, Ty::BigInt | Ty::Timestamp | Ty::TimeUuid),
        Ty::BigInt | Ty::Varint if *from == Ty::Timestamp => true,
        Ty::Counter => false,
        _ => is_number(from) && is_number(to),
    }
}

fn cast(given: &Invocation<'_>) -> FunctionResult {
    let Some(bytes) = given.value(0) else {
        return Ok(None);
    };
    match (given.ty(0), given.returns) {
        (CqlType::Ascii, CqlType::Text) => Ok(Some(bytes.to_vec())),
        (from, CqlType::Text | CqlType::Ascii) => {
            check_digits(from, bytes)?;
            Ok(to_text(from, bytes).map(String::into_bytes))
        }
        (_, CqlType::Timestamp) => Ok(given.millis(0).map(|ms| ms.to_be_bytes().to_vec())),
        (_, CqlType::Date) => Ok(given.millis(0).map(date)),
        (from, to) => {
            let from = match from {
                CqlType::Timestamp => &CqlType::BigInt,
                number => number,
            };
            let number = Number::decode(from, bytes)?;
            number.map(|number| number.encode(to)).transpose()
        }
    }
}
