//! The machines of a story, which start their nodes again whenever those die, and what must hold of every state.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_protocol::{OutgoingParameters, Version};
use cql_types::{Consistency, Uuid, timeuuid_micros};
use messina::boot::NodeShared;
use messina_tests::client::{ClientError, Connection, SUPERUSER};
use messina_tests::machine::{Client, Machine, Node};
use node_cluster::ClusterState;
use node_env::files::Crash;
use node_env::{Clock as _, Deadline, Pause, Rng as _, SeededRng, SimClock, SimFiles, TaskGroup};
use node_rpc::simulation::{SimLink, SimNetwork};
use system_tables::system::group0_history;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

/// Whatever takes longer hangs: three rounds of the batch log, and a little.
const PATIENCE: Duration = Duration::from_secs(200);

/// A machine, as faults and clients reach it.
pub(crate) struct Host {
    pub(crate) address: IpAddr,
    pub(crate) files: SimFiles,
    pub(crate) clock: Arc<SimClock>,
    pub(crate) stall: Pause,
    pub(crate) pause: Pause,
    /// When it was killed, or its disk began to fail.
    pub(crate) deaths: RefCell<Vec<Instant>>,
    /// Until its next life, the node may end by itself.
    is_doomed: Cell<bool>,
    killed: Notify,
    node: RefCell<Option<Node>>,
    /// The version of the topology and the fence that it has had.
    versions: Cell<(i64, i64)>,
}

pub(crate) struct World {
    pub(crate) network: SimNetwork,
    pub(crate) hosts: Vec<Host>,
    pub(crate) answers: Cell<u64>,
    /// Of the agreed tables, by the id of their state.
    digests: RefCell<BTreeMap<Uuid, u128>>,
    /// The term of each committed entry of the Raft log, by its index.
    committed: RefCell<BTreeMap<i64, i64>>,
}

pub(crate) fn some_time(chance: &mut SeededRng, most_millis: u64) -> Duration {
    Duration::from_millis(chance.between(1, most_millis))
}

pub(crate) async fn until(what: &str, every: Duration, holds: impl AsyncFn() -> bool) {
    let deadline = Deadline::after(PATIENCE);
    while !holds().await {
        assert!(!deadline.has_passed(), "it never comes true that {what}");
        sleep(every).await;
    }
}

/// The cells of an answer that are not null, row after row.
pub(crate) type Cells = Vec<Vec<u8>>;

pub(crate) fn ints<T: FromIterator<i32>>(cells: Cells) -> T {
    cells
        .into_iter()
        .map(|cell| i32::from_be_bytes(cell.try_into().unwrap()))
        .collect()
}

impl Host {
    /// `None` unless it serves.
    pub(crate) fn shared(&self) -> Option<NodeShared> {
        Some(self.node.borrow().as_ref()?.shared.clone())
    }

    /// A new connection, of a role whose password is its name if there are logins.
    pub(crate) async fn log_in(&self, shard: usize, role: &str) -> Result<Client, ClientError> {
        let pipe = self
            .pause
            .clone()
            .scope(async { Some(self.node.borrow().as_ref()?.pipe(shard, 64 << 10)) })
            .await;
        // A node that is down is a connection without another end.
        Connection::start(
            pipe.unwrap_or_else(|| tokio::io::duplex(1).0),
            Version::V4,
            None,
        )
        .await?
        .log_in(role, role)
        .await
    }

    pub(crate) fn doom(&self) {
        self.is_doomed.set(true);
        self.deaths.borrow_mut().push(Instant::now());
    }

    /// Also while it starts.
    pub(crate) fn kill(&self) {
        self.doom();
        self.killed.notify_waiters();
    }
}

impl World {
    /// All nodes start at once.
    pub(crate) fn start(
        seed: u64,
        nodes: u8,
        set_up: impl Fn(Machine) -> Machine,
        tasks: &TaskGroup,
    ) -> Rc<Self> {
        let chance = SeededRng::new(seed);
        let network = SimNetwork::new(chance.fork("network"));
        let machines = (1..=nodes).map(|number| Machine::in_network(&network, number, seed));
        let machines = Vec::from_iter(machines.map(set_up));
        let hosts = machines.iter().map(|machine| Host {
            address: machine.options.identity.listen_address,
            files: machine.sim.files.clone(),
            clock: Arc::clone(&machine.sim.clock),
            stall: machine.stall.clone(),
            pause: Pause::default(),
            deaths: RefCell::default(),
            is_doomed: Cell::new(false),
            killed: Notify::new(),
            node: RefCell::default(),
            versions: Cell::default(),
        });
        let world = Rc::new(Self {
            network,
            hosts: hosts.collect(),
            answers: Cell::new(0),
            digests: RefCell::default(),
            committed: RefCell::default(),
        });
        for (number, machine) in machines.into_iter().enumerate() {
            let (world, chance) = (Rc::clone(&world), chance.fork(&format!("machine {number}")));
            tasks
                .spawn("machine", async move {
                    world.keep_running(number, machine, chance).await
                })
                .unwrap();
        }
        world
    }

    async fn keep_running(&self, number: usize, mut machine: Machine, mut chance: SeededRng) {
        let host = &self.hosts[number];
        machine.options.group0.timeouts.change = Duration::from_secs(5);
        machine.options.group0.timeouts.truncate = Duration::from_secs(5);
        // Parts of a few bytes take long, and the stories of one node have them.
        if !chance.one_in(8) {
            machine.options.storage.part_bytes = node_storage::PART_BYTES;
        }
        let mut is_cut_short = false;
        loop {
            // Faults of the disk were meant for the life before.
            host.files.crash(Crash::Process);
            if is_cut_short {
                host.files.go_down_after(chance.below(50));
            }
            host.is_doomed.set(is_cut_short);
            let shards = 1 + u32::from(chance.one_in(3));
            tokio::select! {
                biased;
                () = host.killed.notified() => {}
                () = sleep(Duration::from_secs(2)), if is_cut_short => host.doom(),
                why = self.live(host, &mut machine, shards) => {
                    // One that founds or joins waits for no longer than a change may take.
                    let gave_up = host.shared().is_none() && why.contains("] timed out");
                    assert!(host.is_doomed.get() || gave_up, "node {number} ends: {why}");
                    host.doom();
                }
            }
            tracing::info!(number, "a node dies");
            let seed = chance.next_u64();
            machine
                .crash(
                    host.node.take(),
                    if chance.one_in(2) {
                        Crash::Process
                    } else {
                        Crash::Power { seed }
                    },
                    seed,
                )
                .await;
            let longest = if chance.one_in(2) { 20 } else { 6_000 };
            sleep(some_time(&mut chance, longest)).await;
            is_cut_short = chance.one_in(4);
        }
    }

    /// One life of a node; gives why it has ended by itself.
    async fn live(&self, host: &Host, machine: &mut Machine, shards: u32) -> String {
        let node = match host.pause.clone().scope(machine.boot(shards)).await {
            Ok(node) => node,
            Err(error) => return error.to_string(),
        };
        let (mut states, env) = (node.shared.published.subscribe(), node.shared.env.clone());
        host.node.replace(Some(node));
        assert!(
            env.clock.newest_time().0 < host.clock.wall_micros() + 60_000_000,
            "{} writes in the future",
            host.address
        );
        loop {
            self.check(host, states.load());
            tokio::select! {
                biased;
                () = env.fail_stop.ended() => return env.fail_stop.reason().unwrap().to_owned(),
                _ = states.changed() => {}
            }
        }
    }

    fn check(&self, host: &Host, state: &ClusterState) {
        for (index, term) in node_group0::committed_terms(&state.system_cache).unwrap() {
            let known = *self.committed.borrow_mut().entry(index).or_insert(term);
            assert_eq!(
                known, term,
                "{} has committed index {index} with another term",
                host.address
            );
        }
        let history = group0_history::scan(&*state.system_cache).unwrap();
        let ids = history
            .iter()
            .flat_map(|all| &all.rows)
            .map(|row| row.state_id);
        let newest = ids
            .max_by_key(timeuuid_micros)
            .unwrap_or_else(|| panic!("{} serves without the agreed tables", host.address));
        let digest = state.system_cache.group0_part().digest();
        assert_eq!(
            *self.digests.borrow_mut().entry(newest).or_insert(digest),
            digest,
            "{} has other tables in state {newest}",
            host.address
        );
        let now = (state.topology.version, state.topology.fence_version);
        let before = host.versions.replace(now);
        assert!(
            before.0 <= now.0 && before.1 <= now.1,
            "{} goes back from {before:?} to {now:?}",
            host.address
        );
    }

    /// Runs a statement on a new connection.
    pub(crate) async fn ask(
        &self,
        node: usize,
        level: Consistency,
        statement: &str,
    ) -> Result<Cells, ClientError> {
        let (host, shard) = (&self.hosts[node], statement.bytes().map(usize::from).sum());
        let asking = async {
            let mut client = host.log_in(shard, SUPERUSER).await?;
            client
                .query_with(statement, &OutgoingParameters::new(level))
                .await
        };
        tracing::info!(node, %level, "{statement:.100} ...");
        let answer = Deadline::after(PATIENCE)
            .run(asking)
            .await
            .unwrap_or_else(|_| panic!("node {node} hangs at {statement:.100}"));
        let answer = answer.map(|answer| answer.cells().into_iter().flatten().flatten().collect());
        tracing::info!(node, answer = ?answer.as_ref().map_err(ToString::to_string), "{statement:.100}");
        self.answers
            .set(self.answers.get() + u64::from(answer.is_ok()));
        answer
    }

    /// What each node answers at ONE: its own rows, where it is a replica.
    pub(crate) async fn ask_each(&self, statement: &str) -> Vec<Cells> {
        let mut answers = Vec::new();
        for node in 0..self.hosts.len() {
            answers.push(self.ask(node, Consistency::One, statement).await.unwrap());
        }
        answers
    }

    pub(crate) fn all_serve(&self) -> bool {
        self.hosts.iter().all(|host| {
            !host.is_doomed.get()
                && host
                    .shared()
                    .is_some_and(|node| node.down.load().is_empty())
        })
    }

    /// Gives each way between two nodes what `way` says of their numbers, if anything.
    pub(crate) fn set_ways(&self, way: impl Fn(usize, usize) -> Option<SimLink>) {
        for (from, sender) in self.hosts.iter().enumerate() {
            for (to, receiver) in self.hosts.iter().enumerate() {
                if let Some(way) = way(from, to) {
                    self.network.set_link(sender.address, receiver.address, way);
                }
            }
        }
    }

    /// Waits until nothing is left to do; then all must show one schema.
    pub(crate) async fn settle(&self) {
        let second = Duration::from_secs(1);
        // Pauses end, and connections that are stuck are given up.
        sleep(5 * second).await;
        until("all are back", second, async || self.all_serve()).await;
        sleep(3 * second).await;
        for node in self.hosts.iter().filter_map(Host::shared) {
            node.group0.read_barrier(60 * second).await.unwrap();
            until("requests are done", second, async || {
                node.published.load().topology.requests.is_empty()
            })
            .await;
        }
        for table in ["batchlog_v2", "messina_hints"] {
            let select = format!("SELECT shard FROM system.{table}");
            until(&format!("{table} is empty"), 10 * second, async || {
                self.ask_each(&select).await.concat().is_empty()
            })
            .await;
        }
        // Peers are shown with what their last heartbeat has said.
        until("all show one version of the schema", second, async || {
            let mut versions = Vec::new();
            for table in ["local", "peers"] {
                let select = format!("SELECT schema_version FROM system.{table}");
                versions.extend(self.ask_each(&select).await.concat());
            }
            versions == vec![versions[0].clone(); self.hosts.len().pow(2)]
        })
        .await;
    }
}

/// Whether an agreed change that has failed may be made all the same: a node is taken at its word.
pub(crate) fn may_be_made(error: &ClientError) -> bool {
    error.code().is_none() || error.to_string().contains("the change may")
}
