//! The statements and errors of all shards: since the node started, and for each minute of the last hour.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

use cql_types::TableId;
use node_env::ColdSort as _;
use node_query::stats::{Description, ErrorClass, Failure, StatementStats};

use crate::context::MonitorContext;

const MINUTE_MS: i64 = 60_000;
const MINUTES_MAX: i64 = 60;

/// A minute that is over keeps so many statements, and half as many failures.
const KEPT_PER_MINUTE: usize = 256;

/// The same for the current minute, and for the totals.
const KEPT_MAX: usize = 2_048;

/// A statement, whatever its plan was at the time.
pub(super) type StatementKey = (Option<TableId>, u64, bool);

fn key_of(statement: &Description) -> StatementKey {
    (statement.table, statement.digest, statement.begins_batch)
}

/// What has happened in some time.
#[derive(Clone, Default)]
pub(super) struct Activity {
    pub(super) statements: BTreeMap<StatementKey, StatementStats>,
    pub(super) failures: BTreeMap<(Option<StatementKey>, ErrorClass), Failure>,
    /// All errors, also those of the failures that were not kept.
    pub(super) error_counts: BTreeMap<ErrorClass, u64>,
}

impl Activity {
    fn add<'a>(
        &mut self,
        statements: impl IntoIterator<Item = &'a StatementStats>,
        failures: impl IntoIterator<Item = &'a Failure>,
        error_counts: &BTreeMap<ErrorClass, u64>,
    ) {
        for (kind, count) in error_counts {
            *self.error_counts.entry(*kind).or_default() += count;
        }
        for stats in statements {
            let entry = self.statements.entry(key_of(&stats.description));
            entry
                .and_modify(|sum| sum.merge(stats))
                .or_insert_with(|| stats.clone());
        }
        for failure in failures {
            let key = (failure.statement.as_deref().map(key_of), failure.error);
            let merge = |sum: &mut Failure| {
                let count = sum.count + failure.count;
                if failure.time >= sum.time {
                    sum.clone_from(failure);
                }
                sum.count = count;
            };
            let entry = self.failures.entry(key);
            entry.and_modify(merge).or_insert_with(|| failure.clone());
        }
    }

    fn add_all(&mut self, other: &Self) {
        self.add(
            other.statements.values(),
            other.failures.values(),
            &other.error_counts,
        );
    }

    /// Keeps the costliest statements, and the latest failures; those that were repeated come first.
    fn truncate(&mut self, count: usize) {
        keep_highest(&mut self.statements, count, |stats| {
            let plan = stats.description.plan.as_ref();
            let is_full_scan = plan.is_some_and(|plan| plan.is_full_scan);
            (is_full_scan, plan.is_some(), stats.total_micros)
        });
        keep_highest(&mut self.failures, count / 2, |failure| {
            let minute = failure.time.millis() / MINUTE_MS;
            (minute, failure.count)
        });
    }
}

fn keep_highest<K: Ord, V, R: Ord>(map: &mut BTreeMap<K, V>, count: usize, rank: impl Fn(&V) -> R) {
    if map.len() > count {
        let mut entries = Vec::from_iter(std::mem::take(map));
        entries.cold_sort_by_key(|(_, value)| Reverse(rank(value)));
        map.extend(entries.into_iter().take(count));
    }
}

#[derive(Default)]
struct State {
    total: Activity,
    /// Each with its start, in milliseconds since the epoch; newest first.
    minutes: VecDeque<(i64, Activity)>,
}

#[derive(Default)]
pub(super) struct StatementHistory(RefCell<State>);

impl StatementHistory {
    /// Takes what the shards have counted since the last call.
    pub(super) fn collect(&self, node: &MonitorContext) {
        let mut new = Activity::default();
        for shard in node.clients.stats.iter() {
            let mut statements = shard.take_statements();
            statements.retain(|stats| stats.description.plan.is_some() || stats.errors > 0);
            let (failures, error_counts) = shard.take_failures();
            new.add(&statements, &failures, &error_counts);
        }
        let start = node.env.clock.request_time().millis() / MINUTE_MS * MINUTE_MS;
        let State { total, minutes } = &mut *self.0.borrow_mut();
        if minutes.front().is_none_or(|(newest, _)| *newest != start) {
            if let Some((_, over)) = minutes.front_mut() {
                over.truncate(KEPT_PER_MINUTE);
            }
            // A minute lies ahead if the clock was set back.
            minutes.retain(|(old, _)| (start - MINUTES_MAX * MINUTE_MS..start).contains(old));
            minutes.push_front((start, Activity::default()));
            let schema = &node.published.load().schema;
            let exists = |table| schema.table_by_id(table).is_some();
            total
                .statements
                .retain(|(table, ..), _| table.is_none_or(exists));
        }
        let current = minutes.front_mut().map(|(_, minute)| minute);
        for activity in current.into_iter().chain([total]) {
            activity.add_all(&new);
            activity.truncate(KEPT_MAX);
        }
    }

    /// The whole minutes from that of `since` on, in milliseconds since the epoch; with 0, all since the node started.
    pub(super) fn since(&self, node: &MonitorContext, since: i64) -> Activity {
        self.collect(node);
        let State { total, minutes } = &*self.0.borrow();
        if since <= 0 {
            return total.clone();
        }
        let mut sum = Activity::default();
        for (_, minute) in minutes
            .iter()
            .filter(|(start, _)| start + MINUTE_MS > since)
        {
            sum.add_all(minute);
        }
        sum
    }
}
