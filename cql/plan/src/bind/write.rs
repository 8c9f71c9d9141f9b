//! From a planned write and values to mutations.
//!
//! Binding costs one allocation for the partition key and one for the row; what a statement says is resolved once, when it is
//! prepared.

use std::collections::BTreeSet;
use std::sync::Arc;

use cql_mutation::{
    ClusteringKey, ConditionalUpdate, Mutation, PartitionUpdate, PartitionUpdateBuilder,
    RangeTombstone, RowBuf, RowBuilder,
};
use cql_types::{Bound, ComponentOrder, CqlType, PartitionKey, WriteTime, is_exact, push_element};

use crate::bind::cells::{CellStamp, Cells, PriorCells};
use crate::bind::constraint;
use crate::bind::keys::{partition_key, partition_keys, with_key};
use crate::bind::read_before_write::{ReadBeforeWrite, Writes};
use crate::bind::single_row;
use crate::bind::slices::full_key;
use crate::bind::timeout::timeout;
use crate::error::PlanError;
use crate::expr::{BindContext, BindValues, OwnedValues, Term};
use crate::plan::{BatchPlan, Target, WritePlan};

/// Room for the time to live of a cell.
const EXPIRY_BYTES: usize = 8;

/// The most bytes that a statement may write by naming many keys: the values are there once for each of them.
pub(super) const REPEATED_BYTES_MAX: usize = 32 << 20;

/// The largest TTL: twenty years.
const TTL_MAX: i64 = 630_720_000;

pub(super) fn too_many_repeated_bytes() -> PlanError {
    PlanError::invalid(format!(
        "the keys and values of this statement exceed {REPEATED_BYTES_MAX} bytes; use fewer keys per statement"
    ))
}

impl Writes {
    /// Notes the terms of a statement and of its table.
    #[inline]
    fn note_limits<V: BindValues + ?Sized>(
        &mut self,
        plan: &WritePlan,
        values: &V,
        ctx: &BindContext,
    ) -> Result<(), PlanError> {
        self.is_counter = plan.table.is_counter();
        self.is_limited |= plan.table.options.rate_limit.writes.is_some()
            | plan.table.options.large_data_guardrails_enabled;
        self.allow(plan.timeout.as_ref(), values, ctx)
    }

    /// Notes the timeout of a statement, if it has one.
    #[inline]
    fn allow<V: BindValues + ?Sized>(
        &mut self,
        term: Option<&Term>,
        values: &V,
        ctx: &BindContext,
    ) -> Result<(), PlanError> {
        if let Some(term) = term {
            self.timeout = self.timeout.max(timeout(term, values, ctx)?);
        }
        Ok(())
    }
}

impl BatchPlan {
    /// The writes of all statements, in their order.
    ///
    /// # Errors
    /// As [`WritePlan::bind`].
    pub fn bind<V: BindValues + ?Sized>(
        &self,
        values: &V,
        ctx: &BindContext,
        out: &mut Writes,
    ) -> Result<(), PlanError> {
        let mut ctx = *ctx;
        if let Some(term) = &self.timestamp {
            ctx.timestamp = timestamp(term, values, &ctx)?;
        }
        out.allow(self.timeout.as_ref(), values, &ctx)?;
        let mut kept = None;
        for (index, statement) in self.statements.iter().enumerate() {
            let ctx = ctx.of_statement(index)?;
            if statement.depends_on_rows() {
                out.note_limits(statement, values, &ctx)?;
                // All statements share the values, so they are kept once.
                let values = kept.get_or_insert_with(|| OwnedValues::of(values));
                let pending = ReadBeforeWrite::new(statement, Arc::clone(values), &ctx)?;
                out.read_before_writes.push(pending);
                continue;
            }
            statement.bind(values, &ctx, out)?;
        }
        Ok(())
    }
}

impl WritePlan {
    /// Appends the mutations for these values, one a partition; or a read-before-write, if the statement must read first.
    ///
    /// # Errors
    /// `INVALID` when a value does not fit its type, a key is null or too long, or a TTL or timestamp is out of range.
    pub fn bind<V: BindValues + ?Sized>(
        self: &Arc<Self>,
        values: &V,
        ctx: &BindContext,
        out: &mut Writes,
    ) -> Result<(), PlanError> {
        debug_assert!(
            !self.is_conditional(),
            "a conditional statement is bound as a plain one"
        );
        out.note_limits(self, values, ctx)?;
        if self.depends_on_rows() {
            out.read_before_writes
                .push(ReadBeforeWrite::new(self, OwnedValues::of(values), ctx)?);
            return Ok(());
        }
        if out.uses_fast_paths
            && single_row::applies_to(self)
            && let Ok(stamp) = self.stamp(values, ctx, false)
            && let Some(mutation) = single_row::bind(self, &stamp, values)
        {
            out.mutations.push(mutation);
            return Ok(());
        }
        match &self.json {
            None => self.mutations(values, ctx, out),
            Some(json) => self.mutations(&json.read(&self.table, values, ctx)?, ctx, out),
        }
    }

    /// Appends the mutations for a strongly consistent table, each with the timestamp that gives its order in the batch of a
    /// follower; see [`merge_in_order`](cql_mutation::merge_in_order). `writes` notes its timeout.
    ///
    /// # Errors
    /// As [`WritePlan::bind`]; and `INVALID` if it is conditional or must read first.
    pub fn bind_in_order<V: BindValues + ?Sized>(
        self: &Arc<Self>,
        values: &V,
        ctx: &BindContext,
        writes: &mut Writes,
        out: &mut Vec<(WriteTime, Mutation)>,
    ) -> Result<(), PlanError> {
        if self.is_conditional() || self.depends_on_rows() || self.table.is_counter() {
            return Err(PlanError::invalid(
                "The rows in the batch of a follower cannot depend on stored rows",
            )
            .help("write the resulting values, without IF, list indexes or calculations"));
        }
        let time = match &self.timestamp {
            Some(term) => timestamp(term, values, ctx)?,
            None => ctx.timestamp,
        };
        self.bind(values, ctx, writes)?;
        out.extend(writes.mutations.drain(..).map(|mutation| (time, mutation)));
        Ok(())
    }

    #[inline(never)]
    fn mutations<V: BindValues + ?Sized>(
        &self,
        values: &V,
        ctx: &BindContext,
        out: &mut Writes,
    ) -> Result<(), PlanError> {
        if self
            .partition
            .iter()
            .all(|choice| choice.single().is_some())
        {
            let terms = self
                .partition
                .iter()
                .map(|choice| choice.single().unwrap_or(&Term::Null));
            let columns = self.table.partition_key();
            let key = with_key(terms.zip(columns), values, ctx, partition_key)?;
            out.mutations
                .push(self.mutation(key, values, ctx, &PriorCells::default())?);
            return Ok(());
        }
        let keys = partition_keys(self.partition.iter(), &self.table, values, ctx)?;
        let update = self.update(values, ctx, &PriorCells::default())?;
        // An empty list names no partition.
        let copies = keys.len().saturating_sub(1);
        out.repeated_bytes += update.encoded_len() * copies;
        if out.repeated_bytes > REPEATED_BYTES_MAX {
            return Err(too_many_repeated_bytes());
        }
        out.mutations.extend(
            keys.into_iter()
                .map(|key| Mutation::new(&self.table, key, update.clone())),
        );
        Ok(())
    }

    /// The mutation of one partition.
    pub(crate) fn mutation<V: BindValues + ?Sized>(
        &self,
        key: PartitionKey,
        values: &V,
        ctx: &BindContext,
        found: &PriorCells<'_>,
    ) -> Result<Mutation, PlanError> {
        let update = self.update(values, ctx, found)?;
        Ok(Mutation::new(&self.table, key, update))
    }

    #[inline]
    fn stamp<V: BindValues + ?Sized>(
        &self,
        values: &V,
        ctx: &BindContext,
        is_conditional: bool,
    ) -> Result<CellStamp, PlanError> {
        let is_unassigned = is_conditional || self.table.is_strongly_consistent;
        let timestamp = match &self.timestamp {
            _ if is_unassigned => ConditionalUpdate::UNASSIGNED,
            Some(term) => timestamp(term, values, ctx)?,
            None => ctx.timestamp,
        };
        let default = self.table.options.default_time_to_live;
        let ttl = match &self.ttl {
            None => default,
            Some(term) => match term.evaluate(values, ctx)? {
                Bound::Unset => default,
                Bound::Null => 0,
                Bound::Value(bytes) if bytes.is_empty() => 0,
                Bound::Value(bytes) => time_to_live(&bytes)?,
            },
        };
        Ok(CellStamp {
            is_unassigned,
            timestamp,
            deletion_time: timestamp,
            ttl,
            now: ctx.now,
        })
    }

    pub(super) fn update<V: BindValues + ?Sized>(
        &self,
        values: &V,
        ctx: &BindContext,
        found: &PriorCells<'_>,
    ) -> Result<PartitionUpdate, PlanError> {
        // As in Cassandra, a range deletion can still remove rows whose keys violate a later constraint.
        if self.table.has_constraints() && self.target != Target::Ranges {
            self.check_partition_keys(values, ctx)?;
        }
        let mut stamp = self.stamp(values, ctx, found.deferred.is_some())?;
        // As in Cassandra, what a transaction writes survives its deletions of more than a cell.
        if found.is_in_transaction {
            stamp.deletion_time = stamp.timestamp.previous();
        }
        let stamp = &stamp;
        let mut builder = PartitionUpdateBuilder::new();
        // As in Cassandra, what a conditional batch writes survives its deletions of ranges and of the partition.
        let deletion = || match found.deferred {
            Some(_) => stamp.overwriting(),
            None => stamp.deletion(),
        };
        match self.target {
            Target::Partitions => {
                builder.delete_partition(deletion());
                return Ok(builder.finish());
            }
            Target::Ranges => {
                let slices = self.clustering.slices(&self.table, values, ctx)?;
                for slice in slices.as_slice() {
                    builder.delete_range(RangeTombstone {
                        start: slice.start.clone(),
                        end: slice.end.clone(),
                        deletion: deletion(),
                    });
                }
                return Ok(builder.finish());
            }
            Target::Insert | Target::Cells | Target::StaticCells | Target::Rows => {}
        }
        let mut rows = Vec::new();
        if self.target != Target::StaticCells && !self.clustering.names_one_row(&self.table) {
            rows = self.clustering.prefixes(&self.table, values, ctx)?;
            if rows.is_empty() {
                // An empty IN leaves the static columns alone, too.
                return Ok(PartitionUpdate::default());
            }
        }
        let mut cells = Cells::new(&self.table, stamp, ctx, found);
        let mut update = PartitionUpdate::default();
        if !self.static_operations.is_empty() {
            cells.before = found.static_row;
            let mut row = RowBuilder::new();
            for operation in &self.static_operations {
                operation.apply(values, &mut cells, &mut row)?;
            }
            update.static_row = Some(row.finish()).filter(|row| !row.as_ref().is_empty());
        }
        if self.target == Target::StaticCells {
            return Ok(update);
        }
        if rows.is_empty() {
            let row = self
                .clustering
                .with_prefix(&self.table, values, ctx, |clustering| {
                    self.row(clustering, values, stamp, &mut cells)
                })?;
            if let Some(row) = row {
                update.rows = vec![row];
            }
            return Ok(update);
        }
        let mut builder = PartitionUpdateBuilder::from(update);
        let (mut bytes, mut done) = (0, BTreeSet::new());
        for clustering in rows {
            let parts: Vec<&[u8]> = clustering.iter().map(|value| &**value).collect();
            // A row that IN names twice is written once, or its list would grow twice.
            if let Some((key, row)) = self.row(&parts, values, stamp, &mut cells)?
                && done.insert(key.clone())
            {
                if bytes > REPEATED_BYTES_MAX {
                    return Err(too_many_repeated_bytes());
                }
                bytes += row.as_bytes().len();
                builder.row(key, row);
            }
        }
        Ok(builder.finish())
    }

    #[inline(never)]
    fn check_partition_keys<V: BindValues + ?Sized>(
        &self,
        values: &V,
        ctx: &BindContext,
    ) -> Result<(), PlanError> {
        let columns = self.table.partition_key().iter().zip(&self.partition);
        for (column, choice) in columns.filter(|(column, _)| !column.constraints.is_empty()) {
            for value in choice.values(&column.name, values, ctx)? {
                constraint::check(column, Some(&value))?;
            }
        }
        Ok(())
    }

    /// The change of one row; none if it has nothing to say.
    fn row<V: BindValues + ?Sized>(
        &self,
        clustering: &[&[u8]],
        values: &V,
        stamp: &CellStamp,
        cells: &mut Cells<'_>,
    ) -> Result<Option<(ClusteringKey, RowBuf)>, PlanError> {
        let types = self.table.clustering_types();
        let key = ClusteringKey::from(full_key(types, clustering)?);
        if self.table.has_constraints() {
            constraint::check_key(self.table.clustering(), clustering)?;
        }
        let expiry = if stamp.ttl == 0 { 0 } else { EXPIRY_BYTES };
        let operations = self.operations.iter();
        let mut row =
            RowBuilder::with_capacity(operations.map(|one| one.value_len(values) + expiry));
        if self.target == Target::Insert {
            row.liveness(stamp.liveness());
        }
        if self.target == Target::Rows {
            row.delete_row(stamp.deletion());
        } else if let Some(written) = written_clustering(types, clustering)? {
            row.written_clustering(stamp.timestamp, &written);
        }
        cells.before = cells.found.rows.get(&*key).copied();
        if cells.found.deferred.is_some() {
            cells.name = Some(key.clone());
        }
        for operation in &self.operations {
            operation.apply(values, cells, &mut row)?;
        }
        let row = row.finish();
        Ok(if row.as_ref().is_empty() {
            None
        } else {
            Some((key, row))
        })
    }
}

/// The clustering as written, where the encoded key cannot give it back: the values as the fields of a tuple.
fn written_clustering(
    types: &[(CqlType, ComponentOrder)],
    values: &[&[u8]],
) -> Result<Option<Vec<u8>>, PlanError> {
    if types
        .iter()
        .zip(values)
        .all(|((ty, _), value)| is_exact(ty, value))
    {
        return Ok(None);
    }
    let mut out = Vec::new();
    for value in values {
        push_element(Some(value), &mut out)
            .map_err(|error| PlanError::invalid(error.to_string()))?;
    }
    Ok(Some(out))
}

fn timestamp<V: BindValues + ?Sized>(
    term: &Term,
    values: &V,
    ctx: &BindContext,
) -> Result<WriteTime, PlanError> {
    match term.evaluate(values, ctx)? {
        Bound::Unset => Ok(ctx.timestamp),
        Bound::Null => Err(PlanError::invalid("Invalid null value of timestamp")),
        Bound::Value(bytes) => match <[u8; 8]>::try_from(&*bytes).map(i64::from_be_bytes) {
            Ok(i64::MIN) | Err(_) => Err(PlanError::invalid("Invalid timestamp value")
                .help("use a bigint of microseconds since the epoch")),
            Ok(timestamp) => Ok(WriteTime(timestamp)),
        },
    }
}

fn time_to_live(bytes: &[u8]) -> Result<u32, PlanError> {
    let Ok(ttl) = <[u8; 4]>::try_from(bytes).map(i32::from_be_bytes) else {
        return Err(PlanError::invalid("Invalid TTL value").help("use an int number of seconds"));
    };
    if i64::from(ttl) > TTL_MAX {
        return Err(PlanError::invalid(format!(
            "ttl is too large. requested ({ttl}) maximum ({TTL_MAX})"
        )));
    }
    u32::try_from(ttl).map_err(|_| {
        PlanError::invalid(format!(
            "A TTL must be greater or equal to 0, but was {ttl}"
        ))
    })
}
