//! A simulated machine and the node that runs on it: files, engine, clock, shards and clients, all in one thread.
//!
//! The runtime must be a local one whose time is paused.
#![expect(
    clippy::missing_panics_doc,
    reason = "a test stops at the first surprise"
)]

use std::cell::Cell;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use backend::Factory;
use backend_memory::{EngineKind, MemoryDisk};
use cql_protocol::Version;
use cql_types::{HostId, ShardId, Token};
use messina::boot::{
    BalancerOptions, BootError, Control, Identity, NodeOptions, NodeShared, Shard, Transport, boot,
};
use messina_tests::client::{ClientError, Connection, SUPERUSER, cheap_hash};
use node_api::{AdminError, TabletMove};
use node_config::{Authenticator, Authorizer, Config, Host, Secret, Seed, Seeds};
use node_coordinator::{CoordinatorOptions, HintOptions, LargeResponses};
use node_env::files::{Crash, Fault, SyncFault};
use node_env::spawn::SimSpawnOptions;
use node_env::{
    Clock as _, Deadline, FastPaths, InjectedBugs, Injections, Keyring, Pause, SeededRng,
    ShardScope, SimFiles, SimMachine, TaskGroup,
};
use node_group0::{ChangeTimeouts, Group0Options, LogRetention, RelayOptions};
use node_query::{QueryLimits, QueryOptions};
use node_rpc::simulation::SimNetwork;
use node_storage::{
    LogOptions, PART_BYTES, SYNC_LOG_FRAMES, ShardStore, StorageError, StorageOptions,
};
use tokio::io::DuplexStream;

use crate::engines::Engines;
use crate::fault_injection::{FaultInjectingFactory, FaultPlan};

/// A client's end of a connection.
pub type Client = Connection<DuplexStream>;

/// A machine: what survives a crash, more or less.
pub struct Machine {
    /// Clock, RNG and files.
    pub sim: SimMachine,
    /// The machine's nodes run this engine, which is `sstable` unless `MESSINA_SIM_ENGINE` names another.
    pub engine: EngineKind,
    /// The engine's view of the disk that also has the files of `sim`. Replace both with [`Machine::set_disk`].
    pub disk: MemoryDisk,
    /// With a keyring, its nodes encrypt their files.
    pub keyring: Option<Arc<Keyring>>,
    /// What the engine makes of its calls, if it is a fault-injecting one.
    pub fault_plan: Option<Arc<FaultPlan>>,
    /// How long a wall clock that has jumped must keep to its new time until its nodes follow it.
    pub clock_jump_timeout: Duration,
    /// Whether a start finishes logged batches, as it must.
    pub finishes_batches: bool,
    /// What its nodes are started with.
    pub options: NodeOptions,
    /// What connects it with others; alone there if it is not replaced.
    pub network: SimNetwork,
    /// Makes its disk hang.
    pub stall: Pause,
    /// A rule that its nodes do not keep.
    pub bugs: InjectedBugs,
    /// Whether its nodes take their fast paths.
    pub fast_paths: FastPaths,
    /// Those of its next node, which can be set before that has started.
    pub injections: Injections,
}

/// A node on it: what does not.
pub struct Node {
    /// Its shards.
    pub shards: Vec<Shard>,
    /// What they share.
    pub shared: NodeShared,
    /// The store of its own tables.
    pub local: ShardStore,
    control: Rc<TaskGroup>,
    connections: TaskGroup,
    /// The port that the last client came from.
    last_port: Cell<u16>,
}

fn options(seed: u64) -> NodeOptions {
    let address = IpAddr::V4(Ipv4Addr::LOCALHOST);
    let machine = node_config::Machine {
        processors: 1,
        memory: node_config::Bytes(1 << 30),
    };
    NodeOptions {
        backup_stores: None,
        startup: Default::default(),
        config: Config::with(machine, |options| options.auto_snapshot = false).unwrap(),
        identity: Identity {
            cluster_name: "simulated".to_owned(),
            data_center: "datacenter1".to_owned(),
            rack: "rack1".to_owned(),
            listen_address: address,
            storage_port: 7000,
            rpc_address: address,
            native_port: 9042,
            ignore_msb: 12,
            join: Default::default(),
        },
        storage: StorageOptions {
            log_directory: PathBuf::from("/node/log"),
            memtable_bytes: 256 << 10,
            cache_bytes: 1 << 20,
            log: LogOptions::with_segments(64 << 10),
            local_segment_bytes: 64 << 10,
            // With parts of a few bytes most rows are large.
            part_bytes: match seed % 4 {
                0 => 9,
                2 => 60,
                _ => PART_BYTES,
            },
            ..StorageOptions::new("/node", 1)
        },
        group0: Group0Options {
            timeouts: ChangeTimeouts {
                change: Duration::from_secs(20),
                truncate: Duration::from_secs(20),
            },
            // Short, so that some changes also shorten the log.
            log_retention: LogRetention {
                snapshot_entries: 3 + seed % 5,
                trailing_entries: seed % 3,
                ..LogRetention::default()
            },
            schema_max: usize::MAX,
            holds_upgrade: false,
            consistent_cluster_management: true,
            relaying: RelayOptions::default(),
        },
        coordinator: CoordinatorOptions {
            counter_timeout: Duration::from_secs(5),
            cas_contention_timeout: Duration::from_secs(1),
            write_timeout: Duration::from_secs(2),
            read_timeout: Duration::from_secs(5),
            range_timeout: Duration::from_secs(10),
            read_bytes: 4 << 20,
            replays_per_cleanup: 1,
            hints: HintOptions::default(),
        },
        large_responses: LargeResponses::new(1, 64 << 20),
        // Self-healing would take the replicas of a node that a scenario keeps down.
        balancing: BalancerOptions {
            healing_delay_s: Some(0),
            ..BalancerOptions::default()
        },
        query: QueryOptions {
            policy: Default::default(),
            snitch: "SimpleSnitch".to_owned(),
            limits: QueryLimits::default(),
            statement_bytes: 1 << 20,
            code_bytes: 4 << 20,
            frame_bytes: 1 << 20,
            request_bytes: 4 << 20,
            shard_awareness: None,
            offers_extensions: true,
        },
    }
}

impl Machine {
    /// A machine with an empty disk.
    pub fn new(seed: u64) -> Self {
        let delays = SimSpawnOptions {
            foreground: Duration::from_micros(10)..Duration::from_micros(500),
            background: Duration::from_micros(20)..Duration::from_micros(2_000),
            ..SimSpawnOptions::default()
        };
        Self::with_delays(seed, delays)
    }

    /// As [`Machine::new`], with threads that are so slow.
    pub fn with_delays(seed: u64, delays: SimSpawnOptions) -> Self {
        let (stall, sim) = (delays.stall.clone(), SimMachine::new(seed, delays));
        Self {
            stall,
            bugs: InjectedBugs::NONE,
            fast_paths: FastPaths::ENABLED,
            injections: Injections::new(),
            disk: MemoryDisk::on(sim.files.disk()),
            sim,
            engine: EngineKind::from_env().unwrap_or(EngineKind::Sstable),
            keyring: None,
            fault_plan: None,
            clock_jump_timeout: Duration::from_secs(600),
            finishes_batches: true,
            options: options(seed),
            network: SimNetwork::new(SeededRng::new(seed)),
        }
    }

    /// One of several machines on a network, with an address of its own; the first is number 1, and the seed of the others.
    pub fn in_network(network: &SimNetwork, number: u8, seed: u64) -> Self {
        let seed = seed.wrapping_mul(256).wrapping_add(number.into());
        Self::at_address(network, IpAddr::V4(Ipv4Addr::new(127, 0, 0, number)), seed)
    }

    /// As [`Machine::in_network`], for more machines than a byte numbers. Each needs a seed of its own.
    pub fn at_address(network: &SimNetwork, address: IpAddr, seed: u64) -> Self {
        let mut machine = Self::new(seed);
        machine.network = network.clone();
        // The tablets of a table on five nodes must fit into a command.
        machine.options.storage.local_segment_bytes = 256 << 10;
        machine.options.identity.listen_address = address;
        machine.options.identity.rpc_address = address;
        let size = node_config::Machine {
            processors: 1,
            memory: node_config::Bytes(1 << 30),
        };
        let config = Config::with(size, |options| {
            options.auto_snapshot = false;
            options.listen_address = Host::Address(address);
            options.rpc_address = Host::Address(address);
            // It would hide what a scenario expects of hints and read repair.
            options.auto_repair_enabled = false;
            options.self_healing_delay_in_s = Some(0);
            options.seeds = Seeds(vec![Seed {
                host: Host::Address(Ipv4Addr::LOCALHOST.into()),
                port: None,
            }]);
        });
        machine.options.config = config.unwrap();
        machine
    }

    /// Its node joins the running cluster of these nodes, whose clocks show this time.
    #[must_use]
    pub fn joining(mut self, seeds: impl IntoIterator<Item = IpAddr>, wall_micros: i64) -> Self {
        let seeds = seeds.into_iter().map(|address| Seed {
            host: Host::Address(address),
            port: None,
        });
        self.options.config.options.seeds = Seeds(seeds.collect());
        let clock = &self.sim.clock;
        clock.jump_wall_micros(wall_micros - clock.wall_micros());
        self
    }

    /// Chooses the engine by the last byte of the node's address, which is its number in the network.
    pub fn choose_engine(&mut self, engines: Engines) {
        let number = match self.options.identity.listen_address {
            IpAddr::V4(address) => address.octets()[3],
            IpAddr::V6(address) => address.octets()[15],
        };
        self.engine = engines.of_node(number);
    }

    /// In a third of the seeds, its nodes encrypt their files, if the chosen engine can.
    pub fn choose_keyring(&mut self, seed: u64) {
        if seed % 3 == 2 && self.engine == EngineKind::Sstable {
            self.keyring = Some(Arc::new(Keyring::seeded(seed)));
        }
    }

    /// In a quarter of the seeds, a cluster of four or more nodes has relays, as a large one does.
    pub fn choose_relays(&mut self, seed: u64) {
        if seed % 4 == 3 {
            self.options.group0.relaying = RelayOptions {
                direct_nodes_max: 3,
                voters: 1 + usize::from(seed % 8 == 7),
            };
        }
    }

    /// Gives it another disk with all its files, such as a [copy](MemoryDisk::copy) of a machine's.
    pub fn set_disk(&mut self, disk: MemoryDisk) {
        self.sim.files = SimFiles::on(disk.sim_disk());
        self.disk = disk;
    }

    /// Its node asks for so many tokens.
    pub fn set_num_tokens(&mut self, count: u32) {
        self.options.identity.join.num_tokens = count;
    }

    /// Its node takes the place of a dead one.
    pub fn set_replaced(&mut self, dead: HostId) {
        self.options.identity.join.replace = Some(dead.to_string());
    }

    /// Its nodes have this `node_name`.
    pub fn set_name(&mut self, name: &str) {
        let join = &mut self.options.identity.join;
        (join.name, join.waits) = (Some(name.to_owned()), true);
    }

    /// Its nodes ask for passwords, and check permissions.
    #[must_use]
    pub fn with_logins(mut self) -> Self {
        let options = &mut self.options.config.options;
        (options.authenticator, options.authorizer) =
            (Authenticator::Password, Authorizer::Cassandra);
        options.auth_superuser_salted_password = Some(Secret(cheap_hash(SUPERUSER)));
        self.options.query.policy = messina::policy(options);
        self
    }

    /// Starts a node with that many shards.
    ///
    /// # Errors
    /// As a real one.
    ///
    /// # Cancel safety
    /// None: crash the machine.
    pub async fn boot(&mut self, shards: u32) -> Result<Node, BootError> {
        let honest = self.engine.factory(&self.disk);
        let factory: Box<dyn Factory> = match &self.fault_plan {
            None => honest,
            Some(fault_plan) => Box::new(FaultInjectingFactory {
                inner: honest,
                fault_plan: Arc::clone(fault_plan),
            }),
        };
        self.boot_on(shards, &*factory).await
    }

    /// As [`Machine::boot`], with another engine, whose files a crash does not touch.
    ///
    /// # Errors
    /// As [`Machine::boot`].
    ///
    /// # Cancel safety
    /// None: crash the machine.
    pub async fn boot_on(&mut self, shards: u32, factory: &dyn Factory) -> Result<Node, BootError> {
        let has_one_disk = self.disk.sim_disk().is_same(self.sim.files.disk());
        assert!(has_one_disk, "replace a machine's disk with `set_disk`");
        let mut env = self.sim.boot();
        env.bugs = self.bugs;
        env.keyring.clone_from(&self.keyring);
        env.fast_paths = self.fast_paths;
        env.injections = std::mem::take(&mut self.injections);
        env.clock.set_jump_timeout(self.clock_jump_timeout);
        let mut options = self.options.clone();
        options.storage.shards = shards;
        let place = self.network.at(options.identity.listen_address);
        let transport = Transport {
            listener: Some(Box::new(place.listen(options.identity.storage_port))),
            network: Arc::new(place),
        };
        // The simulated `sstable` comes first, so that pieces are read on the simulated disk.
        let mut engines = messina::engines();
        engines.insert(0, EngineKind::Sstable.factory(&self.disk));
        // Unoptimised, each caller would copy this large future on its stack.
        let (control, seeds) =
            Box::pin(boot(env, options, factory, engines.into(), transport)).await?;
        let Control {
            shared,
            running,
            tasks,
        } = control;
        let mut shards = Vec::new();
        for seed in seeds {
            shards.push(ShardScope::new(&shared.env.fail_stop).call(|| seed.start())?);
        }
        if self.finishes_batches {
            for shard in &shards {
                shard.replay_batchlog().await;
            }
        }
        let local = running.store().store().clone();
        let stop = tasks.stop_token();
        tasks
            .spawn("group 0", async move {
                stop.run_until_cancelled_owned(running.run()).await;
            })
            .unwrap();
        Ok(Node {
            shards,
            shared,
            local,
            control: tasks,
            connections: TaskGroup::new("connections"),
            last_port: Cell::new(40_000),
        })
    }

    /// The next sync of a commit log fails.
    pub fn fail_sync(&self) {
        let fails = Fault::Sync(Some(SYNC_LOG_FRAMES), SyncFault::Fail);
        self.sim.files.inject(fails, 0);
    }

    /// The node, if there is one, dies where it stands.
    ///
    /// # Cancel safety
    /// None: crash it again.
    pub async fn crash(&mut self, node: Option<Node>, how: Crash, _engine_seed: u64) {
        self.sim.crash(how);
        let Some(node) = node else { return };
        drop(node.connections);
        for shard in &node.shards {
            shard.tasks.close(Deadline::after(Duration::ZERO)).await;
        }
        node.control.close(Deadline::after(Duration::ZERO)).await;
    }
}

impl Node {
    /// A new connection to a shard.
    ///
    /// # Errors
    /// The node refuses it.
    ///
    /// # Cancel safety
    /// Cancelling closes the connection.
    pub async fn connect(&self, shard: usize) -> Result<Client, ClientError> {
        self.log_in(shard, SUPERUSER).await
    }

    /// The same as a role whose password is its name, if there are logins.
    ///
    /// # Errors
    /// The node refuses it.
    ///
    /// # Cancel safety
    /// Cancelling closes the connection.
    pub async fn log_in(&self, shard: usize, role: &str) -> Result<Client, ClientError> {
        Connection::start(self.pipe(shard, 64 << 10), Version::V4, None)
            .await?
            .log_in(role, role)
            .await
    }

    /// The client's end of a new connection that takes so many bytes without waiting.
    #[must_use]
    pub fn pipe(&self, shard: usize, bytes: usize) -> DuplexStream {
        let (ours, theirs) = tokio::io::duplex(bytes);
        if self.shared.closes_clients.is_cancelled() {
            return ours;
        }
        let service = Rc::clone(&self.shards[shard % self.shards.len()].service);
        let stop = self.connections.stop_token();
        let port = self.last_port.get().wrapping_add(1);
        self.last_port.set(port);
        let client = (Ipv4Addr::LOCALHOST, port).into();
        let serving = async move {
            node_query::serve(theirs, client, None, service, stop).await;
        };
        ShardScope::new(&self.shared.env.fail_stop)
            .call(|| self.connections.spawn("connection", serving))
            .unwrap();
        ours
    }

    /// Gives a tablet of `k.t` to another shard, as an operator does, and waits until that serves it.
    ///
    /// # Errors
    /// As [`messina::move_tablet`].
    ///
    /// # Cancel safety
    /// The tablet may move all the same.
    pub async fn move_tablet(&self, token: Token, from: u32, to: u32) -> Result<(), AdminError> {
        let host = self.shared.published.load().local.host_id;
        let wanted = TabletMove {
            keyspace: "k".to_owned(),
            table: "t".to_owned(),
            token,
            from: (host, ShardId(from)),
            to: (host, ShardId(to)),
        };
        messina::move_tablet(&self.shared, &wanted).await
    }

    /// Flushes all shards, and purges the tombstones that are due. The future does not borrow the node, which may die meanwhile.
    pub fn purge(&self) -> impl Future<Output = Result<(), StorageError>> + use<> {
        let stores = Vec::from_iter(
            self.shards
                .iter()
                .map(|shard| shard.replica.store().clone()),
        );
        let storage = self.shared.storage.clone();
        async move {
            for store in stores {
                store.flush().await?;
            }
            storage.compact().await?;
            storage.purge_tombstones().await
        }
    }

    /// Stops the node as SIGTERM does.
    ///
    /// # Cancel safety
    /// None: crash the machine.
    pub async fn stop(self) {
        let wait_max = || Deadline::after(Duration::from_secs(10));
        assert_eq!(self.connections.close(wait_max()).await, [""; 0]);
        for shard in &self.shards {
            shard.replica.store().close(wait_max()).await.unwrap();
            assert_eq!(shard.tasks.close(wait_max()).await, [""; 0]);
        }
        self.shared.unsynced_file.remove();
        self.local.close(wait_max()).await.unwrap();
        assert_eq!(self.control.close(wait_max()).await, [""; 0]);
        self.shared.storage.close(wait_max()).await.unwrap();
    }

    /// The first panic of any of its tasks.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn panicked(&self) -> Option<String> {
        let groups = self
            .shards
            .iter()
            .map(|shard| &*shard.tasks)
            .chain([&*self.control, &self.connections]);
        for group in groups {
            let panic = tokio::time::timeout(Duration::ZERO, group.panicked()).await;
            if let Ok(panic) = panic {
                return Some(format!("{}: {}", panic.task, panic.text));
            }
        }
        None
    }
}
