//! The block cache of the table reader. The tree's own cache cannot be resized, so it is small, and
//! serves only the maintenance that reads through the tree.

use std::fs::File;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use backend::CacheLookups;
use backend::ghost_cache::{Admission, GhostCache, Miss};
use hashbrown::DefaultHashBuilder;
use lsm_tree::table::block::Header;
use lsm_tree::table::{Block, BlockHandle, BlockOffset, GlobalTableId};
use lsm_tree::{AbstractTree as _, AnyTree, Table};
use parking_lot::Mutex;
use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{OptionsBuilder, Weighter};

use super::block_file::read_block;
use super::cache_counters::CacheCounters;
use super::pin_budget::PinBudget;

/// A block costs this much beyond its bytes, for its header and its entry in the cache.
const BLOCK_OVERHEAD_BYTES: u64 = 160;

/// A block that is larger than its shard is not cached, so the shards are few and large.
const SHARDS_MAX: u64 = 128;
const SHARD_BYTES_MIN: u64 = 4 << 20;

/// The share of blocks that were read again. With shards of a multiple of [`CAPACITY_UNIT`] it is
/// exact, and does not drift from resize to resize.
const HOT_SHARE: f64 = 31.0 / 32.0;
const CAPACITY_UNIT: u64 = 32;

/// The tree's cache has four shards for each core, and each should hold several blocks.
const TREE_CACHE_BYTES_WANTED: u64 = 4 << 20;

type Key = (GlobalTableId, BlockOffset);

#[derive(Clone)]
struct ByLength;

impl Weighter<Key, Block> for ByLength {
    fn weight(&self, _: &Key, block: &Block) -> u64 {
        let bytes = block.data.len();
        // The allocator has four size classes for each power of two.
        let allocated = bytes.next_multiple_of((bytes.next_power_of_two() / 8).clamp(8, 64 << 10));
        allocated as u64 + BLOCK_OVERHEAD_BYTES
    }
}

/// The decoded blocks, the pinned partitions and the tree's own cache, within one capacity.
pub struct BlockCache {
    blocks: Cache<Key, Block, ByLength, DefaultHashBuilder>,
    /// It replaces the ghosts of `blocks`, whose number each resize would round down.
    ghosts: GhostCache,
    /// The part of the capacity that `blocks` may take.
    block_bytes_max: u64,
    inserted_bytes: AtomicU64,
    tree_cache_bytes: u64,
    tree_cache: Mutex<Weak<lsm_tree::Cache>>,
    pub(super) pin_budget: PinBudget,
    pub(super) counters: Arc<CacheCounters>,
}

/// Rounds down, because the cache rounds the capacity of its shards up.
fn divisible(bytes: u64, shards: usize) -> u64 {
    bytes - bytes % (shards as u64 * CAPACITY_UNIT)
}

impl BlockCache {
    /// Creates the cache of an engine with [`backend::OpenOptions::cache_bytes`] of `capacity`.
    #[must_use]
    pub fn new(capacity: u64) -> Self {
        let pin_budget = PinBudget::of_cache(capacity);
        let tree_cache_bytes = TREE_CACHE_BYTES_WANTED.clamp(capacity / 32, capacity / 8);
        let block_bytes_max = capacity - pin_budget.limit() - tree_cache_bytes;
        let shards: usize = 1 << (capacity / SHARD_BYTES_MIN).clamp(1, SHARDS_MAX).ilog2();
        let options = OptionsBuilder::new()
            .shards(shards)
            .estimated_items_capacity(
                usize::try_from(capacity.min(1 << 40) >> 12).unwrap_or(usize::MAX),
            )
            .weight_capacity(divisible(block_bytes_max, shards))
            .hot_allocation(HOT_SHARE)
            .ghost_allocation(0.0)
            .build()
            .expect("both capacities are set");
        let (hasher, lifecycle) = (DefaultHashBuilder::default(), DefaultLifecycle::default());
        Self {
            blocks: Cache::with_options(options, ByLength, hasher, lifecycle),
            ghosts: GhostCache::new(capacity),
            block_bytes_max,
            inserted_bytes: AtomicU64::new(0),
            tree_cache_bytes,
            tree_cache: Mutex::new(Weak::new()),
            pin_budget,
            counters: Arc::default(),
        }
    }

    /// The capacity that the tree's own cache must be given.
    pub const fn tree_cache_bytes(&self) -> u64 {
        self.tree_cache_bytes
    }

    /// Counts the cache of a newly opened tree towards [`Self::used_bytes`].
    pub fn count_cache_of(&self, tree: &AnyTree) {
        *self.tree_cache.lock() = Arc::downgrade(&tree.tree_config().cache);
    }

    /// The bytes that no limit takes back.
    fn fixed_bytes(&self) -> u64 {
        let tree_cache = self.tree_cache.lock().upgrade();
        self.pin_budget.used() + tree_cache.map_or(0, |cache| cache.size())
    }

    /// As [`backend::Engine::cache_bytes`].
    pub fn used_bytes(&self) -> u64 {
        self.blocks.weight() + self.fixed_bytes()
    }

    /// As [`backend::Engine::cache_inserted_bytes`].
    pub fn inserted_bytes(&self) -> u64 {
        self.inserted_bytes.load(Ordering::Relaxed)
    }

    /// As [`backend::Engine::limit_cache`]. Some room always stays for unpinned indexes and filters.
    pub fn set_limit(&self, bytes: u64) {
        let wanted = bytes
            .saturating_sub(self.fixed_bytes())
            .clamp(self.block_bytes_max / 16, self.block_bytes_max);
        let wanted = divisible(wanted, self.blocks.num_shards());
        if wanted != self.blocks.capacity() {
            self.blocks.set_capacity(wanted);
        }
    }

    /// As [`backend::Engine::take_cache_lookups`].
    pub fn take_lookups(&self) -> Vec<([u8; 4], CacheLookups)> {
        self.counters.take()
    }

    #[inline]
    pub(super) fn lookup(&self, table: GlobalTableId, offset: BlockOffset) -> Option<Block> {
        self.blocks.get(&(table, offset))
    }

    /// Inserts a block that a read has missed, unless a scan passes it for the first time.
    pub(super) fn offer(
        &self,
        table: GlobalTableId,
        offset: BlockOffset,
        block: &Block,
        miss: Miss,
    ) {
        let (key, length) = ((table, offset), block.data.len());
        let admission = self.ghosts.admit(table.table_id(), *offset, length, miss);
        if admission != Admission::Rejected {
            let bytes = ByLength.weight(&key, block);
            self.inserted_bytes.fetch_add(bytes, Ordering::Relaxed);
            self.blocks.insert(key, block.clone());
        }
        if admission == Admission::Repeated {
            // A hit keeps the block from being evicted with those that were read only once.
            drop(self.blocks.get(&key));
        }
    }

    /// Up to `count_max` cached blocks of a table that cannot be read from its file.
    pub(crate) fn blocks_damaged_on_disk(
        &self,
        id: GlobalTableId,
        table: &Table,
        count_max: usize,
    ) -> Vec<(BlockOffset, Block)> {
        let Ok(file) = File::open(&*table.path).map(Arc::new) else {
            return Vec::new();
        };
        let is_damaged = |offset: BlockOffset, header: &Header| {
            let header_bytes = u32::try_from(Header::serialized_len()).unwrap_or(u32::MAX);
            let handle = BlockHandle::new(offset, header.data_length.saturating_add(header_bytes));
            let read = read_block(&file, table, &handle, header.block_type, false);
            !matches!(read, Ok(Some(_)))
        };
        self.blocks
            .iter()
            .filter(|((of, offset), block)| *of == id && is_damaged(*offset, &block.header))
            .map(|((_, offset), block)| (offset, block))
            .take(count_max)
            .collect()
    }
}
