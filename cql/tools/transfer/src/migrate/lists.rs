//! The statements that turn the target's list into the source's, with the write time of each element.
//!
//! The keys of elements differ between the clusters, so deltas are of no use. Nor can a list be overwritten, since its
//! tombstone would hide the older elements. So elements are deleted by index, and the missing ones are added at the ends.

use std::ops::Range;

use cql_types::{CqlType, compare};

use super::pieces;
use super::statements::{Write, using};
use crate::request::bound_key;
use crate::source::{Cell, Row, assembled, key_condition};
use crate::table::{Column, Table};

/// The run of `wanted` that `present` has in order, and the ascending indexes of all else that is present.
fn kept<T>(
    wanted: &[T],
    present: &[T],
    is_same: impl Fn(&T, &T) -> bool,
) -> (Range<usize>, Vec<usize>) {
    let is_present = |one| present.iter().any(|other| is_same(one, other));
    let start = wanted
        .iter()
        .take(PREPENDS_MAX)
        .position(is_present)
        .unwrap_or(0);
    let (mut end, mut surplus) = (start, Vec::new());
    for (at, other) in present.iter().enumerate() {
        if wanted.get(end).is_some_and(|one| is_same(one, other)) {
            end += 1;
        } else {
            surplus.push(at);
        }
    }
    (start..end, surplus)
}

/// Bounds the search. A list with more new elements at its front is written again.
const PREPENDS_MAX: usize = 256;

/// The requests to send in order; none if the lists are equal. They cannot be repeated.
pub(super) fn requests(
    table: &Table,
    column: &Column,
    row: &Row,
    lists: [&[Cell]; 2],
    now: i64,
) -> Vec<Vec<Write<'static>>> {
    let whole = whole_requests(table, column, row, lists, now);
    let small = whole.iter().flat_map(|request| pieces::requests(request));
    small.map(<[_]>::to_vec).collect()
}

/// As [`requests`], for a caller that divides a request only if the target refuses it.
pub(super) fn whole_requests(
    table: &Table,
    column: &Column,
    row: &Row,
    [wanted, present]: [&[Cell]; 2],
    now: i64,
) -> Vec<Vec<Write<'static>>> {
    let CqlType::List { element, .. } = &column.ty else {
        return Vec::new();
    };
    let is_same = |ours: &Cell, theirs: &Cell| {
        theirs.time.is_none_or(|time| ours.time == Some(time))
            && compare(element, &ours.value, &theirs.value).is_eq()
    };
    let (name, list) = (table.quoted(), column.quoted());
    let (condition, key) = (key_condition(table, row.is_static), bound_key(&row.key));
    let update = |set: &str, cell: &Cell, values: &[Vec<u8>]| -> Write<'static> {
        let text = format!("UPDATE {name} USING TTL ? AND TIMESTAMP ? SET {set} WHERE {condition}");
        (
            text.into(),
            [
                using(Some(cell.ttl), cell.time.unwrap_or(now)),
                bound_key(values),
                key.clone(),
            ]
            .concat(),
        )
    };
    let batches = |writes: Vec<Write<'static>>| {
        Vec::from_iter(pieces::corrections(&writes, pieces::MUTATION_BYTES).map(<[_]>::to_vec))
    };
    let changed = || {
        wanted
            .iter()
            .zip(present)
            .filter(|(ours, theirs)| !is_same(ours, theirs))
    };
    if wanted.len() == present.len()
        && changed().all(|(ours, theirs)| theirs.time.is_some() && ours.time > theirs.time)
    {
        let set = format!("{list}[?] = ?");
        return batches(
            changed()
                .map(|(cell, _)| update(&set, cell, &[cell.path.clone(), cell.value.clone()]))
                .collect(),
        );
    }
    let (kept, surplus) = kept(wanted, present, is_same);
    // From the back, so that no deletion moves the next one.
    let deletes = surplus
        .iter()
        .rev()
        .filter_map(|at| present.get(*at))
        .map(|cell| {
            let text = format!("DELETE {list}[?] FROM {name} USING TIMESTAMP ? WHERE {condition}");
            let index = bound_key(std::slice::from_ref(&cell.path));
            (
                text.into(),
                [index, using(None, cell.time.unwrap_or(now)), key.clone()].concat(),
            )
        });
    let additions = |set: String, cells: &[Cell]| {
        let runs = cells.chunk_by(|a, b| (a.time, a.ttl) == (b.time, b.ttl));
        let runs = runs.flat_map(pieces::statements);
        Vec::from_iter(
            runs.filter_map(|run| Some(update(&set, run.first()?, &[assembled(column, run)]))),
        )
    };
    let mut requests = batches(deletes.collect());
    let prepends = additions(
        format!("{list} = ? + {list}"),
        wanted.split_at(kept.start).0,
    );
    requests.extend(prepends.into_iter().rev().map(|write| vec![write]));
    requests.extend(batches(additions(
        format!("{list} = {list} + ?"),
        wanted.split_at(kept.end).1,
    )));
    requests
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("abc", "ab", 0..2, &[])]
    #[case("abc", "bc", 1..3, &[])]
    #[case("ac", "abc", 0..2, &[1])]
    #[case("ab", "abb", 0..2, &[2])]
    #[case("axc", "abc", 0..1, &[1, 2])]
    #[case("xy", "ab", 0..0, &[0, 1])]
    #[case("", "a", 0..0, &[0])]
    fn what_is_in_order_is_kept(
        #[case] wanted: &str,
        #[case] present: &str,
        #[case] run: Range<usize>,
        #[case] surplus: &[usize],
    ) {
        assert_eq!(
            kept(wanted.as_bytes(), present.as_bytes(), u8::eq),
            (run, surplus.to_vec())
        );
    }
}
