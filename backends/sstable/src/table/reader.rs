//! Point reads of an SSTable, and estimates from its index.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use backend::ghost_cache::Miss;
use backend::{Bytes, Error, ReadOptions};
use xxhash_rust::xxh3::Xxh3;

use crate::block::data::{DataBlock, Kind};
use crate::block::frame::{HEADER_BYTES, Handle, Part};
use crate::block::index::TopIndex;
use crate::block::input::{Malformed, compare};
use crate::cache::filter_memory::{FilterBudget, Filters, Partitions};
use crate::cache::recent_blocks::RecentBlocks;
use crate::table::descriptor::Descriptor;
use crate::table::file::TableFile;
use crate::table::indexes::{Access, Indexes, parse_index, parse_top};
use crate::table::lookup::Lookup;
use crate::table::source::{LENT_FRAME_BYTES_MAX, Source, unless_damaged};

/// Reads one SSTable. Virtual SSTables share it, and apply their bounds themselves.
///
/// Damage gives [`Error::Corrupt`], which names file, offset and part. Reads get past a damaged filter or index.
pub(crate) struct Table {
    pub(super) source: Source,
    pub(super) indexes: Indexes,
    filters: Arc<Filters>,
    /// The [`offset_bit`] of each data block that was offered to the cache. If nearly all reads
    /// bypass the cache, it spares them a lookup there, which takes a lock.
    offered_blocks: AtomicU64,
}

#[inline]
fn offset_bit(offset: u64) -> u64 {
    1 << ((offset >> 12) % 64)
}

impl Table {
    /// It reads nothing.
    pub(crate) fn new(file: Arc<TableFile>, descriptor: Descriptor) -> Arc<Self> {
        Self::of(Source::new(file, descriptor))
    }

    fn of(source: Source) -> Arc<Self> {
        let (table, budget) = (&source.descriptor, &source.cache().filters);
        let filters = budget.add(source.id, table.filter_bytes, table.is_last_run);
        Self::with_filters(source, filters)
    }

    /// A reader that takes nothing of the filters' memory from the others.
    pub(super) fn without_filters(source: Source) -> Arc<Self> {
        let filters = Filters::new(source.id, 0, false);
        Self::with_filters(source, filters)
    }

    fn with_filters(source: Source, filters: Arc<Filters>) -> Arc<Self> {
        Arc::new(Self {
            source,
            indexes: Indexes::default(),
            filters,
            offered_blocks: AtomicU64::new(0),
        })
    }

    /// A reader of the same SSTable that takes bad sectors for damage, and remembers nothing of what this one has read.
    pub(crate) fn reopen_for_salvage(&self) -> Arc<Self> {
        let mut source = Source::new(Arc::clone(&self.source.file), self.descriptor().clone());
        source.gives_up_bad_sectors = true;
        Self::of(source)
    }

    #[inline]
    pub(crate) fn descriptor(&self) -> &Descriptor {
        &self.source.descriptor
    }

    /// A hash that identifies its content. If the manifest has none, it reads all its bytes for one.
    pub(crate) fn digest(&self) -> Result<[u8; 16], Error> {
        const READ_BYTES: usize = 256 << 10;
        let table = self.descriptor();
        if let Some(digest) = table.digest {
            return Ok(digest);
        }
        let (mut hasher, mut buffer) = (Xxh3::new(), Vec::new());
        for offset in (0..table.length).step_by(READ_BYTES) {
            let rest = usize::try_from(table.length - offset).unwrap_or(READ_BYTES);
            buffer.resize(rest.min(READ_BYTES), 0);
            self.source
                .read_bytes(Part::Data, offset, &mut buffer, false)?;
            hasher.update(&buffer);
        }
        Ok(hasher.digest128().to_le_bytes())
    }

    /// The first damage that any read has met, also if it got past it. The SSTable should then be rewritten.
    pub(crate) fn damage(&self) -> Option<&str> {
        self.source.damage()
    }

    /// The entry of a key. It checks the bounds and the filter itself. The value may share
    /// its block.
    pub(crate) fn get(
        &self,
        lookup: &Lookup<'_>,
        options: ReadOptions,
    ) -> Result<Option<(Kind, Bytes)>, Error> {
        self.get_remembering(lookup, options, None)
    }

    /// As [`Self::get`], for a snapshot that bypasses the cache and has blocks of its own.
    pub(crate) fn get_remembering(
        &self,
        lookup: &Lookup<'_>,
        options: ReadOptions,
        recent: Option<&RecentBlocks>,
    ) -> Result<Option<(Kind, Bytes)>, Error> {
        if !self.may_contain(lookup, options)? {
            return Ok(None);
        }
        let handle = self.block_of(lookup.key, Access::caching(options.nonblocking))?;
        // Most snapshots read one block, so the first is not kept, unless rows follow in it.
        let is_only_read = recent.is_some_and(RecentBlocks::note_read) && !lookup.is_header();
        let mut block = if is_only_read && handle.length <= LENT_FRAME_BYTES_MAX {
            match self.block_in_memory(handle, lookup.key, None) {
                Some(block) => block,
                None => return self.copy_entry(handle, lookup.key, options),
            }
        } else {
            let read = || self.source.read(Part::Data, handle, options.nonblocking);
            self.cached_block(handle, lookup.key, Miss::Lookup, options, recent, read)?
        };
        let entry = DataBlock::parse(&block).and_then(|block| block.get(lookup.key));
        let entry = entry.map_err(|fault| self.source.fault(Part::Data, handle.offset, fault))?;
        let Some((kind, value)) = entry.map(|entry| (entry.kind, entry.value)) else {
            return Ok(None);
        };
        // Narrowing the block spares a slice's two writes to the shared count of references.
        block.truncate(value.end);
        bytes::Buf::advance(&mut block, value.start);
        Ok(Some((kind, block)))
    }

    /// Reads the entry of a key from the file, and keeps nothing of its block.
    fn copy_entry(
        &self,
        handle: Handle,
        key: &[u8],
        options: ReadOptions,
    ) -> Result<Option<(Kind, Bytes)>, Error> {
        self.source
            .with_data_block(handle, options.nonblocking, |block| {
                self.source.cache().lookups.count(key, false);
                let Some(entry) = DataBlock::parse(block)?.get(key)? else {
                    return Ok(None);
                };
                let value = block.get(entry.value).ok_or(Malformed)?;
                Ok(Some((entry.kind, Bytes::copy_from_slice(value))))
            })
    }

    /// The only data block that can have a key.
    #[inline]
    pub(super) fn block_of(&self, key: &[u8], access: Access) -> Result<Handle, Error> {
        let top = self.indexes.top(&self.source, access)?;
        let partitions = TopIndex::parse_partitions(&top).expect("it was parsed when it was read");
        let (table, number) = (self.descriptor(), partitions.find(key));
        let estimate = partitions.estimate(key, number, [&*table.first_key, &*table.last_key]);
        let index = self
            .indexes
            .partition(&self.source, &partitions, number, access)?;
        let index = parse_index(&index);
        Ok(index.handle(index.find_near(key, estimate)))
    }

    /// A data block from `recent` or the cache. A hit is counted for `key`.
    #[inline]
    fn block_in_memory(
        &self,
        handle: Handle,
        key: &[u8],
        recent: Option<&RecentBlocks>,
    ) -> Option<Bytes> {
        // A rebuilt index has one empty block for a stretch of damage. A cached block at its offset has only some of its keys.
        if handle.length <= HEADER_BYTES as u64 {
            return None;
        }
        let (cache, id) = (self.source.cache(), self.source.id);
        let block = match recent.and_then(|recent| recent.get(id, handle.offset)) {
            Some(block) => block,
            None if self.may_be_cached(handle) => cache.blocks.get(id, handle.offset)?,
            None => return None,
        };
        cache.lookups.count(key, true);
        Some(block)
    }

    #[inline]
    fn may_be_cached(&self, handle: Handle) -> bool {
        self.offered_blocks.load(Ordering::Relaxed) & offset_bit(handle.offset) != 0
    }

    /// A data block from the cache, or else from `read`. The lookup is counted for `key`.
    #[inline]
    pub(super) fn cached_block(
        &self,
        handle: Handle,
        key: &[u8],
        miss: Miss,
        options: ReadOptions,
        recent: Option<&RecentBlocks>,
        read: impl FnOnce() -> Result<Bytes, Error>,
    ) -> Result<Bytes, Error> {
        if let Some(block) = self.block_in_memory(handle, key, recent) {
            return Ok(block);
        }
        let (cache, block) = (self.source.cache(), read()?);
        cache.lookups.count(key, false);
        if let Some(recent) = recent {
            recent.insert(self.source.id, handle.offset, &block);
        } else if !options.bypass_cache {
            // All readers share this cache line, so it is written only when it changes.
            if !self.may_be_cached(handle) {
                self.offered_blocks
                    .fetch_or(offset_bit(handle.offset), Ordering::Relaxed);
            }
            cache
                .blocks
                .offer(self.source.id, handle.offset, &block, miss);
        }
        Ok(block)
    }

    /// Whether the limit of filter memory lets it keep its filters.
    pub(super) fn keeps_filters(&self) -> bool {
        self.filters.load().is_some()
    }

    /// False if the bounds or the filter rule out the key.
    #[inline]
    pub(crate) fn may_contain(
        &self,
        lookup: &Lookup<'_>,
        options: ReadOptions,
    ) -> Result<bool, Error> {
        let table = self.descriptor();
        if lookup.is_absent_header(table)
            || compare(lookup.key, &table.first_key).is_lt()
            || compare(lookup.key, &table.last_key).is_gt()
        {
            return Ok(false);
        }
        lookup.hash_in(table).map_or(Ok(true), |hash| {
            self.passes_filter(lookup.key, hash, options)
        })
    }

    /// False if no key has the prefix of the lookup's key; true if that has none.
    pub(crate) fn may_contain_prefix(
        &self,
        lookup: &Lookup<'_>,
        options: ReadOptions,
    ) -> Result<bool, Error> {
        let table = self.descriptor();
        let Some((prefix, hash)) = lookup.prefix_in(table) else {
            return Ok(true);
        };
        if prefix > &*table.last_key
            || (prefix < &*table.first_key && !table.first_key.starts_with(prefix))
        {
            return Ok(false);
        }
        // A shortest separator before the first key of a prefix is not above that prefix, so both find the same partition.
        hash.map_or(Ok(true), |hash| self.passes_filter(prefix, hash, options))
    }

    /// Asks the filter partition that covers `key`.
    #[inline]
    fn passes_filter(&self, key: &[u8], hash: u64, options: ReadOptions) -> Result<bool, Error> {
        if FilterBudget::is_sampled(hash) {
            self.source.cache().filters.count_use(&self.filters);
        }
        let filters = self.filters.load();
        let Some(loaded) = filters.as_ref() else {
            return Ok(true);
        };
        match loaded.find(key) {
            Some(filter) => Ok(filter.may_contain(hash)),
            None => self.passes_filter_by_top_index(loaded, key, hash, options),
        }
    }

    /// As [`Self::passes_filter`], and loads the partition if it has to.
    #[inline(never)]
    fn passes_filter_by_top_index(
        &self,
        loaded: &Partitions,
        key: &[u8],
        hash: u64,
        options: ReadOptions,
    ) -> Result<bool, Error> {
        let top = self
            .indexes
            .top(&self.source, Access::caching(options.nonblocking))?;
        let partitions = TopIndex::parse_filters(&top).expect("it was parsed when it was read");
        let number = partitions.find(key);
        let handle = partitions.handle(number);
        if handle.length == 0 {
            return Ok(true);
        }
        let read = || unless_damaged(self.source.read(Part::Filter, handle, options.nonblocking));
        let filter = loaded.get_or_read((number, &partitions), handle.length, read)?;
        Ok(filter.is_none_or(|filter| filter.may_contain(hash)))
    }

    /// About how many of the `length` bytes hold keys below `key`: 0 up to the first key, all behind the last.
    pub(crate) fn approximate_offset(&self, key: &[u8]) -> Result<u64, Error> {
        let table = self.descriptor();
        if key <= &*table.first_key {
            return Ok(0);
        }
        if key > &*table.last_key {
            return Ok(table.length);
        }
        Ok(self
            .block_of(key, Access::caching(false))?
            .offset
            .min(table.length))
    }

    /// A key, not always a stored one, between the first and the last, with about `offset` bytes below it.
    pub(crate) fn key_at_offset(&self, offset: u64) -> Result<Vec<u8>, Error> {
        let (table, access) = (self.descriptor(), Access::caching(false));
        let top = self.indexes.top(&self.source, access)?;
        let partitions = parse_top(&top).partitions;
        let number = partitions.last_where(|number| partitions.handle(number - 1).end() <= offset);
        let index = self
            .indexes
            .partition(&self.source, &partitions, number, access)?;
        let index = parse_index(&index);
        let block = index.last_where(|block| index.handle(block).offset <= offset);
        let key = index
            .separator(block)
            .or_else(|| partitions.separator(number))
            .unwrap_or_default();
        Ok(key
            .as_slice()
            .max(&table.first_key)
            .min(&table.last_key)
            .to_vec())
    }
}

impl Drop for Table {
    fn drop(&mut self) {
        self.source.cache().filters.remove(&self.filters);
        self.indexes.release(&self.source);
    }
}
