//! The rules by which snapshots of several nodes make a backup. Commands and nodes share them.

use crate::catalog::{SavedRange, SavedTable, covers};
use crate::format::Id;

/// Whether a QUORUM write can have reached only replicas that are left out.
#[must_use]
pub const fn may_lose_quorum_writes(left_out: usize, replicas: usize) -> bool {
    2 * left_out > replicas
}

/// Whether the table `own` in the snapshot of a node is in the same state as `table`, and has those of `replicas` that are on
/// that node. Tablets keep moving, so snapshots count only if they have all replicas of one moment.
#[must_use]
pub fn has_replicas(
    own: &SavedTable,
    host: Id,
    table: &SavedTable,
    replicas: &[SavedRange],
) -> bool {
    let mut expected = replicas.iter().filter(|replica| replica.host == host);
    (own.id, own.version, own.truncation) == (table.id, table.version, table.truncation)
        && expected.all(|replica| has_replica(&own.ranges, replica))
}

/// The ranges of one node ascend, and do not overlap.
fn has_replica(own: &[SavedRange], replica: &SavedRange) -> bool {
    let (_, rest) = own.split_at(own.partition_point(|range| range.last < replica.first));
    covers(rest, replica.first, replica.last)
}
