//! Sends a step to another node.

use std::time::Duration;

use bytes::Bytes;
use cql_types::HostId;
use node_env::{Backoff, Deadline};
use node_rpc::{CallError, Peer, SendError, verb};
use tokio::time::sleep;

use crate::context::RepairContext;
use crate::error::NodeError;

/// A step may take so long, and a session is closed after twice as long without one.
pub(crate) const STEP_TIMEOUT: Duration = Duration::from_secs(60);

/// A step waits so long for room to be sent, which leaves half of its time for the response.
const SEND_TIMEOUT: Duration = Duration::from_secs(STEP_TIMEOUT.as_secs() / 2);

const SEND_BACKOFF: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_secs(1));

/// Repeats a call while other requests, such as those to a stalled peer, leave no room for it.
/// It was not sent then, so no step runs twice.
async fn call_with_retries<F>(mut call: impl FnMut() -> F) -> Result<Bytes, CallError>
where
    F: Future<Output = Result<Bytes, CallError>>,
{
    let (deadline, mut retries) = (Deadline::after(SEND_TIMEOUT), 0);
    loop {
        let response = call().await;
        let lacks_room = matches!(
            response,
            Err(CallError::NotSent(
                SendError::OutOfMemory | SendError::Backpressure
            ))
        );
        if !lacks_room || deadline.has_passed() {
            return response;
        }
        sleep(SEND_BACKOFF.without_jitter(retries)).await;
        retries += 1;
    }
}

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
        let mut down = node.liveness.down.subscribe();
        while node.is_up(host) {
            down.changed().await;
        }
    };
    let call = || node.peers.call(peer, &verb::REPAIR, request, deadline);
    let response = tokio::select! {
        biased;
        () = is_down => return Err(NodeError::Down),
        response = call_with_retries(call) => response?,
    };
    let (counters, bytes) = (&node.repairs.counters, request.len() + response.len());
    counters.network_bytes.add(bytes as u64);
    if is_far {
        counters.inter_dc_bytes.add(bytes as u64);
    }
    Ok(response)
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use node_env::simulation::run;

    use super::*;

    const NO_MEMORY: CallError = CallError::NotSent(SendError::OutOfMemory);

    /// Whether a call succeeds whose first attempts fail in this way, and after how many attempts it ends.
    fn outcome(error: &CallError, failures: u32) -> (bool, u32) {
        let mut attempts = 0;
        let response = run(call_with_retries(|| {
            attempts += 1;
            ready(if attempts > failures {
                Ok(Bytes::new())
            } else {
                Err(error.clone())
            })
        }));
        (response.is_ok(), attempts)
    }

    #[test]
    fn only_a_call_that_found_no_room_is_repeated() {
        assert_eq!(outcome(&NO_MEMORY, 3), (true, 4));
        assert_eq!(
            outcome(&CallError::NotSent(SendError::Backpressure), 3),
            (true, 4)
        );
        assert_eq!(outcome(&CallError::Timeout, 3), (false, 1));
    }

    #[test]
    fn the_retries_end_if_the_memory_stays_taken() {
        let (is_ok, attempts) = outcome(&NO_MEMORY, 100);
        assert!(!is_ok && attempts > 10, "{attempts}");
    }
}
