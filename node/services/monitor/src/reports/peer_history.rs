//! Copies the samples of the other nodes, and after a start also this node's own past and the earlier events.
//!
//! A round follows each sample and asks every peer for its new ones. What a node cannot tell itself comes from the peer that
//! has run longest. In a large cluster only the relays copy from all nodes, and the others ask a relay when an operator does.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::HostId;
use futures_util::stream::{self, StreamExt as _};
use node_api::reports::{Report, Selection};
use node_cluster::ClusterState;
use node_env::{ColdSort as _, Deadline};
use node_rpc::{Peer, Peers, verb};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::watch;

use super::events::{Event, EventList, Events};
use super::history::{History, INTERVAL_MS};
use super::sample::Sample;
use crate::context::MonitorContext;
use crate::names::names;

/// From this node's sample to its round, so that the peers have taken theirs.
const DELAY: Duration = Duration::from_millis(500);

/// Between two requests of a round. Each node begins with its successor, so no node is asked by all at once.
const SPACING: Duration = Duration::from_millis(5);

const CONCURRENT_MAX: usize = 32;
const TIMEOUT: Duration = Duration::from_secs(2);

/// How often a peer is asked for a past that is not its own. At first it may still be fetching that itself.
const SECOND_HAND_ROUNDS: u8 = 2;

/// The samples that a node keeps of one node. An older release sends its own, and nothing else.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Kept {
    samples: Vec<Value>,
    /// The times of the oldest and the newest one, also of those that were not asked for.
    span: Option<(i64, i64)>,
    /// When the responding node started, and its version.
    started: Option<(i64, String)>,
}

/// The response to a peer that asks for the samples of `host`.
pub(super) fn report(
    history: &History,
    host: HostId,
    since: i64,
    started: i64,
    version: &str,
) -> Value {
    let samples = history.after(host, since).into_iter();
    json!(Kept {
        samples: samples.map(|(time, sample)| sample.json(time)).collect(),
        span: history.span(host),
        started: Some((started, version.to_owned())),
    })
}

/// How far the samples of one node are copied.
#[derive(Clone, Copy, Default)]
struct Progress {
    until: i64,
    /// The oldest sample that it had at its last response.
    oldest: Option<i64>,
    second_hand_rounds: u8,
}

pub(super) struct PeerHistory<'m> {
    pub(super) node: &'m MonitorContext,
    pub(super) peers: &'m Peers,
    pub(super) history: &'m RefCell<History>,
    pub(super) events: &'m RefCell<Events>,
    /// When the monitor started.
    pub(super) started: i64,
}

impl PeerHistory<'_> {
    /// Makes a round at once, and one for each time that `sampled` gets.
    pub(super) async fn run(&self, mut sampled: watch::Receiver<i64>) {
        let (mut progress, event_rounds) = (BTreeMap::new(), Cell::new(0));
        loop {
            let time = *sampled.borrow_and_update();
            self.round(time, &mut progress, &event_rounds).await;
            if sampled.changed().await.is_err() {
                return;
            }
            tokio::time::sleep(DELAY).await;
        }
    }

    async fn round(
        &self,
        time: i64,
        progress: &mut BTreeMap<HostId, Progress>,
        event_rounds: &Cell<u8>,
    ) {
        let (state, down) = (self.node.published.load(), self.node.liveness.down.load());
        let (state, own) = (&*state, state.local.host_id);
        let present = state.topology.present().map(|(host, _)| host);
        let mut live = Vec::from_iter(present.filter(|host| *host != own && !down.contains(host)));
        let relays = self.node.group0.reports().relays.load();
        let keeps_all = |host: &HostId| relays.is_empty() || relays.contains(host);
        live.retain(|host| keeps_all(&own) || keeps_all(host));
        live.cold_sort_by_key(|host| (*host < own, *host));
        let (mut eldest, mut is_one_behind) = (None, false);
        let asked = live
            .iter()
            .map(|host| (*host, *host, since(progress, *host)));
        for (host, span, started) in self.copy(state, asked.collect()).await {
            let of_host = progress.entry(host).or_default();
            let has_oldest = self.history.borrow().span(host).map(|(oldest, _)| oldest);
            of_host.second_hand_rounds = 0;
            if let Some((oldest, newest)) = span {
                // After a restart it gets its own past back, which this node may lack too.
                let has_more = of_host.oldest.is_some_and(|before| oldest < before)
                    && has_oldest.is_none_or(|ours| oldest < ours);
                of_host.until = if has_more { 0 } else { newest };
                of_host.oldest = Some(oldest);
                is_one_behind |= newest == time - INTERVAL_MS;
            }
            if let Some((started, version)) = started {
                let event = Event::start(host, &names(state, [host]), started, &version);
                self.events.borrow_mut().add(event);
                let one = (!keeps_all(&host), started, host);
                eldest = Some(eldest.map_or(one, |other| one.min(other)));
            }
        }
        if let Some((.., eldest)) = eldest {
            let silent = state.topology.nodes.keys().filter(|host| {
                let rounds = progress.get(*host).map_or(0, |of| of.second_hand_rounds);
                rounds < SECOND_HAND_ROUNDS
                    && !live.contains(*host)
                    && (keeps_all(&own) || **host == own)
            });
            let asked = silent.map(|host| (eldest, *host, since(progress, *host)));
            for (host, ..) in self.copy(state, asked.collect()).await {
                progress.entry(host).or_default().second_hand_rounds += 1;
            }
            if event_rounds.get() < SECOND_HAND_ROUNDS && self.copy_events(state, eldest).await {
                event_rounds.set(event_rounds.get() + 1);
            }
        }
        let until = time - if is_one_behind { INTERVAL_MS } else { 0 };
        self.history.borrow_mut().complete(until);
    }

    /// The relays that are up, unless this node copies from all nodes itself.
    fn keepers(&self, state: &ClusterState) -> Vec<HostId> {
        let (relays, down) = (
            self.node.group0.reports().relays.load(),
            self.node.liveness.down.load(),
        );
        let is_relay = relays.contains(&state.local.host_id);
        let up = relays
            .iter()
            .filter(|host| !is_relay && !down.contains(*host));
        up.copied().collect()
    }

    /// A report that needs the past of all nodes, from a relay; `None` if this node must make it.
    pub(super) async fn relayed_report(
        &self,
        report: Report,
        selection: &Selection,
    ) -> Option<Value> {
        let state = self.node.published.load();
        for relay in self.keepers(&state) {
            if let Some(found) = self.ask(&state, relay, report, selection).await {
                return Some(found);
            }
        }
        None
    }

    /// Copies the samples of nodes that are down from a relay, unless this node has them anyway.
    pub(super) async fn copy_down_nodes(&self, since: i64) {
        let (state, down) = (self.node.published.load(), self.node.liveness.down.load());
        if let Some(&relay) = self.keepers(&state).first() {
            let asked = down.iter().map(|host| (relay, *host, since));
            self.copy(&state, asked.collect()).await;
        }
    }

    /// Asks peers for the samples of a node since a time. Returns for each response that node, and the rest of [`Kept`].
    async fn copy(&self, state: &ClusterState, asked: Vec<(HostId, HostId, i64)>) -> Vec<Copied> {
        let copy = async |(source, host, since): (HostId, HostId, i64)| {
            let selection = Selection {
                node: Some(host.to_string()),
                since,
                ..Selection::default()
            };
            let kept: Kept = self.ask(state, source, Report::History, &selection).await?;
            let (mut history, mut received) = (self.history.borrow_mut(), None);
            for figures in kept.samples.iter().filter_map(Value::as_object) {
                let time = figures.get("time")?.as_i64()?;
                let figures = figures.iter().map(|(name, value)| (name, value.as_f64()));
                history.add(host, time, Sample::of(figures));
                received = Some((time, time));
            }
            Some((host, kept.span.or(received), kept.started))
        };
        let spaced = stream::iter(asked).then(async |request| {
            tokio::time::sleep(SPACING).await;
            request
        });
        let responses = spaced.map(copy).buffer_unordered(CONCURRENT_MAX);
        responses.filter_map(std::future::ready).collect().await
    }

    /// Returns whether the peer has responded. It has sent its start, so its release knows this report.
    async fn copy_events(&self, state: &ClusterState, source: HostId) -> bool {
        let selection = Selection {
            limit: usize::MAX,
            ..Selection::default()
        };
        let list: Option<EventList> = self.ask(state, source, Report::Events, &selection).await;
        let Some(list) = list else { return false };
        // This node has seen the later ones itself.
        for event in list
            .events
            .into_iter()
            .filter(|event| event.time < self.started)
        {
            self.events.borrow_mut().add(event);
        }
        true
    }

    /// The next round repeats a request that fails.
    async fn ask<T: DeserializeOwned>(
        &self,
        state: &ClusterState,
        host: HostId,
        report: Report,
        selection: &Selection,
    ) -> Option<T> {
        let address = state.topology.nodes.get(&host)?.addresses?.internal;
        let peer = Peer {
            address: (address, state.local.storage_port).into(),
            host_id: Some(host),
        };
        let (body, deadline) = (
            json!((report, selection)).to_string(),
            Deadline::after(TIMEOUT),
        );
        let response = self
            .peers
            .call(peer, &verb::REPORT, body.as_bytes(), deadline);
        serde_json::from_slice(&response.await.ok()?).ok()
    }
}

type Copied = (HostId, Option<(i64, i64)>, Option<(i64, String)>);

fn since(progress: &BTreeMap<HostId, Progress>, host: HostId) -> i64 {
    progress.get(&host).map_or(0, |of| of.until)
}
