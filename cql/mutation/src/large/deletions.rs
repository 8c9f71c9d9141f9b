//! Shadowing of a row's parts by the deletions in its head.

use cql_schema::ColumnNumber;
use cql_types::WriteTime;

use super::split::{CellWriter, PositionedCell, cells};
use crate::merge::Shadowed;
use crate::row::{Header, RowBuf, RowRef};

/// Removes from a part of a large row the cells that the deletions of its head shadow.
#[must_use]
pub fn shadow_part(part: RowRef<'_>, head: RowRef<'_>) -> Shadowed {
    Deletions::of(head).shadow_all(part)
}

/// The deletions of a head, for looking at cells one by one.
#[derive(Debug, Clone)]
pub(crate) struct Deletions {
    row: Option<WriteTime>,
    /// Ascending by column.
    columns: Vec<(ColumnNumber, WriteTime)>,
}

impl Deletions {
    pub(crate) fn of(head: RowRef<'_>) -> Self {
        let columns = head.collection_deletions();
        Self {
            row: head.deletion().map(|deletion| deletion.timestamp),
            columns: columns
                .map(|(number, deletion)| (number, deletion.timestamp))
                .collect(),
        }
    }

    /// Adds a deletion around the row.
    pub(crate) fn under(mut self, outer: Option<WriteTime>) -> Self {
        self.row = self.row.max(outer);
        self
    }

    pub(crate) fn row(&self) -> Option<WriteTime> {
        self.row
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.row.is_none() && self.columns.is_empty()
    }

    /// Removes the cells of a part that they shadow.
    pub(crate) fn shadow_all(&self, part: RowRef<'_>) -> Shadowed {
        if self.is_empty() {
            return Shadowed::Untouched;
        }
        let mut left = CellWriter::default();
        let mut is_whole = true;
        for cell in cells(part) {
            if self.shadow(&cell) {
                is_whole = false;
            } else {
                left.put(Header::default(), cell);
            }
        }
        match (is_whole, left.len()) {
            (true, _) => Shadowed::Untouched,
            (false, 0) => Shadowed::Gone,
            (false, _) => Shadowed::Partly(RowBuf::from_written(left.finish(Header::default()))),
        }
    }

    /// Whether a cell is gone.
    pub(crate) fn shadow(&self, (number, _, cell): &PositionedCell<'_>) -> bool {
        let column = if self.columns.is_empty() {
            None
        } else {
            self.columns
                .binary_search_by_key(number, |(column, _)| *column)
                .ok()
        };
        let column = column
            .and_then(|at| self.columns.get(at))
            .map(|(_, time)| *time);
        column
            .max(self.row)
            .is_some_and(|time| cell.timestamp <= time)
    }
}
