//! The owner of group 0, on the control thread: carries out the effects of [`Group0`], and feeds it events.
//!
//! A frame is awaited inline: until it is durable this node sends nothing, so one whose disk is stalled loses the leadership.
//! Everything else that takes time runs concurrently.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cql_types::{HostId, Space, TableId};
use futures_util::future::LocalBoxFuture;
use node_cluster::{
    ClusterFeature, ClusterState, Drain, LocalNode, LocalProgress, NodeLoad, RetainedRange,
    SpaceAssignment, SystemTableCache,
};
use node_env::{Deadline, Env, InjectionPoint, Published, Reader, injected_bug};
use node_local::{ConfiguredSpaces, LocalStore, Storage};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Interval, MissedTickBehavior};

use crate::effect_runner::{
    AFTER_PERSIST, BEFORE_PERSIST, EffectRunner, PendingEvent, SchemaListener, log_raised_format,
};
use crate::error::{FatalError, Group0Error, StartError, StopCause};
use crate::event::{Effect, Event};
use crate::group::Group0;
use crate::handle::{Group0Handle, Leader, Queues, Request};
use crate::membership::{MembershipStore, Refusal};
use crate::options::ChangeTimeouts;
use crate::peers::DOWN_TICKS;
use crate::recovery::error::{RecoveryError, failed};
use crate::recovery::message::{MemberReport, RecoveryStep};
use crate::reports::Reports;
use crate::request::{ChangeKind, ChangeOutcome, ChangeRequest, Requester};
use crate::retention::{KeptRanges, Retention};
use crate::rows::local_node::is_name_outdated;
use crate::state_machine::spaces::DeadSpace;
use crate::time::TICK;
use crate::versions::Versions;

/// The delay after the node has failed to update its row in the topology. Features and readiness wait for that.
const UPDATE_NODE_RETRY: Duration = Duration::from_secs(10);

/// When a joining node first logs what it waits for, and how often it repeats that.
const JOIN_WARNING_DELAY: Duration = Duration::from_secs(4);
const JOIN_WARNING_PERIOD: Duration = Duration::from_secs(5);

/// The longest that dead ranges wait while tablets are in transition.
const DISCARD_DELAY: Duration = Duration::from_secs(30);

/// The balancer begins the next moves within this time after the last ones.
const TRANSITION_GAP: Duration = Duration::from_millis(300);

/// About the most bytes of messages in one event: what they bring is one frame.
const MESSAGES_BYTES: usize = 4 << 20;

/// More than the applied index and the clock add to a frame.
const SEAL_BYTES: usize = 1 << 10;

/// The description of [`ChangeKind::UpdateNode`] in the history.
pub(crate) const UPDATE_NODE: &str = "update node metadata";

/// Named as the tests of other systems know it.
const DOWN_AFTER: InjectionPoint = InjectionPoint::new(
    "raft-group-registry-fd-threshold-in-ms",
    "a member of group 0 is marked down after `value` milliseconds without a message",
);

/// The transport to the other nodes of the cluster. It may lose messages.
pub struct PeerTransport {
    /// Members that let a new node in. Without any it creates a cluster; a node that belongs to one does not need them.
    pub seeds: Vec<HostId>,
    /// Messages that came, each with the node that is known to have sent it.
    pub inbox: mpsc::Receiver<(HostId, Bytes)>,
    /// Sends a message to a node, or loses it. Must not wait.
    pub outbox: Outbox,
    /// The address of a node, for messages to the operator while this node has no topology.
    pub name: Box<dyn Fn(HostId) -> String>,
}

/// Sends a message to a node, or loses it.
pub type Outbox = Box<dyn Fn(HostId, Bytes)>;

impl PeerTransport {
    /// For a node alone.
    #[must_use]
    pub fn none() -> Self {
        let (_, inbox) = mpsc::channel(1);
        Self {
            seeds: Vec::new(),
            inbox,
            outbox: Box::new(|_, _| {}),
            name: Box::new(|host| host.to_string()),
        }
    }
}

impl fmt::Debug for PeerTransport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PeerTransport")
            .field("seeds", &self.seeds)
            .finish_non_exhaustive()
    }
}

/// What group 0 needs from its node.
pub struct Group0Deps {
    /// The node's system tables, in the store.
    pub store: LocalStore,
    /// Their content, and what the program shows besides.
    pub system_cache: SystemTableCache,
    /// Has the spaces, and the data format that a finalized upgrade raises.
    pub storage: Storage,
    /// Keeps some of them for snapshots.
    pub retention: Box<dyn Retention>,
    /// Clock, RNG, and the fail-stop for fatal errors.
    pub env: Env,
    /// This node's identity.
    pub local: Arc<LocalNode>,
    /// Where states are published.
    pub published: Arc<Published<ClusterState>>,
    /// The listener for schema changes.
    pub listener: SchemaListener,
    /// Runs before the node ends because it was decommissioned, or its join was aborted.
    pub on_left: Box<dyn Fn()>,
    /// The transport to the other nodes.
    pub transport: PeerTransport,
    /// What group 0 and the rest of the node tell each other.
    pub reports: Reports,
}

/// Who waits for the response to the change in flight.
#[derive(Debug)]
enum Waiter {
    /// A caller on this node.
    Caller(oneshot::Sender<Result<ChangeOutcome, Group0Error>>),
    /// Nobody: it is [`StartupTask::UpdateNode`].
    UpdateNode,
    /// Nobody: it is [`StartupTask::BalanceShards`]. The state before had this version.
    BalanceShards(u64),
}

/// Work left over from startup. Nobody waits for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StartupTask {
    UpdateNode,
    BalanceShards,
    Done,
}

/// Group 0 and the queue that it serves.
pub struct Group0Task {
    group0: Group0,
    runner: EffectRunner,
    transport: PeerTransport,
    requests: Queues,
    timeouts: Published<ChangeTimeouts>,
    leader: Published<Leader>,
    versions: Versions,
    /// Of the change in flight.
    waiter: Option<(Waiter, Deadline)>,
    space: Option<PendingEvent>,
    capacity: Option<PendingEvent>,
    discarding: Option<PendingEvent>,
    /// It may wait behind other work for a thread, so it must not hold up Raft.
    raising_format: Option<LocalBoxFuture<'static, ()>>,
    kept: KeptRanges,
    configured: ConfiguredSpaces,
    /// The dead ranges of the tables that have [retained ranges](RetainedRange).
    retained: BTreeMap<TableId, Vec<DeadSpace>>,
    /// When dead ranges are discarded although tablets still move.
    discard_at: Option<Deadline>,
    /// Until when tablets count as moving.
    moving_until: Option<Deadline>,
    drain: Drain,
    reports: Reports,
    progress: Reader<LocalProgress>,
    load: Reader<NodeLoad>,
    cleanups: Reader<()>,
    /// What the drain said last.
    oldest_version: i64,
    ticker: Interval,
    /// Whether messages can come.
    is_connected: bool,
    /// Whether the start is over.
    is_running: bool,
    startup_task: StartupTask,
    /// When a failed [`StartupTask::UpdateNode`] is retried.
    update_node_at: Option<Deadline>,
}

impl Group0Task {
    pub(crate) fn new(
        group0: Group0,
        runner: EffectRunner,
        transport: PeerTransport,
        requests: Queues,
        handle: &Group0Handle,
        versions: Versions,
    ) -> Self {
        let mut ticker = tokio::time::interval(TICK);
        // Time that was lost to a disk is not made up for: the others would count as dead.
        ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            group0,
            kept: KeptRanges::new(&*runner.retention),
            configured: ConfiguredSpaces::new(runner.env.bugs),
            retained: BTreeMap::new(),
            runner,
            transport,
            requests,
            timeouts: handle.timeouts().clone(),
            leader: handle.leader_cell().clone(),
            drain: handle.drain().clone(),
            reports: handle.reports().clone(),
            progress: handle.reports().progress.subscribe(),
            load: handle.reports().load.subscribe(),
            cleanups: handle.reports().cleanups.subscribe(),
            oldest_version: 0,
            versions,
            waiter: None,
            space: None,
            capacity: None,
            discarding: None,
            raising_format: None,
            discard_at: None,
            moving_until: None,
            ticker,
            is_connected: true,
            is_running: false,
            startup_task: StartupTask::Done,
            update_node_at: None,
        }
    }

    /// Defers a task until the node serves.
    pub(crate) fn defer(&mut self, startup_task: StartupTask) {
        self.startup_task = startup_task;
    }

    /// What this node says of itself in the topology. See [`crate::features`] for why the data format comes first.
    pub(crate) fn announced_versions(&self) -> Versions {
        if self.runner.storage.is_finalized() {
            return self.versions;
        }
        Versions {
            features: ClusterFeature::before_finalization(self.versions.features),
            ..self.versions
        }
    }

    /// Raises the data format of a node without peers, unless it acts as the previous release.
    pub(crate) async fn raise_own_format(&self) {
        let (storage, feature) = (&self.runner.storage, ClusterFeature::FINALIZED);
        if !self.versions.features.contains(&feature.name()) || storage.is_finalized() {
            return;
        }
        match storage.finalize().await {
            Ok(()) if self.is_founder() => {}
            Ok(()) => log_raised_format(),
            // That only delays the new features, which is no reason not to serve.
            Err(error) => tracing::warn!(%error, "failed to raise the data format at startup"),
        }
    }

    /// Finalizes the upgrade of a node that has no peer to ask, unless it `is_held`, so that its first client finds all features.
    ///
    /// # Errors
    /// The node's disk fails.
    ///
    /// # Cancel safety
    /// The upgrade may be finalized.
    pub fn finalize_alone(&mut self, is_held: bool) -> LocalBoxFuture<'_, Result<(), StartError>> {
        Box::pin(async move {
            if self.has_peers() || self.is_suspended() {
                return Ok(());
            }
            if !is_held {
                self.raise_own_format().await;
            }
            let (state, versions) = (self.runner.published.load(), self.announced_versions());
            let own = state.topology.nodes.get(&state.local.host_id);
            if self.runner.storage.is_finalized()
                && own.is_some_and(|own| !own.supports(ClusterFeature::FINALIZED))
            {
                let deadline = Deadline::after(self.timeouts.load().change);
                self.change(
                    ChangeKind::UpdateNode(versions),
                    UPDATE_NODE.to_owned(),
                    deadline,
                )
                .await?;
            }
            Ok(())
        })
    }

    /// Whether this node is about to create its cluster.
    pub(crate) fn is_founder(&self) -> bool {
        self.runner.published.load().topology.nodes.is_empty()
    }

    /// Whether this node takes part in its cluster.
    #[must_use]
    pub fn has_joined(&self) -> bool {
        let state = self.runner.published.load();
        state.topology.is_member(state.local.host_id)
    }

    /// Why the node has stopped, if it has.
    pub(crate) fn stop_cause(&self) -> Option<StopCause> {
        let reason = self.runner.env.fail_stop.reason()?;
        Some(StopCause::FailStop(reason.to_owned()))
    }

    /// Whether the node is in recovery mode.
    #[must_use]
    pub fn is_suspended(&self) -> bool {
        self.group0.is_suspended()
    }

    /// Whether other nodes have a say.
    pub(crate) fn has_peers(&self) -> bool {
        self.group0.has_peers()
    }

    /// Works until this node takes part in its cluster: has all group 0 tables, and all others know it. A node that was started
    /// before has joined already. `on_wait` is told what a slow join waits for.
    ///
    /// # Errors
    /// The cluster does not let it in, its disk fails, or it gets no further for as long as a change may take and is not set to wait.
    ///
    /// # Cancel safety
    /// Safe: a node that is started again goes on to join.
    pub fn join<'a>(
        &'a mut self,
        on_wait: &'a dyn Fn(String),
    ) -> LocalBoxFuture<'a, Result<(), StartError>> {
        Box::pin(self.poll_until_joined(on_wait))
    }

    async fn poll_until_joined(&mut self, on_wait: &dyn Fn(String)) -> Result<(), StartError> {
        let waits = self.runner.published.load().local.join.waits;
        let timeout = self.timeouts.load().change;
        let (mut progress, mut deadline) = (self.group0.progress(), Deadline::after(timeout));
        let mut next_warning = Deadline::after(JOIN_WARNING_DELAY);
        let (mut is_stalled, mut turns) = (false, 0_usize);
        while !self.has_joined() {
            if next_warning.has_passed() {
                next_warning = Deadline::after(JOIN_WARNING_PERIOD);
                let wait = self.group0.join_wait(&self.transport.name);
                tracing::warn!("waiting to join the cluster: {wait}");
                on_wait(format!("waiting to join the cluster: {wait}"));
                let members = self.reports.join_contacts.load();
                if is_stalled && let Some(member) = members.get(turns % members.len().max(1)) {
                    self.group0.set_join_contact(*member);
                    turns += 1;
                }
                is_stalled = true;
            }
            if progress != self.group0.progress() {
                (progress, deadline) = (self.group0.progress(), Deadline::after(timeout));
                is_stalled = false;
            } else if deadline.has_passed() && !waits {
                return Err(StartError::JoinTimeout {
                    timeout: self.group0.timeout("read_barrier"),
                    wait: self.group0.join_wait(&self.transport.name),
                });
            }
            if let Some(cause) = self.stop_cause() {
                return Err(StartError::Stopped(cause));
            }
            self.poll(false).await;
        }
        Ok(())
    }

    /// Works until this node has all that was committed while it was away, or for so long: one that reaches no majority goes on
    /// with what it has. Returns `false` in that case.
    ///
    /// # Cancel safety
    /// Safe.
    pub fn catch_up(&mut self, timeout: Duration) -> LocalBoxFuture<'_, bool> {
        Box::pin(self.pass_barrier(timeout))
    }

    async fn pass_barrier(&mut self, timeout: Duration) -> bool {
        if !self.has_peers() || self.is_suspended() {
            return true;
        }
        let deadline = Deadline::after(timeout);
        let description = "catch up after startup".to_owned();
        if let Err(error) = self
            .change(ChangeKind::Barrier, description, deadline)
            .await
        {
            tracing::warn!(%error, "failed to catch up with group 0; this node may be missing recent schema or topology changes");
            return false;
        }
        true
    }

    /// Takes the steps of a recovery until this node has left recovery mode, or has ended.
    ///
    /// # Cancel safety
    /// A step may have been taken.
    pub fn await_recovery(&mut self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            while self.is_suspended() && !self.runner.env.fail_stop.is_ended() {
                self.poll(false).await;
            }
        })
    }

    /// Serves changes until every handle is gone or the node has ended.
    ///
    /// # Cancel safety
    /// A change in flight may have been made.
    pub fn run(self) -> LocalBoxFuture<'static, ()> {
        Box::pin(self.serve_changes())
    }

    async fn serve_changes(mut self) {
        self.is_running = true;
        while !self.runner.env.fail_stop.is_ended() && self.poll(true).await {}
        tracing::debug!("group 0 task stopped");
    }

    /// Makes a change, and returns when it is made.
    pub(crate) async fn change(
        &mut self,
        kind: ChangeKind,
        description: String,
        deadline: Deadline,
    ) -> Result<ChangeOutcome, Group0Error> {
        let (reply, mut response) = oneshot::channel();
        self.request(kind, description, Waiter::Caller(reply), deadline)
            .await;
        loop {
            match response.try_recv() {
                Ok(response) => return response,
                Err(oneshot::error::TryRecvError::Empty) => {}
                Err(oneshot::error::TryRecvError::Closed) => return Err(self.outcome_unknown()),
            }
            self.poll(false).await;
        }
    }

    fn outcome_unknown(&self) -> Group0Error {
        Group0Error::OutcomeUnknown(self.stop_cause().unwrap_or(StopCause::Shutdown))
    }

    async fn request(
        &mut self,
        kind: ChangeKind,
        description: String,
        waiter: Waiter,
        deadline: Deadline,
    ) {
        let ticks = deadline.remaining().as_millis() / TICK.as_millis();
        let request = ChangeRequest {
            kind,
            description,
            at: self.runner.env.clock.request_time(),
            requester: Requester::Owner,
            timeout_ticks: u64::try_from(ticks).unwrap_or(u64::MAX),
        };
        self.waiter = Some((waiter, deadline));
        self.drive(Event::Request(request)).await;
    }

    /// Waits for the next thing that happens, and does everything that follows from it; `false` if nobody can ask any more.
    ///
    /// Before the node `serves` it takes no requests and discards no space: old logs may still name one.
    async fn poll(&mut self, serves: bool) -> bool {
        if serves && self.discarding.is_none() && self.is_discard_due() {
            self.discarding = self.runner.discard_next();
        }
        self.report_discards(0);
        if self.startup_task == StartupTask::Done
            && self.update_node_at.take_if(|at| at.has_passed()).is_some()
        {
            self.startup_task = StartupTask::UpdateNode;
        }
        let is_free = serves && self.waiter.is_none();
        // Without a leader it would only keep others waiting.
        let has_startup_task = self.startup_task != StartupTask::Done
            && !self.is_suspended()
            && (!self.has_peers() || self.group0.leader().is_some());
        let event = tokio::select! {
            biased;
            event = wait_for(&mut self.discarding) => event,
            _ = self.kept.spaces.changed() => {
                self.kept.release(&*self.runner.retention, None, &mut self.runner.dead);
                return true;
            }
            _ = self.cleanups.changed() => {
                self.moving_until = None;
                return true;
            }
            () = wait_for(&mut self.raising_format) => {
                self.update_node_at = Some(Deadline::after(Duration::ZERO));
                return true;
            }
            event = wait_for(&mut self.space) => event,
            event = wait_for(&mut self.capacity) => event,
            oldest = self.drain.wait_past(self.oldest_version), if self.group0.needs_ticks() => {
                self.oldest_version = oldest;
                Event::Drained(oldest)
            }
            progress = self.progress.changed() => Event::Progress(Arc::clone(progress)),
            load = self.load.changed() => Event::Load(Arc::clone(load)),
            Some((step, reply)) = self.requests.steps.recv() => {
                if !reply.is_closed() {
                    drop(reply.send(self.recovery_step(step).await));
                }
                return true;
            }
            first = self.transport.inbox.recv(), if self.is_connected => match first {
                Some(first) => Event::Received(self.messages(first)),
                None => {
                    self.is_connected = false;
                    return true;
                }
            },
            _ = self.ticker.tick(), if self.group0.needs_ticks() => {
                self.group0.set_down_ticks(self.injected_down_ticks().unwrap_or(DOWN_TICKS));
                Event::Tick
            }
            request = self.requests.changes.recv(), if is_free => {
                if let Some(request) = request {
                    self.serve(request).await;
                    return true;
                }
                return false;
            },
            // Nobody who asks for something waits for it.
            () = std::future::ready(()), if is_free && has_startup_task => {
                self.run_startup_task().await;
                return true;
            }
        };
        self.drive(event).await;
        true
    }

    /// A discard may make the engine rewrite much of its data, so the ranges of many departures go together.
    fn is_discard_due(&mut self) -> bool {
        if self.runner.published.load().tablets.has_transitions() {
            self.moving_until = Some(Deadline::after(TRANSITION_GAP));
        }
        if self.runner.dead.is_empty() {
            self.discard_at = None;
            return false;
        }
        let at = self
            .discard_at
            .get_or_insert_with(|| Deadline::after(DISCARD_DELAY));
        at.has_passed()
            || self.runner.discarded > 0
            || self.moving_until.is_none_or(|until| until.has_passed())
    }

    /// `coming` ranges are still among the effects.
    fn report_discards(&self, coming: usize) {
        let count = self.runner.dead.len() + usize::from(self.discarding.is_some()) + coming;
        if *self.reports.ranges_to_discard.load() != count {
            self.reports.ranges_to_discard.publish(count);
        }
    }

    fn injected_down_ticks(&self) -> Option<u64> {
        let millis: u128 = self
            .runner
            .env
            .injections
            .enter(DOWN_AFTER)?
            .get("value")?
            .parse()
            .ok()?;
        millis.div_ceil(TICK.as_millis()).try_into().ok()
    }

    /// The messages that are there.
    fn messages(&mut self, first: (HostId, Bytes)) -> Vec<(HostId, Bytes)> {
        let mut bytes = first.1.len();
        let mut messages = vec![first];
        while bytes < MESSAGES_BYTES
            && let Ok(message) = self.transport.inbox.try_recv()
        {
            bytes += message.1.len();
            messages.push(message);
        }
        messages
    }

    async fn serve(&mut self, request: Request) {
        let Request {
            kind,
            description,
            deadline,
            started,
            reply,
        } = request;
        // The caller has given up, and was told that nothing will change.
        if started.send(()).is_ok() {
            self.request(kind, description, Waiter::Caller(reply), deadline)
                .await;
        }
    }

    async fn recovery_step(&mut self, step: RecoveryStep) -> Result<MemberReport, RecoveryError> {
        self.correct_time();
        let now = self.runner.env.clock.write_time();
        if let Some(step) = self.group0.prepare_step(step, now)? {
            let capacity = self
                .runner
                .store
                .wait_for_capacity(step.frame.bytes() + SEAL_BYTES);
            capacity.await.map_err(failed)?;
            let effects = self.group0.take_step(*step);
            self.run_effects(effects).await;
            if let Some(cause) = self.stop_cause() {
                return Err(failed(cause));
            }
            self.publish_leader();
        }
        self.group0.report()
    }

    async fn run_startup_task(&mut self) {
        let deadline = Deadline::after(self.timeouts.load().change);
        let (kind, description, waiter) = match self.startup_task {
            StartupTask::UpdateNode => {
                let kind = ChangeKind::UpdateNode(self.announced_versions());
                (kind, UPDATE_NODE, Waiter::UpdateNode)
            }
            StartupTask::BalanceShards => {
                let waiter = Waiter::BalanceShards(self.runner.published.version());
                let description = "balance tablets over the current shards";
                (ChangeKind::BalanceShards, description, waiter)
            }
            StartupTask::Done => return,
        };
        self.request(kind, description.to_owned(), waiter, deadline)
            .await;
    }

    fn respond(&mut self, response: Result<ChangeOutcome, Group0Error>) {
        let Some((waiter, _)) = self.waiter.take() else {
            unreachable!("a response without a request")
        };
        match (waiter, response) {
            // If the caller is gone, it is as if the response had been lost.
            (Waiter::Caller(reply), response) => drop(reply.send(response)),
            // Once more, unless a leader will not have it: until then requests go to the address that it had.
            (Waiter::UpdateNode, Err(Group0Error::Timeout { may_commit, .. }))
                if !may_commit || self.group0.leader().is_none() => {}
            // Once more, after the recovery.
            (Waiter::UpdateNode | Waiter::BalanceShards(_), Err(_))
                if self.group0.is_entering_recovery() => {}
            (Waiter::UpdateNode, response) => {
                if let Err(error) = response {
                    tracing::warn!(%error, "failed to update the metadata of this node in the topology; retrying");
                    self.update_node_at = Some(Deadline::after(UPDATE_NODE_RETRY));
                }
                self.startup_task = StartupTask::BalanceShards;
            }
            (Waiter::BalanceShards(version), Ok(_)) => {
                // One change balances some tables.
                if self.runner.published.version() == version {
                    self.startup_task = StartupTask::Done;
                }
            }
            (Waiter::BalanceShards(_), Err(error)) => {
                tracing::warn!(%error, "failed to balance tablets; shards stay unbalanced until the next restart");
                self.startup_task = StartupTask::Done;
            }
        }
    }

    fn correct_time(&mut self) {
        let clock = &self.runner.env.clock;
        self.group0
            .set_corrected_time(clock.is_write_time_ahead().then(|| clock.newest_time()));
        self.group0.set_outvoted(clock.is_outvoted());
    }

    /// Takes an event and everything that follows from it at once.
    async fn drive(&mut self, event: Event) {
        self.correct_time();
        let clock = &self.runner.env.clock;
        let (now, used) = (clock.write_time(), clock.conditional_times());
        self.group0.set_ballot_floor(
            if injected_bug!(self.runner.env.bugs, BallotFloorFromClock) {
                now
            } else if used.is_resumed() {
                used.bound()
            } else {
                // The commit logs that tell the bound are not replayed yet.
                clock.newest_time()
            },
        );
        let effects = self.group0.step(event, now);
        self.publish_leader();
        self.run_effects(effects).await;
    }

    fn publish_leader(&self) {
        let leader = self
            .group0
            .leader()
            .ok_or_else(|| self.group0.timeout("read_barrier"));
        if leader != *self.leader.load() {
            self.leader.publish(leader);
        }
        let is_led = self.group0.is_led();
        if is_led != *self.reports.is_led.load() {
            self.reports.is_led.publish(is_led);
        }
        // The relays follow from the leader and the voters.
        let relays = self.group0.relays();
        if relays != *self.reports.relays.load() {
            self.reports.relays.publish(relays);
        }
    }

    /// Carries out effects and what follows from them.
    pub(crate) async fn run_effects(&mut self, effects: Vec<Effect>) {
        let mut effects = VecDeque::from(effects);
        while let Some(effect) = effects.pop_front() {
            match effect {
                Effect::AllocateSpace => {
                    self.space = Some(self.runner.allocate_space(self.deadline()))
                }
                Effect::WaitForCapacity { bytes } => {
                    self.capacity = Some(self.runner.wait_for_capacity(bytes, self.deadline()));
                }
                Effect::Persist(frame) => {
                    match self.runner.persist(&frame, self.is_running).await {
                        Ok(()) => {
                            let now = self.runner.env.clock.write_time();
                            effects.extend(self.group0.step(Event::Persisted, now));
                        }
                        Err(error) => return self.fail_stop(&error),
                    }
                }
                Effect::Publish { state, tables } => {
                    self.runner.retention.before_publish(&state, &tables);
                    self.configured.follow(&self.runner.spaces, &state, &tables);
                    self.release_retained(&state);
                    if state.feature_enabled(ClusterFeature::FINALIZED)
                        && !self.runner.storage.is_finalized()
                    {
                        self.raising_format
                            .get_or_insert_with(|| self.runner.raise_data_format());
                    }
                    // During an upgrade, the name can be recorded only long after the start.
                    if is_name_outdated(&state)
                        && state.feature_enabled(ClusterFeature::NodeNames)
                        && state.topology.is_normal(state.local.host_id)
                    {
                        self.update_node_at
                            .get_or_insert_with(|| Deadline::after(Duration::ZERO));
                    }
                    let is_discard = |effect: &&Effect| matches!(effect, Effect::Discard(_));
                    self.report_discards(effects.iter().filter(is_discard).count());
                    self.runner.published.publish(state);
                }
                Effect::NotifyClients(changes) => (self.runner.listener)(&changes),
                Effect::Respond(result) => self.respond(result),
                Effect::Discard(dead) => self.discard(&self.runner.published.load(), dead),
                Effect::Send { to, message } => (self.transport.outbox)(to, message),
                Effect::PublishLoad(host, load) => {
                    self.reports
                        .add_load(host, load, &self.runner.published.load().topology)
                }
                Effect::PublishObstacles(texts) => {
                    self.reports.obstacles.publish(texts);
                }
                Effect::Left if self.is_running => {
                    if !*self.reports.has_left.load() {
                        (self.runner.on_left)();
                    }
                    self.reports.has_left.publish(true);
                }
                Effect::Left => effects.push_front(Effect::Fatal(FatalError::Decommissioned)),
                Effect::Fatal(error)
                    if self.is_running && !matches!(error, FatalError::Removed) =>
                {
                    return self.fail_stop(&error);
                }
                // It follows from the disk and from what the others say, so every start would end here.
                Effect::Fatal(error) => {
                    if matches!(
                        error,
                        FatalError::Decommissioned | FatalError::JoinAborted(..)
                    ) {
                        (self.runner.on_left)();
                    }
                    self.runner.env.fail_stop.refuse(error);
                    return self.respond_stopped();
                }
                Effect::StaleDataDirectory(regression) => {
                    let mut store = MembershipStore::new(&self.runner.store, &self.runner.env);
                    store
                        .refuse(Refusal::OlderCopy {
                            evidence: regression.to_string(),
                            count: 0,
                        })
                        .await;
                    return self.respond_stopped();
                }
            }
        }
    }

    /// Queues a dead range, unless its rows may still be delivered, or a snapshot keeps it.
    fn discard(&mut self, state: &ClusterState, dead: DeadSpace) {
        if RetainedRange::any_of(&state.system_cache, dead.table) {
            self.retained.entry(dead.table).or_default().push(dead);
        } else {
            self.kept
                .release(&*self.runner.retention, Some(dead), &mut self.runner.dead);
        }
    }

    /// Discards the dead ranges of the tables whose rows are delivered in a state.
    fn release_retained(&mut self, state: &ClusterState) {
        let is_free = |table: &TableId| !RetainedRange::any_of(&state.system_cache, *table);
        for table in Vec::from_iter(self.retained.keys().copied().filter(is_free)) {
            for dead in self.retained.remove(&table).unwrap_or_default() {
                self.discard(state, dead);
            }
        }
    }

    /// By when something must be there for the change in flight.
    fn deadline(&self) -> Deadline {
        match &self.waiter {
            Some((_, deadline)) => *deadline,
            None => Deadline::after(self.timeouts.load().change),
        }
    }

    fn fail_stop(&mut self, error: &FatalError) {
        self.runner.env.fail_stop.end(error);
        self.respond_stopped();
    }

    fn respond_stopped(&mut self) {
        if let Some((Waiter::Caller(reply), _)) = self.waiter.take() {
            drop(reply.send(Err(self.outcome_unknown())));
        }
    }

    /// Tables in spaces that were discarded. A state that names one is older than the end of its table: rows written there
    /// would vanish.
    pub(crate) fn tables_in_dead_spaces(&self) -> Vec<TableId> {
        let state = self.runner.published.load();
        let is_dead =
            |place: &SpaceAssignment| self.runner.spaces.is_dead(place.space, place.first);
        let tables = state.spaces.iter();
        let lost = tables.filter(|(_, ranges)| ranges.iter().any(is_dead));
        lost.map(|(table, _)| *table).collect()
    }

    /// Spaces of tables that are gone, and that are still to be discarded.
    pub fn dead_spaces(&self) -> impl Iterator<Item = Space> {
        self.runner
            .dead
            .iter()
            .chain(&self.kept.ranges)
            .chain(self.retained.values().flatten())
            .map(|dead| dead.range.space)
    }

    /// The node's system tables, for their maintenance.
    #[must_use]
    pub fn store(&self) -> &LocalStore {
        &self.runner.store
    }
}

/// The event, once it has come.
async fn wait_for<T>(slot: &mut Option<LocalBoxFuture<'static, T>>) -> T {
    let event = match slot {
        Some(event) => event.await,
        None => std::future::pending().await,
    };
    *slot = None;
    event
}

pub(crate) const POINTS: &[InjectionPoint] = &[BEFORE_PERSIST, AFTER_PERSIST, DOWN_AFTER];
