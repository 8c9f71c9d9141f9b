//! Bounds the memory that the output buffers of all outbound connections of a node hold together.
//!
//! A flow control window bounds one connection, but a stalled peer has one to every shard. So they
//! also share one limit. What does not fit is not sent, and nothing waits for memory.
//!
//! A connection whose socket is full cannot grow beyond the limit, and any other may exceed it by
//! half. So stalled peers leave room for healthy ones.
//!
//! A buffer counts with the greatest length that it has had, until it is freed. So a request
//! touches the counter of the node only if it makes its buffer grow.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::BytesMut;

use crate::frame::HEADER;
use crate::framed_socket::OUTPUT_RETAINED_MAX;

/// A connection may always hold so many bytes. Only the rest counts against the limit of the node.
const CONNECTION_BYTES: usize = 16 << 10;

/// One-way messages may take so many more bytes, so that requests cannot crowd out Raft heartbeats.
const ONE_WAY_BYTES: usize = 16 << 10;

/// Empty buffers are kept for reuse only while the node holds less than this part of its limit.
const RETAINED_PART: usize = 8;

/// The memory of the output buffer of one connection, as a part of that of its node.
pub(crate) struct OutboundMemory {
    /// The bytes that the socket has yet to take, including those of open messages.
    unsent: usize,
    /// The length that the buffer may reach without asking the node.
    reserved: usize,
    /// Whether the socket has left some bytes at the last write.
    is_blocked: bool,
    /// The bytes that all connections have reserved beyond [`CONNECTION_BYTES`].
    node: Arc<AtomicUsize>,
    node_max: usize,
}

impl OutboundMemory {
    pub(crate) const fn new(node: Arc<AtomicUsize>, node_max: usize) -> Self {
        Self {
            unsent: 0,
            reserved: CONNECTION_BYTES,
            is_blocked: false,
            node,
            node_max,
        }
    }

    /// The memory of a connection that has no limit and counts against none.
    pub(crate) fn unlimited() -> Self {
        Self::new(Arc::default(), usize::MAX)
    }

    /// Counts a request with a body of so many bytes if it fits, and returns whether it does.
    #[inline]
    pub(crate) fn admit_request(&mut self, bytes: usize) -> bool {
        let unsent = self.unsent + HEADER + bytes;
        let fits = unsent <= self.reserved || self.try_grow(unsent);
        if fits {
            self.unsent = unsent;
        }
        fits
    }

    /// As [`OutboundMemory::admit_request`], for a one-way message.
    #[inline]
    pub(crate) fn admit_one_way(&mut self, bytes: usize) -> bool {
        let unsent = self.unsent + HEADER + bytes;
        let fits = self.admit_request(bytes) || unsent <= self.reserved + ONE_WAY_BYTES;
        if fits {
            self.unsent = unsent;
        }
        fits
    }

    #[cold]
    fn try_grow(&mut self, length: usize) -> bool {
        let more = length.next_multiple_of(CONNECTION_BYTES) - self.reserved;
        let held = self.node.load(Ordering::Relaxed);
        let fits = if self.is_blocked {
            held + more <= self.node_max
        } else {
            // Any length fits, because the window of the peer may be larger than this limit.
            held < self.node_max.saturating_add(self.node_max / 2)
        };
        if fits {
            self.node.fetch_add(more, Ordering::Relaxed);
            self.reserved += more;
        }
        fits
    }

    /// Notes what a write has left in the buffer, and frees an empty one that is not worth keeping.
    /// No message may be open.
    #[inline]
    pub(crate) fn after_write(&mut self, out: &mut BytesMut) {
        (self.unsent, self.is_blocked) = (out.len(), !out.is_empty());
        if self.reserved > CONNECTION_BYTES
            && out.is_empty()
            && (self.reserved > OUTPUT_RETAINED_MAX
                || self.node.load(Ordering::Relaxed) > self.node_max / RETAINED_PART)
        {
            *out = BytesMut::new();
            self.release();
        }
    }

    fn release(&mut self) {
        let reserved = std::mem::replace(&mut self.reserved, CONNECTION_BYTES);
        self.node
            .fetch_sub(reserved - CONNECTION_BYTES, Ordering::Relaxed);
    }
}

impl Drop for OutboundMemory {
    fn drop(&mut self) {
        self.release();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE_MAX: usize = 1 << 20;

    #[test]
    fn a_blocked_connection_leaves_room_for_others_and_for_its_own_heartbeats() {
        let node = Arc::new(AtomicUsize::new(0));
        let [mut stalled, mut healthy, mut late] =
            [(); 3].map(|()| OutboundMemory::new(Arc::clone(&node), NODE_MAX));
        stalled.after_write(&mut BytesMut::zeroed(1));
        let requests = (0..2_000).take_while(|_| stalled.admit_request(1_000));
        assert!(requests.count() < 2_000);
        assert_eq!(node.load(Ordering::Relaxed), NODE_MAX);
        let heartbeats = (0..100).take_while(|_| stalled.admit_one_way(1_000));
        assert!((16..=17).contains(&heartbeats.count()));

        assert!(healthy.admit_request(NODE_MAX));
        assert!(!late.admit_request(CONNECTION_BYTES) && late.admit_request(1_000));
        drop((stalled, healthy, late));
        assert_eq!(node.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn empty_buffers_are_kept_only_while_the_node_holds_little() {
        let node = Arc::new(AtomicUsize::new(0));
        let mut connections = [(); 3].map(|()| OutboundMemory::new(Arc::clone(&node), NODE_MAX));
        let are_kept = connections.each_mut().map(|memory| {
            let mut out = BytesMut::with_capacity(70_000);
            assert!(memory.admit_request(out.capacity()));
            memory.after_write(&mut out);
            out.capacity() > 0
        });
        assert_eq!(are_kept, [true, true, false]);
        assert_eq!(node.load(Ordering::Relaxed), NODE_MAX / RETAINED_PART);
    }
}
