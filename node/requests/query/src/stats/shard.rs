//! The statistics of one shard, as operators read them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use cql_types::{TableId, WriteTime};
use node_env::polls::{LongPoll, PollStats};
use parking_lot::{Mutex, MutexGuard};
use slab::Slab;

use super::failures::{Failure, Failures};
use super::hot_keys::KeySampler;
use super::long_polls::{self, DescribedPoll};
use super::profile::{ErrorClass, RequestClass};
use super::recent_uses::{RecentUses, Use};
use super::requests::{ClassStats, TableRequests};
use super::slow_queries::SlowQuery;
use super::statements::{StatementStats, Tracked};

/// The requests that one shard has coordinated since the node started.
#[derive(Debug, Default)]
pub struct ShardStats {
    pub(super) recorded: Mutex<Recorded>,
    /// Grows whenever statements or tables are forgotten.
    pub(super) generation: AtomicU64,
    /// Their partitions.
    pub keys: KeySampler,
    /// The polls of all tasks of the shard.
    pub polls: Arc<PollStats>,
}

#[derive(Debug, Default)]
pub(super) struct Recorded {
    pub(super) classes: [ClassStats; RequestClass::ALL.len()],
    pub(super) tables: Slab<TableRequests>,
    pub(super) table_slots: BTreeMap<TableId, usize>,
    /// By digest.
    pub(super) statements: BTreeMap<u64, Tracked>,
    pub(super) failures: Failures,
    pub(super) slow_queries: VecDeque<SlowQuery>,
    long_polls: VecDeque<DescribedPoll>,
    pub(super) uses: RecentUses,
}

impl ShardStats {
    /// Adds its requests of one kind to `sum`.
    pub fn add_class(&self, class: RequestClass, sum: &mut ClassStats) {
        if let Some(stats) = self.recorded.lock().classes.get(class as usize) {
            sum.merge(stats);
        }
    }

    /// Adds its requests for one table to `sum`.
    pub fn add_table(&self, table: TableId, sum: &mut TableRequests) {
        let recorded = self.recorded.lock();
        if let Some(stats) = recorded
            .table_slots
            .get(&table)
            .and_then(|slot| recorded.tables.get(*slot))
        {
            sum.merge(stats);
        }
    }

    /// The number of requests for each table that had any.
    #[must_use]
    pub fn requests_by_table(&self) -> Vec<(TableId, u64)> {
        let recorded = self.recorded.lock();
        recorded
            .table_slots
            .iter()
            .filter_map(|(table, slot)| Some((*table, recorded.tables.get(*slot)?.count)))
            .collect()
    }

    /// What writes have done with a table since a time of the monotonic clock.
    pub(crate) fn recent_uses(&self, table: TableId, since: std::time::Duration) -> Vec<Use> {
        self.recorded.lock().uses.since(table, since)
    }

    /// The executions of statements since the last call.
    #[must_use]
    pub fn take_statements(&self) -> Vec<StatementStats> {
        let statements = &mut self.recorded.lock().statements;
        statements.values_mut().filter_map(Tracked::take).collect()
    }

    /// The error responses since the last call: the most frequent ones, and the number of all by kind.
    #[must_use]
    pub fn take_failures(&self) -> (Vec<Failure>, BTreeMap<ErrorClass, u64>) {
        let failures = std::mem::take(&mut self.recorded.lock().failures);
        (failures.kept.into_values().collect(), failures.counts)
    }

    /// Oldest first.
    #[must_use]
    pub fn slow_queries(&self) -> VecDeque<SlowQuery> {
        self.recorded.lock().slow_queries.clone()
    }

    /// Oldest first.
    #[must_use]
    pub fn long_polls(&self) -> VecDeque<DescribedPoll> {
        self.recorded.lock().long_polls.clone()
    }

    /// Keeps a long poll with those of its statements that are still known.
    pub(super) fn add_long_poll(&self, time: WriteTime, poll: LongPoll) {
        let recorded = &mut *self.recorded.lock();
        let digests = poll.statements.iter();
        let known = digests.filter_map(|digest| recorded.statements.get(digest));
        let statements = Vec::from_iter(known.map(|one| Arc::clone(&one.stats.description)));
        let described = DescribedPoll {
            time,
            poll,
            statements,
        };
        long_polls::push(&mut recorded.long_polls, described);
    }

    /// Forgets the tables that were dropped, and their statements.
    pub fn retain(&self, exists: impl Fn(TableId) -> bool) {
        for (table, _) in self
            .requests_by_table()
            .into_iter()
            .filter(|(table, _)| !exists(*table))
        {
            let mut recorded = self.recorded.lock();
            if let Some(slot) = recorded.table_slots.remove(&table) {
                recorded.tables.remove(slot);
            }
            recorded
                .statements
                .retain(|_, statement| statement.stats.description.table != Some(table));
            self.generation.fetch_add(1, Ordering::Relaxed);
            // The shard waits for this lock to record a request.
            MutexGuard::unlock_fair(recorded);
        }
    }
}
