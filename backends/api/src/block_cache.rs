//! A cache of decoded blocks that can be resized, and that keeps large scans out.
//!
//! The built-in engines share it, and each decides how much of its capacity it pins instead. It is
//! not part of the stable API.

use std::future::poll_fn;
use std::hash::{BuildHasher, Hash};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;
use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{OptionsBuilder, Weighter};

use crate::ghost_cache::{Admission, GhostCache, Miss};

/// A block costs this much beyond its bytes, for its header, its count of references and its entry.
pub const BLOCK_OVERHEAD_BYTES: u64 = 160;

/// The share of blocks that were read again. With shards of a multiple of [`CAPACITY_UNIT`] it is
/// exact, and does not drift from resize to resize.
const HOT_SHARE: f64 = 31.0 / 32.0;
const CAPACITY_UNIT: u64 = 32;

/// A call of [`ShardedCache::defragment`] visits and copies about this much, so that its caller stays responsive.
const DEFRAGMENT_STEP_BYTES: u64 = 32 << 20;

/// Fewer evicted bytes are not worth a defragmentation.
const FRAGMENTED_BYTES_MIN: u64 = 1 << 20;

/// What a [`ShardedCache`] holds. Each hit clones it.
pub trait CachedBlock: Clone {
    /// The bytes that it has asked the allocator for.
    fn memory_bytes(&self) -> usize;

    /// Returns a copy in a new allocation.
    #[must_use]
    fn reallocated(&self) -> Self;
}

#[derive(Clone)]
struct ByLength;

impl<K, V: CachedBlock> Weighter<K, V> for ByLength {
    fn weight(&self, _: &K, block: &V) -> u64 {
        weight_of(block.memory_bytes())
    }
}

#[inline]
fn weight_of(bytes: usize) -> u64 {
    // The allocator has four size classes for each power of two, so a block of just over 4 KiB takes 5.
    let allocated = bytes.next_multiple_of((bytes.next_power_of_two() / 8).clamp(8, 64 << 10));
    allocated as u64 + BLOCK_OVERHEAD_BYTES
}

/// Rounds down, because the cache rounds the capacity of its shards up.
fn divisible(bytes: u64, shards: usize) -> u64 {
    bytes - bytes % (shards as u64 * CAPACITY_UNIT)
}

/// How a cache is divided into shards, each of which has a lock.
#[derive(Clone, Copy, Debug)]
pub struct Sharding {
    /// The most shards.
    pub shards_max: u64,
    /// The least size of a shard at the full capacity. A block that is larger than its shard is not cached.
    pub shard_bytes_min: u64,
}

/// Blocks of type `V` by their file `F` and their offset in it, hashed by `S`.
pub struct ShardedCache<F, V, S> {
    blocks: Arc<Cache<(F, u64), V, ByLength, S>>,
    /// It replaces the ghosts of `blocks`, which remember only evicted blocks, and so cannot keep a scan out.
    ghosts: GhostCache,
    inserted_bytes: AtomicU64,
    defragmentation: Mutex<Defragmentation>,
}

#[derive(Default)]
struct Defragmentation {
    /// The most bytes that the blocks were seen to take since the last pass began.
    peak_bytes: u64,
    /// Each poll is one step of the pass. It is a future because an iterator borrows its cache, and
    /// cannot begin at a position.
    pass: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
}

/// Suspends a pass until its next poll.
fn end_step() -> impl Future<Output = ()> + Send {
    let mut is_first_poll = true;
    poll_fn(move |_| {
        if std::mem::take(&mut is_first_poll) {
            Poll::Pending
        } else {
            Poll::Ready(())
        }
    })
}

impl<F: Copy + Eq + Hash, V: CachedBlock, S: BuildHasher + Clone + Default> ShardedCache<F, V, S> {
    /// Creates a cache of `capacity` bytes.
    #[must_use]
    pub fn new(capacity: u64, sharding: Sharding) -> Self {
        let wanted = (capacity / sharding.shard_bytes_min).clamp(1, sharding.shards_max);
        let shards: usize = 1 << wanted.ilog2();
        let items = usize::try_from(capacity.min(1 << 40) >> 12).unwrap_or(usize::MAX);
        let options = OptionsBuilder::new()
            .shards(shards)
            .estimated_items_capacity(items)
            .weight_capacity(divisible(capacity, shards))
            .hot_allocation(HOT_SHARE)
            .ghost_allocation(0.0)
            .build()
            .expect("both capacities are set");
        Self {
            blocks: Arc::new(Cache::with_options(
                options,
                ByLength,
                S::default(),
                DefaultLifecycle::default(),
            )),
            ghosts: GhostCache::new(capacity),
            inserted_bytes: AtomicU64::new(0),
            defragmentation: Mutex::default(),
        }
    }

    /// Finds a block, and counts it as read again.
    #[inline]
    pub fn lookup(&self, file: F, offset: u64) -> Option<V> {
        self.blocks.get(&(file, offset))
    }

    /// Inserts a block that a read has missed, unless a scan passes it for the first time.
    /// `file_number` stands for the file among the misses, where a collision only admits a block.
    pub fn offer(&self, file: F, file_number: u64, offset: u64, block: V, miss: Miss) {
        let bytes = block.memory_bytes();
        let admission = self.ghosts.admit(file_number, offset, bytes, miss);
        if admission != Admission::Rejected {
            self.insert(file, offset, block);
        }
        if admission == Admission::Repeated {
            // A hit keeps the block from being evicted with those that were read only once.
            drop(self.lookup(file, offset));
        }
    }

    /// Inserts a block without noting a miss.
    pub fn insert(&self, file: F, offset: u64, block: V) {
        let bytes = weight_of(block.memory_bytes());
        self.inserted_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.blocks.insert((file, offset), block);
    }

    /// The blocks of a file with their offsets, in no order. It walks the whole cache.
    pub fn blocks_of(&self, file: F) -> impl Iterator<Item = (u64, V)> {
        let entries = self.blocks.iter();
        entries.filter_map(move |((of, offset), block)| (of == file).then_some((offset, block)))
    }

    /// The bytes that the blocks take, with their overhead.
    pub fn used_bytes(&self) -> u64 {
        self.blocks.weight()
    }

    /// The bytes of all blocks that were ever inserted, with their overhead.
    pub fn inserted_bytes(&self) -> u64 {
        self.inserted_bytes.load(Ordering::Relaxed)
    }

    /// Evicts blocks beyond `bytes`, or makes room for more. A change locks every shard in turn.
    pub fn set_capacity(&self, bytes: u64) {
        let bytes = divisible(bytes, self.blocks.num_shards());
        if bytes != self.blocks.capacity() {
            self.blocks.set_capacity(bytes);
        }
    }

    /// Copies some of the blocks if the cache has shrunk by a third. Call it regularly, and not on a shard.
    ///
    /// Eviction leaves a few blocks in each of the allocator's pages, which then serve no other size
    /// and cannot go back to the system. The copies fill the gaps of some pages, and free the others.
    pub fn defragment(&self)
    where
        F: Send + Sync + 'static,
        V: Send + Sync + 'static,
        S: Send + Sync + 'static,
    {
        let mut state = self.defragmentation.lock();
        let used = self.used_bytes();
        state.peak_bytes = state.peak_bytes.max(used);
        let evicted = state.peak_bytes - used;
        if state.pass.is_none() && evicted >= (used / 2).max(FRAGMENTED_BYTES_MIN) {
            let blocks = Arc::clone(&self.blocks);
            state.peak_bytes = used;
            state.pass = Some(Box::pin(async move {
                let mut copied = 0;
                // The iterator holds no lock between two entries.
                for (key, block) in blocks.iter() {
                    copied += weight_of(block.memory_bytes());
                    // A soft replacement is no hit, and it fails if the block has been evicted meanwhile.
                    drop(blocks.replace(key, block.reallocated(), true));
                    if copied >= DEFRAGMENT_STEP_BYTES {
                        copied = 0;
                        end_step().await;
                    }
                }
            }));
        }
        // A pass that has panicked is not put back, since it must not be polled again.
        if let Some(mut pass) = state.pass.take() {
            let mut context = Context::from_waker(Waker::noop());
            if pass.as_mut().poll(&mut context).is_pending() {
                state.pass = Some(pass);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::hash::{BuildHasherDefault, DefaultHasher};

    use super::*;

    const BLOCK_BYTES: usize = 1 << 20;
    const BLOCKS: u64 = 120;

    thread_local! {
        static CLONES: Cell<u32> = const { Cell::new(0) };
    }

    struct Block {
        copies: u32,
    }

    impl Clone for Block {
        fn clone(&self) -> Self {
            CLONES.set(CLONES.get() + 1);
            Self {
                copies: self.copies,
            }
        }
    }

    impl CachedBlock for Block {
        fn memory_bytes(&self) -> usize {
            BLOCK_BYTES
        }

        fn reallocated(&self) -> Self {
            Self {
                copies: self.copies + 1,
            }
        }
    }

    #[test]
    fn a_cache_that_has_shrunk_by_a_third_copies_each_block_once_and_in_steps() {
        let sharding = Sharding {
            shards_max: 1,
            shard_bytes_min: 1,
        };
        let room_for = |blocks: u64| blocks * weight_of(BLOCK_BYTES);
        let cache: ShardedCache<u8, Block, BuildHasherDefault<DefaultHasher>> =
            ShardedCache::new(room_for(2 * BLOCKS), sharding);
        (0..BLOCKS).for_each(|offset| cache.insert(0, offset, Block { copies: 0 }));
        let copies_after_a_step = || {
            cache.defragment();
            Vec::from_iter(cache.blocks_of(0).map(|(_, block)| block.copies))
        };
        assert_eq!(copies_after_a_step(), [0; 120]);

        cache.set_capacity(room_for(90));
        assert_eq!(copies_after_a_step(), [0; 90]);

        cache.set_capacity(room_for(60));
        // Each block that a step visits is cloned once, and `blocks_of` clones all of them.
        CLONES.set(0);
        assert_eq!(copies_after_a_step().iter().sum::<u32>(), 32);
        assert_eq!(CLONES.get(), 32 + 60);
        assert_eq!(copies_after_a_step(), [1; 60]);
        assert_eq!(copies_after_a_step(), [1; 60]);
        assert_eq!(cache.inserted_bytes(), room_for(BLOCKS));
    }
}
