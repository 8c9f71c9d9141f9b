//! Rows of the engine that were read singly, in the memory that memtables and the block cache leave unused.
//!
//! It caches stored bytes, so reads still merge them with memtables, and apply deletions, TTLs and the schema.
//!
//! # Invariants
//! * No ingest has changed an entry's row or header since it was read. An ingest removes its keys before it is installed, and a
//!   read that overlaps an install into its key range adds nothing. Any number of ingests may be installed at a time.
//! * A flush may instead put the merged row into an entry, ahead of its install: until then reads merge the same memtable into it
//!   anyway. It removes the entry if another one has taken its place meanwhile.
//! * Compactions remove no entry: it stays as if they had not come yet. So no entry may depend on a deletion outside of itself,
//!   which could be purged without an ingest of its key. A read adds no row that its partition's deletion shadows, and a flush
//!   that leaves such rows to compactions empties the cache.

mod admission;
mod entries;
mod installs;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use bytes::Bytes;
use cql_mutation::{ColumnRef, RowRef, merge};
use node_env::{InjectedBugs, injected_bug};
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub(crate) use self::admission::AdmissionSampler;
use self::entries::{Entries, Resizing};
pub(crate) use self::installs::Epoch;
use self::installs::{Installs, SLOTS, slot_of};
use crate::layout::key::{bare_row_of_header, parse_space_token, prefix_len};

/// A longer row costs more to copy than to find.
const ENTRY_BYTES_MAX: usize = 8 << 10;

/// An ingest with more keys removes their entries early, and stops the fills of their ranges from then on.
const CHANGED_KEYS_MAX: usize = 1 << 20;

/// The writer of an entry that a read has added.
const BY_READ: u32 = 0;

/// The cache of a node.
pub(crate) struct RowCache {
    /// By the hash of the row's key.
    entries: Entries,
    seed: u64,
    installs: Installs,
    /// How many ingests have updated entries.
    writers: AtomicU32,
    memtable_limit_bytes: u64,
    memory: Mutex<Memory>,
    /// Set for good once the block cache has needed all its memory.
    is_block_cache_full: AtomicBool,
    /// Set by the one task that follows the block cache.
    is_block_cache_followed: AtomicBool,
    bugs: InjectedBugs,
}

#[derive(Default)]
struct Memory {
    /// What the shards have reported.
    memtable_bytes: u64,
    /// From the block cache.
    borrowed_bytes: u64,
    resizing: Resizing,
}

/// The length of the key (2) and of the header (2), the number of its writer (4), the key, the header, the row.
#[derive(Clone)]
pub(crate) struct CachedRow(Arc<[u8]>);

impl CachedRow {
    fn new(writer: u32, key: &[u8], header: &[u8], row: &[u8]) -> Option<Self> {
        let length = |bytes: &[u8]| u16::try_from(bytes.len()).ok().map(u16::to_le_bytes);
        if key.len() + header.len() + row.len() > ENTRY_BYTES_MAX {
            return None;
        }
        let writer = writer.to_le_bytes();
        let parts = [
            &length(key)?[..],
            &length(header)?,
            &writer,
            key,
            header,
            row,
        ];
        Some(Self(parts.concat().into()))
    }

    fn writer(&self) -> Option<u32> {
        let [_, _, _, _, writer @ ..] = *self.0.first_chunk::<8>()?;
        Some(u32::from_le_bytes(writer))
    }

    /// Key, header and row.
    #[inline]
    fn parts(&self) -> Option<[&[u8]; 3]> {
        let ([a, b, c, d, ..], rest) = self.0.split_first_chunk::<8>()?;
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

/// Whether no purge can take anything from a row, so that the engine has it as it was read.
fn is_free_of_tombstones_and_expiry(row: RowRef<'_>) -> bool {
    let is_lasting = |(_, column)| match column {
        ColumnRef::Simple(cell) => cell.is_non_expiring(),
        ColumnRef::Complex(complex) => {
            complex.deletion.is_none() && complex.elements().all(|(_, cell)| cell.is_non_expiring())
        }
    };
    row.plain_values(|_, _| ())
        || !row.is_head()
            && row.deletion().is_none()
            && row.liveness().is_none_or(|marker| marker.ttl == 0)
            && row.cells().all(is_lasting)
}

/// The keys of an ingest.
#[derive(Default)]
pub(crate) struct ChangedKeys {
    hashes: Vec<u64>,
    /// Those whose entry it has brought up to date.
    updated: Vec<u64>,
    /// The number in these entries, and whether the cache had any entry when it was asked first.
    writer: Option<(u32, bool)>,
    /// The slots of the keys.
    slots: BTreeSet<u16>,
    last_slot: Option<u16>,
    stopped: Option<StoppedFills>,
    scratch: Vec<u8>,
    is_all: bool,
}

impl ChangedKeys {
    /// Notes that the ingest outdates rows whose keys it does not know.
    pub(crate) fn note_all(&mut self) {
        (self.hashes, self.updated, self.is_all) = (Vec::new(), Vec::new(), true);
    }
}

/// Some slots take no rows until it is dropped, whether the ingest is installed or fails.
struct StoppedFills {
    cache: Arc<RowCache>,
    slots: BTreeSet<u16>,
}

impl Drop for StoppedFills {
    fn drop(&mut self) {
        self.cache.installs.end(self.slots.iter().copied());
    }
}

impl RowCache {
    /// `seed` must be unknown to clients, which choose the keys.
    pub(crate) fn new(memtable_limit_bytes: u64, seed: u64, bugs: InjectedBugs) -> Self {
        Self {
            entries: Entries::new(capacity(memtable_limit_bytes, &Memory::default())),
            seed,
            installs: Installs::new(),
            writers: AtomicU32::new(0),
            memtable_limit_bytes,
            memory: Mutex::default(),
            is_block_cache_full: AtomicBool::new(false),
            is_block_cache_followed: AtomicBool::new(false),
            bugs,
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
        self.installs.epoch()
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
        // An empty header is damaged, and would pass for none.
        if header.is_some_and(<[u8]>::is_empty) {
            return;
        }
        let hash = self.hash(key);
        if let Some(entry) = CachedRow::new(BY_READ, key, header.unwrap_or_default(), row)
            && let Some(_filling) = self.entries.fill_lock(hash).try_lock()
            && self.installs.is_unchanged_since(key, epoch)
        {
            self.entries.part(hash).insert(hash, entry);
        }
    }

    /// Notes that an ingest puts, merges or deletes a key.
    pub(crate) fn note(self: &Arc<Self>, changed: &mut ChangedKeys, key: &[u8]) {
        if changed.is_all || parse_space_token(key).is_some_and(|(space, _)| !space.is_for_data()) {
            return;
        }
        if changed.hashes.len() + changed.updated.len() >= CHANGED_KEYS_MAX {
            self.remove_noted(changed, || ());
        }
        let slot = slot_of(key);
        if changed.last_slot.replace(slot) != Some(slot) {
            changed.slots.insert(slot);
        }
        changed.hashes.push(self.hash(key));
        let row = bare_row_of_header(key);
        changed.hashes.extend(row.map(|row| self.hash(&row)));
    }

    /// Keeps the entry of the key that was noted last, a row with an empty clustering key. `row` must be the stored one merged
    /// with a memtable that reads see until the install.
    pub(crate) fn update(&self, changed: &mut ChangedKeys, key: &[u8], row: &[u8]) {
        self.rewrite(changed, key, |writer, _, _| {
            CachedRow::new(writer, key, &[], row)
        });
    }

    /// Merges an operand into the entry of the key that was noted last, or leaves the entry to be removed. Reads must see the
    /// memtable of `operand` until the install.
    pub(crate) fn merge_operand(&self, changed: &mut ChangedKeys, key: &[u8], operand: RowRef<'_>) {
        self.rewrite(changed, key, |writer, cached, merged| {
            if injected_bug!(self.bugs, RowCacheWithoutOperand) {
                return CachedRow::new(writer, key, &[], cached.as_bytes());
            }
            // The entry of a row with a clustering key lacks the header, whose deletion may shadow the operand.
            let is_bare = prefix_len(key)? + 2 == key.len();
            if !is_bare || operand.is_head() || !is_free_of_tombstones_and_expiry(cached) {
                return None;
            }
            merged.clear();
            merge(cached, operand, merged);
            CachedRow::new(writer, key, &[], merged)
        });
    }

    /// Replaces the entry of the key that was noted last, if it has no header. `new_entry` gets the number of the writer, the
    /// cached row and a buffer.
    fn rewrite(
        &self,
        changed: &mut ChangedKeys,
        key: &[u8],
        new_entry: impl FnOnce(u32, RowRef<'_>, &mut Vec<u8>) -> Option<CachedRow>,
    ) {
        let (writer, has_entries) = *changed.writer.get_or_insert_with(|| {
            let count = self.writers.fetch_add(1, Ordering::Relaxed);
            (count % u32::MAX + 1, self.entries.len() > 0)
        });
        let is_noted = |hash: &u64| changed.hashes.last() == Some(hash);
        let Some(hash) = has_entries.then(|| self.hash(key)).filter(is_noted) else {
            return;
        };
        let part = self.entries.part(hash);
        if !part.contains_key(&hash) {
            return;
        }
        // Nobody may put a newer row between the look at the entry and its replacement.
        let _filling = self.entries.fill_lock(hash).lock();
        let old = part.peek(&hash);
        // The ingest may change a header, or the row may be shadowed by it.
        if let Some([found, [], cached]) = old.as_ref().and_then(CachedRow::parts)
            && found == key
            && let Some(entry) = new_entry(writer, RowRef::trusted(cached), &mut changed.scratch)
            // It fails for an entry that was evicted meanwhile.
            && part.replace(hash, entry, true).is_ok()
        {
            changed.updated.extend(changed.hashes.pop());
        }
    }

    /// Removes the keys of an ingest, with a call of `give_way` for each, and takes no row of their ranges until `install` has
    /// returned.
    pub(crate) fn invalidate<T>(
        self: &Arc<Self>,
        mut changed: ChangedKeys,
        give_way: impl FnMut(),
        install: impl FnOnce() -> T,
    ) -> T {
        if changed.is_all {
            changed.slots.extend(0..SLOTS);
        }
        self.remove_noted(&mut changed, give_way);
        let installed = install();
        drop(changed);
        installed
    }

    /// Stops the fills of the ranges that were noted, until `changed` is dropped, and removes the outdated entries.
    fn remove_noted(self: &Arc<Self>, changed: &mut ChangedKeys, mut give_way: impl FnMut()) {
        if changed.slots.is_empty() {
            return;
        }
        let stopped = changed.stopped.get_or_insert_with(|| StoppedFills {
            cache: Arc::clone(self),
            slots: BTreeSet::new(),
        });
        for slot in &changed.slots {
            if stopped.slots.insert(*slot) {
                self.installs.begin(*slot);
            }
        }
        // A fill that is under way ends first, and is found in the cache.
        self.entries.wait_for_fills();
        if changed.is_all {
            self.entries.clear();
        } else if self.entries.len() > 0 {
            for hash in &changed.hashes {
                give_way();
                self.entries.part(*hash).remove(hash);
            }
            let writer = changed.writer.map(|(writer, _)| writer);
            for hash in &changed.updated {
                give_way();
                let is_foreign = |entry: &CachedRow| entry.writer() != writer;
                self.entries.part(*hash).remove_if(hash, is_foreign);
            }
        }
        changed.hashes.clear();
        changed.updated.clear();
    }
}

#[cfg(test)]
mod tests;
