//! From the rows that a transaction has read to its result and its mutations.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use cql_mutation::{Mutation, PartitionUpdateBuilder, ReadCommand, ReadResult, check_not_null};
use cql_schema::Table;
use cql_types::{Bound, CqlType, PartitionKey, TableId, compare, length_u32, length_usize};

use super::calls::WithCalls;
use super::references::WithReferences;
use crate::bind::cells::{Disclosure, PriorCells};
use crate::bind::read::operator as filter_operator;
use crate::bind::row_sink::RowSink;
use crate::error::{DiagnosticCode, PlanError};
use crate::expr::{
    BindContext, BindValues, Clause, Inputs, Meter, NoRow, OwnedValues, Reference, Term, masked,
    may_be_empty, without_pause,
};
use crate::plan::{ReadPlan, ReferenceTest, Selected, TransactionPlan, TransactionResult};

/// The most bytes of rows that an evaluation looks at. A statement can name one large value many thousand times.
const USED_BYTES_MAX: usize = 32 << 20;

/// A transaction that lacks only the results of its reads.
#[derive(Debug)]
pub struct BoundTransaction {
    pub(super) plan: Arc<TransactionPlan>,
    pub(super) values: OwnedValues,
    pub(super) ctx: BindContext,
    /// The tables of which the client sees masks.
    pub(super) masked: Vec<TableId>,
    /// The index of the result that each `LET` has its row in.
    pub(super) lets: Vec<Option<usize>>,
    /// The indexes of the results of `SELECT ... FROM`.
    pub(super) selected: Vec<usize>,
    /// One for each branch of the plan, and one more if there are writes behind `END IF`.
    pub(super) branches: Vec<BoundBranch>,
}

/// The writes of one branch.
#[derive(Debug, Default)]
pub(super) struct BoundBranch {
    /// The mutations that need no read.
    pub(super) independent: Written,
    pub(super) dependent: Vec<DependentWrite>,
    pub(super) not_null: Vec<NotNullTest>,
}

/// The rows of one partition that a statement writes without naming all `NOT NULL` columns.
#[derive(Debug)]
pub(super) struct NotNullTest {
    pub(super) table: Arc<Table>,
    pub(super) key: PartitionKey,
    /// It names those rows and columns.
    pub(super) command: ReadCommand,
    /// The index of the result that has them.
    pub(super) read: usize,
}

/// What a statement writes to one partition, if that depends on the reads.
#[derive(Debug)]
pub(super) struct DependentWrite {
    pub(super) statement: usize,
    pub(super) key: PartitionKey,
    /// The index of the result that has the cells which it changes.
    pub(super) read: Option<usize>,
}

/// Mutations within the limit of a transaction.
#[derive(Debug, Default)]
pub(super) struct Written {
    pub(super) mutations: Vec<Mutation>,
    bytes: usize,
}

impl Written {
    /// Returns the bytes that it has added.
    pub(super) fn add(&mut self, mutation: Mutation) -> Result<usize, PlanError> {
        if mutation.update.is_empty() {
            return Ok(0);
        }
        let bytes = mutation.encoded_len();
        self.count(bytes)?;
        self.mutations.push(mutation);
        Ok(bytes)
    }

    fn count(&mut self, bytes: usize) -> Result<(), PlanError> {
        self.bytes += bytes;
        if self.bytes > TransactionPlan::BYTES_MAX {
            return Err(TransactionPlan::too_many_bytes());
        }
        Ok(())
    }
}

/// Counts bytes against [`USED_BYTES_MAX`].
#[derive(Default)]
struct Budget(usize);

impl Budget {
    fn spend(&mut self, bytes: usize, times: usize) -> Result<(), PlanError> {
        self.0 = self.0.saturating_add(bytes.saturating_mul(times));
        if self.0 <= USED_BYTES_MAX {
            return Ok(());
        }
        Err(TransactionPlan::too_large(format!(
            "use at most {USED_BYTES_MAX} bytes of its rows, counting each use"
        )))
    }
}

fn item<T>(items: &[T], index: usize) -> &T {
    items
        .get(index)
        .unwrap_or_else(|| unreachable!("a transaction lacks its result or write {index}"))
}

impl BoundTransaction {
    /// Whether its client gets masked values from a table.
    #[must_use]
    pub fn shows_masks(&self, table: TableId) -> bool {
        self.masked.contains(&table)
    }

    /// The values and the context that it was bound with. Its plan on another node makes the same transaction of them.
    #[must_use]
    pub fn inputs(&self) -> (&dyn BindValues, BindContext) {
        (&self.values, self.ctx)
    }

    /// The bytes of its values, and of the mutations that need no read.
    #[must_use]
    pub fn byte_count(&self) -> usize {
        let written = self.branches.iter().map(|branch| branch.independent.bytes);
        self.values.byte_count() + written.sum::<usize>()
    }

    /// Writes the result to `sink`, and returns the mutations of the branch taken and of the writes behind `END IF`. `found` has the result of
    /// each of the [reads](crate::TransactionKeys::reads), and then of each [lookup](crate::TransactionKeys::lookups).
    ///
    /// # Errors
    /// A function fails, a list index is out of bounds, a constraint is violated, or a limit is exceeded. Nothing must be written then.
    pub fn evaluate<S: RowSink>(
        &self,
        found: &[ReadResult],
        sink: &mut S,
    ) -> Result<Vec<Mutation>, PlanError> {
        let budget = &mut Budget::default();
        let values = &self.references(found, budget)?;
        let meter = &mut Meter::unpaused();
        // Apart from the masks themselves, only conditions compute with values that the client may not see.
        let failed = |error: PlanError| {
            let mut hidden = self.plan.tested_masks();
            if hidden.any(|(table, _)| self.shows_masks(table.id)) {
                error.without_cause()
            } else {
                error
            }
        };
        let taken = self.taken_branch(values, meter).map_err(failed)?;
        self.write_result((found, values), taken, budget, meter, sink)?;
        let trailing = self.plan.branches.len()..self.branches.len();
        let applied = taken.into_iter().chain(trailing);
        let mut written = Written::default();
        for index in applied.clone() {
            let values = &self.with_calls(values, Clause::Write(index), meter)?;
            let branch = item(&self.branches, index);
            self.add_mutations(branch, found, values, budget, &mut written)?;
        }
        let tests = applied.flat_map(|index| &item(&self.branches, index).not_null);
        test_not_null(tests, &written.mutations, found)?;
        Ok(written.mutations)
    }

    /// The index of the first branch whose conditions hold. Those behind one that does not hold are not evaluated.
    fn taken_branch(
        &self,
        values: &WithReferences<'_>,
        meter: &mut Meter,
    ) -> Result<Option<usize>, PlanError> {
        'branches: for (index, conditions) in self.plan.branches.iter().enumerate() {
            let tested = &mut WithCalls::new(values, Clause::Condition(index));
            for condition in conditions {
                if !self.holds(condition, tested, meter)? {
                    continue 'branches;
                }
            }
            return Ok(Some(index));
        }
        Ok(None)
    }

    /// Writes the result of a transaction with one branch, whose conditions have been tested elsewhere.
    pub(super) fn write_decided<S: RowSink>(
        &self,
        found: &[ReadResult],
        is_applied: bool,
        sink: &mut S,
    ) -> Result<(), PlanError> {
        let (budget, meter) = (&mut Budget::default(), &mut Meter::unpaused());
        let values = &self.references(found, budget)?;
        self.write_result(
            (found, values),
            is_applied.then_some(0),
            budget,
            meter,
            sink,
        )
    }

    fn write_result<S: RowSink>(
        &self,
        (found, values): (&[ReadResult], &WithReferences<'_>),
        taken: Option<usize>,
        budget: &mut Budget,
        meter: &mut Meter,
        sink: &mut S,
    ) -> Result<(), PlanError> {
        match &self.plan.result {
            TransactionResult::Void => Ok(()),
            TransactionResult::Rows(select) => self.write_rows(select, found, budget, meter, sink),
            TransactionResult::References(columns) => {
                self.write_references(columns, values, taken, meter, sink)
            }
        }
    }

    fn references(
        &self,
        found: &[ReadResult],
        budget: &mut Budget,
    ) -> Result<WithReferences<'_>, PlanError> {
        let mut values = WithReferences::new(&self.values);
        for (index, (plan, read)) in self.plan.lets.iter().zip(&self.lets).enumerate() {
            match read.and_then(|read| item(found, read).iter().next()) {
                Some(row) => plan.read.projection.columns_of(
                    &plan.read.table,
                    &[row],
                    self.ctx.now,
                    &mut values,
                ),
                None => values.skip_row(),
            }
            for (position, reference) in plan.references.iter().enumerate() {
                budget.spend(
                    values.value(index, position).map_or(0, <[u8]>::len),
                    reference.uses,
                )?;
            }
        }
        Ok(values)
    }

    fn with_calls<'v>(
        &self,
        references: &'v WithReferences<'v>,
        clause: Clause,
        meter: &mut Meter,
    ) -> Result<WithCalls<'v>, PlanError> {
        let mut values = WithCalls::new(references, clause);
        values.run(&self.plan.calls, usize::MAX, self.ctx, meter)?;
        Ok(values)
    }

    fn value<'v>(
        &self,
        term: &'v Term,
        values: &'v dyn BindValues,
    ) -> Result<Option<Cow<'v, [u8]>>, PlanError> {
        Ok(match term.evaluate(values, &self.ctx)? {
            Bound::Value(bytes) => Some(bytes),
            Bound::Null | Bound::Unset => None,
        })
    }

    fn holds(
        &self,
        condition: &ReferenceTest,
        values: &mut WithCalls<'_>,
        meter: &mut Meter,
    ) -> Result<bool, PlanError> {
        // Only its own functions run, so that a condition can guard those of the next.
        let terms = match condition {
            ReferenceTest::Row { .. } => &[],
            ReferenceTest::Null { term, .. } => std::slice::from_ref(term),
            ReferenceTest::Compare { operands, .. } => operands,
        };
        if let Some(last) = terms.iter().filter_map(Term::last_marker).max() {
            values.run(&self.plan.calls, last, self.ctx, meter)?;
        }
        let values = &*values;
        let operand = |term, ty: &CqlType| {
            self.value(term, values)
                .map(|value| value.filter(|bytes| may_be_empty(ty) || !bytes.is_empty()))
        };
        Ok(match condition {
            ReferenceTest::Row { index, is_null } => values.references.has_row(*index) != *is_null,
            ReferenceTest::Null { ty, term, is_null } => operand(term, ty)?.is_none() == *is_null,
            ReferenceTest::Compare {
                ty,
                operator,
                operands: [left, right],
            } => {
                let both = operand(left, ty)?.zip(operand(right, ty)?);
                both.is_some_and(|(left, right)| {
                    filter_operator(*operator).accepts(compare(ty, &left, &right))
                })
            }
        })
    }

    fn write_rows<S: RowSink>(
        &self,
        select: &ReadPlan,
        found: &[ReadResult],
        budget: &mut Budget,
        meter: &mut Meter,
        sink: &mut S,
    ) -> Result<(), PlanError> {
        let masked = select
            .masked
            .as_deref()
            .filter(|_| self.masked.contains(&select.table.id));
        let ReadPlan {
            table, projection, ..
        } = masked.unwrap_or(select);
        let mut context = projection.context(&self.values, &self.ctx);
        for rows in self.selected.iter().map(|read| item(found, *read)) {
            budget.spend(rows.byte_count(), length_usize(projection.repeats))?;
            if projection.has_calls() {
                without_pause(projection.rows_with_calls(table, rows, &context, sink, meter))?;
            } else {
                projection.rows(table, rows, &context, sink)?;
            }
            context.advance(rows.row_count());
        }
        Ok(())
    }

    fn write_references(
        &self,
        columns: &[Selected],
        values: &WithReferences<'_>,
        taken: Option<usize>,
        meter: &mut Meter,
        sink: &mut dyn RowSink,
    ) -> Result<(), PlanError> {
        let masked = (!self.masked.is_empty())
            .then(|| self.with_masks(values, meter))
            .transpose()?;
        let values = &self.with_calls(masked.as_ref().unwrap_or(values), Clause::Select, meter)?;
        sink.begin_row();
        for column in columns {
            match column {
                Selected::Applied => sink.cell(Some(&[taken.is_some().into()])),
                Selected::Branch => {
                    let number = taken.map(|index| length_u32(index + 1).to_be_bytes());
                    sink.cell(number.as_ref().map(|bytes| &bytes[..]));
                }
                Selected::Value(term) => sink.cell(self.value(term, values)?.as_deref()),
            }
        }
        Ok(())
    }

    /// The references as the client may see them.
    fn with_masks(
        &self,
        clear: &WithReferences<'_>,
        meter: &mut Meter,
    ) -> Result<WithReferences<'_>, PlanError> {
        let mut shown = WithReferences::new(&self.values);
        for (index, plan) in self.plan.lets.iter().enumerate() {
            if !clear.has_row(index) {
                shown.skip_row();
                continue;
            }
            shown.begin_row();
            let is_masked = self.masked.contains(&plan.read.table.id);
            for Reference {
                column,
                marker,
                user_mask,
                ..
            } in &plan.references
            {
                if let Some(call) = user_mask.as_ref().filter(|_| is_masked) {
                    let inputs = Inputs {
                        row: &NoRow,
                        values: clear,
                        ctx: self.ctx,
                    };
                    shown.cell(call.evaluate(&inputs, &mut Vec::new(), meter)?);
                    meter.check()?;
                    continue;
                }
                let mask = column.mask.as_ref().filter(|_| is_masked);
                let mask = mask.map(|mask| masked(marker.clone(), &column.ty, mask));
                shown.cell(
                    self.value(mask.as_ref().unwrap_or(marker), clear)?
                        .as_deref(),
                );
            }
        }
        Ok(shown)
    }

    fn add_mutations(
        &self,
        branch: &BoundBranch,
        found: &[ReadResult],
        values: &dyn BindValues,
        budget: &mut Budget,
        written: &mut Written,
    ) -> Result<(), PlanError> {
        let Written { mutations, bytes } = &branch.independent;
        written.count(*bytes)?;
        written.mutations.extend_from_slice(mutations);
        for DependentWrite {
            statement,
            key,
            read,
        } in &branch.dependent
        {
            let (plan, rows) = (
                &item(&self.plan.writes, *statement).plan,
                read.map(|read| item(found, read)),
            );
            budget.spend(rows.map_or(0, ReadResult::byte_count), 1)?;
            let (ctx, mut prior) = (
                self.ctx.of_statement(*statement)?,
                PriorCells::of_transaction(rows),
            );
            if self.shows_masks(plan.table().id) {
                prior.disclosure = Disclosure::Limited;
            }
            written.add(plan.mutation(key.clone(), values, &ctx, &prior)?)?;
        }
        Ok(())
    }
}

/// Tests the rows that result from all writes together, so one statement may set what another leaves out.
fn test_not_null<'t>(
    tests: impl Iterator<Item = &'t NotNullTest>,
    mutations: &[Mutation],
    found: &[ReadResult],
) -> Result<(), PlanError> {
    let mut merged = BTreeMap::new();
    for NotNullTest {
        table,
        key,
        command,
        read,
    } in tests
    {
        let update = merged.entry((table.id, key)).or_insert_with(|| {
            let mut builder = PartitionUpdateBuilder::new();
            for mutation in mutations {
                if mutation.table == table.id && mutation.key == *key {
                    builder.add(mutation.update.clone());
                }
            }
            builder.finish()
        });
        check_not_null(table, update, command, item(found, *read)).map_err(|error| {
            PlanError::invalid(error.to_string()).with_code(DiagnosticCode::Constraint)
        })?;
    }
    Ok(())
}
