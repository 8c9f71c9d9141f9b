//! Extracts long values from their row without a copy, for the memtable.
//!
//! ```text
//! row     cells before │ head, length │ value ···························· │ cells behind
//! part    ┌ front of a row of one cell │ value ···························· │    in the same memory
//! ```
//!
//! The value is the last thing in a row that has nothing but its cell, and what lies before it in its old row has room for
//! the front of the new one.

use std::ops::Range;

use bytes::Bytes;

use super::head::row_of_head;
use super::split::{CellWriter, PositionedCell, cells, size};
use crate::codec::put_varint;
use crate::row::{CellValue, Header, RowBuf, RowRef, RowWriter};

/// The bytes of a row of one cell up to its value, which has so many bytes.
fn front((number, path, cell): &PositionedCell<'_>, value_bytes: usize) -> Vec<u8> {
    let mut out = Vec::new();
    let mut writer = RowWriter::new(Header::default());
    let cell = cell.with_value(CellValue::Live(&[]));
    match path {
        None => writer.cell(*number, &cell, &mut out),
        Some(path) => {
            writer.open_complex(*number, None, cell.timestamp, &mut out);
            writer.element(path, &cell, &mut out);
        }
    }
    // The length of nothing is one byte.
    out.pop();
    put_varint(&mut out, value_bytes as u64);
    writer.finish_before(value_bytes, &mut out);
    out
}

/// A value that makes up most of its row.
struct DominantValue<'a> {
    cell: PositionedCell<'a>,
    /// Where it lies in the row.
    value: Range<usize>,
    /// The part that it becomes, up to the value.
    front: Vec<u8>,
}

/// In a row of more than `row_bytes`, the value that has more than three quarters of them.
fn longest(row: RowRef<'_>, row_bytes: usize) -> Option<DominantValue<'_>> {
    let bytes = row.as_bytes();
    if bytes.len() <= row_bytes {
        return None;
    }
    let mut before = 0;
    let cell = cells(row)
        .take_while(|cell| {
            let is_possible = before <= bytes.len() / 4;
            before += size(cell);
            is_possible
        })
        .find(|(_, _, cell)| {
            matches!(cell.value, CellValue::Live(value) if value.len() > bytes.len() / 4 * 3)
        })?;
    let CellValue::Live(value) = cell.2.value else {
        return None;
    };
    let start = value.as_ptr().addr() - bytes.as_ptr().addr();
    let front = front(&cell, value.len());
    (front.len() <= start).then(|| DominantValue {
        cell,
        value: start..start + value.len(),
        front,
    })
}

/// Where the value lies that [`take_long`] takes out of a row.
pub(crate) fn long_value(row: RowRef<'_>, row_bytes: usize) -> Option<Range<usize>> {
    longest(row, row_bytes).map(|longest| longest.value)
}

/// Takes the value out that makes up most of a row of more than `row_bytes`: as a part that has only its cell, in the
/// memory of the row. The row keeps all else. Costs a copy of that. Answers the length of the value, too.
pub(crate) fn take_long(row: &mut RowBuf, row_bytes: usize) -> Option<(Bytes, usize)> {
    let DominantValue { cell, value, front } = longest(row.as_ref(), row_bytes)?;
    let mut others = CellWriter::default();
    for other in cells(row.as_ref()) {
        if (other.0, other.1) != (cell.0, cell.1) {
            others.put(Header::default(), other);
        }
    }
    let others = RowBuf::from_written(others.finish(Header::default()));
    let rest = row_of_head(row.as_ref()).merged(&others);
    let mut bytes = std::mem::replace(row, rest).into_bytes();
    let start = value.start - front.len();
    if let Some(before) = bytes.get_mut(start..value.start) {
        before.copy_from_slice(&front);
    }
    let part = Bytes::from(bytes).slice(start..value.end);
    Some((part, value.len()))
}
