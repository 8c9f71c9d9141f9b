//! Which SSTables use their filters: the smallest that fit the limit, and those of last runs only after all others.
//!
//! A filter that had to be read again and again would cost as much as the blocks that it spares. So an SSTable either keeps
//! each partition that it has loaded, or does without.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwapOption;
use backend::{Bytes, FilterMemory};
use parking_lot::Mutex;

/// The partitions that an SSTable has loaded. A damaged one is `None`.
pub(crate) type Partitions = OnceLock<Box<[OnceLock<Option<Bytes>>]>>;

/// The filters of an SSTable; `None` while it does without. Reading it writes to no shared memory.
pub(crate) type Filters = ArcSwapOption<Partitions>;

/// The higher an SSTable's rank, the sooner it loses its filters.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    pub(crate) is_last_run: bool,
    pub(crate) bytes: u64,
    pub(crate) table: u64,
}

#[derive(Default)]
struct State {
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
            filters.store(Some(Arc::default()));
            self.memory.used_bytes += rank.bytes;
            self.memory.reclaimed_bytes -= rank.bytes;
            self.used.insert(rank, filters);
        }
    }
}

/// The filters of all living SSTables. Reads never take its lock.
pub(crate) struct FilterBudget(Mutex<State>);

impl FilterBudget {
    pub(crate) fn new(limit: u64) -> Self {
        Self(Mutex::new(State {
            limit,
            ..State::default()
        }))
    }

    pub(crate) fn add(&self, rank: Rank) -> Arc<Filters> {
        let state = &mut *self.0.lock();
        let is_used = state
            .dropped
            .first_key_value()
            .is_none_or(|(first, _)| rank < *first);
        let filters = Arc::new(Filters::new(is_used.then(Arc::default)));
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
        state.limit = bytes;
        state.balance();
    }

    pub(crate) fn memory(&self) -> FilterMemory {
        self.0.lock().memory
    }
}
