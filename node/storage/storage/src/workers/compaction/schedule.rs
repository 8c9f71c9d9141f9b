//! Which step a compaction thread does next, and what follows from its outcome. All threads share one schedule, under a lock.

use std::sync::Arc;
use std::time::Duration;

use backend::{CompactionGoal, DiskBudget as _, Engine, Progress};
use cql_types::{Space, Token};
use node_env::{BackgroundBudget, Backoff, CpuWatch, LoopPoll, NodeClock, Throttle};

use super::pass::{Pass, Waiter, answer};
use crate::disk::{DiskSpace, DiskState};
use crate::layout::key::{SpaceToken, first_key};
use crate::metrics::compaction_log::CompactionLog;
use crate::metrics::last_error::LastError;
use crate::metrics::stats::NodeCounters;
use crate::scheduling::backpressure::CompactionBacklog;
use crate::statistics::shared::Statistics;

/// Operators know these lines by this name.
const LOGGER: &str = "node_storage::compaction::schedule";

/// After a failed step, such as one that met a full disk, the next one waits; the longer the more have failed.
const RETRY: Duration = Duration::from_secs(5);
const BACKOFF: Backoff = Backoff::new(RETRY, Duration::from_secs(80));

/// How often a node that is short of space looks for a step that fits: nothing tells when readers or snapshots let go of files.
const SHORT_TICK: Duration = Duration::from_secs(1);

/// How often an idle engine may drop expired SSTables, and remove the files that readers have let go.
const IDLE_TICK: Duration = Duration::from_secs(5);

/// What compactions need of the node.
#[derive(Clone)]
pub(crate) struct CompactionContext {
    pub(crate) log: Arc<CompactionLog>,
    pub(crate) engine: Arc<dyn Engine>,
    pub(crate) disk: Arc<DiskSpace>,
    pub(crate) statistics: Arc<Statistics>,
    pub(crate) backlog: Arc<CompactionBacklog>,
    pub(crate) counters: Arc<NodeCounters>,
    pub(crate) clock: Arc<NodeClock>,
}

/// A step that a thread may begin.
pub(super) struct Step {
    pub(super) goal: CompactionGoal,
    pub(super) is_major: bool,
    /// Those who wait for a major compaction that is this one step.
    waiters: Vec<Waiter>,
    /// The count of failures when it began.
    failures: u64,
    throttled: Option<ThrottledStep>,
}

/// A step during a pass that an operator waits for, which draws on the budget for background work.
struct ThrottledStep {
    throttle: Throttle,
    watch: CpuWatch,
    /// The bytes that the pass had left when the step began.
    left_bytes: Option<u64>,
}

pub(super) struct Schedule {
    node: CompactionContext,
    background: BackgroundBudget,
    is_concurrent: bool,
    /// Whether the engine works by time too, and has held rows of user tables.
    needs_ticks: Option<bool>,
    /// Whether the engine has ever said that it can rewrite file by file.
    can_rewrite: bool,
    /// The steps in progress, and whether that is one which no other may join.
    pub(super) running: usize,
    is_alone: bool,
    last_error: LastError,
    /// Steps that fail side by side count once.
    failures: u64,
    /// The pauses of [`BACKOFF`] in a row. They concern only this disk, so they need no jitter.
    retries: u32,
    /// After the last failure; none if the last step was done.
    pause: Duration,
    /// On the monotonic clock. Flushes and tombstone GC wake the threads, but a step costs as much as before.
    paused_until: Duration,
    pass: Option<Pass>,
    /// When a full node may begin its next pass, and the count of ingests that the last complete one has covered.
    next_pass: (Duration, Option<u64>),
}

impl Schedule {
    pub(super) fn new(
        node: CompactionContext,
        background: BackgroundBudget,
        is_concurrent: bool,
        works_by_time: bool,
    ) -> Self {
        Self {
            node,
            background,
            is_concurrent,
            needs_ticks: works_by_time.then_some(false),
            can_rewrite: false,
            running: 0,
            is_alone: false,
            last_error: LastError::default(),
            failures: 0,
            retries: 0,
            pause: Duration::ZERO,
            paused_until: Duration::ZERO,
            pass: None,
            next_pass: (Duration::ZERO, None),
        }
    }

    /// Begins a step, or says when to come again. `requests` are taken only while no step runs, so that all of their
    /// compaction comes after them. While `is_held`, it acts as if automatic compactions were paused.
    pub(super) fn begin(
        &mut self,
        requests: &mut Vec<Waiter>,
        is_held: bool,
    ) -> Result<Step, LoopPoll> {
        if self.is_alone || !requests.is_empty() && self.running > 0 {
            return Err(LoopPoll::Idle);
        }
        if !requests.is_empty() {
            let requests = std::mem::take(requests);
            if self.pass.is_none() && !self.needs_pass() {
                return Ok(self.step(CompactionGoal::Everything, requests));
            }
            self.begin_pass(requests);
            return Err(LoopPoll::Again);
        }
        // Under load a pool is never idle, so its pass ends with the last step that may have a file of it.
        if self.is_concurrent
            && self.pass.is_some()
            && self.node.engine.rewrite_backlog_bytes() == Some(0)
        {
            if self.running > 0 {
                return Err(LoopPoll::Idle);
            }
            self.end_pass(&Ok(()));
        }
        let backlog = &self.node.backlog;
        let delays_writes = backlog.delays_writes() || backlog.blocks_flushes(&*self.node.engine);
        let is_needed = self.is_pass_awaited() || delays_writes || self.node.disk.is_full();
        if (is_held || self.node.log.is_paused()) && !is_needed {
            return Err(LoopPoll::Idle);
        }
        let now = self.node.clock.monotonic();
        if now < self.paused_until {
            return Err(LoopPoll::IdleFor(self.paused_until.saturating_sub(now)));
        }
        // The pause of a pass stops the automatic compactions too, so it ends when they are needed.
        if let Some(pause) = self.pass.as_ref().and_then(|pass| pass.pause_left(now))
            && !(delays_writes || self.is_falling_behind() || self.node.disk.is_tight())
        {
            return Err(LoopPoll::IdleFor(pause));
        }
        // Delayed writes must not wait for a major compaction.
        let mut goal = if is_held || delays_writes || self.pass.is_some() {
            CompactionGoal::Due
        } else {
            self.node.statistics.compaction_goal()
        };
        let is_major = goal == CompactionGoal::Everything;
        let begins_pass =
            self.pass.is_none() && (is_major || !is_held && self.wants_pass() && self.lacks_room());
        if (is_major || begins_pass) && self.running > 0 {
            return Err(LoopPoll::Idle);
        }
        if begins_pass && self.needs_pass() {
            self.begin_pass(Vec::new());
            goal = CompactionGoal::Due;
        }
        Ok(self.step(goal, Vec::new()))
    }

    /// Whether runs pile up, other than those of a table whose compaction is disabled.
    fn is_falling_behind(&self) -> bool {
        self.node.backlog.is_growing() && self.node.engine.compaction_backlog_bytes() > 0
    }

    fn is_pass_awaited(&self) -> bool {
        let pass = self.pass.as_ref();
        pass.is_some_and(|pass| !pass.waiters.is_empty())
    }

    fn step(&mut self, goal: CompactionGoal, waiters: Vec<Waiter>) -> Step {
        self.node.statistics.before_compaction(goal);
        self.running += 1;
        self.is_alone = goal == CompactionGoal::Everything;
        Step {
            goal,
            is_major: self.is_alone || self.is_concurrent && self.pass.is_some(),
            waiters,
            failures: self.failures,
            throttled: self.is_pass_awaited().then(|| ThrottledStep {
                throttle: self.background.parallel_throttle("major compaction"),
                watch: self.background.cpu_watch(),
                left_bytes: self.node.engine.rewrite_backlog_bytes(),
            }),
        }
    }

    /// Ends a step, and says when its thread is to come again.
    pub(super) fn end(
        &mut self,
        step: Step,
        progress: Result<Progress, backend::Error>,
    ) -> LoopPoll {
        (self.running, self.is_alone) = (self.running - 1, false);
        if self.pass.is_none() {
            self.node.statistics.after_compaction(&progress);
        }
        // A step that began before the last failure says nothing about its cause.
        let is_news = step.failures == self.failures;
        match &progress {
            Ok(_) if is_news => {
                self.retries = 0;
                (self.pause, self.paused_until) = (Duration::ZERO, Duration::ZERO);
            }
            Ok(_) => {}
            Err(error) => self.failed(error, is_news),
        }
        if !step.waiters.is_empty() {
            let done = progress.map(drop).map_err(|error| error.to_string());
            answer(step.waiters, &done);
            return LoopPoll::Again;
        }
        if progress.is_ok() || is_news {
            self.follow_pass(&progress);
        }
        // The engine does automatic compactions first. If they were charged too, they could use up
        // the share, and the pass would never end.
        if let (Some(step), Some(pass)) = (step.throttled, &mut self.pass)
            && self.node.engine.rewrite_backlog_bytes() < step.left_bytes
        {
            let pause = step.throttle.charge_step(&step.watch);
            pass.pause_until(self.node.clock.monotonic() + pause);
        }
        match progress {
            Ok(progress) => {
                if is_news && self.running == 0 && self.last_error.clear() {
                    tracing::info!(target: LOGGER, "compaction recovered");
                }
                match progress {
                    Progress::Idle => self.idle(),
                    Progress::Worked { .. } => LoopPoll::Again,
                }
            }
            Err(backend::Error::Closed) => LoopPoll::Idle,
            Err(error) => {
                if self.last_error.record(&error) {
                    tracing::warn!(target: LOGGER, %error, "compaction step failed, will retry");
                }
                LoopPoll::IdleFor(self.pause)
            }
        }
    }

    fn failed(&mut self, error: &backend::Error, is_news: bool) {
        self.node.counters.compaction_failures.add(1);
        if error.is_no_space() {
            self.node.disk.engine_ran_out();
        }
        if !is_news {
            return;
        }
        self.failures += 1;
        self.pause = BACKOFF.without_jitter(self.retries);
        self.retries = self.retries.saturating_add(1);
        let is_busy = matches!(error, backend::Error::IngestInProgress);
        if is_busy && self.node.disk.state() != DiskState::Ok {
            // Writes wait for this, and the engine only for a moment without readers.
            (self.pause, self.retries) = (SHORT_TICK, 0);
        }
        self.paused_until = self.node.clock.monotonic() + self.pause;
    }

    /// Whether the disk cannot take a second copy of the data.
    fn lacks_room(&self) -> bool {
        let budget = self.node.disk.budget();
        budget.is_some_and(|budget| budget.spare_bytes() < self.node.engine.stats().disk_bytes)
    }

    /// Whether a major compaction is to go file by file: in a pool it always does.
    fn needs_pass(&mut self) -> bool {
        (self.is_concurrent || self.lacks_room()) && {
            self.can_rewrite |= self.node.engine.rewrite_backlog_bytes().is_some();
            self.can_rewrite
        }
    }

    /// Whether space is tight, and something may have been deleted or set free since its last pass.
    fn wants_pass(&self) -> bool {
        let (earliest, covered) = self.next_pass;
        self.node.disk.is_tight()
            && self.node.clock.monotonic() >= earliest
            && covered != Some(self.node.engine.stats().ingests)
    }

    /// A pass that is running begins again, and keeps its waiters.
    fn begin_pass(&mut self, mut waiters: Vec<Waiter>) {
        let node = &self.node;
        match self.pass.take() {
            Some(running) => waiters.extend(running.waiters),
            None => node
                .statistics
                .before_compaction(CompactionGoal::Everything),
        }
        let (now, ingests) = (node.clock.monotonic(), node.engine.stats().ingests);
        node.engine.schedule_rewrite();
        self.paused_until = Duration::ZERO;
        self.pass = Some(Pass::new(waiters, ingests, now));
    }

    /// Ends the pass if a step has shown it to be complete or hopeless.
    fn follow_pass(&mut self, step: &Result<Progress, backend::Error>) {
        let Some(pass) = &mut self.pass else {
            return;
        };
        let left_bytes = self.node.engine.rewrite_backlog_bytes();
        let now = self.node.clock.monotonic();
        if let Some(done) = pass.after_step(step, left_bytes, self.running, now) {
            self.end_pass(&done);
        }
    }

    fn end_pass(&mut self, done: &Result<(), String>) {
        let Some(pass) = self.pass.take() else {
            return;
        };
        self.node.statistics.after_major_compaction(done.is_ok());
        // Passes take at most half of the time.
        let now = self.node.clock.monotonic();
        let pause = now.saturating_sub(pass.began).max(RETRY);
        self.next_pass = (now + pause, done.is_ok().then_some(pass.ingests));
        answer(pass.waiters, done);
    }

    /// Whether the engine has work, which a step may have lacked the space for.
    pub(super) fn has_backlog(&self) -> bool {
        let engine = &self.node.engine;
        self.pass.is_some()
            || engine.stats().pending_discards > 0
            || engine.compaction_backlog_bytes() > 0
    }

    /// Nothing wakes a thread when rows expire, when other programs, readers or snapshots give space back, or when an
    /// engine's own threads have caught up.
    fn idle(&mut self) -> LoopPoll {
        let node = &self.node;
        if self.needs_ticks == Some(false) {
            let [start, end] = [Space::FIRST_DYNAMIC, Space::POSTINGS]
                .map(|space| first_key(SpaceToken::new(space, Token::MIN)));
            let bytes = node.engine.approximate_size(&start, &end);
            self.needs_ticks = Some(bytes.unwrap_or_else(|| node.engine.stats().disk_bytes) > 0);
        }
        if self.pass.is_some() || node.disk.state() != DiskState::Ok {
            LoopPoll::IdleFor(SHORT_TICK)
        } else if node.disk.has_reserve() && self.has_backlog() || self.is_falling_behind() {
            LoopPoll::IdleFor(RETRY)
        } else if self.needs_ticks == Some(true) {
            LoopPoll::IdleFor(IDLE_TICK)
        } else {
            LoopPoll::Idle
        }
    }

    /// Those who wait for a pass see that nobody will answer.
    pub(super) fn stop(&mut self) {
        self.pass = None;
    }
}
