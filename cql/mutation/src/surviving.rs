//! This module reduces an old update to what may still be written after later tombstones may have been purged.

use std::collections::BTreeMap;

use cql_types::Seconds;

use crate::large::cells;
use crate::row::{CellRef, CellValue, ColumnRef, RowBuf, RowBuilder, RowRef};
use crate::update::PartitionUpdate;
use crate::view::flat_row;

const NOTHING: RowRef<'static> = RowRef::trusted(&[]);

impl PartitionUpdate {
    /// The result has only the tombstones of this update, which do no harm however late they are written.
    #[must_use]
    pub fn deletions(&self) -> Self {
        self.surviving_in(&Self::default(), Seconds::MIN)
    }

    /// The result is what is left of this update on a replica that has applied it. `stored` has that replica's rows, dead or alive.
    ///
    /// All tombstones of the update stay. A value stays if the replica has a live cell in its place, becomes a tombstone if the replica has
    /// deleted it, and is left out if that deletion was purged. So the result has the effect of the update, brings nothing
    /// back, and is about as long.
    #[must_use]
    pub fn surviving_in(&self, stored: &Self, now: Seconds) -> Self {
        let deletion = self.deletion.max(stored.deletion);
        let rows = self.rows.iter().filter_map(|(key, row)| {
            let (row, found) = (row.as_ref(), flat_row(stored, key));
            let mut out = RowBuilder::new();
            let later = found.as_ref().deletion().filter(|one| {
                Some(*one) != deletion && row.min_timestamp().is_some_and(|at| one.shadows(at))
            });
            if let Some(deletion) = row.deletion().max(later) {
                out.delete_row(deletion);
            }
            Some((key.clone(), surviving_row(row, found.as_ref(), now, out)?))
        });
        let static_row = self.static_row.as_ref().and_then(|row| {
            let found = stored.static_row.as_ref().map_or(NOTHING, RowBuf::as_ref);
            surviving_row(row.as_ref(), found, now, RowBuilder::new())
        });
        let deletions = Self {
            deletion,
            tombstones: self.tombstones.clone(),
            ..Self::default()
        };
        deletions.merge(Self {
            static_row,
            rows: rows.collect(),
            ..Self::default()
        })
    }
}

/// The result is `out` with what is left of a row, or `None` if that is empty.
fn surviving_row(
    row: RowRef<'_>,
    stored: RowRef<'_>,
    now: Seconds,
    mut out: RowBuilder,
) -> Option<RowBuf> {
    if let Some((own, found)) = row.liveness().zip(stored.liveness())
        && found.timestamp >= own.timestamp
    {
        out.liveness(found);
    }
    if let Some(written) = row.written_clustering() {
        out.written_clustering(written.timestamp, written.bytes);
    }
    let found =
        BTreeMap::from_iter(cells(stored).map(|(number, path, cell)| ((number, path), cell)));
    for (number, column) in row.cells() {
        let left = |path, cell| surviving_cell(cell, found.get(&(number, path)), now);
        match column {
            ColumnRef::Simple(cell) => {
                if let Some(cell) = left(None, cell) {
                    out.cell(number, cell);
                }
            }
            ColumnRef::Complex(complex) => {
                let later = match stored.cell(number) {
                    Some(ColumnRef::Complex(found)) => found.deletion,
                    Some(ColumnRef::Simple(_)) | None => None,
                };
                if let Some(deletion) = complex.deletion.max(later) {
                    out.collection_deletion(number, deletion);
                }
                for (path, cell) in complex.elements() {
                    if let Some(cell) = left(Some(path), cell) {
                        out.element(number, path, cell);
                    }
                }
            }
        }
    }
    Some(out.finish()).filter(|row| !row.as_ref().is_empty())
}

fn surviving_cell<'c>(
    cell: CellRef<'c>,
    stored: Option<&CellRef<'_>>,
    now: Seconds,
) -> Option<CellRef<'c>> {
    if matches!(cell.value, CellValue::Tombstone { .. }) {
        return Some(cell);
    }
    let stored = stored.filter(|stored| stored.timestamp >= cell.timestamp)?;
    Some(if stored.is_live(now) {
        cell
    } else {
        CellRef::tombstone(cell.timestamp, now)
    })
}
