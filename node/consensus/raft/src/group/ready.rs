//! Feeds messages and ticks to the library, processes its `Ready`s, and reports what is persisted and applied.

use std::collections::BTreeMap;
use std::time::Duration;

use raft::RawNode;
use raft::eraftpb::{Message, MessageType};

use super::{Group, READIES_PER_POLL, TermWrite, timeout_text};
use crate::entry::{HardState, LogEntry, Payload, Snapshot};
use crate::id::MemberId;
use crate::message::PeerMessage;
use crate::output::{Committed, IncomingSnapshot, Outgoing, Output, Write};

impl Group {
    pub(crate) fn receive(&mut self, mut message: PeerMessage) {
        if message.to() != Some(self.member) || message.from() == Some(self.member) {
            return;
        }
        if message.0.get_msg_type() == MessageType::MsgTimeoutNow && self.must_not_campaign() {
            return;
        }
        if let Some(snapshot) = message.snapshot()
            && snapshot.index > self.raw.raft.raft_log.committed
            && !self
                .raw
                .raft
                .raft_log
                .match_term(snapshot.index, snapshot.term)
        {
            if snapshot.index > self.covered.index {
                self.offer_snapshot(message.0);
                return;
            }
            // The owner has that much already, and has kept it: the library gets what was kept.
            message.0.set_snapshot(self.covered.to_proto());
        }
        self.call_and_observe(|raw| drop(raw.step(message.0)));
        self.propose_pending();
    }

    /// The library's quorum cannot be replaced. A voter that always agrees gives the same one as leaving it out of an even set.
    pub(crate) fn answer_for_retired(&mut self, message: &PeerMessage) {
        let Some(voter) = message.to().filter(|to| self.members.can_spare(*to)) else {
            return;
        };
        self.spared = Some(voter);
        // The whole log, because a leader commits the change of an earlier term only with a later entry of its own.
        let index = self.raw.store().last();
        for response in message.agreeing_responses(index) {
            self.call_and_observe(|raw| drop(raw.step(response)));
        }
        self.propose_pending();
    }

    pub(crate) fn tick(&mut self, now: Duration, dead: &BTreeMap<MemberId, String>) {
        self.ticks += 1;
        if !self.must_not_campaign() {
            self.call_and_observe(|raw| raw.tick());
        }
        self.retry_snapshots();
        self.propose_pending();
        let (id, members) = (self.id, &self.members);
        let explain =
            |operation: &'static str| timeout_text(id, operation, &members.all_voters(), dead);
        self.waiters.expire(now, explain);
    }

    pub(crate) fn persisted(&mut self, number: u64) {
        while self.unsynced.front().is_some_and(|first| *first <= number) {
            self.unsynced.pop_front();
        }
        self.advance_persisted();
    }

    /// The number up to which all writes are durable.
    fn durable(&self) -> u64 {
        self.unsynced
            .front()
            .map_or(self.last_ready, |first| first - 1)
    }

    /// Tells the library up to what everything is durable.
    pub(super) fn advance_persisted(&mut self) {
        let durable = self.durable();
        self.call_and_observe(|raw| raw.on_persist_ready(durable));
        if let Some((_, index)) = self.restoring.take_if(|(number, _)| *number <= durable) {
            self.call(|raw| raw.advance_apply_to(index));
        }
    }

    pub(crate) fn applied(&mut self, index: u64) {
        if index <= self.applied || self.failed.is_some() {
            return;
        }
        if index > self.delivered {
            self.fail(format!(
                "applied index {index} is beyond last delivered entry {}",
                self.delivered
            ));
            return;
        }
        self.applied = index;
        while let Some((_, members)) = self.changes.pop_front_if(|(at, _)| *at <= index) {
            self.applied_members = members;
        }
        self.call_and_observe(|raw| raw.advance_apply_to(index));
        self.leave_joint();
        let (term, joint) = (self.raw.raft.term, self.applied_members.is_joint());
        self.waiters.applied(index, term, joint);
        if self.members.is_sole_voter(self.member) && !self.is_leader() {
            // It could not stand before, with changes of members that were not applied.
            self.campaign();
        }
    }

    /// Processes the library's `Ready`s; returns whether there may be more.
    pub(crate) fn poll(&mut self, out: &mut Output) -> bool {
        self.begin_reads();
        for _ in 0..READIES_PER_POLL {
            if self.failed.is_some() || !self.raw.has_ready() {
                break;
            }
            self.handle_ready(out);
        }
        self.announce(out);
        out.responses.append(&mut self.waiters.responses);
        self.failed.is_none() && self.raw.has_ready()
    }

    pub(super) fn handle_ready(&mut self, out: &mut Output) {
        let Some(mut ready) = self.call(RawNode::ready) else {
            return;
        };
        let number = ready.number();
        assert!(
            number > self.last_ready,
            "Ready {number} follows Ready {}",
            self.last_ready
        );
        self.last_ready = number;
        let entries = ready.take_entries();
        let must_sync = ready.must_sync();
        // The library names a commit index once, often in a write that the owner may skip.
        let hard_state = (must_sync || ready.hs().is_some())
            .then(|| HardState::from_proto(&self.raw.raft.hard_state()));
        if self.raw.raft.term != self.term_write.term {
            let term = self.raw.raft.term;
            self.term_write = TermWrite { term, number };
        }
        let has_snapshot = ready.snapshot().get_metadata().index > 0;
        let snapshot = has_snapshot.then(|| Snapshot::from_proto(ready.snapshot()));
        if let Some(snapshot) = &snapshot {
            self.install_snapshot(number, snapshot);
        }
        let commit = self.raw.raft.raft_log.committed;
        self.raw.mut_store().append(&entries);
        self.raw.mut_store().commit_to(commit);
        // Only a write with a hard state is emitted, and only one that is synced is awaited.
        assert!(
            must_sync || (entries.is_empty() && snapshot.is_none()),
            "Ready {number} changes the log without a sync"
        );
        if hard_state.is_some() {
            let entries = entries.iter().map(LogEntry::from_proto).collect();
            out.writes.push(Write {
                group: self.id,
                number,
                hard_state,
                entries,
                snapshot,
                must_sync,
            });
        }
        if must_sync {
            self.unsynced.push_back(number);
        }
        let immediate = ready.take_messages();
        let after_sync = ready.take_persisted_messages();
        let committed = ready.take_committed_entries();
        for read in ready.take_read_states() {
            self.on_read_state(&read.request_ctx, read.index);
        }
        self.call(|raw| raw.advance_append_async(ready));
        if self.durable() >= self.term_write.number {
            self.send(immediate, out);
        } else if !immediate.is_empty() {
            // A sole voter leads before its term is durable. After a crash it would win that term again, and could give
            // its learners other entries of the same index and term.
            self.awaiting_sync.push_back((number, immediate));
        }
        if !after_sync.is_empty() {
            self.awaiting_sync.push_back((number, after_sync));
        }
        if self.unsynced.is_empty() {
            self.advance_persisted();
        }
        self.send_synced(out);
        self.deliver_committed(&committed, out);
        let (term, joint) = (self.raw.raft.term, self.applied_members.is_joint());
        self.waiters.applied(self.applied, term, joint);
        assert!(
            self.applied <= self.delivered && self.delivered <= commit,
            "applied {} <= delivered {} <= committed {commit} does not hold",
            self.applied,
            self.delivered
        );
    }

    /// Sends what waited for writes that are durable now.
    pub(super) fn send_synced(&mut self, out: &mut Output) {
        let durable = self.durable();
        while let Some((_, messages)) = self
            .awaiting_sync
            .pop_front_if(|(number, _)| *number <= durable)
        {
            self.send(messages, out);
        }
    }

    pub(super) fn send(&self, messages: Vec<Message>, out: &mut Output) {
        for message in messages {
            if let Some(message) = PeerMessage::new(message)
                && let Some(to) = message.to()
            {
                out.messages.push(Outgoing {
                    group: self.id,
                    to,
                    message,
                });
            }
        }
    }

    pub(super) fn deliver_committed(
        &mut self,
        committed: &[raft::eraftpb::Entry],
        out: &mut Output,
    ) {
        let mut entries = Vec::with_capacity(committed.len());
        for entry in committed {
            assert_eq!(
                entry.index,
                self.delivered + 1,
                "committed entries are not delivered in order"
            );
            let entry = LogEntry::from_proto(entry);
            if let Payload::Members(change) = &entry.payload {
                self.apply_conf_change(entry.index, change);
            }
            self.waiters
                .committed(entry.index, entry.term, &entry.payload);
            self.delivered = entry.index;
            if entry.index > self.covered.index {
                entries.push(entry);
            }
        }
        self.skip_covered();
        if !entries.is_empty() && self.failed.is_none() {
            out.committed.push(Committed {
                group: self.id,
                entries,
                members: self.members.clone(),
            });
        }
    }

    pub(super) fn announce(&mut self, out: &mut Output) {
        if std::mem::take(&mut self.announce_failure)
            && let Some(why) = &self.failed
        {
            out.failed.push((self.id, why.clone()));
        }
        if self.failed.is_some() {
            return;
        }
        self.send_synced(out);
        if self.raw.store().wants_snapshot() && !self.snapshot_requested {
            self.snapshot_requested = true;
            out.snapshots_requested.push(self.id);
        }
        if std::mem::take(&mut self.announce_snapshot_offer)
            && let Some(message) = &self.pending_snapshot
            && let Some(from) = MemberId::new(message.from)
        {
            let snapshot = Snapshot::from_proto(message.get_snapshot());
            out.incoming_snapshots.push(IncomingSnapshot {
                group: self.id,
                from,
                snapshot,
            });
        }
    }
}
