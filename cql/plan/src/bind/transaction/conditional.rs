//! A transaction on one partition as a conditional update, which its leader evaluates without a lock.

use std::cell::RefCell;

use bytes::Bytes;
use cql_mutation::cdc::narrow;
use cql_mutation::{
    ClusteringKey, ColumnCondition, ColumnSet, Condition, ConditionalUpdate, Operator, PageLimit,
    PartitionUpdate, Partitions, ReadCommand, ReadResult, RowTest, Slice, Slices, Statics,
    ValueTest,
};
use cql_schema::{Column, ColumnKind, Table};
use cql_types::{Bound, CqlType, PartitionKey, length_usize};

use super::binder::TransactionKeys;
use super::evaluate::{BoundBranch, BoundTransaction};
use crate::bind::cells::{DeferredChanges, PriorCells};
use crate::bind::read::operator as filter_operator;
use crate::bind::row_sink::RowSink;
use crate::error::PlanError;
use crate::expr::{References, Term, is_number, may_be_empty};
use crate::plan::{Action, ReferenceTest, Selected, TransactionPlan, TransactionResult};

/// With so few conditions and dependent changes, no rows that a leader reads exceed the limit on their uses.
const USES_MAX: usize = 8;

/// The same if the leader returns the rows, which it does only for short ones. It also keeps the result small.
const RETURNED_USES_MAX: usize = 64;

impl BoundTransaction {
    /// The conditional update that has the same effect, and is applied exactly if the conditions hold. `keys` are those of this
    /// transaction. There is none if only the coordinator can evaluate it.
    ///
    /// If the update fails, [`Self::evaluate`] gives the error of the transaction.
    #[must_use]
    pub fn as_conditional(&self, keys: &TransactionKeys) -> Option<ConditionalUpdate> {
        let ([(table, key)], [tests], [branch], []) = (
            keys.writes.as_slice(),
            self.plan.branches.as_slice(),
            self.branches.as_slice(),
            keys.lookups.as_slice(),
        ) else {
            return None;
        };
        let has_cells = match &self.plan.result {
            TransactionResult::Void => false,
            TransactionResult::Rows(_) => true,
            TransactionResult::References(columns) => {
                !matches!(columns.as_slice(), [Selected::Applied])
            }
        };
        let is_of_partition = |command: &ReadCommand| {
            command.table == table.id
                && matches!(&command.partitions, Partitions::Keys(read) if read.first() == Some(key))
        };
        let returns_rows = has_cells || tests.len() + branch.dependent.len() > USES_MAX;
        if returns_rows && !can_return_rows(self, branch, keys, table)
            || !self.plan.calls.is_empty()
            || self.plan.writes.iter().any(|write| write.has_references)
            || !keys.reads.iter().all(|(_, read)| is_of_partition(read))
        {
            return None;
        }
        let mut conditions = Vec::with_capacity(tests.len());
        for test in tests {
            add_conditions(self, keys, test, &mut conditions)?;
        }
        let (update, deferred) = changes(self, branch, table)?;
        let mut read = read_of(self, (table, key), &conditions, &deferred);
        if returns_rows {
            add_reads(&mut read, keys);
        }
        let mut conditional = ConditionalUpdate {
            read,
            key: key.clone(),
            conditions,
            lists: Vec::new(),
            calculations: Vec::from_iter(deferred.calculations.into_values().map(|(_, one)| one)),
            update,
            is_transaction: true,
            returns_rows,
            tests_not_null: false,
        };
        if !branch.not_null.is_empty() {
            conditional.test_not_null(table);
        }
        // Only the coordinator knows the limit on writes, so the results of calculations must not come near it.
        let fits = branch.dependent.is_empty()
            || conditional.write_bytes() <= TransactionPlan::BYTES_MAX / 2;
        fits.then_some(conditional)
    }

    /// Writes the result to `sink`, given the rows that its [conditional update](Self::as_conditional) has returned.
    ///
    /// # Errors
    /// A stored value is malformed.
    pub fn write_returned<S: RowSink>(
        &self,
        keys: &TransactionKeys,
        rows: &ReadResult,
        is_applied: bool,
        sink: &mut S,
    ) -> Result<(), PlanError> {
        let [(table, key)] = keys.writes.as_slice() else {
            unreachable!("a conditional update does not write one partition")
        };
        let found = keys.reads.iter().map(|(_, read)| {
            let wanted = only_row(read);
            if rows.iter().all(|row| row.clustering == wanted) {
                rows.clone()
            } else {
                narrow(table, key, read, rows)
            }
        });
        self.write_decided(&Vec::from_iter(found), is_applied, sink)
    }
}

/// The row of a read that names its whole primary key, and has no filter.
fn only_row(command: &ReadCommand) -> Option<&[u8]> {
    let [slice] = command.slices.as_slice() else {
        return None;
    };
    slice.single_row().filter(|_| command.filter.is_empty())
}

/// Whether one read can stand for all of its reads, and its result just copies their cells. That result is made after the
/// write, when an error would come too late.
fn can_return_rows(
    bound: &BoundTransaction,
    branch: &BoundBranch,
    keys: &TransactionKeys,
    table: &Table,
) -> bool {
    let (plan, is_masked) = (&bound.plan, bound.shows_masks(table.id));
    let is_copy = |column: &Selected| match column {
        Selected::Applied | Selected::Branch => true,
        Selected::Value(term) => {
            matches!(term, Term::Marker { index, .. } if References::locate(*index).is_some())
        }
    };
    let (copies, mut uses) = match &plan.result {
        TransactionResult::Void => (true, 0),
        TransactionResult::References(columns) => (columns.iter().all(is_copy), 0),
        TransactionResult::Rows(select) => (
            select.projection.plain_items.is_some() && (!is_masked || select.masked.is_none()),
            length_usize(select.projection.repeats),
        ),
    };
    for row in &plan.lets {
        let references = row.references.iter();
        if is_masked && references.clone().any(|one| one.column.mask.is_some()) {
            return false;
        }
        uses += references.map(|one| one.uses).max().unwrap_or(0);
    }
    let is_one_row = |read: &ReadCommand| {
        only_row(read).is_some()
            && !read.distinct
            && (read.statics == Statics::Skip || table.statics().is_empty())
    };
    copies
        && uses + branch.dependent.len() <= RETURNED_USES_MAX
        && (1..=RETURNED_USES_MAX).contains(&keys.reads.len())
        && keys.reads.iter().all(|(_, read)| is_one_row(read))
}

/// Has a read also find what the reads of the transaction do.
fn add_reads(read: &mut ReadCommand, keys: &TransactionKeys) {
    let mut slices = read.slices.as_slice().to_vec();
    for (_, other) in &keys.reads {
        slices.extend_from_slice(other.slices.as_slice());
        for column in other.columns.iter() {
            read.columns.insert(column);
        }
    }
    read.slices = Slices::new(slices);
}

/// The row of a `LET` that names its whole primary key.
fn row_of(bound: &BoundTransaction, keys: &TransactionKeys, index: usize) -> Option<ClusteringKey> {
    let (_, command) = keys.reads.get((*bound.lets.get(index)?)?)?;
    only_row(command).map(ClusteringKey::new)
}

/// The `LET` and the column of a term that is just a reference to a regular cell of this type.
fn cell_of<'p>(
    plan: &'p TransactionPlan,
    term: &Term,
    ty: &CqlType,
) -> Option<(usize, &'p Column)> {
    let Term::Marker { index, .. } = term else {
        return None;
    };
    let (row, position) = References::locate(*index)?;
    let column = &plan.lets.get(row)?.references.get(position)?.column;
    (column.kind == ColumnKind::Regular && column.ty == *ty && !ty.is_multi_cell())
        .then_some((row, column))
}

/// The value of a literal or a bound marker, unless it counts as null.
fn operand_of(bound: &BoundTransaction, term: &Term, ty: &CqlType) -> Option<Bytes> {
    let is_known = match term {
        Term::Constant(_) => true,
        Term::Marker { index, .. } => References::locate(*index).is_none(),
        Term::Null | Term::Column(_) | Term::Parts { .. } | Term::Call(_) => false,
    };
    if !is_known {
        return None;
    }
    match term.evaluate(&bound.values, &bound.ctx).ok()? {
        Bound::Value(bytes) if may_be_empty(ty) || !bytes.is_empty() => {
            Some(Bytes::copy_from_slice(&bytes))
        }
        Bound::Value(_) | Bound::Null | Bound::Unset => None,
    }
}

/// The operator that holds with its operands swapped.
const fn mirrored(operator: Operator) -> Operator {
    match operator {
        Operator::Eq | Operator::NotEq => operator,
        Operator::Lt => Operator::Gt,
        Operator::LtEq => Operator::GtEq,
        Operator::Gt => Operator::Lt,
        Operator::GtEq => Operator::LtEq,
    }
}

/// Tests for what a transaction takes for null, or for its opposite. An empty value sorts before all others.
fn null_test(ty: &CqlType, is_null: bool) -> ValueTest {
    match (may_be_empty(ty), is_null) {
        (true, true) => ValueTest::Compare(Operator::Eq, None),
        (true, false) => ValueTest::Compare(Operator::NotEq, None),
        (false, true) => ValueTest::In(vec![None, Some(Bytes::new())]),
        (false, false) => ValueTest::Compare(Operator::Gt, Some(Bytes::new())),
    }
}

fn add_conditions(
    bound: &BoundTransaction,
    keys: &TransactionKeys,
    test: &ReferenceTest,
    conditions: &mut Vec<Condition>,
) -> Option<()> {
    let on_cell = |(index, column): (usize, &Column), test| {
        Some(Condition {
            row: Some(row_of(bound, keys, index)?),
            test: RowTest::Column(ColumnCondition {
                column: column.number,
                part: None,
                test,
            }),
        })
    };
    match test {
        ReferenceTest::Row { index, is_null } => conditions.push(Condition {
            row: Some(row_of(bound, keys, *index)?),
            test: if *is_null {
                RowTest::NotExists
            } else {
                RowTest::Exists
            },
        }),
        ReferenceTest::Null { ty, term, is_null } => {
            let cell = cell_of(&bound.plan, term, ty)?;
            conditions.push(on_cell(cell, null_test(ty, *is_null))?);
        }
        ReferenceTest::Compare {
            ty,
            operator,
            operands: [left, right],
        } => {
            let operator = filter_operator(*operator);
            let (cell, operator, other) = match cell_of(&bound.plan, left, ty) {
                Some(cell) => (cell, operator, right),
                None => (cell_of(&bound.plan, right, ty)?, mirrored(operator), left),
            };
            // In a conditional update, null differs from every value, and an empty value is less than the others.
            if matches!(operator, Operator::NotEq | Operator::Lt | Operator::LtEq) {
                conditions.push(on_cell(cell, null_test(ty, false))?);
            }
            let operand = Some(operand_of(bound, other, ty)?);
            conditions.push(on_cell(cell, ValueTest::Compare(operator, operand))?);
        }
    }
    Some(())
}

/// What the statements write, if nothing but numbers in regular columns depends on the stored cells.
fn changes(
    bound: &BoundTransaction,
    branch: &BoundBranch,
    table: &Table,
) -> Option<(PartitionUpdate, DeferredChanges)> {
    let independent = branch.independent.mutations.iter();
    let mut update = independent
        .map(|mutation| mutation.update.clone())
        .reduce(PartitionUpdate::merge);
    let deferred = RefCell::new(DeferredChanges::default());
    for write in &branch.dependent {
        let unread = PriorCells {
            deferred: Some(&deferred),
            ..PriorCells::of_transaction(None)
        };
        let plan = &bound.plan.writes.get(write.statement)?.plan;
        let mut reading = plan.all_operations().filter(|one| one.needs_read());
        if !reading.all(|one| matches!(one.action, Action::Calculate(..))) {
            return None;
        }
        let ctx = bound.ctx.of_statement(write.statement).ok()?;
        let own = plan.update(&bound.values, &ctx, &unread).ok()?;
        update = Some(update.unwrap_or_default().merge(own));
    }
    let (update, deferred) = (update?, deferred.into_inner());
    let are_numbers = deferred.calculations.keys().all(|(row, number)| {
        let column = table.column_by_number(*number);
        row.is_some() && column.is_some_and(|column| is_number(&column.ty))
    });
    let is_simple = are_numbers && deferred.calculations.len() <= USES_MAX;
    let writes = !update.is_empty() || !deferred.calculations.is_empty();
    (is_simple && writes).then_some((update, deferred))
}

/// Reads the cells of the conditions and the calculations.
fn read_of(
    bound: &BoundTransaction,
    (table, key): (&Table, &PartitionKey),
    conditions: &[Condition],
    deferred: &DeferredChanges,
) -> ReadCommand {
    let (calculated, mut columns) = (deferred.calculations.keys(), ColumnSet::new());
    for condition in conditions {
        if let RowTest::Column(tested) = &condition.test {
            columns.insert(tested.column);
        }
    }
    for (_, column) in calculated.clone() {
        columns.insert(*column);
    }
    let names = conditions.iter().map(|condition| &condition.row);
    let rows = names.chain(calculated.map(|(row, _)| row)).flatten();
    let bytes = ConditionalUpdate::SHORT_READ_BYTES;
    ReadCommand {
        slices: Slices::new(rows.map(|row| Slice::row(row))),
        columns,
        statics: Statics::Skip,
        page: PageLimit {
            bytes,
            row_bytes: bytes,
            ..PageLimit::NONE
        },
        ..ReadCommand::all_of(table, Partitions::Keys(vec![key.clone()]), bound.ctx.now)
    }
}
