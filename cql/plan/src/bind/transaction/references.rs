//! The values of a transaction's references, behind those that its client has bound.

use std::ops::Range;

use cql_types::Bound;

use crate::bind::row_sink::RowSink;
use crate::expr::{BindValues, OwnedValues, References};

/// Takes the row of each `LET` in turn, as a [`RowSink`].
pub(super) struct WithReferences<'v> {
    values: &'v OwnedValues,
    /// The index of the first cell of each row that exists.
    rows: Vec<Option<usize>>,
    /// Where each value is in `bytes`.
    cells: Vec<Option<Range<usize>>>,
    bytes: Vec<u8>,
}

impl<'v> WithReferences<'v> {
    pub(super) fn new(values: &'v OwnedValues) -> Self {
        Self {
            values,
            rows: Vec::new(),
            cells: Vec::new(),
            bytes: Vec::new(),
        }
    }

    /// The next `LET` has found no row.
    pub(super) fn skip_row(&mut self) {
        self.rows.push(None);
    }

    pub(super) fn has_row(&self, row: usize) -> bool {
        matches!(self.rows.get(row), Some(Some(_)))
    }

    pub(super) fn value(&self, row: usize, position: usize) -> Option<&[u8]> {
        let first = (*self.rows.get(row)?)?;
        self.bytes.get(self.cells.get(first + position)?.clone()?)
    }
}

impl RowSink for WithReferences<'_> {
    fn begin_row(&mut self) {
        self.rows.push(Some(self.cells.len()));
    }

    fn cell(&mut self, value: Option<&[u8]>) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(value.unwrap_or_default());
        self.cells
            .push(value.map(|value| start..start + value.len()));
    }
}

impl BindValues for WithReferences<'_> {
    fn len(&self) -> usize {
        self.values.len()
    }

    fn get(&self, index: usize) -> Bound<&[u8]> {
        match References::locate(index) {
            Some((row, position)) => self.value(row, position).map_or(Bound::Null, Bound::Value),
            None => self.values.get(index),
        }
    }
}
