//! Runs `testscripts/cluster`: what several nodes do, and what they tell.

use std::error::Error;

use goldenscript::{Context, Runner};
use node_raft::Role;
use node_topology::member_id;
use rstest::rstest;
use system_tables::system;

use super::scripts::{create_keyspace, create_table, drop_table};
use super::world::{Disk, World, host};
use crate::request::ChangeKind;
use crate::rows::history;

#[rstest]
#[case::begin("begin")]
#[case::leaders("leaders")]
#[case::laggards("laggards")]
#[case::refused("refused")]
#[case::late_request("late_request")]
#[case::restored("restored")]
fn scenario(#[case] name: &str) {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/testscripts/cluster");
    let mut scenario = Scenario {
        world: World::new(1),
        saved: None,
    };
    goldenscript::run(&mut scenario, format!("{folder}/{name}")).unwrap();
}

#[derive(goldenscript::Command)]
enum Command {
    /// A node starts, a new one with an empty disk. The first founds the cluster, the others join it.
    Start {
        node: u64,
        /// Its clock is ahead by so many seconds.
        #[arg(key, optional)]
        ahead: i64,
        /// Entries that make a snapshot, from now on and for all.
        #[arg(key, optional)]
        entries: Option<u64>,
        /// Bytes of the largest frame, from now on and for all.
        #[arg(key, optional)]
        frame: Option<usize>,
    },
    /// A node is gone, with what is not on its disk.
    Crash(u64),
    /// Nobody hears a node, and it hears nobody.
    Isolate(u64),
    /// A node does nothing for so many tenths of a second, and then gets all its messages.
    Pause(u64, u64),
    /// Everybody hears everybody.
    Heal,
    /// Tenths of a second pass.
    Run(u64),
    /// Time passes until the tables that a node was given are half on its disk.
    Halfway(u64),
    /// A node is asked for a change, with a timeout in seconds.
    CreateKeyspace(u64, String),
    CreateTable(u64, String, Option<u64>),
    DropTable(u64, String),
    Barrier(u64, Option<u64>),
    StepDown(u64),
    /// Remembers the disk of a node.
    Save(u64),
    /// Gives it the disk that was remembered.
    Restore(u64),
    /// Every node that is up: its part in the cluster, and its tables.
    Nodes,
    /// What a node tells drivers of the others.
    Peers(u64),
    Truncate(u64, String),
}

struct Scenario {
    world: World,
    saved: Option<Disk>,
}

impl Scenario {
    fn nodes(&self) -> String {
        let lines = self.world.up().into_iter().map(|id| {
            let node = &self.world.nodes[&id];
            let group0 = node.group0.as_ref().unwrap();
            let role = match group0.status() {
                Some(status) if status.role == Role::Leader => "leads",
                Some(status)
                    if status
                        .members
                        .voters
                        .contains(&member_id(host(id)).unwrap()) =>
                {
                    "votes"
                }
                Some(_) => "learns",
                None => "waits",
            };
            let Some(state) = &node.state else {
                return format!("{id} starts");
            };
            let part = state.topology.nodes.get(&host(id));
            let part = part.map_or("unknown", |node| node.state.stored());
            let users = state
                .schema
                .tables()
                .filter(|table| !table.keyspace.starts_with("system"));
            let tables: Vec<String> = users
                .map(|table| format!("{}.{}", table.keyspace, table.name))
                .collect();
            let known = history::newest(&state.system_cache).unwrap().is_some();
            let tables = if known {
                tables.join(" ")
            } else {
                "no tables yet".to_owned()
            };
            format!("{id}: {part}, {role}: {tables}")
                .trim_end()
                .to_owned()
        });
        lines.collect::<Vec<_>>().join("\n")
    }
}

impl Runner for Scenario {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
        let world = &mut self.world;
        match command {
            Command::Start {
                node,
                ahead,
                entries,
                frame,
            } => {
                world.log_entries = entries.unwrap_or(world.log_entries);
                world.frame_max = frame.unwrap_or(world.frame_max);
                if world.nodes.contains_key(node) {
                    world.start(*node);
                } else {
                    world.add(*node, ahead * 1_000_000);
                }
            }
            Command::Crash(node) => world.crash(*node, u64::MAX / 2),
            Command::Isolate(node) => {
                for other in world.nodes.keys().copied().filter(|other| other != node) {
                    world.cut.extend([(*node, other), (other, *node)]);
                }
            }
            Command::Pause(node, tenths) => {
                let until = world.now + tenths * super::world::TICK;
                world.paused.insert(*node, until);
            }
            Command::Heal => world.cut.clear(),
            Command::Halfway(node) => {
                let half = (0..1_000).any(|_| {
                    world.step();
                    world.is_halfway(*node)
                });
                assert!(half, "they fit into one frame");
            }
            Command::Run(tenths) => world.run(tenths * super::world::TICK),
            Command::CreateKeyspace(node, name) => {
                world.change(*node, create_keyspace(name), 60).unwrap();
            }
            Command::CreateTable(node, name, timeout) => {
                let timeout = timeout.unwrap_or(60);
                world
                    .change(*node, create_table(name, "int"), timeout)
                    .unwrap();
            }
            Command::DropTable(node, name) => {
                world.change(*node, drop_table(name), 60).unwrap();
            }
            Command::Barrier(node, timeout) => {
                let timeout = timeout.unwrap_or(60);
                world.ask(*node, ChangeKind::Barrier, timeout).unwrap();
            }
            Command::StepDown(node) => {
                world.ask(*node, ChangeKind::StepDown, 60).unwrap();
            }
            Command::Save(node) => self.saved = Some(world.nodes[node].disk.clone()),
            Command::Restore(node) => {
                world.restore(*node, self.saved.clone().unwrap());
            }
            Command::Nodes => return Ok(self.nodes()),
            Command::Peers(node) => {
                let system_cache = &world.nodes[node].state.as_ref().unwrap().system_cache;
                let peers = system::peers::scan(&**system_cache)?.into_iter();
                let peers = peers.map(|(key, row)| {
                    let (rack, host) = (row.rack.unwrap(), row.host_id.unwrap());
                    format!("{}: {rack}, {host}", key.peer)
                });
                return Ok(peers.collect::<Vec<_>>().join("\n"));
            }
            Command::Truncate(node, name) => {
                let (keyspace, name) = name.split_once('.').unwrap();
                let state = world.nodes[node].state.as_ref().unwrap();
                let table = state.schema.table(keyspace, name).unwrap().id;
                world
                    .ask(*node, ChangeKind::Truncate(table, None), 60)
                    .unwrap();
            }
        }
        Ok(std::mem::take(&mut world.told).join("\n"))
    }
}
