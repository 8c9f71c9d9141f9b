//! The position of a cell in its row.

use std::cmp::Ordering;

use cql_schema::ColumnNumber;

/// A position among the cells of a row: the number of a column, u16 big-endian, then the path of an element or the
/// beginning of one. The empty position is before every cell.
pub type CellPosition = Box<[u8]>;

/// The position of a cell without a copy of its path, which may have megabytes. It orders as a [`CellPosition`] does.
pub(super) type PositionRef<'a> = (ColumnNumber, &'a [u8]);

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
pub(super) fn between(last: PositionRef<'_>, next: PositionRef<'_>) -> CellPosition {
    let (column, path) = next;
    if last.0 != column {
        return cell_position(column, &[]);
    }
    let common = last.1.iter().zip(path).take_while(|(a, b)| a == b).count();
    cell_position(column, path.get(..=common).unwrap_or(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(column: u16, path: &[u8]) -> PositionRef<'_> {
        (ColumnNumber(column), path)
    }

    fn owned((column, path): PositionRef<'_>) -> CellPosition {
        cell_position(column, path)
    }

    #[test]
    fn a_part_begins_behind_the_last_cell_of_the_one_before() {
        for (last, next, expected) in [
            (at(1, b"abc"), at(1, b"abd12345"), at(1, b"abd")),
            (at(1, b"abc"), at(1, b"abc\0\0"), at(1, b"abc\0")),
            (at(1, b""), at(1, b"abc"), at(1, b"a")),
            (at(1, b"abc"), at(2, b"xyz"), at(2, b"")),
            (at(1, b"abc"), at(300, b"xyz"), at(300, b"")),
        ] {
            let found = between(last, next);
            assert_eq!(found, owned(expected));
            assert!(owned(last) < found && found <= owned(next));
        }
    }

    #[test]
    fn borrowed_positions_order_as_owned_ones() {
        let all = [
            at(1, b""),
            at(1, b"a"),
            at(1, b"a\0"),
            at(255, b"z"),
            at(256, b""),
        ];
        for a in all {
            for b in all {
                assert_eq!(a.cmp(&b), owned(a).cmp(&owned(b)));
            }
        }
    }
}
