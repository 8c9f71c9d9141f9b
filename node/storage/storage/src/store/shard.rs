//! A store's state, and the operations that run within one turn of its shard.

use std::cell::{Cell, LazyCell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::ops::Deref;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::task::Poll;

use backend::ReadOptions;
use cql_mutation::{BorrowedBatch, Mutation, MutationHeader, RowMutation};
use cql_types::{Partitioner, Space, WriteTime};
use node_env::{LoopHandle, Waker};
use smallvec::SmallVec;
use tokio::sync::Notify;

use super::batch::{ArchiveTime, WriteBatch};
use super::flush_hold::FlushHold;
use super::slice_backoff::SliceBackoff;
use crate::commitlog::{LogError, LogId, LogPosition, SharedLog, SyncMode, Waiters};
use crate::error::{StorageError, WriteError};
use crate::layout::key::SpaceToken;
use crate::layout::long_keys::Reader;
use crate::layout::metadata_keys::MetadataKey;
use crate::layout::value::decode_number;
use crate::memtable::{Memtable, Origin, PREFETCH_BATCH, large_row_bytes};
use crate::metrics::request_samples::RequestSampler;
use crate::metrics::stats::{LogCounters, ShardCounters};
use crate::metrics::table_activity::{Operation, ShardActivity};
use crate::node::{Node, ReplayGroup};
use crate::read::incomplete_rows::request_reader;
use crate::read::row_cache::AdmissionSampler;
use crate::read::{MemtableShares, OldStretches, StoredVersions};
use crate::scheduling::backpressure::{Admission, MemtableBudget, ShardBacklog};
use crate::scheduling::cpu_priority::Urgency;

/// The row cache is resized when a shard's memtables have changed by this much; evicting as much takes about 0.1 ms.
const RESIZE_STEP_BYTES: u64 = 256 << 10;

/// A memtable that takes no more writes.
#[derive(Clone)]
pub(super) struct Sealed {
    pub(super) memtable: Arc<Memtable>,
    /// Whom to tell that it is flushed, if it came from older logs.
    pub(super) group: Option<Arc<ReplayGroup>>,
}

/// The parts of a store.
pub(super) struct Shard {
    pub(super) node: Arc<Node>,
    pub(super) log: Arc<SharedLog>,
    pub(super) sync_loop: LoopHandle,
    pub(super) sync_waker: Waker,
    pub(super) sync: SyncMode,
    pub(super) budget: MemtableBudget,
    pub(super) backlog: ShardBacklog,
    pub(super) active: RefCell<Memtable>,
    /// Oldest first.
    pub(super) sealed: RefCell<VecDeque<Sealed>>,
    pub(super) sealed_bytes: Cell<u64>,
    /// The bytes of its memtables, as the row cache knows them.
    pub(super) reported_bytes: Cell<u64>,
    pub(super) cache_sampler: AdmissionSampler,
    pub(super) slice_backoff: SliceBackoff,
    pub(super) memtable_shares: MemtableShares,
    pub(super) old_stretches: Arc<OldStretches>,
    pub(super) stored_versions: RefCell<StoredVersions>,
    /// Spares each direct read the allocation of its partition's prefix.
    pub(super) key_buffer: Cell<Vec<u8>>,
    /// What other shards had accepted for tablets that are here now. Who made a memtable flushes it, and then it is gone.
    pub(super) attached: RefCell<Vec<Weak<Memtable>>>,
    /// Everything up to here is in the engine.
    pub(super) flushed: Cell<LogPosition>,
    /// Each delays the flush of what follows its position.
    pub(super) holds: RefCell<Vec<(LogPosition, FlushHold)>>,
    /// In periodic mode, the positions that must be synced all the same, ascending.
    pub(super) must_sync: RefCell<VecDeque<LogPosition>>,
    pub(super) waiters: Waiters,
    /// The sync thread has work.
    pub(super) to_sync: Notify,
    /// A memtable was sealed.
    pub(super) to_flush: Notify,
    /// A memtable was flushed.
    pub(super) was_flushed: Notify,
    /// A flush has failed, as have all for some seconds; and its error.
    pub(super) keeps_failing: Notify,
    pub(super) flush_error: RefCell<String>,
    pub(super) counters: ShardCounters,
    pub(super) activity: ShardActivity,
    pub(super) requests: RequestSampler,
    pub(super) log_counters: Arc<LogCounters>,
}

/// The position up to which a snapshot has a commit log.
pub(super) fn flushed_position(snapshot: &Reader, log: LogId) -> Result<Option<u64>, StorageError> {
    let flushed = snapshot.get(&MetadataKey::Flushed(log).encode())?;
    flushed.as_deref().map(decode_number).transpose()
}

/// Lets the cache misses of the partitions of a batch overlap. Merging would take them one after the other.
fn prefetch(memtable: &Memtable, mutations: &[(Space, Mutation)]) {
    for chunk in mutations.chunks(PREFETCH_BATCH) {
        let mut keys: SmallVec<SpaceToken, PREFETCH_BATCH> = SmallVec::new();
        for (space, mutation) in chunk {
            let key = SpaceToken::new(*space, mutation.token);
            memtable.prefetch_index(key);
            keys.push(key);
        }
        memtable.prefetch_partitions(&keys);
    }
}

impl Shard {
    /// A batch that `is_recoverable` from a Raft log gets no sync of its own until somebody waits for it.
    pub(super) fn apply(
        &self,
        mut batch: WriteBatch,
        times: &[ArchiveTime],
        is_recoverable: bool,
    ) -> Result<LogPosition, WriteError> {
        if let Some((space, _)) = batch
            .mutations
            .iter()
            .find(|(space, _)| !space.is_for_data())
        {
            return Err(WriteError::NotForData { space: *space });
        }
        // A frame in the log whose rows are half in memory would be read differently after a restart.
        let _whole = self.node.env.fail_stop.guard("applying a write");
        let most = batch.encoded_len() + times.len() * ArchiveTime::BYTES;
        let mut long = Vec::new();
        let (position, wake) = match batch.share_long(large_row_bytes(self.node.options.part_bytes))
        {
            None => self
                .log
                .append_frame(most, Vec::new(), is_recoverable, |out| {
                    batch.encode(out);
                    ArchiveTime::encode_all(times, out);
                })?,
            Some(mut body) => {
                ArchiveTime::encode_all(times, &mut body.bytes);
                long = body.cells;
                let write = |out: &mut Vec<u8>| out.extend_from_slice(&body.bytes);
                self.log.append(most, body.shared, write)?
            }
        };
        let mut long = long.into_iter();
        if wake {
            self.to_sync.notify_one();
        }
        {
            let mut active = self.active.borrow_mut();
            if let Some(assigned) = batch.assigned {
                active.assigned(assigned);
            }
            self.counters.writes.add(1);
            self.counters.mutations.add(batch.mutations.len() as u64);
            if batch.mutations.len() > 1 && active.is_worth_prefetching() {
                prefetch(&active, &batch.mutations);
            }
            for (
                space,
                Mutation {
                    table,
                    key,
                    token,
                    update,
                    partitioner,
                },
            ) in batch.mutations
            {
                let long = long.next().unwrap_or_default();
                let _timer = self.activity.begin(table, Operation::Write);
                self.requests.count(table, || token);
                // The tables of a shard are logs and queues, whose rows are soon deleted and would only fill the memtable.
                let is_trimmed =
                    partitioner == Partitioner::FixedShard && !update.tombstones.is_empty();
                self.backlog.note_write(&self.node.backlog, space, token);
                active.merge(space, token, key, update, long, position);
                if is_trimmed {
                    active.drop_shadowed_rows(space, token);
                }
            }
        }
        self.finish_write();
        Ok(position)
    }

    /// As [`Shard::apply`], for a mutation of one row that is not large. `bytes` is its size in the log.
    pub(super) fn apply_row(
        &self,
        space: Space,
        mutation: &RowMutation<'_>,
        bytes: usize,
        assigned: Option<WriteTime>,
    ) -> Result<LogPosition, WriteError> {
        if !space.is_for_data() {
            return Err(WriteError::NotForData { space });
        }
        let _whole = self.node.env.fail_stop.guard("applying a write");
        let write = |out: &mut Vec<u8>| WriteBatch::encode_row(space, mutation, assigned, out);
        let (position, wake) = self.log.append(bytes, Vec::new(), write)?;
        if wake {
            self.to_sync.notify_one();
        }
        self.counters.writes.add(1);
        self.counters.mutations.add(1);
        {
            let mut active = self.active.borrow_mut();
            if let Some(assigned) = assigned {
                active.assigned(assigned);
            }
            let MutationHeader { table, token, .. } = *mutation.header();
            let _timer = self.activity.begin(table, Operation::Write);
            self.requests.count(table, || token);
            self.backlog.note_write(&self.node.backlog, space, token);
            active.merge_row(space, mutation, position);
        }
        self.finish_write();
        Ok(position)
    }

    /// As [`Shard::apply_row`], for borrowed mutations. `spaces` has one for each of them.
    pub(super) fn apply_borrowed(
        &self,
        spaces: &[Space],
        batch: &BorrowedBatch<'_>,
        bytes: usize,
        assigned: Option<WriteTime>,
    ) -> Result<LogPosition, WriteError> {
        assert_eq!(
            spaces.len(),
            batch.mutations().len(),
            "each mutation needs one space"
        );
        if let Some(space) = spaces.iter().find(|space| !space.is_for_data()) {
            return Err(WriteError::NotForData { space: *space });
        }
        let _whole = self.node.env.fail_stop.guard("applying a write");
        let write = |out: &mut Vec<u8>| WriteBatch::encode_borrowed(spaces, batch, assigned, out);
        let (position, wake) = self.log.append(bytes, Vec::new(), write)?;
        if wake {
            self.to_sync.notify_one();
        }
        self.counters.writes.add(1);
        self.counters.mutations.add(spaces.len() as u64);
        self.counters.direct_batches.add(1);
        {
            let mut active = self.active.borrow_mut();
            if let Some(assigned) = assigned {
                active.assigned(assigned);
            }
            for (&space, mutation) in spaces.iter().zip(batch.mutations()) {
                let MutationHeader { table, token, .. } = *mutation.header();
                let _timer = self.activity.begin(table, Operation::Write);
                self.requests.count(table, || token);
                self.backlog.note_write(&self.node.backlog, space, token);
                active.merge_rows(space, &mutation, position);
            }
        }
        self.finish_write();
        Ok(position)
    }

    /// Seals the memtable if a write has filled it, and tells the row cache of its growth.
    #[inline]
    fn finish_write(&self) {
        let is_full = {
            let active = self.active.borrow();
            self.budget.is_full(active.bytes() as u64)
                || active.has_heavy_partition()
                || active.postings().is_full
        };
        if is_full {
            self.seal();
        }
        self.resize_row_cache();
    }

    /// Puts the active memtable behind the sealed ones and begins a new one.
    pub(super) fn seal(&self) {
        if !self.active.borrow().is_empty() {
            self.seal_even_if_empty();
        }
    }

    pub(super) fn seal_even_if_empty(&self) {
        // The flush frees segments, for which no frame should be left pending.
        self.end_deferral(LogPosition::MAX);
        let mut active = self.active.borrow_mut();
        let new = self.node.memtable(active.origin());
        let memtable = Arc::new(std::mem::replace(&mut *active, new));
        self.sealed_bytes
            .set(self.sealed_bytes.get() + memtable.bytes() as u64);
        self.sealed.borrow_mut().push_back(Sealed {
            memtable,
            group: None,
        });
        self.backlog.clear();
        self.counters.seals.add(1);
        self.to_flush.notify_one();
    }

    pub(super) fn unflushed_bytes(&self) -> u64 {
        self.sealed_bytes.get() + self.active.borrow().bytes() as u64
    }

    /// After its memtables have grown or shrunk.
    #[inline]
    pub(super) fn resize_row_cache(&self) {
        let (before, now) = (self.reported_bytes.get(), self.unflushed_bytes());
        if before.abs_diff(now) >= RESIZE_STEP_BYTES {
            self.reported_bytes.set(now);
            self.node.row_cache.resize(before, now);
            self.node.disk.unflushed_changed(before, now);
        }
    }

    pub(super) fn admission(&self) -> Admission {
        let backlog = self.node.backlog.permille();
        let unflushed_bytes = self.unflushed_bytes();
        let pressure = self.budget.pressure(unflushed_bytes, backlog);
        let urgency = Urgency::of_pressure(pressure);
        if urgency > Urgency::NONE {
            self.node.cpu_priority.raise(urgency);
            let flush_workers = &self.node.flush_workers;
            flush_workers
                .cpu_priority(self.log.id().shard)
                .raise(urgency);
        }
        let own_backlog = self.backlog.permille(&self.node.backlog);
        match self.budget.admission(unflushed_bytes, own_backlog) {
            Admission::After(_) if self.must_release_memory(unflushed_bytes) => Admission::Wait,
            admission => admission,
        }
    }

    /// A node above its memory budget holds its memtables to half of their limit, except those of
    /// the local store, which consensus needs.
    #[cold]
    fn must_release_memory(&self, unflushed_bytes: u64) -> bool {
        self.node.env.memory.is_exceeded()
            && unflushed_bytes > self.budget.limit_bytes / 2
            && self.log.id().shard != LogId::LOCAL
    }

    /// Whether a [`FlushHold`] delays the flush of a memtable.
    pub(super) fn is_held(&self, memtable: &Memtable) -> bool {
        let can_wait = || self.admission() != Admission::Wait && self.log.refusal().is_none();
        let holds = self.holds.borrow();
        matches!(memtable.origin(), Origin::Log(_))
            && (holds.iter()).any(|(last, hold)| *last < memtable.last() && hold.delays(can_wait()))
    }

    pub(super) async fn wait_for_flush(&self) {
        loop {
            let flushed = self.was_flushed.notified();
            if self.admission() != Admission::Wait {
                return;
            }
            // A large limit is many memtables away from a small one: what is there goes first.
            self.seal();
            flushed.await;
        }
    }

    /// Waits for something that takes a flush, unless flushes keep failing.
    pub(super) async fn unless_flushes_fail(
        &self,
        wait: impl Future<Output = Result<(), StorageError>>,
    ) -> Result<(), StorageError> {
        let (mut wait, mut failed) = (pin!(wait), pin!(self.keeps_failing.notified()));
        poll_fn(|context| match wait.as_mut().poll(context) {
            Poll::Pending => failed.as_mut().poll(context).map(|()| {
                Err(StorageError::Flush {
                    directory: self.node.options.directory.clone(),
                    why: self.flush_error.borrow().clone(),
                })
            }),
            done @ Poll::Ready(_) => done,
        })
        .await
    }

    pub(super) async fn wait_for_log(&self, bytes: usize) -> Result<(), LogError> {
        loop {
            let changed = self.log.space_changed.notified();
            match self.log.check_space(bytes) {
                Err(LogError::NoSpace { cause: None }) => changed.await,
                result => return result,
            }
        }
    }

    /// Begins the sync of the deferred frames if a position needs one of them.
    #[inline]
    pub(super) fn end_deferral(&self, position: LogPosition) {
        if self.log.end_deferral(position) {
            self.to_sync.notify_one();
        }
    }

    pub(super) fn require_sync(&self, position: LogPosition) {
        if self.sync == SyncMode::Batch {
            return;
        }
        self.first_required_sync(self.log.durable());
        self.must_sync.borrow_mut().push_back(position);
        if self.log.request_sync() {
            self.to_sync.notify_one();
        }
    }

    fn first_required_sync(&self, durable: LogPosition) -> Option<LogPosition> {
        let mut positions = self.must_sync.borrow_mut();
        while positions
            .pop_front_if(|position| *position <= durable)
            .is_some()
        {}
        positions.front().copied()
    }

    /// `None` while the position is on its way.
    #[inline]
    pub(super) fn is_durable(&self, position: LogPosition) -> Option<Result<(), LogError>> {
        let durable = self.log.durable().max(self.flushed.get());
        if position <= durable {
            return Some(Ok(()));
        }
        match (self.log.failure(), self.sync) {
            (Some(cause), _) => Some(Err(LogError::Unknown { cause })),
            (None, SyncMode::Periodic(_)) => self
                .first_required_sync(durable)
                .is_none_or(|first| position < first)
                .then_some(Ok(())),
            (None, SyncMode::Batch) => None,
        }
    }

    /// Calls `body` with the memtables, newest first, and the snapshot of the engine that goes with them.
    ///
    /// The snapshot is nonblocking. A read that needs the disk goes to `read_threads`.
    pub(super) fn with_memtables<T>(
        &self,
        bypass_cache: bool,
        body: impl FnOnce(&[&Memtable], Reader) -> Result<T, StorageError>,
    ) -> Result<T, StorageError> {
        let options = ReadOptions {
            nonblocking: true,
            bypass_cache,
        };
        let attached = self.attached_memtables();
        let snapshot = request_reader(&*self.node.engine, &self.node.catalogs.spaces, options);
        self.with_memtables_beside(attached, snapshot, flushed_position, body)
    }

    /// As [`Self::with_memtables`], but it may take the snapshot only once `body` uses it.
    #[inline]
    pub(super) fn with_lazy_snapshot<T>(
        &self,
        bypass_cache: bool,
        body: impl FnOnce(&[&Memtable], &dyn Deref<Target = Reader>) -> Result<T, StorageError>,
    ) -> Result<T, StorageError> {
        // Whether a memtable that is being flushed may be read depends on the snapshot.
        if !self.sealed.borrow().is_empty() || !self.attached.borrow().is_empty() {
            return self
                .with_memtables(bypass_cache, |memtables, reader| body(memtables, &&reader));
        }
        let options = ReadOptions {
            nonblocking: true,
            bypass_cache,
        };
        let reader = LazyCell::new(|| {
            request_reader(&*self.node.engine, &self.node.catalogs.spaces, options)
        });
        let active = self.active.borrow();
        body(&[&*active], &reader)
    }

    /// As [`Self::with_memtables`], beside a snapshot since which no memtable has left the shard.
    /// `attached` is older than the snapshot, and `flushed` is as [`flushed_position`].
    #[inline]
    pub(super) fn with_memtables_beside<T>(
        &self,
        attached: Vec<Arc<Memtable>>,
        snapshot: Reader,
        flushed: impl Fn(&Reader, LogId) -> Result<Option<u64>, StorageError>,
        body: impl FnOnce(&[&Memtable], Reader) -> Result<T, StorageError>,
    ) -> Result<T, StorageError> {
        let done = {
            let (active, sealed) = (self.active.borrow(), self.sealed.borrow());
            let mut memtables: SmallVec<&Memtable, 4> = SmallVec::new();
            memtables.push(&active);
            for memtable in sealed
                .iter()
                .rev()
                .map(|one| &one.memtable)
                .chain(&attached)
            {
                if !memtable.is_outdated(|log| flushed(&snapshot, log))? {
                    memtables.push(memtable);
                }
            }
            body(&memtables, snapshot)
        };
        for memtable in attached {
            // The last holder frees it, and that takes long.
            if let Some(memtable) = Arc::into_inner(memtable) {
                self.free(Arc::new(memtable));
            }
        }
        done
    }

    /// The memtables of other shards that are not flushed yet. What is flushed is found in the engine by a snapshot that is
    /// taken after this.
    pub(super) fn attached_memtables(&self) -> Vec<Arc<Memtable>> {
        let mut attached = self.attached.borrow_mut();
        let alive: Vec<_> = attached.iter().filter_map(Weak::upgrade).collect();
        if alive.len() < attached.len() {
            attached.retain(|one| one.strong_count() > 0);
        }
        alive
    }

    /// Frees what belongs to a flushed memtable, on another thread: it may take long.
    pub(super) fn free(&self, memtable: Arc<Memtable>) {
        let priority = Arc::clone(&self.node.cpu_priority);
        let job = Box::new(move || memtable.free(&priority));
        let spawn = &self.node.env.spawn;
        if let Err(error) = spawn.offload_job("drop a flushed memtable", job) {
            tracing::debug!(error = %error, "failed to offload; freeing a flushed memtable on its shard");
        }
    }
}
