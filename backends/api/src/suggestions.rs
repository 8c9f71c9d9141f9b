//! The key ranges in which reads have passed many dead entries, for the engines of this workspace. It is not a stable API.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};

use parking_lot::{Mutex, RwLock};

use crate::Direction;

/// An engine remembers so many ranges. Reads name a forgotten one again.
const RANGES_MAX: usize = 64;

/// Fewer deletes are passed in less time than the install of a merge takes.
const DELETES_MIN: u64 = 1_024;

/// A nonblocking scan gives up when it has passed so many more deletes than live entries, which takes about a millisecond.
const NONBLOCKING_SURPLUS_MAX: u64 = 8_192;

/// A scan tries to skip after so many adjacent deletes, which cost about as much as a seek.
const DELETES_PER_SKIP: u64 = 32;

/// The most memory of one [`DeletedRanges`], and about what a range takes beside its keys.
const DELETED_BYTES_MAX: usize = 256 << 10;
const DELETED_RANGE_BYTES: usize = 128;

/// A key range whose merge would make reads cheaper.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Suggestion {
    /// It is not empty.
    pub keys: Range<Vec<u8>>,
    /// How many dead entries reads have passed there in all.
    pub passed: u64,
}

/// The suggestions that no compaction has taken yet. No two of them overlap.
#[derive(Debug, Default)]
pub struct Suggestions(Mutex<Vec<Suggestion>>);

impl Suggestions {
    /// Adds a range, and joins it with those that it overlaps. If there are too many, the least passed one goes.
    pub fn add(&self, mut keys: Range<Vec<u8>>, mut passed: u64) {
        if keys.is_empty() {
            return;
        }
        let (mut all, own) = (self.0.lock(), keys.clone());
        for other in all.extract_if(.., |it| it.keys.start < own.end && own.start < it.keys.end) {
            keys = keys.start.min(other.keys.start)..keys.end.max(other.keys.end);
            passed = passed.saturating_add(other.passed);
        }
        let least = all.iter().enumerate().min_by_key(|(_, it)| it.passed);
        if let Some((at, _)) = least.filter(|_| all.len() >= RANGES_MAX) {
            all.swap_remove(at);
        }
        all.push(Suggestion { keys, passed });
    }

    /// Takes out those that `is_wanted`. Scans may wait for it, so it must not block.
    pub fn take(&self, mut is_wanted: impl FnMut(&Suggestion) -> bool) -> Vec<Suggestion> {
        self.0.lock().extract_if(.., |it| is_wanted(it)).collect()
    }
}

/// The key ranges in which scans have found nothing but deletes. It belongs to one immutable set of files, so no write
/// can outdate it. All threads share it, so none waits for its lock: a scan can always pass the deletes instead.
#[derive(Debug, Default)]
pub struct DeletedRanges(RwLock<KnownRanges>);

#[derive(Debug, Default)]
struct KnownRanges {
    /// Disjoint, by their first keys. Each has its last key and about its number of deletes.
    by_first: BTreeMap<Vec<u8>, (Vec<u8>, u64)>,
    bytes: usize,
}

impl DeletedRanges {
    /// Extends a range of deletes by the known ones that it overlaps, and remembers it in their place. Returns its first
    /// key, its last key and about its number of deletes, or `None` if the lock is taken.
    fn unite(&self, first: &[u8], last: &[u8], deletes: u64) -> Option<(Vec<u8>, Vec<u8>, u64)> {
        let known = self.0.try_read()?;
        let up_to_first = (Bound::Unbounded, Bound::Included(first));
        if let Some((start, (end, count))) =
            known.by_first.range::<[u8], _>(up_to_first).next_back()
            && end.as_slice() >= last
        {
            return Some((start.clone(), end.clone(), deletes.max(*count)));
        }
        drop(known);
        Some(self.0.try_write()?.add(first, last, deletes))
    }
}

impl KnownRanges {
    /// As [`DeletedRanges::unite`], for a range that no known one covers.
    fn add(&mut self, first: &[u8], last: &[u8], mut deletes: u64) -> (Vec<u8>, Vec<u8>, u64) {
        let bytes_of = |first: &[u8], last: &[u8]| DELETED_RANGE_BYTES + first.len() + last.len();
        let (mut first, mut last) = (first.to_vec(), last.to_vec());
        loop {
            let nearest = self.by_first.range::<Vec<u8>, _>(..=&last).next_back();
            let overlapping = nearest.filter(|(_, (end, _))| *end >= first);
            let start = overlapping.map(|(start, _)| start.clone());
            let removed = start.and_then(|start| self.by_first.remove_entry(&start));
            let Some((start, (end, count))) = removed else {
                break;
            };
            self.bytes -= bytes_of(&start, &end);
            first = first.min(start);
            last = last.max(end);
            deletes = deletes.max(count);
        }
        let bytes = bytes_of(&first, &last);
        if self.bytes + bytes > DELETED_BYTES_MAX {
            *self = Self::default();
        }
        self.bytes += bytes;
        self.by_first.insert(first.clone(), (last.clone(), deletes));
        (first, last, deletes)
    }
}

/// Finds the stretches of one scan in which deletes outnumber live entries. Keys may ascend or descend.
#[derive(Debug, Default)]
pub struct DeleteCounter {
    /// By how many the deletes of the stretch outnumber its live entries; zero outside of a stretch.
    surplus: u64,
    deletes: u64,
    first: Vec<u8>,
    last: Vec<u8>,
    /// The deletes since the last live entry, and the first of them.
    adjacent: u64,
    first_adjacent: Vec<u8>,
    /// How many of those it has passed since it last tried to skip.
    since_skip: u64,
}

impl DeleteCounter {
    /// Whether it has to be told of live entries.
    #[inline]
    #[must_use]
    pub const fn is_in_stretch(&self) -> bool {
        self.surplus > 0
    }

    /// Counts a delete, and returns whether a nonblocking scan should leave the rest to another thread.
    #[inline(never)]
    pub fn count_delete(&mut self, key: &[u8]) -> bool {
        if self.surplus == 0 {
            key.clone_into(&mut self.first);
        }
        if self.adjacent == 0 {
            key.clone_into(&mut self.first_adjacent);
        }
        key.clone_into(&mut self.last);
        (self.adjacent, self.since_skip) = (self.adjacent + 1, self.since_skip + 1);
        (self.surplus, self.deletes) = (self.surplus + 1, self.deletes + 1);
        self.surplus > NONBLOCKING_SURPLUS_MAX
    }

    /// Whether the scan has passed enough adjacent deletes to call [`Self::skip`].
    #[inline]
    #[must_use]
    pub const fn may_skip(&self) -> bool {
        self.since_skip >= DELETES_PER_SKIP
    }

    /// Adds the adjacent deletes to `known`. If that has more of them, it returns the last one in the direction of the
    /// scan, which must go on behind it.
    #[cold]
    pub fn skip(&mut self, known: &DeletedRanges, direction: Direction) -> Option<&[u8]> {
        self.since_skip = 0;
        let (one, other) = (&self.first_adjacent, &self.last);
        let (first, last, deletes) = known.unite(one.min(other), one.max(other), self.adjacent)?;
        let farthest = match direction {
            Direction::Forward => last,
            Direction::Reverse => first,
        };
        if farthest == self.last {
            return None;
        }
        // Skipped deletes count towards a merge too, since the first scan of other files passes them again.
        self.deletes += deletes - self.adjacent;
        (self.adjacent, self.last) = (deletes, farthest);
        Some(&self.last)
    }

    /// Counts a live entry within a stretch.
    #[inline(never)]
    pub fn count_live(&mut self, suggestions: &Suggestions) {
        (self.adjacent, self.since_skip) = (0, 0);
        self.surplus = self.surplus.saturating_sub(1);
        if self.surplus == 0 {
            self.end_stretch(suggestions);
        }
    }

    /// Ends the stretch, and suggests it if it is long.
    #[inline(never)]
    pub fn end_stretch(&mut self, suggestions: &Suggestions) {
        if self.deletes >= DELETES_MIN {
            let (first, last) = (&self.first, &self.last);
            let end = [first.max(last).as_slice(), &[0]].concat();
            suggestions.add(first.min(last).clone()..end, self.deletes);
        }
        (self.surplus, self.deletes) = (0, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_ranges_are_one_and_their_number_is_bounded() {
        let suggestions = Suggestions::default();
        for (start, end) in [(1, 3), (5, 7), (2, 6)] {
            suggestions.add(vec![start]..vec![end], 10);
        }
        (10..200).for_each(|start| suggestions.add(vec![start]..vec![start + 1], 1));
        let all = suggestions.take(|_| true);
        let (keys, passed) = (vec![1]..vec![7], 30);
        assert!(all.contains(&Suggestion { keys, passed }));
        assert_eq!(all.len(), RANGES_MAX);
    }

    /// Scans 6,000 keys that are all deleted but every thousandth. Returns the live ones and how many keys it has visited.
    fn scan(known: &DeletedRanges, direction: Direction) -> (Vec<u16>, usize) {
        let (suggestions, mut counter) = (Suggestions::default(), DeleteCounter::default());
        let mut keys = Vec::from_iter(0..6_000_u16);
        if direction == Direction::Reverse {
            keys.reverse();
        }
        let (mut keys, mut live, mut visited) = (keys.into_iter(), Vec::new(), 0);
        while let Some(key) = keys.next() {
            visited += 1;
            if key.is_multiple_of(1_000) {
                counter.count_live(&suggestions);
                live.push(key);
                continue;
            }
            counter.count_delete(&key.to_be_bytes());
            if counter.may_skip()
                && let Some(last) = counter.skip(known, direction)
            {
                assert!(keys.any(|key| key.to_be_bytes()[..] == *last));
            }
        }
        counter.end_stretch(&suggestions);
        let passed = suggestions.take(|_| true).first().map(|it| it.passed);
        assert!(passed > Some(5_900), "{passed:?}");
        live.sort_unstable();
        (live, visited)
    }

    #[test]
    fn adjacent_deletes_are_visited_once_and_still_suggested() {
        let known = DeletedRanges::default();
        let (live, visited) = scan(&known, Direction::Forward);
        assert_eq!((live.len(), visited), (6, 6_000));
        for direction in [Direction::Forward, Direction::Reverse] {
            let (found, visited) = scan(&known, direction);
            assert_eq!(found, live);
            assert!(visited < 6 * 65, "{visited}");
        }
    }

    #[test]
    fn scans_share_known_ranges_and_never_wait_for_them() {
        let known = DeletedRanges::default();
        let (live, _) = scan(&known, Direction::Forward);
        let reading = known.0.read();
        let (found, visited) = scan(&known, Direction::Forward);
        assert_eq!(found, live);
        assert!(visited < 6 * 65, "{visited}");
        drop(reading);
        let _writing = known.0.write();
        assert_eq!(scan(&known, Direction::Forward), (live, 6_000));
    }

    #[test]
    fn the_memory_of_deleted_ranges_is_bounded() {
        let known = DeletedRanges::default();
        for key in (0..10_000_u16).map(u16::to_be_bytes) {
            known.unite(&key, &key, 1);
        }
        assert!(known.0.read().by_first.len() <= DELETED_BYTES_MAX / DELETED_RANGE_BYTES);
    }

    #[test]
    fn only_deletes_that_outnumber_live_entries_are_suggested() {
        for (live_every, expected) in [(2, 0), (3, 1)] {
            let (suggestions, mut counter) = (Suggestions::default(), DeleteCounter::default());
            for key in (0..6_000_u16).rev() {
                if key % live_every > 0 {
                    counter.count_delete(&key.to_be_bytes());
                } else if counter.is_in_stretch() {
                    counter.count_live(&suggestions);
                }
            }
            counter.end_stretch(&suggestions);
            assert_eq!(suggestions.take(|_| true).len(), expected);
        }
    }
}
