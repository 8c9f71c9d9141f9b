//! `/task_manager`: the long jobs of the cluster and of this node, with their progress.

use std::sync::Arc;
use std::time::Duration;

use cql_types::Uuid;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use node_api_types::{ChildTask, Operation, Task, TaskModule, TaskState, TaskStatus};
use node_env::Deadline;

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, Parameter, done, json};
use super::services::Services;
use super::topology::operate;
use crate::admin::AdminApi;
use crate::error::ApiError;

/// Between two looks at a task that somebody waits for.
const WAIT_PERIOD: Duration = Duration::from_millis(250);

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/task_manager/list_modules",
        "`node_ops` for topology requests, `tablets` for transitions, `streaming` for the data that this node receives, `view_check` for its view checks, `repair` for its repairs, `restore` for the tables that are being restored, `view_build` and `index_build` for its builds, `compaction` for its major compactions, cleanups and verifications, `backup` for the backup commands that use it, `hints` for the replays of its hints, `row_ttl` for its scans for expired rows",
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
            let admin = &**services.admin();
            json(status_with_children(admin, find(admin, arguments.required_as("task_id")?)?))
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
        "cancels a task whose `is_abortable` is true: a repair, view check, verification, backup, decommission, removal, change of replication or move; 403 for any other",
        Handler::LongRunning(|services, arguments| operate(services, abort(services, arguments))),
    ),
    Endpoint::get(
        "/task_manager/ttl",
        "the option `task_ttl_in_seconds`",
        Handler::Sync(|services, _| json(number_option(services, TTL)?)),
    )
    .unprotected(),
    Endpoint::post(
        "/task_manager/ttl",
        "sets `task_ttl_in_seconds` until the next reload or restart; returns the former value",
        Handler::Sync(|services, arguments| set_ttl(services, TTL, arguments.required("ttl")?)),
    )
    .with(&[Parameter::required("ttl", "seconds")]),
    Endpoint::get(
        "/task_manager/user_ttl",
        "the option `user_task_ttl_in_seconds`",
        Handler::Sync(|services, _| json(number_option(services, USER_TTL)?)),
    )
    .unprotected(),
    Endpoint::post(
        "/task_manager/user_ttl",
        "sets `user_task_ttl_in_seconds` until the next reload or restart; returns the former value",
        Handler::Sync(|services, arguments| set_ttl(services, USER_TTL, arguments.required("user_ttl")?)),
    )
    .with(&[Parameter::required("user_ttl", "seconds")]),
    Endpoint::post(
        "/task_manager/drain/{module}",
        "removes the finished tasks of a module from this node's lists, until it restarts",
        Handler::Sync(|services, arguments| {
            services.admin().drain_tasks(module(arguments)?);
            done()
        }),
    ),
];

const TTL: &str = "task_ttl_in_seconds";
const USER_TTL: &str = "user_task_ttl_in_seconds";

fn task_status(module: TaskModule, task: Task) -> TaskStatus {
    let (kind, scope) = match module {
        TaskModule::NodeOps => ("cluster", "cluster"),
        TaskModule::Tablets => ("cluster", "tablet"),
        TaskModule::Streaming => ("node", "tablet"),
        TaskModule::ViewCheck
        | TaskModule::ViewBuild
        | TaskModule::IndexBuild
        | TaskModule::RowTtl => ("node", "table"),
        TaskModule::Compaction | TaskModule::Hints => ("node", "node"),
        TaskModule::Repair => ("node", "keyspace"),
        TaskModule::Restore => ("cluster", "table"),
        TaskModule::Backup => ("node", "cluster"),
    };
    let (state, error) = match task.state {
        TaskState::Running => ("running", String::new()),
        TaskState::Done => ("done", String::new()),
        TaskState::Failed(why) => ("failed", why),
    };
    TaskStatus {
        id: task.id.to_string(),
        task_id: task.id.to_string(),
        task_type: task.kind,
        kind: kind.to_owned(),
        scope: scope.to_owned(),
        state: state.to_owned(),
        is_abortable: task.is_abortable,
        creation_time: format_time(task.started),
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
        children_ids: None,
    }
}

fn status_with_children(admin: &dyn AdminApi, (module, task): (TaskModule, Task)) -> TaskStatus {
    let node = admin
        .monitoring()
        .identity()
        .map(|local| local.address.to_string())
        .unwrap_or_default();
    let children = parts(admin, task.id).map(|(_, part)| ChildTask {
        task_id: part.id.to_string(),
        node: node.clone(),
    });
    TaskStatus {
        children_ids: Some(children.collect()),
        ..task_status(module, task)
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

fn parts(admin: &dyn AdminApi, id: Uuid) -> impl Iterator<Item = (TaskModule, Task)> {
    all_tasks(admin).filter(move |(_, task)| task.parent == Some(id) && !task.is_expired)
}

fn unknown_task(id: Uuid) -> ApiError {
    ApiError::bad(format!("task {id} does not exist, or ended long ago"))
}

fn find(admin: &dyn AdminApi, id: Uuid) -> Result<(TaskModule, Task), ApiError> {
    let found = all_tasks(admin).find(|(_, task)| task.id == id && !task.is_expired);
    found.ok_or_else(|| unknown_task(id))
}

fn module(arguments: &Arguments) -> Result<TaskModule, ApiError> {
    let name = arguments.required("module")?;
    let found = TaskModule::ALL
        .into_iter()
        .find(|module| module.as_str() == name);
    found.ok_or_else(|| {
        let known = TaskModule::ALL.map(TaskModule::as_str).join(", ");
        ApiError::bad(format!("unknown module `{name}`; the modules are {known}"))
    })
}

pub(super) fn number_option(services: &Services, option: &str) -> Result<u32, ApiError> {
    let row = services
        .admin()
        .config()
        .options()
        .into_iter()
        .find(|row| row.name == option);
    let seconds = row.and_then(|row| row.value.parse().ok());
    seconds.ok_or_else(|| ApiError::not_found(format!("this node has no option `{option}`")))
}

fn set_ttl(services: &Services, option: &str, seconds: &str) -> HandlerResult {
    let former = number_option(services, option)?;
    services.admin().config().set_option(option, seconds)?;
    json(former)
}

fn list(services: &Services, arguments: &Arguments) -> HandlerResult {
    let module = module(arguments)?;
    let matches = |parameter, value: &str| {
        arguments
            .optional(parameter)
            .is_none_or(|wanted| wanted == value)
    };
    let tasks = services
        .admin()
        .tasks(module)
        .into_iter()
        .filter(|task| !task.is_expired);
    let tasks =
        tasks.filter(|task| matches("keyspace", &task.keyspace) && matches("table", &task.table));
    json(Vec::from_iter(tasks.map(|task| task_status(module, task))))
}

fn tree(services: &Services, arguments: &Arguments) -> HandlerResult {
    let (admin, id) = (&**services.admin(), arguments.required_as("task_id")?);
    let tasks = [find(admin, id)?].into_iter().chain(parts(admin, id));
    json(Vec::from_iter(
        tasks.map(|task| status_with_children(admin, task)),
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
        let (module, mut task) = find(&*admin, id)?;
        loop {
            if task.state != TaskState::Running {
                return json(status_with_children(&*admin, (module, task)));
            }
            if deadline.is_some_and(Deadline::has_passed) {
                return Err(ApiError::wait_timeout(format!(
                    "task {id} is still running"
                )));
            }
            tokio::time::sleep(WAIT_PERIOD).await;
            // Also if it has expired at once.
            let found = admin.tasks(module).into_iter().find(|task| task.id == id);
            task = found.ok_or_else(|| unknown_task(id))?;
        }
    }
    .boxed()
}

fn abort(services: &Services, arguments: &Arguments) -> Result<Operation, ApiError> {
    let (module, task) = find(&**services.admin(), arguments.required_as("task_id")?)?;
    if task.is_abortable {
        return Ok(Operation::Abort(task.id));
    }
    let why = match module {
        TaskModule::ViewBuild | TaskModule::IndexBuild => {
            "a build ends when it is complete, or when its view or index is dropped"
        }
        TaskModule::Compaction => {
            "a verification can while it runs, but a major compaction, a cleanup or an encryption always runs to its end; to stop the background verification, set verify_interval_in_seconds to 0"
        }
        TaskModule::Hints => "a replay ends when the other node has the writes that it has missed",
        TaskModule::RowTtl => {
            "set row_ttl_enabled to false to pause it, or run ALTER TABLE ... TTL NULL"
        }
        TaskModule::Backup => "a backup can only while it runs",
        TaskModule::Restore => "stop the `messina restore` command instead",
        TaskModule::Streaming => {
            "abort its move instead, which is the task in `tablets` with the same table and entity"
        }
        TaskModule::NodeOps | TaskModule::Tablets | TaskModule::ViewCheck | TaskModule::Repair => {
            "a repair, view check, verification, backup, removal or change of replication can while it runs, a decommission until its node has no tablets left, and a move until its stage `use_new`"
        }
    };
    Err(ApiError::forbidden(format!(
        "task {} cannot be aborted: {why}",
        task.id
    )))
}
