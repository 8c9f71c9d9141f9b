//! An open-addressing table of hashes and numbers. Unlike in a table with control bytes, a lookup
//! usually reads one cache line, whose address follows from the hash.

use super::cache_lines::prefetch;

const SLOTS_MIN: usize = 8;

/// The number in a slot that is empty.
const EMPTY: u32 = u32::MAX;

#[derive(Clone, Copy, Debug)]
struct Slot {
    hash: u32,
    number: u32,
}

/// Numbers by their hash. They are only ever added.
#[derive(Debug, Default)]
pub(super) struct HashIndex {
    /// There are none or a power of two of them, and at most five in eight are taken.
    slots: Vec<Slot>,
    len: usize,
}

impl HashIndex {
    /// The position at which the search for a hash begins.
    #[inline]
    fn home(&self, hash: u32) -> usize {
        hash as usize & self.slots.len().wrapping_sub(1)
    }

    /// The position of the first slot on the way of a hash that is empty or wanted. The steps grow,
    /// which avoids clusters and reaches every slot.
    #[inline]
    fn probe(&self, hash: u32, is_wanted: impl Fn(Slot) -> bool) -> Option<(usize, Slot)> {
        let (mut at, mut step) = (self.home(hash), 0);
        loop {
            let slot = *self.slots.get(at)?;
            if slot.number == EMPTY || is_wanted(slot) {
                return Some((at, slot));
            }
            step += 1;
            at = (at + step) & (self.slots.len() - 1);
        }
    }

    /// The first number with this hash that `is_wanted` accepts.
    #[inline]
    pub(super) fn find(&self, hash: u32, is_wanted: impl Fn(u32) -> bool) -> Option<u32> {
        let (_, slot) = self.probe(hash, |slot| slot.hash == hash && is_wanted(slot.number))?;
        (slot.number != EMPTY).then_some(slot.number)
    }

    #[inline]
    pub(super) fn prefetch_home(&self, hash: u32) {
        if let Some(slot) = self.slots.get(self.home(hash)) {
            prefetch(&slot.hash);
        }
    }

    pub(super) fn insert(&mut self, hash: u32, number: u32) {
        assert_ne!(number, EMPTY, "a memtable has too many partitions");
        self.len += 1;
        if self.len * 8 > self.slots.len() * 5 {
            let empty = Slot {
                hash: 0,
                number: EMPTY,
            };
            let larger = vec![empty; (self.slots.len() * 2).max(SLOTS_MIN)];
            for slot in std::mem::replace(&mut self.slots, larger) {
                if slot.number != EMPTY {
                    self.fill_empty_slot(slot);
                }
            }
        }
        self.fill_empty_slot(Slot { hash, number });
    }

    fn fill_empty_slot(&mut self, slot: Slot) {
        let found = self.probe(slot.hash, |_| false);
        match found.and_then(|(at, _)| self.slots.get_mut(at)) {
            Some(empty) => *empty = slot,
            None => unreachable!("an index grows before it is full"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_found_however_their_hashes_collide() {
        for factor in [0, 1, 1 << 20, u32::MAX, 0x9e37_79b9] {
            let (mut index, hash) = (HashIndex::default(), |number: u32| {
                number.wrapping_mul(factor)
            });
            for number in 0..300 {
                assert_eq!(index.find(hash(number), |found| found == number), None);
                index.insert(hash(number), number);
            }
            for number in 0..300 {
                assert_eq!(
                    index.find(hash(number), |found| found == number),
                    Some(number)
                );
            }
        }
    }
}
