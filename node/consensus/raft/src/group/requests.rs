//! Requests: proposals that wait for a leader, read barriers that are retried, and configuration changes.

use bytes::Bytes;
use raft::eraftpb::{Message, MessageType};

use super::{Group, READ_TICKS};
use crate::entry::{Payload, proto_entry};
use crate::error::RaftError;
use crate::members::{Members, MembersChange};
use crate::output::{LogPosition, Wait};
use crate::waiters::{WaitFor, Waiter};

impl Group {
    pub(super) fn accepts(&self) -> Result<(), RaftError> {
        match &self.failed {
            Some(why) => Err(RaftError::Failed { why: why.clone() }),
            None if self.waiters.len() >= self.settings.max_pending_requests => {
                Err(RaftError::Overloaded)
            }
            None => Ok(()),
        }
    }

    pub(crate) fn add(&mut self, waiter: Waiter) -> Result<(), RaftError> {
        self.accepts()?;
        if let WaitFor::Propose {
            payload: Payload::Command(data),
            ..
        } = &waiter.what
            && (data.is_empty() || data.len() > self.settings.command_bytes)
        {
            return Err(RaftError::BadSize {
                bytes: data.len(),
                limit: self.settings.command_bytes,
            });
        }
        self.waiters.add(waiter);
        self.propose_pending();
        Ok(())
    }

    pub(crate) fn next_round(&self) -> u64 {
        self.reads.round + 1
    }

    /// Waits for an entry that was proposed elsewhere.
    pub(crate) fn add_entry_waiter(
        &mut self,
        waiter: Waiter,
        index: u64,
        term: u64,
    ) -> Result<(), RaftError> {
        self.accepts()?;
        let request_id = waiter.request_id;
        let WaitFor::Entry { wait, .. } = waiter.what else {
            return Err(RaftError::CommitStatusUnknown);
        };
        if index > self.delivered {
            self.waiters.add(waiter);
            return Ok(());
        }
        let response = match self.raw.store().term_at(index) {
            Some(found) if found == term => {
                if wait == Wait::Applied && index > self.applied {
                    self.waiters.add(waiter);
                    return Ok(());
                }
                Ok(LogPosition { index, term })
            }
            Some(_) => Err(RaftError::DroppedEntry),
            None => Err(RaftError::CommitStatusUnknown),
        };
        self.waiters.respond(request_id, response);
        Ok(())
    }

    /// Whether the library would take this change now.
    pub(crate) fn check_change(&self, change: &MembersChange) -> Result<(), RaftError> {
        let rejected = |why: &str| {
            Err(RaftError::ChangeRejected {
                why: why.to_owned(),
            })
        };
        if change.steps.is_empty() {
            return rejected("the change is empty");
        }
        if !self.is_leader() {
            return Err(RaftError::NotLeader {
                leader: self.leader(),
            });
        }
        if self.members.is_joint() || self.raw.raft.has_pending_conf() {
            return rejected("another configuration change is in progress");
        }
        let changes = change.to_proto();
        let checked =
            raft::Changer::new(self.raw.raft.prs()).enter_joint(false, changes.get_changes());
        checked
            .map(|_| ())
            .map_err(|error| RaftError::ChangeRejected {
                why: error.to_string(),
            })
    }

    /// Proposes what waits for that, if this member leads; tells the others who does.
    pub(super) fn propose_pending(&mut self) {
        if !self.waiters.has_proposals() || self.failed.is_some() {
            return;
        }
        if !self.is_leader() {
            if let leader @ Some(_) = self.leader() {
                for waiter in self.waiters.take_proposals() {
                    self.waiters
                        .respond(waiter.request_id, Err(RaftError::NotLeader { leader }));
                }
            } else if self.members != Members::default() && !self.members.contains(self.member) {
                for waiter in self.waiters.take_proposals() {
                    self.waiters
                        .respond(waiter.request_id, Err(RaftError::Removed));
                }
            }
            return;
        }
        for waiter in self.waiters.take_proposals() {
            self.propose(waiter);
        }
    }

    fn proposal(&self, payload: &Payload) -> Message {
        let mut message = Message::default();
        message.set_msg_type(MessageType::MsgPropose);
        message.from = self.member.get();
        message.set_entries(vec![proto_entry(payload)].into());
        message
    }

    pub(crate) fn propose_in(&mut self, term: u64, command: Bytes) -> Option<u64> {
        if !self.can_propose() || self.raw.raft.term != term {
            return None;
        }
        let message = self.proposal(&Payload::Command(command));
        self.call_and_observe(|raw| {
            raw.raft
                .step(message)
                .ok()
                .map(|()| raw.raft.raft_log.last_index())
        })?
    }

    pub(super) fn propose(&mut self, mut waiter: Waiter) {
        let WaitFor::Propose { payload, wait } = &waiter.what else {
            return;
        };
        let (is_change, wait) = (matches!(payload, Payload::Members(_)), *wait);
        let message = self.proposal(payload);
        // The library does not say where it put the entry: look immediately.
        let proposed = self.call_and_observe(|raw| {
            raw.raft.step(message)?;
            Ok::<_, raft::Error>((raw.raft.raft_log.last_index(), raw.raft.term))
        });
        match proposed {
            None => {
                let why = self.failed.clone().unwrap_or_default();
                self.waiters
                    .respond(waiter.request_id, Err(RaftError::Failed { why }));
            }
            // A transfer of leadership, or too much that is not committed: again at the next tick.
            Some(Err(_)) => self.waiters.add(waiter),
            Some(Ok((index, term))) if is_change => {
                waiter.what = WaitFor::Change {
                    index,
                    term,
                    entered: false,
                };
                self.waiters.add(waiter);
            }
            Some(Ok((index, term))) => match wait {
                Wait::Proposed => self
                    .waiters
                    .respond(waiter.request_id, Ok(LogPosition { index, term })),
                Wait::Committed | Wait::Applied => {
                    waiter.what = WaitFor::Entry { index, term, wait };
                    self.waiters.add(waiter);
                }
            },
        }
    }

    pub(super) fn begin_reads(&mut self) {
        let Some(newest) = self.waiters.newest_round() else {
            return;
        };
        let overdue = self.ticks.saturating_sub(self.reads.at_tick) >= READ_TICKS;
        let due = newest > self.reads.round || self.reads.again || overdue;
        if !due || (self.leader().is_none() && !self.is_leader()) {
            return;
        }
        self.reads.again = false;
        self.reads.round += 1;
        self.reads.at_tick = self.ticks;
        let mut context = Vec::with_capacity(24);
        for word in [self.member.get(), self.incarnation, self.reads.round] {
            context.extend(word.to_be_bytes());
        }
        self.call_and_observe(|raw| raw.read_index(context));
    }

    pub(super) fn on_read_state(&mut self, context: &[u8], index: u64) {
        let (words, _) = context.as_chunks();
        let words: Vec<u64> = words.iter().copied().map(u64::from_be_bytes).collect();
        // A response to an earlier process of this member says nothing about now.
        if let [member, incarnation, round] = *words
            && member == self.member.get()
            && incarnation == self.incarnation
        {
            self.waiters.on_read_index(round, index);
        }
    }

    /// Leaves a joint phase, whoever entered it.
    pub(super) fn leave_joint(&mut self) {
        if self.is_leader() && self.members.is_joint() && !self.raw.raft.has_pending_conf() {
            let message = self.proposal(&Payload::Members(MembersChange::leave()));
            // Refused: tried again after the next applied entry.
            self.call_and_observe(|raw| drop(raw.raft.step(message)));
        }
    }

    pub(super) fn apply_conf_change(&mut self, index: u64, change: &MembersChange) {
        // The new voters decide on all that is not committed yet, and may not be able to spare the retired one.
        let committed = self.raw.raft.raft_log.committed;
        if let Some(voter) = self.spared.take()
            && let Some(progress) = self.raw.raft.mut_prs().get_mut(voter.get())
        {
            progress.matched = progress.matched.min(committed);
        }
        let change = change.to_proto();
        match self.call_and_observe(|raw| raw.apply_conf_change(&change)) {
            Some(Ok(state)) => {
                self.members = Members::from_conf_state(&state);
                self.changes.push_back((index, self.members.clone()));
                self.step_down_if_not_voting();
            }
            // All members reject it in the same way: nothing changes.
            Some(Err(error)) => {
                tracing::warn!(group = %self.id, index, %error, "ignoring invalid configuration change");
            }
            None => {}
        }
    }

    /// The library lets a leader that votes no more go on, and stumbles over it later.
    pub(super) fn step_down_if_not_voting(&mut self) {
        if self.is_leader() && !self.raw.raft.promotable() {
            self.call_and_observe(|raw| {
                // The others learn that the change is committed.
                raw.raft.bcast_append();
                let term = raw.raft.term;
                raw.raft.become_follower(term, 0);
            });
        }
    }
}
