//! The task that runs all groups of a shard.
//!
//! ```text
//! requests, messages, syncs, ticks ─► groups ─► driver.poll ─► messages ─► frames ─► responses
//!                                        ▲                                             │
//!                                        └──────── while a group can go on ────────────┘
//! ```

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use cql_types::{HostId, Uuid, length_usize};
use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use node_cluster::{ClusterState, LocalProgress};
use node_env::{Deadline, Env, InjectionPoint, Published, Reader};
use node_raft::{Driver, GroupId, Output, RequestId, Settings};
use node_replica::{ApplyError, Replica};
use node_rpc::Peers;
use node_streaming::StreamReceiver;
use system_tables::types::TabletStage;
use tokio::sync::{Semaphore, oneshot};

use crate::apply::BEFORE_MEMBERS;
use crate::client::{Caller, StrongClient};
use crate::context::{AfterSync, Completed, Context, ENTRY_BYTES_MAX};
use crate::coordinator::recoveries::Recoveries;
use crate::envelope::{Content, peer};
use crate::groups::Groups;
use crate::handle::{Event, Inbox, Request};
use crate::handover::Handover;
use crate::leader_returns::{LeaderReturns, STEADY_AFTER};
use crate::maintenance::{self, LEADERLESS_TICKS, TICK};
use crate::membership::new_voters;
use crate::receive::Receiver;
use crate::request::Header;
use crate::retired::spared_voter;
use crate::survey::{Survey, has_records};
use crate::transaction::step::READ_BYTES_MAX;
use crate::{client, copy, dispatch, fence, log_store, rewrite, shard_move};

/// An election begins after 0.6 to 1.2 s without a leader.
const SETTINGS: Settings = Settings {
    election_ticks: 12,
    heartbeat_ticks: 3,
    message_bytes: 256 << 10,
    messages_in_flight: 32,
    uncommitted_bytes: 32 << 20,
    apply_bytes: 1 << 20,
    command_bytes: ENTRY_BYTES_MAX,
    max_pending_requests: 64,
    snapshot_ticks: 20,
};

/// Events that are taken up in one turn.
const EVENTS_PER_TURN: usize = 512;

/// The Raft logs of a shard may take this part of what its memtables may.
const LOG_PART: u64 = 4;

/// The rows that wait for barriers and entries may take this part, and at least twice the largest read.
const ROW_PART: u64 = 8;

/// So many reads of large rows for conditions run at a time, and so many tablets are copied.
const LARGE_READS_MAX: usize = 4;
const COPIES_MAX: usize = 2;

const LOAD_RETRY_INTERVAL: Duration = Duration::from_secs(10);

const BEFORE_READING: InjectionPoint = InjectionPoint::new(
    "tablet_before_reading_state",
    "a shard that starts is about to read the Raft state of its strongly consistent tablets; a failure is retried",
);

/// What a host is made of.
pub struct HostParts {
    /// Clock, RNG and injected bugs.
    pub env: Env,
    /// The replica of its shard.
    pub replica: Rc<Replica>,
    /// The shard's connections to other nodes.
    pub peers: Rc<Peers>,
    /// Copies tablets.
    pub streams: Rc<StreamReceiver>,
    /// The shard's client, by which it recovers transactions.
    pub client: Rc<StrongClient>,
    /// That of the shard.
    pub inbox: Inbox,
    /// The states of the cluster.
    pub states: Reader<ClusterState>,
    /// The nodes that are marked down.
    pub down: Reader<BTreeSet<HostId>>,
    /// The nodes whose disks are full, which may include this one.
    pub full: Reader<BTreeSet<HostId>>,
    /// By how many microseconds this clock is ahead of those of the other nodes.
    pub clock_skews: Published<Option<BTreeMap<IpAddr, i64>>>,
    /// That of the node.
    pub handover: Arc<Handover>,
    /// What group 0 reports to its leader.
    pub progress: Published<LocalProgress>,
}

/// Runs the groups of one shard.
pub struct GroupHost {
    cx: Context,
    groups: Groups,
    receiver: Receiver,
    recoveries: Recoveries,
    survey: Survey,
    inbox: Inbox,
    states: Reader<ClusterState>,
    down: Reader<BTreeSet<HostId>>,
    full: Reader<BTreeSet<HostId>>,
    clock_skews: Reader<Option<BTreeMap<IpAddr, i64>>>,
    /// Whether the clock was outvoted when the groups last looked.
    was_outvoted: bool,
    handover: Arc<Handover>,
    progress: Published<LocalProgress>,
    /// The groups of the barriers in flight.
    barriers: BTreeMap<RequestId, GroupId>,
    /// The transitions that are reported, or will be after a sync, by their stage.
    reported: BTreeSet<(Uuid, bool)>,
    next_tick: Deadline,
    /// Whether the gauges may be outdated.
    has_changed: bool,
    /// Whether it has gone ahead of a shard that cannot read its state, and so creates no groups yet.
    is_ahead: bool,
    on_transferred: Option<oneshot::Sender<()>>,
    /// Who waits for the state of all groups to be written again, which happens at the end of the turn.
    on_rewritten: Option<oneshot::Sender<()>>,
}

impl GroupHost {
    /// A host without groups; created inside its shard's runtime.
    #[must_use]
    pub fn new(mut parts: HostParts) -> Self {
        let rng = parts
            .env
            .rng(&format!("tablet groups {}", parts.replica.shard()));
        parts
            .env
            .injections
            .register(&[BEFORE_MEMBERS, BEFORE_READING]);
        parts.env.injections.register(&shard_move::POINTS);
        let row_bytes = length_usize(parts.replica.store().memtable_bytes() / ROW_PART);
        let row_bytes = row_bytes.clamp(2 * READ_BYTES_MAX, Semaphore::MAX_PERMITS);
        let cx = Context {
            state: parts.replica.state(),
            replica: parts.replica,
            peers: parts.peers,
            streams: parts.streams,
            handle: parts.client.handle().clone(),
            holders: Arc::clone(&parts.handover.holders),
            clock: Arc::clone(&parts.env.clock),
            bugs: parts.env.bugs,
            injections: parts.env.injections.clone(),
            driver: Driver::new(SETTINGS, rng),
            down: Arc::clone(parts.down.load()),
            steady_at: BTreeMap::new(),
            full: Arc::clone(parts.full.load()),
            clock_skews: parts.clock_skews.clone(),
            is_stopping: false,
            frames: Default::default(),
            after_sync: Vec::new(),
            unsynced: VecDeque::new(),
            outbox: Default::default(),
            responses: Vec::new(),
            touched: BTreeSet::new(),
            work: FuturesUnordered::new(),
            scheduler: Rc::clone(parts.client.scheduler()),
            large_reads: Rc::new(Semaphore::new(LARGE_READS_MAX)),
            copies: Rc::new(Semaphore::new(COPIES_MAX)),
            row_memory: Arc::new(Semaphore::new(row_bytes)),
            record_bytes: Rc::default(),
            archive_time: 0,
            overdue: Default::default(),
            merge_votes: Default::default(),
        };
        Self {
            cx,
            groups: Groups::default(),
            receiver: Receiver::default(),
            recoveries: Recoveries::new(parts.client),
            survey: Survey::default(),
            inbox: parts.inbox,
            states: parts.states,
            down: parts.down,
            full: parts.full,
            clock_skews: parts.clock_skews.subscribe(),
            was_outvoted: false,
            handover: parts.handover,
            progress: parts.progress,
            barriers: BTreeMap::new(),
            reported: BTreeSet::new(),
            next_tick: Deadline::after(Duration::ZERO),
            has_changed: false,
            is_ahead: false,
            on_transferred: None,
            on_rewritten: None,
        }
    }

    /// Never ends.
    ///
    /// # Cancel safety
    /// As a crash.
    pub fn run(self) -> LocalBoxFuture<'static, ()> {
        Box::pin(self.load_and_serve())
    }

    async fn load_and_serve(mut self) {
        let stored = loop {
            let read = match self.cx.injections.check(BEFORE_READING) {
                Ok(()) => log_store::read(&self.cx.replica).await,
                Err(injected) => Err(injected.into()),
            };
            match read {
                Ok(stored) => break stored,
                Err(error) => {
                    tracing::error!(%error, "failed to read the Raft state of strongly consistent tablets; retrying")
                }
            }
            self.handover.report_failure(self.cx.replica.shard());
            tokio::time::sleep(LOAD_RETRY_INTERVAL).await;
        };
        self.await_suspects().await;
        let Err(error) = self.serve(stored).await;
        // The commit log has failed or is closed, so the node ends.
        tracing::debug!(%error, "the Raft groups of a shard have stopped");
        self.groups
            .running
            .values_mut()
            .for_each(|group| group.end_requests());
        drop(self);
        std::future::pending().await
    }

    /// After a start that may have lost Raft state, requests go to other replicas until it is known which members that concerns.
    async fn await_suspects(&mut self) {
        let mut suspects = self.cx.handle.suspects.subscribe();
        while suspects.load().is_none() {
            tokio::select! {
                biased;
                _ = suspects.changed() => {}
                Some(event) = self.inbox.events.recv() => match event {
                    Event::Request(request) => request.responder.retry(None),
                    Event::Forward(_, request, _) => request.responder.retry(None),
                    Event::Messages(..) | Event::Stop(_) | Event::Move(_) | Event::HasRecords(..) | Event::Rewrite(_) => {}
                },
            }
        }
    }

    /// Starts the groups, and runs them until the commit log ends.
    async fn serve(
        &mut self,
        found: log_store::Found,
    ) -> Result<std::convert::Infallible, ApplyError> {
        self.cx.state = self.cx.replica.state();
        let stored = self.handover.exchange(found, &mut self.cx).await?;
        self.cx.state = self.cx.replica.state();
        self.is_ahead = !self.cx.holders.is_ready();
        self.groups.restore(stored, true, &mut self.cx);
        self.groups.follow(&mut self.cx);
        self.survey.tick(self.groups.running.values(), &mut self.cx);
        let mut has_stopped = false;
        loop {
            self.turn().await?;
            if let Some(done) = self.on_rewritten.take() {
                rewrite::store_all(&self.groups, done, &mut self.cx);
                self.write().await?;
            }
            if has_stopped || !self.groups.suspended.is_empty() || !self.groups.failed.is_empty() {
                has_stopped = self.publish_stopped();
            }
            let suspended = self.groups.suspended.len() as u64;
            self.inbox
                .gauges
                .suspended
                .store(suspended, Ordering::Relaxed);
            self.take_input().await?;
        }
    }

    /// Waits for something to do, and takes up all that is there.
    async fn take_input(&mut self) -> Result<(), ApplyError> {
        let (replica, sync) = (
            Rc::clone(&self.cx.replica),
            self.cx.unsynced.front().map(|(position, _)| *position),
        );
        let needs_ticks = self.cx.driver.awake().len() > 0
            || !self.groups.moving.is_empty()
            || !self.groups.leaving.is_empty()
            || !self.groups.behind.is_empty()
            || !self.cx.overdue.is_empty()
            || self.is_ahead
            || self.on_transferred.is_some()
            || self.has_changed
            || !self.receiver.is_empty();
        if !needs_ticks {
            replica.store().sync_deferred();
        }
        let (mut event, mut completed) = (None, None);
        tokio::select! {
            biased;
            durable = replica.store().durable(sync.unwrap_or_default()), if sync.is_some() => durable.map_err(ApplyError::Log)?,
            Some(next) = self.inbox.events.recv() => event = Some(next),
            Some(next) = self.cx.work.next() => completed = Some(next),
            _ = self.states.changed() => {}
            _ = self.down.changed() => {}
            _ = self.full.changed() => {}
            _ = self.clock_skews.changed(), if !needs_ticks && !self.groups.running.is_empty() => {}
            () = tokio::time::sleep_until(self.next_tick.instant()), if needs_ticks => {}
        }
        self.follow_state();
        self.follow_down();
        self.follow_full();
        self.follow_clock();
        while let Some((_, all)) = self
            .cx
            .unsynced
            .pop_front_if(|(position, _)| replica.store().is_durable(*position))
        {
            all.into_iter().for_each(|one| self.on_synced(one));
        }
        if self.next_tick.has_passed() {
            self.tick();
        }
        while let Some(next) = completed
            .take()
            .or_else(|| self.cx.work.next().now_or_never().flatten())
        {
            self.on_completed(next);
        }
        for _ in 0..EVENTS_PER_TURN {
            match event.take().or_else(|| self.inbox.events.try_recv().ok()) {
                Some(Event::Request(request)) => self.on_request(request),
                Some(Event::Forward(host, request, deadline)) => {
                    self.forward(host, *request, deadline)
                }
                Some(Event::Messages(from, body, _memory)) => {
                    self.receiver
                        .receive(from, &body, &mut self.groups, &mut self.cx)
                }
                Some(Event::HasRecords(tables, response)) => {
                    let mut awake =
                        (self.cx.driver.awake()).filter_map(|id| self.groups.running.get(&id));
                    let _is_awaited = response.send(awake.any(|group| has_records(group, &tables)));
                }
                Some(Event::Rewrite(done)) => self.on_rewritten = Some(done),
                Some(Event::Stop(done)) => self.begin_stop(done),
                Some(Event::Move(step)) => {
                    // Its sender may have seen a newer state than this turn began with.
                    self.follow_state();
                    shard_move::take_step(*step, &mut self.groups, &mut self.cx);
                    self.has_changed = true;
                }
                None => break,
            }
        }
        Ok(())
    }

    async fn turn(&mut self) -> Result<(), ApplyError> {
        loop {
            self.follow_state();
            if std::mem::take(&mut self.groups.has_started) {
                self.has_changed = true;
                self.receiver.deliver_early(&mut self.groups, &mut self.cx);
            }
            for id in std::mem::take(&mut self.cx.touched) {
                let begun = self
                    .groups
                    .running
                    .get_mut(&id)
                    .and_then(|group| group.serve(&mut self.cx));
                self.barriers.extend(begun.map(|barrier| (barrier, id)));
            }
            let output = self.cx.driver.poll();
            self.on_output(output);
            self.groups.apply(&mut self.cx);
            if !self.groups.leaving.is_empty() {
                self.has_changed |= shard_move::begin_due(&mut self.groups, &mut self.cx);
            }
            self.cx.outbox.send(&self.cx.peers, &self.cx.state);
            self.cx.defer_archived_writes();
            self.write().await?;
            // Responses wait until the applied rows are in the memtable, or a read that has passed
            // its barrier could miss them.
            for (responder, response) in self.cx.responses.drain(..) {
                responder.respond(response);
            }
            let is_current = Rc::ptr_eq(&self.cx.state, &self.cx.replica.state());
            if is_current
                && self.cx.touched.is_empty()
                && !self.cx.driver.is_dirty()
                && !self.groups.has_started
            {
                break;
            }
            tokio::task::consume_budget().await;
        }
        if !self.inbox.events.is_empty() {
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Writes the frames of a turn; all groups share their sync.
    async fn write(&mut self) -> Result<(), ApplyError> {
        let cx = &mut self.cx;
        if !cx.frames.is_empty() {
            cx.frames.write(&cx.replica, cx.clock.write_time()).await?;
        }
        if !cx.after_sync.is_empty() {
            let (store, position) = (cx.replica.store(), cx.replica.store().status().accepted);
            store.require_sync(position);
            cx.unsynced
                .push_back((position, std::mem::take(&mut cx.after_sync)));
        }
        Ok(())
    }

    fn on_output(&mut self, output: Output) {
        let (cx, groups) = (&mut self.cx, &mut self.groups);
        for write in output.writes {
            if let Some(group) = groups.running.get_mut(&write.group) {
                debug_assert!(
                    (write.entries.iter()).all(|entry| fence::is_covered(
                        entry,
                        group.identity,
                        cx
                    )),
                    "group {} stores an entry that is ahead of group 0",
                    group.id
                );
                group.persist(write, cx);
            }
        }
        for outgoing in output.messages {
            if let Some(group) = groups.running.get(&outgoing.group) {
                let (to, content) = (outgoing.to, Content::Raft(outgoing.message));
                if let Some(Content::Raft(message)) = cx.send(group.id, group.identity, to, content)
                    && spared_voter(group, cx) == Some(to)
                {
                    cx.driver.answer_for_retired(group.id, &message);
                }
            }
        }
        for committed in output.committed {
            if let Some(group) = groups.running.get_mut(&committed.group) {
                group.unapplied.extend(committed.entries);
                groups.behind.insert(group.id);
            }
        }
        for id in output.snapshots_requested {
            if let Some(group) = groups.running.get_mut(&id) {
                group.take_snapshot(cx);
            }
        }
        for offer in output.incoming_snapshots {
            if let Some(group) = groups.running.get_mut(&offer.group) {
                copy::begin(group, offer, cx);
            }
        }
        for (request, result) in output.responses {
            if let Some(group) = self
                .barriers
                .remove(&request)
                .and_then(|id| groups.running.get_mut(&id))
            {
                let applied = (group.machine, &group.records);
                group
                    .barriers
                    .complete(request, result, applied, &mut cx.responses);
                cx.touched.insert(group.id);
            }
        }
        for (id, _) in output.failed {
            groups.remove(id, cx);
            groups.failed.insert(id);
            self.has_changed = true;
        }
    }

    fn on_request(&mut self, request: Request) {
        // Its sender may have seen a newer state than this turn began with.
        self.follow_state();
        dispatch::dispatch(request, &mut self.groups, &mut self.cx);
    }

    fn forward(&self, host: HostId, request: Request, deadline: Deadline) {
        let (peers, peer) = (Rc::clone(&self.cx.peers), peer(&self.cx.state, host));
        self.cx.work.push(Box::pin(async move {
            let target = (
                Header::new(&request.table, request.truncation),
                request.token,
            );
            let (operation, caller) = (&request.operation, Caller::default());
            let response =
                client::call(&peers, peer, host, target, operation, caller, deadline).await;
            request.responder.respond(response);
            Completed::Request
        }));
    }

    fn on_completed(&mut self, completed: Completed) {
        let cx = &mut self.cx;
        match completed {
            Completed::Read(read) => match self.groups.running.get_mut(&read.group) {
                Some(group) => group.on_read(*read, cx),
                None => read.request.responder.retry(None),
            },
            Completed::Copy {
                group,
                member,
                snapshot,
            } => {
                let group = self.groups.running.get_mut(&group);
                if let Some(group) =
                    group.filter(|group| group.is_copying && group.identity.member == member)
                {
                    copy::end(group, snapshot.as_deref(), cx);
                    // The snapshot may be from after a split, whose children then need snapshots of their own.
                    let table = group.identity.table;
                    self.groups.follow_table(table, cx);
                }
            }
            Completed::Request => {}
        }
    }

    fn on_synced(&mut self, synced: AfterSync) {
        match synced {
            AfterSync::Persisted(group, number) => self.cx.driver.persisted(group, number),
            AfterSync::Respond(responder, outcome) => responder.respond(Ok(outcome)),
            AfterSync::Streamed(id) => self.report(|progress| progress.streamed.insert(id)),
            AfterSync::Reconfigured(id) => self.report(|progress| progress.reconfigured.insert(id)),
            AfterSync::Suspended => {}
            AfterSync::Notify(done) => {
                // Nobody waits once the node stops.
                let _is_awaited = done.send(());
            }
        }
    }

    fn report(&self, change: impl FnOnce(&mut LocalProgress) -> bool) {
        self.progress.publish_with(|old| {
            let mut progress = LocalProgress::clone(old);
            change(&mut progress);
            Arc::new(progress)
        });
    }

    fn follow_state(&mut self) {
        let state = self.cx.replica.state();
        if !Rc::ptr_eq(&state, &self.cx.state) {
            let former = std::mem::replace(&mut self.cx.state, state);
            let before = self.groups.running.len() + self.groups.failed.len();
            self.groups.follow(&mut self.cx);
            self.receiver.deliver_early(&mut self.groups, &mut self.cx);
            self.has_changed |= before != self.groups.running.len() + self.groups.failed.len();
            if former.schema.version() != self.cx.state.schema.version() {
                self.follow_leader_data_centers(&former);
            }
        }
    }

    /// Wakes the leaders of the keyspaces that prefer another data center than in a former state.
    fn follow_leader_data_centers(&mut self, former: &ClusterState) {
        let (cx, mut tables) = (&mut self.cx, BTreeSet::new());
        if self.groups.running.is_empty() {
            return;
        }
        for keyspace in cx.state.schema.keyspaces() {
            let is_changed = (former.schema.keyspace(&keyspace.name))
                .is_some_and(|old| old.leader_data_center != keyspace.leader_data_center);
            if is_changed {
                tables.extend(keyspace.tables.values().map(|table| table.id));
            }
        }
        if tables.is_empty() {
            return;
        }
        let groups = self.groups.running.values_mut();
        for group in groups.filter(|group| tables.contains(&group.identity.table)) {
            group.returns = LeaderReturns::default();
            if maintenance::has_successor(group, cx) {
                group.wake(cx);
            }
        }
    }

    /// Wakes the followers of a node that went down, and the leaders of one that came back. A leader that has lost its majority
    /// wakes too and steps down, or it would take a write that it cannot commit while the others have a new leader.
    fn follow_down(&mut self) {
        let (cx, down) = (&mut self.cx, self.down.load());
        if Arc::ptr_eq(down, &cx.down) {
            return;
        }
        let changed = BTreeSet::from_iter(down.symmetric_difference(&cx.down).copied());
        cx.down = Arc::clone(down);
        cx.steady_at.retain(|_, at| !at.has_passed());
        let returned = changed.iter().filter(|host| !down.contains(*host));
        cx.steady_at
            .extend(returned.map(|host| (*host, Deadline::after(STEADY_AFTER))));
        for group in self
            .groups
            .running
            .values_mut()
            .filter(|_| !changed.is_empty())
        {
            let (route, leader) = (
                cx.route(group.identity),
                cx.leader_host(group.id, group.identity),
            );
            let tablet = route.tablet(group.identity.last);
            let is_concerned = if leader == Some(cx.state.local.host_id) {
                !cx.is_majority_up(tablet)
                    || (tablet.all_replicas())
                        .any(|replica| changed.contains(&replica.host) && cx.is_up(replica.host))
            } else {
                leader.is_none_or(|leader| !cx.is_up(leader))
            };
            if is_concerned {
                group.wake(cx);
            }
        }
    }

    /// Wakes the leaders that must make way: because this node is full, or because another has space again.
    fn follow_full(&mut self) {
        let (cx, full) = (&mut self.cx, self.full.load());
        if Arc::ptr_eq(full, &cx.full) {
            return;
        }
        let changed = BTreeSet::from_iter(full.symmetric_difference(&cx.full).copied());
        cx.full = Arc::clone(full);
        for group in self.groups.running.values_mut() {
            let route = cx.route(group.identity);
            let mut replicas = route.tablet(group.identity.last).all_replicas();
            if replicas.any(|replica| changed.contains(&replica.host))
                && maintenance::has_successor(group, cx)
            {
                group.wake(cx);
            }
        }
    }

    /// Wakes the leaders when the clock is outvoted, so that they make way.
    fn follow_clock(&mut self) {
        let (is_outvoted, cx) = (self.cx.clock.is_outvoted(), &mut self.cx);
        if !std::mem::replace(&mut self.was_outvoted, is_outvoted) && is_outvoted {
            for group in self.groups.running.values_mut() {
                if maintenance::has_successor(group, cx) {
                    group.wake(cx);
                }
            }
        }
    }

    fn begin_stop(&mut self, done: oneshot::Sender<()>) {
        (self.cx.is_stopping, self.on_transferred) = (true, Some(done));
        for group in self.groups.running.values_mut() {
            if maintenance::has_successor(group, &self.cx) {
                group.wake(&mut self.cx);
            }
        }
        self.tick();
    }

    fn tick(&mut self) {
        self.next_tick = Deadline::after(TICK);
        self.cx.replica.store().sync_deferred();
        if self.is_ahead && self.cx.holders.is_ready() {
            self.is_ahead = false;
            self.groups.follow_all(&mut self.cx);
        }
        let awake = Vec::from_iter(self.cx.driver.awake());
        for id in &awake {
            if let Some(group) = self.groups.running.get_mut(id) {
                maintenance::tick(group, &mut self.cx);
            }
        }
        self.cx.driver.tick(self.cx.clock.monotonic());
        let groups = awake.iter().filter_map(|id| self.groups.running.get(id));
        self.survey.tick(groups.clone(), &mut self.cx);
        self.recoveries.tick(groups, &self.cx);
        self.receiver.expire(&self.cx);
        self.report_transitions();
        if std::mem::replace(&mut self.has_changed, !awake.is_empty()) || !awake.is_empty() {
            self.limit_logs();
            self.publish_gauges(&awake);
        }
        let mut groups = self.groups.running.values();
        if self.on_transferred.is_some()
            && !groups.any(|group| {
                !group.proposals.is_empty() || maintenance::has_successor(group, &self.cx)
            })
            && let Some(done) = self.on_transferred.take()
        {
            // One who has given up takes no response.
            let _is_awaited = done.send(());
        }
    }

    /// Tells the leader of group 0 which stages the groups have completed, once that is durable.
    fn report_transitions(&mut self) {
        let (cx, mut current) = (&mut self.cx, BTreeSet::new());
        for group in self
            .groups
            .moving
            .iter()
            .filter_map(|id| self.groups.running.get(id))
        {
            let route = cx.route(group.identity);
            let tablet = route.tablet(group.identity.last);
            let Some(transition) = &tablet.transition else {
                continue;
            };
            let is_pending = tablet
                .pending_replica()
                .is_some_and(|one| one.host == cx.state.local.host_id);
            let members = cx
                .driver
                .members_at(group.id, group.applied)
                .filter(|members| !members.is_joint());
            let is_reconfigured = new_voters(tablet)
                .zip(members)
                .is_some_and(|(new, members)| new == members.voters);
            let has_streamed =
                transition.stage == TabletStage::Streaming && is_pending && group.machine.is_some();
            let report = (transition.id, is_reconfigured);
            if (has_streamed || is_reconfigured)
                && current.insert(report)
                && !self.reported.contains(&report)
            {
                let kind = if is_reconfigured {
                    AfterSync::Reconfigured
                } else {
                    AfterSync::Streamed
                };
                cx.after_sync.push(kind(transition.id));
            }
        }
        self.reported = current;
    }

    /// Compacts the longest logs when all together take too much. Those that a member is catching up with come last.
    fn limit_logs(&mut self) {
        let cx = &mut self.cx;
        let limit = length_usize(cx.replica.store().memtable_bytes() / LOG_PART);
        if cx.driver.log_bytes() <= limit {
            return;
        }
        let mut logs = Vec::from_iter(self.groups.running.values_mut().filter_map(|group| {
            let bytes = cx.driver.position(group.id)?.log_bytes;
            (bytes > 0).then(|| ((!maintenance::is_catching_up(group, cx), bytes), group))
        }));
        logs.sort_by_key(|(order, _)| *order);
        while cx.driver.log_bytes() > limit / 4 * 3
            && let Some((_, group)) = logs.pop()
        {
            maintenance::shorten_log(group, cx);
        }
    }

    /// Returns whether there are any.
    fn publish_stopped(&self) -> bool {
        let ids = self.groups.suspended.keys().chain(&self.groups.failed);
        let ids = ids.take(crate::counters::STOPPED_NAMED_MAX + 1);
        let mut stopped = self.inbox.gauges.stopped();
        stopped.clear();
        stopped.extend(ids.map(|id| Uuid::from_u128(id.0)));
        !stopped.is_empty()
    }

    fn publish_gauges(&self, awake: &[GroupId]) {
        let (groups, gauges, driver) = (&self.groups, &self.inbox.gauges, &self.cx.driver);
        let awake = awake.iter().filter_map(|id| groups.running.get(id));
        let behind = awake
            .clone()
            .flat_map(|group| maintenance::voters_behind(group, &self.cx));
        *gauges.behind() = behind.collect();
        let leaderless = awake.filter(|group| group.ticks.leaderless >= LEADERLESS_TICKS);
        for (gauge, value) in [
            (&gauges.groups, groups.running.len()),
            (&gauges.leaders, driver.leaders()),
            (&gauges.awake, driver.awake().len()),
            (&gauges.leaderless, leaderless.count()),
            (&gauges.failed, groups.failed.len()),
            (&gauges.log_bytes, driver.log_bytes()),
        ] {
            gauge.store(value as u64, Ordering::Relaxed);
        }
    }
}
