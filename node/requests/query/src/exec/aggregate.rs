//! Aggregates: a page of groups, made of as many pages of rows as it takes.
//!
//! Behind the first page of a token range, the shards of its replicas add up the rest, if the statement allows that.

use std::rc::Rc;
use std::sync::Arc;

use bytes::BytesMut;
use cql_mutation::{PageLimit, Position, ReadCommand, ReadResult, ReadStats};
use cql_plan::{Computation, Groups, PlanError, RangeAggregates};
use cql_protocol::ErrorBody;
use node_coordinator::{
    Coordinator, LogPosition, ParallelAggregation, ShardView, can_aggregate_in_parallel,
};
use tokio::task::yield_now;

use crate::exec::offload::OffloadQueue;
use crate::exec::read_reply::{RowsReply, Summary};
use crate::failure;
use crate::response::{Response, SyncWait};
use crate::stats::Recorder;

/// A first page ends after so many rows and partitions if the rest can be added up in parallel, even if its filter has
/// passed none. Less than that is not worth a request for each tablet.
const FIRST_PAGE_VISITS: u64 = 10_000;

/// A statement that wants few groups first reads so many rows for each.
const ROWS_PER_GROUP: u64 = 32;

/// If those are too few, it begins again with so many times as many. Going on behind them would divide a partition that a
/// whole page reads at one moment.
const SHORT_PAGE_GROWTH: u64 = 8;

/// The rows of a short first page, or those of a whole one if that is not much longer.
const fn first_page_rows(rows: u64, whole: u64) -> u64 {
    if rows <= whole / 4 { rows } else { whole }
}

/// The pages of an aggregate, and the response that they become.
pub(super) struct Aggregation {
    coordinator: Rc<Coordinator>,
    offload: Rc<OffloadQueue>,
    recorder: Rc<Recorder>,
    command: ReadCommand,
    reply: RowsReply,
    /// The rows and tombstones of the worst page.
    summary: Summary<'static>,
    /// What was read depends on it.
    position: LogPosition,
}

impl Aggregation {
    pub(super) fn new(
        coordinator: Rc<Coordinator>,
        offload: Rc<OffloadQueue>,
        recorder: Rc<Recorder>,
        command: ReadCommand,
        reply: RowsReply,
    ) -> Self {
        Self {
            coordinator,
            offload,
            recorder,
            command,
            reply,
            summary: Summary::default(),
            position: LogPosition::NONE,
        }
    }

    /// Reads all pages, the first one with the state in which the statement was planned.
    pub(super) async fn respond(
        mut self,
        state: Rc<ShardView>,
        groups: Box<Groups>,
    ) -> Result<Response, ErrorBody> {
        let mut bytes = BytesMut::new();
        let finished = match self.aggregate_pages(state, groups).await? {
            Ok(groups) => self.finish(groups).await?,
            Err(error) => Err(error),
        };
        let written = match finished {
            Ok((groups, more)) => self
                .reply
                .write_groups(&groups, more, &self.summary, &mut bytes),
            Err(error) => Err(self.reply.failure(&error)),
        };
        self.reply.check_written(written, &mut bytes);
        let sync = SyncWait::read(self.position, self.reply.options.level);
        let permit = self
            .reply
            .pacer
            .map(|pacer| Box::new(pacer.permit.shrink_to(bytes.len())));
        Ok(Response {
            bytes,
            sync,
            permit,
        })
    }

    /// Ends the last group, and gives the paging state.
    async fn finish(
        &mut self,
        mut groups: Box<Groups>,
    ) -> Result<Result<(Box<Groups>, Option<Position>), PlanError>, ErrorBody> {
        let RowsReply {
            select,
            context,
            pacer,
            ..
        } = &mut self.reply;
        let Some(pacer) = pacer else {
            return Ok(groups
                .finish(&select.plan, context)
                .map(|more| (groups, more)));
        };
        let (select, context) = (Arc::clone(select), context.clone());
        let computation = Computation::new(move |mut meter| async move {
            let more = groups
                .finish_with_calls(&select.plan, &context, &mut meter)
                .await?;
            Ok((groups, more))
        });
        pacer.run(computation, &self.offload, false).await
    }

    /// Adds up all pages; the inner error is that of a row, the outer one that of a page that could not be read.
    ///
    /// Between two pages other tasks run, and memory and cluster state are given back.
    async fn aggregate_pages(
        &mut self,
        mut state: Rc<ShardView>,
        mut groups: Box<Groups>,
    ) -> Result<Result<Box<Groups>, PlanError>, ErrorBody> {
        let options = self.reply.options;
        let mut parallel = self.plan_parallel(&state);
        if parallel.is_some() {
            self.command.page.visits = FIRST_PAGE_VISITS;
        }
        let whole = self.command.page.rows;
        if let Some(limit) = groups.limit(&self.reply.select.plan) {
            // Only a row of the next group ends the last one.
            let rows = limit.saturating_add(1).saturating_mul(ROWS_PER_GROUP);
            self.command.page.rows = first_page_rows(rows, whole);
        }
        loop {
            let asked = self.command.page.rows;
            let empty = (asked < whole).then(|| Box::new(groups.clone_empty()));
            let reading = self.reply.read(&self.coordinator, &state, &self.command);
            drop(state);
            let page = match reading {
                Ok(reading) => self.coordinator.await_read(reading, options).await,
                Err(error) => Err(error),
            };
            self.recorder.read_page(page.as_ref());
            let mut page = page.map_err(|error| failure::read(&error, options.level))?;
            self.reply.check_rights()?;
            let page_rows = page.row_count();
            // Each page counts for itself, as in Cassandra: the worst one decides whether the client is warned.
            if page.stats.tombstones > self.summary.stats.tombstones {
                self.summary.rows = page_rows;
                self.summary.stats = page.stats;
            }
            self.position = self.position.max(page.depends_on);
            for part in std::mem::take(&mut page.parts) {
                let rows = part.row_count();
                groups = match self.add(groups, part).await? {
                    Ok(groups) => groups,
                    Err(error) => return Ok(Err(error)),
                };
                self.reply.context.advance(rows);
                yield_now().await;
            }
            let Some(resume) = groups.resume_position(page.more.take()) else {
                return Ok(Ok(groups));
            };
            if let Some(empty) = empty.filter(|_| page_rows >= asked) {
                (groups, self.summary) = (empty, Summary::default());
                self.command.page.rows = first_page_rows(asked * SHORT_PAGE_GROWTH, whole);
            } else {
                (self.command.resume, self.command.page.rows) = (Some(resume), whole);
            }
            if let Some(aggregates) = parallel.take() {
                let first_page = (page_rows, page.stats);
                drop(page);
                if Box::pin(self.add_in_parallel(&aggregates, first_page, &mut groups)).await? {
                    return Ok(Ok(groups));
                }
            }
            state = self.coordinator.state();
            if let Some(pacer) = &mut self.reply.pacer {
                pacer.restart();
            }
        }
    }

    fn plan_parallel(&self, state: &ShardView) -> Option<Box<RangeAggregates>> {
        let (plan, level) = (&self.reply.select.plan, self.reply.options.level);
        if !can_aggregate_in_parallel(&self.coordinator, state, plan.table(), &self.command, level)
        {
            return None;
        }
        RangeAggregates::of(plan).map(Box::new)
    }

    /// Adds all rows behind the first page. If it returns `false`, the pages must be read one by one. They then begin anew,
    /// because the first one may have been cut short, and warnings and errors depend on where pages end.
    async fn add_in_parallel(
        &mut self,
        aggregates: &RangeAggregates,
        first_page: (u64, ReadStats),
        groups: &mut Groups,
    ) -> Result<bool, ErrorBody> {
        self.command.page.visits = PageLimit::NONE.visits;
        let (reply, recorder) = (&self.reply, &self.recorder);
        let on_progress = |rows: u64, stats: &ReadStats| {
            recorder.read(rows, stats);
            reply.check_rights().is_ok()
        };
        let aggregation = ParallelAggregation {
            coordinator: &self.coordinator,
            aggregates,
            command: &self.command,
            options: reply.options,
            first_page,
            tombstone_warn: reply.tombstone_warn,
            on_progress: &on_progress,
        };
        let states = aggregation.run().await;
        let states = states.map_err(|error| failure::read(&error, reply.options.level))?;
        reply.check_rights()?;
        if let Some(states) = states {
            groups.add_states(&reply.select.plan, states);
            return Ok(true);
        }
        groups.forget_rows();
        (self.command.resume, self.summary) = (None, Summary::default());
        Ok(false)
    }

    /// Adds a part of a page; one that takes long on another thread.
    async fn add(
        &mut self,
        mut groups: Box<Groups>,
        part: ReadResult,
    ) -> Result<Result<Box<Groups>, PlanError>, ErrorBody> {
        let is_heavy = self.reply.needs_offload(&part);
        let RowsReply {
            select,
            context,
            pacer,
            ..
        } = &mut self.reply;
        if !is_heavy && pacer.is_none() {
            let added = groups.add(&select.plan, &part, context);
            return Ok(added.map(|()| groups));
        }
        let (select, context) = (Arc::clone(select), context.clone());
        if let Some(pacer) = pacer {
            let computation = Computation::new(move |mut meter| async move {
                groups
                    .add_with_calls(&select.plan, &part, &context, &mut meter)
                    .await?;
                Ok(groups)
            });
            return pacer.run(computation, &self.offload, is_heavy).await;
        }
        let adding = self.offload.run(move || {
            let added = groups.add(&select.plan, &part, &context);
            added.map(|()| groups)
        });
        adding.await
    }
}
