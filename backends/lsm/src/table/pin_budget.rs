//! The part of the cache's capacity that holds pinned filter and index partitions.

use std::sync::atomic::{AtomicU64, Ordering};

/// They take about 2 % of the data, so this pins those of three times the cache. Beyond that, reads mostly wait for data blocks.
const CACHE_DIVISOR: u64 = 16;

/// First come, first served: a table returns its share when compaction replaces it.
#[derive(Debug)]
pub(crate) struct PinBudget {
    limit: u64,
    used: AtomicU64,
}

impl PinBudget {
    pub(crate) const fn of_cache(cache_bytes: u64) -> Self {
        Self {
            limit: cache_bytes / CACHE_DIVISOR,
            used: AtomicU64::new(0),
        }
    }

    pub(crate) const fn limit(&self) -> u64 {
        self.limit
    }

    pub(crate) fn used(&self) -> u64 {
        self.used.load(Ordering::Relaxed)
    }

    pub(super) fn has_room(&self, bytes: u64) -> bool {
        self.used() + bytes <= self.limit
    }

    pub(super) fn try_acquire(&self, bytes: u64) -> bool {
        let add = |used: u64| Some(used + bytes).filter(|used| *used <= self.limit);
        self.used
            .try_update(Ordering::Relaxed, Ordering::Relaxed, add)
            .is_ok()
    }

    pub(super) fn release(&self, bytes: u64) {
        let before = self.used.fetch_sub(bytes, Ordering::Relaxed);
        assert!(before >= bytes, "released {bytes} of {before} pinned bytes");
    }
}
