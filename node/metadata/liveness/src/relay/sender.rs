//! What a relay keeps between its rounds.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::{HostId, Uuid, timeuuid_micros};
use node_cluster::Topology;

use super::message::{RelayResponse, RelayUpdate, RelayedNode, Round};
use crate::heartbeat::{HEARTBEAT_INTERVAL, Heartbeat};

/// A smaller change of a clock's lag, in microseconds, is taken for latency and is not passed on.
const CLOCK_NOISE_MICROS: u64 = 50_000;

/// The responses of a longer round are too old to report, because the relay was paused.
const ROUND_MAX: Duration = HEARTBEAT_INTERVAL.saturating_mul(2);

/// The nodes as a relay has heard them, and the version in which each last changed.
#[derive(Debug)]
pub struct Relay {
    first_version: u64,
    version: u64,
    nodes: BTreeMap<HostId, (u64, Option<RelayedNode>)>,
    /// The nodes that have responded in the last round, with the version that each has.
    versions: BTreeMap<HostId, Option<u64>>,
    missed_by: BTreeMap<HostId, Vec<u128>>,
    began: Duration,
    has_majority: bool,
    clean_version: Option<i64>,
}

impl Relay {
    /// Versions count from `first_version`, which must be far from those of earlier relays on this
    /// node, because the other nodes may still have one of them.
    #[must_use]
    pub const fn new(first_version: u64) -> Self {
        Self {
            first_version,
            version: first_version,
            nodes: BTreeMap::new(),
            versions: BTreeMap::new(),
            missed_by: BTreeMap::new(),
            began: Duration::ZERO,
            has_majority: false,
            clean_version: None,
        }
    }

    /// The update for a node, with the relay's own heartbeat.
    #[must_use]
    pub fn update_for(&self, host: HostId, heartbeat: Heartbeat, now: Duration) -> RelayUpdate {
        let round = self.versions.get(&host).map(|has| {
            let base = has.filter(|has| (self.first_version..=self.version).contains(has));
            let age = now.saturating_sub(self.began);
            Round {
                base,
                version: self.version,
                changes: self.changes_since(base),
                age_ms: u32::try_from(age.as_millis()).unwrap_or(u32::MAX),
                has_majority: self.has_majority,
                clean_version: self.clean_version,
                missed_by: self.missed_by.get(&host).cloned().unwrap_or_default(),
            }
        });
        RelayUpdate { heartbeat, round }
    }

    fn changes_since(&self, base: Option<u64>) -> Vec<(u128, Option<RelayedNode>)> {
        if base == Some(self.version) {
            return Vec::new();
        }
        let changed = self.nodes.iter().filter(|(_, (version, node))| match base {
            Some(base) => *version > base,
            None => node.is_some(),
        });
        changed
            .map(|(host, (_, node))| (host.0.as_u128(), node.clone()))
            .collect()
    }

    /// Takes the responses of the round that ran from `began` to `now`. `schema` is the version
    /// that the relay on `local` has, and `clock_lag` gives by how many microseconds a clock is
    /// behind its own.
    pub fn end_round(
        &mut self,
        (topology, local, schema): (&Topology, HostId, Uuid),
        (began, now): (Duration, Duration),
        mut responses: BTreeMap<HostId, RelayResponse>,
        clock_lag: impl Fn(HostId) -> Option<i64>,
    ) {
        if now.saturating_sub(began) > ROUND_MAX {
            responses.clear();
        }
        self.began = began;
        self.versions.clear();
        self.missed_by.clear();
        let mut heard = BTreeMap::new();
        for (host, response) in responses {
            self.versions.insert(host, response.version);
            let misses = response.misses.into_iter().take(topology.nodes.len());
            for missed in misses {
                let missed_by = self.missed_by.entry(HostId(Uuid::from_u128(missed)));
                missed_by.or_default().push(host.0.as_u128());
            }
            heard.extend(response.heartbeat.map(|heartbeat| (host, heartbeat)));
        }
        let is_member = |host: HostId| topology.is_member(host) && !topology.is_excluded(host);
        let members = heard.iter().filter(|(host, _)| is_member(**host));
        let cleaned = members.clone().map(|(_, one)| one.clean_version);
        self.clean_version = cleaned.min().flatten();
        let vouching = members.filter(|(_, one)| has_no_newer_schema(one, schema));
        let vouching = vouching.count() + usize::from(is_member(local));
        let all = topology.nodes.keys().filter(|host| is_member(**host));
        self.has_majority = 2 * vouching >= all.count();
        self.replace_nodes(heard, clock_lag);
    }

    fn replace_nodes(
        &mut self,
        heard: BTreeMap<HostId, Heartbeat>,
        clock_lag: impl Fn(HostId) -> Option<i64>,
    ) {
        let next = self.version.saturating_add(1);
        for (host, (version, node)) in &mut self.nodes {
            if node.is_some() && !heard.contains_key(host) {
                (*version, *node, self.version) = (next, None, next);
            }
        }
        for (host, heartbeat) in heard {
            let (version, known) = self.nodes.entry(host).or_default();
            let known_lag = known.as_ref().and_then(|known| known.clock_lag);
            let node = RelayedNode {
                heartbeat: Heartbeat {
                    generation: None,
                    clean_version: None,
                    misses_receiver: false,
                    needs_no_reply: false,
                    ..heartbeat
                },
                clock_lag: clock_lag(host).map(|lag| {
                    let is_noise = |known: &i64| known.abs_diff(lag) <= CLOCK_NOISE_MICROS;
                    known_lag.filter(is_noise).unwrap_or(lag)
                }),
            };
            if known.as_ref() != Some(&node) {
                (*version, *known, self.version) = (next, Some(node), next);
            }
        }
    }
}

fn has_no_newer_schema(heartbeat: &Heartbeat, schema: Uuid) -> bool {
    heartbeat.schema_version.is_some_and(|(high, low)| {
        timeuuid_micros(&Uuid::from_u64_pair(high, low)) <= timeuuid_micros(&schema)
    })
}
