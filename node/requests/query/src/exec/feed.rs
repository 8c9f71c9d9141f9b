//! `SELECT ... FROM CHANGES(t)`: one page of a feed, for which the coordinator may wait.
//!
//! The last row has the position of the whole page, so the page is sent as the coordinator has made it.

use std::rc::Rc;
use std::sync::Arc;

use cql_plan::{BoundFeed, FeedFrom, UserFunctions};
use cql_protocol::{ErrorBody, ErrorKind};
use node_coordinator::{Coordinator, FeedRequest, FeedStart};

use super::execution::Execution;
use super::outcome::Outcome;
use super::read::ReplyHandles;
use super::read_reply::RowsReply;
use crate::authorization::Caller;
use crate::failure;
use crate::limits::QueryLimits;
use crate::statement::Select;

/// A request for a page of a feed, and all that it takes to respond.
pub(super) struct FeedPoll {
    pub(super) request: FeedRequest,
    reply: RowsReply,
    caller: Caller,
    functions: Option<Arc<UserFunctions>>,
}

impl FeedPoll {
    #[inline(never)]
    pub(super) fn bind(
        execution: &Execution<'_>,
        select: &Arc<Select>,
        limits: &QueryLimits,
    ) -> Result<Box<Self>, ErrorBody> {
        let paging = execution.paging(true, limits);
        let BoundFeed {
            from,
            streams,
            limit,
        } = select
            .plan
            .bind_feed(&execution.values, &execution.context, &paging)
            .map_err(|error| failure::plan(&error, &select.text))?;
        let start = match from {
            FeedFrom::Oldest => FeedStart::Oldest,
            FeedFrom::Now => FeedStart::Now,
            FeedFrom::Frontier => FeedStart::Frontier,
            FeedFrom::Created => FeedStart::Created,
            FeedFrom::After(position) => FeedStart::After(position),
            FeedFrom::Between(both) => FeedStart::Between(both),
        };
        let feed = Arc::clone(select.plan.table());
        let mut reply = RowsReply::new(execution, select, None, limits)?;
        reply.is_paged = true;
        Ok(Box::new(Self {
            request: FeedRequest {
                feed,
                start,
                streams,
                limit,
            },
            reply,
            caller: execution.caller.clone(),
            functions: execution.statement.functions.clone(),
        }))
    }

    /// Begins to read. The future holds no cluster state, for which a topology barrier would wait.
    #[inline(never)]
    pub(super) fn run(
        self,
        coordinator: &Coordinator,
        handles: ReplyHandles<'_>,
    ) -> Result<Outcome, ErrorBody> {
        let Self {
            request,
            mut reply,
            caller,
            functions,
        } = self;
        let checked = coordinator.check_clock([request.feed.id]);
        checked.map_err(failure::clock)?;
        // A reader cannot get past a write that is refused for its size, so only repetitions count.
        if reply.select.plan.projection().repeats() > 1 {
            reply.limit_body(coordinator.read_memory().largest_row_bytes());
        }
        let (offload, recorder) = (Rc::clone(handles.offload), Rc::clone(handles.recorder));
        reply.pace(coordinator, || coordinator.options().range_timeout);
        let reading = coordinator.read_changes(request, reply.options);
        Ok(Outcome::later(reply.responder, async move {
            let (select, functions) = (&*reply.select, functions.as_deref());
            let audit = |error: &ErrorBody| caller.audit_denial(&select.text, error);
            let reading = caller.stop.run_until_cancelled(reading);
            let page = match &caller.rights {
                Some(rights) => tokio::select! {
                    biased;
                    page = reading => match &page {
                        Some(Ok(_)) => rights.readmit_poll(select, functions).map(|()| page),
                        Some(Err(_)) | None => Ok(page),
                    },
                    error = rights.revoked_poll(select, functions) => Err(error),
                },
                None => Ok(reading.await),
            };
            let page = page.inspect_err(audit)?.ok_or_else(stopping)?;
            recorder.read_page(page.as_ref());
            let page = page.map_err(|error| failure::read(&error, reply.options.level))?;
            // The poll may have spent its whole timeout waiting for changes.
            if let Some(pacer) = &mut reply.pacer {
                pacer.restart();
            }
            reply.respond(page, offload).await
        }))
    }
}

/// Drivers send a request that gets this code to another node.
fn stopping() -> ErrorBody {
    let message = "this node is closing its connections; repeat the statement on another node";
    ErrorBody::new(ErrorKind::Overloaded, message)
}
