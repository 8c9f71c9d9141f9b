//! The statements that give the target a row of the source: one for each write time and TTL among its cells.
//!
//! Most can be repeated. Appends to lists and increments cannot, so they are only what the target's row still lacks.

use std::collections::BTreeMap;

use cql_types::CqlType;
use scylla::statement::prepared::PreparedStatement;

use crate::error::Error;
use crate::request::{push_unset, push_value};
use crate::source::{Cell, Row, Source, assembled, bigint, fields, key_condition};
use crate::table::{Column, Kind, is_list, joined};

/// The write time of a row that has only its key, which CQL does not tell. Every real write or delete is newer.
const KEY_ONLY_TIME: i64 = 1;

/// A write time, and a TTL unless it is the table's default.
type Lifetime = (i64, Option<i32>);

pub(super) type Write<'a> = (&'a PreparedStatement, Vec<u8>);

/// For the static cells, or for the others.
struct Statements {
    /// The indexes of their columns.
    columns: Vec<usize>,
    /// An `INSERT`, or the `UPDATE` of counters.
    whole: PreparedStatement,
    /// By column that is not frozen: what adds elements or sets fields, and what deletes them all.
    parts: BTreeMap<usize, [PreparedStatement; 2]>,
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
            parts.insert(at, [add, clear]);
        }
        Ok(Self {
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
        let mut writes = Vec::new();
        let mut inserts: BTreeMap<Lifetime, Vec<(usize, Vec<u8>)>> = BTreeMap::new();
        for (at, column) in self.to.table.columns.iter().enumerate() {
            let cells = row.cells_of(at);
            let Some(first) = cells.first() else {
                continue;
            };
            let old = if is_list(column) { old_cells(at) } else { &[] };
            let is_uniform = !self.merges
                && old.is_empty()
                && cells.iter().all(|cell| lifetime(cell) == lifetime(first));
            match statements.parts.get(&at) {
                Some(parts) if !is_uniform => {
                    self.parts(parts, column, row, (cells, old), &lifetime, &mut writes)
                }
                _ => inserts
                    .entry(lifetime(first))
                    .or_default()
                    .push((at, assembled(column, cells))),
            }
        }
        if row.cells.is_empty() {
            inserts.insert((KEY_ONLY_TIME, None), Vec::new());
        } else if self.merges && inserts.is_empty() && !row.is_static {
            // Like any copied row, it must be able to outlive the deletion of its cells.
            inserts.extend(row.cells.first().map(|cell| (lifetime(cell), Vec::new())));
        }
        for (lifetime, values) in inserts {
            let (mut out, mut values) = (Vec::new(), values.iter().peekable());
            row.push_key(&mut out);
            for column in &statements.columns {
                match values.next_if(|(at, _)| at == column) {
                    Some((_, value)) => push_value(Some(value), &mut out),
                    None => push_unset(&mut out),
                }
            }
            self.push_lifetime(lifetime, &mut out);
            writes.push((&statements.whole, out));
        }
        writes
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
        move |cell| {
            let (time, ttl) = cell.time.map_or((time, ttl), |time| (time, Some(cell.ttl)));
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
        [add, clear]: &'s [PreparedStatement; 2],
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
            push_value(Some(&oldest.saturating_sub(1).to_be_bytes()), &mut out);
            row.push_key(&mut out);
            writes.push((clear, out));
        } else if !is_begun {
            // Appending would mix two lists. The comparison reports the row.
            return;
        }
        let mut missing = cells
            .split_at(if is_outdated { 0 } else { old.len() })
            .1
            .to_vec();
        if !is_list(column) {
            missing.sort_by_key(lifetime);
        }
        for run in missing.chunk_by(|a, b| lifetime(a) == lifetime(b)) {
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
