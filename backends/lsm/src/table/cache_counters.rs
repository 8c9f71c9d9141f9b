//! Counts block cache lookups by key prefix.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use backend::CacheLookups;
use parking_lot::RwLock;

/// Further prefixes are not counted until the counts are taken.
const PREFIXES_MAX: usize = 1 << 16;

type Prefix = [u8; 4];

#[derive(Default)]
struct Counts {
    hits: AtomicU64,
    misses: AtomicU64,
}

/// The counts of an engine.
#[derive(Default)]
pub(crate) struct CacheCounters(RwLock<BTreeMap<Prefix, Arc<Counts>>>);

impl CacheCounters {
    fn of(&self, prefix: Prefix) -> Arc<Counts> {
        if let Some(counts) = self.0.read().get(&prefix) {
            return Arc::clone(counts);
        }
        let mut all = self.0.write();
        if all.len() == PREFIXES_MAX {
            return Arc::default();
        }
        Arc::clone(all.entry(prefix).or_default())
    }

    pub(crate) fn take(&self) -> Vec<(Prefix, CacheLookups)> {
        let mut taken = Vec::new();
        self.0.write().retain(|prefix, counts| {
            let is_held = Arc::strong_count(counts) > 1;
            let [hits, misses] =
                [&counts.hits, &counts.misses].map(|count| count.swap(0, Ordering::Relaxed));
            let was_used = hits + misses > 0;
            taken.extend(was_used.then_some((*prefix, CacheLookups { hits, misses })));
            is_held || was_used
        });
        taken
    }
}

/// Counts for one file. Most files have few prefixes, which it finds without a lock. The default counts nothing.
#[derive(Clone, Default)]
pub(crate) struct FileCounters {
    all: Option<Arc<CacheCounters>>,
    known: [OnceLock<(Prefix, Arc<Counts>)>; 4],
}

impl FileCounters {
    pub(crate) fn new(all: &Arc<CacheCounters>) -> Self {
        Self {
            all: Some(Arc::clone(all)),
            known: Default::default(),
        }
    }

    #[inline]
    pub(super) fn count(&self, key: &[u8], is_hit: bool) {
        let (Some(all), Some(prefix)) = (&self.all, key.first_chunk()) else {
            return;
        };
        let add = |counts: &Counts| {
            if is_hit { &counts.hits } else { &counts.misses }.fetch_add(1, Ordering::Relaxed)
        };
        let mut known = self
            .known
            .iter()
            .map(|slot| slot.get_or_init(|| (*prefix, all.of(*prefix))));
        match known.find(|(known, _)| known == prefix) {
            Some((_, counts)) => add(counts),
            None => add(&all.of(*prefix)),
        };
    }
}
