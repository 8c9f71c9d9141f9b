//! One row, taken apart for the terms that read it.

use std::borrow::Cow;

use cql_mutation::cdc::assemble_list_keys;
use cql_mutation::{
    CellRef, ColumnRef, Liveness, ResultRow, RowRef, assemble_cell_metadata, assemble_collection,
};
use cql_schema::Table;
use cql_types::{Bound, ClusteringDecoder, Components, CqlType, PartitionKey, TupleIter};

use crate::bind::project::context::RowContext;
use crate::bind::project::memos::Memos;
use crate::error::PlanError;
use crate::expr::{BindContext, CallResults, Inputs, Memo, OwnedValues, Row, Term, mix};
use crate::plan::{Projection, Source};

/// Results that look at more columns than this cost an allocation.
const INLINE_COLUMNS: usize = 8;

/// The cells of one row, by slot.
pub(super) struct RowCells<'r> {
    few: [Option<ColumnRef<'r>>; INLINE_COLUMNS],
    many: Vec<Option<ColumnRef<'r>>>,
}

impl<'r> RowCells<'r> {
    /// Room for what a result looks at.
    pub(super) fn new(projection: &Projection) -> Self {
        let slots = projection.slots.len();
        Self {
            few: [const { None }; INLINE_COLUMNS],
            many: if slots > INLINE_COLUMNS {
                vec![None; slots]
            } else {
                Vec::new()
            },
        }
    }

    fn slots(&mut self, count: usize) -> &mut [Option<ColumnRef<'r>>] {
        self.few.get_mut(..count).unwrap_or(&mut self.many)
    }
}

/// A row, taken apart.
pub(super) struct View<'r, 'c> {
    projection: &'r Projection,
    table: &'r Table,
    ctx: &'r RowContext,
    cells: &'c mut [Option<ColumnRef<'r>>],
    /// The partition key, where it has several columns that are asked for.
    key: Option<PartitionKey>,
    splits_key: bool,
    row: Option<ResultRow<'r>>,
    /// How many rows came so far.
    pub(super) rows: u64,
    pub(super) memos: Memos<'r>,
    /// The clustering values of the row, back to back, and where each ends.
    clustering: Vec<u8>,
    ends: Vec<usize>,
    scratch: Vec<u8>,
    needs_clustering: bool,
    pub(super) results: CallResults,
}

impl<'r, 'c> View<'r, 'c> {
    pub(super) fn new(
        projection: &'r Projection,
        table: &'r Table,
        ctx: &'r RowContext,
        cells: &'c mut RowCells<'r>,
    ) -> Self {
        Self {
            projection,
            table,
            ctx,
            cells: cells.slots(projection.slots.len()),
            key: None,
            splits_key: projection.reads_partition && table.partition_key().len() > 1,
            row: None,
            rows: 0,
            memos: Memos::default(),
            clustering: Vec::new(),
            ends: Vec::new(),
            scratch: Vec::new(),
            needs_clustering: projection.reads_clustering,
            results: CallResults::default(),
        }
    }

    pub(super) fn enter(&mut self, row: &ResultRow<'r>) {
        let same = self
            .row
            .is_some_and(|old| std::ptr::eq(old.partition.key, row.partition.key));
        if !same && self.splits_key {
            self.key = PartitionKey::from_slice(row.partition.key).ok();
        }
        self.row = Some(*row);
        self.rows += 1;
        self.fill(row.row, false);
        if !same || row.row.is_none() {
            self.fill(row.partition.static_row, true);
            self.memos.enter(row.partition.key, self.projection.memos);
        }
        if self.needs_clustering {
            self.decode_clustering(row);
        }
    }

    /// Puts the cells of one row into their slots.
    fn fill(&mut self, row: Option<RowRef<'r>>, statics: bool) {
        let slots = self.projection.slots.iter().zip(&mut *self.cells);
        for (slot, cell) in slots {
            if slot.is_static == statics {
                *cell = None;
            }
        }
        let Some(row) = row else { return };
        for (number, column) in row.cells() {
            let slot = self.projection.slot_of.get(usize::from(number.0));
            if let Some(cell) = slot.and_then(|slot| self.cells.get_mut(usize::from(*slot))) {
                *cell = Some(column);
            }
        }
    }

    fn decode_clustering(&mut self, row: &ResultRow<'r>) {
        self.clustering.clear();
        self.ends.clear();
        let Some(encoded) = row.clustering else {
            return;
        };
        let written = row.row.and_then(RowRef::written_clustering);
        if let Some(written) = written {
            for value in TupleIter::trusted(written.bytes) {
                self.clustering.extend_from_slice(value.unwrap_or_default());
                self.ends.push(self.clustering.len());
            }
            return;
        }
        let mut decoder = ClusteringDecoder::new(self.table.clustering_types(), encoded);
        while let Ok(true) = decoder.next_into(&mut self.clustering) {
            self.ends.push(self.clustering.len());
        }
    }

    /// Hands over the value of a term.
    #[inline]
    pub(super) fn emit(
        &mut self,
        term: &Term<Source>,
        mut give: impl FnMut(Option<&[u8]>) -> Result<(), PlanError>,
    ) -> Result<(), PlanError> {
        let value = match term {
            // Most terms are columns that lie in the row as they are shown.
            Term::Column(Source::Cell(slot)) => match self.cells.get(*slot) {
                Some(Some(ColumnRef::Simple(cell))) => cell.live_value(self.ctx.ctx.now),
                Some(Some(ColumnRef::Complex(_))) => {
                    let source = Source::Cell(*slot);
                    if self.projection.static_sources.contains(&source) {
                        return give(self.value(&source).as_deref());
                    }
                    self.assemble(*slot)
                }
                Some(None) | None => None,
            },
            Term::Column(Source::Clustering(index)) => self.clustering_value(*index),
            Term::Column(source) => return give(self.value(source).as_deref()),
            computed => return give(self.compute(computed)?.as_deref()),
        };
        give(value)
    }

    /// The value of a collection, in a buffer that is kept.
    fn assemble(&mut self, slot: usize) -> Option<&[u8]> {
        let Some((ty, ColumnRef::Complex(complex))) = self.column(slot) else {
            return None;
        };
        self.scratch.clear();
        assemble_collection(ty, &complex, self.ctx.ctx.now, &mut self.scratch)
            .then_some(&self.scratch)
    }

    #[inline]
    pub(super) fn inputs(&self) -> Inputs<'_, Self, OwnedValues> {
        // Each row has randomness of its own.
        let ctx = BindContext {
            unique: mix(self.ctx.ctx.unique.wrapping_add(self.rows)),
            ..self.ctx.ctx
        };
        Inputs {
            row: self,
            values: &self.ctx.values,
            ctx,
        }
    }

    pub(super) fn compute<'v>(
        &'v self,
        term: &'v Term<Source>,
    ) -> Result<Option<Cow<'v, [u8]>>, PlanError> {
        let Inputs { row, values, ctx } = self.inputs();
        Ok(match term.evaluate_for(row, values, &ctx)? {
            Bound::Value(bytes) => Some(bytes),
            Bound::Null | Bound::Unset => None,
        })
    }

    fn clustering_value(&self, index: usize) -> Option<&[u8]> {
        let start = match index.checked_sub(1) {
            None => 0,
            Some(before) => *self.ends.get(before)?,
        };
        self.clustering.get(start..*self.ends.get(index)?)
    }

    fn column(&self, slot: usize) -> Option<(&'r CqlType, ColumnRef<'r>)> {
        let column = self.cells.get(slot)?.as_ref()?;
        Some((&self.projection.slots.get(slot)?.ty, *column))
    }

    fn marker(&self) -> Option<Liveness> {
        let marker = self.row?.row?.liveness()?;
        marker.is_live(self.ctx.ctx.now).then_some(marker)
    }

    /// What `assemble` makes of a collection; that of a static one is kept for its partition.
    fn assembled(
        &self,
        source: &Source,
        assemble: impl FnOnce(&mut Vec<u8>) -> bool,
    ) -> Option<Cow<'_, [u8]>> {
        let build = || {
            let mut value = Vec::new();
            assemble(&mut value).then_some(value)
        };
        let sources = &self.projection.static_sources;
        let index = sources.iter().position(|one| one == source);
        match index.and_then(|index| self.memos.get(index)) {
            Some(memo) => memo.get_or_init(build).as_deref().map(Cow::Borrowed),
            None => build().map(Cow::Owned),
        }
    }

    /// What is said of a cell, or the list of it for all parts of a collection.
    fn metadata<const N: usize>(
        &self,
        source: &Source,
        slot: usize,
        metadata: impl Fn(&CellRef<'_>) -> Option<[u8; N]>,
    ) -> Option<Cow<'_, [u8]>> {
        match self.column(slot)? {
            (_, ColumnRef::Simple(cell)) => Some(Cow::Owned(metadata(&cell)?.to_vec())),
            (ty, ColumnRef::Complex(complex)) => {
                let now = self.ctx.ctx.now;
                self.assembled(source, |out| {
                    assemble_cell_metadata(ty, &complex, now, metadata, out)
                })
            }
        }
    }
}

impl Row<Source> for View<'_, '_> {
    fn memo(&self, index: usize) -> Option<&Memo> {
        self.memos.get(index)
    }

    fn value(&self, source: &Source) -> Option<Cow<'_, [u8]>> {
        let now = self.ctx.ctx.now;
        match source {
            Source::Partition(index) => match self.table.partition_key().len() {
                1 => Some(Cow::Borrowed(self.row?.partition.key)),
                keys => {
                    let mut components: Components<'_> =
                        self.key.as_ref()?.components(keys).ok()?;
                    components.nth(*index).map(Cow::Borrowed)
                }
            },
            Source::Clustering(index) => self.clustering_value(*index).map(Cow::Borrowed),
            Source::Cell(slot) => match self.column(*slot)? {
                (_, ColumnRef::Simple(cell)) => cell.live_value(now).map(Cow::Borrowed),
                (ty, ColumnRef::Complex(complex)) => {
                    self.assembled(source, |out| assemble_collection(ty, &complex, now, out))
                }
            },
            Source::WriteTime(slot) => {
                self.metadata(source, *slot, |cell| Some(cell.timestamp.0.to_be_bytes()))
            }
            Source::Ttl(slot) => self.metadata(source, *slot, |cell| {
                Some(i32::try_from(cell.ttl_left(now)?).ok()?.to_be_bytes())
            }),
            Source::ListKeys(slot) => match self.column(*slot)? {
                (_, ColumnRef::Simple(_)) => None,
                (_, ColumnRef::Complex(list)) => {
                    self.assembled(source, |out| assemble_list_keys(&list, now, out))
                }
            },
            Source::MarkerWriteTime => {
                let time = self.marker()?.timestamp.0;
                Some(Cow::Owned(time.to_be_bytes().to_vec()))
            }
            Source::MarkerTtl => {
                let marker = self.marker().filter(|marker| marker.ttl != 0)?;
                let left = i32::try_from(marker.expires_at.0.saturating_sub(now.0)).ok()?;
                Some(Cow::Owned(left.to_be_bytes().to_vec()))
            }
            Source::Token => {
                let token = self.row?.partition.token.0;
                Some(Cow::Owned(token.to_be_bytes().to_vec()))
            }
            Source::Call(index) => self.results.get(*index).map(Cow::Borrowed),
            Source::Accumulator(_) => unreachable!("aggregate evaluated before the last row"),
        }
    }
}
