//! Where other nodes are reached.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use cql_types::HostId;
use node_cluster::ClusterState;
use node_env::Published;
use node_rpc::{Hello, Peer};

/// The addresses of other nodes.
pub struct AddressBook {
    /// The state whose topology has the committed addresses.
    pub published: Arc<Published<ClusterState>>,
    /// The internode port of all nodes.
    pub storage_port: u16,
    /// From their last handshake: a node that has moved is reachable before group 0 commits its new address.
    pub advertised: RefCell<BTreeMap<HostId, SocketAddr>>,
}

impl AddressBook {
    /// The node's advertised address, or else its committed one.
    pub fn peer(&self, host: HostId) -> Option<Peer> {
        let advertised = self.advertised.borrow().get(&host).copied();
        let committed = || {
            let state = self.published.load();
            let addresses = state.topology.nodes.get(&host)?.addresses?;
            Some((addresses.internal, self.storage_port).into())
        };
        Some(Peer {
            address: advertised.or_else(committed)?,
            host_id: Some(host),
        })
    }

    /// Where the nodes of the topology are, as far as this node knows.
    pub fn members(&self) -> Vec<SocketAddr> {
        let state = self.published.load();
        let peers = state
            .topology
            .present()
            .filter_map(|(host, _)| self.peer(host));
        peers.map(|peer| peer.address).collect()
    }

    /// Drops an advertised address when group 0 commits that its node has left it; never ends. In a large cluster, a node that
    /// has moved may not call this one.
    pub async fn follow_topology(&self) {
        let mut states = self.published.subscribe();
        let mut before = states.load().topology.nodes.clone();
        loop {
            let nodes = states.changed().await.topology.nodes.clone();
            if !nodes.is(&before) {
                self.advertised.borrow_mut().retain(|host, address| {
                    let [old, new] =
                        [&before, &nodes].map(|all| Some(all.get(host)?.addresses?.internal));
                    old == new || old != Some(address.ip())
                });
                before = nodes;
            }
        }
    }

    /// Notes the address that a node advertises in its hello.
    pub fn note(&self, hello: &Hello) {
        let mut advertised = self.advertised.borrow_mut();
        self.published
            .load()
            .topology
            .evict_unknown_peers(&mut advertised);
        advertised.insert(hello.host_id, hello.address);
    }
}
