//! The builds of attached indexes as tasks.
//!
//! The flush workers build an index whenever a part of it is missing, and know no tasks. So the
//! tasks follow the status of the indexes.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_types::TableId;
use node_api::Task;
use node_cluster::ClusterState;
use node_env::task_manager::{self, Abortable, Progress, TaskLimits};
use node_env::{Env, TaskManager};
use node_storage::Storage;
use parking_lot::Mutex;

const LIMITS: TaskLimits = TaskLimits {
    queued_max: 0,
    ended_max: 256,
};

struct IndexBuild {
    keyspace: String,
    table: String,
    index: String,
}

/// The running builds, by table and index number.
type Running = BTreeMap<(TableId, u32), Arc<task_manager::Task<IndexBuild>>>;

pub(super) struct IndexBuilds {
    tasks: TaskManager<IndexBuild>,
    running: Mutex<Running>,
}

impl IndexBuilds {
    pub(super) fn new(env: &Env) -> Self {
        Self {
            tasks: TaskManager::new(env, "index builds", LIMITS),
            running: Mutex::default(),
        }
    }

    /// Starts a task for each index that is incomplete, and ends those of the others.
    pub(super) fn observe(&self, state: &ClusterState, storage: &Storage) {
        let mut running = self.running.lock();
        let mut before = std::mem::take(&mut *running);
        for table in state.schema.tables() {
            for index in table.indexes().iter().filter(|one| one.is_attached()) {
                let key = (table.id, index.number);
                let status = storage.index_status(table.id, index.number);
                let start = || {
                    let job = IndexBuild {
                        keyspace: table.keyspace.to_string(),
                        table: table.name.to_string(),
                        index: index.name.to_string(),
                    };
                    self.tasks.start(job, Abortable::No)
                };
                if !status.is_built {
                    let task = before.remove(&key).unwrap_or_else(start);
                    task.set_progress(Progress::percent(status.permille / 10));
                    running.insert(key, task);
                } else if let Some(task) = before.remove(&key) {
                    task.set_progress(Progress::percent(100));
                    self.tasks.end(&task, Ok(()));
                }
            }
        }
        for task in before.into_values() {
            self.tasks
                .end(&task, Err("the index was dropped".to_owned()));
        }
    }

    pub(super) fn list(&self) -> Vec<Task> {
        let tasks = self.tasks.list().into_iter().map(|task| {
            let IndexBuild {
                keyspace,
                table,
                index,
            } = &task.job;
            Task {
                keyspace: keyspace.clone(),
                table: table.clone(),
                entity: index.clone(),
                description: format!("the index {index} of {keyspace}.{table}"),
                ..Task::of(&task, "index build")
            }
        });
        tasks.collect()
    }
}
