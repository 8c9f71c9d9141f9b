//! The rows of the materialized views and unique indexes of strongly consistent tables.
//!
//! Writes to a base row are serialized, so its view row is a function of its live cells, and is always written whole. It has
//! no write time until its transaction commits.

use std::sync::Arc;

use cql_schema::{ColumnId, ColumnNumber, MaterializedView, Table, View, ViewKind};
use cql_types::{KeyError, PartitionKey, Seconds};
use smallvec::SmallVec;

use super::change::{NOTHING, RowChange};
use super::key::{PrimaryKey, clustering_values, of_view};
use super::liveness::LIVENESS;
use super::row::{is_void, without_value};
use super::spelling;
use crate::clustering::ClusteringKey;
use crate::codec::DecodeError;
use crate::global_index::{IndexEntry, unique_partition};
use crate::large::cells;
use crate::read::{ColumnSet, RowSelection};
use crate::row::{CellRef, ColumnRef, Liveness, RowBuf, RowBuilder, RowRef};
use crate::update::{PartitionUpdate, UNASSIGNED};

/// No two base cells compete for a row, so its liveness column needs only one element.
const LIVENESS_PATH: [u8; 8] = [0; 8];

/// The row that a view has for a base row, bound at [`crate::ConditionalUpdate::UNASSIGNED`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ViewRow {
    /// The key of the row in the view.
    pub key: PrimaryKey,
    /// The content of the row.
    pub row: RowBuf,
}

/// Why a view cannot take a base row.
#[derive(Debug, thiserror::Error)]
pub enum ViewRowError {
    /// The values of the row make no key of the view.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// A value of a unique index is going to expire. It has the entry that the index lacks for that, unless another value is null.
    #[error("a value of a unique index has a TTL")]
    Expiring(Option<Box<ViewRow>>),
}

/// A materialized view or unique index of a strongly consistent table.
#[derive(Debug)]
pub struct StrongView {
    base: Arc<Table>,
    view: Arc<Table>,
    definition: Arc<View>,
    selection: Option<RowSelection>,
    /// The regular base columns in its key. Without any, it has a row for every live base row.
    key_cells: Vec<ColumnNumber>,
    columns: ColumnSet,
}

/// Adds the live cells that a row of `table` has in some columns, as a new write with the same expiry.
pub fn rewrite_cells(
    table: &Table,
    row: RowRef<'_>,
    columns: &ColumnSet,
    now: Seconds,
    out: &mut RowBuilder,
) {
    for (number, path, cell) in cells(row) {
        if columns.contains(number) && cell.is_live(now) && !is_void(table, number, &cell) {
            match path {
                None => out.cell(number, unassigned(cell)),
                Some(path) => out.element(number, path, unassigned(cell)),
            };
        }
    }
}

const fn unassigned(cell: CellRef<'_>) -> CellRef<'_> {
    CellRef {
        timestamp: UNASSIGNED,
        ..cell
    }
}

/// A base row in the form that the functions for keys take.
fn unchanged<'r>(key: &'r PrimaryKey, row: RowRef<'r>) -> RowChange<'r> {
    RowChange {
        key: &key.partition,
        token: key.token,
        clustering: &key.clustering,
        spelling: spelling::of_row(row),
        old: row,
        written: NOTHING,
        new: row,
    }
}

impl StrongView {
    /// For a view of `base`, both from one schema.
    ///
    /// # Errors
    /// The table is no such view, or its stored WHERE clause is damaged.
    pub fn new(base: Arc<Table>, view: Arc<Table>) -> Result<Self, DecodeError> {
        let invalid = || DecodeError::Invalid {
            what: "a table that is no materialized view or unique index",
        };
        let definition = view.view.clone().ok_or_else(invalid)?;
        let (key, selection) = match &definition.kind {
            ViewKind::Materialized(own) => (&own.key, Some(RowSelection::decode(&own.selection)?)),
            ViewKind::Unique { columns, .. } => (columns, None),
            ViewKind::Index { .. } => return Err(invalid()),
        };
        let key_cells = Vec::from_iter(key.iter().filter_map(|column| match column {
            ColumnId::Cell(number) => Some(*number),
            ColumnId::PartitionKey(_) | ColumnId::Clustering(_) => None,
        }));
        let others = if key_cells.is_empty() {
            base.regulars()
        } else {
            view.regulars()
        };
        let others = others.iter().map(|column| column.number);
        Ok(Self {
            columns: others.chain(key_cells.iter().copied()).collect(),
            key_cells,
            selection,
            definition,
            base,
            view,
        })
    }

    /// The base table.
    #[must_use]
    pub const fn base(&self) -> &Arc<Table> {
        &self.base
    }

    /// The table of the view.
    #[must_use]
    pub const fn view(&self) -> &Arc<Table> {
        &self.view
    }

    /// The name by which users know it.
    #[must_use]
    pub fn name(&self) -> &str {
        match &self.definition.kind {
            ViewKind::Materialized(_) => &self.view.name,
            ViewKind::Index { name, .. } | ViewKind::Unique { name, .. } => name,
        }
    }

    /// Whether it is a unique index.
    #[must_use]
    pub fn is_unique(&self) -> bool {
        matches!(self.definition.kind, ViewKind::Unique { .. })
    }

    /// The base columns on which its rows depend.
    #[must_use]
    pub const fn columns(&self) -> &ColumnSet {
        &self.columns
    }

    /// The base columns on which the keys of its rows depend.
    #[must_use]
    pub fn key_cells(&self) -> &[ColumnNumber] {
        &self.key_cells
    }

    /// Whether a write may change the view.
    #[must_use]
    pub fn is_affected_by(&self, update: &PartitionUpdate) -> bool {
        let affects = |row: RowRef<'_>| {
            self.key_cells.is_empty()
                || row.deletion().is_some()
                || row.written_clustering().is_some() && !self.is_unique()
                || row
                    .raw_columns()
                    .any(|column| self.columns.contains(column.number))
        };
        update.deletion.is_some()
            || !update.tombstones.is_empty()
            || update.rows.iter().any(|(_, row)| affects(row.as_ref()))
    }

    /// Whether a base row has a value for the view's key that is going to expire.
    fn has_expiring_value(&self, row: RowRef<'_>, now: Seconds) -> bool {
        let expires = |number: &ColumnNumber| {
            self.live_cell(row, *number, now)
                .is_some_and(|cell| cell.ttl > 0)
        };
        match &self.key_cells[..] {
            [] => self.marker(row, now).is_some_and(|marker| marker.ttl > 0),
            numbers => numbers.iter().any(expires),
        }
    }

    /// The view row of a base row, which has the deletions around it as its own; `None` if it has none at `now`.
    ///
    /// # Errors
    /// [`ViewRowError`]. Writes, builds and checks all go by it.
    pub fn row_of(
        &self,
        key: &PrimaryKey,
        row: RowRef<'_>,
        now: Seconds,
    ) -> Result<Option<ViewRow>, ViewRowError> {
        let is_selected = |selection: &RowSelection| {
            selection.contains(&self.base, &key.partition, &key.clustering)
        };
        match &self.definition.kind {
            ViewKind::Materialized(definition)
                if self.selection.as_ref().is_none_or(is_selected) =>
            {
                Ok(self.materialized_row(definition, &unchanged(key, row), now)?)
            }
            ViewKind::Unique {
                columns,
                ignores_case,
                ..
            } => {
                let entry = self.entry(columns, *ignores_case, &unchanged(key, row), now);
                if self.has_expiring_value(row, now) {
                    return Err(ViewRowError::Expiring(entry.ok().flatten().map(Box::new)));
                }
                Ok(entry?)
            }
            ViewKind::Materialized(_) | ViewKind::Index { .. } => Ok(None),
        }
    }

    fn materialized_row(
        &self,
        definition: &MaterializedView,
        base: &RowChange<'_>,
        now: Seconds,
    ) -> Result<Option<ViewRow>, KeyError> {
        let (key_cell, marker) = match self.key_cells.first() {
            Some(number) => (self.live_cell(base.new, *number, now), None),
            None => (None, self.marker(base.new, now)),
        };
        if key_cell.is_none() && marker.is_none() {
            return Ok(None);
        }
        let value = key_cell
            .and_then(|cell| cell.live_value(now))
            .unwrap_or_default();
        let tables = (&*self.base, &*self.view);
        let mut key = of_view(tables, definition, base, value)?;
        // The spelling of a base row can come from a dead version that no read shows, so no partition may depend on it.
        if base.spelling.is_some() {
            let canonical = RowChange {
                spelling: None,
                ..*base
            };
            key.partition = of_view(tables, definition, &canonical, value)?.partition;
        }
        let mut row = RowBuilder::new();
        if let Some(marker) = marker {
            row.liveness(marker);
        }
        if let Some(written) = &key.written {
            row.written_clustering(UNASSIGNED, written);
        }
        rewrite_cells(
            &self.base,
            base.new,
            &ColumnSet::all_of(&self.view),
            now,
            &mut row,
        );
        if let Some(cell) = key_cell {
            row.element(LIVENESS, &LIVENESS_PATH, unassigned(without_value(cell)));
        }
        Ok(Some(self.view_row(
            key.partition,
            key.clustering,
            row.finish(),
        )))
    }

    /// A null is distinct from all values, so its row has no entry.
    fn entry(
        &self,
        columns: &[ColumnId],
        ignores_case: bool,
        base: &RowChange<'_>,
        now: Seconds,
    ) -> Result<Option<ViewRow>, KeyError> {
        if self.key_cells.is_empty() && self.marker(base.new, now).is_none() {
            return Ok(None);
        }
        let mut decoded = Vec::new();
        let of_clustering = clustering_values(&self.base, base, &mut decoded)?;
        let of_partition =
            SmallVec::<&[u8], 4>::from_iter(base.key.components(self.base.partition_key().len())?);
        let values = columns.iter().map(|id| {
            let value = match *id {
                ColumnId::PartitionKey(at) => *of_partition.get(usize::from(at))?,
                ColumnId::Clustering(at) => *of_clustering.get(usize::from(at))?,
                ColumnId::Cell(number) => self.live_cell(base.new, number, now)?.live_value(now)?,
            };
            Some((self.base.column_by_id(*id)?, value))
        });
        let Some(values) = values.collect::<Option<SmallVec<_, 4>>>() else {
            return Ok(None);
        };
        let entry = IndexEntry {
            token: base.token,
            key: base.key.to_bytes(),
            clustering: base.clustering.into(),
        };
        let row = RowBuilder::new()
            .liveness(Liveness::non_expiring(UNASSIGNED))
            .take();
        Ok(Some(self.view_row(
            unique_partition(values, ignores_case)?,
            entry.encode(&self.view)?.into(),
            row,
        )))
    }

    fn view_row(&self, partition: PartitionKey, clustering: ClusteringKey, row: RowBuf) -> ViewRow {
        let token = self.view.token(&partition);
        ViewRow {
            key: PrimaryKey {
                token,
                partition,
                clustering,
            },
            row,
        }
    }

    fn live_cell<'r>(
        &self,
        row: RowRef<'r>,
        number: ColumnNumber,
        now: Seconds,
    ) -> Option<CellRef<'r>> {
        match row.cell(number)? {
            ColumnRef::Simple(cell) => {
                (cell.is_live(now) && !is_void(&self.base, number, &cell)).then_some(cell)
            }
            ColumnRef::Complex(_) => None,
        }
    }

    /// A marker that lives as long as the base row does; `None` if that is dead.
    fn marker(&self, row: RowRef<'_>, now: Seconds) -> Option<Liveness> {
        let live = cells(row).filter(|(number, _, cell)| {
            self.columns.contains(*number)
                && cell.is_live(now)
                && !is_void(&self.base, *number, cell)
        });
        let own = row.liveness().filter(|marker| marker.is_live(now));
        let (ttl, expires_at) = live
            .map(|(.., cell)| (cell.ttl, cell.expires_at))
            .chain(own.map(|marker| (marker.ttl, marker.expires_at)))
            .max_by_key(|(ttl, expires_at)| (*ttl == 0, *expires_at))?;
        Some(Liveness::expiring(UNASSIGNED, ttl, expires_at))
    }
}
