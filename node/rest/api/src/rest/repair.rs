//! `/storage_service`: repairs.

use std::sync::Arc;
use std::time::Duration;

use cql_types::Token;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use node_api_types::{Operation, RepairRequest, RepairTablets, TaskModule, TaskState};
use node_env::Deadline;

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, Parameter, done, json};
use super::services::Services;
use crate::admin::{AdminApi, AdminError};
use crate::error::ApiError;

const WAIT_PERIOD: Duration = Duration::from_millis(20);

const ID: Parameter = Parameter::required("id", "the sequence number of the repair");

const INCREMENTAL: Parameter = Parameter::optional(
    "incremental",
    "`true` to compare only what has changed since the last repair; default: a full repair",
);

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::post(
        "/storage_service/repair_async/{keyspace}",
        "queues a repair of this node's tablets; returns its sequence number",
        Handler::Sync(|services, arguments| {
            json(services.admin().repair(&node_request(arguments)?)?.number)
        }),
    )
    .with(&[
        Parameter::optional("columnFamilies", "comma-separated tables; default: all"),
        Parameter::optional(
            "primaryRange",
            "`true` for only this node's share, so that all nodes together repair each tablet once",
        ),
        Parameter::optional("cluster", "`true` for the tablets of all nodes"),
        Parameter::optional("startToken", "the token behind which the range begins"),
        Parameter::optional("endToken", "the last token of the range"),
        Parameter::optional("ranges", "comma-separated ranges, each `start:end`"),
        Parameter::optional(
            "hosts",
            "comma-separated addresses or host IDs of the nodes that take part",
        ),
        Parameter::optional("dataCenters", "comma-separated data centers that take part"),
        Parameter::optional("ignore_nodes", "comma-separated nodes that do not"),
        INCREMENTAL,
    ]),
    Endpoint::get(
        "/storage_service/repair_async/{keyspace}",
        "`RUNNING`, `SUCCESSFUL` or `FAILED`",
        Handler::Sync(|services, arguments| {
            json(word(&state_of(
                &**services.admin(),
                arguments.required_as("id")?,
            )?))
        }),
    )
    .with(&[ID])
    .unprotected(),
    Endpoint::get(
        "/storage_service/repair_status",
        "the same once the repair has ended, or the timeout has passed",
        Handler::Waiting(await_status),
    )
    .with(&[
        ID,
        Parameter::optional("timeout", "seconds to wait; default: no limit"),
    ])
    .unprotected(),
    Endpoint::post(
        "/storage_service/force_terminate_repair",
        "aborts all repairs that this node coordinates",
        Handler::Async(abort_all),
    ),
    Endpoint::post(
        "/storage_service/tablets/repair",
        "queues a repair of tablets of a table, wherever they are; returns `tablet_task_id`",
        Handler::Waiting(repair_tablets),
    )
    .with(&[
        Parameter::required("ks", "the keyspace"),
        Parameter::required("table", "the table"),
        Parameter::required(
            "tokens",
            "comma-separated tokens whose tablets are repaired, or `all`",
        ),
        Parameter::optional(
            "hosts_filter",
            "comma-separated addresses or host IDs of the nodes that take part",
        ),
        Parameter::optional("dcs_filter", "comma-separated data centers that take part"),
        Parameter::optional("await_completion", "`true` to respond when it has ended"),
        INCREMENTAL,
    ]),
];

fn list(arguments: &Arguments, name: &str) -> Vec<String> {
    arguments
        .optional(name)
        .into_iter()
        .flat_map(|text| text.split(','))
        .map(|item| item.trim().to_owned())
        .collect()
}

fn token(text: &str) -> Result<Token, ApiError> {
    text.parse().map(Token).map_err(|_| {
        ApiError::bad(format!(
            "`{text}` is not on the ring; a token is an integer from {} to {}",
            i64::MIN,
            i64::MAX
        ))
    })
}

fn node_request(arguments: &Arguments) -> Result<RepairRequest, ApiError> {
    let mut ranges = Vec::new();
    for range in list(arguments, "ranges") {
        let (start, end) = range
            .split_once(':')
            .ok_or_else(|| ApiError::bad(format!("`{range}` is no range; write `start:end`")))?;
        ranges.push((token(start)?, token(end)?));
    }
    let [start, end] = ["startToken", "endToken"].map(|name| arguments.optional(name));
    if start.or(end).is_some() {
        ranges.push((
            start.map_or(Ok(Token::MIN), token)?,
            end.map_or(Ok(Token::MAX), token)?,
        ));
    }
    Ok(RepairRequest {
        keyspace: arguments.required("keyspace")?.to_owned(),
        tables: list(arguments, "columnFamilies"),
        tablets: match (
            arguments.parsed("primaryRange", false)?,
            arguments.parsed("cluster", false)?,
        ) {
            (false, false) => RepairTablets::Local,
            (true, false) => RepairTablets::Primary,
            (false, true) => RepairTablets::All,
            (true, true) => {
                return Err(ApiError::bad(
                    "give either `primaryRange` or `cluster`".to_owned(),
                ));
            }
        },
        ranges,
        hosts: list(arguments, "hosts"),
        data_centers: list(arguments, "dataCenters"),
        ignored_hosts: list(arguments, "ignore_nodes"),
        is_incremental: arguments.parsed("incremental", false)?,
    })
}

fn state_of(admin: &dyn AdminApi, number: u32) -> Result<TaskState, ApiError> {
    let (entity, mut tasks) = (
        number.to_string(),
        admin.tasks(TaskModule::Repair).into_iter(),
    );
    let found = tasks
        .find(|task| task.entity == entity)
        .map(|task| task.state);
    found.ok_or_else(|| {
        ApiError::bad(format!(
            "unknown repair {number}; a node forgets its repairs when it restarts"
        ))
    })
}

const fn word(state: &TaskState) -> &'static str {
    match state {
        TaskState::Running => "RUNNING",
        TaskState::Done => "SUCCESSFUL",
        TaskState::Failed(_) => "FAILED",
    }
}

async fn await_end(
    admin: &dyn AdminApi,
    number: u32,
    deadline: Deadline,
) -> Result<TaskState, ApiError> {
    loop {
        match state_of(admin, number)? {
            TaskState::Running if !deadline.has_passed() => tokio::time::sleep(WAIT_PERIOD).await,
            state => return Ok(state),
        }
    }
}

fn await_status(services: &Services, arguments: &Arguments) -> BoxFuture<'static, HandlerResult> {
    let (admin, number, seconds) = (
        Arc::clone(services.admin()),
        arguments.required_as("id"),
        arguments.parsed("timeout", u64::MAX),
    );
    async move {
        json(word(
            &await_end(
                &*admin,
                number?,
                Deadline::after(Duration::from_secs(seconds?)),
            )
            .await?,
        ))
    }
    .boxed()
}

fn abort_all(services: &Services, _: &Arguments) -> BoxFuture<'static, HandlerResult> {
    let admin = Arc::clone(services.admin());
    async move {
        for task in admin
            .tasks(TaskModule::Repair)
            .into_iter()
            .filter(|task| task.is_abortable)
        {
            let _may_have_just_ended = admin.operate(Operation::Abort(task.id)).await;
        }
        done()
    }
    .boxed()
}

fn repair_tablets(services: &Services, arguments: &Arguments) -> BoxFuture<'static, HandlerResult> {
    let admin = Arc::clone(services.admin());
    let begin = || {
        let request = RepairRequest {
            keyspace: arguments.required("ks")?.to_owned(),
            tables: vec![arguments.required("table")?.to_owned()],
            tablets: match arguments.required("tokens")? {
                "all" => RepairTablets::All,
                _ => RepairTablets::Owning(
                    list(arguments, "tokens")
                        .iter()
                        .map(|text| token(text))
                        .collect::<Result<_, _>>()?,
                ),
            },
            hosts: list(arguments, "hosts_filter"),
            data_centers: list(arguments, "dcs_filter"),
            is_incremental: arguments.parsed("incremental", false)?,
            ..RepairRequest::default()
        };
        Ok::<_, ApiError>((
            arguments.parsed("await_completion", false)?,
            admin.repair(&request)?,
        ))
    };
    let begun = begin();
    async move {
        let (waits, id) = begun?;
        if waits
            && let TaskState::Failed(why) = await_end(&*admin, id.number, Deadline::never()).await?
        {
            return Err(AdminError::Failed { why }.into());
        }
        json(serde_json::json!({"tablet_task_id": id.task.to_string()}))
    }
    .boxed()
}
