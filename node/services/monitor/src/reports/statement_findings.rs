//! The statements that the overview points at: those that keep failing, and full scans.

use std::cmp::Reverse;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use node_cluster::ClusterState;
use node_env::ColdSort as _;
use node_query::stats::{Description, ErrorClass, Failure, StatementStats};
use serde::Serialize;

use super::statement_history::Activity;
use super::statements::table_of;

/// How far back the overview looks; the minute in which this begins counts too.
pub(super) const WINDOW_MS: i64 = 120_000;

/// A statement keeps failing with so many errors of one kind, if they are one in so many of its executions.
const ERRORS_MIN: u64 = 3;
const EXECUTIONS_PER_ERROR_MAX: u64 = 10;

/// The most statements that a node reports with fewer errors.
const SCATTERED_MAX: usize = 16;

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

/// The failures that an application sees, each with the executions of its statement.
fn failures(recent: &Activity) -> impl Iterator<Item = (&Description, &Failure, u64)> {
    recent.failures.iter().filter_map(|((key, _), failure)| {
        let (statement, stats) = (
            failure.statement.as_deref()?,
            recent.statements.get(key.as_ref()?),
        );
        let executions = stats.map_or(0, |stats| stats.count).max(failure.count);
        // Drivers prepare statements again by themselves, and probe for system tables that may not exist.
        let is_expected = failure.error == ErrorClass::Unprepared || statement.is_system;
        (!is_expected).then_some((statement, failure, executions))
    })
}

/// A statement that has always failed on this node, but too seldom for a finding. Drivers spread requests over the
/// nodes, so the console adds these up.
#[derive(Serialize)]
pub(super) struct ScatteredFailure {
    /// It tells the statements of a table apart, and is too short to give their text away.
    statement: u64,
    keyspace: String,
    table: String,
    error: &'static str,
    count: u64,
}

/// Latest first.
pub(super) fn scattered(state: &ClusterState, recent: &Activity) -> Vec<ScatteredFailure> {
    let mut all = Vec::from_iter(failures(recent).filter(|(_, failure, executions)| {
        failure.count < ERRORS_MIN && failure.count == *executions
    }));
    all.cold_sort_by_key(|(_, failure, _)| Reverse(failure.time));
    all.truncate(SCATTERED_MAX);
    Vec::from_iter(all.into_iter().map(|(statement, failure, _)| {
        let (mut hasher, (keyspace, table)) = (DefaultHasher::new(), names(state, statement));
        statement.text.hash(&mut hasher);
        ScatteredFailure {
            statement: hasher.finish() >> 48,
            keyspace,
            table,
            error: failure.error.as_str(),
            count: failure.count,
        }
    }))
}

/// Most errors first.
pub(super) fn failing(state: &ClusterState, recent: &Activity) -> impl Iterator<Item = Case> {
    let mut all = Vec::from_iter(failures(recent).filter(|(_, failure, executions)| {
        failure.count >= ERRORS_MIN
            && *executions <= failure.count.saturating_mul(EXECUTIONS_PER_ERROR_MAX)
    }));
    all.cold_sort_by_key(|(_, failure, _)| Reverse(failure.count));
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
    all.cold_sort_by_key(|stats| Reverse(stats.rows_scanned));
    all.into_iter().map(|stats| {
        let text = format!(
            "is a full scan: it has recently scanned {} rows and kept {}",
            stats.rows_scanned, stats.rows
        );
        (names(state, &stats.description), text)
    })
}
