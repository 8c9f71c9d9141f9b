//! What the SSTables of an engine share.

pub(crate) mod blocks;
pub(crate) mod filter_memory;
mod lookups;
pub(crate) mod open_files;
pub(crate) mod recent_blocks;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use backend::directory::cached_files;
use backend::{CacheLookups, FilterMemory, Keyring, PrefixExtractor};
use parking_lot::Mutex;

use crate::block::training::SharedDictionaries;
use crate::cache::blocks::BlockCache;
use crate::cache::filter_memory::FilterBudget;
use crate::cache::lookups::LookupCounters;
use crate::cache::open_files::OpenFiles;
use crate::file_system::FileSystem;

/// The block cache, the filters' memory, open files, trained dictionaries, the keyring and reports of damage.
pub(crate) struct TableCache {
    pub(crate) blocks: Arc<BlockCache>,
    pub(crate) filters: FilterBudget,
    pub(crate) lookups: LookupCounters,
    pub(crate) files: OpenFiles,
    pub(crate) dictionaries: Arc<SharedDictionaries>,
    /// The file number and offset of each damaged SSTable, by its ID.
    pub(crate) damaged: Mutex<BTreeMap<u64, (u64, u64)>>,
    /// With it, all new files are encrypted.
    pub(crate) keyring: Option<Arc<Keyring>>,
    extractor: Option<PrefixExtractor>,
    next_id: AtomicU64,
}

impl TableCache {
    pub(crate) fn new(
        file_system: Arc<dyn FileSystem>,
        cache_bytes: u64,
        extractor: Option<PrefixExtractor>,
        keyring: Option<Arc<Keyring>>,
    ) -> Arc<Self> {
        let blocks = Arc::new(BlockCache::new(cache_bytes));
        Arc::new(Self {
            filters: FilterBudget::new(&blocks),
            blocks,
            lookups: LookupCounters::default(),
            files: OpenFiles::new(file_system, cached_files()),
            dictionaries: Arc::default(),
            damaged: Mutex::default(),
            keyring,
            extractor,
            next_id: AtomicU64::new(0),
        })
    }

    /// A number for a file or an SSTable that no other has had.
    pub(crate) fn new_id(&self) -> u64 {
        self.next_id.fetch_add(1, Ordering::Relaxed)
    }

    pub(crate) fn extractor(&self) -> Option<PrefixExtractor> {
        self.extractor
    }

    /// As [`backend::Engine::cache_bytes`]. Loaded filters are included.
    pub(crate) fn cache_bytes(&self) -> u64 {
        self.blocks.used_bytes()
    }

    /// As [`backend::Engine::take_cache_lookups`].
    pub(crate) fn take_lookups(&self) -> Vec<([u8; 4], CacheLookups)> {
        self.lookups.take()
    }

    /// As [`backend::Engine::limit_filter_memory`]. It covers each living SSTable, also later ones.
    pub(crate) fn limit_filter_memory(&self, bytes: u64) {
        self.filters.set_limit(bytes);
    }

    pub(crate) fn filter_memory(&self) -> FilterMemory {
        self.filters.memory()
    }

    /// The file number and offset of each living SSTable in which a read has met damage.
    pub(crate) fn damaged(&self) -> Vec<(u64, u64)> {
        self.damaged.lock().values().copied().collect()
    }
}
