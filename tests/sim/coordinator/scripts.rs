//! Runs `testscripts/coordinator`: writes and reads at the coordinators of a simulated node, and which shards had to be asked.

use std::collections::BTreeMap;
use std::error::Error;
use std::ops::Bound;
use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{
    ClusteringKey, Liveness, Mutation, PageLimit, PartitionUpdate, Partitions, ReadCommand,
    RowBuilder, Slice, Slices,
};
use cql_schema::Table;
use cql_types::{Consistency, PartitionKey, Seconds, WriteTime};
use goldenscript::{Context, Runner};
use messina_sim::machine::{Machine, Node};
use node_coordinator::{Coordinator, ReadOutcome, ShardView, WriteKind, WriteOutcome};
use node_env::simulation::runtime;
use rstest::rstest;
use tokio::runtime::LocalRuntime;

#[rstest]
#[case::writes("writes")]
#[case::reads("reads")]
#[case::moves("moves")]
fn script(#[case] name: &str) {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/testscripts/coordinator");
    goldenscript::run(&mut Run::new(), format!("{folder}/{name}")).unwrap();
}

#[derive(goldenscript::Command)]
enum Command {
    /// A statement, on a connection of its own.
    Query(String),
    /// The partitions of `k.t` that each shard owns, of the first ten.
    Owners,
    /// Writes partitions of `k.t` at a shard.
    Write {
        shard: usize,
        level: String,
        keys: String,
        #[arg(key, optional)]
        logged: Option<bool>,
    },
    /// Reads partitions of `k.t` at a shard, or all of them, page by page.
    Read {
        shard: usize,
        level: String,
        #[arg(optional)]
        keys: Option<String>,
        #[arg(key, optional)]
        page: Option<u64>,
    },
    /// Gives the tablet of a partition to another shard.
    Move(i32, u32),
    /// Requests with the tag `early` have arrived now, and go on with the cluster as it is now.
    Arrive,
    /// The next sync of a commit log fails.
    FailSync,
}

struct Run {
    /// What early requests know.
    arrived: Option<Rc<ShardView>>,
    node: Node,
    machine: Machine,
    runtime: LocalRuntime,
}

impl Run {
    fn new() -> Self {
        let runtime = runtime(1);
        let (machine, node) = runtime.block_on(async {
            let mut machine = Machine::new(1);
            // The scripts record which reads have to wait, and that differs between the engines.
            machine.engine = backend_memory::EngineKind::Memory;
            let node = machine.boot(3).await.unwrap();
            (machine, node)
        });
        Self {
            arrived: None,
            node,
            machine,
            runtime,
        }
    }

    fn coordinator(&self, shard: usize) -> Rc<Coordinator> {
        let shard = self.node.shards.get(shard).unwrap();
        Rc::clone(shard.service.executor.coordinator())
    }

    fn state(&self, context: &Context) -> Rc<ShardView> {
        if context.tags.contains("early") {
            Rc::clone(self.arrived.as_ref().unwrap())
        } else {
            self.coordinator(0).state()
        }
    }

    fn move_tablet(&self, number: i32, to: u32) -> String {
        let state = self.coordinator(0).state();
        let table = table(&state);
        let token = table.token(&key(number));
        let from = state.owner(table.id, token).unwrap();
        let moving = self.node.move_tablet(token, from.0, to);
        match self.runtime.block_on(moving) {
            Ok(()) => format!("from shard {from}"),
            Err(error) => format!("! {error}"),
        }
    }

    fn owners(&self) -> String {
        let state = self.coordinator(0).state();
        let table = table(&state);
        let mut owners: BTreeMap<u32, Vec<String>> = BTreeMap::new();
        for number in 0..10 {
            let owner = state.owner(table.id, table.token(&key(number))).unwrap();
            owners.entry(owner.0).or_default().push(number.to_string());
        }
        let lines = owners.iter();
        let lines = lines.map(|(shard, keys)| format!("shard {shard}: {}", keys.join(" ")));
        lines.collect::<Vec<_>>().join("\n")
    }

    fn write(
        &self,
        state: &Rc<ShardView>,
        shard: usize,
        level: &str,
        keys: &str,
        logged: bool,
    ) -> String {
        let table = table(state);
        let mutations = numbers(keys).into_iter().map(|number| {
            let mut row = RowBuilder::new();
            row.liveness(Liveness::non_expiring(WriteTime(1)));
            let update = PartitionUpdate::of_row(ClusteringKey::new(&[]), row.take());
            Mutation::new(&table, key(number), update)
        });
        let coordinator = self.coordinator(shard);
        let mutations = mutations.collect();
        let kind = if logged {
            WriteKind::Logged
        } else {
            WriteKind::Unlogged
        };
        let written = self
            .runtime
            .block_on(async { coordinator.write(state, mutations, level_of(level).into(), kind) });
        let (place, result) = match written {
            Ok(WriteOutcome::Local(position)) => {
                let durable = self.runtime.block_on(coordinator.durable_at(position));
                ("here", durable.map_err(|error| error.to_string()))
            }
            Ok(outcome) => {
                let place = match outcome {
                    WriteOutcome::OtherShard(_) => "there",
                    WriteOutcome::Local(_)
                    | WriteOutcome::InFlight(_)
                    | WriteOutcome::Pending(_)
                    | WriteOutcome::PendingStrong(_) => "elsewhere",
                };
                let written = self
                    .runtime
                    .block_on(coordinator.await_write(outcome, Consistency::One.into()));
                (
                    place,
                    written.map(|_| ()).map_err(|error| error.to_string()),
                )
            }
            Err(error) => return format!("! {error}"),
        };
        match result {
            Ok(()) => format!("written {place}"),
            Err(error) => format!("! {place}: {error}"),
        }
    }

    fn read(
        &self,
        state: &Rc<ShardView>,
        shard: usize,
        level: &str,
        keys: Option<&str>,
        page: Option<u64>,
    ) -> String {
        let table = table(state);
        let partitions = match keys {
            Some(keys) => Partitions::Keys(numbers(keys).into_iter().map(key).collect()),
            None => Partitions::Range {
                start: Bound::Unbounded,
                end: Bound::Unbounded,
            },
        };
        let mut command = ReadCommand::all_of(&table, partitions, Seconds(0));
        command.slices = Slices::new(vec![Slice::row(&[])]);
        command.page.rows = page.unwrap_or(PageLimit::NONE.rows);
        let coordinator = self.coordinator(shard);
        let mut pages = Vec::new();
        loop {
            let (place, result) =
                match coordinator.read(state, &table, &command, level_of(level).into()) {
                    Ok(ReadOutcome::Local(result, _)) => ("here", result),
                    Ok(outcome) => {
                        let place = match outcome {
                            ReadOutcome::OtherShard(_) => "there",
                            ReadOutcome::Local(..)
                            | ReadOutcome::InFlight(_)
                            | ReadOutcome::Pending(_) => "later",
                        };
                        let level = level_of(level);
                        match self
                            .runtime
                            .block_on(coordinator.await_read(outcome, level.into()))
                        {
                            Ok(page) => (place, page.into_result()),
                            Err(error) => return format!("! {error}"),
                        }
                    }
                    Err(error) => return format!("! {error}"),
                };
            let rows = result.iter();
            let rows = rows.map(|row| {
                let number = <[u8; 4]>::try_from(row.partition.key).unwrap();
                i32::from_be_bytes(number).to_string()
            });
            let rows = rows.collect::<Vec<_>>().join(" ");
            pages.push(format!("{place}: {rows}"));
            match result.more {
                None => return pages.join("\n"),
                more => command.resume = more,
            }
        }
    }
}

fn table(state: &ShardView) -> Arc<Table> {
    Arc::clone(state.schema.table("k", "t").unwrap())
}

fn numbers(keys: &str) -> Vec<i32> {
    keys.split(' ').map(|key| key.parse().unwrap()).collect()
}

fn key(number: i32) -> PartitionKey {
    PartitionKey::from_components(&[&number.to_be_bytes()]).unwrap()
}

fn level_of(name: &str) -> Consistency {
    match name {
        "one" => Consistency::One,
        "two" => Consistency::Two,
        "quorum" => Consistency::Quorum,
        "local_quorum" => Consistency::LocalQuorum,
        "all" => Consistency::All,
        "serial" => Consistency::Serial,
        other => panic!("no level {other}"),
    }
}

impl Runner for Run {
    type Command = Command;

    fn run(&mut self, command: &Command, context: &Context) -> Result<String, Box<dyn Error>> {
        Ok(match command {
            Command::Query(text) => {
                self.runtime.block_on(async {
                    let mut client = self.node.connect(0).await.unwrap();
                    client.query(text).await.unwrap();
                });
                String::new()
            }
            Command::Owners => self.owners(),
            Command::Write {
                shard,
                level,
                keys,
                logged,
            } => {
                let state = self.state(context);
                self.write(&state, *shard, level, keys, logged.unwrap_or(false))
            }
            Command::Read {
                shard,
                level,
                keys,
                page,
            } => {
                let state = self.state(context);
                self.read(&state, *shard, level, keys.as_deref(), *page)
            }
            Command::Move(number, to) => self.move_tablet(*number, *to),
            Command::Arrive => {
                self.arrived = Some(self.coordinator(0).state());
                String::new()
            }
            Command::FailSync => {
                self.machine.fail_sync();
                String::new()
            }
        })
    }
}
