//! The view checks that a node has queued, runs, or has ended lately.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_schema::{Schema, Table, ViewKind};
use cql_types::{TableId, Uuid};
use node_api::{AdminError, Task};
use node_coordinator::ViewCheckReport;
use node_env::task_manager::{self, AbortError, Abortable, Progress, QueueFull, TaskLimits};
use node_env::{Env, Metric, TaskManager, metrics};
use parking_lot::Mutex;

use super::needs::Needs;
use super::round::Rounds;

const LIMITS: TaskLimits = TaskLimits {
    queued_max: 64,
    ended_max: 256,
};

node_env::counters! {
    /// What the view checks of a node have done.
    pub struct ViewCheckCounters {
        /// View checks that have reached their end.
        completed: node_env::Counter = "messina_view_checks_completed_total",
        /// View checks that have failed or were aborted, and attempts of automatic ones that will be retried.
        failed: node_env::Counter = "messina_view_checks_failed_total",
        /// Base and view rows scanned by view checks.
        scanned: node_env::Counter = "messina_view_check_rows_scanned_total",
        /// Rows that a view check found missing in a view replica.
        missing: node_env::Counter = "messina_view_check_rows_missing_total",
        /// Rows that a view check found in a view replica and not in the base table.
        surplus: node_env::Counter = "messina_view_check_rows_surplus_total",
        /// Rows that a view check found with other cells in a view replica than in the base table.
        different: node_env::Counter = "messina_view_check_rows_different_total",
        /// Base rows that a view check found to be too long for the key of their view.
        skipped: node_env::Counter = "messina_view_check_rows_skipped_total",
        /// Missing, surplus and different view rows that were repaired.
        repaired: node_env::Counter = "messina_view_check_rows_repaired_total",
    }
}

/// The name by which operators know a view or the table of an index.
pub(crate) fn operator_name(table: &Table) -> &str {
    match table.view.as_ref().map(|view| &view.kind) {
        Some(ViewKind::Index { name, .. } | ViewKind::Unique { name, .. }) => name,
        Some(ViewKind::Materialized(_)) | None => &table.name,
    }
}

/// What a check covers, and what it has found.
pub(crate) struct CheckJob {
    pub(super) view: TableId,
    pub(super) keyspace: String,
    pub(super) name: String,
    pub(super) repairs: bool,
    /// Why it has started by itself.
    reason: Option<String>,
    pub(crate) report: Mutex<ViewCheckReport>,
}

/// One check.
pub(crate) type CheckTask = task_manager::Task<CheckJob>;

impl CheckJob {
    fn new(view: &Table, repairs: bool, reason: Option<String>) -> Self {
        Self {
            view: view.id,
            keyspace: view.keyspace.to_string(),
            name: operator_name(view).to_owned(),
            repairs,
            reason,
            report: Mutex::default(),
        }
    }
}

fn describe(task: &CheckTask) -> Task {
    let job = &task.job;
    let ViewCheckReport {
        missing,
        surplus,
        different,
        skipped,
        repaired,
        ..
    } = *job.report.lock();
    let (keyspace, name) = (&job.keyspace, &job.name);
    let reason = job.reason.as_ref().map(|why| format!(", because {why}"));
    let waiting = task.status().waiting.map(|why| match why.as_str() {
        // Programs may match this text, which is that of release 0.4.
        "it is queued" => " (waiting: queued)".to_owned(),
        why => format!(" (waiting: {why})"),
    });
    let shown = Task::of(
        task,
        if job.repairs {
            "view repair"
        } else {
            "view check"
        },
    );
    Task {
        keyspace: keyspace.clone(),
        table: name.clone(),
        description: format!(
            "{keyspace}.{name}{}: {missing} missing, {surplus} surplus, {different} different, {skipped} skipped, {repaired} repaired{}",
            reason.unwrap_or_default(),
            waiting.unwrap_or_default()
        ),
        progress: shown.progress.or(Some(Progress::percent(0))),
        ..shown
    }
}

/// The view checks of a node.
pub struct ViewChecks {
    /// What they have done.
    pub counters: ViewCheckCounters,
    pub(super) needs: Needs,
    /// The rows that the last complete check of each view has left different, or those of a later automatic one that was aborted.
    pub(super) unrepaired: Mutex<BTreeMap<TableId, u64>>,
    pub(super) rounds: Rounds,
    pub(super) tasks: TaskManager<CheckJob>,
}

impl ViewChecks {
    /// Starts with no checks.
    pub fn new(env: &Env) -> Self {
        Self {
            counters: ViewCheckCounters::default(),
            needs: Needs::default(),
            unrepaired: Mutex::default(),
            rounds: Rounds::new(),
            tasks: TaskManager::new(env, "view checks", LIMITS),
        }
    }

    /// Has a view, the views of a base table, or with `None` all views checked and repaired, because updates may be lost.
    /// The future ends when that need will survive a restart; dropping it takes nothing back.
    pub fn require(
        &self,
        table: Option<TableId>,
        reason: &str,
    ) -> impl Future<Output = ()> + use<> {
        self.needs.add(table, reason).cancelled_owned()
    }

    /// The running and the latest ended checks, oldest first.
    #[must_use]
    pub fn list(&self) -> Vec<Task> {
        self.tasks.list().iter().map(|one| describe(one)).collect()
    }

    /// Ends a check. An automatic one is not started again.
    ///
    /// # Errors
    /// The ID is that of no pending check.
    pub fn abort(&self, id: Uuid) -> Result<(), AbortError> {
        self.tasks.abort(id)?;
        self.counters.failed.add(1);
        Ok(())
    }

    /// How many automatic checks have not ended.
    pub fn required(&self) -> usize {
        let pending = self.tasks.pending();
        pending.iter().filter(|one| !one.is_requested()).count()
    }

    /// A problem for each view that still differed after its last complete check on this node, or in a later automatic one.
    pub fn problems(&self, schema: &Schema) -> Vec<String> {
        let mut unrepaired = self.unrepaired.lock();
        unrepaired.retain(|view, rows| *rows > 0 && schema.table_by_id(*view).is_some());
        let problems = unrepaired.iter().filter_map(|(view, rows)| {
            let view = schema.table_by_id(*view)?;
            if !view.is_strongly_consistent {
                return Some(format!(
                    "{}.{} differs in {rows} rows from its base table; run `messina nodetool viewcheck --repair` on this node",
                    view.keyspace,
                    operator_name(view)
                ));
            }
            Some(format!(
                "{}.{} differs from its strongly consistent table in {rows} rows; run `messina nodetool viewcheck --repair` on this node, \
                 and if a unique index stays different, create it again to find the duplicates",
                view.keyspace,
                operator_name(view)
            ))
        });
        problems.collect()
    }

    /// The metrics of the checks.
    pub fn metrics(&self) -> Vec<Metric> {
        let now = metrics! {
            /// Views that this node has yet to check and repair because their updates may have been lost.
            Gauge "messina_view_checks_required" = self.required(),
        };
        [now, self.counters.counts()].concat()
    }

    /// Queues the check of an operator, or finds the same one pending.
    pub(crate) fn request(
        &self,
        view: &Table,
        repairs: bool,
    ) -> Result<Arc<CheckTask>, AdminError> {
        let is_same = |job: &CheckJob| job.view == view.id && job.repairs == repairs;
        let queued = self
            .tasks
            .enqueue(CheckJob::new(view, repairs, None), is_same);
        queued.map_err(|QueueFull(pending)| AdminError::Rejected {
            why: format!(
                "{pending} view checks are pending on this node; wait for them, or abort some"
            ),
        })
    }

    /// Lists an automatic check.
    pub(super) fn add_automatic(&self, view: &Table, reason: &str) -> Arc<CheckTask> {
        let job = CheckJob::new(view, true, Some(reason.to_owned()));
        let task = self.tasks.start(job, Abortable::Yes);
        task.set_waiting(Some("it is queued".to_owned()));
        task
    }

    /// Only the first outcome of a check counts.
    pub(super) fn end(&self, task: &CheckTask, outcome: Result<(), String>) {
        let counter = match outcome {
            Ok(()) => &self.counters.completed,
            Err(_) => &self.counters.failed,
        };
        counter.add(self.tasks.end(task, outcome).into());
    }

    /// Adds what a round has found, on any node, to its task and to the metrics.
    pub(super) fn count(&self, task: &CheckTask, found: ViewCheckReport) {
        let counters = &self.counters;
        counters.scanned.add(found.base_rows + found.view_rows);
        counters.missing.add(found.missing);
        counters.surplus.add(found.surplus);
        counters.different.add(found.different);
        counters.skipped.add(found.skipped);
        counters.repaired.add(found.repaired);
        let mut total = task.job.report.lock();
        *total = total.and(found);
    }
}
