//! Starts the work that every shard does in the builds and checks of views.

use std::rc::Rc;
use std::sync::Arc;

use node_coordinator::Coordinator;
use node_env::TaskGroup;
use node_rpc::Handlers;
use node_views::{builds, checks};

use super::shared::NodeShared;
use crate::error::BootError;
use crate::tasks::spawn_until_stopped;

/// Adds the verb of view checks to the handlers.
pub(super) fn start(
    node: &NodeShared,
    coordinator: &Rc<Coordinator>,
    handlers: Handlers,
    tasks: &TaskGroup,
) -> Result<Handlers, BootError> {
    let building = builds::worker::run(node.view_build_context(), Rc::clone(coordinator));
    let building = coordinator.in_background(building);
    spawn_until_stopped(tasks, "pages of view builds", building)?;
    let checking = checks::worker::run(node.view_check_context(), Rc::clone(coordinator));
    let checking = coordinator.in_background(checking);
    spawn_until_stopped(tasks, "rounds of view checks", checking)?;
    Ok(checks::worker::register_handlers(
        Arc::clone(&node.view_checks),
        Rc::clone(coordinator),
        handlers,
    ))
}
