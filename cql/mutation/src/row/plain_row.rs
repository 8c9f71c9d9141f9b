//! A row as one INSERT or UPDATE writes it: all cells are simple and live, and share one write time
//! and one expiry. A reader sees each of them as it is stored, so none of them is decoded.

use cql_schema::ColumnNumber;
use cql_types::Seconds;

use super::format::{
    FLAG_MARKER, FLAG_MARKER_EXPIRES, HEAD_KIND_SHIFT, HEAD_SKIP_MASK, KIND_EXPIRING, KIND_LIVE,
    ROW_FORMAT,
};
use super::view::RowRef;
use super::write::HEADER_BYTES;
use crate::codec::varint_len;

const FLAGS_EXPIRING: u8 = FLAG_MARKER | FLAG_MARKER_EXPIRES;

/// A row whose cells are all live, and have the same layout.
#[derive(Debug, Clone, Copy)]
pub struct PlainRow<'a> {
    columns: &'a [u8],
    /// The bytes between the head of a cell and its length.
    expiry_bytes: usize,
}

/// A plain row, and what a read returns of it.
#[derive(Clone, Copy)]
pub(crate) struct WantedCells<'a> {
    pub(crate) row: PlainRow<'a>,
    /// The length of the row with only the wanted columns.
    pub(crate) bytes: usize,
    /// Where the last wanted column ends in the stored row.
    end: usize,
}

/// Finds the values of a [`PlainRow`]. Ascending columns cost one walk in all.
#[derive(Debug)]
pub struct PlainValues<'a> {
    row: PlainRow<'a>,
    rest: &'a [u8],
    next_number: u32,
}

impl<'a> PlainRow<'a> {
    /// Returns `None` unless the row is plain at second `now`.
    #[must_use]
    #[inline(always)]
    pub fn of(row: RowRef<'a>, now: Seconds) -> Option<Self> {
        Some(WantedCells::of(row, now, |_| true)?.row)
    }

    /// A cursor before the first column.
    #[must_use]
    #[inline]
    pub const fn values(self) -> PlainValues<'a> {
        PlainValues {
            row: self,
            rest: self.columns,
            next_number: 0,
        }
    }
}

impl<'a> PlainValues<'a> {
    /// The value of a column, or `None` if the row has none.
    #[inline(always)]
    pub fn find(&mut self, ColumnNumber(number): ColumnNumber) -> Option<&'a [u8]> {
        let number = u32::from(number);
        if number < self.next_number {
            (self.rest, self.next_number) = (self.row.columns, 0);
        }
        loop {
            let (head, body) = self.rest.split_first()?;
            let found = self.next_number + u32::from(head & HEAD_SKIP_MASK);
            if found > number {
                return None;
            }
            let (value, rest) = split_value(body.get(self.row.expiry_bytes..)?)?;
            (self.rest, self.next_number) = (rest, found + 1);
            if found == number {
                return Some(value);
            }
        }
    }
}

impl<'a> WantedCells<'a> {
    /// Returns `None` unless the row is plain at second `now`, and has a marker or a wanted cell.
    #[inline(always)]
    pub(crate) fn of(
        row: RowRef<'a>,
        now: Seconds,
        is_wanted: impl Fn(ColumnNumber) -> bool,
    ) -> Option<Self> {
        let bytes = row.as_bytes();
        match bytes.split_first_chunk::<HEADER_BYTES>()? {
            ([ROW_FORMAT, flags @ (0 | FLAG_MARKER), ..], columns) => {
                let cells = Self::walk(HEADER_BYTES, columns, &[], is_wanted)?;
                (*flags == FLAG_MARKER || cells.bytes > HEADER_BYTES).then_some(cells)
            }
            ([ROW_FORMAT, FLAGS_EXPIRING, ..], _) => Self::of_expiring(row, now, is_wanted),
            _ => None,
        }
    }

    #[inline(never)]
    fn of_expiring(
        row: RowRef<'a>,
        now: Seconds,
        is_wanted: impl Fn(ColumnNumber) -> bool,
    ) -> Option<Self> {
        let front = row.front()?;
        if !front.liveness?.is_live(now) {
            return None;
        }
        let columns = front.columns.rest();
        let front_bytes = row.as_bytes().len() - columns.len();
        // A cell with the marker's write time and the same bytes here expires with the marker.
        let expiry = row.as_bytes().get(HEADER_BYTES..front_bytes)?;
        Self::walk(front_bytes, columns, expiry, is_wanted)
    }

    #[inline(always)]
    fn walk(
        front_bytes: usize,
        columns: &'a [u8],
        expiry: &[u8],
        is_wanted: impl Fn(ColumnNumber) -> bool,
    ) -> Option<Self> {
        let kind = if expiry.is_empty() {
            KIND_LIVE
        } else {
            KIND_EXPIRING
        };
        let (mut rest, mut bytes, mut unwanted_tail) = (columns, front_bytes, columns.len());
        let (mut next_number, mut next_wanted) = (0_u32, 0_u32);
        while let Some((head, body)) = rest.split_first() {
            let skipped = head ^ (kind << HEAD_KIND_SHIFT);
            let (own_expiry, body) = body.split_at_checked(expiry.len())?;
            // These are a few bytes, for which a call of `memcmp` is too slow.
            if skipped >= HEAD_SKIP_MASK || own_expiry.iter().zip(expiry).any(|(a, b)| a != b) {
                return None;
            }
            let (_, after) = split_value(body)?;
            let number = next_number + u32::from(skipped);
            next_number = number + 1;
            if is_wanted(ColumnNumber(u16::try_from(number).ok()?)) {
                bytes += rest.len() - after.len();
                // Without the columns before it, its number may no longer fit into its head.
                if let Some(far) = (number - next_wanted).checked_sub(HEAD_SKIP_MASK.into()) {
                    bytes += varint_len(far.into());
                }
                (next_wanted, unwanted_tail) = (next_number, after.len());
            }
            rest = after;
        }
        Some(Self {
            row: PlainRow {
                columns,
                expiry_bytes: expiry.len(),
            },
            bytes,
            end: front_bytes + columns.len() - unwanted_tail,
        })
    }

    /// The row with only the wanted columns, if that is the beginning of `stored`, the row that
    /// these cells are of.
    #[inline(always)]
    pub(crate) fn prefix(self, stored: RowRef<'_>) -> Option<&[u8]> {
        // A column that is left out takes more bytes than it adds to the number of the next one.
        let prefix = stored.as_bytes().get(..self.end);
        prefix.filter(|_| self.bytes == self.end)
    }
}

/// Splits off a value of less than 16 KiB behind its length.
#[inline(always)]
fn split_value(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    match *bytes {
        [length @ 0..0x80, ref rest @ ..] => rest.split_at_checked(length.into()),
        [low, high @ 0..0x80, ref rest @ ..] => {
            rest.split_at_checked(usize::from(low & 0x7f) | (usize::from(high) << 7))
        }
        _ => None,
    }
}
