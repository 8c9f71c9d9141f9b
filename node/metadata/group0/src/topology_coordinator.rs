//! The topology coordinator: handles join requests on every member, and takes the next topology step on the leader.
//!
//! [`node_topology`] decides; this gathers its inputs and queues the changes.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::{HostId, WriteTime};
use node_cluster::{ClusterNode, ClusterState, LocalProgress, NodeMap, Topology};
use node_env::injected_bug;
use node_raft::{GroupStatus, Members};
use node_topology::{
    JoinRejection, JoinRequest, JoinStatus, LeaderView, NodeReport, Obstacle, StageChange, Step,
    TabletStep, TransitionView, check_join, member_id, next_step, next_tablet_step, obstacles,
};
use system_tables::types::{NodeRequest, NodeState, TabletStage};

use crate::changes::PendingChanges;
use crate::context::Context;
use crate::event::{Effect, Output};
use crate::message::Body;
use crate::recovery::markers::UpgradeState;
use crate::request::{ChangeKind, ChangeRequest, Requester};
use crate::status::STATUS_TICKS;
use crate::time::{Now, duration};

/// A voter that is silent for so many ticks is replaced, if another node can vote: a restart is shorter.
const UNREACHABLE_TICKS: u64 = 100;

/// A join is aborted after its node was silent for so many ticks: a quarter of an hour.
const ABANDONED_TICKS: u64 = 9_000;

/// The timeout of a step. After it the leader decides again.
const STEP_TICKS: u64 = 100;

/// Join requests are dropped while so many changes are queued; their nodes retry.
const QUEUE_MAX: usize = 16;

/// A learner has caught up if it lacks at most so many entries.
const LAG_MAX: u64 = 16;

/// A barrier stops waiting for requests after so many ticks, and fences them off.
const DRAIN_TICKS: u64 = 100;

/// A tablet is not moved to a node that has been silent for so many ticks.
const LONG_DOWN_TICKS: u64 = 600;

/// While other streams go on, those that end within so many ticks advance together: every step costs all nodes a command.
const STREAM_END_TICKS: u64 = 5;

/// The leader warns of transitions that have waited so long, and as often.
const WARNING_TICKS: u64 = 600;

/// What a node is told that cannot replace its former self without a quorum.
const NO_QUORUM: &str = "a member has its node_name, and group 0 has no quorum to replace that member. Start the nodes that are down, \
    or start this node with its former data directory. If that is impossible, `nodetool recover --all` on a live node shows which writes \
    may be lost, and how to go on";

/// The state of the coordinator on this node.
#[derive(Debug, Default)]
pub(crate) struct TopologyCoordinator {
    /// This node's part in barriers and transitions.
    local: NodeReport,
    /// That of all nodes. Every member follows them, or in a large cluster every relay, so that a new leader need not ask.
    reports: BTreeMap<HostId, NodeReport>,
    /// The tick at which this node has applied the versions that began the current stages.
    applied_at: BTreeMap<i64, u64>,
    /// What was published last.
    obstacles: Vec<String>,
    /// Until this tick, tablets whose stream has ended wait for others.
    gathers_streams_until: u64,
    /// Whether something has happened that may allow a step.
    is_woken: bool,
    /// On the leader, the live members whose reports are behind its topology. Until the last of
    /// them has reported, only ticks and commands make it look for a step.
    awaited: BTreeSet<HostId>,
    /// The tick, nodes and members with which the leader last found no step of the topology.
    settled: Option<(u64, NodeMap<ClusterNode>, Members)>,
}

/// Whether a node has drained the versions before that of a state, and has applied its fence.
fn has_caught_up(report: &NodeReport, state: &ClusterState) -> bool {
    let topology = &state.topology;
    // A report names the fence only while tablets are in transition.
    report.oldest_version >= topology.version
        && (report.fence_version >= topology.fence_version || !state.tablets.has_transitions())
}

impl TopologyCoordinator {
    /// This node's report in a state, at a time behind all its writes.
    pub(crate) fn local_report(&mut self, state: &ClusterState) -> &NodeReport {
        let topology = &state.topology;
        (self.local.version, self.local.fence_version) = (topology.version, topology.fence_version);
        &self.local
    }

    /// See [`NodeReport::write_time`].
    pub(crate) fn set_ballot_floor(&mut self, floor: WriteTime) {
        self.local.write_time = floor.0;
    }

    /// No local shard uses a version before this one any more.
    pub(crate) fn on_drained(&mut self, version: i64) {
        let old = self.local.oldest_version;
        assert!(
            version >= old,
            "drained version regression {old} -> {version}"
        );
        self.local.oldest_version = version;
    }

    pub(crate) fn on_progress(&mut self, progress: LocalProgress) {
        self.local.progress = progress;
    }

    /// Messages come in any order, but a node's versions only grow.
    pub(crate) fn on_report(&mut self, host: HostId, report: NodeReport, state: &ClusterState) {
        let known = self.reports.entry(host).or_default();
        let is_news = report != *known;
        if report.version == 0
            || (report.version, report.fence_version) >= (known.version, known.fence_version)
        {
            *known = report;
        }
        if has_caught_up(known, state) {
            self.awaited.remove(&host);
        }
        // A look at all transitions after each report would cost the square of the cluster's size.
        self.is_woken |= is_news && self.awaited.is_empty() && state.has_topology_work();
    }

    /// Makes the next [`poll`](Self::poll) look for a step.
    pub(crate) fn wake(&mut self) {
        self.is_woken = true;
    }

    /// Takes the next step, if this member is the leader and no other step is in flight.
    pub(crate) fn poll(&mut self, changes: &mut PendingChanges, cx: &mut Context<'_>) {
        let is_stepping =
            |kind: &ChangeKind| matches!(kind, ChangeKind::Step(_) | ChangeKind::AdvanceTablets(_));
        if !self.is_woken || cx.is_awaiting_snapshot || changes.contains(is_stepping) {
            return;
        }
        self.is_woken = false;
        let has_work = cx.machine.has_peers() || cx.machine.state().has_topology_work();
        let Some(status) = cx.raft.leader_status().filter(|_| has_work) else {
            (self.awaited, self.settled) = (BTreeSet::new(), None);
            return;
        };
        self.refresh(cx);
        let state = cx.machine.state();
        let is_behind = |host: &HostId| {
            let report = self.reports.get(host);
            !report.is_some_and(|report| has_caught_up(report, state))
        };
        let live = cx.peers.live_members(state, cx.now.tick);
        self.awaited = live.filter(is_behind).collect();
        let step = self.next_topology_step(status, cx);
        if let Some(Step::Topology(step)) = step {
            let description = step.to_string();
            return changes.enqueue(request(ChangeKind::Step(step), description, cx.now));
        }
        // A truncation waits until the newest version is drained, so no newer one is made meanwhile.
        if state.tablets.has_transitions()
            && state.topology.requests.is_empty()
            && let Some(step) = self.next_tablet_step(cx)
        {
            let description = format!("advance {} tablet transitions", step.changes.len());
            changes.enqueue(request(
                ChangeKind::AdvanceTablets(step),
                description,
                cx.now,
            ));
        }
        // If it is rejected, the next tick finds it again.
        match step {
            Some(Step::Members(steps)) => cx.raft.change_members(steps),
            Some(Step::TransferLeadership(successor)) => cx.raft.transfer_leadership_to(successor),
            Some(Step::Topology(_)) | None => {}
        }
    }

    /// The many commands of tablets change nothing that this depends on, so while the nodes and the
    /// members stay the same, it is decided once in a tick.
    fn next_topology_step(&mut self, status: GroupStatus, cx: &Context<'_>) -> Option<Step> {
        let (state, peers, tick) = (cx.machine.state(), cx.peers, cx.now.tick);
        let topology = &*state.topology;
        let is_settled = self.settled.as_ref().is_some_and(|(at, nodes, members)| {
            *at == tick && nodes.is(&topology.nodes) && *members == status.members
        });
        if is_settled && topology.requests.is_empty() {
            return None;
        }
        let caught_up = status.peers.iter().filter(|peer| {
            peer.is_active && peer.matched > 0 && peer.matched + LAG_MAX >= status.last_index
        });
        let versions = peers.live_members(state, tick).map(|host| {
            self.reports
                .get(&host)
                .map_or(0, |report| report.oldest_version)
        });
        let ready = self
            .reports
            .iter()
            .filter(|(_, report)| report.progress.is_ready_to_leave);
        let view = LeaderView {
            oldest_version: versions.fold(self.local.oldest_version, Ord::min),
            ready_to_leave: ready.map(|(host, _)| *host).collect(),
            members: &status.members,
            keeps_voters: cx.machine.upgrade != UpgradeState::PostRaft,
            leader: status.member,
            caught_up: caught_up.map(|peer| peer.member).collect(),
            unreachable: peers.silent(state, tick, UNREACHABLE_TICKS),
            abandoned: peers.silent(state, tick, ABANDONED_TICKS),
        };
        let step = next_step(topology, &view);
        self.settled = step
            .is_none()
            .then(|| (tick, topology.nodes.clone(), status.members));
        step
    }

    fn next_tablet_step(&mut self, cx: &Context<'_>) -> Option<TabletStep> {
        let (state, tick) = (cx.machine.state(), cx.now.tick);
        let mut step = next_tablet_step(state, &self.view(cx))?;
        let ends_stream = |change: &StageChange| {
            change.from == TabletStage::Streaming && change.failure.is_none()
        };
        let ended = step.changes.iter().filter(|one| ends_stream(one)).count();
        let streaming = state
            .tablets
            .transitions()
            .filter(|(.., one)| one.stage == TabletStage::Streaming);
        if tick < self.gathers_streams_until && ended < streaming.count() {
            step.changes.retain(|one| !ends_stream(one));
        } else if ended > 0 {
            self.gathers_streams_until = tick + STREAM_END_TICKS;
        }
        (!step.changes.is_empty() || step.fence_version > state.topology.fence_version)
            .then_some(step)
    }

    /// Notes this node's own report, and since when the current stages are known.
    fn refresh(&mut self, cx: &Context<'_>) {
        let state = cx.machine.state();
        let report = self.local_report(state).clone();
        self.reports.insert(state.local.host_id, report);
        self.reports
            .retain(|host, _| state.topology.is_member(*host));
        let versions = state
            .tablets
            .transitions()
            .map(|(.., transition)| transition.version);
        let known = |version| {
            (
                version,
                self.applied_at
                    .get(&version)
                    .copied()
                    .unwrap_or(cx.now.tick),
            )
        };
        self.applied_at = versions.map(known).collect();
    }

    fn view(&self, cx: &Context<'_>) -> TransitionView<'_> {
        let (state, tick) = (cx.machine.state(), cx.now.tick);
        let overdue = self
            .applied_at
            .iter()
            .filter(|(_, at)| *at + DRAIN_TICKS <= tick);
        TransitionView {
            reports: &self.reports,
            down: cx.peers.down(state, tick),
            long_down: cx.peers.silent(state, tick, LONG_DOWN_TICKS),
            overdue_version: overdue.map(|(version, _)| *version).max().unwrap_or(0),
            skips_barriers: injected_bug!(cx.machine.bugs, SkipTabletBarrier),
            ignores_exclusions: injected_bug!(cx.machine.bugs, IgnoreExcludedReplicas),
            bypasses_always: injected_bug!(cx.machine.bugs, BypassWithoutQuorums),
        }
    }

    /// Publishes what the tablets in transition have been waiting for, for more than a second; for a stream, more than a minute.
    pub(crate) fn publish_obstacles(&mut self, cx: &mut Context<'_>) {
        if self.obstacles.is_empty() && !cx.machine.state().tablets.has_transitions() {
            return;
        }
        self.refresh(cx);
        let (state, tick, view) = (cx.machine.state(), cx.now.tick, self.view(cx));
        let warns = tick.is_multiple_of(WARNING_TICKS) && cx.raft.leader_status().is_some();
        let mut texts = Vec::new();
        for (obstacle, (count, version)) in obstacles(state, &view) {
            let ticks = tick - self.applied_at.get(&version).copied().unwrap_or(tick);
            let (host, what) = match obstacle {
                Obstacle::Replica(host) => (host, "apply the stage"),
                Obstacle::Requests(host) => {
                    (host, "finish the reads and writes of an earlier stage")
                }
                Obstacle::Stream(host) => (host, "receive the data"),
                Obstacle::Source(host) => (host, "send the data"),
                Obstacle::Majority(host) => (host, "give their Raft groups a majority again"),
                Obstacle::Voters(host) => (host, "apply the new members of its Raft group"),
                Obstacle::Recovery(host) => (
                    host,
                    "go on without their lost Raft majority; run `messina nodetool recovertablets` in another terminal",
                ),
            };
            let (node, seconds) = (
                state.topology.format_addresses([host]).unwrap_or_default(),
                duration(ticks).as_secs(),
            );
            let down = if view.down.contains(&host) {
                ", which is down,"
            } else {
                ""
            };
            let have = if count == 1 {
                "tablet has"
            } else {
                "tablets have"
            };
            let mut reports = self.reports.values();
            let error = reports
                .find_map(|report| report.progress.failing_sources.get(&host))
                .filter(|_| down.is_empty() && obstacle == Obstacle::Source(host))
                .map(|error| format!("; the last request failed: {error}"))
                .unwrap_or_default();
            let text =
                format!("{count} {have} waited {seconds} s for node {node}{down} to {what}{error}");
            // A stream takes its time, and shows its progress elsewhere.
            let is_streaming = down.is_empty() && matches!(obstacle, Obstacle::Stream(_));
            if warns && ticks >= WARNING_TICKS && !is_streaming {
                tracing::warn!("{text}");
            }
            texts.extend((seconds >= if is_streaming { 60 } else { 1 }).then_some(text));
        }
        self.set_obstacles(texts, cx.out);
    }

    /// The obstacles that were published last.
    pub(crate) fn obstacles(&self) -> &[String] {
        &self.obstacles
    }

    /// Publishes obstacles, if they have changed.
    pub(crate) fn set_obstacles(&mut self, texts: Vec<String>, out: &mut Output) {
        if texts != self.obstacles {
            self.obstacles.clone_from(&texts);
            out.push(Effect::PublishObstacles(texts));
        }
    }

    /// Drops the reports of a node that no longer gets them, so that it has no old ones as the leader.
    pub(crate) fn forget_reports(&mut self) {
        self.reports.clear();
    }
}

/// Responds to a node that wants to join, or queues the change that records its request. Returns what the request waits for,
/// if it gets no response yet.
pub(crate) fn handle_join_request(
    host: HostId,
    join: JoinRequest,
    changes: &mut PendingChanges,
    cx: &mut Context<'_>,
) -> Option<String> {
    let (state, now) = (cx.machine.state(), cx.now);
    if join.name_owner(&state.topology).is_some() && !state.topology.nodes.contains_key(&host) {
        // The check looks at all tablets and may be repeated for days, so it runs only once a second.
        if !join.asks_why {
            return None;
        }
        if has_lost_quorum(cx) {
            return Some(NO_QUORUM.to_owned());
        }
    }
    let check = |down: &BTreeSet<HostId>| check_join(&join, host, state, down, now.for_peers());
    let down = cx.peers.down_for_join(&join, state, now.tick);
    match check(&down) {
        JoinStatus::Waiting(conflict) if conflict.interrupted_join().is_none() => {
            return Some(conflict.to_string());
        }
        // The node to be replaced is silent and not down yet. The request is repeated until it is one or the other.
        JoinStatus::Rejected(_)
            if check(&cx.peers.silent(state, now.tick, STATUS_TICKS)) == JoinStatus::New =>
        {
            return Some("the node that it replaces is silent, and not marked down yet".to_owned());
        }
        JoinStatus::Pending if has_lost_quorum(cx) => {
            let timeout = cx.raft.timeout("read_barrier");
            cx.out.send(host, Body::rejected_for_now(&timeout));
        }
        JoinStatus::Pending => {
            return Some("its request is recorded, and waits for the leader".to_owned());
        }
        JoinStatus::Admitted => cx.out.send(host, Body::Admitted),
        // The owner may come back at another address.
        JoinStatus::Rejected(rejection @ JoinRejection::AddressTaken { .. }) => {
            cx.out.send(host, Body::rejected_for_now(&rejection));
        }
        JoinStatus::Rejected(rejection)
            if !rejection.needs_barrier()
                || injected_bug!(cx.machine.bugs, RejectReplacementBeforeBarrier) =>
        {
            cx.out
                .send(host, Body::rejected(&rejection, now.for_peers()));
        }
        // This member may be behind, so such a request is checked again after the barrier of the change.
        JoinStatus::New | JoinStatus::Rejected(_) | JoinStatus::Waiting(_) => {
            let is_queued = changes
                .contains(|kind| matches!(kind, ChangeKind::Join(known, ..) if *known == host));
            if !is_queued && changes.queued() < QUEUE_MAX {
                let description = format!("join request of node {host}");
                let kind = ChangeKind::Join(host, Box::new(join), down);
                changes.enqueue(request(kind, description, cx.now));
            }
            return Some("its request has yet to be committed".to_owned());
        }
    }
    None
}

/// Tells nodes that they are admitted or have left, without waiting for their next message, and logs who has come and gone.
pub(crate) fn announce_members(old: &Topology, new: &Topology, out: &mut Output) {
    for (&host, node) in &new.nodes {
        match (old.nodes.get(&host).map(|node| node.state), node.state) {
            (Some(NodeState::None), NodeState::Bootstrapping) => out.send(host, Body::Admitted),
            (Some(NodeState::Bootstrapping), NodeState::Normal) => {
                let address = node
                    .addresses
                    .map(|at| tracing::field::display(at.internal));
                tracing::info!(node = %host, address, "node joined the cluster");
            }
            (Some(NodeState::Normal | NodeState::Decommissioning), NodeState::Left) => {
                out.send(host, Body::left(&JoinRejection::Left));
                tracing::info!(node = %host, address = new.format_addresses([host]), "node left the cluster");
            }
            _ => {}
        }
    }
}

/// Whether half of the voters have been silent for longer than a restart takes.
fn has_lost_quorum(cx: &Context<'_>) -> bool {
    let voters = cx.raft.members.all_voters();
    let silent = cx
        .peers
        .silent(cx.machine.state(), cx.now.tick, UNREACHABLE_TICKS);
    let silent = silent.into_iter().filter_map(member_id);
    2 * silent.filter(|member| voters.contains(member)).count() >= voters.len()
}

fn request(kind: ChangeKind, description: String, now: Now) -> ChangeRequest {
    ChangeRequest {
        kind,
        description,
        // A join is checked against this time again, so it must be the clock and not the floor of the node's own rows.
        at: now.for_peers(),
        requester: Requester::Coordinator,
        timeout_ticks: STEP_TICKS,
    }
}

/// What a node that has left is told: why its join has failed, if it never got further.
pub(crate) fn rejection_of(host: HostId, state: &ClusterState) -> Body {
    let joins = [NodeRequest::Join.stored(), NodeRequest::Replace.stored()];
    let mut requests = state.requests().into_iter();
    let join = requests
        .rfind(|request| request.initiator == Some(host) && joins.contains(&&*request.kind));
    match join.and_then(|request| request.outcome?.err()) {
        Some(error) => Body::left(&format_args!("{error}; {}", JoinRejection::Left)),
        None => Body::left(&JoinRejection::Left),
    }
}
