//! Runs a node's repairs one at a time: first those of damage, then the requested ones, then those that are due.
//! A requested one can take hours, so damage is also restored beside it.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_schema::Table;
use cql_types::{ShardId, TableId, Token};
use futures_util::future::LocalBoxFuture;
use node_cluster::{ClusterFeature, IncompleteRange, TokenRanges};
use node_env::Deadline;
use node_rpc::{Handlers, Reply, verb};
use node_storage::LostRange;
use tokio::sync::mpsc;
use tokio::task::yield_now;
use tokio::time::sleep;

use crate::compare::BEFORE_WRITE;
use crate::context::RepairContext;
use crate::conversion;
use crate::damage::restore_all;
use crate::error::RepairError;
use crate::job::repair_table;
use crate::losses::blocked_moves;
use crate::lost_paxos::LostPaxosState;
use crate::notices;
use crate::participant::Participant;
use crate::remedies::{is_leaving, unshared_notices};
use crate::schedule::{Schedule, is_stuck};
use crate::session::BEFORE_CLOSE;
use crate::status::RepairStatus;
use crate::tasks::{RepairJob, RepairScope, RepairTask};
use crate::worker;

/// Between two looks at what is due, and at damage.
const SCHEDULE_PERIOD_S: u32 = 15;
const WATCH_PERIOD: Duration = Duration::from_secs(2);
/// Lost rows that have blocked a move are asked for this often, and for so long. The balancer
/// pauses only for seconds between its attempts, and gives a decommission up after five.
const URGENT_PERIOD: Duration = Duration::from_millis(500);
const URGENT_TIME: Duration = Duration::from_secs(20);
/// Between two warnings about overdue tables, of which so many are named.
const WARNING_PERIOD: Duration = Duration::from_secs(3_600);
const WARNINGS_MAX: usize = 20;
/// Between two saves of repair marks, each of which is an ingest. A crash loses the marks since the last.
const MARKS_PERIOD: Duration = Duration::from_secs(10);
/// The sessions that may wait for a shard to begin them.
const ORDERS_MAX: usize = 8;

/// Repair on one shard of a node. Shard 0 also chooses the work of all.
pub struct RepairService {
    local: Rc<Participant>,
    /// Until then lost rows are restored before all else, even if automatic repair is off.
    urgent_until: Cell<Option<Deadline>>,
}

impl RepairService {
    /// One that does nothing until it [runs](Self::run).
    #[must_use]
    pub fn new(node: RepairContext) -> Self {
        node.env.injections.register(&[
            BEFORE_WRITE,
            BEFORE_CLOSE,
            conversion::BEFORE_HOLD,
            conversion::BEFORE_FINISH,
        ]);
        Self {
            local: Rc::new(Participant::new(Rc::new(node))),
            urgent_until: Cell::new(None),
        }
    }

    /// Adds the verb by which this node takes part in the repairs of others.
    #[must_use]
    pub fn register_handlers(&self, handlers: Handlers) -> Handlers {
        let local = Rc::clone(&self.local);
        handlers.with(&verb::REPAIR, move |request| {
            let local = Rc::clone(&local);
            let coordinator = Rc::clone(&local.node.coordinator);
            let serving = async move { Ok(local.serve(request.from.host_id, &request.body).await) };
            Reply::Later(coordinator.in_background(Box::pin(serving)))
        })
    }

    /// Never ends. A node that may have lost writes repairs all its tablets first.
    ///
    /// # Cancel safety
    /// Safe: the other nodes close its session.
    pub fn run(self, may_have_lost_writes: bool) -> LocalBoxFuture<'static, ()> {
        // With the box, this is compiled here, and not in each crate that awaits it.
        Box::pin(async move {
            let (node, (sender, orders)) = (&self.local.node, mpsc::channel(ORDERS_MAX));
            let shard = node.coordinator.shard();
            node.repairs.workers.lock().insert(shard, sender);
            let leading = async {
                if shard == ShardId(0) {
                    Box::pin(self.lead(may_have_lost_writes)).await;
                }
            };
            tokio::join!(biased; worker::run(&self.local, orders), self.local.sweep(), leading);
        })
    }

    async fn lead(&self, may_have_lost_writes: bool) {
        let node = &self.local.node;
        let mut schedule = Schedule::new(node.env.rng("repair backoff"));
        if may_have_lost_writes {
            let state = node.states.load();
            for (table, map) in state.user_tablets() {
                let own = map
                    .ranges()
                    .filter(|(_, tablet)| tablet.storage_on(state.local.host_id).is_some());
                schedule.add_loss(
                    table,
                    &own.map(|(first, tablet)| (first, tablet.last_token))
                        .collect(),
                    node.env.clock.expiry_seconds(),
                );
            }
        }
        tokio::join!(
            self.coordinate(schedule),
            self.watch(),
            self.save_marks(),
            notices::share(node),
            conversion::run(&self.local)
        );
    }

    async fn save_marks(&self) {
        let (node, mut has_failed) = (&self.local.node, false);
        let storage = node.storage.for_repair();
        loop {
            if !storage.has_unsaved_marks() {
                node.repairs.has_new_marks.notified().await;
                continue;
            }
            let saved = storage.save_marks().await;
            if let Some(error) = saved.as_ref().err().filter(|_| !has_failed) {
                tracing::warn!(%error, "failed to save the marks of repairs; retrying");
            }
            has_failed = saved.is_err();
            sleep(MARKS_PERIOD).await;
        }
    }

    /// A node that is alone needs no timer.
    async fn await_cluster(&self) {
        self.local
            .node
            .coordinator
            .await_state(|state| state.topology.nodes.len() > 1)
            .await;
    }

    /// Whether a move has lately been blocked by rows that this node has yet to restore.
    fn is_urgent(&self) -> bool {
        self.urgent_until.get().is_some_and(|end| !end.has_passed())
    }

    /// Whether a transition waits for rows that this node has lost.
    fn blocks_move(&self) -> bool {
        let node = &self.local.node;
        let lost = node.storage.for_repair().lost_ranges();
        !lost.is_empty() && !blocked_moves(&node.states.load(), &lost).is_empty()
    }

    async fn restore(&self, request: Option<&RepairJob>) {
        let failure = restore_all(&self.local, request).await.err();
        let mut last = self.local.node.repairs.restore_failure.lock();
        match failure.as_ref().map(|one| one.error.to_string()) {
            None => self.urgent_until.set(None),
            Some(error)
                if last
                    .as_ref()
                    .is_none_or(|one| one.error.to_string() != error) =>
            {
                tracing::warn!(error, "failed to restore a damaged range; retrying");
            }
            Some(_) => {}
        }
        *last = failure;
    }

    async fn coordinate(&self, mut schedule: Schedule) {
        let (node, mut has_failed) = (&self.local.node, false);
        let mut lost_paxos = LostPaxosState::default();
        loop {
            let period_s = Some((node.options)().interval_s)
                .filter(|seconds| *seconds > 0)
                .map_or(SCHEDULE_PERIOD_S, |seconds| seconds.min(SCHEDULE_PERIOD_S));
            let period = if self.is_urgent() {
                URGENT_PERIOD
            } else {
                Duration::from_secs(period_s.into())
            };
            let next_look = async {
                self.await_cluster().await;
                sleep(period).await;
            };
            tokio::select! {
                biased;
                () = node.repairs.has_work.notified() => {}
                () = next_look => {}
            }
            schedule.refresh(node);
            let is_enabled = node.states.load().feature_enabled(ClusterFeature::Repair);
            let may_repair =
                || is_enabled && node.env.clock.is_checked() && !node.env.clock.is_outvoted();
            let is_automatic = || may_repair() && (node.options)().is_automatic;
            node.repairs.clear_damage_alert();
            let task = node.repairs.tasks.next_queued();
            // Before the restore: the operator cannot know of the ranges that it adds.
            let known = self.review_incomplete(&mut schedule);
            let is_needed = may_repair() && (self.is_urgent() || self.blocks_move());
            if is_automatic() || is_needed || task.is_some() {
                let request = task.as_ref().map(|task| &task.job);
                self.restore(request).await;
            }
            if may_repair() {
                let settled = lost_paxos.settle(&self.local, &mut schedule).await;
                if let Some(error) = settled.as_ref().err().filter(|_| !has_failed) {
                    tracing::warn!(%error, "failed to end the loss of Paxos state; retrying");
                }
                has_failed = settled.is_err();
            }
            node.repairs.only_copies.clear();
            if let Some(task) = task {
                let restoring = async {
                    let ended = || Deadline::after(WATCH_PERIOD).run(task.outcome());
                    while ended().await.is_err() {
                        Box::pin(self.restore(Some(&task.job))).await;
                    }
                };
                tokio::join!(biased; self.run_requested(&task, known), restoring);
                node.repairs.has_work.notify_one();
            } else if is_automatic() && !self.is_urgent() {
                self.run_due(&mut schedule).await;
            }
        }
    }

    /// Schedules the repairs that bring the writes of absent nodes back. Returns the ranges that no node will complete.
    fn review_incomplete(&self, schedule: &mut Schedule) -> Vec<IncompleteRange> {
        let (node, state) = (&self.local.node, self.local.node.states.load());
        let ranges = node.repairs.incomplete.open_ranges(&state).into_iter();
        let (awaiting, lasting): (Vec<_>, _) =
            ranges.partition(|range| range.awaited(&state).is_some());
        // One node is enough to schedule a repair, so the others only stand in for the reporter.
        let is_own_task = |range: &&IncompleteRange| {
            range.reporter() == state.local.host_id || !node.is_up(range.reporter())
        };
        for range in awaiting.iter().filter(is_own_task) {
            let tokens = TokenRanges::from_iter([range.tokens()]);
            schedule.add_loss(range.table(), &tokens, range.since());
        }
        lasting
    }

    /// By repairing one of the `incomplete` ranges, the operator takes note of it.
    async fn run_requested(&self, task: &Arc<RepairTask>, mut incomplete: Vec<IncompleteRange>) {
        let (node, mut work, mut failures) = (&self.local.node, Vec::new(), Vec::new());
        task.set_waiting(None);
        for table in &task.job.scope.tables {
            work.push((
                *table,
                count_into(task, task.job.scope.ranges_of(&node.states.load(), *table)),
            ));
            yield_now().await;
        }
        for (table, ranges) in work.into_iter().take_while(|_| !task.has_ended()) {
            let Some(table) = node.states.load().schema.table_by_id(table).cloned() else {
                continue;
            };
            if let Err(error) = self.repair(task, &table, &ranges).await {
                failures.push(format!("{}.{}: {error}", table.keyspace, table.name));
            }
        }
        let mut outcome = match failures.split_first() {
            None => Ok(()),
            Some((only, [])) => Err(only.clone()),
            Some((first, others)) => Err(format!("{first} (the log names {} more)", others.len())),
        };
        if outcome.is_ok() && !task.has_ended() {
            let RepairScope { tables, ranges, .. } = &task.job.scope;
            incomplete.retain(|one| {
                let (first, last) = one.tokens();
                tables.contains(&one.table()) && ranges.first_gap(first, last).is_none()
            });
            outcome = notices::accept(node, incomplete).await.map_err(|error| {
                format!("the notices of possibly incomplete ranges may not have ended, so repeat the repair: {error}")
            });
        }
        node.repairs.tasks.end(task, outcome);
    }

    async fn run_due(&self, schedule: &mut Schedule) {
        let node = &self.local.node;
        for id in self.user_tables() {
            yield_now().await;
            let state = node.states.load();
            let Some(table) = state.schema.table_by_id(id) else {
                continue;
            };
            let due = schedule.due(node, &state, table);
            // A conversion repairs the table itself, unless it waits.
            let conversion = state.conversion(id);
            if due.is_empty()
                || conversion.is_some_and(|one| !one.has_ended() && one.reason.is_none())
            {
                continue;
            }
            let task = node.repairs.begin_automatic(id);
            let outcome = self
                .repair(&task, table, &count_into(&task, due.clone()))
                .await;
            node.repairs.tasks.forget(&task);
            match outcome {
                Err(RepairError::Aborted) => return,
                Err(error) => schedule.attempted(id, !error.is_transient()),
                Ok(()) => schedule.attempted(id, is_stuck(node, &state, table, &due)),
            }
        }
    }

    async fn repair(
        &self,
        task: &Arc<RepairTask>,
        table: &Table,
        ranges: &TokenRanges,
    ) -> Result<(), RepairError> {
        let (repairs, before) = (&self.local.node.repairs, task.job.progress());
        let outcome = repair_table(&self.local.node, task, table.id, ranges).await;
        let (Table { keyspace, name, .. }, after) = (table, task.job.progress());
        let (tablets, rows_written) = (
            after.tablets_done - before.tablets_done,
            after.rows_written - before.rows_written,
        );
        repairs.failed_at.lock().remove(&table.id);
        match &outcome {
            Ok(()) if rows_written > 0 => {
                tracing::info!(%keyspace, table = %name, tablets, rows_written, "repaired replicas that differed")
            }
            Ok(()) => {
                tracing::debug!(%keyspace, table = %name, tablets, "repair found no difference")
            }
            Err(error)
                if matches!(error, RepairError::Aborted)
                    || !task.is_requested() && error.is_transient() =>
            {
                tracing::debug!(%keyspace, table = %name, %error, "a repair has given way");
            }
            Err(error) => {
                tracing::warn!(%keyspace, table = %name, %error, "failed to repair a table");
                repairs.counters.failures.add(1);
                repairs
                    .failed_at
                    .lock()
                    .extend(error.host().map(|host| (table.id, host)));
            }
        }
        outcome
    }

    fn user_tables(&self) -> Vec<TableId> {
        self.local
            .node
            .states
            .load()
            .user_tablets()
            .map(|(table, _)| table)
            .collect()
    }

    async fn watch(&self) {
        self.await_cluster().await;
        let (node, mut lost, mut next_warning) = (
            &self.local.node,
            Vec::<LostRange>::new(),
            Deadline::after(WARNING_PERIOD),
        );
        let (mut has_failed, mut logged) = (false, Vec::new());
        loop {
            if lost.is_empty() {
                sleep(WATCH_PERIOD).await;
            } else {
                self.watch_moves(&lost).await;
            }
            if std::mem::replace(&mut lost, node.storage.for_repair().lost_ranges()) != lost {
                if self.blocks_move() {
                    self.urgent_until.set(Some(Deadline::after(URGENT_TIME)));
                }
                node.repairs.raise_damage_alert();
            }
            let saved = node.repairs.incomplete.save().await;
            if let Some(error) = saved.as_ref().err().filter(|_| !has_failed) {
                tracing::warn!(%error, "failed to write the file INCOMPLETE; retrying");
            }
            has_failed = saved.is_err();
            logged = self.warn_of_leaving_notices(&logged);
            if next_warning.has_passed() {
                next_warning = Deadline::after(WARNING_PERIOD);
                self.warn_of_overdue().await;
            }
        }
    }

    /// A resize does not ask this node, and a notice can arise while it leaves. Returns all that are `logged` now.
    fn warn_of_leaving_notices(&self, logged: &[String]) -> Vec<String> {
        let (node, state) = (&self.local.node, self.local.node.states.load());
        if !is_leaving(&state) {
            return Vec::new();
        }
        let notices = unshared_notices(&node.repairs, &state, &node.liveness.down.load());
        for notice in notices.iter().filter(|notice| !logged.contains(notice)) {
            tracing::warn!(%notice, "this node is leaving, and no other node knows of a possibly incomplete range yet");
        }
        notices
    }

    /// Waits for a period, or until a move of lost rows begins or ends, which makes them urgent.
    async fn watch_moves(&self, lost: &[LostRange]) {
        let node = &self.local.node;
        let mut states = node.states.subscribe();
        let known = blocked_moves(states.load(), lost);
        let changed = async { while blocked_moves(states.changed().await, lost) == known {} };
        if Deadline::after(WATCH_PERIOD).run(changed).await.is_ok() {
            self.urgent_until.set(Some(Deadline::after(URGENT_TIME)));
            node.repairs.raise_damage_alert();
        }
    }

    async fn warn_of_overdue(&self) {
        let (node, mut warnings) = (&self.local.node, 0);
        let (state, now) = (node.states.load(), node.env.clock.expiry_seconds());
        for table in state.schema.tables() {
            let status = RepairStatus::of(
                table,
                &state,
                &node.liveness.down.load(),
                &node.repairs,
                (node.options)().interval_s,
                now,
            );
            if let Some(status) =
                status.filter(|status| status.is_overdue && warnings < WARNINGS_MAX)
            {
                warnings += 1;
                let blocked_by = state.topology.format_addresses(status.blocked_by);
                tracing::warn!(keyspace = %table.keyspace, table = %table.name, hours = status.age_s / 3_600, blocked_by, "the repair of a table is overdue; see docs/operations/repair.md");
            }
            yield_now().await;
        }
    }
}

/// Adds tablets to the total of a task.
fn count_into(task: &RepairTask, tablets: Vec<(Token, Token)>) -> TokenRanges {
    task.job
        .update(|progress| progress.tablets += tablets.len() as u64);
    tablets.into_iter().collect()
}
