//! One replica of a tablet as a member of its group: its requests, and what it stores of the Raft state.

use std::collections::VecDeque;

use cql_types::{Token, WriteTime};
use node_env::injected_bug;
use node_raft::{
    GroupId, GroupState, HardState, InvalidState, LogEntry, Payload, RequestId, Snapshot, Write,
};
use node_replica::{WriteCause, WriteError};

use crate::barriers::{Barriers, Waiter};
use crate::cdc::Watchers;
use crate::command::{Machine, Split};
use crate::context::{AfterSync, CompletedRead, Context};
use crate::full_disk;
use crate::handle::Request;
use crate::invariants::Watermarks;
use crate::leader::{Leader, Proposal, REQUESTS_MAX, Scope};
use crate::leader_returns::LeaderReturns;
use crate::log_store::{GroupRows, Identity, LogPartition, Stored};
use crate::operation::{Outcome, Refusal};
use crate::participant::Participant;
use crate::participant::archive_time;
use crate::transaction::records::Records;

/// The counters of a group that advance with ticks.
#[derive(Default)]
pub(crate) struct Ticks {
    /// Since the last request or message that wakes it.
    pub(crate) idle: u32,
    /// Since it became the leader or last tried to transfer that; 0 if it does not lead.
    pub(crate) led: u32,
    pub(crate) leaderless: u32,
}

pub(crate) struct Group {
    pub(crate) id: GroupId,
    pub(crate) identity: Identity,
    pub(crate) rows: GroupRows,
    log: LogPartition,
    /// The first token of its tablet. That of the machine is lower until a split is applied.
    pub(crate) first: Token,
    /// `None` until a new member has its first snapshot.
    pub(crate) machine: Option<Machine>,
    /// The records of transactions, as of the applied entries.
    pub(crate) records: Records,
    /// A leader drops its locks when it sleeps, and must not issue their tickets again in the same term.
    last_ticket: u64,
    /// No row that came outside the log is later; see `cover`.
    pub(crate) covered: WriteTime,
    pub(crate) applied: u64,
    pub(crate) applied_term: u64,
    /// Committed entries that wait for a newer state of the cluster.
    pub(crate) unapplied: VecDeque<LogEntry>,
    /// All members have the log up to here, as the leader has said.
    pub(crate) replicated: u64,
    pub(crate) is_copying: bool,
    pub(crate) leader: Option<Box<Leader>>,
    pub(crate) proposals: VecDeque<Proposal>,
    pub(crate) barriers: Barriers,
    pub(crate) watchers: Watchers,
    pub(crate) ticks: Ticks,
    pub(crate) returns: LeaderReturns,
    /// The term in which it has proposed a split that is not applied yet.
    pub(crate) splitting_in: Option<u64>,
    stored: HardState,
    /// The highest index among its rows, which a start may have found to be outdated.
    last_stored: u64,
    snapshot_index: u64,
}

impl Group {
    /// Starts a group from a state that is stored, or that [`Group::create`] is about to store.
    pub(crate) fn start(
        id: GroupId,
        identity: Identity,
        state: GroupState,
        cx: &mut Context,
    ) -> Result<Self, InvalidState> {
        let machine =
            (state.snapshot.index > 0).then(|| Machine::decode_with_records(&state.snapshot.data));
        let machine = machine.transpose().map_err(|error| InvalidState {
            why: error.to_string(),
        })?;
        let (machine, records) = machine.unzip();
        let rows = GroupRows::new(cx.replica.shard(), id);
        let group = Self {
            id,
            identity,
            rows,
            log: rows.log_partition(),
            first: machine.map_or(identity.last, |machine| machine.first),
            machine,
            records: records.unwrap_or_default(),
            last_ticket: 0,
            covered: WriteTime(0),
            applied: state.applied,
            applied_term: state.snapshot.term,
            unapplied: VecDeque::new(),
            replicated: 0,
            is_copying: false,
            leader: None,
            proposals: VecDeque::new(),
            barriers: Barriers::default(),
            watchers: Watchers::default(),
            ticks: Ticks::default(),
            returns: LeaderReturns::default(),
            splitting_in: None,
            stored: state.hard_state,
            last_stored: state.entries.last().map_or(0, |entry| entry.index),
            snapshot_index: state.snapshot.index,
        };
        cx.driver.start(id, identity.member, state)?;
        archive_time::add_snapshot(&group.records, cx);
        Ok(group)
    }

    /// Stores and starts a new member: with its first snapshot, or to be sent one.
    pub(crate) fn create(
        id: GroupId,
        identity: Identity,
        state: GroupState,
        cx: &mut Context,
    ) -> Self {
        let (snapshot, hard_state) = (state.snapshot.clone(), state.hard_state);
        let mut group = match Self::start(id, identity, state, cx) {
            Ok(group) => group,
            Err(error) => unreachable!("a new member of group {id} cannot start: {error}"),
        };
        match group.machine {
            Some(machine) => {
                group.store_snapshot(&snapshot, machine, cx);
                cx.frames
                    .push(group.rows.hard_state(hard_state, cx.clock.write_time()));
            }
            None => {
                let machine = Machine::new(identity.last);
                cx.frames.push(
                    group
                        .rows
                        .identity(identity, machine, &[], cx.clock.write_time()),
                );
            }
        }
        group
    }

    /// No row of this replica is later.
    pub(crate) fn last_time(&self) -> WriteTime {
        let applied = self.machine.map(|machine| machine.last_time);
        applied.map_or(self.covered, |applied| applied.max(self.covered))
    }

    /// The values that never fall while this replica runs.
    pub(crate) fn watermarks(&self) -> Watermarks {
        Watermarks {
            applied: self.applied,
            last_time: self.last_time(),
        }
    }

    /// For rows up to a time that come outside the log. It is durable with the frames of this turn.
    pub(crate) fn raise(&mut self, time: WriteTime, cx: &mut Context) {
        if time <= self.last_time() || injected_bug!(cx.bugs, ImportOutsideTabletLog) {
            return;
        }
        self.covered = time;
        cx.handle.note_time(time);
        if let Some(machine) = &mut self.machine {
            machine.last_time = time;
        }
        cx.frames
            .push(self.rows.last_time(time, cx.clock.write_time()));
    }

    /// Ends its requests.
    pub(crate) fn stop(&mut self, cx: &mut Context) {
        cx.stop(self.id);
        self.end_requests();
    }

    /// Those that may be in a log get an unknown outcome, and the others are retried.
    pub(crate) fn end_requests(&mut self) {
        if let Some(leader) = self.leader.take() {
            leader.retry_all(None);
        }
        self.barriers.retry_all(None);
        self.abandon_proposals(u64::MAX);
    }

    /// This member will not see the entries up to an index.
    pub(crate) fn abandon_proposals(&mut self, up_to: u64) {
        while let Some(proposal) = self.proposals.pop_front_if(|one| one.index <= up_to) {
            for (written, responder, _) in proposal.batch.waiters {
                // A write that is in a log may still be committed, so a retry could apply it twice.
                let refusal = written.map_or(Refusal::Retry(None), |_| Refusal::unknown());
                responder.respond(Err(refusal));
            }
        }
    }

    /// Frees the rows that nobody waits for. Without a quorum, they would keep the other groups from the memory of the shard.
    pub(crate) fn drop_abandoned_rows(&mut self) {
        for proposal in &mut self.proposals {
            for (_, responder, outcome) in &mut proposal.batch.waiters {
                if responder.release_if_abandoned() {
                    *outcome = Outcome::Done;
                }
            }
        }
    }

    pub(crate) fn wake(&mut self, cx: &mut Context) {
        self.ticks.idle = 0;
        cx.driver.wake(self.id);
    }

    /// Stops its ticks, and frees what an idle group does not need. All members have the log up to `replicated`.
    pub(crate) fn sleep(&mut self, replicated: u64, cx: &mut Context) {
        self.compact(replicated, cx);
        self.persist_commit(cx);
        if let Some(participant) = self.participant() {
            self.last_ticket = participant.last_ticket().number;
        }
        (self.leader, self.barriers) = (None, Barriers::default());
        self.proposals.shrink_to_fit();
        self.unapplied.shrink_to_fit();
        self.ticks.leaderless = 0;
        cx.driver.sleep(self.id);
    }

    /// Whether it has taken writes that it has not applied.
    pub(crate) fn has_writes(&self) -> bool {
        let is_leading = self.leader.as_ref().is_some_and(|leader| !leader.is_idle());
        is_leading || !self.proposals.is_empty()
    }

    pub(crate) fn has_requests(&self) -> bool {
        self.has_writes() || !self.barriers.is_empty()
    }

    pub(crate) fn participant(&self) -> Option<&Participant> {
        self.leader.as_ref()?.participant.as_deref()
    }

    /// Whether it has records or locks, which need its ticks to end.
    pub(crate) fn has_transactions(&self) -> bool {
        !self.records.is_empty() || self.participant().is_some_and(Participant::has_locks)
    }

    /// Queues a write, or names the leader.
    pub(crate) fn write(&mut self, request: Request, cx: &mut Context) {
        self.wake(cx);
        self.follow_term(cx);
        match cx.driver.led_term(self.id) {
            Some(term) => {
                if let Err(error) = full_disk::check_write(&request.operation, cx) {
                    return request.responder.respond(Err(Refusal::Failed(error)));
                }
                let new = || Box::new(Leader::new(term));
                self.leader
                    .get_or_insert_with(new)
                    .add(request, &self.proposals);
                cx.touched.insert(self.id);
            }
            None => request
                .responder
                .retry(cx.leader_host(self.id, self.identity)),
        }
    }

    /// Queues a barrier, unless another replica would pass it sooner.
    pub(crate) fn barrier(&mut self, request: Request, cx: &mut Context) {
        self.wake(cx);
        let has_leader = cx.driver.leader(self.id).is_some();
        if self.machine.is_none() || self.is_copying || !has_leader {
            return request
                .responder
                .retry(cx.leader_host(self.id, self.identity));
        }
        if injected_bug!(cx.bugs, SkipTabletReadBarrier) {
            return request.responder.respond(Ok(Outcome::Time(WriteTime(0))));
        }
        if self.barriers.waiting() >= REQUESTS_MAX {
            let error = WriteError::Overloaded(WriteCause::TabletQueueFull);
            return request.responder.respond(Err(Refusal::Failed(error)));
        }
        // Without a barrier, a follower or a deposed leader could return rows that lack an
        // acknowledged write.
        self.barriers.add(Waiter::new(request));
        cx.touched.insert(self.id);
    }

    /// Sends the requests of a term that has ended to the next leader.
    fn follow_term(&mut self, cx: &Context) {
        let Some(leader) = &self.leader else { return };
        if cx.driver.led_term(self.id) != Some(leader.term)
            && let Some(leader) = self.leader.take()
        {
            leader.retry_all(cx.leader_host(self.id, self.identity));
        }
    }

    /// The term that it leads, once it has applied all entries of earlier ones.
    pub(crate) fn ready_term(&self, cx: &Context) -> Option<u64> {
        let term = cx.driver.led_term(self.id)?;
        let is_ready = self.applied_term == term || injected_bug!(cx.bugs, LeadBeforeApplying);
        is_ready.then_some(term)
    }

    fn as_leader(&mut self, cx: &Context) -> Option<(&mut Leader, Scope<'_>)> {
        // Until a new leader has applied the entries of earlier terms, its rows may lack
        // acknowledged writes, and its last write time may be below theirs.
        let (term, machine) = self.ready_term(cx).zip(self.machine)?;
        let leader = self.leader.as_deref_mut()?;
        // Both callers have just called `follow_term`.
        assert_eq!(
            leader.term, term,
            "group {} evaluates the requests of another term",
            self.id
        );
        debug_assert!(
            machine.last_time >= self.covered || cx.bugs.any(),
            "the leader of group {} does not cover its rows",
            self.id
        );
        let scope = Scope {
            group: self.id,
            table: self.identity.table,
            records: &self.records,
            last_ticket: self.last_ticket,
            first: self.first.max(machine.first),
            last: self.identity.last,
            last_time: machine.last_time,
            barriers: &mut self.barriers,
            proposals: &self.proposals,
        };
        Some((leader, scope))
    }

    /// Takes its requests as far as they can go; returns the id of a barrier that it has begun.
    pub(crate) fn serve(&mut self, cx: &mut Context) -> Option<RequestId> {
        self.follow_term(cx);
        if let Some((leader, mut scope)) = self.as_leader(cx) {
            leader.advance(&mut scope, cx);
        }
        if let Some(leader) = &mut self.leader {
            leader.propose(self.id, &mut self.proposals, false, cx);
        }
        if let Some(machine) = self.machine {
            self.barriers
                .unblock((machine, &self.records), &mut cx.responses);
        }
        self.barriers.begin(self.id, &mut cx.driver)
    }

    pub(crate) fn on_read(&mut self, read: CompletedRead, cx: &mut Context) {
        self.follow_term(cx);
        match self
            .as_leader(cx)
            .filter(|(leader, _)| leader.term == read.term)
        {
            Some((leader, mut scope)) => leader.on_read(read, &mut scope, cx),
            None => read.request.responder.retry(None),
        }
        cx.touched.insert(self.id);
    }

    /// Proposes a split behind all writes to the tokens that it gives away.
    pub(crate) fn propose_split(&mut self, term: u64, split: &Split, cx: &mut Context) {
        self.follow_term(cx);
        let leader = self.leader.as_mut();
        if leader.is_none_or(|leader| leader.propose(self.id, &mut self.proposals, true, cx))
            && cx.driver.propose(self.id, term, split.encode()).is_some()
        {
            self.splitting_in = Some(term);
        }
    }

    /// Stores what Raft asks for. Every prefix of the rows is a state that a member may have had.
    pub(crate) fn persist(&mut self, write: Write, cx: &mut Context) {
        // A commit index alone is stored at the next tick.
        let Some(state) = write.hard_state.filter(|_| write.must_sync) else {
            return;
        };
        let is_too_long = |entry: &LogEntry| matches!(&entry.payload, Payload::Command(data) if data.len() > cx.entry_bytes_max());
        if write.entries.iter().any(is_too_long) {
            let why = "an entry exceeds this node's commit log frames; give all nodes the same commitlog_segment_size_in_mb";
            return cx.driver.fail(self.id, why);
        }
        debug_assert!(
            state.term >= self.stored.term || cx.bugs.any(),
            "group {} stores {state:?} after {:?}",
            self.id,
            self.stored
        );
        // A member that forgot its vote in a crash could vote again, and elect a second leader of
        // the same term.
        let is_vote = state.vote != self.stored.vote || state.term != self.stored.term;
        if is_vote {
            self.stored = HardState {
                commit: self.stored.commit,
                ..state
            };
            self.stored
                .vote
                .take_if(|_| injected_bug!(cx.bugs, ForgetTabletVote));
            cx.frames
                .push(self.rows.hard_state(self.stored, cx.clock.write_time()));
        }
        if let Some(snapshot) = &write.snapshot {
            // `copy` has stored the snapshot itself.
            cx.frames.push(self.rows.truncate(0, cx.clock.write_time()));
            self.last_stored = snapshot.index;
        }
        // A new leader has replaced these entries. If it sends fewer than were stored, a start
        // would find the rest of the old ones behind the new.
        if let Some(first) = write
            .entries
            .first()
            .filter(|first| first.index <= self.last_stored)
        {
            cx.frames
                .push(self.rows.truncate(first.index, cx.clock.write_time()));
        }
        let at = cx.clock.write_time();
        for entry in &write.entries {
            // A member that restarts with a change of members must know that the one before it is committed.
            if matches!(entry.payload, Payload::Members(_)) {
                self.stored.commit = state.commit.min(entry.index);
                let commit = self.rows.commit(self.stored.commit, cx.clock.write_time());
                cx.frames.push(self.rows.entry(entry, at).and(commit));
            } else {
                cx.frames.push_entry(self.log.entry(entry, at));
            }
            self.last_stored = entry.index;
        }
        // Entries count toward a majority only after the sync, or a power loss could take back a
        // committed write.
        if injected_bug!(cx.bugs, AcknowledgeEntryBeforeSync) {
            cx.driver.persisted(self.id, write.number);
        } else {
            cx.after_sync
                .push(AfterSync::Persisted(self.id, write.number));
        }
    }

    /// All that a start needs, with what is applied as the snapshot. The writes of the driver must have been taken.
    pub(crate) fn in_memory(&self, cx: &Context) -> Option<Stored> {
        let mut state = GroupState::joining();
        state.hard_state = self.stored;
        state.entries = cx.driver.entries_after(self.id, self.applied);
        if let Some(machine) = self.machine {
            state.members = cx.driver.members_at(self.id, self.applied)?.clone();
            state.snapshot = Snapshot {
                index: self.applied,
                term: self.applied_term,
                members: state.members.clone(),
                data: machine.encode(&self.records),
            };
            state.applied = self.applied;
            state.hard_state.commit = self.stored.commit.max(self.applied);
        }
        Some(Stored {
            identity: self.identity,
            state,
            last_time: self.last_time(),
        })
    }

    /// Stores the commit index, so that a start applies all that was applied before.
    pub(crate) fn persist_commit(&mut self, cx: &mut Context) {
        if self.applied > self.stored.commit.max(self.snapshot_index) {
            self.stored.commit = self.applied;
            cx.frames
                .push(self.rows.commit(self.applied, cx.clock.write_time()));
        }
    }

    pub(crate) fn store_snapshot(
        &mut self,
        snapshot: &Snapshot,
        machine: Machine,
        cx: &mut Context,
    ) {
        debug_assert!(
            machine.last_time >= self.covered,
            "the snapshot of group {} does not cover its rows",
            self.id
        );
        let records = Machine::records_in(&snapshot.data);
        if records.len() > cx.entry_bytes_max() / 8 * 7 {
            let why = "the records of transactions exceed this node's commit log frames; give all nodes the same commitlog_segment_size_in_mb";
            return cx.driver.fail(self.id, why);
        }
        let (before, at) = (cx.clock.write_time(), cx.clock.write_time());
        let rows = self.rows.snapshot(snapshot, (before, at));
        cx.frames
            .push(rows.and(self.rows.identity(self.identity, machine, records, at)));
        self.snapshot_index = snapshot.index;
    }

    /// Makes what is applied the snapshot. The rows of the tablet are its content, so this copies nothing.
    pub(crate) fn take_snapshot(&mut self, cx: &mut Context) {
        let records = if injected_bug!(cx.bugs, SnapshotWithoutRecords) {
            &Records::default()
        } else {
            &self.records
        };
        if let Some(machine) = self.machine
            && let Some(snapshot) =
                cx.driver
                    .snapshot_taken(self.id, self.applied, machine.encode(records))
            && snapshot.index > self.snapshot_index
        {
            self.store_snapshot(&snapshot, machine, cx);
        }
    }

    /// Drops the entries up to an index; a member that lacks one of them must copy the tablet.
    pub(crate) fn compact(&mut self, index: u64, cx: &mut Context) {
        let first = cx.driver.position(self.id).map(|at| at.first_index);
        if first.is_some_and(|first| first <= index.min(self.applied)) {
            self.take_snapshot(cx);
            cx.driver.compact(self.id, index);
        }
    }
}
