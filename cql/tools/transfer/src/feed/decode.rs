//! Joins the rows of a feed into changes: each delta with its images, and each range with its end.

use std::collections::HashMap;

use cql_types::{CqlType, MapIter, Uuid, timeuuid_micros, validate};

use super::change::{Change, Delta, Image, Operation, Page, Preimage, RangeBound};
use super::layout::{Layout, removed_type, value_type};
use super::position::Position;
use crate::error::Error;
use crate::request::{push_value, values};
use crate::source::bigint;
use crate::table::{Kind, is_list};

const PREIMAGE: u8 = 0;
const UPDATE: u8 = 1;
const INSERT: u8 = 2;
const ROW_DELETE: u8 = 3;
const PARTITION_DELETE: u8 = 4;
const START_INCLUSIVE: u8 = 5;
const START_EXCLUSIVE: u8 = 6;
const END_INCLUSIVE: u8 = 7;
const END_EXCLUSIVE: u8 = 8;
const POSTIMAGE: u8 = 9;
const TRUNCATE: u8 = 10;

const MALFORMED: &str =
    "the feed has a row that this program cannot read; use the release that the cluster runs";

type Values<'v> = [Option<&'v [u8]>];

fn value<'v>(row: &Values<'v>, at: usize) -> Option<&'v [u8]> {
    row.get(at).copied().flatten()
}

pub(crate) struct Decoder<'a> {
    layout: &'a Layout<'a>,
    page: Page,
    /// The changes of the write that is being read, and its images by key.
    write: Vec<Change>,
    before: HashMap<Vec<Vec<u8>>, Image>,
    after: HashMap<Vec<Vec<u8>>, Image>,
    range_start: Option<RangeBound>,
    /// How many changes precede the position of the page.
    passed: usize,
}

impl<'a> Decoder<'a> {
    pub(crate) fn new(layout: &'a Layout<'a>, position: Position) -> Self {
        Self {
            layout,
            page: Page {
                changes: Vec::new(),
                position,
            },
            write: Vec::new(),
            before: HashMap::new(),
            after: HashMap::new(),
            range_start: None,
            passed: 0,
        }
    }

    pub(crate) fn push(&mut self, row: &Values<'_>) -> Result<(), Error> {
        let position = value(row, 0).ok_or(MALFORMED)?;
        let operation = value(row, self.layout.operation);
        if let Some(operation) = operation {
            self.add(operation, row).ok_or(MALFORMED)?;
        }
        let is_end = operation.is_none() || value(row, self.layout.end_of_batch) == Some(&[1]);
        if is_end {
            self.end_write();
        }
        if *position != *self.page.position.0 {
            self.page.position = Position(position.into());
            // A row without a change, which ends a page at a frontier, leaves the last change its own position.
            if is_end && operation.is_some() {
                self.end_transaction();
            }
        }
        Ok(())
    }

    pub(crate) fn finish(self) -> Result<Page, Error> {
        let is_whole = self.write.is_empty() && self.range_start.is_none();
        is_whole
            .then_some(self.page)
            .ok_or_else(|| MALFORMED.into())
    }

    /// Only the last row of a write or transaction has a position behind it, which tells when it was made.
    fn end_transaction(&mut self) {
        let Page { changes, position } = &mut self.page;
        // The first rows of a page can have a new position that still precedes them.
        let id = changes.last().and_then(Change::transaction_id);
        let first = changes.iter().rposition(|one| one.transaction_id() != id);
        let first = first.map_or(0, |other| other + 1).min(self.passed);
        for change in changes.iter_mut().skip(first) {
            change.captured_at = position.micros();
        }
        if let Some(last) = changes.last_mut() {
            last.position = Some(position.clone());
        }
        self.passed = changes.len();
    }

    fn end_write(&mut self) {
        for mut change in self.write.drain(..) {
            let is_write = matches!(change.operation, Operation::Insert | Operation::Update);
            if is_write || change.operation == Operation::DeleteRow {
                change.before = self.before.get(&change.key).cloned();
            }
            if is_write {
                change.after = self.after.get(&change.key).cloned();
            }
            self.page.changes.push(change);
        }
        self.before.clear();
        self.after.clear();
    }

    fn add(&mut self, operation: &[u8], row: &Values<'_>) -> Option<()> {
        let (layout, table) = (self.layout, self.layout.table);
        let [code] = operation.try_into().ok()?;
        let places = layout.places.iter().take(table.key_len());
        let mut key =
            Vec::from_iter(places.map_while(|place| Some(value(row, place.value)?.to_vec())));
        if key.len() < table.partition_len() && code != TRUNCATE {
            return None;
        }
        let (is_row, deltas) = (key.len() == table.key_len(), self.deltas(row)?);
        let mut bound = |is_inclusive| RangeBound {
            prefix: key.split_off(table.partition_len()),
            is_inclusive,
        };
        let operation = match code {
            PREIMAGE => {
                self.before.insert(key, self.image(deltas));
                return Some(());
            }
            POSTIMAGE => {
                let mut values = self.image(deltas).into_iter().peekable();
                let columns = table.of_kind(if is_row { Kind::Regular } else { Kind::Static });
                let all =
                    columns.map(|(at, _)| values.next_if(|one| one.0 == at).unwrap_or((at, None)));
                self.after.insert(key, all.collect());
                return Some(());
            }
            START_INCLUSIVE | START_EXCLUSIVE => {
                self.range_start = Some(bound(code == START_INCLUSIVE));
                return Some(());
            }
            END_INCLUSIVE | END_EXCLUSIVE => {
                Operation::DeleteRange([self.range_start.take()?, bound(code == END_INCLUSIVE)])
            }
            UPDATE => Operation::Update,
            INSERT => Operation::Insert,
            ROW_DELETE | PARTITION_DELETE if is_row => Operation::DeleteRow,
            PARTITION_DELETE => Operation::DeletePartition,
            TRUNCATE => Operation::Truncate,
            _ => return None,
        };
        let id = Uuid::from_slice(value(row, layout.time)?).ok()?;
        let [preimage, postimage] = [layout.preimage, layout.postimage].map(|at| value(row, at?));
        self.add_change(Change {
            operation,
            key,
            is_static: !is_row && [INSERT, UPDATE].contains(&code),
            preimage: preimage.and_then(Preimage::parse),
            postimage: postimage.map(|flag| *flag == [1]),
            deltas,
            write_time: Some(timeuuid_micros(&id)?),
            ttl: value(row, layout.ttl).and_then(bigint),
            id: Some(id),
            position: Some(self.page.position.clone()),
            ..Change::default()
        });
        Some(())
    }

    /// The log shows the deletions of a write with a TTL in a row before it. They are one change.
    fn add_change(&mut self, mut change: Change) {
        let is_part = |last: &mut Change| {
            change.ttl.is_some() && last.key == change.key && last.only_deletes()
        };
        for deletion in self
            .write
            .pop_if(is_part)
            .into_iter()
            .flat_map(|last| last.deltas)
        {
            let at = change
                .deltas
                .partition_point(|delta| delta.column < deletion.column);
            match change.deltas.get_mut(at) {
                Some(delta) if delta.column == deletion.column => {
                    (delta.is_deleted, delta.removed) = (deletion.is_deleted, deletion.removed);
                }
                _ => change.deltas.insert(at, deletion),
            }
        }
        self.write.push(change);
    }

    fn deltas(&self, row: &Values<'_>) -> Option<Vec<Delta>> {
        let (table, mut deltas) = (self.layout.table, Vec::new());
        let columns = table.columns.iter().zip(&self.layout.places).enumerate();
        for (at, (column, place)) in columns.skip(table.key_len()) {
            let [written, deleted, removed] =
                [Some(place.value), place.deleted, place.removed].map(|at| value(row, at?));
            if let Some(written) = written.filter(|_| column.is_multi_cell) {
                validate(&value_type(column), written).ok()?;
            }
            if let Some(removed) = removed {
                validate(&removed_type(column), removed).ok()?;
            }
            // A write that only deletes fields has a value without any.
            let has_fields = column.is_multi_cell && matches!(column.ty, CqlType::Udt { .. });
            let written = written.filter(|all| !has_fields || values(all).any(|one| one.is_some()));
            let is_deleted = deleted == Some(&[1]);
            if is_deleted || written.or(removed).is_some() {
                let (value, removed) = (written.map(<[u8]>::to_vec), removed.map(<[u8]>::to_vec));
                deltas.push(Delta {
                    column: at,
                    value,
                    is_deleted,
                    removed,
                });
            }
        }
        Some(deltas)
    }

    fn image(&self, deltas: Vec<Delta>) -> Image {
        let values = deltas.into_iter().map(|Delta { column, value, .. }| {
            let is_map = self.layout.table.columns.get(column).is_some_and(is_list);
            (
                column,
                value.map(|value| if is_map { list_of(&value) } else { value }),
            )
        });
        values.collect()
    }
}

/// The values of a valid map.
fn list_of(map: &[u8]) -> Vec<u8> {
    let mut list = map.get(..4).unwrap_or_default().to_vec();
    MapIter::trusted(map).for_each(|(_, element)| push_value(Some(element), &mut list));
    list
}
