//! The costliest statements of a node, and its latest slow requests.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use cql_types::WriteTime;
use node_env::LatencyHistogram;
use node_query::stats::{ErrorClass, SlowQuery, StatementStats};
use serde_json::{Value, json};

use crate::boot::NodeShared;
use crate::tasks::table_name;

const LISTED_MAX: usize = 100;

fn text(first: &str, begins_batch: bool) -> String {
    if begins_batch {
        format!("BATCH {first} ...")
    } else {
        first.to_owned()
    }
}

pub(super) fn costliest(node: &NodeShared) -> Value {
    let mut sums = BTreeMap::<u64, StatementStats>::new();
    for (digest, stats) in node
        .clients
        .stats
        .iter()
        .flat_map(|shard| shard.statements())
        .filter(|(_, stats)| stats.count > 0)
    {
        sums.entry(digest)
            .and_modify(|sum| sum.merge(&stats))
            .or_insert(stats);
    }
    let mut all = Vec::from_iter(sums.into_values());
    all.sort_by_key(|stats| Reverse(stats.total_micros));
    let state = node.published.load();
    let statements = all.iter().filter_map(|stats| {
        let table = state.schema.table_by_id(stats.table)?;
        Some(json!({
            "text": text(&stats.text, stats.begins_batch),
            "keyspace": &*table.keyspace,
            "table": &*table.name,
            "kind": stats.class.as_str(),
            "count": stats.count,
            "errors": stats.errors,
            "total_micros": stats.total_micros,
            "max_micros": stats.max_micros,
            "rows": stats.rows,
            "tombstones": stats.tombstones,
            "max_tombstones": stats.max_tombstones,
        }))
    });
    json!({ "statements": Value::from_iter(statements.take(LISTED_MAX)) })
}

/// Newest first.
pub(super) fn slow_queries(node: &NodeShared) -> Vec<SlowQuery> {
    let mut all = Vec::from_iter(
        node.clients
            .stats
            .iter()
            .flat_map(|shard| shard.slow_queries()),
    );
    all.sort_by_key(|query| Reverse(query.time));
    all.truncate(LISTED_MAX);
    all
}

/// Logs the worst read of tombstones after `since`, and returns the time of the last slow query.
pub(super) fn warn_of_tombstones(node: &NodeShared, since: WriteTime) -> WriteTime {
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
            client = %query.client,
            statement = &*query.text,
            "Read {} tombstone cells for a query on {keyspace}.{table} (see tombstone_warn_threshold)",
            query.tombstones
        );
    }
    queries.first().map_or(since, |query| query.time)
}

pub(super) fn slow(node: &NodeShared) -> Value {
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
    json!({ "threshold_micros": threshold, "queries": Value::from_iter(queries) })
}
