//! Sends a step to another node.

use std::time::Duration;

use bytes::Bytes;
use cql_types::HostId;
use node_env::Deadline;
use node_rpc::{Peer, verb};

use crate::context::RepairContext;
use crate::error::NodeError;

/// A step may take so long, and a session is closed after twice as long without one.
pub(crate) const STEP_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the encoded response. It arrives on the shard that has the number of this one.
pub(crate) async fn call_remote(
    node: &RepairContext,
    host: HostId,
    request: &[u8],
) -> Result<Bytes, NodeError> {
    let (state, deadline) = (node.states.load(), Deadline::after(STEP_TIMEOUT));
    let [own, other] = [state.local.host_id, host].map(|one| state.topology.nodes.get(&one));
    let addresses = other.and_then(|node| node.addresses);
    let address = addresses.ok_or(NodeError::Down)?.internal;
    let peer = Peer {
        address: (address, state.local.storage_port).into(),
        host_id: Some(host),
    };
    let is_far = own.map(|one| &one.data_center) != other.map(|one| &one.data_center);
    drop(state);
    let is_down = async {
        let mut down = node.down.subscribe();
        while node.is_up(host) {
            down.changed().await;
        }
    };
    let response = tokio::select! {
        biased;
        () = is_down => return Err(NodeError::Down),
        response = node.peers.call(peer, &verb::REPAIR, request, deadline) => response?,
    };
    let (counters, bytes) = (&node.repairs.counters, request.len() + response.len());
    counters.network_bytes.add(bytes as u64);
    if is_far {
        counters.inter_dc_bytes.add(bytes as u64);
    }
    Ok(response)
}
