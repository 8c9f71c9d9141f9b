//! Builds new materialized views and global indexes from this node's base rows, and reports how far it is to group 0.
//!
//! The last report is where a build resumes after a restart. Views take turns, so one whose replicas are down holds up no other.

mod tasks;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_types::{TableId, Token};
use node_cluster::{ClusterState, TokenRanges, ViewBuild};
use node_coordinator::{BuildCursor, Coordinator};
use node_env::task_manager::Progress;
use node_env::{BackgroundBudget, Deadline, Published, Reader, Throttle};
use node_group0::Group0Handle;
use system_tables::system::messina_view_builds;
use tokio::time::sleep;

use crate::LOGGER;
use tasks::BuildTask;

pub use tasks::ViewBuilds;

const PAGES_PER_TURN: usize = 16;
/// Ranges without rows take no time, so a turn has several.
const RANGES_PER_TURN: usize = 16;
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The handles that view builds use.
pub struct ViewBuildContext {
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The handle that proposes changes to group 0.
    pub group0: Group0Handle,
    /// The node's budget for background work.
    pub background: BackgroundBudget,
    /// The builds as operators see them.
    pub view_builds: Arc<ViewBuilds>,
}

/// This node's part in the build of one view.
struct LocalBuild {
    built: TokenRanges,
    /// It may be inside a partition, of which `built` knows nothing.
    cursor: Option<BuildCursor>,
    next_report: Deadline,
    is_failing: bool,
    /// It runs while group 0 lacks a report of some of this node's ranges.
    task: Option<Arc<BuildTask>>,
}

/// How a turn has ended.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Turn {
    /// Nothing is to be done in this state.
    Idle,
    Failed,
    Worked,
}

/// Builds the views that are not built yet. It runs on one shard, and never ends.
pub async fn run(node: ViewBuildContext, coordinator: Rc<Coordinator>) {
    let (mut states, mut builds) = (
        node.published.subscribe(),
        BTreeMap::<TableId, LocalBuild>::new(),
    );
    // All views share one throttle, which holds a part of the budget only while there is work.
    let mut throttle = None;
    loop {
        let state = states.load();
        let unbuilt = Vec::from_iter(
            state
                .views()
                .map(|view| view.id)
                .filter(|view| !state.is_view_built(*view)),
        );
        for (view, mut local) in builds.extract_if(.., |view, _| !unbuilt.contains(view)) {
            local.end_task(&node, state.schema.table_by_id(view).is_some());
        }
        let (mut best, mut in_progress) = (Turn::Idle, 0);
        for view in unbuilt {
            let Some(build) = node.published.load().view_build(view) else {
                continue;
            };
            let host = states.seen().local.host_id;
            let local = builds.entry(view).or_insert_with(|| LocalBuild {
                built: build.reported_by(host),
                cursor: None,
                next_report: Deadline::after(REPORT_INTERVAL),
                is_failing: false,
                task: None,
            });
            let has_work = build.next_token(host).is_some();
            if !has_work {
                local.end_task(&node, true);
            } else if local.task.is_none() {
                let table = node.published.load().schema.table_by_id(view).cloned();
                local.task = table.map(|table| node.view_builds.start(&table));
            }
            in_progress += usize::from(has_work);
            coordinator
                .view_backlog()
                .builds
                .update(|shown| shown.max(in_progress));
            let turn = local
                .take_turn(view, &build, &node, &coordinator, &mut throttle)
                .await;
            if let Err(error) = &turn
                && !local.is_failing
            {
                tracing::info!(target: LOGGER, %view, %error, "failed to build a view; retrying");
            }
            if let Some(task) = &local.task {
                task.set_progress(tasks::progress(&local.built, &build.stored_on(host)));
                task.set_waiting(turn.as_ref().err().map(ToString::to_string));
            }
            local.is_failing = turn.is_err();
            best = best.max(turn.unwrap_or(Turn::Failed));
        }
        coordinator.view_backlog().builds.set(in_progress);
        throttle.take_if(|_| best != Turn::Worked);
        match best {
            Turn::Idle => await_work(&mut states, !builds.is_empty()).await,
            Turn::Failed => sleep(RETRY_INTERVAL).await,
            Turn::Worked => tokio::task::yield_now().await,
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

impl LocalBuild {
    /// The task succeeds if this node's part is built, and fails if the view is gone.
    fn end_task(&mut self, node: &ViewBuildContext, is_built: bool) {
        let Some(task) = self.task.take() else {
            return;
        };
        let outcome = if is_built {
            task.set_progress(Progress::percent(100));
            Ok(())
        } else {
            Err("the view was dropped".to_owned())
        };
        node.view_builds.tasks.end(&task, outcome);
    }

    async fn take_turn(
        &mut self,
        view: TableId,
        build: &ViewBuild,
        node: &ViewBuildContext,
        coordinator: &Coordinator,
        throttle: &mut Option<Throttle>,
    ) -> Result<Turn, Box<dyn std::error::Error>> {
        let host = node.published.load().local.host_id;
        // A range that has left and comes back has another replica's rows.
        let stored = build.stored_on(host);
        self.built = self.built.intersection(&stored);
        let next_gap = |built: &TokenRanges| {
            stored
                .iter()
                .find_map(|(first, last)| built.first_gap(first, last))
        };
        for _ in 0..RANGES_PER_TURN {
            let Some((first, last)) = next_gap(&self.built) else {
                break;
            };
            let known = self
                .cursor
                .take()
                .filter(|cursor| cursor.remaining() == Some((first, last)));
            let cursor = self
                .cursor
                .insert(known.unwrap_or_else(|| BuildCursor::new(first, last)));
            let throttle = throttle.get_or_insert_with(|| node.background.throttle(100));
            let outcome = coordinator
                .view_builder()
                .build(view, cursor, PAGES_PER_TURN, throttle)
                .await;
            match cursor.remaining() {
                None => self.built.add(first, last),
                Some((next, _)) if next > first => self.built.add(first, Token(next.0 - 1)),
                Some(_) => {}
            }
            outcome?;
            if cursor.remaining().is_some() || self.next_report.has_passed() {
                break;
            }
        }
        let is_done = next_gap(&self.built).is_none();
        let has_news = self.built != build.reported_by(host) || build.is_complete();
        if has_news && (is_done || self.next_report.has_passed()) {
            self.next_report = Deadline::after(REPORT_INTERVAL);
            // Without a majority the report takes long, and other jobs can use the share meanwhile.
            *throttle = None;
            node.group0
                .report_view_build(view, self.built.clone())
                .await?;
        }
        // A report that has changed something brings a new state.
        Ok(if is_done { Turn::Idle } else { Turn::Worked })
    }
}
