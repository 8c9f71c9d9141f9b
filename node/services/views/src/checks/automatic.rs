//! Checks and repairs views whose updates may have been lost, until that has succeeded, over any restarts.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_schema::Table;
use cql_types::{HostId, TableId};
use futures_util::future::LocalBoxFuture;
use node_coordinator::{CheckPosition, Coordinator, RequiredCheck, RequiredChecks, ViewCheckError};
use node_env::{Backoff, Deadline, SeededRng};
use tokio::time::{sleep, sleep_until};

use super::context::ViewCheckContext;
use super::losses::await_lost_nodes;
use super::run::run_check;
use super::tasks::CheckTask;
use crate::LOGGER;

/// A check waits so long after its cause, for nodes to find each other and for hints.
const START_DELAY: Duration = Duration::from_secs(10);

/// The wait between two attempts.
const BACKOFF: Backoff = Backoff::new(START_DELAY, Duration::from_secs(600));

/// The least time between two writes of a check's position.
const SAVE_PERIOD: Duration = Duration::from_secs(30);

const POLL_PERIOD: Duration = Duration::from_secs(1);

/// A check that has not ended.
#[derive(Clone)]
struct Pending {
    check: RequiredCheck,
    task: Arc<CheckTask>,
    /// Counts the losses. An attempt covers only those before it.
    losses: u64,
    due: Deadline,
    retries: u32,
}

struct AutomaticChecks<'r> {
    node: &'r ViewCheckContext,
    coordinator: &'r Coordinator,
    store: RequiredChecks,
    /// Changed in the same poll in which the write to the store gets its time, so that the two agree.
    pending: RefCell<BTreeMap<TableId, Pending>>,
    /// The views whose checks have ended, but stay stored because rows still differ.
    differing: RefCell<BTreeSet<TableId>>,
    /// Draws the jitter of [`BACKOFF`].
    rng: RefCell<SeededRng>,
}

/// Runs on one shard, which alone writes the table of required checks; never ends.
pub fn run(
    node: ViewCheckContext,
    coordinator: Rc<Coordinator>,
    rng: SeededRng,
) -> LocalBoxFuture<'static, ()> {
    Box::pin(serve_with_retries(node, coordinator, rng))
}

async fn serve_with_retries(node: ViewCheckContext, coordinator: Rc<Coordinator>, rng: SeededRng) {
    await_first_view(&node).await;
    let checks = AutomaticChecks {
        node: &node,
        coordinator: &coordinator,
        store: RequiredChecks::new(&coordinator),
        pending: RefCell::default(),
        differing: RefCell::default(),
        rng: RefCell::new(rng),
    };
    loop {
        let Err(error) = checks.serve().await;
        tracing::warn!(target: LOGGER, %error, "failed to read or write system.messina_view_checks; retrying");
        // A table that has lost a block is readable again only once the checks that make up for that are stored.
        let retry = Deadline::after(START_DELAY);
        drop(retry.run(checks.record_needs()).await);
        sleep_until(retry.instant()).await;
    }
}

/// A cluster without views pays nothing for checks.
async fn await_first_view(node: &ViewCheckContext) {
    let (mut states, mut version, mut need) = (node.published.subscribe(), None, None);
    loop {
        let schema = &states.load().schema;
        if version.replace(schema.version()) != Some(schema.version())
            && schema.views().next().is_some()
        {
            return;
        }
        if let Some(need) = need.take() {
            node.view_checks.needs.recorded(&need);
        }
        tokio::select! {
            biased;
            _ = states.changed() => {}
            next = node.view_checks.needs.next() => need = Some(next),
        }
    }
}

impl AutomaticChecks<'_> {
    async fn serve(&self) -> Result<Infallible, ViewCheckError> {
        let (stored, lost_nodes) = self.store.load().await?;
        for (view, check) in stored {
            let table = self.node.published.load().schema.table_by_id(view).cloned();
            match table {
                Some(table) => self.schedule(&table, check),
                None => self.store.remove(view).await?,
            }
        }
        tokio::select! {
            biased;
            failed = self.record_losses(lost_nodes) => failed,
            failed = self.run_pending() => failed,
        }
    }

    /// `lost_nodes` are those for which checks were recorded.
    async fn record_losses(
        &self,
        mut lost_nodes: BTreeSet<HostId>,
    ) -> Result<Infallible, ViewCheckError> {
        let needs = &self.node.view_checks.needs;
        loop {
            tokio::select! {
                biased;
                lost = await_lost_nodes(self.node, &lost_nodes) => {
                    self.require(None, "a dead node was removed or replaced").await?;
                    self.store.save_lost_nodes(&lost).await?;
                    lost_nodes = lost;
                }
                need = needs.next() => {
                    self.require(need.table, &need.reason).await?;
                    needs.recorded(&need);
                }
            }
        }
    }

    async fn record_needs(&self) -> Result<Infallible, ViewCheckError> {
        let needs = &self.node.view_checks.needs;
        loop {
            let need = needs.next().await;
            self.require(need.table, &need.reason).await?;
            needs.recorded(&need);
        }
    }

    /// Records checks from the start: of a view, of the views of a base table, or of all.
    async fn require(&self, table: Option<TableId>, reason: &str) -> Result<(), ViewCheckError> {
        let is_meant = |one: &&Arc<Table>| {
            let view = one.view.as_ref();
            view.is_some_and(|view| table.is_none_or(|id| id == one.id || id == view.base))
        };
        let views = Vec::from_iter(
            self.node
                .published
                .load()
                .schema
                .tables()
                .filter(is_meant)
                .cloned(),
        );
        for view in views {
            let check = RequiredCheck {
                reason: reason.to_owned(),
                position: CheckPosition::START,
            };
            self.schedule(&view, check.clone());
            self.store.save(view.id, &check).await?;
        }
        Ok(())
    }

    fn schedule(&self, view: &Table, check: RequiredCheck) {
        let mut all = self.pending.borrow_mut();
        if let Some(pending) = all.get_mut(&view.id) {
            (pending.check, pending.losses) = (check, pending.losses + 1);
            return;
        }
        tracing::info!(target: LOGGER, keyspace = %view.keyspace, view = %view.name, reason = check.reason, "view updates may have been lost; the view will be checked and repaired");
        let pending = Pending {
            task: self.node.view_checks.add_automatic(view, &check.reason),
            check,
            losses: 0,
            due: Deadline::after(START_DELAY),
            retries: 0,
        };
        all.insert(view.id, pending);
    }

    async fn run_pending(&self) -> Result<Infallible, ViewCheckError> {
        loop {
            let views = Vec::from_iter(self.pending.borrow().keys().copied());
            for view in views {
                let pending = self.pending.borrow().get(&view).cloned();
                if let Some(pending) = pending.filter(|pending| self.is_ready(pending)) {
                    self.attempt(&pending).await;
                    self.end_attempt(&pending).await?;
                }
            }
            self.forget_repaired().await?;
            sleep(POLL_PERIOD).await;
        }
    }

    /// Removes the stored checks of views that were dropped, or in which a complete check has since found no rows that differ.
    async fn forget_repaired(&self) -> Result<(), ViewCheckError> {
        let views = self.differing.borrow().clone();
        for view in views {
            let rows = self.node.view_checks.unrepaired.lock().get(&view).copied();
            let is_pending = self.pending.borrow().contains_key(&view);
            let is_dropped = self
                .node
                .published
                .load()
                .schema
                .table_by_id(view)
                .is_none();
            if (is_dropped || rows.is_none_or(|rows| rows == 0)) && !is_pending {
                self.store.remove(view).await?;
                self.differing.borrow_mut().remove(&view);
            }
        }
        Ok(())
    }

    fn is_ready(&self, pending: &Pending) -> bool {
        let (state, task) = (self.node.published.load(), &pending.task);
        if task.has_ended() || state.schema.table_by_id(task.job.view).is_none() {
            return true;
        }
        let is_built = state.is_view_built(task.job.view);
        if !is_built {
            task.set_waiting(Some("the view is being built".to_owned()));
        }
        is_built && pending.due.has_passed()
    }

    async fn attempt(&self, began: &Pending) {
        let (node, task) = (self.node, &*began.task);
        let mut next_save = Deadline::after(SAVE_PERIOD);
        let on_checkpoint = async |position| {
            let check = RequiredCheck {
                position,
                ..began.check.clone()
            };
            match self.pending.borrow_mut().get_mut(&task.job.view) {
                Some(pending) if pending.losses == began.losses => {
                    pending.check.position = position
                }
                Some(_) | None => return Ok(()),
            }
            if next_save.has_passed() && !self.must_repeat(task) {
                next_save = Deadline::after(SAVE_PERIOD);
                self.store.save(task.job.view, &check).await?;
            }
            Ok(())
        };
        match run_check(
            node,
            self.coordinator,
            task,
            began.check.position,
            on_checkpoint,
        )
        .await
        {
            Ok(()) => {}
            Err(error) if matches!(error, ViewCheckError::Dropped) => {
                node.view_checks.end(task, Err(error.to_string()));
            }
            Err(error) => {
                node.view_checks.counters.failed.add(1);
                tracing::warn!(target: LOGGER, keyspace = %task.job.keyspace, view = %task.job.name, %error, "failed to check a view; retrying");
                task.set_waiting(Some(error.to_string()));
            }
        }
    }

    /// Forgets a check that has ended, unless more was lost meanwhile.
    async fn end_attempt(&self, began: &Pending) -> Result<(), ViewCheckError> {
        let view = began.task.job.view;
        let table = self.node.published.load().schema.table_by_id(view).cloned();
        let has_ended = began.task.has_ended();
        if let Some(pending) = self.pending.borrow_mut().get_mut(&view)
            && (!has_ended || table.is_some() && pending.losses != began.losses)
        {
            if let Some(table) = table.filter(|_| has_ended) {
                pending.task = self
                    .node
                    .view_checks
                    .add_automatic(&table, &pending.check.reason);
            }
            let delay = BACKOFF.with_jitter(pending.retries, &mut self.rng.borrow_mut());
            pending.due = Deadline::after(delay);
            pending.retries = pending.retries.saturating_add(1);
            return Ok(());
        }
        self.pending.borrow_mut().remove(&view);
        if self.must_repeat(&began.task) {
            // An aborted check has not recorded its rows.
            let report = *began.task.job.report.lock();
            let mut unrepaired = self.node.view_checks.unrepaired.lock();
            let rows = unrepaired.entry(view).or_default();
            *rows = (report.differences() - report.repaired).max(*rows);
            self.differing.borrow_mut().insert(view);
        }
        // That includes the rows of an earlier check, which an aborted one may not have reached.
        if self.differing.borrow().contains(&view) {
            return Ok(());
        }
        self.store.remove(view).await
    }

    /// Whether a view has rows that the check could not repair, such as duplicates. The stored check then
    /// stays before them, so that a restart finds and reports them again.
    fn must_repeat(&self, task: &CheckTask) -> bool {
        let (state, report) = (self.node.published.load(), *task.job.report.lock());
        let view = state.schema.table_by_id(task.job.view);
        view.is_some() && report.differences() > report.repaired
    }
}
