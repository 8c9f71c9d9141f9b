//! The event loop of group 0: events in, effects out. Nothing here waits, reads a clock or touches a disk.
//!
//! ```text
//! single node  Request ─► WaitForCapacity ─► Persist(entry and effects) ─► Publish, NotifyClients, Respond, Discard
//!
//! cluster      Request ─► Send(read barrier) ─► WaitForCapacity ─► Send(command), to the leader
//!              Received(entries) ─► Persist(entries) ─► Send
//!              Received(commit index) ─► Persist(effects) ─► Publish, NotifyClients, Respond, Discard
//! ```
//!
//! # Invariants
//! * A change is prepared before it is proposed: its command was applied to the newest state, its sizes are known, the commit log
//!   has capacity for it, and its space numbers are durable. Whatever can be rejected is rejected there.
//! * A command names the state that it was built from, so it may be submitted any number of times: it is applied once, or another
//!   one came first and it never is. The next state tells which.
//! * What a sole voter persists is committed: the entry and its effects are one frame of the local commit log. In a cluster the
//!   entry is persisted first, and its effects once it is committed.
//! * After `Persist` there is no way back: the frame becomes durable, or the node stops. Until then nothing else happens here, so
//!   a node whose disk is stalled falls silent, and another one becomes the leader.
//! * Spaces are discarded after the state that does not name them was published.
//!
//! # Cost
//! On a single node a change costs one frame with one sync, and what it changes in the cache and the state. In a cluster every
//! node writes two frames, and the leader makes two round trips to a quorum.

mod recovery;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use cql_types::{HostId, Uuid, WriteTime};
use node_cluster::{ClusterFeature, LocalProgress, NodeLoad};
use node_env::injected_bug;
use node_topology::JoinRequest;

use crate::changes::{LocalCommit, PendingChanges, Started};
use crate::command::Command;
use crate::context::Context;
use crate::error::{FatalError, LogRegression, RaftTimeout};
use crate::event::{Effect, Event, Output};
use crate::join_wait::{LATE_REQUEST, SeedProgress, SeedReason, asks_why, with_group};
use crate::message::{Body, Load, Message, Rejected, Status};
use crate::options::RelayOptions;
use crate::peers::{DOWN_TICKS, PeerCheck, Peers, other_nodes};
use crate::raft_group::{NO_GROUP, RaftGroup};
use crate::relays::{Leadership, Relays};
use crate::request::ChangeOutcome;
use crate::snapshot::receiver::{AwaitingSnapshot, InstallStep, SnapshotReceiver};
use crate::snapshot::sender::SnapshotSender;
use crate::state_id::write_time;
use crate::state_machine::{Batch, StateMachine, Update, entries_max};
use crate::status::{STATUS_TICKS, StatusReporter};
use crate::time::Now;
use crate::topology_coordinator::{
    TopologyCoordinator, announce_members, handle_join_request, rejection_of,
};

/// A forwarded command whose time is so far ahead, in µs, is dropped: all later states would have its times.
const CLOCK_AHEAD_MAX_MICROS: i64 = 10_000_000;

/// A frame on its way to the disk.
#[derive(Debug)]
struct PendingPersist {
    /// The last write of the Raft driver in it.
    write: Option<u64>,
    /// The applied index once it is durable.
    index: u64,
    update: Option<Update>,
}

/// Group 0 on this node: routes events to its parts, and has their rows persisted.
pub(crate) struct Group0 {
    raft: RaftGroup,
    machine: StateMachine,
    peers: Peers,
    changes: PendingChanges,
    coordinator: TopologyCoordinator,
    snapshot_receiver: SnapshotReceiver,
    snapshot_sender: SnapshotSender,
    status: StatusReporter,
    relays: Relays,
    seed_reason: SeedReason,
    seed_progress: SeedProgress,
    /// Messages whose entries wait for the next frame.
    inbox: VecDeque<(HostId, Bytes)>,
    persisting: Option<PendingPersist>,
    out: Output,
    /// The start time of this run.
    start: i64,
    now: Now,
}

impl Group0 {
    /// Starts by persisting the frame of `machine`, and publishing `first`.
    pub(crate) fn start(
        raft: RaftGroup,
        machine: StateMachine,
        peers: Peers,
        changes: PendingChanges,
        awaiting: Option<AwaitingSnapshot>,
        first: Update,
        now: WriteTime,
    ) -> Result<(Self, Vec<Effect>), FatalError> {
        let mut group0 = Self {
            raft,
            machine,
            peers,
            changes,
            coordinator: TopologyCoordinator::default(),
            snapshot_receiver: SnapshotReceiver::new(awaiting, now.0),
            snapshot_sender: SnapshotSender::default(),
            status: StatusReporter::default(),
            relays: Relays::default(),
            seed_reason: SeedReason::default(),
            seed_progress: SeedProgress::default(),
            inbox: VecDeque::new(),
            persisting: None,
            out: Output::default(),
            start: now.0,
            now: Now {
                tick: 0,
                local: now,
                corrected: None,
                is_outvoted: false,
            },
        };
        group0.poll_raft()?;
        group0.persist(Some(first), group0.machine.applied(), None)?;
        let effects = group0.take_effects();
        Ok((group0, effects))
    }

    /// Handles an event, at `now` by the node's clock.
    pub(crate) fn step(&mut self, event: Event, now: WriteTime) -> Vec<Effect> {
        self.now.local = now;
        let handled = self.handle(event).and_then(|()| self.advance());
        let effects = self.take_effects();
        handled.map_or_else(|error| vec![Effect::Fatal(error)], |()| effects)
    }

    /// See [`Now::corrected`].
    pub(crate) fn set_corrected_time(&mut self, corrected: Option<WriteTime>) {
        self.now.corrected = corrected;
    }

    /// Sets whether the other nodes have outvoted the node's clock.
    pub(crate) fn set_outvoted(&mut self, is_outvoted: bool) {
        self.now.is_outvoted = is_outvoted;
    }

    /// Sets the bound on the conditional updates that this node has applied as the only replica.
    pub(crate) fn set_ballot_floor(&mut self, floor: WriteTime) {
        self.coordinator.set_ballot_floor(floor);
    }

    /// Sets after how many ticks of silence a node is down.
    pub(crate) fn set_down_ticks(&mut self, ticks: u64) {
        self.peers.down_ticks = ticks;
    }

    /// Sets when the cluster has relays, and how many.
    pub(crate) fn set_relay_options(&mut self, options: RelayOptions) {
        self.relays.options = options;
    }

    /// The relays. In recovery mode there are none, because its decisions rest on who hears whom.
    pub(crate) fn relays(&self) -> BTreeSet<HostId> {
        let hosts = self.relays.hosts().iter().copied();
        hosts.filter(|_| !self.is_suspended()).collect()
    }

    /// Whether there are other nodes.
    pub(crate) fn has_peers(&self) -> bool {
        self.snapshot_receiver.is_awaiting() || self.machine.has_peers()
    }

    /// Whether ticks are needed: a node that is left alone may still have transitions to end.
    pub(crate) fn needs_ticks(&self) -> bool {
        self.has_peers() || self.machine.state().has_topology_work()
    }

    /// Changes whenever this node or the seed of its join applies an entry, or it receives a chunk of a snapshot.
    pub(crate) fn progress(&self) -> impl PartialEq + use<> {
        (
            self.machine.applied(),
            self.snapshot_receiver.chunks(),
            self.seed_progress.advanced_at,
        )
    }

    /// Lets a node that has no group 0 tables yet ask another member.
    pub(crate) fn set_join_contact(&mut self, member: HostId) {
        if let Some(awaiting) = &mut self.snapshot_receiver.awaiting
            && awaiting.old.is_none()
        {
            awaiting.contacts = [member].into();
        }
    }

    /// The error for an operation that has timed out.
    pub(crate) fn timeout(&self, operation: &str) -> RaftTimeout {
        self.raft.timeout(operation)
    }

    /// The leader, if it is known and up.
    pub(crate) fn leader(&self) -> Option<HostId> {
        let member = self.raft.leader().filter(|_| !self.is_suspended())?;
        let host = self.peers.host(member)?;
        // A learner starts no election, so Raft remembers a dead leader forever.
        let ticks = self.peers.down_ticks.max(DOWN_TICKS);
        let is_local = host == self.machine.state().local.host_id;
        (is_local || !self.peers.is_silent(host, self.now.tick, ticks)).then_some(host)
    }

    /// Whether the leader acts as one. A learner that cannot reach a new leader still names the old
    /// one, whose statuses keep coming.
    pub(crate) fn is_led(&self) -> bool {
        let (local, tick) = (self.machine.state().local.host_id, self.now.tick);
        self.leader()
            .is_some_and(|host| host == local || self.peers.sends_raft(host, tick))
    }

    /// `None` before the node is a member.
    #[cfg(test)]
    pub(crate) fn status(&self) -> Option<node_raft::GroupStatus> {
        self.raft.status()
    }

    /// Appends a command without any check.
    #[cfg(test)]
    pub(crate) fn add_command(&mut self, command: Bytes) {
        self.raft.append(command);
    }

    fn take_effects(&mut self) -> Vec<Effect> {
        self.out.take(|to, body| {
            let message = Message {
                group: self.raft.id,
                start: self.start,
                applied: self.machine.applied(),
                known: self.peers.applied(to),
                body,
            };
            message.encode()
        })
    }

    /// Lends the parts that changes work with.
    fn split(&mut self) -> (&mut TopologyCoordinator, &mut PendingChanges, Context<'_>) {
        let cx = Context {
            raft: &mut self.raft,
            machine: &mut self.machine,
            peers: &self.peers,
            out: &mut self.out,
            now: self.now,
            is_awaiting_snapshot: self.snapshot_receiver.is_awaiting(),
            is_installing_snapshot: self.snapshot_receiver.is_installing(),
        };
        (&mut self.coordinator, &mut self.changes, cx)
    }

    fn with_changes<T>(
        &mut self,
        call: impl FnOnce(&mut PendingChanges, &mut Context<'_>) -> T,
    ) -> T {
        let (_, changes, mut cx) = self.split();
        call(changes, &mut cx)
    }

    fn handle(&mut self, event: Event) -> Result<(), FatalError> {
        assert!(
            self.persisting.is_none() || matches!(event, Event::Persisted),
            "{event:?} while a frame is being persisted"
        );
        match event {
            Event::Request(request) => self.on_request(request)?,
            Event::SpaceAllocated(space) => {
                self.machine.spaces.on_allocated(space);
                self.with_changes(PendingChanges::on_space_allocated);
            }
            Event::CapacityAvailable => {
                if let Some(commit) = self.with_changes(PendingChanges::on_capacity) {
                    self.commit_locally(commit)?;
                }
            }
            Event::Rejected(rejection) => {
                self.with_changes(|changes, cx| changes.on_rejected(rejection, cx));
            }
            Event::Persisted => self.on_persisted()?,
            Event::Discarded(dead) => self.machine.on_discarded(dead, self.now)?,
            Event::Drained(version) => {
                self.coordinator.on_drained(version);
                self.report_progress();
            }
            Event::Progress(progress) => {
                self.coordinator
                    .on_progress(LocalProgress::clone(&progress));
                self.report_progress();
            }
            Event::Load(load) => self.report_load(&load),
            Event::Tick | Event::Received(_) if self.is_suspended() => {}
            Event::Tick => self.on_tick(),
            Event::Received(messages) => self.inbox.extend(messages),
        }
        Ok(())
    }

    /// Tells the leader at once what an open barrier waits for.
    fn report_progress(&mut self) {
        let state = self.machine.state();
        if !self.snapshot_receiver.is_awaiting() && state.has_topology_work() {
            self.coordinator.wake();
            // Whoever waits for a truncation needs it too.
            let to = self.leader().filter(|_| state.topology.requests.is_empty());
            self.send_status(to);
        }
    }

    fn send_status(&mut self, to: Option<HostId>) {
        let report = self.coordinator.local_report(self.machine.state());
        self.relays.awaits_all_nodes = self.changes.awaits_all_nodes();
        self.status
            .send(to, &self.relays, &self.machine, report, &mut self.out);
    }

    /// The leader that Raft knows of, which may be down.
    fn raft_leader(&self) -> Option<HostId> {
        self.peers.host(self.raft.leader()?)
    }

    fn choose_relays(&mut self) {
        let voters = self.raft.members.all_voters().into_iter();
        let raft = Leadership {
            leader: self.raft_leader(),
            is_leader_up: self.leader().is_some(),
            voters: voters
                .filter_map(|member| self.peers.host(member))
                .collect(),
        };
        let (state, obstacles) = (self.machine.state(), self.coordinator.obstacles());
        self.relays
            .choose(state, raft, &self.peers, obstacles, self.now.tick);
    }

    fn report_load(&mut self, load: &NodeLoad) {
        let state = self.machine.state();
        if state.feature_enabled(ClusterFeature::TabletMigration) {
            let hosts = other_nodes(state).filter(|host| self.relays.gets_load(*host));
            hosts.for_each(|host| self.out.send(host, Body::Load(load.into())));
        }
        self.relays
            .keep_load(state.local.host_id, load.into(), self.now.tick);
        self.status.load = Some(load.into());
        self.out
            .push(Effect::PublishLoad(state.local.host_id, load.clone()));
    }

    fn on_tick(&mut self) {
        self.now.tick += 1;
        let (tick, state) = (self.now.tick, self.machine.state());
        if let Some(awaiting) = &mut self.snapshot_receiver.awaiting {
            if self.raft.id == NO_GROUP
                && let Some(contact) = awaiting.next_contact()
            {
                let (versions, now) = (&self.machine.versions, self.now.for_peers());
                let request = JoinRequest {
                    asks_why: asks_why(tick),
                    ..JoinRequest::new(&state.local, versions.release, versions.features, now)
                };
                self.out.send(contact, Body::Join(request));
            }
        } else if tick.is_multiple_of(STATUS_TICKS) {
            self.raft.set_down(self.peers.down(state, tick));
            self.choose_relays();
            self.send_status(None);
            if self.relays.relies_on_leader() {
                self.coordinator.forget_reports();
            } else {
                let (coordinator, _, mut cx) = self.split();
                coordinator.publish_obstacles(&mut cx);
            }
        } else if self.relays.is_outdated(self.raft_leader(), tick) {
            self.choose_relays();
            self.send_status(None);
        }
        self.raft.tick(tick);
        self.with_changes(PendingChanges::on_tick);
        self.snapshot_sender.on_tick(tick);
        self.snapshot_receiver
            .on_tick(&mut self.raft, &mut self.out, tick);
        self.coordinator.wake();
    }

    /// Does all that can be done without another event.
    fn advance(&mut self) -> Result<(), FatalError> {
        while self.persisting.is_none() && !self.is_suspended() {
            self.receive_batch()?;
            let (coordinator, changes, mut cx) = self.split();
            coordinator.poll(changes, &mut cx);
            self.poll_raft()?;
            // A command is sure to fit in a frame with its own entry, not with those of others.
            let is_full = || self.machine.frame.bytes() > entries_max(self.machine.frame_max);
            if self.raft.has_unpersisted() && is_full() {
                return self.persist_log();
            }
            self.with_changes(PendingChanges::poll_barrier);
            if self.with_changes(PendingChanges::retry_if_superseded)?
                || self.start_next_change()?
                || self.raft.take_wanted_snapshot(self.machine.applied())
                || self.apply()?
            {
                continue;
            }
            if self.raft.has_unpersisted() || self.machine.has_many_rows() {
                return self.persist_log();
            }
            if self.inbox.is_empty() {
                break;
            }
        }
        Ok(())
    }

    fn poll_raft(&mut self) -> Result<(), FatalError> {
        while !self.is_suspended()
            && let Some(ready) =
                self.raft
                    .poll(&mut self.machine, &self.peers, &mut self.out, self.now)?
        {
            for offer in ready.snapshot_offers {
                match self.peers.host(offer.from) {
                    Some(host) => self.fetch_snapshot(host, offer.snapshot.index),
                    None => self.raft.on_snapshot_failed(),
                }
            }
            for (ticket, result) in ready.responses {
                self.with_changes(|changes, cx| {
                    changes.on_raft_response(ticket, result.is_ok(), cx)
                });
            }
        }
        Ok(())
    }

    fn fetch_snapshot(&mut self, from: HostId, min_index: u64) {
        self.snapshot_receiver
            .fetch_from(from, min_index, &mut self.out, self.now.tick);
    }

    /// Returns whether a change was started.
    fn start_next_change(&mut self) -> Result<bool, FatalError> {
        match self.with_changes(PendingChanges::start_next) {
            Started::Nothing => return Ok(false),
            Started::Change => {}
            Started::Snapshot => {
                self.raft
                    .compact_all(&mut self.machine, self.peers.hosts(), self.now)?;
                let update = Update {
                    outcome: Some(ChangeOutcome::default()),
                    ..self.machine.unchanged()
                };
                self.persist(Some(update), self.machine.applied(), None)?;
            }
        }
        Ok(true)
    }

    /// Persists the next part of a snapshot, or else the effects of committed entries. Returns whether there were any.
    fn apply(&mut self) -> Result<bool, FatalError> {
        let (machine, raft, now) = (&mut self.machine, &mut self.raft, self.now);
        let (update, index) =
            match self
                .snapshot_receiver
                .install(machine, raft, &mut self.peers, now)?
            {
                Some(InstallStep::Partial) => (None, machine.applied()),
                Some(InstallStep::Complete(update, index)) => (Some(*update), index),
                Some(InstallStep::NeedsSpace) => {
                    machine.spaces.request(&mut self.out, now.tick);
                    return Ok(false);
                }
                None => {
                    let batch = machine.apply_committed(&mut raft.committed, &mut self.out, now)?;
                    let Some(Batch { index, mut update }) = batch else {
                        return Ok(false);
                    };
                    if let Some(update) = &mut update {
                        update.outcome = self.changes.on_applied(update.state_id, index);
                    }
                    (update.or_else(|| Some(machine.unchanged())), index)
                }
            };
        self.persist(update, index, None)?;
        Ok(true)
    }

    /// Appends a command of a sole voter, and persists the entry and its effects in one frame.
    fn commit_locally(&mut self, commit: LocalCommit) -> Result<(), FatalError> {
        let (prepared, applied) = (*commit.prepared, self.machine.applied());
        self.raft.append_local(prepared.command.clone())?;
        self.machine.frame = prepared.frame;
        self.poll_raft()?;
        let update = Update {
            outcome: commit.outcome,
            ..Update::new(prepared.applied, Some(prepared.new_state_id))
        };
        let (index, bytes) = self.persist(Some(update), applied, Some(&prepared.command))?;
        assert_eq!(index, applied + 1, "the effects are not those of the entry");
        let reserved = prepared.bytes;
        assert!(
            bytes <= reserved,
            "a frame of {bytes} bytes exceeds the {reserved} reserved"
        );
        Ok(())
    }

    /// Persists the writes of the Raft driver, without a new state.
    fn persist_log(&mut self) -> Result<(), FatalError> {
        self.persist(None, self.machine.applied(), None).map(drop)
    }

    /// Seals the frame, which applies the entries up to `index`, and the local `command` if one is given. Returns the index that
    /// it applies in the end, and its size.
    fn persist(
        &mut self,
        mut update: Option<Update>,
        index: u64,
        command: Option<&Bytes>,
    ) -> Result<(u64, usize), FatalError> {
        let (write, index) = self.raft.take_unpersisted(index, command);
        let at = self.machine.clock.next(self.now.local);
        let is_awaiting = self.snapshot_receiver.is_awaiting();
        // A snapshot brings its own applied index and members.
        let is_snapshot = update
            .as_ref()
            .is_some_and(|update| update.snapshot.is_some());
        if !is_awaiting && !is_snapshot && (update.is_some() || index > self.machine.applied()) {
            let (hosts, frame) = (self.peers.hosts(), &mut self.machine.frame);
            self.raft.write_applied(index, hosts, frame, at)?;
        }
        let frame = self.machine.seal_frame(at, self.now)?;
        if let Some(update) = &mut update {
            update.applied.state.system_cache = Arc::new(if is_awaiting && !is_snapshot {
                frame.system_cache().without_group0()
            } else {
                frame.system_cache().clone()
            });
        }
        self.persisting = Some(PendingPersist {
            write,
            index,
            update,
        });
        let bytes = frame.bytes();
        self.out.push(Effect::Persist(frame));
        Ok((index, bytes))
    }

    fn on_persisted(&mut self) -> Result<(), FatalError> {
        let Some(PendingPersist {
            write,
            index,
            update,
        }) = self.persisting.take()
        else {
            unreachable!("no frame is being persisted")
        };
        let has_advanced = index > self.machine.applied();
        self.machine.advance(index);
        if has_advanced {
            self.coordinator.wake();
        }
        let mut snapshot = None;
        if let Some(mut update) = update {
            let (old, new) = (
                &self.machine.state().topology,
                &update.applied.state.topology,
            );
            // The first state is its own predecessor, and its nodes are not registered yet.
            if !old.nodes.is(&new.nodes) || update.applied.state.version <= 1 {
                self.peers.on_topology(old, new, self.now.tick);
                announce_members(old, new, &mut self.out);
            }
            // A new version is reported when the shards have drained the old one; a fence alone makes none.
            let is_fence = old.version == new.version && old.fence_version != new.fence_version;
            snapshot = update.snapshot.take();
            self.machine.publish(update, &mut self.out);
            if is_fence && self.machine.state().tablets.has_transitions() {
                self.report_progress();
            }
        }
        if let Some(write) = write {
            self.raft.on_persisted(write);
        }
        if let Some(snapshot) = snapshot {
            let local = self.machine.state().local.host_id;
            self.changes.on_snapshot_installed();
            self.snapshot_receiver
                .on_installed(snapshot, local, &mut self.raft)?;
        } else if has_advanced {
            // The driver hands entries out before it hears that they are applied.
            self.poll_raft()?;
            self.raft.on_applied(index);
        }
        self.poll_raft()?;
        if !self.snapshot_receiver.is_awaiting() {
            self.raft
                .compact_if_due(&mut self.machine, self.peers.hosts(), self.now)?;
        }
        Ok(())
    }

    /// Handles the next messages, as many as share a frame. An invalid one is dropped: everything that matters is sent again.
    fn receive_batch(&mut self) -> Result<(), FatalError> {
        let mut received = 0;
        while received <= entries_max(self.machine.frame_max)
            && let Some((from, bytes)) = self.inbox.pop_front()
        {
            received += bytes.len();
            match Message::decode(&bytes) {
                Ok(message) => {
                    if self.check_group(from, &message) && self.check_sender(from, &message) {
                        self.dispatch(from, message)?;
                    }
                }
                Err(error) => tracing::debug!(%from, %error, "dropping an invalid group 0 message"),
            }
        }
        Ok(())
    }

    /// Whether a message belongs to this group, and this node has all that its sender has seen it apply.
    fn check_group(&mut self, from: HostId, message: &Message) -> bool {
        let (group, known, applied) = (message.group, message.known, self.machine.applied());
        if group == NO_GROUP || self.raft.id == NO_GROUP {
            return true;
        }
        if group != self.raft.id {
            tracing::debug!(%from, %group, "dropping a message of another Raft group");
            return false;
        }
        if let Some(awaiting) = &mut self.snapshot_receiver.awaiting {
            awaiting.on_member_message(from, known);
        } else if known > applied && self.rejects_stale_disks() {
            self.out.push(Effect::StaleDataDirectory(LogRegression {
                witness: from,
                known,
                applied,
            }));
            return false;
        }
        true
    }

    /// Whether the sender of a message may take part.
    fn check_sender(&mut self, from: HostId, message: &Message) -> bool {
        let (start, applied, body) = (message.start, message.applied, &message.body);
        let topology = &self.machine.state().topology;
        if topology
            .nodes
            .get(&from)
            .is_some_and(|node| node.is_excluded)
        {
            if !matches!(body, Body::Rejected(_)) {
                self.out
                    .send(from, rejection_of(from, self.machine.state()));
            }
            return false;
        }
        if self.peers.has_advanced(from, start, applied)
            && !injected_bug!(self.machine.bugs, AwaitLostSnapshotResponse)
        {
            // Its response to an offered snapshot may be lost: a leader would then send it nothing for ten seconds.
            self.raft.on_snapshot_delivered(from);
        }
        self.peers.evict_unknown_peers(topology);
        match self.peers.check(from, start, applied, self.now.tick) {
            PeerCheck::Accept => true,
            PeerCheck::EarlierRun => false,
            // It may fetch a snapshot, after which it counts again.
            PeerCheck::LogRegressed if matches!(body, Body::Join(_) | Body::SnapshotRequest(_)) => {
                true
            }
            PeerCheck::LogRegressed if !self.rejects_stale_disks() => true,
            PeerCheck::LogRegressed => {
                tracing::error!(%from, applied, "the applied index of a node has regressed; ignoring it until it installs a snapshot");
                false
            }
        }
    }

    fn rejects_stale_disks(&self) -> bool {
        !injected_bug!(self.machine.bugs, AcceptStaleDataDirectory)
    }

    fn dispatch(&mut self, from: HostId, message: Message) -> Result<(), FatalError> {
        let (state, now) = (self.machine.state(), self.now);
        let is_joining = !state.topology.is_member(state.local.host_id);
        let has_tables = !self.snapshot_receiver.is_awaiting();
        let is_same_group = message.group == self.raft.id;
        let is_member = is_same_group && has_tables;
        match message.body {
            Body::Join(request) => self.on_join_request(from, request),
            Body::Waiting(reason) => {
                self.seed_reason.0 = Some((reason, now.tick));
                self.seed_progress.record(message.applied, now.tick);
            }
            // One message cannot tell a delay from a clock that is behind, but a round trip can.
            Body::Rejected(rejected) if rejected.may_be_delayed(now.for_peers()) => {
                self.seed_reason.0 = Some((LATE_REQUEST.to_owned(), now.tick));
            }
            Body::Rejected(rejected)
                if rejected.is_temporary
                    && (state.local.join.waits || self.seed_progress.is_advancing(now.tick)) =>
            {
                self.seed_reason.0 = Some((rejected.reason, now.tick));
            }
            Body::Admitted if self.raft.id == NO_GROUP => {
                self.raft.id = message.group;
                self.fetch_snapshot(from, 0);
            }
            // A member that has lost its group 0 tables counts as joining too, but it has data.
            Body::Rejected(Rejected {
                reason,
                has_left: true,
                ..
            }) if is_joining
                && self
                    .snapshot_receiver
                    .awaiting
                    .as_ref()
                    .is_none_or(|awaiting| awaiting.old.is_none()) =>
            {
                return Err(FatalError::JoinAborted(from, reason));
            }
            Body::Rejected(Rejected { reason, .. }) if is_joining => {
                return Err(FatalError::JoinRejected(from, reason));
            }
            Body::Rejected(Rejected { has_left: true, .. }) if is_member => {
                if state.topology.is_normal(state.local.host_id) {
                    return Err(FatalError::Removed);
                }
                self.out.push(Effect::Left);
            }
            Body::Load(load) if is_member => self.on_load(from, load),
            Body::RelayedLoad(host, load) if is_member => {
                self.on_load(HostId(Uuid::from_u128(host)), load);
            }
            Body::SnapshotChunk(chunk) if is_same_group => {
                let (raft, machine, out) = (&mut self.raft, &mut self.machine, &mut self.out);
                self.snapshot_receiver
                    .on_chunk(from, &chunk, raft, machine, out, now)?;
            }
            Body::SnapshotRequest(request) if is_member => {
                let (sender, raft) = (&mut self.snapshot_sender, &mut self.raft);
                if let Some(chunk) =
                    sender.handle_request(from, &request, raft, &self.machine, now.tick)
                {
                    self.out.send(from, Body::SnapshotChunk(chunk));
                }
            }
            Body::Raft(message) if is_member => {
                self.peers.record_raft(from, now.tick);
                self.raft.receive(from, message);
            }
            Body::Propose(command) if is_member => self.on_forwarded_command(from, command),
            Body::Status(status) if is_member => self.on_status(from, status),
            Body::Admitted
            | Body::Rejected(_)
            | Body::SnapshotChunk(_)
            | Body::SnapshotRequest(_)
            | Body::Raft(_)
            | Body::Propose(_)
            | Body::Status(_)
            | Body::Load(_)
            | Body::RelayedLoad(..) => {}
        }
        Ok(())
    }

    fn on_join_request(&mut self, from: HostId, request: JoinRequest) {
        let asks_why = request.asks_why;
        let reason = if self.snapshot_receiver.is_awaiting() {
            Some("that node is still fetching the group 0 tables itself".to_owned())
        } else {
            self.with_changes(|changes, cx| handle_join_request(from, request, changes, cx))
        };
        if let Some(reason) = reason.filter(|_| asks_why) {
            let reason = self.with_group(&reason);
            self.out.send(from, Body::Waiting(reason));
        }
    }

    fn with_group(&self, reason: &str) -> String {
        let state = self.machine.state();
        let down = self.peers.down(state, self.now.tick);
        with_group(reason, &state.topology, self.leader(), down)
    }

    /// What this node waits for while it joins. It has no topology at first, so `name` names the nodes that it asks.
    pub(crate) fn join_wait(&self, name: impl Fn(HostId) -> String) -> String {
        let Some(awaiting) = &self.snapshot_receiver.awaiting else {
            return self.with_group("the leader has yet to make this node a member");
        };
        match awaiting.contacts.front().map(|host| name(*host)) {
            None => "this node knows no member, and waits for one to connect to it".to_owned(),
            Some(seed) if self.raft.id == NO_GROUP => {
                self.seed_reason.describe(&seed, self.now.tick)
            }
            Some(member) => format!("node {member} has yet to send the schema and the topology"),
        }
    }

    fn on_forwarded_command(&mut self, from: HostId, command: Bytes) {
        match Command::decode(&command) {
            Ok(decoded) => {
                let limit = self.machine.clock.next(self.now.local).0 + CLOCK_AHEAD_MAX_MICROS;
                if write_time(decoded.new_state_id).0 > limit {
                    tracing::warn!(%from, "dropping a group 0 command: the clock of its node is far ahead");
                } else {
                    self.raft.append(command);
                }
            }
            Err(error) => tracing::warn!(%from, %error, "dropping an invalid group 0 command"),
        }
    }

    fn on_load(&mut self, host: HostId, load: Load) {
        if self.machine.state().topology.is_member(host) {
            self.status.loads_known.insert(host);
            self.relays.keep_load(host, load.clone(), self.now.tick);
            self.out.push(Effect::PublishLoad(host, load.into()));
        }
    }

    fn on_status(&mut self, from: HostId, mut status: Status) {
        if status.wants_status && !self.relays.gets_status(from) {
            self.send_status(Some(from));
        }
        let (state, tick) = (self.machine.state(), self.now.tick);
        if let Some(summary) = status.summary.take()
            && let Some(texts) =
                self.relays
                    .on_summary((from, summary), state, &mut self.peers, tick)
        {
            self.coordinator.set_obstacles(texts, &mut self.out);
        }
        for (host, load) in self.relays.loads_for(&status) {
            self.out.send(from, Body::RelayedLoad(host, load));
        }
        if self.status.has_diverged(&status) {
            let (state, local) = (Uuid::from_u128(status.state), state.local.host_id);
            tracing::error!(%from, %local, %state, "group 0 tables have diverged: two nodes have different digests for one state");
        }
        if let Some(load) = self.status.load.as_ref().filter(|_| status.lacks_load) {
            self.out.send(from, Body::Load(load.clone()));
        }
        if state.topology.nodes.contains_key(&from) {
            self.coordinator.on_report(from, status.into(), state);
        }
    }
}
