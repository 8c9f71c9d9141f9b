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
mod part;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};

use bytes::Bytes;
use cql_mutation::{ColumnRef, RowRef, merge};
use node_env::{InjectedBugs, injected_bug};
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub(crate) use self::admission::AdmissionSampler;
use self::entries::Entries;
pub(crate) use self::installs::Epoch;
use self::installs::{Installs, SLOTS, slot_of};
pub(crate) use self::part::CachedRow;
use crate::layout::key::{bare_row_of_header, parse_space_token, prefix_len};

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
    /// It keeps this capacity even if the memtables leave nothing.
    bytes_min: u64,
    memory: Mutex<Memory>,
    /// The misses that have found the cache full since they were last taken.
    capacity_misses: AtomicU64,
    /// Whether the block cache cannot shrink, and has nothing left to lend.
    is_block_cache_full: AtomicBool,
    bugs: InjectedBugs,
}

struct Memory {
    /// The bytes that the row cache and the memtables may take together.
    shared_bytes: u64,
    /// What the shards have reported.
    memtable_bytes: u64,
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
            Self::Cached(entry) => Some(entry.record()?.header).filter(|header| !header.is_empty()),
            Self::Read { header, .. } => header.as_deref(),
        }
    }

    #[inline]
    pub(crate) fn row(&self) -> Option<&[u8]> {
        match self {
            Self::Cached(entry) => Some(entry.record()?.row),
            Self::Read { row, .. } => row.as_deref(),
        }
    }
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
            entries: Entries::new(memtable_limit_bytes),
            seed,
            installs: Installs::new(),
            writers: AtomicU32::new(0),
            bytes_min: memtable_limit_bytes / 32,
            memory: Mutex::new(Memory {
                shared_bytes: memtable_limit_bytes,
                memtable_bytes: 0,
            }),
            capacity_misses: AtomicU64::new(0),
            is_block_cache_full: AtomicBool::new(false),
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

    /// Follows the memtables of a shard, which had `before` bytes at its last call. The shard evicts
    /// only for its own growth, which bounds its stall.
    pub(crate) fn resize(&self, before: u64, now: u64) {
        self.change_memory(|memory| memory.memtable_bytes = memory.memtable_bytes + now - before);
        self.entries.trim(now.saturating_sub(before));
    }

    /// Sets the bytes that it shares with the memtables, and evicts all that exceeds them. That may take long.
    pub(crate) fn set_shared_bytes(&self, bytes: u64) {
        self.change_memory(|memory| memory.shared_bytes = bytes);
        self.entries.trim(u64::MAX);
    }

    pub(crate) fn memtable_bytes(&self) -> u64 {
        self.memory.lock().memtable_bytes
    }

    pub(crate) fn bytes_min(&self) -> u64 {
        self.bytes_min
    }

    /// Returns about how many misses have found it full since the last call.
    pub(crate) fn take_capacity_misses(&self) -> u64 {
        self.capacity_misses.swap(0, Ordering::Relaxed)
    }

    pub(crate) fn set_block_cache_full(&self, is_full: bool) {
        self.is_block_cache_full.store(is_full, Ordering::Relaxed);
    }

    fn may_borrow(&self) -> bool {
        !self.is_block_cache_full.load(Ordering::Relaxed)
    }

    fn change_memory(&self, change: impl FnOnce(&mut Memory)) {
        let mut memory = self.memory.lock();
        change(&mut memory);
        let unused = memory.shared_bytes.saturating_sub(memory.memtable_bytes);
        self.entries.set_capacity(unused.max(self.bytes_min));
    }

    /// A read takes it before its snapshot.
    #[inline]
    pub(crate) fn epoch(&self) -> Epoch {
        self.installs.epoch()
    }

    /// Whether no ingest has written near a key since `epoch`, or is doing so.
    pub(crate) fn is_unchanged_since(&self, key: &[u8], epoch: Epoch) -> bool {
        self.installs.is_unchanged_since(key, epoch)
    }

    pub(crate) fn hash(&self, key: &[u8]) -> u64 {
        xxh3_64_with_seed(key, self.seed)
    }

    /// Prefetches the entries of the keys with these hashes.
    pub(crate) fn prefetch_rows(&self, hashes: &[u64]) {
        self.entries.prefetch_entries(hashes);
    }

    #[inline]
    pub(crate) fn get(&self, key: &[u8]) -> Option<CachedRow> {
        let hash = self.hash(key);
        let entry = self.entries.get(hash)?;
        (entry.record()?.key == key).then_some(entry)
    }

    /// Adds a row that was read in `epoch`, unless an ingest may have changed it.
    pub(crate) fn insert(&self, epoch: Epoch, key: &[u8], header: Option<&[u8]>, row: &[u8]) {
        // An empty header is damaged, and would pass for none.
        if header.is_some_and(<[u8]>::is_empty) {
            return;
        }
        let fields = [key, header.unwrap_or_default(), row];
        let is_current = || self.installs.is_unchanged_since(key, epoch);
        self.entries
            .fill(self.hash(key), BY_READ, fields, is_current);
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
        self.rewrite(changed, key, |_, new| {
            new.extend_from_slice(row);
            true
        });
    }

    /// Merges an operand into the entry of the key that was noted last, or leaves the entry to be removed. Reads must see the
    /// memtable of `operand` until the install.
    pub(crate) fn merge_operand(&self, changed: &mut ChangedKeys, key: &[u8], operand: RowRef<'_>) {
        self.rewrite(changed, key, |cached, merged| {
            if injected_bug!(self.bugs, RowCacheWithoutOperand) {
                merged.extend_from_slice(cached);
                return true;
            }
            // The entry of a row with a clustering key lacks the header, whose deletion may shadow the operand.
            let is_bare = prefix_len(key).is_some_and(|length| length + 2 == key.len());
            let cached = RowRef::trusted(cached);
            if !is_bare || operand.is_head() || !is_free_of_tombstones_and_expiry(cached) {
                return false;
            }
            merge(cached, operand, merged);
            true
        });
    }

    /// Replaces the entry of the key that was noted last, if it has no header. `new_row` gets the cached row and an
    /// empty buffer, and returns whether it has written a row there.
    fn rewrite(
        &self,
        changed: &mut ChangedKeys,
        key: &[u8],
        new_row: impl FnOnce(&[u8], &mut Vec<u8>) -> bool,
    ) {
        let (writer, has_entries) = *changed.writer.get_or_insert_with(|| {
            let count = self.writers.fetch_add(1, Ordering::Relaxed);
            (count % u32::MAX + 1, self.entries.len() > 0)
        });
        let is_noted = |hash: &u64| changed.hashes.last() == Some(hash);
        let Some(hash) = has_entries.then(|| self.hash(key)).filter(is_noted) else {
            return;
        };
        if self
            .entries
            .rewrite(hash, writer, key, &mut changed.scratch, new_row)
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
        // Both calls lock each part, so a fill in progress ends first, and is found in the cache.
        if changed.is_all {
            self.entries.clear();
        } else if self.entries.len() > 0 {
            for hash in &changed.hashes {
                give_way();
                self.entries.remove_if(*hash, |_| true);
            }
            let writer = changed.writer.map(|(writer, _)| writer);
            for hash in &changed.updated {
                give_way();
                self.entries.remove_if(*hash, |found| Some(found) != writer);
            }
        }
        changed.hashes.clear();
        changed.updated.clear();
    }
}

#[cfg(test)]
mod tests;
