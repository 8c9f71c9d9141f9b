//! Whom a node hears, and whether that puts it in touch with group 0. Pure.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::HostId;
use node_cluster::ClusterState;
use node_liveness::Heartbeat;

/// What the failure detector says at one moment.
#[derive(Clone, Copy)]
pub(super) struct Contact<'a> {
    pub(super) down: &'a BTreeSet<HostId>,
    pub(super) heartbeats: &'a BTreeMap<HostId, Heartbeat>,
}

impl Contact<'_> {
    /// Whether neither of the two nodes has the other down.
    pub(super) fn hears(self, host: HostId) -> bool {
        let heartbeat = self.heartbeats.get(&host);
        !self.down.contains(&host) && !heartbeat.is_some_and(|one| one.misses_receiver)
    }

    /// Whether the nodes that it hears could elect a leader.
    pub(super) fn hears_quorum(self, state: &ClusterState) -> bool {
        let is_heard = |voters: &BTreeSet<HostId>| {
            2 * voters.iter().filter(|host| self.hears(**host)).count() > voters.len()
        };
        self.down.is_empty() || state.voters().iter().all(is_heard)
    }

    /// It needs the quorum too, because a learner does not notice that its leader has stepped down.
    pub(super) fn hears_leader(self, leader: HostId, state: &ClusterState) -> bool {
        leader != HostId::default() && self.hears(leader) && self.hears_quorum(state)
    }
}
