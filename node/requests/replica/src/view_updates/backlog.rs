//! One shard's view update backlog: the pending view updates that are being sent, and the size of those that wait on disk.
//!
//! # Invariants
//! * A pending update is a row of `system.messina_view_updates` from the frame of its write until it is delivered.
//! * Its memory is counted until its slowest replica is done, or it is postponed: left on disk to be read again.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};
use std::time::Duration;

use cql_mutation::Mutation;
use cql_types::{Consistency, ShardId, TableId, Token, WriteTime};
use node_env::{Metric, metrics};
use node_storage::LogPosition;
use smallvec::SmallVec;
use system_tables::system::messina_view_updates;
use tokio::sync::{Notify, oneshot};

use super::loss::PossibleLosses;
use crate::batchlog_entry;
use crate::error::ApplyError;
use crate::fencing::Origin;

/// About what an update takes beside its bytes: its structures, and the calls that carry it.
const UPDATE_BYTES: usize = 512;
/// Postponed updates may take this many times the memory limit on disk.
const DISK_FACTOR: usize = 32;
/// The delay of a write when the backlog is full.
const DELAY_MAX: Duration = Duration::from_secs(1);
/// Later writes to a partition wait for so many postponed updates, and not for others.
const UNACKNOWLEDGED_MAX: usize = 16_384;

node_env::counters! {
    /// What became of one shard's view updates.
    pub struct ViewCounters {
        /// View updates that were applied in the commit log frame of their base write.
        local: node_env::Counter = "scylla_database_total_view_updates_pushed_local",
        /// View updates that were queued for other shards or nodes.
        queued: node_env::Counter = "scylla_database_total_view_updates_pushed_remote",
        /// Pending view updates that did not reach a majority of replicas at first, and were left on disk for a retry.
        postponed: node_env::Counter = "scylla_database_total_view_updates_failed_remote",
        /// View updates that were sent to all view replicas because base and view have different numbers of replicas.
        failed_pairing: node_env::Counter = "scylla_column_family_total_view_updates_failed_pairing",
        /// Base rows that were left out of a view or global index because their key in it would be too long.
        skipped: node_env::Counter = "messina_view_rows_skipped_total",
        /// Writes that were rejected because the view update backlog was full.
        refused: node_env::Counter = "messina_view_writes_refused_total",
        /// Base rows from which this shard has built materialized views and global indexes.
        built_rows: node_env::Counter = "messina_view_build_rows_total",
        /// Pages that this shard has scanned for view checks, including those that other nodes coordinate.
        checked_pages: node_env::Counter = "messina_view_check_pages_total",
    }
}

/// A base partition. Those with the same token count as one.
pub(super) type BasePartition = (TableId, Token);

/// A view update on its way.
#[derive(Debug)]
pub struct ViewMutation {
    /// For the view.
    pub mutation: Mutation,
    /// The base partition, if the partner of this replica is enough.
    pub pairs_with: Option<BasePartition>,
}

/// A base write that is stored, and not applied yet.
#[derive(Debug)]
pub struct BaseWrite {
    pub(crate) mutations: Vec<Mutation>,
    pub(crate) origin: Origin,
}

/// What is to be done for a pending update.
#[derive(Debug)]
pub enum ViewWork {
    /// Sending view updates.
    Send {
        /// In no order.
        updates: Vec<ViewMutation>,
        /// The level of the base write, if it has one.
        level: Option<Consistency>,
        /// The version of the topology by which its coordinator found the base replicas.
        version: Option<i64>,
    },
    /// Applying a deletion of more rows than one frame has room to retract.
    Delete(Box<BaseWrite>),
}

/// A pending view update in memory. It counts against the backlog until it is dropped.
pub struct PendingUpdate {
    /// Its clustering key.
    pub id: WriteTime,
    /// Nothing may leave before this position is durable.
    pub position: LogPosition,
    /// The last truncation of its tables before its write.
    pub truncation: WriteTime,
    /// The length of its row.
    pub stored_bytes: usize,
    pub(super) partitions: SmallVec<BasePartition, 1>,
    pub(super) writer: Cell<Option<oneshot::Sender<Result<(), ApplyError>>>>,
    pub(super) memory_bytes: usize,
    pub(super) is_deletion: bool,
    pub(super) backlog: Rc<ViewBacklog>,
    pub(super) _epoch: Rc<()>,
}

impl PendingUpdate {
    /// The partition to which a shard appends its pending updates.
    #[must_use]
    pub fn key(shard: ShardId) -> messina_view_updates::Key {
        let Ok(shard) = i16::try_from(shard.0) else {
            unreachable!("shard {shard} exceeds the maximum shard count")
        };
        messina_view_updates::Key {
            shard,
            version: batchlog_entry::VERSION,
        }
    }

    /// Tells its writer how it went, unless that is told already.
    pub fn respond(&self, outcome: Result<(), ApplyError>) {
        let Some(writer) = self.writer.take() else {
            return;
        };
        let mut unacknowledged = self.backlog.unacknowledged.borrow_mut();
        let is_kept = outcome.is_err() && unacknowledged.len() <= UNACKNOWLEDGED_MAX;
        for partition in &self.partitions {
            if is_kept {
                unacknowledged.insert((*partition, self.id), true);
            } else {
                unacknowledged.remove(&(*partition, self.id));
            }
        }
        self.backlog.changed.notify_waiters();
        // It may have left.
        let _ = writer.send(outcome);
    }
}

impl Drop for PendingUpdate {
    fn drop(&mut self) {
        self.backlog
            .memory_bytes
            .update(|bytes| bytes - self.memory_bytes);
        if self.is_deletion {
            self.backlog
                .deletion_bytes
                .update(|bytes| bytes - self.memory_bytes);
        }
        self.backlog.changed.notify_waiters();
    }
}

/// The view update backlog of one shard.
pub struct ViewBacklog {
    memory_limit: usize,
    memory_bytes: Cell<usize>,
    /// The part of these that large deletions hold, which wait for the rest to shrink.
    deletion_bytes: Cell<usize>,
    postponed_bytes: Cell<usize>,
    /// Whether the updates of earlier runs were counted.
    is_scanned: Cell<bool>,
    queue: RefCell<Vec<(PendingUpdate, ViewWork)>>,
    has_queued: Notify,
    /// The updates that writes of these partitions wait for, and whether each is postponed.
    unacknowledged: RefCell<BTreeMap<(BasePartition, WriteTime), bool>>,
    changed: Notify,
    /// Each update holds the one that was current when it was queued; see [`ViewBacklog::drain`].
    pub(super) epoch: RefCell<Rc<()>>,
    earlier_epochs: RefCell<Vec<Weak<()>>>,
    /// The node's write timeout, as the sender has last seen it.
    pub write_timeout: Cell<Duration>,
    /// How many views this shard is building.
    pub builds: Cell<usize>,
    /// Its counters.
    pub counters: ViewCounters,
    /// Where updates may have been lost.
    pub losses: PossibleLosses,
}

impl ViewBacklog {
    pub(crate) fn new(memory_limit: usize) -> Self {
        Self {
            memory_limit: memory_limit.max(1),
            memory_bytes: Cell::new(0),
            deletion_bytes: Cell::new(0),
            postponed_bytes: Cell::new(0),
            is_scanned: Cell::new(false),
            queue: RefCell::default(),
            has_queued: Notify::new(),
            unacknowledged: RefCell::default(),
            changed: Notify::new(),
            epoch: RefCell::default(),
            earlier_epochs: RefCell::default(),
            write_timeout: Cell::new(Duration::from_secs(2)),
            builds: Cell::new(0),
            counters: ViewCounters::default(),
            losses: PossibleLosses::default(),
        }
    }

    /// The memory that an update counts for, however updates are grouped.
    pub(super) fn bytes_of(mutation: &Mutation) -> usize {
        UPDATE_BYTES + mutation.encoded_len()
    }

    pub(super) fn push(&self, update: PendingUpdate, work: ViewWork) {
        self.memory_bytes
            .update(|bytes| bytes + update.memory_bytes);
        if update.is_deletion {
            self.deletion_bytes
                .update(|bytes| bytes + update.memory_bytes);
        }
        let partitions = update.partitions.iter();
        self.unacknowledged
            .borrow_mut()
            .extend(partitions.map(|partition| ((*partition, update.id), false)));
        self.queue.borrow_mut().push((update, work));
        self.has_queued.notify_one();
    }

    /// Takes the updates that were queued since the last call, oldest first. For one sender.
    pub fn take_queued(&self) -> Vec<(PendingUpdate, ViewWork)> {
        self.queue.take()
    }

    /// Whether an update has yet to be taken.
    #[must_use]
    pub fn is_queued(&self, id: WriteTime) -> bool {
        self.queue
            .borrow()
            .first()
            .is_some_and(|(oldest, _)| oldest.id <= id)
    }

    /// Waits until [`ViewBacklog::take_queued`] may have something.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn queued(&self) {
        self.has_queued.notified().await;
    }

    /// The bytes of the updates that wait on disk; `None` before those of earlier runs are counted.
    #[must_use]
    pub fn postponed_bytes(&self) -> Option<usize> {
        self.is_scanned.get().then(|| self.postponed_bytes.get())
    }

    /// Changes the bytes of the updates that wait on disk. `is_exact` after a scan of all of them.
    pub fn count_postponed(&self, change: impl FnOnce(usize) -> usize, is_exact: bool) {
        self.postponed_bytes.update(change);
        self.is_scanned.update(|is_scanned| is_scanned || is_exact);
        self.changed.notify_waiters();
    }

    /// The postponed updates that later writes wait for.
    #[must_use]
    pub fn awaited_postponed(&self) -> BTreeSet<WriteTime> {
        let (all, mut ids) = (self.unacknowledged.borrow(), BTreeSet::new());
        let postponed = all.iter().filter(|(_, is_postponed)| **is_postponed);
        ids.extend(postponed.map(|((_, id), _)| *id));
        ids
    }

    /// These postponed updates, ascending, are delivered.
    pub fn acknowledge_postponed(&self, ids: &[WriteTime]) {
        let mut unacknowledged = self.unacknowledged.borrow_mut();
        unacknowledged.retain(|(_, id), _| ids.binary_search(id).is_err());
        self.changed.notify_waiters();
    }

    /// Whether some update is pending, or may be.
    #[must_use]
    pub fn has_pending(&self) -> bool {
        self.memory_bytes.get() > 0 || self.postponed_bytes() != Some(0)
    }

    /// Waits until the updates that are pending now are delivered, and none waits on disk.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn drain(&self) {
        let epochs = {
            let mut earlier = self.earlier_epochs.borrow_mut();
            earlier.push(Rc::downgrade(&self.epoch.take()));
            earlier.retain(|epoch| epoch.strong_count() > 0);
            earlier.clone()
        };
        loop {
            let changed = self.changed.notified();
            let is_delivered = epochs.iter().all(|epoch| epoch.strong_count() == 0);
            if is_delivered && self.postponed_bytes() == Some(0) {
                return;
            }
            changed.await;
        }
    }

    /// Whether no write can have an earlier one to wait for.
    pub(crate) fn is_acknowledged(&self) -> bool {
        self.unacknowledged.borrow().is_empty()
    }

    /// Waits until the updates of a partition up to this id are acknowledged; `false` if one is postponed.
    pub(super) async fn await_partition(&self, partition: BasePartition, last: WriteTime) -> bool {
        loop {
            let changed = self.changed.notified();
            let earlier = (partition, WriteTime::MIN)..=(partition, last);
            match self.unacknowledged.borrow().range(earlier).next() {
                None => return true,
                Some((_, true)) => return false,
                Some((_, false)) => {}
            }
            changed.await;
        }
    }

    /// How full it is, in memory or on disk; 1 or more when writes are refused.
    fn fraction(&self) -> f64 {
        let bytes = self
            .memory_bytes
            .get()
            .max(self.postponed_bytes.get() / DISK_FACTOR);
        bytes as f64 / self.memory_limit as f64
    }

    pub(crate) fn is_full(&self) -> bool {
        self.fraction() >= 1.0
    }

    /// Whether it is full of updates that are being sent, which soon are delivered or move to the disk.
    pub(crate) fn is_only_memory_full(&self) -> bool {
        self.memory_bytes.get() >= self.memory_limit
            && self.postponed_bytes.get() / DISK_FACTOR < self.memory_limit
    }

    /// Waits until that is no longer so.
    pub(crate) async fn await_memory(&self) {
        while self.is_only_memory_full() {
            self.changed.notified().await;
        }
    }

    /// How long the response to a write is held back.
    pub(super) fn delay(&self) -> Duration {
        DELAY_MAX.mul_f64(self.fraction().min(1.0).powi(3))
    }

    /// Waits until background work may add updates. It stays so far below the limit that clients are hardly delayed.
    pub(crate) async fn await_room(&self) {
        loop {
            let changed = self.changed.notified();
            let has_disk = self.postponed_bytes.get() / DISK_FACTOR < self.memory_limit;
            if has_disk
                && self.memory_bytes.get() - self.deletion_bytes.get() <= self.memory_limit / 4
            {
                return;
            }
            changed.await;
        }
    }

    pub(crate) fn metrics(&self) -> Vec<Metric> {
        let now = metrics! {
            /// Bytes of memory that pending view updates take.
            Gauge "scylla_database_view_update_backlog" = self.memory_bytes.get(),
            /// Bytes of pending view updates that wait on disk for their replicas.
            Gauge "messina_view_updates_postponed_bytes" = self.postponed_bytes.get(),
            /// Materialized views and global indexes that this node is building.
            Gauge "scylla_view_builder_builds_in_progress" = self.builds.get(),
        };
        [now, self.counters.counts()].concat()
    }
}
