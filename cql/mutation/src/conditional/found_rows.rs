//! The rows that the read of a conditional update has found.

use cql_types::WriteTime;

use crate::read::{ReadResult, RowName};
use crate::row::RowRef;

/// The live rows of one partition, by name.
pub(crate) struct FoundRows<'r> {
    static_row: Option<RowRef<'r>>,
    /// Ascending by clustering key.
    rows: smallvec::SmallVec<(&'r [u8], RowRef<'r>), 2>,
}

impl<'r> FoundRows<'r> {
    pub(crate) fn new(found: &'r ReadResult) -> Self {
        let (mut static_row, mut rows) = (None, smallvec::SmallVec::new());
        for row in found {
            static_row = row.partition.static_row;
            rows.extend(row.clustering.zip(row.row));
        }
        Self { static_row, rows }
    }

    pub(crate) fn get(&self, name: &RowName) -> Option<RowRef<'r>> {
        match name {
            Some(clustering) => self.row(clustering),
            None => self.static_row,
        }
    }

    pub(super) fn row(&self, clustering: &[u8]) -> Option<RowRef<'r>> {
        let index = self
            .rows
            .binary_search_by(|(key, _)| (*key).cmp(clustering));
        self.rows.get(index.ok()?).map(|(_, row)| *row)
    }

    pub(super) fn max_timestamp(&self) -> Option<WriteTime> {
        let rows = self.rows.iter().map(|(_, row)| *row).chain(self.static_row);
        rows.filter_map(RowRef::max_timestamp).max()
    }
}
