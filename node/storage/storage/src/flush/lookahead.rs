//! Tells the engine which rows a flush is about to read, so that the disk serves a batch of them side by side.
//!
//! The first row that is read behind the last batch begins the next one. So a flush that reads nothing pays nothing.

use cql_mutation::ClusteringKey;
use cql_types::Space;

use super::WorkBudget;
use super::sink::Sink;
use crate::layout::key::{PartitionPrefix, SpaceToken};
use crate::memtable::{Cursor, Memtable, Partition};

/// Fewer keys are read one by one.
const BATCH_KEYS_MIN: usize = 8;

#[derive(Default)]
pub(super) struct Lookahead {
    /// The key of the last row that it has looked at.
    end: Vec<u8>,
    /// The engine does not prefetch.
    is_off: bool,
}

impl Lookahead {
    /// The row with this key and clustering, of the partition at `cursor`, is about to be read.
    pub(super) fn before_read(
        &mut self,
        key: &[u8],
        clustering: &ClusteringKey,
        (memtable, cursor): (&Memtable, Cursor),
        sink: &mut Sink,
    ) {
        if self.is_off || key <= self.end.as_slice() {
            return;
        }
        let (mut keys, mut budget) = (Vec::new(), WorkBudget::STEP);
        let (mut space, mut after) = (None, Some(clustering));
        let mut last = None;
        for (_, space_token, partition) in memtable.partitions_from(cursor) {
            let own = space_token.space();
            // System tables are small, and their blocks belong in the cache.
            let is_system = own.primary() < Space::FIRST_DYNAMIC;
            if is_system || *space.get_or_insert(own) != own || budget.is_spent() {
                break;
            }
            let (prefix, mut has_rows) = (prefix_of(space_token, partition), false);
            for (clustering, row) in partition.rows_after(after.take()) {
                if budget.is_spent() {
                    break;
                }
                budget.spend(partition.key().as_bytes().len() + clustering.as_bytes().len());
                (last, has_rows) = (Some((space_token, partition, clustering)), true);
                if sink.expects_read(row.as_ref()) {
                    keys.push(prefix.row(clustering));
                }
            }
            if !has_rows {
                budget.spend(0);
            }
        }
        if let Some((space_token, partition, clustering)) = last {
            self.end = prefix_of(space_token, partition).row(clustering).to_vec();
        }
        if keys.len() + 1 >= BATCH_KEYS_MIN {
            let mut batch = vec![key];
            batch.extend(keys.iter().map(|key| &key[..]));
            self.is_off = !sink.prefetch(&batch);
        }
    }
}

fn prefix_of(space_token: SpaceToken, partition: &Partition) -> PartitionPrefix {
    PartitionPrefix::new(space_token.space(), space_token.token(), partition.key())
}
