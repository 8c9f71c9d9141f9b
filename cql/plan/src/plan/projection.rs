//! The projection: a result's output columns, and the cells needed to compute them.
//!
//! Every static and regular column has a slot; terms read slots.

use std::ops::Range;
use std::sync::Arc;

use cql_mutation::ColumnSet;
use cql_schema::{Column, ColumnKind, ColumnNumber, Keyspace, Table};
use cql_types::CqlType;

use crate::expr::{Aggregate, Term, UserCall, masked, user_mask};

/// The most clustering columns of a plain projection.
pub(crate) const PLAIN_CLUSTERING_MAX: usize = 8;

/// A plain projection walks a row again for each column that does not follow the one before it. It
/// passes at most about so many cells that way.
const PLAIN_STEPS_MAX: usize = 256;

/// How rows become result rows.
#[derive(Debug)]
pub struct Projection {
    pub(crate) items: Vec<Item>,
    /// Sums, counts and so on, over all rows or those of a group.
    pub(crate) aggregates: Vec<Aggregated>,
    /// The calls of user-defined functions and aggregates, inner ones first.
    pub(crate) calls: Vec<SelectedCall>,
    pub(crate) grouping: Option<Grouping>,
    /// The static and regular columns that are looked up.
    pub(crate) slots: Vec<Slot>,
    /// The slot of each column number; [`NO_SLOT`] where there is none.
    pub(crate) slot_of: Vec<u16>,
    /// Whether a column of the partition key, or of the clustering key, is looked at.
    pub(crate) reads_partition: bool,
    pub(crate) reads_clustering: bool,
    /// Whether the client binds values in it.
    pub(crate) has_marker: bool,
    /// The items again, if it computes nothing and shows no static column.
    pub(crate) plain_items: Option<Vec<PlainItem>>,
    pub(crate) repeats: u64,
    /// The most functions and constructors that the value of one column passes through.
    pub(crate) passes: usize,
    /// What is assembled of static collections. Each has the memo with its index.
    pub(crate) static_sources: Vec<Source>,
    /// How many values are kept for the rows of a partition: those, and the results of calls.
    pub(crate) memos: usize,
}

#[derive(Debug)]
pub(crate) struct Slot {
    pub(crate) number: ColumnNumber,
    pub(crate) is_static: bool,
    pub(crate) ty: CqlType,
}

/// So many columns of the key are shown without a thought; a statement names the others on purpose.
const KEY_COLUMNS: usize = 8;

/// The most calls whose results are kept for the rows of a partition.
const MEMOIZED_CALLS_MAX: usize = 32;

/// Marks a column that nothing reads.
const NO_SLOT: u16 = u16::MAX;

/// One column of the result.
#[derive(Debug)]
pub(crate) struct Item {
    pub(crate) term: Term<Source>,
    pub(crate) name: Arc<str>,
    pub(crate) ty: CqlType,
}

/// A column of the result that shows a column of the table.
#[derive(Debug, Clone, Copy)]
pub(crate) enum PlainItem {
    Partition(usize),
    Clustering(usize),
    Cell { column: ColumnNumber, slot: usize },
}

#[derive(Debug)]
pub(crate) struct Aggregated {
    pub(crate) aggregate: Aggregate,
    pub(crate) of: Term<Source>,
    pub(crate) ty: CqlType,
}

#[derive(Debug)]
pub(crate) struct SelectedCall {
    pub(crate) call: UserCall<Source>,
    /// Whether it is an aggregate, or has one among its arguments.
    pub(crate) has_aggregate: bool,
    /// Whether it is a function that runs once, after the last row of its group.
    pub(crate) is_per_group: bool,
}

/// GROUP BY: which neighbours in a partition are one group.
#[derive(Debug)]
pub(crate) struct Grouping {
    /// So many clustering columns are equal.
    pub(crate) columns: usize,
    /// And so is this function of the next one.
    pub(crate) function: Option<Term<Source>>,
}

/// A part of a row that a selection can read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Source {
    Partition(usize),
    Clustering(usize),
    Cell(usize),
    WriteTime(usize),
    Ttl(usize),
    ListKeys(usize),
    MarkerWriteTime,
    MarkerTtl,
    Token,
    /// An aggregate, known after the last row.
    Accumulator(usize),
    /// The result of one of [`Projection::calls`].
    Call(usize),
}

impl Projection {
    /// `*`, in the order in which the ecosystem shows them: keys, statics, regulars.
    pub(crate) fn all(&mut self, table: &Table, masks: Option<&Arc<Keyspace>>) -> Vec<Item> {
        table
            .columns()
            .iter()
            .map(|column| Item {
                term: self.shown(column, masks),
                name: Arc::clone(&column.name),
                ty: column.ty.clone(),
            })
            .collect()
    }

    /// The value of a column, or its mask if the keyspace of the `masks` is given.
    pub(crate) fn shown(&mut self, column: &Column, masks: Option<&Arc<Keyspace>>) -> Term<Source> {
        let value = Term::Column(self.read(column));
        let Some((mask, keyspace)) = column.mask.as_ref().zip(masks) else {
            return value;
        };
        match user_mask(&value, mask, keyspace) {
            Some(call) => self.result_of(call),
            None => masked(value, &column.ty, mask),
        }
    }

    /// The term for the result of a user-defined function or aggregate.
    pub(crate) fn result_of(&mut self, call: UserCall<Source>) -> Term<Source> {
        let has_aggregate = call.callee.aggregate().is_some()
            || call.arguments.iter().any(|term| self.has_aggregate(term));
        self.calls.push(SelectedCall {
            call,
            has_aggregate,
            is_per_group: false,
        });
        Term::Column(Source::Call(self.calls.len() - 1))
    }

    pub(crate) fn has_aggregate(&self, term: &Term<Source>) -> bool {
        term.reads(&|source| match source {
            Source::Call(index) => self.calls.get(*index).is_some_and(|one| one.has_aggregate),
            other => matches!(other, Source::Accumulator(_)),
        })
    }

    /// Whether it calls user-defined functions, so that its rows need a [`Computation`](crate::Computation).
    #[must_use]
    #[inline]
    pub fn has_calls(&self) -> bool {
        !self.calls.is_empty()
    }

    pub(crate) fn empty() -> Self {
        Self {
            items: Vec::new(),
            aggregates: Vec::new(),
            calls: Vec::new(),
            grouping: None,
            slots: Vec::new(),
            slot_of: Vec::new(),
            reads_partition: false,
            reads_clustering: false,
            has_marker: false,
            plain_items: None,
            repeats: 1,
            passes: 0,
            static_sources: Vec::new(),
            memos: 0,
        }
    }

    /// Sets the columns of the result. What stands beside aggregates and reads a row shows the first one.
    pub(crate) fn show(&mut self, items: Vec<Item>) {
        self.items = items;
        let has_marker = self
            .terms()
            .chain(self.grouping.iter().flat_map(|by| &by.function))
            .any(Term::has_marker);
        self.has_marker = has_marker;
        self.plain_items = self.find_plain_items();
        let work: usize = self.terms().map(Term::size).sum();
        let beside_key = work.saturating_sub(KEY_COLUMNS);
        self.repeats = (beside_key / self.slots.len().max(1)).max(1) as u64;
        let mut passes = vec![0; self.slots.len()];
        for term in self.terms() {
            count_passes(term, 0, &mut passes);
        }
        self.passes = passes.into_iter().max().unwrap_or(0);
        self.assign_memos();
        if !self.is_aggregate() {
            return;
        }
        let mut items = std::mem::take(&mut self.items);
        for item in &mut items {
            self.pin(&mut item.term, &item.ty);
        }
        self.items = items;
    }

    /// Finds what is the same for all rows of a partition, and takes work to compute.
    fn assign_memos(&mut self) {
        if !self.slots.iter().any(|slot| slot.is_static) {
            return;
        }
        let slots = self.slots.iter().enumerate();
        self.static_sources = slots
            .filter(|(_, slot)| slot.is_static && slot.ty.is_multi_cell())
            .flat_map(|(at, _)| {
                [
                    Source::Cell,
                    Source::WriteTime,
                    Source::Ttl,
                    Source::ListKeys,
                ]
                .map(|of| of(at))
            })
            .collect();
        let first = self.static_sources.len();
        let mut free = first..first + MEMOIZED_CALLS_MAX;
        let shown = self.items.iter_mut().map(|item| &mut item.term);
        let aggregated = self.aggregates.iter_mut().map(|one| &mut one.of);
        let arguments = (self.calls.iter_mut()).flat_map(|one| &mut one.call.arguments);
        for term in shown.chain(aggregated).chain(arguments) {
            memoize(term, &self.slots, &mut free);
        }
        self.memos = free.start;
    }

    fn find_plain_items(&self) -> Option<Vec<PlainItem>> {
        let (mut before, mut steps) = (None::<ColumnNumber>, 0);
        let items = self.items.iter().map(|item| match item.term {
            Term::Column(Source::Partition(index)) => Some(PlainItem::Partition(index)),
            Term::Column(Source::Clustering(index)) if index < PLAIN_CLUSTERING_MAX => {
                Some(PlainItem::Clustering(index))
            }
            Term::Column(Source::Cell(slot)) => {
                let column = self.slots.get(slot).filter(|slot| !slot.is_static)?.number;
                if before.is_none_or(|before| column <= before) {
                    steps += self.slots.len();
                }
                before = Some(column);
                (steps <= PLAIN_STEPS_MAX).then_some(PlainItem::Cell { column, slot })
            }
            _ => None,
        });
        items.collect()
    }

    fn pin(&mut self, term: &mut Term<Source>, ty: &CqlType) {
        if !term.reads(&|source| matches!(source, Source::Accumulator(_) | Source::Call(_))) {
            if term.reads(&|_| true) {
                let first = std::mem::replace(term, Term::Null);
                *term = self.total(Aggregate::First, first, ty.clone());
            }
            return;
        }
        match term {
            Term::Call(call) => {
                for (argument, ty) in call.arguments.iter_mut().zip(&call.types) {
                    self.pin(argument, ty);
                }
            }
            Term::Parts { parts, .. } => {
                // A part is read as bytes, whatever its type is.
                for part in parts {
                    self.pin(part, &CqlType::Blob);
                }
            }
            Term::Column(Source::Call(index)) => self.pin_arguments(*index),
            Term::Null | Term::Constant(_) | Term::Marker { .. } | Term::Column(_) => {}
        }
    }

    /// Makes a function that stands outside of all aggregates run once for each group.
    fn pin_arguments(&mut self, index: usize) {
        let Some(one) = self
            .calls
            .get_mut(index)
            .filter(|one| one.call.callee.aggregate().is_none())
        else {
            return;
        };
        let mut arguments = std::mem::take(&mut one.call.arguments);
        for argument in &mut arguments {
            self.pin(argument, &CqlType::Blob);
        }
        if let Some(one) = self.calls.get_mut(index) {
            (one.call.arguments, one.is_per_group) = (arguments, true);
        }
    }

    /// The term for an aggregate of another one.
    pub(crate) fn total(
        &mut self,
        aggregate: Aggregate,
        of: Term<Source>,
        ty: CqlType,
    ) -> Term<Source> {
        self.aggregates.push(Aggregated { aggregate, of, ty });
        Term::Column(Source::Accumulator(self.aggregates.len() - 1))
    }

    /// Whether a row of the result is about all rows, or about a group.
    #[inline]
    pub(crate) fn is_aggregate(&self) -> bool {
        !self.aggregates.is_empty()
            || self.grouping.is_some()
            || self.calls.iter().any(|one| one.has_aggregate)
    }

    /// How often the result looks at what was read, about: once if it shows columns. It tells how long rows take.
    #[must_use]
    #[inline]
    pub fn repeats(&self) -> u64 {
        self.repeats
    }

    /// Whether a result can be much larger than its rows, which repeat their static cells or pass through functions.
    #[must_use]
    #[inline]
    pub fn may_expand(&self) -> bool {
        self.plain_items.is_none() || self.repeats > 1
    }

    /// The static and regular columns that the result needs.
    pub(crate) fn columns(&self) -> ColumnSet {
        self.slots.iter().map(|slot| slot.number).collect()
    }

    /// Whether the result shows a column, or something of it.
    pub(crate) fn mentions(&self, column: &Column) -> bool {
        let position = usize::from(column.position);
        match column.kind {
            // A token is made of the whole partition key.
            ColumnKind::PartitionKey => self.reads(&|source| {
                matches!(source, Source::Token) || *source == Source::Partition(position)
            }),
            ColumnKind::Clustering => self.reads(&|source| *source == Source::Clustering(position)),
            ColumnKind::Static | ColumnKind::Regular => {
                self.slots.iter().any(|slot| slot.number == column.number)
            }
        }
    }

    /// Whether the result shows something of the row marker.
    pub(crate) fn reads_marker(&self) -> bool {
        self.reads(&|source| matches!(source, Source::MarkerWriteTime | Source::MarkerTtl))
    }

    pub(crate) fn reads_list_keys(&self) -> bool {
        self.reads(&|source| matches!(source, Source::ListKeys(_)))
    }

    fn reads(&self, wanted: &dyn Fn(&Source) -> bool) -> bool {
        self.terms().any(|term| term.reads(wanted))
    }

    pub(super) fn terms(&self) -> impl Iterator<Item = &Term<Source>> {
        let shown = self.items.iter().map(|item| &item.term);
        shown
            .chain(self.aggregates.iter().map(|aggregated| &aggregated.of))
            .chain(self.calls.iter().flat_map(|one| &one.call.arguments))
    }

    pub(crate) fn result_columns(&self, table: &Table) -> Arc<[ResultColumn]> {
        self.items
            .iter()
            .map(|item| ResultColumn {
                keyspace: Arc::clone(&table.keyspace),
                table: Arc::clone(&table.name),
                name: Arc::clone(&item.name),
                ty: item.ty.clone(),
            })
            .collect()
    }

    pub(crate) fn slot(&mut self, column: &Column) -> usize {
        let found = self
            .slots
            .iter()
            .position(|slot| slot.number == column.number);
        found.unwrap_or_else(|| {
            self.slots.push(Slot {
                number: column.number,
                is_static: column.kind == ColumnKind::Static,
                ty: column.ty.clone(),
            });
            let slot = self.slots.len() - 1;
            let number = usize::from(column.number.0);
            if self.slot_of.len() <= number {
                self.slot_of.resize(number + 1, NO_SLOT);
            }
            if let Some(entry) = self.slot_of.get_mut(number) {
                *entry = u16::try_from(slot).unwrap_or(NO_SLOT);
            }
            slot
        })
    }

    pub(crate) fn read(&mut self, column: &Column) -> Source {
        self.reads_partition |= column.kind == ColumnKind::PartitionKey;
        self.reads_clustering |= column.kind == ColumnKind::Clustering;
        match column.kind {
            ColumnKind::PartitionKey => Source::Partition(usize::from(column.position)),
            ColumnKind::Clustering => Source::Clustering(usize::from(column.position)),
            ColumnKind::Static | ColumnKind::Regular => Source::Cell(self.slot(column)),
        }
    }
}

/// Adds to each slot how many functions and constructors its value passes through, if the term lies within `depth` of them.
fn count_passes(term: &Term<Source>, depth: usize, passes: &mut [usize]) {
    let parts = match term {
        Term::Column(
            Source::Cell(slot)
            | Source::WriteTime(slot)
            | Source::Ttl(slot)
            | Source::ListKeys(slot),
        ) => {
            if let Some(count) = passes.get_mut(*slot) {
                *count += depth;
            }
            return;
        }
        Term::Null | Term::Constant(_) | Term::Marker { .. } | Term::Column(_) => return,
        Term::Parts { parts, .. } => parts,
        Term::Call(call) => &call.arguments,
    };
    for part in parts {
        count_passes(part, depth + 1, passes);
    }
}

/// Gives the `free` memos to the outermost calls that read nothing but their partition.
fn memoize(term: &mut Term<Source>, slots: &[Slot], free: &mut Range<usize>) {
    let differs_by_row = |source: &Source| match source {
        Source::Cell(slot)
        | Source::WriteTime(slot)
        | Source::Ttl(slot)
        | Source::ListKeys(slot) => slots.get(*slot).is_none_or(|slot| !slot.is_static),
        Source::Partition(_) | Source::Token => false,
        Source::Clustering(_)
        | Source::MarkerWriteTime
        | Source::MarkerTtl
        | Source::Accumulator(_)
        | Source::Call(_) => true,
    };
    let is_static = term.reads(&|_| true) && !term.reads(&differs_by_row) && !term.is_volatile();
    let parts = match term {
        Term::Null | Term::Constant(_) | Term::Marker { .. } | Term::Column(_) => return,
        Term::Parts { parts, .. } => parts,
        Term::Call(call) => {
            if is_static {
                call.memo = free.next();
                return;
            }
            &mut call.arguments
        }
    };
    for part in parts {
        memoize(part, slots, free);
    }
}

/// A column of a result.
#[derive(Debug, Clone, PartialEq)]
pub struct ResultColumn {
    /// The keyspace of the table it comes from.
    pub keyspace: Arc<str>,
    /// The name of the table it comes from.
    pub table: Arc<str>,
    /// Its name or alias.
    pub name: Arc<str>,
    /// The type of its cells.
    pub ty: CqlType,
}
