//! The statements that the overview points at: those that keep failing, and full scans.

use std::cmp::Reverse;

use node_cluster::ClusterState;
use node_query::stats::{Description, ErrorClass, StatementStats};

use super::statement_history::Activity;
use super::statements::table_of;

/// How far back the overview looks; the minute in which this begins counts too.
pub(super) const WINDOW_MS: i64 = 120_000;

/// A statement keeps failing with so many errors of one kind, if they are one in so many of its executions.
const ERRORS_MIN: u64 = 3;
const EXECUTIONS_PER_ERROR_MAX: u64 = 10;

/// A full scan with a filter is named if it has scanned so many rows, or has run so often: it grows with its table.
const FILTERED_ROWS_MIN: u64 = 100;
const FILTERED_EXECUTIONS_MIN: u64 = 3;

/// One without a filter is named if it has scanned so many rows in all, and so many each time, which a probe with LIMIT does not.
const ROWS_MIN: u64 = 1_000;
const ROWS_PER_EXECUTION_MIN: u64 = 20;

/// A keyspace and a table, which are empty if unknown, and what is said of them.
type Case = ((String, String), String);

fn names(state: &ClusterState, statement: &Description) -> (String, String) {
    let table = table_of(state, statement);
    let names = table.map(|table| (table.keyspace.to_string(), table.name.to_string()));
    names.unwrap_or_default()
}

/// Most errors first.
pub(super) fn failing(state: &ClusterState, recent: &Activity) -> impl Iterator<Item = Case> {
    let mut all = Vec::from_iter(recent.failures.iter().filter_map(|((key, _), failure)| {
        let (statement, stats) = (
            failure.statement.as_deref()?,
            recent.statements.get(key.as_ref()?),
        );
        let executions = stats.map_or(0, |stats| stats.count).max(failure.count);
        // Drivers prepare statements again by themselves, and probe for system tables that may not exist.
        let is_expected = failure.error == ErrorClass::Unprepared || statement.is_system;
        let keeps_failing = failure.count >= ERRORS_MIN
            && executions <= failure.count.saturating_mul(EXECUTIONS_PER_ERROR_MAX);
        (keeps_failing && !is_expected).then_some((statement, failure, executions))
    }));
    all.sort_by_key(|(_, failure, _)| Reverse(failure.count));
    all.into_iter().map(|(statement, failure, executions)| {
        let text = format!(
            "keeps failing: {} of {executions} recent requests got an error of the kind {}",
            failure.count,
            failure.error.as_str()
        );
        (names(state, statement), text)
    })
}

/// Most rows first.
pub(super) fn full_scans(state: &ClusterState, recent: &Activity) -> impl Iterator<Item = Case> {
    let is_notable = |stats: &&StatementStats| {
        let (statement, rows) = (&stats.description, stats.rows_scanned);
        let plan = statement.plan.as_ref().filter(|plan| plan.is_full_scan);
        let is_costly = plan.is_some_and(|plan| {
            if plan.is_filtered {
                rows >= FILTERED_ROWS_MIN || stats.count >= FILTERED_EXECUTIONS_MIN
            } else {
                rows >= ROWS_MIN.max(stats.count.saturating_mul(ROWS_PER_EXECUTION_MIN))
            }
        });
        is_costly && !statement.is_system && table_of(state, statement).is_some()
    };
    let mut all = Vec::from_iter(recent.statements.values().filter(is_notable));
    all.sort_by_key(|stats| Reverse(stats.rows_scanned));
    all.into_iter().map(|stats| {
        let text = format!(
            "is a full scan: it has recently scanned {} rows and kept {}",
            stats.rows_scanned, stats.rows
        );
        (names(state, &stats.description), text)
    })
}
