//! The state of one shard's logged batches, and the removal of their entries.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_types::{PartitionKey, WriteTime};
use node_env::{Injections, NodeClock, Setting};
use node_replica::{AllPinned, LocalShards, WatermarkPin};
use system_tables::Timestamp;
use system_tables::system::batchlog_v2;
use tokio::sync::Notify;

use crate::counters::CoordinatorCounters;
use crate::options::CoordinatorOptions;
use crate::remote_replicas::RemoteReplicas;
use crate::strong_write::StrongWriter;
use crate::system_tables::SystemTableStore;
use crate::unique_ids::UniqueIds;
use crate::write::ReplicatedWriter;

/// How long a replay or removal that failed waits before it is retried.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Writes and replays the logged batches of one shard.
pub struct BatchlogManager {
    pub(crate) local: Rc<LocalShards>,
    pub(crate) remote: Rc<RemoteReplicas>,
    pub(crate) writer: Rc<ReplicatedWriter>,
    pub(crate) strong: Rc<StrongWriter>,
    pub(crate) tables: Rc<SystemTableStore>,
    pub(crate) ids: Rc<UniqueIds>,
    pub(crate) clock: Arc<NodeClock>,
    pub(crate) options: Setting<CoordinatorOptions>,
    pub(crate) counters: Arc<CoordinatorCounters>,
    pub(crate) injections: Injections,
    pub(crate) queues: EntryQueues,
    pub(crate) scanning: BatchlogLock,
}

/// Lets one shard of a node scan its batchlog at a time; a clone is the same. A replay moves entries to
/// another stage, so a flush beside it could miss them.
#[derive(Debug, Clone, Default)]
pub struct BatchlogLock {
    pub(super) mutex: Arc<tokio::sync::Mutex<()>>,
    /// Somebody waits for the next periodic scan.
    pub(super) is_awaited: Arc<Notify>,
    /// Held by the one scan that runs for clients. It may be long, so they must not take the turn of all virtual tables.
    pub(super) for_clients: Arc<tokio::sync::Mutex<()>>,
}

impl BatchlogManager {
    pub(super) async fn remove_applied(&self) {
        loop {
            self.queues.has_applied.notified().await;
            let entries = std::mem::take(&mut *self.queues.applied.borrow_mut());
            let rows = entries.iter();
            // A deletion wins against cells of its own time.
            let rows =
                rows.map(|entry| batchlog_v2::delete_row(&entry.key, &entry.clustering, entry.at));
            if let Err(error) = self.tables.write(rows).await {
                tracing::debug!(%error, "failed to remove the batchlog entries of applied batches; retrying");
                self.queues.applied.borrow_mut().extend(entries);
                tokio::time::sleep(RETRY_INTERVAL).await;
                self.queues.has_applied.notify_one();
            }
        }
    }
}

/// What one shard knows of its logged batches.
#[derive(Default)]
pub(crate) struct EntryQueues {
    /// Entries of batches that are applied.
    pub(super) applied: RefCell<Vec<Entry>>,
    pub(super) has_applied: Notify,
    /// Entries of batches that are to be replayed.
    pub(super) failed: RefCell<Vec<Entry>>,
    pub(super) has_failed: Notify,
    /// There until the batches of earlier runs are replayed.
    pub(super) recovery: RefCell<Option<Recovery>>,
}

impl EntryQueues {
    /// When the last batch was logged that an earlier run may have left; `None` if all are replayed.
    pub(super) fn recovery_until(&self) -> Option<Timestamp> {
        let recovery = self.recovery.borrow();
        recovery.as_ref().map(|recovery| recovery.until)
    }

    pub(super) fn remove(&self, entry: Entry) {
        self.applied.borrow_mut().push(entry);
        self.has_applied.notify_one();
    }

    pub(super) fn replay_later(&self, entry: Entry) {
        self.failed.borrow_mut().push(entry);
        self.has_failed.notify_one();
    }
}

/// Batches that earlier runs of the node may have left.
pub(super) struct Recovery {
    /// Later ones are of this run, which may be writing them at this moment.
    until: Timestamp,
    _pinned: AllPinned,
}

impl Recovery {
    pub(super) fn new(until: Timestamp, pinned: AllPinned) -> Self {
        Self {
            until,
            _pinned: pinned,
        }
    }
}

/// An entry of the log, until it is removed.
pub(super) struct Entry {
    pub(super) key: batchlog_v2::Key,
    pub(super) clustering: batchlog_v2::Clustering,
    pub(super) partition: PartitionKey,
    /// The write time of its cells.
    pub(super) at: WriteTime,
    /// Tombstones that are younger than the batch.
    _pins: Vec<WatermarkPin>,
}

impl Entry {
    pub(super) fn new(
        key: batchlog_v2::Key,
        clustering: batchlog_v2::Clustering,
        partition: PartitionKey,
        at: WriteTime,
        pins: Vec<WatermarkPin>,
    ) -> Self {
        Self {
            key,
            clustering,
            partition,
            at,
            _pins: pins,
        }
    }
}

/// The entry of a batch in flight. If this is dropped, the batch is replayed later.
pub(super) struct EntryGuard<'b> {
    pub(super) queues: &'b EntryQueues,
    pub(super) entry: Option<Entry>,
}

impl Drop for EntryGuard<'_> {
    fn drop(&mut self) {
        if let Some(entry) = self.entry.take() {
            self.queues.replay_later(entry);
        }
    }
}
