//! Input that is read before its connection can execute it.
//!
//! Bytes in a socket have no time of arrival, so a queue there is hidden from timeouts and metrics. A connection therefore
//! drains its socket as far as the budget of its shard allows. Beyond that, TCP holds the client back.

use std::cell::Cell;
use std::collections::VecDeque;
use std::rc::Rc;

use bytes::{Buf as _, BytesMut};

const CHUNK_BYTES: usize = 64 << 10;

/// One connection reads ahead at most this fraction of the budget.
const CONNECTION_DIVISOR: usize = 2;

/// The most that one connection reads ahead, which bounds the copy that makes a large frame of it.
const CONNECTION_BYTES_MAX: usize = 16 << 20;

/// The memory for what the connections of a shard read ahead. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct InputBudget {
    taken: Rc<Cell<usize>>,
    limit: usize,
}

impl InputBudget {
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            taken: Rc::default(),
            limit,
        }
    }
}

/// What one connection has read ahead.
#[derive(Debug)]
pub(crate) struct ReadAhead {
    chunks: VecDeque<BytesMut>,
    bytes: usize,
    limit: usize,
    budget: InputBudget,
}

impl ReadAhead {
    /// It has no room until it is enabled.
    pub(crate) fn new(budget: InputBudget) -> Self {
        Self {
            chunks: VecDeque::new(),
            bytes: 0,
            limit: 0,
            budget,
        }
    }

    pub(crate) fn enable(&mut self) {
        self.limit = (self.budget.limit / CONNECTION_DIVISOR).min(CONNECTION_BYTES_MAX);
    }

    #[inline]
    pub(crate) fn len(&self) -> usize {
        self.bytes
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// A connection holds no more than is left for the others, so that few of them cannot take all.
    pub(crate) fn has_room(&self) -> bool {
        let free = self.budget.limit.saturating_sub(self.budget.taken.get());
        self.bytes < self.limit.min(free.saturating_mul(4))
    }

    /// Whether the rest of a large frame is worth reading ahead. It must leave as much free again, so that long frames which
    /// stall leave room for shorter ones.
    pub(crate) fn has_room_for(&self, missing: usize) -> bool {
        let free = self.budget.limit.saturating_sub(self.budget.taken.get());
        self.has_room() && missing <= free / 2 && self.bytes + missing <= self.limit
    }

    /// Where the next bytes go. The caller then says by `count` how many it has added.
    pub(crate) fn room(&mut self) -> &mut BytesMut {
        let last = self.chunks.back();
        if last.is_none_or(|last| last.len() == last.capacity()) {
            self.chunks.push_back(BytesMut::with_capacity(CHUNK_BYTES));
            self.budget.taken.update(|taken| taken + CHUNK_BYTES);
        }
        let Some(last) = self.chunks.back_mut() else {
            unreachable!("a chunk was just added");
        };
        last
    }

    pub(crate) fn count(&mut self, bytes: usize) {
        self.bytes += bytes;
    }

    /// Gives back the chunk of a read that has brought nothing.
    #[inline]
    pub(crate) fn release_unused(&mut self) {
        if self.chunks.pop_back_if(|last| last.is_empty()).is_some() {
            self.budget.taken.update(|taken| taken - CHUNK_BYTES);
        }
    }

    /// Moves up to `limit` bytes to the end of `out`; gives how many.
    pub(crate) fn move_into(&mut self, out: &mut BytesMut, limit: usize) -> usize {
        let mut left = limit;
        while let Some(first) = self.chunks.front_mut() {
            let (moved, _) = first.split_at(first.len().min(left));
            out.extend_from_slice(moved);
            let bytes = moved.len();
            first.advance(bytes);
            left -= bytes;
            if !first.is_empty() {
                break;
            }
            self.chunks.pop_front();
            self.budget.taken.update(|taken| taken - CHUNK_BYTES);
        }
        self.bytes -= limit - left;
        limit - left
    }
}

impl Drop for ReadAhead {
    fn drop(&mut self) {
        let bytes = self.chunks.len() * CHUNK_BYTES;
        self.budget.taken.update(|taken| taken - bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filled(budget: &InputBudget) -> ReadAhead {
        let mut ahead = ReadAhead::new(budget.clone());
        assert!(!ahead.has_room());
        ahead.enable();
        while ahead.has_room() {
            let byte = u8::try_from(ahead.len() / 1_024 % 251).unwrap();
            ahead.room().extend_from_slice(&[byte; 1_024]);
            ahead.count(1_024);
        }
        ahead
    }

    #[test]
    fn connections_share_the_budget_and_get_their_bytes_in_order() {
        let budget = InputBudget::new(8 << 20);
        let [mut first, second, third] = [(); 3].map(|()| filled(&budget));
        assert_eq!(first.len(), 4 << 20);
        assert!(!third.is_empty() && budget.taken.get() <= 8 << 20);
        let mut out = BytesMut::new();
        while first.move_into(&mut out, 50_000) > 0 {}
        assert_eq!(out.len(), 4 << 20);
        assert!(
            out.iter()
                .enumerate()
                .all(|(at, byte)| usize::from(*byte) == at / 1_024 % 251)
        );
        assert!(first.room().is_empty());
        first.release_unused();
        drop((second, third));
        assert_eq!(budget.taken.get(), 0);
    }

    #[test]
    fn long_frames_that_stall_leave_room_for_a_short_one() {
        let budget = InputBudget::new(8 << 20);
        let mut all = [(); 30].map(|()| ReadAhead::new(budget.clone()));
        for ahead in &mut all {
            ahead.enable();
            while ahead.len() < 2 << 20 && ahead.has_room_for((3 << 20) - ahead.len()) {
                ahead.room().extend_from_slice(&[0; 1_024]);
                ahead.count(1_024);
            }
        }
        assert!(!all[0].is_empty() && all[29].has_room_for(1 << 20));
    }
}
