//! Calls all nodes twice a second while this one is a relay; [`node_liveness::Relay`] says what it tells them.

use std::collections::BTreeMap;

use cql_types::HostId;
use futures_util::future::join_all;
use node_env::Deadline;
use node_liveness::{HEARTBEAT_INTERVAL, Heartbeat, Relay, RelayResponse};
use node_rpc::{body, verb};
use tokio::time::sleep_until;

use super::tasks::HeartbeatTasks;
use crate::node_states::others;

impl HeartbeatTasks {
    /// Runs rounds whenever group 0 makes this node a relay; never ends.
    pub(super) async fn relay_heartbeats(&self) {
        let mut relays = self.group0_reports.relays.subscribe();
        loop {
            while !self.is_relay() {
                relays.changed().await;
            }
            // Versions grow more slowly than milliseconds, and each process counts from elsewhere.
            let millis = u64::try_from(self.clock.monotonic().as_millis()).unwrap_or(0);
            let mut relay = Relay::new((self.endpoint.incarnation() / 2).saturating_add(millis));
            while self.is_relay() {
                self.run_round(&mut relay).await;
            }
        }
    }

    async fn run_round(&self, relay: &mut Relay) {
        let (began, end) = (self.clock.monotonic(), Deadline::after(HEARTBEAT_INTERVAL));
        let (state, down) = (self.published.load(), self.liveness.down.load());
        let own = self.heartbeat(&state);
        let updates = Vec::from_iter(others(&state).map(|(host, _)| {
            let heartbeat = Heartbeat {
                misses_receiver: down.contains(&host),
                needs_no_reply: true,
                ..own.clone()
            };
            (
                host,
                body::to_bytes(&relay.update_for(host, heartbeat, began)),
            )
        }));
        drop(state);
        let calls = updates
            .iter()
            .map(|(host, update)| self.exchange(*host, update, end));
        let responses = BTreeMap::from_iter(join_all(calls).await.into_iter().flatten());
        sleep_until(end.instant()).await;
        let (state, clocks) = (self.published.load(), self.heartbeats.clocks.borrow());
        let clock_lag = |host: HostId| {
            let clock = clocks.get(&host).filter(|clock| clock.is_settled())?;
            Some(self.clock.skew(clock))
        };
        relay.end_round(
            (
                &*state.topology,
                state.local.host_id,
                state.schema.version(),
            ),
            (began, self.clock.monotonic()),
            responses,
            clock_lag,
        );
    }

    /// Sends an update to a node, and records the heartbeat in its response.
    async fn exchange(
        &self,
        host: HostId,
        update: &[u8],
        end: Deadline,
    ) -> Option<(HostId, RelayResponse)> {
        let peer = self.address_book.peer(host)?;
        let call = self.peers.call(peer, &verb::RELAY, update, end);
        let response = RelayResponse::from_bytes(&end.run(call).await.ok()?.ok()?).ok()?;
        if let Some(heartbeat) = response.heartbeat.clone() {
            let now = self.clock.monotonic();
            self.heartbeats.renew_lease(host, &heartbeat, now);
            self.heartbeats
                .change(|monitor| monitor.record_exchange(host, heartbeat, now));
        }
        Some((host, response))
    }
}
