//! Counts the partitions that others write to the tables of a standby through this node.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_schema::Standby;
use cql_types::{TableId, Uuid};
use node_cluster::ClusterState;
use parking_lot::Mutex;

/// After so many, the application has evidently moved to the standby, and must not pay for a follower any more.
const PARTITIONS_MAX: usize = 100;

/// What a write must do about the follower of its table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Note,
    TooMany,
    /// This node has begun to stop the table.
    Stopping,
}

#[derive(Debug)]
struct Count {
    follower: Uuid,
    partitions: usize,
    is_stopping: bool,
}

/// The counts of all shards. A clone shares them.
#[derive(Debug, Clone, Default)]
pub(crate) struct OtherWrites(Arc<Mutex<BTreeMap<TableId, Count>>>);

/// The right to stop a table. The count of the table ends with it.
pub(crate) struct Stopping(OtherWrites, TableId);

impl OtherWrites {
    /// Counts a write. Each follower begins at 0.
    pub(crate) fn add(
        &self,
        state: &ClusterState,
        table: TableId,
        follower: Uuid,
        partitions: usize,
    ) -> Verdict {
        let mut counts = self.0.lock();
        if counts
            .get(&table)
            .is_none_or(|one| one.follower != follower)
        {
            counts.retain(|id, _| {
                *id != table && state.standby_of(*id).is_some_and(Standby::is_followed)
            });
        }
        let count = counts.entry(table).or_insert(Count {
            follower,
            partitions: 0,
            is_stopping: false,
        });
        count.partitions = count.partitions.saturating_add(partitions);
        match count.partitions {
            _ if count.is_stopping => Verdict::Stopping,
            ..=PARTITIONS_MAX => Verdict::Note,
            _ => Verdict::TooMany,
        }
    }

    /// `None` if some shard is stopping the table already.
    pub(crate) fn begin_stop(&self, table: TableId) -> Option<Stopping> {
        let mut counts = self.0.lock();
        let was_stopping = std::mem::replace(&mut counts.get_mut(&table)?.is_stopping, true);
        (!was_stopping).then(|| Stopping(self.clone(), table))
    }
}

impl Drop for Stopping {
    fn drop(&mut self) {
        let Self(OtherWrites(counts), table) = self;
        counts.lock().remove(table);
    }
}
