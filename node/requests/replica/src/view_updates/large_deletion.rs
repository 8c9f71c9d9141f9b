//! The pieces of a deletion that covers more rows than one frame has room to retract. Pure.

use cql_mutation::{Mutation, PartitionUpdate, RangeTombstone, Slice};

/// Whether a write deletes its partition or ranges of it.
pub(crate) fn deletes_ranges(write: &Mutation) -> bool {
    write.update.deletion.is_some() || !write.update.tombstones.is_empty()
}

/// The deletions of a write within a slice, as range tombstones.
pub(crate) fn deletions_within(write: &Mutation, slice: &Slice) -> Mutation {
    let ranges = write
        .update
        .tombstones
        .within(slice)
        .map(|range| RangeTombstone {
            start: range.start.into(),
            end: range.end.into(),
            deletion: range.deletion,
        });
    let whole = write.update.deletion.map(|deletion| RangeTombstone {
        start: slice.start.clone(),
        end: slice.end.clone(),
        deletion,
    });
    Mutation {
        key: write.key.clone(),
        update: PartitionUpdate {
            tombstones: ranges.chain(whole).collect(),
            ..PartitionUpdate::default()
        },
        ..*write
    }
}
