//! Rows of the engine that were read singly, in the memory that memtables and the block cache leave unused.
//!
//! It caches stored bytes, so reads still merge them with memtables, and apply deletions, TTLs and the schema.
//!
//! # Invariants
//! * No ingest has changed an entry's row or header since it was read. An ingest removes its keys before it is installed, and a
//!   read that overlaps an install adds nothing.
//! * A flush may instead put the merged row into an entry, ahead of its install: until then reads merge the same memtable into it
//!   anyway. It removes the entry if a read has added that key meanwhile.
//! * Compactions remove no entry: it stays as if they had not come yet. So no entry may depend on a deletion outside of itself,
//!   which could be purged without an ingest of its key. A read adds no row that its partition's deletion shadows, and a flush
//!   that leaves such rows to compactions empties the cache.

mod admission;
mod entries;

use std::hash::BuildHasherDefault;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use hashbrown::HashSet;
use parking_lot::{Mutex, RwLock};
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub(crate) use self::admission::AdmissionSampler;
use self::entries::{Entries, Prehashed, Resizing};
use crate::layout::key::bare_row_of_header;

/// A longer row costs more to copy than to find.
const ENTRY_BYTES_MAX: usize = 8 << 10;

/// An ingest with more keys empties the cache.
const CHANGED_KEYS_MAX: usize = 1 << 20;

/// So many rows that reads add during a flush are remembered; beyond that the flush removes all its keys.
const RECENT_FILLS_MAX: usize = 1 << 18;

/// The cache of a node.
pub(crate) struct RowCache {
    /// By the hash of the row's key.
    entries: Entries,
    seed: u64,
    /// Odd while an ingest is installed. It changes only under the write lock of `filling`.
    epoch: AtomicU64,
    filling: RwLock<()>,
    recent_fills: Mutex<RecentFills>,
    memtable_limit_bytes: u64,
    memory: Mutex<Memory>,
    /// Set for good once the block cache has needed all its memory.
    is_block_cache_full: AtomicBool,
    /// Set by the one task that follows the block cache.
    is_block_cache_followed: AtomicBool,
}

#[derive(Default)]
struct Memory {
    /// What the shards have reported.
    memtable_bytes: u64,
    /// From the block cache.
    borrowed_bytes: u64,
    resizing: Resizing,
}

/// The keys that reads have added since a flush began to update entries.
#[derive(Default)]
struct RecentFills {
    /// Flushes that need them.
    flushes: usize,
    hashes: HashSet<u64, BuildHasherDefault<Prehashed>>,
}

impl RecentFills {
    fn add(&mut self, hash: u64) {
        if self.flushes > 0 && self.hashes.len() < RECENT_FILLS_MAX {
            self.hashes.insert(hash);
        }
    }

    fn may_contain(&self, hash: u64) -> bool {
        self.hashes.len() >= RECENT_FILLS_MAX || self.hashes.contains(&hash)
    }
}

/// Has the cache record its fills until it is dropped.
struct FillRecording(Arc<RowCache>);

impl FillRecording {
    fn begin(cache: &Arc<RowCache>) -> Self {
        // A fill that is under way ends first, and is found in the cache.
        let _no_filling = cache.filling.write();
        cache.recent_fills.lock().flushes += 1;
        Self(Arc::clone(cache))
    }
}

impl Drop for FillRecording {
    fn drop(&mut self) {
        let mut recent = self.0.recent_fills.lock();
        recent.flushes -= 1;
        if recent.flushes == 0 {
            recent.hashes = HashSet::default();
        }
    }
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

/// What memtables and the block cache leave, and a little even if that is nothing.
fn capacity(memtable_limit_bytes: u64, memory: &Memory) -> u64 {
    let unused = memtable_limit_bytes.saturating_sub(memory.memtable_bytes) + memory.borrowed_bytes;
    unused.max(memtable_limit_bytes / 32)
}

/// When a read began, relative to installs.
#[derive(Clone, Copy)]
pub(crate) struct Epoch(u64);

/// The keys of an ingest.
#[derive(Default)]
pub(crate) struct ChangedKeys {
    hashes: Vec<u64>,
    /// Those whose entry was absent or is up to date.
    updated: Vec<u64>,
    recording: Option<FillRecording>,
    is_all: bool,
}

impl ChangedKeys {
    /// Notes that the ingest outdates rows whose keys it does not know.
    pub(crate) fn note_all(&mut self) {
        *self = Self {
            is_all: true,
            ..Self::default()
        };
    }
}

impl RowCache {
    /// `seed` must be unknown to clients, which choose the keys.
    pub(crate) fn new(memtable_limit_bytes: u64, seed: u64) -> Self {
        Self {
            entries: Entries::new(capacity(memtable_limit_bytes, &Memory::default())),
            seed,
            epoch: AtomicU64::new(0),
            filling: RwLock::new(()),
            recent_fills: Mutex::default(),
            memtable_limit_bytes,
            memory: Mutex::default(),
            is_block_cache_full: AtomicBool::new(false),
            is_block_cache_followed: AtomicBool::new(false),
        }
    }

    /// Its bytes, and the most that it may have now.
    pub(crate) fn usage(&self) -> (u64, u64) {
        self.entries.usage()
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Follows the memtables of a shard, which had `before` bytes at its last call.
    pub(crate) fn resize(&self, before: u64, now: u64) {
        self.change_memory(|memory| memory.memtable_bytes = memory.memtable_bytes + now - before);
    }

    /// Returns `true` to one caller, which is then to call [`RowCache::set_borrowed`] as the block cache grows.
    pub(crate) fn claim_borrowing(&self) -> bool {
        !self.is_block_cache_followed.swap(true, Ordering::Relaxed)
    }

    pub(crate) fn set_borrowed(&self, bytes: u64) {
        self.change_memory(|memory| memory.borrowed_bytes = bytes);
    }

    /// The block cache has nothing to lend, and never gives memory back.
    pub(crate) fn end_borrowing(&self) {
        self.is_block_cache_full.store(true, Ordering::Relaxed);
    }

    fn may_borrow(&self) -> bool {
        !self.is_block_cache_full.load(Ordering::Relaxed)
    }

    fn change_memory(&self, change: impl FnOnce(&mut Memory)) {
        let mut memory = self.memory.lock();
        change(&mut memory);
        let bytes = capacity(self.memtable_limit_bytes, &memory);
        let lag_bytes = self.memtable_limit_bytes / 32;
        self.entries.resize(bytes, lag_bytes, &mut memory.resizing);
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
        let hash = self.hash(key);
        let entry = self.entries.part(hash).get(&hash)?;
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
            let hash = self.hash(key);
            self.recent_fills.lock().add(hash);
            self.entries.part(hash).insert(hash, entry);
        }
    }

    /// Notes that an ingest puts or deletes a key.
    pub(crate) fn note(&self, changed: &mut ChangedKeys, key: &[u8]) {
        if changed.hashes.len() + changed.updated.len() >= CHANGED_KEYS_MAX {
            changed.note_all();
        } else if !changed.is_all {
            changed.hashes.push(self.hash(key));
            let row = bare_row_of_header(key);
            changed.hashes.extend(row.map(|row| self.hash(&row)));
        }
    }

    /// Keeps the entry of the key that was noted last, a row with an empty clustering key. `row` must be the stored one merged
    /// with a memtable that reads see until the install.
    pub(crate) fn update(self: &Arc<Self>, changed: &mut ChangedKeys, key: &[u8], row: &[u8]) {
        let hash = self.hash(key);
        if changed.hashes.last() != Some(&hash) {
            return;
        }
        changed
            .recording
            .get_or_insert_with(|| FillRecording::begin(self));
        if let Some(old) = self.entries.part(hash).peek(&hash) {
            // The ingest may change a header, or the row may be shadowed by it.
            let is_plain = matches!(old.parts(), Some([found, [], _]) if found == key);
            let Some(entry) = CachedRow::new(key, &[], row).filter(|_| is_plain) else {
                return;
            };
            // It fails for an entry that was evicted meanwhile.
            drop(self.entries.part(hash).replace(hash, entry, true));
        }
        changed.updated.extend(changed.hashes.pop());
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
        } else if self.entries.len() > 0 {
            for hash in changed.hashes {
                give_way();
                self.entries.part(hash).remove(&hash);
            }
            for hash in changed.updated {
                give_way();
                if self.recent_fills.lock().may_contain(hash) {
                    self.entries.part(hash).remove(&hash);
                }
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
    fn a_flush_updates_an_entry_unless_it_has_a_header_or_was_read_again() {
        // The header of the entry before the flush, whether a read adds the old row during it, and the row afterwards.
        let cases = [
            (Some(None), false, Some(&b"new"[..])),
            (Some(Some(&b"header"[..])), false, None),
            (Some(None), true, None),
            (None, true, None),
            (None, false, None),
        ];
        for (before, is_read_again, after) in cases {
            let cache = Arc::new(RowCache::new(1 << 20, 1));
            if let Some(header) = before {
                cache.insert(cache.epoch(), ROW, header, b"old");
            }
            let mut changed = ChangedKeys::default();
            cache.note(&mut changed, ROW);
            cache.update(&mut changed, ROW, b"new");
            if is_read_again {
                cache.insert(cache.epoch(), ROW, None, b"old");
            }
            cache.invalidate(changed, || (), || ());
            let found = cache.get(ROW).map(StoredRow::Cached);
            assert_eq!(found.as_ref().and_then(StoredRow::row), after);
            assert!(cache.recent_fills.lock().hashes.is_empty());
        }
    }

    #[test]
    fn an_ingest_of_too_many_keys_removes_all_rows() {
        let cache = RowCache::new(1 << 20, 1);
        cache.insert(cache.epoch(), ROW, None, b"old");
        let mut changed = ChangedKeys {
            hashes: vec![0; CHANGED_KEYS_MAX],
            ..ChangedKeys::default()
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
