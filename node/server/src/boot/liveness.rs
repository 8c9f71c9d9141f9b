//! Who lives: nodes tell each other twice a second that they do, and whether they serve clients.
//!
//! Nobody speaks for another node, so one that is gone does not come back as a rumour. Clients of this node are
//! notified of changes.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_protocol::{Event, StatusChange, TopologyChange};
use cql_types::{HostId, Uuid};
use node_cluster::{ClusterNode, ClusterState};
use node_coordinator::PeerSchemas;
use node_env::{NodeClock, Published};
use node_query::Events;
use node_rpc::{Endpoint, Generation, Peers, body, verb};
use node_storage::Storage;
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, mpsc};
use tokio::time::timeout;

use super::clock_readings::{ClockSkews, Hellos};
use super::places::Places;

/// How often a node says that it lives.
const BEAT: Duration = Duration::from_millis(500);

/// After this silence a node counts as down.
const SILENCE: Duration = Duration::from_secs(2);

/// Clients are told later: a driver gives up its connections to a node that is down, also if it reaches that itself.
const SILENCE_FOR_CLIENTS: Duration = Duration::from_secs(20);

/// Where a node is in its run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// Clients cannot connect yet.
    Starting,
    /// They can.
    Serving,
    /// It was told to stop; other nodes send it nothing new.
    Stopping,
}

/// A node's heartbeat. Older versions leave fields out.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    serves_clients: bool,
    pub(super) is_stopping: bool,
    /// The newest of its data directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) generation: Option<Generation>,
    /// Bytes of its engine's files.
    pub disk_bytes: Option<u64>,
    /// The version of its schema, in two halves.
    pub schema_version: Option<(u64, u64)>,
}

/// The last heartbeat of each other node, and when it came.
#[derive(Default)]
pub(super) struct Heard {
    nodes: RefCell<BTreeMap<HostId, (Duration, Report)>>,
    /// A node is back, is in another phase or generation, or has another schema.
    has_news: Notify,
    pub(super) hellos: Hellos,
}

impl Heard {
    /// Takes what a node says.
    pub(super) fn note(&self, host: HostId, says: &[u8], now: Duration) -> Result<(), String> {
        let report: Report = body::from_bytes(says).map_err(|bad| bad.to_string())?;
        let phase = |report: &Report| {
            (
                report.serves_clients,
                report.is_stopping,
                report.schema_version,
                report.generation,
            )
        };
        if self.latest(host, now, SILENCE).as_ref().map(phase) != Some(phase(&report)) {
            self.has_news.notify_one();
        }
        self.nodes.borrow_mut().insert(host, (now, report));
        Ok(())
    }

    /// Whether somebody was heard of lately, and what it said.
    fn latest(&self, host: HostId, now: Duration, within: Duration) -> Option<Report> {
        let nodes = self.nodes.borrow();
        let (at, report) = nodes.get(&host)?;
        (now - *at <= within).then(|| report.clone())
    }
}

/// Who lives, as this node sees it.
pub(super) struct Liveness {
    pub(super) endpoint: Endpoint,
    /// This node has a new generation to announce.
    pub(super) has_advanced: Rc<Notify>,
    pub(super) heard: Rc<Heard>,
    pub(super) peers: Rc<Peers>,
    pub(super) places: Rc<Places>,
    pub(super) clock: Arc<NodeClock>,
    pub(super) published: Arc<Published<ClusterState>>,
    pub(super) storage: Storage,
    pub(super) phase: Published<Phase>,
    /// The nodes that stop, or have been silent for too long.
    pub(super) down: Published<BTreeSet<HostId>>,
    /// Of the nodes that are heard.
    pub(super) reports: Published<BTreeMap<HostId, Report>>,
    pub(super) clock_skews: Published<ClockSkews>,
    pub(super) schemas: PeerSchemas,
    /// To the clients of all shards.
    pub(super) events: Vec<mpsc::Sender<Events>>,
}

/// The nodes that clients know of, and those that they can connect with. Clients know a node by its address.
#[derive(Default)]
struct Shown {
    nodes: BTreeSet<SocketAddr>,
    up: BTreeSet<SocketAddr>,
}

impl Liveness {
    /// Says that this node lives, and publishes who else does; never ends.
    pub(super) async fn watch(self) {
        tokio::join!(self.speak(), self.listen(), self.compare_clocks());
    }

    async fn speak(&self) {
        // The first state says whom to tell.
        let mut states = self.published.subscribe();
        while others(states.seen()).next().is_none() {
            states.changed().await;
        }
        let mut phase = self.phase.subscribe();
        loop {
            let told = states.load().schema.version();
            self.beat(**phase.load());
            // Drivers wait until all nodes are shown with the new schema.
            let new_schema = async { while states.changed().await.schema.version() == told {} };
            tokio::select! {
                biased;
                _is_time = timeout(BEAT, phase.changed()) => {}
                () = new_schema => {}
                () = self.has_advanced.notified() => {}
            }
        }
    }

    fn beat(&self, phase: Phase) {
        let state = self.published.load();
        let mut says = None;
        for peer in others(&state).filter_map(|(host, _)| self.places.peer(host)) {
            let says = says.get_or_insert_with(|| self.report(&state, phase));
            self.peers.notify(peer, &verb::ALIVE, says);
        }
    }

    /// The body of a heartbeat.
    pub(super) fn report(&self, state: &ClusterState, phase: Phase) -> Vec<u8> {
        body::to_bytes(&Report {
            serves_clients: phase == Phase::Serving,
            is_stopping: phase == Phase::Stopping,
            generation: self.endpoint.membership().lineage().current(),
            disk_bytes: Some(self.storage.engine().stats().disk_bytes),
            schema_version: Some(state.schema.version().as_u64_pair()),
        })
    }

    async fn listen(&self) {
        let mut known_since = BTreeMap::new();
        let mut shown = self.judge(&mut known_since);
        loop {
            let _is_time = timeout(BEAT, self.heard.has_news.notified()).await;
            let new = self.judge(&mut known_since);
            self.tell(&changes(&shown, &new));
            shown = new;
        }
    }

    /// Publishes who is down.
    fn judge(&self, known_since: &mut BTreeMap<HostId, Duration>) -> Shown {
        let (state, now) = (self.published.load(), self.clock.monotonic());
        state
            .topology
            .evict_unknown_peers(&mut self.heard.nodes.borrow_mut());
        let (mut down, mut reports, mut shown) =
            (BTreeSet::new(), BTreeMap::new(), Shown::default());
        for (host, node) in others(&state) {
            let latest = self.heard.latest(host, now, SILENCE);
            // One that has just joined, or that this one has just come to know, had no time to say anything.
            let had_time = now - *known_since.entry(host).or_insert(now) > SILENCE;
            if latest
                .as_ref()
                .map_or(had_time, |report| report.is_stopping)
            {
                down.insert(host);
            }
            if let Some(address) = address(node).filter(|_| state.topology.is_normal(host)) {
                shown.nodes.insert(address);
                if self
                    .heard
                    .latest(host, now, SILENCE_FOR_CLIENTS)
                    .is_some_and(|report| report.serves_clients)
                {
                    shown.up.insert(address);
                }
            }
            if let Some((high, low)) = latest.as_ref().and_then(|report| report.schema_version) {
                self.schemas.note(host, Uuid::from_u64_pair(high, low));
            }
            reports.extend(latest.map(|report| (host, report)));
        }
        if down != *self.down.load() {
            let addresses = down
                .iter()
                .filter_map(|host| Some(state.topology.nodes.get(host)?.addresses?.internal));
            tracing::info!(down = ?Vec::from_iter(addresses), "the nodes that are down have changed");
            self.down.publish(down);
        }
        self.reports.publish(reports);
        shown
    }

    fn tell(&self, events: &Events) {
        for shard in self.events.iter().filter(|_| !events.is_empty()) {
            // Its clients look at the tables again when they reconnect.
            let _ = shard.try_send(Arc::clone(events));
        }
    }
}

pub(super) fn others(state: &ClusterState) -> impl Iterator<Item = (HostId, &ClusterNode)> {
    state
        .topology
        .present()
        .filter(|(host, _)| *host != state.local.host_id)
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
    let down = old
        .up
        .difference(&new.up)
        .map(|node| status(StatusChange::Down, node));
    let came = new
        .nodes
        .difference(&old.nodes)
        .map(|node| topology(TopologyChange::NewNode, node));
    let up = new
        .up
        .difference(&old.up)
        .map(|node| status(StatusChange::Up, node));
    let went = old
        .nodes
        .difference(&new.nodes)
        .map(|node| topology(TopologyChange::RemovedNode, node));
    down.chain(came).chain(up).chain(went).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Nodes by number; those with `*` are up.
    fn shown(nodes: &str) -> Shown {
        let mut shown = Shown::default();
        for node in nodes.split_whitespace() {
            let number: u8 = node.trim_end_matches('*').parse().unwrap();
            let address = ([10, 0, 0, number], 9042).into();
            shown.nodes.insert(address);
            if node.ends_with('*') {
                shown.up.insert(address);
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

    #[test]
    fn a_heartbeat_has_these_bytes() {
        let report = Report {
            serves_clients: true,
            is_stopping: false,
            generation: None,
            disk_bytes: Some(1),
            schema_version: Some((2, 3)),
        };
        assert_eq!(
            body::to_bytes(&report).escape_ascii().to_string(),
            r"\xa4nserves_clients\xf5kis_stopping\xf4jdisk_bytes\x01nschema_version\x82\x02\x03"
        );
    }
}
