//! Which SSTables use their filters: those that reads ask most often for their size, as far as they fit the limit.
//!
//! A filter that had to be read again and again would cost as much as the blocks that it spares. So an SSTable either keeps
//! each partition that it has loaded, or does without, and only a clear difference in use changes that.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use arc_swap::{ArcSwapOption, Guard};
use backend::{Bytes, Error, FilterMemory};
use parking_lot::{Mutex, MutexGuard};

use crate::block::filter::{Filter, LoadedFilter};
use crate::block::index::{Index, ShortIndex};
use crate::cache::blocks::{BlockCache, Pin};

/// What a partition costs beyond its stored bytes.
const PARTITION_OVERHEAD_BYTES: u64 = 64;

/// The reads of one in so many keys are counted. The others write to no shared memory.
const SAMPLED_KEYS: u64 = 64;

/// A count stops here, so that the reads of one hot key stop writing it.
const USES_MAX: u64 = 1 << 16;

/// Each SSTable is credited with this many uses, since a few samples say nothing.
const USES_ASSUMED: u64 = 8;

/// A review is due after so many sampled reads without a filter: the more SSTables there are, the more it takes.
const MISSES_PER_REVIEW: RangeInclusive<u64> = 32..=4_096;

/// A filter of a last run counts as so many times its size, since it spares only the reads of keys that do not exist.
const LAST_RUN_FACTOR: u64 = 16;

/// A review holds the lock for so many SSTables at a time.
const REVIEW_BATCH: usize = 256;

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

/// The filters of an SSTable.
pub(crate) struct Filters {
    partitions: ArcSwapOption<Partitions>,
    /// The sampled reads, of which each review forgets a quarter. The box keeps its writes off the cache line that all reads load.
    uses: Box<AtomicU64>,
    /// The cost in its [`Rank`]. It changes only under the lock of the budget.
    cost: AtomicU64,
    table: u64,
    bytes: u64,
    is_last_run: bool,
}

impl Filters {
    /// They stay unused unless a budget has them.
    pub(crate) fn new(table: u64, bytes: u64, is_last_run: bool) -> Arc<Self> {
        Arc::new(Self {
            partitions: ArcSwapOption::empty(),
            uses: Box::default(),
            cost: AtomicU64::new(0),
            table,
            bytes,
            is_last_run,
        })
    }

    /// `None` while the SSTable does without. It writes to no shared memory.
    #[inline]
    pub(crate) fn load(&self) -> Guard<Option<Arc<Partitions>>> {
        self.partitions.load()
    }

    fn rank(&self) -> Rank {
        Rank {
            cost: self.cost.load(Ordering::Relaxed),
            table: self.table,
        }
    }

    /// The bytes of the filter for each use, among SSTables with `mean_uses`.
    fn cost(&self, mean_uses: u64, is_used: bool) -> u64 {
        let uses = self.uses.load(Ordering::Relaxed) + mean_uses / 16 + USES_ASSUMED;
        let factor = if self.is_last_run { LAST_RUN_FACTOR } else { 1 };
        // Filters that are in use count double, or chance would make those at the limit come and go.
        self.bytes.saturating_mul(factor * USES_MAX) / (uses << u32::from(is_used))
    }
}

/// The higher an SSTable's rank, the sooner it loses its filters.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    cost: u64,
    table: u64,
}

struct State {
    cache: Arc<BlockCache>,
    limit: u64,
    memory: FilterMemory,
    /// After [`Self::balance`], each ranks below all of `dropped`.
    used: BTreeMap<Rank, Arc<Filters>>,
    dropped: BTreeMap<Rank, Arc<Filters>>,
    /// As of the last review. A new SSTable starts with it, since nothing is known of its reads.
    mean_uses: u64,
}

impl State {
    fn drop_last(&mut self) {
        if let Some((rank, filters)) = self.used.pop_last() {
            filters.partitions.store(None);
            self.memory.used_bytes -= filters.bytes;
            self.memory.reclaimed_bytes += filters.bytes;
            self.dropped.insert(rank, filters);
        }
    }

    fn balance(&mut self) {
        while self.memory.used_bytes > self.limit {
            self.drop_last();
        }
        while let Some(first) = self.dropped.first_entry() {
            if first.get().bytes <= self.limit - self.memory.used_bytes {
                let (rank, filters) = first.remove_entry();
                filters.partitions.store(Some(Partitions::new(&self.cache)));
                self.memory.used_bytes += filters.bytes;
                self.memory.reclaimed_bytes -= filters.bytes;
                self.used.insert(rank, filters);
            } else if self.used.keys().next_back() > Some(first.key()) {
                self.drop_last();
            } else {
                break;
            }
        }
    }

    /// Gives filters the rank that they deserve now, unless their SSTable is gone.
    fn rank_again(&mut self, filters: &Filters) {
        let (rank, is_used) = (filters.rank(), filters.load().is_some());
        let tables = if is_used {
            &mut self.used
        } else {
            &mut self.dropped
        };
        if let Some(filters) = tables.remove(&rank) {
            // Filters that can never fit must not displace others.
            let fits = filters.bytes <= self.limit;
            let cost = filters.cost(self.mean_uses, is_used);
            let cost = if fits { cost } else { u64::MAX };
            filters.cost.store(cost, Ordering::Relaxed);
            tables.insert(filters.rank(), filters);
        }
    }
}

/// The filters of all living SSTables. Reads never take its lock.
pub(crate) struct FilterBudget {
    state: Mutex<State>,
    /// Whether some filters are dropped. Otherwise no read is counted.
    is_short: AtomicBool,
    /// The sampled reads without a filter since the last review.
    misses: Box<AtomicU64>,
}

impl FilterBudget {
    pub(crate) fn new(cache: &Arc<BlockCache>) -> Self {
        Self {
            state: Mutex::new(State {
                cache: Arc::clone(cache),
                limit: cache.filter_capacity(),
                memory: FilterMemory::default(),
                used: BTreeMap::new(),
                dropped: BTreeMap::new(),
                mean_uses: 0,
            }),
            is_short: AtomicBool::new(false),
            misses: Box::default(),
        }
    }

    /// Changes the state, and then gives the filters to the SSTables with the lowest ranks.
    fn change(&self, change: impl FnOnce(&mut State)) {
        let state = &mut *self.state.lock();
        change(state);
        state.balance();
        self.is_short
            .store(!state.dropped.is_empty(), Ordering::Relaxed);
    }

    pub(crate) fn add(&self, table: u64, bytes: u64, is_last_run: bool) -> Arc<Filters> {
        let filters = Filters::new(table, bytes, is_last_run);
        self.change(|state| {
            filters.uses.store(state.mean_uses, Ordering::Relaxed);
            let cost = filters.cost(state.mean_uses, true);
            filters.cost.store(cost, Ordering::Relaxed);
            state.memory.reclaimed_bytes += bytes;
            state.dropped.insert(filters.rank(), Arc::clone(&filters));
        });
        filters
    }

    pub(crate) fn remove(&self, filters: &Filters) {
        self.change(|state| {
            if state.used.remove(&filters.rank()).is_some() {
                state.memory.used_bytes -= filters.bytes;
            } else if state.dropped.remove(&filters.rank()).is_some() {
                state.memory.reclaimed_bytes -= filters.bytes;
            }
        });
    }

    pub(crate) fn set_limit(&self, bytes: u64) {
        self.change(|state| state.limit = bytes.min(state.cache.filter_capacity()));
    }

    pub(crate) fn memory(&self) -> FilterMemory {
        self.state.lock().memory
    }

    /// Whether a read that asks a filter for this hash is to be [counted](Self::count_use).
    #[inline]
    pub(crate) const fn is_sampled(hash: u64) -> bool {
        hash.is_multiple_of(SAMPLED_KEYS)
    }

    #[cold]
    pub(crate) fn count_use(&self, filters: &Filters) {
        let count_up_to = |count: &AtomicU64, max| {
            let is_below = count.load(Ordering::Relaxed) < max;
            if is_below {
                count.fetch_add(1, Ordering::Relaxed);
            }
            is_below
        };
        if self.is_short.load(Ordering::Relaxed)
            && count_up_to(&filters.uses, USES_MAX)
            && filters.load().is_none()
        {
            count_up_to(&self.misses, *MISSES_PER_REVIEW.end());
        }
    }

    /// Ranks all SSTables by their latest use, if enough reads have lacked a filter. Compaction threads call it.
    pub(crate) fn review(&self) {
        let all = {
            let state = self.state.lock();
            let tables = (state.used.len() + state.dropped.len()) as u64;
            let due = (MISSES_PER_REVIEW.start() + tables / 8).min(*MISSES_PER_REVIEW.end());
            if self.misses.load(Ordering::Relaxed) < due {
                return;
            }
            self.misses.store(0, Ordering::Relaxed);
            Vec::from_iter(state.used.values().chain(state.dropped.values()).cloned())
        };
        let decay = |filters: &Arc<Filters>| {
            let uses = filters.uses.load(Ordering::Relaxed) * 3 / 4;
            filters.uses.store(uses, Ordering::Relaxed);
            uses
        };
        let mean_uses = all.iter().map(decay).sum::<u64>() / (all.len() as u64).max(1);
        for batch in all.chunks(REVIEW_BATCH) {
            let mut state = self.state.lock();
            state.mean_uses = mean_uses;
            batch.iter().for_each(|filters| state.rank_again(filters));
            // A shard that drops an SSTable waits for this lock.
            MutexGuard::unlock_fair(state);
        }
        self.change(|_| {});
    }
}
