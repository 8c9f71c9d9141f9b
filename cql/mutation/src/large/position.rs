//! The position of a cell in its row.

use std::cmp::Ordering;

use cql_schema::ColumnNumber;

/// A position among the cells of a row: the number of a column, u16 big-endian, then the path of an element or the
/// beginning of one. The empty position is before every cell.
pub type CellPosition = Box<[u8]>;

/// The position of a cell; `path` is empty for that of a simple column and for the beginning of a complex one.
#[must_use]
pub fn cell_position(column: ColumnNumber, path: &[u8]) -> CellPosition {
    [&column.0.to_be_bytes(), path].concat().into()
}

/// How the position of a cell compares to another position.
#[inline]
pub(crate) fn compare(column: ColumnNumber, path: &[u8], position: &[u8]) -> Ordering {
    match position.split_first_chunk::<2>() {
        Some((other, rest)) => (column.0.to_be_bytes(), path).cmp(&(*other, rest)),
        // Only the empty position is shorter than a number.
        None => Ordering::Greater,
    }
}

/// The shortest position that is behind `last` and not behind `next`: parts begin there, and their keys stay short.
pub(super) fn between(last: &[u8], next: &[u8]) -> CellPosition {
    let common = last.iter().zip(next).take_while(|(a, b)| a == b).count();
    let end = next.len().min(common + 1).max(2);
    next.get(..end).unwrap_or(next).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_begins_behind_the_last_cell_of_the_one_before() {
        let position = |column, path: &[u8]| cell_position(ColumnNumber(column), path);
        for (last, next, expected) in [
            (
                position(1, b"abc"),
                position(1, b"abd12345"),
                position(1, b"abd"),
            ),
            (
                position(1, b"abc"),
                position(1, b"abc\0\0"),
                position(1, b"abc\0"),
            ),
            (position(1, b"abc"), position(2, b"xyz"), position(2, b"")),
            (
                position(1, b"abc"),
                position(300, b"xyz"),
                position(300, b""),
            ),
        ] {
            let found = between(&last, &next);
            assert_eq!(found, expected);
            assert!(last < found && found <= next);
        }
    }
}
