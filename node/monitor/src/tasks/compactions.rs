//! The work on the data files that an operator asks for, as tasks.

use node_api::{Progress, Task, TaskState};
use node_env::task_manager::{self, Abortable, TaskLimits};
use node_membership::replica_status::ranges_to_clean;

use super::TaskContext;

/// REST bounds the commands that run at once, so they need no queue here.
pub(super) const LIMITS: TaskLimits = TaskLimits {
    queued_max: 0,
    ended_max: 100,
};

/// A command that works on the data files of this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompactionJob {
    /// Merges all files.
    Major,
    /// Waits until the space of the tablets that have left is free.
    Cleanup,
    /// Checks all files for damage.
    Verify,
}

impl CompactionJob {
    /// The engine finishes a compaction or a cleanup whether or not its command waits.
    pub(super) const fn abortable(self) -> Abortable {
        match self {
            Self::Major | Self::Cleanup => Abortable::No,
            Self::Verify => Abortable::Yes,
        }
    }
}

pub(super) fn describe(node: &TaskContext, task: &task_manager::Task<CompactionJob>) -> Task {
    let (kind, description) = match task.job {
        CompactionJob::Major => ("major compaction", "all data files are merged"),
        CompactionJob::Cleanup => ("cleanup", "the space of departed tablets is freed"),
        CompactionJob::Verify => ("verify", "all data files are checked for damage"),
    };
    if !task.has_ended()
        && let Some(progress) = measure(node, task)
    {
        task.set_progress(progress);
    }
    let mut shown = Task::of(task, kind);
    if let (Some(progress), TaskState::Done) = (&mut shown.progress, &shown.state) {
        progress.completed = progress.total;
    }
    Task {
        description: description.to_owned(),
        ..shown
    }
}

fn measure(node: &TaskContext, task: &task_manager::Task<CompactionJob>) -> Option<Progress> {
    match task.job {
        CompactionJob::Major => {
            let mut steps = node.storage.compaction_log().in_progress().into_iter();
            let (passed, total) = steps.find_map(|one| Some((one.entries, one.major_input?.1)))?;
            Some(Progress {
                units: "keys",
                completed: passed.min(total),
                total,
            })
        }
        CompactionJob::Cleanup => {
            let left = ranges_to_clean(node.group0.reports(), &node.storage);
            let total = left.max(task.status().progress.map_or(0, |last| last.total));
            Some(Progress {
                units: "ranges",
                completed: total - left,
                total,
            })
        }
        // Engines report nothing until they have read all files.
        CompactionJob::Verify => None,
    }
}
