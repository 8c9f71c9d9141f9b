//! From conditional statements and their values to a [`ConditionalUpdate`].

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::mem::{Discriminant, discriminant};
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{
    ClusteringKey, ColumnSet, Condition, ConditionalUpdate, PageLimit, PartitionUpdate,
    PartitionUpdateBuilder, Partitions, ReadCommand, RowName, RowTest, Slice, Slices, Statics,
};
use cql_schema::{ColumnKind, Table};
use cql_types::{PartitionKey, Seconds};

use crate::bind::applied::FailureResult;
use crate::bind::cells::{DeferredChanges, PriorCells};
use crate::bind::condition::bind_condition;
use crate::bind::keys::{partition_key, partition_keys, with_key};
use crate::bind::slices::full_key;
use crate::bind::timeout::timeout;
use crate::error::{DiagnosticCode, PlanError};
use crate::expr::{BindContext, BindValues, Term};
use crate::plan::{
    BatchPlan, Conditions, PrefixPart, Target, TransactionPlan, ValueSet, WritePlan,
};

/// The most bytes that the statements of a batch may bind; the commit log has a limit of its own.
const UPDATE_BYTES_MAX: usize = 32 << 20;

/// A conditional statement or batch with its values.
#[derive(Debug)]
pub struct BoundConditional {
    /// The table.
    pub table: Arc<Table>,
    /// What is read, tested and written.
    pub update: ConditionalUpdate,
    /// What the client gets if a condition does not hold.
    pub failure: FailureResult,
    /// The longest `USING TIMEOUT` among the statements.
    pub timeout: Option<Duration>,
    /// Whether a statement without a condition has `USING TIMESTAMP`, which the transaction's write time overrides.
    pub ignores_timestamp: bool,
    /// The further partitions of a logged batch of strongly consistent tables, which is then a transaction.
    pub others: Vec<Self>,
}

/// Binds the statements of a conditional batch one by one.
#[derive(Debug, Default)]
pub struct ConditionalBinder {
    partition: Option<(Arc<Table>, PartitionKey)>,
    conditions: Vec<Condition>,
    /// The kind of condition that each row of a batch has; it can have only one.
    kinds: BTreeMap<RowName, Discriminant<RowTest>>,
    deferred: RefCell<DeferredChanges>,
    update: PartitionUpdateBuilder,
    bytes: usize,
    failure: FailureResult,
    /// Whether a statement with a condition does.
    updates_static_row: bool,
    timeout: Option<Duration>,
    ignores_timestamp: bool,
    tests_not_null: bool,
    is_logged: bool,
    /// One for each further partition, in the order of the statements.
    others: Vec<Self>,
}

fn invalid(message: &str) -> PlanError {
    PlanError::invalid(message).with_code(DiagnosticCode::Condition)
}

impl WritePlan {
    /// Binds a statement that [is conditional](WritePlan::is_conditional).
    ///
    /// # Errors
    /// As [`ConditionalBinder::add`].
    pub fn bind_conditional(
        self: &Arc<Self>,
        values: &dyn BindValues,
        ctx: &BindContext,
    ) -> Result<BoundConditional, PlanError> {
        let mut binder = ConditionalBinder::default();
        binder.add(self, values, ctx)?;
        Ok(binder.finish(ctx.now))
    }
}

impl BatchPlan {
    /// Binds a batch that [is conditional](BatchPlan::is_conditional).
    ///
    /// # Errors
    /// As [`ConditionalBinder::add`].
    pub fn bind_conditional(
        &self,
        values: &dyn BindValues,
        ctx: &BindContext,
    ) -> Result<BoundConditional, PlanError> {
        let mut binder = ConditionalBinder::for_batch(self.logged);
        binder.allow(self.timeout.as_ref(), values, ctx)?;
        for (index, statement) in self.statements.iter().enumerate() {
            binder.add(statement, values, &ctx.of_statement(index)?)?;
        }
        Ok(binder.finish(ctx.now))
    }
}

impl ConditionalBinder {
    /// For a batch, whose result also has the primary key.
    #[must_use]
    pub fn for_batch(is_logged: bool) -> Self {
        let mut binder = Self {
            is_logged,
            ..Self::default()
        };
        binder.failure.is_batch = true;
        binder
    }

    /// Adds a statement, with or without conditions.
    ///
    /// # Errors
    /// `INVALID` as for any write; and if it names another partition but is no transaction, or its conditions contradict those before.
    pub fn add(
        &mut self,
        plan: &Arc<WritePlan>,
        values: &dyn BindValues,
        ctx: &BindContext,
    ) -> Result<(), PlanError> {
        self.allow(plan.timeout.as_ref(), values, ctx)?;
        match &plan.json {
            None => self.add_bound(plan, values, ctx),
            Some(json) => self.add_bound(plan, &json.read(&plan.table, values, ctx)?, ctx),
        }
    }

    fn allow(
        &mut self,
        term: Option<&Term>,
        values: &dyn BindValues,
        ctx: &BindContext,
    ) -> Result<(), PlanError> {
        if let Some(term) = term {
            self.timeout = self.timeout.max(timeout(term, values, ctx)?);
        }
        Ok(())
    }

    fn add_bound(
        &mut self,
        plan: &Arc<WritePlan>,
        values: &dyn BindValues,
        ctx: &BindContext,
    ) -> Result<(), PlanError> {
        check_in(plan)?;
        self.ignores_timestamp |= plan.has_timestamp();
        if self.is_logged && plan.table.is_strongly_consistent {
            return self.add_to_each_partition(plan, values, ctx);
        }
        let key = only_key(plan, values, ctx)?;
        match &self.partition {
            None => self.partition = Some((Arc::clone(&plan.table), key)),
            Some((table, _)) if table.id != plan.table.id => {
                return Err(invalid("Batch with conditions cannot span multiple tables")
                    .help("use one batch for each table"));
            }
            Some((_, first)) if *first != key => return Err(several_partitions()),
            Some(_) => {}
        }
        self.add_to_partition(plan, values, ctx)
    }

    fn add_to_each_partition(
        &mut self,
        plan: &Arc<WritePlan>,
        values: &dyn BindValues,
        ctx: &BindContext,
    ) -> Result<(), PlanError> {
        for key in partition_keys(plan.partition.iter(), &plan.table, values, ctx)? {
            self.of_partition(&plan.table, key)?
                .add_to_partition(plan, values, ctx)?;
            if !self.others.is_empty()
                && self.bound_bytes() + self.others.iter().map(Self::bound_bytes).sum::<usize>()
                    > TransactionPlan::BYTES_MAX
            {
                return Err(TransactionPlan::too_many_bytes());
            }
        }
        Ok(())
    }

    fn of_partition(
        &mut self,
        table: &Arc<Table>,
        key: PartitionKey,
    ) -> Result<&mut Self, PlanError> {
        let fits = |binder: &Self| {
            binder
                .partition
                .as_ref()
                .is_none_or(|own| own.0.id == table.id && own.1 == key)
        };
        let binder = if fits(self) {
            self
        } else {
            if self.others.len() + 1 < TransactionPlan::PARTITIONS_MAX
                && !self.others.iter().any(fits)
            {
                self.others.push(Self::for_batch(true));
            }
            let other = self.others.iter_mut().find(|other| fits(other));
            other.ok_or_else(TransactionPlan::too_many_partitions)?
        };
        binder
            .partition
            .get_or_insert_with(|| (Arc::clone(table), key));
        Ok(binder)
    }

    fn add_to_partition(
        &mut self,
        plan: &Arc<WritePlan>,
        values: &dyn BindValues,
        ctx: &BindContext,
    ) -> Result<(), PlanError> {
        if let Some(conditions) = &plan.conditions {
            self.add_conditions(plan, conditions, values, ctx)?;
            self.failure.statements.push(Arc::clone(plan));
            self.updates_static_row |= !plan.static_operations.is_empty();
        }
        self.failure.updates_regular_rows |=
            plan.table.clustering().is_empty() || !plan.clustering.is_empty();
        self.add_changes(plan, values, ctx)
    }

    /// For the writes to a partition that have no conditions.
    pub(super) fn unconditional(table: &Arc<Table>, key: PartitionKey) -> Self {
        Self {
            partition: Some((Arc::clone(table), key)),
            ..Self::default()
        }
    }

    /// The size of the changes of its own partition.
    pub(super) fn bound_bytes(&self) -> usize {
        self.bytes + self.deferred.borrow().bytes
    }

    /// Adds changes that need no read.
    pub(super) fn add_update(&mut self, update: PartitionUpdate) {
        self.update.add(update);
    }

    /// Adds what a statement writes.
    pub(super) fn add_changes(
        &mut self,
        plan: &WritePlan,
        values: &dyn BindValues,
        ctx: &BindContext,
    ) -> Result<(), PlanError> {
        let unread = PriorCells {
            deferred: Some(&self.deferred),
            ..PriorCells::default()
        };
        let update = plan.update(values, ctx, &unread)?;
        self.tests_not_null |= plan.tests_not_null;
        self.bytes += update.encoded_len();
        if self.bound_bytes() > UPDATE_BYTES_MAX {
            return Err(PlanError::invalid(format!(
                "a conditional batch must not exceed {UPDATE_BYTES_MAX} bytes"
            ))
            .with_code(DiagnosticCode::Limit));
        }
        self.update.add(update);
        Ok(())
    }

    fn add_conditions(
        &mut self,
        plan: &WritePlan,
        conditions: &Conditions,
        values: &dyn BindValues,
        ctx: &BindContext,
    ) -> Result<(), PlanError> {
        let row = only_row(plan, values, ctx)?;
        let terms = match conditions {
            Conditions::Exists => return self.push(row, RowTest::Exists),
            Conditions::NotExists => return self.push(row, RowTest::NotExists),
            Conditions::Columns(terms) => terms,
        };
        for term in terms {
            let row = row
                .clone()
                .filter(|_| term.column.kind == ColumnKind::Regular);
            self.push(row, RowTest::Column(bind_condition(term, values, ctx)?))?;
        }
        Ok(())
    }

    fn push(&mut self, row: RowName, test: RowTest) -> Result<(), PlanError> {
        let kind = discriminant(&test);
        if self.failure.is_batch && *self.kinds.entry(row.clone()).or_insert(kind) != kind {
            return Err(invalid(
                "Cannot mix IF EXISTS, IF NOT EXISTS and IF conditions for the same row",
            )
            .help("keep one of them"));
        }
        self.conditions.push(Condition { row, test });
        Ok(())
    }

    /// The update of all statements, whose conditions see what is live at `now`.
    ///
    /// # Panics
    /// If no statement was added.
    #[must_use]
    pub fn finish(mut self, now: Seconds) -> BoundConditional {
        let Some((table, key)) = self.partition.take() else {
            unreachable!("a conditional batch has no statement")
        };
        let read = self.read(&table, key.clone(), now);
        let deferred = self.deferred.into_inner();
        let mut update = ConditionalUpdate {
            read,
            key,
            conditions: self.conditions,
            lists: deferred.lists,
            calculations: deferred
                .calculations
                .into_values()
                .map(|(_, one)| one)
                .collect(),
            update: self.update.finish(),
            is_transaction: false,
            returns_rows: false,
            tests_not_null: false,
        };
        if self.tests_not_null {
            self.failure.omits_static_row = update.read.statics == Statics::Skip;
            update.test_not_null(&table);
        }
        BoundConditional {
            update,
            table,
            failure: self.failure,
            timeout: self.timeout,
            ignores_timestamp: self.ignores_timestamp,
            others: self
                .others
                .into_iter()
                .map(|other| other.finish(now))
                .collect(),
        }
    }

    /// Reads what is tested, and what Cassandra would show if a test fails.
    fn read(&self, table: &Table, key: PartitionKey, now: Seconds) -> ReadCommand {
        let (deferred, mut columns) = (self.deferred.borrow(), ColumnSet::new());
        let lists = deferred
            .lists
            .iter()
            .map(|change| (&change.row, change.column));
        let changed = lists.chain(
            deferred
                .calculations
                .keys()
                .map(|(row, column)| (row, *column)),
        );
        let mut reads_statics = self.updates_static_row;
        for Condition { row, test } in &self.conditions {
            if let RowTest::Column(condition) = test {
                columns.insert(condition.column);
                reads_statics |= row.is_none();
            }
        }
        for (row, column) in changed.clone() {
            columns.insert(column);
            reads_statics |= row.is_none();
        }
        if self.updates_static_row {
            table
                .statics()
                .iter()
                .for_each(|column| columns.insert(column.number));
        }
        // If a single IF EXISTS fails, there is no row to show.
        let has_no_row = matches!(
            self.conditions[..],
            [Condition {
                test: RowTest::Exists,
                row: Some(_),
            }]
        );
        if self.failure.shows_all_columns() && self.failure.updates_regular_rows && !has_no_row {
            table
                .regulars()
                .iter()
                .for_each(|column| columns.insert(column.number));
        }
        let names = self.conditions.iter().map(|condition| &condition.row);
        let rows = names.chain(changed.map(|(row, _)| row)).flatten();
        let slices = Slices::new(rows.map(|row| Slice::row(row)));
        // With only static conditions the result still tells whether the partition has rows.
        let reads_first_row = slices.as_slice().is_empty();
        let bytes = ConditionalUpdate::SHORT_READ_BYTES;
        ReadCommand {
            slices: if reads_first_row {
                Slices::all()
            } else {
                slices
            },
            row_limit: reads_first_row.then_some(1),
            columns,
            statics: if reads_statics {
                Statics::StandAlone
            } else {
                Statics::Skip
            },
            page: PageLimit {
                bytes,
                row_bytes: bytes,
                ..PageLimit::NONE
            },
            ..ReadCommand::all_of(table, Partitions::Keys(vec![key]), now)
        }
    }
}

/// Cassandra prepares a statement whose `IN` may name several rows, and refuses it when it runs.
fn check_in(plan: &WritePlan) -> Result<(), PlanError> {
    let is_one_row = |part: &PrefixPart| match part {
        PrefixPart::Single(values) => values.is_single_valued(),
        PrefixPart::Tuple(_, tuples) => tuples.is_single_valued(),
    };
    if plan.is_conditional() && !plan.partition.iter().all(ValueSet::is_single_valued) {
        return Err(invalid(
            "IN on the partition key is not supported with conditional statements",
        )
        .help("use one statement for each partition"));
    }
    if !plan.clustering.prefix.iter().all(is_one_row) {
        return Err(invalid(
            "IN on the clustering key columns is not supported with conditional statements",
        )
        .help("use a batch with one statement for each row"));
    }
    Ok(())
}

fn several_partitions() -> PlanError {
    invalid("Batch with conditions cannot span multiple partitions")
        .help("use one batch for each partition")
}

fn only_key(
    plan: &WritePlan,
    values: &dyn BindValues,
    ctx: &BindContext,
) -> Result<PartitionKey, PlanError> {
    if plan
        .partition
        .iter()
        .all(|choice| matches!(choice, ValueSet::One(_)))
    {
        let terms = plan
            .partition
            .iter()
            .map(|choice| choice.single().unwrap_or(&Term::Null));
        return with_key(
            terms.zip(plan.table.partition_key()),
            values,
            ctx,
            partition_key,
        );
    }
    let keys = partition_keys(plan.partition.iter(), &plan.table, values, ctx)?;
    <[PartitionKey; 1]>::try_from(keys)
        .map(|[key]| key)
        .map_err(|_| several_partitions())
}

/// The row that a conditional statement names.
fn only_row(
    plan: &WritePlan,
    values: &dyn BindValues,
    ctx: &BindContext,
) -> Result<RowName, PlanError> {
    if plan.target == Target::StaticCells {
        return Ok(None);
    }
    let key = |clustering: &[&[u8]]| {
        full_key(plan.table.clustering_types(), clustering)
            .map(|key| Some(ClusteringKey::from(key)))
    };
    if plan.clustering.names_one_row(&plan.table) {
        return plan.clustering.with_prefix(&plan.table, values, ctx, key);
    }
    match &plan.clustering.prefixes(&plan.table, values, ctx)?[..] {
        [only] => key(&Vec::from_iter(only.iter().map(|value| &**value))),
        several => unreachable!("a conditional statement names {} rows", several.len()),
    }
}
