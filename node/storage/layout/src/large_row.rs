//! Reads a row that is stored in parts, for callers that want its cells and not its layout.

use std::ops::ControlFlow;

use cql_mutation::{CellPosition, RowBuf, RowRef, liveness_of_parts, row_of_head};

use crate::error::StorageError;
use crate::key::PartitionPrefix;
use crate::long_keys::Reader;
use crate::parts::StoredParts;
use crate::value::owned_row;

/// A row whose cells are read when they are asked for.
pub struct LargeRow<'a> {
    pub(crate) head: RowRef<'a>,
    pub(crate) parts: Box<StoredParts>,
}

impl<'a> LargeRow<'a> {
    /// The row with this head, whose cells `reader` has.
    pub fn new(
        head: RowRef<'a>,
        reader: &Reader,
        prefix: &PartitionPrefix,
        clustering: &[u8],
    ) -> Self {
        let parts = Box::new(StoredParts::new(reader, prefix, clustering));
        Self { head, parts }
    }

    /// The row without the cells of its parts.
    pub fn head(&self) -> RowBuf {
        row_of_head(self.head)
    }

    /// What any of its cells must be merged with when they are sent without the others.
    pub fn liveness(&mut self) -> Result<Option<RowBuf>, StorageError> {
        liveness_of_parts(|place| self.parts.part(place))
    }

    /// Shows `visit` the cells from a place on, a part at a time, until it breaks. A part may be empty.
    ///
    /// Returns the place of the next part, if there is one.
    pub fn visit(
        &mut self,
        from: &[u8],
        mut visit: impl FnMut(&[u8]) -> Result<ControlFlow<()>, StorageError>,
    ) -> Result<Option<CellPosition>, StorageError> {
        let mut next = Some(CellPosition::from(from));
        while let Some(place) = next
            && let Some(part) = self.parts.part(&place)?
        {
            if visit(&part.cells)?.is_break() {
                return Ok(part.end);
            }
            next = part.end;
        }
        Ok(None)
    }

    /// Puts the row together. It gives up when a part, or all before a part, is longer than `bytes_max`.
    pub fn whole(&mut self, bytes_max: usize) -> Result<Option<RowBuf>, StorageError> {
        let mut whole = Some(self.head());
        self.visit(&[], |cells| {
            let fits = |row: &RowBuf| row.as_bytes().len().max(cells.len()) <= bytes_max;
            whole = match whole.take().filter(fits) {
                None => return Ok(ControlFlow::Break(())),
                Some(row) if cells.is_empty() => Some(row),
                Some(row) => Some(row.merged(&owned_row(cells)?)),
            };
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(whole)
    }
}
