//! The flush worker: its loop and its job queue.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use node_env::{Loop, LoopPoll, Phase, Stopwatch, Waker, injected_bug};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use super::copy::{CopiedRows, RowCopy};
use super::dictionaries::{Training, train_next};
use super::erase::EraseOutdated;
use super::index_build::IndexBuilder;
use super::memtable::MemtableFlush;
use super::metadata::MetadataChange;
use super::tombstone_gc::TombstoneGc;
use super::{FlushContext, FlushJob, Step};
use crate::cpu_priority::Urgency;
use crate::error::StorageError;
use crate::memtable::Memtable;

/// Jobs that may wait. Each shard has one flush here and a node at most 256 shards, so that a flush always finds a place;
/// schema changes and imports beyond it wait outside.
const JOBS_MAX: usize = 1_024;

/// How often an index build looks whether a full disk has space again.
const DISK_WAIT: Duration = Duration::from_secs(1);

/// Work for the flush worker. It is begun only when its turn comes.
enum Job {
    Flush(Arc<Memtable>),
    Copy(CopiedRows, Box<(Memtable, oneshot::Sender<Memtable>)>),
    Store(MetadataChange),
    EraseOutdated(Range<Vec<u8>>),
    TrainDictionary,
    TombstoneGc,
}

/// The waiter for a job, and the place that the job takes until then.
pub(super) struct Completion {
    sender: oneshot::Sender<Result<(), StorageError>>,
    _permit: OwnedSemaphorePermit,
}

impl Completion {
    pub(super) fn complete(self, result: Result<(), StorageError>) {
        // The caller may have gone; the work is done all the same.
        drop(self.sender.send(result));
    }
}

#[derive(Default)]
struct Queue {
    jobs: VecDeque<(Job, Completion)>,
    /// Set when the loop has ended: nobody would do the jobs.
    is_closed: bool,
}

/// The way to the flush worker; cheap to clone.
#[derive(Clone)]
pub(crate) struct FlushWorker {
    queue: Arc<Mutex<Queue>>,
    permits: Arc<Semaphore>,
    waker: Waker,
}

impl FlushWorker {
    /// Merges a memtable into the engine; durable and visible when it returns.
    pub(crate) async fn flush(&self, memtable: Arc<Memtable>) -> Result<(), StorageError> {
        self.run(Job::Flush(memtable)).await
    }

    /// Writes stored rows into the engine; durable and visible when it returns. Those that are or meet large rows are added to
    /// `large` instead, which the caller must flush.
    pub(crate) async fn copy(
        &self,
        rows: CopiedRows,
        large: Memtable,
    ) -> Result<Memtable, StorageError> {
        let (sender, filled) = oneshot::channel();
        self.run(Job::Copy(rows, Box::new((large, sender)))).await?;
        filled.await.map_err(|_| StorageError::Stopped)
    }

    /// Changes entries of the store; durable when it returns.
    pub(crate) async fn store(&self, change: MetadataChange) -> Result<(), StorageError> {
        self.run(Job::Store(change)).await
    }

    /// Deletes those of these keys that cannot be read because of a loss.
    pub(crate) async fn erase_outdated(&self, keys: Range<Vec<u8>>) -> Result<(), StorageError> {
        self.run(Job::EraseOutdated(keys)).await
    }

    /// Looks at all partitions whose tombstones may go by now.
    pub(crate) async fn purge_tombstones(&self) -> Result<(), StorageError> {
        self.run(Job::TombstoneGc).await
    }

    /// Gives the next space that is due its compression dictionary.
    pub(crate) async fn train_dictionary(&self) -> Result<(), StorageError> {
        self.run(Job::TrainDictionary).await
    }

    /// Has something small written, without waiting for it. Does nothing if the queue is full, since other writes come then.
    pub(crate) fn probe(&self) {
        let Ok(permit) = Arc::clone(&self.permits).try_acquire_owned() else {
            return;
        };
        let done = Completion {
            sender: oneshot::channel().0,
            _permit: permit,
        };
        // Every change includes the position of the local store's log.
        let job = Job::Store(MetadataChange::new([]));
        self.queue.lock().jobs.push_back((job, done));
        self.waker.wake();
    }

    /// The catalog of indexes or of compression has changed.
    pub(crate) fn wake(&self) {
        self.waker.wake();
    }

    async fn run(&self, job: Job) -> Result<(), StorageError> {
        let permit = Arc::clone(&self.permits).acquire_owned().await;
        let (sender, result) = oneshot::channel();
        let done = Completion {
            sender,
            _permit: permit.map_err(|_| StorageError::Stopped)?,
        };
        {
            let mut queue = self.queue.lock();
            if queue.is_closed {
                return Err(StorageError::Stopped);
            }
            queue.jobs.push_back((job, done));
        }
        self.waker.wake();
        result.await.unwrap_or(Err(StorageError::Stopped))
    }
}

/// The body of the flush worker.
pub(crate) struct FlushLoop {
    context: FlushContext,
    queue: Arc<Mutex<Queue>>,
    active: VecDeque<(Box<dyn FlushJob>, Completion)>,
    /// **The exclusiveness of the flush worker**: no job begins while so many are in progress.
    slots: usize,
    job_age: Stopwatch,
    /// The last job failed for lack of disk space.
    has_run_out: bool,
    /// Merges when no job does.
    tombstone_gc: TombstoneGc,
    /// Merges when neither does.
    index_builder: IndexBuilder,
}

impl FlushLoop {
    /// The loop, and how to reach it once it was started and its waker is known.
    pub(crate) fn new(context: FlushContext) -> (Self, impl FnOnce(Waker) -> FlushWorker) {
        let queue = Arc::new(Mutex::new(Queue::default()));
        let shared = Arc::clone(&queue);
        let slots = if injected_bug!(context.bugs, ConcurrentFlushes) {
            2
        } else {
            1
        };
        let body = Self {
            tombstone_gc: TombstoneGc::new(&context),
            index_builder: IndexBuilder::default(),
            context,
            queue,
            active: VecDeque::new(),
            slots,
            job_age: Stopwatch::start(),
            has_run_out: false,
        };
        (body, move |waker| FlushWorker {
            queue: shared,
            permits: Arc::new(Semaphore::new(JOBS_MAX)),
            waker,
        })
    }

    /// Merges that have begun.
    fn in_flight(&self) -> usize {
        self.active.len()
            + usize::from(self.tombstone_gc.is_merging())
            + usize::from(self.index_builder.is_merging())
    }

    /// Takes a job, and makes room for it on the disk.
    fn next_job(&mut self) -> Option<(Job, Completion)> {
        let (job, done) = self.queue.lock().jobs.pop_front()?;
        let bytes = match &job {
            Job::Flush(memtable) => memtable.bytes() as u64,
            // Imports are refused before the node is full.
            Job::Copy(..)
            | Job::Store(_)
            | Job::EraseOutdated(_)
            | Job::TrainDictionary
            | Job::TombstoneGc => 0,
        };
        if std::mem::take(&mut self.has_run_out) {
            self.context.disk.make_more_room(bytes);
        } else {
            self.context.disk.make_room(bytes);
        }
        Some((job, done))
    }

    fn begin_jobs(&mut self, phase: Phase) {
        let may_build = phase == Phase::Running && !self.context.disk.is_full();
        if self.in_flight() == 0 && may_build && self.index_builder.is_starved() {
            self.index_builder.begin(&mut self.context);
        }
        let is_free = self.in_flight() == 0;
        if is_free && phase == Phase::Running && self.tombstone_gc.is_behind_flushes(&self.context)
        {
            return;
        }
        while self.in_flight() < self.slots
            && let Some((job, done)) = self.next_job()
        {
            let job: Box<dyn FlushJob> = match job {
                Job::Flush(memtable) => Box::new(MemtableFlush::new(memtable, &self.context)),
                Job::Copy(rows, large) => Box::new(RowCopy::new(rows, *large, &self.context)),
                Job::Store(change) => Box::new(change),
                Job::EraseOutdated(keys) => Box::new(EraseOutdated::new(keys, &self.context)),
                Job::TrainDictionary => Box::new(Training),
                Job::TombstoneGc => {
                    self.tombstone_gc.request(done);
                    continue;
                }
            };
            self.active.push_back((job, done));
            self.job_age = Stopwatch::start();
            self.index_builder.jobs += 1;
        }
    }

    /// Between two steps of a merge: raises its urgency for those who wait.
    fn give_way(&self, phase: Phase) {
        let priority = &self.context.cpu_priority;
        let waiting = self
            .queue
            .lock()
            .jobs
            .iter()
            .map(|(job, _)| match job {
                // Schema changes wait for these.
                Job::Store(_) => Urgency::HIGH,
                _ => Urgency::LOW,
            })
            .max();
        match phase {
            Phase::Stopping => priority.raise(Urgency::BEHIND),
            Phase::Running => priority.raise(waiting.unwrap_or(Urgency::NONE)),
        }
        if !self.active.is_empty() {
            priority.raise(Urgency::of_age(self.job_age.elapsed()));
        }
        // Some steps read many entries that their sink does not count.
        priority.yield_unless_behind();
    }

    /// Does a bit of background work, or says when to come again.
    fn poll_background(&mut self) -> LoopPoll {
        if self.index_builder.is_merging() {
            self.index_builder.step(&self.context);
            return LoopPoll::Again;
        }
        let sleep = match self.tombstone_gc.poll(&mut self.context) {
            LoopPoll::IdleFor(sleep) => sleep,
            busy => return busy,
        };
        if self.context.disk.is_full() {
            return LoopPoll::IdleFor(sleep.min(DISK_WAIT));
        }
        match self.index_builder.begin(&mut self.context) {
            _ if self.index_builder.is_merging() => LoopPoll::Again,
            wait => LoopPoll::IdleFor(wait.map_or(sleep, |wait| wait.min(sleep))),
        }
    }
}

impl Loop for FlushLoop {
    fn poll(&mut self, phase: Phase) -> LoopPoll {
        if phase == Phase::Stopping {
            self.tombstone_gc.stop();
            self.index_builder.stop();
        }
        if self.in_flight() > 0 {
            self.give_way(phase);
        }
        // Before the next flush, so that its rows are compressed.
        let has_trained = phase == Phase::Running
            && self.in_flight() == 0
            && matches!(train_next(&mut self.context), Step::More);
        self.begin_jobs(phase);
        match (self.active.pop_front(), phase) {
            (Some((mut job, done)), _) => match job.step(&mut self.context) {
                Ok(Step::More) => self.active.push_front((job, done)),
                Ok(Step::Finished) => {
                    self.context.cpu_priority.reset();
                    done.complete(Ok(()));
                }
                Err(error) => {
                    if error.is_no_space() {
                        self.has_run_out = true;
                        self.context.disk.engine_ran_out();
                    }
                    done.complete(Err(error));
                }
            },
            (None, Phase::Running) if has_trained => {}
            (None, Phase::Running) => return self.poll_background(),
            (None, Phase::Stopping) => return LoopPoll::Idle,
        }
        LoopPoll::Again
    }
}

impl Drop for FlushLoop {
    fn drop(&mut self) {
        let jobs = {
            let mut queue = self.queue.lock();
            queue.is_closed = true;
            std::mem::take(&mut queue.jobs)
        };
        for (_, done) in jobs {
            done.complete(Err(StorageError::Stopped));
        }
    }
}
