//! Extracts long values from their row without a copy, for the memtable.
//!
//! ```text
//! row     cells before │ head, length │ value ···························· │ cells behind
//! part    ┌ front of a row of one cell │ value ···························· │    in the same memory
//! ```
//!
//! The value is the last thing in a row that has nothing but its cell, and what lies before it in its old row has room for
//! the front of the new one. A long path has its cell behind it, so it is copied once, into its part.

use std::ops::Range;

use bytes::Bytes;

use super::head::row_of_head;
use super::split::{CellWriter, PositionedCell, cells, only_cell, size};
use crate::codec::put_varint;
use crate::row::{CellValue, Header, RowBuf, RowRef, RowWriter};
use crate::view::liveness::LIVENESS;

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

/// In a row of more than `row_bytes`, the element whose path has more than three quarters of them, and where that lies.
fn longest_path(row: RowRef<'_>, row_bytes: usize) -> Option<(PositionedCell<'_>, Range<usize>)> {
    let bytes = row.as_bytes();
    if bytes.len() <= row_bytes {
        return None;
    }
    let cell = cells(row).find(|(number, path, _)| {
        *number != LIVENESS && path.is_some_and(|path| path.len() > bytes.len() / 4 * 3)
    })?;
    let path = cell.1?;
    let start = path.as_ptr().addr() - bytes.as_ptr().addr();
    Some((cell, start..start + path.len()))
}

/// Where the value or path lies that [`take_long`] takes out of a row.
pub(crate) fn long_value(row: RowRef<'_>, row_bytes: usize) -> Option<Range<usize>> {
    match longest(row, row_bytes) {
        Some(longest) => Some(longest.value),
        None => longest_path(row, row_bytes).map(|(_, path)| path),
    }
}

/// Takes the value or path out that makes up most of a row of more than `row_bytes`: as a part that has only its cell.
/// The row keeps all else. Costs a copy of that. Answers the value or path too, in the memory of the part.
pub(crate) fn take_long(row: &mut RowBuf, row_bytes: usize) -> Option<(Bytes, Bytes)> {
    let Some(DominantValue { cell, value, front }) = longest(row.as_ref(), row_bytes) else {
        return take_long_path(row, row_bytes);
    };
    let rest = without(row.as_ref(), &cell);
    let mut bytes = std::mem::replace(row, rest).into_bytes();
    let start = value.start - front.len();
    if let Some(before) = bytes.get_mut(start..value.start) {
        before.copy_from_slice(&front);
    }
    let bytes = Bytes::from(bytes);
    Some((bytes.slice(start..value.end), bytes.slice(value)))
}

fn take_long_path(row: &mut RowBuf, row_bytes: usize) -> Option<(Bytes, Bytes)> {
    let (cell, _) = longest_path(row.as_ref(), row_bytes)?;
    let mut part = CellWriter::default();
    part.put(Header::default(), cell);
    let part = Bytes::from(part.finish(Header::default()));
    let Some((_, Some(path), _)) = only_cell(RowRef::trusted(&part)) else {
        unreachable!("the part of an element has lost it");
    };
    let path = part.slice_ref(path);
    *row = without(row.as_ref(), &cell);
    Some((part, path))
}

/// A copy of a row without one of its cells.
fn without(row: RowRef<'_>, cell: &PositionedCell<'_>) -> RowBuf {
    let mut others = CellWriter::default();
    for other in cells(row) {
        if (other.0, other.1) != (cell.0, cell.1) {
            others.put(Header::default(), other);
        }
    }
    let others = RowBuf::from_written(others.finish(Header::default()));
    row_of_head(row).merged(&others)
}
