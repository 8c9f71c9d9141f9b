//! For each partition of a memtable, a write time that none of its writes is below, in a table of a fixed size.
//!
//! A partition hashes to a slot. The slot knows the partition with the lowest time, and the lowest time of all others. So
//! one old write lowers the time of its own partition alone, and only two in one slot lower that of the slot's other
//! partitions, which are a 2,048th of all.
//!
//! One thread at a time writes, and any may read. A write that is not older than two others of its slot costs one load.

use std::fmt;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicI64, AtomicU64};

use cql_types::{Space, Token, WriteTime};

const SLOT_BITS: u32 = 11;

/// 2^64 divided by the golden ratio. It spreads tokens that are no hashes.
const SPREAD: u64 = 0x9e37_79b9_7f4a_7c15;

/// It takes 48 KiB.
pub(crate) struct PartitionTimes(Box<[Slot]>);

struct Slot {
    /// The hash of the partition that has the `lowest` time. Partitions with equal hashes count as one.
    hash: AtomicU64,
    lowest: AtomicI64,
    others: AtomicI64,
}

#[inline]
fn hash_of(space: Space, token: Token) -> u64 {
    (token.unsigned() ^ u64::from(space.0).wrapping_mul(SPREAD)).wrapping_mul(SPREAD)
}

impl Default for PartitionTimes {
    fn default() -> Self {
        let slot = |_| Slot {
            hash: AtomicU64::new(0),
            lowest: AtomicI64::new(i64::MAX),
            others: AtomicI64::new(i64::MAX),
        };
        Self((0..1_u32 << SLOT_BITS).map(slot).collect())
    }
}

impl PartitionTimes {
    #[inline]
    #[expect(clippy::indexing_slicing, reason = "the number has SLOT_BITS bits")]
    fn slot(&self, hash: u64) -> &Slot {
        &self.0[(hash >> (u64::BITS - SLOT_BITS)) as usize]
    }

    #[inline]
    pub(super) fn lower(&self, space: Space, token: Token, WriteTime(time): WriteTime) {
        let hash = hash_of(space, token);
        let slot = self.slot(hash);
        if time >= slot.others.load(Relaxed) {
            return;
        }
        let lowest = slot.lowest.load(Relaxed);
        if slot.hash.load(Relaxed) == hash {
            slot.lowest.store(time.min(lowest), Release);
        } else if time < lowest {
            // In this order, a reader that sees the new hash finds the former partition among the others.
            slot.others.store(lowest, Release);
            slot.hash.store(hash, Release);
            slot.lowest.store(time, Release);
        } else {
            slot.others.store(time, Release);
        }
    }

    pub(super) fn get(&self, space: Space, token: Token) -> WriteTime {
        let hash = hash_of(space, token);
        let slot = self.slot(hash);
        WriteTime(if slot.hash.load(Acquire) == hash {
            slot.lowest.load(Acquire)
        } else {
            slot.others.load(Acquire)
        })
    }
}

impl fmt::Debug for PartitionTimes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PartitionTimes").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use node_env::{Rng as _, SeededRng};

    use super::*;

    #[test]
    fn no_partition_has_a_write_below_its_time() {
        let (times, mut rng) = (PartitionTimes::default(), SeededRng::new(1));
        let mut lowest = BTreeMap::new();
        for count in 1..=40_000 {
            let space = Space(1_025 + u32::from(rng.one_in(2)));
            let token = Token(rng.below(4_000).cast_signed());
            let time = WriteTime(rng.below(1_000).cast_signed());
            times.lower(space, token, time);
            let known = lowest.entry((space, token)).or_insert(time);
            *known = time.min(*known);
            if count % 2_000 == 0 {
                for ((space, token), time) in &lowest {
                    assert!(times.get(*space, *token) <= *time);
                }
            }
        }
    }

    #[test]
    fn old_writes_lower_the_time_of_few_other_partitions() {
        for (old_writes, held_max) in [(1, 0), (100, 30), (1_000, 1_000)] {
            let (times, mut rng) = (PartitionTimes::default(), SeededRng::new(1));
            let mut token = || Token::from_unsigned(rng.next_u64());
            for count in 0..50_000 {
                let time = WriteTime(if count < old_writes { 1 } else { count + 100 });
                times.lower(Space(1_025), token(), time);
            }
            let held = (0..10_000).filter(|_| times.get(Space(1_025), token()) == WriteTime(1));
            let held = held.count();
            assert!(held <= held_max, "{held} of 10,000 beside {old_writes}");
        }
    }
}
