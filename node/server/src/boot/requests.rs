//! An operator's requests as functions of a node, for programs that embed one, such as the simulator.

use node_api::{
    AdminError, ImportedRoles, LostTablet, RepairId, RepairRequest, RoleImport, TabletMove,
    ViewCheckResult,
};
use node_membership::strong_replicas::lost_majority;
use node_membership::tablet_moves;
use node_repair::decommission_obstacle;
use node_roles::admin as roles;

use super::admin::role_admin;
use super::shared::NodeShared;

/// Makes the node leave, or attaches to that. `force` allows fewer replicas, and never a loss of
/// writes.
///
/// # Errors
/// The request is rejected, or has failed.
///
/// # Cancel safety
/// Safe; the decommission continues.
pub async fn decommission(node: &NodeShared, force: bool) -> Result<(), AdminError> {
    let obstacle = decommission_obstacle(
        &node.repairs,
        &node.published.load(),
        &node.liveness.down.load(),
    );
    if let Some(why) = obstacle {
        return Err(AdminError::Rejected { why });
    }
    node_membership::decommission::decommission(&node.operation_context(), force).await
}

/// Ends the wait of a leaving node for the writes that only it has, and waits until it has left.
///
/// # Errors
/// The node does not wait for such writes, so the operator cannot know what would be lost.
///
/// # Cancel safety
/// Safe; the decommission continues.
pub async fn decommission_with_loss(node: &NodeShared) -> Result<(), AdminError> {
    node_membership::decommission::decommission_with_loss(&node.operation_context(), &node.handover)
        .await
}

/// Gives a tablet to another shard or node, and waits until that serves it.
///
/// # Errors
/// [`AdminError::Rejected`]: nothing has changed, and nothing will. [`AdminError::Timeout`]: the
/// move is in flight. [`AdminError::Failed`]: a move between nodes was rolled back.
///
/// # Cancel safety
/// The tablet may move all the same.
pub async fn move_tablet(node: &NodeShared, wanted: &TabletMove) -> Result<(), AdminError> {
    tablet_moves::move_tablet(&node.tablet_move_context(), wanted).await
}

/// Lists the tablets that have lost their Raft majority to removed nodes; with `force`, each
/// continues from its best replica.
///
/// # Errors
/// A survivor does not respond, or group 0 has no quorum.
///
/// # Cancel safety
/// Some tablets may be recovered; the next call does the rest.
pub async fn recover_tablets(node: NodeShared, force: bool) -> Result<Vec<LostTablet>, AdminError> {
    lost_majority::recover_tablets(node.strong_replica_context(), force).await
}

/// Checks and queues a repair.
///
/// # Errors
/// It names something unknown, some node is not upgraded, or too many repairs wait.
pub fn request_repair(node: &NodeShared, request: &RepairRequest) -> Result<RepairId, AdminError> {
    node_maintenance::request_repair(&node.published, &node.repairs, request)
}

/// Begins a view check, or finds the same one pending, and waits for its end.
///
/// # Errors
/// There is no such view, it is still building, or the check has failed or was aborted.
///
/// # Cancel safety
/// The check continues.
pub async fn check_view(
    node: &NodeShared,
    keyspace: &str,
    name: &str,
    repair: bool,
) -> Result<ViewCheckResult, AdminError> {
    node_views::admin::check_view(&node.view_check_context(), keyspace, name, repair).await
}

/// Begins the upgrade of roles and service levels, unless it has begun. The leader does the rest.
///
/// # Errors
/// Rows are invalid, or there is no quorum.
///
/// # Cancel safety
/// The upgrade may have begun.
pub async fn begin_role_upgrade(node: NodeShared) -> Result<(), AdminError> {
    roles::begin_role_upgrade(node.group0).await
}

/// Adds the rows of the version 1 tables to the roles of the cluster, and empties those tables.
///
/// # Errors
/// Rows are invalid, or there is no quorum.
///
/// # Cancel safety
/// A part may be imported; the next call does the rest.
pub async fn import_roles(node: NodeShared, how: RoleImport) -> Result<ImportedRoles, AdminError> {
    roles::import_roles(role_admin(&node), how).await
}
