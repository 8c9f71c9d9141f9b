//! Several real nodes on one simulated network, in scenarios that aim at one thing each.
//!
//! Those that are fully random are run by the program `sim`.

mod access;
mod aggregates;
mod archive;
mod background_jobs;
mod batches;
mod batchlog_replay;
mod clocks;
mod concurrent_ddl;
mod connectivity;
mod consistency_levels;
mod counters;
mod diagnostics;
mod elastic;
mod elements;
mod explicit_table_ids;
mod founding;
mod full_disk;
mod hanging_replica;
mod health;
mod hints;
mod idle;
mod joins;
mod large_rows;
mod membership;
mod node_identity;
mod parallel_reads;
mod paxos;
mod permissions;
mod placement;
mod pods;
mod protocol_extensions;
mod read_repair;
mod rejoined_node;
mod replicated_writes;
mod request_paths;
mod role_migration;
mod scans;
mod scheduled_backups;
mod schema_agreement;
mod seed_names;
mod size_estimates;
mod tablet_moves;
mod traces;
mod truncations;
mod update_access;
mod upgrade;
mod view_check;

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{Partitions, ReadCommand, ReadResult};
use cql_protocol::OutgoingParameters;
use cql_types::{Consistency, PartitionKey};
use messina_tests::client::ClientError;
use node_coordinator::{CoordinatorCounters, CoordinatorOptions, HintOptions};
use node_env::files::Crash;
use node_env::injection::{Action, Parameters, Times};
use node_env::{Rng as _, SeededRng};
use node_paxos::{AcceptorState, ProposerId};
use node_replica::{FencingToken, Operation, Update, Updated, Vote, WriteError};
use node_rpc::simulation::{SimLink, SimNetwork};

use crate::machine::{Machine, Node};

/// Nodes of most scenarios.
const NODES: u8 = 3;

const NODES_MAX: u8 = 5;

/// After everything is healed, nodes find each other within this time.
const HEAL_TIMEOUT: Duration = Duration::from_secs(10);

/// A node and its machine.
struct Member {
    number: u8,
    machine: Machine,
    node: Node,
}

fn address(number: u8) -> IpAddr {
    Ipv4Addr::new(127, 0, 0, number).into()
}

impl Member {
    async fn start(number: u8, mut machine: Machine) -> Self {
        let node = machine.boot(1 + u32::from(number) % 2).await.unwrap();
        Self {
            number,
            machine,
            node,
        }
    }

    /// The process dies or the power fails, and the node comes back.
    async fn crash_and_start(mut self, rng: &mut SeededRng) -> Self {
        let seed = rng.next_u64();
        let crash = if rng.one_in(2) {
            Crash::Process
        } else {
            Crash::Power { seed }
        };
        self.machine.crash(Some(self.node), crash, seed).await;
        Self::start(self.number, self.machine).await
    }

    /// Runs a statement on a new connection; gives all cells, which are of type `int`, sorted.
    async fn request(&self, level: Consistency, statement: &str) -> Result<Vec<i32>, ClientError> {
        // The statement chooses the shard.
        let mut client = self
            .node
            .connect(statement.bytes().map(usize::from).sum())
            .await?;
        let response = client
            .query_with(statement, &OutgoingParameters::new(level))
            .await?;
        let cells = response.cells().into_iter().flatten().flatten();
        let mut numbers: Vec<i32> = cells
            .map(|cell| i32::from_be_bytes(cell.try_into().unwrap()))
            .collect();
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// Runs a statement that must succeed; gives its warnings, one a line.
    async fn warnings(&self, statement: &str) -> String {
        let mut client = self.node.connect(0).await.unwrap();
        client.query(statement).await.unwrap().warnings.join("\n")
    }

    async fn insert(&self, level: Consistency, table: &str, key: i32) -> Result<(), ClientError> {
        self.request(level, &format!("INSERT INTO {table} (p) VALUES ({key})"))
            .await
            .map(drop)
    }

    /// The keys of a table at ONE: those that this node has, if it is a replica, and nothing is repaired.
    async fn keys(&self, table: &str) -> Vec<i32> {
        self.request(Consistency::One, &format!("SELECT p FROM {table}"))
            .await
            .unwrap()
    }

    /// The rows in one of the node's own tables.
    async fn own_rows(&self, table: &str) -> usize {
        let mut client = self.node.connect(0).await.unwrap();
        client
            .query(&format!("SELECT shard FROM system.{table}"))
            .await
            .unwrap()
            .cells()
            .len()
    }

    fn counters(&self) -> &CoordinatorCounters {
        &self.node.shared.coordinator_counters
    }

    fn set_hints(&self, change: impl FnOnce(&mut HintOptions)) {
        self.set_options(|options| change(&mut options.hints));
    }

    fn set_options(&self, change: impl FnOnce(&mut CoordinatorOptions)) {
        let mut options = *self.node.shared.coordinator.load();
        change(&mut options);
        self.node.shared.coordinator.publish(options);
    }

    /// What this replica has of partition 1 of a table of `k`: its Paxos state, and its rows unless they are large.
    async fn stored(&self, table: &str) -> Result<(AcceptorState, Option<ReadResult>), WriteError> {
        let state = self.node.shared.published.load();
        let table = Arc::clone(state.schema.table("k", table).unwrap());
        let key = PartitionKey::from_components(&[&1_i32.to_be_bytes()]).unwrap();
        let read = ReadCommand::all_of(
            &table,
            Partitions::Keys(vec![key.clone()]),
            self.node.shared.env.clock.expiry_seconds(),
        );
        let peek = Update {
            token: table.token(&key),
            table,
            key,
            fencing_token: FencingToken::Local,
            operation: Operation::Prepare {
                ballot: None,
                proposer: ProposerId(0),
                read: Some(Arc::new(read)),
                element_test: None,
            },
        };
        for shard in &self.node.shards {
            if let Some((Updated::Vote(Vote::Promised(state, rows)), _)) =
                shard.replica.update(&peek).await?
            {
                return Ok((state, rows));
            }
        }
        panic!("node {} is no replica", self.number)
    }

    fn inject(&self, point: &str, action: Action) {
        self.node
            .shared
            .env
            .injections
            .enable(point, action, Times::Always, Parameters::new())
            .unwrap();
    }

    fn end_injections(&self) {
        self.node.shared.env.injections.disable_all();
    }
}

/// Three nodes with the keyspace `k` on all of them, and these definitions.
async fn cluster(seed: u64, definitions: &[&str]) -> (SimNetwork, Vec<Member>) {
    cluster_of(NODES, seed, definitions).await
}

/// Three nodes for even seeds, five for odd ones.
fn nodes_of(seed: u64) -> u8 {
    if seed.is_multiple_of(2) {
        NODES
    } else {
        NODES_MAX
    }
}

/// So many nodes with the keyspace `k`, which has up to three replicas, and these definitions.
async fn cluster_of(nodes: u8, seed: u64, definitions: &[&str]) -> (SimNetwork, Vec<Member>) {
    cluster_with(nodes, seed, definitions, |_, _| {}).await
}

/// The same on machines that are changed first, each by its number.
async fn cluster_with(
    nodes: u8,
    seed: u64,
    definitions: &[&str],
    change: impl Fn(u8, &mut Machine),
) -> (SimNetwork, Vec<Member>) {
    let network = SimNetwork::new(SeededRng::new(seed).fork("network"));
    let mut members = Vec::new();
    for number in 1..=nodes {
        let mut machine = Machine::in_network(&network, number, seed);
        change(number, &mut machine);
        members.push(Member::start(number, machine).await);
    }
    let keyspace = format!(
        "CREATE KEYSPACE k WITH replication = {{'class': 'NetworkTopologyStrategy', 'replication_factor': {}}}",
        nodes.min(3)
    );
    for definition in [keyspace.as_str()].iter().chain(definitions) {
        members[0]
            .request(Consistency::One, definition)
            .await
            .unwrap();
    }
    // Until all have heard each other.
    tokio::time::sleep(Duration::from_secs(2)).await;
    (network, members)
}

/// A node reaches no other, and is reached by none.
fn isolate(network: &SimNetwork, number: u8) {
    let others = (1..=NODES_MAX).filter(|other| *other != number);
    others.for_each(|other| network.set_cut(address(number), address(other), true));
}

/// Something goes wrong on the way between two nodes, with all the ways of one, or between two halves.
fn disturb(network: &SimNetwork, nodes: u8, rng: &mut SeededRng) {
    let one = 1 + u8::try_from(rng.below(nodes.into())).unwrap();
    let other = 1 + one % nodes;
    let (from, to) = (address(one), address(other));
    let is_cut = true;
    match rng.below(6) {
        0 => network.set_cut(from, to, true),
        1 => {
            let way = SimLink {
                is_cut,
                ..SimLink::default()
            };
            network.set_link(from, to, way);
        }
        2 => {
            let delay = Duration::from_millis(1)..Duration::from_millis(1_500);
            let is_cut = false;
            network.set_link(from, to, SimLink { is_cut, delay });
        }
        3 => network.reset(from, to),
        4 => {
            for (near, far) in
                (1..=one).flat_map(|near| (one + 1..=nodes).map(move |far| (near, far)))
            {
                network.set_cut(address(near), address(far), true);
            }
        }
        _ => isolate(network, one),
    }
}
