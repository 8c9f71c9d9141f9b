//! From JSON to serialized values.

use std::collections::BTreeMap;
use std::error::Error;

use serde_json::from_str;
use serde_json::value::RawValue;

use crate::collections::{push_count, push_element, push_vector_element};
use crate::literal::parse_scalar;
use crate::normalize::normalize;
use crate::ty::CqlType;

/// The error says to a client what was expected.
type Read<T> = Result<T, Box<dyn Error>>;

/// The serialized value of a JSON text; `None` for `null`.
///
/// # Errors
/// The text is no JSON, or no value of the type.
pub fn from_json(ty: &CqlType, text: &str) -> Read<Option<Vec<u8>>> {
    let Some(bytes) = value(ty, from_str(text)?)? else {
        return Ok(None);
    };
    Ok(Some(normalize(ty, &bytes)?.into_owned()))
}

/// The JSON of each field of an object, by its name as CQL reads that: in lower case, unless it stands in quotes.
///
/// # Errors
/// The text is no JSON object.
pub fn fields(text: &str) -> Read<BTreeMap<String, &str>> {
    let name = |key: &str| {
        key.strip_prefix('"')
            .and_then(|key| key.strip_suffix('"'))
            .map_or_else(|| key.to_lowercase(), str::to_owned)
    };
    let fields: BTreeMap<String, &RawValue> = from_str(text)?;
    Ok(fields
        .into_iter()
        .map(|(key, json)| (name(&key), json.get()))
        .collect())
}

fn value(ty: &CqlType, json: &RawValue) -> Read<Option<Vec<u8>>> {
    let text = json.get();
    let is_string_only = matches!(
        ty,
        CqlType::Ascii | CqlType::Text | CqlType::Date | CqlType::Time
    );
    match text {
        "null" => Ok(None),
        _ if text.starts_with('"') => content(ty, &from_str::<String>(text)?).map(Some),
        _ if is_string_only => {
            Err(format!("expected a string for a value of type {ty}, but got {text:.40}").into())
        }
        _ => content(ty, text).map(Some),
    }
}

fn element(ty: &CqlType, json: &RawValue) -> Read<Vec<u8>> {
    Ok(value(ty, json)?.ok_or("null is not supported inside collections")?)
}

/// A value from its JSON, or from the inside of a string.
fn content(ty: &CqlType, text: &str) -> Read<Vec<u8>> {
    let mut out = Vec::new();
    let exactly = |count: usize| -> Read<_> {
        let items: Vec<&RawValue> = from_str(text)?;
        if items.len() != count {
            return Err(format!(
                "expected {count} items for a value of type {ty}, but got {}",
                items.len()
            )
            .into());
        }
        Ok(items)
    };
    match ty {
        CqlType::List { element: ty, .. } | CqlType::Set { element: ty, .. } => {
            let items: Vec<&RawValue> = from_str(text)?;
            push_count(items.len(), &mut out)?;
            for item in items {
                push_element(Some(&element(ty, item)?), checked_output(&mut out, text)?)?;
            }
        }
        CqlType::Map { key, value, .. } => {
            let entries: BTreeMap<String, &RawValue> = from_str(text)?;
            push_count(entries.len(), &mut out)?;
            for (name, item) in entries {
                push_element(Some(&content(key, &name)?), &mut out)?;
                push_element(
                    Some(&element(value, item)?),
                    checked_output(&mut out, text)?,
                )?;
            }
        }
        CqlType::Vector {
            element: ty,
            dimensions,
        } => {
            for item in exactly(usize::from(*dimensions))? {
                push_vector_element(
                    &element(ty, item)?,
                    ty.vector_element_len(),
                    checked_output(&mut out, text)?,
                )?;
            }
        }
        CqlType::Tuple(types) => {
            for (ty, item) in types.iter().zip(exactly(types.len())?) {
                push_element(value(ty, item)?.as_deref(), checked_output(&mut out, text)?)?;
            }
        }
        CqlType::Udt { def, .. } => {
            let mut fields = fields(text)?;
            for (name, ty) in &def.fields {
                let json = from_str(fields.remove(&**name).unwrap_or("null"))?;
                push_element(value(ty, json)?.as_deref(), checked_output(&mut out, text)?)?;
            }
            if let Some(name) = fields.keys().next() {
                return Err(format!(
                    "Unknown field '{name}' in value of user defined type {}",
                    def.name
                )
                .into());
            }
        }
        CqlType::Blob | CqlType::Custom(_) if !text.starts_with("0x") => {
            return Err(format!("a blob must start with 0x, got {text:.40}").into());
        }
        _ => out = parse_scalar(ty, text)?,
    }
    Ok(out)
}

fn checked_output<'o>(out: &'o mut Vec<u8>, text: &str) -> Read<&'o mut Vec<u8>> {
    let most = super::bytes_max(text.len());
    if out.len() > most {
        return Err(format!("the value would exceed {most} bytes").into());
    }
    Ok(out)
}
