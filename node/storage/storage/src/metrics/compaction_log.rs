//! What operators see of compactions: the running ones, the latest ones, and whether they are paused.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};
use std::thread::{self, ThreadId};
use std::time::Duration;

use backend::{CompactionGoal, DiskBudget, Engine, Progress};
use cql_types::{Seconds, Space, Uuid, timeuuid_from};
use node_env::NodeClock;
use parking_lot::Mutex;

use crate::scheduling::compaction_threads::CompactionThreads;

const HISTORY_MAX: usize = 1_000;

/// Spaces that are remembered of one compaction.
const SPACES_MAX: usize = 64;

/// A compaction in progress.
#[derive(Clone, Debug)]
pub struct RunningCompaction {
    /// A time UUID, which the history keeps.
    pub id: Uuid,
    /// Whether it is a major compaction, or a step of one.
    pub is_major: bool,
    /// Files and entries of the input of a major compaction in one step; engines do not tell them for others.
    pub major_input: Option<(u64, u64)>,
    /// Entries that it has passed.
    pub entries: u64,
    /// The space that it has reached.
    pub space: Space,
}

/// A compaction that has succeeded.
#[derive(Clone, Debug)]
pub struct FinishedCompaction {
    /// A time UUID.
    pub id: Uuid,
    /// Whether an operator asked for it.
    pub is_major: bool,
    /// When it ended.
    pub ended: Seconds,
    /// How long it took.
    pub duration: Duration,
    /// Bytes of the files that it replaced.
    pub read_bytes: u64,
    /// Bytes of the files that it wrote.
    pub written_bytes: u64,
    /// The spaces in them; `None` if there were many.
    pub spaces: Option<BTreeSet<Space>>,
}

/// The compactions of the compaction threads. Those that an engine runs by itself are not seen.
#[derive(Default)]
pub struct CompactionLog {
    is_paused: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The time in the last id, in microseconds.
    last_id: i64,
    running: Vec<Arc<StepProgress>>,
    history: VecDeque<FinishedCompaction>,
}

/// How far one step is. Only its thread writes it, so it has cache lines of its own.
#[repr(align(128))]
pub(crate) struct StepProgress {
    id: Uuid,
    is_major: bool,
    major_input: Option<(u64, u64)>,
    thread: ThreadId,
    pool: CompactionThreads,
    entries: AtomicU64,
    space: AtomicU32,
    spaces: Mutex<BTreeSet<Space>>,
}

impl StepProgress {
    /// Counts an entry that the compaction filter sees.
    #[inline]
    pub(crate) fn count_visit(&self, space: Space) {
        self.entries.store(self.entries.load(Relaxed) + 1, Relaxed);
        if self.space.load(Relaxed) != space.0 {
            self.space.store(space.0, Relaxed);
            let mut spaces = self.spaces.lock();
            if space >= Space::FIRST_DYNAMIC && spaces.len() < SPACES_MAX {
                spaces.insert(space.primary());
            }
        }
    }
}

impl CompactionLog {
    /// Runs and records a step, which may be one of a major compaction whatever its goal.
    pub(crate) fn run_step(
        &self,
        engine: &dyn Engine,
        (goal, is_major): (CompactionGoal, bool),
        budget: Option<&dyn DiskBudget>,
        clock: &NodeClock,
        pool: &CompactionThreads,
    ) -> Result<Progress, backend::Error> {
        let major_input = (goal == CompactionGoal::Everything).then(|| engine.stats());
        let mut state = self.state.lock();
        state.last_id = (state.last_id + 1).max(clock.expiry_seconds().0.saturating_mul(1_000_000));
        let (id, began) = (timeuuid_from(state.last_id, [0; 6], 0), clock.monotonic());
        let step = Arc::new(StepProgress {
            id,
            is_major,
            major_input: major_input.map(|stats| (stats.files, stats.entries)),
            thread: thread::current().id(),
            pool: pool.clone(),
            entries: AtomicU64::new(0),
            space: AtomicU32::new(Space::STORE.0),
            spaces: Mutex::default(),
        });
        state.running.push(Arc::clone(&step));
        drop(state);

        let progress = match (goal, budget) {
            (CompactionGoal::Due, Some(budget)) => engine.compact_within(budget),
            (CompactionGoal::Due, None) | (CompactionGoal::Everything, _) => engine.compact(goal),
        };

        let mut state = self.state.lock();
        state.running.retain(|running| running.id != id);
        // A step that only moves files between levels reads nothing.
        if let Ok(Progress::Worked {
            read_bytes: read_bytes @ 1..,
            written_bytes,
        }) = progress
        {
            let spaces = std::mem::take(&mut *step.spaces.lock());
            state.history.truncate(HISTORY_MAX - 1);
            state.history.push_front(FinishedCompaction {
                id,
                is_major,
                ended: clock.expiry_seconds(),
                duration: clock.monotonic().saturating_sub(began),
                read_bytes,
                written_bytes,
                spaces: (spaces.len() < SPACES_MAX).then_some(spaces),
            });
        }
        progress
    }

    /// Notes that the engine begins to merge, and returns the step that it is for. There may be more work, so it wakes
    /// another thread.
    pub(crate) fn merge_begins(&self) -> Option<Arc<StepProgress>> {
        let thread = thread::current().id();
        let step = match &self.state.lock().running[..] {
            // An engine may do a step on a thread of its own.
            [only] if only.pool.capacity() == 1 => Arc::clone(only),
            steps => Arc::clone(steps.iter().find(|step| step.thread == thread)?),
        };
        step.pool.wake_idle();
        Some(step)
    }

    /// The compactions in progress, oldest first; not the steps that only look for work.
    #[must_use]
    pub fn in_progress(&self) -> Vec<RunningCompaction> {
        let state = self.state.lock();
        let steps = state.running.iter().map(|step| RunningCompaction {
            id: step.id,
            is_major: step.is_major,
            major_input: step.major_input,
            entries: step.entries.load(Relaxed),
            space: Space(step.space.load(Relaxed)).primary(),
        });
        steps
            .filter(|step| step.entries > 0 || step.major_input.is_some())
            .collect()
    }

    /// The latest compactions, newest first.
    #[must_use]
    pub fn history(&self) -> Vec<FinishedCompaction> {
        self.state.lock().history.iter().cloned().collect()
    }

    /// Whether automatic compactions run only when writes would be delayed otherwise.
    #[must_use]
    pub fn is_paused(&self) -> bool {
        self.is_paused.load(Relaxed)
    }

    pub(crate) fn set_paused(&self, is_paused: bool) {
        self.is_paused.store(is_paused, Relaxed);
    }
}
