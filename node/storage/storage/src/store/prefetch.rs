//! Prefetches what the next requests of a connection will read.
//!
//! A lookup is a chain of dependent cache misses. Here each link is loaded for several requests
//! together, so their misses overlap. It changes nothing that a request can observe.

use cql_types::{Space, Token};
use smallvec::SmallVec;

use super::shard::Shard;
use crate::layout::key::{SpaceToken, write_bare_row_key};
use crate::memtable::PREFETCH_BATCH;

/// A smaller row cache stays in the processor's caches.
const ROW_CACHE_BYTES_MIN: u64 = 4 << 20;

/// A batch of partitions that are about to be read or written.
pub struct Prefetcher<'a> {
    shard: &'a Shard,
    partitions: SmallVec<SpaceToken, PREFETCH_BATCH>,
    is_row_cache_large: bool,
    /// The hashes of rows in the row cache.
    rows: SmallVec<u64, PREFETCH_BATCH>,
}

impl<'a> Prefetcher<'a> {
    /// Returns `None` if the shard has too little in memory to gain from it.
    pub(super) fn for_shard(shard: &'a Shard) -> Option<Self> {
        let is_row_cache_large = shard.node.row_cache.usage().0 >= ROW_CACHE_BYTES_MIN;
        let is_large = is_row_cache_large || shard.active.borrow().is_worth_prefetching();
        is_large.then(|| Self {
            shard,
            partitions: SmallVec::new(),
            is_row_cache_large,
            rows: SmallVec::new(),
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

    /// Adds the cached row of a table without clustering columns, unless the batch is full. `key` is
    /// the serialized partition key.
    pub fn add_cached_row(&mut self, space: Space, token: Token, key: &[u8]) {
        if self.is_row_cache_large && self.rows.len() < PREFETCH_BATCH {
            let mut buffer = self.shard.key_buffer.take();
            write_bare_row_key(space, token, key, &mut buffer);
            self.rows.push(self.shard.node.row_cache.hash(&buffer));
            self.shard.key_buffer.set(buffer);
        }
    }

    /// Prefetches all that was added.
    pub fn prefetch_all(&self) {
        let active = self.shard.active.borrow();
        active.prefetch_partitions(&self.partitions);
        self.shard.node.row_cache.prefetch_rows(&self.rows);
    }
}
