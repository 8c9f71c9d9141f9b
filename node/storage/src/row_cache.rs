//! Rows of the engine that were read singly, in the memory that memtables leave unused.
//!
//! It caches stored bytes, so reads still merge them with memtables, and apply deletions, TTLs and the schema.
//!
//! # Invariants
//! * No ingest has changed an entry's row or header since it was read. An ingest removes its keys before it is installed, and a
//!   read that overlaps an install adds nothing.
//! * Compactions remove no entry: it stays as if they had not come yet. So no entry may depend on a deletion outside of itself,
//!   which could be purged without an ingest of its key. A read adds no row that its partition's deletion shadows, and a flush
//!   that leaves such rows to compactions empties the cache.

use std::cell::Cell;
use std::hash::{BuildHasherDefault, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{OptionsBuilder, Weighter};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::layout::key::bare_row_of_header;

/// A longer row costs more to copy than to find.
const ENTRY_BYTES_MAX: usize = 8 << 10;

/// What the cache and the allocator take for an entry beside its bytes.
const ENTRY_OVERHEAD: u64 = 80;

/// The cache's own tables never shrink, so this keeps them a small part of its largest size.
const WEIGHT_MIN: u64 = 256;

/// Each has its own lock, and grows by itself.
const PARTS: usize = 64;

/// The share of entries that were read again, which a scan of many keys cannot evict.
const HOT_SHARE: f64 = 0.875;

/// Capacities are multiples of this. The hot share of each part is then exact, and does not drift from resize to resize.
const CAPACITY_UNIT: u64 = 8 * PARTS as u64;

/// A full cache takes one in so many missed rows. Hot rows still get in soon, and the others cost no eviction.
const FULL_ADMISSION: u32 = 8;

/// After so many misses a shard looks again whether the cache is full.
const FULL_CHECK_PERIOD: u32 = 1_024;

/// An ingest with more keys empties the cache.
const CHANGED_KEYS_MAX: usize = 1 << 20;

/// The cache of a node.
pub(crate) struct RowCache {
    /// By the hash of the row's key.
    entries: Cache<u64, CachedRow, ByBytes, BuildHasherDefault<Prehashed>>,
    seed: u64,
    /// Odd while an ingest is installed. It changes only under the write lock of `filling`.
    epoch: AtomicU64,
    filling: RwLock<()>,
    memtable_limit_bytes: u64,
    /// What the shards have reported.
    memtable_bytes: Mutex<u64>,
}

/// The length of the key (2) and of the header (2), the key, the header, the row.
#[derive(Clone)]
pub(crate) struct CachedRow(Arc<[u8]>);

impl CachedRow {
    fn new(key: &[u8], header: &[u8], row: &[u8]) -> Option<Self> {
        let length = |bytes: &[u8]| u16::try_from(bytes.len()).ok().map(u16::to_le_bytes);
        if key.len() + header.len() + row.len() > ENTRY_BYTES_MAX {
            return None;
        }
        let parts = [&length(key)?[..], &length(header)?, key, header, row];
        Some(Self(parts.concat().into()))
    }

    /// Key, header and row.
    #[inline]
    fn parts(&self) -> Option<[&[u8]; 3]> {
        let ([a, b, c, d], rest) = self.0.split_first_chunk()?;
        let (key, rest) = rest.split_at_checked(u16::from_le_bytes([*a, *b]).into())?;
        let (header, row) = rest.split_at_checked(u16::from_le_bytes([*c, *d]).into())?;
        Some([key, header, row])
    }
}

/// What the engine has of a row. The header of its partition comes with it if its clustering key is empty.
pub(crate) enum StoredRow {
    Cached(CachedRow),
    Read {
        header: Option<Bytes>,
        row: Option<Bytes>,
    },
}

impl StoredRow {
    #[inline]
    pub(crate) fn header(&self) -> Option<&[u8]> {
        match self {
            Self::Cached(entry) => Some(entry.parts()?[1]).filter(|header| !header.is_empty()),
            Self::Read { header, .. } => header.as_deref(),
        }
    }

    #[inline]
    pub(crate) fn row(&self) -> Option<&[u8]> {
        match self {
            Self::Cached(entry) => Some(entry.parts()?[2]),
            Self::Read { row, .. } => row.as_deref(),
        }
    }
}

#[derive(Clone)]
struct ByBytes;

impl Weighter<u64, CachedRow> for ByBytes {
    fn weight(&self, _: &u64, entry: &CachedRow) -> u64 {
        (entry.0.len() as u64 + ENTRY_OVERHEAD).max(WEIGHT_MIN)
    }
}

/// Takes a hash as it is.
#[derive(Default)]
struct Prehashed(u64);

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

/// What memtables leave of their limit, and a little even if that is nothing.
fn capacity(memtable_limit_bytes: u64, memtable_bytes: u64) -> u64 {
    let unused = memtable_limit_bytes.saturating_sub(memtable_bytes);
    let bytes = unused.max(memtable_limit_bytes / 32).max(1);
    bytes.next_multiple_of(CAPACITY_UNIT)
}

/// When a read began, relative to installs.
#[derive(Clone, Copy)]
pub(crate) struct Epoch(u64);

/// The keys of an ingest.
#[derive(Default)]
pub(crate) struct ChangedKeys {
    hashes: Vec<u64>,
    is_all: bool,
}

impl ChangedKeys {
    /// Notes that the ingest outdates rows whose keys it does not know.
    pub(crate) fn note_all(&mut self) {
        (self.hashes, self.is_all) = (Vec::new(), true);
    }
}

/// Which missed rows one shard adds to the cache.
#[derive(Default)]
pub(crate) struct AdmissionSampler {
    misses: Cell<u32>,
    is_full: Cell<bool>,
}

impl AdmissionSampler {
    pub(crate) fn admits(&self, cache: &RowCache) -> bool {
        let misses = self.misses.get().wrapping_add(1);
        self.misses.set(misses);
        if misses.is_multiple_of(FULL_CHECK_PERIOD) {
            let (bytes, capacity) = cache.usage();
            self.is_full.set(bytes > capacity - capacity / 32);
        }
        !self.is_full.get() || misses.is_multiple_of(FULL_ADMISSION)
    }
}

impl RowCache {
    /// `seed` must be unknown to clients, which choose the keys.
    pub(crate) fn new(memtable_limit_bytes: u64, seed: u64) -> Self {
        let options = OptionsBuilder::new()
            .shards(PARTS)
            .estimated_items_capacity(32 * PARTS)
            .weight_capacity(capacity(memtable_limit_bytes, 0))
            .hot_allocation(HOT_SHARE)
            .ghost_allocation(0.0)
            .build();
        let Ok(options) = options else {
            unreachable!("the options of the row cache are complete")
        };
        let (hasher, lifecycle) = (BuildHasherDefault::new(), DefaultLifecycle::default());
        Self {
            entries: Cache::with_options(options, ByBytes, hasher, lifecycle),
            seed,
            epoch: AtomicU64::new(0),
            filling: RwLock::new(()),
            memtable_limit_bytes,
            memtable_bytes: Mutex::new(0),
        }
    }

    /// Its bytes, and the most that it may have now.
    pub(crate) fn usage(&self) -> (u64, u64) {
        (self.entries.weight(), self.entries.capacity())
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Follows the memtables of a shard, which had `before` bytes at its last call.
    pub(crate) fn resize(&self, before: u64, now: u64) {
        let mut total = self.memtable_bytes.lock();
        *total = *total + now - before;
        let bytes = capacity(self.memtable_limit_bytes, *total);
        self.entries.set_capacity(bytes);
    }

    /// A read takes it before its snapshot.
    #[inline]
    pub(crate) fn epoch(&self) -> Epoch {
        Epoch(self.epoch.load(Ordering::SeqCst))
    }

    fn hash(&self, key: &[u8]) -> u64 {
        xxh3_64_with_seed(key, self.seed)
    }

    #[inline]
    pub(crate) fn get(&self, key: &[u8]) -> Option<CachedRow> {
        let entry = self.entries.get(&self.hash(key))?;
        (entry.parts()?[0] == key).then_some(entry)
    }

    /// Adds a row that was read in `epoch`, unless an ingest may have changed it.
    pub(crate) fn insert(&self, epoch: Epoch, key: &[u8], header: Option<&[u8]>, row: &[u8]) {
        let Some(_filling) = self.filling.try_read() else {
            return;
        };
        // An empty header is damaged, and would pass for none.
        if epoch.0.is_multiple_of(2)
            && epoch.0 == self.epoch().0
            && header.is_none_or(|header| !header.is_empty())
            && let Some(entry) = CachedRow::new(key, header.unwrap_or_default(), row)
        {
            self.entries.insert(self.hash(key), entry);
        }
    }

    /// Notes that an ingest puts or deletes a key.
    pub(crate) fn note(&self, changed: &mut ChangedKeys, key: &[u8]) {
        if changed.hashes.len() >= CHANGED_KEYS_MAX {
            changed.note_all();
        } else if !changed.is_all {
            changed.hashes.push(self.hash(key));
            let row = bare_row_of_header(key);
            changed.hashes.extend(row.map(|row| self.hash(&row)));
        }
    }

    /// Removes the keys of an ingest, with a call of `give_way` for each, and takes no row until `install` has returned.
    /// Only one thread may call it.
    pub(crate) fn invalidate<T>(
        &self,
        changed: ChangedKeys,
        mut give_way: impl FnMut(),
        install: impl FnOnce() -> T,
    ) -> T {
        self.advance_epoch();
        if changed.is_all {
            self.entries.clear();
        } else if !self.entries.is_empty() {
            for hash in changed.hashes {
                give_way();
                self.entries.remove(&hash);
            }
        }
        let installed = install();
        self.advance_epoch();
        installed
    }

    fn advance_epoch(&self) {
        let _no_filling = self.filling.write();
        self.epoch.fetch_add(1, Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROW: &[u8] = b"partition\x02\0";
    const HEADER: &[u8] = b"partition\0\0";

    fn ingest(cache: &RowCache, key: &[u8], meanwhile: impl FnOnce()) {
        let mut changed = ChangedKeys::default();
        cache.note(&mut changed, key);
        cache.invalidate(changed, || (), meanwhile);
    }

    #[test]
    fn an_ingest_removes_the_row_whose_key_or_header_it_writes() {
        let cache = RowCache::new(1 << 20, 1);
        for (key, stays) in [(ROW, false), (HEADER, false), (b"other\x02\0", true)] {
            cache.insert(cache.epoch(), ROW, Some(b"header"), b"row");
            let found = StoredRow::Cached(cache.get(ROW).unwrap());
            assert_eq!(found.header(), Some(&b"header"[..]));
            assert_eq!(found.row(), Some(&b"row"[..]));
            ingest(&cache, key, || assert_eq!(cache.get(ROW).is_some(), stays));
        }
    }

    #[test]
    fn a_read_that_overlaps_an_install_adds_nothing() {
        let cache = RowCache::new(1 << 20, 1);
        let (before, mut during) = (cache.epoch(), cache.epoch());
        ingest(&cache, ROW, || {
            during = cache.epoch();
            cache.insert(before, ROW, None, b"old");
            cache.insert(during, ROW, None, b"old");
        });
        cache.insert(before, ROW, None, b"old");
        cache.insert(during, ROW, None, b"old");
        assert!(cache.get(ROW).is_none());
    }

    #[test]
    fn an_ingest_of_too_many_keys_removes_all_rows() {
        let cache = RowCache::new(1 << 20, 1);
        cache.insert(cache.epoch(), ROW, None, b"old");
        let mut changed = ChangedKeys {
            hashes: vec![0; CHANGED_KEYS_MAX],
            is_all: false,
        };
        cache.note(&mut changed, ROW);
        cache.invalidate(changed, || (), || assert!(cache.get(ROW).is_none()));
    }

    #[test]
    fn it_gives_way_to_memtables_and_grows_back() {
        const LIMIT: u64 = 4 << 20;
        let cache = RowCache::new(LIMIT, 1);
        let fill = || {
            for key in 0..40_000_u32 {
                cache.insert(cache.epoch(), &key.to_be_bytes(), None, &[1; 200]);
            }
            cache.usage().0
        };
        assert!((LIMIT * 9 / 10..=LIMIT).contains(&fill()));
        cache.resize(0, LIMIT / 2);
        cache.resize(0, LIMIT / 4);
        assert!(cache.usage().0 <= LIMIT / 4);
        cache.resize(LIMIT / 2, 0);
        assert!((LIMIT * 2 / 3..=LIMIT * 3 / 4).contains(&fill()));
    }
}
