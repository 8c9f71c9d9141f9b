//! The columns of a table.

use std::fmt;
use std::sync::Arc;

use cql_types::{ComponentOrder, CqlType, WriteTime};

use crate::annotation::Annotations;
use crate::constraint::Constraint;
use crate::mask::Mask;

/// One column.
#[derive(Debug, Clone, PartialEq)]
pub struct Column {
    /// Name, exact (not quoted).
    pub name: Arc<str>,
    /// The type of its cells.
    pub ty: CqlType,
    /// Role.
    pub kind: ColumnKind,
    /// Name of the column in stored rows; [`ColumnNumber::KEY`] for columns of the primary key.
    pub number: ColumnNumber,
    /// Place within the partition key or the clustering key, from 0; 0 for other columns.
    pub position: u16,
    /// Order of a clustering column; ascending for all others.
    pub order: ComponentOrder,
    /// When the column was dropped before it was added again, µs since the epoch: values written up to then are void.
    pub void_until: Option<WriteTime>,
    /// What roles without the UNMASK permission see instead of its values.
    pub mask: Option<Arc<Mask>>,
    /// What the values that statements write must satisfy.
    pub constraints: Vec<Constraint>,
    /// Whether it holds the time at which its row expires.
    pub is_ttl: bool,
    /// Its comment and security label.
    pub annotations: Annotations,
}

impl Column {
    /// Whether it has the constraint `NOT NULL`.
    #[must_use]
    pub fn is_not_null(&self) -> bool {
        self.constraints.contains(&Constraint::NotNull)
    }

    /// Whether a unique index can ignore its case. The primary key is always compared as it is stored.
    #[must_use]
    pub fn can_ignore_case(&self) -> bool {
        self.kind == ColumnKind::Regular && matches!(self.ty, CqlType::Ascii | CqlType::Text)
    }

    /// Identifies it within its table, also after a rename.
    #[must_use]
    pub const fn id(&self) -> ColumnId {
        match self.kind {
            ColumnKind::PartitionKey => ColumnId::PartitionKey(self.position),
            ColumnKind::Clustering => ColumnId::Clustering(self.position),
            ColumnKind::Static | ColumnKind::Regular => ColumnId::Cell(self.number),
        }
    }

    /// Whether it is part of the primary key.
    #[must_use]
    pub const fn is_key(&self) -> bool {
        matches!(self.kind, ColumnKind::PartitionKey | ColumnKind::Clustering)
    }
}

/// Identifies a column within its table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ColumnId {
    /// The component of the partition key at this position.
    PartitionKey(u16),
    /// The component of the clustering key at this position.
    Clustering(u16),
    /// A static or regular column.
    Cell(ColumnNumber),
}

/// Role of a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ColumnKind {
    /// Part of the partition key.
    PartitionKey,
    /// Part of the clustering key.
    Clustering,
    /// One value a partition.
    Static,
    /// One value a row.
    Regular,
}

impl ColumnKind {
    /// The word in `system_schema.columns.kind`.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::PartitionKey => "partition_key",
            Self::Clustering => "clustering",
            Self::Static => "static",
            Self::Regular => "regular",
        }
    }

    /// Reads the word of `system_schema.columns.kind`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        [
            Self::PartitionKey,
            Self::Clustering,
            Self::Static,
            Self::Regular,
        ]
        .into_iter()
        .find(|kind| kind.as_str() == text)
    }
}

/// Name of a static or regular column in stored rows: unique in its table. It stays the column's own when it is renamed
/// or dropped, and only a column that is added under the name of the dropped one gets it again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ColumnNumber(pub u16);

impl ColumnNumber {
    /// In place of a number for columns of the primary key, which live in the key.
    pub const KEY: Self = Self(u16::MAX);
    /// The hidden column that decides whether a row of a view is live; see [`View::has_liveness`](crate::View::has_liveness).
    pub const VIEW_LIVENESS: Self = Self(u16::MAX - 1);
    /// Numbers stop here: all columns a table ever had.
    pub const MAX: u16 = 60_000;
}

impl fmt::Display for ColumnNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A column that was dropped, and perhaps added again since.
#[derive(Debug, Clone, PartialEq)]
pub struct DroppedColumn {
    /// The name under which it can be added again, or has been. If a renamed column takes it, this one gets `dropped_column_N`.
    pub name: Arc<str>,
    /// Type it had.
    pub ty: CqlType,
    /// Static or regular.
    pub kind: ColumnKind,
    /// The number under which its values are stored.
    pub number: ColumnNumber,
    /// When it was dropped, µs since the epoch.
    pub dropped_at: WriteTime,
}
