//! The WHERE clause of a materialized view.

use cql_schema::Table;
use cql_types::{PartitionKey, Seconds};

use super::filter::{Filter, FilterRow};
use crate::clustering::Slices;
use crate::codec::{DecodeError, Reader};

/// The base rows that a view selects, by their keys alone. Its encoding is stored in the schema.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RowSelection {
    /// The selected rows of each partition.
    pub slices: Slices,
    /// Further conditions on key columns.
    pub filter: Filter,
}

impl RowSelection {
    /// Whether it selects the row of `base` with this partition key and encoded clustering key.
    #[must_use]
    pub fn contains(&self, base: &Table, key: &PartitionKey, clustering: &[u8]) -> bool {
        let row = FilterRow {
            key,
            clustering: Some(clustering),
            static_row: None,
            row: None,
            now: Seconds(0),
        };
        self.slices.contains(clustering) && self.filter.matches(base, &row)
    }

    /// The bytes for [`cql_schema::MaterializedView::selection`].
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.slices.encode(&mut out);
        self.filter.encode(&mut out);
        out
    }

    /// Reads a selection that fills `bytes`.
    ///
    /// # Errors
    /// [`DecodeError`] says what is wrong.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let selection = Self {
            slices: Slices::decode(&mut reader)?,
            filter: Filter::decode(&mut reader)?,
        };
        reader.finish("the row selection of a view")?;
        Ok(selection)
    }
}
