//! Requests to the other shards of a node, and their answers.
//!
//! A request takes a slot, whose number travels with it and comes back with the answer. The answer goes to a mailbox, which
//! many requests of one connection share, or to a future. Neither costs an allocation for each request but the future's.
//!
//! # Invariants
//! * A slot is free again when its answer has come, not when nobody waits for it any more: no answer reaches another request.
//! * Every slot is told something by its deadline, or a little later.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use cql_types::ShardId;
use node_env::Deadline;
use node_env::scheduler::Scheduler;
use slab::Slab;
use tokio::sync::{Notify, oneshot};

use crate::error::NoAnswer;
use crate::request::{ReplicaAnswer, ReplicaRequest, Write};
use crate::shards::{AnswerQueue, Answered, Asked, Incoming, ShardHandle, SlotNumber};

/// How often deadlines are looked at while requests are under way.
const TICK: Duration = Duration::from_millis(100);

/// Answers that are handed out in one turn.
const ANSWERS_PER_TURN: usize = 256;

/// The outcome of a request to another shard.
pub type Answer = Result<ReplicaAnswer, NoAnswer>;

/// The other shards of the node, as one of them sees them.
pub struct Siblings {
    here: ShardId,
    shards: Vec<ShardHandle>,
    slots: RefCell<Slab<Slot>>,
    /// The first request is under way.
    begun: Notify,
    /// How often answers were handed out. A ticket is good until the next time.
    rounds: Cell<u32>,
    /// Divides the time of this shard, and knows for whom it asks the others.
    pub scheduler: Rc<Scheduler>,
}

struct Slot {
    deadline: Deadline,
    waiter: Waiter,
}

/// Who is told the answer.
enum Waiter {
    /// Nobody yet, or nobody any more.
    Nobody,
    Mailbox(Rc<Mailbox>, usize),
    Future(oneshot::Sender<Answer>),
}

impl Waiter {
    fn tell(&mut self, answer: Answer) {
        match std::mem::replace(self, Self::Nobody) {
            Self::Nobody => {}
            Self::Mailbox(mailbox, tag) => mailbox.put(Letter { tag, answer }),
            // A caller that has given up takes no answer.
            Self::Future(waiting) => drop(waiting.send(answer)),
        }
    }
}

/// A request that is on its way; its answer is lost unless somebody says where it goes.
#[derive(Debug)]
#[must_use = "nobody is told the answer"]
pub struct Ticket(SlotNumber, u32);

/// Where the answers for one connection arrive.
#[derive(Default)]
pub struct Mailbox {
    letters: RefCell<VecDeque<Letter>>,
    arrived: Notify,
}

/// An answer in a mailbox.
pub struct Letter {
    /// The number under which the owner of the mailbox knows the request.
    pub tag: usize,
    /// The outcome of the request.
    pub answer: Answer,
}

impl Mailbox {
    fn put(&self, letter: Letter) {
        self.letters.borrow_mut().push_back(letter);
        self.arrived.notify_one();
    }

    /// Moves all letters into `into`.
    pub fn empty(&self, into: &mut VecDeque<Letter>) {
        into.append(&mut self.letters.borrow_mut());
    }

    /// Waits until there is a letter.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn has_mail(&self) {
        while self.letters.borrow().is_empty() {
            self.arrived.notified().await;
        }
    }
}

impl Siblings {
    /// For shard `here`; `shards` lead to all shards of the node, by number.
    #[must_use]
    pub fn new(here: ShardId, shards: Vec<ShardHandle>) -> Self {
        Self {
            here,
            shards,
            slots: RefCell::default(),
            begun: Notify::new(),
            rounds: Cell::new(0),
            scheduler: Rc::default(),
        }
    }

    pub(crate) fn shard(&self, number: ShardId) -> &ShardHandle {
        let Some(shard) = self.shards.get(number.index()) else {
            unreachable!("a tablet belongs to shard {number}, which does not exist")
        };
        shard
    }

    /// The others, without this shard.
    pub(crate) fn others(&self) -> impl Iterator<Item = &ShardHandle> {
        let numbered = (0..).zip(&self.shards);
        let others = numbered.filter(|(number, _)| ShardId(*number) != self.here);
        others.map(|(_, shard)| shard)
    }

    /// Sends a request without waiting.
    ///
    /// # Errors
    /// The request itself, if there is no place for it in the queue of the shard.
    pub fn send(
        &self,
        shard: ShardId,
        request: ReplicaRequest,
        deadline: Deadline,
    ) -> Result<Ticket, ReplicaRequest> {
        let Some(place) = self.shard(shard).place() else {
            return Err(request);
        };
        let slot = self.take_slot(deadline, Waiter::Nobody);
        place.send(self.asked(slot, request));
        Ok(Ticket(slot, self.rounds.get()))
    }

    /// As [`Siblings::send`], for a write.
    ///
    /// # Errors
    /// The write itself, if there is no place for it.
    pub fn send_write(
        &self,
        shard: ShardId,
        write: Write,
        deadline: Deadline,
    ) -> Result<Ticket, Write> {
        match self.send(shard, ReplicaRequest::Write(write), deadline) {
            Ok(ticket) => Ok(ticket),
            Err(ReplicaRequest::Write(write)) => Err(write),
            Err(other) => unreachable!("a write came back as {other:?}"),
        }
    }

    /// Sends the answer of a request to a mailbox, under a number of its owner's choice.
    pub fn deliver(&self, ticket: Ticket, mailbox: Rc<Mailbox>, tag: usize) {
        self.wait_in(ticket, Waiter::Mailbox(mailbox, tag));
    }

    /// Claims the answer of a request at once; the future may be polled in any later turn.
    ///
    /// # Cancel safety
    /// The answer is lost; the request goes on.
    pub fn answer(&self, ticket: Ticket) -> impl Future<Output = Answer> + use<> {
        let (sender, answer) = oneshot::channel();
        self.wait_in(ticket, Waiter::Future(sender));
        async { answer.await.unwrap_or(Err(NoAnswer::Dropped)) }
    }

    /// Sends a request as soon as there is a place for it, and waits for its answer.
    ///
    /// # Errors
    /// [`NoAnswer`] says whether the shard may have done it.
    ///
    /// # Cancel safety
    /// The answer is lost; the request may go on.
    pub async fn ask(&self, shard: ShardId, request: ReplicaRequest, deadline: Deadline) -> Answer {
        let shard = self.shard(shard);
        let place = deadline.run(shard.next_place()).await;
        let place = place.map_err(|_| NoAnswer::NotSent)?;
        let place = place.ok_or(NoAnswer::Stopping)?;
        let (sender, answer) = oneshot::channel();
        let slot = self.take_slot(deadline, Waiter::Future(sender));
        place.send(self.asked(slot, request));
        answer.await.unwrap_or(Err(NoAnswer::Dropped))
    }

    fn asked(&self, slot: SlotNumber, request: ReplicaRequest) -> Incoming {
        Incoming::Asked(Asked {
            by: self.here,
            share: self.scheduler.current(),
            slot,
            request,
        })
    }

    fn take_slot(&self, deadline: Deadline, waiter: Waiter) -> SlotNumber {
        let mut slots = self.slots.borrow_mut();
        if slots.is_empty() {
            self.begun.notify_one();
        }
        slots.insert(Slot { deadline, waiter })
    }

    fn wait_in(&self, Ticket(slot, round): Ticket, waiter: Waiter) {
        // Answers are handed out in turns of their own, so this one has not come yet. Later the slot may be another's.
        assert_eq!(
            round,
            self.rounds.get(),
            "a ticket was kept beyond its turn"
        );
        match self.slots.borrow_mut().get_mut(slot) {
            Some(slot) => slot.waiter = waiter,
            None => unreachable!("slot {slot} was given back before anybody waited for it"),
        }
    }

    /// Hands out answers as they come, and tells whose time is over; never ends while the shard runs.
    ///
    /// # Cancel safety
    /// Answers that were not handed out are lost; their requests are told at the deadline, if it goes on.
    pub async fn receive(self: Rc<Self>, mut answers: AnswerQueue) {
        let mut some = Vec::new();
        let mut tick = pin!(self.tick());
        loop {
            tokio::select! {
                biased;
                count = answers.0.recv_many(&mut some, ANSWERS_PER_TURN) => {
                    if count == 0 {
                        return;
                    }
                    self.rounds.update(|rounds| rounds.wrapping_add(1));
                    for Answered { slot, answer } in some.drain(..) {
                        let mut slot = self.slots.borrow_mut().remove(slot);
                        slot.waiter.tell(answer);
                    }
                }
                () = &mut tick => {
                    self.tell_late();
                    tick.set(self.tick());
                }
            }
        }
    }

    /// Waits for a while during which requests are under way.
    async fn tick(&self) {
        if self.slots.borrow().is_empty() {
            self.begun.notified().await;
        }
        tokio::time::sleep(TICK).await;
    }

    fn tell_late(&self) {
        let now = Deadline::after(Duration::ZERO);
        for (_, slot) in self.slots.borrow_mut().iter_mut() {
            if slot.deadline <= now {
                slot.waiter.tell(Err(NoAnswer::Late));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use cql_types::{TableId, Uuid};
    use node_env::TaskGroup;
    use node_env::simulation::run;

    use super::*;
    use crate::error::ApplyError;
    use crate::shards::{RequestQueue, ShardInbox};

    /// Shard 0 and its way to shard 1, whose requests the test answers, while the task runs.
    fn two_shards() -> (Rc<Siblings>, RequestQueue, TaskGroup) {
        let (here, ShardInbox { answers, .. }) = ShardHandle::new();
        let (there, ShardInbox { requests, .. }) = ShardHandle::new();
        let siblings = Rc::new(Siblings::new(ShardId(0), vec![here, there]));
        let tasks = TaskGroup::new("shard 0");
        let receiving = Rc::clone(&siblings).receive(answers);
        tasks.spawn("answers", receiving).unwrap();
        (siblings, requests, tasks)
    }

    fn write() -> ReplicaRequest {
        ReplicaRequest::Write(Write {
            mutations: Vec::new(),
            origin: crate::Origin::local(None),
        })
    }

    async fn next(requests: &mut RequestQueue) -> SlotNumber {
        match requests.0.recv().await {
            Some(Incoming::Asked(asked)) => asked.slot,
            other => panic!("no request but {other:?}"),
        }
    }

    /// An answer that can be told from others.
    fn gone(number: u128) -> Answer {
        let table = TableId(Uuid::from_u128(number));
        Ok(ReplicaAnswer::Written(Err(ApplyError::NoTable(table))))
    }

    fn number_of(answer: Answer) -> u128 {
        match answer.map(ReplicaAnswer::written) {
            Ok(Err(ApplyError::NoTable(table))) => table.0.as_u128(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn an_answer_that_nobody_waits_for_reaches_no_other_request() {
        run(async {
            let (siblings, mut requests, _tasks) = two_shards();
            let soon = Deadline::after(Duration::from_secs(1));
            let late = siblings.ask(ShardId(1), write(), soon).await;
            assert_eq!(late.unwrap_err(), NoAnswer::Late);
            let given_up = siblings.ask(
                ShardId(1),
                write(),
                Deadline::after(Duration::from_secs(60)),
            );
            let patience = Deadline::after(Duration::from_secs(1));
            assert!(patience.run(given_up).await.is_err());
            let ticket = siblings.send(
                ShardId(1),
                write(),
                Deadline::after(Duration::from_secs(60)),
            );
            let slots = [
                next(&mut requests).await,
                next(&mut requests).await,
                next(&mut requests).await,
            ];
            for (number, slot) in (1..).zip(slots) {
                siblings.shard(ShardId(0)).answer(slot, gone(number));
            }
            assert_eq!(number_of(siblings.answer(ticket.unwrap()).await), 3);
            // Now their places are free.
            assert!(siblings.slots.borrow().is_empty());
        });
    }

    #[test]
    fn answers_come_under_the_number_that_their_mailbox_knows() {
        run(async {
            let (siblings, mut requests, _tasks) = two_shards();
            let mailbox = Rc::new(Mailbox::default());
            for tag in [10, 20] {
                let deadline = Deadline::after(Duration::from_secs(1));
                let ticket = siblings.send(ShardId(1), write(), deadline).unwrap();
                siblings.deliver(ticket, Rc::clone(&mailbox), tag);
            }
            let (first, second) = (next(&mut requests).await, next(&mut requests).await);
            siblings.shard(ShardId(0)).answer(second, gone(2));
            let mut letters = VecDeque::new();
            mailbox.has_mail().await;
            mailbox.empty(&mut letters);
            // The other one has no answer, and is told so.
            mailbox.has_mail().await;
            mailbox.empty(&mut letters);
            siblings.shard(ShardId(0)).answer(first, gone(1));
            let told = letters
                .into_iter()
                .map(|letter| (letter.tag, letter.answer));
            let [(20, answered), (10, Err(NoAnswer::Late))] =
                <[_; 2]>::try_from(Vec::from_iter(told)).unwrap()
            else {
                panic!("other letters");
            };
            assert_eq!(number_of(answered), 2);
        });
    }

    #[test]
    fn a_shard_that_is_full_or_stops_has_not_had_the_request() {
        run(async {
            let (siblings, requests, _tasks) = two_shards();
            let soon = Deadline::after(Duration::from_secs(1));
            while siblings.send(ShardId(1), write(), soon).is_ok() {}
            let not_sent = siblings.ask(ShardId(1), write(), soon).await.unwrap_err();
            assert_eq!(not_sent, NoAnswer::NotSent);
            assert!(!not_sent.is_unknown());
            drop(requests);
            let stopping =
                siblings.ask(ShardId(1), write(), Deadline::after(Duration::from_secs(1)));
            let stopping = stopping.await.unwrap_err();
            assert_eq!(stopping, NoAnswer::Stopping);
            assert!(!stopping.is_unknown());
        });
    }
}
