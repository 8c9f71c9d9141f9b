//! Prefetches what the next requests of a connection will read.
//!
//! A lookup is a chain of dependent cache misses. Here each link is loaded for several requests
//! together, so their misses overlap. It changes nothing that a request can observe.

use cql_types::{Space, Token};
use smallvec::SmallVec;

use super::shard::Shard;
use crate::layout::key::SpaceToken;
use crate::memtable::PREFETCH_BATCH;

/// A batch of partitions that are about to be read or written.
pub struct Prefetcher<'a> {
    shard: &'a Shard,
    partitions: SmallVec<[SpaceToken; PREFETCH_BATCH]>,
}

impl<'a> Prefetcher<'a> {
    /// Returns `None` if the shard has too little in memory to gain from it.
    pub(super) fn for_shard(shard: &'a Shard) -> Option<Self> {
        let is_large = shard.active.borrow().is_worth_prefetching();
        is_large.then(|| Self {
            shard,
            partitions: SmallVec::new(),
        })
    }

    /// Adds a partition, unless the batch is full.
    #[inline]
    pub fn add_partition(&mut self, space: Space, token: Token) {
        if self.partitions.len() < PREFETCH_BATCH {
            let key = SpaceToken::new(space, token);
            self.shard.active.borrow().prefetch_index(key);
            self.partitions.push(key);
        }
    }

    /// Prefetches all that was added.
    pub fn prefetch_all(&self) {
        let active = self.shard.active.borrow();
        active.prefetch_partitions(&self.partitions);
    }
}
