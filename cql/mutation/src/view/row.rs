//! The content of view rows: copies of base cells, and the hidden elements that stand for them.

use cql_schema::{ColumnNumber, Table};
use cql_types::{Seconds, WriteTime};
use smallvec::SmallVec;

use super::change::RowChange;
use super::liveness::{LIVENESS, generation};
use crate::digest::digest_128;
use crate::large::cells;
use crate::read::ColumnSet;
use crate::row::{CellRef, CellValue, ColumnRef, Deletion, RowBuf, RowBuilder, RowRef};

/// A base row up to this length is copied whole by every write, so that a view update does not depend on those before it.
const WHOLE_BYTES: usize = 512;

/// The base columns that a view row has.
#[derive(Debug)]
pub(super) struct Projection {
    /// With their values.
    pub(super) selected: ColumnSet,
    /// These, and those that only keep the row alive.
    pub(super) copied: ColumnSet,
}

impl Projection {
    /// Whether the write has a tombstone in a copied column of which the replica has something live.
    pub(super) fn deletes_cells(&self, change: &RowChange<'_>) -> bool {
        let is_tombstone = |cell: CellRef<'_>| matches!(cell.value, CellValue::Tombstone { .. });
        !change.old.is_empty()
            && change.written.cells().any(|(number, column)| {
                let deletes = match column {
                    ColumnRef::Simple(cell) => is_tombstone(cell),
                    ColumnRef::Complex(complex) => {
                        complex.deletion.is_some()
                            || complex.elements().any(|(_, cell)| is_tombstone(cell))
                    }
                };
                deletes
                    && self.copied.contains(number)
                    && change
                        .old
                        .cell(number)
                        .is_some_and(|old| old.is_live(Seconds::MIN))
            })
    }

    /// Adds the cells of the merged row: all if `is_new`, and otherwise at least those that the write competes for.
    pub(super) fn copy_cells(
        &self,
        base: &Table,
        change: &RowChange<'_>,
        is_new: bool,
        out: &mut RowBuilder,
    ) {
        let is_whole = is_new || change.new.as_bytes().len() <= WHOLE_BYTES;
        let mut written = cells(change.written).peekable();
        for (number, column) in change.new.cells() {
            if !self.copied.contains(number) {
                continue;
            }
            let has_values = self.selected.contains(number);
            let mut copy = |path, cell: CellRef<'_>, out: &mut RowBuilder| {
                let place = (number, path);
                let is_wanted = is_whole || {
                    while written.next_if(|one| (one.0, one.1) < place).is_some() {}
                    written.peek().is_some_and(|one| (one.0, one.1) == place)
                };
                if !is_wanted || is_void(base, number, &cell) {
                    return;
                }
                let cell = if has_values {
                    cell
                } else {
                    without_value(cell)
                };
                match path {
                    None => out.cell(number, cell),
                    Some(path) => out.element(number, path, cell),
                };
            };
            match column {
                ColumnRef::Simple(cell) => copy(None, cell, out),
                ColumnRef::Complex(complex) => {
                    if let Some(deletion) = complex.deletion {
                        out.collection_deletion(number, deletion);
                    }
                    for (path, cell) in complex.elements() {
                        copy(Some(path), cell, out);
                    }
                }
            }
        }
    }
}

/// Whether a cell was written before its column was dropped.
pub(super) fn is_void(base: &Table, number: ColumnNumber, cell: &CellRef<'_>) -> bool {
    let mut void = base.void().iter();
    void.any(|(column, until)| *column == number && cell.timestamp <= *until)
}

pub(super) const fn without_value(cell: CellRef<'_>) -> CellRef<'_> {
    match cell.value {
        CellValue::Live(_) => cell.with_value(CellValue::Live(&[])),
        CellValue::Expired | CellValue::Tombstone { .. } => cell,
    }
}

/// The path of a hidden element: a hash of what tells its base cell from all others that could have the same view row.
pub(super) fn element_path(parts: &[&[u8]]) -> [u8; 8] {
    let mut bytes = SmallVec::<u8, 64>::new();
    for part in parts {
        bytes.extend_from_slice_copy(&(part.len() as u64).to_le_bytes());
        bytes.extend_from_slice_copy(part);
    }
    let [a, b, c, d, e, f, g, h, ..] = digest_128(&bytes).to_le_bytes();
    [a, b, c, d, e, f, g, h]
}

/// All that decides a tie between two cells of one write time, beside their values.
pub(super) fn expiry_bytes(cell: &CellRef<'_>) -> [u8; 16] {
    (i128::from(cell.expires_at.0) << 32 | i128::from(cell.ttl)).to_le_bytes()
}

/// A row with nothing but the tombstone of a hidden element.
pub(super) fn element_tombstone(
    column: ColumnNumber,
    path: &[u8],
    at: WriteTime,
    now: Seconds,
) -> RowBuf {
    let mut row = RowBuilder::new();
    row.element(column, path, CellRef::tombstone(at, now));
    row.finish()
}

/// The row that retracts a view row exactly as it was seen, and nothing that is written later. `seen` is as stored, with its
/// hidden columns: a row of [`ReplicaRows`](crate::ReplicaRows).
#[must_use]
pub fn retraction_of(seen: RowRef<'_>, now: Seconds) -> RowBuf {
    let (mut row, has_liveness) = (RowBuilder::new(), generation(seen).is_some());
    if let Some(marker) = seen.liveness() {
        row.delete_row(Deletion {
            timestamp: marker.timestamp,
            deleted_at: now,
        });
    }
    for (number, path, cell) in cells(seen) {
        if matches!(cell.value, CellValue::Live(_)) && (number == LIVENESS || !has_liveness) {
            let tombstone = CellRef::tombstone(cell.timestamp, now);
            match path {
                None => row.cell(number, tombstone),
                Some(path) => row.element(number, path, tombstone),
            };
        }
    }
    row.finish()
}
