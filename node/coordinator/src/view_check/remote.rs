//! Has another node do a part of a view check.

use bytes::Bytes;
use cql_types::HostId;
use node_env::Deadline;
use node_rpc::{CallError, verb};

use crate::coordinator::Coordinator;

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
