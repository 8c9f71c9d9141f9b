//! A table with the partitions of its filter and index that reads have pinned.

use std::fs::File;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use backend::ghost_cache::Miss;
use backend::{Bytes, ReadOptions};
use lsm_tree::file_accessor::FileAccessor;
use lsm_tree::table::block::BlockType;
use lsm_tree::table::util::load_block;
use lsm_tree::table::{Block, BlockHandle, GlobalTableId, IndexBlock};
use lsm_tree::{AbstractTree, AnyTree, SeqNo, Table, UserKey};

use super::block_cache::BlockCache;
use super::block_file::{compression_of, read_block, value_in};
use super::block_index::BlockIndex;
use super::bloom::Bloom;
use super::cache_counters::FileCounters;
use super::data_block::{self, Malformed};
use super::last_blocks::LastBlocks;
use super::long_starts::LongStarts;

/// A block that is decoded for pinning grows to at most so many times its size.
const GROWTH: u64 = 4;

pub(crate) struct TableReader {
    table: Table,
    id: GlobalTableId,
    /// `None` for a file without partitions, which is left to the tree's reader.
    files: Option<FileAccessor>,
    filter: OnceLock<Partitioned<Bloom>>,
    index: OnceLock<Partitioned<Arc<BlockIndex>>>,
    /// Without one, it pins nothing and uses the tree's own cache.
    cache: Option<Arc<BlockCache>>,
    pinned_bytes: AtomicU64,
    /// Shared by all readers of the file.
    is_replaced: Arc<AtomicBool>,
    uses_filter: bool,
    cache_counters: FileCounters,
    pub(super) long_starts: LongStarts,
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
            Some(Some(value)) => Self::Value(value_in(block, value)),
        })
    }
}

/// Comes before whatever cannot tell if it waits for the disk: the tree's reader, and opening a file.
pub(crate) fn check_may_block(options: ReadOptions) -> lsm_tree::Result<()> {
    if options.nonblocking {
        return Err(std::io::Error::from(std::io::ErrorKind::WouldBlock).into());
    }
    Ok(())
}

impl TableReader {
    /// Reads nothing yet.
    pub(crate) fn new(tree: &AnyTree, table: Table, cache: Option<&Arc<BlockCache>>) -> Self {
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
            cache: cache.cloned(),
            pinned_bytes: AtomicU64::new(0),
            is_replaced: Arc::default(),
            uses_filter: true,
            long_starts: LongStarts::default(),
            cache_counters: cache.map_or_else(FileCounters::default, |cache| {
                FileCounters::new(&cache.counters)
            }),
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
            cache: self.cache.clone(),
            pinned_bytes: AtomicU64::new(0),
            is_replaced: Arc::clone(&self.is_replaced),
            cache_counters: self.cache_counters.clone(),
            uses_filter,
            long_starts: LongStarts::default(),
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
    pub(crate) fn get(
        &self,
        key: &[u8],
        hash: u64,
        options: ReadOptions,
        last_blocks: Option<&LastBlocks>,
    ) -> lsm_tree::Result<Lookup> {
        if !self.is_partitioned() {
            check_may_block(options)?;
            return self.get_unpartitioned(key, hash);
        }
        if self.uses_filter && !self.may_contain(key, hash, options)? {
            return Ok(Lookup::Absent);
        }
        let Some(handle) = self.find_block(key, options)? else {
            return Ok(Lookup::Absent);
        };
        let (table, offset) = (self.table.id(), *handle.offset());
        if let Some(block) = last_blocks.and_then(|last| last.get(table, offset)) {
            self.cache_counters.count(key, true);
            return Lookup::in_block(&block, key);
        }
        let block = self.data_block(&handle, key, Miss::Lookup, options)?;
        let found = Lookup::in_block(&block, key);
        if let Some(last) = last_blocks {
            last.put(table, offset, block);
        }
        found
    }

    pub(super) const fn is_partitioned(&self) -> bool {
        self.files.is_some()
    }

    /// The data block that may have `key`, if the index is pinned there.
    pub(crate) fn block_of(&self, key: &[u8], options: ReadOptions) -> Option<BlockHandle> {
        let index = self.pinned_index(key, options)?;
        index.handle(index.find(key))
    }

    /// The data block that may have `key`; `None` if the table ends before.
    fn find_block(
        &self,
        key: &[u8],
        options: ReadOptions,
    ) -> lsm_tree::Result<Option<BlockHandle>> {
        if let Some(handle) = self.block_of(key, options) {
            return Ok(Some(handle));
        }
        match self.find_partition(&self.index, self.table.regions.tli, key, options)? {
            Some(partition) => self.search_index(&partition, key, options),
            None => Ok(None),
        }
    }

    /// The last key before the index partition that may have `key`; `None` in the first partition.
    pub(super) fn key_before_partition(
        &self,
        key: &[u8],
        options: ReadOptions,
    ) -> lsm_tree::Result<Option<Vec<u8>>> {
        let before = |top: &BlockIndex| Some(top.end_key(top.find(key).checked_sub(1)?).to_vec());
        Ok(match self.index.get() {
            Some(Partitioned { top, .. }) => before(top),
            None => before(&self.load_index(&self.table.regions.tli, options)?),
        })
    }

    #[inline]
    fn cached(&self, handle: &BlockHandle) -> Option<Block> {
        match &self.cache {
            Some(cache) => cache.lookup(self.id, handle.offset()),
            None => self.table.cache.get_block(self.id, handle.offset()),
        }
    }

    /// A data block, unless it would have to be read from the file.
    pub(crate) fn cached_block(&self, handle: &BlockHandle, key: &[u8]) -> Option<Bytes> {
        let block = self.cached(handle)?;
        self.cache_counters.count(key, true);
        self.checked(Ok(block.data.into())).ok()
    }

    #[cold]
    fn get_unpartitioned(&self, key: &[u8], hash: u64) -> lsm_tree::Result<Lookup> {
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

    fn may_contain(&self, key: &[u8], hash: u64, options: ReadOptions) -> lsm_tree::Result<bool> {
        let Some(top) = self.table.regions.filter_tli else {
            return Ok(true);
        };
        if let Some(filter) = self.pinned_filter(top, key, options) {
            return Ok(filter.may_contain(hash));
        }
        match self.find_partition(&self.filter, top, key, options)? {
            Some(partition) => Ok(self.load_filter(&partition, options)?.may_contain(hash)),
            None => Ok(true),
        }
    }

    fn pinned_filter(&self, top: BlockHandle, key: &[u8], options: ReadOptions) -> Option<&Bloom> {
        let filter = self.pin_top(&self.filter, top, options)?;
        let at = filter.top.find(key);
        self.pin(
            filter.partitions.get(at)?,
            || filter.top.handle(at),
            |handle| {
                let filter = self.load_filter(handle, options).ok()?;
                Some((handle.size() as usize, filter))
            },
        )
    }

    /// The index partition that may have `key`; `None` if it cannot be pinned, or the table ends before.
    fn pinned_index(&self, key: &[u8], options: ReadOptions) -> Option<&Arc<BlockIndex>> {
        let index = self.pin_top(&self.index, self.table.regions.tli, options)?;
        let at = index.top.find(key);
        self.pin(
            index.partitions.get(at)?,
            || index.top.handle(at),
            |handle| {
                let partition = self.load_index(handle, options).ok()?;
                Some((partition.memory_bytes(), Arc::new(partition)))
            },
        )
    }

    /// The index partition that may have `key`, pinned or not; `None` if the table ends before.
    pub(super) fn index_partition(
        &self,
        key: &[u8],
        options: ReadOptions,
    ) -> lsm_tree::Result<Option<Arc<BlockIndex>>> {
        if let Some(pinned) = self.pinned_index(key, options) {
            return Ok(Some(Arc::clone(pinned)));
        }
        let handle = self.find_partition(&self.index, self.table.regions.tli, key, options)?;
        handle
            .map(|handle| self.load_index(&handle, options).map(Arc::new))
            .transpose()
    }

    /// Where the partition of an index or filter is that may have `key`.
    fn find_partition<T>(
        &self,
        pinned: &OnceLock<Partitioned<T>>,
        top: BlockHandle,
        key: &[u8],
        options: ReadOptions,
    ) -> lsm_tree::Result<Option<BlockHandle>> {
        match pinned.get() {
            Some(Partitioned { top, .. }) => Ok(top.handle(top.find(key))),
            None => self.search_index(&top, key, options),
        }
    }

    /// Searches an index block as it lies, which for one key costs less than decoding it.
    fn search_index(
        &self,
        handle: &BlockHandle,
        key: &[u8],
        options: ReadOptions,
    ) -> lsm_tree::Result<Option<BlockHandle>> {
        let block = IndexBlock::new(self.load(handle, BlockType::Index, options)?);
        let mut entries = block.iter();
        let found = entries.seek(key, SeqNo::MAX).then(|| entries.next());
        Ok(found
            .flatten()
            .map(|entry| BlockHandle::new(entry.offset, entry.size)))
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
            let index = self.load_index(&handle, ReadOptions::default()).ok()?;
            index.handle(index.find(key))
        };
        Some(*descend(descend(self.table.regions.tli)?)?.offset())
    }

    /// The lookup is counted for `key`.
    pub(super) fn data_block(
        &self,
        handle: &BlockHandle,
        key: &[u8],
        miss: Miss,
        options: ReadOptions,
    ) -> lsm_tree::Result<Bytes> {
        if let Some(block) = self.cached_block(handle, key) {
            return Ok(block);
        }
        let block = self.read(handle, BlockType::Data, miss, options)?;
        self.cache_counters.count(key, false);
        self.long_starts.note(handle, &block.data);
        Ok(block.data.into())
    }

    fn pin_top<'a, T>(
        &self,
        slot: &'a OnceLock<Partitioned<T>>,
        handle: BlockHandle,
        options: ReadOptions,
    ) -> Option<&'a Partitioned<T>> {
        self.pin(
            slot,
            || self.files.as_ref().and(Some(handle)),
            |handle| {
                let top = self.load_index(handle, options).ok()?;
                let partitions: Box<[_]> = (0..top.len()).map(|_| OnceLock::new()).collect();
                let bytes = top.memory_bytes() + size_of_val(&*partitions);
                Some((bytes, Partitioned { top, partitions }))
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
            let budget = &self.cache.as_ref()?.pin_budget;
            let handle =
                handle().filter(|handle| budget.has_room(u64::from(handle.size()) * GROWTH))?;
            let (bytes, loaded) = load(&handle)?;
            let bytes = bytes as u64;
            if budget.try_acquire(bytes) {
                match slot.set(loaded) {
                    Ok(()) => drop(self.pinned_bytes.fetch_add(bytes, Ordering::Relaxed)),
                    Err(_pinned_by_another_thread) => budget.release(bytes),
                }
            }
            slot.get()
        })
    }

    fn load_index(
        &self,
        handle: &BlockHandle,
        options: ReadOptions,
    ) -> lsm_tree::Result<BlockIndex> {
        let block = self.load(handle, BlockType::Index, options)?;
        Ok(BlockIndex::decode(block).ok_or(Malformed)?)
    }

    fn load_filter(&self, handle: &BlockHandle, options: ReadOptions) -> lsm_tree::Result<Bloom> {
        let block = self.load(handle, BlockType::Filter, options)?;
        Ok(Bloom::decode(&block.data.into()).ok_or(Malformed)?)
    }

    /// A block from the cache, or else from the file.
    fn load(
        &self,
        handle: &BlockHandle,
        block_type: BlockType,
        options: ReadOptions,
    ) -> lsm_tree::Result<Block> {
        match self.cached(handle) {
            Some(block) => self.checked(Ok(block)),
            None => self.read(handle, block_type, Miss::Lookup, options),
        }
    }

    fn read(
        &self,
        handle: &BlockHandle,
        block_type: BlockType,
        miss: Miss,
        options: ReadOptions,
    ) -> lsm_tree::Result<Block> {
        let Some(files) = &self.files else {
            unreachable!("a file without partitions is left to the tree's reader")
        };
        let table = &self.table;
        let file = match files.access_for_table(&self.id) {
            Some(file) => file,
            None => {
                check_may_block(options)?;
                let file = Arc::new(self.checked(File::open(&*table.path).map_err(Into::into))?);
                files.insert_for_table(self.id, Arc::clone(&file));
                file
            }
        };
        let read = read_block(&file, table, handle, block_type, options.nonblocking);
        let Some(block) = self.checked(read.map_err(Into::into))? else {
            check_may_block(options)?;
            let (path, cache) = (&table.path, &table.cache);
            let compression = compression_of(table, block_type);
            let block = load_block(self.id, path, files, cache, handle, block_type, compression);
            return self.checked(block);
        };
        if options.bypass_cache && block_type == BlockType::Data {
            return Ok(block);
        }
        let offset = handle.offset();
        match &self.cache {
            Some(cache) => cache.offer(self.id, offset, &block, miss),
            None => table.cache.insert_block(self.id, offset, block.clone()),
        }
        Ok(block)
    }
}

impl Drop for TableReader {
    fn drop(&mut self) {
        if let Some(cache) = &self.cache {
            cache.pin_budget.release(*self.pinned_bytes.get_mut());
        }
    }
}
