//! What group 0 knows of the other nodes from their messages: how far they are, whether they have lost entries, and whether
//! they are down. Pure.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::HostId;
use node_cluster::{ClusterState, Topology};
use node_liveness::FailureDetector;
use node_raft::MemberId;
use node_topology::member_id;
use system_tables::types::NodeState;

use crate::rows::raft::Hosts;
use crate::time::{TICK, duration};

/// A node is down after so many ticks without an accepted message.
pub(crate) const DOWN_TICKS: u64 = 20;

/// A node is replaced by its name only after so many ticks of silence. By then, the nodes that have
/// failed together with it are known to be down.
const REPLACE_TICKS: u64 = 100;

#[derive(Debug, Clone, Copy)]
struct Peer {
    /// The start time of its newest run.
    start: i64,
    /// The highest applied index that it has reported.
    applied: u64,
    /// It reports a lower one since a restart.
    has_regressed: bool,
    /// The tick of its last Raft message.
    raft_tick: Option<u64>,
}

impl Peer {
    fn new(start: i64, applied: u64) -> Self {
        Self {
            start,
            applied,
            has_regressed: false,
            raft_tick: None,
        }
    }
}

/// Whether a message is handled.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum PeerCheck {
    Accept,
    /// It is from an earlier run of its node.
    EarlierRun,
    /// Its node has lost applied entries, so its messages and votes cannot be trusted.
    LogRegressed,
}

/// The other nodes.
#[derive(Debug)]
pub(crate) struct Peers {
    peers: BTreeMap<HostId, Peer>,
    hosts: Hosts,
    detector: FailureDetector,
    /// [`DOWN_TICKS`], unless an injection overrides it.
    pub(crate) down_ticks: u64,
}

/// All nodes of the topology but this one.
pub(crate) fn other_nodes(state: &ClusterState) -> impl Iterator<Item = HostId> {
    let hosts = state.topology.present().map(|(host, _)| host);
    hosts.filter(|host| *host != state.local.host_id)
}

/// Whether a node is one of the [`other_nodes`].
pub(crate) fn is_other_node(state: &ClusterState, host: HostId) -> bool {
    let node = state.topology.nodes.get(&host);
    host != state.local.host_id && node.is_some_and(|node| node.state != NodeState::Left)
}

impl Peers {
    pub(crate) fn new(hosts: Hosts) -> Self {
        Self {
            peers: BTreeMap::new(),
            hosts,
            detector: FailureDetector::default(),
            down_ticks: DOWN_TICKS,
        }
    }

    /// The host id of each known member.
    pub(crate) fn hosts(&self) -> &Hosts {
        &self.hosts
    }

    pub(crate) fn host(&self, member: MemberId) -> Option<HostId> {
        self.hosts.get(&member).copied()
    }

    /// Learns the host id of a member. The first one counts: joining nodes with the same member id are rejected.
    pub(crate) fn register(&mut self, host: HostId) {
        if let Some(member) = member_id(host) {
            let known = self.hosts.entry(member).or_insert(host);
            // The stored configuration may have had the member id alone.
            if known.0.as_u64_pair().1 == 0 {
                *known = host;
            }
        }
    }

    /// Takes note of a new topology. A node that is new in it gets a full timeout: while it joins it talks to one member only.
    pub(crate) fn on_topology(&mut self, old: &Topology, new: &Topology, tick: u64) {
        for (host, _) in new.present() {
            self.register(host);
            if !old.nodes.contains_key(&host) {
                self.peers.entry(host).or_insert(Peer::new(i64::MIN, 0));
                self.detector.watch(host, duration(tick));
            }
        }
    }

    /// Checks the header of a message. Only an accepted one is a sign of life.
    pub(crate) fn check(&mut self, from: HostId, start: i64, applied: u64, tick: u64) -> PeerCheck {
        self.register(from);
        let peer = self.peers.entry(from).or_insert(Peer::new(start, applied));
        if start < peer.start {
            return PeerCheck::EarlierRun;
        }
        // Messages of one run come in any order. A new run begins with what the last one has persisted.
        if start > peer.start {
            peer.start = start;
            peer.has_regressed = applied < peer.applied;
        }
        // It may have installed a snapshot since.
        peer.has_regressed &= applied < peer.applied;
        if peer.has_regressed {
            return PeerCheck::LogRegressed;
        }
        peer.applied = peer.applied.max(applied);
        self.detector.record(from, (), duration(tick));
        PeerCheck::Accept
    }

    /// See [`Topology::evict_unknown_peers`].
    pub(crate) fn evict_unknown_peers(&mut self, topology: &Topology) {
        self.detector.evict_unknown_peers(topology);
        if topology.evict_unknown_peers(&mut self.peers) {
            self.hosts
                .retain(|_, host| topology.nodes.contains_key(host));
        }
    }

    /// Whether a node has been silent for `ticks`.
    pub(crate) fn is_silent(&self, host: HostId, tick: u64, ticks: u64) -> bool {
        self.detector.is_down(host, duration(tick), duration(ticks))
    }

    /// Notes that an accepted message was one of Raft.
    pub(crate) fn record_raft(&mut self, from: HostId, tick: u64) {
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.raft_tick = Some(tick);
        }
    }

    /// Whether a node has sent a Raft message within [`DOWN_TICKS`].
    pub(crate) fn sends_raft(&self, host: HostId, tick: u64) -> bool {
        let last = self.peers.get(&host).and_then(|peer| peer.raft_tick);
        last.is_some_and(|last| tick.saturating_sub(last) < DOWN_TICKS)
    }

    /// The ticks since the last message of a node, if there was one.
    pub(crate) fn silent_ticks(&self, host: HostId, tick: u64) -> Option<u64> {
        let silence = duration(tick).saturating_sub(self.detector.last_heard(host)?);
        u64::try_from(silence.as_millis() / TICK.as_millis()).ok()
    }

    /// Notes that a relay has heard a node at an earlier tick.
    pub(crate) fn record_relayed(&mut self, host: HostId, tick: u64) {
        self.detector.record_relayed(host, (), duration(tick));
    }

    /// The other nodes that have been silent for `ticks`.
    pub(crate) fn silent(&self, state: &ClusterState, tick: u64, ticks: u64) -> BTreeSet<HostId> {
        let silent = other_nodes(state).filter(|host| self.is_silent(*host, tick, ticks));
        silent.collect()
    }

    /// The other nodes that are down.
    pub(crate) fn down(&self, state: &ClusterState, tick: u64) -> BTreeSet<HostId> {
        self.silent(state, tick, self.down_ticks)
    }

    /// The nodes that count as down when a join request is decided.
    pub(crate) fn down_for_join(
        &self,
        join: &node_topology::JoinRequest,
        state: &ClusterState,
        tick: u64,
    ) -> BTreeSet<HostId> {
        let mut down = self.down(state, tick);
        if let Some(owner) = join.name_owner(&state.topology)
            && !self.is_silent(owner, tick, REPLACE_TICKS)
        {
            down.remove(&owner);
        }
        down
    }

    /// The other members that are up. A joining node has no shards yet, and starts them with a newer state.
    pub(crate) fn live_members(
        &self,
        state: &ClusterState,
        tick: u64,
    ) -> impl Iterator<Item = HostId> {
        other_nodes(state).filter(move |host| {
            state.topology.is_member(*host)
                && !state.topology.is_excluded(*host)
                && !self.is_silent(*host, tick, self.down_ticks)
        })
    }

    /// The highest applied index that a node has ever reported.
    pub(crate) fn applied(&self, host: HostId) -> u64 {
        self.peers.get(&host).map_or(0, |peer| peer.applied)
    }

    /// Whether a node has restarted, or applied more, since its last message.
    pub(crate) fn has_advanced(&self, host: HostId, start: i64, applied: u64) -> bool {
        self.peers
            .get(&host)
            .is_some_and(|peer| (start, applied) > (peer.start, peer.applied))
    }
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;

    use super::*;

    #[test]
    fn unknown_peers_do_not_pile_up() {
        let mut peers = Peers::new(Hosts::new());
        for number in 1..5_000 {
            peers.evict_unknown_peers(&Topology::default());
            peers.check(HostId(Uuid::from_u64_pair(number, 1)), 1, 0, 0);
            assert!(peers.peers.len().max(peers.hosts.len()) <= 1_001);
        }
    }

    #[test]
    fn a_log_regression_is_found_in_the_next_run() {
        let host = HostId(Uuid::from_u64_pair(1, 1));
        let mut peers = Peers::new(Hosts::new());
        assert_eq!(peers.check(host, 10, 5, 1), PeerCheck::Accept);
        // Reordered, not regressed.
        assert_eq!(peers.check(host, 10, 4, 1), PeerCheck::Accept);
        assert_eq!(peers.check(host, 20, 5, 1), PeerCheck::Accept);
        assert_eq!(peers.check(host, 10, 5, 1), PeerCheck::EarlierRun);
        assert_eq!(peers.check(host, 30, 4, 1), PeerCheck::LogRegressed);
        assert_eq!(peers.check(host, 30, 4, 2), PeerCheck::LogRegressed);
        assert!(peers.is_silent(host, 1 + DOWN_TICKS, DOWN_TICKS));
        assert_eq!(peers.check(host, 30, 5, 3), PeerCheck::Accept);
        assert!(!peers.is_silent(host, 2 + DOWN_TICKS, DOWN_TICKS));
    }
}
