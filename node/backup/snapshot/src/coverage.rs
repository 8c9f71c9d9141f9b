//! The rules by which snapshots of several nodes make a backup. Commands and nodes share them.

use std::collections::BTreeMap;

use node_env::ColdFromIter as _;

use crate::catalog::{Catalog, SavedRange, SavedTable, covers};
use crate::format::Id;

/// Whether a QUORUM write can have reached only replicas that are left out.
#[must_use]
pub const fn may_lose_quorum_writes(left_out: usize, replicas: usize) -> bool {
    2 * left_out > replicas
}

/// A table of `planned` that the snapshot of a node has in another state, or of which it lacks a replica. Tablets keep moving, so
/// snapshots count only if they have all replicas of one moment.
#[must_use]
pub fn changed_table(snapshot: &Catalog, host: Id, planned: &Catalog) -> Option<String> {
    let changed = changed_tables(snapshot, host, planned);
    changed.first().map(|table| table.full_name())
}

/// All such tables.
#[must_use]
pub fn changed_tables<'p>(
    snapshot: &Catalog,
    host: Id,
    planned: &'p Catalog,
) -> Vec<&'p SavedTable> {
    let own = BTreeMap::cold_from_iter(snapshot.tables.iter().map(|own| (own.id, own)));
    let changed = planned.tables.iter().filter(|table| {
        let own = own.get(&table.id);
        !own.is_some_and(|own| has_replicas(own, host, table))
    });
    changed.collect()
}

fn has_replicas(own: &SavedTable, host: Id, table: &SavedTable) -> bool {
    let mut expected = table.ranges.iter().filter(|replica| replica.host == host);
    (own.id, own.version, own.truncation) == (table.id, table.version, table.truncation)
        && expected.all(|replica| has_replica(&own.ranges, replica))
}

/// The ranges of one node ascend, and do not overlap.
fn has_replica(own: &[SavedRange], replica: &SavedRange) -> bool {
    let (_, rest) = own.split_at(own.partition_point(|range| range.last < replica.first));
    covers(rest, replica.first, replica.last)
}
