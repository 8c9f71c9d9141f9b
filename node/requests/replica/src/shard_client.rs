//! Requests to the other shards of a node, and their responses.
//!
//! A request takes a slot, whose number travels with it and comes back with the response. The response goes to a mailbox, which
//! many requests of one connection share, or to a future. Neither costs an allocation for each request but the future's.
//!
//! # Invariants
//! * A slot is free again when its response has come, not when nobody waits for it any more: no response reaches another request.
//! * Every slot is told something by its deadline, or a little later.

use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use cql_types::ShardId;
use futures_util::future::LocalBoxFuture;
use node_env::scheduler::Scheduler;
use node_env::{Deadline, FastPaths};
use slab::Slab;
use tokio::sync::{Notify, SemaphorePermit, oneshot};

use crate::error::NoResponse;
use crate::mailbox::{Mailbox, ShardResponse, ShardResult};
use crate::request::{ReplicaRequest, Write};
use crate::shard_handle::{
    Incoming, RequestEnvelope, ResponseEnvelope, ResponseQueue, ShardHandle, SlotNumber,
};
use crate::shard_queue::Outboxes;

/// How often deadlines are looked at while requests are in flight.
const TICK: Duration = Duration::from_millis(100);

/// Responses that are handed out in one poll.
const RESPONSES_PER_POLL: usize = 256;

/// The other shards of the node, as one of them sees them.
pub struct ShardClient {
    local: ShardId,
    shards: Vec<ShardHandle>,
    requests: Outboxes<Incoming>,
    responses: Outboxes<ResponseEnvelope>,
    /// Whether [`ShardClient::batch`] is running. The outboxes are empty otherwise.
    is_batching: Cell<bool>,
    slots: RefCell<Slab<Slot>>,
    /// The first request is in flight.
    has_requests: Notify,
    /// How often responses were handed out. A request id is valid until the next time.
    rounds: Cell<u32>,
    /// Divides the time of this shard, and knows for whom it asks the others.
    pub scheduler: Rc<Scheduler>,
}

/// Sends the messages of a batch when it is dropped, so also after a panic.
struct BatchGuard<'c>(&'c ShardClient);

impl Drop for BatchGuard<'_> {
    fn drop(&mut self) {
        self.0.is_batching.set(false);
        self.0.requests.flush();
        self.0.responses.flush();
    }
}

struct Slot {
    deadline: Deadline,
    waiter: Waiter,
}

/// Who is told the response.
enum Waiter {
    /// Nobody yet, or nobody any more.
    Unclaimed,
    Mailbox(Rc<Mailbox>, usize),
    Future(oneshot::Sender<ShardResult>),
}

impl Waiter {
    fn complete(&mut self, response: ShardResult) {
        match std::mem::replace(self, Self::Unclaimed) {
            Self::Unclaimed => {}
            Self::Mailbox(mailbox, tag) => mailbox.push(ShardResponse { tag, response }),
            // A caller that has given up takes no response.
            Self::Future(waiting) => drop(waiting.send(response)),
        }
    }
}

/// A request that is on its way; its response is lost unless somebody says where it goes.
#[derive(Debug)]
#[must_use = "the response is lost unless it is claimed"]
pub struct RequestId(SlotNumber, u32, Deadline);

impl RequestId {
    /// The deadline of the request. Whatever its response makes necessary has the same one.
    #[must_use]
    pub const fn deadline(&self) -> Deadline {
        self.2
    }
}

impl ShardClient {
    /// For shard `local`; `shards` lead to all shards of the node, by number.
    #[must_use]
    pub fn new(local: ShardId, shards: Vec<ShardHandle>) -> Self {
        Self {
            local,
            requests: Outboxes::new(shards.iter().map(|shard| shard.incoming.clone())),
            responses: Outboxes::new(shards.iter().map(|shard| shard.responses.clone())),
            is_batching: Cell::new(false),
            shards,
            slots: RefCell::default(),
            has_requests: Notify::new(),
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
        let others = numbered.filter(|(number, _)| ShardId(*number) != self.local);
        others.map(|(_, shard)| shard)
    }

    /// Runs `work`, and sends its requests and responses together when it returns, so that each
    /// shard is woken once for them. Without fast paths, each one is sent at once.
    #[inline]
    pub fn batch<T>(&self, fast_paths: FastPaths, work: impl FnOnce() -> T) -> T {
        self.is_batching.set(fast_paths.is_enabled());
        let _guard = BatchGuard(self);
        work()
    }

    /// Responds to a request of a shard. A shard that stops needs no response.
    pub(crate) fn respond(&self, shard: ShardId, slot: SlotNumber, response: ShardResult) {
        let envelope = ResponseEnvelope { slot, response };
        self.responses
            .send(shard.index(), envelope, self.is_batching.get());
    }

    /// Sends a request without waiting.
    ///
    /// # Errors
    /// The request itself, if there is no free entry in the queue of the shard.
    pub fn send(
        &self,
        shard: ShardId,
        request: ReplicaRequest,
        deadline: Deadline,
    ) -> Result<RequestId, ReplicaRequest> {
        let Some(entry) = self.shard(shard).try_reserve() else {
            return Err(request);
        };
        let slot = self.take_slot(deadline, Waiter::Unclaimed);
        self.enqueue(shard, entry, slot, request);
        Ok(RequestId(slot, self.rounds.get(), deadline))
    }

    /// As [`ShardClient::send`], for a write.
    ///
    /// # Errors
    /// The write itself, if the queue is full.
    pub fn send_write(
        &self,
        shard: ShardId,
        write: Write,
        deadline: Deadline,
    ) -> Result<RequestId, Write> {
        match self.send(shard, ReplicaRequest::Write(write), deadline) {
            Ok(request_id) => Ok(request_id),
            Err(ReplicaRequest::Write(write)) => Err(write),
            Err(other) => unreachable!("a rejected write was returned as {other:?}"),
        }
    }

    /// Sends the response of a request to a mailbox, under a number of its owner's choice.
    pub fn deliver(&self, request_id: RequestId, mailbox: Rc<Mailbox>, tag: usize) {
        self.wait_in(request_id, Waiter::Mailbox(mailbox, tag));
    }

    /// Claims the response of a request at once; the future may be polled in any later poll.
    ///
    /// # Cancel safety
    /// The response is lost; the request goes on.
    pub fn response(&self, request_id: RequestId) -> impl Future<Output = ShardResult> + use<> {
        let (sender, response) = oneshot::channel();
        self.wait_in(request_id, Waiter::Future(sender));
        async { response.await.unwrap_or(Err(NoResponse::Dropped)) }
    }

    /// Sends a request as soon as the queue has a free entry, and waits for its response.
    ///
    /// # Errors
    /// [`NoResponse`] says whether the shard may have done it.
    ///
    /// # Cancel safety
    /// The response is lost; the request may go on.
    pub async fn call(
        &self,
        shard: ShardId,
        request: ReplicaRequest,
        deadline: Deadline,
    ) -> ShardResult {
        let entry = deadline.run(self.shard(shard).reserve()).await;
        let entry = entry.map_err(|_| NoResponse::NotSent)?;
        let entry = entry.ok_or(NoResponse::Stopping)?;
        let (sender, response) = oneshot::channel();
        let slot = self.take_slot(deadline, Waiter::Future(sender));
        self.enqueue(shard, entry, slot, request);
        response.await.unwrap_or(Err(NoResponse::Dropped))
    }

    fn enqueue(
        &self,
        shard: ShardId,
        entry: SemaphorePermit<'_>,
        slot: SlotNumber,
        request: ReplicaRequest,
    ) {
        entry.forget();
        let envelope = Incoming::Request(RequestEnvelope {
            from: self.local,
            share: self.scheduler.current(),
            slot,
            request,
        });
        self.requests
            .send(shard.index(), envelope, self.is_batching.get());
    }

    fn take_slot(&self, deadline: Deadline, waiter: Waiter) -> SlotNumber {
        let mut slots = self.slots.borrow_mut();
        if slots.is_empty() {
            self.has_requests.notify_one();
        }
        slots.insert(Slot { deadline, waiter })
    }

    fn wait_in(&self, RequestId(slot, round, _): RequestId, waiter: Waiter) {
        // Responses are handed out in polls of their own, so this one has not come yet. Later the slot may be another's.
        assert_eq!(
            round,
            self.rounds.get(),
            "a request id was used after the task had yielded"
        );
        match self.slots.borrow_mut().get_mut(slot) {
            Some(slot) => slot.waiter = waiter,
            None => unreachable!("slot {slot} was released before its response was claimed"),
        }
    }

    /// Hands out responses as they come, and tells whose time is over; never ends while the shard runs.
    ///
    /// # Cancel safety
    /// Responses that were not handed out are lost; their requests are told at the deadline, if it goes on.
    pub fn receive(self: Rc<Self>, responses: ResponseQueue) -> LocalBoxFuture<'static, ()> {
        Box::pin(self.dispatch_responses(responses))
    }

    async fn dispatch_responses(self: Rc<Self>, responses: ResponseQueue) {
        let mut batch = Vec::new();
        let mut tick = pin!(self.tick());
        loop {
            tokio::select! {
                biased;
                _ = responses.0.recv_many(&mut batch, RESPONSES_PER_POLL) => {
                    self.rounds.update(|rounds| rounds.wrapping_add(1));
                    for ResponseEnvelope { slot, response } in batch.drain(..) {
                        let mut slot = self.slots.borrow_mut().remove(slot);
                        slot.waiter.complete(response);
                    }
                }
                () = &mut tick => {
                    self.expire();
                    tick.set(self.tick());
                }
            }
        }
    }

    /// Waits for a while during which requests are in flight.
    async fn tick(&self) {
        if self.slots.borrow().is_empty() {
            self.has_requests.notified().await;
        }
        tokio::time::sleep(TICK).await;
    }

    fn expire(&self) {
        let now = Deadline::after(Duration::ZERO);
        for (_, slot) in self.slots.borrow_mut().iter_mut() {
            if slot.deadline <= now {
                slot.waiter.complete(Err(NoResponse::TimedOut));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use cql_types::{TableId, Uuid};
    use node_env::TaskGroup;
    use node_env::simulation::run;

    use super::*;
    use crate::error::ApplyError;
    use crate::request::ReplicaResponse;
    use crate::shard_handle::{RequestQueue, ShardInbox};

    /// Shard 0 and its way to shard 1, whose requests the test serves, while the task runs.
    fn two_shards() -> (Rc<ShardClient>, RequestQueue, TaskGroup) {
        let (local, ShardInbox { responses, .. }) = ShardHandle::new();
        let (remote, ShardInbox { requests, .. }) = ShardHandle::new();
        let shard_client = Rc::new(ShardClient::new(ShardId(0), vec![local, remote]));
        let tasks = TaskGroup::new("shard 0");
        let receiving = Rc::clone(&shard_client).receive(responses);
        tasks.spawn("answers", receiving).unwrap();
        (shard_client, requests, tasks)
    }

    fn write() -> ReplicaRequest {
        ReplicaRequest::Write(Write {
            mutations: Vec::new(),
            origin: crate::Origin::local(None),
        })
    }

    async fn next(requests: &RequestQueue) -> SlotNumber {
        let mut batch = Vec::new();
        requests.recv_many(&mut batch, 1).await;
        match batch.pop() {
            Some(Incoming::Request(envelope)) => envelope.slot,
            other => panic!("no request but {other:?}"),
        }
    }

    /// A response that can be told from others.
    fn gone(number: u128) -> ShardResult {
        let table = TableId(Uuid::from_u128(number));
        Ok(ReplicaResponse::Written(Err(ApplyError::NoTable(table))))
    }

    fn number_of(response: ShardResult) -> u128 {
        match response.map(ReplicaResponse::written) {
            Ok(Err(ApplyError::NoTable(table))) => table.0.as_u128(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn an_unclaimed_response_reaches_no_other_request() {
        run(async {
            let (shard_client, requests, _tasks) = two_shards();
            let soon = Deadline::after(Duration::from_secs(1));
            let late = shard_client.call(ShardId(1), write(), soon).await;
            assert_eq!(late.unwrap_err(), NoResponse::TimedOut);
            let given_up = shard_client.call(
                ShardId(1),
                write(),
                Deadline::after(Duration::from_secs(60)),
            );
            let timeout = Deadline::after(Duration::from_secs(1));
            assert!(timeout.run(given_up).await.is_err());
            let request_id = shard_client.send(
                ShardId(1),
                write(),
                Deadline::after(Duration::from_secs(60)),
            );
            let slots = [
                next(&requests).await,
                next(&requests).await,
                next(&requests).await,
            ];
            for (number, slot) in (1..).zip(slots) {
                shard_client.respond(ShardId(0), slot, gone(number));
            }
            assert_eq!(
                number_of(shard_client.response(request_id.unwrap()).await),
                3
            );
            // Now their slots are free.
            assert!(shard_client.slots.borrow().is_empty());
        });
    }

    #[test]
    fn responses_carry_the_tag_of_their_mailbox() {
        run(async {
            let (shard_client, requests, _tasks) = two_shards();
            let mailbox = Rc::new(Mailbox::default());
            for tag in [10, 20] {
                let deadline = Deadline::after(Duration::from_secs(1));
                let request_id = shard_client.send(ShardId(1), write(), deadline).unwrap();
                shard_client.deliver(request_id, Rc::clone(&mailbox), tag);
            }
            let (first, second) = (next(&requests).await, next(&requests).await);
            shard_client.respond(ShardId(0), second, gone(2));
            let mut responses = VecDeque::new();
            mailbox.ready().await;
            mailbox.drain_into(&mut responses);
            // The other one has no response, and is told so.
            mailbox.ready().await;
            mailbox.drain_into(&mut responses);
            shard_client.respond(ShardId(0), first, gone(1));
            let delivered = responses
                .into_iter()
                .map(|response| (response.tag, response.response));
            let [(20, received), (10, Err(NoResponse::TimedOut))] =
                <[_; 2]>::try_from(Vec::from_iter(delivered)).unwrap()
            else {
                panic!("unexpected responses");
            };
            assert_eq!(number_of(received), 2);
        });
    }

    #[test]
    fn a_batch_is_sent_at_its_end_and_counts_towards_the_bound() {
        run(async {
            let (shard_client, requests, _tasks) = two_shards();
            let soon = Deadline::after(Duration::from_secs(1));
            let send = || shard_client.send(ShardId(1), write(), soon).is_ok();
            shard_client.batch(FastPaths::ENABLED, || {
                assert!(send() && send());
                assert!(requests.is_empty());
            });
            assert_eq!((next(&requests).await, next(&requests).await), (0, 1));
            shard_client.batch(FastPaths::DISABLED, || {
                assert!(send());
                assert!(!requests.is_empty());
            });
            shard_client.batch(FastPaths::ENABLED, || while send() {});
            next(&requests).await;
            assert!(send());
            assert!(!send());
        });
    }

    #[test]
    fn a_shard_that_is_full_or_stops_has_not_had_the_request() {
        run(async {
            let (shard_client, requests, _tasks) = two_shards();
            let soon = Deadline::after(Duration::from_secs(1));
            while shard_client.send(ShardId(1), write(), soon).is_ok() {}
            let not_sent = shard_client
                .call(ShardId(1), write(), soon)
                .await
                .unwrap_err();
            assert_eq!(not_sent, NoResponse::NotSent);
            assert!(!not_sent.is_unknown());
            drop(requests);
            let stopping =
                shard_client.call(ShardId(1), write(), Deadline::after(Duration::from_secs(1)));
            let stopping = stopping.await.unwrap_err();
            assert_eq!(stopping, NoResponse::Stopping);
            assert!(!stopping.is_unknown());
        });
    }
}
