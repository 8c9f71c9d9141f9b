//! The entries of the row cache by the hash of their key, in parts that evict by themselves.

use std::hash::{BuildHasherDefault, Hasher};

use parking_lot::Mutex;
use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{OptionsBuilder, Weighter};

use super::CachedRow;

/// What the cache and the allocator take for an entry beside its bytes.
const ENTRY_OVERHEAD: u64 = 80;

/// The cache's own tables never shrink, so this keeps them a small part of its largest size.
const WEIGHT_MIN: u64 = 256;

/// Each has its own lock, and grows by itself.
const PARTS: usize = 64;

/// The share of entries that were read again, which a scan of many keys cannot evict.
const HOT_SHARE: f64 = 0.875;

/// The capacity of a part is a multiple of this. Its hot share is then exact, and does not drift from resize to resize.
const CAPACITY_UNIT: u64 = 8;

type Part = Cache<u64, CachedRow, ByBytes, BuildHasherDefault<Prehashed>>;

pub(super) struct Entries(Box<[Part]>, Box<[FillLock]>);

/// It is held while an entry of its part is checked and added. Each lies in cache lines of its own.
#[derive(Default)]
#[repr(align(128))]
struct FillLock(Mutex<()>);

/// How far the parts have followed the capacity.
#[derive(Default)]
pub(super) struct Resizing {
    bytes: Option<u64>,
    next_part: usize,
}

#[derive(Clone)]
pub(super) struct ByBytes;

impl Weighter<u64, CachedRow> for ByBytes {
    fn weight(&self, _: &u64, entry: &CachedRow) -> u64 {
        (entry.0.len() as u64 + ENTRY_OVERHEAD).max(WEIGHT_MIN)
    }
}

/// Takes a hash as it is.
#[derive(Default)]
pub(super) struct Prehashed(u64);

impl Hasher for Prehashed {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, _: &[u8]) {
        unreachable!("the keys of the row cache are hashes")
    }

    fn write_u64(&mut self, hash: u64) {
        self.0 = hash;
    }
}

fn part_capacity(bytes: u64) -> u64 {
    bytes
        .div_ceil(PARTS as u64)
        .max(1)
        .next_multiple_of(CAPACITY_UNIT)
}

/// Chooses a part by bits that its hash table does not use.
#[inline]
fn of_hash<T>(parts: &[T], hash: u64) -> &T {
    match parts.get(usize::from(hash.to_le_bytes()[5]) % PARTS) {
        Some(part) => part,
        None => unreachable!("the row cache has {PARTS} parts"),
    }
}

impl Entries {
    pub(super) fn new(bytes: u64) -> Self {
        let part = |_| {
            let options = OptionsBuilder::new()
                .shards(1)
                .estimated_items_capacity(32)
                .weight_capacity(part_capacity(bytes))
                .hot_allocation(HOT_SHARE)
                .ghost_allocation(0.0)
                .build();
            let Ok(options) = options else {
                unreachable!("the options of the row cache are complete")
            };
            let (hasher, lifecycle) = (BuildHasherDefault::new(), DefaultLifecycle::default());
            Cache::with_options(options, ByBytes, hasher, lifecycle)
        };
        let locks = (0..PARTS).map(|_| FillLock::default());
        Self((0..PARTS).map(part).collect(), locks.collect())
    }

    #[inline]
    pub(super) fn part(&self, hash: u64) -> &Part {
        of_hash(&self.0, hash)
    }

    pub(super) fn fill_lock(&self, hash: u64) -> &Mutex<()> {
        &of_hash(&self.1, hash).0
    }

    /// Returns when all fills have ended that began before this call.
    pub(super) fn wait_for_fills(&self) {
        self.1.iter().for_each(|lock| drop(lock.0.lock()));
    }

    /// Their bytes and their capacity.
    pub(super) fn usage(&self) -> (u64, u64) {
        let parts = self.0.iter();
        (
            parts.clone().map(Part::weight).sum(),
            parts.map(Part::capacity).sum(),
        )
    }

    pub(super) fn len(&self) -> usize {
        self.0.iter().map(Part::len).sum()
    }

    pub(super) fn clear(&self) {
        self.0.iter().for_each(Part::clear);
    }

    /// Grows all parts, or shrinks the next few, so that they exceed `bytes` by less than `lag_bytes`. A part whose entries
    /// were all read lately visits each of them before it evicts one, and all parts at once would stall the caller.
    pub(super) fn resize(&self, bytes: u64, lag_bytes: u64, resizing: &mut Resizing) {
        let before = resizing.bytes.replace(bytes);
        let count = match before.and_then(|before| before.checked_sub(bytes)) {
            Some(shrink) => shrink
                .saturating_mul(PARTS as u64)
                .div_ceil(lag_bytes.max(1)),
            None => u64::MAX,
        };
        let count = usize::try_from(count).map_or(PARTS, |count| count.min(PARTS));
        for part in self.0.iter().cycle().skip(resizing.next_part).take(count) {
            part.set_capacity(part_capacity(bytes));
        }
        resizing.next_part = (resizing.next_part + count) % PARTS;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_steps_shrink_few_parts_and_stay_within_the_lag() {
        const LAG: u64 = 2 << 20;
        let (entries, mut resizing) = (Entries::new(64 << 20), Resizing::default());
        let capacities = || Vec::from_iter(entries.0.iter().map(Part::capacity));
        entries.resize(64 << 20, LAG, &mut resizing);
        for bytes in (16..1024).rev().map(|step| step << 16) {
            let before = capacities();
            entries.resize(bytes, LAG, &mut resizing);
            let changed = before
                .into_iter()
                .zip(capacities())
                .filter(|(old, new)| old != new);
            assert_eq!(changed.count(), 2);
            assert!((bytes..bytes + LAG).contains(&entries.usage().1));
        }
        entries.resize(32 << 20, LAG, &mut resizing);
        assert_eq!(entries.usage().1, 32 << 20);
    }
}
