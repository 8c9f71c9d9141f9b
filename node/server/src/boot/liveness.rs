//! Who lives: nodes tell each other twice a second that they do, and whether they serve clients.
//!
//! Nobody speaks for another node, so one that is gone does not come back as a rumour. Clients of this node are
//! notified of changes.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cql_protocol::{Event, StatusChange, TopologyChange};
use cql_types::HostId;
use node_cluster::{ClusterNode, ClusterState};
use node_env::{NodeClock, Published};
use node_query::Events;
use node_rpc::{Peers, body, verb};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use super::peers::Places;

/// How often a node says that it lives.
const BEAT: Duration = Duration::from_millis(500);

/// After this silence a node counts as down.
const SILENCE: Duration = Duration::from_secs(2);

/// A node's heartbeat.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Alive {
    /// Whether clients can connect.
    serves_clients: bool,
}

/// The latest news from each of the other nodes.
#[derive(Default)]
pub(super) struct Heard {
    nodes: RefCell<BTreeMap<HostId, (Duration, Alive)>>,
}

impl Heard {
    /// Takes what a node says.
    pub(super) fn note(&self, host: HostId, says: &[u8], now: Duration) -> Result<(), String> {
        let alive = body::from_bytes(says).map_err(|bad| bad.to_string())?;
        self.nodes.borrow_mut().insert(host, (now, alive));
        Ok(())
    }

    /// Whether somebody was heard of lately, and what it said.
    fn latest(&self, host: HostId, now: Duration) -> Option<Alive> {
        let nodes = self.nodes.borrow();
        let (at, alive) = nodes.get(&host)?;
        (now - *at <= SILENCE).then_some(*alive)
    }
}

/// Who lives, as this node sees it.
pub(super) struct Liveness {
    pub(super) heard: Rc<Heard>,
    pub(super) peers: Rc<Peers>,
    pub(super) places: Rc<Places>,
    pub(super) clock: Arc<NodeClock>,
    pub(super) published: Arc<Published<ClusterState>>,
    /// Whether this node serves clients.
    pub(super) serves_clients: Arc<AtomicBool>,
    /// The nodes that have been silent for too long.
    pub(super) down: Published<BTreeSet<HostId>>,
    /// To the clients of all shards.
    pub(super) events: Vec<mpsc::Sender<Events>>,
}

/// The nodes that clients know of, and those that they can connect with.
#[derive(Default)]
struct Shown {
    nodes: BTreeMap<HostId, SocketAddr>,
    up: BTreeSet<HostId>,
}

impl Liveness {
    /// Says that this node lives, and publishes who else does; never ends.
    pub(super) async fn watch(self) {
        let start = self.clock.monotonic();
        let mut shown: Option<Shown> = None;
        loop {
            let state = self.published.load();
            let own = state.local.host_id;
            let others = state.topology.present().filter(|(host, _)| *host != own);
            let others: Vec<(HostId, &ClusterNode)> = others.collect();
            let now = self.clock.monotonic();
            self.speak(&others);
            let mut silent = BTreeSet::new();
            let mut new = Shown::default();
            for (host, node) in others {
                let latest = self.heard.latest(host, now);
                // Of one that never said anything, this life counts.
                if latest.is_none() && now - start > SILENCE {
                    silent.insert(host);
                }
                if let Some(address) = address(node).filter(|_| state.topology.is_normal(host)) {
                    new.nodes.insert(host, address);
                    if latest.is_some_and(|alive| alive.serves_clients) {
                        new.up.insert(host);
                    }
                }
            }
            if silent != *self.down.load() {
                tracing::info!(nodes = ?silent, "the nodes that are down have changed");
                self.down.publish(silent);
            }
            if let Some(old) = &shown {
                self.tell(&changes(old, &new));
            }
            shown = Some(new);
            tokio::time::sleep(BEAT).await;
        }
    }

    fn speak(&self, others: &[(HostId, &ClusterNode)]) {
        let says = body::to_bytes(&Alive {
            serves_clients: self.serves_clients.load(Ordering::Relaxed),
        });
        for (host, _) in others {
            if let Some(peer) = self.places.peer(*host) {
                self.peers.notify(peer, &verb::ALIVE, &says);
            }
        }
    }

    fn tell(&self, events: &Events) {
        for shard in self.events.iter().filter(|_| !events.is_empty()) {
            // Its clients look at the tables again when they reconnect.
            let _ = shard.try_send(Arc::clone(events));
        }
    }
}

/// Where clients reach a node.
fn address(node: &ClusterNode) -> Option<SocketAddr> {
    let addresses = node.addresses?;
    Some((addresses.clients, addresses.native_port).into())
}

/// The events for clients: a node is new before it is up, and down before it is gone.
fn changes(old: &Shown, new: &Shown) -> Events {
    let topology = |change, node: &SocketAddr| Event::Topology {
        change,
        node: *node,
    };
    let status = |change, node: &SocketAddr| Event::Status {
        change,
        node: *node,
    };
    let only = |here: &BTreeSet<HostId>, there: &BTreeSet<HostId>, nodes: &Shown| {
        let hosts = here.difference(there);
        let nodes: Vec<SocketAddr> = hosts
            .filter_map(|host| nodes.nodes.get(host).copied())
            .collect();
        nodes
    };
    let hosts = |shown: &Shown| shown.nodes.keys().copied().collect::<BTreeSet<HostId>>();
    let (before, after) = (hosts(old), hosts(new));
    let down = only(&old.up, &new.up, old);
    let came = only(&after, &before, new);
    let up = only(&new.up, &old.up, new);
    let went = only(&before, &after, old);
    let down = down.iter().map(|node| status(StatusChange::Down, node));
    let came = came
        .iter()
        .map(|node| topology(TopologyChange::NewNode, node));
    let up = up.iter().map(|node| status(StatusChange::Up, node));
    let went = went
        .iter()
        .map(|node| topology(TopologyChange::RemovedNode, node));
    down.chain(came).chain(up).chain(went).collect()
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;

    use super::*;

    /// Nodes by number; those with `*` are up.
    fn shown(nodes: &str) -> Shown {
        let mut shown = Shown::default();
        for node in nodes.split_whitespace() {
            let number: u8 = node.trim_end_matches('*').parse().unwrap();
            let host = HostId(Uuid::from_u128(number.into()));
            shown.nodes.insert(host, ([10, 0, 0, number], 9042).into());
            if node.ends_with('*') {
                shown.up.insert(host);
            }
        }
        shown
    }

    #[test]
    fn clients_are_told_in_an_order_that_makes_sense() {
        let told = |old, new| {
            let events = changes(&shown(old), &shown(new));
            let events = events.iter().map(|event| match event {
                Event::Topology { change, node } => format!("{change:?} {}", node.ip()),
                Event::Status { change, node } => format!("{change:?} {}", node.ip()),
                Event::Schema(_) => unreachable!(),
            });
            events.collect::<Vec<_>>().join(", ")
        };
        assert_eq!(told("1* 2", "1* 2"), "");
        assert_eq!(told("1*", "1* 2"), "NewNode 10.0.0.2");
        assert_eq!(
            told("1* 2", "1 2* 3*"),
            "Down 10.0.0.1, NewNode 10.0.0.3, Up 10.0.0.2, Up 10.0.0.3"
        );
        assert_eq!(told("1* 2*", "1*"), "Down 10.0.0.2, RemovedNode 10.0.0.2");
    }
}
