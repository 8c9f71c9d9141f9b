//! What the shards of a node share, and what operators see of it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cql_types::TableId;
use node_api_types::Task;
use node_env::task_manager::TaskLimits;
use node_env::{Counter, Env, InjectionPoint, Metric, TaskManager, counters, metrics};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::scan::Scan;

pub(crate) const BEFORE_PAGE: InjectionPoint = InjectionPoint::new(
    "row_ttl_before_page",
    "a scan for expired rows is about to read a page; a failure is retried",
);
pub(crate) const BEFORE_DELETE: InjectionPoint = InjectionPoint::new(
    "row_ttl_before_delete",
    "an expired row has been read, and is about to be deleted; a failure is retried",
);

/// The node begins its scans by itself, so they need no queue.
const LIMITS: TaskLimits = TaskLimits {
    queued_max: 0,
    ended_max: 64,
};

counters! {
    /// What row expiry has done on a node.
    pub struct ExpiryCounters {
        /// Scans for expired rows that have covered this node's share of a table.
        scans: Counter = "messina_row_ttl_scans_total",
        /// Rows that the scans for expired rows have read.
        scanned_rows: Counter = "messina_row_ttl_scanned_rows_total",
        /// Rows that this node has deleted because their TTL column had passed.
        deleted_rows: Counter = "messina_row_ttl_deleted_rows_total",
        /// Rows that a scan has kept because their TTL column is over five years in the past.
        ignored_rows: Counter = "messina_row_ttl_ignored_rows_total",
        /// Expired rows that a scan has failed to delete, and has left for the next one.
        failed_rows: Counter = "messina_row_ttl_failed_rows_total",
    }
}

/// The table of a scan. Its names outlast a DROP.
pub(crate) struct ScanJob {
    pub(crate) keyspace: String,
    pub(crate) table: String,
}

/// The scans for expired rows of a node.
pub struct RowExpiry {
    /// What they have done.
    pub counters: ExpiryCounters,
    pub(crate) tasks: TaskManager<ScanJob>,
    pub(crate) scans: Mutex<BTreeMap<TableId, Arc<Mutex<Scan>>>>,
    pub(crate) has_work: Notify,
    /// The monotonic time until which the schema counts as current. Its holder renews it for all shards.
    pub(crate) schema_lease: tokio::sync::Mutex<Duration>,
}

impl RowExpiry {
    /// Starts with no scans.
    #[must_use]
    pub fn new(env: &Env) -> Self {
        env.injections.register(&[BEFORE_PAGE, BEFORE_DELETE]);
        Self {
            counters: ExpiryCounters::default(),
            tasks: TaskManager::new(env, "row expiry", LIMITS),
            scans: Mutex::default(),
            has_work: Notify::new(),
            schema_lease: tokio::sync::Mutex::default(),
        }
    }

    /// The running and the latest ended scans.
    #[must_use]
    pub fn list(&self) -> Vec<Task> {
        let tasks = self.tasks.list().into_iter().map(|task| {
            let ScanJob { keyspace, table } = &task.job;
            let waiting = task
                .status()
                .waiting
                .map(|why| format!(" (waiting: {why})"));
            let waiting = waiting.unwrap_or_default();
            Task {
                keyspace: keyspace.clone(),
                table: table.clone(),
                description: format!("expired rows of {keyspace}.{table}{waiting}"),
                ..Task::of(&task, "row expiry")
            }
        });
        tasks.collect()
    }

    /// The metrics of the scans.
    #[must_use]
    pub fn metrics(&self) -> Vec<Metric> {
        let tasks = self.tasks.list().into_iter();
        let waiting = tasks.filter(|task| task.status().waiting.is_some()).count();
        let now = metrics! {
            /// Scans for expired rows that are paused or retry a page; `nodetool tasks list row_ttl` says why.
            Gauge "messina_row_ttl_scans_waiting" = waiting,
        };
        [now, self.counters.counts()].concat()
    }
}
