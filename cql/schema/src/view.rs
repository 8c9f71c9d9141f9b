//! Tables whose rows derive from a base table: materialized views and global indexes.

use std::sync::Arc;

use cql_types::TableId;

use crate::column::{ColumnId, ColumnNumber};
use crate::index::IndexTarget;

/// How the rows of a table derive from its base table.
///
/// A regular column of a view has the number that it has in the base table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct View {
    /// The base table, in the same keyspace.
    pub base: TableId,
    /// Columns that are stored without values, to keep a row alive: in a view that is keyed by base key columns alone the
    /// unselected ones, and in an index on a collection [`View::ELEMENTS`].
    pub hidden: Vec<ColumnNumber>,
    /// Whether a base write is acknowledged only after the view has it.
    pub synchronous_updates: bool,
    /// What it holds.
    pub kind: ViewKind,
}

/// What a view holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ViewKind {
    /// The rows of `CREATE MATERIALIZED VIEW`.
    Materialized(MaterializedView),
    /// The entries of a global index: one row without cells for each term of each base row.
    Index {
        /// The name of the index.
        name: Arc<str>,
        /// The indexed column, a regular one.
        column: ColumnNumber,
        /// The indexed part of it.
        target: IndexTarget,
    },
    /// The entries of a unique index. They are keyed like those of a global index, and a term has at most one.
    Unique {
        /// The name of the index.
        name: Arc<str>,
        /// The base columns whose values make the term.
        columns: Vec<ColumnId>,
        /// See [`Index::ignores_case`](crate::Index::ignores_case).
        ignores_case: bool,
    },
}

/// The definition of a materialized view.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MaterializedView {
    /// The name of the base table.
    pub base_name: Arc<str>,
    /// The base column of each key column: the partition key, then the clustering key. At most one is a regular column.
    pub key: Vec<ColumnId>,
    /// Whether it was defined with `SELECT *`, and so gains the columns that the base table gains.
    pub includes_all_columns: bool,
    /// The WHERE clause, for display.
    pub where_clause: String,
    /// The WHERE clause as an encoded `cql_mutation::RowSelection`.
    pub selection: Vec<u8>,
}

impl View {
    /// In an index on a collection, the hidden column with an element for each base element that has the term.
    pub const ELEMENTS: ColumnNumber = ColumnNumber(0);

    /// Whether a row is live only while its [`ColumnNumber::VIEW_LIVENESS`] is, whatever other cells it has.
    #[must_use]
    pub fn has_liveness(&self) -> bool {
        self.hidden.is_empty() && self.key_cell().is_some()
    }

    /// The definition, unless it is a global index.
    #[must_use]
    pub const fn materialized(&self) -> Option<&MaterializedView> {
        match &self.kind {
            ViewKind::Materialized(view) => Some(view),
            ViewKind::Index { .. } | ViewKind::Unique { .. } => None,
        }
    }

    /// The regular base column whose value is part of the view's key, if there is one.
    #[must_use]
    pub fn key_cell(&self) -> Option<ColumnNumber> {
        match &self.kind {
            ViewKind::Materialized(view) => view.key.iter().find_map(|column| match column {
                ColumnId::Cell(number) => Some(*number),
                ColumnId::PartitionKey(_) | ColumnId::Clustering(_) => None,
            }),
            ViewKind::Index { column, .. } => Some(*column),
            // Its entries never expire, and need no liveness column.
            ViewKind::Unique { .. } => None,
        }
    }
}
