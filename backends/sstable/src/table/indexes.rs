//! The two levels of an SSTable's index: pinned, cached, read from the file, or rebuilt after damage.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use backend::block_cache::BLOCK_OVERHEAD_BYTES;
use backend::{Bytes, Error};
use parking_lot::Mutex;

use crate::block::frame::{Handle, Part};
use crate::block::index::{Index, IndexBuilder, TopIndex};
use crate::cache::blocks::Pin;
use crate::table::source::{Source, unless_damaged};
use crate::table::walk::rebuild_index;

/// How an index is read if it is not in memory.
#[derive(Clone, Copy)]
pub(super) struct Access {
    pub(super) nonblocking: bool,
    /// Compactions read each index once, and leave the cache alone.
    pub(super) fills_cache: bool,
}

impl Access {
    pub(super) const ONCE: Self = Self {
        nonblocking: false,
        fills_cache: false,
    };

    pub(super) fn caching(nonblocking: bool) -> Self {
        Self {
            nonblocking,
            fills_cache: true,
        }
    }
}

struct Pinned {
    top: Bytes,
    partitions: Box<[OnceLock<Bytes>]>,
}

#[derive(Default)]
pub(super) struct Indexes {
    pinned: OnceLock<Pinned>,
    pinned_bytes: AtomicU64,
    /// Partitions that replace damaged ones, by the offsets between which they were walked. They stay until the SSTable is rewritten.
    rebuilt: Mutex<BTreeMap<(u64, u64), Bytes>>,
}

/// Parses a top index that [`Indexes::top`] has returned.
#[inline]
pub(super) fn parse_top(bytes: &[u8]) -> TopIndex<'_> {
    TopIndex::parse(bytes).expect("it was parsed when it was read")
}

/// Parses a partition that [`Indexes::partition`] has returned.
#[inline]
pub(super) fn parse_index(bytes: &[u8]) -> Index<'_> {
    Index::parse(bytes).expect("it was parsed when it was read")
}

impl Indexes {
    /// The top index. A damaged one is replaced by one without filters, whose only partition must be rebuilt.
    #[inline]
    pub(super) fn top(&self, source: &Source, access: Access) -> Result<Cow<'_, Bytes>, Error> {
        match self.pinned.get() {
            Some(pinned) => Ok(Cow::Borrowed(&pinned.top)),
            None => self.load_top(source, access).map(Cow::Owned),
        }
    }

    fn load_top(&self, source: &Source, access: Access) -> Result<Bytes, Error> {
        let (handle, cache) = (source.descriptor.top_index, &source.cache().blocks);
        if let Some(top) = cache.get(source.id, handle.offset) {
            return Ok(top);
        }
        let Some(top) = unless_damaged(source.read(Part::TopIndex, handle, access.nonblocking))?
        else {
            let [mut partitions, mut filters] = [(); 2].map(|()| IndexBuilder::default());
            partitions.add(
                &[],
                Handle {
                    length: 0,
                    ..handle
                },
            );
            filters.add(&[], Handle::default());
            return Ok(TopIndex::encode(&mut partitions, &mut filters).into());
        };
        if access.fills_cache {
            let partitions = parse_top(&top).partitions.blocks();
            let bytes = top.len() + partitions * size_of::<OnceLock<Bytes>>();
            let pinned = || Pinned {
                top: top.clone(),
                partitions: vec![OnceLock::new(); partitions].into(),
            };
            if !self.pin(source, (Pin::TopIndex, bytes), &self.pinned, pinned) {
                cache.insert(source.id, handle.offset, top.clone());
            }
        }
        Ok(top)
    }

    /// Fills `slot` if the cache has room for it, and returns whether it did.
    fn pin<T>(
        &self,
        source: &Source,
        (pin, bytes): (Pin, usize),
        slot: &OnceLock<T>,
        value: impl FnOnce() -> T,
    ) -> bool {
        let (cache, bytes) = (&source.cache().blocks, bytes as u64 + BLOCK_OVERHEAD_BYTES);
        let is_pinned = cache.pin(pin, bytes, slot, value);
        if is_pinned {
            self.pinned_bytes.fetch_add(bytes, Ordering::Relaxed);
        }
        is_pinned
    }

    /// The partition with this number in `partitions`, which are those of the top index.
    #[inline]
    pub(super) fn partition(
        &self,
        source: &Source,
        partitions: &Index<'_>,
        number: usize,
        access: Access,
    ) -> Result<Cow<'_, Bytes>, Error> {
        let handle = partitions.handle(number);
        if handle.length > 0 {
            let slot = self
                .pinned
                .get()
                .and_then(|pinned| pinned.partitions.get(number));
            if let Some(index) = slot.and_then(OnceLock::get) {
                return Ok(Cow::Borrowed(index));
            }
            if let Some(index) = self.load_partition(source, handle, slot, access)? {
                return Ok(Cow::Owned(index));
            }
        }
        let start = number
            .checked_sub(1)
            .map_or(0, |before| partitions.handle(before).end());
        self.rebuilt(source, start, handle, access).map(Cow::Owned)
    }

    /// Whether the partition with this number and handle is pinned or cached.
    pub(super) fn has_partition(&self, source: &Source, number: usize, handle: Handle) -> bool {
        let slot = (self.pinned.get()).and_then(|pinned| pinned.partitions.get(number));
        let cache = &source.cache().blocks;
        slot.and_then(OnceLock::get).is_some() || cache.get(source.id, handle.offset).is_some()
    }

    /// `None` if it is damaged.
    fn load_partition(
        &self,
        source: &Source,
        handle: Handle,
        slot: Option<&OnceLock<Bytes>>,
        access: Access,
    ) -> Result<Option<Bytes>, Error> {
        let cache = &source.cache().blocks;
        // Only the top index may be cached at its offset, whatever a malformed one says.
        if handle.end() > source.descriptor.top_index.offset {
            return Ok(None);
        }
        if let Some(index) = cache.get(source.id, handle.offset) {
            return Ok(Index::parse(&index).is_ok().then_some(index));
        }
        let index = unless_damaged(source.read(Part::Index, handle, access.nonblocking))?;
        if let Some(index) = &index
            && access.fills_cache
        {
            let pin = (Pin::IndexPartition, index.len());
            if !slot.is_some_and(|slot| self.pin(source, pin, slot, || index.clone())) {
                cache.insert(source.id, handle.offset, index.clone());
            }
        }
        Ok(index)
    }

    /// Replaces the partition at `handle`, whose data blocks begin at `start`.
    #[cold]
    pub(super) fn rebuilt(
        &self,
        source: &Source,
        start: u64,
        handle: Handle,
        access: Access,
    ) -> Result<Bytes, Error> {
        // The lock is held during the walk, so that it is done once.
        let rebuilt = if access.nonblocking {
            self.rebuilt.try_lock()
        } else {
            Some(self.rebuilt.lock())
        };
        let mut rebuilt = rebuilt.ok_or_else(Error::would_block)?;
        if let Some(index) = rebuilt.get(&(start, handle.offset)) {
            return Ok(index.clone());
        }
        if access.nonblocking {
            return Err(Error::would_block());
        }
        let index = rebuild_index(source, start..handle.offset)?;
        Index::parse(&index).map_err(|fault| source.fault(Part::Index, handle.offset, fault))?;
        rebuilt.insert((start, handle.offset), index.clone());
        Ok(index)
    }

    /// Gives the pinned bytes back to the cache.
    pub(super) fn release(&mut self, source: &Source) {
        source
            .cache()
            .blocks
            .unpin(Pin::TopIndex, std::mem::take(self.pinned_bytes.get_mut()));
    }
}
