//! Copies of flushed long rows whose elements a shard looks up often, each with the sparse index that the row format lacks.
//!
//! A copy is found by its bytes, so no flush or compaction can outdate it. Comparing them is far cheaper than walking the
//! elements.

use std::collections::VecDeque;

use cql_mutation::{ColumnSet, RowRef, VersionBuf, VersionRef};

/// The elements of a shorter row are walked.
const ROW_BYTES_MIN: usize = 8 << 10;

/// The most bytes of the copies of a shard. Their indexes take up to a 32nd more.
const BYTES_MAX: usize = 1 << 20;

/// An index costs a few walks, so only one in so many misses adds a copy.
const MISSES_PER_COPY: u32 = 16;

/// The copies of one shard.
#[derive(Default)]
pub(crate) struct StoredVersions {
    /// The oldest comes first.
    copies: VecDeque<VersionBuf>,
    bytes: usize,
    misses: u32,
}

impl StoredVersions {
    /// A row of the engine, with an index if it is often asked for single elements.
    pub(super) fn version<'a>(&'a mut self, row: RowRef<'a>, wanted: &ColumnSet) -> VersionRef<'a> {
        let has_elements = |number| wanted.elements(number).next().is_some();
        if !(ROW_BYTES_MIN..=BYTES_MAX).contains(&row.as_bytes().len())
            || !wanted.iter().any(has_elements)
        {
            return row.into();
        }
        let is_same = |copy: &VersionBuf| copy.row().as_bytes() == row.as_bytes();
        let found = self.copies.iter().position(is_same);
        match found.or_else(|| self.note_miss(row)) {
            Some(at) => self.copies.get(at).map_or(row.into(), VersionBuf::as_ref),
            None => row.into(),
        }
    }

    /// Returns the place of the row's copy, if it has made one.
    fn note_miss(&mut self, row: RowRef<'_>) -> Option<usize> {
        self.misses = (self.misses + 1) % MISSES_PER_COPY;
        if self.misses > 0 {
            return None;
        }
        self.bytes += row.as_bytes().len();
        while self.bytes > BYTES_MAX
            && let Some(oldest) = self.copies.pop_front()
        {
            self.bytes -= oldest.row().as_bytes().len();
        }
        self.copies.push_back(VersionBuf::new(row.to_buf()));
        Some(self.copies.len() - 1)
    }
}

#[cfg(test)]
mod tests {
    use cql_mutation::{CellRef, RowBuf, RowBuilder};
    use cql_schema::ColumnNumber;
    use cql_types::WriteTime;

    use super::*;

    const MAP: ColumnNumber = ColumnNumber(1);

    /// Such rows have one length, and differ only in their last value.
    fn map_that_ends_with(last: u8) -> RowBuf {
        let mut row = RowBuilder::new();
        for key in 0..2_000_u16 {
            let value = [if key == 1_999 { last } else { 0 }; 64];
            row.element(MAP, &key.to_be_bytes(), CellRef::live(WriteTime(1), &value));
        }
        row.finish()
    }

    #[test]
    fn a_row_that_is_often_asked_for_elements_has_one_copy() {
        let (mut stored, mut wanted) = (StoredVersions::default(), ColumnSet::new());
        wanted.insert_element(MAP, &[7, 7]);
        for last in 0..20 {
            let row = map_that_ends_with(last);
            let mut walks = 0;
            for _ in 0..100 {
                let found = stored.version(row.as_ref(), &wanted).row().as_bytes();
                assert!(found == row.as_bytes());
                walks += u32::from(std::ptr::eq(found, row.as_bytes()));
            }
            assert_eq!(walks, MISSES_PER_COPY - 1);
            let held = stored.copies.iter().map(|one| one.row().as_bytes().len());
            assert_eq!(held.sum::<usize>(), stored.bytes);
            assert!(stored.bytes <= BYTES_MAX);
        }
    }

    #[test]
    fn a_row_whose_columns_are_wanted_whole_has_no_copy() {
        let (mut stored, row) = (StoredVersions::default(), map_that_ends_with(0));
        let wanted: ColumnSet = [MAP].into_iter().collect();
        for _ in 0..100 {
            stored.version(row.as_ref(), &wanted);
        }
        assert!(stored.copies.is_empty());
    }
}
