//! The bodies of `alive` and `relay`, for the targets in `tests/fuzz`.

use std::time::Duration;

use cql_types::{HostId, Uuid};
use node_cluster::Topology;
use node_rpc::body;

use crate::heartbeat::Heartbeat;
use crate::monitor::HeartbeatMonitor;
use crate::relay::{Relay, RelayResponse, RelayUpdate};

/// Reads the bytes as each of them, and hands them to their receivers.
pub fn bodies(bytes: &[u8]) {
    let (peer, now) = (HostId(Uuid::from_u128(1)), Duration::from_secs(1));
    let (mut monitor, topology) = (HeartbeatMonitor::default(), Topology::default());
    if let Ok(heartbeat) = body::from_bytes::<Heartbeat>(bytes) {
        monitor.record(peer, heartbeat, now);
    }
    if let Ok(update) = body::from_bytes::<RelayUpdate>(bytes) {
        monitor.record_update(peer, update.clone(), now);
        monitor.record_update(peer, update, now);
    }
    if let Ok(response) = body::from_bytes::<RelayResponse>(bytes) {
        let (mut relay, own) = (Relay::new(1), (&topology, HostId::default(), Uuid::nil()));
        relay.end_round(own, (now, now), [(peer, response)].into(), |_| Some(0));
        let update = relay.update_for(peer, Heartbeat::default(), now);
        monitor.record_update(peer, update, now);
    }
    drop(monitor.evaluate(&topology, HostId::default(), 60 * now));
}
