//! Counts lookups of data blocks by the first four bytes of their keys. Each thread has counters of its own.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};

use backend::CacheLookups;
use parking_lot::Mutex;

/// Threads beyond this many share slots.
const SLOTS: usize = 128;

/// A slot counts no further prefixes until its counts are taken.
const PREFIXES_MAX: usize = 1 << 14;

/// It is aligned to two cache lines, which processors fetch in pairs.
#[derive(Default)]
#[repr(align(128))]
struct Slot(Mutex<BTreeMap<u32, CacheLookups>>);

pub(crate) struct LookupCounters(Box<[Slot]>);

impl Default for LookupCounters {
    fn default() -> Self {
        Self((0..SLOTS).map(|_| Slot::default()).collect())
    }
}

fn add(sum: &mut CacheLookups, more: CacheLookups) {
    sum.hits += more.hits;
    sum.misses += more.misses;
}

impl LookupCounters {
    #[inline]
    pub(crate) fn count(&self, key: &[u8], is_hit: bool) {
        static THREADS: AtomicUsize = AtomicUsize::new(0);
        thread_local! {
            static SLOT: usize = THREADS.fetch_add(1, Ordering::Relaxed) % SLOTS;
        }
        let Some(slot) = self.0.get(SLOT.with(|slot| *slot)) else {
            return;
        };
        let lookup = CacheLookups {
            hits: is_hit.into(),
            misses: (!is_hit).into(),
        };
        let counts = &mut *slot.0.lock();
        if let Some(prefix) = key.first_chunk().map(|prefix| u32::from_be_bytes(*prefix)) {
            if let Some(sum) = counts.get_mut(&prefix) {
                add(sum, lookup);
            } else if counts.len() < PREFIXES_MAX {
                counts.insert(prefix, lookup);
            }
        }
    }

    pub(crate) fn take(&self) -> Vec<([u8; 4], CacheLookups)> {
        let mut all = BTreeMap::new();
        for slot in &self.0 {
            let taken = std::mem::take(&mut *slot.0.lock());
            for (prefix, lookups) in taken {
                add(all.entry(prefix.to_be_bytes()).or_default(), lookups);
            }
        }
        all.into_iter().collect()
    }
}
