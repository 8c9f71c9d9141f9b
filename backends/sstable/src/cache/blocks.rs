//! The block cache, and the part of its capacity that pinned indexes take.

use std::sync::atomic::{AtomicU64, Ordering};

use backend::Bytes;
use parking_lot::Mutex;
use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{OptionsBuilder, Weighter};

use crate::cache::open_files::FixedState;

/// What a block costs beyond its bytes: its header, its count of references and its entry in the cache.
pub(crate) const BLOCK_OVERHEAD_BYTES: u64 = 160;

/// Enough that 32 readers seldom meet in one.
const SHARDS_MAX: u64 = 512;

/// A block that is larger than its shard is not cached.
const SHARD_BYTES_MIN: u64 = 1 << 20;

/// Pinned bytes are taken from the cache in so many steps, since each step locks every shard.
const STEPS: u64 = 64;

/// The ID of an SSTable, and an offset in it.
type Key = (u64, u64);

#[derive(Clone)]
struct ByLength;

impl Weighter<Key, Bytes> for ByLength {
    fn weight(&self, _: &Key, block: &Bytes) -> u64 {
        block.len() as u64 + BLOCK_OVERHEAD_BYTES
    }
}

/// What is pinned. Reads of a pinned index write to no shared memory.
#[derive(Clone, Copy)]
pub(crate) enum Pin {
    /// Every read needs one, so they may take half of the capacity.
    TopIndex,
    /// They are pinned as they come, until an eighth of the capacity is taken.
    IndexPartition,
}

/// Decoded blocks.
pub(crate) struct BlockCache {
    blocks: Cache<Key, Bytes, ByLength, FixedState>,
    capacity: u64,
    /// It changes only under the lock of `reserved`.
    pinned: AtomicU64,
    /// What `blocks` has given up for the pinned bytes.
    reserved: Mutex<u64>,
}

impl BlockCache {
    pub(crate) fn new(capacity: u64) -> Self {
        let shards = 1 << (capacity / SHARD_BYTES_MIN).clamp(1, SHARDS_MAX).ilog2();
        let options = OptionsBuilder::new()
            .shards(shards)
            .estimated_items_capacity(
                (capacity.min(1 << 40) >> 12)
                    .try_into()
                    .unwrap_or(usize::MAX),
            )
            .weight_capacity(Self::divisible(capacity))
            .build()
            .expect("both capacities are set");
        let lifecycle = DefaultLifecycle::default();
        Self {
            blocks: Cache::with_options(options, ByLength, FixedState::default(), lifecycle),
            capacity,
            pinned: AtomicU64::new(0),
            reserved: Mutex::new(0),
        }
    }

    /// Rounds down, because the cache rounds the capacity of its shards up.
    fn divisible(capacity: u64) -> u64 {
        capacity - capacity % SHARDS_MAX
    }

    #[inline]
    pub(crate) fn get(&self, table: u64, offset: u64) -> Option<Bytes> {
        self.blocks.get(&(table, offset))
    }

    pub(crate) fn insert(&self, table: u64, offset: u64, block: Bytes) {
        self.blocks.insert((table, offset), block);
    }

    pub(crate) fn used_bytes(&self) -> u64 {
        let _steady = self.reserved.lock();
        self.blocks.weight() + self.pinned.load(Ordering::Relaxed)
    }

    /// Takes `bytes` from the capacity, if there is room for such a pin.
    pub(crate) fn try_pin(&self, pin: Pin, bytes: u64) -> bool {
        let limit = match pin {
            Pin::TopIndex => self.capacity / 2,
            Pin::IndexPartition => self.capacity / 8,
        };
        let fits = || self.pinned.load(Ordering::Relaxed) + bytes <= limit;
        if !fits() {
            return false;
        }
        let mut reserved = self.reserved.lock();
        let fits = fits();
        if fits {
            self.reserve(
                &mut reserved,
                self.pinned.fetch_add(bytes, Ordering::Relaxed) + bytes,
            );
        }
        fits
    }

    pub(crate) fn unpin(&self, bytes: u64) {
        if bytes > 0 {
            let mut reserved = self.reserved.lock();
            let before = self.pinned.fetch_sub(bytes, Ordering::Relaxed);
            assert!(before >= bytes, "released {bytes} of {before} pinned bytes");
            self.reserve(&mut reserved, before - bytes);
        }
    }

    fn reserve(&self, reserved: &mut u64, pinned: u64) {
        let step = (self.capacity / STEPS).max(1);
        if pinned > *reserved || pinned + 2 * step <= *reserved {
            *reserved = pinned.next_multiple_of(step);
            self.blocks
                .set_capacity(Self::divisible(self.capacity - *reserved));
        }
    }
}
