//! Clusters whose nodes come and go, and whose tablets move between nodes.

mod aggregates;
mod alignment;
mod availability;
mod cancellations;
mod conversion;
mod data_centers;
mod feed;
mod files;
mod healing;
mod injected_bugs;
mod last_copy;
mod leases;
mod load;
mod moves;
mod names;
mod nodes;
mod recovery;
mod recovery_leaders;
mod relays;
mod renames;
mod repair;
mod replication_changes;
mod restore_records;
mod row_digests;
mod row_ttl;
mod standby;
mod streams;
mod strong;
mod strong_full_disk;
mod strong_leaders;
mod strong_loss;
mod strong_merges;
mod strong_retired;
mod strong_shards;
mod strong_slow_links;
mod strong_times;
mod strong_views;
mod transactional_mode;
mod transactions;
mod vectors;
mod view_check;
mod views;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use backend_memory::EngineKind;
use cql_types::Consistency::{self, All, One};
use cql_types::{HostId, Uuid};
use messina_sim::tablets::{self, check_tablets, migration, unfinished};
use node_cluster::ClusterState;
use node_env::files::Crash;
use node_env::injection::Action;
use node_env::{Clock as _, Deadline, InjectedBugs, SeededRng};
use node_group0::NodeOperation;
use node_rpc::simulation::SimNetwork;
use system_tables::types::TabletStage;
use tokio::time::{sleep, timeout};

use super::{Member, address};
use crate::machine::Machine;

const TABLE: &str = "CREATE TABLE k.t (p int PRIMARY KEY, v int)";

const SECOND: Duration = Duration::from_secs(1);

/// Whatever takes longer hangs.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Holds a point until the injection ends.
const HOLD: Action = Action::Delay(Duration::from_secs(3_600));

const KEYS: i32 = 24;

/// Nodes with the keyspace `k`; they are named by their numbers, from 1.
struct Cluster {
    /// The engine of new machines, unless they keep their default.
    engine: Option<EngineKind>,
    network: SimNetwork,
    members: Vec<Member>,
    bugs: InjectedBugs,
    /// The seed of the last machine; each has another host id.
    seed: u64,
}

fn replication(factor: usize) -> String {
    format!("replication = {{'class': 'NetworkTopologyStrategy', 'datacenter1': {factor}}}")
}

fn all_keys() -> Vec<i32> {
    Vec::from_iter(0..KEYS)
}

async fn until(what: &str, holds: impl Fn() -> bool) {
    let deadline = Deadline::after(TIMEOUT);
    while !holds() {
        assert!(!deadline.has_passed(), "timed out waiting until {what}");
        sleep(SECOND / 100).await;
    }
}

impl Member {
    fn state(&self) -> Arc<ClusterState> {
        self.node.shared.published.load()
    }

    fn host(&self) -> HostId {
        self.state().local.host_id
    }

    pub(super) async fn run(&self, level: Consistency, statement: &str) -> Vec<i32> {
        let response = self.request(level, statement).await;
        response.unwrap_or_else(|error| panic!("{statement:.100} on node {}: {error}", self.number))
    }

    /// Gives the id of the request, or why it is refused.
    async fn operate(&self, operation: NodeOperation) -> Result<Option<Uuid>, String> {
        let outcome = self.node.shared.group0.operate(operation).await;
        outcome
            .map(|outcome| outcome.pending)
            .map_err(|error| error.to_string())
    }

    /// Waits until a request is done.
    async fn complete(&self, operation: NodeOperation) -> Result<(), String> {
        let id = self.operate(operation).await?.unwrap();
        timeout(TIMEOUT, self.node.shared.group0.await_request(id))
            .await
            .unwrap()
    }

    fn removal(&self, host: HostId, force: bool) -> NodeOperation {
        let (ignore, down) = (
            BTreeSet::new(),
            BTreeSet::clone(&self.node.shared.liveness.down.load()),
        );
        NodeOperation::Remove {
            host,
            ignore,
            force: force.into(),
            down,
        }
    }

    /// Waits until it has applied a stage of the tablet of a partition, or with `None` its end.
    async fn reach(&self, key: i32, stage: Option<TabletStage>) {
        let mut states = self.node.shared.published.subscribe();
        let deadline = Deadline::after(TIMEOUT);
        loop {
            let tablet = tablets::tablet(states.load(), key).clone();
            if tablet
                .transition
                .as_ref()
                .map(|transition| transition.stage)
                == stage
            {
                return;
            }
            let changed = deadline.run(states.changed()).await;
            assert!(changed.is_ok(), "{tablet:?} does not reach {stage:?}");
        }
    }

    async fn hit(&self, point: &str) {
        let injections = &self.node.shared.env.injections;
        until(point, || injections.state(point).unwrap().hits > 0).await;
    }
}

impl Cluster {
    async fn new(nodes: u8, factor: usize, table: &str) -> Self {
        Self::with_bugs(InjectedBugs::NONE, nodes, factor, table).await
    }

    fn empty(bugs: InjectedBugs) -> Self {
        let seed = crate::seeds(1).start;
        let network = SimNetwork::new(SeededRng::new(seed).fork("network"));
        Self {
            engine: None,
            network,
            members: Vec::new(),
            bugs,
            seed: seed << 8,
        }
    }

    async fn with_bugs(bugs: InjectedBugs, nodes: u8, factor: usize, table: &str) -> Self {
        Self::found(Self::empty(bugs), nodes, factor, table).await
    }

    /// Gives an empty cluster its nodes, a keyspace and a table.
    async fn found(mut cluster: Self, nodes: u8, factor: usize, table: &str) -> Self {
        for number in 1..=nodes {
            cluster.join(number).await;
        }
        let keyspace = format!(
            "CREATE KEYSPACE k WITH {} AND tablets = {{'initial': 2}}",
            replication(factor)
        );
        for definition in [&keyspace, table] {
            cluster.node(1).run(One, definition).await;
        }
        // Until all have heard each other.
        sleep(SECOND).await;
        cluster
    }

    fn node(&self, number: u8) -> &Member {
        self.members
            .iter()
            .find(|member| member.number == number)
            .unwrap()
    }

    /// A new machine that knows the members.
    fn machine(&mut self, number: u8) -> Machine {
        self.seed += 1;
        let mut machine = Machine::in_network(&self.network, number, self.seed);
        machine.set_num_tokens(2);
        machine.bugs = self.bugs;
        machine.engine = self.engine.unwrap_or(machine.engine);
        machine.options.storage.part_bytes = node_storage::PART_BYTES;
        match self.members.first() {
            None => machine,
            Some(first) => machine.joining(
                self.members.iter().map(|member| address(member.number)),
                first.machine.sim.clock.wall_micros(),
            ),
        }
    }

    async fn start(&mut self, number: u8, machine: Machine) {
        self.members.push(Member::start(number, machine).await);
    }

    async fn join(&mut self, number: u8) {
        let machine = self.machine(number);
        self.start(number, machine).await;
    }

    /// Cuts the power of a node.
    async fn kill(&mut self, number: u8) -> Machine {
        let place = self
            .members
            .iter()
            .position(|member| member.number == number);
        let Member {
            mut machine, node, ..
        } = self.members.remove(place.unwrap());
        machine.crash(Some(node), Crash::Power { seed: 1 }, 1).await;
        machine
    }

    /// Kills a node, and waits until all have noticed.
    async fn lose(&mut self, number: u8) -> (HostId, Machine) {
        let (host, machine) = (self.node(number).host(), self.kill(number).await);
        let knows = |member: &Member| member.node.shared.liveness.down.load().contains(&host);
        until("a node is down", || self.members.iter().all(knows)).await;
        (host, machine)
    }

    async fn leader(&self) -> u8 {
        let find = || {
            self.members
                .iter()
                .find(|member| member.node.shared.group0.leader() == member.host())
        };
        until("there is a leader", || find().is_some()).await;
        find().unwrap().number
    }

    /// Waits until all work is done, and each tablet has so many replicas.
    async fn settle(&self, factor: usize) {
        let deadline = Deadline::after(TIMEOUT);
        loop {
            let states = Vec::from_iter(self.members.iter().map(Member::state));
            states.iter().for_each(|state| check_tablets(state));
            let Some(work) = states
                .iter()
                .find_map(|state| unfinished(state, states.len(), factor))
            else {
                return;
            };
            assert!(!deadline.has_passed(), "{work}");
            sleep(SECOND / 10).await;
        }
    }

    /// Tablets then stay where a test puts them.
    async fn stop_balancer(&self) {
        self.members[0]
            .operate(NodeOperation::SetBalancing(false))
            .await
            .unwrap();
    }

    fn stop_hints(&self) {
        for member in &self.members {
            member.inject("rpc_send_hints", Action::Fail);
        }
    }

    /// The nodes that have a partition, and the others.
    fn replicas(&self, key: i32) -> (Vec<&Member>, Vec<&Member>) {
        let replicas = tablets::replicas(&self.members[0].state(), key);
        self.members
            .iter()
            .partition(|member| replicas.contains(&member.host()))
    }

    /// Writes [`all_keys`].
    async fn fill(&self, level: Consistency) {
        for key in 0..KEYS {
            self.members[0].insert(level, "k.t", key).await.unwrap();
        }
    }

    /// Each replica has its part of these keys, and no others.
    async fn assert_all_have(&self, keys: &[i32]) {
        for member in &self.members {
            assert_eq!(member.keys("k.t").await, keys, "node {}", member.number);
        }
        assert_eq!(self.members[0].run(All, "SELECT p FROM k.t").await, keys);
    }
}

/// Begins to move the tablet of a partition.
async fn begin_move(key: i32, from: &Member, to: &Member) {
    let group0 = &to.node.shared.group0;
    group0.read_barrier(TIMEOUT).await.unwrap();
    let wanted = migration(&to.state(), key, from.host(), to.host());
    group0.move_tablet(wanted, "move").await.unwrap();
}

/// Waits until the tablet of a partition has arrived.
async fn end_move(key: i32, to: &Member) {
    to.reach(key, None).await;
    assert!(
        tablets::replicas(&to.state(), key).contains(&to.host()),
        "the move was rolled back"
    );
    // Until the others know.
    sleep(SECOND / 10).await;
}

async fn move_tablet(key: i32, from: &Member, to: &Member) {
    begin_move(key, from, to).await;
    end_move(key, to).await;
}
