//! Starts repair on a shard.

use std::rc::Rc;
use std::sync::Arc;

use node_coordinator::Coordinator;
use node_env::TaskGroup;
use node_repair::{RepairContext, RepairOptions, RepairService};
use node_rpc::{Handlers, Peers};

use super::shared::NodeShared;
use crate::error::BootError;
use crate::tasks::spawn_until_stopped;

/// Adds its verb to the handlers.
pub(super) fn start(
    node: &NodeShared,
    coordinator: &Rc<Coordinator>,
    handlers: Handlers,
    tasks: &TaskGroup,
) -> Result<Handlers, BootError> {
    let (config, balancing, timeouts) = (
        node.config.clone(),
        node.balancing.clone(),
        node.coordinator.clone(),
    );
    let options = move || {
        let options = &config.load().options;
        RepairOptions {
            is_automatic: options.auto_repair_enabled,
            interval_s: options.auto_repair_interval_in_seconds,
            full_interval_s: options.full_repair_interval_in_seconds,
            bytes_per_second: balancing.load().stream_bytes_per_second,
            write_timeout: timeouts.load().write_timeout,
        }
    };
    let service = RepairService::new(RepairContext {
        env: node.env.clone(),
        storage: node.storage.clone(),
        states: Arc::clone(&node.published),
        liveness: node.liveness.clone(),
        shards: node.requests.clone(),
        coordinator: Rc::clone(coordinator),
        hints: node.hint_backlog.clone(),
        group0: node.group0.clone(),
        peers: Peers::new(node.endpoint.clone(), coordinator.shard()),
        repairs: Arc::clone(&node.repairs),
        options: Box::new(options),
    });
    let handlers = service.register_handlers(handlers);
    let repairing = coordinator.in_background(service.run(node.may_have_lost_writes));
    spawn_until_stopped(tasks, "repair", repairing)?;
    Ok(handlers)
}
