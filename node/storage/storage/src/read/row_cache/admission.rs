//! What one shard caches of a read that has missed the row cache: the row, its data block, or both.

use std::cell::Cell;
use std::ops::Range;
use std::sync::atomic::Ordering;

use cql_schema::Table;
use cql_types::TableId;
use tokio::sync::Notify;

use super::RowCache;
use super::part::ENTRY_BYTES_MAX;

/// A full cache takes one in so many missed rows. Hot rows still get in soon, and the others cost no eviction.
const FULL_ADMISSION: u32 = 8;

/// After so many misses a shard looks again whether the cache is full.
const FULL_CHECK_PERIOD: u32 = 64;

/// Shorter rows take much less memory in their blocks than in the row cache.
const DENSE_ROW_BYTES: Range<usize> = 160..ENTRY_BYTES_MAX / 2;

#[derive(Default)]
pub(crate) struct AdmissionSampler {
    misses: Cell<u32>,
    is_full: Cell<bool>,
    /// The table of the last miss, if its block was not worth caching. Its next row is taken to be alike.
    bypassing: Cell<Option<TableId>>,
    /// The cache was found full.
    pub(crate) filled: Notify,
}

impl AdmissionSampler {
    /// Notes a miss; returns whether its row is to be added.
    pub(crate) fn admits(&self, cache: &RowCache, table: &Table, row: &[u8]) -> bool {
        let misses = self.misses.get().wrapping_add(1);
        self.misses.set(misses);
        if misses.is_multiple_of(FULL_CHECK_PERIOD) {
            let sample = (misses / FULL_CHECK_PERIOD) as usize;
            let (is_full, has_garbage) = cache.entries.sample_fullness(sample);
            self.is_full.set(is_full && !has_garbage);
            if is_full {
                cache
                    .capacity_misses
                    .fetch_add(FULL_CHECK_PERIOD.into(), Ordering::Relaxed);
                self.filled.notify_one();
            }
        }
        // A block is worth more if its rows are of one partition, or compressed.
        let is_alone = table.clustering().is_empty() && table.options.zstd_level().is_none();
        let bypasses = is_alone && cache.replaces_block(row);
        self.bypassing.set(bypasses.then_some(table.id));
        !self.is_full.get() || misses.is_multiple_of(FULL_ADMISSION)
    }

    /// Whether a read of single rows should leave the block cache alone.
    #[inline]
    pub(crate) fn bypasses_block_cache(&self, table: &Table) -> bool {
        self.bypassing.get() == Some(table.id) && table.options.caches_rows()
    }
}

impl RowCache {
    /// Whether the memory for the block of a row, which lies among unrelated ones, is better lent to this cache.
    pub(crate) fn replaces_block(&self, row: &[u8]) -> bool {
        DENSE_ROW_BYTES.contains(&row.len()) && self.may_borrow()
    }
}
