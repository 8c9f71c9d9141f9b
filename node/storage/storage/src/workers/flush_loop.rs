//! The loop of one flush worker: it takes a job, asks for its lock, and runs it step by step.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use node_env::{Loop, LoopPoll, Phase, Stopwatch, Waker, injected_bug};

use super::flush::{Shared, Worker};
use super::flush_job::Job;
use crate::error::StorageError;
use crate::flush::completion::Completion;
use crate::flush::dictionaries::train_next;
use crate::flush::range_locks::{LockSet, RangeLock};
use crate::flush::{FlushContext, FlushJob, Step};
use crate::garbage::tombstone_gc::TombstoneGc;
use crate::scheduling::cpu_priority::Urgency;
use crate::space::SpaceRange;

/// How often an index build looks whether a full disk has space again.
const DISK_WAIT: Duration = Duration::from_secs(1);

/// After so many other jobs a slice of an index build goes first, so that a build ends under any load.
const JOBS_PER_SLICE: u32 = 4;

/// Batches of tombstone GC go before the next queued job for this long at most, which is far less than a write waits for memory.
const GC_PRECEDENCE: Duration = Duration::from_millis(500);

/// A job that has asked for its lock. Nobody waits for background work.
struct Waiting {
    job: Job,
    lock: RangeLock,
    done: Option<Completion>,
}

/// A job that has begun.
struct Running {
    job: Box<dyn FlushJob>,
    lock: RangeLock,
    /// The lock of the vector lists that its next step changes.
    lists: Option<RangeLock>,
    done: Option<Completion>,
    disk_bytes: u64,
}

impl Running {
    fn may_step(&self) -> bool {
        self.lists.as_ref().is_none_or(RangeLock::is_granted)
    }

    fn is_awaited(&self) -> bool {
        self.lock.is_awaited() || self.lists.as_ref().is_some_and(RangeLock::is_awaited)
    }
}

/// The body of a flush worker.
pub(super) struct FlushLoop {
    context: FlushContext,
    shared: Arc<Shared>,
    worker: Arc<Worker>,
    /// It is known once the thread has started.
    waker: Arc<OnceLock<Waker>>,
    /// Later jobs that conflict with nothing pass them.
    waiting: VecDeque<Waiting>,
    /// There is one at most, but for an injected bug.
    running: VecDeque<Running>,
    job_age: Stopwatch,
    jobs_since_slice: u32,
    /// The monotonic time until which tombstone GC goes first, if it has done so since the last queued job.
    gc_precedes_until: Option<Duration>,
    /// A job has ended, and the urgency has not been reset since.
    owes_reset: bool,
    /// The last job failed for lack of disk space.
    has_run_out: bool,
}

impl FlushLoop {
    /// The loop does nothing until its waker is set and woken.
    pub(super) fn new(
        context: FlushContext,
        shared: Arc<Shared>,
        worker: Arc<Worker>,
    ) -> (Self, Arc<OnceLock<Waker>>) {
        let waker = Arc::default();
        let body = Self {
            context,
            shared,
            worker,
            waker: Arc::clone(&waker),
            waiting: VecDeque::new(),
            running: VecDeque::new(),
            job_age: Stopwatch::start(),
            jobs_since_slice: 0,
            gc_precedes_until: None,
            owes_reset: false,
            has_run_out: false,
        };
        (body, waker)
    }

    fn waker(&self) -> &Waker {
        let Some(waker) = self.waker.get() else {
            unreachable!("a flush worker took a job before it had a waker");
        };
        waker
    }

    fn lock_for(&self, job: &Job) -> RangeLock {
        let set = job.lock_set(&self.context);
        let spaces = || job.whole_spaces(&self.context);
        self.shared.locks.request_whole(set, spaces, self.waker())
    }

    fn list_lock_for(&self, job: &dyn FlushJob) -> Option<RangeLock> {
        let spaces = Some(job.list_spaces()).filter(|spaces| !spaces.is_empty())?;
        let set = LockSet::of_ranges(spaces.into_iter().map(SpaceRange::whole));
        Some(self.shared.list_locks.request(set, self.waker()))
    }

    fn request(&mut self, job: Job, done: Option<Completion>) {
        let lock = self.lock_for(&job);
        if !lock.is_granted() {
            self.context.counters.lock_waits.add(1);
        }
        self.waiting.push_back(Waiting { job, lock, done });
    }

    /// Begins the oldest job that has its lock, and makes room for it on the disk. Returns whether there was one.
    fn begin_granted(&mut self) -> bool {
        let granted = self.waiting.iter().position(|one| one.lock.is_granted());
        let Some(Waiting { job, lock, done }) = granted.and_then(|at| self.waiting.remove(at))
        else {
            return false;
        };
        if let Some(bytes) = job.disk_bytes() {
            // Free space that another running flush counts on is not free.
            let all = self.shared.disk_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
            if std::mem::take(&mut self.has_run_out) {
                self.context.disk.make_more_room(all);
            } else {
                self.context.disk.make_room(all);
            }
            self.jobs_since_slice = self.jobs_since_slice.saturating_add(1);
        }
        self.running.push_back(Running {
            disk_bytes: job.disk_bytes().unwrap_or(0),
            job: job.begin(&self.context),
            lock,
            lists: None,
            done,
        });
        self.job_age = Stopwatch::start();
        true
    }

    /// A job asks for its lock only when the worker is free for it, or it would hold up others while it is queued.
    fn begin_jobs(&mut self, phase: Phase) {
        let slots = 1 + usize::from(injected_bug!(self.context.bugs, ConcurrentFlushes));
        while self.running.len() < slots {
            if self.begin_granted() || self.request_overdue(phase) {
                continue;
            }
            let Some((job, done)) = self.worker.queue.lock().pop_front() else {
                return;
            };
            self.gc_precedes_until = None;
            self.request(job, Some(done));
        }
    }

    fn may_take_background(&self, phase: Phase) -> bool {
        phase == Phase::Running
            && self.running.is_empty()
            && self.waiting.iter().all(|one| one.done.is_some())
    }

    /// Takes background work that goes before the queue. Returns whether there was any.
    fn request_overdue(&mut self, phase: Phase) -> bool {
        if !self.may_take_background(phase) {
            return false;
        }
        let is_starved = self.jobs_since_slice >= JOBS_PER_SLICE;
        is_starved && self.request_slice().is_ok() || self.request_overdue_gc_batch()
    }

    fn request_overdue_gc_batch(&mut self) -> bool {
        let now = self.context.clock.monotonic();
        let until = self.gc_precedes_until.unwrap_or(now + GC_PRECEDENCE);
        let is_requested = now < until
            && TombstoneGc::is_behind_flushes(&self.context)
            && self.request_gc_batch().is_ok();
        if is_requested && !self.worker.queue.lock().is_empty() {
            self.gc_precedes_until = Some(until);
        }
        is_requested
    }

    /// The error is the time after which there may be one.
    fn request_gc_batch(&mut self) -> Result<(), Duration> {
        let plan = self.shared.tombstone_gc.claim(&self.context)?;
        if plan.leaves_work {
            self.shared.wake_another();
        }
        let gc = Arc::clone(&self.shared.tombstone_gc);
        self.request(Job::TombstoneGc(gc, plan), None);
        Ok(())
    }

    /// The error is the time after which there may be one, if that has a limit.
    fn request_slice(&mut self) -> Result<(), Option<Duration>> {
        if self.context.disk.is_full() {
            return Err(Some(DISK_WAIT));
        }
        self.jobs_since_slice = 0;
        let plan = self.shared.index_builder.claim(&self.context)?;
        if plan.leaves_work {
            self.shared.wake_another();
        }
        let builder = Arc::clone(&self.shared.index_builder);
        self.request(Job::IndexSlice(builder, plan), None);
        Ok(())
    }

    /// Takes background work, or says when to come again.
    fn poll_background(&mut self) -> LoopPoll {
        self.reset_urgency();
        let Err(sleep) = self.request_gc_batch() else {
            return LoopPoll::Again;
        };
        match self.request_slice() {
            Ok(()) => LoopPoll::Again,
            Err(wait) => LoopPoll::IdleFor(wait.map_or(sleep, |wait| wait.min(sleep))),
        }
    }

    /// Trains a dictionary that is due, unless another worker has the lock and so will. Returns whether it did.
    fn train(&mut self) -> bool {
        if self.context.catalogs.compression.next_due().is_none() {
            return false;
        }
        let lock = self.lock_for(&Job::TrainDictionary);
        lock.is_granted() && matches!(train_next(&mut self.context), Step::More)
    }

    /// Between two steps of a job: raises its urgency for those who wait.
    fn give_way(&self, running: &Running, phase: Phase) {
        let priority = &self.context.cpu_priority;
        let queue = self.worker.queue.lock();
        let queued = queue.iter().map(|(job, _)| match job {
            // Schema changes wait for these.
            Job::Store(_) => Urgency::HIGH,
            _ => Urgency::LOW,
        });
        let queued = queued.max().unwrap_or(Urgency::NONE);
        drop(queue);
        match phase {
            Phase::Stopping => priority.raise(Urgency::BEHIND),
            Phase::Running if running.is_awaited() => priority.raise(Urgency::HIGH),
            Phase::Running if self.waiting.is_empty() => priority.raise(queued),
            Phase::Running => priority.raise(queued.max(Urgency::LOW)),
        }
        if running.done.is_some() {
            priority.raise(Urgency::of_age(self.job_age.elapsed()));
        }
        // Some steps read many entries that their sink does not count.
        priority.yield_unless_behind();
    }

    /// Lowers the urgency after a job, but not while compactions delay writes: only an arriving write would raise it again,
    /// and all writers may wait for another worker's compaction step.
    fn reset_urgency(&mut self) {
        if self.owes_reset && !self.context.backlog.delays_writes() {
            self.owes_reset = false;
            self.context.cpu_priority.reset();
            self.shared.node_priority().reset();
        }
    }

    fn step(&mut self, mut running: Running) {
        match running.job.step(&mut self.context) {
            Ok(Step::More) => {
                running.lists = self.list_lock_for(&*running.job);
                self.running.push_front(running);
            }
            Ok(Step::Finished) => self.finish(running, Ok(())),
            Err(error) => self.finish(running, Err(error)),
        }
    }

    fn finish(&mut self, running: Running, result: Result<(), StorageError>) {
        let Running {
            job,
            lock,
            lists,
            done,
            disk_bytes,
        } = running;
        // An ingest that failed must be gone before the next job has the lock.
        drop(job);
        drop(lists);
        drop(lock);
        self.shared
            .disk_bytes
            .fetch_sub(disk_bytes, Ordering::Relaxed);
        let Some(done) = done else { return };
        match &result {
            Ok(()) => {
                self.owes_reset = true;
                self.reset_urgency();
            }
            Err(error) if error.is_no_space() => {
                self.has_run_out = true;
                self.context.disk.engine_ran_out();
            }
            Err(_) if self.context.engine.damage().awaits_compaction => {
                self.context.backlog.note_blocked_flush();
                self.context.compactor.wake();
            }
            Err(_) => {}
        }
        done.complete(result);
    }
}

impl Loop for FlushLoop {
    fn poll(&mut self, mut phase: Phase) -> LoopPoll {
        if self.waker.get().is_none() {
            return LoopPoll::Idle;
        }
        if self.shared.is_stopping() {
            phase = Phase::Stopping;
            self.waiting.retain(|one| one.done.is_some());
            self.running.retain(|one| one.done.is_some());
        }
        if let Some(running) = self.running.front() {
            self.give_way(running, phase);
        }
        // Before the next flush, so that its rows are compressed.
        let has_trained = phase == Phase::Running && self.running.is_empty() && self.train();
        self.begin_jobs(phase);
        match (self.running.pop_front(), phase) {
            (Some(running), _) if running.may_step() => self.step(running),
            (Some(running), _) => {
                self.running.push_front(running);
                return LoopPoll::Idle;
            }
            (None, Phase::Running) if has_trained => {}
            (None, _) if self.may_take_background(phase) => return self.poll_background(),
            (None, Phase::Stopping) if self.waiting.is_empty() => return LoopPoll::Done,
            (None, _) => return LoopPoll::Idle,
        }
        LoopPoll::Again
    }
}

impl Drop for FlushLoop {
    fn drop(&mut self) {
        self.shared.refuse_jobs();
        // Their callers get `StorageError::Stopped`.
        let jobs = std::mem::take(&mut *self.worker.queue.lock());
        drop(jobs);
        self.shared.tombstone_gc.stop();
    }
}
