//! Estimates how many of the partitions of a scan are in the memtables, from the recent scans of its table.
//!
//! A scan with a LIMIT must copy from the memtables before it knows at which token it ends. Copies beyond that token are
//! wasted, and too few of them cost a second round.

use std::cell::Cell;

use cql_types::{TableId, length_usize};

/// Tables that share a slot also share their estimate.
const SLOTS: usize = 256;

/// The counts are halved when they reach so many partitions, so that they follow writes and flushes.
const PARTITIONS_MAX: u64 = 1_024;

/// Expected numbers are computed in fractions of a partition, of which so many make one.
const SCALE: u64 = 256;

/// The estimates of one shard.
pub(crate) struct MemtableShares([MemtableShare; SLOTS]);

/// The partitions that recent scans of one table have read.
pub(crate) struct MemtableShare {
    in_memtables: Cell<u64>,
    partitions: Cell<u64>,
}

impl MemtableShares {
    pub(crate) fn new() -> Self {
        Self(std::array::from_fn(|_| MemtableShare::new()))
    }

    pub(crate) fn of(&self, table: TableId) -> &MemtableShare {
        let [first, .., last] = *table.0.as_bytes();
        match self.0.get(usize::from(first ^ last) % SLOTS) {
            Some(share) => share,
            None => unreachable!("there are {SLOTS} slots"),
        }
    }
}

impl MemtableShare {
    /// It begins at a quarter, with so little weight that the first scans decide.
    pub(super) fn new() -> Self {
        Self {
            in_memtables: Cell::new(3),
            partitions: Cell::new(16),
        }
    }

    /// Notes a round that has read so many `partitions`, some of which were `in_memtables`.
    pub(crate) fn note(&self, in_memtables: u64, partitions: u64) {
        let mut in_memtables = self.in_memtables.get() + in_memtables.min(partitions);
        let mut partitions = self.partitions.get() + partitions;
        while partitions >= PARTITIONS_MAX {
            (in_memtables, partitions) = (in_memtables / 2, partitions / 2);
        }
        self.in_memtables.set(in_memtables);
        self.partitions.set(partitions);
    }

    /// The copies that nearly always reach beyond so many partitions of a scan.
    ///
    /// Tokens are hashes, so the number in the memtables has about a Poisson distribution. This is its mean, two standard
    /// deviations, and the one copy behind the end of the scan.
    pub(super) fn copies_for(&self, partitions: u64) -> usize {
        let scaled = partitions.min(u64::from(u32::MAX)) * SCALE;
        let mean = scaled * (self.in_memtables.get() + 1) / self.partitions.get();
        let deviation = (mean * SCALE).isqrt();
        length_usize((mean + 2 * deviation).div_ceil(SCALE) + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_follow_the_share_of_the_memtables() {
        let shares = MemtableShares::new();
        let share = shares.of(TableId::default());
        for (in_memtables, expected) in [(1, 3..=4), (100, 50..=70), (0, 2..=2)] {
            (0..100).for_each(|_| share.note(in_memtables, 100));
            let copies = share.copies_for(50);
            assert!(expected.contains(&copies), "{copies} at {in_memtables} %");
        }
        assert!(share.copies_for(u64::MAX) > 1_000);
    }
}
