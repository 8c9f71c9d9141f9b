//! Begins the scans of a node, assigns their tablets to its shards, and saves their progress.
//!
//! A scan stays open until the next one begins. So a tablet that comes to this node meanwhile, by a
//! move or a failure, is scanned at once, and none is missed between two nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_schema::{Schema, Table};
use cql_types::{HostId, TableId, Token};
use futures_util::future::LocalBoxFuture;
use node_cluster::{ClusterState, TabletMap, TokenRanges};
use node_coordinator::Coordinator;
use node_env::task_manager::{Abortable, Progress, Task};
use node_env::{Deadline, Stopwatch};
use parking_lot::Mutex;
use system_tables::Timestamp;
use system_tables::system::messina_row_ttl_scans::Row;
use tokio::time::sleep;

use crate::context::ExpiryContext;
use crate::owner::owned_ranges;
use crate::scan::Scan;
use crate::service::ScanJob;
use crate::store::{self, Checkpoints};

const POLL_PERIOD: Duration = Duration::from_secs(1);
const SAVE_PERIOD: Duration = Duration::from_secs(10);
/// Assigning looks at all tablets of a table, so a pause of this many times its time follows.
const PAUSE_FACTOR: u32 = 50;
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// The planner's side of a table with a TTL column.
struct PlannedTable {
    column: String,
    started: Timestamp,
    scan: Arc<Mutex<Scan>>,
    /// The tablets and the down nodes by which the parts were assigned.
    assigned_by: Option<(TabletMap, Arc<BTreeSet<HostId>>)>,
    task: Option<Arc<Task<ScanJob>>>,
    has_failed: bool,
}

/// Plans the scans of the whole node. It runs on one shard, and never ends.
pub fn run(node: ExpiryContext, coordinator: Rc<Coordinator>) -> LocalBoxFuture<'static, ()> {
    Box::pin(plan_scans(node, coordinator))
}

async fn plan_scans(node: ExpiryContext, coordinator: Rc<Coordinator>) {
    let mut states = node.published.subscribe();
    let mut schema = Schema::empty(cql_types::Uuid::nil());
    let mut tables = BTreeMap::<TableId, PlannedTable>::new();
    loop {
        follow_schema(&node, &mut schema, &states.load().schema, &mut tables);
        if tables.is_empty() {
            states.changed().await;
            continue;
        }
        let mut stored = store::load(&coordinator).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "failed to read the progress of row expiry; its scans begin again");
            Checkpoints::new()
        });
        for (id, row) in &stored {
            tables.entry(*id).and_modify(|table| table.resume(row));
        }
        let mut next_save = Deadline::after(SAVE_PERIOD);
        while !tables.is_empty() {
            let (watch, state) = (Stopwatch::start(), states.load());
            follow_schema(&node, &mut schema, &state.schema, &mut tables);
            for (id, table) in &mut tables {
                table.plan(&node, state, *id);
            }
            if tables.values().any(|table| table.task.is_some()) {
                node.expiry.has_work.notify_waiters();
            }
            let pause = watch.elapsed().saturating_mul(PAUSE_FACTOR);
            if next_save.has_passed() || tables.is_empty() {
                save(&coordinator, &tables, &mut stored).await;
                next_save = Deadline::after(SAVE_PERIOD);
            }
            sleep(pause.clamp(POLL_PERIOD, PAUSE_MAX)).await;
        }
    }
}

/// Ends the scans whose TTL column is gone, and adds those of new ones.
fn follow_schema(
    node: &ExpiryContext,
    seen: &mut Schema,
    schema: &Schema,
    tables: &mut BTreeMap<TableId, PlannedTable>,
) {
    if schema.is(seen) {
        return;
    }
    for (id, ..) in schema.tables_changed_since(seen) {
        let column = schema.table_by_id(id).and_then(|table| table.ttl_column());
        let column = column.map(|column| &*column.name);
        if column == tables.get(&id).map(|table| &*table.column) {
            continue;
        }
        node.expiry.scans.lock().remove(&id);
        if let Some(task) = tables.remove(&id).and_then(|table| table.task) {
            let why = "the TTL column was changed, or the table was dropped";
            node.expiry.tasks.end(&task, Err(why.to_owned()));
        }
        if let Some(column) = column {
            let table = PlannedTable {
                column: column.to_owned(),
                started: Timestamp(node.env.clock.newest_time().millis()),
                scan: Arc::default(),
                assigned_by: None,
                task: None,
                has_failed: false,
            };
            node.expiry.scans.lock().insert(id, Arc::clone(&table.scan));
            tables.insert(id, table);
        }
    }
    *seen = schema.clone();
}

async fn save(
    coordinator: &Coordinator,
    tables: &BTreeMap<TableId, PlannedTable>,
    stored: &mut Checkpoints,
) {
    let current = Checkpoints::from_iter(tables.iter().map(|(id, one)| (*id, one.checkpoint(*id))));
    if current != *stored {
        match store::save(coordinator, stored, &current).await {
            Ok(()) => *stored = current,
            Err(error) => tracing::info!(%error, "failed to save the progress of row expiry"),
        }
    }
}

impl PlannedTable {
    fn resume(&mut self, row: &Row) {
        if row.ttl_column == self.column {
            self.started = row.started_at;
            for (first, last) in &row.ranges {
                self.scan.lock().done.add(Token(*first), Token(*last));
            }
        }
    }

    fn checkpoint(&self, id: TableId) -> Row {
        let scan = self.scan.lock();
        Row {
            table_id: id.0,
            ranges: scan
                .done
                .iter()
                .map(|(first, last)| (first.0, last.0))
                .collect(),
            started_at: self.started,
            ttl_column: self.column.clone(),
        }
    }

    fn plan(&mut self, node: &ExpiryContext, state: &ClusterState, id: TableId) {
        let Some((table, tablets)) = state.schema.table_by_id(id).zip(state.tablets.get(id)) else {
            return;
        };
        let (shared, down) = (Arc::clone(&self.scan), node.liveness.down.load());
        let pause = node.cutoff(table).err().map(|why| why.to_string());
        let now = node.env.clock.newest_time().millis();
        let period = node.config.load().options.row_ttl_period_in_seconds.0;
        // The start lies ahead if the clock has been set back.
        let is_due = now.abs_diff(self.started.0) >= 1_000 * u64::from(period);
        let mut scan = shared.lock();
        // Before its first assignment, a resumed scan only seems to have nothing left.
        let restarts = is_due && self.assigned_by.is_some() && !scan.makes_progress();
        if restarts || scan.is_complete() {
            self.end_task(node, &mut scan);
        }
        if restarts {
            (scan.done, self.started, self.assigned_by) =
                (TokenRanges::default(), Timestamp(now), None);
        }
        scan.is_paused = pause.is_some();
        drop(scan);
        let seen = self.assigned_by.as_ref();
        let is_assigned = seen.is_some_and(|seen| seen.0.is(tablets) && seen.1 == down);
        let owned = (!is_assigned).then(|| owned_ranges(state, &down, id));
        let mut scan = shared.lock();
        if let Some(owned) = owned {
            scan.assign(&owned);
            self.assigned_by = Some((tablets.clone(), down));
        }
        if !scan.is_complete() {
            let task = self.task.get_or_insert_with(|| start_task(node, table));
            task.set_progress(Progress::percent(scan.percent()));
            task.set_waiting(pause.or_else(|| scan.error()));
        }
    }

    fn end_task(&mut self, node: &ExpiryContext, scan: &mut Scan) {
        let Some(task) = self.task.take() else { return };
        task.set_progress(Progress::percent(scan.percent()));
        node.expiry.counters.scans.add(scan.is_complete().into());
        let error = scan.row_error.take().or_else(|| scan.error());
        // A short period would otherwise repeat the warning every second.
        if let Some(error) = error.as_ref().filter(|_| !self.has_failed) {
            let ScanJob { keyspace, table } = &task.job;
            tracing::warn!(
                keyspace,
                table,
                error,
                "failed to delete some expired rows; the next scan tries again"
            );
        }
        self.has_failed = error.is_some();
        node.expiry.tasks.end(&task, error.map_or(Ok(()), Err));
    }
}

fn start_task(node: &ExpiryContext, table: &Table) -> Arc<Task<ScanJob>> {
    let job = ScanJob {
        keyspace: table.keyspace.to_string(),
        table: table.name.to_string(),
    };
    node.expiry.tasks.start(job, Abortable::No)
}
