//! Memory held for clients: requests in flight, input that is read ahead, and responses not yet taken. The total for all
//! connections of a shard decides how much each may hold.
//!
//! A few clients that ask for much are served all the same. When they are many, each gets on with little at a time: a connection
//! for which nothing is kept can always go on, so nobody waits for anybody else's client.
//!
//! The responses of *blocked* connections, whose sockets take no more, have a budget of their own, so they slow down no other.

use std::cell::Cell;
use std::rc::Rc;

use crate::read_ahead::InputBudget;

/// Bytes for one connection; half of them for responses.
const LIMIT_NORMAL: usize = 4 << 20;

/// The same when more is kept for all connections than should be.
const LIMIT_UNDER_PRESSURE: usize = 128 << 10;

/// A blocked connection may hold this much on the smallest node, because its requests in flight still add their responses.
const BLOCKED_LIMIT_MIN: usize = 32 << 20;

/// About what a request in flight takes.
const REQUEST_BYTES: usize = 8 << 10;

/// The memory held for all clients of one shard. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct ClientMemory {
    bytes: Rc<Cell<usize>>,
    in_flight: Rc<Cell<usize>>,
    blocked_bytes: Rc<Cell<usize>>,
    /// The input that is read ahead.
    pub(crate) input: InputBudget,
    limit: usize,
}

/// The memory held for one client; given back when it is dropped.
#[derive(Debug)]
pub(crate) struct ClientReservation {
    shard: ClientMemory,
    in_flight: usize,
    bytes: usize,
    blocked_bytes: usize,
}

impl ClientMemory {
    /// With more than `limit` bytes in all, little is kept for each client.
    pub(crate) fn new(limit: usize) -> Self {
        let bytes = Rc::default();
        Self {
            bytes,
            in_flight: Rc::default(),
            blocked_bytes: Rc::default(),
            input: InputBudget::new(limit / 4 * 3),
            limit,
        }
    }

    pub(crate) fn reserve(&self) -> ClientReservation {
        let shard = self.clone();
        ClientReservation {
            shard,
            in_flight: 0,
            bytes: 0,
            blocked_bytes: 0,
        }
    }
}

impl ClientReservation {
    /// Notes how many requests are in flight, and how many bytes of responses wait.
    pub(crate) fn update(&mut self, requests: usize, responses: usize) {
        let bytes = requests * REQUEST_BYTES + responses;
        let before = std::mem::replace(&mut self.bytes, bytes);
        self.shard
            .bytes
            .set(self.shard.bytes.get() + bytes - before);
    }

    /// Notes how many bytes of responses wait for a blocked socket. They are not given to `update` too.
    pub(crate) fn update_blocked(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.blocked_bytes, bytes);
        let shard = &self.shard.blocked_bytes;
        shard.update(|shard| shard + bytes - before);
    }

    /// Whether this and other blocked connections together hold more than their budget.
    pub(crate) fn exceeds_blocked_budget(&self) -> bool {
        self.blocked_bytes > 0
            && self.shard.blocked_bytes.get() > self.blocked_bytes.max(self.shard.limit / 2)
    }

    /// Whether this blocked connection holds more than any may.
    pub(crate) fn exceeds_blocked_limit(&self) -> bool {
        self.blocked_bytes > self.shard.limit.max(BLOCKED_LIMIT_MIN)
    }

    /// The bytes that it holds in all.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes + self.blocked_bytes
    }

    /// Notes how many requests have no response that may leave; gives that number of the whole shard.
    pub(crate) fn update_in_flight(&mut self, in_flight: usize) -> usize {
        let before = std::mem::replace(&mut self.in_flight, in_flight);
        self.shard
            .in_flight
            .update(|shard| shard + in_flight - before);
        self.shard.in_flight.get()
    }

    fn limit(&self) -> usize {
        if self.shard.bytes.get() > self.shard.limit || self.exceeds_blocked_budget() {
            LIMIT_UNDER_PRESSURE
        } else {
            LIMIT_NORMAL
        }
    }

    /// Whether another request may begin.
    #[inline]
    pub(crate) fn accepts_requests(&self, requests: usize, responses: usize) -> bool {
        let limit = self.limit();
        requests * REQUEST_BYTES + responses < limit && responses < limit / 2
    }

    /// Whether there is room for the responses of further requests.
    pub(crate) fn accepts_responses(&self, responses: usize) -> bool {
        responses < self.limit() / 2
    }
}

impl Drop for ClientReservation {
    fn drop(&mut self) {
        self.update(0, 0);
        self.update_blocked(0);
        self.update_in_flight(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_of_many_slow_clients_gets_little_memory() {
        let shard = ClientMemory::new(3 * LIMIT_NORMAL);
        let mut client_memory: Vec<ClientReservation> = (0..3).map(|_| shard.reserve()).collect();
        for one in &mut client_memory {
            assert!(one.accepts_requests(511, 0) && !one.accepts_requests(512, 0));
            assert!(
                one.accepts_responses(LIMIT_NORMAL / 2 - 1)
                    && !one.accepts_responses(LIMIT_NORMAL / 2)
            );
            one.update(512, 1);
        }
        let another = shard.reserve();
        assert!(another.accepts_requests(15, 0) && !another.accepts_requests(16, 0));
        assert!(
            another.accepts_responses(LIMIT_UNDER_PRESSURE / 2 - 1)
                && !another.accepts_responses(LIMIT_UNDER_PRESSURE / 2)
        );
        client_memory.pop();
        assert!(another.accepts_requests(511, 0));
        client_memory.clear();
        assert_eq!(shard.bytes.get(), 0);
    }

    #[test]
    fn blocked_clients_limit_only_each_other() {
        let shard = ClientMemory::new(LIMIT_NORMAL);
        let [mut first, mut second, other] = [(); 3].map(|()| shard.reserve());
        first.update_blocked(2 * LIMIT_NORMAL);
        assert!(!first.exceeds_blocked_budget());
        second.update_blocked(1);
        assert!(first.exceeds_blocked_budget() && !second.accepts_requests(16, 0));
        assert!(other.accepts_requests(511, 0));
        drop(first);
        assert!(second.accepts_requests(511, 0));
    }
}
