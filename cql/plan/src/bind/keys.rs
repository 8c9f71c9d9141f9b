//! The values that key columns have in one request, and the partitions they name.

use std::borrow::Cow;
use std::cmp::Ordering;

use bytes::Bytes;
use cql_schema::{Column, Table};
use cql_types::{Bound, ListIter, PartitionKey, TupleIter, compare};

use crate::error::{DiagnosticCode, PlanError};
use crate::expr::{BindContext, BindValues, Term};
use crate::plan::{TupleSet, TupleTerm, ValueSet};

/// Refuses more combinations of `IN` values than the option for this key allows.
pub(crate) fn check_combinations(count: usize, most: u16, key: &str) -> Result<(), PlanError> {
    if count <= usize::from(most) {
        return Ok(());
    }
    let why = format!("{key} key cartesian product size {count} is greater than maximum {most}");
    Err(PlanError::invalid(why)
        .with_code(DiagnosticCode::Limit)
        .help(format!(
            "use fewer values per query, or increase max_{key}_key_restrictions_per_query"
        )))
}

/// Bounds what keys take that repeat a long value.
pub(crate) fn check_key_bytes(bytes: usize) -> Result<(), PlanError> {
    const KEY_BYTES_MAX: usize = 16 << 20;
    if bytes <= KEY_BYTES_MAX {
        return Ok(());
    }
    let why = format!("the keys in the statement exceed {KEY_BYTES_MAX} bytes in total");
    Err(PlanError::invalid(why)
        .with_code(DiagnosticCode::Limit)
        .help("use fewer values per query"))
}

/// A serialized value of a key column.
pub(crate) type KeyValue<'v> = Cow<'v, [u8]>;

/// The bytes of a key column's value, which is never null.
#[inline]
pub(crate) fn key_value<'v, V: BindValues + ?Sized>(
    term: &'v Term,
    column: &str,
    values: &'v V,
    ctx: &BindContext,
) -> Result<KeyValue<'v>, PlanError> {
    match term.evaluate(values, ctx)? {
        Bound::Value(bytes) => Ok(bytes),
        Bound::Null => Err(PlanError::invalid(format!(
            "Invalid null value in condition for column {column}"
        ))),
        Bound::Unset => Err(PlanError::invalid(format!(
            "Invalid unset value for column {column}"
        ))),
    }
}

/// Keys with more columns cost an allocation.
const INLINE_COLUMNS: usize = 6;

/// Evaluates one term a column and hands all values over, on the stack for the usual number of columns.
pub(crate) fn with_key<'v, V: BindValues + ?Sized, R>(
    mut terms: impl ExactSizeIterator<Item = (&'v Term, &'v Column)>,
    values: &'v V,
    ctx: &BindContext,
    then: impl FnOnce(&[&[u8]]) -> Result<R, PlanError>,
) -> Result<R, PlanError> {
    let width = terms.len();
    if width == 1
        && let Some((term, column)) = terms.next()
    {
        return then(&[&key_value(term, &column.name, values, ctx)?]);
    }
    let mut few: [KeyValue<'v>; INLINE_COLUMNS] = [const { Cow::Borrowed(&[]) }; INLINE_COLUMNS];
    let mut slices: [&[u8]; INLINE_COLUMNS] = [&[]; INLINE_COLUMNS];
    let (Some(few), Some(slices)) = (few.get_mut(..width), slices.get_mut(..width)) else {
        let many = terms
            .map(|(term, column)| key_value(term, &column.name, values, ctx))
            .collect::<Result<Vec<_>, _>>()?;
        let parts: Vec<&[u8]> = many.iter().map(|value| &**value).collect();
        return then(&parts);
    };
    for (slot, (term, column)) in few.iter_mut().zip(terms) {
        *slot = key_value(term, &column.name, values, ctx)?;
    }
    for (slice, value) in slices.iter_mut().zip(&*few) {
        *slice = value;
    }
    then(slices)
}

impl ValueSet {
    /// The values for one request.
    pub(crate) fn values<'v, V: BindValues + ?Sized>(
        &'v self,
        column: &str,
        values: &'v V,
        ctx: &BindContext,
    ) -> Result<Vec<KeyValue<'v>>, PlanError> {
        match self {
            Self::One(term) => Ok(vec![key_value(term, column, values, ctx)?]),
            Self::Many(terms) => terms
                .iter()
                .map(|term| key_value(term, column, values, ctx))
                .collect(),
            Self::List(term) => Ok(list(&key_value(term, column, values, ctx)?)
                .into_iter()
                .map(Cow::Owned)
                .collect()),
        }
    }

    /// The values that a filter compares with; of several, null equals nothing.
    pub(crate) fn operands<V: BindValues + ?Sized>(
        &self,
        column: &str,
        values: &V,
        ctx: &BindContext,
    ) -> Result<Vec<Bytes>, PlanError> {
        let mut operands = Vec::new();
        match self {
            Self::Many(terms) if terms.len() > 1 => {
                for term in terms {
                    if term.evaluate(values, ctx)? != Bound::Null {
                        operands.push(key_value(term, column, values, ctx)?);
                    }
                }
            }
            _ => operands = self.values(column, values, ctx)?,
        }
        let copied = operands.iter().map(|value| Bytes::copy_from_slice(value));
        Ok(copied.collect())
    }
}

impl TupleSet {
    /// The tuples for one request, each with `types.len()` values.
    pub(crate) fn tuples<'v, V: BindValues + ?Sized>(
        &'v self,
        columns: &str,
        width: usize,
        values: &'v V,
        ctx: &BindContext,
    ) -> Result<Vec<Vec<KeyValue<'v>>>, PlanError> {
        match self {
            Self::One(tuple) => Ok(vec![tuple.values(columns, width, values, ctx)?]),
            Self::Many(tuples) => tuples
                .iter()
                .map(|tuple| tuple.values(columns, width, values, ctx))
                .collect(),
            Self::List(term) => list(&key_value(term, columns, values, ctx)?)
                .iter()
                .map(|tuple| split(tuple, columns, width))
                .collect(),
        }
    }
}

impl TupleTerm {
    /// The values for one request.
    pub(crate) fn values<'v, V: BindValues + ?Sized>(
        &'v self,
        columns: &str,
        width: usize,
        values: &'v V,
        ctx: &BindContext,
    ) -> Result<Vec<KeyValue<'v>>, PlanError> {
        match self {
            Self::Terms(terms) => terms
                .iter()
                .map(|term| key_value(term, columns, values, ctx))
                .collect(),
            Self::Marker(term) => split(&key_value(term, columns, values, ctx)?, columns, width),
        }
    }
}

fn list(bytes: &[u8]) -> Vec<Vec<u8>> {
    let values = ListIter::trusted(bytes).flatten();
    values.map(<[u8]>::to_vec).collect()
}

fn split(tuple: &[u8], columns: &str, width: usize) -> Result<Vec<KeyValue<'static>>, PlanError> {
    let fields: Vec<KeyValue<'static>> = TupleIter::trusted(tuple)
        .map(|field| {
            field
                .map(|bytes| Cow::Owned(bytes.to_vec()))
                .ok_or_else(|| {
                    PlanError::invalid(format!(
                        "Invalid null value in condition for columns: {columns}"
                    ))
                })
        })
        .collect::<Result<_, _>>()?;
    if fields.len() == width {
        return Ok(fields);
    }
    Err(PlanError::invalid(format!(
        "Expected {width} elements in value tuple, but got {}",
        fields.len()
    )))
}

/// Every combination of one value a column, in the order of the lists; bounded.
pub(crate) fn combinations<'v>(
    lists: Vec<Vec<KeyValue<'v>>>,
    most: u16,
) -> Result<Vec<Vec<KeyValue<'v>>>, PlanError> {
    let count = lists.iter().map(Vec::len).fold(1, usize::saturating_mul);
    check_combinations(count, most, "partition")?;
    // The lists before an empty one may have any number of combinations.
    if count == 0 {
        return Ok(Vec::new());
    }
    check_key_bytes(
        lists
            .iter()
            .flat_map(|list| list.iter().map(|value| value.len() * (count / list.len())))
            .sum(),
    )?;
    let mut all = vec![Vec::with_capacity(lists.len())];
    for list in lists {
        let mut longer = Vec::with_capacity(all.len() * list.len());
        for start in &all {
            for value in &list {
                let mut combination = start.clone();
                combination.push(value.clone());
                longer.push(combination);
            }
        }
        all = longer;
    }
    Ok(all)
}

/// The partition keys that the choices name, each once, in the order of their values: that in which they are answered.
pub(crate) fn partition_keys<'v, V: BindValues + ?Sized>(
    choices: impl Iterator<Item = &'v ValueSet>,
    table: &Table,
    values: &'v V,
    ctx: &BindContext,
) -> Result<Vec<PartitionKey>, PlanError> {
    let lists = choices
        .zip(table.partition_key())
        .map(|(choice, column)| choice.values(&column.name, values, ctx))
        .collect::<Result<Vec<_>, _>>()?;
    let mut keys = combinations(lists, ctx.key_limits.partitions)?;
    let order = |a: &[KeyValue<'_>], b: &[KeyValue<'_>]| {
        let parts = table.partition_types().iter().zip(a.iter().zip(b));
        parts
            .map(|(ty, (a, b))| compare(ty, a, b))
            .find(|order| order.is_ne())
            .unwrap_or(Ordering::Equal)
    };
    keys.sort_by(|a, b| order(a, b));
    keys.dedup_by(|a, b| order(a, b).is_eq());
    keys.iter()
        .map(|key| {
            let parts: Vec<&[u8]> = key.iter().map(|value| &**value).collect();
            partition_key(&parts)
        })
        .collect()
}

/// Makes a partition key and refuses what the storage cannot hold.
pub(crate) fn partition_key(parts: &[&[u8]]) -> Result<PartitionKey, PlanError> {
    if let [single] = parts {
        if single.is_empty() {
            return Err(PlanError::invalid("Key may not be empty"));
        }
        if single.len() <= cql_types::MAX_KEY_BYTES {
            return PartitionKey::from_slice(single)
                .map_err(|error| PlanError::invalid(error.to_string()));
        }
    }
    PartitionKey::from_components(parts).map_err(|error| PlanError::invalid(error.to_string()))
}
