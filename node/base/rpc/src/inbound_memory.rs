//! Bounds the memory that the inbound connections of all shards hold together.
//!
//! A flow control window bounds one connection, but a node has two for each peer and shard. So they
//! also share one limit, which counts long frames from their header on, requests whose handlers
//! wait, and responses that are not sent yet.
//!
//! What does not fit is rejected, and nothing waits for memory. So two full nodes cannot deadlock,
//! and both keep responding to pings. Each shard and each connection may hold a little whatever the
//! others do, so that one which is stuck starves no other.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A shard may always hold so many bytes. Only the rest counts against the limit of the node, so
/// shards seldom touch the counter that they share.
const SHARD_BYTES: usize = 4 << 20;

/// A connection may always hold so many bytes.
pub(crate) const CONNECTION_BYTES: usize = 64 << 10;

/// The memory of one connection, as a part of that of its shard and its node.
pub(crate) struct InboundMemory {
    connection: Cell<usize>,
    shard: Rc<Cell<usize>>,
    /// The bytes that the shards hold beyond [`SHARD_BYTES`].
    node: Arc<AtomicUsize>,
    node_max: usize,
}

/// Bytes that count as held until it is dropped.
pub(crate) struct Reservation {
    memory: Rc<InboundMemory>,
    bytes: usize,
}

impl InboundMemory {
    pub(crate) const fn new(
        shard: Rc<Cell<usize>>,
        node: Arc<AtomicUsize>,
        node_max: usize,
    ) -> Self {
        Self {
            connection: Cell::new(0),
            shard,
            node,
            node_max,
        }
    }

    /// The memory of a connection that has no limit and counts against none.
    pub(crate) fn unlimited() -> Self {
        Self::new(Rc::default(), Arc::default(), usize::MAX)
    }

    /// Whether the connection may hold so many more bytes. Below the limit any length fits, so a
    /// response that is longer than the limit can be sent too.
    #[inline]
    pub(crate) fn has_room_for(&self, bytes: usize) -> bool {
        self.shard.get() + bytes <= SHARD_BYTES
            || self.connection.get() + bytes <= CONNECTION_BYTES
            || self.node.load(Ordering::Relaxed) < self.node_max
    }
}

impl Reservation {
    #[inline]
    pub(crate) fn new(memory: &Rc<InboundMemory>, bytes: usize) -> Self {
        let mut reservation = Self {
            memory: Rc::clone(memory),
            bytes: 0,
        };
        reservation.set_bytes(bytes);
        reservation
    }

    /// Changes its size, also beyond the limit.
    #[inline]
    pub(crate) fn set_bytes(&mut self, bytes: usize) {
        let (memory, former) = (&*self.memory, std::mem::replace(&mut self.bytes, bytes));
        memory.connection.update(|held| held + bytes - former);
        let before = memory.shard.replace(memory.shard.get() + bytes - former);
        let (before, after) = (before.max(SHARD_BYTES), memory.shard.get().max(SHARD_BYTES));
        if after > before {
            memory.node.fetch_add(after - before, Ordering::Relaxed);
        }
        if after < before {
            memory.node.fetch_sub(before - after, Ordering::Relaxed);
        }
    }
}

impl Drop for Reservation {
    #[inline]
    fn drop(&mut self) {
        self.set_bytes(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_node_leaves_room_for_other_shards_and_connections() {
        let node = Arc::new(AtomicUsize::new(0));
        let on = |shard: &Rc<Cell<usize>>| {
            Rc::new(InboundMemory::new(Rc::clone(shard), Arc::clone(&node), 100))
        };
        let (first, second) = (Rc::default(), Rc::default());
        let (stuck, neighbor, elsewhere) = (on(&first), on(&first), on(&second));
        let mut held = Reservation::new(&stuck, SHARD_BYTES + 99);
        assert!(stuck.has_room_for(2 * SHARD_BYTES));

        held.set_bytes(SHARD_BYTES + 100);
        assert!(!stuck.has_room_for(1));
        assert!(neighbor.has_room_for(CONNECTION_BYTES));
        assert!(!neighbor.has_room_for(CONNECTION_BYTES + 1));
        assert!(elsewhere.has_room_for(SHARD_BYTES));
        assert!(!elsewhere.has_room_for(SHARD_BYTES + 1));

        drop(held);
        assert_eq!((node.load(Ordering::Relaxed), first.get()), (0, 0));
        assert_eq!(stuck.connection.get(), 0);
    }
}
