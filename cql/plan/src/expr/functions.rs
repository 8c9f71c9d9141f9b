//! Native functions: a table in which a row is a function.
//!
//! ```text
//! name, arguments ─ choose ─► &'static Function ─ Given { values, types, returns } ─► bytes
//! ```
//!
//! A function takes serialized arguments and gives a serialized value; clock and randomness come with the [`BindContext`].
//! One name may have several rows; the types of the arguments choose among them.

mod big_math;
mod blob;
mod coalesce;
mod collection;
mod convert;
mod format;
mod function;
mod ids;
mod mask;
mod math;
mod operator;
mod part;
mod text;
mod time;
mod vector;

pub(crate) use coalesce::{COALESCE, may_be_empty};
pub(crate) use collection::{GREATEST, LIST};
pub(crate) use convert::{CAST, can_cast};
pub(crate) use function::{Function, Invocation, Nulls, ParameterType, ReturnType};
pub(crate) use ids::mix;
pub(crate) use operator::{operator, result_of};
pub(crate) use part::{
    ELEMENT, ELEMENT_METADATA_OF_SLICE, FIELD, METADATA, METADATA_OF_PART, METADATA_OF_SLICE,
    ONLY_FIELDS, SLICE,
};
pub(crate) use text::TO_JSON;
pub(crate) use text::{FROM_JSON, JSON_ROW};
pub(crate) use time::{CURRENT_TIMESTAMP, is_monotonic};
pub(crate) use vector::token_by;

/// All functions with names.
pub(crate) fn all() -> impl Iterator<Item = &'static Function> {
    [
        ids::TABLE,
        time::TABLE,
        blob::TABLE,
        math::TABLE,
        collection::TABLE,
        vector::TABLE,
        mask::TABLE,
        text::TABLE,
        format::TABLE,
    ]
    .into_iter()
    .flatten()
}
