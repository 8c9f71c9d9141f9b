//! One row in memory: whole, or in parts if it is large.

use std::sync::Arc;

use bytes::Bytes;
use cql_mutation::{LargeRow, RowBuf, RowMutation, RowParts, RowRef, WHOLE_ROW_PARTS_MAX};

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

/// A row that updates are merged into. One that has grown large costs an update only the parts that it touches.
#[derive(Debug)]
pub(crate) enum Row {
    Whole(RowBuf),
    Large(Box<LargeRow>),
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
        Row::new(self.row().to_buf(), part_bytes)
    }

    #[inline]
    fn merge_into_row(self, old: &mut Row, part_bytes: usize) {
        match old {
            Row::Whole(stored) => {
                self.merge_into(stored);
                if stored.as_bytes().len() > large_row_bytes(part_bytes) {
                    *old = Row::Large(Box::new(LargeRow::new(stored.as_ref(), part_bytes)));
                }
            }
            Row::Large(large) => large.merge(self.row()),
        }
    }
}

impl Row {
    pub(super) fn new(row: RowBuf, part_bytes: usize) -> Self {
        if row.as_bytes().len() > large_row_bytes(part_bytes) {
            Self::Large(Box::new(LargeRow::new(row.as_ref(), part_bytes)))
        } else {
            Self::Whole(row)
        }
    }

    pub(super) fn merge(&mut self, new: RowBuf, part_bytes: usize) {
        match self {
            Self::Whole(old) if new.as_bytes().len() <= large_row_bytes(part_bytes) => {
                *self = Self::new(new.into_merged(old), part_bytes);
            }
            Self::Whole(old) => {
                let mut large = LargeRow::new(old.as_ref(), part_bytes);
                large.merge(new.as_ref());
                *self = Self::Large(Box::new(large));
            }
            Self::Large(large) => large.merge(new.as_ref()),
        }
    }

    /// Merges a long value in, which is a part already.
    pub(super) fn put(&mut self, cell: Bytes, part_bytes: usize) {
        match self {
            Self::Whole(old) => {
                let mut large = LargeRow::new(old.as_ref(), part_bytes);
                large.put(cell);
                *self = Self::Large(Box::new(large));
            }
            Self::Large(large) => large.put(cell),
        }
    }

    /// The row, or its head if it is large.
    #[inline]
    pub(crate) fn as_ref(&self) -> RowRef<'_> {
        match self {
            Self::Whole(row) => row.as_ref(),
            Self::Large(large) => large.head().as_ref(),
        }
    }

    /// The parts of a large row.
    #[inline]
    pub(crate) fn parts(&self) -> Option<&Arc<RowParts>> {
        match self {
            Self::Whole(_) => None,
            Self::Large(large) => Some(large.parts()),
        }
    }

    /// About the bytes that it takes beside its own size.
    pub(super) fn heap_bytes(&self) -> usize {
        match self {
            Self::Whole(row) => allocated_bytes(row.as_bytes().len()),
            Self::Large(large) => size_of::<LargeRow>() + large.heap_bytes(),
        }
    }
}

#[cfg(test)]
mod tests {
    use cql_mutation::RowBuilder;
    use cql_schema::ColumnNumber;
    use cql_types::WriteTime;

    use super::*;

    #[test]
    fn large_rows_cost_others_nothing() {
        assert_eq!(size_of::<Row>(), size_of::<RowBuf>());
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
