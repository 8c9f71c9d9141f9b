//! Which SSTables use their filters: the smallest that fit the limit, and those of last runs only after all others.
//!
//! A filter that had to be read again and again would cost as much as the blocks that it spares. So an SSTable either keeps
//! each partition that it has loaded, or does without.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwapOption;
use backend::{Bytes, Error, FilterMemory};
use parking_lot::Mutex;

use crate::block::filter::{Filter, LoadedFilter};
use crate::block::index::{Index, ShortIndex};
use crate::cache::blocks::{BlockCache, Pin};

/// What a partition costs beyond its stored bytes.
const PARTITION_OVERHEAD_BYTES: u64 = 64;

/// The partitions that an SSTable has loaded. They take their bytes from the block cache.
pub(crate) struct Partitions {
    slots: OnceLock<Slots>,
    pinned_bytes: AtomicU64,
    cache: Arc<BlockCache>,
}

struct Slots {
    /// It spares most lookups the top index, which may not be in memory.
    index: ShortIndex,
    /// A damaged partition is `None`.
    filters: Box<[OnceLock<Option<LoadedFilter>>]>,
}

impl Partitions {
    fn new(cache: &Arc<BlockCache>) -> Arc<Self> {
        Arc::new(Self {
            slots: OnceLock::new(),
            pinned_bytes: AtomicU64::new(0),
            cache: Arc::clone(cache),
        })
    }

    /// The partition that covers `key`, if it is loaded and can be found without the top index.
    #[inline]
    pub(crate) fn find(&self, key: &[u8]) -> Option<&LoadedFilter> {
        let slots = self.slots.get()?;
        slots.filters.get(slots.index.find(key)?)?.get()?.as_ref()
    }

    /// The partition `number` of `index`, which has `length` bytes; `None` if it is damaged or there is no room for it.
    #[inline]
    pub(crate) fn get_or_read(
        &self,
        (number, index): (usize, &Index<'_>),
        length: u64,
        read: impl FnOnce() -> Result<Option<Bytes>, Error>,
    ) -> Result<Option<&LoadedFilter>, Error> {
        let slots = self.slots.get_or_init(|| Slots {
            index: ShortIndex::of(index),
            filters: (0..index.blocks()).map(|_| OnceLock::new()).collect(),
        });
        let Some(slot) = slots.filters.get(number) else {
            return Ok(None);
        };
        let bytes = length.saturating_add(PARTITION_OVERHEAD_BYTES);
        if slot.get().is_none() && self.cache.has_room(Pin::Filter, bytes) {
            let filter = read()?.and_then(|bytes| Some(Filter::parse(&bytes).ok()?.load()));
            if self.cache.pin(Pin::Filter, bytes, slot, || filter) {
                self.pinned_bytes.fetch_add(bytes, Ordering::Relaxed);
            }
        }
        Ok(slot.get().and_then(Option::as_ref))
    }
}

impl Drop for Partitions {
    fn drop(&mut self) {
        self.cache.unpin(Pin::Filter, *self.pinned_bytes.get_mut());
    }
}

/// The filters of an SSTable; `None` while it does without. Reading it writes to no shared memory.
pub(crate) type Filters = ArcSwapOption<Partitions>;

/// The higher an SSTable's rank, the sooner it loses its filters.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    pub(crate) is_last_run: bool,
    pub(crate) bytes: u64,
    pub(crate) table: u64,
}

struct State {
    cache: Arc<BlockCache>,
    limit: u64,
    memory: FilterMemory,
    /// Each ranks below all of `dropped`.
    used: BTreeMap<Rank, Arc<Filters>>,
    dropped: BTreeMap<Rank, Arc<Filters>>,
}

impl State {
    fn drop_last(&mut self) {
        if let Some((rank, filters)) = self.used.pop_last() {
            filters.store(None);
            self.memory.used_bytes -= rank.bytes;
            self.memory.reclaimed_bytes += rank.bytes;
            self.dropped.insert(rank, filters);
        }
    }

    fn balance(&mut self) {
        while self.memory.used_bytes > self.limit {
            self.drop_last();
        }
        while let Some(first) = self.dropped.first_entry()
            && first.key().bytes <= self.limit - self.memory.used_bytes
        {
            let (rank, filters) = first.remove_entry();
            filters.store(Some(Partitions::new(&self.cache)));
            self.memory.used_bytes += rank.bytes;
            self.memory.reclaimed_bytes -= rank.bytes;
            self.used.insert(rank, filters);
        }
    }
}

/// The filters of all living SSTables. Reads never take its lock.
pub(crate) struct FilterBudget(Mutex<State>);

impl FilterBudget {
    pub(crate) fn new(cache: &Arc<BlockCache>) -> Self {
        Self(Mutex::new(State {
            cache: Arc::clone(cache),
            limit: cache.filter_capacity(),
            memory: FilterMemory::default(),
            used: BTreeMap::new(),
            dropped: BTreeMap::new(),
        }))
    }

    pub(crate) fn add(&self, rank: Rank) -> Arc<Filters> {
        let state = &mut *self.0.lock();
        let is_used = state
            .dropped
            .first_key_value()
            .is_none_or(|(first, _)| rank < *first);
        let filters = Arc::new(Filters::new(is_used.then(|| Partitions::new(&state.cache))));
        let (tables, bytes) = if is_used {
            (&mut state.used, &mut state.memory.used_bytes)
        } else {
            (&mut state.dropped, &mut state.memory.reclaimed_bytes)
        };
        tables.insert(rank, Arc::clone(&filters));
        *bytes += rank.bytes;
        state.balance();
        filters
    }

    pub(crate) fn remove(&self, rank: Rank) {
        let state = &mut *self.0.lock();
        if state.used.remove(&rank).is_some() {
            state.memory.used_bytes -= rank.bytes;
        } else if state.dropped.remove(&rank).is_some() {
            state.memory.reclaimed_bytes -= rank.bytes;
        }
        state.balance();
    }

    pub(crate) fn set_limit(&self, bytes: u64) {
        let state = &mut *self.0.lock();
        state.limit = bytes.min(state.cache.filter_capacity());
        state.balance();
    }

    pub(crate) fn memory(&self) -> FilterMemory {
        self.0.lock().memory
    }
}
