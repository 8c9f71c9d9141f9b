//! What a node concludes from direct heartbeats, and from the rounds of a relay.

use node_cluster::{ClusterNode, NodeAddresses};
use node_env::{Rng as _, SeededRng};
use node_rpc::body;
use system_tables::types::NodeState;

use super::*;
use crate::relay::Relay;

const LOCAL: HostId = HostId(Uuid::from_u128(1));
const PEER: HostId = HostId(Uuid::from_u128(2));
const RELAY: HostId = HostId(Uuid::from_u128(3));

fn host(number: u8) -> HostId {
    HostId(Uuid::from_u128(number.into()))
}

/// A cluster of the nodes from 1 to `count`.
fn topology(count: u8) -> Topology {
    let node = |number: u8| {
        let address = [10, 0, 0, number].into();
        ClusterNode {
            tokens: Vec::new(),
            num_tokens: 0,
            initial_token: None,
            replaces: None,
            is_excluded: false,
            is_forced: false,
            name: None,
            is_decommissioned: false,
            state: NodeState::Normal,
            request: None,
            request_id: None,
            data_center: String::new(),
            rack: String::new(),
            release: String::new(),
            shards: 1,
            features: BTreeSet::new(),
            addresses: Some(NodeAddresses {
                internal: address,
                clients: address,
                native_port: 9042,
            }),
        }
    };
    Topology {
        nodes: (1..=count)
            .map(|number| (host(number), node(number)))
            .collect(),
        ..Topology::default()
    }
}

/// Whether the peer is down, and whether it is up for clients.
fn status(monitor: &mut HeartbeatMonitor, millis: u64) -> (bool, bool) {
    let view = monitor.evaluate(&topology(2), LOCAL, Duration::from_millis(millis));
    (view.down.contains(&PEER), !view.clients.up.is_empty())
}

fn beat(monitor: &mut HeartbeatMonitor, is_stopping: bool, millis: u64) -> bool {
    let heartbeat = Heartbeat {
        serves_clients: !is_stopping,
        is_stopping,
        ..Heartbeat::default()
    };
    monitor.record(PEER, heartbeat, Duration::from_millis(millis))
}

#[test]
fn a_silent_node_is_down_after_2_s_and_for_clients_after_20_s() {
    let monitor = &mut HeartbeatMonitor::default();
    assert_eq!(status(monitor, 5_000), (false, false));
    assert_eq!(status(monitor, 7_000), (false, false));
    assert_eq!(status(monitor, 7_001), (true, false));
    assert!(beat(monitor, false, 9_500) && !beat(monitor, false, 10_000));
    assert_eq!(status(monitor, 12_000), (false, true));
    assert_eq!(status(monitor, 12_001), (true, true));
    assert_eq!(status(monitor, 30_000), (true, true));
    assert_eq!(status(monitor, 30_001), (true, false));
    assert!(beat(monitor, false, 31_000));
}

#[test]
fn a_stopping_node_is_down_immediately() {
    let monitor = &mut HeartbeatMonitor::default();
    assert!(beat(monitor, false, 0) && beat(monitor, true, 1));
    assert_eq!(status(monitor, 1), (true, false));
}

/// A relay, the local node, and others that respond to the relay.
struct Rounds {
    topology: Topology,
    relay: Relay,
    monitor: HeartbeatMonitor,
    /// The heartbeats of the other nodes that respond.
    others: BTreeMap<HostId, Heartbeat>,
    /// The bytes of the last update, and whether it had half of the members behind it.
    last_update: (usize, bool),
    now: Duration,
}

fn serving() -> Heartbeat {
    Heartbeat {
        serves_clients: true,
        schema_version: Some((0, 0)),
        needs_no_reply: true,
        ..Heartbeat::default()
    }
}

impl Rounds {
    fn new(count: u8) -> Self {
        let others = (2..=count).map(host).filter(|host| *host != RELAY);
        let mut rounds = Self {
            topology: topology(count),
            relay: Relay::new(1_000),
            monitor: HeartbeatMonitor::default(),
            others: others.map(|host| (host, serving())).collect(),
            last_update: (0, false),
            now: Duration::from_secs(10),
        };
        rounds.run(3);
        rounds
    }

    /// Runs a round in which the local node may miss its update, or the relay its response.
    fn run_one(&mut self, is_delivered: bool, is_answered: bool) -> LivenessView {
        let respond = |heartbeat: &Heartbeat| RelayResponse {
            heartbeat: Some(heartbeat.clone()),
            ..RelayResponse::default()
        };
        let others = self.others.iter().map(|(host, one)| (*host, respond(one)));
        let mut responses = BTreeMap::from_iter(others);
        if is_delivered {
            let bytes = body::to_bytes(&self.relay.update_for(LOCAL, serving(), self.now));
            let update: RelayUpdate = body::from_bytes(&bytes).unwrap();
            self.last_update = (bytes.len(), update.majority_age().is_some());
            self.monitor.record_update(RELAY, update, self.now);
            let response = self.monitor.response_to(RELAY, Some(serving()));
            responses.extend(is_answered.then_some((LOCAL, response)));
        }
        let view = self.monitor.evaluate(&self.topology, LOCAL, self.now);
        let times = (self.now, self.now + HEARTBEAT_INTERVAL);
        let own = (&self.topology, RELAY, Uuid::nil());
        self.relay.end_round(own, times, responses, |_| Some(0));
        self.now += HEARTBEAT_INTERVAL;
        view
    }

    /// Returns the view at the beginning of the last round.
    fn run(&mut self, count: usize) -> LivenessView {
        for _ in 1..count {
            self.run_one(true, true);
        }
        self.run_one(true, true)
    }
}

#[test]
fn an_idle_update_has_the_same_size_in_any_cluster() {
    let [small, large] = [20, 200].map(|count| {
        let mut rounds = Rounds::new(count);
        let view = rounds.run(10);
        assert!(view.down.is_empty() && view.recipients.is_empty());
        assert_eq!(view.clients.up.len(), usize::from(count) - 1);
        rounds.last_update
    });
    assert_eq!(small, large);
}

#[test]
fn a_node_that_the_relay_misses_is_asked_and_down_after_2_s() {
    let mut rounds = Rounds::new(5);
    // It has responded in the round before this one.
    rounds.others.remove(&PEER);
    assert!(rounds.run(1).recipients.is_empty());
    let asked = BTreeMap::from([(PEER, Recipient::Asked)]);
    assert_eq!(rounds.run(1).recipients, asked);
    assert!(rounds.run(2).down.is_empty());
    let view = rounds.run(1);
    assert_eq!(view.down, BTreeSet::from([PEER]));
    assert_eq!(view.clients.up.len(), 4);

    rounds.monitor.record(PEER, serving(), rounds.now);
    let view = rounds.run(1);
    assert!(view.down.is_empty() && view.recipients == asked);
    rounds.others.insert(PEER, serving());
    assert!(rounds.run(2).recipients.is_empty());
}

#[test]
fn without_updates_all_nodes_are_asked_before_they_are_down() {
    let mut rounds = Rounds::new(5);
    assert!(rounds.run_one(false, false).recipients.is_empty());
    for _ in 0..3 {
        let view = rounds.run_one(false, false);
        assert!(view.down.is_empty() && view.recipients.len() == 4);
    }
    assert_eq!(rounds.run_one(false, false).down.len(), 4);
    assert!(!rounds.monitor.is_relayed());
    assert!(rounds.run(2).down.is_empty());
}

#[test]
fn a_view_says_when_the_nodes_must_be_asked() {
    let mut rounds = Rounds::new(5);
    let due = rounds.now + RELAY_TIMEOUT;
    assert_eq!(rounds.run(1).next_ask, Some(due));
    let view = rounds.monitor.evaluate(&rounds.topology, LOCAL, due);
    assert_eq!((view.recipients.len(), view.next_ask), (4, None));
}

#[test]
fn a_suspected_node_is_down_until_its_link_works_both_ways() {
    let mut rounds = Rounds::new(5);
    assert!(rounds.monitor.suspect(PEER, rounds.now));
    assert_eq!(rounds.run(20).down, BTreeSet::from([PEER]));
    let misses = rounds.monitor.response_to(RELAY, None).misses;
    assert_eq!(misses, [PEER.0.as_u128()]);
    for misses_receiver in [true, false] {
        let heartbeat = Heartbeat {
            misses_receiver,
            ..serving()
        };
        rounds.monitor.record(PEER, heartbeat, rounds.now);
        let view = rounds.run(1);
        assert!(view.down.is_empty());
        assert_eq!(view.recipients.contains_key(&PEER), misses_receiver);
        assert_eq!(view.heartbeats[&PEER].misses_receiver, misses_receiver);
    }
}

#[test]
fn a_node_that_asks_gets_heartbeats_for_2_s() {
    let mut rounds = Rounds::new(5);
    let asking = Heartbeat {
        needs_no_reply: false,
        ..serving()
    };
    assert!(rounds.monitor.record(PEER, asking, rounds.now));
    let recipients = rounds.run(5).recipients;
    assert_eq!(recipients, BTreeMap::from([(PEER, Recipient::Asking)]));
    assert!(rounds.run(1).recipients.is_empty());
}

#[test]
fn a_relay_has_a_majority_only_with_half_of_the_members() {
    let mut rounds = Rounds::new(6);
    for (silent, has_majority) in [(2, true), (4, true), (5, true), (6, false)] {
        rounds.others.remove(&host(silent));
        rounds.run(2);
        assert_eq!(rounds.last_update.1, has_majority, "without node {silent}");
    }
}

#[test]
fn views_converge_after_lost_messages_and_restarts_of_the_relay() {
    for seed in 0..200 {
        let (mut rng, mut rounds) = (SeededRng::new(seed), Rounds::new(9));
        for step in 2..40 {
            let other = host(4 + u8::try_from(rng.below(6)).unwrap());
            let heartbeat = Heartbeat {
                disk_bytes: Some(step),
                ..serving()
            };
            match rng.below(8) {
                0 => rounds.relay = Relay::new(step * 1_000),
                1 | 2 => drop(rounds.others.remove(&other)),
                _ => drop(rounds.others.insert(other, heartbeat)),
            }
            rounds.run_one(!rng.one_in(4), !rng.one_in(4));
        }
        let mut view = rounds.run(8);
        view.heartbeats.remove(&RELAY);
        let sizes = |all: &BTreeMap<HostId, Heartbeat>| {
            Vec::from_iter(all.iter().map(|(host, one)| (*host, one.disk_bytes)))
        };
        assert_eq!(
            sizes(&view.heartbeats),
            sizes(&rounds.others),
            "seed {seed}"
        );
    }
}
