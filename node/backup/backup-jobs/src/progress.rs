//! A node's part in a job as a task, and the pauses that keep it within the budget for background work.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use node_env::Throttle;
use node_env::task_manager::{self, Abortable, Task};

use crate::context::Node;

pub(crate) struct Progress<'p> {
    node: &'p Node,
    task: Arc<Task<&'static str>>,
    /// The leader gives up on a node for which this stands still.
    bytes: &'p Cell<u64>,
    pub(crate) budget: Throttle,
}

impl<'p> Progress<'p> {
    pub(crate) fn begin(node: &'p Node, description: &'static str, bytes: &'p Cell<u64>) -> Self {
        let tasks = &node.service.tasks.scheduled;
        Self {
            node,
            task: tasks.start(description, Abortable::Yes),
            bytes,
            budget: node.env.background.parallel_throttle("backups"),
        }
    }

    pub(crate) fn show(&self, units: &'static str, completed: usize, total: usize) {
        self.task.set_progress(task_manager::Progress {
            units,
            completed: completed as u64,
            total: total as u64,
        });
    }

    pub(crate) fn count_bytes(&self, bytes: u64) {
        self.bytes.update(|sum| sum.saturating_add(bytes));
    }

    /// Counts bytes that were read from the location, and returns the pause. The time of a download is mostly a wait, so each byte
    /// is charged a nanosecond instead.
    pub(crate) fn charge_download(&self, bytes: u64) -> Duration {
        self.count_bytes(bytes);
        let pause = self.budget.charge(Duration::from_nanos(bytes));
        pause.max((self.node.service.throttle)(bytes))
    }

    /// Returns `None` if an operator aborts the task first.
    pub(crate) async fn unless_aborted<F: Future>(&self, work: F) -> Option<F::Output> {
        self.task.until_ended(work).await
    }

    pub(crate) fn end_task(&self, outcome: Result<(), String>) {
        self.node.service.tasks.scheduled.end(&self.task, outcome);
    }
}

impl Drop for Progress<'_> {
    fn drop(&mut self) {
        self.end_task(Err("its job has ended or gone on without it".to_owned()));
    }
}
