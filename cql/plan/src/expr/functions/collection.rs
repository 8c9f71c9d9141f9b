//! Keys and values of maps, and aggregates over the elements of one collection.

use cql_types::{CqlType, ListIter, MapIter, push_count, push_element};

use super::function::{Function, FunctionResult, Invocation, ParameterType, ReturnType};
use crate::expr::aggregate::{Accumulator, Aggregate};

pub(super) static TABLE: &[Function] = &[
    Function::new(
        &["map_keys"],
        &[ParameterType::Map],
        ReturnType::Keys,
        |given| sequence(entries(given).map(|(key, _)| Some(key))),
    ),
    Function::new(
        &["map_values"],
        &[ParameterType::Map],
        ReturnType::Values,
        |given| sequence(entries(given).map(|(_, value)| Some(value))),
    ),
    Function::new(
        &["collection_count"],
        &[ParameterType::Collection],
        ReturnType::Is(CqlType::Int),
        // The count stands before the elements.
        |given| {
            Ok(given
                .value(0)
                .and_then(|bytes| Some(bytes.get(..4)?.to_vec())))
        },
    ),
    Function::new(
        &["collection_min"],
        &[ParameterType::ListOrSet],
        ReturnType::Element,
        |given| total(given, Aggregate::Min),
    ),
    Function::new(
        &["collection_max"],
        &[ParameterType::ListOrSet],
        ReturnType::Element,
        |given| total(given, Aggregate::Max),
    ),
    Function::new(
        &["collection_sum"],
        &[ParameterType::Numbers],
        ReturnType::Element,
        |given| total(given, Aggregate::Sum),
    ),
    Function::new(
        &["collection_avg"],
        &[ParameterType::Numbers],
        ReturnType::Element,
        |given| total(given, Aggregate::Average),
    ),
];

/// The greatest of what `writetime` says of the parts of a value.
pub(crate) static GREATEST: Function = Function::new(&[], &[], ReturnType::First, |given| {
    total(given, Aggregate::Max)
});

/// `[a, b]` in a selection, whose columns may be null.
pub(crate) static LIST: Function = Function::new(&[], &[], ReturnType::First, |given| {
    sequence(given.values.iter().map(Option::as_deref))
})
.with_nulls();

fn entries<'m>(given: &'m Invocation<'_>) -> MapIter<'m> {
    MapIter::trusted(given.value(0).unwrap_or_default())
}

/// A list, or a set if the parts are in order.
fn sequence<'m>(parts: impl Iterator<Item = Option<&'m [u8]>> + Clone) -> FunctionResult {
    let mut out = Vec::new();
    push_count(parts.clone().count(), &mut out)?;
    for part in parts {
        push_element(part, &mut out)?;
    }
    Ok(Some(out))
}

fn total(given: &Invocation<'_>, aggregate: Aggregate) -> FunctionResult {
    let mut total = Accumulator::default();
    for element in ListIter::trusted(given.value(0).unwrap_or_default()) {
        total.add(aggregate, given.returns, element)?;
    }
    total.finish(aggregate, given.returns)
}
