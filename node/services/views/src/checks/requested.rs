//! Runs the view checks that operators ask for.

use std::rc::Rc;

use node_coordinator::{CheckPosition, Coordinator};

use super::context::ViewCheckContext;
use super::run::run_check;

/// Runs the requested checks one at a time, oldest first; never ends.
pub async fn run(node: ViewCheckContext, coordinator: Rc<Coordinator>) {
    loop {
        let task = node.view_checks.tasks.await_queued().await;
        let from = CheckPosition::START;
        if let Err(error) = run_check(&node, &coordinator, &task, from, async |_| Ok(())).await {
            node.view_checks.end(&task, Err(error.to_string()));
        }
    }
}
