//! The rows of a selection with aggregates: one for each group, and without GROUP BY one for all.
//!
//! The rows of a group are neighbours, so one group is open at a time, and a page ends between two. Its paging state is the
//! position behind the last row that was counted, with the limits in groups. Replicas know nothing of groups.

use std::borrow::Cow;
use std::ops::Range;

use cql_mutation::{Order, Position, ReadResult, ResultRow};
use cql_types::{Bound, PartitionKey, Token, TupleIter, length_usize, push_element};

use crate::bind::project::calls::RowCalls;
use crate::bind::project::context::RowContext;
use crate::bind::project::partial::PartialStates;
use crate::bind::project::row::{RowCells, View};
use crate::bind::project::totals::{Totals, check_aggregate_bytes};
use crate::bind::row_sink::RowSink;
use crate::error::{DiagnosticCode, PlanError};
use crate::expr::{Accumulator, BindContext, CallResults, Meter, mix};
use crate::plan::{Aggregated, Grouping, Projection, ReadPlan};

/// How many groups a statement and its page may have, and how many bytes the page.
#[derive(Debug, Clone, Copy)]
pub(crate) struct GroupLimits {
    pub(crate) all: u64,
    pub(crate) per_partition: u64,
    pub(crate) page: u64,
    pub(crate) bytes: u64,
}

/// One page of groups in the making.
#[derive(Debug)]
pub struct Groups {
    limits: GroupLimits,
    open: Option<OpenGroup>,
    closed: Vec<ClosedGroup>,
    bytes: u64,
    /// The partition of the last group, and how many more that may have.
    partition: Option<(Token, PartitionKey)>,
    left_in_partition: u64,
    /// Of the last row that was counted; `None` if that stands for its whole partition.
    clustering: Option<Vec<u8>>,
    is_full: bool,
    calls: RowCalls,
}

/// The value of the function in GROUP BY. An error counts only if the row does.
type GroupFunction = Result<Option<Vec<u8>>, PlanError>;

#[derive(Debug, Default)]
struct OpenGroup {
    /// Between what the clustering keys of its rows lie, and what their function gives.
    keys: Range<Vec<u8>>,
    function: Option<Vec<u8>>,
    rank: Vec<u8>,
    totals: Vec<Accumulator>,
}

#[derive(Debug)]
struct ClosedGroup {
    /// Its place in an order over several partitions.
    rank: Vec<u8>,
    /// As the fields of a tuple.
    cells: Vec<u8>,
}

impl Groups {
    pub(crate) fn new(mut limits: GroupLimits, resume: Option<Position>) -> Self {
        limits.all = resume
            .as_ref()
            .and_then(|at| at.remaining_rows)
            .unwrap_or(limits.all);
        Self {
            limits,
            open: None,
            closed: Vec::new(),
            bytes: 0,
            left_in_partition: resume
                .as_ref()
                .and_then(|at| at.remaining_in_partition)
                .unwrap_or(limits.per_partition),
            partition: resume.map(|at| (at.token, at.key)),
            clustering: None,
            is_full: false,
            calls: RowCalls::default(),
        }
    }

    /// How many groups fill the page; `None` if that does not end the read, or if rows must not be added twice.
    #[must_use]
    pub fn limit(&self, plan: &ReadPlan) -> Option<u64> {
        let projection = &plan.projection;
        (projection.grouping.is_some() && !projection.has_calls() && plan.ordered_across.is_none())
            .then_some(self.limits.all.min(self.limits.page))
    }

    /// Copies a page that has taken no row yet.
    #[must_use]
    pub fn clone_empty(&self) -> Self {
        debug_assert!(self.open.is_none() && self.closed.is_empty());
        Self {
            partition: self.partition.clone(),
            left_in_partition: self.left_in_partition,
            ..Self::new(self.limits, None)
        }
    }

    /// Takes the next rows, as many as the page has room for.
    ///
    /// # Errors
    /// `INVALID` when a value cannot be computed or added.
    pub fn add(
        &mut self,
        plan: &ReadPlan,
        result: &ReadResult,
        ctx: &RowContext,
    ) -> Result<(), PlanError> {
        let mut cells = RowCells::new(&plan.projection);
        let mut view = View::new(&plan.projection, &plan.table, ctx, &mut cells);
        for row in result.iter() {
            if self.is_full {
                break;
            }
            view.enter(&row);
            if let Some(grouping) = &plan.projection.grouping {
                if let Some(function) = self.boundary(grouping, &row, &view) {
                    self.close(plan, ctx)?;
                    if !self.open(plan, grouping, result, &row, function)? {
                        continue;
                    }
                }
                self.count(&row);
            }
            self.open
                .get_or_insert_default()
                .add(&plan.projection, &mut view)?;
        }
        Ok(())
    }

    /// As [`Groups::add`], for a projection that [has calls](Projection::has_calls).
    ///
    /// # Errors
    /// The same, and `FUNCTION_FAILURE`.
    pub async fn add_with_calls(
        &mut self,
        plan: &ReadPlan,
        result: &ReadResult,
        ctx: &RowContext,
        meter: &mut Meter,
    ) -> Result<(), PlanError> {
        let projection = &plan.projection;
        self.resume_calls(projection, meter).await?;
        let mut cells = RowCells::new(projection);
        let mut view = View::new(projection, &plan.table, ctx, &mut cells);
        for row in result.iter() {
            if self.is_full {
                break;
            }
            view.enter(&row);
            if let Some(grouping) = &projection.grouping {
                if let Some(function) = self.boundary(grouping, &row, &view) {
                    self.close_with_calls(plan, ctx, meter).await?;
                    if !self.open(plan, grouping, result, &row, function)? {
                        continue;
                    }
                    self.calls.begin_group(projection, meter).await?;
                }
                self.count(&row);
            }
            self.calls.run(projection, &mut view, meter).await?;
            if meter.is_due() {
                meter
                    .pause(self.calls.state_bytes + view.results.byte_count())
                    .await?;
            }
            if !projection.aggregates.is_empty() {
                self.open
                    .get_or_insert_default()
                    .add(projection, &mut view)?;
            }
        }
        meter.report(self.calls.state_bytes);
        Ok(())
    }

    /// Takes all further rows as the states of the plan's [`RangeAggregates`](crate::RangeAggregates).
    pub fn add_states(&mut self, plan: &ReadPlan, later: PartialStates) {
        let aggregates = &plan.projection.aggregates;
        let totals = &mut self.open.get_or_insert_default().totals;
        totals.resize_with(aggregates.len(), Accumulator::default);
        for ((of, total), state) in aggregates.iter().zip(totals).zip(later.states) {
            total.merge(of.aggregate, &of.ty, state, false);
        }
    }

    /// Forgets the rows so far, of a plan that has [`RangeAggregates`](crate::RangeAggregates).
    pub fn forget_rows(&mut self) {
        self.open = None;
    }

    /// Tells a new meter what is kept, and opens the only group of a statement without GROUP BY.
    async fn resume_calls(
        &mut self,
        projection: &Projection,
        meter: &mut Meter,
    ) -> Result<(), PlanError> {
        meter.kept_bytes = length_usize(self.bytes);
        // A large state makes the first slice end before it is touched.
        meter.count_value(self.calls.state_bytes);
        if projection.grouping.is_none() && self.open.is_none() {
            self.open = Some(OpenGroup::default());
            self.calls.begin_group(projection, meter).await?;
        }
        Ok(())
    }

    #[inline]
    fn is_same_partition(&self, row: &ResultRow<'_>) -> bool {
        self.partition
            .as_ref()
            .is_some_and(|(_, key)| key.as_bytes() == row.partition.key)
    }

    /// `None` if the row belongs to the open group.
    #[inline(always)]
    fn boundary(
        &self,
        grouping: &Grouping,
        row: &ResultRow<'_>,
        view: &View<'_, '_>,
    ) -> Option<GroupFunction> {
        let function = grouping.function.as_ref().map_or(Ok(None), |term| {
            view.compute(term).map(|value| value.map(Cow::into_owned))
        });
        let belongs = |open: &OpenGroup| {
            row.clustering
                .is_some_and(|key| *open.keys.start < *key && *key < *open.keys.end)
                && function.as_ref() == Ok(&open.function)
        };
        (!(self.is_same_partition(row) && self.open.as_ref().is_some_and(belongs)))
            .then_some(function)
    }

    /// Opens the group of a row, and returns whether the limits allow that.
    #[inline]
    fn open(
        &mut self,
        plan: &ReadPlan,
        grouping: &Grouping,
        result: &ReadResult,
        row: &ResultRow<'_>,
        function: GroupFunction,
    ) -> Result<bool, PlanError> {
        let is_same_partition = self.is_same_partition(row);
        if self.is_full || is_same_partition && self.left_in_partition == 0 {
            return Ok(false);
        }
        if !is_same_partition {
            self.partition = result
                .partition_key(&row.partition)
                .map(|key| (row.partition.token, key));
            self.left_in_partition = self.limits.per_partition;
        }
        self.left_in_partition -= 1;
        let range = |columns| row.prefix_range(&plan.table, columns);
        self.open = Some(OpenGroup {
            keys: range(grouping.columns),
            function: function?,
            rank: plan.ordered_across.map(range).unwrap_or_default().start,
            totals: Vec::new(),
        });
        Ok(true)
    }

    #[inline]
    fn count(&mut self, row: &ResultRow<'_>) {
        match row.clustering {
            Some(key) => key.clone_into(self.clustering.get_or_insert_default()),
            None => self.clustering = None,
        }
    }

    /// Where to read on, behind rows that were added and end at `more`; `None` if the page needs no more.
    #[must_use]
    pub fn resume_position(&self, more: Option<Box<Position>>) -> Option<Box<Position>> {
        let mut more = more.filter(|_| !self.is_full)?;
        if self.left_in_partition == 0
            && self.open.is_none()
            && self
                .partition
                .as_ref()
                .is_some_and(|(_, key)| *key == more.key)
        {
            more.clustering = None;
        }
        Some(more)
    }

    /// Ends the page; gives where the next one begins, if there may be one.
    ///
    /// # Errors
    /// As [`Projection::rows`].
    pub fn finish(
        &mut self,
        plan: &ReadPlan,
        ctx: &RowContext,
    ) -> Result<Option<Position>, PlanError> {
        let is_cut = self.is_full;
        if plan.projection.grouping.is_none() {
            // Also no rows have a count.
            self.open.get_or_insert_default();
        }
        self.close(plan, ctx)?;
        self.end_page(plan, is_cut)
    }

    /// As [`Groups::finish`], after [`Groups::add_with_calls`].
    ///
    /// # Errors
    /// The same, and `FUNCTION_FAILURE`.
    pub async fn finish_with_calls(
        &mut self,
        plan: &ReadPlan,
        ctx: &RowContext,
        meter: &mut Meter,
    ) -> Result<Option<Position>, PlanError> {
        let is_cut = self.is_full;
        self.resume_calls(&plan.projection, meter).await?;
        self.close_with_calls(plan, ctx, meter).await?;
        meter.report(0);
        self.end_page(plan, is_cut)
    }

    fn end_page(&mut self, plan: &ReadPlan, is_cut: bool) -> Result<Option<Position>, PlanError> {
        if is_cut && plan.ordered_across.is_some() {
            // The first groups may be among those that were not read.
            let why = "the groups of these partitions are too large to sort in memory";
            return Err(PlanError::invalid(why)
                .with_code(DiagnosticCode::Limit)
                .help("query one partition at a time"));
        }
        // As in Cassandra, a full page has a paging state although no group follows it.
        let is_full = plan.ordered_across.is_none() && self.closed.len() as u64 >= self.limits.page;
        let left = self.limits.all.saturating_sub(self.closed.len() as u64);
        let more = self
            .partition
            .take()
            .filter(|_| (is_cut || is_full) && left > 0)
            .map(|(token, key)| Position {
                token,
                key,
                clustering: self
                    .clustering
                    .take()
                    .filter(|_| self.left_in_partition > 0)
                    .map(Into::into),
                partition_has_rows: true,
                remaining_rows: Some(left),
                remaining_in_partition: Some(self.left_in_partition),
            });
        self.closed.sort_by(|a, b| match plan.order {
            Order::Forward => a.rank.cmp(&b.rank),
            Order::Reverse => b.rank.cmp(&a.rank),
        });
        self.closed.truncate(length_usize(self.limits.all));
        Ok(more)
    }

    /// The bytes that the groups take; no fewer than those of the page if it has ended because of them.
    #[must_use]
    pub fn byte_count(&self) -> u64 {
        self.bytes
    }

    /// Writes the rows of a finished page.
    pub fn write<S: RowSink>(&self, sink: &mut S) {
        for group in &self.closed {
            sink.begin_row();
            TupleIter::trusted(&group.cells).for_each(|cell| sink.cell(cell));
        }
    }

    fn close(&mut self, plan: &ReadPlan, ctx: &RowContext) -> Result<(), PlanError> {
        let Some(mut open) = self.open.take() else {
            return Ok(());
        };
        let totals = open.finish(&plan.projection)?;
        self.push(plan, open.rank, &totals, ctx)
    }

    async fn close_with_calls(
        &mut self,
        plan: &ReadPlan,
        ctx: &RowContext,
        meter: &mut Meter,
    ) -> Result<(), PlanError> {
        let Some(mut open) = self.open.take() else {
            return Ok(());
        };
        let (mut totals, own) = (open.finish(&plan.projection)?, self.own_context(ctx));
        self.calls
            .end_group(&plan.projection, &mut totals, &ctx.values, own, meter)
            .await?;
        self.push(plan, open.rank, &totals, ctx)?;
        meter.kept_bytes = length_usize(self.bytes);
        Ok(())
    }

    /// Each group has randomness of its own.
    fn own_context(&self, ctx: &RowContext) -> BindContext {
        BindContext {
            unique: mix(ctx.ctx.unique.wrapping_sub(self.closed.len() as u64 + 1)),
            ..ctx.ctx
        }
    }

    fn push(
        &mut self,
        plan: &ReadPlan,
        rank: Vec<u8>,
        totals: &Totals,
        ctx: &RowContext,
    ) -> Result<(), PlanError> {
        let (own, count) = (self.own_context(ctx), self.closed.len() as u64 + 1);
        let mut cells = Vec::new();
        for item in &plan.projection.items {
            match item.term.evaluate_for(totals, &ctx.values, &own)? {
                Bound::Value(bytes) => push_element(Some(&bytes), &mut cells)?,
                Bound::Null | Bound::Unset => push_element(None, &mut cells)?,
            }
            check_aggregate_bytes(cells.len())?;
        }
        self.bytes += (size_of::<ClosedGroup>() + rank.len() + cells.len()) as u64;
        self.closed.push(ClosedGroup { rank, cells });
        // In an order over several partitions, the last of them may have the first groups.
        self.is_full = self.bytes >= self.limits.bytes
            || plan.ordered_across.is_none() && count >= self.limits.all.min(self.limits.page);
        Ok(())
    }
}

impl OpenGroup {
    fn finish(&mut self, projection: &Projection) -> Result<Totals, PlanError> {
        self.totals
            .resize(projection.aggregates.len(), Accumulator::default());
        let totals = projection
            .aggregates
            .iter()
            .zip(&self.totals)
            .map(|(of, total)| total.finish(of.aggregate, &of.ty));
        Ok(Totals {
            native: totals.collect::<Result<_, _>>()?,
            calls: CallResults::default(),
        })
    }

    #[inline(always)]
    fn add(&mut self, projection: &Projection, view: &mut View<'_, '_>) -> Result<(), PlanError> {
        self.totals
            .resize_with(projection.aggregates.len(), Accumulator::default);
        let mut kept = 0;
        for (Aggregated { aggregate, of, ty }, total) in
            projection.aggregates.iter().zip(&mut self.totals)
        {
            if total.is_open(*aggregate) {
                view.emit(of, |value| total.add(*aggregate, ty, value))?;
            }
            kept += total.retained_bytes();
            check_aggregate_bytes(kept)?;
        }
        Ok(())
    }
}
