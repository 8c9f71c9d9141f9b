//! The handles that the heartbeat tasks share, and the heartbeat that this node makes of them.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_protocol::Events;
use cql_types::HostId;
use node_cluster::ClusterState;
use node_coordinator::PeerSchemas;
use node_env::{NodeClock, Published};
use node_group0::Reports;
use node_liveness::{HEARTBEAT_INTERVAL, Heartbeat, Liveness, Phase};
use node_rpc::{Endpoint, Peers};
use node_storage::Storage;
use node_strong::StrongHandle;
use tokio::sync::{Notify, mpsc};

use super::received::Heartbeats;
use crate::address_book::AddressBook;
use crate::replica_status::{impairment, ranges_to_clean};

/// With relays, a node measures its disk usage once in so long for each node of the cluster, so
/// that an update carries one new figure on average.
const DISK_BYTES_PERIOD: Duration = HEARTBEAT_INTERVAL;

/// The heartbeat tasks, and what they publish.
pub struct HeartbeatTasks {
    /// This node's end of internode RPC.
    pub endpoint: Endpoint,
    /// This node has a new generation to announce.
    pub has_advanced: Rc<Notify>,
    /// The heartbeats that this node has received.
    pub heartbeats: Rc<Heartbeats>,
    /// The connections to other nodes.
    pub peers: Rc<Peers>,
    /// The addresses of other nodes.
    pub address_book: Rc<AddressBook>,
    /// This node's clock.
    pub clock: Arc<NodeClock>,
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The storage whose state the heartbeats report.
    pub storage: Storage,
    /// The Raft groups whose state the heartbeats report.
    pub strong: StrongHandle,
    /// What group 0 reports about this node.
    pub group0_reports: Reports,
    pub liveness: Liveness,
    /// Whether a shard, or a sync of a shard's commit log, hangs.
    pub has_stalled_shard: Published<bool>,
    /// The schema versions that the other nodes have applied.
    pub schemas: PeerSchemas,
    /// The queues of events for the clients of each shard.
    pub events: Vec<mpsc::Sender<Events>>,
}

impl HeartbeatTasks {
    pub(super) fn is_relay(&self) -> bool {
        let local = self.published.load().local.host_id;
        self.group0_reports.relays.load().contains(&local)
    }

    /// This node's heartbeat in its response to a relay.
    pub(super) fn exchanged_heartbeat(&self, state: &ClusterState, relay: HostId) -> Heartbeat {
        Heartbeat {
            misses_receiver: self.liveness.down.load().contains(&relay),
            needs_no_reply: true,
            ..self.heartbeat(state)
        }
    }

    /// The part of this node's heartbeat that is the same for all receivers.
    pub(super) fn heartbeat(&self, state: &ClusterState) -> Heartbeat {
        let phase = *self.liveness.phase.load();
        Heartbeat {
            serves_clients: phase == Phase::Serving,
            is_stopping: phase == Phase::Stopping,
            generation: self.endpoint.membership().lineage().current(),
            disk_bytes: Some(self.disk_bytes(state)),
            is_disk_full: self.storage.disk().is_full(),
            schema_version: Some(state.schema.version().as_u64_pair()),
            clean_version: self.clean_version(state),
            impairment: impairment(
                &self.storage,
                &self.strong,
                &self.liveness,
                *self.has_stalled_shard.load(),
            ),
            misses_receiver: false,
            needs_no_reply: false,
        }
    }

    fn disk_bytes(&self, state: &ClusterState) -> u64 {
        let nodes = u32::try_from(state.topology.nodes.len()).unwrap_or(u32::MAX);
        let (period, now) = (
            DISK_BYTES_PERIOD.saturating_mul(nodes),
            self.clock.monotonic(),
        );
        match self.heartbeats.disk_bytes.get() {
            Some((bytes, at)) if self.heartbeats.has_relays() && now < at + period => bytes,
            Some(_) | None => {
                let bytes = self.storage.engine().cached_stats().disk_bytes;
                self.heartbeats.disk_bytes.set(Some((bytes, now)));
                bytes
            }
        }
    }

    /// The newest version of the topology in which this node had nothing to clean up.
    fn clean_version(&self, state: &ClusterState) -> Option<i64> {
        let clean = &self.heartbeats.clean_version;
        let version = Some(state.topology.version);
        if clean.get() != version && ranges_to_clean(&self.group0_reports, &self.storage) == 0 {
            clean.set(version);
        }
        clean.get()
    }
}
