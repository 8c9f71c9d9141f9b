//! This node's large partitions, rows and cells.

use std::cmp::Reverse;

pub(crate) use node_storage::{LargeKind, LargeRecord};

use crate::boot::NodeShared;

/// All records, the largest first. Copies at most 1,000 from memory.
pub(crate) fn records(node: &NodeShared) -> Vec<LargeRecord> {
    let kept = node.snapshots.kept().load();
    let mut records = node
        .storage
        .large_records_in(&|space| !kept.contains(&space));
    records.sort_by_key(|record| Reverse(record.bytes));
    records
}
