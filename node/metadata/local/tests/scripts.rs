//! Runs `testscripts/`: the local store on a simulated disk that fills up, fails and loses power.

#![expect(
    clippy::unwrap_used,
    reason = "a failed assertion is the point of a test"
)]

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use backend_memory::{MemoryDisk, MemoryFactory};
use cql_mutation::{Partitions, ReadCommand};
use cql_types::{Seconds, WriteTime};
use goldenscript::{Context, Runner};
use node_cluster::{SystemTableCache, stored_tables};
use node_env::files::{Crash, Fault, SyncFault};
use node_env::spawn::SimSpawnOptions;
use node_env::{SimMachine, TaskGroup};
use node_local::{LocalFrame, LocalStore, LocalStoreError, LocalTable};
use node_storage::{LogOptions, SYNC_LOG_FRAMES, Storage, StorageOptions};
use system_tables::system;
use tokio::runtime::LocalRuntime;

#[test]
fn system_tables() {
    let runtime = node_env::simulation::runtime(1);
    let sim = runtime.block_on(async { SimMachine::new(1, SimSpawnOptions::default()) });
    let machine = Machine {
        disk: MemoryDisk::on(sim.files.disk()),
        sim,
        node: None,
    };
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/testscripts/system_tables");
    goldenscript::run(&mut Run { machine, runtime }, script).unwrap();
}

#[derive(goldenscript::Command)]
enum Command {
    /// Opens the store on what the disk has.
    Start,
    /// It dies; what was not synced is gone.
    Crash,
    /// The disk takes nothing more, or does again.
    Fill,
    Free,
    /// The next sync of a log fails.
    FailSync,

    /// Adds a row of the node's own to the next frame.
    Set(String, String),
    /// Adds a row that is too long for any frame.
    SetLong(String),
    /// Writes the frame.
    Keep,
    /// The node's own rows, as the store has them.
    Own,
}

struct Run {
    machine: Machine,
    runtime: LocalRuntime,
}

struct Machine {
    sim: SimMachine,
    disk: MemoryDisk,
    node: Option<Node>,
}

struct Node {
    store: LocalStore,
    frame: LocalFrame,
    _tasks: TaskGroup,
}

impl Machine {
    async fn start(&mut self) -> Node {
        let options = StorageOptions {
            log: LogOptions::with_segments(16 << 10),
            local_segment_bytes: 16 << 10,
            ..StorageOptions::new("/node", 1)
        };
        let factory = MemoryFactory::new(self.disk.clone());
        let storage = Storage::open(&self.sim.boot(), options, &factory).unwrap();
        let tasks = TaskGroup::new("storage");
        let (local, _) = storage.open_local().await.unwrap();
        tasks.spawn("local", local.run()).unwrap();
        let tables = stored_tables().map(|(space, table)| LocalTable {
            table: Arc::clone(table.schema()),
            space,
        });
        let (store, system_cache) = LocalStore::load(local, tables.collect()).await.unwrap();
        Node {
            store,
            frame: LocalFrame::on(&system_cache),
            _tasks: tasks,
        }
    }

    fn node(&mut self) -> &mut Node {
        self.node.as_mut().unwrap()
    }

    async fn run(&mut self, command: &Command) -> String {
        let files = &self.sim.files;
        match command {
            Command::Start => self.node = Some(self.start().await),
            Command::Crash => {
                self.node = None;
                self.sim.crash(Crash::Power { seed: 1 });
            }
            Command::Fill => files.set_quota(Some(files.used())),
            Command::Free => {
                files.set_quota(None);
                // Room is looked for twice a second.
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            Command::FailSync => {
                files.inject(Fault::Sync(Some(SYNC_LOG_FRAMES), SyncFault::Fail), 0);
            }
            Command::Set(name, value) => self.node().set(name, value),
            Command::SetLong(name) => self.node().set(name, &"x".repeat(20 << 10)),
            Command::Keep => return self.node().keep().await,
            Command::Own => return self.node().own().await,
        }
        String::new()
    }
}

impl Node {
    fn set(&mut self, name: &str, value: &str) {
        let key = system::scylla_local::Key {
            key: name.to_owned(),
        };
        let at = WriteTime(i64::try_from(self.frame.mutations().len()).unwrap() + 1);
        let row = system::scylla_local::set_value(&key, value, at);
        self.frame.write(row).unwrap();
    }

    async fn keep(&mut self) -> String {
        let admitted = self.store.wait_for_capacity(self.frame.bytes()).await;
        let written = match admitted {
            Ok(()) => self.store.write(&self.frame).await,
            refused => refused,
        };
        match written {
            Ok(()) => {
                self.frame = LocalFrame::on(self.frame.system_cache());
                "kept".to_owned()
            }
            Err(error @ LocalStoreError::Rejected(_)) => format!("nothing has changed: {error}"),
            Err(error) => format!("nobody knows: {error}"),
        }
    }

    async fn own(&self) -> String {
        let table = system::scylla_local::TABLE.schema();
        let everything = Partitions::Range {
            start: std::ops::Bound::Unbounded,
            end: std::ops::Bound::Unbounded,
        };
        let mut system_cache = SystemTableCache::default();
        let command = ReadCommand::all_of(table, everything, Seconds(0));
        self.store
            .read_into(&mut system_cache, command)
            .await
            .unwrap();
        let rows = system::scylla_local::scan(&system_cache).unwrap();
        let rows: BTreeMap<_, _> = rows
            .into_iter()
            .map(|(key, row)| (key.key, row.value))
            .collect();
        let mut out = format!("{} rows", rows.len());
        for (name, value) in rows {
            write!(out, "\n{name} = {value}").unwrap();
        }
        out
    }
}

impl Runner for Run {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
        Ok(self.runtime.block_on(self.machine.run(command)))
    }
}

/// On an overloaded machine, the thread that allocates the first segment may not run for many seconds.
#[test]
fn a_first_write_waits_for_a_log_that_is_not_ready() {
    node_env::simulation::runtime(1).block_on(async {
        let slow = Duration::from_secs(7)..Duration::from_secs(8);
        let spawn = SimSpawnOptions {
            foreground: slow.clone(),
            background: slow,
            ..SimSpawnOptions::default()
        };
        let sim = SimMachine::new(1, spawn);
        let mut machine = Machine {
            disk: MemoryDisk::on(sim.files.disk()),
            sim,
            node: None,
        };
        let mut node = machine.start().await;
        node.set("key", "value");
        assert_eq!(node.keep().await, "kept");
    });
}
