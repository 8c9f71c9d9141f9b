//! The entries of the row cache by the hash of their key, in parts that each have a lock and an equal
//! share of the capacity.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

use cql_types::length_usize;
use parking_lot::{RwLock, RwLockReadGuard, RwLockUpgradableReadGuard};
use smallvec::SmallVec;

use super::part::{CachedRow, PART_BYTES_MAX, Part, Record};

/// There is a part for at least this much of the first capacity, so that each has many segments.
const PART_BYTES_MIN: u64 = 4 << 20;

/// With this many parts, 32 shards seldom meet in one, and an index that grows stalls them briefly.
const PARTS_MAX: u64 = 1 << 10;

/// A prefetch holds the locks of at most this many parts at a time.
const PREFETCHED_PARTS_MAX: usize = 8;

/// Each lock lies in cache lines of its own.
#[derive(Default)]
#[repr(align(128))]
struct LockedPart(RwLock<Part>);

pub(super) struct Entries {
    /// Their number is a power of two.
    parts: Box<[LockedPart]>,
    capacity: AtomicU64,
    /// The sum of the parts' bytes.
    bytes: AtomicU64,
    next_to_shrink: AtomicUsize,
}

/// The bits of a hash that tell the entries of a part apart. The others choose the part.
#[inline]
fn within_part(hash: u64) -> u32 {
    let [a, b, c, d, ..] = hash.to_le_bytes();
    u32::from_le_bytes([a, b, c, d])
}

impl Entries {
    pub(super) fn new(capacity: u64) -> Self {
        let parts = 1_u32 << (capacity / PART_BYTES_MIN).clamp(1, PARTS_MAX).ilog2();
        Self {
            parts: (0..parts).map(|_| LockedPart::default()).collect(),
            capacity: AtomicU64::new(capacity),
            bytes: AtomicU64::new(0),
            next_to_shrink: AtomicUsize::new(0),
        }
    }

    #[inline]
    fn part(&self, number: usize) -> &RwLock<Part> {
        match self.parts.get(number & (self.parts.len() - 1)) {
            Some(part) => &part.0,
            None => unreachable!("the row cache has at least one part"),
        }
    }

    #[inline]
    fn part_of(&self, hash: u64) -> &RwLock<Part> {
        let [.., low, high] = hash.to_le_bytes();
        self.part(u16::from_le_bytes([low, high]).into())
    }

    fn part_limit(&self) -> usize {
        (length_usize(self.capacity.load(Relaxed)) / self.parts.len()).min(PART_BYTES_MAX)
    }

    /// Every change that allocates or frees goes through here, which keeps the sum of bytes.
    fn change<T>(&self, part: &mut Part, change: impl FnOnce(&mut Part) -> T) -> T {
        let before = part.bytes() as u64;
        let result = change(part);
        let after = part.bytes() as u64;
        if after != before {
            self.bytes.fetch_add(after.wrapping_sub(before), Relaxed);
        }
        result
    }

    /// The entry may be of another key with a similar hash.
    #[inline]
    pub(super) fn get(&self, hash: u64) -> Option<CachedRow> {
        self.part_of(hash).read().get(within_part(hash))
    }

    /// Prefetches entries, except those of parts that are being changed.
    pub(super) fn prefetch_entries(&self, hashes: &[u64]) {
        for hashes in hashes.chunks(PREFETCHED_PARTS_MAX) {
            // An atomic operation waits for all earlier loads, so none may come between the lookups.
            let mut parts =
                SmallVec::<(RwLockReadGuard<'_, Part>, u32), PREFETCHED_PARTS_MAX>::new();
            for &hash in hashes {
                if let Some(part) = self.part_of(hash).try_read() {
                    parts.push((part, within_part(hash)));
                }
            }
            for (part, hash) in &parts {
                part.prefetch_bucket(*hash);
            }
            for (part, hash) in &parts {
                part.prefetch_record(*hash);
            }
        }
    }

    /// Adds an entry of key, header and row, unless its part is busy. `is_current` is asked under
    /// the part's lock.
    pub(super) fn fill(
        &self,
        hash: u64,
        writer: u32,
        [key, header, row]: [&[u8]; 3],
        is_current: impl FnOnce() -> bool,
    ) {
        if let Some(mut part) = self.part_of(hash).try_write()
            && is_current()
        {
            let hash = within_part(hash);
            let record = Record {
                hash,
                writer,
                key,
                header,
                row,
            };
            self.change(&mut part, |part| part.put(record, self.part_limit()));
        }
    }

    /// Replaces the row of an entry without a header, and returns whether it did. `new_row` gets the
    /// cached row and the emptied `buffer`, and returns whether it has written a row there.
    pub(super) fn rewrite(
        &self,
        hash: u64,
        writer: u32,
        key: &[u8],
        buffer: &mut Vec<u8>,
        new_row: impl FnOnce(&[u8], &mut Vec<u8>) -> bool,
    ) -> bool {
        // Reads go on, but nobody may put a newer row between the look at the entry and its replacement.
        let part = self.part_of(hash).upgradable_read();
        let hash = within_part(hash);
        buffer.clear();
        // The ingest may change a header, or the row may be shadowed by it.
        let old = part
            .peek(hash)
            .filter(|old| old.key == key && old.header.is_empty());
        if !old.is_some_and(|old| new_row(old.row, buffer)) {
            return false;
        }
        let record = Record {
            hash,
            writer,
            key,
            header: &[],
            row: buffer.as_slice(),
        };
        let mut part = RwLockUpgradableReadGuard::upgrade(part);
        self.change(&mut part, |part| part.put(record, self.part_limit()))
    }

    /// Removes an entry if `is_outdated` says so of its writer.
    pub(super) fn remove_if(&self, hash: u64, is_outdated: impl FnOnce(u32) -> bool) {
        self.part_of(hash)
            .write()
            .remove_if(within_part(hash), is_outdated);
    }

    /// Their bytes and their capacity.
    pub(super) fn usage(&self) -> (u64, u64) {
        (self.bytes.load(Relaxed), self.capacity.load(Relaxed))
    }

    /// It locks each part, and so counts all fills that began before this call.
    pub(super) fn len(&self) -> usize {
        self.parts.iter().map(|part| part.0.read().len()).sum()
    }

    /// Judges by one part whether the cache is full, and whether much of it is garbage.
    pub(super) fn sample_fullness(&self, number: usize) -> (bool, bool) {
        let part = self.part(number).read();
        (part.is_full(self.part_limit()), part.has_garbage())
    }

    pub(super) fn clear(&self) {
        for part in &self.parts {
            let emptied = self.change(&mut part.0.write(), std::mem::take);
            // Its segments are freed after the lock is released.
            drop(emptied);
        }
    }

    /// Fills obey it at once, and [`Entries::trim`] evicts what exceeds it.
    pub(super) fn set_capacity(&self, bytes: u64) {
        self.capacity.store(bytes, Relaxed);
    }

    /// Evicts from one part after the other until the entries fit, or about `bytes_max` are freed.
    pub(super) fn trim(&self, bytes_max: u64) {
        let (mut freed, mut skipped) = (0, 0);
        while freed < bytes_max
            && skipped < self.parts.len()
            && self.bytes.load(Relaxed) > self.capacity.load(Relaxed)
        {
            let mut part = self.part(self.next_to_shrink.fetch_add(1, Relaxed)).write();
            let before = part.bytes();
            if before > self.part_limit() && self.change(&mut part, Part::shrink) {
                freed += before.saturating_sub(part.bytes()) as u64;
                skipped = 0;
            } else {
                skipped += 1;
            }
        }
    }
}
