//! Values of any CQL type, as the bytes of the native protocol, to text and JSON and back.

pub(crate) mod date;
pub(crate) mod date_format;
pub(crate) mod encode;
pub(crate) mod number;
pub(crate) mod read;
pub(crate) mod style;
pub(crate) mod write;
pub(crate) mod zone;

#[cfg(test)]
pub(crate) mod tests;

use std::sync::Arc;

use cql_types::{CqlType, UdtType};
use scylla::frame::response::result::{CollectionType, ColumnType, NativeType};

use crate::error::Error;
use style::Style;

/// The text of a value as cqlsh shows it: scalars bare, values with parts as CQL literals. Control characters are kept.
#[must_use]
pub fn to_text(ty: &ColumnType<'_>, bytes: &[u8]) -> String {
    let mut out = String::new();
    write::text(&cql_type(ty), bytes, &Style::default(), &mut out);
    out
}

/// The JSON of a value or of null. Floats that JSON has no number for are strings.
#[must_use]
pub fn to_json(ty: &ColumnType<'_>, bytes: Option<&[u8]>) -> String {
    let mut out = String::new();
    write::json(&cql_type(ty), bytes, &mut out);
    out
}

/// The value of a text, such as [`to_text`] gives.
///
/// # Errors
/// The text is no value of the type, or could be several.
pub fn from_text(ty: &ColumnType<'_>, text: &str) -> Result<Vec<u8>, Error> {
    let mut out = Vec::new();
    read::text(&cql_type(ty), text, &Style::default(), &mut out)?;
    Ok(out)
}

/// The value of a JSON text; `None` for null.
///
/// # Errors
/// As [`from_text`].
pub fn from_json(ty: &ColumnType<'_>, json: &str) -> Result<Option<Vec<u8>>, Error> {
    Ok(read::json(&cql_type(ty), json, &Style::default())?)
}

/// The driver's type as ours. One that we do not know is a blob.
#[must_use]
pub fn cql_type(ty: &ColumnType<'_>) -> CqlType {
    let part = |ty: &ColumnType<'_>| Arc::new(cql_type(ty));
    match ty {
        ColumnType::Native(native) => native_type(native),
        ColumnType::Collection { frozen, typ } => match typ {
            CollectionType::List(element) => CqlType::List {
                element: part(element),
                frozen: *frozen,
            },
            CollectionType::Set(element) => CqlType::Set {
                element: part(element),
                frozen: *frozen,
            },
            CollectionType::Map(key, value) => CqlType::Map {
                key: part(key),
                value: part(value),
                frozen: *frozen,
            },
            _ => CqlType::Blob,
        },
        ColumnType::Vector { typ, dimensions } => CqlType::Vector {
            element: part(typ),
            dimensions: *dimensions,
        },
        ColumnType::UserDefinedType { frozen, definition } => CqlType::Udt {
            def: Arc::new(UdtType {
                keyspace: definition.keyspace.as_ref().into(),
                name: definition.name.as_ref().into(),
                fields: (definition.field_types.iter())
                    .map(|(name, ty)| (name.as_ref().into(), cql_type(ty)))
                    .collect(),
                added: 0,
            }),
            frozen: *frozen,
        },
        ColumnType::Tuple(parts) => CqlType::Tuple(parts.iter().map(cql_type).collect()),
        _ => CqlType::Blob,
    }
}

const fn native_type(ty: &NativeType) -> CqlType {
    match ty {
        NativeType::Ascii => CqlType::Ascii,
        NativeType::Boolean => CqlType::Boolean,
        NativeType::Counter => CqlType::Counter,
        NativeType::Date => CqlType::Date,
        NativeType::Decimal => CqlType::Decimal,
        NativeType::Double => CqlType::Double,
        NativeType::Duration => CqlType::Duration,
        NativeType::Float => CqlType::Float,
        NativeType::Int => CqlType::Int,
        NativeType::BigInt => CqlType::BigInt,
        NativeType::Text => CqlType::Text,
        NativeType::Timestamp => CqlType::Timestamp,
        NativeType::Inet => CqlType::Inet,
        NativeType::SmallInt => CqlType::SmallInt,
        NativeType::TinyInt => CqlType::TinyInt,
        NativeType::Time => CqlType::Time,
        NativeType::Timeuuid => CqlType::TimeUuid,
        NativeType::Uuid => CqlType::Uuid,
        NativeType::Varint => CqlType::Varint,
        _ => CqlType::Blob,
    }
}
