//! Compaction: steps on a background thread, woken by ingests and discards, and whole ones when an operator asks.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use backend::{Engine, Goal, Progress};
use node_env::{Env, Loop, LoopHandle, NodeClock, Phase, Turn, Urgency};
use tokio::sync::oneshot;

use crate::budget::Backlog;
use crate::error::StorageError;
use crate::stats::NodeCounters;
use crate::trouble::Trouble;

/// After a failed step, such as one that met a full disk, the next one waits; the longer the more have failed.
const RETRY: Duration = Duration::from_secs(5);
const RETRY_MAX: Duration = Duration::from_secs(80);

/// Operators that wait for a whole compaction. One run answers all of them, so there are at most as many as operators' requests.
/// `None` once the compactor has ended.
type Waiting = Arc<Mutex<Option<Vec<oneshot::Sender<Result<(), StorageError>>>>>>;

/// The thread of compactions, as those who ask for one see it.
pub(crate) struct Compactor {
    waiting: Waiting,
    thread: LoopHandle,
}

impl Compactor {
    pub(crate) fn start(
        env: &Env,
        engine: Arc<dyn Engine>,
        backlog: Arc<Backlog>,
        counters: Arc<NodeCounters>,
    ) -> Self {
        let waiting: Waiting = Arc::new(Mutex::new(Some(Vec::new())));
        let body = CompactorLoop {
            engine,
            backlog,
            counters,
            waiting: Arc::clone(&waiting),
            trouble: Trouble::default(),
            clock: Arc::clone(&env.clock),
            pause: Duration::ZERO,
            paused_until: Duration::ZERO,
        };
        Self {
            waiting,
            thread: env
                .spawn
                .dedicated("compaction", Urgency::Background, Box::new(body)),
        }
    }

    pub(crate) fn thread(&self) -> &LoopHandle {
        &self.thread
    }

    /// Waits until everything was rewritten once, by a compaction that begins after this call.
    pub(crate) async fn compact_everything(&self) -> Result<(), StorageError> {
        let (done, result) = oneshot::channel();
        match &mut *lock(&self.waiting) {
            Some(waiting) => waiting.push(done),
            None => return Err(StorageError::Stopped),
        }
        self.thread.waker().wake();
        result.await.unwrap_or(Err(StorageError::Stopped))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

struct CompactorLoop {
    engine: Arc<dyn Engine>,
    backlog: Arc<Backlog>,
    counters: Arc<NodeCounters>,
    waiting: Waiting,
    trouble: Trouble,
    clock: Arc<NodeClock>,
    /// After the last failure; none if the last step was done.
    pause: Duration,
    /// On the monotonic clock. Flushes and clean-ups wake this thread, but a step costs as much as before.
    paused_until: Duration,
}

impl CompactorLoop {
    fn compact(&mut self, goal: Goal) -> Result<Progress, backend::Error> {
        let progress = self.engine.compact(goal);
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
    fn turn(&mut self, phase: Phase) -> Turn {
        if phase == Phase::Stopping {
            return Turn::Done;
        }
        let waiting = lock(&self.waiting).as_mut().map(std::mem::take);
        if let Some(waiting) = waiting.filter(|waiting| !waiting.is_empty()) {
            let done = self
                .compact(Goal::Everything)
                .map_err(|error| error.to_string());
            for one in waiting {
                // The caller may have gone; the work is done all the same.
                let _ = one.send(match &done {
                    Ok(_) => Ok(()),
                    Err(why) => Err(StorageError::Compaction { why: why.clone() }),
                });
            }
            return Turn::Again;
        }
        let pause = self.paused_until.saturating_sub(self.clock.monotonic());
        if !pause.is_zero() {
            return Turn::IdleFor(pause);
        }
        match self.compact(Goal::Due) {
            Ok(progress) => {
                if self.trouble.is_over() {
                    tracing::info!("compactions work again");
                }
                match progress {
                    Progress::Idle => Turn::Idle,
                    Progress::Worked { .. } => Turn::Again,
                }
            }
            Err(backend::Error::Closed) => Turn::Idle,
            Err(error) => {
                if self.trouble.is_news(&error) {
                    tracing::warn!(%error, "a compaction step failed; it is tried again");
                }
                Turn::IdleFor(self.pause)
            }
        }
    }
}

impl Drop for CompactorLoop {
    fn drop(&mut self) {
        // Those who wait see that nobody will answer.
        *lock(&self.waiting) = None;
    }
}
