//! The usual row, as an INSERT without TTL writes it: a reader sees all of it, so its columns are copied as they lie.

use cql_schema::ColumnNumber;
use cql_types::WriteTime;

use super::cell::Liveness;
use super::columns::{RawColumns, split_plain};
use super::format::{FLAG_MARKER, HEAD_SKIP_MASK, ROW_FORMAT};
use super::front::narrow_base;
use super::view::{RowBuf, RowRef};
use super::write::{HEADER_BYTES, Header, RowWriter, put_head};
use crate::codec::Reader;

impl<'a> RowRef<'a> {
    /// Gives each column's value to `visit`, as long as all is short and of the marker's write time.
    /// Returns whether that was the whole row.
    #[inline(always)]
    pub fn plain_values(self, mut visit: impl FnMut(ColumnNumber, &'a [u8])) -> bool {
        let Some(([ROW_FORMAT, FLAG_MARKER, ..], mut rest)) =
            self.as_bytes().split_first_chunk::<HEADER_BYTES>()
        else {
            return false;
        };
        let mut next_number = 0;
        while let Some((number, [_length, value @ ..], after)) = split_plain(rest, next_number) {
            (rest, next_number) = (after, u32::from(number) + 1);
            visit(ColumnNumber(number), value);
        }
        rest.is_empty()
    }

    /// The one write time of the usual row, and a bit for each of its columns; `None` also if they do not fit.
    #[must_use]
    #[inline]
    pub fn plain_columns(self) -> Option<(WriteTime, u64)> {
        let (header, mut rest) = self.as_bytes().split_first_chunk::<HEADER_BYTES>()?;
        let [ROW_FORMAT, FLAG_MARKER, base @ ..] = *header else {
            return None;
        };
        // Every write walks its row here, and the row that it replaces. So this loop does the work
        // of `split_plain` with one check of the column numbers, at the end.
        let (mut columns, mut next_number) = (0_u64, 0_u64);
        while let [head @ 0..HEAD_SKIP_MASK, length @ 0..0x80, after @ ..] = rest {
            rest = after.get(usize::from(*length)..)?;
            next_number += u64::from(*head);
            columns |= 1 << (next_number % 64);
            next_number += 1;
        }
        (rest.is_empty() && next_number <= 64).then(|| (narrow_base(base), columns))
    }

    /// A copy with another write time, if the row has only one and nothing in it is deleted, expiring or a collection.
    /// Only the header holds that time, so no cell is encoded again.
    pub(crate) fn retime_plain(
        self,
        retime: impl FnOnce(WriteTime) -> WriteTime,
    ) -> Option<RowBuf> {
        let (header, columns) = self.as_bytes().split_first_chunk::<HEADER_BYTES>()?;
        let [ROW_FORMAT, flags @ (0 | FLAG_MARKER), base @ ..] = *header else {
            return None;
        };
        let has_marker = flags == FLAG_MARKER;
        let has_time = has_marker || !columns.is_empty();
        let mut raw = RawColumns::new(WriteTime(0), Reader::new(columns));
        if !has_time || raw.any(|column| column.kind != 0) {
            return None;
        }
        let time = retime(narrow_base(base));
        let header = Header {
            liveness: has_marker.then_some(Liveness::non_expiring(time)),
            ..Header::default()
        };
        let mut out = Vec::with_capacity(self.as_bytes().len());
        RowWriter::begin(header, time, &mut out);
        out.extend_from_slice(columns);
        Some(RowBuf::from_written(out))
    }

    /// Appends the row with only the wanted columns, if it has a marker and nothing in it is deleted, expiring or a collection.
    /// Otherwise it appends nothing, and returns `false`.
    #[inline]
    pub(crate) fn write_plain(
        self,
        is_wanted: impl Fn(ColumnNumber) -> bool,
        out: &mut Vec<u8>,
    ) -> bool {
        let bytes = self.as_bytes();
        let Some(([ROW_FORMAT, FLAG_MARKER, ..], columns)) =
            bytes.split_first_chunk::<HEADER_BYTES>()
        else {
            return false;
        };
        // Times are not looked at, so any base does.
        let mut columns = RawColumns::new(WriteTime(0), Reader::new(columns));
        // Up to the first unwanted column, all is copied at once.
        let (mut front, mut next_number) = (HEADER_BYTES, 0);
        while let Some(column) = columns.next() {
            if !column.is_non_expiring() {
                return false;
            }
            if !is_wanted(column.number) {
                break;
            }
            front = bytes.len() - columns.rest_len();
            next_number = u32::from(column.number.0) + 1;
        }
        let start = out.len();
        out.extend_from_slice(bytes.get(..front).unwrap_or_default());
        if columns.rest_len() == 0 {
            return true;
        }
        for column in columns {
            if !column.is_non_expiring() {
                out.truncate(start);
                return false;
            }
            if is_wanted(column.number) {
                put_head(&mut next_number, column.number, column.kind, out);
                out.extend_from_slice(column.bytes);
            }
        }
        true
    }
}
