//! Runs `testscripts/`: the replicas of a node, on a simulated disk that fills up and loses power.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a failed assertion is the point of a test"
)]

use std::error::Error;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use backend_memory::{MemoryDisk, MemoryFactory};
use cql_mutation::{
    ClusteringKey, Liveness, Mutation, PartitionUpdateBuilder, Partitions, ReadCommand, RowBuilder,
};
use cql_schema::{Keyspace, KeyspaceKind, Replication, Schema, Table};
use cql_types::{CqlType, HostId, PartitionKey, Seconds, ShardId, Space, Token, Uuid, WriteTime};
use goldenscript::{Context, Runner};
use node_cluster::{ClusterState, LocalNode, SpaceAssignment, TabletMap};
use node_env::files::Crash;
use node_env::spawn::SimSpawnOptions;
use node_env::{Published, SimMachine, TaskGroup};
use node_replica::{Origin, Replica};
use node_storage::{LogOptions, Owner, SpaceRange, Storage, StorageOptions};
use tokio::runtime::{Builder, LocalOptions, LocalRuntime};

#[test]
fn shards() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/testscripts");
    let mut builder = Builder::new_current_thread();
    builder.enable_time().start_paused(true);
    let runtime = builder.build_local(LocalOptions::default()).unwrap();
    let machine = runtime.block_on(async { Machine::new() });
    let mut run = Run { machine, runtime };
    goldenscript::run(&mut run, format!("{folder}/shards")).unwrap();
}

#[derive(goldenscript::Command)]
enum Command {
    /// A node starts on what is there.
    Start {
        #[arg(key, optional)]
        shards: Option<u32>,
    },
    /// It dies; what was not synced is gone.
    Crash,
    /// The disk takes nothing more, or does again.
    Fill,
    Free,
    /// Makes the number of a space, and gives one up.
    Space,
    Kill(u32),
    /// All shards learn that the table is in this space, or is gone.
    Table(Option<u32>),
    /// A shard is asked to write a row, or to read it.
    Write(usize, i32),
    Read(usize, i32),
}

struct Run {
    machine: Machine,
    runtime: LocalRuntime,
}

struct Machine {
    sim: SimMachine,
    disk: MemoryDisk,
    table: Arc<Table>,
    published: Arc<Published<ClusterState>>,
    node: Option<Node>,
}

struct Node {
    storage: Storage,
    shards: Vec<Replica>,
    _tasks: TaskGroup,
}

const HOST: HostId = HostId(Uuid::from_u128(7));

fn key(p: i32) -> PartitionKey {
    PartitionKey::from_components(&[&p.to_be_bytes()]).unwrap()
}

fn outcome<T>(result: Result<T, impl std::fmt::Display>) -> String {
    match result {
        Ok(_) => "done".to_owned(),
        Err(error) => format!("error: {error}"),
    }
}

impl Machine {
    fn new() -> Self {
        let table = Table::builder("k", "t").partition_key("p", CqlType::Int);
        let table = Arc::new(table.regular("v", CqlType::Int).build().unwrap());
        let sim = SimMachine::new(1, SimSpawnOptions::default());
        Self {
            disk: MemoryDisk::on(sim.files.disk()),
            sim,
            published: Arc::new(Published::new(state(&table, 1, None))),
            table,
            node: None,
        }
    }

    async fn start(&mut self, shards: u32) {
        let env = self.sim.boot();
        let options = StorageOptions {
            memtable_bytes: 1 << 20,
            log: LogOptions {
                segment_bytes: 16 << 10,
                first_segment_bytes: 16 << 10,
                ..LogOptions::default()
            },
            local_segment_bytes: 16 << 10,
            ..StorageOptions::new("/node", shards)
        };
        let factory = MemoryFactory::new(self.disk.clone());
        let storage = Storage::open(&env, options, &factory).unwrap();
        let tasks = TaskGroup::new("storage");
        let (local, _) = storage.open_local().await.unwrap();
        tasks.spawn("local", local.run()).unwrap();
        let space = self.published.load().space(self.table.id, Token(0));
        let state = state(&self.table, shards, space.map(|space| space.0));
        let owners = state.clone();
        let owner =
            move |_, table, token| owners.owner(table, token).map_or(Owner::Gone, Owner::Shard);
        let (replayed, _) = storage.replay(owner).await.unwrap();
        let mut replicas = Vec::new();
        for (number, replayed) in (0..).zip(replayed) {
            let store = storage.open_shard(ShardId(number), replayed);
            tasks.spawn("shard", store.run()).unwrap();
            replicas.push(Replica::new(
                ShardId(number),
                store,
                self.published.subscribe(),
                node_cluster::Drain::default(),
                &env,
            ));
        }
        self.published.publish(state);
        self.node = Some(Node {
            storage,
            shards: replicas,
            _tasks: tasks,
        });
    }

    async fn run(&mut self, command: &Command) -> String {
        let Some(node) = &mut self.node else {
            let Command::Start { shards } = command else {
                panic!("there is no node");
            };
            self.start(shards.unwrap_or(1)).await;
            return String::new();
        };
        let files = &self.sim.files;
        match command {
            Command::Start { .. } => panic!("there is a node"),
            Command::Crash => {
                self.node = None;
                self.sim.crash(Crash::Power { seed: 1 });
            }
            Command::Fill => {
                files.set_quota(Some(files.used()));
                self.disk
                    .refuse_writes(Some(backend_memory::Fault::NoSpace));
            }
            Command::Free => {
                files.set_quota(None);
                self.disk.refuse_writes(None);
                // Room is looked for twice a second.
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            Command::Space => {
                let made = node.storage.new_space().await;
                return made.map_or_else(
                    |error| format!("error: {error}"),
                    |space| space.0.to_string(),
                );
            }
            Command::Kill(space) => {
                return outcome(
                    node.storage
                        .drop_range(SpaceRange::whole(Space(*space)))
                        .await,
                );
            }
            Command::Table(space) => {
                let shards = u32::try_from(node.shards.len()).unwrap();
                self.published.publish(state(&self.table, shards, *space));
            }
            Command::Write(shard, p) => {
                let mut update = PartitionUpdateBuilder::new();
                let row = RowBuilder::new()
                    .liveness(Liveness::non_expiring(WriteTime(1)))
                    .take();
                update.row(ClusteringKey::new(&[]), row);
                let mutations = vec![Mutation::new(&self.table, key(*p), update.finish())];
                let replica = &node.shards[*shard];
                return outcome(replica.write(mutations, Origin::local(None)).await);
            }
            Command::Read(shard, p) => {
                let command =
                    ReadCommand::all_of(&self.table, Partitions::Keys(vec![key(*p)]), Seconds(0));
                let replica = &node.shards[*shard];
                let moves = replica.state().tablets.moves();
                let answer = replica.read(&self.table, &command, moves).await;
                return answer.map_or_else(
                    |error| format!("error: {error}"),
                    |answer| format!("{} rows", answer.result.row_count()),
                );
            }
        }
        String::new()
    }
}

/// A state with the table in this space, dealt to so many shards.
fn state(table: &Arc<Table>, shards: u32, space: Option<u32>) -> ClusterState {
    let replication = [("class", "SimpleStrategy"), ("replication_factor", "1")];
    let replication = Replication::from_map(replication).unwrap();
    let keyspace = Keyspace::new("k", KeyspaceKind::User, replication);
    let address = IpAddr::V4(Ipv4Addr::LOCALHOST);
    let place = |space| SpaceAssignment {
        is_pending: false,
        first: Token::MIN,
        last: Token::MAX,
        space,
    };
    ClusterState {
        access: Default::default(),
        version: 1,
        schema: Schema::from_parts(vec![keyspace.with_table(Arc::clone(table))], Uuid::nil()),
        local: Arc::new(LocalNode {
            bugs: Default::default(),
            join: Default::default(),
            host_id: HOST,
            cluster_name: "test".to_owned(),
            deployment_name: None,
            data_center: "dc1".to_owned(),
            rack: "rack1".to_owned(),
            listen_address: address,
            storage_port: 7000,
            rpc_address: address,
            native_port: 9042,
            shards,
            ignore_msb: 12,
        }),
        topology: Arc::default(),
        tablets: space
            .map(|_| (table.id, TabletMap::even(HOST, shards, 1)))
            .into_iter()
            .collect(),
        spaces: space
            .map(|space| (table.id, Arc::from([place(Space(space))])))
            .into_iter()
            .collect(),
        system_cache: Arc::default(),
    }
}

impl Runner for Run {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
        Ok(self.runtime.block_on(self.machine.run(command)))
    }
}
