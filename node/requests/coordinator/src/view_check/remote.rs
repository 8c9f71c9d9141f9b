//! Has another node do a part of a view check.

use bytes::Bytes;
use cql_types::HostId;
use node_env::Deadline;
use node_rpc::{CallError, verb};

use super::error::ViewCheckError;
use crate::coordinator::Coordinator;

/// Checks that the nodes that are to share a view check are up.
///
/// # Errors
/// [`ViewCheckError::Down`] with those that are not.
pub fn require_nodes_up(
    coordinator: &Coordinator,
    hosts: impl Iterator<Item = HostId>,
) -> Result<(), ViewCheckError> {
    let down = hosts.filter(|host| coordinator.writer.remote.is_marked_down(*host));
    let down = coordinator.state().topology.format_addresses(down);
    down.map_or(Ok(()), |down| Err(ViewCheckError::Down(down)))
}

/// Sends the verb `view_check`, whose cluster feature must be enabled.
///
/// # Errors
/// The node has not responded, or its part has failed.
///
/// # Cancel safety
/// Safe; the node stops its part.
pub async fn request_view_check(
    coordinator: &Coordinator,
    host: HostId,
    request: &[u8],
    deadline: Deadline,
) -> Result<Bytes, CallError> {
    let remote = &coordinator.writer.remote;
    remote
        .call(host, &verb::VIEW_CHECK, request, deadline)
        .await
}
