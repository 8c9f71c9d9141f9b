//! `BEGIN TRANSACTION`: what is read, tested, written and returned.

use std::sync::Arc;

use cql_schema::{Column, Table};
use cql_syntax::{ComparisonOperator, Span};
use cql_types::CqlType;

use crate::error::{DiagnosticCode, PlanError};
use crate::expr::{Clause, Reference, Term, UserCall};
use crate::plan::read::ReadPlan;
use crate::plan::write::WritePlan;

/// A planned transaction.
#[derive(Debug)]
pub struct TransactionPlan {
    pub(crate) lets: Vec<LetPlan>,
    pub(crate) result: TransactionResult,
    /// The conditions of each branch. The first whose conditions all hold is taken, and there is at least one.
    pub(crate) branches: Vec<Vec<ReferenceTest>>,
    pub(crate) writes: Vec<TransactionWrite>,
    /// The calls of user-defined functions that have a reference among their arguments.
    pub(crate) calls: Vec<(Clause, UserCall)>,
}

/// The read of a named row.
#[derive(Debug)]
pub(crate) struct LetPlan {
    pub(crate) name: Box<str>,
    /// The projection of this read has one column for each of the references.
    pub(crate) read: ReadPlan,
    pub(crate) references: Vec<Reference>,
}

/// What the client gets.
#[derive(Debug)]
pub(crate) enum TransactionResult {
    Void,
    Rows(Box<ReadPlan>),
    /// One row.
    References(Vec<Selected>),
}

/// A column of [`TransactionResult::References`].
#[derive(Debug)]
pub(crate) enum Selected {
    /// Whether a branch was taken.
    Applied,
    /// The number of that branch, from 1.
    Branch,
    Value(Term),
}

/// A condition of a transaction.
#[derive(Debug)]
pub(crate) enum ReferenceTest {
    /// `IS [NOT] NULL` of the row of a `LET`.
    Row { index: usize, is_null: bool },
    /// `IS [NOT] NULL` of a value.
    Null {
        ty: CqlType,
        term: Term,
        is_null: bool,
    },
    Compare {
        ty: CqlType,
        operator: ComparisonOperator,
        operands: [Term; 2],
    },
}

/// An INSERT, UPDATE or DELETE of a transaction.
#[derive(Debug)]
pub(crate) struct TransactionWrite {
    pub(crate) plan: WritePlan,
    /// The index of its branch. The writes behind `END IF` have the index after the last branch.
    pub(crate) branch: usize,
    pub(crate) has_references: bool,
    pub(crate) span: Span,
}

impl LetPlan {
    pub(crate) fn several_rows() -> PlanError {
        PlanError::invalid("A LET must select one row")
            .with_code(DiagnosticCode::Transaction)
            .help("restrict the whole primary key with =, or the partition key and add LIMIT 1")
    }

    /// Whether its WHERE clause may name several rows of a partition.
    pub(crate) fn needs_limit(read: &ReadPlan) -> bool {
        read.unique_index.is_none()
            && read.restrictions.clustering.prefix_len() < read.table.clustering().len()
    }
}

impl TransactionPlan {
    /// The most partitions that a transaction may read or write.
    pub const PARTITIONS_MAX: usize = 256;

    /// The most bytes that it may write, and the most of its bound values.
    pub const BYTES_MAX: usize = 1 << 20;

    pub(crate) fn too_many_partitions() -> PlanError {
        Self::too_large(format!("name at most {} partitions", Self::PARTITIONS_MAX))
    }

    pub(crate) fn too_many_bytes() -> PlanError {
        Self::too_large(format!("write at most {} bytes", Self::BYTES_MAX))
    }

    pub(crate) fn too_large(limit: String) -> PlanError {
        PlanError::invalid(format!("A transaction may {limit}"))
            .with_code(DiagnosticCode::Limit)
            .help("split it into several")
    }

    /// The `SELECT ... FROM` of the transaction.
    #[must_use]
    pub fn select(&self) -> Option<&ReadPlan> {
        match &self.result {
            TransactionResult::Rows(select) => Some(select),
            TransactionResult::Void | TransactionResult::References(_) => None,
        }
    }

    /// Whether its result has rows.
    #[must_use]
    pub fn has_result(&self) -> bool {
        !matches!(self.result, TransactionResult::Void)
    }

    /// Whether this write stands behind `END IF`, and so is always applied.
    pub(crate) fn is_trailing(&self, write: &TransactionWrite) -> bool {
        write.branch == self.branches.len()
    }

    pub(crate) fn has_trailing_writes(&self) -> bool {
        (self.writes.last()).is_some_and(|write| self.is_trailing(write))
    }

    /// Whether it has an `ELSE` or writes behind `END IF`, selects `[branch]` or reads by a unique index, which release 0.5 cannot.
    #[must_use]
    pub fn is_extended(&self) -> bool {
        self.branches.len() > 1
            || self.has_trailing_writes()
            || self.reads().any(|read| read.unique_index.is_some())
            || matches!(&self.result, TransactionResult::References(columns)
                if columns.iter().any(|column| matches!(column, Selected::Branch)))
    }

    /// Whether it has no INSERT, UPDATE or DELETE.
    #[must_use]
    pub fn is_read_only(&self) -> bool {
        self.writes.is_empty()
    }

    /// The `LET`s and the `SELECT ... FROM` of the transaction.
    pub fn reads(&self) -> impl Iterator<Item = &ReadPlan> {
        self.lets.iter().map(|row| &row.read).chain(self.select())
    }

    /// The writes of the transaction.
    pub fn writes(&self) -> impl Iterator<Item = &WritePlan> {
        self.writes.iter().map(|write| &write.plan)
    }

    /// The table of each write, and then of each read.
    pub fn tables(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.writes()
            .map(WritePlan::table)
            .chain(self.reads().map(ReadPlan::table))
    }

    /// The table for which it is counted.
    #[must_use]
    pub fn first_table(&self) -> &Arc<Table> {
        self.tables()
            .next()
            .unwrap_or_else(|| unreachable!("a transaction names no table"))
    }

    /// The masked columns that decide its outcome, and so could be revealed: those in conditions, and lists that writes search.
    pub fn tested_masks(&self) -> impl Iterator<Item = (&Table, &Column)> {
        let lists = self.writes().flat_map(|write| {
            let read = write
                .all_operations()
                .filter(|one| one.needs_read() && one.ty.is_multi_cell());
            read.filter_map(|one| Some((&*write.table, write.table.column_by_number(one.number)?)))
        });
        self.masks(|reference| reference.is_tested)
            .chain(lists.filter(|(_, column)| column.mask.is_some()))
    }

    /// The masked columns whose values it writes elsewhere.
    pub fn copied_masks(&self) -> impl Iterator<Item = (&Table, &Column)> {
        self.masks(|reference| reference.is_written)
    }

    fn masks(&self, is_wanted: fn(&Reference) -> bool) -> impl Iterator<Item = (&Table, &Column)> {
        self.lets.iter().flat_map(move |row| {
            let masked = row
                .references
                .iter()
                .filter(move |one| is_wanted(one) && one.column.mask.is_some());
            masked.map(|one| (&*row.read.table, &one.column))
        })
    }
}
