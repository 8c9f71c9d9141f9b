//! Sends heartbeats, and publishes which nodes are down. [`node_liveness`] decides that.

mod clock_comparison;
mod received;
mod relay_rounds;
mod tasks;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_protocol::Events;
use cql_types::HostId;
use futures_util::future::LocalBoxFuture;
use node_env::injected_bug;
use node_liveness::{ClientView, HEARTBEAT_INTERVAL, Heartbeat, Phase, Recipient};
use node_rpc::{body, verb};
use tokio::time::{sleep, timeout};

use crate::LOGGER;
use crate::node_states::others;
use received::schema_version;

pub use received::Heartbeats;
pub use tasks::HeartbeatTasks;

/// With relays, the changes of so long are judged together, because each judgment visits all nodes.
const JUDGMENT_GAP: Duration = Duration::from_millis(50);

impl HeartbeatTasks {
    /// Runs all its tasks; never ends.
    pub fn run(self) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
            let this = Rc::new(self);
            this.heartbeats.tasks.get_or_init(|| Rc::downgrade(&this));
            tokio::join!(
                this.send_heartbeats(),
                this.monitor_heartbeats(),
                this.compare_clocks(),
                this.suspect_silent_peers(),
                this.relay_heartbeats()
            );
        })
    }

    /// Sends heartbeats to the nodes for which no relay does it; never ends.
    async fn send_heartbeats(&self) {
        let mut states = self.published.subscribe();
        while others(states.seen()).next().is_none() {
            states.changed().await;
        }
        let mut phase = self.liveness.phase.subscribe();
        let mut last = (**phase.load(), states.load().schema.version());
        loop {
            let (current, sent) = (**phase.load(), states.load().schema.version());
            // A round of a relay would be too late for a stop, and for the leader's news of a dropped index.
            let is_urgent = current != last.0
                || current == Phase::Stopping
                || sent != last.1 && self.is_relay();
            last = (current, sent);
            self.broadcast(|host| is_urgent || self.heartbeats.recipient(host).is_some());
            // Drivers wait until all nodes are shown with the new schema.
            let new_schema = async { while states.changed().await.schema.version() == sent {} };
            tokio::select! {
                biased;
                _is_time = timeout(HEARTBEAT_INTERVAL, phase.changed()) => {}
                () = new_schema => {}
                () = self.has_advanced.notified() => {}
            }
        }
    }

    fn broadcast(&self, is_sent: impl Fn(HostId) -> bool) {
        let (state, down) = (self.published.load(), self.liveness.down.load());
        let mut bodies = BTreeMap::new();
        for (host, _) in others(&state).filter(|(host, _)| is_sent(*host)) {
            let Some(peer) = self.address_book.peer(host) else {
                continue;
            };
            let misses_receiver = down.contains(&host);
            let needs_no_reply = self.heartbeats.recipient(host) != Some(Recipient::Asked);
            let bytes = bodies.entry((misses_receiver, needs_no_reply));
            let bytes = bytes.or_insert_with(|| {
                body::to_bytes(&Heartbeat {
                    misses_receiver,
                    needs_no_reply,
                    ..self.heartbeat(&state)
                })
            });
            self.peers.notify(peer, &verb::HEARTBEAT, bytes);
        }
    }

    /// Publishes which nodes are down, and notifies clients of changes; never ends.
    async fn monitor_heartbeats(&self) {
        let (mut old, mut next_ask) = self.publish();
        loop {
            // When all relays are lost, the nodes need what is left of the timeout to dial each other.
            let left = next_ask.map(|at| at.saturating_sub(self.clock.monotonic()));
            let wait = left.map_or(HEARTBEAT_INTERVAL, |left| left.min(HEARTBEAT_INTERVAL));
            let _is_time = timeout(wait, self.heartbeats.has_changed.notified()).await;
            let (new, ask) = self.publish();
            self.notify_clients(&new.events_since(&old).into());
            (old, next_ask) = (new, ask);
            if self.heartbeats.has_relays() {
                sleep(JUDGMENT_GAP).await;
            }
        }
    }

    /// Stops trusting the relays about the peers that do not respond to this node; never ends.
    async fn suspect_silent_peers(&self) {
        loop {
            let silent = self.endpoint.link_watch().take_silent().await;
            if injected_bug!(self.published.load().local.bugs, TrustRelaysOverLinks) {
                continue;
            }
            let now = self.clock.monotonic();
            for host in silent {
                self.heartbeats.change(|monitor| monitor.suspect(host, now));
            }
        }
    }

    /// Takes the nodes for which the relays do not suffice, and sends a heartbeat to the new ones.
    fn set_recipients(&self, recipients: BTreeMap<HostId, Recipient>) {
        let has_relays = !self.group0_reports.relays.load().is_empty();
        // A node that has lost the leader knows of no relays, but may still believe some.
        let is_relayed = has_relays || self.heartbeats.monitor.borrow().is_relayed();
        self.endpoint.link_watch().switch(is_relayed);
        let recipients = has_relays.then_some(recipients);
        if let Some(old) = self.heartbeats.recipients.replace(recipients) {
            self.broadcast(|host| {
                let recipient = self.heartbeats.recipient(host);
                recipient.is_some() && recipient != old.get(&host).copied()
            });
        }
    }

    /// Returns what clients are told, and when another node must be asked for its heartbeats.
    fn publish(&self) -> (ClientView, Option<Duration>) {
        let (state, now) = (self.published.load(), self.clock.monotonic());
        let (topology, local) = (&state.topology, state.local.host_id);
        let view = self
            .heartbeats
            .monitor
            .borrow_mut()
            .evaluate(topology, local, now);
        let versions = view.heartbeats.iter();
        self.schemas
            .note_all(versions.filter_map(|(host, one)| Some((*host, schema_version(one)?))));
        if view.down != *self.liveness.down.load() {
            let down = view.down.iter();
            let addresses =
                down.filter_map(|host| Some(topology.nodes.get(host)?.addresses?.internal));
            tracing::info!(target: LOGGER, down = ?Vec::from_iter(addresses), "the set of down nodes has changed");
            self.liveness.down.publish(view.down);
        }
        let full = view.heartbeats.iter().filter(|(_, one)| one.is_disk_full);
        let own = self.storage.disk().is_full().then_some(local);
        let full = BTreeSet::from_iter(full.map(|(host, _)| *host).chain(own));
        if full != *self.liveness.full.load() {
            self.liveness.full.publish(full);
        }
        self.liveness.reports.publish(view.heartbeats);
        self.liveness.last_heard.publish(view.last_heard);
        self.set_recipients(view.recipients);
        (view.clients, view.next_ask)
    }

    fn notify_clients(&self, events: &Events) {
        for shard in self.events.iter().filter(|_| !events.is_empty()) {
            // Its clients read the system tables again when they reconnect.
            let _ = shard.try_send(Arc::clone(events));
        }
    }
}
