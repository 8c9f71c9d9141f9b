//! The flush workers of a node: their queues, their threads, and which one gets a job.
//!
//! With concurrent ingests each shard has a worker, whose thread starts with its first job. One more serves the local store
//! and the metadata, so that a schema change does not queue behind a shard's flush. Otherwise that one does everything.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use cql_types::ShardId;
use node_env::{LoopHandle, Priority, Spawn};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use super::flush_job::Job;
use super::flush_loop::FlushLoop;
use crate::error::StorageError;
use crate::flush::FlushContext;
use crate::flush::completion::Completion;
use crate::flush::copy::CopiedRows;
use crate::flush::file_install::FileJob;
use crate::flush::metadata::MetadataChange;
use crate::flush::offload::OffloadedTime;
use crate::flush::range_locks::RangeLocks;
use crate::flush::received_files::{FileImportError, ReceivedFiles};
use crate::garbage::tombstone_gc::TombstoneGc;
use crate::index_build::IndexBuilder;
use crate::memtable::Memtable;
use crate::scheduling::cpu_priority::CpuPriority;

/// Jobs that one worker may have. Each shard has one flush at a time and a node at most 256 shards, so that a flush always finds
/// a place; schema changes and imports beyond it wait outside.
const JOBS_MAX: usize = 1_024;

/// The result of a job that was accepted.
pub(crate) struct Submitted(oneshot::Receiver<Result<(), StorageError>>);

impl Submitted {
    pub(crate) async fn finished(self) -> Result<(), StorageError> {
        self.0.await.unwrap_or(Err(StorageError::Stopped))
    }
}

/// One worker, as others see it.
pub(super) struct Worker {
    number: usize,
    pub(super) queue: Mutex<VecDeque<(Job, Completion)>>,
    permits: Arc<Semaphore>,
    pub(super) cpu_priority: Arc<CpuPriority>,
    thread: OnceLock<LoopHandle>,
}

/// The state that the workers share.
pub(super) struct Shared {
    spawn: Arc<dyn Spawn>,
    /// Each worker gets a copy.
    context: FlushContext,
    of_shards: Vec<Arc<Worker>>,
    /// It is always running, and keeps the timers of background work.
    of_node: Arc<Worker>,
    /// Whose turn it is among equally busy workers.
    turn: AtomicUsize,
    pub(super) locks: RangeLocks,
    /// A whole space stands for the lists of its vector indexes.
    pub(super) list_locks: RangeLocks,
    pub(super) tombstone_gc: Arc<TombstoneGc>,
    pub(super) index_builder: Arc<IndexBuilder>,
    /// The disk space that the running jobs count on.
    pub(super) disk_bytes: AtomicU64,
    /// No job is accepted and no thread starts once it is set. Whoever does either holds `admission`.
    is_stopping: AtomicBool,
    admission: Mutex<()>,
}

impl Shared {
    fn all(&self) -> impl Iterator<Item = &Arc<Worker>> {
        self.of_shards.iter().chain([&self.of_node])
    }

    fn of_shard(&self, shard: ShardId) -> &Arc<Worker> {
        self.of_shards.get(shard.index()).unwrap_or(&self.of_node)
    }

    fn least_busy(&self) -> &Arc<Worker> {
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        let first = turn.checked_rem(self.of_shards.len()).unwrap_or(0);
        let (before, from) = self.of_shards.split_at(first);
        let jobs = |worker: &&Arc<Worker>| JOBS_MAX - worker.permits.available_permits();
        let least = from.iter().chain(before).min_by_key(jobs);
        least.unwrap_or(&self.of_node)
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Acquire)
    }

    /// Lets every worker end after the jobs that it has accepted.
    pub(super) fn stop(&self) {
        let _admission = self.admission.lock();
        self.is_stopping.store(true, Ordering::Release);
        let threads = self.all().filter_map(|worker| worker.thread.get());
        threads.for_each(|thread| thread.waker().wake());
    }

    /// There is more background work than the caller has taken.
    pub(super) fn wake_another(self: &Arc<Self>) {
        if !self.of_shards.is_empty() {
            self.admit(self.least_busy(), || ());
        }
    }

    /// Calls `add` and wakes the worker, unless the node stops.
    fn admit(self: &Arc<Self>, worker: &Arc<Worker>, add: impl FnOnce()) {
        let _admission = self.admission.lock();
        if self.is_stopping() {
            return;
        }
        add();
        let start = || {
            let context = FlushContext {
                cpu_priority: Arc::clone(&worker.cpu_priority),
                offloaded: OffloadedTime::new(&self.context.background),
                ..self.context.clone()
            };
            let (body, waker) = FlushLoop::new(context, Arc::clone(self), Arc::clone(worker));
            // Writes wait for flushes when memory is short, and schema changes for numbers of spaces.
            let name = format!("flush-{}", worker.number);
            let thread = self
                .spawn
                .dedicated(&name, Priority::Foreground, Box::new(body));
            waker.get_or_init(|| thread.waker());
            thread
        };
        worker.thread.get_or_init(start).waker().wake();
    }

    /// A worker has ended, so nobody would do its jobs. It takes no lock, since a thread that cannot start ends in `admit`.
    pub(super) fn refuse_jobs(&self) {
        self.is_stopping.store(true, Ordering::Release);
    }

    pub(super) fn node_priority(&self) -> &CpuPriority {
        &self.context.cpu_priority
    }
}

/// The way to the flush workers; cheap to clone.
#[derive(Clone)]
pub(crate) struct FlushWorkers(Arc<Shared>);

impl FlushWorkers {
    pub(crate) fn start(spawn: &Arc<dyn Spawn>, shards: u32, context: FlushContext) -> Self {
        let worker = |number, cpu_priority| {
            Arc::new(Worker {
                number,
                queue: Mutex::default(),
                permits: Arc::new(Semaphore::new(JOBS_MAX)),
                cpu_priority,
                thread: OnceLock::new(),
            })
        };
        let index_builder = Arc::new(IndexBuilder::new(spawn, shards, context.is_concurrent));
        let (shards, priority) = if context.is_concurrent {
            (shards as usize, Arc::default())
        } else {
            (0, Arc::clone(&context.cpu_priority))
        };
        let shared = Arc::new(Shared {
            spawn: Arc::clone(spawn),
            tombstone_gc: Arc::new(TombstoneGc::new(shards, context.clock.monotonic())),
            index_builder,
            context,
            of_shards: Vec::from_iter((0..shards).map(|shard| worker(shard, Arc::default()))),
            of_node: worker(shards, priority),
            turn: AtomicUsize::new(0),
            locks: RangeLocks::default(),
            list_locks: RangeLocks::default(),
            disk_bytes: AtomicU64::new(0),
            is_stopping: AtomicBool::new(false),
            admission: Mutex::new(()),
        });
        let workers = Self(shared);
        workers.wake();
        workers
    }

    /// The urgency of the worker that flushes for a shard, or for the local store.
    pub(crate) fn cpu_priority(&self, shard: ShardId) -> &CpuPriority {
        &self.0.of_shard(shard).cpu_priority
    }

    /// Merges a memtable of a shard, or of the local store, into the engine; durable and visible when it returns.
    pub(crate) async fn flush(
        &self,
        shard: ShardId,
        memtable: Arc<Memtable>,
    ) -> Result<(), StorageError> {
        self.begin_flush(shard, memtable).await.finished().await
    }

    /// As [`FlushWorkers::flush`], for a caller that flushes several shards at a time.
    pub(crate) async fn begin_flush(&self, shard: ShardId, memtable: Arc<Memtable>) -> Submitted {
        self.submit(self.0.of_shard(shard), Job::Flush(memtable))
            .await
    }

    /// As [`FlushWorkers::flush`], for a memtable of no shard.
    pub(crate) async fn import(&self, memtable: Arc<Memtable>) -> Result<(), StorageError> {
        self.run(self.0.least_busy(), Job::Flush(memtable)).await
    }

    /// Writes stored rows into the engine; durable and visible when it returns. Those that are or meet large rows are added to
    /// `large` instead, which the caller must flush.
    pub(crate) async fn copy(
        &self,
        rows: CopiedRows,
        large: Memtable,
    ) -> Result<Memtable, StorageError> {
        let (sender, filled) = oneshot::channel();
        let job = Job::Copy(rows, Box::new((large, sender)));
        self.run(self.0.least_busy(), job).await?;
        filled.await.map_err(|_| StorageError::Stopped)
    }

    /// Installs the files of another node below this node's rows, which pass through `memtable`;
    /// durable and visible when it returns.
    pub(crate) async fn install_files(
        &self,
        files: ReceivedFiles,
        memtable: Memtable,
    ) -> Result<(), FileImportError> {
        let (declined, why) = oneshot::channel();
        let job = Job::Files(Box::new(FileJob {
            files,
            memtable,
            declined,
        }));
        match self.run(self.0.least_busy(), job).await {
            Ok(()) => why
                .await
                .map_or(Ok(()), |why| Err(FileImportError::NeedsRows(why))),
            // Rows are merged with what is left.
            Err(error) if error.is_damage_or_loss() => {
                Err(FileImportError::NeedsRows("it is damaged on this node"))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Changes entries of the store; durable when it returns.
    pub(crate) async fn store(&self, change: MetadataChange) -> Result<(), StorageError> {
        self.run(&self.0.of_node, Job::Store(change)).await
    }

    /// Deletes those of these keys that cannot be read because of a loss.
    pub(crate) async fn erase_outdated(&self, keys: Range<Vec<u8>>) -> Result<(), StorageError> {
        self.run(self.0.least_busy(), Job::EraseOutdated(keys))
            .await
    }

    /// Writes the metadata among these keys again from memory, but for the repair marks.
    pub(crate) async fn rewrite_metadata(&self, keys: Range<Vec<u8>>) -> Result<(), StorageError> {
        self.run(&self.0.of_node, Job::RewriteMetadata(keys)).await
    }

    /// Looks at all partitions whose tombstones may go by now.
    pub(crate) async fn purge_tombstones(&self) -> Result<(), StorageError> {
        let request = |done| self.0.tombstone_gc.request(done);
        let worker = &self.0.of_node;
        let permit = Arc::clone(&worker.permits).acquire_owned().await;
        self.accept(worker, permit.ok(), request).finished().await
    }

    /// Gives the next space that is due its compression dictionary.
    pub(crate) async fn train_dictionary(&self) -> Result<(), StorageError> {
        self.run(self.0.least_busy(), Job::TrainDictionary).await
    }

    /// Has something small written, without waiting for it. Does nothing if the queue is full, since other writes come then.
    pub(crate) fn probe(&self) {
        let worker = &self.0.of_node;
        let permit = Arc::clone(&worker.permits).try_acquire_owned();
        // Every change includes the position of the local store's log.
        let job = Job::Store(MetadataChange::new([]));
        self.accept(worker, permit.ok(), |done| {
            worker.queue.lock().push_back((job, done));
        });
    }

    /// The catalog of indexes or of compression has changed, or postings are lost.
    pub(crate) fn wake(&self) {
        self.0.admit(&self.0.of_node, || ());
    }

    /// Whether new jobs are refused.
    pub(crate) fn is_stopping(&self) -> bool {
        self.0.is_stopping()
    }

    /// Lets every worker end after the jobs that it has accepted, and returns their threads.
    ///
    /// [`LoopHandle::stop`] would not do: it ends a loop that is idle, also one that waits for a lock.
    pub(crate) fn stop(&self) -> impl Iterator<Item = &LoopHandle> {
        self.0.stop();
        self.0.all().filter_map(|worker| worker.thread.get())
    }

    async fn run(&self, worker: &Arc<Worker>, job: Job) -> Result<(), StorageError> {
        self.submit(worker, job).await.finished().await
    }

    async fn submit(&self, worker: &Arc<Worker>, job: Job) -> Submitted {
        let permit = Arc::clone(&worker.permits).acquire_owned().await;
        self.accept(worker, permit.ok(), |done| {
            worker.queue.lock().push_back((job, done));
        })
    }

    /// Without a permit, or when the node stops, the result is [`StorageError::Stopped`].
    fn accept(
        &self,
        worker: &Arc<Worker>,
        permit: Option<OwnedSemaphorePermit>,
        add: impl FnOnce(Completion),
    ) -> Submitted {
        let (sender, result) = oneshot::channel();
        if let Some(permit) = permit {
            let done = Completion {
                sender,
                _permit: permit,
            };
            self.0.admit(worker, || add(done));
        }
        Submitted(result)
    }
}
