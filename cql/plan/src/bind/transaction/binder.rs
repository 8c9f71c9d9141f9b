//! Finds the keys of a transaction, and checks its values and limits before anything is locked.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{
    ColumnSet, Mutation, Partitions, ReadCommand, Slices, Statics, UniqueLookup, read_not_null,
};
use cql_schema::Table;
use cql_types::{Bound, CqlType, PartitionKey, TableId};

use super::evaluate::{BoundBranch, BoundTransaction, DependentWrite, NotNullTest};
use super::reads::Reads;
use crate::bind::cells::PriorCells;
use crate::bind::keys::{partition_key, partition_keys, with_key};
use crate::bind::read::Paging;
use crate::bind::timeout::timeout;
use crate::error::{DiagnosticCode, PlanError};
use crate::expr::{BindContext, BindValues, OwnedValues, References, Term};
use crate::plan::{
    Action, LetPlan, Operation, ReadPlan, ReferenceTest, Selected, Target, TransactionPlan,
    TransactionResult, TransactionWrite, WritePlan,
};

/// The most rows that the statements may name, each counted once for each column that is changed. `IN` multiplies them.
const CELLS_MAX: usize = 1 << 16;

/// Whoever runs a transaction limits the bytes of its reads.
const UNPAGED: Paging<'static> = Paging {
    rows: None,
    state: None,
    bytes: u64::MAX,
    tombstones: u64::MAX,
};

/// What a transaction must lock, and for how long it may wait.
#[derive(Debug)]
pub struct TransactionKeys {
    /// Each is of one partition. [`BoundTransaction::evaluate`] takes their results in this order.
    pub reads: Vec<(Arc<Table>, ReadCommand)>,
    /// The reads by unique indexes. Their results follow those of the others.
    pub lookups: Vec<UniqueLookup>,
    /// The partitions that some branch may write, each once.
    pub writes: Vec<(Arc<Table>, PartitionKey)>,
    /// The longest `USING TIMEOUT` among the statements.
    pub timeout: Option<Duration>,
}

/// The statements that write to a partition, with the rows that each names.
type Writers<'p> = Vec<(&'p TransactionWrite, Slices)>;

#[derive(Default)]
struct Binder<'p> {
    partitions: BTreeMap<(TableId, PartitionKey), Writers<'p>>,
    cells: usize,
    reads: Reads,
    writes: Vec<(Arc<Table>, PartitionKey)>,
    lookups: Vec<UniqueLookup>,
    branches: Vec<BoundBranch>,
    /// The bytes of the independent mutations of all branches.
    bytes: usize,
}

impl TransactionPlan {
    /// Binds a transaction. `sees_masks` says whether its client gets masked values from a table.
    ///
    /// # Errors
    /// `INVALID` if a value does not fit, an operand is unset, a column is written twice, or a limit is exceeded.
    pub fn bind(
        self: &Arc<Self>,
        values: &dyn BindValues,
        ctx: &BindContext,
        sees_masks: &dyn Fn(&Table) -> bool,
    ) -> Result<(BoundTransaction, TransactionKeys), PlanError> {
        check_values(self, values, ctx)?;
        let mut binder = Binder::default();
        let branches = self.branches.len() + usize::from(self.has_trailing_writes());
        binder.branches.resize_with(branches, BoundBranch::default);
        // The SELECT is first, because drivers route by its key.
        let mut selected = Vec::new();
        if let Some(select) = self.select().filter(|read| read.unique_index.is_none()) {
            let (keys, command) = bind_read(select, values, ctx)?;
            for key in &keys {
                selected.push(binder.read(&select.table, key, &command)?);
            }
        }
        let lets = self
            .lets
            .iter()
            .map(|row| binder.named_row(&row.read, values, ctx));
        let mut lets = lets.collect::<Result<Vec<_>, _>>()?;
        for (index, write) in self.writes.iter().enumerate() {
            let ctx = &ctx.of_statement(index)?;
            match &write.plan.json {
                None => binder.write(write, values, ctx)?,
                Some(json) => {
                    binder.write(write, &json.read(&write.plan.table, values, ctx)?, ctx)?
                }
            }
        }
        binder
            .partitions
            .values()
            .try_for_each(|writers| check_written_once(self, writers))?;
        // Their results follow all others, whose number is known only now.
        if let Some(select) = self.select() {
            selected.extend(binder.lookup(select, values, ctx)?);
        }
        for (row, found) in self.lets.iter().zip(&mut lets) {
            *found = found.or(binder.lookup(&row.read, values, ctx)?);
        }
        let mut keys = TransactionKeys {
            reads: binder.reads.commands,
            lookups: binder.lookups,
            writes: binder.writes,
            timeout: None,
        };
        let timeouts = self
            .reads()
            .map(|read| &read.timeout)
            .chain(self.writes().map(|write| &write.timeout));
        for term in timeouts.flatten() {
            keys.timeout = keys.timeout.max(timeout(term, values, ctx)?);
        }
        let masked = self.tables().filter(|table| sees_masks(table));
        let bound = BoundTransaction {
            plan: Arc::clone(self),
            values: OwnedValues::copy(values),
            ctx: *ctx,
            masked: masked.map(|table| table.id).collect(),
            lets,
            selected,
            branches: binder.branches,
        };
        Ok((bound, keys))
    }
}

impl<'p> Binder<'p> {
    /// Counts a partition, and so many of its cells.
    fn partition(
        &mut self,
        table: &Table,
        key: &PartitionKey,
        cells: usize,
    ) -> Result<&mut Writers<'p>, PlanError> {
        self.cells += cells.max(1);
        if self.cells > CELLS_MAX {
            return Err(TransactionPlan::too_large(format!(
                "name at most {CELLS_MAX} rows and cells"
            )));
        }
        let partition = (table.id, key.clone());
        if self.partitions.len() == TransactionPlan::PARTITIONS_MAX
            && !self.partitions.contains_key(&partition)
        {
            return Err(TransactionPlan::too_many_partitions());
        }
        Ok(self.partitions.entry(partition).or_default())
    }

    fn read(
        &mut self,
        table: &Arc<Table>,
        key: &PartitionKey,
        command: &ReadCommand,
    ) -> Result<usize, PlanError> {
        self.partition(table, key, command.slices.as_slice().len())?;
        Ok(self.reads.add(table, key, command))
    }

    /// The index of the result that has the row of a `LET`; `None` if no row can match, or a unique index finds it.
    fn named_row(
        &mut self,
        read: &ReadPlan,
        values: &dyn BindValues,
        ctx: &BindContext,
    ) -> Result<Option<usize>, PlanError> {
        if read.unique_index.is_some() {
            return Ok(None);
        }
        let (keys, command) = bind_read(read, values, ctx)?;
        if keys.len() > 1 || (LetPlan::needs_limit(read) && command.row_limit != Some(1)) {
            return Err(LetPlan::several_rows());
        }
        keys.first()
            .map(|key| self.read(&read.table, key, &command))
            .transpose()
    }

    /// The index of the result of a read by a unique index; `None` if it is no such read, or no row can match.
    fn lookup(
        &mut self,
        read: &ReadPlan,
        values: &dyn BindValues,
        ctx: &BindContext,
    ) -> Result<Option<usize>, PlanError> {
        let Some(index) = &read.unique_index else {
            return Ok(None);
        };
        let command = read.bind(values, ctx, &UNPAGED)?;
        if matches!(&command.partitions, Partitions::Keys(keys) if keys.is_empty()) {
            return Ok(None);
        }
        let lookup = UniqueLookup::new(&read.table, index, command).ok_or_else(|| {
            PlanError::invalid("A read by a unique index needs one value for each of its columns")
                .with_code(DiagnosticCode::Transaction)
        })?;
        self.partition(index, &lookup.term, 1)?;
        self.lookups.push(lookup);
        Ok(Some(self.reads.commands.len() + self.lookups.len() - 1))
    }

    fn branch(&mut self, write: &TransactionWrite) -> &mut BoundBranch {
        let branch = self.branches.get_mut(write.branch);
        branch.unwrap_or_else(|| unreachable!("a write is in no branch"))
    }

    /// Reads the `NOT NULL` columns of the rows that a write names.
    fn test_not_null(
        &mut self,
        write: &TransactionWrite,
        keys: &[PartitionKey],
        rows: &Slices,
        ctx: &BindContext,
    ) {
        let (plan, table) = (&write.plan, &write.plan.table);
        let mut command = ReadCommand {
            slices: if plan.target == Target::StaticCells {
                Slices::none()
            } else {
                rows.clone()
            },
            columns: ColumnSet::new(),
            statics: Statics::Skip,
            ..ReadCommand::all_of(table, Partitions::Keys(Vec::new()), ctx.now)
        };
        read_not_null(table, &mut command);
        for key in keys {
            let test = NotNullTest {
                table: Arc::clone(table),
                key: key.clone(),
                read: self.reads.add(table, key, &command),
                command: command.clone(),
            };
            self.branch(write).not_null.push(test);
        }
    }

    fn write(
        &mut self,
        write: &'p TransactionWrite,
        values: &dyn BindValues,
        ctx: &BindContext,
    ) -> Result<(), PlanError> {
        let (plan, table) = (&write.plan, &write.plan.table);
        let rows = if table.clustering().is_empty() {
            Slices::row(&[])
        } else {
            plan.clustering.slices(table, values, ctx)?
        };
        let keys = written_keys(plan, values, ctx)?;
        if rows.as_slice().is_empty() || keys.is_empty() {
            return Ok(());
        }
        let cells = rows.as_slice().len() * plan.all_operations().count().max(1);
        for key in &keys {
            let writers = self.partition(table, key, cells)?;
            writers.push((write, rows.clone()));
            if writers.len() == 1 {
                self.writes.push((Arc::clone(table), key.clone()));
            }
        }
        if plan.tests_not_null {
            self.test_not_null(write, &keys, &rows, ctx);
        }
        if !write.has_references && plan.lists.is_none() {
            let update = plan.update(values, ctx, &PriorCells::of_transaction(None))?;
            let updates = std::iter::repeat_n(update, keys.len());
            let mut mutations = updates
                .zip(keys)
                .map(|(update, key)| Mutation::new(table, key, update));
            return mutations.try_for_each(|mutation| {
                let bytes = self.branch(write).independent.add(mutation)?;
                self.bytes += bytes;
                if self.bytes > TransactionPlan::BYTES_MAX {
                    return Err(TransactionPlan::too_many_bytes());
                }
                Ok(())
            });
        }
        for Operation { action, .. } in plan.all_operations() {
            if let Some(term) = action.value() {
                check_operand(term, !matches!(action, Action::Calculate(..)), values, ctx)?;
            }
            if let Action::Calculate(.., Some(default)) = action {
                check_operand(default, false, values, ctx)?;
            }
        }
        let command = plan
            .lists
            .as_ref()
            .map(|columns| prior_cells(plan, columns, rows, ctx));
        for key in keys {
            let read = command
                .as_ref()
                .map(|command| self.reads.add(table, &key, command));
            self.branch(write).dependent.push(DependentWrite {
                statement: ctx.statement.into(),
                key,
                read,
            });
        }
        Ok(())
    }
}

/// The partitions of a read, and its command without them.
fn bind_read(
    read: &ReadPlan,
    values: &dyn BindValues,
    ctx: &BindContext,
) -> Result<(Vec<PartitionKey>, ReadCommand), PlanError> {
    let mut command = read.bind(values, ctx, &UNPAGED)?;
    let Partitions::Keys(keys) = &mut command.partitions else {
        unreachable!("a transaction reads a range of partitions")
    };
    Ok((std::mem::take(keys), command))
}

fn written_keys(
    plan: &WritePlan,
    values: &dyn BindValues,
    ctx: &BindContext,
) -> Result<Vec<PartitionKey>, PlanError> {
    if plan
        .partition
        .iter()
        .any(|choice| choice.single().is_none())
    {
        return partition_keys(plan.partition.iter(), &plan.table, values, ctx);
    }
    let terms = plan
        .partition
        .iter()
        .map(|choice| choice.single().unwrap_or(&Term::Null));
    Ok(vec![with_key(
        terms.zip(plan.table.partition_key()),
        values,
        ctx,
        partition_key,
    )?])
}

/// The read of the cells that a write changes by what they hold.
fn prior_cells(
    plan: &WritePlan,
    columns: &ColumnSet,
    rows: Slices,
    ctx: &BindContext,
) -> ReadCommand {
    let reads_statics = plan.static_operations.iter().any(Operation::needs_read);
    ReadCommand {
        slices: if plan.operations.iter().any(Operation::needs_read) {
            rows
        } else {
            Slices::none()
        },
        columns: columns.clone(),
        statics: if reads_statics {
            Statics::StandAlone
        } else {
            Statics::Skip
        },
        ..ReadCommand::all_of(&plan.table, Partitions::Keys(Vec::new()), ctx.now)
    }
}

/// Checks the size of the bound values, and those of the conditions and the result.
fn check_values(
    plan: &TransactionPlan,
    values: &dyn BindValues,
    ctx: &BindContext,
) -> Result<(), PlanError> {
    let lengths = (0..values.len()).map(|index| match values.get(index) {
        Bound::Value(bytes) => bytes.len(),
        Bound::Null | Bound::Unset => 0,
    });
    if lengths.sum::<usize>() > TransactionPlan::BYTES_MAX {
        return Err(TransactionPlan::too_large(format!(
            "have at most {} bytes of values",
            TransactionPlan::BYTES_MAX
        )));
    }
    let check = |term: &Term| check_operand(term, false, values, ctx);
    for condition in plan.branches.iter().flatten() {
        match condition {
            ReferenceTest::Row { .. } => {}
            ReferenceTest::Null { term, .. } => check(term)?,
            ReferenceTest::Compare { operands, .. } => operands.iter().try_for_each(check)?,
        }
    }
    if let TransactionResult::References(columns) = &plan.result {
        for column in columns {
            if let Selected::Value(term) = column {
                check(term)?;
            }
        }
    }
    Ok(())
}

/// Checks the bound values of a term that is evaluated only after the reads.
fn check_operand(
    term: &Term,
    may_be_unset: bool,
    values: &dyn BindValues,
    ctx: &BindContext,
) -> Result<(), PlanError> {
    let parts = match term {
        Term::Marker { index, name, .. } if References::locate(*index).is_none() => {
            if term.evaluate(values, ctx)? != Bound::Unset || may_be_unset {
                return Ok(());
            }
            return Err(
                PlanError::invalid(format!("Invalid unset value for {name}"))
                    .with_code(DiagnosticCode::Value)
                    .help("bind each operand of a condition or calculation"),
            );
        }
        Term::Null | Term::Constant(_) | Term::Marker { .. } | Term::Column(_) => return Ok(()),
        Term::Parts { parts, .. } => parts,
        Term::Call(call) => &call.arguments,
    };
    parts
        .iter()
        .try_for_each(|part| check_operand(part, false, values, ctx))
}

/// All writes have one time, so of two values for a cell the larger would win. The changes of a list add up instead.
/// Only one branch is taken, so each may write the same cell, unless a write behind `END IF` does.
fn check_written_once(
    transaction: &TransactionPlan,
    writers: &Writers<'_>,
) -> Result<(), PlanError> {
    if writers.len() < 2 {
        return Ok(());
    }
    // The writers are in the order of their branches, so it suffices to keep the last branch of each cell.
    let mut written = BTreeMap::new();
    for (write, rows) in writers {
        let plan = &write.plan;
        let mut own = BTreeSet::new();
        for operation in plan.all_operations() {
            let is_list = matches!(operation.ty, CqlType::List { frozen: false, .. });
            if !is_list || matches!(operation.action, Action::Set(_)) {
                let names = rows
                    .as_slice()
                    .iter()
                    .map(|row| (!operation.is_static).then_some(&row.start));
                own.extend(names.map(|row| (row, operation.number)));
            }
        }
        let twice = own.into_iter().find(|cell| {
            let earlier = written.insert(*cell, write.branch);
            earlier.is_some_and(|branch| branch == write.branch || transaction.is_trailing(write))
        });
        if let Some((_, number)) = twice {
            let name = plan
                .table
                .column_by_number(number)
                .map_or("", |column| &column.name);
            return Err(PlanError::invalid(format!(
                "Transaction contains multiple updates to the same key and fields: {name}"
            ))
            .with_code(DiagnosticCode::Transaction)
            .at(write.span)
            .help("change each column of a row in one statement"));
        }
    }
    Ok(())
}
