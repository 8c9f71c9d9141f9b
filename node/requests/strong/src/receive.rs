//! Gives the messages of other nodes to their groups.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use cql_types::HostId;
use node_env::{Deadline, injected_bug};
use node_raft::MemberId;

use crate::context::Context;
use crate::envelope::{Content, Envelope};
use crate::fence;
use crate::full_disk;
use crate::group::Group;
use crate::groups::Groups;
use crate::holders::Holder;
use crate::membership::replica_of;

/// Other nodes may start a new group or apply a change of group 0 a moment earlier, so their messages wait this long.
const EARLY_TIMEOUT: Duration = Duration::from_secs(1);

/// So many of them, of so many bytes together.
const EARLY_MAX: usize = 2_048;
const EARLY_BYTES_MAX: usize = 1 << 20;

/// A message for a group that does not run waits only up to this size: longer ones follow an election.
const FIRST_MESSAGE_BYTES_MAX: usize = 256;

struct Early {
    until: Deadline,
    from: HostId,
    envelope: Envelope,
    bytes: usize,
}

#[derive(Default)]
pub(crate) struct Receiver {
    early: VecDeque<Early>,
    early_bytes: usize,
}

/// Whether a message need not wait for a later state of the cluster.
fn is_due(envelope: &Envelope, group: &Group, cx: &Context) -> bool {
    match &envelope.content {
        Content::Raft(message) => {
            let sender = (envelope.truncation, envelope.versions);
            fence::admits(message, sender, group.identity, cx)
        }
        Content::Quiesce { .. } => true,
    }
}

impl Receiver {
    pub(crate) fn receive(
        &mut self,
        from: HostId,
        mut body: &[u8],
        groups: &mut Groups,
        cx: &mut Context,
    ) {
        while !body.is_empty() {
            let before = body;
            let envelope = match Envelope::decode(&mut body) {
                Ok(envelope) => envelope,
                Err(error) => {
                    tracing::debug!(%from, %error, "dropping malformed Raft messages");
                    return cx.handle.counters().messages_dropped.add(1);
                }
            };
            let bytes = before.len() - body.len();
            let may_wait = match groups.running.get_mut(&envelope.group) {
                // A member that has lost acknowledged entries could help to elect a leader that
                // lacks committed writes.
                Some(group) if has_lost_entries(from, &envelope, group, cx) => {
                    groups.suspend(envelope.group, cx);
                    continue;
                }
                Some(group) if is_due(&envelope, group, cx) => {
                    deliver(from, envelope, group, cx);
                    continue;
                }
                Some(_) => true,
                None => match cx.holders.holder(envelope.group) {
                    // The sender has not seen the tablet move, or its group has yet to follow.
                    Some(Holder::Shard(shard)) if shard != cx.replica.shard() => {
                        let (encoded, _) = before.split_at(bytes);
                        cx.handle
                            .deliver(shard, from, Bytes::copy_from_slice(encoded));
                        continue;
                    }
                    Some(Holder::Shard(_) | Holder::Moving(_)) | None => {
                        bytes <= FIRST_MESSAGE_BYTES_MAX
                    }
                },
            };
            if may_wait
                && self.early.len() < EARLY_MAX
                && self.early_bytes + bytes <= EARLY_BYTES_MAX
            {
                self.early_bytes += bytes;
                self.early.push_back(Early {
                    until: Deadline::after(EARLY_TIMEOUT),
                    from,
                    envelope,
                    bytes,
                });
            } else {
                cx.handle.counters().messages_dropped.add(1);
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.early.is_empty()
    }

    pub(crate) fn expire(&mut self, cx: &Context) {
        while let Some(early) = self.early.pop_front_if(|early| early.until.has_passed()) {
            self.early_bytes -= early.bytes;
            cx.handle.counters().messages_dropped.add(1);
        }
    }

    /// Delivers the messages whose groups have started, and whose state of the cluster has come.
    pub(crate) fn deliver_early(&mut self, groups: &mut Groups, cx: &mut Context) {
        for early in std::mem::take(&mut self.early) {
            match groups.running.get_mut(&early.envelope.group) {
                Some(group) if has_lost_entries(early.from, &early.envelope, group, cx) => {
                    self.early_bytes -= early.bytes;
                    groups.suspend(early.envelope.group, cx);
                }
                Some(group) if is_due(&early.envelope, group, cx) => {
                    self.early_bytes -= early.bytes;
                    deliver(early.from, early.envelope, group, cx);
                }
                Some(_) | None => self.early.push_back(early),
            }
        }
    }
}

/// Whether a leader knows that this member has stored more than it has, so that its disk has gone back in time.
fn has_lost_entries(from: HostId, envelope: &Envelope, group: &Group, cx: &Context) -> bool {
    let Content::Raft(message) = &envelope.content else {
        return false;
    };
    let lacks = |index| {
        let position = cx.driver.position(group.id);
        position.is_some_and(|at| at.last_index < index)
    };
    let is_sender = |sender| {
        let route = cx.route(group.identity);
        replica_of(route.tablet(group.identity.last), sender).is_some_and(|one| one.host == from)
    };
    message.acknowledged_index().is_some_and(lacks)
        && message.to() == Some(group.identity.member)
        && message.from().is_some_and(is_sender)
        && !injected_bug!(cx.bugs, KeepMemberIdsAfterLoss)
        // A rebuild would hide what these do.
        && !injected_bug!(cx.bugs, AcknowledgeEntryBeforeSync)
        && !injected_bug!(cx.bugs, ReuseMemberId)
}

fn deliver(from: HostId, envelope: Envelope, group: &mut Group, cx: &mut Context) {
    let route = cx.route(group.identity);
    let members = route.tablet(group.identity.last).raft_group.as_ref();
    let sender = members.and_then(|members| MemberId::new(members.member(from)?));
    // A sender that has missed a truncation could commit writes that the others skip, and an
    // excluded node may lead a group that has continued without it.
    let is_current =
        envelope.truncation >= route.truncation() && !cx.state.topology.is_excluded(from);
    let is_in_transition = route.tablet(group.identity.last).transition.is_some();
    match envelope.content {
        Content::Raft(message) if !full_disk::accepts(&message, is_in_transition, cx) => {
            cx.handle.counters().messages_dropped.add(1);
        }
        Content::Raft(message) if is_current && message.from() == sender => {
            if !message.is_response() {
                group.wake(cx);
            }
            cx.driver.receive(group.id, message);
            if group.has_requests() {
                cx.touched.insert(group.id);
            }
        }
        Content::Quiesce {
            term,
            index,
            replicated,
        } if is_current && sender.is_some() => {
            let is_caught_up = cx.driver.position(group.id).is_some_and(|at| {
                (at.term, at.leader, at.last_index, group.applied) == (term, sender, index, index)
            });
            // Otherwise it asks for votes soon, which wakes the leader.
            if is_caught_up && !group.has_requests() {
                group.sleep(replicated, cx);
            }
        }
        Content::Raft(_) | Content::Quiesce { .. } => cx.handle.counters().messages_dropped.add(1),
    }
}
