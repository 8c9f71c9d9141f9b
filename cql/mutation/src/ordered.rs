//! Merges writes whose timestamps only give their order, for a transaction that writes all of them at its commit time.

use cql_types::WriteTime;

use crate::mutation::Mutation;
use crate::range::RangeTombstone;
use crate::row::{CellRef, ColumnRef, Deletion, Liveness, RowBuf, RowBuilder, RowRef};
use crate::update::{PartitionUpdate, PartitionUpdateBuilder, UNASSIGNED};

/// Returns one mutation for each partition, which does what its writes would do one after the other.
///
/// The writes and the result count from [`ConditionalUpdate::UNASSIGNED`](crate::ConditionalUpdate::UNASSIGNED). Writes with
/// equal timestamps merge as in any table.
#[must_use]
pub fn merge_in_order(mut writes: Vec<(WriteTime, Mutation)>) -> Vec<Mutation> {
    writes.sort_by(|(_, a), (_, b)| (a.table, a.token, &a.key).cmp(&(b.table, b.token, &b.key)));
    let mut merged = Vec::with_capacity(writes.len());
    let mut writes = writes.into_iter().peekable();
    while let Some((time, mut first)) = writes.next() {
        let (table, key) = (first.table, &first.key);
        let is_same = |(_, next): &(WriteTime, Mutation)| next.table == table && next.key == *key;
        let mut parts = Vec::new();
        while let Some((time, next)) = writes.next_if(is_same) {
            parts.push((time, next.update));
        }
        if !parts.is_empty() {
            parts.push((time, std::mem::take(&mut first.update)));
            first.update = merge_parts(parts);
        }
        if !first.update.is_empty() {
            merged.push(first);
        }
    }
    merged
}

fn merge_parts(parts: Vec<(WriteTime, PartitionUpdate)>) -> PartitionUpdate {
    let mut merged = PartitionUpdateBuilder::new();
    // Nothing survives a deletion with its own time, so these need no second time, which CDC would log twice.
    if parts.is_sorted_by(|(a, _), (b, _)| a == b) {
        for (_, part) in parts {
            merged.add(part);
        }
        return merged.finish();
    }
    for (time, part) in parts {
        merged.add(part.delayed(time.0));
    }
    at_one_time(merged.finish())
}

/// All that a normal update holds has survived its deletions, so those go before it.
fn at_one_time(update: PartitionUpdate) -> PartitionUpdate {
    let mut out = PartitionUpdateBuilder::new();
    if let Some(deletion) = update.deletion {
        out.delete_partition(just_before(deletion));
    }
    for range in update.tombstones.iter() {
        out.delete_range(RangeTombstone {
            start: range.start.into(),
            end: range.end.into(),
            deletion: just_before(range.deletion),
        });
    }
    if let Some(row) = update.static_row {
        out.static_row(row_at_one_time(row.as_ref()));
    }
    for (key, row) in update.rows {
        out.row(key, row_at_one_time(row.as_ref()));
    }
    out.finish()
}

fn just_before(deletion: Deletion) -> Deletion {
    Deletion {
        timestamp: UNASSIGNED.previous(),
        ..deletion
    }
}

const fn unassigned(cell: CellRef<'_>) -> CellRef<'_> {
    CellRef {
        timestamp: UNASSIGNED,
        ..cell
    }
}

fn row_at_one_time(row: RowRef<'_>) -> RowBuf {
    if let Some(plain) = row.retime_plain(|_| UNASSIGNED) {
        return plain;
    }
    let mut out = RowBuilder::with_capacity([row.as_bytes().len()].into_iter());
    if let Some(marker) = row.liveness() {
        out.liveness(Liveness {
            timestamp: UNASSIGNED,
            ..marker
        });
    }
    if let Some(deletion) = row.deletion() {
        out.delete_row(just_before(deletion));
    }
    if let Some(written) = row.written_clustering() {
        out.written_clustering(UNASSIGNED, written.bytes);
    }
    for (number, column) in row.cells() {
        match column {
            ColumnRef::Simple(cell) => {
                out.cell(number, unassigned(cell));
            }
            ColumnRef::Complex(complex) => {
                if let Some(deletion) = complex.deletion {
                    out.collection_deletion(number, just_before(deletion));
                }
                for (path, cell) in complex.elements() {
                    out.element(number, path, unassigned(cell));
                }
            }
        }
    }
    out.take()
}
