//! Derives the updates of one view.

use std::sync::Arc;

use cql_schema::{ColumnNumber, IndexTarget, Table, View, ViewKind};
use cql_types::{KeyError, Seconds, WriteTime};

use super::change::{NOTHING, RowChange, for_each_change, written_rows};
use super::elements::{IndexedElements, named_paths};
use super::key::{ViewKey, of_index, of_view};
use super::liveness::LIVENESS;
use super::row::{
    Projection, element_path, element_tombstone, expiry_bytes, is_void, without_value,
};
use super::spelling;
use crate::clustering::ClusteringKey;
use crate::codec::DecodeError;
use crate::mutation::Mutation;
use crate::read::{ColumnSet, RowSelection};
use crate::row::{CellRef, CellValue, ColumnRef, Deletion, RowBuf, RowBuilder, RowRef};
use crate::update::PartitionUpdate;

/// A change of one view row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ViewUpdate {
    /// For the table of the view.
    pub mutation: Mutation,
    /// Whether it undoes what another base replica may have sent, or has what another may be unable to derive. Then every replica of the view needs it.
    pub is_retraction: bool,
}

/// What was derived from some writes.
#[derive(Debug, Default)]
pub struct ViewUpdates {
    /// In no order; they commute.
    pub updates: Vec<ViewUpdate>,
    /// For the base table, to be applied with the write: they keep the spelling of clustering keys that name view partitions.
    pub base: Vec<Mutation>,
    /// Why base rows cannot be in a view: as a rule, their keys would be too long.
    pub skipped: Vec<KeyError>,
    /// Without one, all updates are kept.
    pub budget: Option<ViewBudget>,
}

/// Bounds the updates of a write, each of which repeats the key of its base row.
#[derive(Debug, Clone, Copy)]
pub struct ViewBudget {
    /// Updates are kept until one has exceeded this, so those that are kept show that the write is too large.
    left: Option<usize>,
    /// Retractions of index entries beyond this are left out: a stale entry only costs time, and a row must stay deletable.
    for_stale_entries: usize,
}

impl ViewBudget {
    /// For updates that must fit into so many bytes.
    #[must_use]
    pub const fn new(bytes: usize) -> Self {
        Self {
            left: Some(bytes),
            for_stale_entries: bytes / 4,
        }
    }

    fn take(&mut self, bytes: usize, is_optional: bool) -> bool {
        let Some(left) = self
            .left
            .filter(|_| !is_optional || bytes <= self.for_stale_entries)
        else {
            return false;
        };
        self.for_stale_entries -= if is_optional { bytes } else { 0 };
        self.left = left.checked_sub(bytes);
        true
    }
}

/// Derives the updates of a materialized view or global index from writes to its base table.
#[derive(Debug)]
pub struct ViewUpdater {
    base: Arc<Table>,
    view: Arc<Table>,
    definition: Arc<View>,
    selection: Option<RowSelection>,
    projection: Projection,
    key_cell: Option<ColumnNumber>,
    /// See [`spelling`].
    follows_spelling: bool,
}

impl ViewUpdater {
    /// For a view of `base`, both from one schema.
    ///
    /// # Errors
    /// The table is no view, or its stored WHERE clause is damaged.
    pub fn new(base: Arc<Table>, view: Arc<Table>) -> Result<Self, DecodeError> {
        let definition = view.view.clone().ok_or(DecodeError::Invalid {
            what: "view updates for a table that is not a view",
        })?;
        let materialized = definition.materialized();
        let selection = materialized.map(|view| RowSelection::decode(&view.selection));
        Ok(Self {
            selection: selection.transpose()?,
            projection: Projection {
                selected: ColumnSet::all_of(&view),
                copied: materialized
                    .map(|_| ColumnSet::stored_in(&view))
                    .unwrap_or_default(),
            },
            key_cell: definition.key_cell(),
            follows_spelling: materialized
                .is_some_and(|definition| spelling::decides_partition(&base, &view, definition)),
            base,
            view,
            definition,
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

    /// The base columns that it needs of stored rows.
    pub fn columns(&self) -> impl Iterator<Item = ColumnNumber> {
        self.projection.copied.iter().chain(self.key_cell)
    }

    /// Adds the cells that it needs of the rows that a write changes: its [columns](Self::columns), but of indexed or copied
    /// collections only the elements that the write names, if those are few and no other can change or move.
    pub fn add_needed_cells(&self, update: &PartitionUpdate, cells: &mut ColumnSet) {
        if let Some((number, paths)) = self.named_elements(update) {
            for path in paths {
                cells.insert_element(number, path);
            }
        } else if let Some(named) = self.named_copies(update) {
            let is_simple = |number: &ColumnNumber| {
                let column = self.base.column_by_number(*number);
                column.is_none_or(|column| !column.ty.is_multi_cell())
            };
            for number in self.columns().filter(is_simple) {
                cells.insert(number);
            }
            for (number, path) in named {
                cells.insert_element(number, path);
            }
        } else {
            self.columns().for_each(|number| cells.insert(number));
        }
    }

    /// The elements that a write names in the columns of a materialized view. Returns `None` if the write can change other
    /// elements or the key of a view row, which takes all cells along.
    fn named_copies<'u>(
        &self,
        update: &'u PartitionUpdate,
    ) -> Option<Vec<(ColumnNumber, &'u [u8])>> {
        self.definition.materialized()?;
        if self.follows_spelling || update.deletion.is_some() || !update.tombstones.is_empty() {
            return None;
        }
        let mut named = Vec::new();
        for (_, row) in written_rows(update) {
            let row = row.as_ref();
            if row.deletion().is_some() || row.written_clustering().is_some() {
                return None;
            }
            for (number, column) in row.cells() {
                if Some(number) == self.key_cell {
                    return None;
                }
                if matches!(column, ColumnRef::Complex(_))
                    && self.projection.copied.contains(number)
                {
                    let paths = named_paths(row, number)?;
                    named.extend(paths.into_iter().map(|path| (number, path)));
                }
            }
        }
        (named.len() <= NAMED_ELEMENTS_MAX).then_some(named)
    }

    fn named_elements<'u>(
        &self,
        update: &'u PartitionUpdate,
    ) -> Option<(ColumnNumber, Vec<&'u [u8]>)> {
        let is_of_elements = match self.definition.kind {
            ViewKind::Index { target, .. } => target != IndexTarget::Whole,
            ViewKind::Unique { .. } | ViewKind::Materialized(_) => false,
        };
        if !is_of_elements || update.deletion.is_some() || !update.tombstones.is_empty() {
            return None;
        }
        let (number, mut paths) = (self.key_cell?, Vec::new());
        for (_, row) in written_rows(update) {
            if self.is_affected_by_row(row.as_ref()) {
                paths.extend(named_paths(row.as_ref(), number)?);
            }
        }
        (paths.len() <= NAMED_ELEMENTS_MAX).then_some((number, paths))
    }

    /// Whether it may write a cell of any column back to the base table, and so is best given whole rows.
    #[must_use]
    pub const fn prefers_whole_rows(&self) -> bool {
        self.follows_spelling
    }

    /// Whether a write may change the view. If not, nothing needs to be read for it.
    #[must_use]
    pub fn is_affected_by(&self, update: &PartitionUpdate) -> bool {
        update.deletion.is_some()
            || !update.tombstones.is_empty()
            || written_rows(update).any(|(_, row)| self.is_affected_by_row(row.as_ref()))
    }

    fn is_affected_by_row(&self, row: RowRef<'_>) -> bool {
        let Some(key_cell) = self.key_cell else {
            return !row.is_empty();
        };
        let mut numbers = row.raw_columns().map(|column| column.number);
        row.deletion().is_some()
            || self.follows_spelling && row.written_clustering().is_some()
            || numbers.any(|number| number == key_cell || self.projection.copied.contains(number))
    }

    /// Adds the updates that follow from a write. `stored` is what the replica has, dead or alive, of the rows that the write
    /// names or deletes, with the deletions around them. `now` is the second of new tombstones.
    pub fn derive(
        &self,
        write: &Mutation,
        stored: &PartitionUpdate,
        now: Seconds,
        out: &mut ViewUpdates,
    ) {
        if let Some(budget) = out
            .budget
            .as_mut()
            .filter(|_| stored.rows.len() > write.update.rows.len().max(1))
        {
            // A deletion of many rows is applied in pieces instead.
            budget.for_stale_entries = usize::MAX;
        }
        for_each_change(write, stored, |change| self.derive_row(change, now, out));
    }

    /// As [`ViewUpdater::derive`], for rows that are copied from a replica that has derived their updates. Only where they meet
    /// something else is there news.
    pub fn derive_streamed(
        &self,
        rows: &Mutation,
        stored: &PartitionUpdate,
        now: Seconds,
        out: &mut ViewUpdates,
    ) {
        for_each_change(rows, stored, |change| {
            if !change.old.is_empty() && change.old != change.written {
                self.derive_row(change, now, out);
            }
        });
    }

    /// Adds the updates that assert these stored base rows whole, for a build or a repair of the view.
    pub fn assert_rows(&self, rows: &Mutation, now: Seconds, out: &mut ViewUpdates) {
        self.derive(rows, &PartitionUpdate::default(), now, out);
    }

    fn derive_row(&self, change: &RowChange<'_>, now: Seconds, out: &mut ViewUpdates) {
        let is_selected = |selection: &RowSelection| {
            selection.contains(&self.base, change.key, change.clustering)
        };
        if !self.is_affected_by_row(change.written)
            || !self.selection.as_ref().is_none_or(is_selected)
        {
            return;
        }
        if self.follows_spelling && change.spelling.is_some() {
            self.follow_spelling(change, now, out);
        } else {
            self.derive_in_place(change, now, out);
        }
    }

    /// Moves the view row if the write changes the spelling that names its partition.
    fn follow_spelling(&self, change: &RowChange<'_>, now: Seconds, out: &mut ViewUpdates) {
        let spelled = |spelling| RowChange {
            spelling,
            ..*change
        };
        let (before, after) = (
            spelled(spelling::of_row(change.old)),
            spelled(spelling::after(change)),
        );
        let correction = after
            .spelling
            .and_then(|bytes| spelling::correction(change.new, bytes));
        out.base.extend(correction.map(|row| {
            let update = PartitionUpdate::of_row(ClusteringKey::new(change.clustering), row);
            Mutation::new(&self.base, change.key.clone(), update)
        }));
        let partition = |change| self.key(change, &[]).ok().map(|key| key.partition);
        let newest = change.old.max_timestamp().filter(|_| {
            spelling::has_content(change.old)
                && before.spelling != after.spelling
                && partition(&before) != partition(&after)
        });
        let Some(timestamp) = newest else {
            return self.derive_in_place(&after, now, out);
        };
        let value = match self.key_cell.map(|number| change.old.cell(number)) {
            None => Some(&[][..]),
            Some(Some(ColumnRef::Simple(cell))) => cell.live_value(Seconds::MIN),
            Some(Some(ColumnRef::Complex(_)) | None) => None,
        };
        let first = out.updates.len();
        if let Some(value) = value {
            let deletion = Deletion {
                timestamp,
                deleted_at: now,
            };
            let row = RowBuilder::new().delete_row(deletion).take();
            self.add(self.key(&before, value), |_| row, true, out);
        }
        let whole = RowChange {
            old: NOTHING,
            written: change.new,
            ..after
        };
        self.derive_in_place(&whole, now, out);
        // The other replicas may lack the cells that move, or have got the writes in another order.
        for update in out.updates.iter_mut().skip(first) {
            update.is_retraction = true;
        }
    }

    fn derive_in_place(&self, change: &RowChange<'_>, now: Seconds, out: &mut ViewUpdates) {
        let Some(column) = self
            .key_cell
            .and_then(|number| self.base.column_by_number(number))
        else {
            return self.assert_row(change, None, out);
        };
        match self.definition.kind {
            ViewKind::Index { target, .. } if target != IndexTarget::Whole => {
                let elements = IndexedElements {
                    base: &self.base,
                    column,
                    target,
                };
                elements.derive(change, now, |term, row, is_retraction| {
                    let key = of_index(&self.view, (&column.ty, target), change, &term.values);
                    self.add(key, |_| row, is_retraction, out);
                });
            }
            ViewKind::Index { .. } | ViewKind::Unique { .. } | ViewKind::Materialized(_) => {
                self.follow_key_cell(column.number, change, now, out)
            }
        }
    }

    /// Retracts the versions of the key cell that have lost, and asserts the one that has won.
    fn follow_key_cell(
        &self,
        number: ColumnNumber,
        change: &RowChange<'_>,
        now: Seconds,
        out: &mut ViewUpdates,
    ) {
        let [old, written, winner] =
            [change.old, change.written, change.new].map(|row| match row.cell(number) {
                Some(ColumnRef::Simple(cell)) if !is_void(&self.base, number, &cell) => Some(cell),
                Some(ColumnRef::Simple(_) | ColumnRef::Complex(_)) | None => None,
            });
        for loser in [old, written.filter(|_| written != old)]
            .into_iter()
            .flatten()
        {
            // The assertion of the same value at a later time replaces the row.
            let stays = winner.is_some_and(|winner| {
                winner == loser || winner.value == loser.value && winner.timestamp > loser.timestamp
            });
            let (CellValue::Live(value), false) = (loser.value, stays) else {
                continue;
            };
            let row = match change
                .new
                .deletion()
                .filter(|one| one.shadows(loser.timestamp))
            {
                Some(deletion) => RowBuilder::new().delete_row(deletion).take(),
                None => {
                    let at = winner.map_or(loser.timestamp, |winner| winner.timestamp);
                    element_tombstone(LIVENESS, &liveness_path(&loser, value), at, now)
                }
            };
            self.add(self.key(change, value), |_| row, true, out);
        }
        if let Some(cell) = winner
            && let CellValue::Live(value) = cell.value
            && (written.is_some() || self.definition.materialized().is_some())
        {
            let is_new = winner != old;
            self.assert_row(
                change,
                Some(KeyCell {
                    cell,
                    value,
                    is_new,
                }),
                out,
            );
        }
    }

    fn assert_row(
        &self,
        change: &RowChange<'_>,
        key_cell: Option<KeyCell<'_>>,
        out: &mut ViewUpdates,
    ) {
        let has_cells = self.definition.materialized().is_some();
        let deletion = change.new.deletion().filter(|_| has_cells);
        let row = |key: &ViewKey| {
            let room = if has_cells {
                change.written.as_bytes().len()
            } else {
                0
            };
            let mut row = RowBuilder::with_capacity([room + LIVENESS_BYTES].into_iter());
            if let Some(marker) = change.new.liveness().filter(|_| key_cell.is_none()) {
                row.liveness(marker);
            }
            if let Some(deletion) = deletion {
                row.delete_row(deletion);
            }
            if let Some(written) = &key.written {
                row.written_clustering(
                    change.new.max_timestamp().unwrap_or(WriteTime::MIN),
                    written,
                );
            }
            if has_cells {
                let is_new = key_cell.is_some_and(|key_cell| key_cell.is_new);
                self.projection
                    .copy_cells(&self.base, change, is_new, &mut row);
            }
            if let Some(KeyCell { cell, value, .. }) = key_cell {
                row.element(LIVENESS, &liveness_path(&cell, value), without_value(cell));
            }
            row.finish()
        };
        // The other replicas may never have had what is deleted, and then neither derive anything nor are repaired.
        let deletes = deletion
            .is_some_and(|one| change.written.min_timestamp() <= Some(one.timestamp))
            || has_cells && self.projection.deletes_cells(change);
        // Nor does one derive the whole row if it lacks the key cell, or the cells that came before that.
        let is_joined =
            has_cells && key_cell.is_some() && change.new.as_bytes() != change.written.as_bytes();
        let key = self.key(change, key_cell.map_or(&[], |key_cell| key_cell.value));
        self.add(key, row, deletes || is_joined, out);
    }

    fn key(&self, change: &RowChange<'_>, value: &[u8]) -> Result<ViewKey, KeyError> {
        match &self.definition.kind {
            ViewKind::Materialized(view) => of_view((&self.base, &self.view), view, change, value),
            ViewKind::Unique { name, .. } => {
                unreachable!("a replica derives the unique index {name}")
            }
            ViewKind::Index { column, target, .. } => {
                let Some(column) = self.base.column_by_number(*column) else {
                    unreachable!("the indexed column of {} was dropped", self.view.name)
                };
                of_index(&self.view, (&column.ty, *target), change, &[value])
            }
        }
    }

    fn add(
        &self,
        key: Result<ViewKey, KeyError>,
        row: impl FnOnce(&ViewKey) -> RowBuf,
        is_retraction: bool,
        out: &mut ViewUpdates,
    ) {
        let key = match key {
            Ok(key) => key,
            Err(_) if is_retraction => return,
            Err(error) => return out.skipped.push(error),
        };
        // It is empty if the write had only columns that were dropped since.
        let row = row(&key);
        if !row.as_ref().is_empty() {
            let update = PartitionUpdate::of_row(key.clustering, row);
            let mutation = Mutation::new(&self.view, key.partition, update);
            let is_optional = is_retraction && self.view.is_index();
            if out
                .budget
                .as_mut()
                .is_none_or(|budget| budget.take(mutation.encoded_len(), is_optional))
            {
                out.updates.push(ViewUpdate {
                    mutation,
                    is_retraction,
                });
            }
        }
    }
}

/// Each named element is looked up alone, in each row of a write, so for more of them the whole collection is read.
const NAMED_ELEMENTS_MAX: usize = 64;

/// About what the liveness column takes in a row.
const LIVENESS_BYTES: usize = 24;

/// The base cell whose value is in the key of a view row.
#[derive(Clone, Copy)]
struct KeyCell<'a> {
    cell: CellRef<'a>,
    value: &'a [u8],
    /// Whether the replica did not have it before the write.
    is_new: bool,
}

/// A cell that has lost never wins again, but another one with its value and write time may.
fn liveness_path(cell: &CellRef<'_>, value: &[u8]) -> [u8; 8] {
    element_path(&[&cell.timestamp.0.to_le_bytes(), value, &expiry_bytes(cell)])
}
