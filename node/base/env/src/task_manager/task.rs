//! One task: its identity, its progress and its end.

use cql_types::Uuid;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

/// Whether and how a task has ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum TaskState {
    /// The task waits or runs.
    #[default]
    Running,
    /// The task has succeeded.
    Done,
    /// The task has failed or was aborted, for this reason.
    Failed(String),
}

impl From<Result<(), String>> for TaskState {
    fn from(outcome: Result<(), String>) -> Self {
        outcome.map_or_else(Self::Failed, |()| Self::Done)
    }
}

/// How far a task is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// What is counted.
    pub units: &'static str,
    /// How many units are done.
    pub completed: u64,
    /// How many units the whole task has.
    pub total: u64,
}

impl Progress {
    /// Returns the progress of a task that is counted in percent.
    #[must_use]
    pub fn percent(completed: u64) -> Self {
        Self {
            units: "percent",
            completed: completed.min(100),
            total: 100,
        }
    }
}

/// Whether a job can be stopped safely before its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Abortable {
    /// An operator may abort the task.
    Yes,
    /// An abort is rejected.
    No,
}

/// The state of a task at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskStatus {
    /// Whether and how the task has ended.
    pub state: TaskState,
    /// When the task ended, in milliseconds since the epoch.
    pub ended: Option<i64>,
    /// How far the task is, if its job reports that here.
    pub progress: Option<Progress>,
    /// What holds the task up.
    pub waiting: Option<String>,
}

/// One long job, as its [`TaskManager`](super::TaskManager) lists it.
#[derive(Debug)]
pub struct Task<J> {
    /// The ID by which operators name the task.
    pub id: Uuid,
    /// Counts the queued tasks since the node started; `None` for a task that bypassed the queue.
    pub number: Option<u32>,
    /// When the task was queued or started, in milliseconds since the epoch.
    pub started: i64,
    /// What the task does.
    pub job: J,
    pub(super) sequence: u64,
    abortable: Abortable,
    status: Mutex<TaskStatus>,
    ended: CancellationToken,
}

impl<J> Task<J> {
    pub(super) fn new(id: Uuid, started: i64, abortable: Abortable, job: J) -> Self {
        Self {
            id,
            number: None,
            started,
            job,
            sequence: 0,
            abortable,
            status: Mutex::default(),
            ended: CancellationToken::new(),
        }
    }

    /// Returns the state of the task now.
    pub fn status(&self) -> TaskStatus {
        self.status.lock().clone()
    }

    /// Returns whether the task came through the queue.
    pub const fn is_requested(&self) -> bool {
        self.number.is_some()
    }

    /// Returns whether the task has succeeded, failed or been aborted.
    pub fn has_ended(&self) -> bool {
        self.ended.is_cancelled()
    }

    /// Returns whether an abort would end the task.
    pub fn is_abortable(&self) -> bool {
        self.abortable == Abortable::Yes && !self.has_ended()
    }

    /// Records progress, which also ends a wait.
    pub fn set_progress(&self, progress: Progress) {
        let mut status = self.status.lock();
        (status.progress, status.waiting) = (Some(progress), None);
    }

    /// Records what holds the task up. An ended task waits for nothing.
    pub fn set_waiting(&self, why: Option<String>) {
        let mut status = self.status.lock();
        status.waiting = why.filter(|_| status.ended.is_none());
    }

    /// Waits for the end of the task, and returns its outcome.
    ///
    /// # Errors
    /// The task has failed or was aborted, for this reason.
    ///
    /// # Cancel safety
    /// Safe; the task continues.
    pub async fn outcome(&self) -> Result<(), String> {
        self.ended.cancelled().await;
        match self.status().state {
            TaskState::Done => Ok(()),
            TaskState::Failed(why) => Err(why),
            TaskState::Running => unreachable!("a task has its outcome before it ends"),
        }
    }

    /// Runs `work`, but drops it and returns `None` as soon as the task ends.
    ///
    /// # Cancel safety
    /// As safe as `work`.
    pub async fn until_ended<F: Future>(&self, work: F) -> Option<F::Output> {
        self.ended.run_until_cancelled(work).await
    }

    pub(super) fn end(&self, outcome: Result<(), String>, now: i64) {
        let mut status = self.status.lock();
        assert_eq!(status.state, TaskState::Running, "a task ends twice");
        (status.state, status.ended, status.waiting) = (outcome.into(), Some(now), None);
        drop(status);
        self.ended.cancel();
    }
}
