//! SELECT: binds a command, reads, and answers in the time slice of the request if that is little work.

use std::rc::Rc;

use bytes::BytesMut;
use cql_mutation::{IndexedCondition, Partitions, ReadCommand};
use cql_plan::PlanError;
use cql_protocol::{ErrorBody, RateLimitedOperation};
use cql_schema::Table;
use cql_types::Consistency;
use node_cluster::ClusterFeature;
use node_coordinator::{Coordinator, DirectOutcome, ReadError, ReadOutcome, ReadPage, ShardView};

use crate::exec::aggregate::Aggregation;
use crate::exec::direct_rows::DirectRows;
use crate::exec::execution::Execution;
use crate::exec::full_page::FullPage;
use crate::exec::offload::OffloadQueue;
use crate::exec::outcome::{InFlight, Outcome, Reply};
use crate::exec::read_reply::RowsReply;
use crate::failure;
use crate::limits::QueryLimits;
use crate::rate_limit::RateLimiter;
use crate::response::SyncWait;
use crate::routing::Routing;
use crate::statement::Select;
use crate::stats::{Recorder, RequestClass};

impl Execution<'_> {
    /// The storage command for a read.
    pub(super) fn command(
        &self,
        select: &Select,
        limits: &QueryLimits,
    ) -> Result<ReadCommand, PlanError> {
        let is_paged = self.parameters.page_size.is_some() && !select.plan.is_search()
            || select.plan.is_aggregate();
        select
            .plan
            .bind(&self.values, &self.context, &self.paging(is_paged, limits))
    }
}

/// What a shard uses to turn rows into a response.
#[derive(Clone, Copy)]
pub(super) struct ReplyHandles<'h> {
    pub(super) offload: &'h Rc<OffloadQueue>,
    pub(super) recorder: &'h Rc<Recorder>,
}

/// The level at which a read runs whose client has asked for `level`.
#[inline]
pub(super) fn read_level(
    coordinator: &Coordinator,
    state: &ShardView,
    command: &ReadCommand,
    level: Consistency,
) -> Consistency {
    // A read at ANY is invalid, and must stay so.
    if level == Consistency::Any {
        return level;
    }
    coordinator.raised_level(state, std::iter::once(command.table), level)
}

/// Whether a command has a range of elements that a replica of release 0.5 may get.
#[inline]
pub(super) fn must_widen(command: &ReadCommand, state: &ShardView) -> bool {
    command.columns.has_long_range() && !state.feature_enabled(ClusterFeature::DataFormat6)
}

/// Reads, and answers in this time slice if that is little work.
pub(super) fn fetch(
    coordinator: &Rc<Coordinator>,
    rate_limiter: &RateLimiter,
    ReplyHandles { offload, recorder }: ReplyHandles<'_>,
    state: Rc<ShardView>,
    command: &ReadCommand,
    mut reply: RowsReply,
    out: &mut BytesMut,
) -> Result<Outcome, ErrorBody> {
    let mut widened = None;
    let command = if must_widen(command, &state) {
        let whole = widened.insert(Box::new(command.clone()));
        whole.columns.widen_long_ranges();
        &**whole
    } else {
        command
    };
    let checked = coordinator.check_clock([command.table]);
    checked.map_err(failure::clock)?;
    reply.options.level = read_level(coordinator, &state, command, reply.options.level);
    reply.limit_body(coordinator.read_memory().largest_row_bytes());
    reply.pace(coordinator, || coordinator.options().page_timeout(command));
    let responder = reply.responder;
    if responder.wants_routing
        && let Partitions::Keys(keys) = &command.partitions
        && let [key] = &keys[..]
    {
        let table = reply.select.plan.table();
        // A CDC log has the tablets of its base table.
        let owner = table.cdc_base.unwrap_or(table.id);
        reply.routing = Routing::unless_at(coordinator.shard(), &state, owner, || table.token(key));
    }
    if let Partitions::Keys(keys) = &command.partitions {
        let table = reply.select.plan.table();
        // Consumers poll all streams of a CDC log, which makes none of them a hot key.
        for key in keys.iter().filter(|_| !table.is_cdc_log()) {
            recorder
                .keys()
                .observe(table.id, key, false, || table.token(key));
        }
        rate_limiter.admit(
            table,
            RateLimitedOperation::Read,
            keys.iter().map(|key| table.token(key)),
            coordinator.clock(),
        )?;
    } else {
        recorder.classify(RequestClass::Scan);
    }
    let table = reply.select.plan.table();
    if (table.view.is_some() || !table.views().is_empty()) && command.nearest.is_none() {
        check_built(&state, table)?;
        reply
            .warnings
            .extend(unbuilt_warning(&state, table, command));
    }
    if let Some(groups) = reply.groups.take() {
        let (coordinator, offload) = (Rc::clone(coordinator), Rc::clone(offload));
        let pages = Aggregation::new(
            coordinator,
            offload,
            Rc::clone(recorder),
            command.clone(),
            reply,
        );
        return Ok(Outcome::later(responder, pages.respond(state, groups)));
    }
    let start = out.len();
    let read = match read_into(coordinator, &state, command, &reply, out) {
        Ok(DirectOutcome::Written(written, position)) => {
            recorder.read(written.rows, &written.stats);
            reply.frame_written(&written, start, out);
            return Ok(Outcome::Ready(SyncWait::read(
                position,
                reply.options.level,
            )));
        }
        Ok(DirectOutcome::Other(outcome)) => Ok(outcome),
        Err(error) => Err(error),
    };
    out.truncate(start);
    reply.full_page = FullPage::of(command);
    reply_with(read, reply, offload, recorder, out)
}

/// Begins the read. Its rows go straight to `out` if its projection and its path allow it.
#[inline]
fn read_into(
    coordinator: &Coordinator,
    state: &Rc<ShardView>,
    command: &ReadCommand,
    reply: &RowsReply,
    out: &mut BytesMut,
) -> Result<DirectOutcome, ReadError> {
    if let Partitions::Keys(keys) = &command.partitions
        && let [key] = &keys[..]
        && let Some(projection) = reply.plain_rows(command.now)
    {
        let (table, mut rows) = (
            reply.select.plan.table(),
            DirectRows::new(projection, key, out),
        );
        return coordinator.read_into(state, table, command, reply.options, &mut rows);
    }
    reply
        .read(coordinator, state, command)
        .map(DirectOutcome::Other)
}

/// A strongly consistent view promises all rows, so a warning would not do.
#[inline(never)]
fn check_built(state: &ShardView, table: &Table) -> Result<(), ErrorBody> {
    if table.view.is_none() || !table.is_strongly_consistent || state.is_view_built(table.id) {
        return Ok(());
    }
    Err(failure::invalid(format!(
        "The materialized view {}.{} cannot be read until it is built; see `messina nodetool viewbuildstatus`",
        table.keyspace, table.name
    )))
}

#[cold]
fn unbuilt_warning(state: &ShardView, table: &Table, command: &ReadCommand) -> Option<String> {
    if table.view.is_some() {
        let warning = || {
            format!(
                "The materialized view {}.{} is still being built, and may lack rows",
                table.keyspace, table.name
            )
        };
        return (!state.is_view_built(table.id)).then(warning);
    }
    let index = IndexedCondition::of(table, command, |_| true)?.index;
    let warning = || {
        format!(
            "The index {}.{} is still being built, so this query did not use it",
            table.keyspace, index.name
        )
    };
    (!state.is_view_built(index.table?)).then(warning)
}

/// Answers with what became of a read.
pub(super) fn reply_with(
    read: Result<ReadOutcome, ReadError>,
    reply: RowsReply,
    offload: &Rc<OffloadQueue>,
    recorder: &Rc<Recorder>,
    out: &mut BytesMut,
) -> Result<Outcome, ErrorBody> {
    let (responder, level) = (reply.responder, reply.options.level);
    let offload = || Rc::clone(offload);
    if let Ok(ReadOutcome::Local(result, _)) = &read {
        recorder.read(result.row_count(), &result.stats);
    }
    match read {
        Ok(ReadOutcome::Local(result, position)) => {
            if reply.try_write(&result, out) {
                return Ok(Outcome::Ready(SyncWait::read(position, level)));
            }
            let page = ReadPage::of(result, position);
            Ok(Outcome::later(responder, reply.respond(page, offload())))
        }
        Ok(ReadOutcome::OtherShard(ticket)) => {
            let reply = Reply::Rows(reply, ticket.deadline());
            Ok(Outcome::Sent(ticket, reply))
        }
        Ok(ReadOutcome::InFlight(completion)) => {
            Ok(Outcome::InFlight(InFlight::Rows(reply, completion)))
        }
        Ok(ReadOutcome::Pending(page)) => {
            let (offload, recorder) = (offload(), Rc::clone(recorder));
            Ok(Outcome::later(responder, async move {
                let page = page.await;
                recorder.read_page(page.as_ref());
                let page = page.map_err(|error| failure::read(&error, level))?;
                reply.respond(page, offload).await
            }))
        }
        Err(error) => {
            recorder.read_page(Err(&error));
            Err(failure::read(&error, level))
        }
    }
}
