//! Compares what the replicas of a view have of a row with what its base row derives, and computes the repair.
//!
//! Only what a reader can see is compared: replicas purge tombstones at different times.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use cql_schema::{Column, ColumnId, ColumnNumber, Table, View};
use cql_types::{
    CqlType, PartitionKey, Seconds, TupleIter, WriteTime, decode_clustering, encode_clustering,
};

use super::change::{find, under};
use super::key::PrimaryKey;
use super::liveness::{LIVENESS, generation, marker};
use super::row::{expiry_bytes, is_void, retraction_of};
use super::strong::{StrongView, ViewRowError};
use super::updater::{ViewUpdater, ViewUpdates};
use crate::clustering::ClusteringKey;
use crate::codec::{DecodeError, put_bytes};
use crate::digest::digest_128;
use crate::global_index::IndexEntry;
use crate::large::cells;
use crate::mutation::Mutation;
use crate::read::ColumnSet;
use crate::row::{CellRef, RowBuf, RowBuilder, RowRef};
use crate::update::PartitionUpdate;

/// A [`Mismatch`] keeps so many of its cells.
const MISMATCH_CELLS: usize = 16;

/// How a replica of a view differs from the base table in one row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Difference {
    /// It lacks the row.
    Missing,
    /// It has a row that no base row derives.
    Surplus,
    /// It has the row with other cells.
    Different,
}

/// A [`Difference`], and the oldest cells that make it.
#[derive(Debug, Clone)]
pub struct Mismatch {
    /// Its kind.
    pub difference: Difference,
    /// Write time, hash, and whether it is the view that has the cell.
    cells: Vec<(WriteTime, u128, bool)>,
}

impl Mismatch {
    /// Whether a cell is still wrong that was wrong earlier. If not, both may come from view updates in flight.
    #[must_use]
    pub fn continues(&self, earlier: &Self) -> bool {
        self.cells.iter().any(|cell| earlier.cells.contains(cell))
    }
}

/// The view rows that follow from a base row.
#[derive(Debug, Default)]
pub struct DerivedRows {
    /// Live or dead.
    pub rows: BTreeMap<PrimaryKey, RowBuf>,
    /// Whether one is left out because its key is too long.
    pub is_skipped: bool,
}

/// The write times of the live cells and the marker of a row, by a hash of all else about them.
type LiveCells = BTreeMap<u128, WriteTime>;

/// Compares rows of one view at one second. Rows have the deletions around them as their own: see [`flat_row`].
#[derive(Debug)]
pub struct ViewComparer {
    updater: ViewUpdater,
    /// Derives the rows instead, if the view is strongly consistent.
    strong: Option<StrongView>,
    columns: ColumnSet,
    has_liveness: bool,
    now: Seconds,
}

impl ViewComparer {
    /// For a view of `base`, both from one schema.
    ///
    /// # Errors
    /// As [`ViewUpdater::new`].
    pub fn new(base: Arc<Table>, view: Arc<Table>, now: Seconds) -> Result<Self, DecodeError> {
        let strong = || StrongView::new(Arc::clone(&base), Arc::clone(&view));
        Ok(Self {
            strong: view.is_strongly_consistent.then(strong).transpose()?,
            columns: ColumnSet::stored_in(&view),
            has_liveness: view.view.as_deref().is_some_and(View::has_liveness),
            updater: ViewUpdater::new(base, view)?,
            now,
        })
    }

    /// The base table.
    #[must_use]
    pub const fn base(&self) -> &Arc<Table> {
        self.updater.base()
    }

    /// The table of the view.
    #[must_use]
    pub const fn view(&self) -> &Arc<Table> {
        self.updater.view()
    }

    /// What the view must have of a base row.
    #[must_use]
    pub fn derive(&self, key: &PrimaryKey, row: RowBuf) -> DerivedRows {
        if let Some(strong) = &self.strong {
            return self.derive_strong(strong, key, row.as_ref());
        }
        let update = PartitionUpdate::of_row(key.clustering.clone(), row);
        let base = Mutation::new(self.base(), key.partition.clone(), update);
        let mut out = ViewUpdates::default();
        self.updater.assert_rows(&base, self.now, &mut out);
        let mut rows = BTreeMap::<PrimaryKey, RowBuf>::new();
        for mutation in out.updates.into_iter().map(|update| update.mutation) {
            for (clustering, row) in mutation.update.rows {
                let key = PrimaryKey {
                    token: mutation.token,
                    partition: mutation.key.clone(),
                    clustering,
                };
                rows.entry(key)
                    .and_modify(|other| *other = other.merged(&row))
                    .or_insert(row);
            }
        }
        DerivedRows {
            rows,
            is_skipped: !out.skipped.is_empty(),
        }
    }

    fn derive_strong(&self, strong: &StrongView, key: &PrimaryKey, row: RowRef<'_>) -> DerivedRows {
        let (derived, is_skipped) = match strong.row_of(key, row, self.now) {
            Ok(derived) => (derived, false),
            Err(ViewRowError::Key(_)) => (None, true),
            // The entry counts as missing, and no repair can write it.
            Err(ViewRowError::Expiring(entry)) => (entry.map(|entry| *entry), false),
        };
        let mut out = DerivedRows {
            rows: BTreeMap::new(),
            is_skipped,
        };
        if let Some(derived) = derived {
            // The time tells a difference that lasts from one that another write in flight has caused again.
            let update = PartitionUpdate::of_row(ClusteringKey::default(), derived.row);
            let mut dated = update.delayed(row.max_timestamp().map_or(0, |time| time.0));
            out.rows
                .extend(dated.rows.pop().map(|(_, row)| (derived.key, row)));
        }
        out
    }

    /// The base row from which a view row comes; `None` if no base row can have that key.
    #[must_use]
    pub fn base_key(&self, key: &PrimaryKey, row: &RowBuf) -> Option<PrimaryKey> {
        let (base, view) = (self.base(), self.view());
        let (partition, clustering) = match view.view.as_ref()?.materialized() {
            None => {
                let entry = IndexEntry::decode(view, &key.clustering)?;
                (PartitionKey::from_bytes(entry.key).ok()?, entry.clustering)
            }
            Some(definition) => self.key_in_base(&definition.key, key, row.as_ref())?,
        };
        (!partition.as_bytes().is_empty()).then(|| PrimaryKey {
            token: base.token(&partition),
            partition,
            clustering,
        })
    }

    fn key_in_base(
        &self,
        columns: &[ColumnId],
        key: &PrimaryKey,
        row: RowRef<'_>,
    ) -> Option<(PartitionKey, ClusteringKey)> {
        let (base, view) = (self.base(), self.view());
        let decoded = match view.clustering_types() {
            [] => Vec::new(),
            types => decode_clustering(types, &key.clustering).ok()?,
        };
        let components = key.partition.components(view.partition_key().len());
        let mut values = Vec::from_iter(components.ok()?);
        match row.written_clustering() {
            Some(written) => values.extend(TupleIter::trusted(written.bytes).flatten()),
            None => values.extend(decoded.iter().map(Vec::as_slice)),
        }
        let values_of = |wanted: &[Column]| {
            let found = wanted.iter().map(|column| {
                let at = columns.iter().position(|id| *id == column.id())?;
                values.get(at).copied()
            });
            found.collect::<Option<Vec<&[u8]>>>()
        };
        let partition = PartitionKey::from_components(&values_of(base.partition_key())?).ok()?;
        let (of_clustering, mut clustering) = (values_of(base.clustering())?, Vec::new());
        if !of_clustering.is_empty() {
            encode_clustering(base.clustering_types(), &of_clustering, &mut clustering).ok()?;
        }
        Some((partition, clustering.into()))
    }

    /// Whether a reader sees a view row.
    #[must_use]
    pub fn is_live(&self, row: &RowBuf) -> bool {
        let row = row.as_ref();
        if self.has_liveness {
            return marker(row, self.now).is_some();
        }
        row.liveness().is_some_and(|one| one.is_live(self.now))
            || cells(row).any(|(number, _, cell)| self.is_visible(number, &cell))
    }

    /// How the row of a replica differs from the derived one, if it does.
    #[must_use]
    pub fn compare(&self, derived: &RowBuf, seen: &RowBuf) -> Option<Mismatch> {
        if derived == seen {
            return None;
        }
        let (wanted, found) = (self.live_cells(derived), self.live_cells(seen));
        // An index entry may have been repaired with a later write time. A strongly consistent view has times of its own.
        let is_same = |wanted: WriteTime, found: WriteTime| {
            found == wanted || found > wanted && self.view().is_index() || self.strong.is_some()
        };
        let lacking = wanted
            .iter()
            .filter(|(hash, at)| found.get(hash).is_none_or(|other| !is_same(**at, *other)))
            .map(|(hash, at)| (*at, *hash, false));
        let surplus = found
            .iter()
            .filter(|(hash, at)| wanted.get(hash).is_none_or(|other| !is_same(*other, **at)))
            .map(|(hash, at)| (*at, *hash, true));
        let mut cells = Vec::from_iter(lacking.chain(surplus));
        cells.sort_unstable();
        cells.truncate(MISMATCH_CELLS);
        cells.shrink_to_fit();
        let difference = match (wanted.is_empty(), found.is_empty()) {
            (true, _) => Difference::Surplus,
            (false, true) => Difference::Missing,
            (false, false) => Difference::Different,
        };
        (!cells.is_empty()).then_some(Mismatch { difference, cells })
    }

    /// The row to write to a replica: the derived one, and tombstones for exactly those cells that the base table lacks.
    ///
    /// `seen` must have been read before the base row, or it may have cells that the base table got in between.
    ///
    /// A write that the base table has lost may shadow the derived row in the view. An index entry is then written at a later
    /// time, since a surplus one does no harm. A materialized view would ignore updates of that row, so it stays different
    /// without a [`BaseRewrite`](super::BaseRewrite).
    #[must_use]
    pub fn repair(&self, derived: &RowBuf, seen: &RowBuf) -> RowBuf {
        let merged = seen.merged(derived);
        if self.compare(derived, &merged).is_none() {
            return derived.clone();
        }
        if !self.is_live(derived) {
            return derived.merged(&retraction_of(merged.as_ref(), self.now));
        }
        let wanted = BTreeMap::from_iter(
            cells(derived.as_ref())
                .filter(|(number, _, cell)| self.is_visible(*number, cell))
                .map(|(number, path, cell)| ((number, path), cell)),
        );
        let mut changes = BTreeMap::new();
        for (number, path, cell) in cells(merged.as_ref()) {
            // The tombstone of a later generation would take the derived row away.
            let is_later =
                number == LIVENESS && Some(cell.timestamp) > generation(derived.as_ref());
            if self.is_visible(number, &cell) && !wanted.contains_key(&(number, path)) && !is_later
            {
                changes.insert((number, path), CellRef::tombstone(cell.timestamp, self.now));
            }
        }
        if self.view().is_index()
            && let Some(newest) = merged.as_ref().max_timestamp()
        {
            let timestamp = WriteTime(newest.0.saturating_add(1));
            let later = |(place, cell)| (place, CellRef { timestamp, ..cell });
            changes.extend(wanted.into_iter().map(later));
        }
        let mut row = RowBuilder::new();
        for ((number, path), cell) in changes {
            match path {
                None => row.cell(number, cell),
                Some(path) => row.element(number, path, cell),
            };
        }
        derived.merged(&row.finish())
    }

    fn is_visible(&self, number: ColumnNumber, cell: &CellRef<'_>) -> bool {
        let is_column = self.columns.contains(number)
            && (self.view().is_index() || !is_void(self.base(), number, cell));
        (is_column || self.has_liveness && number == LIVENESS) && cell.is_live(self.now)
    }

    /// A transaction copies new list elements before they have their paths, so only their order is that of the base table.
    fn has_own_paths(&self, number: ColumnNumber) -> bool {
        let is_list = |column: &Column| matches!(column.ty, CqlType::List { .. });
        self.strong.is_some() && self.view().column_by_number(number).is_some_and(is_list)
    }

    fn live_cells(&self, row: &RowBuf) -> LiveCells {
        let (mut live, mut bytes) = (LiveCells::new(), Vec::new());
        if !self.is_live(row) {
            return live;
        }
        let marker = row.as_ref().liveness().filter(|_| !self.has_liveness);
        if let Some(marker) = marker.filter(|marker| marker.is_live(self.now)) {
            let hash = digest_128(&marker.expires_at.0.to_le_bytes());
            live.insert(hash, marker.timestamp);
        }
        let mut elements = 0_u64;
        for (number, path, cell) in cells(row.as_ref()) {
            if self.is_visible(number, &cell) {
                bytes.clear();
                bytes.extend_from_slice(&number.0.to_le_bytes());
                bytes.extend_from_slice(&expiry_bytes(&cell));
                if self.has_own_paths(number) {
                    elements += 1;
                    bytes.extend_from_slice(&elements.to_le_bytes());
                } else {
                    put_bytes(&mut bytes, path.unwrap_or_default());
                }
                bytes.extend_from_slice(cell.live_value(self.now).unwrap_or_default());
                live.insert(digest_128(&bytes), cell.timestamp);
            }
        }
        live
    }
}

/// The row at a key of a partition, with the deletion of the partition or of a range around it as its own; empty if there is
/// neither.
#[must_use]
pub fn flat_row(update: &PartitionUpdate, clustering: &[u8]) -> RowBuf {
    let row = under(find(update, clustering), update.deletion_at(clustering));
    row.map_or_else(|| RowBuf::copy_of(&[]), Cow::into_owned)
}
