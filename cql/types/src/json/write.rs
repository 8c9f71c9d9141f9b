//! From serialized values to JSON.

use crate::collections::{ListIter, MapIter, TupleIter, VectorIter};
use crate::literal::push_hex;
use crate::text::scalar_text;
use crate::ty::CqlType;

/// A field or column: its name, its type, and its valid value or null.
type Field<'f> = (&'f str, &'f CqlType, Option<&'f [u8]>);

/// The JSON of a valid value, or of null.
///
/// ```
/// # use cql_types::{CqlType, json};
/// assert_eq!(json::to_json(&CqlType::Blob, Some(&[0xca, 0xfe])).unwrap(), r#""0xcafe""#);
/// ```
///
/// # Errors
/// For the client: the text would have more than 64 MiB, or 128 KiB and 64 times the value.
pub fn to_json(ty: &CqlType, value: Option<&[u8]>) -> Result<String, String> {
    let mut json = Json {
        given: value.map_or(0, <[u8]>::len),
        ..Json::default()
    };
    json.value(ty, value)?;
    Ok(json.text)
}

/// An object of names, types and values. A name with capitals stands in a second pair of quotes.
///
/// # Errors
/// As [`to_json`].
pub fn object<'f>(fields: impl Iterator<Item = Field<'f>> + Clone) -> Result<String, String> {
    let given = fields
        .clone()
        .map(|(name, _, value)| name.len() + value.map_or(0, <[u8]>::len))
        .sum();
    let mut json = Json {
        given,
        ..Json::default()
    };
    json.object(fields)?;
    Ok(json.text)
}

#[derive(Default)]
struct Json {
    text: String,
    /// The bytes that it is made from.
    given: usize,
}

impl Json {
    fn value(&mut self, ty: &CqlType, value: Option<&[u8]>) -> Result<(), String> {
        let Some(bytes) = value else {
            return self.push("null");
        };
        match ty {
            CqlType::Blob | CqlType::Custom(_) => {
                self.push("\"")?;
                push_hex(bytes, &mut self.text);
                self.push("\"")
            }
            _ if bytes.is_empty() => self.string(""),
            CqlType::List { element, .. } | CqlType::Set { element, .. } => {
                self.array(ListIter::trusted(bytes).map(|value| (&**element, value)))
            }
            CqlType::Vector {
                element,
                dimensions,
            } => self.array(
                VectorIter::trusted(bytes, *dimensions, element.vector_element_len())
                    .map(|value| (&**element, Some(value))),
            ),
            CqlType::Tuple(types) => self.array(types.iter().zip(padded(bytes))),
            CqlType::Udt { def, .. } => self.object(
                def.fields
                    .iter()
                    .zip(padded(bytes))
                    .map(|((name, ty), value)| (&**name, ty, value)),
            ),
            CqlType::Map { key, value, .. } => {
                self.sequence(["{", "}"], MapIter::trusted(bytes), |json, entry| {
                    match to_json(key, Some(entry.0))? {
                        key if key.starts_with('"') => json.push(&key)?,
                        key => json.string(&key)?,
                    }
                    json.push(": ")?;
                    json.value(value, Some(entry.1))
                })
            }
            CqlType::Timestamp => self.string(&scalar_text(ty, bytes).replace('T', " ")),
            CqlType::Ascii
            | CqlType::Text
            | CqlType::Date
            | CqlType::Time
            | CqlType::Duration
            | CqlType::Inet
            | CqlType::Uuid
            | CqlType::TimeUuid => self.string(&scalar_text(ty, bytes)),
            CqlType::Decimal | CqlType::Varint if !crate::decimal::can_calculate(bytes.len()) => {
                Err(format!(
                    "a number in JSON may have at most {} digits",
                    crate::decimal::DIGITS_MAX
                ))
            }
            CqlType::BigInt
            | CqlType::Boolean
            | CqlType::Counter
            | CqlType::Decimal
            | CqlType::Double
            | CqlType::Float
            | CqlType::Int
            | CqlType::SmallInt
            | CqlType::TinyInt
            | CqlType::Varint => match &*scalar_text(ty, bytes) {
                // JSON has no such numbers.
                "NaN" | "Infinity" | "-Infinity" => self.push("null"),
                text => self.push(text),
            },
        }
    }

    fn array<'v>(
        &mut self,
        values: impl Iterator<Item = (&'v CqlType, Option<&'v [u8]>)>,
    ) -> Result<(), String> {
        self.sequence(["[", "]"], values, |json, (ty, value)| {
            json.value(ty, value)
        })
    }

    fn object<'f>(&mut self, fields: impl Iterator<Item = Field<'f>>) -> Result<(), String> {
        self.sequence(["{", "}"], fields, |json, (name, ty, value)| {
            if name.chars().any(char::is_uppercase) {
                json.string(&format!("\"{name}\""))?;
            } else {
                json.string(name)?;
            }
            json.push(": ")?;
            json.value(ty, value)
        })
    }

    fn sequence<T>(
        &mut self,
        [open, close]: [&str; 2],
        items: impl Iterator<Item = T>,
        write: impl Fn(&mut Self, T) -> Result<(), String>,
    ) -> Result<(), String> {
        self.push(open)?;
        for (index, item) in items.enumerate() {
            self.push(if index == 0 { "" } else { ", " })?;
            write(self, item)?;
        }
        self.push(close)
    }

    /// Not by the library, whose hex digits are small: the text is a cell, and clients compare it.
    fn string(&mut self, text: &str) -> Result<(), String> {
        self.push("\"")?;
        for char in text.chars() {
            match char {
                '"' => self.push("\\\""),
                '\\' => self.push("\\\\"),
                '\x08' => self.push("\\b"),
                '\t' => self.push("\\t"),
                '\n' => self.push("\\n"),
                '\x0c' => self.push("\\f"),
                '\r' => self.push("\\r"),
                ..' ' => self.push(&format!("\\u{:04X}", u32::from(char))),
                _ => self.push(char.encode_utf8(&mut [0; 4])),
            }?;
        }
        self.push("\"")
    }

    fn push(&mut self, text: &str) -> Result<(), String> {
        let most = super::bytes_max(self.given);
        if self.text.len() + text.len() > most {
            return Err(format!(
                "the JSON would exceed {most} bytes; select fewer columns"
            ));
        }
        self.text.push_str(text);
        Ok(())
    }
}

/// The fields of a tuple or user type; those that it lacks at its end are null.
fn padded(bytes: &[u8]) -> impl Iterator<Item = Option<&[u8]>> {
    TupleIter::trusted(bytes).chain(std::iter::repeat(None))
}
