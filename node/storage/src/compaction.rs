//! The compaction thread: runs bounded steps after ingests and discards, and a major compaction when an operator requests one.
//!
//! No step writes more than the disk can spare. A major compaction for which there is no room becomes a *pass*, which rewrites one
//! file at a time. A full node begins passes by itself, since that is how deleted and expired rows give their space back.

use std::sync::Arc;
use std::time::Duration;

use backend::{CompactionGoal, DiskBudget, Engine, Progress};
use node_env::{Env, Loop, LoopHandle, LoopPoll, NodeClock, Phase, Priority};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::backpressure::CompactionBacklog;
use crate::compaction_log::CompactionLog;
use crate::disk::{DiskSpace, DiskState};
use crate::error::StorageError;
use crate::last_error::LastError;
use crate::statistics::shared::Statistics;
use crate::stats::NodeCounters;

/// After a failed step, such as one that met a full disk, the next one waits; the longer the more have failed.
const RETRY: Duration = Duration::from_secs(5);
const RETRY_MAX: Duration = Duration::from_secs(80);

/// How often a node that is short of space looks for a step that fits: nothing tells when readers or snapshots let go of files.
const SHORT_TICK: Duration = Duration::from_secs(1);

/// A pass is given up when no step has fitted for so long.
const PASS_TIMEOUT: Duration = Duration::from_secs(5);

/// A pass is given up after so many failed steps in a row.
const PASS_FAILURES_MAX: u32 = 3;

type Waiter = oneshot::Sender<Result<(), StorageError>>;

/// Operators that wait for a whole compaction. One run answers all of them, so there are at most as many as operators' requests.
/// `None` once the compactor has ended.
type Requests = Arc<Mutex<Option<Vec<Waiter>>>>;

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
        disk: Arc<DiskSpace>,
        statistics: Arc<Statistics>,
        backlog: Arc<CompactionBacklog>,
        counters: Arc<NodeCounters>,
    ) -> Self {
        let requests: Requests = Arc::new(Mutex::new(Some(Vec::new())));
        let body = CompactorLoop {
            log: Arc::clone(&log),
            engine,
            disk,
            statistics,
            backlog,
            counters,
            requests: Arc::clone(&requests),
            last_error: LastError::default(),
            clock: Arc::clone(&env.clock),
            pause: Duration::ZERO,
            paused_until: Duration::ZERO,
            pass: None,
            next_pass: (Duration::ZERO, None),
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

/// A major compaction that goes file by file. Times are on the monotonic clock.
struct Pass {
    waiters: Vec<Waiter>,
    began: Duration,
    /// The engine's count of ingests at that time.
    ingests: u64,
    last_step: Duration,
    failures: u32,
}

impl Pass {
    /// Returns its outcome if a step has ended it. `left_bytes` is the engine's backlog, if it tells.
    fn after_step(
        &mut self,
        step: &Result<Progress, backend::Error>,
        left_bytes: Option<u64>,
        now: Duration,
    ) -> Option<Result<(), String>> {
        match (step, left_bytes) {
            (Ok(Progress::Worked { .. }), _) => {
                (self.last_step, self.failures) = (now, 0);
                None
            }
            (Ok(Progress::Idle), Some(0)) => Some(Ok(())),
            (Ok(Progress::Idle), _) if now < self.last_step + PASS_TIMEOUT => None,
            (Ok(Progress::Idle), Some(left_bytes)) => Some(Err(format!(
                "there is too little free space to rewrite {} MiB of data files, or snapshots hold them; free some space, or clear \
                 snapshots",
                left_bytes.div_ceil(1 << 20)
            ))),
            (Ok(Progress::Idle), None) => Some(Err(
                "the engine does not report which data files are left to rewrite; see the log"
                    .to_owned(),
            )),
            (Err(error), _) => {
                self.failures += 1;
                (self.failures >= PASS_FAILURES_MAX).then(|| Err(error.to_string()))
            }
        }
    }
}

struct CompactorLoop {
    log: Arc<CompactionLog>,
    engine: Arc<dyn Engine>,
    disk: Arc<DiskSpace>,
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
    pass: Option<Pass>,
    /// When a full node may begin its next pass, and the count of ingests that the last complete one has covered.
    next_pass: (Duration, Option<u64>),
}

impl CompactorLoop {
    fn compact(&mut self, goal: CompactionGoal) -> Result<Progress, backend::Error> {
        self.statistics.before_compaction(goal);
        let budget = self.disk.budget();
        let within = budget.as_ref().map(|budget| budget as &dyn DiskBudget);
        let progress = self.log.run_step(&*self.engine, goal, within, &self.clock);
        drop(budget);
        if self.pass.is_none() {
            self.statistics.after_compaction(&progress);
        }
        if progress.is_ok() {
            (self.pause, self.paused_until) = (Duration::ZERO, Duration::ZERO);
        }
        match &progress {
            Ok(Progress::Idle) => {}
            Ok(Progress::Worked { .. }) => {
                self.counters.compactions.add(1);
                self.backlog.update(&*self.engine);
            }
            Err(error) => {
                self.counters.compaction_failures.add(1);
                self.pause = (self.pause * 2).clamp(RETRY, RETRY_MAX);
                let is_busy = matches!(error, backend::Error::IngestInProgress);
                if is_busy && self.disk.state() != DiskState::Ok {
                    // Writes wait for this, and the engine only for a moment without readers.
                    self.pause = SHORT_TICK;
                }
                self.paused_until = self.clock.monotonic() + self.pause;
                if error.is_no_space() {
                    self.disk.engine_ran_out();
                }
            }
        }
        progress
    }

    /// Whether a major compaction must go file by file.
    fn needs_pass(&self) -> bool {
        let lacks_room =
            |budget: &dyn DiskBudget| budget.spare_bytes() < self.engine.stats().disk_bytes;
        self.disk.budget().is_some_and(|budget| lacks_room(&budget))
            && self.engine.rewrite_backlog_bytes().is_some()
    }

    /// Whether space is tight, and something may have been deleted or set free since its last pass.
    fn wants_pass(&self) -> bool {
        let (earliest, covered) = self.next_pass;
        self.disk.is_tight()
            && self.clock.monotonic() >= earliest
            && covered != Some(self.engine.stats().ingests)
    }

    /// A pass that is running begins again, and keeps its waiters.
    fn begin_pass(&mut self, mut waiters: Vec<Waiter>) {
        match self.pass.take() {
            Some(running) => waiters.extend(running.waiters),
            None => self
                .statistics
                .before_compaction(CompactionGoal::Everything),
        }
        let (now, ingests) = (self.clock.monotonic(), self.engine.stats().ingests);
        self.engine.schedule_rewrite();
        self.paused_until = Duration::ZERO;
        self.pass = Some(Pass {
            waiters,
            began: now,
            ingests,
            last_step: now,
            failures: 0,
        });
    }

    /// Ends the pass if a step has shown it to be complete or hopeless.
    fn follow_pass(&mut self, step: &Result<Progress, backend::Error>) {
        let Some(mut pass) = self.pass.take() else {
            return;
        };
        let now = self.clock.monotonic();
        let Some(done) = pass.after_step(step, self.engine.rewrite_backlog_bytes(), now) else {
            self.pass = Some(pass);
            return;
        };
        self.statistics.after_major_compaction(done.is_ok());
        // Passes take at most half of the time.
        let pause = now.saturating_sub(pass.began).max(RETRY);
        self.next_pass = (now + pause, done.is_ok().then_some(pass.ingests));
        answer(pass.waiters, &done);
    }

    /// Nothing wakes this thread when other programs, readers or snapshots give space back.
    fn idle(&self) -> LoopPoll {
        let is_waiting = || {
            self.engine.stats().pending_discards > 0 || self.engine.compaction_backlog_bytes() > 0
        };
        if self.pass.is_some() || self.disk.state() != DiskState::Ok {
            LoopPoll::IdleFor(SHORT_TICK)
        } else if self.disk.has_reserve() && is_waiting() {
            LoopPoll::IdleFor(RETRY)
        } else {
            LoopPoll::Idle
        }
    }
}

fn answer(waiters: Vec<Waiter>, done: &Result<(), String>) {
    for one in waiters {
        // The caller may have gone; the work is done all the same.
        let _ = one.send(done.clone().map_err(|why| StorageError::Compaction { why }));
    }
}

impl Loop for CompactorLoop {
    fn poll(&mut self, phase: Phase) -> LoopPoll {
        if phase == Phase::Stopping {
            return LoopPoll::Done;
        }
        let requests = self.requests.lock().as_mut().map(std::mem::take);
        if let Some(requests) = requests.filter(|requests| !requests.is_empty()) {
            if self.pass.is_some() || self.needs_pass() {
                self.begin_pass(requests);
            } else {
                let done = self.compact(CompactionGoal::Everything);
                answer(requests, &done.map(drop).map_err(|error| error.to_string()));
            }
            return LoopPoll::Again;
        }
        let is_awaited = self
            .pass
            .as_ref()
            .is_some_and(|pass| !pass.waiters.is_empty());
        let is_needed = is_awaited || self.backlog.delays_writes() || self.disk.is_full();
        if self.log.is_paused() && !is_needed {
            return LoopPoll::Idle;
        }
        let pause = self.paused_until.saturating_sub(self.clock.monotonic());
        if !pause.is_zero() {
            return LoopPoll::IdleFor(pause);
        }
        // Delayed writes must not wait for a major compaction.
        let mut goal = if self.backlog.delays_writes() || self.pass.is_some() {
            CompactionGoal::Due
        } else {
            self.statistics.compaction_goal()
        };
        let is_major = goal == CompactionGoal::Everything;
        if self.pass.is_none() && (is_major || self.wants_pass()) && self.needs_pass() {
            self.begin_pass(Vec::new());
            goal = CompactionGoal::Due;
        }
        let step = self.compact(goal);
        self.follow_pass(&step);
        match step {
            Ok(progress) => {
                if self.last_error.clear() {
                    tracing::info!("compaction recovered");
                }
                match progress {
                    Progress::Idle => self.idle(),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_is_complete_only_if_the_engine_reports_no_backlog() {
        let mut pass = Pass {
            waiters: Vec::new(),
            began: Duration::ZERO,
            ingests: 0,
            last_step: Duration::ZERO,
            failures: 0,
        };
        let mut idle = |left_bytes, now| pass.after_step(&Ok(Progress::Idle), left_bytes, now);
        assert_eq!(idle(None, Duration::ZERO), None);
        assert!(matches!(idle(None, PASS_TIMEOUT), Some(Err(_))));
        assert_eq!(idle(Some(0), PASS_TIMEOUT), Some(Ok(())));
    }
}
