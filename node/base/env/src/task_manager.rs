//! Long jobs as the tasks that an operator lists, follows and aborts.
//!
//! Each kind of job has a [`TaskManager`] of its own, so that one kind cannot fill the queue or the
//! history of another. The manager keeps the books and runs nothing: the service that owns it takes
//! tasks from the queue, or lists the work that it starts by itself. Short-lived futures belong to
//! a [`TaskGroup`](crate::TaskGroup) instead.

mod task;

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Display;
use std::sync::Arc;

use cql_types::Uuid;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::cold::ColdSort as _;
use crate::env::Env;
use crate::node_clock::NodeClock;
use crate::rng::{Rng as _, SeededRng};

pub use task::{Abortable, Progress, Task, TaskState, TaskStatus};

/// The reason with which an aborted task fails.
pub const ABORTED: &str = "it was aborted";

/// The bounds of a [`TaskManager`].
#[derive(Clone, Copy, Debug)]
pub struct TaskLimits {
    /// How many tasks from the queue may wait or run.
    pub queued_max: usize,
    /// How many ended tasks are remembered.
    pub ended_max: usize,
}

/// The queue has no room for another task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0} tasks are pending")]
pub struct QueueFull(pub usize);

/// Why a task was not aborted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AbortError {
    /// The manager has no task with this ID.
    #[error("the task does not exist, or ended long ago")]
    Unknown,
    /// The task has ended already.
    #[error("the task has ended")]
    Ended,
    /// The job cannot be stopped safely.
    #[error("the task cannot be aborted")]
    NotAbortable,
}

/// The pending and the latest ended tasks of one kind. `J` describes a job. All threads share it.
pub struct TaskManager<J> {
    clock: Arc<NodeClock>,
    limits: TaskLimits,
    tasks: Mutex<Tasks<J>>,
    has_queued: Notify,
}

struct Tasks<J> {
    ids: SeededRng,
    last_sequence: u64,
    last_number: u32,
    /// The tasks that have not ended, by their sequence numbers.
    pending: BTreeMap<u64, Arc<Task<J>>>,
    /// The history, in the order in which the tasks have ended.
    ended: VecDeque<Arc<Task<J>>>,
}

impl<J> Tasks<J> {
    fn queued(&self) -> impl Iterator<Item = &Arc<Task<J>>> {
        self.pending.values().filter(|task| task.is_requested())
    }

    fn new_id(&mut self) -> Uuid {
        Uuid::from_bytes(self.ids.uuid_bytes())
    }

    fn add(&mut self, mut task: Task<J>) -> Arc<Task<J>> {
        self.last_sequence += 1;
        task.sequence = self.last_sequence;
        let task = Arc::new(task);
        self.pending.insert(task.sequence, Arc::clone(&task));
        task
    }
}

impl<J> TaskManager<J> {
    /// Starts with no tasks. `name` selects the random stream of the IDs, so it must be unique.
    #[must_use]
    pub fn new(env: &Env, name: &str, limits: TaskLimits) -> Self {
        Self {
            clock: Arc::clone(&env.clock),
            limits,
            tasks: Mutex::new(Tasks {
                ids: env.rng(name),
                last_sequence: 0,
                last_number: 0,
                pending: BTreeMap::new(),
                ended: VecDeque::new(),
            }),
            has_queued: Notify::new(),
        }
    }

    /// Queues an abortable task, or returns the queued one for which `is_same` holds.
    ///
    /// # Errors
    /// [`QueueFull`].
    pub fn enqueue(&self, job: J, is_same: impl Fn(&J) -> bool) -> Result<Arc<Task<J>>, QueueFull> {
        let mut tasks = self.tasks.lock();
        if let Some(same) = tasks.queued().find(|task| is_same(&task.job)) {
            return Ok(Arc::clone(same));
        }
        if tasks.queued().count() >= self.limits.queued_max {
            return Err(QueueFull(self.limits.queued_max));
        }
        tasks.last_number = tasks.last_number.wrapping_add(1);
        let mut task = Task::new(tasks.new_id(), self.now(), Abortable::Yes, job);
        task.number = Some(tasks.last_number);
        task.set_waiting(Some("it is queued".to_owned()));
        self.has_queued.notify_one();
        Ok(tasks.add(task))
    }

    /// Returns the oldest task of the queue. A task stays in the queue until it ends.
    #[must_use]
    pub fn next_queued(&self) -> Option<Arc<Task<J>>> {
        self.tasks.lock().queued().next().cloned()
    }

    /// Waits for [`Self::next_queued`]. A queue has one consumer.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn await_queued(&self) -> Arc<Task<J>> {
        loop {
            match self.next_queued() {
                Some(task) => return task,
                None => self.has_queued.notified().await,
            }
        }
    }

    /// Lists a job that bypasses the queue. The caller bounds their number, and ends each.
    pub fn start(&self, job: J, abortable: Abortable) -> Arc<Task<J>> {
        let mut tasks = self.tasks.lock();
        let task = Task::new(tasks.new_id(), self.now(), abortable, job);
        tasks.add(task)
    }

    /// Lists a job that the cluster has started, under the ID and the start time that it has there.
    /// Only the cluster can abort it.
    pub fn track(&self, id: Uuid, started: i64, job: J) -> Arc<Task<J>> {
        let task = Task::new(id, started, Abortable::No, job);
        self.tasks.lock().add(task)
    }

    /// Runs `work` as a task. If the task is aborted, `work` is dropped and the result is `None`.
    ///
    /// # Cancel safety
    /// As safe as `work`; the task fails.
    pub async fn run<T, E: Display>(
        &self,
        job: J,
        abortable: Abortable,
        work: impl Future<Output = Result<T, E>>,
    ) -> Option<Result<T, E>> {
        let running = EndOnDrop(self, self.start(job, abortable));
        let result = running.1.until_ended(work).await?;
        let outcome = result.as_ref().map(drop).map_err(ToString::to_string);
        self.end(&running.1, outcome);
        Some(result)
    }

    /// Ends a task and moves it to the history. Only the first outcome counts; returns whether this
    /// was the first.
    pub fn end(&self, task: &Task<J>, outcome: Result<(), String>) -> bool {
        let mut tasks = self.tasks.lock();
        let Some(task) = tasks.pending.remove(&task.sequence) else {
            assert!(task.has_ended(), "a task is ended by another manager");
            return false;
        };
        task.end(outcome, self.now());
        tasks.ended.push_back(task);
        if tasks.ended.len() > self.limits.ended_max {
            tasks.ended.pop_front();
        }
        true
    }

    /// Ends a task that is too frequent for the history, from which it would push the others.
    pub fn forget(&self, task: &Task<J>) {
        let mut tasks = self.tasks.lock();
        match tasks.pending.remove(&task.sequence) {
            Some(task) => task.end(Ok(()), self.now()),
            None => tasks.ended.retain(|one| one.sequence != task.sequence),
        }
    }

    /// Ends a task as failed. Its job notices that at the next point where it can stop safely.
    ///
    /// # Errors
    /// [`AbortError`].
    pub fn abort(&self, id: Uuid) -> Result<(), AbortError> {
        let task = self.list().into_iter().find(|task| task.id == id);
        let task = task.ok_or(AbortError::Unknown)?;
        if task.is_abortable() && self.end(&task, Err(ABORTED.to_owned())) {
            Ok(())
        } else if task.has_ended() {
            Err(AbortError::Ended)
        } else {
            Err(AbortError::NotAbortable)
        }
    }

    /// Returns the pending and the remembered tasks, oldest first.
    #[must_use]
    pub fn list(&self) -> Vec<Arc<Task<J>>> {
        let tasks = self.tasks.lock();
        let mut all = Vec::from_iter(tasks.ended.iter().chain(tasks.pending.values()).cloned());
        drop(tasks);
        all.cold_sort_by_key(|task| task.sequence);
        all
    }

    /// Returns the tasks that have not ended, oldest first.
    #[must_use]
    pub fn pending(&self) -> Vec<Arc<Task<J>>> {
        self.tasks.lock().pending.values().cloned().collect()
    }

    /// Returns the history, in the order in which the tasks have ended.
    #[must_use]
    pub fn history(&self) -> Vec<Arc<Task<J>>> {
        self.tasks.lock().ended.iter().cloned().collect()
    }

    fn now(&self) -> i64 {
        self.clock.newest_time().millis()
    }
}

/// Keeps a task whose future is dropped from being listed as running for ever.
struct EndOnDrop<'m, J>(&'m TaskManager<J>, Arc<Task<J>>);

impl<J> Drop for EndOnDrop<'_, J> {
    fn drop(&mut self) {
        let why = "its command was interrupted";
        self.0.end(&self.1, Err(why.to_owned()));
    }
}

#[cfg(test)]
mod tests;
