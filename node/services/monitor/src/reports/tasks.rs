//! The running and the latest tasks of a node.

use std::cmp::Reverse;

use node_api::{AdminApi, TaskModule, TaskState};
use node_env::ColdSort as _;
use serde_json::{Value, json};

const PER_MODULE_MAX: usize = 50;

pub(super) async fn report(admin: &dyn AdminApi) -> Value {
    let tasks = TaskModule::ALL.into_iter().flat_map(|module| {
        let mut tasks = admin.tasks(module);
        tasks.retain(|task| !task.is_expired);
        tasks.cold_sort_by_key(|task| Reverse((task.state == TaskState::Running, task.started)));
        tasks.into_iter().take(PER_MODULE_MAX).map(move |task| {
            let (state, error) = match task.state {
                TaskState::Running => ("running", None),
                TaskState::Done => ("done", None),
                TaskState::Failed(why) => ("failed", Some(why)),
            };
            let progress = task.progress.map(
                |of| json!({ "units": of.units, "completed": of.completed, "total": of.total }),
            );
            json!({
                "id": task.id.to_string(),
                "module": module.as_str(),
                "kind": task.kind,
                "state": state,
                "error": error,
                "started": task.started,
                "ended": task.ended,
                "keyspace": task.keyspace,
                "table": task.table,
                "description": task.description,
                "progress": progress,
            })
        })
    });
    let waiting = admin.progress().topology().await.waiting;
    json!({ "tasks": Value::from_iter(tasks), "waiting": waiting })
}
