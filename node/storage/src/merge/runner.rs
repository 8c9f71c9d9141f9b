//! The merger's loop and the way to give it work.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use node_env::{Loop, Phase, Turn, Waker};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use super::cleanup::Cleanup;
use super::flush::Flush;
use super::store_change::StoreChange;
use super::{MergeContext, MergeJob, Step};
use crate::error::StorageError;
use crate::memtable::Memtable;

/// Jobs that may wait. Each shard has one flush here and a node at most 256 shards, so that a flush always finds a place;
/// schema changes and imports beyond it wait outside.
const JOBS_MAX: usize = 1_024;

/// Work for the merger. It is begun only when its turn comes.
enum Job {
    Flush(Arc<Memtable>),
    Store(StoreChange),
    Cleanup,
}

/// The waiter for a job, and the place that the job takes until then.
pub(super) struct Done {
    sender: oneshot::Sender<Result<(), StorageError>>,
    _place: OwnedSemaphorePermit,
}

impl Done {
    pub(super) fn answer(self, result: Result<(), StorageError>) {
        // The caller may have gone; the work is done all the same.
        drop(self.sender.send(result));
    }
}

#[derive(Default)]
struct Queue {
    jobs: VecDeque<(Job, Done)>,
    /// Set when the loop has ended: nobody would do the jobs.
    is_closed: bool,
}

/// The way to the merger; cheap to clone.
#[derive(Clone)]
pub(crate) struct Merger {
    queue: Arc<Mutex<Queue>>,
    places: Arc<Semaphore>,
    waker: Waker,
}

impl Merger {
    /// Merges a memtable into the engine; durable and visible when it returns.
    pub(crate) async fn flush(&self, memtable: Arc<Memtable>) -> Result<(), StorageError> {
        self.run(Job::Flush(memtable)).await
    }

    /// Changes entries of the store; durable when it returns.
    pub(crate) async fn store(&self, change: StoreChange) -> Result<(), StorageError> {
        self.run(Job::Store(change)).await
    }

    /// Looks at all partitions whose tombstones may go by now.
    pub(crate) async fn clean_up(&self) -> Result<(), StorageError> {
        self.run(Job::Cleanup).await
    }

    async fn run(&self, job: Job) -> Result<(), StorageError> {
        let place = Arc::clone(&self.places).acquire_owned().await;
        let (sender, result) = oneshot::channel();
        let done = Done {
            sender,
            _place: place.map_err(|_| StorageError::Stopped)?,
        };
        {
            let mut queue = lock(&self.queue);
            if queue.is_closed {
                return Err(StorageError::Stopped);
            }
            queue.jobs.push_back((job, done));
        }
        self.waker.wake();
        result.await.unwrap_or(Err(StorageError::Stopped))
    }
}

fn lock(queue: &Mutex<Queue>) -> MutexGuard<'_, Queue> {
    queue.lock().unwrap_or_else(PoisonError::into_inner)
}

/// How many merges may have begun at once, a slice of the clean-up among them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Slots {
    /// One: the rule.
    One,
    /// Two, so that the second does not see what the first writes, and loses rows: only to show that it does.
    Two,
}

/// The body of the merger.
pub(crate) struct MergerLoop {
    context: MergeContext,
    queue: Arc<Mutex<Queue>>,
    active: VecDeque<(Box<dyn MergeJob>, Done)>,
    /// **The exclusiveness of the merger**: no job begins while so many are under way.
    slots: usize,
    /// Merges when no job does.
    cleanup: Cleanup,
}

impl MergerLoop {
    /// The loop, and how to reach it once it was started and its waker is known.
    pub(crate) fn new(context: MergeContext, slots: Slots) -> (Self, impl FnOnce(Waker) -> Merger) {
        let queue = Arc::new(Mutex::new(Queue::default()));
        let shared = Arc::clone(&queue);
        let slots = match slots {
            Slots::One => 1,
            Slots::Two => 2,
        };
        let body = Self {
            cleanup: Cleanup::new(&context),
            context,
            queue,
            active: VecDeque::new(),
            slots,
        };
        (body, move |waker| Merger {
            queue: shared,
            places: Arc::new(Semaphore::new(JOBS_MAX)),
            waker,
        })
    }

    /// Merges that have begun.
    fn under_way(&self) -> usize {
        self.active.len() + usize::from(self.cleanup.is_merging())
    }

    fn begin_jobs(&mut self, phase: Phase) {
        let is_free = self.under_way() == 0;
        if is_free && phase == Phase::Running && self.cleanup.is_outrun(&self.context) {
            return;
        }
        while self.under_way() < self.slots
            && let Some((job, done)) = lock(&self.queue).jobs.pop_front()
        {
            let job: Box<dyn MergeJob> = match job {
                Job::Flush(memtable) => Box::new(Flush::new(memtable, &self.context)),
                Job::Store(change) => Box::new(change),
                Job::Cleanup => {
                    self.cleanup.ask(done);
                    continue;
                }
            };
            self.active.push_back((job, done));
        }
    }
}

impl Loop for MergerLoop {
    fn turn(&mut self, phase: Phase) -> Turn {
        if phase == Phase::Stopping {
            self.cleanup.stop();
        }
        self.begin_jobs(phase);
        match (self.active.pop_front(), phase) {
            (Some((mut job, done)), _) => match job.step(&mut self.context) {
                Ok(Step::More) => self.active.push_front((job, done)),
                Ok(Step::Finished) => done.answer(Ok(())),
                Err(error) => done.answer(Err(error)),
            },
            (None, Phase::Running) => return self.cleanup.turn(&mut self.context),
            (None, Phase::Stopping) => return Turn::Idle,
        }
        Turn::Again
    }
}

impl Drop for MergerLoop {
    fn drop(&mut self) {
        let jobs = {
            let mut queue = lock(&self.queue);
            queue.is_closed = true;
            std::mem::take(&mut queue.jobs)
        };
        for (_, done) in jobs {
            done.answer(Err(StorageError::Stopped));
        }
    }
}
