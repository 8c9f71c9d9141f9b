//! Whether bytes are a value of a type.
//!
//! One walk over the bytes, no allocation, recursion as deep as the type.
//! *Empty* means zero-length: legal for most scalars (a value smaller than all others), for tuples and UDTs;
//! not for `tinyint`, `smallint`, `date`, `time`, `duration`, collections and vectors.

use crate::calendar::NANOS_PER_DAY;
use crate::collections::{ListIter, MapIter, TupleIter, VectorIter, null_inside};
use crate::duration::CqlDuration;
use crate::error::ValueError;
use crate::ty::CqlType;

/// Checks that `bytes` are a value of `ty`.
///
/// The order and distinctness of set elements and map keys are not checked: clients send them in any order;
/// [`normalize`](crate::normalize) makes them canonical.
///
/// # Errors
/// What does not fit, in words for the client.
#[inline]
pub fn validate(ty: &CqlType, bytes: &[u8]) -> Result<(), ValueError> {
    // Every bound value comes here, and for most the call would cost more than the check.
    match (ty, bytes.len()) {
        (CqlType::Blob, _)
        | (CqlType::Int | CqlType::Float, 4)
        | (CqlType::BigInt | CqlType::Double | CqlType::Timestamp, 8)
        | (CqlType::Uuid, 16) => Ok(()),
        (CqlType::Text, _) if bytes.is_ascii() => Ok(()),
        _ => validate_any(ty, bytes),
    }
}

fn validate_any(ty: &CqlType, bytes: &[u8]) -> Result<(), ValueError> {
    match ty {
        CqlType::Ascii if !bytes.is_ascii() => Err(ValueError::invalid("ascii", "non-ASCII byte")),
        CqlType::Text if std::str::from_utf8(bytes).is_err() && !is_wide_utf8(bytes) => {
            Err(ValueError::invalid("text", "the bytes are not UTF-8"))
        }
        CqlType::Ascii | CqlType::Blob | CqlType::Custom(_) | CqlType::Text | CqlType::Varint => {
            Ok(())
        }
        CqlType::BigInt
        | CqlType::Boolean
        | CqlType::Counter
        | CqlType::Double
        | CqlType::Float
        | CqlType::Int
        | CqlType::Timestamp
        | CqlType::Uuid => match bytes {
            [] => Ok(()),
            _ => fixed(ty, bytes),
        },
        CqlType::Date | CqlType::SmallInt | CqlType::TinyInt => fixed(ty, bytes),
        CqlType::Time => {
            fixed(ty, bytes)?;
            let nanos = bytes.first_chunk().map(|chunk| i64::from_be_bytes(*chunk));
            match nanos {
                Some(0..NANOS_PER_DAY) => Ok(()),
                _ => Err(ValueError::invalid(
                    "time",
                    "not within 0..86399999999999 nanoseconds",
                )),
            }
        }
        CqlType::TimeUuid => match bytes {
            [] => Ok(()),
            _ => {
                fixed(ty, bytes)?;
                match bytes.get(6) {
                    Some(0x10..=0x1f) => Ok(()),
                    _ => Err(ValueError::invalid(
                        "timeuuid",
                        "Invalid version for TimeUUID type.",
                    )),
                }
            }
        },
        CqlType::Inet => match bytes.len() {
            0 | 4 | 16 => Ok(()),
            _ => Err(ValueError::invalid("inet", "an address has 4 or 16 bytes")),
        },
        CqlType::Decimal => match bytes.len() {
            1..=4 => Err(ValueError::invalid(
                "decimal",
                "expected 0 or at least 5 bytes",
            )),
            _ => Ok(()),
        },
        CqlType::Duration => CqlDuration::from_bytes(bytes).map(|_| ()),
        CqlType::List { element, frozen } => {
            ListIter::parse(bytes)?.try_for_each(|bytes| match bytes {
                Some(bytes) => validate(element, bytes),
                None if *frozen => Ok(()),
                None => Err(null_inside("list")),
            })
        }
        CqlType::Set { element, .. } => ListIter::parse(bytes)?
            .try_for_each(|bytes| validate(element, bytes.ok_or(null_inside("set"))?)),
        CqlType::Map { key, value, .. } => MapIter::parse(bytes)?.try_for_each(|(k, v)| {
            validate(key, k)?;
            validate(value, v)
        }),
        CqlType::Tuple(parts) => {
            let present = TupleIter::parse(bytes, parts.len())?;
            parts
                .iter()
                .zip(present)
                .try_for_each(|(ty, bytes)| validate_field(ty, bytes))
        }
        CqlType::Udt { def, .. } => {
            let present = TupleIter::parse(bytes, def.fields.len())?;
            let mut fields = def.fields.iter().zip(present);
            fields.try_for_each(|((_, ty), bytes)| validate_field(ty, bytes))
        }
        CqlType::Vector {
            element,
            dimensions,
        } => {
            if bytes.is_empty() {
                return Err(ValueError::invalid("vector", "Invalid empty vector value"));
            }
            VectorIter::parse(bytes, *dimensions, element.vector_element_len())?
                .try_for_each(|bytes| validate(element, bytes))
        }
    }
}

/// Whether bytes are UTF-8 with what clients written in Java send too: lone surrogates, zero in two bytes, and four
/// bytes for numbers that no character has.
fn is_wide_utf8(bytes: &[u8]) -> bool {
    const NEXT: std::ops::RangeInclusive<u8> = 0x80..=0xbf;
    let mut rest = bytes;
    while let Err(error) = std::str::from_utf8(rest) {
        rest = match rest.get(error.valid_up_to()..) {
            Some([0xc0, 0x80, rest @ ..]) => rest,
            Some([0xed, 0xa0..=0xbf, last, rest @ ..]) if NEXT.contains(last) => rest,
            Some([0xf4, 0x90..=0xbf, third, last, rest @ ..])
            | Some([0xf5..=0xf7, 0x80..=0xbf, third, last, rest @ ..])
                if NEXT.contains(third) && NEXT.contains(last) =>
            {
                rest
            }
            _ => return false,
        };
    }
    true
}

fn validate_field(ty: &CqlType, bytes: Option<&[u8]>) -> Result<(), ValueError> {
    bytes.map_or(Ok(()), |bytes| validate(ty, bytes))
}

fn fixed(ty: &CqlType, bytes: &[u8]) -> Result<(), ValueError> {
    match ty.fixed_len() {
        Some(len) if len != bytes.len() => Err(ValueError::WrongLength {
            ty: ty.kind_name(),
            len,
            empty_is_legal: !matches!(
                ty,
                CqlType::Date | CqlType::SmallInt | CqlType::TinyInt | CqlType::Time
            ),
            found: bytes.len(),
        }),
        _ => Ok(()),
    }
}
