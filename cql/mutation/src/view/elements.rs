//! The entries of a global index on the elements of a collection.
//!
//! Several elements of one row may have the same term, so an entry has a hidden element for each of them.

use cql_schema::{Column, ColumnNumber, IndexTarget, Table, View};
use cql_types::{CqlType, Seconds};
use smallvec::SmallVec;

use super::change::RowChange;
use super::row::{element_path, element_tombstone, expiry_bytes, is_void, without_value};
use crate::collection::is_key_as_written;
use crate::row::{CellRef, CellValue, ColumnRef, RowBuf, RowBuilder, RowRef};

/// The indexed part of an element.
#[derive(PartialEq, Eq)]
pub(super) struct Term<'a> {
    /// A key, a value, or both.
    pub(super) values: SmallVec<&'a [u8], 2>,
    hidden_path: [u8; 8],
}

/// The sorted paths of a write to a collection. Returns `None` if its deletions can change other elements too.
pub(super) fn named_paths(written: RowRef<'_>, number: ColumnNumber) -> Option<Vec<&[u8]>> {
    match written.cell(number) {
        Some(ColumnRef::Complex(complex))
            if complex.deletion.is_none() && written.deletion().is_none() =>
        {
            Some(complex.elements().map(|(path, _)| path).collect())
        }
        Some(ColumnRef::Complex(_) | ColumnRef::Simple(_)) | None => None,
    }
}

/// An indexed collection.
pub(super) struct IndexedElements<'t> {
    pub(super) base: &'t Table,
    pub(super) column: &'t Column,
    pub(super) target: IndexTarget,
}

impl IndexedElements<'_> {
    /// Gives `add` each row for an entry, and whether it is a retraction.
    pub(super) fn derive(
        &self,
        change: &RowChange<'_>,
        now: Seconds,
        mut add: impl FnMut(&Term<'_>, RowBuf, bool),
    ) {
        let named = named_paths(change.written, self.column.number);
        let changed = |row| self.elements(row, named.as_deref());
        let winners = Vec::from_iter(changed(change.new));
        let winner = |path: &[u8]| {
            let at = winners.binary_search_by(|(found, _)| (*found).cmp(path));
            winners.get(at.ok()?).map(|(_, cell)| *cell)
        };
        for (path, cell) in changed(change.old).chain(changed(change.written)) {
            let winner = winner(path);
            if winner != Some(cell)
                && let Some(term) = self.term(path, &cell)
                && winner.and_then(|winner| self.term(path, &winner)).as_ref() != Some(&term)
            {
                let row = element_tombstone(View::ELEMENTS, &term.hidden_path, cell.timestamp, now);
                add(&term, row, true);
            }
        }
        for (path, _) in changed(change.written) {
            if let Some(cell) = winner(path)
                && let Some(term) = self.term(path, &cell)
            {
                let mut row = RowBuilder::new();
                row.element(View::ELEMENTS, &term.hidden_path, without_value(cell));
                add(&term, row.finish(), false);
            }
        }
    }

    /// The elements of a row at these sorted paths, or all.
    fn elements<'r>(
        &self,
        row: RowRef<'r>,
        paths: Option<&[&[u8]]>,
    ) -> impl Iterator<Item = (&'r [u8], CellRef<'r>)> {
        let Column { number, ty, .. } = self.column;
        let elements = match row.cell(*number) {
            Some(ColumnRef::Complex(complex)) => Some(complex.elements()),
            Some(ColumnRef::Simple(_)) | None => None,
        };
        elements.into_iter().flatten().filter(move |(path, cell)| {
            paths.is_none_or(|paths| paths.binary_search_by(|named| (**named).cmp(*path)).is_ok())
                && !is_key_as_written(ty, path)
                && !is_void(self.base, *number, cell)
        })
    }

    fn term<'a>(&self, path: &'a [u8], cell: &CellRef<'a>) -> Option<Term<'a>> {
        let is_path =
            self.target == IndexTarget::Keys || matches!(self.column.ty, CqlType::Set { .. });
        let (values, hidden_path) = match cell.value {
            CellValue::Live(_) | CellValue::Expired if is_path => {
                (SmallVec::from([path]), element_path(&[path]))
            }
            CellValue::Live(value) => (
                match self.target {
                    IndexTarget::Entries => SmallVec::from([path, value]),
                    IndexTarget::Whole | IndexTarget::Keys | IndexTarget::Values => {
                        SmallVec::from([value])
                    }
                },
                element_path(&[path, value, &expiry_bytes(cell)]),
            ),
            CellValue::Expired | CellValue::Tombstone { .. } => return None,
        };
        Some(Term {
            values,
            hidden_path,
        })
    }
}
