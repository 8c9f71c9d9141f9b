//! The usual row, as an INSERT without TTL writes it: a reader sees all of it, so its columns are copied as they lie.

use cql_schema::ColumnNumber;
use cql_types::WriteTime;

use super::columns::RawColumns;
use super::format::{FLAG_MARKER, ROW_FORMAT};
use super::view::RowRef;
use super::write::{HEADER_BYTES, put_head};
use crate::codec::Reader;

impl RowRef<'_> {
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
