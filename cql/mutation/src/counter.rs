//! Counter updates: from increments to totals.
//!
//! A counter is stored like a map from a writer id to the total of that writer's increments, and reads add the totals up. Only
//! its writer changes an element, and always with a later write time, so totals merge like any cell and can be sent twice.

mod fold;

pub use fold::CounterFold;

use cql_schema::{ColumnNumber, Table};
use cql_types::{Seconds, WriteTime};

use crate::clustering::{Slice, Slices};
use crate::collection::counter_value;
use crate::conditional::FoundRows;
use crate::mutation::Mutation;
use crate::read::{ColumnSet, Partitions, ReadCommand, ReadResult, Statics};
use crate::row::{CellRef, ColumnRef, ComplexRef, Deletion, RowBuf, RowBuilder, RowRef};
use crate::update::PartitionUpdate;

/// A change of a counter table whose elements are increments, under any paths. It must never be applied as it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CounterUpdate(pub Mutation);

/// The replica that leads a counter update.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CounterWriter {
    /// The path of its elements. Never used again once a write under it may have been lost. The first 8 bytes tell the runs of
    /// a replica apart, the others the replicas.
    pub id: [u8; 12],
    /// Whether it is the only replica. Then it takes the totals of its earlier runs into its own.
    pub is_only_replica: bool,
}

impl CounterWriter {
    /// A former replica's last total may still be on its way, and would add to a folded one what that already has.
    fn folds(&self, id: &[u8]) -> bool {
        self.is_only_replica && id.get(8..) == self.id.get(8..)
    }
}

impl CounterUpdate {
    fn columns(&self) -> impl Iterator<Item = ColumnNumber> {
        let update = &self.0.update;
        let rows = update
            .rows
            .iter()
            .map(|(_, row)| row)
            .chain(&update.static_row);
        rows.flat_map(|row| row.as_ref().cells())
            .map(|(number, _)| number)
    }

    /// The read that [`CounterUpdate::totals`] needs.
    #[must_use]
    pub fn read(&self, table: &Table, now: Seconds) -> ReadCommand {
        let Mutation { key, update, .. } = &self.0;
        ReadCommand {
            slices: Slices::new(update.rows.iter().map(|(key, _)| Slice::row(key))),
            columns: ColumnSet::from_iter(self.columns()),
            statics: if update.static_row.is_some() {
                Statics::StandAlone
            } else {
                Statics::Skip
            },
            ..ReadCommand::all_of(table, Partitions::Keys(vec![key.clone()]), now)
        }
    }

    /// The update to store and replicate: the writer's new totals, and the deletions.
    #[must_use]
    pub fn totals(
        &self,
        found: &ReadResult,
        writer: CounterWriter,
        now: Seconds,
    ) -> PartitionUpdate {
        let (found, update) = (FoundRows::new(found), &self.0.update);
        let rows = update.rows.iter().map(|(key, row)| {
            let name = Some(key.clone());
            (
                key.clone(),
                row_totals(row.as_ref(), found.get(&name), writer, now),
            )
        });
        let static_row = update.static_row.as_ref();
        PartitionUpdate {
            deletion: update.deletion,
            tombstones: update.tombstones.clone(),
            static_row: static_row
                .map(|row| row_totals(row.as_ref(), found.get(&None), writer, now)),
            rows: rows.collect(),
            capture: None,
        }
    }
}

fn row_totals(
    row: RowRef<'_>,
    stored: Option<RowRef<'_>>,
    writer: CounterWriter,
    now: Seconds,
) -> RowBuf {
    let mut out = RowBuilder::with_capacity([2 * row.as_bytes().len()].into_iter());
    if let Some(deletion) = row.deletion() {
        out.delete_row(deletion);
    }
    if let Some(written) = row.written_clustering() {
        out.written_clustering(written.timestamp, written.bytes);
    }
    for (number, column) in row.cells() {
        let ColumnRef::Complex(increments) = column else {
            continue;
        };
        if let Some(deletion) = increments.deletion {
            // As in Cassandra, the deletion of a counter wins whatever the client's clock says.
            let written = stored_totals(stored, number, now).map(|(_, _, written)| written);
            let timestamp = written.fold(deletion.timestamp, WriteTime::max);
            out.collection_deletion(
                number,
                Deletion {
                    timestamp,
                    ..deletion
                },
            );
        }
        let Some(mut timestamp) = increments.elements().map(|(_, cell)| cell.timestamp).max()
        else {
            continue;
        };
        // Increments without a live cell add nothing.
        let mut total = counter_value(&increments, now).unwrap_or(0);
        let mut has_folded = false;
        for (id, value, written) in stored_totals(stored, number, now) {
            if id == writer.id || writer.folds(id) {
                has_folded |= id != writer.id;
                total = total.wrapping_add(value);
                timestamp = timestamp.max(WriteTime(written.0.saturating_add(1)));
            } else {
                // That writer may have folded the totals, under a deletion that is ahead of this clock.
                timestamp = timestamp.max(written);
            }
        }
        if has_folded {
            out.collection_deletion(
                number,
                Deletion {
                    timestamp: timestamp.previous(),
                    deleted_at: now,
                },
            );
            // The deletion covers these too.
            for (id, value, _) in
                stored_totals(stored, number, now).filter(|(id, ..)| !writer.folds(id))
            {
                out.element(number, id, CellRef::live(timestamp, &value.to_be_bytes()));
            }
        }
        out.element(
            number,
            &writer.id,
            CellRef::live(timestamp, &total.to_be_bytes()),
        );
    }
    out.take()
}

/// The id, total and write time of each writer of a counter.
fn stored_totals(
    row: Option<RowRef<'_>>,
    number: ColumnNumber,
    now: Seconds,
) -> impl Iterator<Item = (&[u8], i64, WriteTime)> {
    let counter = row.and_then(|row| match row.cell(number)? {
        ColumnRef::Complex(counter) => Some(counter),
        ColumnRef::Simple(_) => None,
    });
    let elements = counter
        .into_iter()
        .flat_map(|counter: ComplexRef<'_>| counter.elements());
    elements.filter_map(move |(id, cell)| {
        Some((
            id,
            i64::from_be_bytes(cell.live_value(now)?.try_into().ok()?),
            cell.timestamp,
        ))
    })
}
