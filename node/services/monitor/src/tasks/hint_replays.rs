//! The replays of hints as tasks.
//!
//! Each shard replays its hints whenever their target is up, and knows no tasks. So the tasks follow
//! the backlog of all shards.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_types::{HostId, WriteTime};
use node_api::Task;
use node_cluster::ClusterState;
use node_env::task_manager::{self, Abortable, Progress, TaskLimits};
use node_env::{Env, TaskManager};
use parking_lot::Mutex;

use crate::names::names;

const LIMITS: TaskLimits = TaskLimits {
    queued_max: 0,
    ended_max: 256,
};

struct HintReplay {
    target: HostId,
    /// The hints that are to be replayed were written between these times.
    oldest: WriteTime,
    newest: WriteTime,
}

pub(super) struct HintReplays {
    tasks: TaskManager<HintReplay>,
    running: Mutex<BTreeMap<HostId, Arc<task_manager::Task<HintReplay>>>>,
}

impl HintReplays {
    pub(super) fn new(env: &Env) -> Self {
        Self {
            tasks: TaskManager::new(env, "hint replays", LIMITS),
            running: Mutex::default(),
        }
    }

    /// Starts a task for each node that has hints and is not down, and ends those of the others.
    pub(super) fn observe(
        &self,
        delivered_until: &BTreeMap<HostId, WriteTime>,
        is_down: impl Fn(HostId) -> bool,
        now: WriteTime,
    ) {
        let mut running = self.running.lock();
        let mut before = std::mem::take(&mut *running);
        for (&target, &delivered) in delivered_until.iter().filter(|(host, _)| !is_down(**host)) {
            // A queue has this time until its oldest hint was read.
            if delivered == WriteTime::MIN && !before.contains_key(&target) {
                continue;
            }
            let task = before.remove(&target).unwrap_or_else(|| {
                let job = HintReplay {
                    target,
                    oldest: delivered,
                    newest: now,
                };
                self.tasks.start(job, Abortable::No)
            });
            let since_oldest = |time: WriteTime| i128::from(time.0) - i128::from(task.job.oldest.0);
            let percent = 100 * since_oldest(delivered) / since_oldest(task.job.newest).max(1);
            // Further hints may follow the newest one.
            let percent = u8::try_from(percent.clamp(0, 99)).unwrap_or_default();
            task.set_progress(Progress::percent(percent.into()));
            running.insert(target, task);
        }
        for (target, task) in before {
            if let Some(delivered) = delivered_until.get(&target) {
                // Hints for a node that has crashed come before it counts as down.
                if *delivered <= task.job.oldest {
                    self.tasks.forget(&task);
                    continue;
                }
                let why = "the node is down; its hints are kept until it returns or they expire";
                self.tasks.end(&task, Err(why.to_owned()));
            } else {
                task.set_progress(Progress::percent(100));
                self.tasks.end(&task, Ok(()));
            }
        }
    }

    pub(super) fn list(&self, state: &ClusterState) -> Vec<Task> {
        let tasks = self.tasks.list().into_iter().map(|task| Task {
            entity: task.job.target.0.to_string(),
            description: format!("the hints for {}", names(state, [task.job.target])),
            ..Task::of(&task, "hint replay")
        });
        tasks.collect()
    }
}
