//! The long work on the data files, as tasks.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use node_api::{Progress, Task, TaskState};
use node_env::task_manager::{self, Abortable, TaskLimits};
use node_membership::replica_status::ranges_to_clean;

use crate::context::MonitorContext;

/// REST bounds the commands that run at once, so they need no queue here.
pub(super) const LIMITS: TaskLimits = TaskLimits {
    queued_max: 0,
    ended_max: 100,
};

/// A long job on the data files of this node.
#[derive(Clone, Debug)]
pub enum CompactionJob {
    /// Merges all files.
    Major,
    /// Waits until the space of the tablets that have left is free.
    Cleanup,
    /// Waits until compaction has rewritten the files from before encryption.
    Encryption,
    /// Checks all files for damage.
    Verify {
        /// The bytes that the engine has read so far.
        read_bytes: Arc<AtomicU64>,
        /// The size of the data files when the verification began.
        total_bytes: u64,
    },
}

impl CompactionJob {
    /// The engine finishes a compaction or a cleanup whether or not its command waits.
    pub(super) const fn abortable(&self) -> Abortable {
        match self {
            Self::Major | Self::Cleanup | Self::Encryption => Abortable::No,
            Self::Verify { .. } => Abortable::Yes,
        }
    }
}

pub(super) fn describe(node: &MonitorContext, task: &task_manager::Task<CompactionJob>) -> Task {
    let (kind, description) = match task.job {
        CompactionJob::Major => ("major compaction", "all data files are merged"),
        CompactionJob::Cleanup => ("cleanup", "the space of departed tablets is freed"),
        CompactionJob::Encryption => ("encryption", "the data files in the clear are rewritten"),
        CompactionJob::Verify { .. } => ("verify", "all data files are checked for damage"),
    };
    update_progress(node, task);
    let mut shown = Task::of(task, kind);
    if let (Some(progress), TaskState::Done) = (&mut shown.progress, &shown.state) {
        progress.completed = progress.total;
    }
    Task {
        description: description.to_owned(),
        ..shown
    }
}

pub(super) fn background_verifications(node: &MonitorContext) -> impl Iterator<Item = Task> {
    let tasks = node.storage.verifier().tasks().into_iter();
    tasks.map(|task| Task {
        description: "the data files that are due are checked for damage".to_owned(),
        ..Task::of(&task, "background verify")
    })
}

pub(super) fn update_progress(node: &MonitorContext, task: &task_manager::Task<CompactionJob>) {
    // A verification keeps its own count, whereas the storage moves on to other work.
    if (!task.has_ended() || matches!(task.job, CompactionJob::Verify { .. }))
        && let Some(progress) = measure(node, task)
    {
        task.set_progress(progress);
    }
}

fn measure(node: &MonitorContext, task: &task_manager::Task<CompactionJob>) -> Option<Progress> {
    let last = task.status().progress;
    match &task.job {
        CompactionJob::Major => major_step(node).or_else(|| {
            let left = node.storage.engine().rewrite_backlog_bytes()?;
            // The backlog is also empty until the pass begins.
            Some(count_down("bytes", left, last)).filter(|progress| progress.total > 0)
        }),
        CompactionJob::Cleanup => {
            let left = ranges_to_clean(node.group0.reports(), &node.storage);
            Some(count_down("ranges", left, last))
        }
        CompactionJob::Encryption => {
            let left = node.storage.engine().unencrypted().bytes;
            Some(count_down("bytes", left, last))
        }
        CompactionJob::Verify {
            read_bytes,
            total_bytes,
        } => {
            // Not every engine reports its reads, and one may read files that are newer than the
            // total.
            let read = read_bytes.load(Ordering::Relaxed);
            (read > 0).then_some(Progress {
                units: "bytes",
                completed: read.min(*total_bytes),
                total: *total_bytes,
            })
        }
    }
}

/// Returns the progress of a major compaction that is one step, and does not go file by file.
fn major_step(node: &MonitorContext) -> Option<Progress> {
    let mut steps = node.storage.compaction_log().in_progress().into_iter();
    let (passed, total) = steps.find_map(|one| Some((one.entries, one.major_input?.1)))?;
    Some(Progress {
        units: "keys",
        completed: passed.min(total),
        total,
    })
}

/// Returns the progress of a job that only tells what is `left`. The most that was seen left is
/// its total.
fn count_down(units: &'static str, left: u64, last: Option<Progress>) -> Progress {
    let last = last.filter(|last| last.units == units);
    let total = left.max(last.map_or(0, |last| last.total));
    Progress {
        units,
        completed: total - left,
        total,
    }
}

#[cfg(test)]
mod tests {
    use super::count_down;

    #[test]
    fn the_total_is_the_most_that_was_left_in_the_same_units() {
        let mut last = None;
        for (units, left, expected) in [
            ("keys", 900, (0, 900)),
            ("bytes", 0, (0, 0)),
            ("bytes", 100, (0, 100)),
            ("bytes", 30, (70, 100)),
            ("bytes", 120, (0, 120)),
            ("bytes", 0, (120, 120)),
        ] {
            let progress = count_down(units, left, last);
            assert_eq!((progress.completed, progress.total), expected);
            last = Some(progress);
        }
    }
}
