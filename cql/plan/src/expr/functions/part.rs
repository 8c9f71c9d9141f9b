//! Parts of a value: `a.field`, `m[key]`, `m[from..to]`; and what `writetime` and `ttl` say of their cells.

use std::cmp::Ordering;

use cql_types::{CqlType, ListIter, MapIter, TupleIter, compare, push_count, push_element};

use super::function::{Function, FunctionResult, Invocation, ReturnType};

/// A field of a user type: the value, and the number of the field as an `int`.
pub(crate) static FIELD: Function = Function::new(&[], &[], ReturnType::First, |given| {
    let number = given.fixed(1).map(i32::from_be_bytes);
    let fields = TupleIter::trusted(given.value(0).unwrap_or_default());
    let found = number
        .and_then(|number| usize::try_from(number).ok())
        .and_then(|number| fields.clone().nth(number).flatten());
    Ok(found.map(<[u8]>::to_vec))
});

/// Of a list of tuples with one field a list of those.
pub(crate) static ONLY_FIELDS: Function = Function::new(&[], &[], ReturnType::First, |given| {
    let tuples = ListIter::trusted(given.value(0).unwrap_or_default()).flatten();
    let mut out = Vec::new();
    push_count(tuples.clone().count(), &mut out)?;
    for tuple in tuples {
        push_element(TupleIter::trusted(tuple).next().flatten(), &mut out)?;
    }
    Ok(Some(out))
});

/// The value of a map's key or a list's index, or the element of a set if it is there.
pub(crate) static ELEMENT: Function = Function::new(&[], &[], ReturnType::First, |given| {
    let (whole, key) = (
        given.value(0).unwrap_or_default(),
        given.value(1).unwrap_or_default(),
    );
    let found = match given.ty(0) {
        CqlType::Map { key: ty, .. } => MapIter::trusted(whole)
            .find(|(found, _)| compare(ty, found, key).is_eq())
            .map(|(_, value)| value),
        CqlType::Set { element: ty, .. } => ListIter::trusted(whole)
            .flatten()
            .find(|found| compare(ty, found, key).is_eq()),
        CqlType::List { .. } => given
            .fixed(1)
            .and_then(|index| ListIter::trusted(whole).nth(u32::from_be_bytes(index) as usize)?),
        other => unreachable!("an element of {other}"),
    };
    Ok(found.map(<[u8]>::to_vec))
});

/// The entries of a map, or elements of a set, between two keys; a null is no bound.
pub(crate) static SLICE: Function =
    Function::new(&[], &[], ReturnType::First, slice).with_open_ends();

fn slice(given: &Invocation<'_>) -> FunctionResult {
    let Some(whole) = given.value(0) else {
        return Ok(None);
    };
    let (mut parts, mut count) = (Vec::new(), 0);
    let mut push = |part| push_element(Some(part), &mut parts);
    match given.ty(0) {
        CqlType::Map { key: ty, .. } => {
            for (key, value) in MapIter::trusted(whole).filter(|(key, _)| given.is_between(ty, key))
            {
                push(key)?;
                push(value)?;
                count += 1;
            }
        }
        CqlType::Set { element: ty, .. } => {
            for element in ListIter::trusted(whole)
                .flatten()
                .filter(|key| given.is_between(ty, key))
            {
                push(element)?;
                count += 1;
            }
        }
        other => unreachable!("a slice of {other}"),
    }
    // Without cells a column is null; a frozen one may be empty.
    if count == 0 && given.ty(0).is_multi_cell() {
        return Ok(None);
    }
    let mut out = Vec::with_capacity(4 + parts.len());
    push_count(count, &mut out)?;
    out.extend(parts);
    Ok(Some(out))
}

/// The fact of a value that is stored whole, if its part is there: the part, and the fact.
pub(crate) static METADATA: Function = Function::new(&[], &[], ReturnType::First, |given| {
    Ok(given.value(1).map(<[u8]>::to_vec))
});

/// The same for a slice, which is there if it has an element.
pub(crate) static METADATA_OF_SLICE: Function =
    Function::new(&[], &[], ReturnType::First, |given| {
        let has_element = given.keys().next().is_some();
        Ok(given.value(1).filter(|_| has_element).map(<[u8]>::to_vec))
    });

/// The fact of one cell of several: the whole value, the key or the number of the field, and the facts of all cells.
pub(crate) static METADATA_OF_PART: Function =
    Function::new(&[], &[], ReturnType::First, |given| {
        let wanted = given.value(1).unwrap_or_default();
        let place = match given.ty(0) {
            CqlType::Udt { .. } | CqlType::List { .. } => given.fixed(1).map(i32::from_be_bytes),
            _ => (0..)
                .zip(given.keys())
                .find(|(_, (ty, key))| compare(ty, key, wanted).is_eq())
                .map(|(place, _)| place),
        };
        let mut element_metadata = ListIter::trusted(given.value(2).unwrap_or_default());
        let metadata =
            place.and_then(|place| element_metadata.nth(usize::try_from(place).ok()?).flatten());
        Ok(metadata.map(<[u8]>::to_vec))
    });

/// The facts of the cells of a slice: the whole value, both bounds, and the facts of all cells.
pub(crate) static ELEMENT_METADATA_OF_SLICE: Function =
    Function::new(&[], &[], ReturnType::First, element_metadata_of_slice).with_open_ends();

fn element_metadata_of_slice(given: &Invocation<'_>) -> FunctionResult {
    let all = ListIter::trusted(given.value(3).unwrap_or_default());
    let inside: Vec<Option<&[u8]>> = given
        .keys()
        .zip(all)
        .filter(|((ty, key), _)| given.is_between(ty, key))
        .map(|(_, metadata)| metadata)
        .collect();
    if inside.is_empty() {
        return Ok(None);
    }
    let mut out = Vec::new();
    push_count(inside.len(), &mut out)?;
    for metadata in inside {
        push_element(metadata, &mut out)?;
    }
    Ok(Some(out))
}

impl Invocation<'_> {
    /// The keys of the first argument, a map or a set, with their type.
    fn keys(&self) -> impl Iterator<Item = (&CqlType, &[u8])> {
        let whole = self.value(0).unwrap_or_default();
        let (ty, of_map, of_set) = match self.ty(0) {
            CqlType::Map { key, .. } => (key, Some(MapIter::trusted(whole)), None),
            CqlType::Set { element, .. } => (element, None, Some(ListIter::trusted(whole))),
            other => unreachable!("the keys of {other}"),
        };
        let of_map = of_map.into_iter().flatten().map(|(key, _)| key);
        let keys = of_map.chain(of_set.into_iter().flatten().flatten());
        keys.map(move |key| (&**ty, key))
    }

    /// Whether a key lies between the second and the third argument; a null is no bound.
    fn is_between(&self, ty: &CqlType, key: &[u8]) -> bool {
        let beyond = |index: usize, side: Ordering| {
            let bound = self.value(index);
            bound.is_some_and(|bound| compare(ty, key, bound) == side)
        };
        !beyond(1, Ordering::Less) && !beyond(2, Ordering::Greater)
    }
}
