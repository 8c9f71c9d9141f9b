//! A table with the partitions of its filter and index that reads have pinned.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use backend::Bytes;
use lsm_tree::file_accessor::FileAccessor;
use lsm_tree::table::block::BlockType;
use lsm_tree::table::filter::block::FilterBlock;
use lsm_tree::table::util::load_block;
use lsm_tree::table::{Block, BlockHandle, GlobalTableId};
use lsm_tree::{AbstractTree, AnyTree, CompressionType, SeqNo, Table, UserKey};

use super::block_index::BlockIndex;
use super::cache_counters::FileCounters;
use super::data_block::{self, Malformed};
use super::pin_budget::PinBudget;

/// A block that is decoded for pinning grows to at most so many times its size.
const GROWTH: u64 = 4;

pub(crate) struct TableReader {
    table: Table,
    id: GlobalTableId,
    /// `None` for a file without partitions, which is left to the tree's reader.
    files: Option<FileAccessor>,
    filter: OnceLock<Partitioned<FilterBlock>>,
    index: OnceLock<Partitioned<Arc<BlockIndex>>>,
    budget: Arc<PinBudget>,
    pinned_bytes: AtomicU64,
    /// Shared by all readers of the file.
    is_replaced: Arc<AtomicBool>,
    uses_filter: bool,
    cache_counters: FileCounters,
}

/// A top-level index and its pinned partitions.
struct Partitioned<T> {
    top: BlockIndex,
    partitions: Box<[OnceLock<T>]>,
}

/// What a table has of a key.
pub(crate) enum Lookup {
    Absent,
    Tombstone,
    Value(Bytes),
}

impl Lookup {
    pub(crate) fn into_value(self) -> Option<Bytes> {
        match self {
            Self::Value(value) => Some(value),
            Self::Absent | Self::Tombstone => None,
        }
    }

    pub(crate) fn in_block(block: &Bytes, key: &[u8]) -> lsm_tree::Result<Self> {
        let found = data_block::seek(block, key)?.filter(|found| found.is_equal);
        Ok(match found.map(|found| found.entry.value) {
            None => Self::Absent,
            Some(None) => Self::Tombstone,
            Some(Some(value)) => Self::Value(block.slice(value)),
        })
    }
}

impl TableReader {
    /// Reads nothing yet.
    pub(crate) fn new(
        tree: &AnyTree,
        table: Table,
        budget: Arc<PinBudget>,
        cache_counters: FileCounters,
    ) -> Self {
        let files = tree.tree_config().descriptor_table.clone();
        let is_partitioned = table.regions.index.is_some() && table.regions.filter_tli.is_some();
        Self {
            id: (tree.id(), table.id()).into(),
            files: files
                .filter(|_| is_partitioned)
                .map(FileAccessor::DescriptorTable),
            table,
            filter: OnceLock::new(),
            index: OnceLock::new(),
            budget,
            pinned_bytes: AtomicU64::new(0),
            is_replaced: Arc::default(),
            uses_filter: true,
            cache_counters,
        }
    }

    /// Another reader of the table, with nothing pinned.
    pub(crate) fn with_filter(&self, uses_filter: bool) -> Self {
        Self {
            table: self.table.clone(),
            id: self.id,
            files: self.files.clone(),
            filter: OnceLock::new(),
            index: OnceLock::new(),
            budget: Arc::clone(&self.budget),
            pinned_bytes: AtomicU64::new(0),
            is_replaced: Arc::clone(&self.is_replaced),
            cache_counters: self.cache_counters.clone(),
            uses_filter,
        }
    }

    pub(crate) const fn uses_filter(&self) -> bool {
        self.uses_filter
    }

    pub(crate) const fn table(&self) -> &Table {
        &self.table
    }

    /// A salvaged copy takes the file's name, which the next read may open, and read at the old offsets.
    pub(crate) fn set_replaced(&self, is_replaced: bool) {
        self.is_replaced.store(is_replaced, Ordering::SeqCst);
    }

    /// The outcome of a read, unless it may be of another file.
    pub(crate) fn checked<T>(&self, read: lsm_tree::Result<T>) -> lsm_tree::Result<T> {
        if self.is_replaced.load(Ordering::SeqCst) {
            return Err(
                std::io::Error::other("a damaged table was replaced meanwhile; retry").into(),
            );
        }
        read
    }

    /// `hash` is that of the key for filters.
    pub(crate) fn get(&self, key: &[u8], hash: u64) -> lsm_tree::Result<Lookup> {
        if self.uses_filter {
            let Some(filter) = self.pinned_filter(key) else {
                return self.get_unpinned(key, hash);
            };
            if !filter.maybe_contains_hash(hash)? {
                return Ok(Lookup::Absent);
            }
        }
        match self.block_of(key) {
            Some(handle) => Lookup::in_block(&self.data_block(&handle, key)?, key),
            None => self.get_unpinned(key, hash),
        }
    }

    /// The data block that may have `key`, if the index is pinned there.
    pub(crate) fn block_of(&self, key: &[u8]) -> Option<BlockHandle> {
        let (_, index) = self.pinned_index(key)?;
        index.handle(index.find(key))
    }

    /// A data block, unless it would have to be read from the file.
    pub(crate) fn cached_block(&self, handle: &BlockHandle, key: &[u8]) -> Option<Bytes> {
        let block = self.table.cache.get_block(self.id, handle.offset())?;
        self.cache_counters.count(key, true);
        self.checked(Ok(block.data.into())).ok()
    }

    fn get_unpinned(&self, key: &[u8], hash: u64) -> lsm_tree::Result<Lookup> {
        let found = if self.uses_filter {
            self.table.get(key, SeqNo::MAX, hash)
        } else {
            // The tree's lookup would load the filter.
            let key = UserKey::new(key);
            self.table.range(key.clone()..=key).next().transpose()
        };
        Ok(match self.checked(found)? {
            None => Lookup::Absent,
            Some(item) if item.key.is_tombstone() => Lookup::Tombstone,
            Some(item) => Lookup::Value(item.value.into()),
        })
    }

    fn pinned_filter(&self, key: &[u8]) -> Option<&FilterBlock> {
        let filter = self.pin_top(&self.filter, self.table.regions.filter_tli?)?;
        let at = filter.top.find(key);
        self.pin(
            filter.partitions.get(at)?,
            || filter.top.handle(at),
            |handle| {
                let block = self
                    .load(handle, BlockType::Filter, CompressionType::None)
                    .ok()?;
                Some((block.size(), FilterBlock::new(block)))
            },
        )
    }

    /// The index partition that may have `key`, and its number; `None` if it cannot be pinned, or the table ends before.
    pub(super) fn pinned_index(&self, key: &[u8]) -> Option<(usize, &Arc<BlockIndex>)> {
        let index = self.pin_top(&self.index, self.table.regions.tli)?;
        let at = index.top.find(key);
        Some((at, self.pin_partition(index, at)?))
    }

    /// The index partition that a cursor goes on with, pinned or not; `None` behind the last.
    pub(super) fn index_partition(&self, at: usize) -> lsm_tree::Result<Option<Arc<BlockIndex>>> {
        let Some(index) = self.index.get() else {
            unreachable!("a cursor begins at a pinned partition")
        };
        if let Some(pinned) = self.pin_partition(index, at) {
            return Ok(Some(Arc::clone(pinned)));
        }
        let handle = index.top.handle(at);
        handle
            .map(|handle| self.load_index(&handle).map(Arc::new))
            .transpose()
    }

    /// Where the data block of `key` begins. It pins nothing.
    pub(crate) fn offset_of(&self, key: &[u8]) -> Option<u64> {
        let metadata = &self.table.metadata;
        if *key <= metadata.key_range.min()[..] {
            return Some(0);
        }
        if *key > metadata.key_range.max()[..] {
            return Some(metadata.file_size);
        }
        self.files.as_ref()?;
        let descend = |handle: BlockHandle| {
            let index = self.load_index(&handle).ok()?;
            index.handle(index.find(key))
        };
        Some(*descend(descend(self.table.regions.tli)?)?.offset())
    }

    /// The lookup is counted for `key`.
    pub(super) fn data_block(&self, handle: &BlockHandle, key: &[u8]) -> lsm_tree::Result<Bytes> {
        if let Some(block) = self.cached_block(handle, key) {
            return Ok(block);
        }
        self.cache_counters.count(key, false);
        let compression = self.table.metadata.data_block_compression;
        Ok(self.load(handle, BlockType::Data, compression)?.data.into())
    }

    fn pin_top<'a, T>(
        &self,
        slot: &'a OnceLock<Partitioned<T>>,
        handle: BlockHandle,
    ) -> Option<&'a Partitioned<T>> {
        self.pin(
            slot,
            || self.files.as_ref().and(Some(handle)),
            |handle| {
                let top = self.load_index(handle).ok()?;
                let partitions: Box<[_]> = (0..top.len()).map(|_| OnceLock::new()).collect();
                let bytes = top.memory_bytes() + size_of_val(&*partitions);
                Some((bytes, Partitioned { top, partitions }))
            },
        )
    }

    fn pin_partition<'a>(
        &self,
        index: &'a Partitioned<Arc<BlockIndex>>,
        at: usize,
    ) -> Option<&'a Arc<BlockIndex>> {
        self.pin(
            index.partitions.get(at)?,
            || index.top.handle(at),
            |handle| {
                let partition = self.load_index(handle).ok()?;
                Some((partition.memory_bytes(), Arc::new(partition)))
            },
        )
    }

    /// What is in `slot`, or fits there. A failed `load` is repeated, and reported, by the read that gets `None`.
    #[inline]
    fn pin<'a, T>(
        &self,
        slot: &'a OnceLock<T>,
        handle: impl FnOnce() -> Option<BlockHandle>,
        load: impl FnOnce(&BlockHandle) -> Option<(usize, T)>,
    ) -> Option<&'a T> {
        slot.get().or_else(|| {
            let handle = handle()
                .filter(|handle| self.budget.has_room(u64::from(handle.size()) * GROWTH))?;
            let (bytes, loaded) = load(&handle)?;
            let bytes = bytes as u64;
            if self.budget.try_acquire(bytes) {
                match slot.set(loaded) {
                    Ok(()) => drop(self.pinned_bytes.fetch_add(bytes, Ordering::Relaxed)),
                    Err(_pinned_by_another_thread) => self.budget.release(bytes),
                }
            }
            slot.get()
        })
    }

    fn load_index(&self, handle: &BlockHandle) -> lsm_tree::Result<BlockIndex> {
        let block = self.load(
            handle,
            BlockType::Index,
            self.table.metadata.index_block_compression,
        )?;
        Ok(BlockIndex::decode(block).ok_or(Malformed)?)
    }

    fn load(
        &self,
        handle: &BlockHandle,
        block_type: BlockType,
        compression: CompressionType,
    ) -> lsm_tree::Result<Block> {
        let Some(files) = &self.files else {
            unreachable!("nothing of a file without partitions is pinned")
        };
        self.checked(load_block(
            self.id,
            &self.table.path,
            files,
            &self.table.cache,
            handle,
            block_type,
            compression,
        ))
    }
}

impl Drop for TableReader {
    fn drop(&mut self) {
        self.budget.release(*self.pinned_bytes.get_mut());
    }
}
