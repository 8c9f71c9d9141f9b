//! Keeps reads above ONE from a global index whose DROP this node has missed: writes no longer reach such an index.

use std::rc::Rc;
use std::time::Duration;

use cql_schema::Table;
use cql_types::{Consistency, HostId};
use node_env::Deadline;
use node_replica::{LocalShards, ReadError, RoutedParts, ShardView};
use tokio::time::sleep;

use crate::peer_schemas::PeerSchemas;
use crate::quorum::Quorum;
use crate::remote_replicas::RemoteReplicas;

/// The longest wait for the schema; long enough for the first heartbeats of all peers.
const SCHEMA_WAIT: Duration = Duration::from_secs(1);

/// Heartbeats do not change the state, so the wait polls.
const SCHEMA_POLL: Duration = Duration::from_millis(2);

/// Judges by the schema versions in the heartbeats of other nodes.
pub(crate) struct DroppedIndexGuard {
    pub(crate) local: Rc<LocalShards>,
    pub(crate) remote: Rc<RemoteReplicas>,
    pub(crate) schemas: PeerSchemas,
    /// The leader of group 0; nil while none is known.
    pub(crate) leader: Box<dyn Fn() -> HostId>,
}

impl DroppedIndexGuard {
    /// The leader, and not a majority of the voters: they may have changed unknown to this node.
    fn hears_leader(&self, state: &ShardView) -> bool {
        let leader = (self.leader)();
        leader == state.local.host_id || self.schemas.knows(leader) && self.remote.is_up(leader)
    }

    /// Whether the leader, or without one all nodes that are up, are known to have no newer schema.
    pub(super) fn is_schema_current(&self, state: &ShardView) -> bool {
        let is_accounted_for = |host| {
            host == state.local.host_id || self.schemas.knows(host) || !self.remote.is_up(host)
        };
        let mut hosts = state.topology.present().map(|(host, _)| host);
        !self.schemas.is_ahead_of(state)
            && (self.hears_leader(state) || hosts.all(is_accounted_for))
    }

    /// Waits a little for that, which is cheaper than the scan that must otherwise answer.
    pub(super) async fn await_schema(&self, timeout: Duration) -> bool {
        let current = async {
            while !self.is_schema_current(&self.local.state()) {
                sleep(SCHEMA_POLL).await;
            }
        };
        let deadline = Deadline::after(SCHEMA_WAIT.min(timeout / 4));
        let is_current = deadline.run(current).await.is_ok();
        if !is_current {
            let note = "Scanning instead of reading the global index: the schema may be outdated";
            self.local.note(|| note.to_owned());
        }
        is_current
    }

    /// Without a leader, the index answers only if a scan could: then no write has been acknowledged without a replica that
    /// this node hears, and those still have the index.
    pub(super) fn check_available(
        &self,
        state: &ShardView,
        table: &Table,
        parts: &RoutedParts,
        level: Consistency,
    ) -> Result<(), ReadError> {
        if self.hears_leader(state) {
            return Ok(());
        }
        let mut quorums = parts
            .hosts()
            .filter_map(|part| Quorum::for_table(state, table, level, part.hosts.iter().copied()));
        quorums
            .try_for_each(|quorum| quorum.check_alive(|host| self.remote.is_up(host)))
            .map_err(ReadError::Unavailable)
    }
}
