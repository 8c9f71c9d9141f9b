//! Finds a transaction whose own records leave it no room in a tablet. That takes small commit log segments.

use std::collections::BTreeMap;

use cql_mutation::Mutation;
use node_transactions::{Grant, Partition};

use crate::client::StrongClient;
use crate::context::entry_bytes_in;
use crate::transaction::records::{group_bytes_max, partitions_bytes, write_bytes};

/// The most bytes of the records of a group, if those of these locks and their writes may exceed that in one.
pub(super) fn exceeded_by(
    client: &StrongClient,
    held: &[(Partition, Grant)],
    writes: &[Option<Vec<Mutation>>],
) -> Option<usize> {
    let max = group_bytes_max(entry_bytes_in(client.frame_bytes_max()));
    let partitions = Vec::from_iter(held.iter().map(|(partition, _)| *partition));
    // A leader counts the list once, and once more for the record that it is asked for.
    let listed = 2 * partitions_bytes(&partitions);
    let mut groups = BTreeMap::new();
    for ((_, grant), write) in held.iter().zip(writes) {
        *groups.entry(grant.ticket.group).or_insert(listed) +=
            write_bytes(write.as_deref().unwrap_or_default());
    }
    groups.values().any(|bytes| *bytes > max).then_some(max)
}
