//! How a new node finds its cluster, or the nodes with which it creates one. Pure.
//!
//! ```text
//!  seeds ─► ask each: who do you know, and do you belong to a cluster?
//!             ├─ one does ─► join there
//!             └─ none does, and all that anybody knows have responded ─► the one with the smallest host id creates it
//! ```
//!
//! A node that is asked learns of the node that asks. So two nodes that know of each other, directly or not, never
//! create two clusters: each would have to hear from the other first.
//! Nobody creates one while a node has a seed name without an address, since that seed cannot be asked.
//!
//! The node that creates the cluster refuses requests until its group is durable. A crash before that gives it a new host id,
//! so nobody may have begun to join it. The others cannot decide without its response, and ask again.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use cql_types::{HostId, Uuid};
use node_env::ColdCollect as _;
use node_rpc::body::{self, BadBody};
use serde::{Deserialize, Serialize};

/// More nodes than this do not start for the first time together. A peer cannot make the list longer.
const NODES_MAX: usize = 1_000;

/// The knowledge that a node without a cluster has of other nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Discovery {
    own: (SocketAddr, HostId),
    /// Where others may be, and who is there, once they have responded.
    known: BTreeMap<SocketAddr, Option<HostId>>,
    /// The nodes, this one included, that have a seed name without an address. Such a seed may belong to a cluster.
    resolving: BTreeSet<SocketAddr>,
    /// One that belongs to a cluster.
    member: Option<HostId>,
    /// This node has one, or creates one: it says so before it takes part, or another would create a second.
    is_member: bool,
    /// Whether this run has decided to create the cluster.
    is_founder: bool,
    /// Only a new node with `wait_for_init` has one.
    init: Option<InitState>,
    /// The ID of this node's group 0, once that is durable.
    group: Option<Uuid>,
    /// The groups that it has replaced.
    group_history: Vec<Uuid>,
}

/// How far a new node with `wait_for_init` is. The names are wire format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum InitState {
    /// It has never seen a cluster.
    Waiting,
    /// It checks whether it may create the cluster, or creates it.
    Creating,
    /// It has found a cluster, in this run or an earlier one, or `cluster_id` names one.
    Joining,
}

/// What a node says of itself in a response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SeedStatus {
    /// Who it is.
    pub host: HostId,
    /// Whether it belongs to a cluster.
    pub is_member: bool,
    /// The ID of its group 0. Earlier releases name none.
    pub group: Option<Uuid>,
    /// The groups that it has replaced. Release 0.5 names none.
    pub group_history: Vec<Uuid>,
    /// Only a new node with `wait_for_init` has one.
    pub init: Option<InitState>,
}

impl SeedStatus {
    /// Reads a response.
    ///
    /// # Errors
    /// It is no response.
    pub fn decode(response: &[u8]) -> Result<Self, BadBody> {
        let message: DiscoveryMessage = body::from_bytes(response)?;
        Ok(Self {
            host: HostId(Uuid::from_u128(message.host)),
            is_member: message.is_member,
            group: message.group.map(Uuid::from_u128),
            group_history: message
                .group_history
                .into_iter()
                .map(Uuid::from_u128)
                .collect(),
            init: message.init,
        })
    }
}

/// The outcome of looking for a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiscoveryOutcome {
    /// Join the cluster of this member.
    Join(HostId),
    /// There is none: create it.
    CreateCluster,
}

/// The message between two nodes, as request and as response.
#[derive(Debug, Serialize, Deserialize)]
struct DiscoveryMessage {
    host: u128,
    is_member: bool,
    #[serde(default)]
    known: BTreeSet<SocketAddr>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    init: Option<InitState>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    group: Option<u128>,
    /// Release 0.5 ignores it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    group_history: Vec<u128>,
    /// Whether `known` lacks a seed of the sender. Release 0.4 ignores it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_unresolved_seed: bool,
}

impl Discovery {
    /// For the node `host` at an address, which knows where these others may be.
    #[must_use]
    pub fn new(
        address: SocketAddr,
        host: HostId,
        seeds: impl IntoIterator<Item = SocketAddr>,
    ) -> Self {
        let mut discovery = Self {
            own: (address, host),
            known: BTreeMap::new(),
            resolving: BTreeSet::new(),
            member: None,
            is_member: false,
            is_founder: false,
            init: None,
            group: None,
            group_history: Vec::new(),
        };
        discovery.learn(seeds);
        discovery
    }

    /// This node belonged to a cluster before it started.
    pub fn mark_member(&mut self) {
        self.is_member = true;
    }

    /// Sets what responses say of a new node with `wait_for_init`.
    pub fn set_init(&mut self, state: InitState) {
        self.init = Some(state);
    }

    /// Sets the group that responses name, with those that it has replaced.
    pub fn set_group(&mut self, group: Option<Uuid>, history: Vec<Uuid>) {
        (self.group, self.group_history) = (group, history);
    }

    /// Sets whether a seed name of this node has no address. Meanwhile neither it nor a node that asks it creates a cluster.
    pub fn set_unresolved_seed(&mut self, has_one: bool) {
        self.set_resolving(self.own.0, has_one);
    }

    /// The other nodes that have responded in this round, and have an unresolved seed.
    pub fn resolving_peers(&self) -> impl Iterator<Item = &SocketAddr> {
        self.resolving
            .iter()
            .filter(|node| self.known.get(node).is_some_and(Option::is_some))
    }

    /// Forgets all addresses. Only a node that has found its cluster may.
    pub fn forget_addresses(&mut self) {
        self.known.clear();
        self.resolving.clear();
    }

    /// The bytes of a request.
    #[must_use]
    pub fn request(&self) -> Vec<u8> {
        self.encode(false)
    }

    /// Learns where others may be.
    pub fn learn(&mut self, addresses: impl IntoIterator<Item = SocketAddr>) {
        for address in addresses {
            if address != self.own.0 && self.known.len() < NODES_MAX {
                self.known.entry(address).or_default();
            }
        }
    }

    /// Whom to ask, and what to say: everybody who has not responded.
    #[must_use]
    pub fn pending_requests(&self) -> (Vec<SocketAddr>, Vec<u8>) {
        let pending = self.known.iter().filter(|(_, host)| host.is_none());
        let pending = pending.map(|(address, _)| *address).collect();
        (pending, self.encode(false))
    }

    /// Responds to a request from that address. A node that belongs to a cluster says so.
    ///
    /// # Errors
    /// It is no request, or this node creates a cluster that is not durable yet.
    pub fn handle_request(
        &mut self,
        from: SocketAddr,
        request: &[u8],
        is_member: bool,
    ) -> Result<Vec<u8>, String> {
        let message: DiscoveryMessage = body::from_bytes(request).map_err(|bad| bad.to_string())?;
        if self.is_founder && self.group.is_none() && !is_member {
            return Err("it is creating the cluster, and waits for its disk".to_owned());
        }
        let is_member = is_member || self.is_member;
        if is_member {
            // Addresses that members passed on to each other would never be forgotten.
            self.learn([from]);
        } else if self.init.is_none() {
            self.learn(message.known.into_iter().chain([from]));
            // A new node that has restarted has another host id, which may be the smallest now.
            if let Some(known) = self.known.get_mut(&from) {
                *known = known.filter(|host| host.0.as_u128() == message.host);
            }
        }
        Ok(self.encode(is_member))
    }

    /// Takes the response of the node at that address.
    ///
    /// # Errors
    /// It is no response.
    pub fn handle_response(&mut self, by: SocketAddr, response: &[u8]) -> Result<(), BadBody> {
        let message: DiscoveryMessage = body::from_bytes(response)?;
        let host = HostId(Uuid::from_u128(message.host));
        if message.is_member {
            self.member = Some(host);
        }
        self.learn(message.known);
        self.known.insert(by, Some(host));
        self.set_resolving(by, message.has_unresolved_seed);
        Ok(())
    }

    /// The outcome of discovery, once that is known. There is no way back from it.
    #[must_use]
    pub fn decide(&mut self) -> Option<DiscoveryOutcome> {
        if let Some(member) = self.member {
            return Some(DiscoveryOutcome::Join(member));
        }
        let mut others = self.known.values();
        let is_first = self.resolving.is_empty()
            && others.all(|host| host.is_some_and(|host| host > self.own.1));
        (self.is_member, self.is_founder) = (is_first, is_first);
        is_first.then_some(DiscoveryOutcome::CreateCluster)
    }

    /// Where those are who have responded.
    pub fn addresses(&self) -> impl Iterator<Item = (HostId, SocketAddr)> {
        let known = self.known.iter();
        known.filter_map(|(address, host)| Some(((*host)?, *address)))
    }

    /// Forgets who has responded, for another round: the one who creates the cluster has not yet, or has gone.
    pub fn start_new_round(&mut self) {
        for host in self.known.values_mut() {
            *host = None;
        }
    }

    fn set_resolving(&mut self, node: SocketAddr, is_resolving: bool) {
        if is_resolving {
            self.resolving.insert(node);
        } else {
            self.resolving.remove(&node);
        }
    }

    fn encode(&self, is_member: bool) -> Vec<u8> {
        body::to_bytes(&DiscoveryMessage {
            host: self.own.1.0.as_u128(),
            is_member,
            known: self
                .known
                .keys()
                .copied()
                .chain([self.own.0])
                .cold_collect(),
            init: self.init,
            group: self.group.map(|group| group.as_u128()),
            group_history: self.group_history.iter().map(Uuid::as_u128).collect(),
            has_unresolved_seed: self.resolving.contains(&self.own.0),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use node_env::{Rng as _, SeededRng};

    use super::*;

    fn address(node: usize) -> SocketAddr {
        let [.., last] = node.to_be_bytes();
        (Ipv4Addr::new(10, 0, 0, last), 7000).into()
    }

    /// Nodes that start together; each knows some of the others, and those who have created or joined say so.
    struct World {
        nodes: Vec<Discovery>,
        clusters: Vec<Option<DiscoveryOutcome>>,
    }

    impl World {
        fn ask(&mut self, from: usize, to: usize) {
            let (_, request) = self.nodes[from].pending_requests();
            // Who creates a cluster belongs to it before the others can see it.
            let is_member = matches!(self.clusters[to], Some(DiscoveryOutcome::Join(_)));
            self.nodes[to].set_group(self.clusters[to].map(|_| Uuid::from_u128(7)), Vec::new());
            let response = self.nodes[to].handle_request(address(from), &request, is_member);
            let handle_response = self.nodes[from].handle_response(address(to), &response.unwrap());
            handle_response.unwrap();
        }
    }

    #[test]
    fn nodes_that_know_of_each_other_create_one_cluster() {
        for seed in 0..2_000 {
            let mut rng = SeededRng::new(seed);
            let count = 1 + rng.index(6);
            let nodes = (0..count).map(|node| {
                // Each knows one that is listed before it, so all hang together.
                let mut seeds = Vec::from_iter((node > 0).then(|| rng.index(node)));
                if rng.one_in(2) {
                    seeds.push(rng.index(count));
                }
                let host = HostId(Uuid::from_u128(rng.next_u64().into()));
                Discovery::new(address(node), host, seeds.into_iter().map(address))
            });
            let mut world = World {
                nodes: nodes.collect(),
                clusters: vec![None; count],
            };
            for step in 0.. {
                assert!(step < 10_000, "seed {seed}: they do not find each other");
                let node = rng.index(count);
                if world.clusters[node].is_some() {
                    if world.clusters.iter().all(Option::is_some) {
                        break;
                    }
                    continue;
                }
                let (pending, _) = world.nodes[node].pending_requests();
                if pending.is_empty() {
                    world.clusters[node] = world.nodes[node].decide();
                    world.nodes[node].start_new_round();
                } else {
                    let to = pending[rng.index(pending.len())];
                    let to = (0..count).find(|other| address(*other) == to).unwrap();
                    world.ask(node, to);
                }
            }
            let creators = world.clusters.iter();
            let creators =
                creators.filter(|found| **found == Some(DiscoveryOutcome::CreateCluster));
            assert_eq!(creators.count(), 1, "seed {seed}");
        }
    }

    #[test]
    fn two_that_name_each_other_wait_for_each_other() {
        let hosts = [2, 1].map(|host| HostId(Uuid::from_u128(host)));
        let mut one = Discovery::new(address(0), hosts[0], [address(1)]);
        let mut other = Discovery::new(address(1), hosts[1], [address(0)]);
        assert_eq!((one.decide(), other.decide()), (None, None));
        let mut world = World {
            nodes: vec![one, other],
            clusters: vec![None; 2],
        };
        world.ask(0, 1);
        assert_eq!(world.nodes[0].decide(), None, "the other creates it");
        world.ask(1, 0);
        assert_eq!(
            world.nodes[1].decide(),
            Some(DiscoveryOutcome::CreateCluster)
        );
        world.clusters[1] = Some(DiscoveryOutcome::CreateCluster);
        world.nodes[0].start_new_round();
        world.ask(0, 1);
        assert_eq!(
            world.nodes[0].decide(),
            Some(DiscoveryOutcome::Join(hosts[1]))
        );
    }

    #[test]
    fn no_cluster_is_created_while_any_node_has_an_unresolved_seed() {
        for resolving in 0..2 {
            let hosts = [1, 2].map(|host| HostId(Uuid::from_u128(host)));
            let nodes = (0..2).map(|node| Discovery::new(address(node), hosts[node], [address(1)]));
            let mut world = World {
                nodes: nodes.collect(),
                clusters: vec![None; 2],
            };
            for (has_one, outcome) in [(true, None), (false, Some(DiscoveryOutcome::CreateCluster))]
            {
                world.nodes[resolving].set_unresolved_seed(has_one);
                world.ask(0, 1);
                assert_eq!(world.nodes[0].decide(), outcome, "node {resolving}");
            }
        }
    }

    fn new_node(node: usize, host: u128, seed: usize) -> Discovery {
        Discovery::new(
            address(node),
            HostId(Uuid::from_u128(host)),
            [address(seed)],
        )
    }

    #[test]
    fn a_founder_responds_only_when_its_group_is_durable() {
        let (mut founder, request) = (new_node(0, 2, 0), new_node(1, 1, 0).request());
        assert_eq!(founder.decide(), Some(DiscoveryOutcome::CreateCluster));
        let why = founder.handle_request(address(1), &request, false);
        assert!(why.unwrap_err().contains("creating the cluster"));
        founder.set_group(Some(Uuid::from_u128(7)), Vec::new());
        let response = founder.handle_request(address(1), &request, false);
        assert!(SeedStatus::decode(&response.unwrap()).unwrap().is_member);
    }

    #[test]
    fn a_response_does_not_count_after_its_sender_has_restarted_with_another_host_id() {
        let mut world = World {
            nodes: vec![new_node(0, 2, 1), new_node(1, 3, 0)],
            clusters: vec![None; 2],
        };
        world.ask(0, 1);
        world.nodes[1] = new_node(1, 1, 0);
        world.ask(1, 0);
        assert_eq!(
            world.nodes[1].decide(),
            Some(DiscoveryOutcome::CreateCluster)
        );
        assert_eq!(world.nodes[0].decide(), None);
    }

    #[test]
    fn a_single_node_decides_immediately() {
        let mut alone = Discovery::new(address(0), HostId::default(), [address(0)]);
        assert_eq!(alone.decide(), Some(DiscoveryOutcome::CreateCluster));
        assert!(
            Discovery::new(address(0), HostId::default(), [])
                .handle_response(address(1), b"x")
                .is_err()
        );
    }

    #[test]
    fn a_request_has_these_bytes() {
        let (_, request) = Discovery::new(
            ([127, 0, 0, 1], 7000).into(),
            HostId(Uuid::from_u128(1)),
            [],
        )
        .pending_requests();
        assert_eq!(
            request.escape_ascii().to_string(),
            r"\xa3dhost\x01iis_member\xf4eknown\x81\xa1bV4\x82\x84\x18\x7f\x00\x00\x01\x19\x1bX"
        );
    }
}
