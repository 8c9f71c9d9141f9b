//! The tasks that an operator lists: those of this node's task managers, and the topology requests,
//! tablet transitions and streams of the cluster.
//!
//! The cluster forgets a transition when it ends, and never knows how much a request had to do. So each node notes both from
//! the states that it sees, until it restarts.

mod backups;
mod compactions;
mod hint_replays;
mod index_builds;
mod repairs;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cql_schema::Replication;
use cql_types::{TableId, Token, Uuid};
use futures_util::future::LocalBoxFuture;
use node_api::{AdminError, Progress, Task, TaskModule, TaskState};
use node_cluster::{
    ClusterNode, ClusterState, NodeMap, StreamPlan, Tablet, TabletReplica, Tablets,
    TopologyRequest, Transition,
};
use node_env::task_manager::{self, AbortError, TaskLimits};
use node_env::{ColdFromIter as _, ColdSort as _, TaskManager};
use node_membership::tablet_moves::transition_outcome;
use node_snapshot::BackupTasks;
use node_topology::{cancellation, missing_replicas};
use parking_lot::Mutex;
use system_tables::types::TabletStage;

use crate::context::MonitorContext;
use crate::health::HealthMonitor;
use crate::names::{names, table_name};
use hint_replays::HintReplays;
use index_builds::IndexBuilds;

pub use compactions::CompactionJob;

/// The time between two looks at the attached indexes and at the heartbeats of backups.
const POLL_PERIOD: Duration = Duration::from_secs(2);

/// The cluster starts transitions, so they need no queue here.
const TRANSITION_LIMITS: TaskLimits = TaskLimits {
    queued_max: 0,
    ended_max: 1_000,
};

/// A rollback explains a wait for so long: the balancer lets its tablet rest for up to five minutes.
const ROLLBACK_SHOWN_MILLIS: i64 = 360_000;

/// At most this many different reasons for rollbacks are shown.
const ROLLBACK_REASONS_MAX: usize = 5;

/// A transition, as it was last seen.
struct SeenTransition {
    table: TableId,
    last_token: Token,
    transition: Mutex<Transition>,
    /// Why it began; a rollback replaces the reason in the transition.
    reason: Arc<str>,
    leaving: Option<TabletReplica>,
    pending: Option<TabletReplica>,
    streams: StreamPlan,
}

type TransitionTask = task_manager::Task<SeenTransition>;

#[derive(Default)]
struct Seen {
    /// The tablets of the state that was seen last.
    tablets: Tablets,
    running: BTreeMap<Uuid, Arc<TransitionTask>>,
    /// The nodes of that state, and their pending requests.
    node_requests: (NodeMap<ClusterNode>, Vec<Uuid>),
    /// The most tablets that each pending request has had left.
    totals: BTreeMap<Uuid, u64>,
    /// The tasks of each module that had ended when it was last drained.
    drained: BTreeMap<&'static str, BTreeSet<Uuid>>,
}

/// The tasks of a node. Clones share them.
#[derive(Clone)]
pub struct TaskLog {
    node: Arc<MonitorContext>,
    health: HealthMonitor,
    transitions: Arc<TaskManager<SeenTransition>>,
    index_builds: Arc<IndexBuilds>,
    hint_replays: Arc<HintReplays>,
    compactions: Arc<TaskManager<CompactionJob>>,
    seen: Arc<Mutex<Seen>>,
}

impl TaskLog {
    /// Starts with no tasks; [`Self::watch`] notes them.
    pub fn new(node: Arc<MonitorContext>, health: HealthMonitor) -> Self {
        Self {
            transitions: Arc::new(TaskManager::new(
                &node.env,
                "transitions",
                TRANSITION_LIMITS,
            )),
            index_builds: Arc::new(IndexBuilds::new(&node.env)),
            hint_replays: Arc::new(HintReplays::new(&node.env)),
            compactions: Arc::new(TaskManager::new(
                &node.env,
                "compaction tasks",
                compactions::LIMITS,
            )),
            node,
            health,
            seen: Arc::default(),
        }
    }

    /// Follows the states of the cluster, the attached indexes and the backups; never ends.
    pub fn watch(self) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
            tokio::join!(self.watch_states(), self.poll(), self.follow_encryption());
        })
    }

    /// Runs an operator's command as a task of the module `compaction`.
    ///
    /// # Errors
    /// `work` has failed, or the task was aborted.
    ///
    /// # Cancel safety
    /// As safe as `work`; the task fails.
    pub async fn run(
        &self,
        job: CompactionJob,
        work: impl Future<Output = Result<(), AdminError>>,
    ) -> Result<(), AdminError> {
        let abortable = job.abortable();
        let result = self.compactions.run(job, abortable, work).await;
        result.unwrap_or_else(|| {
            Err(AdminError::Failed {
                why: "the task was aborted".to_owned(),
            })
        })
    }

    fn backups(&self) -> &BackupTasks {
        &self.node.backups.tasks
    }

    /// Lists the rewrite of the files from before encryption. No such file appears after the start.
    async fn follow_encryption(&self) {
        let has_work = || self.node.storage.engine().unencrypted().files > 0;
        if self.node.env.keyring.is_none() || !has_work() {
            return;
        }
        let job = CompactionJob::Encryption;
        let abortable = job.abortable();
        let task = self.compactions.start(job, abortable);
        while has_work() {
            compactions::update_progress(&self.node, &task);
            tokio::time::sleep(POLL_PERIOD).await;
        }
        self.compactions.end(&task, Ok(()));
    }

    async fn poll(&self) {
        loop {
            self.backups().end_silent(self.node.env.clock.monotonic());
            self.index_builds
                .observe(&self.node.published.load(), &self.node.storage);
            self.observe_hints();
            // The total of a compaction is the most that was seen left, so it must be seen early.
            for task in self.compactions.pending() {
                compactions::update_progress(&self.node, &task);
            }
            tokio::time::sleep(POLL_PERIOD).await;
        }
    }

    fn observe_hints(&self) {
        let (node, state) = (&self.node, self.node.published.load());
        let down = node.liveness.down.load();
        // The hints of a node that has left go to the other replicas.
        let is_down = |host| down.contains(&host) && !state.topology.is_excluded(host);
        let now = self.node.env.clock.newest_time();
        self.hint_replays
            .observe(&node.hint_backlog.delivered_until(), is_down, now);
    }

    async fn watch_states(&self) {
        let mut states = self.node.published.subscribe();
        loop {
            self.observe(states.load());
            states.changed().await;
        }
    }

    fn observe(&self, state: &ClusterState) {
        let mut seen = self.seen.lock();
        let earlier = std::mem::replace(&mut seen.tablets, state.tablets.clone());
        let (mut before, mut moving) = (BTreeMap::new(), Vec::new());
        for change in state.tablets.changes_since(&earlier) {
            for (old, new) in change.tablets() {
                let old = old.and_then(|tablet| tablet.transition.as_deref());
                before.extend(old.and_then(|old| seen.running.remove_entry(&old.id)));
                moving.extend(
                    new.and_then(|new| Some((change.table, new, new.transition.as_deref()?))),
                );
            }
        }
        for (table, tablet, transition) in moving {
            let one = before.remove(&transition.id).unwrap_or_else(|| {
                let job = SeenTransition {
                    table,
                    last_token: tablet.last_token,
                    transition: Mutex::new(transition.clone()),
                    reason: Arc::clone(&transition.reason),
                    leaving: tablet.leaving_replica(),
                    pending: tablet.pending_replica(),
                    streams: tablet.stream_plan(&state.topology),
                };
                self.transitions
                    .track(transition.id, transition.started.millis(), job)
            });
            let mut last = one.job.transition.lock();
            if last.stage != transition.stage {
                *last = transition.clone();
            }
            drop(last);
            seen.running.insert(transition.id, one);
        }
        for one in before.into_values() {
            let tablet = state
                .tablets
                .get(one.job.table)
                .and_then(|map| map.tablet(one.job.last_token));
            let last = one.job.transition.lock().clone();
            let outcome = transition_outcome(Some(&last), &last.new_replicas, tablet);
            self.transitions.end(&one, outcome);
        }
        let (nodes, requests) = &mut seen.node_requests;
        if !nodes.is(&state.topology.nodes) {
            *nodes = state.topology.nodes.clone();
            let asking = nodes.values().filter(|node| node.request.is_some());
            *requests = asking.filter_map(|node| node.request_id).collect();
        }
        let of_nodes = requests.iter().copied();
        let changes = state
            .topology
            .replication_changes
            .values()
            .map(|change| change.request);
        let pending = BTreeSet::cold_from_iter(of_nodes.chain(changes));
        seen.totals.retain(|id, _| pending.contains(id));
        for id in pending {
            let left = || tablets_left(state, &state.request(id)?);
            seen.totals.entry(id).or_insert_with(|| left().unwrap_or(0));
        }
    }

    /// The tasks of a module, oldest first.
    pub fn list(&self, module: TaskModule) -> Vec<Task> {
        let state = self.node.published.load();
        let transitions = || self.transitions.list();
        let mut tasks = match module {
            TaskModule::NodeOps => Vec::from_iter(
                state
                    .requests()
                    .into_iter()
                    .map(|request| self.request_task(&state, request)),
            ),
            TaskModule::Tablets => transitions()
                .iter()
                .map(|one| transition_task(&state, one))
                .collect(),
            TaskModule::Streaming => transitions()
                .iter()
                .filter_map(|one| self.stream_task(&state, one))
                .collect(),
            TaskModule::ViewCheck => self.node.view_checks.list(),
            TaskModule::Repair => repairs::list(&self.node.published, &self.node.repairs),
            TaskModule::Hints => {
                self.observe_hints();
                self.hint_replays.list(&state)
            }
            TaskModule::Backup => backups::list(self.backups()),
            TaskModule::Restore => self.health.restore_tasks(),
            TaskModule::ViewBuild => self.node.view_builds.list(),
            TaskModule::RowTtl => self.node.row_expiry.list(),
            TaskModule::IndexBuild => {
                self.index_builds.observe(&state, &self.node.storage);
                self.index_builds.list()
            }
            TaskModule::Compaction => {
                let tasks = self.compactions.list().into_iter();
                tasks
                    .map(|one| compactions::describe(&self.node, &one))
                    .chain(compactions::background_verifications(&self.node))
                    .collect()
            }
        };
        tasks.cold_sort_by_key(|task| task.started);
        let options = &self.node.config.load().options;
        let ttl = match module {
            TaskModule::NodeOps
            | TaskModule::ViewCheck
            | TaskModule::Repair
            | TaskModule::Backup
            | TaskModule::Restore
            | TaskModule::Compaction => options.user_task_ttl_in_seconds,
            TaskModule::Tablets
            | TaskModule::Streaming
            | TaskModule::ViewBuild
            | TaskModule::Hints
            | TaskModule::RowTtl
            | TaskModule::IndexBuild => options.task_ttl_in_seconds,
        };
        let expiry = self.node.env.clock.request_time().millis() - i64::from(ttl) * 1_000;
        let seen = self.seen.lock();
        let drained = seen.drained.get(module.as_str());
        for task in &mut tasks {
            task.is_expired = task.ended.is_some_and(|ended| ended <= expiry)
                || drained.is_some_and(|ids| ids.contains(&task.id));
            // A restore that has stopped is not over, and a later one of the same table has the same id.
            task.is_expired &= module != TaskModule::Restore || task.ended.is_some();
        }
        tasks
    }

    /// Why tablets that must change have not: a line for each reason of a recent rollback that no later move has made good.
    pub fn recent_rollbacks(&self) -> Vec<String> {
        let state = self.node.published.load();
        let since = self.node.env.clock.request_time().millis() - ROLLBACK_SHOWN_MILLIS;
        let mut reasons = BTreeMap::<String, usize>::new();
        let mut tablets = BTreeSet::new();
        for one in self.transitions.history().iter().rev() {
            let (status, job) = (one.status(), &one.job);
            if status.ended <= Some(since) {
                break;
            }
            if tablets.insert((job.table, job.last_token))
                && let TaskState::Failed(reason) = status.state
                && state.tablets.get(job.table).is_some()
            {
                *reasons.entry(reason).or_default() += 1;
            }
        }
        let has_request = state
            .topology
            .nodes
            .values()
            .any(|node| node.request.is_some());
        if reasons.is_empty() || !has_request && missing_replicas(&state) == 0 {
            return Vec::new();
        }
        let lines = reasons.into_iter().take(ROLLBACK_REASONS_MAX);
        lines
            .map(|(reason, count)| format!("the last move of {count} tablets, which is repeated if it is needed, was {reason}"))
            .collect()
    }

    /// Aborts a task that this node runs. Returns `false` if it runs none with this ID, as for a
    /// task of the cluster, which group 0 must cancel.
    ///
    /// # Errors
    /// The task has ended, or cannot be stopped safely.
    pub fn abort_local(&self, id: Uuid) -> Result<bool, AdminError> {
        let results = [
            self.node.repairs.tasks.abort(id),
            self.node.view_checks.abort(id),
            self.compactions.abort(id),
            self.backups().abort(id),
            self.backups().scheduled.abort(id),
        ];
        match results
            .into_iter()
            .find(|one| *one != Err(AbortError::Unknown))
        {
            None => Ok(false),
            Some(Ok(())) => Ok(true),
            Some(Err(error)) => Err(AdminError::Rejected {
                why: error.to_string(),
            }),
        }
    }

    /// Expires the finished tasks of a module.
    pub fn drain(&self, module: TaskModule) {
        let tasks = self.list(module).into_iter();
        let finished = tasks
            .filter(|task| task.state != TaskState::Running)
            .map(|task| task.id);
        self.seen
            .lock()
            .drained
            .insert(module.as_str(), finished.collect());
    }

    fn request_task(&self, state: &ClusterState, mut request: TopologyRequest) -> Task {
        if *self.node.group0.reports().has_left.load()
            && request.target == Some(state.local.host_id)
        {
            request.outcome.get_or_insert(Ok(()));
        }
        let is_pending = request.outcome.is_none();
        let host = request.target.or(request.initiator);
        let (subject, keyspace) = (
            names(state, host),
            request.keyspace.clone().unwrap_or_default(),
        );
        let (kind, description) = match request.kind.as_str() {
            "join" => ("bootstrap", format!("{subject} joins")),
            "leave" => ("decommission", format!("{subject} leaves")),
            "remove" => ("remove node", format!("{subject} is removed")),
            "replace" => (
                "replace",
                format!("{} replaces {subject}", names(state, request.initiator)),
            ),
            other if !keyspace.is_empty() => {
                let change = state.topology.replication_changes.get(&keyspace);
                let goal = change.filter(|change| change.request == request.id);
                let goal = goal.map(|change| format!(" to {:?}", change.goal.to_map()));
                (
                    other,
                    format!(
                        "the replication of {keyspace} changes{}",
                        goal.unwrap_or_default()
                    ),
                )
            }
            other => (other, format!("requested by {subject}")),
        };
        let left = is_pending.then(|| tablets_left(state, &request)).flatten();
        let progress = left.map(|left| {
            let mut seen = self.seen.lock();
            let total = seen.totals.entry(request.id).or_default();
            *total = left.max(*total);
            Progress {
                units: "tablets",
                completed: *total - left,
                total: *total,
            }
        });
        Task {
            id: request.id,
            kind: kind.to_owned(),
            is_abortable: is_pending && cancellation(state, request.id).is_some(),
            state: request.outcome.map_or(TaskState::Running, TaskState::from),
            started: request.started.map(|time| time.0),
            ended: request.ended.map(|time| time.0),
            keyspace,
            entity: host.map(|host| host.0.to_string()).unwrap_or_default(),
            description,
            progress,
            ..Task::default()
        }
    }

    /// What this node receives for a transition, from all its sources.
    fn stream_task(&self, state: &ClusterState, seen: &TransitionTask) -> Option<Task> {
        let (local, id, one) = (state.local.host_id, seen.id, &seen.job);
        if !one.streams.receivers.contains(&local) {
            return None;
        }
        let task = transition_task(state, seen);
        let transition = one.transition.lock().clone();
        let reported = self.node.group0.reports().progress.load();
        let stage = transition.stage;
        let outcome = match reported.failed.get(&id) {
            Some(why) => TaskState::Failed(why.clone()),
            None if task.state != TaskState::Running => task.state.clone(),
            None if transition.is_rolling_back() => {
                TaskState::Failed(transition.reason.to_string())
            }
            None if reported.streamed.contains(&id) => TaskState::Done,
            None if stage == TabletStage::AllowWriteBothReadOld
                || transition.session().is_some() =>
            {
                TaskState::Running
            }
            None => TaskState::Done,
        };
        let progress = (outcome == TaskState::Running).then(|| {
            let tablet_of = |token| Some(state.tablets.get(one.table)?.tablet(token)?.last_token);
            let active = self.node.streams.active().into_iter();
            let active = active.filter(|stream| {
                stream.table == one.table && tablet_of(stream.last) == Some(one.last_token)
            });
            let slowest = active
                .map(|stream| stream.fraction)
                .reduce(f64::min)
                .unwrap_or(0.0);
            #[expect(clippy::cast_possible_truncation, reason = "it is between 0 and 100")]
            Progress {
                units: "percent",
                completed: (slowest * 100.0) as u64,
                total: 100,
            }
        });
        Some(Task {
            id: Uuid::from_u128(id.as_u128() ^ local.0.as_u128()),
            parent: Some(id),
            kind: "stream".to_owned(),
            is_abortable: false,
            state: outcome,
            description: format!(
                "{}.{} from {}",
                task.keyspace,
                task.table,
                names(state, one.streams.sources.iter().copied())
            ),
            progress,
            ..task
        })
    }
}

fn transition_task(state: &ClusterState, seen: &TransitionTask) -> Task {
    let (one, transition) = (&seen.job, seen.job.transition.lock().clone());
    let shown = Task::of(seen, transition.kind.stored());
    let (keyspace, table) = table_name(state, one.table);
    let place = |word, replica: Option<TabletReplica>| {
        replica
            .map(|replica| format!(" {word} {}", names(state, [replica.host])))
            .unwrap_or_default()
    };
    let (from, to) = (place("from", one.leaving), place("to", one.pending));
    let stage = match shown.state {
        TaskState::Running if transition.is_rolling_back() => format!(" ({})", transition.reason),
        TaskState::Running => format!(" (stage {})", transition.stage.stored()),
        TaskState::Done | TaskState::Failed(_) => String::new(),
    };
    Task {
        is_abortable: shown.state == TaskState::Running && cancellation(state, seen.id).is_some(),
        description: format!("{keyspace}.{table}{from}{to}: {}{stage}", one.reason),
        keyspace,
        table,
        entity: one.last_token.0.to_string(),
        ..shown
    }
}

/// How many tablets a pending request has yet to change, if it changes any.
fn tablets_left(state: &ClusterState, request: &TopologyRequest) -> Option<u64> {
    if let Some(host) = request.target {
        return Some(state.tablets_naming(host) as u64);
    }
    let name = request.keyspace.as_deref()?;
    let goal = &state.topology.replication_changes.get(name)?.goal;
    let maps = state
        .schema
        .keyspace(name)?
        .tables
        .values()
        .filter(|table| !table.is_cdc_log())
        .filter_map(|table| state.tablets.get(table.id));
    let tablets = maps.flat_map(|map| map.tablets());
    Some(
        tablets
            .filter(|tablet| !has_factors(state, tablet, goal))
            .count() as u64,
    )
}

/// Whether a tablet has as many replicas as a replication asks for, or as there are nodes for.
fn has_factors(state: &ClusterState, tablet: &Tablet, goal: &Replication) -> bool {
    let nodes = &state.topology.nodes;
    let wanted = |factor: u32, data_center: Option<&str>| {
        let able = nodes.values().filter(|node| {
            node.accepts_tablets() && data_center.is_none_or(|name| node.data_center == name)
        });
        able.take(factor as usize).count()
    };
    let count = tablet.replicas.len();
    match goal {
        Replication::Local => true,
        Replication::Everywhere => count == wanted(u32::MAX, None),
        Replication::Simple { rf } => count == wanted(*rf, None),
        Replication::NetworkTopology { per_dc } => {
            let mut listed = 0;
            let has_each = per_dc.iter().all(|(name, factor)| {
                let hosts = tablet
                    .replicas
                    .iter()
                    .filter_map(|replica| nodes.get(&replica.host));
                let here = hosts.filter(|node| *node.data_center == **name).count();
                listed += here;
                here == wanted(*factor, Some(name))
            });
            has_each && listed == count
        }
    }
}
