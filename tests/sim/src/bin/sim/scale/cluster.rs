//! The nodes of a large cluster, and the steps of its life.
//!
//! Unlike the world of the other workloads, it checks no single state, which would cost more than
//! the nodes do.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use backend_memory::SimulatedSstableFactory;
use backend_sstable::Sizes;
use cql_protocol::OutgoingParameters;
use cql_types::{Consistency, HostId};
use futures_util::future::join_all;
use messina::boot::{NodeShared, Phase};
use messina_sim::machine::{Machine, Node};
use node_cluster::{ClusterState, Tablet};
use node_env::files::Crash;
use node_env::{Clock as _, Deadline, SeededRng};
use node_group0::{LogRetention, RelayOptions};
use node_rpc::simulation::SimNetwork;
use tokio::time::sleep;

const FACTOR: usize = 3;

/// The command that creates a table of so many tablets fits into a frame of the local commit log.
const TABLE_TABLETS: usize = 2_048;
const LOCAL_SEGMENT_BYTES: u64 = 4 << 20;

/// A seed queues only so many join requests.
const CONCURRENT_JOINS: u16 = 10;

/// It is longer than the cluster takes to notice the loss and to elect a leader.
const HEALING_DELAY_S: u32 = 10;

const ROWS: i32 = 32;
const POLL: Duration = Duration::from_millis(500);

/// A phase that takes longer, in virtual time, does not end.
const PHASE_TIMEOUT: Duration = Duration::from_secs(3_600);

/// What the cluster is made of.
#[derive(Debug, Clone, Copy)]
pub(super) struct Shape {
    pub(super) seed: u64,
    pub(super) nodes: u16,
    pub(super) racks: u16,
    pub(super) tablets: usize,
    /// The tokens of a node, unless it has the default.
    pub(super) num_tokens: Option<u32>,
    pub(super) relaying: RelayOptions,
}

pub(super) struct LargeCluster {
    pub(super) network: SimNetwork,
    shape: Shape,
    memory_max: u64,
    /// The nodes that run, in the order in which they have joined.
    members: Vec<(Machine, Node)>,
    /// How many nodes were started.
    started: u16,
    lost: BTreeSet<HostId>,
    lost_rack: Option<String>,
}

/// The resident memory of the process in bytes; 0 where Linux does not tell it.
pub(super) fn resident_bytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    kib.unwrap_or(0) << 10
}

fn all_tablets(state: &ClusterState) -> impl Iterator<Item = &Tablet> {
    let maps = state.user_tablets();
    maps.flat_map(|(_, map)| map.ranges().map(|(_, tablet)| tablet))
}

async fn boot(mut machine: Machine) -> (Machine, Node) {
    // No node starts twice, so none reads its commit logs.
    machine.sim.files.set_write_only("log");
    // Files of the real size compress the many rows of tablets, and need few compactions.
    let engine = SimulatedSstableFactory::with_sizes(machine.disk.clone(), Sizes::default());
    let node = machine.boot_on(1, &engine).await.unwrap();
    // A real node says so when it opens its ports.
    node.shared.liveness.phase.publish(Phase::Serving);
    (machine, node)
}

impl LargeCluster {
    pub(super) fn new(shape: Shape, memory_max: u64) -> Self {
        let network = SimNetwork::new(SeededRng::new(shape.seed).fork("network"));
        network.count_traffic();
        Self {
            network,
            shape,
            memory_max,
            members: Vec::new(),
            started: 0,
            lost: BTreeSet::new(),
            lost_rack: None,
        }
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = &NodeShared> {
        self.members.iter().map(|(_, node)| &node.shared)
    }

    fn leader(&self) -> Option<&NodeShared> {
        let leads =
            |node: &&NodeShared| node.group0.leader() == node.published.load().local.host_id;
        self.nodes().find(leads)
    }

    /// The state of the leader, or else of any node.
    pub(super) fn state(&self) -> Option<Arc<ClusterState>> {
        let node = self.leader().or_else(|| self.nodes().next())?;
        Some(node.published.load())
    }

    fn next_machine(&mut self) -> Machine {
        self.started += 1;
        let (number, shape) = (self.started, self.shape);
        let address = Ipv4Addr::from_bits(Ipv4Addr::LOCALHOST.to_bits() + u32::from(number) - 1);
        let seed = (shape.seed << 16) + u64::from(number);
        let mut machine = Machine::at_address(&self.network, IpAddr::V4(address), seed);
        let racks = (number..).map(|number| format!("rack{}", number % shape.racks));
        let mut racks = racks.filter(|rack| self.lost_rack.as_ref() != Some(rack));
        let options = &mut machine.options;
        options.identity.rack = racks.next().unwrap();
        if let Some(count) = shape.num_tokens {
            options.identity.join.num_tokens = count;
        }
        options.balancing.healing_delay_s = Some(HEALING_DELAY_S);
        // The local store gets an eighth. As on a real node, the stages of a move then meet in its
        // memtable, and are not flushed one by one.
        options.storage.memtable_bytes = 32 << 20;
        options.storage.local_segment_bytes = LOCAL_SEGMENT_BYTES;
        options.storage.part_bytes = node_storage::PART_BYTES;
        options.group0.log_retention = LogRetention::default();
        options.group0.timeouts.change = Duration::from_secs(120);
        options.group0.relaying = shape.relaying;
        match self.members.first() {
            Some((first, _)) => machine.joining(
                [first.options.identity.listen_address],
                first.sim.clock.wall_micros(),
            ),
            None => machine,
        }
    }

    /// Starts so many nodes, and waits until all nodes see them.
    pub(super) async fn add_nodes(&mut self, count: u16) {
        let end = self.started + count;
        while self.started < end {
            let most = if self.members.is_empty() {
                1
            } else {
                CONCURRENT_JOINS
            };
            let machines =
                Vec::from_iter((0..most.min(end - self.started)).map(|_| self.next_machine()));
            let joined = join_all(machines.into_iter().map(boot)).await;
            self.members.extend(joined);
            self.check_nodes();
        }
        self.await_agreement().await;
    }

    /// Waits until every node counts exactly the lost ones as down, and there is a leader.
    async fn await_agreement(&self) {
        self.until("all nodes agree on who is down", async || {
            self.leader().is_some()
                && self
                    .nodes()
                    .all(|node| *node.liveness.down.load() == self.lost)
        })
        .await;
    }

    fn check_nodes(&self) {
        for node in self.nodes() {
            assert_eq!(node.env.fail_stop.reason(), None, "a node has stopped");
        }
        assert!(
            resident_bytes() <= self.memory_max,
            "the nodes take more than {} GiB; lower --tablets, or raise --memory",
            self.memory_max >> 30
        );
    }

    async fn until(&self, what: &str, holds: impl AsyncFn() -> bool) {
        let deadline = Deadline::after(PHASE_TIMEOUT);
        while !holds().await {
            assert!(!deadline.has_passed(), "timed out waiting until {what}");
            self.check_nodes();
            sleep(POLL).await;
        }
    }

    /// Runs a statement at QUORUM, and returns the number of its rows.
    async fn request(&self, statement: &str) -> usize {
        let mut client = self.members[0].1.connect(0).await.unwrap();
        let parameters = OutgoingParameters::new(Consistency::Quorum);
        let response = client.query_with(statement, &parameters).await;
        let response = response.unwrap_or_else(|error| panic!("{statement}: {error}"));
        response.cells().len()
    }

    /// Creates tables until there are enough tablets. The balancer may cut them at the ring too.
    pub(super) async fn create_tablets(&self) {
        let replication =
            format!("{{'class': 'NetworkTopologyStrategy', 'replication_factor': {FACTOR}}}");
        self.request(&format!(
            "CREATE KEYSPACE k WITH replication = {replication}"
        ))
        .await;
        let wanted = self.shape.tablets.max(1);
        let count = TABLE_TABLETS.min(wanted.next_power_of_two());
        for number in 0..wanted.div_ceil(count) {
            let options = format!("tablets = {{'min_tablet_count': {count}}}");
            self.request(&format!(
                "CREATE TABLE k.t{number} (p int PRIMARY KEY) WITH {options}"
            ))
            .await;
            self.check_nodes();
        }
        self.await_rest("all tablets exist", |state| {
            all_tablets(state).count() >= wanted
        })
        .await;
    }

    pub(super) async fn write_rows(&self) {
        for key in 0..ROWS {
            self.request(&format!("INSERT INTO k.t0 (p) VALUES ({key})"))
                .await;
        }
    }

    pub(super) async fn check_rows(&self) {
        for key in 0..ROWS {
            let rows = self
                .request(&format!("SELECT p FROM k.t0 WHERE p = {key}"))
                .await;
            assert_eq!(rows, 1, "row {key} is lost");
        }
    }

    /// Cuts the power of the leader's rack, which also has a relay, and waits until all have noticed.
    pub(super) async fn lose_rack(&mut self) {
        let rack = self.state().unwrap().local.rack.clone();
        let is_lost = |(machine, _): &mut (Machine, Node)| machine.options.identity.rack == rack;
        let lost = Vec::from_iter(self.members.extract_if(.., is_lost));
        for (mut machine, node) in lost {
            self.lost.insert(node.shared.published.load().local.host_id);
            machine.crash(Some(node), Crash::Power { seed: 1 }, 1).await;
        }
        self.lost_rack = Some(rack);
        self.await_agreement().await;
    }

    fn is_healed(&self, state: &ClusterState) -> bool {
        all_tablets(state).all(|tablet| {
            let replicas = tablet.replicas.iter();
            replicas
                .filter(|one| !self.lost.contains(&one.host))
                .count()
                >= FACTOR
        })
    }

    /// Waits, without any command, until every tablet has all its replicas on nodes that run.
    pub(super) async fn await_healing(&self) {
        self.await_rest("all tablets are healed", |state| self.is_healed(state))
            .await;
    }

    /// Waits until the balancer has moved all that it will.
    pub(super) async fn await_balance(&self) {
        self.await_rest("the cluster is balanced", |state| self.is_healed(state))
            .await;
    }

    /// Waits until the leader's state has a property, no tablet moves, and the balancer has no more to do.
    async fn await_rest(&self, what: &str, holds: impl Fn(&ClusterState) -> bool) {
        self.until(what, async || {
            let Some(leader) = self.leader() else {
                return false;
            };
            // A plan is costly, so it is made only for a state that has lasted.
            let state = leader.published.load();
            if state.tablets.has_transitions() || !holds(&state) {
                return false;
            }
            sleep(POLL).await;
            let loads = leader.group0.reports().loads.load();
            let has_load =
                |node: &NodeShared| loads.contains_key(&node.published.load().local.host_id);
            leader.published.load().version == state.version
                && self.nodes().all(has_load)
                && leader
                    .plan()
                    .await
                    .is_some_and(|plan| plan.actions.is_empty())
        })
        .await;
    }
}
