//! INSERT, UPDATE, DELETE and BATCH: which rows they name, and what they do with each column.

use std::sync::Arc;

use cql_mutation::{ColumnSet, Sign};
use cql_schema::{Column, ColumnKind, ColumnNumber, Table, VectorIndex};
use cql_syntax::{JsonDefault, Span};
use cql_types::CqlType;

use crate::expr::Term;
use crate::plan::condition::Conditions;
use crate::plan::key_values::ValueSet;
use crate::plan::restrictions::ClusteringRestriction;

/// A planned INSERT, UPDATE or DELETE.
#[derive(Debug)]
pub struct WritePlan {
    pub(crate) table: Arc<Table>,
    pub(crate) partition: Vec<ValueSet>,
    pub(crate) clustering: ClusteringRestriction,
    pub(crate) target: Target,
    /// Changes of static columns, by number.
    pub(crate) static_operations: Vec<Operation>,
    /// Changes of regular columns, by number.
    pub(crate) operations: Vec<Operation>,
    /// The lists and the operands of `+=` that must be read before anything can be written.
    pub(crate) lists: Option<ColumnSet>,
    /// Whether it leaves out a `NOT NULL` column, so that the rows which result from it must be tested.
    pub(crate) tests_not_null: bool,
    pub(crate) timestamp: Option<Term>,
    pub(crate) timeout: Option<Term>,
    pub(crate) ttl: Option<Term>,
    pub(crate) json: Option<JsonRow>,
    pub(crate) conditions: Option<Conditions>,
    pub(crate) bypasses_guardrails: bool,
}

/// INSERT JSON: the object that has the values. The plan takes each column from a marker that no statement can have.
#[derive(Debug)]
pub(crate) struct JsonRow {
    pub(crate) text: Term,
    pub(crate) default: JsonDefault,
    pub(crate) span: Span,
}

impl JsonRow {
    /// The marker of the table's first column.
    pub(crate) const FIRST_MARKER: usize = 1 << u16::BITS;
}

/// The rows that a write changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Target {
    /// Rows, with a row marker (INSERT).
    Insert,
    /// Cells of rows (UPDATE, DELETE of columns).
    Cells,
    /// Static cells only: no clustering key is needed.
    StaticCells,
    /// Whole rows.
    Rows,
    /// Ranges of rows.
    Ranges,
    /// Whole partitions.
    Partitions,
}

impl WritePlan {
    /// The masked columns that its conditions test, or a constraint after a calculation, and so could reveal.
    pub fn tested_masks(&self) -> impl Iterator<Item = &str> {
        let columns = self
            .conditions
            .iter()
            .flat_map(Conditions::terms)
            .map(|term| &term.column);
        columns
            .chain(
                self.calculated()
                    .filter(|column| !column.constraints.is_empty()),
            )
            .filter(|column| column.mask.is_some())
            .map(|column| &*column.name)
    }

    fn calculated(&self) -> impl Iterator<Item = &Column> {
        let read = self.lists.iter().flat_map(ColumnSet::iter);
        read.filter_map(|number| self.table.column_by_number(number))
            .filter(|column| !column.ty.is_multi_cell())
    }

    /// Whether it adds to or subtracts from a column that is neither a counter nor a collection.
    #[must_use]
    #[inline]
    pub fn calculates(&self) -> bool {
        self.lists.is_some() && self.calculated().next().is_some()
    }

    /// Whether its outcome tells the client about stored values.
    #[must_use]
    #[inline]
    pub fn discloses_values(&self) -> bool {
        self.is_conditional() || self.calculates()
    }

    /// Whether it has `BYPASS LARGE_DATA_GUARDRAILS`.
    #[must_use]
    #[inline]
    pub fn bypasses_guardrails(&self) -> bool {
        self.bypasses_guardrails
    }

    /// The table written to.
    #[must_use]
    pub fn table(&self) -> &Arc<Table> {
        &self.table
    }

    /// Whether it has an `IF` clause, and is bound by [`WritePlan::bind_conditional`].
    #[must_use]
    #[inline]
    pub fn is_conditional(&self) -> bool {
        self.conditions.is_some()
    }

    /// Whether it changes a column by what that holds.
    #[must_use]
    pub fn needs_read(&self) -> bool {
        self.lists.is_some()
    }

    /// Whether it leaves out a `NOT NULL` column of a strongly consistent table.
    #[must_use]
    pub const fn tests_not_null(&self) -> bool {
        self.tests_not_null
    }

    /// Whether stored rows decide what it writes, or whether it may.
    #[inline]
    pub(crate) const fn depends_on_rows(&self) -> bool {
        self.lists.is_some() | self.tests_not_null
    }

    pub(crate) fn all_operations(&self) -> impl Iterator<Item = &Operation> {
        self.static_operations.iter().chain(&self.operations)
    }

    /// Whether the statement brings its own write time.
    #[must_use]
    #[inline]
    pub fn has_timestamp(&self) -> bool {
        self.timestamp.is_some()
    }
}

/// A planned BATCH.
#[derive(Debug)]
pub struct BatchPlan {
    /// Whether it is logged.
    pub logged: bool,
    /// The plans of the batch's statements.
    pub statements: Vec<Arc<WritePlan>>,
    pub(crate) timestamp: Option<Term>,
    pub(crate) timeout: Option<Term>,
}

impl BatchPlan {
    /// Whether the batch itself has `USING TIMESTAMP`.
    #[must_use]
    pub const fn has_timestamp(&self) -> bool {
        self.timestamp.is_some()
    }

    /// Whether a statement has an `IF` clause. Then it is bound by [`BatchPlan::bind_conditional`].
    #[must_use]
    pub fn is_conditional(&self) -> bool {
        self.statements
            .iter()
            .any(|statement| statement.is_conditional())
    }
}

/// One change to a column.
#[derive(Debug)]
pub(crate) struct Operation {
    pub(crate) number: ColumnNumber,
    pub(crate) is_static: bool,
    pub(crate) ty: CqlType,
    pub(crate) action: Action,
    /// The vector index of the column, with the name of the column.
    pub(crate) index: Option<Box<(VectorIndex, Arc<str>)>>,
}

/// The change of a column.
#[derive(Debug)]
pub(crate) enum Action {
    /// `= term`; null deletes.
    Set(Term),
    /// `+= term`, and prepending: adds elements.
    Add(Term, ListEnd),
    /// `-= term`: removes elements of a set, or keys of a map.
    Remove(Term),
    /// `[key] = term`: sets or deletes the value of a map's key.
    SetElement(Term, Term),
    /// Deletes the key of a map or the element of a set.
    DeleteElement(Term),
    /// `[index] = term`: sets or deletes an element of a list.
    SetIndex(Index, Term),
    /// `[SCYLLA_TIMEUUID_LIST_INDEX(key)] = term`: sets the element of a list that has this key in
    /// a CDC log; null deletes.
    SetByKey(Term, Term),
    /// Deletes the element of a list at an index.
    DeleteIndex(Index),
    /// `-= term`: removes the elements of a list that equal one of these.
    RemoveEqual(Term),
    /// `.field = term` of a user type; null deletes.
    SetField(u16, Term),
    /// `+= term` of a counter.
    Increment(Term),
    /// `-= term` of a counter.
    Decrement(Term),
    /// `+= term` or `-= term` of a number, or in a transaction of a text. The second term stands in for a null cell.
    Calculate(Sign, Term, Option<Term>),
    /// Deletes the column.
    Delete,
}

impl Action {
    /// The right side of its assignment.
    pub(crate) fn value(&self) -> Option<&Term> {
        match self {
            Self::Set(term)
            | Self::Add(term, _)
            | Self::Remove(term)
            | Self::SetElement(_, term)
            | Self::SetIndex(_, term)
            | Self::SetByKey(_, term)
            | Self::RemoveEqual(term)
            | Self::SetField(_, term)
            | Self::Increment(term)
            | Self::Decrement(term)
            | Self::Calculate(_, term, _) => Some(term),
            Self::DeleteElement(_) | Self::DeleteIndex(_) | Self::Delete => None,
        }
    }
}

/// Where elements are added to a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ListEnd {
    Back,
    Front,
}

impl Operation {
    pub(crate) fn new(table: &Table, column: &Column, action: Action) -> Self {
        let index = table.vector_index(column.id());
        Self {
            index: index.map(|(_, index)| Box::new((index, Arc::clone(&column.name)))),
            number: column.number,
            is_static: column.kind == ColumnKind::Static,
            ty: column.ty.clone(),
            action,
        }
    }

    /// Whether it must know what its column holds.
    pub(crate) fn needs_read(&self) -> bool {
        match self.action {
            Action::SetIndex(..)
            | Action::DeleteIndex(_)
            | Action::RemoveEqual(_)
            | Action::Calculate(..) => true,
            Action::Set(_)
            | Action::Add(..)
            | Action::Remove(_)
            | Action::SetElement(..)
            | Action::SetByKey(..)
            | Action::DeleteElement(_)
            | Action::SetField(..)
            | Action::Increment(_)
            | Action::Decrement(_)
            | Action::Delete => false,
        }
    }
}

/// The index of an element.
#[derive(Debug)]
pub(crate) struct Index {
    pub(crate) term: Term,
    pub(crate) span: Span,
}
