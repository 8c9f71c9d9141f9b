//! One row in memory: inline if it is tiny, whole, in a few versions if it is long, or in parts if it is large.

use std::sync::Arc;

use bytes::Bytes;
use cql_mutation::{
    LargeRow, RowBuf, RowMutation, RowParts, RowRef, SHORT_ROW_BYTES, VersionBuf, VersionRef,
    WHOLE_ROW_PARTS_MAX, is_worth_deferring, replaces,
};

use super::row_versions::RowVersions;

/// A row of up to so many bytes needs no allocation. Two values of eight bytes fit.
const INLINE_BYTES: usize = 30;

/// A row of more bytes than this is a large one.
pub(crate) const fn large_row_bytes(part_bytes: usize) -> usize {
    WHOLE_ROW_PARTS_MAX * part_bytes
}

/// The bytes that the allocator takes for `bytes`. It has four size classes for each power of two.
#[inline]
fn allocated_bytes(bytes: usize) -> usize {
    let mask = (bytes.next_power_of_two() / 8).max(16) - 1;
    (bytes + mask) & !mask
}

/// A row that updates are merged into. One that has grown is divided, so that an update does not cost all of it.
#[derive(Debug)]
pub(crate) enum Row {
    Inline(InlineRow),
    Whole(RowBuf),
    Divided(Box<DividedRow>),
}

/// A row that lies beside its key. The allocations of one time series would be scattered among those of all others, so a
/// flush and the freeing of the memtable would miss the TLB at each row.
#[derive(Debug)]
pub(crate) struct InlineRow {
    len: u8,
    bytes: [u8; INLINE_BYTES],
}

impl InlineRow {
    /// `None` if the row does not fit, or parts are so small that it is a large one.
    #[inline]
    fn new(row: RowRef<'_>, part_bytes: usize) -> Option<Self> {
        let row = row.as_bytes();
        if row.len() > INLINE_BYTES || row.len() > large_row_bytes(part_bytes) {
            return None;
        }
        let mut bytes = [0; INLINE_BYTES];
        bytes.get_mut(..row.len())?.copy_from_slice(row);
        let len = u8::try_from(row.len()).ok()?;
        Some(Self { len, bytes })
    }

    #[inline]
    fn row(&self) -> RowRef<'_> {
        RowRef::trusted(self.bytes.get(..usize::from(self.len)).unwrap_or_default())
    }
}

/// These share one box, so that they do not make a [`Row`] larger.
#[derive(Debug)]
pub(crate) enum DividedRow {
    Versions(RowVersions),
    Large(LargeRow),
}

/// The changes of a row on their way into a memtable, owned or borrowed.
pub(super) trait NewRow {
    /// The row of a key that had none.
    fn into_row(self, part_bytes: usize) -> Row;

    /// Merges the changes into the row that is there.
    fn merge_into_row(self, old: &mut Row, part_bytes: usize);
}

impl NewRow for RowBuf {
    fn into_row(self, part_bytes: usize) -> Row {
        Row::new(self, part_bytes)
    }

    fn merge_into_row(self, old: &mut Row, part_bytes: usize) {
        old.merge(self, part_bytes);
    }
}

impl NewRow for &RowMutation<'_> {
    #[inline]
    fn into_row(self, part_bytes: usize) -> Row {
        match InlineRow::new(self.row(), part_bytes) {
            Some(inline) => Row::Inline(inline),
            None => Row::new(self.row().to_buf(), part_bytes),
        }
    }

    #[inline]
    fn merge_into_row(self, old: &mut Row, part_bytes: usize) {
        match old {
            Row::Inline(stored) => {
                *old = if self.replaces(stored.row()) {
                    self.into_row(part_bytes)
                } else {
                    Row::new(RowBuf::merged_by_cell(stored.row(), self.row()), part_bytes)
                };
            }
            Row::Whole(stored) if !defers(self.row(), stored) => {
                self.merge_into(stored);
                if stored.as_bytes().len() > large_row_bytes(part_bytes) {
                    *old = Row::of_large(LargeRow::new(stored.as_ref(), part_bytes));
                } else if let Some(inline) = InlineRow::new(stored.as_ref(), part_bytes) {
                    *old = Row::Inline(inline);
                }
            }
            Row::Whole(_) | Row::Divided(_) => old.merge(self.row().to_buf(), part_bytes),
        }
    }
}

/// Whether a write is kept beside a whole row.
#[inline]
fn defers(new: RowRef<'_>, old: &RowBuf) -> bool {
    old.as_bytes().len() > SHORT_ROW_BYTES && is_worth_deferring(new, old.as_ref())
}

impl Row {
    pub(super) fn new(row: RowBuf, part_bytes: usize) -> Self {
        if row.as_bytes().len() > large_row_bytes(part_bytes) {
            Self::of_large(LargeRow::new(row.as_ref(), part_bytes))
        } else if let Some(inline) = InlineRow::new(row.as_ref(), part_bytes) {
            Self::Inline(inline)
        } else {
            Self::Whole(row)
        }
    }

    fn of_large(large: LargeRow) -> Self {
        Self::Divided(Box::new(DividedRow::Large(large)))
    }

    pub(super) fn merge(&mut self, new: RowBuf, part_bytes: usize) {
        let (bytes, bytes_max) = (new.as_bytes().len(), large_row_bytes(part_bytes));
        match self {
            Self::Inline(old) if bytes <= bytes_max => {
                let merged = if replaces(new.as_ref(), old.row()) {
                    new
                } else {
                    RowBuf::merged_by_cell(old.row(), new.as_ref())
                };
                *self = Self::new(merged, part_bytes);
                return;
            }
            Self::Whole(old) if bytes <= bytes_max => {
                *self = if defers(new.as_ref(), old) && old.as_bytes().len() + bytes <= bytes_max {
                    let versions = RowVersions::new(old.clone(), new);
                    Self::Divided(Box::new(DividedRow::Versions(versions)))
                } else {
                    Self::new(new.into_merged(old), part_bytes)
                };
                return;
            }
            Self::Inline(_) | Self::Whole(_) => {}
            Self::Divided(divided) => match &mut **divided {
                DividedRow::Versions(old) if old.version_bytes() + bytes <= bytes_max => {
                    if old.defers(new.as_ref()) {
                        old.add_version(new);
                    } else {
                        *self = Self::new(new.into_merged(old.whole_row()), part_bytes);
                    }
                    return;
                }
                DividedRow::Versions(_) | DividedRow::Large(_) => {}
            },
        }
        self.change_large(part_bytes, |large| large.merge(new.as_ref()));
    }

    /// Merges a long value in, which is a part already.
    pub(super) fn put(&mut self, cell: Bytes, part_bytes: usize) {
        self.change_large(part_bytes, |large| large.put(cell));
    }

    /// Changes the row as a large one, which it stays.
    fn change_large(&mut self, part_bytes: usize, change: impl FnOnce(&mut LargeRow)) {
        if let Self::Divided(divided) = self
            && let DividedRow::Large(large) = &mut **divided
        {
            return change(large);
        }
        let mut large = LargeRow::new(Self::as_ref(self), part_bytes);
        change(&mut large);
        *self = Self::of_large(large);
    }

    /// The row, or its head if it is large. The first call after a write merges the versions of a long row.
    #[inline]
    pub(crate) fn as_ref(&self) -> RowRef<'_> {
        match self {
            Self::Inline(row) => row.row(),
            Self::Whole(row) => row.as_ref(),
            Self::Divided(divided) => match &**divided {
                DividedRow::Versions(versions) => versions.whole_row().as_ref(),
                DividedRow::Large(large) => large.head().as_ref(),
            },
        }
    }

    /// The versions whose merge is [`Row::as_ref`], for a reader that needs only some cells.
    #[inline]
    pub(crate) fn unmerged(&self) -> impl Iterator<Item = VersionRef<'_>> {
        let (only, versions): (Option<RowRef<'_>>, &[VersionBuf]) = match self {
            Self::Inline(row) => (Some(row.row()), &[]),
            Self::Whole(row) => (Some(row.as_ref()), &[]),
            Self::Divided(divided) => match &**divided {
                DividedRow::Versions(versions) => (None, versions.all_versions()),
                DividedRow::Large(large) => (Some(large.head().as_ref()), &[]),
            },
        };
        let only = only.map(VersionRef::from);
        only.into_iter()
            .chain(versions.iter().map(VersionBuf::as_ref))
    }

    /// Whether it may pay to read only some of its cells.
    #[inline]
    pub(crate) fn is_long(&self) -> bool {
        match self {
            Self::Inline(_) => false,
            Self::Whole(row) => row.as_bytes().len() > SHORT_ROW_BYTES,
            Self::Divided(_) => true,
        }
    }

    /// The parts of a large row.
    #[inline]
    pub(crate) fn parts(&self) -> Option<&Arc<RowParts>> {
        match self {
            Self::Inline(_) | Self::Whole(_) => None,
            Self::Divided(divided) => match &**divided {
                DividedRow::Versions(_) => None,
                DividedRow::Large(large) => Some(large.parts()),
            },
        }
    }

    /// About the bytes that it takes beside its own size.
    #[inline]
    pub(super) fn heap_bytes(&self) -> usize {
        match self {
            Self::Inline(_) => 0,
            Self::Whole(row) => allocated_bytes(row.as_bytes().len()),
            Self::Divided(divided) => size_of::<DividedRow>() + divided.held_bytes(),
        }
    }
}

impl DividedRow {
    fn held_bytes(&self) -> usize {
        match self {
            Self::Versions(versions) => {
                let all = versions.all_versions();
                let lengths = all.iter().map(|one| one.row().as_bytes().len());
                let held = size_of_val(all) + lengths.map(allocated_bytes).sum::<usize>();
                // A reader cannot charge the indexes and the merge that it leaves behind, so those are charged in advance.
                let indexes: usize = all.iter().map(VersionBuf::index_bytes_max).sum();
                held + indexes + allocated_bytes(versions.version_bytes())
            }
            Self::Large(large) => large.heap_bytes(),
        }
    }
}

#[cfg(test)]
mod tests {
    use cql_mutation::{CellRef, Deletion, Liveness, PART_BYTES, RowBuilder};
    use cql_schema::ColumnNumber;
    use cql_types::{Seconds, WriteTime};
    use node_env::{Rng as _, SeededRng};

    use super::*;

    const SET: ColumnNumber = ColumnNumber(1);

    fn set_of(elements: std::ops::Range<u64>, time: i64) -> RowBuf {
        let mut row = RowBuilder::new();
        for element in elements {
            row.element(
                SET,
                &element.to_be_bytes(),
                CellRef::live(WriteTime(time), b""),
            );
        }
        row.finish()
    }

    #[test]
    fn a_row_in_versions_is_the_merge_of_its_writes() {
        for seed in 0..8 {
            let mut rng = SeededRng::new(seed);
            let mut model = set_of(0..400, 0);
            let (mut row, mut most_versions) = (Row::new(model.clone(), PART_BYTES), 0);
            for step in 0..400 {
                let (first, time) = (rng.below(900), step - rng.below(20).cast_signed());
                let (at, path) = (WriteTime(time), first.to_be_bytes());
                let deletion = Deletion {
                    timestamp: at,
                    deleted_at: Seconds(1),
                };
                let mut write = RowBuilder::new();
                let write = match rng.below(200) {
                    0 => write.delete_row(deletion).take(),
                    1 => write.collection_deletion(SET, deletion).take(),
                    2..6 => set_of(first..first + 300, time),
                    6..30 => write.liveness(Liveness::non_expiring(at)).take(),
                    30..60 => write.set(ColumnNumber(0), at, &path).take(),
                    60..90 => write
                        .element(SET, &path, CellRef::tombstone(at, Seconds(1)))
                        .take(),
                    _ => set_of(first..first + 2, time),
                };
                model = model.merged(&write);
                row.merge(write, PART_BYTES);
                most_versions = most_versions.max(row.unmerged().count());
                if step == 399 || rng.below(40) == 0 {
                    let charged = row.heap_bytes();
                    assert_eq!(row.as_ref(), model.as_ref(), "seed {seed}, step {step}");
                    assert_eq!(row.heap_bytes(), charged);
                }
            }
            assert!((2..=5).contains(&most_versions), "{most_versions} versions");
        }
    }

    #[test]
    fn the_bytes_that_a_write_merges_do_not_grow_with_its_row() {
        for elements in [1_000, 10_000] {
            let (mut row, mut merged) = (Row::new(set_of(0..elements, 0), PART_BYTES), 0);
            for element in elements..elements + 3_000 {
                row.merge(set_of(element..element + 1, 1), PART_BYTES);
                // The last version is the one that the write has made.
                merged += row.unmerged().last().unwrap().row().as_bytes().len();
            }
            assert!(merged / 3_000 < 600, "{merged} bytes");
        }
    }

    #[test]
    fn a_row_in_versions_becomes_large() {
        let mut row = Row::new(set_of(0..300, 0), 1_000);
        for element in 300..500 {
            row.merge(set_of(element..element + 1, 1), 1_000);
        }
        let parts = row.parts().unwrap();
        for element in 0..500_u64 {
            let position = cql_mutation::cell_position(SET, &element.to_be_bytes());
            assert_eq!(parts.next_cell(&position), Some(position.clone()));
        }
    }

    #[test]
    fn large_rows_cost_others_nothing() {
        assert_eq!(size_of::<Row>(), INLINE_BYTES + 2);
    }

    #[test]
    fn a_row_needs_no_allocation_while_it_is_tiny() {
        let write = |time: i64, bytes: usize| {
            let (mut row, at) = (RowBuilder::new(), WriteTime(time));
            row.liveness(Liveness::non_expiring(at));
            row.set(ColumnNumber(0), at, &[1; 8]);
            row.set(ColumnNumber(1), at, &vec![2; bytes]);
            row.finish()
        };
        let mut model = write(1, 8);
        let mut row = Row::new(model.clone(), PART_BYTES);
        // The write time and the length of a value, and whether the row is inline afterwards.
        for (time, bytes, is_inline) in [(3, 9, true), (2, 50, true), (4, 10, false), (5, 0, true)]
        {
            model = model.merged(&write(time, bytes));
            row.merge(write(time, bytes), PART_BYTES);
            assert_eq!(row.as_ref(), model.as_ref());
            assert_eq!(row.heap_bytes() == 0, is_inline);
            assert_eq!(row.unmerged().count(), 1);
        }
    }

    #[test]
    fn a_row_counts_with_its_size_class() {
        let classes = [1, 64, 65, 200, 1_024, 1_025].map(allocated_bytes);
        assert_eq!(classes, [16, 64, 80, 224, 1_024, 1_280]);
    }

    #[test]
    fn a_row_is_large_from_its_size_on() {
        let of = |column, bytes: usize| {
            let mut row = RowBuilder::new();
            row.set(ColumnNumber(column), WriteTime(1), &vec![7; bytes]);
            row.finish()
        };
        let mut row = Row::new(of(0, 200), 100);
        assert!(row.parts().is_none());
        row.merge(of(1, 300), 100);
        assert!(row.parts().is_some() && row.as_ref().is_head());
        assert!((500..1000).contains(&row.heap_bytes()));
        assert!(Row::new(of(0, 500), 100).parts().is_some());
    }
}
