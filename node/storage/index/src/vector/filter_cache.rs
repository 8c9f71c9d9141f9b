//! The rows that stored postings have named for the filters of recent searches. Few conditions pass many rows, so they repeat.
//!
//! Postings have no version in the engine. So a merge announces its changes of an index before it installs them, and a set counts
//! only if no such change has been in progress since before its snapshot was taken. Compactions only remove postings, and a set
//! may have rows that do not pass.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{DefaultHashBuilder, OptionsBuilder, Weighter};

use super::row_set::RowSet;
use crate::layout::IndexId;

/// About the bytes of a set.
const SET_BYTES: u64 = 16 << 10;

/// About what an entry takes beside its key and its set.
const ENTRY_BYTES: usize = 128;

/// Counts the changes of postings that have ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Epoch(u64);

/// What is known of the stored postings of a lookup.
#[derive(Clone)]
pub(super) enum CachedLookup {
    Rows(Arc<RowSet>),
    /// The number of searches that have found too many postings to read.
    Wide(usize),
}

type Lookups = Cache<Vec<u8>, (Epoch, CachedLookup), ByBytes>;

#[derive(Clone)]
struct ByBytes;

impl Weighter<Vec<u8>, (Epoch, CachedLookup)> for ByBytes {
    fn weight(&self, key: &Vec<u8>, (_, cached): &(Epoch, CachedLookup)) -> u64 {
        let set_bytes = match cached {
            CachedLookup::Rows(rows) => rows.word_bytes(),
            CachedLookup::Wide(_) => 0,
        };
        (ENTRY_BYTES + key.capacity() + set_bytes) as u64
    }
}

#[derive(Debug, Default)]
struct Epochs {
    now: Epoch,
    /// For each index, the changes that are in progress, and the end of the last one.
    indexes: BTreeMap<IndexId, (usize, Epoch)>,
    /// Stands for the last change of every other index.
    forgotten: Epoch,
}

/// The postings of an index may change until this is dropped.
pub(crate) struct PostingsChange {
    epochs: Arc<Mutex<Epochs>>,
    id: IndexId,
}

impl Drop for PostingsChange {
    fn drop(&mut self) {
        let epochs = &mut *self.epochs.lock();
        epochs.now.0 += 1;
        if let Some((running, ended)) = epochs.indexes.get_mut(&self.id) {
            *running -= 1;
            *ended = epochs.now;
        }
    }
}

/// The cache of a node.
#[derive(Debug)]
pub struct FilterCache {
    epochs: Arc<Mutex<Epochs>>,
    /// A node without vector indexes spends nothing on it.
    lookups: OnceLock<Lookups>,
    capacity_bytes: u64,
}

impl FilterCache {
    pub(super) fn new(capacity_bytes: u64) -> Self {
        Self {
            epochs: Arc::default(),
            lookups: OnceLock::new(),
            capacity_bytes,
        }
    }

    pub(super) fn cached_bytes(&self) -> u64 {
        self.lookups.get().map_or(0, Cache::weight)
    }

    /// A search asks for it before it takes its snapshot.
    pub fn current_epoch(&self) -> Epoch {
        self.epochs.lock().now
    }

    /// Comes before a merge installs postings of an index.
    pub(crate) fn announce_change(&self, id: IndexId) -> PostingsChange {
        self.epochs.lock().indexes.entry(id).or_default().0 += 1;
        PostingsChange {
            epochs: Arc::clone(&self.epochs),
            id,
        }
    }

    /// The index is dropped.
    pub(super) fn forget_changes(&self, id: IndexId) {
        let epochs = &mut *self.epochs.lock();
        if let Some((0, ended)) = epochs.indexes.get(&id).copied() {
            epochs.indexes.remove(&id);
            epochs.forgotten = epochs.forgotten.max(ended);
        }
    }

    /// What is known of a lookup in these indexes, for a snapshot that was taken before this call.
    pub(super) fn cached_lookup(
        &self,
        key: &[u8],
        mut ids: impl Iterator<Item = IndexId>,
    ) -> Option<CachedLookup> {
        let (read_in, cached) = self.lookups.get()?.get(key)?;
        let epochs = self.epochs.lock();
        let is_current = ids.all(|id| {
            let known = epochs.indexes.get(&id).copied();
            let (running, ended) = known.unwrap_or((0, epochs.forgotten));
            running == 0 && ended <= read_in
        });
        is_current.then_some(cached)
    }

    /// Keeps what was read in a snapshot that was taken after `epoch` began.
    pub(super) fn cache_lookup(&self, key: &[u8], epoch: Epoch, cached: CachedLookup) {
        let lookups = self.lookups.get_or_init(|| {
            // With one part, the largest set fits even into a small cache.
            let options = OptionsBuilder::new()
                .shards(1)
                .estimated_items_capacity(
                    cql_types::length_usize(self.capacity_bytes / SET_BYTES).max(1),
                )
                .weight_capacity(self.capacity_bytes)
                .build();
            let Ok(options) = options else {
                unreachable!("both capacities are set")
            };
            Cache::with_options(
                options,
                ByBytes,
                DefaultHashBuilder::default(),
                DefaultLifecycle::default(),
            )
        });
        lookups.insert(key.to_vec(), (epoch, cached));
    }
}

#[cfg(test)]
mod tests {
    use cql_types::Space;

    use super::*;

    #[test]
    fn a_lookup_counts_only_if_no_change_was_under_way_since_its_epoch() {
        let [id, other] = [0, 1].map(|number| IndexId {
            space: Space(1025),
            number,
        });
        let cache = FilterCache::new(1 << 20);
        let put = |epoch| cache.cache_lookup(b"key", epoch, CachedLookup::Wide(1));
        let is_known = || cache.cached_lookup(b"key", std::iter::once(id)).is_some();
        put(cache.current_epoch());
        drop(cache.announce_change(other));
        assert!(is_known());

        let [first, second] = [id, id].map(|id| cache.announce_change(id));
        assert!(!is_known());
        drop(first);
        let during = cache.current_epoch();
        put(during);
        assert!(!is_known());
        drop(second);
        assert!(!is_known());
        cache.forget_changes(id);
        assert!(!is_known());

        put(cache.current_epoch());
        assert!(is_known());
    }
}
