//! Skips the direct reads of slices that would probably be declined again.
//!
//! A declined read has done its work in vain. So after each one, a shard leaves ever more of the
//! next slices of that table and page size to the general read, and fewer again after each success.

use std::cell::Cell;

use cql_types::TableId;

/// Tables and page sizes that share a slot also share their backoff.
const SLOTS: usize = 256;

/// Where all slices are declined, one in about so many is still tried.
const SKIPS_MAX: u8 = 64;

/// Pages of at least so many rows count as one size.
const LARGE_PAGE_ROWS: u64 = 1_024;

/// The backoff of one shard.
pub(super) struct SliceBackoff([Backoff; SLOTS]);

/// The backoff of one table and page size.
#[derive(Default)]
pub(super) struct Backoff {
    /// How many reads the last declined one has skipped, less the successes since.
    length: Cell<u8>,
    skips_left: Cell<u8>,
}

impl SliceBackoff {
    pub(super) fn new() -> Self {
        Self(std::array::from_fn(|_| Backoff::default()))
    }

    /// The backoff of the reads that want at most `rows` rows of a table.
    #[inline]
    pub(super) fn of(&self, table: TableId, rows: u64) -> &Backoff {
        let [first, .., last] = *table.0.as_bytes();
        let size = rows.clamp(1, LARGE_PAGE_ROWS).ilog2() as usize;
        match self.0.get((usize::from(first ^ last) + size) % SLOTS) {
            Some(backoff) => backoff,
            None => unreachable!("there are {SLOTS} slots"),
        }
    }
}

impl Backoff {
    /// Counts a read, and returns whether it is skipped.
    #[inline]
    pub(super) fn skips(&self) -> bool {
        let left = self.skips_left.get();
        self.skips_left.set(left.saturating_sub(1));
        left > 0
    }

    /// Notes how a read that was not skipped has ended.
    #[inline]
    pub(super) fn note(&self, is_served: bool) {
        if is_served {
            self.length.set(self.length.get().saturating_sub(1));
        } else {
            self.length.set((2 * self.length.get() + 1).min(SKIPS_MAX));
            self.skips_left.set(self.length.get());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of the reads are tried, if those are served that `is_served` says.
    fn tried(backoff: &Backoff, reads: usize, is_served: impl Fn(usize) -> bool) -> usize {
        let mut tried = 0;
        for read in 0..reads {
            if !backoff.skips() {
                backoff.note(is_served(read));
                tried += 1;
            }
        }
        tried
    }

    #[test]
    fn reads_that_always_fail_are_seldom_tried_and_leave_other_page_sizes_alone() {
        let (all, table) = (SliceBackoff::new(), TableId::default());
        assert!(tried(all.of(table, 5_000), 1_000, |_| false) < 25);
        assert_eq!(tried(all.of(table, 100), 1_000, |_| true), 1_000);
        assert!(tried(all.of(table, 5_000), 1_000, |_| true) >= 1_000 - usize::from(SKIPS_MAX));
    }

    #[test]
    fn a_rare_failure_skips_one_read() {
        let backoff = Backoff::default();
        assert_eq!(tried(&backoff, 1_000, |read| read % 100 != 0), 990);
    }
}
