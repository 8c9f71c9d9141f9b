//! A conditional statement or batch as a value: what it reads, what must hold, and what it then writes.
//!
//! It has no write time. That comes with the Paxos ballot, or from the replica that evaluates it under a lock.

mod calculation;
mod condition;
mod encoding;
mod list_change;
mod retime;

use cql_schema::{ColumnNumber, Table};
use cql_types::{PartitionKey, WriteTime};

use crate::expiry::expiry_time;
use crate::read::{ReadCommand, ReadResult, RowName};
use crate::row::RowRef;
use crate::update::{PartitionUpdate, PartitionUpdateBuilder, UNASSIGNED};

pub use calculation::{Calculation, Sign};
pub use condition::{ColumnCondition, Condition, ConditionError, RowTest, ValueTest};
pub use list_change::{ListChange, ListOperation};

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
        let numbers = self
            .calculations
            .iter()
            .map(|one| ELEMENT_BYTES + one.operand.len());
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

    /// Whether it is a transaction that needs no rows.
    #[must_use]
    #[inline]
    pub fn is_blind(&self) -> bool {
        self.is_transaction
            && !self.returns_rows
            && self.conditions.is_empty()
            && !self.has_dependent_changes()
    }

    /// Tests the conditions against what [`ConditionalUpdate::read`] has found. If they hold, returns what to write at `time`.
    ///
    /// # Errors
    /// A list index is out of bounds, a calculation fails, or a column was dropped.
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
        let has_newer_cells = rows.max_timestamp() > Some(time);
        Ok((ConditionalResult::Applied { has_newer_cells }, Some(update)))
    }
}

/// The live rows of one partition, by name.
pub(crate) struct FoundRows<'r> {
    static_row: Option<RowRef<'r>>,
    /// Ascending by clustering key.
    rows: smallvec::SmallVec<[(&'r [u8], RowRef<'r>); 2]>,
}

impl<'r> FoundRows<'r> {
    pub(crate) fn new(found: &'r ReadResult) -> Self {
        let (mut static_row, mut rows) = (None, smallvec::SmallVec::new());
        for row in found {
            static_row = row.partition.static_row;
            rows.extend(row.clustering.zip(row.row));
        }
        Self { static_row, rows }
    }

    pub(crate) fn get(&self, name: &RowName) -> Option<RowRef<'r>> {
        let Some(clustering) = name else {
            return self.static_row;
        };
        let index = self
            .rows
            .binary_search_by(|(key, _)| (*key).cmp(clustering));
        self.rows.get(index.ok()?).map(|(_, row)| *row)
    }

    fn max_timestamp(&self) -> Option<WriteTime> {
        let rows = self.rows.iter().map(|(_, row)| *row).chain(self.static_row);
        rows.filter_map(RowRef::max_timestamp).max()
    }
}
