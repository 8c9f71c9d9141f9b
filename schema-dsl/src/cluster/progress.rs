//! Follows what a cluster goes on doing after a schema change: conversions, moves of tablets, and builds.

use std::collections::BTreeMap;
use std::time::Duration;

use scylla::value::{CqlTimeuuid, CqlValue};

use super::connection::{Connection, Error};
use crate::console::{Console, Outcome};
use crate::definition::Schema;
use crate::names::{cql_text, printable, short_class};
use crate::plan::{Live, Product, Server, Task, percent_of_ring};
use crate::source::Sources;

/// How long builds are followed by default. The schema is complete without them.
const BUILD_WAIT: Duration = Duration::from_secs(60);

/// By default, a task is given up when it has shown the same for so long.
const STALL: Duration = Duration::from_secs(3600);

/// The pause between two looks doubles from the first to the second.
const PAUSES: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));

/// How many looks in a row may fail, as while the node restarts.
const FAILURES_MAX: u32 = 15;

enum State {
    Running(String),
    Done,
    Failed(String),
}

/// How a wait has ended.
pub(super) enum End {
    Done,
    Failed(String),
    /// The time is over, and these go on.
    Running(String),
}

/// Prints each change of the tasks' states, until all have ended or one has failed.
pub(super) async fn follow(
    connection: &Connection,
    tasks: &[Task],
    limit: Option<Duration>,
    console: &mut Console<'_>,
) -> Result<End, Error> {
    let mut running = Vec::from_iter(tasks.iter().map(|task| (task, String::new())));
    let mut left = limit.unwrap_or(STALL);
    let (mut pause, mut failures) = (PAUSES.0, 0);
    loop {
        let mut has_failed = false;
        for (task, mut shown) in std::mem::take(&mut running) {
            match state(connection, task).await {
                Ok(State::Done) => {
                    writeln!(console.problems, "{}: done", printable(&task.to_string()))?;
                    continue;
                }
                Ok(State::Failed(cause)) => return Ok(End::Failed(format!("{task} {cause}"))),
                Ok(State::Running(now)) if now != shown => {
                    writeln!(console.problems, "{}", printable(&format!("{task}: {now}")))?;
                    shown = now;
                    if limit.is_none() {
                        left = STALL;
                    }
                }
                Ok(State::Running(_)) => {}
                Err(error @ Error::Unauthorized { .. }) => return Err(error),
                Err(error) if failures == FAILURES_MAX => return Err(error),
                Err(_) => has_failed = true,
            }
            running.push((task, shown));
        }
        failures = if has_failed { failures + 1 } else { 0 };
        if running.is_empty() {
            return Ok(End::Done);
        }
        if left.is_zero() {
            let names = Vec::from_iter(running.iter().map(|(task, _)| task.to_string()));
            return Ok(End::Running(names.join(" and ")));
        }
        tokio::time::sleep(pause.min(left)).await;
        left = left.saturating_sub(pause);
        pause = PAUSES.1.min(pause * 2);
    }
}

/// Warns of the unique indexes that rows violate, except for those among the `builds` of this run.
pub(super) async fn warn_of_violations(
    connection: &Connection,
    wanted: &Schema,
    builds: &[Task],
    server: &Server,
    console: &mut Console<'_>,
) -> Result<(), Error> {
    let unique = wanted
        .indexes()
        .filter(|(_, index)| index.is_unique && server.product == Product::Messina);
    for (table, index) in unique {
        let task = Task::index(table, index);
        if !builds.contains(&task)
            && let Ok(State::Failed(cause)) = state(connection, &task).await
        {
            writeln!(
                console.problems,
                "warning: {}",
                printable(&format!("{task} {cause}"))
            )?;
        }
    }
    Ok(())
}

/// Follows the builds that a run has begun, and warns of earlier unique indexes that rows still violate.
pub(super) async fn follow_builds(
    connection: &Connection,
    wanted: &Schema,
    builds: &[Task],
    server: &Server,
    limit: Option<Duration>,
    console: &mut Console<'_>,
) -> Result<Outcome, Error> {
    warn_of_violations(connection, wanted, builds, server, console).await?;
    let end = match follow(connection, builds, limit.or(Some(BUILD_WAIT)), console).await {
        Err(Error::Unauthorized { cause, .. }) => {
            writeln!(
                console.problems,
                "note: builds may still be running, which this role cannot see: {}",
                printable(&cause)
            )?;
            return Ok(Outcome::Fine);
        }
        end => end?,
    };
    match end {
        End::Done => {}
        End::Failed(cause) => {
            console.error(&cause)?;
            return Ok(Outcome::Impossible);
        }
        End::Running(tasks) => {
            let text = format!("the cluster goes on with {tasks}; --wait sets how long this waits");
            writeln!(console.problems, "warning: {}", printable(&text))?;
        }
    }
    Ok(Outcome::Fine)
}

async fn state(connection: &Connection, task: &Task) -> Result<State, Error> {
    match reported(connection, task).await {
        Err(Error::Unauthorized { cause, .. }) if !task.is_build() => {
            Ok(if is_in_schema(connection, task).await? {
                State::Done
            } else {
                State::Running(format!(
                    "not done, and this role sees no progress or failure: {cause}"
                ))
            })
        }
        state => state,
    }
}

/// Does the schema, which every role can read, show the end of a conversion or a move?
async fn is_in_schema(connection: &Connection, task: &Task) -> Result<bool, Error> {
    let (Task::Conversion { keyspace, .. }
    | Task::Move { keyspace, .. }
    | Task::Index { keyspace, .. }
    | Task::View { keyspace, .. }) = task;
    let (Live { schema, .. }, _) = connection
        .describe(std::slice::from_ref(keyspace), &mut Sources::new())
        .await?;
    Ok(match task {
        Task::Conversion { table, .. } => schema
            .table(keyspace, table)
            .is_none_or(|table| table.options.transactional_mode().is_some()),
        Task::Move { replication, .. } => schema.keyspace(keyspace).is_none_or(|now| {
            let value = |key| {
                now.replication
                    .get(key)
                    .map_or("0", |value| short_class(value))
            };
            replication.iter().all(|(key, goal)| value(key) == goal)
        }),
        Task::Index { .. } | Task::View { .. } => false,
    })
}

async fn reported(connection: &Connection, task: &Task) -> Result<State, Error> {
    let (keyspace, table, is_built) = match task {
        Task::Conversion { keyspace, table } => {
            return conversion(connection, keyspace, table).await;
        }
        Task::Move {
            keyspace,
            replication,
        } => return moves(connection, keyspace, replication).await,
        Task::Index {
            keyspace,
            table,
            name,
        } => {
            let (owner, index) = (cql_text(keyspace), cql_text(name));
            let query = format!(
                "SELECT index_name FROM system.\"IndexInfo\" WHERE table_name = {owner} AND index_name = {index}"
            );
            (keyspace, format!("{table}.{name}"), query)
        }
        Task::View { keyspace, name } => {
            let (owner, view) = (cql_text(keyspace), cql_text(name));
            let query = format!(
                "SELECT view_name FROM system.built_views WHERE keyspace_name = {owner} AND view_name = {view}"
            );
            (keyspace, name.clone(), query)
        }
    };
    if !connection.texts(&is_built).await?.is_empty() {
        return Ok(State::Done);
    }
    // A role may lack the permission to read how far it is.
    let state = build(connection, keyspace, &table).await.ok().flatten();
    Ok(state.unwrap_or_else(|| State::Running("running".to_owned())))
}

async fn conversion(connection: &Connection, keyspace: &str, table: &str) -> Result<State, Error> {
    let query = format!(
        "SELECT state, tablets, tablets_done, reason FROM system.table_conversions WHERE keyspace_name = {} AND table_name = {}",
        cql_text(keyspace),
        cql_text(table)
    );
    let rows = connection
        .rows::<(String, Option<i32>, Option<i32>, Option<String>)>(&query)
        .await?;
    let Some((state, all, done, reason)) = rows.into_iter().next() else {
        // Someone has cancelled it, or renamed or dropped the table. The next plan shows which.
        return Ok(State::Done);
    };
    let reason = reason
        .map(|reason| format!(": {reason}"))
        .unwrap_or_default();
    let (done, all) = (done.unwrap_or_default(), all.unwrap_or_default());
    Ok(match state.as_str() {
        "done" => State::Done,
        "failed" => State::Failed(format!("has failed, and the table is as before{reason}")),
        _ => State::Running(format!("{done} of {all} tablets, {state}{reason}")),
    })
}

/// `table` holds the rows of the view or index. None if there is no such table, as for an index that each node builds.
async fn build(
    connection: &Connection,
    keyspace: &str,
    table: &str,
) -> Result<Option<State>, Error> {
    let query = "SELECT DISTINCT table_id, keyspace_name, table_name FROM system.tablets";
    let tables = connection
        .rows::<(CqlValue, Option<String>, Option<String>)>(query)
        .await?;
    let is_meant = |owner: &Option<String>, name: &Option<String>| {
        (owner.as_deref(), name.as_deref()) == (Some(keyspace), Some(table))
    };
    let found = tables.iter().find(|(_, owner, name)| is_meant(owner, name));
    let Some(id) = found.and_then(|(id, ..)| id.as_uuid()) else {
        return Ok(None);
    };
    let query =
        format!("SELECT ranges, violation FROM system.messina_view_builds WHERE view_id = {id}");
    let mut ranges = Vec::new();
    for (built, violation) in connection
        .rows::<(Option<BTreeMap<i64, i64>>, Option<String>)>(&query)
        .await?
    {
        if let Some(rows) = violation {
            let cause = format!(
                "has stopped: {rows}. The schema has changed, and the build goes on when you correct or delete those rows"
            );
            return Ok(Some(State::Failed(cause)));
        }
        ranges.extend(built.unwrap_or_default());
    }
    Ok(Some(State::Running(format!(
        "{} %",
        percent_of_ring(ranges)
    ))))
}

async fn moves(
    connection: &Connection,
    keyspace: &str,
    goal: &BTreeMap<String, String>,
) -> Result<State, Error> {
    let query =
        "SELECT id, new_keyspace_rf_change_ks_name, done, error FROM system.topology_requests";
    let requests = connection
        .rows::<(CqlTimeuuid, Option<String>, Option<bool>, Option<String>)>(query)
        .await?;
    let own = requests
        .into_iter()
        .filter(|(_, name, ..)| name.as_deref() == Some(keyspace));
    let id = match own.max_by_key(|(id, ..)| *id) {
        Some((_, _, Some(true), Some(error))) if !error.is_empty() => {
            return Ok(State::Failed(format!("has failed: {error}")));
        }
        Some((_, _, Some(true), _)) | None => return Ok(State::Done),
        Some((id, ..)) => id,
    };
    let query = format!(
        "SELECT replicas FROM system.tablets WHERE keyspace_name = {} ALLOW FILTERING",
        cql_text(keyspace)
    );
    let tablets = connection
        .rows::<(Option<Vec<(CqlValue, i32)>>,)>(&query)
        .await
        .unwrap_or_default();
    let nodes = connection.nodes();
    let has_goal = |replicas: &[(CqlValue, i32)]| {
        let places = Vec::from_iter(
            replicas
                .iter()
                .filter_map(|(host, _)| nodes.get(&host.as_uuid()?.as_u128())),
        );
        let mut factors = goal
            .iter()
            .filter_map(|(name, factor)| Some((name, factor.parse::<usize>().ok()?)));
        factors.all(|(name, factor)| {
            let counts = |place: &&String| name == "replication_factor" || *place == name;
            places.iter().copied().filter(counts).count()
                == factor.min(nodes.values().filter(counts).count())
        })
    };
    let done = tablets
        .iter()
        .filter(|(replicas,)| has_goal(replicas.as_deref().unwrap_or_default()));
    Ok(State::Running(format!(
        "{} of {} tablets, in the task {id}",
        done.count(),
        tablets.len()
    )))
}
