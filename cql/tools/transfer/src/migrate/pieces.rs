//! Divides a row among statements and requests.
//!
//! A stored row can have grown over many writes, and so exceed the limits of one mutation, batch or transaction.

use crate::request::BATCH_BYTES;
use crate::source::Cell;

pub(super) const BATCH_STATEMENTS: usize = 100;
/// The cells of one statement. A transaction may write 1 MiB, which includes its index entries, views and CDC log.
pub(super) const STATEMENT_BYTES: usize = 256 << 10;
/// What a mutation may have by default. A correction of a list is first tried in requests of this size.
pub(super) const MUTATION_BYTES: usize = 16 << 20;
/// About what a server stores with each cell. It also keeps a statement below the guardrail of 20,000 elements.
const CELL_BYTES: usize = 16;

pub(super) const fn stored_bytes(cell: &Cell) -> usize {
    CELL_BYTES + cell.path.len() + cell.value.len()
}

/// Consecutive items, within the limits unless an item exceeds them alone.
fn bounded<T>(
    mut rest: &[T],
    (count_max, bytes_max): (usize, usize),
    bytes: impl Fn(&T) -> usize,
) -> impl Iterator<Item = &[T]> {
    std::iter::from_fn(move || {
        let mut sum = 0;
        let fitting = rest.iter().take(count_max).take_while(|item| {
            sum += bytes(item);
            sum <= bytes_max
        });
        let len = fitting.count().max(1);
        rest.split_off(..len)
    })
}

/// The cells of one column for each statement.
pub(super) fn statements(cells: &[Cell]) -> impl Iterator<Item = &[Cell]> {
    bounded(cells, (usize::MAX, STATEMENT_BYTES), stored_bytes)
}

/// The statements of each request, with their bound values.
pub(super) fn requests<T>(writes: &[(T, Vec<u8>)]) -> impl Iterator<Item = &[(T, Vec<u8>)]> {
    bounded(writes, (BATCH_STATEMENTS, BATCH_BYTES), |(_, values)| {
        values.len()
    })
}

/// The requests for statements with their texts. A `DELETE` takes the next one along, which may restore what it removes.
pub(super) fn corrections<T: AsRef<str>>(
    mut rest: &[(T, Vec<u8>)],
    bytes_max: usize,
) -> impl Iterator<Item = &[(T, Vec<u8>)]> {
    std::iter::from_fn(move || {
        let limits = (BATCH_STATEMENTS, bytes_max);
        let len = match bounded(rest, limits, |(_, values)| values.len()).next()? {
            [(text, _)] if text.as_ref().starts_with("DELETE") => rest.len().min(2),
            fitting => fitting.len(),
        };
        rest.split_off(..len)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_item_above_the_limit_goes_alone_and_none_is_lost() {
        let pieces = Vec::from_iter(bounded(&[1, 1, 1, 1, 9, 2, 3, 1], (3, 5), |item| *item));
        assert_eq!(pieces, [&[1, 1, 1][..], &[1], &[9], &[2, 3], &[1]]);
        assert_eq!(statements(&[]).count(), 0);
    }

    #[test]
    fn the_deletion_of_a_list_goes_with_its_first_piece() {
        let writes = [("DELETE", 1), ("UPDATE", 9), ("UPDATE", 9), ("DELETE", 1)];
        let writes = writes.map(|(text, bytes)| (text, vec![0; bytes]));
        let lens = |bytes_max| Vec::from_iter(corrections(&writes, bytes_max).map(<[_]>::len));
        assert_eq!(lens(5), [2, 1, 1]);
        assert_eq!(lens(20), [4]);
    }
}
