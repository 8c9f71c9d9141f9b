//! The statements that have cost a shard most.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use node_env::LatencyHistogram;

use super::description::Description;
use super::profile::{Profile, RequestClass};

/// At so many statements, a shard forgets the cheaper half.
const STATEMENTS_MAX: usize = 512;

/// Executions of one normalized statement.
#[derive(Clone, Debug)]
pub struct StatementStats {
    /// The statement, with its latest plan.
    pub description: Arc<Description>,
    /// When the last execution with that plan ended, by the monotonic clock.
    last: Duration,
    /// That of its last execution.
    pub class: RequestClass,
    /// Executions; each page is one.
    pub count: u64,
    /// Those that failed.
    pub errors: u64,
    /// Their latencies.
    pub latency: LatencyHistogram,
    /// The sum of those.
    pub total_micros: u64,
    /// The highest of those.
    pub max_micros: u64,
    /// Live rows that they read and kept.
    pub rows: u64,
    /// Rows that they looked at, on one replica of each partition.
    pub rows_scanned: u64,
    /// Tombstones that they read.
    pub tombstones: u64,
    /// The most in one execution.
    pub max_tombstones: u32,
}

impl StatementStats {
    fn new(description: Arc<Description>, latency: LatencyHistogram) -> Self {
        Self {
            description,
            last: Duration::ZERO,
            class: RequestClass::Other,
            count: 0,
            errors: 0,
            latency,
            total_micros: 0,
            max_micros: 0,
            rows: 0,
            rows_scanned: 0,
            tombstones: 0,
            max_tombstones: 0,
        }
    }

    pub(super) fn record(&mut self, profile: &Profile, micros: u64, requests: u64, now: Duration) {
        (self.class, self.last) = (profile.class, now);
        self.count += requests;
        self.errors += profile.error.map_or(0, |_| requests);
        self.latency.record(micros, requests);
        self.total_micros += micros * requests;
        self.max_micros = self.max_micros.max(micros);
        self.rows += u64::from(profile.rows);
        self.rows_scanned += u64::from(profile.rows_scanned);
        self.tombstones += u64::from(profile.tombstones) * requests;
        self.max_tombstones = self.max_tombstones.max(profile.tombstones);
    }

    /// Adds its executions on another shard, or at another time.
    pub fn merge(&mut self, other: &Self) {
        if other.last > self.last {
            (self.class, self.last) = (other.class, other.last);
            self.description = Arc::clone(&other.description);
        }
        self.count += other.count;
        self.errors += other.errors;
        self.latency.merge(&other.latency);
        self.total_micros += other.total_micros;
        self.max_micros = self.max_micros.max(other.max_micros);
        self.rows += other.rows;
        self.rows_scanned += other.rows_scanned;
        self.tombstones += other.tombstones;
        self.max_tombstones = self.max_tombstones.max(other.max_tombstones);
    }
}

/// A statement on its shard.
#[derive(Debug)]
pub(super) struct Tracked {
    pub(super) table_slot: u32,
    /// The executions that the monitor has not taken yet.
    pub(super) stats: StatementStats,
    /// The total latency of those that it has taken; `None` before the first.
    taken_micros: Option<u64>,
}

impl Tracked {
    pub(super) fn new(description: Arc<Description>, table_slot: u32) -> Self {
        Self {
            table_slot,
            stats: StatementStats::new(description, LatencyHistogram::default()),
            taken_micros: None,
        }
    }

    /// The executions since the last call, if there were any.
    pub(super) fn take(&mut self) -> Option<StatementStats> {
        let stats = &mut self.stats;
        if stats.count == 0 {
            return None;
        }
        *self.taken_micros.get_or_insert(0) += stats.total_micros;
        // The empty histogram has as many buckets, so that requests allocate nothing.
        let latency = stats.latency.since(&stats.latency);
        let empty = StatementStats::new(Arc::clone(&stats.description), latency);
        Some(std::mem::replace(stats, empty))
    }

    /// Those that still run for the first time rank highest, because they may be the slow ones.
    fn rank(&self) -> (bool, u64) {
        let is_new = self.stats.count == 0 && self.taken_micros.is_none();
        let micros = self.taken_micros.unwrap_or(0) + self.stats.total_micros;
        // A schema change is slow, but only its errors are shown.
        let has_plan = self.stats.description.plan.is_some();
        (is_new, if has_plan { micros } else { 0 })
    }
}

/// Makes space for one more statement; returns whether any was forgotten.
pub(super) fn evict(statements: &mut BTreeMap<u64, Tracked>) -> bool {
    if statements.len() < STATEMENTS_MAX {
        return false;
    }
    let mut ranks = Vec::from_iter(statements.iter().map(|(digest, one)| (one.rank(), *digest)));
    for (_, digest) in ranks.select_nth_unstable(STATEMENTS_MAX / 2).0 {
        statements.remove(digest);
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::statement::Statement;
    use crate::tests::empty_cluster;

    #[test]
    fn costly_and_running_statements_outlast_a_flood_of_cheap_ones() {
        let (state, mut statements) = (empty_cluster(), BTreeMap::new());
        let statement = Statement::plan(&state, None, "SELECT key FROM system.local").unwrap();
        for digest in 0..5_000 {
            evict(&mut statements);
            let mut tracked = Tracked::new(statement.describe(&state.schema, false), 0);
            let micros = if digest == 7 { 900 } else { 10 };
            let requests = (digest != 8).into();
            tracked
                .stats
                .record(&Profile::default(), micros, requests, Duration::ZERO);
            assert_eq!(tracked.take().map_or(0, |taken| taken.count), requests);
            statements.insert(digest, tracked);
            assert!(statements.len() <= STATEMENTS_MAX);
        }
        assert!(statements.contains_key(&7) && statements.contains_key(&8));
    }
}
