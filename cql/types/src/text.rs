//! The text of one scalar, as `CAST(x AS text)` gives it: numbers in the notation of Java, times in that of ISO 8601.

use std::fmt::{Debug, LowerExp};
use std::net::IpAddr;

use num_bigint::BigInt;
use uuid::Uuid;

use crate::Decimal;
use crate::duration::CqlDuration;
use crate::temporal;
use crate::ty::CqlType;
use crate::validate::validate;

/// The text of a serialized scalar; `None` for an empty value, for bytes that are not of the type and for types with
/// parts.
///
/// ```
/// # use cql_types::{CqlType, to_text};
/// assert_eq!(to_text(&CqlType::Double, &1e7_f64.to_be_bytes()).as_deref(), Some("1.0E7"));
/// ```
#[must_use]
pub fn to_text(ty: &CqlType, bytes: &[u8]) -> Option<String> {
    let has_text = ty.is_scalar() && !bytes.is_empty() && validate(ty, bytes).is_ok();
    has_text.then(|| scalar_text(ty, bytes))
}

/// The text of a valid scalar that is not empty.
pub(crate) fn scalar_text(ty: &CqlType, bytes: &[u8]) -> String {
    match ty {
        CqlType::BigInt
        | CqlType::Counter
        | CqlType::Int
        | CqlType::SmallInt
        | CqlType::TinyInt => integer_of(bytes).to_string(),
        CqlType::Boolean => (integer_of(bytes) != 0).to_string(),
        CqlType::Date => {
            let date = bytes.first_chunk().copied().map_or(0, u32::from_be_bytes);
            temporal::date_text(date)
        }
        CqlType::Time => temporal::time_text(integer_of(bytes)),
        CqlType::Timestamp => temporal::timestamp_text(integer_of(bytes)),
        CqlType::Float => {
            let value = bytes.first_chunk().copied().map_or(0.0, f32::from_be_bytes);
            float_text(value, value.into())
        }
        CqlType::Double => {
            let value = bytes.first_chunk().copied().map_or(0.0, f64::from_be_bytes);
            float_text(value, value)
        }
        CqlType::Varint => BigInt::from_signed_bytes_be(bytes).to_string(),
        CqlType::Decimal => {
            Decimal::from_bytes(bytes).map_or_else(String::new, |value| value.to_string())
        }
        CqlType::Duration => CqlDuration::from_bytes(bytes)
            .unwrap_or_default()
            .to_string(),
        CqlType::Inet => match address(bytes).map(|address| address.to_canonical()) {
            Some(IpAddr::V6(v6)) => v6.segments().map(|part| format!("{part:x}")).join(":"),
            Some(IpAddr::V4(v4)) => v4.to_string(),
            None => String::new(),
        },
        CqlType::TimeUuid | CqlType::Uuid => {
            Uuid::from_slice(bytes).unwrap_or_default().to_string()
        }
        CqlType::Ascii
        | CqlType::Blob
        | CqlType::Custom(_)
        | CqlType::Text
        | CqlType::List { .. }
        | CqlType::Set { .. }
        | CqlType::Map { .. }
        | CqlType::Tuple(_)
        | CqlType::Udt { .. }
        | CqlType::Vector { .. } => String::from_utf8_lossy(bytes).into_owned(),
    }
}

/// An integer of up to eight bytes.
pub(crate) fn integer_of(bytes: &[u8]) -> i64 {
    let sign = match bytes {
        [first, ..] if *first >= 0x80 => -1,
        _ => 0,
    };
    bytes
        .iter()
        .fold(sign, |number, byte| (number << 8) | i64::from(*byte))
}

pub(crate) fn address(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    let v6 = <[u8; 16]>::try_from(bytes).map(IpAddr::from);
    v4.or(v6).ok()
}

/// The shortest digits that mean this value, at least one of them behind the point; an exponent from ten million on and
/// below a thousandth.
fn float_text<F: Debug + LowerExp>(value: F, size: f64) -> String {
    match size.abs() {
        _ if size.is_nan() => "NaN".to_owned(),
        f64::INFINITY if size > 0.0 => "Infinity".to_owned(),
        f64::INFINITY => "-Infinity".to_owned(),
        0.0 | 1e-3..1e7 => format!("{value:?}"),
        _ => {
            let shortest = format!("{value:e}");
            let digits = if shortest.contains('.') {
                shortest
            } else {
                // The second digit of the smallest values is no zero.
                format!("{value:.1e}")
            };
            digits.replace('e', "E")
        }
    }
}
