//! Numbers and time UUIDs that differ from request to request.

use std::cell::Cell;

use cql_types::{Uuid, timeuuid_from};

/// One shard's sequence.
pub(crate) struct UniqueIds(Cell<u64>);

impl UniqueIds {
    pub(crate) fn new(seed: u64) -> Self {
        Self(Cell::new(seed))
    }

    #[inline]
    pub(crate) fn next(&self) -> u64 {
        let next = self.0.get().wrapping_add(0x9e37_79b9_7f4a_7c15);
        self.0.set(next);
        next
    }

    pub(crate) fn timeuuid(&self, micros: i64) -> Uuid {
        let [high, low, node @ ..] = self.next().to_be_bytes();
        timeuuid_from(micros, node, u16::from_be_bytes([high, low]))
    }
}
