//! The `[applied]` result of a conditional statement, with the columns and rows that Cassandra 5.0 returns.
//!
//! If it was applied, that is all. If not, the rows that were tested follow, with the columns of the conditions; with all
//! columns for `IF EXISTS` and `IF NOT EXISTS`; in a batch also with the primary key. Without such rows `[applied]` stands alone.

use std::collections::BTreeSet;
use std::sync::Arc;

use cql_mutation::{ConditionalUpdate, ReadResult, ResultRow, RowRef};
use cql_schema::{Column, ColumnKind, Keyspace, Table};
use cql_types::CqlType;

use crate::bind::row_sink::RowSink;
use crate::expr::Term;
use crate::plan::{Conditions, Item, Projection, ResultColumn, WritePlan};

/// The name of the first column of the result.
pub const APPLIED: &str = "[applied]";

/// What decides the result of a conditional statement that is not applied.
#[derive(Debug, Clone, Default)]
pub struct FailureResult {
    /// Those that have conditions.
    pub(super) statements: Vec<Arc<WritePlan>>,
    pub(super) is_batch: bool,
    pub(super) updates_regular_rows: bool,
    /// Whether the static row is read for nothing but a test of `NOT NULL`.
    pub(super) omits_static_row: bool,
}

/// The rows of a conditional statement that was not applied.
#[derive(Debug)]
pub struct FailureRows<'r> {
    table: &'r Table,
    update: &'r ConditionalUpdate,
    projection: Projection,
    rows: Vec<ResultRow<'r>>,
}

impl FailureResult {
    fn conditions(&self) -> impl Iterator<Item = &Conditions> {
        self.statements
            .iter()
            .filter_map(|plan| plan.conditions.as_ref())
    }

    pub(super) fn shows_all_columns(&self) -> bool {
        self.conditions()
            .any(|conditions| conditions.terms().is_empty())
    }

    /// The result for the rows that were found; `None` if `[applied]` stands alone.
    /// `masks` is the keyspace of the table if the client sees masks.
    #[must_use]
    pub fn rows<'r>(
        &self,
        table: &'r Table,
        update: &'r ConditionalUpdate,
        found: &'r ReadResult,
        masks: Option<&Arc<Keyspace>>,
    ) -> Option<FailureRows<'r>> {
        let rows = self.tested_rows(update, found);
        if rows.is_empty() {
            return None;
        }
        let mut projection = Projection::empty();
        let mut items = vec![Item {
            term: Term::Constant(Arc::from([0])),
            name: Arc::from(APPLIED),
            ty: CqlType::Boolean,
        }];
        for column in self.columns(table) {
            let is_key = matches!(
                column.kind,
                ColumnKind::PartitionKey | ColumnKind::Clustering
            );
            let is_read = is_key || update.read.columns.contains(column.number);
            items.push(Item {
                term: if is_read {
                    projection.shown(column, masks)
                } else {
                    Term::Null
                },
                name: Arc::clone(&column.name),
                ty: column.ty.clone(),
            });
        }
        projection.show(items);
        Some(FailureRows {
            table,
            update,
            projection,
            rows,
        })
    }

    fn columns<'t>(&'t self, table: &'t Table) -> Vec<&'t Column> {
        if self.shows_all_columns() {
            return table.columns().iter().collect();
        }
        let keys = table
            .partition_key()
            .iter()
            .chain(table.clustering())
            .filter(|_| self.is_batch);
        let tested = self
            .conditions()
            .flat_map(Conditions::terms)
            .map(|term| &term.column);
        let mut seen = BTreeSet::new();
        keys.chain(tested.filter(|column| seen.insert(column.number)))
            .collect()
    }

    /// Leaves out what was read only for changes of lists, and what exists only by columns that Cassandra does not fetch.
    fn tested_rows<'r>(
        &self,
        update: &ConditionalUpdate,
        found: &'r ReadResult,
    ) -> Vec<ResultRow<'r>> {
        let tested = BTreeSet::from_iter(
            update
                .conditions
                .iter()
                .filter_map(|condition| condition.row.as_deref()),
        );
        let has_read_cell = |row: RowRef<'_>| {
            row.cells()
                .any(|(number, _)| update.read.columns.contains(number))
        };
        let is_shown = |row: &ResultRow<'_>| {
            row.clustering.zip(row.row).is_some_and(|(key, cells)| {
                (tested.is_empty() || tested.contains(key))
                    && (self.updates_regular_rows || cells.liveness().is_some())
            })
        };
        let most = tested.len().max(1);
        let mut rows: Vec<ResultRow<'r>> = found.iter().filter(is_shown).take(most).collect();
        if rows.is_empty()
            && !self.omits_static_row
            && let Some(first) = found.iter().next()
            && first.partition.static_row.is_some_and(has_read_cell)
        {
            rows.push(ResultRow {
                clustering: None,
                row: None,
                ..first
            });
        }
        rows
    }
}

impl FailureRows<'_> {
    /// The columns, `[applied]` first.
    #[must_use]
    pub fn columns(&self) -> Arc<[ResultColumn]> {
        self.projection.result_columns(self.table)
    }

    /// Writes the cells.
    pub fn write(&self, sink: &mut dyn RowSink) {
        self.projection
            .columns_of(self.table, &self.rows, self.update.read.now, sink);
    }
}
