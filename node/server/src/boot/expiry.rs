//! Starts row expiry on a shard.

use std::rc::Rc;
use std::sync::Arc;

use cql_types::ShardId;
use node_coordinator::Coordinator;
use node_env::TaskGroup;
use node_expiry::{ExpiryContext, planner, worker};

use super::shared::NodeShared;
use crate::error::BootError;
use crate::tasks::spawn_until_stopped;

pub(super) fn start(
    node: &NodeShared,
    coordinator: &Rc<Coordinator>,
    tasks: &TaskGroup,
) -> Result<(), BootError> {
    let context = ExpiryContext {
        env: node.env.clone(),
        published: Arc::clone(&node.published),
        group0: node.group0.clone(),
        config: node.config.clone(),
        liveness: node.liveness.clone(),
        expiry: Arc::clone(&node.row_expiry),
    };
    if coordinator.shard() == ShardId(0) {
        let planning = planner::run(context.clone(), Rc::clone(coordinator));
        spawn_until_stopped(tasks, "row expiry", planning)?;
    }
    let working = worker::run(context, Rc::clone(coordinator));
    let working = coordinator.in_background(working);
    spawn_until_stopped(tasks, "pages of row expiry", working)
}
