//! The response handlers of a shard's writes in flight, by their IDs.
//!
//! An ID is a sequence number above the index of a slot. So IDs ascend, and a response that comes
//! after its write has timed out does not find the next write in that slot.

use slab::Slab;

/// The low bits of an ID, which hold the index of its slot.
const INDEX_BITS: u32 = 24;
const INDEX_MASK: usize = (1 << INDEX_BITS) - 1;

/// A shard without writes in flight keeps at most so many slots.
const IDLE_SLOTS_MAX: usize = 1 << 10;

/// The handlers, each with its ID.
pub(super) struct OpenHandlers<T> {
    slots: Slab<(usize, T)>,
    sequence: usize,
}

impl<T> Default for OpenHandlers<T> {
    fn default() -> Self {
        Self {
            slots: Slab::new(),
            sequence: 0,
        }
    }
}

impl<T> OpenHandlers<T> {
    /// Adds a handler, and returns its ID.
    #[inline]
    pub(super) fn insert(&mut self, handler: T) -> usize {
        let entry = self.slots.vacant_entry();
        assert!(entry.key() <= INDEX_MASK, "too many writes are in flight");
        self.sequence += 1;
        let id = (self.sequence << INDEX_BITS) | entry.key();
        entry.insert((id, handler));
        id
    }

    #[inline]
    pub(super) fn get_mut(&mut self, id: usize) -> Option<&mut T> {
        let (own, handler) = self.slots.get_mut(id & INDEX_MASK)?;
        (*own == id).then_some(handler)
    }

    #[inline]
    pub(super) fn remove(&mut self, id: usize) {
        if self.get_mut(id).is_some() {
            self.slots.remove(id & INDEX_MASK);
        }
    }

    /// The handlers with their IDs, in the order of their slots.
    pub(super) fn iter(&self) -> impl Iterator<Item = &(usize, T)> {
        self.slots.iter().map(|(_, entry)| entry)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    /// Frees the slots that a burst of writes has left behind, if none is in use.
    pub(super) fn shrink(&mut self) {
        if self.is_empty() && self.slots.capacity() > IDLE_SLOTS_MAX {
            self.slots = Slab::new();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_response_does_not_find_the_next_write_in_its_slot() {
        let mut handlers = OpenHandlers::default();
        let first = handlers.insert("first");
        handlers.remove(first);
        let second = handlers.insert("second");
        assert!(first < second && first & INDEX_MASK == second & INDEX_MASK);
        assert_eq!(handlers.get_mut(first), None);
        handlers.remove(first);
        assert_eq!(handlers.get_mut(second), Some(&mut "second"));
    }
}
