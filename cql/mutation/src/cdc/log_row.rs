//! The rows that one change record stands for, while they are made.

use std::ops::Range;

use cql_schema::ColumnNumber;
use cql_schema::cdc::OPERATION;
use smallvec::SmallVec;

use crate::row::{Liveness, RowBuf, RowBuilder};

/// The serialized boolean.
pub(super) const TRUE: &[u8] = &[1];

/// The values of `cdc$operation`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Operation {
    Preimage = 0,
    Update = 1,
    Insert = 2,
    RowDelete = 3,
    PartitionDelete = 4,
    RangeStartInclusive = 5,
    RangeStartExclusive = 6,
    RangeEndInclusive = 7,
    RangeEndExclusive = 8,
    Postimage = 9,
    /// Only a feed has it.
    Truncate = 10,
}

/// A cell, with the place of its value among the bytes of [`LogRows`].
pub(super) type Cell = (ColumnNumber, Range<usize>);

/// Builds the public rows of one change record after the other, in the same buffers.
#[derive(Default)]
pub(super) struct LogRows {
    values: Vec<u8>,
    cells: Vec<Cell>,
    /// The first cell of each row.
    starts: Vec<usize>,
}

impl LogRows {
    pub(super) fn clear(&mut self) {
        self.values.clear();
        self.cells.clear();
        self.starts.clear();
    }

    pub(super) const fn len(&self) -> usize {
        self.starts.len()
    }

    /// Stores a value that several rows can have.
    pub(super) fn share(&mut self, number: ColumnNumber, value: &[u8]) -> Cell {
        let start = self.values.len();
        self.values.extend_from_slice(value);
        (number, start..self.values.len())
    }

    /// Begins a row.
    pub(super) fn begin(&mut self, operation: Operation, shared: &[Cell]) {
        self.starts.push(self.cells.len());
        self.set(OPERATION, &[operation as u8]);
        self.cells.extend_from_slice(shared);
    }

    /// Sets a column of the last row.
    pub(super) fn set(&mut self, number: ColumnNumber, value: &[u8]) {
        let cell = self.share(number, value);
        self.cells.push(cell);
    }

    /// Sets a column to what `write` appends, if that returns true.
    pub(super) fn set_with(
        &mut self,
        number: ColumnNumber,
        write: impl FnOnce(&mut Vec<u8>) -> bool,
    ) -> bool {
        let start = self.values.len();
        let has_value = write(&mut self.values);
        if has_value {
            self.cells.push((number, start..self.values.len()));
        }
        has_value
    }

    /// The row at `index`, with some further cells.
    pub(super) fn row(
        &self,
        index: usize,
        stamp: Liveness,
        more: &[(ColumnNumber, &[u8])],
    ) -> RowBuf {
        let start = |index| self.starts.get(index).copied().unwrap_or(self.cells.len());
        let cells = self.cells.get(start(index)..start(index + 1));
        let cells = cells.unwrap_or_default().iter();
        let mut values: SmallVec<(ColumnNumber, &[u8]), 16> = cells
            .map(|(number, at)| (*number, self.values.get(at.clone()).unwrap_or_default()))
            .chain(more.iter().copied())
            .collect();
        values.sort_unstable_by_key(|(number, _)| *number);
        values.dedup_by_key(|(number, _)| *number);
        RowBuilder::row_of_values(stamp, false, &values)
    }
}
