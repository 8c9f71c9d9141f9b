//! Likely causes of slowness, for the console's overview. Anybody may read them, so they name tables but no keys or statements.

use std::collections::BTreeSet;

use node_api::reports::{ROWS_MAX, Selection};
use node_env::ColdSort as _;
use node_topology::{LoadNote, load_notes};
use serde::Serialize;

use super::hot_keys::HotKeys;
use super::moves::{MoveProgress, STALLED_SECONDS};
use super::statement_findings::{self, ScatteredFailure, WINDOW_MS};
use super::statement_history::StatementHistory;
use super::statements::slow_queries;
use crate::context::MonitorContext;
use crate::large_data::{LargeKind, records};
use crate::names::{names, table_name};

/// A hot key has at least this share of a node's requests, and so many a second.
const HOT_SHARE: f64 = 0.1;
const HOT_RATE: f64 = 50.0;

/// How long a read of many tombstones is shown.
const TOMBSTONES_SHOWN_MS: i64 = 600_000;

const TABLES_PER_KIND_MAX: usize = 5;

#[derive(Serialize)]
pub(super) struct Finding {
    kind: &'static str,
    keyspace: String,
    table: String,
    text: String,
}

/// The first case of each table. Its text continues a sentence that begins with `subject` and the table's name.
fn first_of_each(
    kind: &'static str,
    subject: &str,
    cases: impl Iterator<Item = ((String, String), String)>,
) -> Vec<Finding> {
    let mut seen = BTreeSet::new();
    let cases = cases
        .filter(|(table, _)| seen.insert(table.clone()))
        .take(TABLES_PER_KIND_MAX);
    cases
        .map(|((keyspace, table), text)| Finding {
            kind,
            text: if table.is_empty() {
                format!("{subject} no known table {text}")
            } else {
                format!("{subject} {keyspace}.{table} {text}")
            },
            keyspace,
            table,
        })
        .collect()
}

/// The statements that keep failing, and full scans.
fn of_statements(node: &MonitorContext, history: &StatementHistory) -> Vec<Finding> {
    let (state, now) = (
        node.published.load(),
        node.env.clock.request_time().millis(),
    );
    let recent = history.since(node, now - WINDOW_MS);
    let failing = statement_findings::failing(&state, &recent);
    let scans = statement_findings::full_scans(&state, &recent);
    let mut findings = first_of_each("failing_statement", "A statement on", failing);
    findings.extend(first_of_each("full_scan", "A query on", scans));
    findings
}

/// The partitions that the balancer has isolated, and the limits that its load profiles have reached.
fn of_balancer(node: &MonitorContext) -> Vec<Finding> {
    let state = node.published.load();
    let notes = load_notes(&state);
    let case = |note: &LoadNote| (table_name(&state, note.table), note.text.clone());
    let isolated = notes.iter().filter(|note| note.is_isolated).map(case);
    let limited = notes.iter().filter(|note| note.is_at_limit).map(case);
    let mut findings = first_of_each("isolated_partition", "The table", isolated);
    findings.extend(first_of_each("balancing_limit", "The table", limited));
    findings
}

/// The failures that may be a finding together with those of other nodes.
pub(super) fn scattered_failures(
    node: &MonitorContext,
    history: &StatementHistory,
) -> Vec<ScatteredFailure> {
    let since = node.env.clock.request_time().millis() - WINDOW_MS;
    statement_findings::scattered(&node.published.load(), &history.since(node, since))
}

pub(super) fn all(
    node: &MonitorContext,
    hot_keys: &HotKeys,
    moves: &MoveProgress,
    statements: &StatementHistory,
) -> Vec<Finding> {
    let (state, stalled) = (node.published.load(), moves.stalled());
    let stalled = state
        .tablets
        .transitions()
        .filter(|(.., transition)| stalled.contains(&transition.id))
        .map(|(table, _, tablet, transition)| {
            let to = tablet
                .pending_replica()
                .map(|replica| format!("to {} ", names(&state, [replica.host])))
                .unwrap_or_default();
            (
                table_name(&state, table),
                format!(
                    "{to}has stalled: no progress in stage {} for over {STALLED_SECONDS} s",
                    transition.stage.stored()
                ),
            )
        });
    let hot = hot_keys
        .hottest(
            &state,
            &Selection {
                limit: ROWS_MAX,
                ..Selection::default()
            },
        )
        .into_iter();
    let hot = hot
        .filter(|key| key.share >= HOT_SHARE && key.rate >= HOT_RATE)
        .map(|key| {
            let text = format!(
                "peaked at about {:.0} {}s a second, {:.0}% of this node's requests",
                key.rate,
                key.kind,
                key.share * 100.0
            );
            ((key.keyspace, key.table), text)
        });
    let (since, threshold) = (
        node.env.clock.request_time().millis() - TOMBSTONES_SHOWN_MS,
        node.clients.limits.load().tombstone_warn,
    );
    let mut reads = slow_queries(node);
    reads.retain(|query| {
        query.time.millis() > since
            && u64::from(query.tombstones) > threshold
            && state.schema.table_by_id(query.table).is_some()
    });
    reads.cold_sort_by_key(|query| query.tombstones);
    let reads = reads.iter().rev().map(|query| {
        (
            table_name(&state, query.table),
            format!("read {} tombstones", query.tombstones),
        )
    });
    let large = records(&node.storage, &node.snapshots, &node.published)
        .into_iter()
        .filter(|record| record.kind == LargeKind::Partition)
        .map(|record| {
            let rows = record.rows;
            let noun = if rows == 1 { "row" } else { "rows" };
            (
                (record.keyspace, record.table),
                format!(
                    "has {rows} {noun} and {:.2} MiB",
                    record.bytes as f64 / f64::from(1 << 20)
                ),
            )
        });
    let overdue = super::repairs::overdue(node, &state).map(|(table, status)| {
        let cause = state
            .topology
            .format_addresses(status.blocked_by)
            .map(|nodes| format!("; it is held back by {nodes}"));
        (
            table_name(&state, table.id),
            format!("is overdue{}", cause.unwrap_or_default()),
        )
    });
    let findings = [
        first_of_each("overdue_repair", "The repair of", overdue),
        first_of_each("stalled_move", "A tablet move of", stalled),
        of_statements(node, statements),
        first_of_each("hot_key", "One partition of", hot),
        first_of_each("large_partition", "A partition of", large),
        of_balancer(node),
        first_of_each("tombstones", "A query on", reads),
    ];
    findings.into_iter().flatten().collect()
}
