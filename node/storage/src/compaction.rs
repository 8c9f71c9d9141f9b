//! The compaction thread: runs bounded steps after ingests and discards, and a major compaction when an operator requests one.

use std::sync::Arc;
use std::time::Duration;

use backend::{CompactionGoal, Engine, Progress};
use node_env::{Env, Loop, LoopHandle, LoopPoll, NodeClock, Phase, Priority};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::backpressure::CompactionBacklog;
use crate::compaction_log::CompactionLog;
use crate::error::StorageError;
use crate::last_error::LastError;
use crate::statistics::shared::Statistics;
use crate::stats::NodeCounters;

/// After a failed step, such as one that met a full disk, the next one waits; the longer the more have failed.
const RETRY: Duration = Duration::from_secs(5);
const RETRY_MAX: Duration = Duration::from_secs(80);

/// Operators that wait for a whole compaction. One run answers all of them, so there are at most as many as operators' requests.
/// `None` once the compactor has ended.
type Requests = Arc<Mutex<Option<Vec<oneshot::Sender<Result<(), StorageError>>>>>>;

/// The thread of compactions, as those who ask for one see it.
pub(crate) struct Compactor {
    pub(crate) log: Arc<CompactionLog>,
    requests: Requests,
    thread: LoopHandle,
}

impl Compactor {
    pub(crate) fn start(
        env: &Env,
        log: Arc<CompactionLog>,
        engine: Arc<dyn Engine>,
        statistics: Arc<Statistics>,
        backlog: Arc<CompactionBacklog>,
        counters: Arc<NodeCounters>,
    ) -> Self {
        let requests: Requests = Arc::new(Mutex::new(Some(Vec::new())));
        let body = CompactorLoop {
            log: Arc::clone(&log),
            engine,
            statistics,
            backlog,
            counters,
            requests: Arc::clone(&requests),
            last_error: LastError::default(),
            clock: Arc::clone(&env.clock),
            pause: Duration::ZERO,
            paused_until: Duration::ZERO,
        };
        Self {
            log,
            requests,
            thread: env
                .spawn
                .dedicated("compaction", Priority::Background, Box::new(body)),
        }
    }

    pub(crate) fn thread(&self) -> &LoopHandle {
        &self.thread
    }

    /// Waits until everything was rewritten once, by a compaction that begins after this call.
    pub(crate) async fn compact_everything(&self) -> Result<(), StorageError> {
        let (done, result) = oneshot::channel();
        match &mut *self.requests.lock() {
            Some(requests) => requests.push(done),
            None => return Err(StorageError::Stopped),
        }
        self.thread.waker().wake();
        result.await.unwrap_or(Err(StorageError::Stopped))
    }
}

struct CompactorLoop {
    log: Arc<CompactionLog>,
    engine: Arc<dyn Engine>,
    statistics: Arc<Statistics>,
    backlog: Arc<CompactionBacklog>,
    counters: Arc<NodeCounters>,
    requests: Requests,
    last_error: LastError,
    clock: Arc<NodeClock>,
    /// After the last failure; none if the last step was done.
    pause: Duration,
    /// On the monotonic clock. Flushes and tombstone GC wake this thread, but a step costs as much as before.
    paused_until: Duration,
}

impl CompactorLoop {
    fn compact(&mut self, goal: CompactionGoal) -> Result<Progress, backend::Error> {
        self.statistics.before_compaction(goal);
        let progress = self.log.run_step(&*self.engine, goal, &self.clock);
        self.statistics.after_compaction(&progress);
        if progress.is_ok() {
            (self.pause, self.paused_until) = (Duration::ZERO, Duration::ZERO);
        }
        match &progress {
            Ok(Progress::Idle) => {}
            Ok(Progress::Worked { .. }) => {
                self.counters.compactions.add(1);
                self.backlog.update(&*self.engine);
            }
            Err(_) => {
                self.counters.compaction_failures.add(1);
                self.pause = (self.pause * 2).clamp(RETRY, RETRY_MAX);
                self.paused_until = self.clock.monotonic() + self.pause;
            }
        }
        progress
    }
}

impl Loop for CompactorLoop {
    fn poll(&mut self, phase: Phase) -> LoopPoll {
        if phase == Phase::Stopping {
            return LoopPoll::Done;
        }
        let requests = self.requests.lock().as_mut().map(std::mem::take);
        if let Some(requests) = requests.filter(|requests| !requests.is_empty()) {
            let done = self
                .compact(CompactionGoal::Everything)
                .map_err(|error| error.to_string());
            for one in requests {
                // The caller may have gone; the work is done all the same.
                let _ = one.send(match &done {
                    Ok(_) => Ok(()),
                    Err(why) => Err(StorageError::Compaction { why: why.clone() }),
                });
            }
            return LoopPoll::Again;
        }
        if self.log.is_paused() && !self.backlog.delays_writes() {
            return LoopPoll::Idle;
        }
        let pause = self.paused_until.saturating_sub(self.clock.monotonic());
        if !pause.is_zero() {
            return LoopPoll::IdleFor(pause);
        }
        // Delayed writes must not wait for a major compaction.
        let goal = if self.backlog.delays_writes() {
            CompactionGoal::Due
        } else {
            self.statistics.compaction_goal()
        };
        match self.compact(goal) {
            Ok(progress) => {
                if self.last_error.clear() {
                    tracing::info!("compaction recovered");
                }
                match progress {
                    Progress::Idle => LoopPoll::Idle,
                    Progress::Worked { .. } => LoopPoll::Again,
                }
            }
            Err(backend::Error::Closed) => LoopPoll::Idle,
            Err(error) => {
                if self.last_error.record(&error) {
                    tracing::warn!(%error, "compaction step failed, will retry");
                }
                LoopPoll::IdleFor(self.pause)
            }
        }
    }
}

impl Drop for CompactorLoop {
    fn drop(&mut self) {
        // Those who wait see that nobody will answer.
        *self.requests.lock() = None;
    }
}
