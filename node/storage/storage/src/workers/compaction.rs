//! The compaction threads: they run bounded steps after ingests and discards, and a major compaction when an operator requests one.
//!
//! An engine that compacts concurrently gets a thread for each shard, and any other engine gets one. The first thread keeps the
//! timers, and starts the others when there is work. A thread that has found work wakes the next one.
//!
//! No step writes more than the disk can spare. A major compaction in a pool, or one for which there is no room, becomes a *pass*,
//! which rewrites one file at a time. A full node begins passes by itself, since that is how deleted and expired rows give their
//! space back.

mod pass;
mod schedule;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use backend::{DiskBudget, Factory, Feature, Progress};
use node_env::{Env, Loop, LoopPoll, Phase, Priority, Spawn};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use self::pass::Waiter;
pub(crate) use self::schedule::CompactionContext;
use self::schedule::Schedule;
use crate::error::StorageError;
use crate::metrics::compaction_log::CompactionLog;
use crate::options::StorageOptions;
use crate::scheduling::compaction_threads::CompactionThreads;

/// An engine with less data has one thread. The system tables of an empty node stay below it.
const POOL_DATA_BYTES_MIN: u64 = 1 << 20;

/// The compaction threads, as those who ask for a compaction see them.
pub(crate) struct Compactor(Arc<Pool>);

struct Pool {
    node: CompactionContext,
    spawn: Arc<dyn Spawn>,
    threads: CompactionThreads,
    is_concurrent: bool,
    data_bytes_min: u64,
    /// Automatic compactions wait until the options of all tables are known, or they would merge time windows.
    is_held: AtomicBool,
    /// Operators that wait for a major compaction to begin. One run answers all of them, so there are at most as many as
    /// operators' requests. `None` once a thread has ended. Shards take this lock, so it is never held during a call.
    requests: Mutex<Option<Vec<Waiter>>>,
    schedule: Mutex<Schedule>,
}

impl Compactor {
    pub(crate) fn start(
        env: &Env,
        options: &StorageOptions,
        factory: &dyn Factory,
        node: CompactionContext,
    ) -> Self {
        let is_concurrent = Feature::Concurrency.is_supported_by(factory);
        // Scans suggest merges to an engine that rewrites single files, and wake nobody.
        let works_by_time = is_concurrent
            || Feature::Merge.is_supported_by(factory)
            || node.engine.rewrite_backlog_bytes().is_some();
        let count = if is_concurrent { options.shards } else { 1 };
        let background = env.background.clone();
        let schedule = Schedule::new(node.clone(), background, is_concurrent, works_by_time);
        let pool = Arc::new(Pool {
            schedule: Mutex::new(schedule),
            node,
            spawn: Arc::clone(&env.spawn),
            threads: CompactionThreads::new(count.max(1) as usize),
            is_concurrent,
            // Simulations shrink all sizes with the memtables.
            data_bytes_min: POOL_DATA_BYTES_MIN.min(options.memtable_bytes / 16),
            is_held: AtomicBool::new(Feature::RangeOptions.is_supported_by(factory)),
            requests: Mutex::new(Some(Vec::new())),
        });
        pool.start_thread(0);
        Self(pool)
    }

    pub(crate) fn log(&self) -> &CompactionLog {
        &self.0.node.log
    }

    pub(crate) fn threads(&self) -> &CompactionThreads {
        &self.0.threads
    }

    /// Says that there may be work.
    pub(crate) fn wake(&self) {
        self.0.threads.wake();
    }

    /// Says that the options of all tables are known.
    pub(crate) fn release(&self) {
        if self.0.is_held.swap(false, Ordering::SeqCst) {
            self.wake();
        }
    }

    /// Waits until everything was rewritten once, by a compaction that begins after this call.
    pub(crate) async fn compact_everything(&self) -> Result<(), StorageError> {
        let (done, result) = oneshot::channel();
        match &mut *self.0.requests.lock() {
            Some(requests) => requests.push(done),
            None => return Err(StorageError::Stopped),
        }
        self.wake();
        result.await.unwrap_or(Err(StorageError::Stopped))
    }
}

impl Pool {
    fn start_thread(self: &Arc<Self>, number: usize) {
        // The name of a thread seeds its delays in simulations: another one would change what recorded seeds replay.
        let name = if self.is_concurrent {
            format!("compaction-{number}")
        } else {
            "compaction".to_owned()
        };
        let body = Box::new(CompactionLoop {
            pool: Arc::clone(self),
            number,
            is_pool_started: number > 0,
        });
        let handle = self.spawn.dedicated(&name, Priority::Background, body);
        self.threads.add(number, handle);
    }

    fn has_requests(&self) -> bool {
        let requests = self.requests.lock();
        requests.as_ref().is_some_and(|all| !all.is_empty())
    }
}

struct CompactionLoop {
    pool: Arc<Pool>,
    number: usize,
    is_pool_started: bool,
}

impl CompactionLoop {
    /// All threads start at once, so that the work spreads over them from its first large step on.
    fn start_pool_if(&mut self, has_work: impl FnOnce(&Pool) -> bool) {
        let pool = &self.pool;
        if !self.is_pool_started
            && pool.threads.capacity() > 1
            && pool.node.engine.stats().disk_bytes >= pool.data_bytes_min
            && has_work(pool)
        {
            self.is_pool_started = true;
            (1..pool.threads.capacity()).for_each(|number| pool.start_thread(number));
        }
    }

    fn step(&mut self) -> LoopPoll {
        self.start_pool_if(|pool| pool.schedule.lock().has_backlog());
        let pool = Arc::clone(&self.pool);
        let node = &pool.node;
        let mut schedule = pool.schedule.lock();
        let Some(mut requests) = pool.requests.lock().as_mut().map(std::mem::take) else {
            return LoopPoll::Idle;
        };
        let step = schedule.begin(&mut requests, pool.is_held.load(Ordering::SeqCst));
        if let Some(waiting) = &mut *pool.requests.lock() {
            waiting.append(&mut requests);
        }
        drop(schedule);
        let step = match step {
            Ok(step) => step,
            Err(poll) => return poll,
        };

        pool.threads.set_in_step(self.number, true);
        let (log, kind, budget) = (&node.log, (step.goal, step.is_major), node.disk.budget());
        let within = budget.as_ref().map(|budget| budget as &dyn DiskBudget);
        let progress = log.run_step(&*node.engine, kind, within, &node.clock, &pool.threads);
        drop(budget);
        pool.threads.set_in_step(self.number, false);

        let has_worked = matches!(progress, Ok(Progress::Worked { .. }));
        if has_worked {
            node.counters.compactions.add(1);
        }
        // A discard or the engine's own threads may have taken runs away without a step.
        node.backlog.update(&*node.engine);
        let mut schedule = pool.schedule.lock();
        let (poll, is_last) = (schedule.end(step, progress), schedule.running == 0);
        drop(schedule);
        self.start_pool_if(|_| has_worked);
        // The thread that a request has woken may have left it to this one.
        if pool.is_concurrent && is_last && pool.has_requests() {
            return LoopPoll::Again;
        }
        poll
    }
}

impl Loop for CompactionLoop {
    fn poll(&mut self, phase: Phase) -> LoopPoll {
        if phase == Phase::Stopping {
            return LoopPoll::Done;
        }
        let poll = self.step();
        if self.number == 0 || poll == LoopPoll::Again {
            return poll;
        }
        if self.pool.schedule.lock().running == 0 {
            self.pool.threads.wake_first();
        }
        LoopPoll::Idle
    }
}

impl Drop for CompactionLoop {
    fn drop(&mut self) {
        // No thread begins another step, and those who wait see that nobody will answer.
        *self.pool.requests.lock() = None;
        self.pool.schedule.lock().stop();
    }
}
