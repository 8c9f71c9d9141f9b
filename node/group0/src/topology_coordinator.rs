//! The topology coordinator: handles join requests on every member, and takes the next topology step on the leader.
//!
//! [`node_topology`] decides; this gathers its inputs and queues the changes.

use cql_types::HostId;
use node_cluster::Topology;
use node_topology::{JoinRequest, JoinStatus, LeaderView, Step, check_join, member_id, next_step};
use system_tables::types::NodeState;

use crate::changes::PendingChanges;
use crate::context::Context;
use crate::event::Output;
use crate::message::Body;
use crate::request::{ChangeKind, ChangeRequest, Requester};
use crate::time::Now;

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

/// The state of the coordinator on this node.
#[derive(Debug, Default)]
pub(crate) struct TopologyCoordinator {
    /// The oldest topology version that a local shard may still use.
    oldest_version: i64,
    /// Whether something has happened that may allow a step.
    is_woken: bool,
}

impl TopologyCoordinator {
    pub(crate) fn oldest_version(&self) -> i64 {
        self.oldest_version
    }

    /// No local shard uses a version before this one any more.
    pub(crate) fn on_drained(&mut self, version: i64) {
        let old = self.oldest_version;
        assert!(
            version >= old,
            "drained version regression {old} -> {version}"
        );
        self.oldest_version = version;
    }

    /// Makes the next [`poll`](Self::poll) look for a step.
    pub(crate) fn wake(&mut self) {
        self.is_woken = true;
    }

    /// Takes the next step, if this member is the leader and no other step is in flight.
    pub(crate) fn poll(&mut self, changes: &mut PendingChanges, cx: &mut Context<'_>) {
        if !std::mem::take(&mut self.is_woken)
            || cx.is_awaiting_snapshot
            || !cx.machine.has_peers()
            || changes.contains(|kind| matches!(kind, ChangeKind::Step(_)))
        {
            return;
        }
        let Some(status) = cx.raft.leader_status() else {
            return;
        };
        let (state, peers, tick) = (cx.machine.state(), cx.peers, cx.now.tick);
        let caught_up = status.peers.iter().filter(|peer| {
            peer.is_active && peer.matched > 0 && peer.matched + LAG_MAX >= status.last_index
        });
        let versions = peers
            .live_normal(state, tick)
            .map(|host| peers.oldest_version(host));
        let view = LeaderView {
            oldest_version: versions.fold(self.oldest_version, Ord::min),
            members: &status.members,
            leader: status.member,
            caught_up: caught_up.map(|peer| peer.member).collect(),
            unreachable: peers.silent(state, tick, UNREACHABLE_TICKS),
            abandoned: peers.silent(state, tick, ABANDONED_TICKS),
        };
        match next_step(&state.topology, &view) {
            None => {}
            Some(Step::Topology(step)) => {
                let description = step.to_string();
                changes.enqueue(request(ChangeKind::Step(step), description, cx.now));
            }
            // If it is rejected, the next tick finds it again.
            Some(Step::Members(steps)) => cx.raft.change_members(steps),
        }
    }
}

/// Responds to a node that wants to join, or queues the change that records its request.
pub(crate) fn handle_join_request(
    host: HostId,
    join: JoinRequest,
    changes: &mut PendingChanges,
    cx: &mut Context<'_>,
) {
    match check_join(&join, host, cx.machine.state(), cx.now.for_peers()) {
        JoinStatus::Pending if has_lost_quorum(cx) => {
            let timeout = cx.raft.timeout("read_barrier");
            cx.out.send(host, Body::rejected(&timeout));
        }
        JoinStatus::Pending => {}
        JoinStatus::Admitted => cx.out.send(host, Body::Admitted),
        JoinStatus::Rejected(rejection) => cx.out.send(host, Body::rejected(&rejection)),
        JoinStatus::New => {
            let is_queued = changes
                .contains(|kind| matches!(kind, ChangeKind::Join(known, _) if *known == host));
            if !is_queued && changes.queued() < QUEUE_MAX {
                let description = format!("join request of node {host}");
                let kind = ChangeKind::Join(host, Box::new(join));
                changes.enqueue(request(kind, description, cx.now));
            }
        }
    }
}

/// Tells nodes that they are admitted, without waiting for their next request, and logs completed joins.
pub(crate) fn announce_joins(old: &Topology, new: &Topology, out: &mut Output) {
    for (host, node) in new.present() {
        match (old.nodes.get(&host).map(|node| node.state), node.state) {
            (Some(NodeState::None), NodeState::Bootstrapping) => out.send(host, Body::Admitted),
            (Some(NodeState::Bootstrapping), NodeState::Normal) => {
                let address = node
                    .addresses
                    .map(|at| tracing::field::display(at.internal));
                tracing::info!(node = %host, address, "node joined the cluster");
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
        at: now.local,
        requester: Requester::Coordinator,
        timeout_ticks: STEP_TICKS,
    }
}
