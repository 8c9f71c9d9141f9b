//! What operators see of compactions: the running one, the latest ones, and whether they are paused.

use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};
use std::time::Duration;

use backend::{CompactionGoal, DiskBudget, Engine, Progress};
use cql_types::{Seconds, Space, Uuid, timeuuid_from};
use node_env::NodeClock;
use parking_lot::Mutex;

const HISTORY_MAX: usize = 1_000;

/// Spaces that are remembered of one compaction.
const SPACES_MAX: usize = 64;

/// The compaction in progress.
#[derive(Clone, Debug)]
pub struct RunningCompaction {
    /// A time UUID, which the history keeps.
    pub id: Uuid,
    /// Files and entries of the input of a major compaction; engines do not tell them for others.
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

/// The compactions of the compaction thread. Those that an engine runs by itself are not seen.
#[derive(Default)]
pub struct CompactionLog {
    is_paused: AtomicBool,
    entries: AtomicU64,
    space: AtomicU32,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The time in the last id, in microseconds.
    last_id: i64,
    running: Option<(Uuid, Option<(u64, u64)>)>,
    spaces: BTreeSet<Space>,
    history: VecDeque<FinishedCompaction>,
}

impl CompactionLog {
    /// Runs and records a step.
    pub(crate) fn run_step(
        &self,
        engine: &dyn Engine,
        goal: CompactionGoal,
        budget: Option<&dyn DiskBudget>,
        clock: &NodeClock,
    ) -> Result<Progress, backend::Error> {
        let major_input = (goal == CompactionGoal::Everything).then(|| engine.stats());
        self.entries.store(0, Relaxed);
        self.space.store(Space::STORE.0, Relaxed);
        let mut state = self.state.lock();
        state.last_id = (state.last_id + 1).max(clock.expiry_seconds().0.saturating_mul(1_000_000));
        let (id, began) = (timeuuid_from(state.last_id, [0; 6], 0), clock.monotonic());
        state.running = Some((id, major_input.map(|stats| (stats.files, stats.entries))));
        state.spaces.clear();
        drop(state);

        let progress = match (goal, budget) {
            (CompactionGoal::Due, Some(budget)) => engine.compact_within(budget),
            (CompactionGoal::Due, None) | (CompactionGoal::Everything, _) => engine.compact(goal),
        };

        let mut state = self.state.lock();
        state.running = None;
        // A step that only moves files between levels reads nothing.
        if let Ok(Progress::Worked {
            read_bytes: read_bytes @ 1..,
            written_bytes,
        }) = progress
        {
            let spaces = std::mem::take(&mut state.spaces);
            state.history.truncate(HISTORY_MAX - 1);
            state.history.push_front(FinishedCompaction {
                id,
                is_major: major_input.is_some(),
                ended: clock.expiry_seconds(),
                duration: clock.monotonic().saturating_sub(began),
                read_bytes,
                written_bytes,
                spaces: (spaces.len() < SPACES_MAX).then_some(spaces),
            });
        }
        progress
    }

    /// Counts an entry that the compaction filter sees.
    #[inline]
    pub(crate) fn count_visit(&self, space: Space) {
        // Not an atomic addition: one thread compacts, and a lost count does no harm.
        self.entries.store(self.entries.load(Relaxed) + 1, Relaxed);
        if self.space.load(Relaxed) != space.0 {
            self.space.store(space.0, Relaxed);
            let spaces = &mut self.state.lock().spaces;
            if space >= Space::FIRST_DYNAMIC && spaces.len() < SPACES_MAX {
                spaces.insert(space.primary());
            }
        }
    }

    /// The compaction in progress; not a step that only looks for work.
    #[must_use]
    pub fn in_progress(&self) -> Option<RunningCompaction> {
        let (id, major_input) = self.state.lock().running?;
        let (entries, space) = (
            self.entries.load(Relaxed),
            Space(self.space.load(Relaxed)).primary(),
        );
        (entries > 0 || major_input.is_some()).then_some(RunningCompaction {
            id,
            major_input,
            entries,
            space,
        })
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
