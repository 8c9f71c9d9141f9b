//! Gives the messages of other nodes to their groups.

use std::collections::VecDeque;
use std::time::Duration;

use cql_types::HostId;
use node_env::Deadline;
use node_raft::MemberId;

use crate::context::Context;
use crate::envelope::{Content, Envelope};
use crate::full_disk;
use crate::group::Group;
use crate::groups::Groups;

/// Other nodes may start a new group a moment earlier, so its first messages wait this long.
const EARLY_TIMEOUT: Duration = Duration::from_secs(1);

/// So many of them, of at most so many bytes each.
const EARLY_MAX: usize = 2_048;
const EARLY_BYTES_MAX: usize = 256;

#[derive(Default)]
pub(crate) struct Receiver {
    early: VecDeque<(Deadline, HostId, Envelope)>,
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
            let before = body.len();
            let envelope = match Envelope::decode(&mut body) {
                Ok(envelope) => envelope,
                Err(error) => {
                    tracing::debug!(%from, %error, "dropping malformed Raft messages");
                    return cx.handle.counters().messages_dropped.add(1);
                }
            };
            if let Some(group) = groups.running.get_mut(&envelope.group) {
                deliver(from, envelope, group, cx);
            } else if before - body.len() <= EARLY_BYTES_MAX && self.early.len() < EARLY_MAX {
                self.early
                    .push_back((Deadline::after(EARLY_TIMEOUT), from, envelope));
            } else {
                cx.handle.counters().messages_dropped.add(1);
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.early.is_empty()
    }

    pub(crate) fn expire(&mut self, cx: &Context) {
        while self
            .early
            .pop_front_if(|(until, ..)| until.has_passed())
            .is_some()
        {
            cx.handle.counters().messages_dropped.add(1);
        }
    }

    /// Delivers the messages whose groups have started.
    pub(crate) fn deliver_early(&mut self, groups: &mut Groups, cx: &mut Context) {
        for (until, from, envelope) in std::mem::take(&mut self.early) {
            match groups.running.get_mut(&envelope.group) {
                Some(group) => deliver(from, envelope, group, cx),
                None => self.early.push_back((until, from, envelope)),
            }
        }
    }
}

fn deliver(from: HostId, envelope: Envelope, group: &mut Group, cx: &mut Context) {
    let route = cx.route(group.identity);
    let members = route.tablet(group.identity.last).raft_group.as_ref();
    let sender = members.and_then(|members| MemberId::new(members.member(from)?));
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
