//! The nodes of the cluster, as all of them agree.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use cql_schema::Replication;
use cql_types::{HostId, Token, Uuid, timeuuid_micros};
use system_tables::system;
use system_tables::types::{NodeRequest, NodeState};

use crate::feature::ClusterFeature;
use crate::healing::Healing;
use crate::nodes::NodeMap;

/// The nodes of the cluster, and what it agrees on besides tables.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Topology {
    /// Grows with every change of who is there and who keeps what; 0 before the cluster is created.
    pub version: i64,
    /// Requests that were sent under an older version are rejected.
    pub fence_version: i64,
    /// The requests of the whole cluster that wait for its coordinators to drain, by their ids in `system.topology_requests`.
    pub requests: BTreeSet<Uuid>,
    /// The session of these requests and of the streams of vnode keyspaces; their work is rejected once it is closed.
    pub session: Option<Uuid>,
    /// The names of the features that all nodes support; the set never shrinks.
    pub features: BTreeSet<String>,
    /// The nodes, those that have left among them.
    pub nodes: NodeMap<ClusterNode>,
    /// Whether an operator has stopped the balancer. Nodes are still drained, and missing replicas added.
    pub is_balancing_disabled: bool,
    /// The keyspaces whose tablets are on their way to another replication.
    pub replication_changes: BTreeMap<String, ReplicationChange>,
    /// Excluded nodes whose replicas are not rebuilt until an operator removes or replaces them again.
    pub cancelled_removals: BTreeSet<HostId>,
    /// The nodes that are marked out, and those in maintenance.
    pub healing: Healing,
}

/// A pending `ALTER KEYSPACE`. The keyspace keeps its replication until all tablets have the new one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicationChange {
    /// Its id in `system.topology_requests`.
    pub request: Uuid,
    /// The replication afterwards.
    pub goal: Replication,
    /// Whether it took the place of a change that was in progress.
    pub replaces_another: bool,
}

impl ReplicationChange {
    /// How the tags of the snapshots of deleted replicas begin.
    pub const TAG_PREFIX: &str = "altered-";

    /// The tag under which all nodes keep the replicas that they delete for a request.
    #[must_use]
    pub fn snapshot_tag(request: Uuid, keyspace: &str) -> String {
        let began = timeuuid_micros(&request).unwrap_or(0);
        format!("{}{began}-{keyspace:.100}", Self::TAG_PREFIX)
    }

    /// A tablet has no fewer replicas than both this and the keyspace's replication. A replaced change may have left only one.
    #[must_use]
    pub fn floor(&self) -> &Replication {
        static ONE: Replication = Replication::Simple { rf: 1 };
        if self.replaces_another {
            &ONE
        } else {
            &self.goal
        }
    }
}

/// A node, as the others know it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterNode {
    /// How far it has come on its way into the cluster or out of it.
    pub state: NodeState,
    /// The node's pending request.
    pub request: Option<NodeRequest>,
    /// The id of that request.
    pub request_id: Option<Uuid>,
    /// Its data center.
    pub data_center: String,
    /// The rack that the node is in.
    pub rack: String,
    /// The release version, which drivers branch on.
    pub release: String,
    /// How many shards it has.
    pub shards: u32,
    /// The names of the features that the node supports, including those unknown to this build.
    pub features: BTreeSet<String>,
    /// Where it can be reached; `None` for nodes that an older version has written down.
    pub addresses: Option<NodeAddresses>,
    /// Its tokens on the ring, ascending; none before it is admitted, and with `join_ring: false`.
    pub tokens: Vec<Token>,
    /// How many tokens it asks for.
    pub num_tokens: u32,
    /// The tokens that it asks for instead, as its `initial_token` has them.
    pub initial_token: Option<String>,
    /// The node whose place it takes.
    pub replaces: Option<HostId>,
    /// Whether it has left, or is being removed or replaced: nothing is sent to it, and nobody waits for it.
    pub is_excluded: bool,
    /// Whether its request may leave tablets with fewer replicas than their factor, or lose their data.
    pub is_forced: bool,
    /// Its `node_name`. Of the nodes that are not excluded, at most one has each name.
    pub name: Option<String>,
    /// Whether it was decommissioned, and no node may join under its name until an operator allows that.
    pub is_decommissioned: bool,
}

impl ClusterNode {
    /// Whether the node supports a feature, which the cluster need not have enabled yet.
    #[must_use]
    pub fn supports(&self, feature: ClusterFeature) -> bool {
        self.features.contains(feature.name())
    }

    /// Whether this is its `node_name`.
    #[must_use]
    pub fn has_name(&self, name: &str) -> bool {
        self.name.as_deref() == Some(name)
    }

    /// Whether it may get tablets: it is normal, has tokens, and is not on its way out.
    #[must_use]
    pub fn accepts_tablets(&self) -> bool {
        self.state == NodeState::Normal
            && !self.is_excluded
            && !matches!(self.request, Some(NodeRequest::Leave | NodeRequest::Remove))
            && !self.tokens.is_empty()
    }
}

/// Where a node can be reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodeAddresses {
    /// By other nodes.
    pub internal: IpAddr,
    /// By clients.
    pub clients: IpAddr,
    /// The port for clients.
    pub native_port: u16,
}

impl Topology {
    /// The data centers that have a node.
    #[must_use]
    pub fn data_centers(&self) -> BTreeSet<&str> {
        self.present()
            .map(|(_, node)| node.data_center.as_str())
            .collect()
    }

    /// Whether the cluster has enabled a feature.
    #[must_use]
    pub fn feature_enabled(&self, feature: ClusterFeature) -> bool {
        self.features.contains(feature.name())
    }

    /// The addresses of some nodes, for a message; `None` if there are none.
    pub fn format_addresses(&self, hosts: impl IntoIterator<Item = HostId>) -> Option<String> {
        let names = Vec::from_iter(hosts.into_iter().map(|host| {
            let addresses = self.nodes.get(&host).and_then(|node| node.addresses);
            addresses.map_or_else(|| host.to_string(), |at| at.internal.to_string())
        }));
        (!names.is_empty()).then(|| names.join(", "))
    }

    /// Bounds a map of peers: anybody can connect, each time under another id. Beyond a thousand, those that are not in the
    /// topology are evicted; a joining node retries. Returns whether any were.
    pub fn evict_unknown_peers<T>(&self, peers: &mut BTreeMap<HostId, T>) -> bool {
        const UNKNOWN_PEERS_MAX: usize = 1_000;
        let is_full = peers.len() > self.nodes.len() + UNKNOWN_PEERS_MAX;
        if is_full {
            peers.retain(|host, _| self.nodes.contains_key(host));
        }
        is_full
    }

    /// The nodes that are not gone for good.
    pub fn present(&self) -> impl Iterator<Item = (HostId, &ClusterNode)> {
        let nodes = self.nodes.iter().map(|(host, node)| (*host, node));
        nodes.filter(|(_, node)| node.state != NodeState::Left)
    }

    /// The node that has this host id, internode address or name, and has not left.
    #[must_use]
    pub fn find_node(&self, name: &str) -> Option<HostId> {
        let (id, address) = (
            Uuid::parse_str(name).ok().map(HostId),
            name.parse::<IpAddr>().ok(),
        );
        let has_address = |node: &ClusterNode| {
            node.addresses
                .is_some_and(|at| Some(at.internal) == address)
        };
        if self.is_shared_address(name) {
            return None;
        }
        let named = self
            .present()
            .filter(|(host, node)| Some(*host) == id || has_address(node) || node.has_name(name));
        // A joining node may have the address of the one that it replaces.
        named
            .min_by_key(|(host, _)| !self.is_member(*host))
            .map(|(host, _)| host)
    }

    /// Whether this is the address of several members, and so names none: one that is down keeps its last address.
    #[must_use]
    pub fn is_shared_address(&self, name: &str) -> bool {
        let Ok(address) = name.parse::<IpAddr>() else {
            return false;
        };
        let mut owners = self.present().filter(|(host, node)| {
            self.is_member(*host) && node.addresses.is_some_and(|at| at.internal == address)
        });
        owners.nth(1).is_some()
    }

    /// The node that has taken the place of this one, or is about to, after any number of replacements.
    #[must_use]
    pub fn successor(&self, host: HostId) -> Option<HostId> {
        let successors = self.nodes.iter();
        let mut successors = successors.filter(|(_, node)| node.replaces == Some(host));
        successors.find_map(|(next, node)| {
            if node.state == NodeState::Left {
                self.successor(*next)
            } else {
                Some(*next)
            }
        })
    }

    /// See [`ClusterNode::is_excluded`]. So is a node that the topology does not know.
    #[must_use]
    pub fn is_excluded(&self, host: HostId) -> bool {
        self.nodes.get(&host).is_none_or(|node| node.is_excluded)
    }

    /// Whether a node is [marked out](Healing::out), and not excluded.
    #[must_use]
    pub fn is_out(&self, host: HostId) -> bool {
        self.healing.out.contains_key(&host) && !self.is_excluded(host)
    }

    /// Whether a node may be asked: the failure detector has not put it into `down`, and it is not
    /// excluded. The detector alone does not tell, since it stops watching a node that has left.
    #[must_use]
    #[inline]
    pub fn is_up(&self, host: HostId, down: &BTreeSet<HostId>) -> bool {
        !down.contains(&host) && !self.is_excluded(host)
    }

    /// Whether a node has joined and not left, so that it may coordinate requests.
    #[must_use]
    pub fn is_member(&self, host: HostId) -> bool {
        let node = self.nodes.get(&host);
        node.is_some_and(|node| {
            matches!(node.state, NodeState::Normal | NodeState::Decommissioning)
        })
    }

    /// How far two nodes are apart: 0 in one rack, 1 in one data center, and otherwise 2.
    #[must_use]
    pub fn distance(&self, one: HostId, other: HostId) -> u8 {
        let pair = self.nodes.get(&one).zip(self.nodes.get(&other));
        pair.filter(|(one, other)| one.data_center == other.data_center)
            .map_or(2, |(one, other)| u8::from(one.rack != other.rack))
    }

    /// Whether a node takes part in everything.
    #[must_use]
    pub fn is_normal(&self, host: HostId) -> bool {
        let node = self.nodes.get(&host);
        node.is_some_and(|node| node.state == NodeState::Normal)
    }
}

/// The key of the one partition.
#[must_use]
pub fn topology_key() -> system::topology::Key {
    system::topology::Key {
        key: "topology".to_owned(),
    }
}
