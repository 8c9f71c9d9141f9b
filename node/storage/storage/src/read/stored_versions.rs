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
        let has_elements = |number| !wanted.has_whole(number);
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
    use std::sync::Arc;

    use backend::{Factory as _, KeepAll, OpenOptions};
    use backend_memory::{MemoryDisk, MemoryFactory};
    use cql_mutation::{CellRef, ClusteringKey, PART_BYTES, PartitionUpdate, RowBuf, RowBuilder};
    use cql_schema::ColumnNumber;
    use cql_types::{PartitionKey, Space, Token, WriteTime};

    use super::*;
    use crate::commitlog::LogPosition;
    use crate::layout::key::PartitionPrefix;
    use crate::layout::long_keys::Reader;
    use crate::memtable::{Memtable, Origin};
    use crate::read::read_raw_rows;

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
    fn a_raw_read_merges_the_copy_of_the_current_row_with_the_memtables() {
        const ROW: &[u8] = b"row";
        let (space, token) = (Space(1_025), Token(1));
        let key = PartitionKey::from_slice(b"k").unwrap();
        let element = |path: u16, time: i64, value: &[u8]| {
            let (mut row, cell) = (RowBuilder::new(), CellRef::live(WriteTime(time), value));
            row.element(MAP, &path.to_be_bytes(), cell);
            row.finish()
        };
        let mut memtable = Memtable::new(Arc::default(), PART_BYTES, Origin::Replay);
        let update = PartitionUpdate::of_row(ClusteringKey::new(ROW), element(700, 2, b"new"));
        memtable.apply(space, token, key.clone(), update, LogPosition(1));
        let (mut stored, mut wanted) = (StoredVersions::default(), ColumnSet::new());
        for path in [700_u16, 1_999, 5_000] {
            wanted.insert_element(MAP, &path.to_be_bytes());
        }
        let (factory, options) = (
            MemoryFactory::new(MemoryDisk::new()),
            OpenOptions::new("/e"),
        );
        let engine = factory.open(&options, Arc::new(KeepAll)).unwrap();
        let entry = PartitionPrefix::new(space, token, &key).row(ROW);
        for (last, memtables, first) in [
            (1_u8, vec![], element(700, 1, &[0; 64])),
            (2, vec![&memtable], element(700, 2, b"new")),
        ] {
            let (mut ingest, row) = (engine.ingest().unwrap(), map_that_ends_with(last));
            ingest.put(&entry, row.as_bytes()).unwrap();
            ingest.finish().unwrap();
            let expected = first.merged(&element(1_999, 1, &[last; 64]));
            let reader = Reader::new(&*engine);
            for _ in 0..3 * MISSES_PER_COPY {
                let found = read_raw_rows(
                    (space, token, &key),
                    std::iter::once(ROW),
                    1,
                    false,
                    &|| Some(wanted.clone()),
                    &mut stored,
                    (memtables.as_slice(), &reader),
                );
                let found = found.unwrap().unwrap();
                assert_eq!(found.rows[0].1.as_ref(), expected.as_ref());
            }
            assert_eq!(stored.copies.len(), usize::from(last));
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
