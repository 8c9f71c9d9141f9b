//! From the elements of a complex column to the serialized value that CQL knows.
//!
//! | type | path of an element | its value |
//! |---|---|---|
//! | list | 16 bytes that ascend in list order | the element |
//! | set | the serialized element, canonical | empty; the element as written if that is another one |
//! | map | the serialized key, canonical | the serialized value |
//! | map | `80` and the key, canonical | the key as written if that is another one |
//! | user type | the number of the field, u16 big-endian | the field |
//! | counter | the id of a writer | the total of its increments, i64 big-endian |
//!
//! Paths are compared as bytes, which is what merging needs; so equal elements, as 1.0 and 1.00, must have one path.
//! Here they are put into the order of CQL.
//! Usually they are in it already (text, blobs, numbers of one sign), which costs one pass to see.

use std::borrow::Cow;
use std::cmp::Ordering;

use cql_types::{CqlType, Seconds, WriteTime, canonical, compare, is_lossless, length_u32};

use crate::row::{CellRef, ComplexRef};

/// Begins the path under which a map keeps how a key was written. No key that is not always canonical begins so:
/// it would be a decimal of two thousand million digits.
const AS_WRITTEN: u8 = 0x80;

/// The first half of a list element's path counts up from here for appended elements, and down for prepended ones.
pub const LIST_MIDDLE: u64 = 1 << 63;

/// The path that a list element which was added at time 0 has if it is added at `time`.
pub(crate) fn advance_list_path(path: [u8; 16], time: WriteTime) -> [u8; 16] {
    // A clock before 1970 tells no order.
    let distance = u128::from(u64::try_from(time.0).unwrap_or(0)) << 64;
    let path = u128::from_be_bytes(path);
    let advanced = match path >> 64 {
        position if position == u128::from(LIST_MIDDLE) => path.saturating_add(distance),
        position if position == u128::from(LIST_MIDDLE - 1) => path.saturating_sub(distance),
        // A transaction also sets and deletes the elements that it has read, which have their time.
        _ => path,
    };
    advanced.to_be_bytes()
}

/// The sum of the live elements of a counter, which wraps around; `None` if there are none.
pub(crate) fn counter_value(column: &ComplexRef<'_>, now: Seconds) -> Option<i64> {
    let totals = column
        .elements()
        .filter_map(|(_, cell)| cell.live_value(now)?.try_into().ok());
    totals.map(i64::from_be_bytes).reduce(i64::wrapping_add)
}

/// The path of a field of a user type.
#[must_use]
pub const fn field_path(field: u16) -> [u8; 2] {
    field.to_be_bytes()
}

/// The cells, path and value, that set an element of a set or the value of a map's key; without `value` those that
/// delete it. `ty` is the type of the column.
pub fn element_cells<'v>(
    ty: &CqlType,
    key: &'v [u8],
    value: Option<&'v [u8]>,
) -> impl Iterator<Item = (Cow<'v, [u8]>, Option<Cow<'v, [u8]>>)> {
    let (key_ty, is_map) = match ty {
        CqlType::Map { key, .. } => (&**key, true),
        CqlType::Set { element, .. } => (&**element, false),
        other => unreachable!("an element by value in {other}"),
    };
    let path = canonical(key_ty, key);
    let is_other = matches!(&path, Cow::Owned(path) if *path != key);
    let written = is_other.then_some(Cow::Borrowed(key));
    if !is_map {
        let value = value.map(|_| written.unwrap_or_default());
        return Some((path, value)).into_iter().chain(None);
    }
    // Also deletes what an earlier writer called the key.
    let name = has_scale(key_ty).then(|| {
        let path = [&[AS_WRITTEN], &*path].concat();
        (Cow::Owned(path), written.filter(|_| value.is_some()))
    });
    Some((path, value.map(Cow::Borrowed)))
        .into_iter()
        .chain(name)
}

/// Whether the elements of a collection lie apart, each at the bytes of its key.
#[must_use]
pub fn is_named_by_key(ty: &CqlType) -> bool {
    ty.is_multi_cell()
        && match ty {
            CqlType::Map { key, .. } => is_lossless(key),
            CqlType::Set { element, .. } => is_lossless(element),
            _ => false,
        }
}

/// Whether the cell of a map at `path` only keeps how a key of this type was written.
pub(crate) fn is_written_key(key: &CqlType, path: &[u8]) -> bool {
    path.first() == Some(&AS_WRITTEN) && has_scale(key)
}

/// Whether an element of a column of type `ty` only keeps how a map key was written.
pub(crate) fn is_key_as_written(ty: &CqlType, path: &[u8]) -> bool {
    matches!(ty, CqlType::Map { key, .. } if is_written_key(key, path))
}

/// Whether equal values of a type can look different: decimals, and what holds them.
fn has_scale(ty: &CqlType) -> bool {
    match ty {
        CqlType::Decimal => true,
        CqlType::List { element, .. }
        | CqlType::Set { element, .. }
        | CqlType::Vector { element, .. } => has_scale(element),
        CqlType::Map { key, value, .. } => has_scale(key) || has_scale(value),
        CqlType::Tuple(parts) => parts.iter().any(has_scale),
        CqlType::Udt { def, .. } => def.fields.iter().any(|(_, ty)| has_scale(ty)),
        _ => false,
    }
}

/// Appends the serialized value of a complex column of type `ty` as a read at second `now` sees it.
///
/// Returns whether there is one; a collection without live elements is null and appends nothing.
pub fn assemble_collection(
    ty: &CqlType,
    column: &ComplexRef<'_>,
    now: Seconds,
    out: &mut Vec<u8>,
) -> bool {
    if matches!(ty, CqlType::Counter) {
        return counter_value(column, now)
            .map(|sum| out.extend(sum.to_be_bytes()))
            .is_some();
    }
    let mut live: Vec<(&[u8], &[u8])> = column
        .elements()
        .filter_map(|(path, cell)| Some((path, cell.live_value(now)?)))
        .collect();
    if live.is_empty() {
        return false;
    }
    match ty {
        CqlType::List { .. } => {
            put_len(out, live.len());
            live.iter().for_each(|(_, element)| put_part(out, element));
        }
        CqlType::Set { element, .. } => {
            sort(element, &mut live);
            put_len(out, live.len());
            for (element, written) in live {
                put_part(out, if written.is_empty() { element } else { written });
            }
        }
        CqlType::Map { key, .. } => {
            if has_scale(key) {
                name_as_written(&mut live);
            }
            sort(key, &mut live);
            put_len(out, live.len());
            for (key, value) in live {
                put_part(out, key);
                put_part(out, value);
            }
        }
        CqlType::Udt { def, .. } => {
            let mut live = live.into_iter().peekable();
            for field in (0_u16..).take(def.fields.len()) {
                match live.next_if(|(path, _)| *path == field_path(field)) {
                    Some((_, value)) => put_part(out, value),
                    None => out.extend_from_slice(&(-1_i32).to_be_bytes()),
                }
            }
        }
        // Only the four above are ever stored in parts.
        _ => return false,
    }
    true
}

/// As [`assemble_collection`], but a list that says of each part what `metadata` does of its cell.
pub fn assemble_cell_metadata<const N: usize>(
    ty: &CqlType,
    column: &ComplexRef<'_>,
    now: Seconds,
    metadata: impl Fn(&CellRef<'_>) -> Option<[u8; N]>,
    out: &mut Vec<u8>,
) -> bool {
    let mut live: Vec<(&[u8], CellRef<'_>)> = column
        .elements()
        .filter(|(_, cell)| cell.is_live(now))
        .collect();
    if live.is_empty() {
        return false;
    }
    if matches!(ty, CqlType::Counter) {
        // To clients it is one cell.
        let newest = live.iter().max_by_key(|(_, cell)| cell.timestamp);
        return newest
            .and_then(|(_, cell)| metadata(cell))
            .map(|metadata| out.extend(metadata))
            .is_some();
    }
    if let CqlType::Set { element: key, .. } | CqlType::Map { key, .. } = ty {
        if matches!(ty, CqlType::Map { .. }) && has_scale(key) {
            live.retain(|(path, _)| path.first() != Some(&AS_WRITTEN));
        }
        sort(key, &mut live);
    }
    let cells: Vec<Option<&CellRef<'_>>> = match ty {
        CqlType::Udt { def, .. } => (0_u16..)
            .take(def.fields.len())
            .map(|field| live.iter().find(|(path, _)| *path == field_path(field)))
            .map(|found| found.map(|(_, cell)| cell))
            .collect(),
        _ => live.iter().map(|(_, cell)| Some(cell)).collect(),
    };
    put_len(out, cells.len());
    for cell in cells {
        match cell.and_then(&metadata) {
            Some(metadata) => put_part(out, &metadata),
            None => out.extend_from_slice(&(-1_i32).to_be_bytes()),
        }
    }
    true
}

/// Puts the keys as they were written into their places.
fn name_as_written<'a>(parts: &mut Vec<(&'a [u8], &'a [u8])>) {
    let written: Vec<_> = parts
        .extract_if(.., |(path, _)| path.first() == Some(&AS_WRITTEN))
        .collect();
    for (path, name) in written {
        let key = path.get(1..).unwrap_or_default();
        if let Ok(at) = parts.binary_search_by(|(path, _)| (*path).cmp(key))
            && let Some((path, _)) = parts.get_mut(at)
        {
            *path = name;
        }
    }
}

fn sort<T>(ty: &CqlType, parts: &mut [(&[u8], T)]) {
    let order = |a: &(&[u8], T), b: &(&[u8], T)| compare(ty, a.0, b.0);
    if !parts.is_sorted_by(|a, b| order(a, b) != Ordering::Greater) {
        parts.sort_by(order);
    }
}

pub(crate) fn put_part(out: &mut Vec<u8>, part: &[u8]) {
    put_len(out, part.len());
    out.extend_from_slice(part);
}

/// Those who read it take lengths and counts for signed ones: a row is far below 2 GiB.
pub(crate) fn put_len(out: &mut Vec<u8>, len: usize) {
    out.extend_from_slice(&length_u32(len).to_be_bytes());
}
