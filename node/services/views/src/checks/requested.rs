//! Runs the view checks that operators ask for.

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use node_coordinator::{CheckPosition, Coordinator};

use super::context::ViewCheckContext;
use super::run::run_check;

/// Runs the requested checks one at a time, oldest first; never ends.
pub fn run(node: ViewCheckContext, coordinator: Rc<Coordinator>) -> LocalBoxFuture<'static, ()> {
    Box::pin(run_queued(node, coordinator))
}

async fn run_queued(node: ViewCheckContext, coordinator: Rc<Coordinator>) {
    loop {
        let task = node.view_checks.tasks.await_queued().await;
        let from = CheckPosition::START;
        if let Err(error) = run_check(&node, &coordinator, &task, from, async |_| Ok(())).await {
            node.view_checks.end(&task, Err(error.to_string()));
        }
    }
}
