//! Lengths, and values as JSON.

use cql_types::{CqlType, json, length_u32};

use super::function::{Answer, Function, Given, Returned, Shape};
use crate::error::{PlanError, Topic};

const INT: Returned = Returned::Is(CqlType::Int);

pub(crate) const TO_JSON: &[&str] = &["to_json", "tojson"];

pub(super) static TABLE: &[Function] = &[
    Function::new(&["length"], &[Shape::Text], INT, |given| {
        // In units of UTF-16, as Java counts.
        int(given.text(0).encode_utf16().count())
    }),
    Function::new(&["octet_length"], &[Shape::Any], INT, |given| {
        int(given.value(0).map_or(0, <[u8]>::len))
    }),
    Function::new(
        TO_JSON,
        &[Shape::Any],
        Returned::Is(CqlType::Text),
        |given| {
            // Unlike SELECT JSON, this takes an empty number for null.
            let may_be_empty =
                matches!(given.ty(0), CqlType::Ascii | CqlType::Text | CqlType::Blob);
            text(json::to_json(
                given.ty(0),
                given
                    .value(0)
                    .filter(|value| may_be_empty || !value.is_empty()),
            ))
        },
    )
    .with_nulls(),
];

/// Its result has the type of what receives it.
pub(crate) static FROM_JSON: Function =
    Function::new(&["from_json", "fromjson"], &[], Returned::First, |given| {
        json::from_json(given.returns, given.text(0)).map_err(|why| {
            PlanError::calculation(format!(
                "Could not decode JSON string as {}: {why}",
                given.returns
            ))
            .about(Topic::Json)
        })
    });

/// The one cell of SELECT JSON: names and values in turn.
pub(crate) static JSON_ROW: Function = Function::new(&[], &[], Returned::First, |given| {
    let columns = (0..given.values.len()).step_by(2);
    text(json::object(columns.map(|at| {
        (given.text(at), given.ty(at + 1), given.value(at + 1))
    })))
})
.with_nulls();

fn int(number: usize) -> Answer {
    Ok(Some(length_u32(number).to_be_bytes().to_vec()))
}

fn text(json: Result<String, String>) -> Answer {
    json.map(|json| Some(json.into_bytes()))
        .map_err(|why| PlanError::invalid(why).about(Topic::Json))
}

impl Given<'_> {
    /// An argument of a type of text, as far as it is UTF-8.
    fn text(&self, index: usize) -> &str {
        self.value(index)
            .and_then(|bytes| bytes.utf8_chunks().next())
            .map_or("", |chunk| chunk.valid())
    }
}
