//! Divides a write by write time, and a row by TTL, as the rows of a log do.

use std::collections::BTreeMap;

use cql_types::WriteTime;

use crate::clustering::ClusteringKey;
use crate::range::RangeTombstone;
use crate::row::{CellValue, ColumnRef, Deletion, RowBuf, RowBuilder, RowRef};
use crate::update::PartitionUpdate;

/// An assignment deletes a collection just before its own time, and both belong to one change.
const fn time_of_assignment(deletion: Deletion) -> WriteTime {
    WriteTime(deletion.timestamp.0.saturating_add(1))
}

/// The static row, named `None`, and then the others.
pub(super) fn named_rows(
    update: &PartitionUpdate,
) -> impl Iterator<Item = (Option<&ClusteringKey>, RowRef<'_>)> {
    let statics = update.static_row.iter().map(|row| (None, row.as_ref()));
    let rows = update.rows.iter();
    statics.chain(rows.map(|(key, row)| (Some(key), row.as_ref())))
}

/// Whether a written row has more than its deletion.
pub(super) fn has_content(row: RowRef<'_>) -> bool {
    row.liveness().is_some() || row.cells().next().is_some()
}

/// Calls `visit` with the logged time and the TTL of each marker, deletion and cell.
pub(super) fn visit_stamps(row: RowRef<'_>, mut visit: impl FnMut(WriteTime, u32)) {
    if let Some(marker) = row.liveness() {
        visit(marker.timestamp, marker.ttl);
    }
    if let Some(deletion) = row.deletion() {
        visit(deletion.timestamp, 0);
    }
    for (_, column) in row.cells() {
        match column {
            ColumnRef::Simple(cell) => visit(cell.timestamp, cell.ttl),
            ColumnRef::Complex(complex) => {
                if let Some(deletion) = complex.deletion {
                    visit(time_of_assignment(deletion), 0);
                }
                let elements = complex.elements();
                elements.for_each(|(_, cell)| visit(cell.timestamp, cell.ttl));
            }
        }
    }
}

/// The earliest and the latest time under which a write is logged; `None` if it changes nothing.
pub(super) fn time_span(update: &PartitionUpdate) -> Option<(WriteTime, WriteTime)> {
    let (mut first, mut last) = (WriteTime::MAX, WriteTime::MIN);
    let mut add = |time| (first, last) = (first.min(time), last.max(time));
    let ranges = update.tombstones.iter().map(|range| range.deletion);
    for deletion in ranges.chain(update.deletion) {
        add(deletion.timestamp);
    }
    for (_, row) in named_rows(update) {
        visit_stamps(row, |time, _| add(time));
    }
    (first <= last).then_some((first, last))
}

/// The parts of a row for which `key` gives the same result.
pub(super) fn split_row<K: Ord>(
    row: RowRef<'_>,
    key: impl Fn(WriteTime, u32) -> K,
) -> BTreeMap<K, RowBuilder> {
    let mut parts = BTreeMap::<K, RowBuilder>::new();
    if let Some(marker) = row.liveness() {
        let part = parts.entry(key(marker.timestamp, marker.ttl));
        part.or_default().liveness(marker);
    }
    if let Some(deletion) = row.deletion() {
        let part = parts.entry(key(deletion.timestamp, 0));
        part.or_default().delete_row(deletion);
    }
    for (number, column) in row.cells() {
        match column {
            ColumnRef::Simple(cell) => {
                let part = parts.entry(key(cell.timestamp, cell.ttl));
                part.or_default().cell(number, cell);
            }
            ColumnRef::Complex(complex) => {
                if let Some(deletion) = complex.deletion {
                    let part = parts.entry(key(time_of_assignment(deletion), 0));
                    part.or_default().collection_deletion(number, deletion);
                }
                for (path, cell) in complex.elements() {
                    let part = parts.entry(key(cell.timestamp, cell.ttl));
                    part.or_default().element(number, path, cell);
                }
            }
        }
    }
    parts
}

/// The parts of a write that have one logged time each. No deletion of a collection is logged after `latest`.
pub(super) fn by_time(
    update: &PartitionUpdate,
    latest: WriteTime,
) -> BTreeMap<WriteTime, PartitionUpdate> {
    let mut parts = BTreeMap::<WriteTime, PartitionUpdate>::new();
    if let Some(deletion) = update.deletion {
        parts.entry(deletion.timestamp).or_default().deletion = Some(deletion);
    }
    for range in update.tombstones.iter() {
        let part = parts.entry(range.deletion.timestamp).or_default();
        part.tombstones.add(RangeTombstone {
            start: range.start.into(),
            end: range.end.into(),
            deletion: range.deletion,
        });
    }
    for (name, row) in named_rows(update) {
        for (time, mut piece) in split_row(row, |time, _| time.min(latest)) {
            if let Some(written) = row.written_clustering() {
                piece.written_clustering(time, written.bytes);
            }
            let part = parts.entry(time).or_default();
            match name {
                None => part.static_row = Some(piece.finish()),
                Some(key) => part.rows.push((key.clone(), piece.finish())),
            }
        }
    }
    parts
}

/// A write that only tells which rows and columns were written.
pub(super) fn without_values(update: &PartitionUpdate) -> PartitionUpdate {
    let rows = update.rows.iter();
    PartitionUpdate {
        deletion: update.deletion,
        static_row: update.static_row.as_ref().map(row_without_values),
        tombstones: update.tombstones.clone(),
        rows: Vec::from_iter(rows.map(|(key, row)| (key.clone(), row_without_values(row)))),
        capture: None,
    }
}

fn row_without_values(row: &RowBuf) -> RowBuf {
    let (row, mut out) = (row.as_ref(), RowBuilder::new());
    if let Some(marker) = row.liveness() {
        out.liveness(marker);
    }
    if let Some(deletion) = row.deletion() {
        out.delete_row(deletion);
    }
    if let Some(written) = row.written_clustering() {
        out.written_clustering(written.timestamp, written.bytes);
    }
    for (number, column) in row.cells() {
        let cell = match column {
            ColumnRef::Simple(cell) => Some(cell),
            ColumnRef::Complex(complex) => match complex.deletion {
                Some(deletion) => {
                    out.collection_deletion(number, deletion);
                    None
                }
                None => complex.elements().next().map(|(_, cell)| cell),
            },
        };
        if let Some(cell) = cell {
            out.cell(number, cell.with_value(CellValue::Live(&[])));
        }
    }
    out.finish()
}
