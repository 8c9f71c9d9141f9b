//! This node's large partitions, rows and cells.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use node_cluster::ClusterState;
use node_env::{ColdSort as _, Published};
use node_snapshot::Snapshots;
use node_storage::Storage;

pub(crate) use node_storage::{LargeKind, LargeRecord};

/// All records, the largest first. Copies at most 1,000 from memory.
pub(crate) fn records(
    storage: &Storage,
    snapshots: &Snapshots,
    states: &Published<ClusterState>,
) -> Vec<LargeRecord> {
    let mut kept = BTreeSet::clone(&snapshots.kept().load());
    // A snapshot of deleted replicas keeps ranges of spaces that are in use.
    for (_, places) in &states.load().spaces {
        for place in places.iter() {
            kept.remove(&place.space);
        }
    }
    let mut records = storage.large_records_in(&|space| !kept.contains(&space));
    records.cold_sort_by_key(|record| Reverse(record.bytes));
    records
}
