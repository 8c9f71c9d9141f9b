//! How much one answer may hold, and what is left of that behind a part of it.

use super::{ReadResult, ReadStats};

/// How much one answer may hold; each at least 1. A page ends behind the row that reaches a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PageLimit {
    /// Live rows.
    pub rows: u64,
    /// Bytes of the result buffer.
    pub bytes: u64,
    /// Tombstones walked over.
    pub tombstones: u64,
    /// Rows and partitions looked at, whatever came of them.
    pub visits: u64,
    /// Bytes of a single row that is put together from parts. A longer one ends the read, and not only the page:
    /// [`Progress::RowOutgrowsPage`](super::Progress::RowOutgrowsPage).
    pub row_bytes: u64,
}

impl PageLimit {
    /// No limit.
    pub const NONE: Self = Self {
        rows: u64::MAX,
        bytes: u64::MAX,
        tombstones: u64::MAX,
        visits: u64::MAX,
        row_bytes: u64::MAX,
    };

    /// The row limit of a tentative read. The wire format has no other field for that.
    pub const TENTATIVE_ROW_BYTES: u64 = (16 << 10) - 1;

    /// Whether the reader has reserved little memory so far, and repeats the read with more if it is told that a row outgrows
    /// the page. That is better than what would make do with the low limits, but give a weaker result.
    #[must_use]
    pub const fn is_tentative(&self) -> bool {
        self.row_bytes == Self::TENTATIVE_ROW_BYTES
    }

    /// What is left for the parts behind `part`; `None` if the page is full.
    #[must_use]
    pub fn remaining_after(&self, part: &ReadResult) -> Option<Self> {
        let bytes = part.byte_count() as u64;
        let left = |limit: u64, used: u64| limit.checked_sub(used).filter(|left| *left > 0);
        Some(Self {
            rows: left(self.rows, part.row_count())?,
            bytes: left(self.bytes, bytes)?,
            tombstones: left(self.tombstones, part.stats.tombstones)?,
            visits: left(self.visits, part.stats.visits())?,
            row_bytes: self.row_bytes,
        })
    }

    /// Whether an answer of this size reaches a limit.
    #[inline]
    pub(super) const fn is_reached(&self, rows: u64, bytes: u64, stats: &ReadStats) -> bool {
        rows >= self.rows
            || bytes >= self.bytes
            || stats.tombstones >= self.tombstones
            || stats.visits() >= self.visits
    }
}

impl Default for PageLimit {
    fn default() -> Self {
        Self::NONE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_is_full_when_one_limit_is_reached() {
        let page = PageLimit {
            rows: 10,
            visits: 30,
            ..PageLimit::NONE
        };
        let part = |rows, rows_scanned| ReadResult {
            rows,
            stats: ReadStats {
                partitions: 1,
                rows_scanned,
                tombstones: 2,
                ..ReadStats::default()
            },
            ..ReadResult::default()
        };
        let left = page.remaining_after(&part(4, 19)).unwrap();
        assert_eq!((left.rows, left.visits), (6, 10));
        assert_eq!(left.remaining_after(&part(6, 6)), None, "rows");
        assert_eq!(left.remaining_after(&part(0, 9)), None, "visits");
        assert!(page.is_reached(0, 0, &part(0, 29).stats));
        assert!(!page.is_reached(9, 0, &part(0, 28).stats));
    }
}
