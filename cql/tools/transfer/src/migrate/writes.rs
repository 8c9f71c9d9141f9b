//! The statements that give the target a row of the source: one for each write time and TTL among its cells, and more
//! if it is large.
//!
//! Most can be repeated. Appends to lists and increments cannot, so they are only what the target's row still lacks.

use std::collections::BTreeMap;

use cql_types::CqlType;
use scylla::statement::prepared::PreparedStatement;

use super::difference::newest;
use super::guesses::{KEY_ONLY_TIME, marker};
use super::pieces::{self, STATEMENT_BYTES, stored_bytes};
use crate::error::Error;
use crate::request::{push_unset, push_value};
use crate::source::{Cell, Marker, Row, Source, assembled, bigint, fields, key_condition};
use crate::table::{Column, Kind, is_list, joined};

/// A write that is younger than this may still be on its way to one of the clusters.
pub(super) const RECENT_MICROS: i64 = 60_000_000;

/// The latest time for the tombstone of a collection. A later one could hide an element that reached the source after the read.
const fn tombstone_limit(row: &Row) -> i64 {
    row.read_at * 1_000_000 - RECENT_MICROS
}

/// A write time, and a TTL unless it is the table's default.
type Lifetime = (i64, Option<i32>);

pub(super) type Write<'a> = (&'a PreparedStatement, Vec<u8>);

/// For the static cells, or for the others.
struct Statements {
    /// The indexes of their columns.
    columns: Vec<usize>,
    /// An `INSERT`, or the `UPDATE` of counters.
    whole: PreparedStatement,
    /// Sets the same columns without a row marker.
    update: Option<PreparedStatement>,
    /// By column that is not frozen.
    parts: BTreeMap<usize, Parts>,
}

struct Parts {
    /// Adds elements, or sets fields.
    add: PreparedStatement,
    /// Deletes them all.
    clear: PreparedStatement,
    /// Only a list has it.
    prepend: Option<PreparedStatement>,
}

pub(super) struct Writes<'a> {
    to: &'a Source<'a>,
    row: Statements,
    statics: Option<Statements>,
    /// The write time of cells that have no other.
    started: i64,
    /// Whether collections are only added to.
    merges: bool,
}

impl Statements {
    async fn new(to: &Source<'_>, kind: Kind) -> Result<Self, Error> {
        let (table, name) = (&to.table, to.table.quoted());
        let is_static = kind == Kind::Static;
        let key = key_condition(table, is_static);
        let own = || {
            table
                .columns
                .iter()
                .enumerate()
                .filter(|(_, c)| c.kind == kind)
        };
        let (using, using_time) = if to.takes_times {
            ("USING TTL ? AND TIMESTAMP ?", "USING TIMESTAMP ?")
        } else {
            ("USING TTL ?", "")
        };
        let add = |column: &Column| format!("{0} = {0} + ?", column.quoted());
        let whole = if table.has_counters() && own().next().is_some() {
            format!(
                "UPDATE {name} SET {} WHERE {key}",
                joined(own(), ", ", |(_, c)| add(c))
            )
        } else if table.has_counters() {
            // Without counters of this kind there are no such rows, and it never runs.
            format!("SELECT * FROM {name} WHERE {key}")
        } else {
            let is_bound = |c: &&Column| {
                c.kind == kind || c.kind == Kind::Partition || c.is_key() && !is_static
            };
            let bound = || table.columns.iter().filter(is_bound);
            let (names, markers) = (
                joined(bound(), ", ", Column::quoted),
                joined(bound(), ", ", |_| "?".into()),
            );
            format!("INSERT INTO {name} ({names}) VALUES ({markers}) {using}")
        };
        let mut parts = BTreeMap::new();
        for (at, column) in own().filter(|(_, column)| column.is_multi_cell) {
            let quoted = column.quoted();
            let set = match &column.ty {
                CqlType::Udt { def, .. } => joined(&def.fields, ", ", |(field, _)| {
                    format!("{quoted}.{} = ?", cql_client::quote_identifier(field))
                }),
                _ => add(column),
            };
            let add = to
                .cluster
                .prepare(&format!("UPDATE {name} {using} SET {set} WHERE {key}"))
                .await?;
            let clear = to
                .cluster
                .prepare(&format!(
                    "DELETE {quoted} FROM {name} {using_time} WHERE {key}"
                ))
                .await?;
            let mut prepend = None;
            if is_list(column) {
                let text = format!("UPDATE {name} {using} SET {quoted} = ? + {quoted} WHERE {key}");
                prepend = Some(to.cluster.prepare(&text).await?);
            }
            parts.insert(
                at,
                Parts {
                    add,
                    clear,
                    prepend,
                },
            );
        }
        let mut update = None;
        if !table.has_counters() && own().next().is_some() {
            let set = joined(own(), ", ", |(_, c)| format!("{} = ?", c.quoted()));
            let text = format!("UPDATE {name} {using} SET {set} WHERE {key}");
            update = Some(to.cluster.prepare(&text).await?);
        }
        Ok(Self {
            update,
            columns: own().map(|(at, _)| at).collect(),
            whole: to.cluster.prepare(&whole).await?,
            parts,
        })
    }
}

impl<'a> Writes<'a> {
    pub(super) async fn new(to: &'a Source<'a>, started: i64) -> Result<Self, Error> {
        let mut statics = None;
        if to
            .table
            .columns
            .iter()
            .any(|column| column.kind == Kind::Static)
        {
            statics = Some(Statements::new(to, Kind::Static).await?);
        }
        Ok(Self {
            to,
            row: Statements::new(to, Kind::Regular).await?,
            statics,
            started,
            merges: false,
        })
    }

    /// Writes no tombstone with a collection, since that would hide an older element that a feed brings later.
    pub(super) fn merging(self, merges: bool) -> Self {
        Self { merges, ..self }
    }

    /// Prepends keep their order only in separate requests.
    pub(super) fn is_prepend(&self, (statement, _): &Write<'_>) -> bool {
        let all = self.statics.iter().chain([&self.row]);
        all.flat_map(|statements| statements.parts.values())
            .flat_map(|parts| &parts.prepend)
            .any(|prepend| std::ptr::eq(prepend, *statement))
    }

    /// `old` is the target's row; it may be left out if the table has neither lists nor counters.
    pub(super) fn of(&self, row: &Row, old: Option<&Row>) -> Vec<Write<'_>> {
        let statements = self
            .statics
            .as_ref()
            .filter(|_| row.is_static)
            .unwrap_or(&self.row);
        let old_cells = |column| old.map_or(&[][..], |old| old.cells_of(column));
        if self.to.table.has_counters() {
            return increments(statements, row, old_cells);
        }
        let lifetime = self.lifetimes(row);
        let (mut columns, mut additions) = (Vec::new(), Vec::new());
        for (at, column) in self.to.table.columns.iter().enumerate() {
            let cells = row.cells_of(at);
            let Some(first) = cells.first() else {
                continue;
            };
            let old = if is_list(column) { old_cells(at) } else { &[] };
            let is_uniform = !self.merges
                && old.is_empty()
                && cells.iter().all(|cell| lifetime(cell) == lifetime(first));
            let head = pieces::statements(cells).next().unwrap_or_default();
            let (_, tail) = cells.split_at(head.len());
            // Without write times, only an assignment removes the elements of an earlier copy.
            let is_assigned = is_uniform
                && lifetime(first).0 <= tombstone_limit(row)
                && (tail.is_empty() || !self.to.takes_times);
            match statements.parts.get(&at) {
                Some(parts) if !is_assigned => {
                    self.parts(parts, column, row, (cells, old), &lifetime, &mut additions)
                }
                parts => {
                    let bytes: usize = head.iter().map(stored_bytes).sum();
                    columns.push((bytes, at, lifetime(first), assembled(column, head)));
                    if let Some(parts) = parts {
                        self.add(parts, column, row, tail, &lifetime, &mut additions);
                    }
                }
            }
        }
        let marker = marker_lifetime(row, &lifetime).map(|marker| (0, marker));
        let mut groups = BTreeMap::from_iter(marker.map(|marker| (marker, BTreeMap::new())));
        // Small values go first, since a write that changes an index or the key of a view must fit a transaction.
        columns.sort_unstable_by_key(|(bytes, ..)| *bytes);
        let (mut piece, mut sum) = (0_usize, 0);
        for (bytes, at, lifetime, value) in columns {
            sum += bytes;
            if sum > STATEMENT_BYTES {
                (piece, sum) = (piece + 1, bytes);
            }
            groups
                .entry((piece, lifetime))
                .or_default()
                .insert(at, value);
        }
        let assignments = groups.into_iter().map(|(group, values)| {
            self.assign(statements, row, group.1, &values, Some(group) == marker)
        });
        assignments.chain(additions).collect()
    }

    /// Sets whole columns, given by their indexes.
    fn assign<'s>(
        &self,
        statements: &'s Statements,
        row: &Row,
        lifetime: Lifetime,
        values: &BTreeMap<usize, Vec<u8>>,
        has_marker: bool,
    ) -> Write<'s> {
        let (update, mut out) = (
            statements.update.as_ref().filter(|_| !has_marker),
            Vec::new(),
        );
        match update {
            Some(_) => self.push_lifetime(lifetime, &mut out),
            None => row.push_key(&mut out),
        }
        for column in &statements.columns {
            match values.get(column) {
                Some(value) => push_value(Some(value), &mut out),
                None => push_unset(&mut out),
            }
        }
        match update {
            Some(_) => row.push_key(&mut out),
            None => self.push_lifetime(lifetime, &mut out),
        }
        (update.unwrap_or(&statements.whole), out)
    }

    /// A cell that the source tells nothing about was most likely written with the rest of its row.
    fn lifetimes(&self, row: &Row) -> impl Fn(&Cell) -> Lifetime + use<> {
        let known = || row.cells.iter().filter(|cell| cell.time.is_some());
        let time = known()
            .filter_map(|cell| cell.time)
            .max()
            .unwrap_or(self.started);
        let ttl = known()
            .map(|cell| cell.ttl)
            .max_by_key(|ttl| (*ttl == 0, *ttl));
        let takes_times = self.to.takes_times;
        // Retries can take minutes, in which the TTLs run on.
        let age = self.to.cluster.environment.wall_micros() / 1_000_000 - row.read_at;
        // The clock can jump either way. No TTL may grow by that, and none outlasts the largest age.
        let age = i32::try_from(age.max(0)).unwrap_or(i32::MAX);
        move |cell| {
            let (time, ttl) = cell.time.map_or((time, ttl), |time| (time, Some(cell.ttl)));
            let ttl = ttl.map(|ttl| if ttl == 0 { 0 } else { (ttl - age).max(1) });
            (if takes_times { time } else { 0 }, ttl)
        }
    }

    fn push_lifetime(&self, (time, ttl): Lifetime, out: &mut Vec<u8>) {
        match ttl {
            Some(ttl) => push_value(Some(&ttl.to_be_bytes()), out),
            None => push_unset(out),
        }
        if self.to.takes_times {
            push_value(Some(&time.to_be_bytes()), out);
        }
    }

    /// Writes a collection or user type piece by piece.
    fn parts<'s>(
        &self,
        parts @ Parts { clear, prepend, .. }: &'s Parts,
        column: &Column,
        row: &Row,
        (cells, old): (&[Cell], &[Cell]),
        lifetime: &impl Fn(&Cell) -> Lifetime,
        writes: &mut Vec<Write<'s>>,
    ) {
        let takes_times = self.to.takes_times;
        let oldest = cells.iter().map(|cell| lifetime(cell).0).min().unwrap_or(0);
        let is_same = |(old, cell): (&Cell, &Cell)| {
            old.value == cell.value
                && (!takes_times || old.time.is_none_or(|time| time == lifetime(cell).0))
        };
        let is_begun = old.len() <= cells.len() && old.iter().zip(cells).all(is_same);
        let is_outdated = takes_times
            && !self.merges
            && old
                .iter()
                .all(|old| old.time.is_some_and(|time| time < oldest));
        if is_outdated {
            // The source has no older cell, so any that an earlier copy left was deleted since.
            let mut out = Vec::new();
            let limit = old
                .iter()
                .filter_map(|old| old.time)
                .fold(tombstone_limit(row), i64::max);
            push_value(
                Some(&oldest.saturating_sub(1).min(limit).to_be_bytes()),
                &mut out,
            );
            row.push_key(&mut out);
            writes.push((clear, out));
        } else if !is_begun {
            // Anything but its missing front would mix two lists. The comparison reports the row then.
            if let Some(prepend) = prepend.as_ref().filter(|_| takes_times && !self.merges) {
                let front = missing_front(cells, old, tombstone_limit(row));
                let runs = front.chunk_by(|a, b| lifetime(a) == lifetime(b));
                for run in Vec::from_iter(runs.flat_map(pieces::statements))
                    .into_iter()
                    .rev()
                {
                    let mut out = Vec::new();
                    self.push_lifetime(run.first().map_or((0, None), lifetime), &mut out);
                    push_value(Some(&assembled(column, run)), &mut out);
                    row.push_key(&mut out);
                    writes.push((prepend, out));
                }
            }
            return;
        }
        let mut missing = cells
            .split_at(if is_outdated { 0 } else { old.len() })
            .1
            .to_vec();
        if !is_list(column) {
            missing.sort_by_key(lifetime);
        }
        self.add(parts, column, row, &missing, lifetime, writes);
    }

    /// Adds elements or sets fields, in their order.
    fn add<'s>(
        &self,
        Parts { add, .. }: &'s Parts,
        column: &Column,
        row: &Row,
        cells: &[Cell],
        lifetime: &impl Fn(&Cell) -> Lifetime,
        writes: &mut Vec<Write<'s>>,
    ) {
        let runs = cells.chunk_by(|a, b| lifetime(a) == lifetime(b));
        for run in runs.flat_map(pieces::statements) {
            let mut out = Vec::new();
            self.push_lifetime(run.first().map_or((0, None), lifetime), &mut out);
            match &column.ty {
                CqlType::Udt { def, .. } => {
                    fields(def.fields.len(), run).for_each(|field| match field {
                        Some(_) => push_value(field, &mut out),
                        None => push_unset(&mut out),
                    })
                }
                _ => push_value(Some(&assembled(column, run)), &mut out),
            }
            row.push_key(&mut out);
            writes.push((add, out));
        }
    }
}

/// `None` if the row gets no marker.
fn marker_lifetime(row: &Row, lifetime: &impl Fn(&Cell) -> Lifetime) -> Option<Lifetime> {
    match row.marker {
        _ if row.is_static => None,
        Marker::Absent => None,
        Marker::Unknown => Some(marker(&row.cells).map_or((KEY_ONLY_TIME, None), lifetime)),
        Marker::Live(time, ttl) => Some(lifetime(&Cell {
            column: 0,
            path: Vec::new(),
            value: Vec::new(),
            time: Some(time),
            ttl,
        })),
    }
}

/// The elements before those that the application has appended on both clusters. The target's list, `old`, was read later,
/// so it may end with further elements that are newer than `recent`.
fn missing_front<'c>(cells: &'c [Cell], old: &[Cell], recent: i64) -> &'c [Cell] {
    let Some(newest) = newest(cells) else {
        return &[];
    };
    let later = old
        .iter()
        .rev()
        .take_while(|cell| cell.time > Some(newest.max(recent)));
    let (front, back) = cells.split_at(cells.len().saturating_sub(old.len() - later.count()));
    let is_same = |(a, b): (&Cell, &Cell)| (&a.value, a.time) == (&b.value, b.time);
    if back.iter().zip(old).all(is_same) {
        front
    } else {
        &[]
    }
}

/// Adds to each counter what it lacks.
fn increments<'s, 'c>(
    statements: &'s Statements,
    row: &Row,
    old: impl Fn(usize) -> &'c [Cell],
) -> Vec<Write<'s>> {
    let count = |cells: &[Cell]| cells.first().and_then(|cell| bigint(&cell.value));
    let (mut out, mut is_needed) = (Vec::new(), false);
    for column in &statements.columns {
        match (count(row.cells_of(*column)), count(old(*column))) {
            (Some(new), old) if Some(new) != old => {
                push_value(
                    Some(&new.wrapping_sub(old.unwrap_or(0)).to_be_bytes()),
                    &mut out,
                );
                is_needed = true;
            }
            _ => push_unset(&mut out),
        }
    }
    row.push_key(&mut out);
    Vec::from_iter(is_needed.then_some((&statements.whole, out)))
}
