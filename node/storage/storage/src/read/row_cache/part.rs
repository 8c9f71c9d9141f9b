//! One part of the row cache: a log of records in segments, and a hash index of them.
//!
//! With an allocation for each row, eviction would leave holes in the allocator's pages, which
//! neither memtables nor the system could use. So it frees the oldest segment whole, after moving the
//! records that were read since they were written to the end of the log. That is the CLOCK policy.

use std::collections::VecDeque;
use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use hashbrown::HashTable;

use crate::memtable::cache_lines::{prefetch, touch};

/// A longer row costs more to copy than to find.
pub(super) const ENTRY_BYTES_MAX: usize = 8 << 10;

/// A larger part would run out of segment numbers.
pub(super) const PART_BYTES_MAX: usize = 1 << 30;

const SEGMENT_BYTES_MIN: usize = 2 << 10;

/// With the allocator's header, such a segment fills 128 KiB that it shares with nothing else.
const SEGMENT_BYTES_MAX: usize = 124 << 10;

/// A place has the offset in these bits, and the number of the segment above them.
const OFFSET_BITS: u32 = 17;
const SEGMENT_NUMBERS: usize = 1 << 14;

/// This bit of a slot is set by a read, and cleared when the record is moved.
const REFERENCED: u32 = 1 << 31;

/// A record begins with the lengths of key, header and row (2 each), its writer (4) and its hash (4).
const PREFIX_BYTES: usize = 14;

/// An entry as it lies in a segment.
#[derive(Clone, Copy)]
pub(super) struct Record<'a> {
    pub(super) hash: u32,
    pub(super) writer: u32,
    pub(super) key: &'a [u8],
    pub(super) header: &'a [u8],
    pub(super) row: &'a [u8],
}

impl<'a> Record<'a> {
    #[inline]
    fn at(segment: &'a [u8], offset: usize) -> Option<Self> {
        let (prefix, rest) = segment.get(offset..)?.split_first_chunk::<PREFIX_BYTES>()?;
        let [k0, k1, h0, h1, r0, r1, w0, w1, w2, w3, hash @ ..] = *prefix;
        let (key, rest) = rest.split_at_checked(u16::from_le_bytes([k0, k1]).into())?;
        let (header, rest) = rest.split_at_checked(u16::from_le_bytes([h0, h1]).into())?;
        Some(Self {
            hash: u32::from_le_bytes(hash),
            writer: u32::from_le_bytes([w0, w1, w2, w3]),
            key,
            header,
            row: rest.get(..usize::from(u16::from_le_bytes([r0, r1])))?,
        })
    }

    fn bytes(&self) -> usize {
        PREFIX_BYTES + self.key.len() + self.header.len() + self.row.len()
    }

    fn write_to(&self, mut out: impl Write) {
        let [key, header, row] =
            [self.key, self.header, self.row].map(|field| match u16::try_from(field.len()) {
                Ok(length) => length.to_le_bytes(),
                Err(_) => unreachable!("an entry has at most {ENTRY_BYTES_MAX} bytes"),
            });
        let ([k0, k1], [h0, h1], [r0, r1]) = (key, header, row);
        let [w0, w1, w2, w3] = self.writer.to_le_bytes();
        let [a, b, c, d] = self.hash.to_le_bytes();
        let prefix: [u8; PREFIX_BYTES] = [k0, k1, h0, h1, r0, r1, w0, w1, w2, w3, a, b, c, d];
        let fields: [&[u8]; 4] = [&prefix, self.key, self.header, self.row];
        let is_written = fields.iter().all(|field| out.write_all(field).is_ok());
        assert!(is_written, "a record was written into too little space");
    }
}

/// A record that a read has found. Its segment does not change while this lives, so drop it soon.
pub(crate) struct CachedRow {
    segment: Arc<Vec<u8>>,
    offset: usize,
}

impl CachedRow {
    #[inline]
    pub(super) fn record(&self) -> Option<Record<'_>> {
        Record::at(&self.segment, self.offset)
    }
}

/// Keys with the same hash share a slot, so a lookup must compare the key.
struct Slot {
    hash: u32,
    place: AtomicU32,
}

impl Slot {
    fn place(&self) -> u32 {
        self.place.load(Relaxed) & !REFERENCED
    }
}

/// The table uses the lowest and the highest bits of a hash.
#[inline]
fn widen(hash: u32) -> u64 {
    (u64::from(hash) << 32) | u64::from(hash)
}

fn place_of(segment_number: usize, offset: usize) -> u32 {
    match u32::try_from(((segment_number % SEGMENT_NUMBERS) << OFFSET_BITS) | offset) {
        Ok(place) => place,
        Err(_) => unreachable!("offset {offset} lies beyond any segment"),
    }
}

/// A segment takes at most an eighth of a log, so that a small cache does not evict in large steps.
fn segment_bytes(log_bytes: usize) -> usize {
    (log_bytes / 16)
        .next_power_of_two()
        .clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX)
}

#[derive(Default)]
struct Log {
    /// The oldest segment comes first. None grows beyond the capacity that it began with.
    segments: VecDeque<Arc<Vec<u8>>>,
    first_number: usize,
    /// The sum of the segments' capacities.
    bytes: usize,
}

impl Log {
    /// The index of a place's segment, and the offset in it.
    #[inline]
    fn locate(&self, place: u32) -> (usize, usize) {
        let (number, offset) = (place >> OFFSET_BITS, place % (1 << OFFSET_BITS));
        let index = (number as usize).wrapping_sub(self.first_number) % SEGMENT_NUMBERS;
        (index, offset as usize)
    }

    fn record(&self, place: u32) -> Option<Record<'_>> {
        let (index, offset) = self.locate(place);
        Record::at(self.segments.get(index)?, offset)
    }

    /// Whether a read holds the last segment. Only the lock of the part lets another one take it.
    fn is_end_shared(&self) -> bool {
        self.segments
            .back()
            .is_some_and(|last| Arc::strong_count(last) > 1)
    }

    /// The bytes by which a record of `bytes` makes it grow.
    fn growth(&self, bytes: usize) -> usize {
        match self.segments.back() {
            Some(last) if last.capacity() - last.len() >= bytes => 0,
            Some(_) | None => segment_bytes(self.bytes).max(bytes),
        }
    }

    /// Returns the place of the record.
    fn append(&mut self, record: Record<'_>) -> u32 {
        let next_number = self.first_number + self.segments.len();
        if let Some(last) = self.segments.back_mut().and_then(Arc::get_mut)
            && last.capacity() - last.len() >= record.bytes()
        {
            let offset = last.len();
            record.write_to(last);
            return place_of(next_number - 1, offset);
        }
        assert!(
            self.segments.len() < SEGMENT_NUMBERS,
            "a part of the row cache has too many segments"
        );
        let mut segment = Vec::with_capacity(segment_bytes(self.bytes).max(record.bytes()));
        record.write_to(&mut segment);
        self.bytes += segment.capacity();
        self.segments.push_back(Arc::new(segment));
        place_of(next_number, 0)
    }

    /// Replaces a record of the same length, unless a read holds its segment. Returns whether it did.
    fn overwrite(&mut self, place: u32, record: Record<'_>) -> bool {
        let (index, offset) = self.locate(place);
        if self
            .record(place)
            .is_some_and(|old| old.bytes() == record.bytes())
            && let Some(segment) = self.segments.get_mut(index).and_then(Arc::get_mut)
            && let Some(space) = segment.get_mut(offset..)
        {
            record.write_to(space);
            return true;
        }
        false
    }

    /// Removes the oldest segment, and returns it with its number.
    fn pop(&mut self) -> Option<(usize, Arc<Vec<u8>>)> {
        let (number, segment) = (self.first_number, self.segments.pop_front()?);
        self.first_number = (number + 1) % SEGMENT_NUMBERS;
        self.bytes -= segment.capacity();
        Some((number, segment))
    }
}

/// Which entries of an evicted segment stay in the cache.
#[derive(Clone, Copy)]
enum Keep {
    All,
    Referenced,
    Nothing,
}

#[derive(Default)]
pub(super) struct Part {
    index: HashTable<Slot>,
    log: Log,
    /// The bytes of the records that were removed or replaced.
    dead_bytes: usize,
}

impl Part {
    /// The memory that it has allocated.
    pub(super) fn bytes(&self) -> usize {
        self.log.bytes + self.index.allocation_size()
    }

    pub(super) fn len(&self) -> usize {
        self.index.len()
    }

    /// Whether it must evict before it can begin another segment.
    pub(super) fn is_full(&self, limit: usize) -> bool {
        self.bytes() + segment_bytes(limit) > limit
    }

    /// Whether eviction can make room at little cost to the entries.
    pub(super) fn has_garbage(&self) -> bool {
        self.dead_bytes > self.log.bytes / 8
    }

    #[inline]
    fn slot(&self, hash: u32) -> Option<&Slot> {
        self.index.find(widen(hash), |slot| slot.hash == hash)
    }

    /// Prefetches the slot that probably has a hash, which waits only for the index's control bytes.
    #[inline]
    pub(super) fn prefetch_bucket(&self, hash: u32) {
        if let Some(slot) = self.index.find(widen(hash), |_| true) {
            prefetch(&slot.hash);
        }
    }

    /// Prefetches the start of a record. That does not count as a read of it.
    #[inline]
    pub(super) fn prefetch_record(&self, hash: u32) {
        if let Some(slot) = self.slot(hash) {
            let (index, offset) = self.log.locate(slot.place());
            let segment = self.log.segments.get(index);
            if let Some(record) = segment.and_then(|segment| segment.get(offset..)) {
                prefetch(record);
            }
        }
    }

    #[inline]
    pub(super) fn get(&self, hash: u32) -> Option<CachedRow> {
        let slot = self.slot(hash)?;
        let place = slot.place.load(Relaxed);
        if place & REFERENCED == 0 {
            slot.place.store(place | REFERENCED, Relaxed);
        }
        let (index, offset) = self.log.locate(place & !REFERENCED);
        let segment = self.log.segments.get(index)?;
        // The length of the record is not known before its first line has arrived.
        std::hint::black_box(touch(segment.get(offset..)?));
        let segment = Arc::clone(segment);
        Some(CachedRow { segment, offset })
    }

    /// As [`Part::get`], but it does not count as a read.
    pub(super) fn peek(&self, hash: u32) -> Option<Record<'_>> {
        let record = self.log.record(self.slot(hash)?.place())?;
        std::hint::black_box(touch(record.row));
        Some(record)
    }

    /// Adds or replaces an entry, and returns whether it did. It evicts at most one segment, which
    /// bounds its time, and gives up if that leaves no room within `limit`.
    pub(super) fn put(&mut self, record: Record<'_>, limit: usize) -> bool {
        if record.bytes() > PREFIX_BYTES + ENTRY_BYTES_MAX {
            return false;
        }
        if let Some(place) = self.slot(record.hash).map(Slot::place)
            && self.log.overwrite(place, record)
        {
            return true;
        }
        if self.log.is_end_shared() || !self.make_room(record.bytes(), limit) {
            return false;
        }
        let (hash, place) = (record.hash, self.log.append(record));
        if let Some(slot) = self.index.find_mut(widen(hash), |slot| slot.hash == hash) {
            self.dead_bytes += self.log.record(slot.place()).map_or(0, |old| old.bytes());
            let old = slot.place.get_mut();
            *old = place | (*old & REFERENCED);
        } else {
            let place = AtomicU32::new(place);
            self.index
                .insert_unique(widen(hash), Slot { hash, place }, |slot| widen(slot.hash));
        }
        true
    }

    fn make_room(&mut self, bytes: usize, limit: usize) -> bool {
        let fits = |part: &Self| part.bytes() + part.log.growth(bytes) <= limit;
        // Otherwise a few rows that are often replaced would fill the cache with their old records.
        let is_wasteful = self.dead_bytes > self.log.bytes / 4;
        if !fits(self) || (is_wasteful && self.log.growth(bytes) > 0) {
            self.evict(if is_wasteful {
                Keep::All
            } else {
                Keep::Referenced
            });
        }
        fits(self)
    }

    /// Removes an entry if `is_outdated` says so of its writer.
    pub(super) fn remove_if(&mut self, hash: u32, is_outdated: impl FnOnce(u32) -> bool) {
        let Ok(entry) = self.index.find_entry(widen(hash), |slot| slot.hash == hash) else {
            return;
        };
        let Some(record) = self.log.record(entry.get().place()) else {
            unreachable!("an entry of the row cache has no record")
        };
        if is_outdated(record.writer) {
            self.dead_bytes += record.bytes();
            entry.remove();
        }
    }

    /// Frees about one segment, and returns whether it had any. If a few segments in a row have only
    /// referenced entries, it evicts those too.
    pub(super) fn shrink(&mut self) -> bool {
        let before = self.log.bytes;
        for keep in [
            Keep::Referenced,
            Keep::Referenced,
            Keep::Referenced,
            Keep::Nothing,
        ] {
            self.evict(keep);
            if self.log.bytes < before {
                break;
            }
        }
        before > 0
    }

    fn evict(&mut self, keep: Keep) {
        let Some((number, segment)) = self.log.pop() else {
            return;
        };
        let mut offset = 0;
        while let Some(record) = Record::at(&segment, offset) {
            let place = place_of(number, offset);
            offset += record.bytes();
            let found = self
                .index
                .find_entry(widen(record.hash), |slot| slot.place() == place);
            let Ok(mut entry) = found else {
                self.dead_bytes -= record.bytes();
                continue;
            };
            let slot = entry.get_mut().place.get_mut();
            let referenced = *slot & REFERENCED;
            match keep {
                Keep::All => *slot = self.log.append(record) | referenced,
                Keep::Referenced if referenced != 0 => *slot = self.log.append(record),
                Keep::Referenced | Keep::Nothing => {
                    entry.remove();
                }
            }
        }
        if self.index.len() <= self.index.capacity() / 8 {
            self.index
                .shrink_to(2 * self.index.len(), |slot| widen(slot.hash));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use node_env::{Rng as _, SeededRng};

    use super::*;

    const LIMIT: usize = 256 << 10;

    fn hash(key: u64) -> u32 {
        u32::try_from(key.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32).unwrap()
    }

    fn put(part: &mut Part, key: u64, row: &[u8]) -> bool {
        let record = Record {
            hash: hash(key),
            writer: 0,
            key: &key.to_be_bytes(),
            header: &[],
            row,
        };
        part.put(record, LIMIT)
    }

    fn row(part: &Part, key: u64) -> Option<Vec<u8>> {
        Some(part.get(hash(key))?.record()?.row.to_vec())
    }

    #[test]
    fn an_entry_has_the_row_that_was_put_last_and_a_held_one_never_changes() {
        let (mut part, mut rng) = (Part::default(), SeededRng::new(1));
        part.log.first_number = SEGMENT_NUMBERS - 3;
        let mut model: BTreeMap<u64, Vec<u8>> = BTreeMap::new();
        let mut held: Option<(CachedRow, Vec<u8>)> = None;
        let mut hits = 0;
        for step in 0..40_000_u32 {
            let key = rng.below(600);
            match rng.below(100) {
                0 => assert_eq!(part.log.bytes > 0, part.shrink()),
                1..10 => {
                    part.remove_if(hash(key), |_| true);
                    model.remove(&key);
                }
                10..20 => held = part.get(hash(key)).zip(model.get(&key).cloned()),
                20..60 => {
                    let new = step
                        .to_be_bytes()
                        .repeat([0, 50, 50, 50, 900][rng.index(5)]);
                    if put(&mut part, key, &new) {
                        model.insert(key, new);
                    }
                }
                _ => {
                    let found = row(&part, key);
                    assert!(
                        found.is_none() || found.as_ref() == model.get(&key),
                        "{step}"
                    );
                    hits += u32::from(found.is_some());
                }
            }
            if let Some((entry, expected)) = &held {
                assert_eq!(entry.record().unwrap().row, expected.as_slice());
            }
        }
        assert!(hits > 1_000, "{hits}");
        while part.shrink() {}
        assert_eq!((part.len(), part.bytes(), part.dead_bytes), (0, 0, 0));
    }

    #[test]
    fn rows_that_are_read_outlast_those_that_are_not() {
        let mut part = Part::default();
        (0..100).for_each(|key| assert!(put(&mut part, key, &[1; 200])));
        for key in 100..20_000 {
            put(&mut part, key, &[1; 200]);
            assert!(row(&part, key % 100).is_some(), "{key}");
        }
        assert!(part.bytes() <= LIMIT + segment_bytes(LIMIT));
        assert!(part.len() > LIMIT / 320, "{}", part.len());
    }

    #[test]
    fn replaced_rows_do_not_fill_the_part() {
        let mut part = Part::default();
        for step in 0..20_000_u64 {
            let new = vec![1; if step % 3 == 0 { 200 } else { 201 }];
            assert!(put(&mut part, step % 100, &new));
        }
        assert_eq!(part.len(), 100);
        assert!(part.bytes() < 3 * 100 * 223, "{}", part.bytes());
    }
}
