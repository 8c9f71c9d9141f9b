//! One version of a long row, with a sparse index of its elements.
//!
//! Elements differ in length, so without an index only a walk over all earlier ones finds one. The index is never stored.

use std::cmp::Ordering;
use std::sync::OnceLock;

use cql_schema::ColumnNumber;
use cql_types::length_u32;

use super::columns::{ColumnRef, Elements};
use super::view::{RowBuf, RowRef};

/// The index has one element for about so many bytes.
const INTERVAL_BYTES: usize = 256;

/// So many bytes of elements are walked without the index.
const WALKED_BYTES_MAX: usize = 4 * INTERVAL_BYTES;

/// The column of an element, and the bytes from its start to the end of that column.
type IndexedElement = (ColumnNumber, u32);

/// It is built by the first seek, so that a row whose elements nobody looks up pays nothing.
type SparseIndex = OnceLock<Box<[IndexedElement]>>;

/// A version that does not change, and so can keep an index from one lookup to the next.
#[derive(Debug)]
pub struct VersionBuf {
    row: RowBuf,
    index: SparseIndex,
}

impl VersionBuf {
    /// The version that has the cells of a row.
    #[must_use]
    pub const fn new(row: RowBuf) -> Self {
        Self {
            row,
            index: OnceLock::new(),
        }
    }

    /// The row of this version.
    #[must_use]
    pub const fn row(&self) -> &RowBuf {
        &self.row
    }

    /// The view of the row and its index.
    #[must_use]
    #[inline]
    pub fn as_ref(&self) -> VersionRef<'_> {
        VersionRef {
            row: self.row.as_ref(),
            index: Some(&self.index),
        }
    }

    /// The most bytes that the index takes once it is built.
    #[must_use]
    pub fn index_bytes_max(&self) -> usize {
        self.row.as_bytes().len() / INTERVAL_BYTES * size_of::<IndexedElement>()
    }

    #[cfg(test)]
    pub(crate) fn is_indexed(&self) -> bool {
        self.index.get().is_some()
    }
}

/// A borrowed version. One that is made from a [`RowRef`] has no index.
#[derive(Debug, Clone, Copy)]
pub struct VersionRef<'a> {
    row: RowRef<'a>,
    index: Option<&'a SparseIndex>,
}

impl<'a> From<RowRef<'a>> for VersionRef<'a> {
    #[inline]
    fn from(row: RowRef<'a>) -> Self {
        Self { row, index: None }
    }
}

impl<'a> VersionRef<'a> {
    /// The row of this version.
    #[must_use]
    #[inline]
    pub const fn row(self) -> RowRef<'a> {
        self.row
    }

    /// Moves `elements`, which are the rest of the column `number` of this row, towards a path and never beyond it.
    pub(crate) fn seek_near(self, number: ColumnNumber, elements: &mut Elements<'_>, path: &[u8]) {
        let (base, rest) = (elements.base_time(), elements.rest());
        let Some(index) = self.index.filter(|_| rest.len() > WALKED_BYTES_MAX) else {
            return;
        };
        let index = index.get_or_init(|| index_of(self.row));
        // It gives `None` for an element that has been passed.
        let elements_at = |left: u32| {
            let bytes = rest.get(rest.len().checked_sub(left as usize)?..)?;
            Some(Elements::new(base, bytes))
        };
        let end = index.partition_point(|(column, left)| match column.cmp(&number) {
            Ordering::Less => true,
            Ordering::Equal => elements_at(*left)
                .is_none_or(|mut there| there.next().is_some_and(|(found, _)| found <= path)),
            Ordering::Greater => false,
        });
        if let Some((column, left)) = end.checked_sub(1).and_then(|at| index.get(at))
            && *column == number
            && let Some(nearer) = elements_at(*left)
        {
            *elements = nearer;
        }
    }
}

fn index_of(row: RowRef<'_>) -> Box<[IndexedElement]> {
    let mut index = Vec::new();
    for (number, column) in row.cells() {
        let ColumnRef::Complex(complex) = column else {
            continue;
        };
        let (mut elements, mut last) = (complex.elements(), complex.body_bytes());
        while elements.next().is_some() {
            let left = elements.rest().len();
            if left > 0 && last - left >= INTERVAL_BYTES {
                index.push((number, length_u32(left)));
                last = left;
            }
        }
    }
    index.into_boxed_slice()
}

#[cfg(test)]
mod tests {
    use cql_types::WriteTime;

    use super::*;
    use crate::row::{CellRef, RowBuilder};

    const MAPS: [ColumnNumber; 2] = [ColumnNumber(1), ColumnNumber(3)];

    /// The keys are even, and the elements differ in length.
    fn two_maps(count: u32) -> VersionBuf {
        let mut row = RowBuilder::new();
        for number in MAPS {
            for key in 0..count {
                let value = vec![7_u8; (key as usize + usize::from(number.0)) % 9];
                let cell = CellRef::live(WriteTime(i64::from(key % 200)), &value);
                row.element(number, &(2 * key).to_be_bytes(), cell);
            }
        }
        VersionBuf::new(row.finish())
    }

    #[test]
    fn the_walk_to_an_element_does_not_grow_with_its_collection() {
        for (count, step) in [(1_000, 1), (10_000, 37), (10_000, 1_001)] {
            let version = two_maps(count);
            for number in MAPS {
                let Some(ColumnRef::Complex(map)) = version.row().as_ref().cell(number) else {
                    panic!("the row has no map")
                };
                let (mut walked, mut onward) = (map.elements(), map.elements());
                for key in (0..2 * count + 2).step_by(step) {
                    let path = key.to_be_bytes();
                    walked.pass_before(Some(&path[..]));
                    let mut fresh = map.elements();
                    for elements in [&mut fresh, &mut onward] {
                        version.as_ref().seek_near(number, elements, &path);
                        let passed = elements.pass_before(Some(&path[..])).len();
                        assert!(passed <= WALKED_BYTES_MAX, "{passed} bytes to {key}");
                        assert_eq!(elements.rest().len(), walked.rest().len(), "{key}");
                    }
                }
            }
            let index = version.index.get().unwrap();
            assert!(size_of_val(&**index) <= version.index_bytes_max());
        }
    }
}
