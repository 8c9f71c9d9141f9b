//! This node's parts in the builds of views, as tasks.

use std::sync::Arc;

use cql_schema::Table;
use cql_types::TableId;
use node_api::Task;
use node_cluster::TokenRanges;
use node_env::task_manager::{self, Abortable, Progress, TaskLimits};
use node_env::{Env, TaskManager};

use super::queue::BuildQueue;
use crate::checks::tasks::operator_name;

/// Builds begin with their views, so they need no queue.
const LIMITS: TaskLimits = TaskLimits {
    queued_max: 0,
    ended_max: 256,
};

/// The view that a build fills. Its names outlast a DROP.
pub(super) struct BuildJob {
    keyspace: String,
    name: String,
}

pub(super) type BuildTask = task_manager::Task<BuildJob>;

/// The view builds of a node.
pub struct ViewBuilds {
    pub(super) tasks: TaskManager<BuildJob>,
    pub(super) queue: BuildQueue,
}

impl ViewBuilds {
    /// Starts with no builds.
    #[must_use]
    pub fn new(env: &Env) -> Self {
        Self {
            tasks: TaskManager::new(env, "view builds", LIMITS),
            queue: BuildQueue::default(),
        }
    }

    /// The running and the latest ended builds, oldest first.
    #[must_use]
    pub fn list(&self) -> Vec<Task> {
        self.tasks.list().iter().map(|one| describe(one)).collect()
    }

    /// The views with a page that waits for its retry or is in it, each with the error.
    #[must_use]
    pub fn errors(&self) -> Vec<(TableId, String)> {
        self.queue.errors()
    }

    /// Lists a build. It cannot be aborted, because its view would lack rows for ever.
    pub(super) fn start(&self, view: &Table) -> Arc<BuildTask> {
        let job = BuildJob {
            keyspace: view.keyspace.to_string(),
            name: operator_name(view).to_owned(),
        };
        let task = self.tasks.start(job, Abortable::No);
        task.set_progress(Progress::percent(0));
        task
    }
}

fn describe(task: &BuildTask) -> Task {
    let BuildJob { keyspace, name } = &task.job;
    let waiting = task
        .status()
        .waiting
        .map(|why| format!(" (waiting: {why})"));
    Task {
        keyspace: keyspace.clone(),
        table: name.clone(),
        description: format!(
            "{keyspace}.{name} from this node's base rows{}",
            waiting.unwrap_or_default()
        ),
        ..Task::of(task, "view build")
    }
}

/// Returns the share of the `stored` tokens that is `built`.
pub(super) fn progress(built: &TokenRanges, stored: &TokenRanges) -> Progress {
    let tokens = |ranges: &TokenRanges| -> u128 {
        let widths = ranges.iter().map(|(first, last)| last.0.abs_diff(first.0));
        widths.map(|width| u128::from(width) + 1).sum()
    };
    let percent = (100 * tokens(built)).checked_div(tokens(stored));
    Progress::percent(percent.and_then(|one| one.try_into().ok()).unwrap_or(100))
}
