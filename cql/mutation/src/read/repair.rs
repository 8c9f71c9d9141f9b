//! Read repair: the data that one replica lacks, compared with the merged data of several.

use std::collections::BTreeMap;

use cql_schema::Table;
use cql_types::PartitionKey;

use super::ReplicaRows;
use crate::clustering::ClusteringKey;
use crate::large::{CellPacker, CellPosition, CellWriter, cells, liveness_of, row_of_head};
use crate::mutation::Mutation;
use crate::range::{RangeTombstone, RangeTombstoneRef};
use crate::row::{Header, RowBuf, RowRef};
use crate::update::{PartitionUpdate, PartitionUpdateBuilder};
use crate::view::liveness::generation;

impl ReplicaRows {
    /// The mutations that bring a replica to the state of `self`, within what `self` has, if `response` is its own; `self` must
    /// be [merged](super::Reconciled::merged) of this answer and others.
    ///
    /// They have only what the replica lacks, so no more than `self` all together. Each is about `mutation_bytes` long at
    /// most, unless a single cell is longer.
    #[must_use]
    pub fn missing_in(
        &self,
        response: &Self,
        table: &Table,
        mutation_bytes: usize,
    ) -> Vec<Mutation> {
        let answered = response.partitions.iter();
        let answered: BTreeMap<&PartitionKey, &PartitionUpdate> =
            answered.map(|one| (&one.key, &one.update)).collect();
        let nothing = PartitionUpdate::default();
        let mut mutations = Vec::new();
        for partition in &self.partitions {
            let old = answered.get(&partition.key).copied().unwrap_or(&nothing);
            let pieces = missing(&partition.update, old, mutation_bytes);
            for update in packed(pieces, mutation_bytes) {
                mutations.push(Mutation {
                    table: table.id,
                    key: partition.key.clone(),
                    token: partition.token,
                    partitioner: table.partitioner,
                    update,
                });
            }
        }
        mutations
    }
}

/// Puts pieces together into updates of about so many bytes.
fn packed(pieces: Vec<PartitionUpdate>, bytes: usize) -> Vec<PartitionUpdate> {
    let mut updates: Vec<PartitionUpdateBuilder> = Vec::new();
    let mut bytes_left = 0;
    for piece in pieces {
        let len = piece.encoded_len();
        match updates.last_mut().filter(|_| len <= bytes_left) {
            Some(update) => {
                update.add(piece);
            }
            None => {
                updates.push(piece.into());
                bytes_left = bytes;
            }
        }
        bytes_left = bytes_left.saturating_sub(len);
    }
    let updates = updates.into_iter();
    updates.map(PartitionUpdateBuilder::finish).collect()
}

/// The data in `new` that `old` lacks, in pieces of at most about so many bytes.
fn missing(new: &PartitionUpdate, old: &PartitionUpdate, bytes: usize) -> Vec<PartitionUpdate> {
    let nothing = PartitionUpdate::default;
    let mut pieces = Vec::new();
    if new.deletion != old.deletion {
        pieces.push(PartitionUpdate {
            deletion: new.deletion,
            ..nothing()
        });
    }
    let ranges = new.tombstones.iter();
    for range in ranges.filter(|range| !old.tombstones.has(*range)) {
        let RangeTombstoneRef {
            start,
            end,
            deletion,
        } = range;
        let range = RangeTombstone {
            start: start.into(),
            end: end.into(),
            deletion,
        };
        pieces.push(PartitionUpdate {
            tombstones: range.into(),
            ..nothing()
        });
    }
    let statics = new.static_row.as_ref().into_iter();
    let statics = statics.flat_map(|new| missing_cells(new, old.static_row.as_ref(), bytes));
    pieces.extend(statics.map(|row| PartitionUpdate {
        static_row: Some(row),
        ..nothing()
    }));
    let old_row = |key: &ClusteringKey| {
        let at = old.rows.binary_search_by(|(found, _)| found.cmp(key));
        at.ok().and_then(|at| old.rows.get(at)).map(|(_, row)| row)
    };
    for (key, new) in &new.rows {
        let rows = missing_cells(new, old_row(key), bytes).into_iter();
        pieces.extend(rows.map(|row| PartitionUpdate::of_row(key.clone(), row)));
    }
    pieces
}

/// The cells in `new` that `old` lacks, as rows of at most about so many bytes.
fn missing_cells(new: &RowBuf, old: Option<&RowBuf>, bytes: usize) -> Vec<RowBuf> {
    let nothing = RowRef::trusted(&[]);
    let (new, old) = (new.as_ref(), old.map_or(nothing, RowBuf::as_ref));
    let mut rows = Vec::new();
    if new == old {
        return rows;
    }
    // A later generation of a view row replaces what the replica has.
    let old = if generation(new) == generation(old) {
        old
    } else {
        nothing
    };
    let front = row_of_head(new);
    if front != row_of_head(old) {
        rows.push(front);
    }
    let mut missing = CellWriter::default();
    let mut known = cells(old).peekable();
    for cell in cells(new) {
        let place = (cell.0, cell.1);
        while known.next_if(|old| (old.0, old.1) < place).is_some() {}
        if known.peek() != Some(&cell) {
            missing.put(Header::default(), cell);
        }
    }
    if missing.len() > 0 {
        let mut packer = CellPacker::new(CellPosition::default(), bytes);
        packer.push(RowRef::trusted(&missing.finish(Header::default())));
        let parts = packer.finish().into_iter();
        rows.extend(parts.map(|(_, cells)| RowBuf::copy_of(&cells)));
    }
    if let Some(liveness) = liveness_of(new) {
        rows.iter_mut().for_each(|row| *row = row.merged(&liveness));
    }
    rows
}
