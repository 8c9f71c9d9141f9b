//! One shard's work in the rounds of view checks, whichever node coordinates them.

use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use node_coordinator::Coordinator;
use node_rpc::{HandlerResult, Handlers, Reply, Request, verb};

use super::context::ViewCheckContext;
use super::message::RoundRequest;
use super::tasks::ViewChecks;

/// Scans pages in the rounds of this node. It runs on every shard, and never ends.
pub fn run(node: ViewCheckContext, coordinator: Rc<Coordinator>) -> LocalBoxFuture<'static, ()> {
    Box::pin(async move {
        node.view_checks.rounds.serve(&coordinator).await;
    })
}

/// Adds the verb by which other nodes ask for rounds.
#[must_use]
pub fn register_handlers(
    checks: Arc<ViewChecks>,
    coordinator: Rc<Coordinator>,
    handlers: Handlers,
) -> Handlers {
    handlers.with(&verb::VIEW_CHECK, move |request| {
        Reply::later(respond(
            Arc::clone(&checks),
            Rc::clone(&coordinator),
            request,
        ))
    })
}

async fn respond(
    checks: Arc<ViewChecks>,
    coordinator: Rc<Coordinator>,
    request: Request,
) -> HandlerResult {
    let request = RoundRequest::decode(&request.body).map_err(|error| error.to_string())?;
    // Which rows are live is judged by this node's clock.
    let clock = coordinator.check_clock([request.view]);
    clock.map_err(|error| error.to_string())?;
    match checks.rounds.run(request).await {
        Ok(response) => Ok(response.encode().into()),
        Err(failure) => Err(failure.error.to_string()),
    }
}
