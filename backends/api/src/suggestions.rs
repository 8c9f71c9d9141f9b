//! The key ranges in which reads have passed many dead entries, for the engines of this workspace. It is not a stable API.

use std::ops::Range;

use parking_lot::Mutex;

/// An engine remembers so many ranges. Reads name a forgotten one again.
const RANGES_MAX: usize = 64;

/// Fewer deletes are passed in less time than the install of a merge takes.
const DELETES_MIN: u64 = 1_024;

/// A nonblocking scan gives up when it has passed so many more deletes than live entries, which takes about a millisecond.
const NONBLOCKING_SURPLUS_MAX: u64 = 8_192;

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

/// Finds the stretches of one scan in which deletes outnumber live entries. Keys may ascend or descend.
#[derive(Debug, Default)]
pub struct DeleteCounter {
    /// By how many the deletes of the stretch outnumber its live entries; zero outside of a stretch.
    surplus: u64,
    deletes: u64,
    first: Vec<u8>,
    last: Vec<u8>,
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
        key.clone_into(&mut self.last);
        (self.surplus, self.deletes) = (self.surplus + 1, self.deletes + 1);
        self.surplus > NONBLOCKING_SURPLUS_MAX
    }

    /// Counts a live entry within a stretch.
    #[inline(never)]
    pub fn count_live(&mut self, suggestions: &Suggestions) {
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
