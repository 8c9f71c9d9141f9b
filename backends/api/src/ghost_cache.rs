//! Remembers the blocks that reads have missed lately, so that a block cache can tell the blocks
//! that are read again from those that a large scan passes once.
//!
//! The built-in engines share it. It is not part of the stable API.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// A bucket has four fingerprints, and every second miss displaces one. So a block of 4 KiB is
/// remembered for about the cache's capacity in misses.
const CACHE_BYTES_PER_BUCKET: u64 = 32 << 10;

const BUCKETS_MIN: u64 = 16;
const BUCKETS_MAX: u64 = 1 << 21;

const FINGERPRINT_BITS: u32 = 16;
const FINGERPRINT_MASK: u64 = (1 << FINGERPRINT_BITS) - 1;

/// A new cache admits every block until the misses add up to this part of its capacity.
const WARMUP_DIVISOR: u64 = 32;

/// How a read came to a block. Only a miss of the same kind counts as a repetition, because one
/// scan meets some blocks twice: the next page seeks the block at which the last one stopped, and a
/// nonblocking read starts again on another thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Miss {
    /// A point read or an index needs the block.
    Lookup,
    /// A scan needs the block.
    Scan {
        /// Whether the scan sought a key in it, rather than came from its neighbor.
        is_sought: bool,
        /// As [`ReadOptions::nonblocking`](crate::ReadOptions::nonblocking).
        nonblocking: bool,
    },
}

/// What a block cache should do with a block that a read has missed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// Leave it out.
    Rejected,
    /// Insert it.
    New,
    /// Insert it as a block that has been read twice.
    Repeated,
}

/// Fingerprints of missed blocks. Races between threads only change what is cached.
#[derive(Debug)]
pub struct GhostCache {
    /// The newest fingerprint of a bucket is in its lowest bits. No fingerprint is zero.
    buckets: Box<[AtomicU64]>,
    missed_bytes: AtomicU64,
    warmup_bytes: u64,
}

/// The finalizer of SplitMix64.
fn mix(number: u64) -> u64 {
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

impl GhostCache {
    /// Creates the ghost cache for a block cache of `cache_bytes`.
    #[must_use]
    pub fn new(cache_bytes: u64) -> Self {
        let buckets = (cache_bytes / CACHE_BYTES_PER_BUCKET).clamp(BUCKETS_MIN, BUCKETS_MAX);
        Self {
            buckets: (0..buckets).map(|_| AtomicU64::new(0)).collect(),
            missed_bytes: AtomicU64::new(0),
            warmup_bytes: cache_bytes / WARMUP_DIVISOR,
        }
    }

    /// Notes a miss of the block of `bytes` at `offset` in `file`. Only scans are rejected.
    pub fn admit(&self, file: u64, offset: u64, bytes: usize, miss: Miss) -> Admission {
        let kind = match miss {
            Miss::Lookup => 4,
            Miss::Scan {
                is_sought,
                nonblocking,
            } => u64::from(is_sought) + 2 * u64::from(nonblocking),
        };
        let hash = mix(mix((file << 3) | kind) ^ offset);
        let missed_bytes = self.missed_bytes.fetch_add(bytes as u64, Relaxed);
        if self.remember(hash, bytes, mix(hash ^ missed_bytes) & 1 == 0) {
            Admission::Repeated
        } else if miss == Miss::Lookup || missed_bytes < self.warmup_bytes {
            Admission::New
        } else {
            Admission::Rejected
        }
    }

    /// Returns whether the block was remembered already. If every miss displaced a fingerprint, five
    /// blocks of one repeated scan that share a bucket would keep each other out for good.
    fn remember(&self, hash: u64, bytes: usize, displaces: bool) -> bool {
        let fingerprint = (hash & FINGERPRINT_MASK).max(1);
        let index = (hash >> FINGERPRINT_BITS) % self.buckets.len() as u64;
        let mut buckets = self
            .buckets
            .iter()
            .skip(usize::try_from(index).unwrap_or(0));
        let Some(bucket) = buckets.next() else {
            return false;
        };
        let found = bucket.load(Relaxed);
        let mut shifts = (0..4).map(|place| place * FINGERPRINT_BITS);
        if let Some(shift) =
            shifts.find(|shift: &u32| (found >> *shift) & FINGERPRINT_MASK == fingerprint)
        {
            let newer = (1_u64 << shift) - 1;
            bucket.store(
                (found & newer) | ((found >> FINGERPRINT_BITS) & !newer),
                Relaxed,
            );
            return true;
        }
        if displaces || found.leading_zeros() >= FINGERPRINT_BITS {
            bucket.store((found << FINGERPRINT_BITS) | fingerprint, Relaxed);
        }
        // A long block displaces as many fingerprints as its bytes would in short blocks.
        for bucket in buckets.take(bytes / (8 << 10)) {
            bucket.store(bucket.load(Relaxed) >> FINGERPRINT_BITS, Relaxed);
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CACHE_BLOCKS: u64 = 4_096;
    const BLOCK_BYTES: usize = 4_096;

    const fn scan(is_sought: bool, nonblocking: bool) -> Miss {
        Miss::Scan {
            is_sought,
            nonblocking,
        }
    }

    fn warm() -> GhostCache {
        let ghosts = GhostCache::new(CACHE_BLOCKS * BLOCK_BYTES as u64);
        let first = ghosts.admit(0, 0, 1 << 20, scan(true, true));
        assert_eq!(first, Admission::New);
        ghosts
    }

    /// Scans the blocks that are not cached yet, and returns those that are still not.
    fn pass(ghosts: &GhostCache, mut blocks: Vec<u64>, miss: Miss) -> Vec<u64> {
        blocks
            .retain(|block| ghosts.admit(1, block << 12, BLOCK_BYTES, miss) == Admission::Rejected);
        blocks
    }

    #[test]
    fn a_large_scan_stays_out_however_often_it_runs() {
        let (ghosts, all) = (warm(), Vec::from_iter(0..8 * CACHE_BLOCKS));
        let left = (0..3).fold(all.clone(), |left, _| {
            pass(&ghosts, left, scan(false, true))
        });
        assert!(all.len() - left.len() < 20, "{}", all.len() - left.len());
    }

    #[test]
    fn a_repeated_scan_that_fits_is_admitted_whole() {
        let (ghosts, all) = (warm(), Vec::from_iter(0..CACHE_BLOCKS / 2));
        let left = (0..12).fold(all, |left, _| pass(&ghosts, left, scan(false, true)));
        assert!(left.is_empty(), "{left:?}");
    }

    #[test]
    fn only_a_miss_of_the_same_kind_is_a_repetition() {
        let ghosts = warm();
        let admit = |miss| ghosts.admit(1, 0, BLOCK_BYTES, miss);
        assert_eq!(admit(scan(false, true)), Admission::Rejected);
        assert_eq!(admit(scan(false, false)), Admission::Rejected);
        assert_eq!(admit(scan(true, true)), Admission::Rejected);
        assert_eq!(admit(Miss::Lookup), Admission::New);
        assert_eq!(admit(Miss::Lookup), Admission::Repeated);
        assert_eq!(admit(scan(false, true)), Admission::Repeated);
    }
}
