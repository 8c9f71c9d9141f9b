//! The changes that are requested on this node, one at a time, from request to response.
//!
//! ```text
//! queue ─► read barrier ─► prepare ─► wait for commit log capacity ─► submit to the leader ─► applied ─► response
//!                             ▲                                                  │
//!                             └───────────── another command came first ─────────┘
//! ```
//!
//! A sole voter skips the barrier, and commits by its own frame.

mod backups;
mod batch;
mod budget;
mod capture;
pub(crate) mod conversion;
mod draft;
mod migration;
mod prepare;
mod propose;
mod renames;
mod restores;
mod role_ids;
mod standby;
mod topology;
mod truncate;
mod view_rebuilds;

use std::collections::VecDeque;

use bytes::Bytes;
use cql_types::Uuid;
use node_cluster::backups::BackupChange;
use node_env::{SeededRng, injected_bug};
use node_raft::RequestId;
use node_topology::{JoinStatus, check_join};
use system_tables::TableError;

pub use self::batch::BatchPreview;
use self::capture::{PendingCapture, check_quorums};
pub use self::migration::preview_import;
use self::prepare::{CommandBuilder, Preparation, Prepared};
pub use self::propose::preview_schema_change;
pub use self::renames::authorize_schema_change;
pub use self::topology::sets_replication;
use self::truncate::{PendingTruncate, check_replicas_up};
use crate::context::Context;
use crate::error::{Group0Error, Rejection, TimeoutCause};
use crate::event::{Effect, Output};
use crate::message::Body;
use crate::raft_group::RESUBMIT_TICKS;
use crate::recovery::markers::UpgradeState;
use crate::request::{ChangeKind, ChangeOutcome, ChangeRequest, Requester};
use crate::rows::history;

/// A change that has left the queue.
#[derive(Debug)]
struct Change {
    request: ChangeRequest,
    /// The tick at which it times out.
    deadline: u64,
}

/// What the change in flight is waiting for.
#[derive(Debug)]
enum Stage {
    /// The next tick, to start a read barrier.
    Retry,
    /// The read barrier.
    Barrier(RequestId),
    /// A space number.
    Space,
    /// Capacity in the local commit log.
    Capacity(Box<Prepared>),
    /// That its command is applied here, or another one in its place.
    Commit(Box<Submitted>),
    /// That another member is the leader.
    LeaderTransfer,
}

/// A command that was submitted to the leader.
#[derive(Debug)]
struct Submitted {
    command: Bytes,
    prev_state_id: Option<Uuid>,
    new_state_id: Uuid,
    outcome: ChangeOutcome,
    /// The tick of the last submission.
    at: u64,
    /// Whether a snapshot was installed since, so that this node has not seen every entry.
    has_skipped_entries: bool,
}

/// The result of [`PendingChanges::start_next`].
pub(crate) enum Started {
    /// The queue is empty, or must wait.
    Nothing,
    Change,
    /// The caller must compact the log, and respond with the frame that does it.
    Snapshot,
}

/// A command that the caller must append, and persist in one frame with its effects.
pub(crate) struct LocalCommit {
    pub(crate) prepared: Box<Prepared>,
    /// The response to send once that frame is durable.
    pub(crate) outcome: Option<ChangeOutcome>,
}

/// The queue of changes, and the one in flight.
#[derive(Debug)]
pub(crate) struct PendingChanges {
    queue: VecDeque<ChangeRequest>,
    in_flight: Option<(Change, Stage)>,
    /// It blocks no other change: the leader needs one to complete it.
    truncate: Option<PendingTruncate>,
    /// Neither does this one.
    capture: Option<PendingCapture>,
    builder: CommandBuilder,
}

impl PendingChanges {
    pub(crate) fn new(rng: SeededRng, schema_max: usize) -> Self {
        Self {
            queue: VecDeque::new(),
            in_flight: None,
            truncate: None,
            capture: None,
            builder: CommandBuilder { rng, schema_max },
        }
    }

    pub(crate) fn enqueue(&mut self, request: ChangeRequest) {
        self.queue.push_back(request);
    }

    /// Whether a truncation, the beginning of CDC or a standby state waits for the other nodes.
    pub(crate) const fn awaits_all_nodes(&self) -> bool {
        self.truncate.is_some() || self.capture.is_some()
    }

    pub(crate) fn rng(&mut self) -> &mut SeededRng {
        &mut self.builder.rng
    }

    /// Fails all changes: the node enters recovery mode.
    pub(crate) fn abort(&mut self, cx: &mut Context<'_>) {
        let unknown = || Group0Error::Timeout {
            cause: TimeoutCause::Recovery,
            may_commit: true,
        };
        let refusal = || UpgradeState::Recovery.refusal();
        if self.truncate.take().is_some() || self.capture.take().is_some() {
            cx.out.push(Effect::Respond(Err(unknown())));
        }
        match self.in_flight.take() {
            Some((change, Stage::Commit(_))) => change.respond(Err(unknown()), cx.out),
            Some((change, _)) => change.respond(Err(refusal()), cx.out),
            None => {}
        }
        for request in self.queue.drain(..) {
            Change {
                request,
                deadline: 0,
            }
            .respond(Err(refusal()), cx.out);
        }
    }

    /// The length of the queue.
    pub(crate) fn queued(&self) -> usize {
        self.queue.len()
    }

    /// Whether such a change is queued or in flight.
    pub(crate) fn contains(&self, is_such: impl Fn(&ChangeKind) -> bool) -> bool {
        let in_flight = self.in_flight.iter().map(|(change, _)| &change.request);
        in_flight
            .chain(&self.queue)
            .any(|request| is_such(&request.kind))
    }

    /// Starts the next change if none is in flight.
    pub(crate) fn start_next(&mut self, cx: &mut Context<'_>) -> Started {
        if self.in_flight.is_some() || cx.is_installing_snapshot {
            return Started::Nothing;
        }
        let Some(request) = self.queue.pop_front() else {
            return Started::Nothing;
        };
        let deadline = cx.now.tick.saturating_add(request.timeout_ticks);
        let change = Change { request, deadline };
        if cx.is_awaiting_snapshot {
            change.respond(Err(Rejection::NotJoined.into()), cx.out);
        } else if matches!(change.request.kind, ChangeKind::StepDown) {
            self.step_down(change, cx);
        } else if matches!(change.request.kind, ChangeKind::Snapshot) {
            return Started::Snapshot;
        } else if cx.raft.commits_locally(cx.machine.applied()) {
            self.prepare(change, cx);
        } else {
            self.start_barrier(change, cx);
        }
        Started::Change
    }

    fn step_down(&mut self, change: Change, cx: &mut Context<'_>) {
        if cx.raft.transfer_leadership() {
            self.in_flight = Some((change, Stage::LeaderTransfer));
        } else {
            change.respond(Ok(ChangeOutcome::default()), cx.out);
        }
    }

    fn start_barrier(&mut self, change: Change, cx: &mut Context<'_>) {
        let ticket = cx
            .raft
            .read_barrier(change.deadline.saturating_sub(cx.now.tick));
        self.in_flight = Some((change, ticket.map_or(Stage::Retry, Stage::Barrier)));
    }

    /// The driver has completed a request of this node. Only barriers wait for theirs.
    pub(crate) fn on_raft_response(
        &mut self,
        ticket: RequestId,
        is_ok: bool,
        cx: &mut Context<'_>,
    ) {
        let waits = |stage: &Stage| matches!(stage, Stage::Barrier(own) if *own == ticket);
        let Some((change, _)) = self.take_if(waits) else {
            return;
        };
        if is_ok && !cx.is_installing_snapshot {
            self.prepare(change, cx);
        } else {
            // There may be no stable leader yet.
            self.in_flight = Some((change, Stage::Retry));
        }
    }

    /// Builds the command of a change from the newest state.
    fn prepare(&mut self, mut change: Change, cx: &mut Context<'_>) {
        // Nodes may have failed or returned while the request waited for its barrier.
        if let ChangeKind::Join(_, join, down) = &mut change.request.kind
            && join.name.is_some()
        {
            *down = cx
                .peers
                .down_for_join(join, cx.machine.state(), cx.now.tick);
        }
        if let ChangeKind::Truncate(table, _) = change.request.kind
            && let Err(rejection) = check_replicas_up(table, cx)
        {
            return change.respond(Err(rejection.into()), cx.out);
        }
        // A former leader has learned of its successor in the read barrier.
        if let ChangeKind::Backups(backups, _) = &change.request.kind
            && **backups == BackupChange::Claim
            && cx.raft.leader_status().is_none()
        {
            return change.respond(Err(Rejection::NotLeader.into()), cx.out);
        }
        if let ChangeKind::Join(host, join, down) = &change.request.kind
            && let JoinStatus::Rejected(rejection) =
                check_join(join, *host, cx.machine.state(), down, change.request.at)
            && rejection.needs_barrier()
            && !rejection.is_temporary(&cx.machine.state().topology)
        {
            cx.out
                .send(*host, Body::rejected(&rejection, change.request.at));
        }
        match self.builder.prepare(&change.request, cx.machine, cx.now) {
            Ok(Preparation::Command(prepared)) => {
                let state = cx.machine.state();
                let captured = &prepared.outcome.captured;
                if !captured.is_empty()
                    && let Err(error) =
                        check_quorums(state, captured, &cx.peers.down(state, cx.now.tick), false)
                {
                    return change.respond(Err(error), cx.out);
                }
                let bytes = prepared.bytes;
                cx.out.push(Effect::WaitForCapacity { bytes });
                self.in_flight = Some((change, Stage::Capacity(prepared)));
            }
            Ok(Preparation::NeedsSpace) => {
                cx.machine.spaces.request(cx.out, cx.now.tick);
                self.in_flight = Some((change, Stage::Space));
            }
            Ok(Preparation::Nothing(outcome)) => change.respond(Ok(outcome), cx.out),
            Err(error) => change.respond(Err(error), cx.out),
        }
    }

    pub(crate) fn on_space_allocated(&mut self, cx: &mut Context<'_>) {
        if !cx.is_installing_snapshot
            && let Some((change, _)) = self.take_if(|stage| matches!(stage, Stage::Space))
        {
            self.prepare(change, cx);
        }
    }

    /// There is no space number, or no capacity.
    pub(crate) fn on_rejected(&mut self, rejection: Rejection, cx: &mut Context<'_>) {
        let waits = |stage: &Stage| matches!(stage, Stage::Space | Stage::Capacity(_));
        if let Some((change, _)) = self.take_if(waits) {
            cx.machine.spaces.on_rejected();
            change.respond(Err(rejection.into()), cx.out);
        }
    }

    /// Submits the prepared command, or returns it if this member commits locally.
    pub(crate) fn on_capacity(&mut self, cx: &mut Context<'_>) -> Option<LocalCommit> {
        // The change may have timed out meanwhile.
        let (change, stage) = self.take_if(|stage| matches!(stage, Stage::Capacity(_)))?;
        let Stage::Capacity(mut prepared) = stage else {
            unreachable!("the change is waiting for capacity")
        };
        let is_local = cx.raft.commits_locally(cx.machine.applied());
        let is_stale = prepared.prev_state_id != cx.machine.state_id()
            || (is_local && prepared.frame_version != cx.machine.frame_version());
        if is_stale {
            self.prepare(change, cx);
            return None;
        }
        // Whatever becomes of the command, its space numbers are used.
        let for_tablets = if is_local {
            prepared.applied.spaces_used
        } else {
            0
        };
        cx.machine.spaces.consume(prepared.spaces + for_tablets);
        let outcome = std::mem::take(&mut prepared.outcome);
        if is_local {
            let outcome = if cx.machine.has_peers() {
                let index = cx.machine.applied() + 1;
                self.defer(&change, outcome, prepared.new_state_id, index)
            } else {
                Some(outcome)
            };
            let outcome = outcome.filter(|_| change.is_awaited());
            return Some(LocalCommit { prepared, outcome });
        }
        cx.raft.submit(&prepared.command, cx.peers, cx.out);
        if injected_bug!(cx.machine.bugs, RespondBeforeCommit) {
            change.respond(Ok(outcome), cx.out);
            return None;
        }
        let submitted = Submitted {
            command: prepared.command,
            prev_state_id: prepared.prev_state_id,
            new_state_id: prepared.new_state_id,
            outcome,
            at: cx.now.tick,
            has_skipped_entries: false,
        };
        self.in_flight = Some((change, Stage::Commit(Box::new(submitted))));
        None
    }

    /// The command of entry `index` has made this state. Returns the response, if that completes the owner's change.
    pub(crate) fn on_applied(
        &mut self,
        state_id: Option<Uuid>,
        index: u64,
    ) -> Option<ChangeOutcome> {
        let (change, submitted) = self.take_submitted(|own| Some(own.new_state_id) == state_id)?;
        self.complete(&change, submitted, index)
            .filter(|_| change.is_awaited())
    }

    /// The outcome of a change that is applied at `index` or before; `None` if it must wait for its replicas.
    fn complete(
        &mut self,
        change: &Change,
        submitted: Submitted,
        index: u64,
    ) -> Option<ChangeOutcome> {
        self.defer(change, submitted.outcome, submitted.new_state_id, index)
    }

    /// Gives the outcome back, unless it must wait until all nodes know of a truncation, or capture the writes to a table.
    fn defer(
        &mut self,
        change: &Change,
        outcome: ChangeOutcome,
        request: Uuid,
        index: u64,
    ) -> Option<ChangeOutcome> {
        if let ChangeKind::Truncate(table, _) = change.request.kind {
            self.truncate = Some(PendingTruncate {
                table,
                index,
                request,
                deadline: change.deadline,
            });
            return None;
        }
        if outcome.captured.is_empty() && outcome.fenced.is_empty() {
            return Some(outcome);
        }
        self.capture = Some(PendingCapture {
            outcome,
            index,
            request,
            deadline: change.deadline,
        });
        None
    }

    /// Responds to a change that has reached the other nodes, or has timed out.
    pub(crate) fn poll_barrier(&mut self, cx: &mut Context<'_>) {
        let truncated = self.truncate.as_ref().and_then(|one| one.poll(cx));
        if let Some(response) = truncated.or_else(|| self.capture.as_ref()?.poll(cx)) {
            (self.truncate, self.capture) = (None, None);
            cx.out.push(Effect::Respond(response));
        }
    }

    pub(crate) fn on_snapshot_installed(&mut self) {
        if let Some((_, Stage::Commit(submitted))) = &mut self.in_flight {
            submitted.has_skipped_entries = true;
        }
    }

    /// Handles a submitted command that was built from an older state than the current one, and returns whether there was one.
    /// Unless a snapshot has brought its effects it never has any, and its change is prepared again.
    pub(crate) fn retry_if_superseded(&mut self, cx: &mut Context<'_>) -> Result<bool, TableError> {
        let state_id = cx.machine.state_id();
        let Some((change, submitted)) = self.take_submitted(|own| own.prev_state_id != state_id)
        else {
            return Ok(false);
        };
        let tables = &cx.machine.state().system_cache;
        // The history forgets a state after an hour, but a node that has applied every entry has missed no command.
        let is_history_complete = match submitted.prev_state_id {
            Some(previous) if submitted.has_skipped_entries => history::contains(tables, previous)?,
            Some(_) | None => true,
        };
        if history::contains(tables, submitted.new_state_id)? {
            if let Some(outcome) = self.complete(&change, submitted, cx.machine.applied()) {
                change.respond(Ok(outcome), cx.out);
            }
        } else if is_history_complete {
            self.prepare(change, cx);
        } else {
            let error = Group0Error::Timeout {
                cause: TimeoutCause::HistoryExpired,
                may_commit: true,
            };
            change.respond(Err(error), cx.out);
        }
        Ok(true)
    }

    /// Times out the change in flight, or retries what it is waiting for.
    pub(crate) fn on_tick(&mut self, cx: &mut Context<'_>) {
        let Some((change, mut stage)) = self.in_flight.take() else {
            return;
        };
        let tick = cx.now.tick;
        if change.deadline <= tick {
            return change.time_out(&stage, cx);
        }
        match &mut stage {
            Stage::Retry => return self.start_barrier(change, cx),
            Stage::LeaderTransfer => return self.step_down(change, cx),
            Stage::Commit(submitted) if submitted.at + RESUBMIT_TICKS <= tick => {
                submitted.at = tick;
                cx.raft.submit(&submitted.command, cx.peers, cx.out);
            }
            Stage::Space if cx.machine.spaces.free().is_empty() || cx.machine.spaces.is_short() => {
                cx.machine.spaces.request(cx.out, tick);
            }
            // The number came while a snapshot was being installed.
            Stage::Space => stage = Stage::Retry,
            Stage::Commit(_) | Stage::Barrier(_) | Stage::Capacity(_) => {}
        }
        self.in_flight = Some((change, stage));
    }

    fn take_if(&mut self, is_such: impl Fn(&Stage) -> bool) -> Option<(Change, Stage)> {
        self.in_flight.take_if(|(_, stage)| is_such(stage))
    }

    fn take_submitted(
        &mut self,
        is_such: impl Fn(&Submitted) -> bool,
    ) -> Option<(Change, Submitted)> {
        match self.take_if(|stage| matches!(stage, Stage::Commit(own) if is_such(own)))? {
            (change, Stage::Commit(submitted)) => Some((change, *submitted)),
            (_, stage) => unreachable!("a submitted change is in stage {stage:?}"),
        }
    }
}

impl Change {
    fn is_awaited(&self) -> bool {
        self.request.requester == Requester::Owner
    }

    fn respond(self, response: Result<ChangeOutcome, Group0Error>, out: &mut Output) {
        if self.is_awaited() {
            out.push(Effect::Respond(response));
        } else if let Err(error) = response {
            tracing::warn!(%error, "topology step failed and will be retried");
        }
    }

    fn time_out(self, stage: &Stage, cx: &mut Context<'_>) {
        let (operation, may_commit) = match stage {
            Stage::Retry | Stage::Barrier(_) => ("read_barrier", false),
            Stage::Space | Stage::Capacity(_) => ("add_entry", false),
            Stage::Commit(_) => ("add_entry", true),
            Stage::LeaderTransfer => ("stepdown", false),
        };
        let timeout = cx.raft.timeout(operation);
        tracing::warn!(error = %timeout, description = self.request.description, "group 0 change timed out");
        if let ChangeKind::Join(host, ..) = self.request.kind
            && !may_commit
        {
            cx.out.send(host, Body::rejected_for_now(&timeout));
        }
        let cause = timeout.into();
        self.respond(Err(Group0Error::Timeout { cause, may_commit }), cx.out);
    }
}
