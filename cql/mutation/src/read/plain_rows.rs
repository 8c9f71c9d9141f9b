//! The usual slice: one source, no filter and no deletions. Its rows are copied in one loop, which decides all else once.

use std::ops::Range;

use cql_types::length_u32;

use super::result::ITEM_ROW;
use super::{ColumnSet, Order, RowSource};
use crate::clustering::Slice;
use crate::codec::put_bytes;

/// Bytes of a row that are as much work as another row.
const BYTES_OF_WORK: usize = 4096;

pub(super) const fn work_of(bytes: usize) -> u64 {
    (bytes / BYTES_OF_WORK) as u64
}

/// Which rows to copy.
pub(super) struct PlainSlice<'a> {
    pub(super) slice: &'a Slice,
    pub(super) order: Order,
    pub(super) wanted: &'a ColumnSet,
    /// The row that reaches this work, or this length of the answer, is the last.
    pub(super) work_max: u64,
    pub(super) bytes_max: u64,
}

#[derive(Default)]
pub(super) struct CopiedRows {
    pub(super) rows: u64,
    pub(super) work: u64,
    /// Where the clustering key of the last one lies in the answer.
    pub(super) last_key: Range<usize>,
}

impl PlainSlice<'_> {
    /// Appends the rows of a source that stands within the slice, while they are plain.
    #[inline]
    pub(super) fn copy<S: RowSource>(
        &self,
        source: &mut S,
        out: &mut Vec<u8>,
    ) -> Result<CopiedRows, S::Error> {
        let (start, end) = (self.slice.start.as_bytes(), self.slice.end.as_bytes());
        let mut copied = CopiedRows::default();
        while let Some((key, row)) = source.current() {
            let is_inside = match self.order {
                Order::Forward => key < end,
                Order::Reverse => key >= start,
            };
            let row_start = out.len();
            out.push(ITEM_ROW);
            put_bytes(out, key);
            let length_at = out.len();
            out.extend_from_slice(&[0; 4]);
            if !(is_inside && row.write_plain(|number| self.wanted.contains(number), out)) {
                out.truncate(row_start);
                break;
            }
            let length = length_u32(out.len() - length_at - 4);
            if let Some(slot) = out.get_mut(length_at..length_at + 4) {
                slot.copy_from_slice(&length.to_le_bytes());
            }
            copied.last_key = length_at - key.len()..length_at;
            copied.rows += 1;
            copied.work += 1 + work_of(row.as_bytes().len());
            source.advance()?;
            if copied.work >= self.work_max || out.len() as u64 >= self.bytes_max {
                break;
            }
        }
        Ok(copied)
    }
}
