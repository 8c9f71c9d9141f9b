//! The statements that repeat a change with its write time. They append to no list, so they are idempotent.

use std::collections::BTreeMap;

use cql_client::quote_identifier;
use cql_types::{CqlType, ListIter, MapIter, TupleIter};

use super::ranges;
use crate::feed::change::{Change, Delta, Operation};
use crate::feed::layout::removed_fields;
use crate::migrate::statements::{Write, using};
use crate::request::{bound_key, push_unset, push_value};
use crate::source::key_condition;
use crate::table::{Column, Kind, Table, joined};

const USING: &str = "USING TTL ? AND TIMESTAMP ?";

/// The seconds that a change has left at a microsecond; zero is for ever. One that has expired must still hide older cells.
pub(super) fn remaining_ttl(change: &Change, now: i64) -> i32 {
    let age = now.saturating_sub(change.captured_at).max(0) / 1_000_000;
    change.ttl.map_or(0, |ttl| {
        ttl.saturating_sub(age)
            .max(1)
            .try_into()
            .unwrap_or(i32::MAX)
    })
}

/// The statements for a column that is not frozen.
struct Elements {
    clear: String,
    /// It also deletes the fields of a user type.
    add: String,
    remove: String,
}

pub(super) struct Deltas<'a> {
    table: &'a Table,
    insert: String,
    update: String,
    update_statics: String,
    elements: BTreeMap<usize, Elements>,
    /// Whether the target's lists have the keys of the source's. Otherwise their elements are left out.
    has_list_keys: bool,
}

fn single_cells(table: &Table, kind: Kind) -> impl Iterator<Item = (usize, &Column)> {
    table
        .of_kind(kind)
        .filter(|(_, column)| !column.is_multi_cell)
}

impl<'a> Deltas<'a> {
    pub(super) fn new(table: &'a Table) -> Self {
        let name = table.quoted();
        let key = |kind| key_condition(table, kind == Kind::Static);
        let update =
            |kind, set: String| format!("UPDATE {name} {USING} SET {set} WHERE {}", key(kind));
        let update_all = |kind| {
            update(
                kind,
                joined(single_cells(table, kind), ", ", |(_, c)| {
                    format!("{} = ?", c.quoted())
                }),
            )
        };
        let inserted = || {
            table
                .columns
                .iter()
                .filter(|c| c.kind != Kind::Static && !c.is_multi_cell)
        };
        let (names, markers) = (
            joined(inserted(), ", ", Column::quoted),
            joined(inserted(), ", ", |_| "?".into()),
        );
        let elements = table
            .columns
            .iter()
            .enumerate()
            .filter(|(_, column)| column.is_multi_cell);
        let elements = elements.map(|(at, column)| {
            let (quoted, kind) = (column.quoted(), column.kind);
            let add = match &column.ty {
                CqlType::Udt { def, .. } => joined(&def.fields, ", ", |(field, _)| {
                    format!("{quoted}.{} = ?", quote_identifier(field))
                }),
                CqlType::List { .. } => format!("{quoted}[SCYLLA_TIMEUUID_LIST_INDEX(?)] = ?"),
                _ => format!("{quoted} = {quoted} + ?"),
            };
            let elements = Elements {
                clear: format!(
                    "DELETE {quoted} FROM {name} USING TIMESTAMP ? WHERE {}",
                    key(kind)
                ),
                add: update(kind, add),
                remove: update(kind, format!("{quoted} = {quoted} - ?")),
            };
            (at, elements)
        });
        Self {
            table,
            insert: format!("INSERT INTO {name} ({names}) VALUES ({markers}) {USING}"),
            update: update_all(Kind::Regular),
            update_statics: update_all(Kind::Static),
            elements: elements.collect(),
            has_list_keys: false,
        }
    }

    pub(super) fn with_list_keys(self) -> Self {
        Self {
            has_list_keys: true,
            ..self
        }
    }

    /// `now` is in microseconds.
    pub(super) fn of(&self, change: &Change, now: i64) -> Vec<Write<'_>> {
        self.at(change, change.write_time.unwrap_or(now), now)
    }

    /// As [`Deltas::of`], with another write time.
    pub(super) fn at(&self, change: &Change, time: i64, now: i64) -> Vec<Write<'_>> {
        let deletes = ranges::deleted(self.table, change)
            .into_iter()
            .map(|(condition, values)| {
                let text = format!(
                    "DELETE FROM {} USING TIMESTAMP ? WHERE {condition}",
                    self.table.quoted()
                );
                (text.into(), [using(None, time), values].concat())
            });
        let mut writes: Vec<Write<'_>> = deletes.collect();
        let (key, lifetime) = (
            bound_key(&change.key),
            using(Some(remaining_ttl(change, now)), time),
        );
        let updated = |values: &[u8]| [&lifetime, values, &key].concat();
        let (kind, update) = if change.is_static {
            (Kind::Static, &self.update_statics)
        } else {
            (Kind::Regular, &self.update)
        };
        let mut cells = change
            .deltas
            .iter()
            .filter(|delta| !self.elements.contains_key(&delta.column))
            .peekable();
        let (has_cells, mut values) = (cells.peek().is_some(), Vec::new());
        for (at, _) in single_cells(self.table, kind) {
            match cells.next_if(|delta| delta.column == at) {
                Some(delta) => push_value(delta.value.as_deref(), &mut values),
                None => push_unset(&mut values),
            }
        }
        if change.operation == Operation::Insert && !change.is_static {
            writes.push((
                (&self.insert).into(),
                [&key[..], &values, &lifetime].concat(),
            ));
        } else if has_cells {
            writes.push((update.into(), updated(&values)));
        }
        for delta in &change.deltas {
            let Some((elements, column)) = self
                .elements
                .get(&delta.column)
                .zip(self.table.columns.get(delta.column))
            else {
                continue;
            };
            if delta.is_deleted {
                // The log shows this tombstone a microsecond late, with the elements that replace the old ones.
                writes.push((
                    (&elements.clear).into(),
                    [&using(None, time - 1)[..], &key].concat(),
                ));
            }
            match &column.ty {
                CqlType::List { .. } if !self.has_list_keys => {}
                CqlType::List { .. } => writes.extend(
                    list_elements(delta).map(|values| ((&elements.add).into(), updated(&values))),
                ),
                CqlType::Udt { def, .. } => writes.push((
                    (&elements.add).into(),
                    updated(&fields(def.fields.len(), delta)),
                )),
                _ => {
                    for (text, value) in [
                        (&elements.add, &delta.value),
                        (&elements.remove, &delta.removed),
                    ] {
                        if value.is_some() {
                            writes.push((text.into(), updated(&bound_key(value.as_slice()))));
                        }
                    }
                }
            }
        }
        writes
    }
}

/// The bound key and value of each element of a list that is written or deleted.
fn list_elements(delta: &Delta) -> impl Iterator<Item = Vec<u8>> {
    let written = delta.value.iter().flat_map(|map| MapIter::trusted(map));
    let removed = delta.removed.iter().flat_map(|set| ListIter::trusted(set));
    let written = written.map(|(key, value)| [Some(key), Some(value)]);
    written.chain(removed.map(|key| [key, None])).map(|pair| {
        let mut out = Vec::new();
        pair.into_iter().for_each(|one| push_value(one, &mut out));
        out
    })
}

/// The bound values of the fields of a user type.
fn fields(count: usize, delta: &Delta) -> Vec<u8> {
    let mut values = delta
        .value
        .as_deref()
        .into_iter()
        .flat_map(TupleIter::trusted);
    let removed = Vec::from_iter(
        delta
            .removed
            .as_deref()
            .into_iter()
            .flat_map(removed_fields),
    );
    let mut out = Vec::new();
    for at in 0..count {
        match values.next().flatten() {
            None if !removed.contains(&at) => push_unset(&mut out),
            value => push_value(value, &mut out),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ttl_runs_from_the_capture_and_never_becomes_for_ever() {
        let left = |ttl, seconds: i64| {
            let change = Change {
                ttl,
                write_time: Some(1),
                captured_at: 500_000_000,
                ..Change::default()
            };
            remaining_ttl(&change, seconds * 1_000_000)
        };
        assert_eq!(
            [400, 530, 600, 900].map(|now| left(Some(100), now)),
            [100, 70, 1, 1]
        );
        assert_eq!(left(None, 900), 0);
    }
}
