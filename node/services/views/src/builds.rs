//! Builds new materialized views and global indexes from the base tablets that this node stores, and reports how far it is to group 0.
//!
//! [`run`] follows the state of the cluster, and reports for the whole node. The [`worker`] of each
//! shard builds the pages. The last report is where a build resumes after a restart.

mod parts;
mod queue;
mod tasks;
mod turns;
pub mod worker;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_types::{TableId, Token, WriteTime};
use futures_util::future::LocalBoxFuture;
use node_cluster::{BuiltTokens, ClusterState, NodeViewBuild, ViewRebuild};
use node_coordinator::Coordinator;
use node_env::task_manager::Progress;
use node_env::{BackgroundBudget, ColdFromIter as _, Deadline, Published, Reader, Stopwatch};
use node_group0::Group0Handle;
use system_tables::system::messina_view_builds;
use tokio::time::sleep;

use crate::LOGGER;
use parts::Parts;
use tasks::BuildTask;
use turns::Turns;

pub use tasks::ViewBuilds;

const REPORT_INTERVAL_MIN: Duration = Duration::from_secs(5);
/// The nodes of a large cluster together report on a view about once in this time.
const REPORT_INTERVAL_PER_NODE: Duration = Duration::from_millis(250);
/// How often progress is shown, and what has failed is retried.
const POLL_PERIOD: Duration = Duration::from_secs(1);
/// Planning looks at all tablets of the base tables, so a pause of this many times its time follows.
const PAUSE_FACTOR: u32 = 50;
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// The handles that view builds use.
pub struct ViewBuildContext {
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The handle that proposes changes to group 0.
    pub group0: Group0Handle,
    /// The node's budget for background work.
    pub background: BackgroundBudget,
    /// The builds as operators see them, and as the shards share them.
    pub view_builds: Arc<ViewBuilds>,
}

/// This node's part in the build of one view.
struct LocalBuild {
    view: TableId,
    /// Tells the build from a later one of a view with the same id.
    created: Option<WriteTime>,
    /// What is to be reported now.
    report: Option<BuiltTokens>,
    next_report: Deadline,
    /// Why the last report has failed.
    report_error: Option<String>,
    next_retry: Deadline,
    is_failing: bool,
    /// The rows that violate a unique index, with a token of their page.
    violation: Option<(Token, String)>,
    turns: Turns,
    /// It runs while group 0 lacks a report of some of this node's ranges.
    task: Option<Arc<BuildTask>>,
}

/// Plans and reports the builds of the views that are not built yet. It runs on one shard, and never ends.
pub fn run(node: ViewBuildContext, coordinator: Rc<Coordinator>) -> LocalBoxFuture<'static, ()> {
    Box::pin(plan_and_report(node, coordinator))
}

async fn plan_and_report(node: ViewBuildContext, coordinator: Rc<Coordinator>) {
    let mut states = node.published.subscribe();
    let mut builds = BTreeMap::<TableId, LocalBuild>::new();
    loop {
        let watch = Stopwatch::start();
        plan(&node, &coordinator, states.load(), &mut builds);
        let pause = watch.elapsed().saturating_mul(PAUSE_FACTOR);
        let in_progress = builds.values().filter(|one| one.task.is_some()).count();
        coordinator.view_backlog().builds.set(in_progress);
        let paused_until = Deadline::after(pause.min(PAUSE_MAX));
        for local in builds.values_mut() {
            if let Some(built) = local.report.take() {
                let reported = node.group0.report_view_build(local.view, built).await;
                local.report_error = reported.err().map(|error| error.to_string());
            }
        }
        let is_polling = in_progress > 0 || builds.values().any(|one| one.report_error.is_some());
        // A report that has changed something brings a new state.
        tokio::select! {
            biased;
            () = await_work(&mut states, !builds.is_empty()) => {}
            () = node.view_builds.queue.await_finished() => {}
            () = sleep(POLL_PERIOD), if is_polling => {}
        }
        if !builds.is_empty() && !paused_until.has_passed() {
            sleep(paused_until.remaining()).await;
        }
    }
}

/// Waits for the next state. While all views are built, it passes over those that change no view.
async fn await_work(states: &mut Reader<ClusterState>, has_builds: bool) {
    let (schema, tables) = (
        states.seen().schema.version(),
        Arc::clone(&states.seen().system_cache),
    );
    loop {
        let state = states.changed().await;
        let builds = messina_view_builds::TABLE.id();
        if has_builds
            || state.schema.version() != schema
            || !state.system_cache.has_same_table(&tables, builds)
        {
            return;
        }
    }
}

/// Begins, updates and ends the builds as `state` requires.
fn plan(
    node: &ViewBuildContext,
    coordinator: &Coordinator,
    state: &ClusterState,
    builds: &mut BTreeMap<TableId, LocalBuild>,
) {
    let views = state.views().map(|view| view.id);
    let is_due = |view: &TableId| {
        !state.is_view_built(*view) && state.view_rebuild(*view) != Some(ViewRebuild::AwaitsRestore)
    };
    let unbuilt = BTreeSet::cold_from_iter(views.filter(is_due));
    // A node that lags may see no state between the drop of a view and the creation of another with its id.
    let is_replaced = |local: &LocalBuild| state.view_build_start(local.view) != local.created;
    let ended = builds.extract_if(.., |view, local| {
        !unbuilt.contains(view) || is_replaced(local)
    });
    for (view, mut local) in ended {
        node.view_builds.queue.remove(view);
        let outcome = if state.is_view_built(view) {
            Ok(())
        } else if state.view_rebuild(view).is_some() {
            Err("the build starts over after a restore or a truncation")
        } else {
            Err("the view was dropped")
        };
        local.end_task(node, outcome);
    }
    for view in unbuilt {
        let stalled = match builds.get_mut(&view) {
            Some(local) => local.turns.stalled(state, view, report_interval(state)),
            None => BTreeSet::new(),
        };
        let is_up =
            |host| coordinator.view_builder().is_up(state, host) && !stalled.contains(&host);
        if let Some(build) = state.view_build_on(view, state.local.host_id, is_up) {
            let begin = || LocalBuild::begin(node, state, view, &build);
            let local = builds.entry(view).or_insert_with(begin);
            local.update(node, state, &build);
        }
    }
}

fn report_interval(state: &ClusterState) -> Duration {
    let nodes = u32::try_from(state.topology.present().count()).unwrap_or(u32::MAX);
    REPORT_INTERVAL_MIN.max(REPORT_INTERVAL_PER_NODE.saturating_mul(nodes))
}

impl LocalBuild {
    fn begin(
        node: &ViewBuildContext,
        state: &ClusterState,
        view: TableId,
        build: &NodeViewBuild,
    ) -> Self {
        let built = build.reported.clone();
        // After a restart, the reported violation stands until the build has got on.
        let left = build.due.difference(&built.own);
        let next = left.iter().next().map(|(first, _)| first);
        let pages = state.local.shards as usize * worker::PAGES_PER_SHARD;
        let parts = Parts::new(built, pages, state.local.bugs);
        node.view_builds.queue.insert(view, parts);
        Self {
            view,
            created: build.reported.created,
            report: None,
            next_report: Deadline::after(report_interval(state)),
            report_error: None,
            next_retry: Deadline::after(POLL_PERIOD),
            is_failing: false,
            violation: next.zip(build.reported.violation.clone()),
            turns: Turns::default(),
            task: None,
        }
    }

    /// Gives the shards their work, shows how far they are, and notes whether a report is due.
    fn update(&mut self, node: &ViewBuildContext, state: &ClusterState, build: &NodeViewBuild) {
        let NodeViewBuild {
            stored,
            needed,
            due,
            reported,
        } = build;
        let view = self.view;
        let is_reported = reported.own.intersection(needed) == *needed;
        if is_reported {
            self.end_task(node, Ok(()));
        } else if self.task.is_none() {
            let table = state.schema.table_by_id(view);
            self.task = table.map(|table| node.view_builds.start(table));
        }
        let retries = self.next_retry.has_passed();
        if retries {
            self.next_retry = Deadline::after(POLL_PERIOD);
        }
        let (mut built, violation, is_done, error) = node.view_builds.queue.update(view, |parts| {
            parts.set_tokens(stored, due);
            if retries {
                parts.retry();
            }
            let error = parts.error().map(str::to_owned);
            (
                parts.built().clone(),
                parts.violation(),
                parts.is_done(),
                error,
            )
        });
        // It stands until its page is built, also if that has become the turn of another replica.
        let unbuilt = needed.difference(&built.own);
        let stands = |(token, _): &(Token, String)| unbuilt.first_gap(*token, *token).is_none();
        self.violation = violation.or_else(|| self.violation.take().filter(stands));
        built.violation = self.violation.as_ref().map(|(_, rows)| rows.clone());
        // The last node that the build waited for may have left, and then any report completes it.
        let is_complete = || state.view_build(view).is_some_and(|all| all.is_complete());
        let has_news = built != *reported || is_reported && is_complete();
        self.report_error.take_if(|_| !has_news);
        let error = error.or_else(|| self.report_error.clone());
        if let Some(error) = error.as_ref().filter(|_| !self.is_failing) {
            tracing::info!(target: LOGGER, %view, %error, "failed to build a view; retrying");
        }
        self.is_failing = error.is_some();
        if let Some(task) = &self.task {
            let done = stored.difference(&unbuilt);
            task.set_progress(tasks::progress(&done, stored));
            task.set_waiting(error);
        }
        // A CREATE, a restore and the operator wait for news of violations.
        let is_urgent = is_done || built.violation != reported.violation;
        if has_news && (is_urgent || self.next_report.has_passed()) {
            self.next_report = Deadline::after(report_interval(state));
            self.report = Some(built);
        }
    }

    /// The task succeeds if this node's part is built, and fails if the view is gone or is built anew.
    fn end_task(&mut self, node: &ViewBuildContext, outcome: Result<(), &str>) {
        let Some(task) = self.task.take() else {
            return;
        };
        if outcome.is_ok() {
            task.set_progress(Progress::percent(100));
        }
        node.view_builds
            .tasks
            .end(&task, outcome.map_err(str::to_owned));
    }
}
