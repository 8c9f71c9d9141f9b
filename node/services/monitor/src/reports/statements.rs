//! The costliest statements of a node, those that failed, and its latest slow requests.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use cql_schema::Table;
use cql_types::WriteTime;
use node_api::reports::{ROWS_MAX, Selection};
use node_cluster::ClusterState;
use node_env::{ColdCollect as _, ColdSort as _, LatencyHistogram};
use node_query::stats::{DescribedPoll, Description, ErrorClass, SlowQuery, StatementStats};
use serde_json::{Value, json};

use super::statement_history::Activity;
use crate::LOGGER;
use crate::context::MonitorContext;
use crate::names::table_name;

const LISTED_MAX: usize = 100;

/// The least time between two log lines about long polls.
const LONG_POLL_LOG_PERIOD: Duration = Duration::from_secs(60);

fn text(first: &str, begins_batch: bool) -> String {
    if begins_batch {
        format!("BATCH {first} ...")
    } else {
        first.to_owned()
    }
}

/// The table of a statement, unless it has none or that was dropped.
pub(super) fn table_of<'s>(state: &'s ClusterState, statement: &Description) -> Option<&'s Table> {
    state
        .schema
        .table_by_id(statement.table?)
        .map(|table| &**table)
}

/// Whether a row is of the selected table, and has the selection's filter in that table's name or in one of its texts.
fn is_selected(selection: &Selection, table: Option<&Table>, texts: &[&str]) -> bool {
    let (keyspace, name) = table.map_or(("", ""), |table| (&*table.keyspace, &*table.name));
    let is = |wanted: &Option<String>, name| wanted.as_deref().is_none_or(|wanted| wanted == name);
    let filter = selection.filter.to_lowercase();
    let has_filter = |text: &str| text.to_lowercase().contains(&filter);
    is(&selection.keyspace, keyspace)
        && is(&selection.table, name)
        && (has_filter(&format!("{keyspace}.{name}")) || texts.iter().copied().any(has_filter))
}

pub(super) fn costliest(
    node: &MonitorContext,
    activity: &Activity,
    selection: &Selection,
) -> Value {
    let state = node.published.load();
    let mut all = Vec::from_iter(activity.statements.values().filter_map(|stats| {
        let statement = &stats.description;
        let table = table_of(&state, statement);
        // Programs that were written for release 0.4 expect a table in every row.
        let is_listed = table.is_some() || selection.separates_system && statement.table.is_none();
        let text = text(&statement.text, statement.begins_batch);
        (is_listed && is_selected(selection, table, &[&text])).then_some((stats, table, text))
    }));
    all.cold_sort_by_key(|(stats, ..)| Reverse(stats.total_micros));
    let (system, user): (Vec<_>, Vec<_>) = all
        .into_iter()
        .partition(|(stats, ..)| selection.separates_system && stats.description.is_system);
    let row = |(stats, table, text): &(&StatementStats, Option<&Table>, String)| {
        let plan = stats.description.plan.as_ref();
        // A bucket of the histogram may end above the highest latency.
        let [p50, p95, p99] = [0.5, 0.95, 0.99].map(|fraction| {
            Some(
                stats
                    .latency
                    .quantile(fraction)?
                    .min(stats.max_micros as f64),
            )
        });
        json!({
            "text": text,
            "keyspace": table.map_or("", |table| &table.keyspace),
            "table": table.map_or("", |table| &table.name),
            "kind": stats.class.as_str(),
            "count": stats.count,
            "errors": stats.errors,
            "total_micros": stats.total_micros,
            "p50_micros": p50,
            "p95_micros": p95,
            "p99_micros": p99,
            "max_micros": stats.max_micros,
            "rows": stats.rows,
            "rows_scanned": stats.rows_scanned,
            "tombstones": stats.tombstones,
            "max_tombstones": stats.max_tombstones,
            "plan": plan.map(|plan| &plan.lines),
            "is_full_scan": plan.is_some_and(|plan| plan.is_full_scan),
        })
    };
    let limit = selection.limit.min(ROWS_MAX);
    let statements = Value::from_iter(user.iter().take(limit).map(row));
    if !selection.separates_system {
        return json!({ "total": user.len(), "statements": statements });
    }
    json!({
        "total": user.len(),
        "statements": statements,
        "system_statements": Value::from_iter(system.iter().take(limit.div_ceil(4)).map(row)),
    })
}

/// The error responses by kind, and by statement and kind.
pub(super) fn errors(node: &MonitorContext, activity: &Activity, selection: &Selection) -> Value {
    let state = node.published.load();
    let (mut kinds, mut all) = (BTreeMap::<_, u64>::new(), Vec::new());
    for failure in activity.failures.values() {
        let statement = failure.statement.as_deref();
        let table = statement.and_then(|statement| table_of(&state, statement));
        let text = statement.map(|statement| text(&statement.text, statement.begins_batch));
        let (kind, client) = (
            failure.error.as_str(),
            failure.client.to_canonical().to_string(),
        );
        let texts = [
            text.as_deref().unwrap_or_default(),
            &failure.message,
            kind,
            &client,
        ];
        if is_selected(selection, table, &texts) {
            *kinds.entry(kind).or_default() += failure.count;
            all.push((failure, table, text, client));
        }
    }
    // A flood of different statements pushes failures out of the list, but not out of these counts.
    if selection.keyspace.is_none() && selection.filter.is_empty() {
        let counts = activity.error_counts.iter();
        kinds = counts
            .map(|(kind, count)| (kind.as_str(), *count))
            .cold_collect();
    }
    all.cold_sort_by_key(|(failure, ..)| Reverse((failure.count > 1, failure.time)));
    let listed = all.iter().take(selection.limit.min(ROWS_MAX));
    let rows = listed.map(|(failure, table, text, client)| {
        json!({
            "time": failure.time.millis(),
            "error": failure.error.as_str(),
            "count": failure.count,
            "text": text,
            "keyspace": table.map_or("", |table| &table.keyspace),
            "table": table.map_or("", |table| &table.name),
            "client": client,
            "role": failure.role.as_deref(),
            "message": failure.message,
        })
    });
    json!({ "kinds": kinds, "total": all.len(), "failures": Value::from_iter(rows) })
}

/// Newest first.
pub(super) fn slow_queries(node: &MonitorContext) -> Vec<SlowQuery> {
    let mut all = Vec::from_iter(
        node.clients
            .stats
            .iter()
            .flat_map(|shard| shard.slow_queries()),
    );
    all.cold_sort_by_key(|query| Reverse(query.time));
    all.truncate(LISTED_MAX);
    all
}

/// Logs the worst read of tombstones after `since`, and returns the time of the last slow query.
pub(super) fn warn_of_tombstones(node: &MonitorContext, since: WriteTime) -> WriteTime {
    let (queries, threshold) = (
        slow_queries(node),
        node.clients.limits.load().tombstone_warn,
    );
    let worst = queries
        .iter()
        .filter(|query| query.time > since)
        .max_by_key(|query| query.tombstones);
    if let Some(query) = worst.filter(|query| u64::from(query.tombstones) > threshold) {
        let (keyspace, table) = table_name(&node.published.load(), query.table);
        tracing::warn!(
            target: LOGGER,
            client = %query.client,
            statement = &*query.text,
            "Read {} tombstone cells for a query on {keyspace}.{table} (see tombstone_warn_threshold)",
            query.tombstones
        );
    }
    queries.first().map_or(since, |query| query.time)
}

/// The latest long polls with their shards, newest first.
fn long_polls(node: &MonitorContext) -> Vec<(usize, DescribedPoll)> {
    let mut all = Vec::new();
    for (shard, stats) in node.clients.stats.iter().enumerate() {
        all.extend(stats.long_polls().into_iter().map(|poll| (shard, poll)));
    }
    all.cold_sort_by_key(|(_, poll)| Reverse(poll.time));
    all.truncate(LISTED_MAX);
    all
}

/// Logs the longest poll since its last line, at most once a minute.
#[derive(Default)]
pub(super) struct LongPollLog {
    /// When it has last logged, and the time of the newest poll by then.
    last: Option<(Duration, WriteTime)>,
}

impl LongPollLog {
    pub(super) fn check(&mut self, node: &MonitorContext) {
        let now = node.env.clock.monotonic();
        let since = match self.last {
            Some((logged, _)) if now < logged + LONG_POLL_LOG_PERIOD => return,
            Some((_, newest)) => newest,
            None => WriteTime::MIN,
        };
        let polls = long_polls(node);
        let unlogged = polls.iter().filter(|(_, one)| one.time > since);
        let Some((shard, longest)) = unlogged.max_by_key(|(_, one)| one.poll.cpu) else {
            return;
        };
        self.last = polls.first().map(|(_, newest)| (now, newest.time));
        let statements = longest.statements.iter();
        let texts = Vec::from_iter(statements.map(|one| text(&one.text, one.begins_batch)));
        let statement = texts.join("; ");
        tracing::warn!(
            target: LOGGER,
            shard = *shard,
            task = longest.poll.task.as_str(),
            micros = LatencyHistogram::micros(longest.poll.took),
            cpu_micros = LatencyHistogram::micros(longest.poll.cpu),
            statement = statement.as_str(),
            "a task ran for long without yielding, and delayed the other requests of its shard"
        );
    }
}

fn long_poll_json(state: &ClusterState, shard: usize, described: &DescribedPoll) -> Value {
    let statements = Value::from_iter(described.statements.iter().map(|statement| {
        let table = table_of(state, statement);
        json!({
            "text": text(&statement.text, statement.begins_batch),
            "keyspace": table.map_or("", |table| &table.keyspace),
            "table": table.map_or("", |table| &table.name),
        })
    }));
    json!({
        "time": described.time.millis(),
        "shard": shard,
        "task": described.poll.task,
        "micros": LatencyHistogram::micros(described.poll.took),
        "cpu_micros": LatencyHistogram::micros(described.poll.cpu),
        "statements": statements,
    })
}

pub(super) fn slow(node: &MonitorContext) -> Value {
    let state = node.published.load();
    let queries = slow_queries(node).into_iter().map(|query| {
        let (keyspace, table) = table_name(&state, query.table);
        let events = query
            .steps
            .iter()
            .flat_map(|steps| steps.iter())
            .map(|step| {
                json!({
                    "elapsed_micros": LatencyHistogram::micros(step.at),
                    "source": step.node,
                    "activity": step.activity,
                })
            });
        json!({
            "time": query.time.millis(),
            "text": text(&query.text, query.begins_batch),
            "keyspace": keyspace,
            "table": table,
            "client": query.client.to_canonical(),
            "micros": query.micros,
            "tombstones": query.tombstones,
            "error": query.error.map(ErrorClass::as_str),
            "trace_id": query.trace_id.map(|id| id.to_string()),
            "events": Value::from_iter(events),
        })
    });
    let threshold = LatencyHistogram::micros(node.clients.sampling.load().threshold);
    let polls = long_polls(node).into_iter();
    let polls = Value::from_iter(polls.map(|(shard, poll)| long_poll_json(&state, shard, &poll)));
    json!({
        "threshold_micros": threshold,
        "queries": Value::from_iter(queries),
        "long_polls": polls,
    })
}
