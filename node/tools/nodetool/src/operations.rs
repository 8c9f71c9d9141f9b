//! The commands that change the cluster, and those that show how far that is.

use std::convert::Infallible;
use std::time::Duration;

use clap::{Arg, ArgMatches, Command};
use http::Method;
use node_api_types::{Stream, TaskModule, TaskStatus, TopologyStatus};
use node_env::Stopwatch;
use serde_json::json;

use crate::arguments::{flag, list_of, text};
use crate::client::{Client, escaped};
use crate::output::Output;
use crate::progress::{Console, Meter, Sample, size};

/// Between two looks at a running operation.
const PROGRESS_PERIOD: Duration = Duration::from_secs(1);

pub(crate) fn commands() -> [Command; 8] {
    let of_ttl = |name, about| {
        Command::new(name)
            .about(about)
            .arg(Arg::new("seconds").long("set"))
    };
    let of_task = |name, about| {
        Command::new(name)
            .about(about)
            .arg(Arg::new("task_id").required(true))
    };
    [
        Command::new("decommission")
            .about("Move this node's tablets to the others, and make it leave the cluster")
            .arg(flag("force", "Also if keyspaces then have fewer replicas than their factor").short('f'))
            .arg(flag("accept-data-loss", "Leave without the writes that only this node has, once its decommission has named them")),
        Command::new("rebuild")
            .about("Wait until every tablet has the replicas that its keyspace asks for")
            .arg(Arg::new("source_dc").help("Accepted for compatibility; all replicas are read")),
        Command::new("rebuild_index").about("Build attached indexes again from this node's rows").args([
            Arg::new("keyspace").required(true),
            Arg::new("table").required(true),
            Arg::new("indexes").required(true).num_args(1..),
        ]),
        Command::new("cleanup").about("Wait until the disk space of tablets that have moved away is free").args([
            Arg::new("keyspace").help("Accepted for compatibility; all keyspaces are cleaned"),
            Arg::new("tables").num_args(0..),
            flag("global", "Wait for all nodes").conflicts_with("keyspace"),
        ]),
        Command::new("cluster")
            .about("Run an operation on all nodes")
            .subcommand_required(true)
            .subcommand(Command::new("cleanup").about("As `cleanup --global`")),
        Command::new("drain").about("Stop serving clients and flush; the node must be restarted to serve again"),
        Command::new("netstats").about("Print this node's streams, and what moving tablets wait for"),
        Command::new("tasks")
            .about("List, inspect, wait for or abort long jobs, such as topology requests, tablet moves, repairs, builds and major compactions")
            .subcommands([
                Command::new("modules").about("Print the modules that have tasks"),
                Command::new("list")
                    .about("Print the running tasks of all modules, or all tasks of one")
                    .arg(Arg::new("module").help("node_ops, tablets, streaming, view_check, repair, restore, view_build, index_build, compaction, backup, hints or row_ttl")),
                of_task("status", "Print the state, progress and reason of a task"),
                of_task("tree", "Print a task and its parts on this node"),
                Command::new("drain")
                    .about("Remove the finished tasks from this node's lists")
                    .arg(Arg::new("module").long("module").help("Default: all modules")),
                of_ttl("ttl", "Print or set how long finished transitions, streams and builds are listed"),
                of_ttl("user-ttl", "Print or set how long the other finished tasks are listed"),
                of_task("wait", "Wait until a task has ended; exit with 1 if it has failed")
                    .arg(Arg::new("timeout").long("timeout").help("Seconds to wait; default: unlimited")),
                of_task("abort", "Cancel a repair, view check, verification, backup, decommission, removal, change of replication or move"),
            ]),
    ]
}

/// What the progress of a command is read from.
pub(crate) enum Watched<'a> {
    /// The running topology request of this type for this host id, or for any if that is empty.
    Request(&'a str, &'a str),
    Task(&'a str),
    /// The latest running check of this keyspace and view.
    ViewCheck(&'a str, &'a str),
    MissingReplicas,
    Cleanup,
}

/// Carries out one of [`commands`].
pub(crate) async fn run(
    node: &Client<'_>,
    name: &str,
    given: &ArgMatches,
    console: Console<'_>,
) -> Result<Output, String> {
    let post = async |path: String, watched: Watched<'_>| {
        let path = format!("/storage_service/{path}");
        with_progress(node, node.wait(Method::POST, &path), &watched, console).await
    };
    let done = match name {
        "decommission" => {
            let host: String = node.get("/storage_service/hostid/local").await?;
            let mut path = format!("decommission?force={}", given.get_flag("force"));
            if given.get_flag("accept-data-loss") {
                // These lines name the writes, and the node may have left before any progress is shown.
                let topology: TopologyStatus = node.get("/messina/topology").await?;
                for line in topology.waiting {
                    (console.write)(&format!("waiting: {line}\n"));
                }
                path.push_str("&accept_data_loss=true");
            }
            post(path, Watched::Request("decommission", &host)).await?;
            "The node has left the cluster, and stops."
        }
        "rebuild" => {
            post("rebuild".to_owned(), Watched::MissingReplicas).await?;
            "All tablets have their replicas."
        }
        "cleanup" | "cluster" => {
            let path = match text(given, "keyspace") {
                "" => format!(
                    "cleanup_all?global={}",
                    name == "cluster" || given.get_flag("global")
                ),
                keyspace => format!(
                    "keyspace_cleanup/{}?cf={}",
                    escaped(keyspace),
                    list_of(given, "tables")
                ),
            };
            post(path, Watched::Cleanup).await?;
            "The data of tablets that have moved away is deleted."
        }
        "rebuild_index" => {
            let [keyspace, table] = ["keyspace", "table"].map(|name| escaped(text(given, name)));
            let path = format!(
                "/storage_service/rebuild_index/{keyspace}/{table}?index={}",
                list_of(given, "indexes")
            );
            node.wait(Method::POST, &path).await?;
            "The indexes are rebuilt on this node."
        }
        "drain" => {
            node.wait(Method::POST, "/storage_service/drain").await?;
            "The node is drained, and can be stopped."
        }
        "netstats" => return netstats(node, given.get_flag("cassandra")).await,
        "tasks" => return tasks(node, given, console).await,
        other => unreachable!("unknown command `{other}`"),
    };
    Ok(Output::message(done))
}

pub(crate) async fn removal_status(node: &Client<'_>) -> Result<Output, String> {
    let mut tasks = list(node, TaskModule::NodeOps.as_str()).await?;
    tasks.retain(|task| task.is_running() && task.task_type == "remove node");
    let lines = tasks.iter().map(|task| {
        format!(
            "RemovalStatus: Removing node {}: {}",
            task.entity,
            format_progress(task)
        )
    });
    let none = tasks
        .is_empty()
        .then(|| "RemovalStatus: No token removals in process.".to_owned());
    Ok(Output::new(lines.chain(none), &tasks))
}

/// Shows progress until `work` ends.
pub(crate) async fn with_progress<T>(
    node: &Client<'_>,
    work: impl Future<Output = T>,
    watched: &Watched<'_>,
    console: Console<'_>,
) -> T {
    let mut meter = Meter::new(console);
    let result = tokio::select! {
        biased;
        result = work => result,
        never = follow(node, watched, &mut meter) => match never {},
    };
    meter.clear();
    result
}

async fn follow(node: &Client<'_>, watched: &Watched<'_>, meter: &mut Meter<'_>) -> Infallible {
    let start = Stopwatch::start();
    let mut is_introduced = !matches!(watched, Watched::Request(..) | Watched::ViewCheck(..));
    loop {
        tokio::time::sleep(PROGRESS_PERIOD).await;
        // If the node is gone, the request itself fails and says so.
        let Ok(Some((sample, task))) = sample(node, watched).await else {
            continue;
        };
        if !std::mem::replace(&mut is_introduced, true) {
            meter.note(&format!("Task {task} goes on if this command is interrupted; repeat the command to attach to it."));
        }
        meter.show(sample, start.elapsed());
    }
}

/// How far an operation is, and the id of its task; `None` if it has none yet, or none any more.
async fn sample(
    node: &Client<'_>,
    watched: &Watched<'_>,
) -> Result<Option<(Sample, String)>, String> {
    let topology: TopologyStatus = node.get("/messina/topology").await?;
    let of_task = |task: TaskStatus| {
        let left = task.progress_total.saturating_sub(task.progress_completed);
        (task.progress_units, left, task.progress_total, task.id)
    };
    let counted = |units: &str, left| (units.to_owned(), left, 0, String::new());
    let (units, left, total, id) = match watched {
        Watched::Request(kind, host) => {
            let mut tasks = list(node, TaskModule::NodeOps.as_str()).await?.into_iter();
            let found = tasks.find(|task| {
                task.is_running()
                    && task.task_type == *kind
                    && (host.is_empty() || task.entity.eq_ignore_ascii_case(host))
            });
            let Some(task) = found else {
                return Ok(None);
            };
            of_task(task)
        }
        Watched::ViewCheck(keyspace, view) => {
            let mut tasks = list(node, TaskModule::ViewCheck.as_str())
                .await?
                .into_iter();
            let found = tasks.rfind(|task| {
                task.is_running() && task.keyspace == *keyspace && task.table == *view
            });
            let sample = found.map(of_task).map(|(units, left, total, id)| {
                (
                    Sample {
                        units,
                        left,
                        total,
                        ..Sample::default()
                    },
                    id,
                )
            });
            return Ok(sample);
        }
        Watched::Task(id) => of_task(node.get(&format!("/task_manager/task_status/{id}")).await?),
        Watched::MissingReplicas => counted("tablets", topology.tablets_missing_replicas),
        Watched::Cleanup if topology.tablets_in_transition > 0 => {
            counted("moving tablets", topology.tablets_in_transition)
        }
        Watched::Cleanup => counted("token ranges", topology.ranges_to_clean),
    };
    let (received, sent) = streamed_bytes(node).await?;
    let sample = Sample {
        units,
        left,
        total,
        streamed_bytes: received + sent,
        waiting: topology.waiting,
    };
    Ok(Some((sample, id)))
}

async fn streamed_bytes(node: &Client<'_>) -> Result<(u64, u64), String> {
    let received = node.get("/stream_manager/metrics/incoming").await?;
    Ok((
        received,
        node.get("/stream_manager/metrics/outgoing").await?,
    ))
}

async fn netstats(node: &Client<'_>, is_cassandra: bool) -> Result<Output, String> {
    let mode: String = node.get("/storage_service/operation_mode").await?;
    let streams: Vec<Stream> = node.get("/stream_manager").await?;
    let topology: TopologyStatus = node.get("/messina/topology").await?;
    let (received, sent) = streamed_bytes(node).await?;
    let mut lines = vec![format!("Mode: {mode}")];
    // A node lists only the streams that it receives, but it sends none while no tablet moves.
    if is_cassandra && topology.tablets_in_transition == 0 {
        lines.push("Not sending any streams.".to_owned());
    }
    if streams.is_empty() {
        lines.push("Not receiving any streams.".to_owned());
    }
    lines.extend(streams.iter().map(|stream| {
        let Stream { keyspace, table, first_token, last_token, peer, seconds, .. } = stream;
        format!(
            "Receiving {keyspace}.{table} [{first_token}, {last_token}] from {peer}: {:.0}%, {} in {seconds:.0} s",
            stream.fraction * 100.0,
            size(stream.bytes)
        )
    }));
    lines.extend([
        format!(
            "Since the start: received {}, sent {}",
            size(received),
            size(sent)
        ),
        format!(
            "Balancer: {}",
            if topology.balancing_enabled {
                "enabled"
            } else {
                "disabled"
            }
        ),
        format!("Tablets in transition: {}", topology.tablets_in_transition),
        format!(
            "Tablets missing replicas: {}",
            topology.tablets_missing_replicas
        ),
    ]);
    lines.extend(
        topology
            .waiting
            .iter()
            .map(|line| format!("Waiting: {line}")),
    );
    lines.extend(topology.uneven.iter().map(|line| format!("Uneven: {line}")));
    let json = json!({
        "mode": mode,
        "streams": streams,
        "received_bytes": received,
        "sent_bytes": sent,
        "topology": topology,
    });
    Ok(Output::new(lines, json))
}

pub(crate) async fn list(node: &Client<'_>, module: &str) -> Result<Vec<TaskStatus>, String> {
    node.get(&format!("/task_manager/list_module_tasks/{module}"))
        .await
}

async fn tasks(
    node: &Client<'_>,
    given: &ArgMatches,
    console: Console<'_>,
) -> Result<Output, String> {
    let (name, given) = given.subcommand().unwrap_or(("list", given));
    let [module, id, timeout] =
        ["module", "task_id", "timeout"].map(|name| escaped(text(given, name)));
    match name {
        "modules" => Ok(Output::items(&modules(node).await?)),
        "list" if module.is_empty() => {
            let mut running = Vec::new();
            for module in modules(node).await? {
                running.extend(
                    list(node, &module)
                        .await?
                        .into_iter()
                        .filter(|task| task.is_running() || is_stopped_restore(&module, task)),
                );
            }
            Ok(task_table(&running))
        }
        "list" => Ok(task_table(&list(node, &module).await?)),
        "status" => {
            let task: TaskStatus = node.get(&format!("/task_manager/task_status/{id}")).await?;
            let mut lines = task_fields(&task);
            if task.is_running() {
                let topology: TopologyStatus = node.get("/messina/topology").await?;
                lines.extend(
                    topology
                        .waiting
                        .iter()
                        .map(|line| format!("waiting: {line}")),
                );
            }
            Ok(Output::new(lines, task))
        }
        "wait" => {
            let path = format!("/task_manager/wait_task/{id}?timeout={timeout}");
            let body = with_progress(
                node,
                node.wait(Method::GET, &path),
                &Watched::Task(&id),
                console,
            )
            .await?;
            let task: TaskStatus = Client::parse(&body)?;
            if task.error.is_empty() {
                Ok(Output::new(task_fields(&task), task))
            } else {
                Err(task_fields(&task).join("\n"))
            }
        }
        "tree" => Ok(task_table(
            &node
                .get::<Vec<_>>(&format!("/task_manager/task_status_recursive/{id}"))
                .await?,
        )),
        "drain" => {
            let drained = if module.is_empty() {
                modules(node).await?
            } else {
                vec![module]
            };
            for module in drained {
                node.request(Method::POST, &format!("/task_manager/drain/{module}"))
                    .await?;
            }
            Ok(Output::silent())
        }
        "ttl" | "user-ttl" => task_ttl(node, &name.replace('-', "_"), given).await,
        "abort" => abort(node, &id).await,
        other => unreachable!("unknown command `tasks {other}`"),
    }
}

/// Asks the node for its modules, because an older release has fewer.
async fn modules(node: &Client<'_>) -> Result<Vec<String>, String> {
    node.get("/task_manager/list_modules").await
}

/// It has failed and not ended: its table stays incomplete until somebody resumes it.
fn is_stopped_restore(module: &str, task: &TaskStatus) -> bool {
    module == TaskModule::Restore.as_str() && task.end_time.is_empty()
}

/// Cancels a task, and says what remains of it.
async fn abort(node: &Client<'_>, id: &str) -> Result<Output, String> {
    let task: TaskStatus = node.get(&format!("/task_manager/task_status/{id}")).await?;
    node.wait(Method::POST, &format!("/task_manager/abort_task/{id}"))
        .await?;
    let rest = match task.task_type.as_str() {
        "remove node" => format!(
            " The node stays excluded, and can never return. Moves that have begun go on; its other replicas are not rebuilt, \
             so their tablets tolerate fewer failures, until `nodetool removenode {}` is repeated.",
            task.entity
        ),
        "keyspace_rf_change" => format!(
            " The tablets of {} return to the replication that the schema shows; `nodetool tasks` lists that as a new task.",
            task.keyspace
        ),
        "migration" | "rebuild" => {
            " The move is rolled back. The balancer begins it again if it is needed.".to_owned()
        }
        _ => String::new(),
    };
    Ok(Output::message(&format!("The task is aborted.{rest}")))
}

async fn task_ttl(node: &Client<'_>, name: &str, given: &ArgMatches) -> Result<Output, String> {
    let path = format!("/task_manager/{name}");
    if let Some(seconds) = given.get_one::<String>("seconds") {
        return node
            .change(Method::POST, &format!("{path}?{name}={}", escaped(seconds)))
            .await;
    }
    let seconds: u32 = node.get(&path).await?;
    Ok(Output::new(
        [format!("Current {name}: {seconds}")],
        json!({"seconds": seconds}),
    ))
}

fn format_progress(task: &TaskStatus) -> String {
    match task.progress_units.as_str() {
        "" => String::new(),
        units => format!(
            "{}/{} {units}",
            task.progress_completed, task.progress_total
        ),
    }
}

fn task_table(tasks: &[TaskStatus]) -> Output {
    if tasks.is_empty() {
        return Output::new(["No tasks.".to_owned()], tasks);
    }
    let row = |[id, kind, state, started, progress, description]: [&str; 6]| {
        format!("{id:36}  {kind:18}  {state:7}  {started:20}  {progress:17}  {description}")
    };
    let rows = tasks.iter().map(|task| {
        row([
            &task.id,
            &task.task_type,
            &task.state,
            &task.start_time,
            &format_progress(task),
            &task.description,
        ])
    });
    let header = [row([
        "Task ID",
        "Type",
        "State",
        "Started",
        "Progress",
        "Description",
    ])];
    Output::new(header.into_iter().chain(rows), tasks)
}

fn task_fields(task: &TaskStatus) -> Vec<String> {
    let fields = [
        ("id", &task.id),
        ("type", &task.task_type),
        ("state", &task.state),
        ("description", &task.description),
        ("is_abortable", &task.is_abortable.to_string()),
        ("start_time", &task.start_time),
        ("end_time", &task.end_time),
        ("keyspace", &task.keyspace),
        ("table", &task.table),
        ("entity", &task.entity),
        ("progress", &format_progress(task)),
        ("error", &task.error),
    ];
    let known = fields.into_iter().filter(|(_, value)| !value.is_empty());
    known
        .map(|(name, value)| format!("{name}: {value}"))
        .collect()
}
