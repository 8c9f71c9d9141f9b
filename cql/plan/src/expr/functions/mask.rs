//! Values that are hidden: a fixed one of their type, null, or text with some characters covered.

use cql_types::{CqlType, Uuid, parse_scalar, push_count, push_element, push_vector_element};
use md5::{Digest as _, Md5};
use sha1::Sha1;
use sha2::{Sha224, Sha256, Sha384, Sha512, Sha512_224, Sha512_256};

use super::function::{Function, FunctionResult, Invocation, ParameterType, ReturnType};
use crate::error::PlanError;

const INT: ParameterType = ParameterType::Is(CqlType::Int);

const TEXT: ParameterType = ParameterType::Is(CqlType::Text);

const BLOB: ReturnType = ReturnType::Is(CqlType::Blob);

pub(super) static TABLE: &[Function] = &[
    Function::new(
        &["mask_null"],
        &[ParameterType::Any],
        ReturnType::First,
        |_| Ok(None),
    ),
    Function::new(
        &["mask_default"],
        &[ParameterType::Any],
        ReturnType::First,
        |given| hidden(given.returns).map(Some),
    )
    .with_nulls(),
    Function::new(
        &["mask_replace"],
        &[ParameterType::Any, ParameterType::First],
        ReturnType::First,
        |given| Ok(given.value(1).map(<[u8]>::to_vec)),
    )
    .with_nulls(),
    Function::new(&["mask_hash"], &[ParameterType::Any], BLOB, hash).with_nulls(),
    Function::new(&["mask_hash"], &[ParameterType::Any, TEXT], BLOB, hash).with_nulls(),
    Function::new(
        &["mask_inner"],
        &[ParameterType::Text, INT, INT],
        ReturnType::First,
        inner,
    )
    .with_nulls(),
    Function::new(
        &["mask_inner"],
        &[ParameterType::Text, INT, INT, TEXT],
        ReturnType::First,
        inner,
    )
    .with_nulls(),
    Function::new(
        &["mask_outer"],
        &[ParameterType::Text, INT, INT],
        ReturnType::First,
        outer,
    )
    .with_nulls(),
    Function::new(
        &["mask_outer"],
        &[ParameterType::Text, INT, INT, TEXT],
        ReturnType::First,
        outer,
    )
    .with_nulls(),
];

/// The digest of a value, by the name that Java has for the algorithm.
fn hash(given: &Invocation<'_>) -> FunctionResult {
    let Some(value) = given.value(0) else {
        return Ok(None);
    };
    let algorithm = String::from_utf8_lossy(given.value(1).unwrap_or(b"SHA-256"));
    Ok(Some(match algorithm.to_ascii_uppercase().as_str() {
        "MD5" => Md5::digest(value).to_vec(),
        "SHA" | "SHA1" | "SHA-1" => Sha1::digest(value).to_vec(),
        "SHA-224" => Sha224::digest(value).to_vec(),
        "SHA-256" => Sha256::digest(value).to_vec(),
        "SHA-384" => Sha384::digest(value).to_vec(),
        "SHA-512" => Sha512::digest(value).to_vec(),
        "SHA-512/224" => Sha512_224::digest(value).to_vec(),
        "SHA-512/256" => Sha512_256::digest(value).to_vec(),
        "SHA3-224" => sha3::Sha3_224::digest(value).to_vec(),
        "SHA3-256" => sha3::Sha3_256::digest(value).to_vec(),
        "SHA3-384" => sha3::Sha3_384::digest(value).to_vec(),
        "SHA3-512" => sha3::Sha3_512::digest(value).to_vec(),
        _ => {
            return Err(
                PlanError::invalid(format!("Hash algorithm not found: {algorithm}"))
                    .help("use MD5, SHA-1, SHA-256 or another SHA-2 or SHA-3 algorithm"),
            );
        }
    }))
}

/// The value that stands for all others of a type.
fn hidden(ty: &CqlType) -> Result<Vec<u8>, PlanError> {
    let constant = |text| Ok(parse_scalar(ty, text)?);
    match ty {
        CqlType::Ascii | CqlType::Text => constant("****"),
        CqlType::Blob | CqlType::Custom(_) => Ok(Vec::new()),
        CqlType::Boolean => constant("false"),
        CqlType::Date => constant("1970-01-01"),
        CqlType::Duration => constant("0s"),
        CqlType::Inet => constant("0.0.0.0"),
        CqlType::Uuid => Ok(Uuid::nil().as_bytes().to_vec()),
        CqlType::TimeUuid => Ok(cql_types::timeuuid_min(0).as_bytes().to_vec()),
        CqlType::BigInt
        | CqlType::Counter
        | CqlType::Decimal
        | CqlType::Double
        | CqlType::Float
        | CqlType::Int
        | CqlType::SmallInt
        | CqlType::Time
        | CqlType::Timestamp
        | CqlType::TinyInt
        | CqlType::Varint => constant("0"),
        CqlType::List { .. } | CqlType::Set { .. } | CqlType::Map { .. } => {
            let mut out = Vec::new();
            push_count(0, &mut out)?;
            Ok(out)
        }
        CqlType::Tuple(parts) => hidden_fields(parts.iter()),
        CqlType::Udt { def, .. } => hidden_fields(def.fields.iter().map(|(_, ty)| ty)),
        CqlType::Vector {
            element,
            dimensions,
        } => {
            let part = hidden(element)?;
            check_size(part.len().saturating_mul(usize::from(*dimensions)))?;
            let mut out = Vec::new();
            for _ in 0..*dimensions {
                push_vector_element(&part, element.vector_element_len(), &mut out)?;
            }
            Ok(out)
        }
    }
}

fn hidden_fields<'t>(types: impl Iterator<Item = &'t CqlType>) -> Result<Vec<u8>, PlanError> {
    let mut out = Vec::new();
    for ty in types {
        push_element(Some(&hidden(ty)?), &mut out)?;
        check_size(out.len())?;
    }
    Ok(out)
}

/// Nested vectors multiply their dimensions.
fn check_size(bytes: usize) -> Result<(), PlanError> {
    const BYTES_MAX: usize = 1 << 20;
    if bytes > BYTES_MAX {
        return Err(PlanError::invalid(format!(
            "the default mask of this type would exceed {BYTES_MAX} bytes"
        ))
        .help("use mask_null"));
    }
    Ok(())
}

/// Covers all but so many characters at both ends.
fn inner(given: &Invocation<'_>) -> FunctionResult {
    covered(given, |at, begin, end| at >= begin && at < end)
}

/// Covers so many characters at both ends.
fn outer(given: &Invocation<'_>) -> FunctionResult {
    covered(given, |at, begin, end| at < begin || at >= end)
}

fn covered(given: &Invocation<'_>, is_covered: fn(usize, usize, usize) -> bool) -> FunctionResult {
    let Some(text) = given.value(0).map(String::from_utf8_lossy) else {
        return Ok(None);
    };
    let cover = match given.value(3).map(String::from_utf8_lossy) {
        None => b'*'.into(),
        Some(padding) => match padding.encode_utf16().collect::<Vec<_>>().as_slice() {
            [one] => *one,
            chars => {
                return Err(PlanError::invalid(format!(
                    "The padding argument for a mask should be single-character, but '{padding}' has {} characters.",
                    chars.len()
                )));
            }
        },
    };
    let margin = |index| {
        let margin = given.fixed(index).map_or(0, i32::from_be_bytes);
        usize::try_from(margin).unwrap_or(0) // a negative one is none
    };
    let (begin, end) = (
        margin(1),
        text.encode_utf16().count().saturating_sub(margin(2)),
    );
    // Cassandra counts as Java does, in halves for an emoji, and shows a half alone as `?`.
    let units = text.encode_utf16().enumerate().map(|(at, unit)| {
        if is_covered(at, begin, end) {
            cover
        } else {
            unit
        }
    });
    let hidden = char::decode_utf16(units).map(|char| char.unwrap_or('?'));
    Ok(Some(hidden.collect::<String>().into_bytes()))
}
