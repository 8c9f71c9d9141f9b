//! The token ring, and the replicas that drivers compute from it.
//!
//! Only the tablets say where data is. The ring says where it should be, so that token-aware drivers reach a replica.

use std::collections::{BTreeMap, BTreeSet};

use cql_schema::Replication;
use cql_types::{HostId, Token};
use system_tables::types::NodeState;

use crate::topology::{ClusterNode, Topology};

/// The tokens of some nodes. Each owns the range that ends with it; the first also owns what is above the last.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ring {
    tokens: Vec<(Token, RingNode)>,
    data_centers: Vec<DataCenter>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct RingNode {
    host: HostId,
    /// An index into the data centers.
    data_center: usize,
    /// Its number within the data center.
    rack: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct DataCenter {
    name: String,
    nodes: usize,
    racks: usize,
}

/// The replicas of one data center during a walk around the ring.
struct Quota {
    missing: usize,
    rack_count: usize,
    racks: Vec<usize>,
    /// Nodes of racks that have a replica; they are next once all racks have one.
    skipped: Vec<HostId>,
}

impl Ring {
    /// The ring of the nodes that [accept tablets](ClusterNode::accepts_tablets).
    #[must_use]
    pub fn new(topology: &Topology) -> Self {
        Self::of(topology, ClusterNode::accepts_tablets)
    }

    /// The ring of all normal nodes, as drivers see it.
    #[must_use]
    pub fn of_members(topology: &Topology) -> Self {
        Self::of(topology, |node| node.state == NodeState::Normal)
    }

    fn of(topology: &Topology, is_on_ring: impl Fn(&ClusterNode) -> bool) -> Self {
        let mut owners = Vec::new();
        for (host, node) in topology.nodes.iter().filter(|(_, node)| is_on_ring(node)) {
            owners.extend(
                node.tokens
                    .iter()
                    .map(|token| (*token, node.is_excluded, *host)),
            );
        }
        // A replacement has the tokens of an excluded node.
        owners.sort_unstable();
        owners.dedup_by_key(|(token, ..)| *token);
        let hosts = BTreeSet::from_iter(owners.iter().map(|(.., host)| *host));
        let mut places: BTreeMap<&str, BTreeMap<&str, Vec<HostId>>> = BTreeMap::new();
        for (host, node) in topology
            .nodes
            .iter()
            .filter(|(host, _)| hosts.contains(host))
        {
            let racks = places.entry(&node.data_center).or_default();
            racks.entry(&node.rack).or_default().push(*host);
        }
        let (mut nodes, mut data_centers) = (BTreeMap::new(), Vec::new());
        for (data_center, (name, racks)) in places.into_iter().enumerate() {
            data_centers.push(DataCenter {
                name: name.to_owned(),
                nodes: racks.values().map(Vec::len).sum(),
                racks: racks.len(),
            });
            for (rack, hosts) in racks.into_values().enumerate() {
                for host in hosts {
                    nodes.insert(
                        host,
                        RingNode {
                            host,
                            data_center,
                            rack,
                        },
                    );
                }
            }
        }
        let tokens = owners
            .iter()
            .filter_map(|(token, _, host)| Some((*token, *nodes.get(host)?)));
        Self {
            tokens: tokens.collect(),
            data_centers,
        }
    }

    /// The tokens, ascending, each with its node.
    pub fn tokens(
        &self,
    ) -> impl DoubleEndedIterator<Item = (Token, HostId)> + ExactSizeIterator + Clone {
        self.tokens.iter().map(|(token, node)| (*token, node.host))
    }

    /// The replicas of a token, the primary first; fewer than the factor if there are fewer nodes.
    #[must_use]
    pub fn replicas(&self, replication: &Replication, token: Token) -> Vec<HostId> {
        let start = self.tokens.partition_point(|(end, _)| *end < token);
        let (before, after) = self.tokens.split_at(start);
        let walk = after.iter().chain(before).map(|(_, node)| node);
        let nodes = self.data_centers.iter().map(|dc| dc.nodes).sum();
        match replication {
            Replication::Local => Vec::new(),
            Replication::Everywhere => first_nodes(walk, nodes),
            Replication::Simple { rf } => first_nodes(walk, nodes.min(*rf as usize)),
            Replication::NetworkTopology { per_dc } => {
                let quotas = self.data_centers.iter().map(|dc| Quota {
                    missing: per_dc
                        .get(dc.name.as_str())
                        .map_or(0, |rf| dc.nodes.min(*rf as usize)),
                    rack_count: dc.racks,
                    racks: Vec::new(),
                    skipped: Vec::new(),
                });
                first_nodes_by_rack(walk, quotas.collect())
            }
        }
    }
}

fn first_nodes<'r>(walk: impl Iterator<Item = &'r RingNode>, count: usize) -> Vec<HostId> {
    let mut replicas = Vec::with_capacity(count);
    for node in walk {
        if replicas.len() == count {
            break;
        }
        if !replicas.contains(&node.host) {
            replicas.push(node.host);
        }
    }
    replicas
}

fn first_nodes_by_rack<'r>(
    walk: impl Iterator<Item = &'r RingNode>,
    mut quotas: Vec<Quota>,
) -> Vec<HostId> {
    let count = quotas.iter().map(|quota| quota.missing).sum();
    let mut replicas = Vec::with_capacity(count);
    for node in walk {
        if replicas.len() == count {
            break;
        }
        let Some(quota) = quotas.get_mut(node.data_center) else {
            unreachable!("node {} is in no data center of the ring", node.host)
        };
        if quota.missing == 0 || replicas.contains(&node.host) {
            continue;
        }
        if !quota.racks.contains(&node.rack) {
            quota.racks.push(node.rack);
        } else if quota.racks.len() < quota.rack_count {
            if quota.skipped.len() < quota.missing && !quota.skipped.contains(&node.host) {
                quota.skipped.push(node.host);
            }
            continue;
        }
        let before = replicas.len();
        replicas.push(node.host);
        if quota.racks.len() == quota.rack_count {
            replicas.extend(quota.skipped.drain(..).take(quota.missing - 1));
        }
        quota.missing -= replicas.len() - before;
    }
    replicas
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;
    use system_tables::types::NodeRequest;

    use super::*;

    fn host(letter: char) -> HostId {
        HostId(Uuid::from_u128(u32::from(letter).into()))
    }

    /// Nodes as in `a=dc1/r1:-10,30 b=dc1/r2:20`.
    fn topology(nodes: &str) -> Topology {
        let nodes = nodes.split(' ').map(|node| {
            let parts = Vec::from_iter(node.split(['=', '/', ':']));
            let node = ClusterNode {
                state: NodeState::Normal,
                request: None,
                request_id: None,
                data_center: parts[1].to_owned(),
                rack: parts[2].to_owned(),
                release: String::new(),
                shards: 1,
                features: BTreeSet::new(),
                addresses: None,
                tokens: parts[3]
                    .split(',')
                    .map(|token| Token(token.parse().unwrap()))
                    .collect(),
                num_tokens: 0,
                initial_token: None,
                replaces: None,
                is_excluded: false,
                is_forced: false,
                name: None,
                is_decommissioned: false,
            };
            (host(parts[0].parse().unwrap()), node)
        });
        Topology {
            nodes: nodes.collect(),
            ..Topology::default()
        }
    }

    #[test]
    fn replicas_are_those_of_the_drivers() {
        let (mut ring, mut replication) = (Ring::default(), Replication::Local);
        let mut compared = 0;
        let lines = include_str!("../testscripts/ring").lines();
        for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let (kind, rest) = line.split_once(' ').unwrap();
            match kind {
                "ring" => ring = Ring::new(&topology(rest)),
                "replication" => {
                    let pairs = rest.split(' ').map(|pair| pair.split_once('=').unwrap());
                    replication = Replication::from_map(pairs).unwrap();
                }
                driver => {
                    assert_eq!(rest.split(' ').count(), ring.tokens().len());
                    for ((token, _), letters) in ring.tokens().zip(rest.split(' ')) {
                        let expected = Vec::from_iter(letters.chars().map(host));
                        let found = ring.replicas(&replication, token);
                        assert_eq!(ring.replicas(&replication, Token(token.0 - 1)), found);
                        if driver == "java" {
                            assert_eq!(found, expected, "{line}: {token:?}");
                        } else {
                            // Python orders by data center, and may name a node twice in the place of another one.
                            assert!(
                                expected.iter().all(|host| found.contains(host)),
                                "{line}: {token:?}"
                            );
                            assert!(found.len() <= expected.len(), "{line}: {token:?}");
                        }
                        compared += 1;
                    }
                }
            }
        }
        assert!(compared > 300, "{compared}");
    }

    #[test]
    fn the_first_token_owns_what_is_above_the_last() {
        let ring = Ring::new(&topology("a=dc/r:-5 b=dc/r:5"));
        let owner = |token| ring.replicas(&Replication::Simple { rf: 1 }, token);
        for (token, letter) in [(i64::MIN, 'a'), (-4, 'b'), (6, 'a'), (i64::MAX, 'a')] {
            assert_eq!(owner(Token(token)), [host(letter)]);
        }
        assert_eq!(
            Ring::default().replicas(&Replication::Everywhere, Token(0)),
            []
        );
    }

    #[test]
    fn nodes_that_are_down_excluded_or_unknown_are_not_up() {
        let mut topology = topology("a=dc/r:1 b=dc/r:2 c=dc/r:3");
        topology.nodes.get_mut(&host('c')).unwrap().is_excluded = true;
        let down = BTreeSet::from([host('b')]);
        let are_up = ['a', 'b', 'c', 'd'].map(|name| topology.is_up(host(name), &down));
        assert_eq!(are_up, [true, false, false, false]);
    }

    #[test]
    fn drivers_still_see_nodes_that_are_on_their_way_out() {
        let mut topology = topology("a=dc/r:1 b=dc/r:2 c=dc/r:3 d=dc/r:4 e=dc/r:3");
        topology.nodes.get_mut(&host('b')).unwrap().request = Some(NodeRequest::Leave);
        topology.nodes.get_mut(&host('c')).unwrap().is_excluded = true;
        topology.nodes.get_mut(&host('d')).unwrap().state = NodeState::Bootstrapping;
        let hosts = |ring: Ring| Vec::from_iter(ring.tokens().map(|(_, host)| host));
        assert_eq!(hosts(Ring::new(&topology)), ['a', 'e'].map(host));
        assert_eq!(
            hosts(Ring::of_members(&topology)),
            ['a', 'b', 'e'].map(host)
        );
    }
}
