//! The backup commands that use this node, as tasks.
//!
//! A node cannot reach a command. So a task follows the command's heartbeats, and the response to a
//! heartbeat carries an abort.

use std::sync::Arc;
use std::time::Duration;

use cql_types::Uuid;
use node_env::task_manager::{ABORTED, AbortError, Abortable, Task, TaskLimits, TaskState};
use node_env::{Env, TaskManager};
use parking_lot::Mutex;

use crate::error::StepError;
use crate::format::Id;
use crate::progress::{BackupReport, BackupState};

/// A command that sends no heartbeat for so long has died.
const SILENCE_MAX: Duration = Duration::from_secs(25);

const RUNNING_MAX: usize = 64;

const LIMITS: TaskLimits = TaskLimits {
    queued_max: 0,
    ended_max: 100,
};

const SILENT: &str =
    "its command has stopped responding; finish the backup with `--resume`, or take a new one";
const FAILED: &str = "its command has failed; see the output of `messina backup` for the reason";

/// One run of `messina backup`.
pub struct BackupRun {
    id: Id,
    /// The time of its last heartbeat, on the node's monotonic clock.
    heard: Mutex<Duration>,
}

/// The running and the latest ended backups.
pub struct BackupTasks {
    /// The lock keeps two heartbeats of one command from starting two tasks.
    tasks: Mutex<TaskManager<BackupRun>>,
    /// This node's parts in the jobs of the schedule, each with its description.
    pub scheduled: TaskManager<&'static str>,
}

impl BackupTasks {
    /// Starts with no tasks.
    #[must_use]
    pub fn new(env: &Env) -> Self {
        Self {
            tasks: Mutex::new(TaskManager::new(env, "backup tasks", LIMITS)),
            scheduled: TaskManager::new(env, "scheduled backup tasks", LIMITS),
        }
    }

    /// Returns the tasks, oldest first.
    #[must_use]
    pub fn list(&self) -> Vec<Arc<Task<BackupRun>>> {
        self.tasks.lock().list()
    }

    /// Ends a task as failed. Its command stops after its next heartbeat.
    ///
    /// # Errors
    /// The task is unknown, or has ended.
    pub fn abort(&self, id: Uuid) -> Result<(), AbortError> {
        self.tasks.lock().abort(id)
    }

    /// Fails the tasks whose commands have died. `now` is monotonic.
    pub fn end_silent(&self, now: Duration) {
        let tasks = self.tasks.lock();
        for task in tasks.pending() {
            let silence = now.saturating_sub(*task.job.heard.lock());
            if silence > SILENCE_MAX {
                tasks.end(&task, Err(SILENT.to_owned()));
            }
        }
    }

    /// The completed and all ranges of the latest part in a job of the schedule, if it is an upload.
    pub(crate) fn upload_progress(&self) -> Option<(u64, u64)> {
        let progress = self.scheduled.list().pop()?.status().progress?;
        (progress.units == "ranges").then_some((progress.completed, progress.total))
    }

    /// Starts, updates or ends the task of a command, and returns whether it was aborted.
    pub(crate) fn note(&self, report: BackupReport, now: Duration) -> Result<bool, StepError> {
        let tasks = self.tasks.lock();
        let has_failed = |task: &Task<BackupRun>, why: &str| {
            task.status().state == TaskState::Failed(why.into())
        };
        // A command that was taken for dead gets a new task.
        let known = (tasks.list().into_iter())
            .find(|task| task.job.id == report.run && !has_failed(task, SILENT));
        let task = match known {
            Some(task) if task.has_ended() => return Ok(has_failed(&task, ABORTED)),
            Some(task) => task,
            None if tasks.pending().len() >= RUNNING_MAX => {
                return Err(StepError::Transient(format!(
                    "this node already lists {RUNNING_MAX} running backups; wait for one to end"
                )));
            }
            None => {
                let run = BackupRun {
                    id: report.run,
                    heard: Mutex::new(now),
                };
                tasks.start(run, Abortable::Yes)
            }
        };
        *task.job.heard.lock() = now;
        if let Some(ranges) = report.ranges {
            task.set_progress(ranges.into());
        }
        let outcome = match report.state {
            BackupState::Running => return Ok(false),
            BackupState::Done => Ok(()),
            BackupState::Failed => Err(FAILED.to_owned()),
        };
        tasks.end(&task, outcome);
        Ok(false)
    }
}
