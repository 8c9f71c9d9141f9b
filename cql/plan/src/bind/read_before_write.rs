//! Read-before-write: updates of list elements by index or by value.
//!
//! ```text
//! bind ─► Writes ─┬─ mutations: ready
//!                 └─ ReadBeforeWrite ─ command() ─► read ─ finish(ReadResult) ─► mutations
//! ```
//!
//! A list's element is stored under a path that only a read can tell.
//! A [`ReadBeforeWrite`] keeps what its statement was bound with, so that the request itself is not needed any more.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{
    ConditionalUpdate, Mutation, Partitions, ReadCommand, ReadResult, Slice, Slices, Statics,
};
use cql_schema::Table;
use cql_types::{PartitionKey, Seconds, TableId};

use crate::bind::cells::{Disclosure, PriorCells};
use crate::bind::conditional::ConditionalBinder;
use crate::bind::keys::partition_keys;
use crate::bind::write::{REPEATED_BYTES_MAX, too_many_repeated_bytes};
use crate::error::{PlanError, PlanErrorKind};
use crate::expr::{BindContext, BindValues, OwnedValues};
use crate::plan::{Action, Operation, WritePlan};

/// The writes of a request.
#[derive(Debug, Default)]
pub struct Writes {
    /// Mutations that need no read.
    pub mutations: Vec<Mutation>,
    /// Writes that need a read first. All of it is read before anything of the request is written.
    pub read_before_writes: Vec<ReadBeforeWrite>,
    /// The longest `USING TIMEOUT` among the statements.
    pub timeout: Option<Duration>,
    /// Whether one of the tables limits the rate or the size of writes.
    pub is_limited: bool,
    /// Whether the tables are counter tables. Then each mutation is a `CounterUpdate`.
    pub is_counter: bool,
    /// Whether simple statements are bound on the fast path, which gives the same mutations.
    pub uses_fast_paths: bool,
    /// Bytes of changes that were made once and belong to several partitions.
    pub(crate) repeated_bytes: usize,
}

/// A bound write that lacks what a read will tell.
#[derive(Debug)]
pub struct ReadBeforeWrite {
    plan: Arc<WritePlan>,
    values: Arc<OwnedValues>,
    ctx: BindContext,
    keys: Vec<PartitionKey>,
    command: ReadCommand,
    disclosure: Disclosure,
}

impl ReadBeforeWrite {
    pub(crate) fn new(
        plan: &Arc<WritePlan>,
        values: Arc<OwnedValues>,
        ctx: &BindContext,
    ) -> Result<Self, PlanError> {
        let keys = partition_keys(plan.partition.iter(), &plan.table, &*values, ctx)?;
        let command = ReadCommand {
            slices: slices(plan, &*values, ctx)?,
            columns: plan.lists.clone().unwrap_or_default(),
            statics: if plan.static_operations.iter().any(Operation::needs_read) {
                Statics::StandAlone
            } else {
                Statics::Skip
            },
            ..ReadCommand::all_of(&plan.table, Partitions::Keys(keys.clone()), ctx.now)
        };
        Ok(Self {
            plan: Arc::clone(plan),
            values,
            ctx: *ctx,
            keys,
            command,
            disclosure: Disclosure::Full,
        })
    }

    /// The table read and written.
    #[must_use]
    pub fn table(&self) -> &Arc<Table> {
        &self.plan.table
    }

    /// The read that it needs: the lists in question of the rows in question.
    #[must_use]
    pub fn command(&self) -> &ReadCommand {
        &self.command
    }

    /// Keeps what is read from a client that may not select it.
    ///
    /// # Errors
    /// `UNAUTHORIZED` if it removes by value from a list that it also indexes: whether the index is in bounds would tell
    /// whether the value was there.
    pub fn conceal(&mut self) -> Result<(), PlanError> {
        // A test of NOT NULL tells no more than a duplicate in a unique index does.
        if !self.plan.needs_read() {
            return Ok(());
        }
        self.disclosure = Disclosure::Limited;
        let operations = || {
            self.plan
                .operations
                .iter()
                .chain(&self.plan.static_operations)
        };
        let removals = operations().filter(|one| matches!(one.action, Action::RemoveEqual(_)));
        let shrunk = BTreeSet::from_iter(removals.map(|one| one.number));
        for operation in operations() {
            if let Action::SetIndex(index, _) | Action::DeleteIndex(index) = &operation.action
                && shrunk.contains(&operation.number)
            {
                return Err(PlanError::invalid(
                    "removing elements by value and by index from the same list requires the SELECT permission",
                )
                .kind(PlanErrorKind::Unauthorized)
                .at(index.span)
                .help("use two statements"));
            }
        }
        Ok(())
    }

    /// Whether [`ReadBeforeWrite::conceal`] was called.
    #[must_use]
    pub fn is_concealed(&self) -> bool {
        self.disclosure != Disclosure::Full
    }

    /// Appends the mutations, one a partition.
    ///
    /// # Errors
    /// As [`WritePlan::bind`]; and `INVALID` when an index is outside of its list, or its list is null.
    pub fn finish(&self, found: &ReadResult, out: &mut Vec<Mutation>) -> Result<(), PlanError> {
        self.mutations(found, self.disclosure, out)
    }

    /// The mutations by which limits and warnings measure it. Those of a concealed read-before-write are as if no element had a value to remove.
    ///
    /// # Errors
    /// As [`ReadBeforeWrite::finish`].
    pub fn measure(&self, found: &ReadResult, out: &mut Vec<Mutation>) -> Result<(), PlanError> {
        let disclosure = if self.is_concealed() {
            Disclosure::Nothing
        } else {
            Disclosure::Full
        };
        self.mutations(found, disclosure, out)
    }

    fn mutations(
        &self,
        found: &ReadResult,
        disclosure: Disclosure,
        out: &mut Vec<Mutation>,
    ) -> Result<(), PlanError> {
        let empty = || PriorCells {
            disclosure,
            ..PriorCells::default()
        };
        let mut partitions: BTreeMap<&[u8], PriorCells<'_>> = BTreeMap::new();
        for row in found {
            let partition = partitions.entry(row.partition.key).or_insert_with(empty);
            partition.static_row = row.partition.static_row;
            if let Some((clustering, cells)) = row.clustering.zip(row.row) {
                partition.rows.insert(clustering, cells);
            }
        }
        let nothing = empty();
        for key in &self.keys {
            let found = partitions.get(key.as_bytes()).unwrap_or(&nothing);
            out.push(
                self.plan
                    .mutation(key.clone(), &*self.values, &self.ctx, found)?,
            );
        }
        Ok(())
    }
}

/// The read-before-writes of a request to strongly consistent tables. Each partition gets one update, whose lists its Raft
/// leader reads.
#[derive(Debug, Default)]
pub struct ListUpdates {
    partitions: BTreeMap<(TableId, PartitionKey), (Seconds, ConditionalBinder)>,
    /// The bytes that are bound again for each further key of a statement.
    repeated_bytes: usize,
}

impl ListUpdates {
    /// Adds a statement.
    ///
    /// # Errors
    /// As [`WritePlan::bind`].
    pub fn add(
        &mut self,
        ReadBeforeWrite {
            plan,
            values,
            ctx,
            keys,
            ..
        }: &ReadBeforeWrite,
    ) -> Result<(), PlanError> {
        for (index, key) in keys.iter().enumerate() {
            let new = || {
                (
                    ctx.now,
                    ConditionalBinder::unconditional(&plan.table, key.clone()),
                )
            };
            let (_, binder) = self
                .partitions
                .entry((plan.table.id, key.clone()))
                .or_insert_with(new);
            let before = binder.bound_bytes();
            binder.add_changes(plan, &**values, ctx)?;
            if index > 0 {
                self.repeated_bytes += binder.bound_bytes().saturating_sub(before);
                if self.repeated_bytes > REPEATED_BYTES_MAX {
                    return Err(too_many_repeated_bytes());
                }
            }
        }
        Ok(())
    }

    /// The updates. They take over those of `mutations` that write to their partitions.
    pub fn finish(mut self, mutations: &mut Vec<Mutation>) -> Vec<ConditionalUpdate> {
        mutations.retain_mut(|mutation| {
            let partition = self
                .partitions
                .get_mut(&(mutation.table, mutation.key.clone()));
            partition
                .map(|(_, binder)| binder.add_update(std::mem::take(&mut mutation.update)))
                .is_none()
        });
        self.partitions
            .into_values()
            .map(|(now, binder)| binder.finish(now).update)
            .collect()
    }
}

/// The rows whose lists are read.
fn slices<V: BindValues + ?Sized>(
    plan: &WritePlan,
    values: &V,
    ctx: &BindContext,
) -> Result<Slices, PlanError> {
    if !plan.operations.iter().any(Operation::needs_read) {
        return Ok(Slices::none());
    }
    if plan.table.clustering().is_empty() {
        return Ok(Slices::new([Slice::row(&[])]));
    }
    plan.clustering.slices(&plan.table, values, ctx)
}
