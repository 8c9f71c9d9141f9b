//! The bodies of `alive` and `relay`, for the targets in `tests/fuzz`.

use std::time::Duration;

use cql_types::{HostId, Uuid};
use node_cluster::Topology;

use crate::heartbeat::Heartbeat;
use crate::monitor::HeartbeatMonitor;
use crate::relay::{Relay, RelayResponse, RelayUpdate};

/// Reads the bytes as each of them, and hands them to their receivers.
pub fn bodies(bytes: &[u8]) {
    let (peer, now) = (HostId(Uuid::from_u128(1)), Duration::from_secs(1));
    let (mut monitor, topology) = (HeartbeatMonitor::default(), Topology::default());
    if let Ok(heartbeat) = Heartbeat::from_bytes(bytes) {
        monitor.record(peer, heartbeat, now);
    }
    if let Ok(update) = RelayUpdate::from_bytes(bytes) {
        monitor.record_update(peer, update.clone(), now);
        monitor.record_update(peer, update, now);
    }
    if let Ok(response) = RelayResponse::from_bytes(bytes) {
        let (mut relay, own) = (Relay::new(1), (&topology, HostId::default(), Uuid::nil()));
        relay.end_round(own, (now, now), [(peer, response)].into(), |_| Some(0));
        let update = relay.update_for(peer, Heartbeat::default(), now);
        monitor.record_update(peer, update, now);
    }
    drop(monitor.evaluate(&topology, HostId::default(), 60 * now));
}

#[cfg(test)]
mod tests {
    use node_env::{Rng as _, SeededRng};
    use node_rpc::body;

    use super::*;

    #[test]
    fn damaged_bodies_are_rejected_or_read() {
        let (host, now) = (|id| HostId(Uuid::from_u128(id)), Duration::from_secs(10));
        let serving = Heartbeat {
            serves_clients: true,
            schema_version: Some((0, 0)),
            needs_no_reply: true,
            ..Heartbeat::default()
        };
        let response = RelayResponse {
            heartbeat: Some(serving.clone()),
            version: Some(1_000),
            misses: vec![2],
        };
        let responses = [1, 2, 4, 5].map(|id| (host(id), response.clone()));
        let (mut relay, topology) = (Relay::new(u64::MAX), Topology::default());
        let own = (&topology, host(3), Uuid::nil());
        relay.end_round(own, (now, now), responses.into(), |_| Some(0));
        let update = relay.update_for(host(1), serving, now);
        assert_eq!(update.round.as_ref().unwrap().changes.len(), 4);
        let mut rng = SeededRng::new(1);
        for whole in [body::to_bytes(&update), body::to_bytes(&response)] {
            for _ in 0..2_000 {
                let mut bytes = whole.clone();
                for _ in 0..=rng.below(3) {
                    let place = rng.index(bytes.len());
                    bytes[place] = rng.next_u64().to_be_bytes()[0];
                }
                bodies(&bytes);
            }
        }
    }
}
