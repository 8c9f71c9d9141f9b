//! The store of one shard: everything it owns, on its own thread.
//!
//! ```text
//!  apply: encode ─► log (one frame) ─► memtable, all in one turn ─► position
//!  responses wait for: durable(position)
//!  run:   wake waiters, limit the size of the log, flushes (oldest sealed memtable first)
//! ```
//!
//! The local store of a node is the same thing with a log of its own.

pub(crate) mod batch;
mod flush;
pub(crate) mod flush_hold;
mod index_read;
mod maintenance;
mod migration;
mod nearest;
mod prefetch;
mod read_threads;
mod reading;
mod reads;
pub(crate) mod replay;
mod shard;
mod slice_backoff;
mod unflushed_sizes;

pub use migration::UnflushedRows;
pub use prefetch::Prefetcher;
pub use reads::{LiveRows, TombstoneMode, WithTombstones};
pub use unflushed_sizes::UnflushedSize;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::task::Poll;
use std::time::Duration;

use backend::Health;
use cql_mutation::{BorrowedBatch, RowMutation};
use cql_types::{ShardId, Space, WriteTime};
use node_env::{Deadline, Metric, Priority, metrics};
use tokio::sync::Notify;

use crate::commitlog::{LogError, LogId, LogOptions, LogPosition, SharedLog, SyncLoop, Waiters};
use crate::disk::DiskSpace;
use crate::error::{StorageError, WriteError};
use crate::memtable::{Memtable, Origin, large_row_bytes};
use crate::metrics::stats::{LogCounters, ShardCounters};
use crate::node::Node;
use crate::read::row_cache::AdmissionSampler;
use crate::read::{MemtableShares, OldStretches};
use crate::scheduling::backpressure::{ADMISSION_TIMEOUT, Admission, MemtableBudget, ShardBacklog};
use crate::scheduling::cpu_priority::Urgency;
use crate::spaces::watermark::WatermarkPin;
use crate::store::batch::{ArchiveTime, WriteBatch};
use crate::store::replay::Replayed;
use shard::{Sealed, Shard};
use slice_backoff::SliceBackoff;

/// The time that is kept for a last sync when a flush has used up the deadline.
const LAST_SYNC: Duration = Duration::from_secs(1);

/// The store of one shard. Cloning shares it; it stays on its thread.
#[derive(Clone)]
pub struct ShardStore {
    shard: Rc<Shard>,
}

/// How a store is doing at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreStatus {
    /// Bytes in memtables that are not flushed yet.
    pub unflushed_bytes: u64,
    /// Sealed memtables waiting to be flushed.
    pub sealed_memtables: usize,
    /// Bytes of commit log segments in use.
    pub log_bytes: u64,
    /// The last accepted position.
    pub accepted: LogPosition,
    /// Up to where everything survives a crash.
    pub durable: LogPosition,
    /// Responses that wait for a sync right now.
    pub waiting: usize,
    /// Why writes are refused until a restart, if they are.
    pub failure: Option<String>,
    /// Why writes are refused until the log gets another segment, if they are.
    pub refusal: Option<String>,
    /// Flushed rows that were found in the row cache since the start.
    pub row_cache_hits: u64,
    /// Those that were found in the engine instead.
    pub row_cache_misses: u64,
}

impl ShardStore {
    /// Begins a batch of prefetches, unless fast paths are off or there is too little in memory.
    #[must_use]
    pub fn prefetcher(&self) -> Option<Prefetcher<'_>> {
        if !self.fast_paths().is_enabled() {
            return None;
        }
        Prefetcher::for_shard(&self.shard)
    }

    pub(crate) fn open(
        node: &Arc<Node>,
        number: ShardId,
        options: LogOptions,
        limit_bytes: u64,
        replayed: Option<Replayed>,
    ) -> Self {
        let id = LogId {
            generation: node.generation,
            shard: number,
        };
        let name = format!("log {id}");
        let log_counters = Arc::new(LogCounters::default());
        let log = Arc::new(SharedLog::new(
            node.log_location(id),
            options,
            node.env.rng(&name),
            Arc::clone(&log_counters),
            node.segments.waker(id),
        ));
        if number == LogId::LOCAL {
            let opened = node.local_log.set(Arc::clone(&log));
            assert!(opened.is_ok(), "the local store is open already");
        } else {
            node.capture.attach(&log);
        }
        node.segments.serve(&log);
        let body = SyncLoop::new(Arc::clone(&log), Arc::clone(&node.env.clock));
        let sync_loop = node
            .env
            .spawn
            .dedicated(&name, Priority::Foreground, Box::new(body));
        let mut sealed = VecDeque::new();
        if let Some(Replayed { memtables, group }) = replayed {
            sealed.extend(memtables.into_iter().map(|memtable| Sealed {
                memtable,
                group: Some(Arc::clone(&group)),
            }));
        }
        let sealed_bytes = sealed.iter().map(|one| one.memtable.bytes() as u64).sum();
        let shard = Shard {
            node: Arc::clone(node),
            sync_waker: sync_loop.waker(),
            sync_loop,
            sync: options.sync,
            budget: MemtableBudget {
                limit_bytes: limit_bytes.max(1),
            },
            active: RefCell::new(node.memtable(Origin::Log(id))),
            sealed: RefCell::new(sealed),
            sealed_bytes: Cell::new(sealed_bytes),
            reported_bytes: Cell::new(0),
            cache_sampler: AdmissionSampler::default(),
            slice_backoff: SliceBackoff::new(),
            memtable_shares: MemtableShares::new(),
            old_stretches: Arc::new(OldStretches::new(&node.engine, &node.row_cache)),
            stored_versions: RefCell::default(),
            key_buffer: Cell::default(),
            attached: RefCell::default(),
            flushed: Cell::new(LogPosition::NONE),
            holds: RefCell::default(),
            must_sync: RefCell::default(),
            waiters: Waiters::default(),
            backlog: ShardBacklog::default(),
            to_sync: Notify::new(),
            to_flush: Notify::new(),
            was_flushed: Notify::new(),
            keeps_failing: Notify::new(),
            flush_error: RefCell::default(),
            counters: ShardCounters::default(),
            activity: node.table_activity.add_shard(),
            requests: node.request_samples.add_shard(),
            log_counters,
            log,
        };
        Self {
            shard: Rc::new(shard),
        }
    }

    /// The maintenance of the store: wakes the sync thread and who waits for durability, keeps the log short, flushes. Its owner runs it as a task
    /// for as long as the store is used; without it nothing is flushed and nobody is woken.
    ///
    /// # Cancel safety
    /// Safe; a flush that was begun ends by itself.
    pub fn run(&self) -> impl Future<Output = ()> + 'static {
        type Task = Pin<Box<dyn Future<Output = ()>>>;
        let mut tasks: [Task; 8] = [
            Box::pin(Rc::clone(&self.shard).wake_sync_thread()),
            Box::pin(Rc::clone(&self.shard).wake_waiters()),
            Box::pin(Rc::clone(&self.shard).limit_log_size()),
            Box::pin(Rc::clone(&self.shard).seal_for_new_indexes()),
            Box::pin(Rc::clone(&self.shard).seal_for_purging()),
            Box::pin(Rc::clone(&self.shard).renew_log()),
            Box::pin(Rc::clone(&self.shard).size_caches_once_full()),
            Box::pin(Rc::clone(&self.shard).flush_sealed()),
        ];
        poll_fn(move |context| {
            for task in &mut tasks {
                // None of them ever ends.
                let _pending = task.as_mut().poll(context);
            }
            Poll::Pending
        })
    }

    /// Waits until there is space for a batch of about so many bytes: in memory and in the log.
    ///
    /// Writes are delayed the longer the more waits to be flushed or compacted. Call it before [`ShardStore::apply`], which refuses what does
    /// not fit.
    ///
    /// # Errors
    /// [`WriteError::Overloaded`] after five seconds at the limit, [`WriteError::Log`]. Nothing has changed.
    ///
    /// # Cancel safety
    /// Safe; the batch counts as refused.
    pub async fn admit(&self, bytes: usize) -> Result<(), WriteError> {
        let rejected = RejectionGuard(&self.shard.counters);
        self.wait_for_capacity(bytes).await?;
        std::mem::forget(rejected);
        Ok(())
    }

    /// Whether [`ShardStore::admit`] would not wait.
    #[must_use]
    pub fn can_admit(&self, bytes: usize) -> bool {
        self.shard.admission() == Admission::Now && self.shard.log.check_space(bytes).is_ok()
    }

    /// Whether [`ShardStore::admit`] would wait for space, and not merely slow the writer down.
    #[must_use]
    pub fn is_full(&self, bytes: usize) -> bool {
        self.shard.admission() == Admission::Wait || !self.has_log_space(bytes)
    }

    async fn wait_for_capacity(&self, bytes: usize) -> Result<(), WriteError> {
        match self.shard.admission() {
            Admission::Now => {}
            Admission::After(delay) => {
                self.shard.counters.delayed.add(1);
                tokio::time::sleep(delay).await;
            }
            Admission::Wait => {
                self.shard.counters.delayed.add(1);
                let wait = self.shard.wait_for_flush();
                if tokio::time::timeout(ADMISSION_TIMEOUT, wait).await.is_err() {
                    return Err(WriteError::Overloaded {
                        unflushed_bytes: self.shard.unflushed_bytes(),
                        limit_bytes: self.shard.budget.limit_bytes,
                    });
                }
            }
        }
        if self.shard.log.check_space(bytes).is_ok() {
            return Ok(());
        }
        let wait = self.shard.wait_for_log(bytes);
        match tokio::time::timeout(ADMISSION_TIMEOUT, wait).await {
            Ok(result) => Ok(result?),
            Err(_) => Ok(self.shard.log.check_space(bytes)?),
        }
    }

    /// The free space of the node's disks. [`ShardStore::apply`] does not look at it: its caller knows what a write is for.
    #[must_use]
    #[inline]
    pub fn disk(&self) -> &DiskSpace {
        &self.shard.node.disk
    }

    /// As [`DiskSpace::check_write`], and counts a refusal.
    ///
    /// # Errors
    /// [`WriteError::DiskFull`].
    pub fn check_disk(&self, adds_data: bool) -> Result<(), WriteError> {
        let checked = self.disk().check_write(adds_data);
        checked.inspect_err(|_| self.shard.counters.rejected.add(1))
    }

    /// Whether the log has room for a batch of so many bytes.
    #[must_use]
    pub fn has_log_space(&self, bytes: usize) -> bool {
        self.shard.log.check_space(bytes).is_ok()
    }

    /// It changes when this node may have lost its last counter totals, so it is a part of their writer ID.
    #[must_use]
    pub fn counter_epoch(&self) -> u32 {
        self.shard.node.counter_epoch.load(Ordering::Acquire)
    }

    /// What all shards of its node share.
    pub(crate) fn node(&self) -> &Arc<Node> {
        &self.shard.node
    }

    /// The most bytes that its memtables may take.
    #[must_use]
    pub fn memtable_bytes(&self) -> u64 {
        self.shard.budget.limit_bytes
    }

    /// What its memtables hold of each space.
    #[must_use]
    pub fn unflushed_sizes(&self) -> BTreeMap<Space, UnflushedSize> {
        let mut sizes = BTreeMap::new();
        unflushed_sizes::add_memtable(&mut sizes, &self.shard.active.borrow());
        for sealed in self.shard.sealed.borrow().iter() {
            unflushed_sizes::add_memtable(&mut sizes, &sealed.memtable);
        }
        sizes
    }

    /// Whether the node's flushes take more of a busy CPU to keep up.
    /// Background writers then yield to clients.
    #[must_use]
    pub fn is_flush_urgent(&self) -> bool {
        self.shard.node.cpu_priority.urgency() > Urgency::NONE
    }

    /// Whether the node's engine follows the table options `compaction`, `compression` and `bloom_filter_fp_chance`.
    #[must_use]
    pub fn supports_table_options(&self) -> bool {
        self.shard.node.has_range_options
    }

    /// Whether its writes are archived for a point-in-time restore.
    #[must_use]
    pub fn is_archived(&self) -> bool {
        self.shard.log.is_captured()
    }

    /// The most bytes that a batch may have.
    #[must_use]
    pub fn batch_max(&self) -> usize {
        self.shard.log.body_max()
    }

    /// Keeps tombstones of a space that are not older than `time` (µs) until the pin is dropped; see [`crate::spaces::watermark`].
    #[must_use]
    pub fn pin_watermark(&self, space: Space, time: WriteTime) -> WatermarkPin {
        self.shard.node.catalogs.watermarks.pin(space, time)
    }

    /// Logs a batch as one frame and makes it visible, all in this turn. It survives a crash once the position is durable.
    ///
    /// # Errors
    /// [`WriteError::Log`], [`WriteError::NotForData`]: nothing has changed.
    pub fn apply(&self, batch: WriteBatch) -> Result<LogPosition, WriteError> {
        let applied = self.shard.apply(batch, &[], false);
        if applied.is_err() {
            self.shard.counters.rejected.add(1);
        }
        applied
    }

    /// As [`ShardStore::apply`], for a batch that is applied again from a Raft log if a crash loses it. Its frame
    /// is synced with the next other frame, when somebody waits for it, or by [`ShardStore::sync_deferred`].
    ///
    /// # Errors
    /// As [`ShardStore::apply`].
    pub fn apply_recoverable(&self, batch: WriteBatch) -> Result<LogPosition, WriteError> {
        let applied = self.shard.apply(batch, &[], true);
        applied.inspect_err(|_| self.shard.counters.rejected.add(1))
    }

    /// Begins the sync of the frames that [`ShardStore::apply_recoverable`] has left pending.
    pub fn sync_deferred(&self) {
        self.shard.end_deferral(LogPosition::MAX);
    }

    /// As [`ShardStore::apply`], for a batch in which some mutations have their own time in the archive of writes.
    ///
    /// # Errors
    /// As [`ShardStore::apply`].
    pub fn apply_dated(
        &self,
        batch: WriteBatch,
        times: &[ArchiveTime],
    ) -> Result<LogPosition, WriteError> {
        debug_assert!(times.is_sorted_by(|a, b| a.mutation < b.mutation));
        let applied = self.shard.apply(batch, times, false);
        let position = applied.inspect_err(|_| self.shard.counters.rejected.add(1))?;
        if let Some(earliest) = times.iter().map(|one| one.time).min() {
            self.shard.log.backdate(earliest);
        }
        Ok(position)
    }

    /// The fast path of [`ShardStore::admit`] and [`ShardStore::apply`] for a mutation of one row.
    /// Returns `None`, and changes nothing, if the write must wait or the row is large.
    ///
    /// # Errors
    /// As [`ShardStore::apply`].
    #[inline]
    pub fn try_apply_row(
        &self,
        space: Space,
        mutation: &RowMutation<'_>,
        assigned: Option<WriteTime>,
    ) -> Result<Option<LogPosition>, WriteError> {
        let (shard, bytes) = (&*self.shard, WriteBatch::bytes_of_row(mutation));
        let is_large =
            mutation.row().as_bytes().len() > large_row_bytes(shard.node.options.part_bytes);
        if is_large || !self.can_admit(bytes) {
            return Ok(None);
        }
        let applied = shard.apply_row(space, mutation, bytes, assigned);
        applied
            .map(Some)
            .inspect_err(|_| shard.counters.rejected.add(1))
    }

    /// As [`ShardStore::try_apply_row`], for borrowed mutations, which become one frame.
    ///
    /// # Errors
    /// As [`ShardStore::apply`].
    ///
    /// # Panics
    /// If `spaces` does not have one space for each mutation.
    pub fn try_apply_borrowed(
        &self,
        spaces: &[Space],
        batch: &BorrowedBatch<'_>,
        assigned: Option<WriteTime>,
    ) -> Result<Option<LogPosition>, WriteError> {
        let (shard, bytes) = (&*self.shard, WriteBatch::bytes_of_borrowed(batch));
        let row_bytes_max = large_row_bytes(shard.node.options.part_bytes);
        let is_large = |one: &RowMutation<'_>| one.row().as_bytes().len() > row_bytes_max;
        if batch.rows().iter().any(is_large) || !self.can_admit(bytes) {
            return Ok(None);
        }
        let applied = shard.apply_borrowed(spaces, batch, bytes, assigned);
        applied
            .map(Some)
            .inspect_err(|_| shard.counters.rejected.add(1))
    }

    /// Has the log synced up to the position that was just applied, in periodic mode too. Until then [`ShardStore::durable`]
    /// waits for this position and all later ones, as in batch mode.
    pub fn require_sync(&self, position: LogPosition) {
        self.shard.require_sync(position);
    }

    /// Waits until everything up to a position survives a crash; in periodic mode only for [`ShardStore::require_sync`].
    ///
    /// # Errors
    /// [`LogError::Unknown`] when the log has failed before: what depends on the position may be lost, or may not.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn durable(&self, position: LogPosition) -> Result<(), LogError> {
        let shard = &self.shard;
        let mut counted = false;
        poll_fn(|context| match shard.is_durable(position) {
            Some(result) => Poll::Ready(result),
            None => {
                if !std::mem::replace(&mut counted, true) {
                    shard.log_counters.waits.add(1);
                    shard.end_deferral(position);
                }
                shard.waiters.add(position, context.waker());
                Poll::Pending
            }
        })
        .await
    }

    /// Whether a response that depends on a position may leave now; what [`ShardStore::durable`] waits for.
    #[must_use]
    #[inline]
    pub fn is_durable(&self, position: LogPosition) -> bool {
        matches!(self.shard.is_durable(position), Some(Ok(())))
    }

    /// The engine's words when its last flush or compaction has failed, most often that the disk is full.
    #[must_use]
    pub fn maintenance_error(&self) -> Option<String> {
        match self.shard.node.engine.health() {
            Health::Ok => None,
            Health::ReadOnly { reason } | Health::Failed { reason } => Some(reason),
        }
    }

    /// Seals the memtable and waits until everything written so far is in the engine.
    ///
    /// # Errors
    /// [`StorageError::Flush`] when flushes have failed for some seconds; they are retried all the same.
    /// [`StorageError::Stopped`] when the store fails to flush and the node is going down.
    ///
    /// # Cancel safety
    /// Safe; the flush goes on.
    pub async fn flush(&self) -> Result<(), StorageError> {
        self.shard.unless_flushes_fail(self.flush_all()).await
    }

    /// Outlasts any number of failed flushes.
    async fn flush_all(&self) -> Result<(), StorageError> {
        self.shard.seal();
        let target = self
            .shard
            .sealed
            .borrow()
            .back()
            .map(|one| Arc::downgrade(&one.memtable));
        match target {
            Some(target) => self.await_flush(target).await,
            None => Ok(()),
        }
    }

    /// The weak reference keeps a later memtable from getting the same address.
    async fn await_flush(&self, target: Weak<Memtable>) -> Result<(), StorageError> {
        loop {
            let flushed = self.shard.was_flushed.notified();
            let waits = self
                .shard
                .sealed
                .borrow()
                .iter()
                .any(|one| Arc::as_ptr(&one.memtable) == target.as_ptr());
            if !waits {
                return Ok(());
            }
            if self.shard.node.flush_workers.is_stopping() {
                return Err(StorageError::Stopped);
            }
            flushed.await;
        }
    }

    /// Flushes, then ends the log after everything accepted is durable; nothing may be applied afterwards.
    ///
    /// # Errors
    /// [`StorageError::Timeout`] when the deadline passes first, as it does on a full disk: the next start replays what is not
    /// flushed. [`StorageError::Stopped`].
    ///
    /// # Cancel safety
    /// Safe to call again.
    pub async fn close(&self, deadline: Deadline) -> Result<(), StorageError> {
        let flushed = match deadline.run(self.flush_all()).await {
            Ok(flushed) => flushed,
            Err(_) => Err(StorageError::Timeout {
                what: "a flush".to_owned(),
            }),
        };
        let log = &self.shard.sync_loop;
        log.stop();
        let last_sync = deadline.or_later(Deadline::after(LAST_SYNC));
        let ended = last_sync.run(log.ended()).await;
        self.shard.waiters.wake_up_to(LogPosition(u64::MAX - 1));
        match ended {
            Ok(_) => flushed,
            Err(_) => Err(StorageError::Timeout {
                what: log.name().to_owned(),
            }),
        }
    }

    /// How the store is doing.
    #[must_use]
    pub fn status(&self) -> StoreStatus {
        let shard = &self.shard;
        StoreStatus {
            unflushed_bytes: shard.unflushed_bytes(),
            sealed_memtables: shard.sealed.borrow().len(),
            log_bytes: shard.log.used_bytes(),
            accepted: shard.log.last(),
            durable: shard.log.durable().max(shard.flushed.get()),
            waiting: shard.waiters.len(),
            failure: shard.log.failure().map(|error| error.to_string()),
            refusal: shard.log.refusal().map(|error| error.to_string()),
            row_cache_hits: shard.counters.row_cache_hits.get(),
            row_cache_misses: shard.counters.row_cache_misses.get(),
        }
    }

    /// Counters of the store.
    #[must_use]
    pub fn counters(&self) -> &ShardCounters {
        &self.shard.counters
    }

    /// Counters of its log.
    #[must_use]
    pub fn log_counters(&self) -> &LogCounters {
        &self.shard.log_counters
    }

    /// The store's metrics.
    #[must_use]
    pub fn metrics(&self) -> Vec<Metric> {
        let (counters, status) = (self.counters(), self.status());
        let now = metrics! {
            /// 1 if the shard accepts writes, 0 if it needs a restart.
            Gauge "messina_shard_writable" = status.failure.is_none(),
            /// Bytes in memtables that are not flushed yet.
            Gauge "messina_memtable_bytes" = status.unflushed_bytes,
            /// Sealed memtables waiting to be flushed.
            Gauge "messina_memtables_sealed" = status.sealed_memtables,
            /// Responses waiting for a commit log sync.
            Gauge "messina_log_waiting" = status.waiting,
            /// Bytes of commit log segments in use.
            Gauge "messina_log_disk_bytes" = status.log_bytes,
            /// Commit log position of the last accepted write since startup.
            Gauge "messina_log_accepted_position" = status.accepted.0,
            /// Commit log position of the last durable write since startup.
            Gauge "messina_log_durable_position" = status.durable.0,
        };
        let for_dashboards = metrics! {
            /// Writes, accepted or rejected.
            Counter "scylla_database_total_writes" = counters.writes.get() + counters.rejected.get(),
            /// Writes rejected.
            Counter "scylla_database_total_writes_failed" = counters.rejected.get(),
            /// Reads started.
            Counter "scylla_database_total_reads" = counters.reads.get(),
            /// Bytes of commit log segments in use.
            Gauge "scylla_commitlog_disk_total_bytes" = status.log_bytes,
        };
        let counts = [counters.counts(), self.log_counters().counts()];
        [now, counts.concat(), for_dashboards].concat()
    }
}

/// Counts a batch that waits for space, unless it is forgotten because there was some: a writer that gives up has
/// written nothing.
struct RejectionGuard<'a>(&'a ShardCounters);

impl Drop for RejectionGuard<'_> {
    fn drop(&mut self) {
        self.0.rejected.add(1);
    }
}
