//! Runs `testscripts/server`: a node starts, serves, stops and dies on a simulated machine.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cql_types::{Consistency, Token, Uuid, WriteTime};
use goldenscript::{Context, Runner};
use messina::boot::NodeOptions;
use messina_sim::machine::{Client, Machine, Node};
use messina_tests::client::{QueryResponse, one};
use messina_tests::render::{Outcome, render};
use node_coordinator::WriteKind;
use node_env::files::{Access, Crash, read_all};
use node_env::simulation::runtime;
use node_env::{Deadline, Files as _, SyncPoint};
use node_storage::LogId;
use rstest::rstest;
use system_tables::system::raft_groups;
use tokio::runtime::LocalRuntime;

#[rstest]
#[case::lives("lives")]
#[case::identity("identity")]
#[case::lost_definitions("lost_definitions")]
#[case::virtual_tables("virtual_tables")]
#[case::indexes("indexes")]
#[case::tablets("tablets")]
#[case::named_shards("named_shards")]
fn script(#[case] name: &str) {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/testscripts/server");
    goldenscript::run(&mut Operator::new(), format!("{folder}/{name}")).unwrap();
}

const LOGS: &str = "/node/log";

/// A node that has to end has done so by then.
const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(goldenscript::Command)]
enum Command {
    /// With options that stay for later starts.
    Start {
        #[arg(key, optional)]
        shards: Option<u32>,
        #[arg(key, optional)]
        cluster: Option<String>,
        #[arg(key, optional)]
        dc: Option<String>,
        #[arg(key, optional)]
        rack: Option<String>,
        #[arg(key, optional)]
        ignore_msb: Option<u8>,
        #[arg(key, optional)]
        port: Option<u16>,
        #[arg(key, optional)]
        without: Option<String>,
    },
    /// Lets the node do what it does in the background.
    Wait,
    /// As SIGTERM does.
    Stop,
    /// The process ends where it stands.
    Kill,
    /// The machine loses what was not synced.
    PowerOff,
    /// Runs a statement on a new connection, page by page if it says how many rows a page has.
    Query {
        text: String,
        #[arg(key, optional)]
        page: Option<i32>,
    },
    /// Gives the tablet of k.t with a token to another shard.
    MoveTablet { token: i64, from: u32, to: u32 },
    /// Writes an entry into the log of a group, for the tablets of some shard; says which shard has applied it.
    Append { shard: i16, group: u128, index: i64 },
    /// Opens some connections to a shard; they stay until the node ends.
    Connect { shard: usize, count: usize },
    /// Copies the log of the node's own tables as it is now.
    CopyLocalLog,
    /// Puts the copy in the place of the log: what came later is lost.
    LoseLocalLogSince,
    /// The logs that were set aside.
    LogsAside,
    /// The next sync of a commit log fails.
    FailSync,
    /// Why the node ends itself, in a while.
    Ended,
}

struct Operator {
    node: Option<Node>,
    machine: Machine,
    clients: Vec<Client>,
    runtime: LocalRuntime,
    /// Files of the log of the node's own tables, as they were.
    copied: Vec<(PathBuf, Vec<u8>)>,
}

impl Operator {
    fn new() -> Self {
        let runtime = runtime(1);
        Self {
            node: None,
            machine: runtime.block_on(async { Machine::new(1) }),
            clients: Vec::new(),
            runtime,
            copied: Vec::new(),
        }
    }

    fn crash(&mut self, how: Crash) {
        let crash = self.machine.crash(self.node.take(), how, 1);
        self.runtime.block_on(crash);
    }

    fn start(&mut self, options: NodeOptions) -> String {
        let shards = options.storage.shards;
        self.machine.options = options;
        match self.runtime.block_on(self.machine.boot(shards)) {
            Ok(node) => {
                self.node = Some(node);
                String::new()
            }
            Err(error) => {
                self.crash(Crash::Process);
                error.to_string()
            }
        }
    }

    /// The names of all files in the folder of the logs.
    fn logs(&self) -> Vec<String> {
        let entries = self.machine.sim.files.list(Path::new(LOGS)).unwrap();
        entries.into_iter().map(|entry| entry.name).collect()
    }

    fn append(&self, shard: i16, group: u128, index: i64) -> String {
        let node = self.node.as_ref().unwrap();
        let key = raft_groups::Key {
            shard,
            // The smallest ids of version 1.
            group_id: Uuid::from_u128(0x1000_8000_0000_0000_0000 | group),
        };
        let row = raft_groups::Row {
            index,
            data: Vec::new(),
            term: 1,
        };
        let rows = raft_groups::insert(&key, &row, WriteTime(1));
        let rows = rows.into_mutations().unwrap();
        let counts = || {
            node.shards.iter().map(|shard| {
                let counters = shard.replica.store().counters();
                counters.writes.get()
            })
        };
        let before: Vec<u64> = counts().collect();
        let coordinator = node.shards.first().unwrap().service.executor.coordinator();
        self.runtime.block_on(async {
            let written = coordinator.write(
                &coordinator.state(),
                rows,
                Consistency::One.into(),
                WriteKind::Unlogged,
            );
            let position = coordinator
                .await_write(written.unwrap(), Consistency::One.into())
                .await
                .unwrap();
            coordinator.durable_at(position).await.unwrap();
        });
        let changed = counts().zip(before).enumerate();
        let changed = changed.filter(|(_, (now, before))| now > before);
        let changed: Vec<String> = changed.map(|(shard, _)| shard.to_string()).collect();
        format!("written by shard {}", changed.join(" "))
    }

    fn query(&self, text: &str, page: Option<i32>) -> String {
        let Some(node) = &self.node else {
            return "the node is not running".to_owned();
        };
        let asked = async {
            let mut client = node.connect(0).await.unwrap();
            let mut pages = Vec::new();
            let mut state: Option<Vec<u8>> = None;
            loop {
                let mut parameters = one();
                parameters.page_size = page;
                parameters.paging_state = state.as_deref();
                match client.query_with(text, &parameters).await {
                    Ok(answer) => pages.push(answer),
                    Err(error) => return Outcome::Failed(error),
                }
                let rows = pages.last().and_then(QueryResponse::rows);
                state = rows.and_then(|rows| rows.metadata.paging_state.clone());
                if state.is_none() {
                    return Outcome::Pages(pages);
                }
            }
        };
        render(&self.runtime.block_on(asked), "\0").join("\n")
    }
}

impl Runner for Operator {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
        match command {
            Command::Start {
                shards,
                cluster,
                dc,
                rack,
                ignore_msb,
                port,
                without,
            } => {
                let mut options = self.machine.options.clone();
                let who = &mut options.identity;
                for (option, value) in [
                    (&mut who.cluster_name, cluster),
                    (&mut who.data_center, dc),
                    (&mut who.rack, rack),
                ] {
                    if let Some(value) = value {
                        option.clone_from(value);
                    }
                }
                who.ignore_msb = ignore_msb.unwrap_or(who.ignore_msb);
                who.native_port = port.unwrap_or(who.native_port);
                options.storage.shards = shards.unwrap_or(options.storage.shards);
                let without = without.iter().flat_map(|names| names.split(' '));
                options.storage.start_without =
                    without.map(|name| LogId::parse(name).unwrap()).collect();
                return Ok(self.start(options));
            }
            Command::Stop => {
                let node = self.node.take().unwrap();
                self.runtime.block_on(node.stop());
            }
            Command::Wait => self
                .runtime
                .block_on(async { tokio::time::sleep(Duration::from_millis(100)).await }),
            Command::Kill => self.crash(Crash::Process),
            Command::PowerOff => self.crash(Crash::Power { seed: 1 }),
            Command::Query { text, page } => return Ok(self.query(text, *page)),
            Command::MoveTablet { token, from, to } => {
                let node = self.node.as_ref().unwrap();
                let moving = node.move_tablet(Token(*token), *from, *to);
                let moved = self.runtime.block_on(moving);
                return Ok(moved.map_or_else(|error| error.to_string(), |()| "moved".to_owned()));
            }
            Command::Append {
                shard,
                group,
                index,
            } => return Ok(self.append(*shard, *group, *index)),
            Command::Connect { shard, count } => {
                let node = self.node.as_ref().unwrap();
                let clients = self.runtime.block_on(async {
                    let mut clients = Vec::new();
                    for _ in 0..*count {
                        clients.push(node.connect(*shard).await.unwrap());
                    }
                    clients
                });
                self.clients.extend(clients);
            }
            Command::CopyLocalLog => {
                let files = &self.machine.sim.files;
                let paths = self
                    .logs()
                    .into_iter()
                    .filter(|name| name.contains("-local-"));
                let copy = paths.map(|name| {
                    let path = Path::new(LOGS).join(name);
                    let file = files.open(&path, Access::Read).unwrap();
                    let bytes = read_all(&*file, 1 << 30).unwrap();
                    (path, bytes)
                });
                self.copied = copy.collect();
            }
            Command::LoseLocalLogSince => {
                for (path, bytes) in &self.copied {
                    let file = self
                        .machine
                        .sim
                        .files
                        .open(path, Access::ReadWrite)
                        .unwrap();
                    file.write_at(0, bytes).unwrap();
                    file.sync_data(SyncPoint("test")).unwrap();
                }
            }
            Command::LogsAside => {
                let mut names = self.logs();
                names.retain(|name| name.ends_with(".damaged"));
                return Ok(names.join("\n"));
            }
            Command::FailSync => self.machine.fail_sync(),
            Command::Ended => {
                let node = self.node.as_ref().unwrap();
                let _ = self.runtime.block_on(async {
                    let deadline = Deadline::after(TIMEOUT);
                    deadline.run(node.shared.env.fail_stop.ended()).await
                });
                return Ok(node
                    .shared
                    .env
                    .fail_stop
                    .reason()
                    .unwrap_or("it runs")
                    .to_owned());
            }
        }
        Ok(String::new())
    }
}
