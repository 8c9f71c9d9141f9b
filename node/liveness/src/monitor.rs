//! Derives from heartbeats which nodes are down.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use cql_types::HostId;
use node_cluster::Topology;

use crate::client_view::ClientView;
use crate::failure_detector::FailureDetector;
use crate::heartbeat::Heartbeat;

/// A node is down after more than 2 s without a heartbeat.
const TIMEOUT: Duration = Duration::new(2, 1);

/// Clients are told after more than 20 s: a driver closes its connections to a node that is down, even if it can reach it.
const CLIENT_TIMEOUT: Duration = Duration::new(20, 1);

/// The last heartbeat of each other node.
#[derive(Debug, Default)]
pub struct HeartbeatMonitor {
    detector: FailureDetector<Heartbeat>,
}

/// The liveness of the other nodes at one moment.
#[derive(Debug, Default)]
pub struct LivenessView {
    /// The nodes that are stopping, or whose heartbeats have timed out.
    pub down: BTreeSet<HostId>,
    /// The heartbeats that have not timed out.
    pub heartbeats: BTreeMap<HostId, Heartbeat>,
    /// When each node was last heard, if it ever was.
    pub last_heard: BTreeMap<HostId, Duration>,
    /// What clients are told.
    pub clients: ClientView,
}

impl HeartbeatMonitor {
    /// Records a heartbeat. Returns whether the node is back, or reports another phase, generation or schema version.
    pub fn record(&mut self, host: HostId, heartbeat: Heartbeat, now: Duration) -> bool {
        let status = |heartbeat: &Heartbeat| {
            (
                heartbeat.serves_clients,
                heartbeat.is_stopping,
                heartbeat.schema_version,
                heartbeat.generation,
            )
        };
        let last = self.detector.last_message(host, now, TIMEOUT);
        let has_changed = last.map(status) != Some(status(&heartbeat));
        if has_changed {
            tracing::debug!(node = %host, ?heartbeat, "node status changed");
        }
        self.detector.record(host, heartbeat, now);
        has_changed
    }

    /// Judges all nodes of the topology but `local`.
    pub fn evaluate(&mut self, topology: &Topology, local: HostId, now: Duration) -> LivenessView {
        self.detector.evict_unknown_peers(topology);
        let mut view = LivenessView::default();
        for (host, node) in topology.present().filter(|(host, _)| *host != local) {
            self.detector.watch(host, now);
            let last = self.detector.last_message(host, now, TIMEOUT);
            if self.detector.is_down(host, now, TIMEOUT)
                || last.is_some_and(|last| last.is_stopping)
            {
                view.down.insert(host);
            }
            view.last_heard
                .extend(self.detector.last_heard(host).map(|at| (host, at)));
            view.heartbeats
                .extend(last.map(|last| (host, last.clone())));
            if let Some(addresses) = node.addresses.filter(|_| topology.is_normal(host)) {
                let address = SocketAddr::new(addresses.clients, addresses.native_port);
                view.clients.nodes.insert(address);
                let last = self.detector.last_message(host, now, CLIENT_TIMEOUT);
                if last.is_some_and(|last| last.serves_clients) {
                    view.clients.up.insert(address);
                }
            }
        }
        view
    }
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;
    use node_cluster::{ClusterNode, NodeAddresses};
    use system_tables::types::NodeState;

    use super::*;

    const PEER: HostId = HostId(Uuid::from_u128(2));

    /// Whether the peer is down, and whether it is up for clients.
    fn status(monitor: &mut HeartbeatMonitor, millis: u64) -> (bool, bool) {
        let address = [10, 0, 0, 2].into();
        let node = ClusterNode {
            tokens: Vec::new(),
            num_tokens: 0,
            initial_token: None,
            replaces: None,
            is_excluded: false,
            is_forced: false,
            state: NodeState::Normal,
            request: None,
            request_id: None,
            data_center: String::new(),
            rack: String::new(),
            release: String::new(),
            shards: 1,
            features: BTreeSet::new(),
            addresses: Some(NodeAddresses {
                internal: address,
                clients: address,
                native_port: 9042,
            }),
        };
        let topology = Topology {
            nodes: [(PEER, node)].into(),
            ..Topology::default()
        };
        let view = monitor.evaluate(&topology, HostId::default(), Duration::from_millis(millis));
        (view.down.contains(&PEER), !view.clients.up.is_empty())
    }

    fn beat(monitor: &mut HeartbeatMonitor, is_stopping: bool, millis: u64) -> bool {
        let heartbeat = Heartbeat {
            serves_clients: !is_stopping,
            is_stopping,
            ..Heartbeat::default()
        };
        monitor.record(PEER, heartbeat, Duration::from_millis(millis))
    }

    #[test]
    fn a_silent_node_is_down_after_2_s_and_for_clients_after_20_s() {
        let monitor = &mut HeartbeatMonitor::default();
        assert_eq!(status(monitor, 5_000), (false, false));
        assert_eq!(status(monitor, 7_000), (false, false));
        assert_eq!(status(monitor, 7_001), (true, false));
        assert!(beat(monitor, false, 9_500) && !beat(monitor, false, 10_000));
        assert_eq!(status(monitor, 12_000), (false, true));
        assert_eq!(status(monitor, 12_001), (true, true));
        assert_eq!(status(monitor, 30_000), (true, true));
        assert_eq!(status(monitor, 30_001), (true, false));
        assert!(beat(monitor, false, 31_000));
    }

    #[test]
    fn a_stopping_node_is_down_immediately() {
        let monitor = &mut HeartbeatMonitor::default();
        assert!(beat(monitor, false, 0) && beat(monitor, true, 1));
        assert_eq!(status(monitor, 1), (true, false));
    }
}
