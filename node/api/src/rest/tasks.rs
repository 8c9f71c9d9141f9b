//! `/task_manager`: topology requests, tablet transitions and streams, with their progress.

use std::sync::Arc;
use std::time::Duration;

use cql_types::Uuid;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use node_env::Deadline;
use serde::{Deserialize, Serialize};

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, Parameter, json};
use super::services::Services;
use super::topology::operate;
use crate::admin::AdminApi;
use crate::error::ApiError;
use crate::operations::{Operation, Task, TaskModule, TaskState};

/// Between two looks at a task that somebody waits for.
const WAIT_PERIOD: Duration = Duration::from_millis(250);

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/task_manager/list_modules",
        "`node_ops` for topology requests, `tablets` for transitions, `streaming` for the data that this node receives",
        Handler::Sync(|_, _| json(TaskModule::ALL.map(TaskModule::as_str))),
    )
    .unprotected(),
    Endpoint::get(
        "/task_manager/list_module_tasks/{module}",
        "the running and the latest finished tasks of a module, oldest first",
        Handler::Sync(list),
    )
    .unprotected()
    .with(&[
        Parameter::optional("keyspace", "only the tasks of this keyspace"),
        Parameter::optional("table", "only the tasks of tables with this name"),
        Parameter::optional("internal", "ignored; no task is hidden"),
    ]),
    Endpoint::get(
        "/task_manager/task_status/{task_id}",
        "state, progress and reason of a task",
        Handler::Sync(|services, arguments| {
            let (module, task) = find(&**services.admin(), arguments.required_as("task_id")?)?;
            json(TaskStatus::of(module, task))
        }),
    )
    .unprotected(),
    Endpoint::get(
        "/task_manager/task_status_recursive/{task_id}",
        "the status of a task, followed by those of its parts on this node",
        Handler::Sync(tree),
    )
    .unprotected(),
    Endpoint::get(
        "/task_manager/wait_task/{task_id}",
        "waits until a task has ended, and returns its status; 408 after the timeout",
        Handler::Waiting(wait),
    )
    .unprotected()
    .with(&[Parameter::optional("timeout", "seconds to wait; default: unlimited")]),
    Endpoint::post(
        "/task_manager/abort_task/{task_id}",
        "cancels a decommission whose node still has tablets; 403 for any other task",
        Handler::LongRunning(|services, arguments| operate(services, abort(services, arguments))),
    ),
];

/// A task, as tools read it.
#[derive(Serialize, Deserialize)]
pub(crate) struct TaskStatus {
    pub(crate) id: String,
    /// The same: lists have it under this name.
    task_id: String,
    #[serde(rename = "type")]
    pub(crate) task_type: String,
    kind: String,
    scope: String,
    pub(crate) state: String,
    pub(crate) is_abortable: bool,
    pub(crate) start_time: String,
    pub(crate) end_time: String,
    pub(crate) error: String,
    parent_id: String,
    sequence_number: u64,
    shard: u32,
    pub(crate) keyspace: String,
    pub(crate) table: String,
    pub(crate) entity: String,
    pub(crate) description: String,
    pub(crate) progress_units: String,
    pub(crate) progress_total: u64,
    pub(crate) progress_completed: u64,
}

impl TaskStatus {
    fn of(module: TaskModule, task: Task) -> Self {
        let (kind, scope) = match module {
            TaskModule::NodeOps => ("cluster", "cluster"),
            TaskModule::Tablets => ("cluster", "tablet"),
            TaskModule::Streaming => ("node", "tablet"),
        };
        let (state, error) = match task.state {
            TaskState::Running => ("running", String::new()),
            TaskState::Done => ("done", String::new()),
            TaskState::Failed(why) => ("failed", why),
        };
        Self {
            id: task.id.to_string(),
            task_id: task.id.to_string(),
            task_type: task.kind,
            kind: kind.to_owned(),
            scope: scope.to_owned(),
            state: state.to_owned(),
            is_abortable: task.is_abortable,
            start_time: format_time(task.started),
            end_time: format_time(task.ended),
            error,
            parent_id: task.parent.unwrap_or_default().to_string(),
            sequence_number: 0,
            shard: 0,
            keyspace: task.keyspace,
            table: task.table,
            entity: task.entity,
            description: task.description,
            progress_units: task
                .progress
                .map_or("", |progress| progress.units)
                .to_owned(),
            progress_total: task.progress.map_or(0, |progress| progress.total),
            progress_completed: task.progress.map_or(0, |progress| progress.completed),
        }
    }

    pub(crate) fn is_running(&self) -> bool {
        self.state == "running"
    }
}

/// Such as `2025-01-31T12:00:00Z`; empty if there is none.
fn format_time(millis: Option<i64>) -> String {
    let time = millis.and_then(|millis| jiff::Timestamp::from_second(millis / 1_000).ok());
    time.map(|time| time.to_string()).unwrap_or_default()
}

fn all_tasks(admin: &dyn AdminApi) -> impl Iterator<Item = (TaskModule, Task)> {
    let modules = TaskModule::ALL.into_iter();
    modules.flat_map(|module| {
        admin
            .tasks(module)
            .into_iter()
            .map(move |task| (module, task))
    })
}

fn find(admin: &dyn AdminApi, id: Uuid) -> Result<(TaskModule, Task), ApiError> {
    let found = all_tasks(admin).find(|(_, task)| task.id == id);
    found.ok_or_else(|| ApiError::bad(format!("task {id} does not exist, or ended long ago")))
}

fn list(services: &Services, arguments: &Arguments) -> HandlerResult {
    let name = arguments.required("module")?;
    let Some(module) = TaskModule::ALL
        .into_iter()
        .find(|module| module.as_str() == name)
    else {
        let known = TaskModule::ALL.map(TaskModule::as_str).join(", ");
        return Err(ApiError::bad(format!(
            "unknown module `{name}`; the modules are {known}"
        )));
    };
    let matches = |parameter, value: &str| {
        arguments
            .optional(parameter)
            .is_none_or(|wanted| wanted == value)
    };
    let tasks = services.admin().tasks(module).into_iter();
    let tasks =
        tasks.filter(|task| matches("keyspace", &task.keyspace) && matches("table", &task.table));
    json(Vec::from_iter(
        tasks.map(|task| TaskStatus::of(module, task)),
    ))
}

fn tree(services: &Services, arguments: &Arguments) -> HandlerResult {
    let (admin, id) = (&**services.admin(), arguments.required_as("task_id")?);
    let parts = all_tasks(admin).filter(|(_, task)| task.parent == Some(id));
    let tasks = [find(admin, id)?].into_iter().chain(parts);
    json(Vec::from_iter(
        tasks.map(|(module, task)| TaskStatus::of(module, task)),
    ))
}

fn wait(services: &Services, arguments: &Arguments) -> BoxFuture<'static, HandlerResult> {
    let admin = Arc::clone(services.admin());
    let id = arguments.required_as::<Uuid>("task_id");
    let seconds = arguments
        .optional("timeout")
        .map(|_| arguments.required_as::<u32>("timeout"));
    async move {
        let (id, seconds) = (id?, seconds.transpose()?);
        let deadline = seconds.map(|seconds| Deadline::after(Duration::from_secs(seconds.into())));
        loop {
            let (module, task) = find(&*admin, id)?;
            if task.state != TaskState::Running {
                return json(TaskStatus::of(module, task));
            }
            if deadline.is_some_and(Deadline::has_passed) {
                return Err(ApiError::wait_timeout(format!(
                    "task {id} is still running"
                )));
            }
            tokio::time::sleep(WAIT_PERIOD).await;
        }
    }
    .boxed()
}

fn abort(services: &Services, arguments: &Arguments) -> Result<Operation, ApiError> {
    let (_, task) = find(&**services.admin(), arguments.required_as("task_id")?)?;
    if task.is_abortable {
        return Ok(Operation::Abort(task.id));
    }
    Err(ApiError::forbidden(format!(
        "task {} cannot be aborted: only a decommission can, until its node has no tablets left",
        task.id
    )))
}
