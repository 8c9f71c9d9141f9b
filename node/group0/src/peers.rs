//! This node's view of its peers, from their messages: which are alive, which state each has, which have lost some.
//! Pure.

use std::collections::{BTreeMap, VecDeque};

use cql_types::{HostId, Uuid};
use node_cluster::Topology;

use crate::message::Status;
use crate::raft_rows::{Hosts, member_of};

/// Silent for so many ticks, a node counts as dead.
pub(crate) const DEAD_TICKS: u64 = 20;

/// Digests of so many states are remembered.
const STATES: usize = 16;

/// Another node.
#[derive(Debug, Clone, Copy)]
struct Peer {
    /// Its last start that has been heard of.
    start: i64,
    /// The last entry that it said to have.
    applied: u64,
    /// The tick of its last message.
    heard: u64,
    /// It has less than it had.
    has_forgotten: bool,
    /// What it last said in a [`Status`].
    oldest_version: i64,
}

/// The decision whether to act on a message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Heed {
    /// It counts.
    Yes,
    /// It is from a former life of its node.
    No,
    /// Its node has less than it had: what it says and votes cannot be trusted.
    Forgotten,
}

/// The other nodes.
#[derive(Debug, Default)]
pub(crate) struct Peers {
    peers: BTreeMap<HostId, Peer>,
    /// The nodes of members.
    pub(crate) hosts: Hosts,
    /// Digests of the agreed tables here.
    states: VecDeque<Status>,
}

impl Peers {
    pub(crate) fn new(hosts: Hosts) -> Self {
        Self {
            hosts,
            ..Self::default()
        }
    }

    /// Learns the node of a member. The first one counts: joiners with the same number are refused.
    pub(crate) fn introduce(&mut self, host: HostId) {
        if let Some(member) = member_of(host) {
            let known = self.hosts.entry(member).or_insert(host);
            // What a group has kept of a member may be its number alone.
            if known.0.as_u64_pair().1 == 0 {
                *known = host;
            }
        }
    }

    /// A node has appeared in the topology: its silence counts from now. While it joins it talks to one member only.
    pub(crate) fn expect(&mut self, host: HostId, tick: u64) {
        let unheard = Peer {
            start: i64::MIN,
            applied: 0,
            heard: tick,
            has_forgotten: false,
            oldest_version: 0,
        };
        self.peers.entry(host).or_insert(unheard).heard = tick;
    }

    /// Notes that a message came.
    pub(crate) fn hear(&mut self, from: HostId, start: i64, applied: u64, tick: u64) -> Heed {
        self.introduce(from);
        let peer = self.peers.entry(from).or_insert(Peer {
            start,
            applied,
            heard: tick,
            has_forgotten: false,
            oldest_version: 0,
        });
        if start < peer.start {
            return Heed::No;
        }
        // Messages of one life come in any order. A new one begins with what the last has kept.
        if start > peer.start {
            peer.start = start;
            peer.has_forgotten = applied < peer.applied;
        }
        // It has been given a snapshot since.
        peer.has_forgotten &= applied < peer.applied;
        if peer.has_forgotten {
            return Heed::Forgotten;
        }
        peer.heard = tick;
        peer.applied = peer.applied.max(applied);
        Heed::Yes
    }

    /// See [`Topology::evict_unknown_peers`].
    pub(crate) fn evict_unknown_peers(&mut self, topology: &Topology) {
        if topology.evict_unknown_peers(&mut self.peers) {
            self.hosts
                .retain(|_, host| topology.nodes.contains_key(host));
        }
    }

    /// Whether nothing came from a node for so many ticks. Of one that never said anything this life counts.
    pub(crate) fn is_silent(&self, host: HostId, now: u64, ticks: u64) -> bool {
        let heard = self.peers.get(&host).map_or(0, |peer| peer.heard);
        now - heard >= ticks
    }

    /// The last entry that a node has ever said to have.
    pub(crate) fn applied(&self, host: HostId) -> u64 {
        self.peers.get(&host).map_or(0, |peer| peer.applied)
    }

    /// Whether a node has started again, or has more, since it was last heard.
    pub(crate) fn is_further(&self, host: HostId, start: i64, applied: u64) -> bool {
        self.peers
            .get(&host)
            .is_some_and(|peer| (start, applied) > (peer.start, peer.applied))
    }

    /// Notes up to which version a node has drained.
    pub(crate) fn drained(&mut self, host: HostId, version: i64) {
        if let Some(peer) = self.peers.get_mut(&host) {
            peer.oldest_version = version;
        }
    }

    /// The oldest version of the topology under which a node may still work.
    pub(crate) fn oldest_version(&self, host: HostId) -> i64 {
        self.peers.get(&host).map_or(0, |peer| peer.oldest_version)
    }

    /// Remembers what this node has.
    pub(crate) fn remember(&mut self, status: Status) {
        self.states.truncate(STATES - 1);
        self.states.push_front(status);
    }

    /// This node's last status.
    pub(crate) fn last(&self) -> Option<&Status> {
        self.states.front()
    }

    /// Whether another node has other tables in a state that this one has had, too.
    pub(crate) fn differs(&self, status: &Status) -> bool {
        let mut states = self.states.iter();
        let same = states.find(|known| known.state == status.state);
        same.is_some_and(|known| known.digest != status.digest)
    }
}

/// The id of a state as messages have it; 0 before the first.
pub(crate) fn state_number(state: Option<Uuid>) -> u128 {
    state.map_or(0, |id| id.as_u128())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strangers_do_not_pile_up() {
        let mut peers = Peers::default();
        for number in 1..5_000 {
            peers.evict_unknown_peers(&Topology::default());
            peers.hear(HostId(Uuid::from_u64_pair(number, 1)), 1, 0, 0);
            assert!(peers.peers.len().max(peers.hosts.len()) <= 1_001);
        }
    }

    #[test]
    fn one_that_has_forgotten_is_found_by_its_next_life() {
        let host = HostId(Uuid::from_u64_pair(1, 1));
        let mut peers = Peers::default();
        assert_eq!(peers.hear(host, 10, 5, 1), Heed::Yes);
        // Late, not forgotten.
        assert_eq!(peers.hear(host, 10, 4, 1), Heed::Yes);
        assert_eq!(peers.hear(host, 20, 5, 1), Heed::Yes);
        assert_eq!(peers.hear(host, 10, 5, 1), Heed::No);
        assert_eq!(peers.hear(host, 30, 4, 1), Heed::Forgotten);
        assert_eq!(peers.hear(host, 30, 4, 2), Heed::Forgotten);
        assert_eq!(peers.hear(host, 30, 5, 3), Heed::Yes);
    }
}
