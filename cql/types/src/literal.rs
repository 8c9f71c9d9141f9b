//! Text to serialized bytes and back: what stands in a CQL statement.
//!
//! Collections, tuples, UDTs and vectors have a grammar of their own, which `cql-syntax` reads;
//! [`parse_scalar`] gets the text of one constant, without quotes.

use std::fmt::Write as _;
use std::net::IpAddr;
use std::str::FromStr;

use uuid::Uuid;

use crate::collections::{ListIter, MapIter, TupleIter, VectorIter};
use crate::compare::{canonical_f32, canonical_f64};
use crate::duration::CqlDuration;
use crate::error::ValueError;
use crate::identifier::quoted;
use crate::text::{address, integer_of, scalar_text};
use crate::ty::{CqlType, scalar};
use crate::validate::validate;
use crate::{decimal, temporal};

/// The serialized value of a scalar type from the text of a constant: the inside of a string, or the digits,
/// words and signs of a number, boolean, UUID, blob (`0x…` or bare hex) or duration.
///
/// Empty text is an empty value where the type has one, and false for `boolean`.
///
/// # Errors
/// Text that the type does not have; any text for a type that is not a scalar.
pub fn parse_scalar(ty: &CqlType, text: &str) -> Result<Vec<u8>, ValueError> {
    let mut out = Vec::new();
    parse_scalar_into(ty, text, &mut out)?;
    Ok(out)
}

/// Appends the value that [`parse_scalar`] returns to `out`.
///
/// # Errors
/// As [`parse_scalar`]; nothing is appended then.
pub fn parse_scalar_into(ty: &CqlType, text: &str, out: &mut Vec<u8>) -> Result<(), ValueError> {
    let kind = ty.kind_name();
    let error = |what: &'static str| ValueError::text(kind, text, what);
    if text.is_empty() && !matches!(ty, CqlType::Boolean) && ty.is_scalar() {
        return validate(ty, &[]).map_err(|_| error("the type has no empty value"));
    }
    match ty {
        CqlType::Ascii if !text.is_ascii() => return Err(error("non-ASCII character")),
        CqlType::Ascii | CqlType::Text => out.extend_from_slice(text.as_bytes()),
        CqlType::TinyInt => out.extend_from_slice(&integer::<i8>(kind, text)?.to_be_bytes()),
        CqlType::SmallInt => out.extend_from_slice(&integer::<i16>(kind, text)?.to_be_bytes()),
        CqlType::Int => out.extend_from_slice(&integer::<i32>(kind, text)?.to_be_bytes()),
        CqlType::BigInt | CqlType::Counter => {
            out.extend_from_slice(&integer::<i64>(kind, text)?.to_be_bytes());
        }
        CqlType::Varint => {
            let value = decimal::parse_integer(text, "expected an integer").map_err(error)?;
            out.extend_from_slice(&value.to_signed_bytes_be());
        }
        CqlType::Decimal => {
            let (scale, unscaled) = decimal::parse(text)?;
            decimal::write(scale, &unscaled, out);
        }
        CqlType::Float => out.extend_from_slice(&canonical_f32(float(kind, text)?).to_be_bytes()),
        CqlType::Double => out.extend_from_slice(&canonical_f64(float(kind, text)?).to_be_bytes()),
        CqlType::Boolean => out.push(match text {
            "" => 0,
            _ if text.eq_ignore_ascii_case("false") => 0,
            _ if text.eq_ignore_ascii_case("true") => 1,
            _ => return Err(error("expected true or false")),
        }),
        CqlType::Blob | CqlType::Custom(_) => {
            hex(text, out).ok_or_else(|| error("expected an even number of hex digits"))?;
        }
        CqlType::Date => out.extend_from_slice(&temporal::parse_date(text)?.to_be_bytes()),
        CqlType::Time => out.extend_from_slice(&temporal::parse_time(text)?.to_be_bytes()),
        CqlType::Timestamp => {
            out.extend_from_slice(&temporal::parse_timestamp(text)?.to_be_bytes());
        }
        CqlType::Duration => CqlDuration::parse(text)?.write(out),
        CqlType::Inet => {
            inet(text, out).ok_or_else(|| error("expected an IPv4 or IPv6 address"))?;
        }
        CqlType::Uuid => out.extend_from_slice(uuid(kind, text)?.as_bytes()),
        CqlType::TimeUuid => {
            let uuid = uuid(kind, text)?;
            if uuid.get_version_num() != 1 {
                return Err(error("TimeUUID supports only version 1 UUIDs"));
            }
            out.extend_from_slice(uuid.as_bytes());
        }
        CqlType::List { .. }
        | CqlType::Set { .. }
        | CqlType::Map { .. }
        | CqlType::Tuple(_)
        | CqlType::Udt { .. }
        | CqlType::Vector { .. } => {
            return Err(ValueError::WrongKind {
                expected: kind,
                found: "constant",
            });
        }
    }
    Ok(())
}

/// The CQL literal of a serialized value: `'it''s'`, `0xcafe`, `{1: 'a'}`, `{name: 'x', age: null}`.
/// Parses back to the same bytes where the type has one way to write a value, else to an equal value.
///
/// An empty value of a type that is not text or blob is `blob_as_<type>(0x)`;
/// bytes that are not of the type come out as a blob.
#[must_use]
pub fn to_literal(ty: &CqlType, bytes: &[u8]) -> String {
    let mut out = String::new();
    match validate(ty, bytes) {
        Ok(()) => push_literal(ty, bytes, &mut out),
        Err(_) => push_hex(bytes, &mut out),
    }
    out
}

fn push_literal(ty: &CqlType, bytes: &[u8], out: &mut String) {
    match ty {
        CqlType::List { element, .. } => {
            push_sequence('[', ']', ListIter::trusted(bytes), out, |bytes, out| {
                push_field(element, bytes, out);
            });
        }
        CqlType::Set { element, .. } => {
            push_sequence('{', '}', ListIter::trusted(bytes), out, |bytes, out| {
                push_field(element, bytes, out);
            });
        }
        CqlType::Map { key, value, .. } => {
            push_sequence('{', '}', MapIter::trusted(bytes), out, |(k, v), out| {
                push_literal(key, k, out);
                out.push_str(": ");
                push_literal(value, v, out);
            });
        }
        CqlType::Tuple(parts) => {
            let fields = parts.iter().zip(TupleIter::trusted(bytes));
            push_sequence('(', ')', fields, out, |(ty, bytes), out| {
                push_field(ty, bytes, out)
            });
        }
        CqlType::Udt { def, .. } => {
            let fields = def.fields.iter().zip(TupleIter::trusted(bytes));
            push_sequence('{', '}', fields, out, |((name, ty), bytes), out| {
                out.push_str(&quoted(name));
                out.push_str(": ");
                push_field(ty, bytes, out);
            });
        }
        CqlType::Vector {
            element,
            dimensions,
        } => {
            let elements = VectorIter::trusted(bytes, *dimensions, element.vector_element_len());
            push_sequence('[', ']', elements, out, |bytes, out| {
                push_literal(element, bytes, out)
            });
        }
        scalar!() => push_scalar(ty, bytes, out),
    }
}

/// A valid scalar.
fn push_scalar(ty: &CqlType, bytes: &[u8], out: &mut String) {
    match ty {
        CqlType::Ascii | CqlType::Text => push_quoted(&String::from_utf8_lossy(bytes), out),
        CqlType::Blob | CqlType::Custom(_) => push_hex(bytes, out),
        other if bytes.is_empty() => {
            out.push_str("blob_as_");
            out.push_str(other.kind_name());
            out.push_str("(0x)");
        }
        CqlType::Inet => match address(bytes) {
            Some(address) => push_quoted(&address.to_string(), out),
            None => push_hex(bytes, out),
        },
        CqlType::Timestamp => out.push_str(&temporal::timestamp_literal(integer_of(bytes))),
        CqlType::Date | CqlType::Time => push_quoted(&scalar_text(ty, bytes), out),
        other => out.push_str(&scalar_text(other, bytes)),
    }
}

fn push_field(ty: &CqlType, bytes: Option<&[u8]>, out: &mut String) {
    match bytes {
        Some(bytes) => push_literal(ty, bytes, out),
        None => out.push_str("null"),
    }
}

fn push_sequence<T>(
    open: char,
    close: char,
    items: impl Iterator<Item = T>,
    out: &mut String,
    mut push: impl FnMut(T, &mut String),
) {
    out.push(open);
    for (at, item) in items.enumerate() {
        if at > 0 {
            out.push_str(", ");
        }
        push(item, out);
    }
    out.push(close);
}

fn push_quoted(text: &str, out: &mut String) {
    out.push('\'');
    for c in text.chars() {
        if c == '\'' {
            out.push('\'');
        }
        out.push(c);
    }
    out.push('\'');
}

pub(crate) fn push_hex(bytes: &[u8], out: &mut String) {
    out.push_str("0x");
    for byte in bytes {
        let _ = write!(out, "{byte:02x}"); // writing to a string cannot fail
    }
}

fn integer<T: FromStr>(kind: &'static str, text: &str) -> Result<T, ValueError> {
    text.parse().map_err(|_| {
        ValueError::text(
            kind,
            text,
            "expected an integer within the range of the type",
        )
    })
}

/// Digits, or the words NaN and Infinity in any case.
fn float<T: FromStr>(kind: &'static str, text: &str) -> Result<T, ValueError> {
    let error = || ValueError::text(kind, text, "expected a number, NaN or Infinity");
    let word = text.strip_prefix(['-', '+']).unwrap_or(text);
    let is_number = word
        .bytes()
        .all(|byte| matches!(byte, b'0'..=b'9' | b'.' | b'e' | b'E' | b'+' | b'-'));
    if is_number || word.eq_ignore_ascii_case("nan") || word.eq_ignore_ascii_case("infinity") {
        text.parse().map_err(|_| error())
    } else {
        Err(error())
    }
}

fn hex(text: &str, out: &mut Vec<u8>) -> Option<()> {
    let digits = text
        .strip_prefix("0x")
        .or_else(|| text.strip_prefix("0X"))
        .unwrap_or(text);
    let (pairs, []) = digits.as_bytes().as_chunks::<2>() else {
        return None;
    };
    // Neither loop has a branch, so both are vectorised.
    let is_hex = |all: bool, byte: u8| all & byte.is_ascii_hexdigit();
    let digit = |byte: u8| (byte & 0x0f) + 9 * (byte >> 6);
    let byte = |[high, low]: &[u8; 2]| digit(*high) << 4 | digit(*low);
    digits
        .bytes()
        .fold(true, is_hex)
        .then(|| out.extend(pairs.iter().map(byte)))
}

/// An IPv4 address written as IPv6 is stored as IPv4.
fn inet(text: &str, out: &mut Vec<u8>) -> Option<()> {
    match text.parse().ok()? {
        IpAddr::V4(v4) => out.extend_from_slice(&v4.octets()),
        IpAddr::V6(v6) => match v6.to_ipv4_mapped() {
            Some(v4) => out.extend_from_slice(&v4.octets()),
            None => out.extend_from_slice(&v6.octets()),
        },
    }
    Some(())
}

/// Only the form with hyphens.
fn uuid(kind: &'static str, text: &str) -> Result<Uuid, ValueError> {
    let parsed = if text.len() == 36 {
        Uuid::try_parse(text).ok()
    } else {
        None
    };
    parsed.ok_or_else(|| {
        ValueError::text(kind, text, "expected xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx")
    })
}
