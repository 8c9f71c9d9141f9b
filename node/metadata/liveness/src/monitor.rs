//! Derives from heartbeats which nodes are down, and which must get this node's heartbeats.
//!
//! Two nodes exchange heartbeats unless a relay reports each to the other. A node asks for the
//! heartbeats of a peer, by sending its own, as soon as no relay reports that peer, or the link to
//! it is *suspected*. Only the peer's own heartbeats count then, so a node that this one cannot
//! reach is down for it, whoever else reaches it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use cql_types::{HostId, Uuid};
use node_cluster::Topology;

use crate::client_view::ClientView;
use crate::failure_detector::FailureDetector;
use crate::heartbeat::{HEARTBEAT_INTERVAL, Heartbeat};
use crate::relay::{Dropped, RelayResponse, RelayUpdate, RelayedViews};

/// A node is down after more than 2 s without a heartbeat.
const TIMEOUT: Duration = Duration::new(2, 1);

/// Clients are told after more than 20 s: a driver closes its connections to a node that is down, even if it can reach it.
const CLIENT_TIMEOUT: Duration = Duration::new(20, 1);

/// After so long without an update, a node asks its peers, which then have time to respond before
/// they are down.
const RELAY_TIMEOUT: Duration = Duration::from_millis(750);

/// A link stays suspected for at least so long, which is more than a dial and its backoff take.
const SUSPICION_MIN: Duration = Duration::from_secs(5);

/// The last heartbeat of each other node.
#[derive(Debug, Default)]
pub struct HeartbeatMonitor {
    /// It has the direct heartbeats, and the last relayed one of a node that a view has dropped.
    detector: FailureDetector<Heartbeat>,
    relayed: RelayedViews,
    links: BTreeMap<HostId, Link>,
    /// The nodes that have timed out although a relay reports them.
    missed: Vec<u128>,
}

/// What decides whether a peer gets heartbeats.
#[derive(Debug, Clone, Copy, Default)]
struct Link {
    /// When it last sent an update as a relay, or responded to one of this node.
    exchanged: Option<Duration>,
    /// When it last asked for heartbeats.
    asked: Option<Duration>,
    /// The link is suspected until a heartbeat after this time shows that it works both ways.
    suspected_until: Option<Duration>,
}

fn is_within(at: Option<Duration>, now: Duration, timeout: Duration) -> bool {
    at.is_some_and(|at| now.saturating_sub(at) < timeout)
}

/// Why a node gets this node's heartbeats directly.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recipient {
    /// This node needs its heartbeats in return.
    Asked,
    /// It has asked for them.
    Asking,
}

/// The liveness of the other nodes at one moment.
#[derive(Debug, Default)]
pub struct LivenessView {
    /// The nodes that are stopping, or whose heartbeats have timed out.
    pub down: BTreeSet<HostId>,
    /// The heartbeats that have not timed out.
    pub heartbeats: BTreeMap<HostId, Heartbeat>,
    /// When each node was last heard, if it ever was.
    pub last_heard: BTreeMap<HostId, Duration>,
    /// What clients are told.
    pub clients: ClientView,
    /// The nodes for which the relays do not suffice.
    pub recipients: BTreeMap<HostId, Recipient>,
    /// When another node must be asked, unless an update comes first.
    pub next_ask: Option<Duration>,
}

impl HeartbeatMonitor {
    /// Records a heartbeat. Returns whether the node is back, begins to ask for heartbeats, or reports another phase,
    /// generation or schema version.
    pub fn record(&mut self, host: HostId, heartbeat: Heartbeat, now: Duration) -> bool {
        let status = |heartbeat: &Heartbeat| {
            (
                heartbeat.serves_clients,
                heartbeat.is_stopping,
                heartbeat.schema_version,
                heartbeat.generation,
            )
        };
        let last = self.detector.last_message(host, now, TIMEOUT);
        let mut has_changed = last.map(status) != Some(status(&heartbeat));
        if has_changed {
            tracing::debug!(node = %host, ?heartbeat, "node status changed");
        }
        let link = self.links.entry(host).or_default();
        if !heartbeat.needs_no_reply {
            has_changed |= !is_within(link.asked.replace(now), now, TIMEOUT);
        }
        if !heartbeat.misses_receiver {
            link.suspected_until.take_if(|until| *until <= now);
        }
        self.detector.record(host, heartbeat, now);
        has_changed
    }

    /// As [`Self::record`], for a heartbeat that comes twice a second because one of the two nodes is a relay.
    pub fn record_exchange(&mut self, host: HostId, heartbeat: Heartbeat, now: Duration) -> bool {
        self.links.entry(host).or_default().exchanged = Some(now);
        self.record(host, heartbeat, now)
    }

    /// Records the update of a relay. Returns whether anything has changed.
    pub fn record_update(&mut self, relay: HostId, update: RelayUpdate, now: Duration) -> bool {
        let mut has_changed = self.record_exchange(relay, update.heartbeat, now);
        if let Some(mut round) = update.round {
            has_changed |= !round.changes.is_empty();
            let missed_by = std::mem::take(&mut round.missed_by);
            let dropped = self.relayed.apply_round(relay, round, now);
            self.keep_last_heard(dropped);
            for host in missed_by {
                has_changed |= self.suspect(HostId(Uuid::from_u128(host)), now);
            }
        }
        has_changed
    }

    /// The response to the update that was just recorded, with this node's heartbeat.
    #[must_use]
    pub fn response_to(&self, relay: HostId, heartbeat: Option<Heartbeat>) -> RelayResponse {
        RelayResponse {
            heartbeat,
            version: self.relayed.version_of(relay),
            misses: self.missed.clone(),
        }
    }

    /// Stops trusting the relays about a node whose link may be broken. Returns whether that is new.
    pub fn suspect(&mut self, host: HostId, now: Duration) -> bool {
        let link = self.links.entry(host).or_default();
        let is_new = link.suspected_until.replace(now + SUSPICION_MIN).is_none();
        if is_new && let Some((view, node)) = self.relayed.all_with(host).next() {
            // It has until the timeout of this heartbeat to respond.
            self.detector
                .record_relayed(host, view.heartbeat(node), view.heard);
        }
        is_new
    }

    /// Whether some relay sends updates.
    #[must_use]
    pub fn is_relayed(&self) -> bool {
        !self.relayed.is_empty()
    }

    /// The relays that read the clock of a node, each with the microseconds by which that is behind its own.
    pub fn relayed_clocks(
        &self,
        host: HostId,
        now: Duration,
    ) -> impl Iterator<Item = (HostId, i64)> {
        let views = self.relayed.all_with(host);
        let recent =
            views.filter(move |(view, _)| is_within(Some(view.arrived), now, RELAY_TIMEOUT));
        recent.filter_map(|(view, node)| Some((view.relay, node.clock_lag?)))
    }

    fn keep_last_heard(&mut self, dropped: Dropped) {
        for (host, heartbeat, at) in dropped {
            let link = self.links.get(&host);
            if link.is_none_or(|link| link.suspected_until.is_none()) {
                self.detector.record_relayed(host, heartbeat, at);
            }
        }
    }

    /// Judges all nodes of the topology but `local`.
    pub fn evaluate(&mut self, topology: &Topology, local: HostId, now: Duration) -> LivenessView {
        let expired = self.relayed.expire_views(now, TIMEOUT);
        self.keep_last_heard(expired);
        self.detector.evict_unknown_peers(topology);
        topology.evict_unknown_peers(&mut self.links);
        self.missed.clear();
        let mut view = LivenessView::default();
        for (host, node) in topology.present().filter(|(host, _)| *host != local) {
            self.detector.watch(host, now);
            let last = self.judge(host, now, &mut view);
            if let Some(addresses) = node.addresses.filter(|_| topology.is_normal(host)) {
                let address = SocketAddr::new(addresses.clients, addresses.native_port);
                view.clients.nodes.insert(address);
                let older = || self.detector.last_message(host, now, CLIENT_TIMEOUT);
                let last = last.as_ref().or_else(older);
                if last.is_some_and(|last| last.serves_clients) {
                    view.clients.up.insert(address);
                }
            }
            view.heartbeats.extend(last.map(|last| (host, last)));
        }
        view
    }

    /// Notes whether a node is down, when it was heard, and whether it gets heartbeats. Returns its heartbeat, unless that
    /// has timed out.
    fn judge(&mut self, host: HostId, now: Duration, view: &mut LivenessView) -> Option<Heartbeat> {
        let link = self.links.get(&host).copied().unwrap_or_default();
        let is_trusted = link.suspected_until.is_none();
        let reported = self.relayed.all_with(host).next();
        let relayed = reported.filter(|_| is_trusted);
        let (direct, heard) = (
            self.detector.last_message(host, now, TIMEOUT),
            self.detector.last_heard(host),
        );
        let last = match relayed {
            // The round may have taken longer to arrive than a heartbeat that the node sent after it.
            Some((of, node))
                if direct.is_none() || !is_within(heard, of.heard, HEARTBEAT_INTERVAL) =>
            {
                Some(of.heartbeat(node))
            }
            Some(_) | None => direct.cloned(),
        };
        let has_timed_out = relayed.is_none() && self.detector.is_down(host, now, TIMEOUT);
        if has_timed_out || last.as_ref().is_some_and(|last| last.is_stopping) {
            view.down.insert(host);
        }
        if has_timed_out && reported.is_some() {
            self.missed.push(host.0.as_u128());
        }
        let heard = heard.max(relayed.map(|(of, _)| of.heard));
        view.last_heard.extend(heard.map(|at| (host, at)));
        let updated = link.exchanged.max(relayed.map(|(of, _)| of.arrived));
        if !is_trusted || !is_within(updated, now, RELAY_TIMEOUT) {
            view.recipients.insert(host, Recipient::Asked);
        } else {
            let ask = updated.map(|at| at + RELAY_TIMEOUT);
            view.next_ask = view.next_ask.into_iter().chain(ask).min();
            if is_within(link.asked, now, TIMEOUT) {
                view.recipients.insert(host, Recipient::Asking);
            }
        }
        last
    }
}

#[cfg(test)]
mod tests;
