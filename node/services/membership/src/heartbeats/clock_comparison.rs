//! Compares the node's clock with those of the others, once a second; [`node_env::NodeClock`] draws the conclusions.
//!
//! With relays, a node reads their clocks, and they tell it how all others differ from theirs. Such
//! a reading can only confirm a clock that is agreed already. A node reads every clock itself that
//! seems to differ, and all clocks while its own is in doubt.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::HostId;
use futures_util::future::join_all;
use node_env::{
    ClockStatus, ColdCollect as _, ColdFromIter as _, Deadline, NodeClock, PeerClock, injected_bug,
};
use node_liveness::{Heartbeat, Phase};
use node_rpc::{body, verb};
use tokio::time::timeout;

use super::tasks::HeartbeatTasks;
use crate::clocks::readings::{decode_time, log_changes};
use crate::clocks::{PERIOD, READING_TTL, TIMEOUT, members};

impl HeartbeatTasks {
    /// Keeps the node's clock informed of the others; never ends.
    pub(super) async fn compare_clocks(&self) {
        let (mut states, mut down) = (self.published.subscribe(), self.liveness.down.subscribe());
        let (mut readings, mut warned) = (BTreeMap::new(), BTreeSet::new());
        let mut compared = BTreeMap::new();
        loop {
            while members(states.load()).next().is_none() {
                states.changed().await;
            }
            let state = self.published.load();
            let up = Vec::from_iter(members(&state).filter(|host| !down.load().contains(host)));
            drop(state);
            let clocks = self.read_clocks(up).await;
            let now = self.clock.monotonic();
            readings.extend(clocks.into_iter().map(|(host, clock)| (host, (now, clock))));
            readings.retain(|_, (at, _)| now - *at <= READING_TTL);
            self.clock
                .compare(readings.values().map(|(_, clock)| *clock).collect());
            // A clock stays outvoted while all peers are silent, and transactions take their archive times from its skews.
            if !readings.is_empty() || !self.clock.is_outvoted() {
                compared.clone_from(&readings);
            }
            let skews = compared.iter().filter_map(|(host, (_, clock))| {
                Some((
                    self.address_book.peer(*host)?.address.ip(),
                    self.clock.skew(clock),
                ))
            });
            let skews = BTreeMap::cold_from_iter(skews);
            log_changes(&skews, &mut warned);
            self.liveness.clock_skews.publish(Some(skews));
            // A node that is back is asked at once.
            let _is_time = timeout(PERIOD, down.changed()).await;
            if members(states.load()).next().is_none() {
                // The only survivor of a recovery would wait for a peer's clock until its next start.
                self.clock.set_single_node();
                self.liveness.clock_skews.publish(Some(BTreeMap::new()));
            }
        }
    }

    async fn read_clocks(&self, hosts: Vec<HostId>) -> BTreeMap<HostId, PeerClock> {
        let relays = self.group0_reports.relays.load();
        if relays.is_empty() || self.is_relay() {
            let clocks = self.read_directly(&hosts).await;
            self.heartbeats.clocks.replace(clocks.clone());
            return clocks;
        }
        // Readings from its time as a relay would be old when it becomes one again.
        self.heartbeats.clocks.take();
        let (relays, mut others): (Vec<_>, Vec<_>) =
            hosts.into_iter().partition(|host| relays.contains(host));
        let mut clocks = self.read_directly(&relays).await;
        if self.clock.status() == ClockStatus::Agreed && self.clock.jump() == 0 {
            let relayed = others
                .iter()
                .filter_map(|host| Some((*host, self.relayed_reading(*host, &clocks)?)));
            let relayed = Vec::from_iter(relayed);
            clocks.extend(relayed);
            others.retain(|host| !clocks.contains_key(host));
        }
        clocks.extend(self.read_directly(&others).await);
        clocks
    }

    /// The clock of a node as it follows from that of a relay, if it agrees well with this node's.
    fn relayed_reading(
        &self,
        host: HostId,
        relays: &BTreeMap<HostId, PeerClock>,
    ) -> Option<PeerClock> {
        if injected_bug!(self.published.load().local.bugs, TakeRelayClockForAll) {
            return relays.values().next().copied();
        }
        let monitor = self.heartbeats.monitor.borrow();
        let mut lags = monitor.relayed_clocks(host, self.clock.monotonic());
        let clock = lags.find_map(|(relay, lag)| {
            let base = relays.get(&relay).filter(|base| base.is_settled())?;
            let time = base.time.saturating_sub(lag);
            Some(PeerClock { time, ..*base })
        })?;
        NodeClock::is_tolerable(self.clock.skew(&clock).saturating_mul(2)).then_some(clock)
    }

    async fn read_directly(&self, hosts: &[HostId]) -> BTreeMap<HostId, PeerClock> {
        if hosts.is_empty() || *self.liveness.phase.load() == Phase::Stopping {
            return BTreeMap::new();
        }
        let heartbeat = body::to_bytes(&Heartbeat {
            needs_no_reply: self.heartbeats.has_relays(),
            ..self.heartbeat(&self.published.load())
        });
        let calls = hosts
            .iter()
            .map(async |host| Some((*host, self.read_clock(*host, &heartbeat).await?)));
        join_all(calls).await.into_iter().flatten().cold_collect()
    }

    async fn read_clock(&self, host: HostId, heartbeat: &[u8]) -> Option<PeerClock> {
        let (peer, sent) = (self.address_book.peer(host)?, self.clock.monotonic());
        let call = self
            .peers
            .call(peer, &verb::HEARTBEAT, heartbeat, Deadline::after(TIMEOUT));
        let response = call.await.ok()?;
        if response.is_empty() {
            return self.heartbeats.hellos.reading(host);
        }
        decode_time(&response, sent, self.clock.monotonic())
    }
}
