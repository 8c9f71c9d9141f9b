//! A conditional statement or batch as a value: what it reads, what must hold, and what it then writes.
//!
//! It has no write time. That comes with the Paxos ballot, or from the replica that evaluates it under a lock.

mod calculation;
mod condition;
mod encoding;
mod found_rows;
mod list_change;
mod not_null;
mod retime;

use std::sync::Arc;

use cql_schema::{ColumnNumber, Table};
use cql_types::{PartitionKey, WriteTime};

use crate::clustering::{Slice, Slices};
use crate::expiry::expiry_time;
use crate::large::cells;
use crate::read::{ColumnSet, ReadCommand, ReadResult};
use crate::row::RowBuf;
use crate::update::{PartitionUpdate, PartitionUpdateBuilder, UNASSIGNED};

pub use calculation::{Calculation, Sign};
pub use condition::{ColumnCondition, Condition, ConditionError, RowTest, ValueTest};
pub(crate) use found_rows::FoundRows;
pub use list_change::{ListChange, ListOperation};
pub use not_null::{check_not_null, read_not_null};

/// A change of one partition that is applied only if all of its conditions hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConditionalUpdate {
    /// Reads the rows of the conditions, list changes and calculations, in one partition.
    pub read: ReadCommand,
    /// The partition.
    pub key: PartitionKey,
    /// All of these must hold.
    pub conditions: Vec<Condition>,
    /// Changes of lists that depend on their elements, in the order of their statements.
    pub lists: Vec<ListChange>,
    /// Changes of numbers, at most one for a cell.
    pub calculations: Vec<Calculation>,
    /// All other changes. Write times and positions of new list elements count from [`ConditionalUpdate::UNASSIGNED`].
    /// An [expiry](crate::expiry_of_row) with a later time keeps it, and applies only if nothing newer is read.
    /// With [`RowTest::Missing`], all times are kept.
    pub update: PartitionUpdate,
    /// Whether it stands for a transaction. A Raft leader then refuses it instead of letting it wait for a lock, where a timeout
    /// would leave its outcome unknown. Release 0.5 lacks it.
    pub is_transaction: bool,
    /// Whether the coordinator of that transaction gets the rows that were read. A leader refuses it if they exceed
    /// [`ConditionalUpdate::SHORT_READ_BYTES`].
    pub returns_rows: bool,
    /// Whether the rows that result from it must have their `NOT NULL` columns. Release 0.5 lacks it.
    pub tests_not_null: bool,
}

/// The outcome of a conditional update.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConditionalResult {
    /// The conditions held.
    Applied {
        /// Whether a cell that was read has a later write time, so that a change of it would have no effect.
        has_newer_cells: bool,
    },
    /// A condition did not hold for these rows.
    NotApplied(ReadResult),
}

impl ConditionalUpdate {
    /// Stands for the write time until there is one.
    pub const UNASSIGNED: WriteTime = UNASSIGNED;

    /// The most bytes that are read under a lock or sent with a Paxos promise. Larger rows take a read of their own.
    pub const SHORT_READ_BYTES: u64 = 64 << 10;

    /// About how many bytes it writes, apart from the deletions of list elements by value.
    #[must_use]
    pub fn write_bytes(&self) -> usize {
        /// The path and header of a list element.
        const ELEMENT_BYTES: usize = 64;
        let lists = self.lists.iter().map(|change| match &change.operation {
            ListOperation::Set(_, Some(value)) => ELEMENT_BYTES + value.len(),
            ListOperation::Set(_, None) | ListOperation::Delete(_) | ListOperation::Remove(_) => {
                ELEMENT_BYTES
            }
        });
        let numbers = self.calculations.iter().map(|one| {
            ELEMENT_BYTES + one.operand.len() + one.default.as_deref().map_or(0, <[u8]>::len)
        });
        self.update.encoded_len() + lists.chain(numbers).sum::<usize>()
    }

    /// Whether some of what it writes depends on what it reads.
    #[must_use]
    #[inline]
    pub fn has_dependent_changes(&self) -> bool {
        !(self.lists.is_empty() && self.calculations.is_empty())
    }

    /// The columns of those changes.
    pub fn dependent_columns(&self) -> impl Iterator<Item = ColumnNumber> {
        let lists = self.lists.iter().map(|change| change.column);
        lists.chain(self.calculations.iter().map(|one| one.column))
    }

    /// Has it test `NOT NULL` on the rows that result, and read what that takes.
    pub fn test_not_null(&mut self, table: &Table) {
        self.tests_not_null = true;
        read_not_null(table, &mut self.read);
        let rows = self.update.rows.iter();
        let open = rows.filter(|(_, row)| not_null::may_lack_value(table, row.as_ref()));
        let mut slices = Vec::from_iter(open.map(|(key, _)| Slice::row(key)));
        if slices.is_empty() {
            return;
        }
        // A read with a limit names no row, and takes just any.
        if self.read.row_limit.take().is_none() {
            slices.extend_from_slice(self.read.slices.as_slice());
        }
        self.read.slices = Slices::new(slices);
    }

    /// Whether its outcome depends on stored rows.
    #[must_use]
    #[inline]
    pub fn needs_rows(&self) -> bool {
        !self.conditions.is_empty() || self.has_dependent_changes() || self.tests_not_null
    }

    /// Whether it is a transaction that needs no rows.
    #[must_use]
    #[inline]
    pub fn is_blind(&self) -> bool {
        self.is_transaction && !self.returns_rows && !self.needs_rows()
    }

    /// Returns its conditions alone, with a read of only the elements that it tests or writes; `None` if that would save nothing.
    ///
    /// If they [hold](Self::holds) for the rows of that read, the update may be evaluated with those. Otherwise it needs
    /// its own read, because the client then gets the whole collections.
    #[must_use]
    #[inline]
    pub fn element_test(&self, table: &Table) -> Option<Arc<Self>> {
        let has_key = |one: &Condition| matches!(&one.test, RowTest::Column(it) if it.has_key());
        if !self.conditions.iter().any(has_key) {
            return None;
        }
        self.build_element_test(table)
    }

    #[inline(never)]
    fn build_element_test(&self, table: &Table) -> Option<Arc<Self>> {
        let shows_rows = self.returns_rows || table.options.cdc.has_images();
        if shows_rows || self.write_bytes() as u64 > Self::SHORT_READ_BYTES {
            return None;
        }
        let mut columns = self.touched_elements(table)?;
        if columns.iter().all(|number| columns.has_whole(number)) {
            return None;
        }
        for number in self.read.columns.iter() {
            if !columns.contains(number) {
                columns.insert(number);
            }
        }
        Some(Arc::new(Self {
            read: ReadCommand {
                columns,
                ..self.read.clone()
            },
            key: self.key.clone(),
            conditions: self.conditions.clone(),
            lists: Vec::new(),
            calculations: Vec::new(),
            update: PartitionUpdate::default(),
            is_transaction: false,
            returns_rows: false,
            tests_not_null: false,
        }))
    }

    /// What it tests, and what it writes of the same columns, where a later cell draws a warning. Returns `None` if it
    /// tests or deletes a row as a whole.
    fn touched_elements(&self, table: &Table) -> Option<ColumnSet> {
        let (update, mut columns) = (&self.update, ColumnSet::new());
        if update.deletion.is_some() || !update.tombstones.is_empty() {
            return None;
        }
        for condition in &self.conditions {
            let RowTest::Column(tested) = &condition.test else {
                return None;
            };
            match tested.element(&table.column_by_number(tested.column)?.ty) {
                Some(path) => columns.insert_element(tested.column, path),
                None => columns.insert(tested.column),
            }
        }
        let rows = update.rows.iter().map(|(_, row)| row);
        for row in rows.chain(&update.static_row).map(RowBuf::as_ref) {
            if row.deletion().is_some() {
                return None;
            }
            for (number, _) in row.collection_deletions() {
                if columns.contains(number) {
                    columns.insert(number);
                }
            }
            for (number, path, _) in cells(row) {
                if let Some(path) = path.filter(|_| columns.contains(number)) {
                    columns.insert_element(number, path);
                }
            }
        }
        Some(columns)
    }

    /// Whether all conditions hold for what [`ConditionalUpdate::read`] has found.
    #[must_use]
    pub fn holds(&self, table: &Table, found: &ReadResult) -> bool {
        let (rows, read) = (FoundRows::new(found), &self.read);
        self.conditions
            .iter()
            .all(|one| one.holds(table, rows.get(&one.row), &read.columns, read.now) == Ok(true))
    }

    /// Tests the conditions against what [`ConditionalUpdate::read`] has found. If they hold, returns what to write at `time`.
    ///
    /// # Errors
    /// A list index is out of bounds, a calculation fails, a constraint is violated, or a column was dropped.
    pub fn evaluate(
        &self,
        table: &Table,
        found: ReadResult,
        time: WriteTime,
    ) -> Result<(ConditionalResult, Option<PartitionUpdate>), ConditionError> {
        let (rows, now) = (FoundRows::new(&found), self.read.now);
        for condition in &self.conditions {
            if !condition.holds(table, rows.get(&condition.row), &self.read.columns, now)? {
                drop(rows);
                return Ok((ConditionalResult::NotApplied(found), None));
            }
        }
        let first = self.conditions.first();
        if first.is_some_and(|one| matches!(one.test, RowTest::Missing)) {
            let has_newer_cells = false;
            let applied = ConditionalResult::Applied { has_newer_cells };
            return Ok((applied, Some(self.update.clone())));
        }
        if let Some(expiry) = expiry_time(&self.update) {
            // A cell that was written since would outlive its row.
            let has_newer_cells = rows.max_timestamp() > Some(expiry);
            drop(rows);
            if has_newer_cells {
                return Ok((ConditionalResult::NotApplied(found), None));
            }
            let applied = ConditionalResult::Applied { has_newer_cells };
            return Ok((applied, Some(self.update.clone())));
        }
        let mut update = self.update.at_time(table, time);
        if self.has_dependent_changes() {
            let mut builder = PartitionUpdateBuilder::from(update);
            list_change::apply(
                &self.lists,
                table,
                &|row| rows.get(row),
                (time, now),
                &mut builder,
            )?;
            for calculation in &self.calculations {
                calculation.apply(table, rows.get(&calculation.row), (time, now), &mut builder)?;
            }
            update = builder.finish();
        }
        if self.tests_not_null {
            not_null::check_rows(table, &update, &self.read, &rows)?;
        }
        let has_newer_cells = rows.max_timestamp() > Some(time);
        Ok((ConditionalResult::Applied { has_newer_cells }, Some(update)))
    }
}
