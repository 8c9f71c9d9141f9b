//! Writes on their way to replicas. Each has a slot, which answers find by its number; numbers are never used again.
//!
//! ```text
//!  other nodes ──────┐
//!  other shards ─────┼─► slot: open ─► decided, the client is told ─► closed when all have answered
//!  this shard's log ─┘                  └ stragglers that fail or stay silent are owed hints
//! ```
//!
//! # Cost
//! No task, future or timer for a replica, unless its connection or its shard has no room just now.

use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use cql_mutation::Mutation;
use cql_types::{Consistency, HostId, WriteTime};
use node_env::{Deadline, injected_bug};
use node_replica::{ApplyError, Letter, Origin, Permit, ShardView, Write};
use node_rpc::{CallError, Peer, ResponseCallback, verb};
use tokio::sync::oneshot;

use super::slots::{Decision, Misses, Slot, may_be_applied};
use super::{addresses, peer};
use crate::coordinator::Coordinator;
use crate::error::{Answers, WriteError};
use crate::hints::Receipt;
use crate::quorum::{Quorum, Verdict};
use crate::truncation::{fence_of, tables_of};
use crate::verbs::{WriteRequest, written_by};
use crate::write::{no_answer, owner_here, write_error};

/// About what a slot and its calls take.
const SLOT_BYTES: usize = 1 << 10;

/// Between two looks for slots whose time is over. Calls have deadlines of their own; this is for a disk that hangs, and
/// for the stragglers of statements that may take long.
const SWEEP: Duration = Duration::from_millis(50);

impl ResponseCallback for Coordinator {
    fn on_response(&self, slot: usize, by: Peer, answer: Result<Bytes, CallError>) {
        let Some(host) = by.host_id else {
            unreachable!("a write was sent to whoever is at {by}")
        };
        self.count(slot, host, written_by(host, answer));
    }
}

impl Coordinator {
    /// Sends mutations to the replicas of a quorum.
    pub(super) fn open_slot(
        self: &Rc<Self>,
        state: &Rc<ShardView>,
        quorum: Quorum,
        mut mutations: Vec<Mutation>,
        assigned: Option<WriteTime>,
        misses: Misses,
        deadline: Deadline,
    ) -> (WriteRequest, oneshot::Receiver<Decision>) {
        let fence = fence_of(state, tables_of(&mutations));
        let origin = Origin {
            assigned,
            permit: Permit::Fenced(fence),
        };
        let request = WriteRequest::new(fence, &mutations);
        let (client, decision) = oneshot::channel();
        let slot = Box::new(Slot {
            quorum: quorum.clone(),
            state: Rc::clone(state),
            _version: self.replica.hold_version(),
            request: request.clone(),
            origin,
            misses,
            deadline,
            errors: Vec::new(),
            is_begun: false,
            straggler_bytes: None,
            decision: None,
            client: Some(client),
        });
        let slots = &self.nodes.slots;
        let number = slots.opened.replace(slots.opened.get() + 1);
        slots.open.borrow_mut().insert(number, slot);
        slots.has_open.notify_one();

        if injected_bug!(self.bugs, CountNonReplica)
            && quorum.hosts().all(|host| host != state.local.host_id)
            && let Some(host) = quorum.hosts().next()
        {
            self.count(number, host, Ok(()));
        }
        let wait = deadline.remaining();
        let send = |peer| {
            self.nodes.peers.try_send(
                peer,
                &verb::WRITE,
                request.as_bytes(),
                wait,
                Rc::<Self>::downgrade(self),
                number,
            )
        };
        for host in quorum.hosts() {
            if host == state.local.host_id {
                self.apply_for(
                    number,
                    Write {
                        mutations: std::mem::take(&mut mutations),
                        origin,
                    },
                    deadline,
                );
            } else if misses == Misses::Hinted
                && !self.nodes.is_up(host)
                && self.keeps_hints_for(state, host)
            {
                // Without a hint it would be tried all the same: a node that is not heard may still hear.
                self.count(
                    number,
                    host,
                    Err(WriteError::Unreachable {
                        why: format!("node {host} is down"),
                    }),
                );
            } else if self.nodes.tracer.current().is_some() || !peer(state, host).is_some_and(send)
            {
                let (coordinator, request) = (Rc::clone(self), request.clone());
                self.nodes
                    .in_background("wait for a connection", async move {
                        coordinator.count(
                            number,
                            host,
                            coordinator.write_there(host, &request, deadline).await,
                        );
                    });
            }
        }
        (request, decision)
    }

    /// This node's part of a slot.
    fn apply_for(self: &Rc<Self>, number: usize, mut write: Write, deadline: Deadline) {
        self.note(|| "Writing to the replica on this node".to_owned());
        let slots = &self.nodes.slots;
        match owner_here(&self.state(), &write.mutations) {
            Some(other) if other != self.shard() => {
                match self.siblings.send_write(other, write, deadline) {
                    Ok(ticket) => return self.deliver(ticket, Rc::clone(&slots.mailbox), number),
                    Err(back) => write = back,
                }
            }
            Some(_) if self.replica.has_room(&write.mutations) => {
                match self.replica.apply(write.mutations, write.origin) {
                    Ok(position) => {
                        slots.unsynced.borrow_mut().push_back((position, number));
                        return slots.has_unsynced.notify_one();
                    }
                    Err(ApplyError::Moved(back)) => write.mutations = back,
                    Err(error) => return self.count_here(number, Err(write_error(error))),
                }
            }
            Some(_) | None => {}
        }
        let coordinator = Rc::clone(self);
        self.nodes.in_background("wait for shards", async move {
            coordinator.count_here(
                number,
                coordinator
                    .write_here(write.mutations, write.origin, deadline)
                    .await,
            );
        });
    }

    fn count_here(&self, number: usize, written: Result<(), WriteError>) {
        self.count(number, self.state().local.host_id, written);
    }

    /// Takes the answer of a replica.
    fn count(&self, number: usize, host: HostId, written: Result<(), WriteError>) {
        let mut open = self.nodes.slots.open.borrow_mut();
        // Its time was over.
        let Some(slot) = open.get_mut(&number) else {
            return;
        };
        slot.quorum.count(host, written.is_ok());
        if injected_bug!(self.bugs, CountAckTwice) && written.is_ok() {
            let other = slot.quorum.awaited().next();
            slot.quorum.count(other.unwrap_or(host), true);
        }
        slot.is_begun |= may_be_applied(&written);
        slot.errors.extend(written.err().map(|error| (host, error)));

        let stragglers = self.hints.backlog.straggler_bytes(self.shard());
        let is_last = slot.quorum.awaited().next().is_none();
        if slot.straggler_bytes.is_some() {
            self.hint_misses(slot);
            slot.errors.clear();
        } else if is_last || slot.is_begun && slot.quorum.verdict() != Verdict::Open {
            // A lost level is not enough to say that nothing was written: for that all replicas must have said no.
            slot.decision = Some(self.decide(slot));
            let (bytes, options) = (
                slot.request.as_bytes().len() + SLOT_BYTES,
                self.options.get(),
            );
            slot.straggler_bytes = Some(bytes);
            slot.deadline = Deadline::after(options.write_timeout);
            // Beyond this the client waits: its request is counted, and a slow replica slows it down instead of filling the node.
            if stragglers.fetch_add(bytes, Relaxed) + bytes <= options.hints.unstored_bytes / 2 {
                slot.tell();
            }
        }
        if is_last && let Some(bytes) = slot.straggler_bytes {
            stragglers.fetch_sub(bytes, Relaxed);
            slot.tell();
            open.remove(&number);
        }
    }

    fn hint_misses(&self, slot: &Slot) -> Vec<Receipt> {
        let missed = slot
            .errors
            .iter()
            .filter(|(_, error)| slot.misses == Misses::Hinted && error.may_pass());
        let began = || {
            slot.origin
                .assigned
                .unwrap_or_else(|| self.clock.newest_time())
        };
        let receipts = missed.filter_map(|(host, error)| {
            let receipt = self.hint(&slot.state, *host, slot.request.mutations(), began());
            // Its mutations may fit one by one, but a write at ANY cannot count on that.
            receipt.filter(|_| !error.is_refusal())
        });
        receipts.collect()
    }

    fn decide(&self, slot: &mut Slot) -> Decision {
        let is_any = slot.quorum.level() == Consistency::Any;
        // A client that is told that nothing was written must not find it later.
        let may_be_hinted = is_any && !slot.errors.iter().all(|(_, error)| error.is_refusal());
        let mut hints = if slot.is_begun || may_be_hinted {
            self.hint_misses(slot)
        } else {
            Vec::new()
        };
        let errors = std::mem::take(&mut slot.errors);
        let written = if slot.quorum.verdict() == Verdict::Reached {
            Ok(())
        } else if errors.iter().any(|(_, error)| *error == WriteError::Stale) {
            Err(WriteError::Stale)
        } else {
            Err(self.failure_of(&slot.quorum, errors, slot.is_begun || !hints.is_empty()))
        };
        // The hints of a stale write may be from before a truncation, and thrown away.
        if !is_any || matches!(written, Ok(()) | Err(WriteError::Stale)) {
            hints.clear();
        }
        Decision { written, hints }
    }

    /// What the client is told of a level that was not reached.
    fn failure_of(
        &self,
        quorum: &Quorum,
        mut errors: Vec<(HostId, WriteError)>,
        is_begun: bool,
    ) -> WriteError {
        // The failures of nodes that are known to be down say nothing new.
        errors.sort_by_key(|(host, error)| {
            (
                error.is_refusal(),
                self.nodes.is_up(*host),
                !matches!(error, WriteError::Unreachable { .. }),
            )
        });
        let failed = errors
            .iter()
            .filter(|(host, error)| self.nodes.is_up(*host) && error.is_failure());
        let answers = Answers {
            required: quorum.required(),
            received: quorum.received(),
            failed: addresses(&self.state(), failed.map(|(host, _)| *host)),
        };
        match errors.pop() {
            Some((_, WriteError::Unknown { why } | WriteError::Unreachable { why })) => {
                WriteError::TooFew { answers, why }
            }
            Some((_, error)) if is_begun => WriteError::TooFew {
                answers,
                why: error.to_string(),
            },
            Some((_, error)) => error,
            None => unreachable!("a level that the replicas can reach was lost without a failure"),
        }
    }

    /// Stops waiting for the replicas of the slots whose deadlines are no later than this one.
    pub(crate) fn expire_slots(&self, until: Deadline) {
        let open = self.nodes.slots.open.borrow();
        let late = open.iter().filter(|(_, slot)| slot.deadline <= until);
        let silent: Vec<_> = late
            .flat_map(|(number, slot)| slot.quorum.awaited().map(|host| (*number, host)))
            .collect();
        drop(open);
        for (number, host) in silent {
            self.count(
                number,
                host,
                Err(WriteError::Unknown {
                    why: format!("node {host} did not answer in time"),
                }),
            );
        }
    }

    /// Brings the answers of this node to their slots, and closes those whose time is over; never ends.
    ///
    /// # Cancel safety
    /// Writes under way are not answered.
    pub async fn keep_slots(self: Rc<Self>) {
        tokio::join!(self.count_syncs(), self.count_letters(), self.sweep_slots());
    }

    async fn count_syncs(&self) {
        let slots = &self.nodes.slots;
        loop {
            let next = slots.unsynced.borrow_mut().pop_front();
            let Some((position, number)) = next else {
                slots.has_unsynced.notified().await;
                continue;
            };
            let durable = self.durable_at(position).await;
            self.count_here(
                number,
                durable.map_err(|error| write_error(ApplyError::Log(error))),
            );
        }
    }

    async fn count_letters(self: &Rc<Self>) {
        let (slots, mut letters) = (&self.nodes.slots, VecDeque::new());
        loop {
            slots.mailbox.has_mail().await;
            slots.mailbox.empty(&mut letters);
            for Letter { tag, answer } in letters.drain(..) {
                match answer.map(|answer| answer.written()) {
                    Ok(Err(ApplyError::Moved(mutations))) => {
                        let slot = slots
                            .open
                            .borrow()
                            .get(&tag)
                            .map(|slot| (slot.origin, slot.deadline));
                        if let Some((origin, deadline)) = slot {
                            self.apply_for(tag, Write { mutations, origin }, deadline);
                        }
                    }
                    Ok(written) => self.count_here(tag, written.map_err(write_error)),
                    Err(error) => self.count_here(tag, Err(no_answer(error))),
                }
            }
        }
    }

    async fn sweep_slots(&self) {
        let slots = &self.nodes.slots;
        loop {
            slots.has_open.notified().await;
            while !slots.open.borrow().is_empty() {
                // Taken before the sleep, so that answers go first: they say more.
                let now = Deadline::after(Duration::ZERO);
                tokio::time::sleep(SWEEP).await;
                self.expire_slots(now);
            }
        }
    }
}
