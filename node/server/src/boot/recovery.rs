//! Wires up the recovery and the upgrade of group 0.

use node_env::Env;
use node_group0::recovery::Markers;
use node_membership::group0_recovery::{
    POINTS, RecoveryHandle, RecoveryService, configured_leader,
};
use node_membership::heartbeats::HeartbeatTasks;

use super::open::Opened;
use super::peers::ControlRpc;
use crate::error::{BootContext as _, BootError};
use crate::options::NodeOptions;

/// Checks the options. Returns the operator's handle, and the service that starts once group 0 exists.
pub(super) fn prepare(
    env: &Env,
    options: &NodeOptions,
    opened: &Opened,
    control: &ControlRpc,
    heartbeats: &HeartbeatTasks,
) -> Result<(RecoveryHandle, RecoveryService), BootError> {
    env.injections.register(POINTS);
    let (local, tables) = (
        heartbeats.published.load().local.host_id,
        &opened.system_cache,
    );
    let markers = Markers::read(tables).context("use the data directory")?;
    let name = options.config.options.recovery_leader.as_deref();
    let leader = configured_leader(name, &markers, local, tables).context("use recovery_leader")?;
    let may_upgrade = options.group0.consistent_cluster_management;
    Ok(RecoveryService::new(
        env,
        heartbeats,
        &control.member,
        &markers,
        leader,
        may_upgrade,
    ))
}
