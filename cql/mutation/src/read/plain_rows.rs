//! The usual slice: one source, no filter and no deletions. Its rows are copied in one loop, which decides all else once.

use std::ops::Range;

use cql_types::{Seconds, length_u32};

use super::result::{ITEM_ROW, put_row};
use super::{ColumnSet, Order, RowSource};
use crate::clustering::Slice;
use crate::codec::put_bytes;
use crate::row::{RowRef, WantedCells};

/// Bytes of a row that are as much work as another row.
const BYTES_OF_WORK: usize = 4096;

#[inline]
pub(super) const fn work_of(bytes: usize) -> u64 {
    (bytes / BYTES_OF_WORK) as u64
}

/// Which rows to copy.
pub(super) struct PlainSlice<'a> {
    pub(super) slice: &'a Slice,
    pub(super) order: Order,
    pub(super) wanted: &'a ColumnSet,
    pub(super) now: Seconds,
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
        source.take_while(
            #[inline(always)]
            |key, row| {
                let is_full = copied.work >= self.work_max || out.len() as u64 >= self.bytes_max;
                let is_inside = match self.order {
                    Order::Forward => is_before(key, end),
                    Order::Reverse => !is_before(key, start),
                };
                if is_full && copied.rows > 0 || !is_inside {
                    return false;
                }
                let Some(key_end) = self.write(key, row, out) else {
                    return false;
                };
                copied.last_key = key_end - key.len()..key_end;
                copied.rows += 1;
                copied.work += 1 + work_of(row.as_bytes().len());
                true
            },
        )?;
        Ok(copied)
    }

    /// Returns where the key ends in `out`; `None`, and nothing is written, if the row is not plain.
    #[inline(always)]
    fn write(&self, key: &[u8], row: RowRef<'_>, out: &mut Vec<u8>) -> Option<usize> {
        let cells = WantedCells::of(row, self.now, |number| self.wanted.contains(number));
        let Some(prefix) = cells.and_then(|cells| cells.prefix(row)) else {
            return self.write_by_column(key, row, out);
        };
        put_row(out, key, prefix);
        Some(out.len() - prefix.len() - size_of::<u32>())
    }

    #[inline(never)]
    fn write_by_column(&self, key: &[u8], row: RowRef<'_>, out: &mut Vec<u8>) -> Option<usize> {
        let row_start = out.len();
        out.push(ITEM_ROW);
        put_bytes(out, key);
        let length_at = out.len();
        out.extend_from_slice(&[0; 4]);
        if !row.write_plain(|number| self.wanted.contains(number), out) {
            out.truncate(row_start);
            return None;
        }
        let length = length_u32(out.len() - length_at - 4);
        if let Some(slot) = out.get_mut(length_at..length_at + 4) {
            slot.copy_from_slice(&length.to_le_bytes());
        }
        Some(length_at)
    }
}

/// The first byte tells a key from the start or end of its partition, which spares the call that compares the rest.
#[inline(always)]
fn is_before(key: &[u8], position: &[u8]) -> bool {
    match (key.first(), position.first()) {
        (_, None) => false,
        (Some(a), Some(b)) if a != b => a < b,
        _ => key < position,
    }
}
