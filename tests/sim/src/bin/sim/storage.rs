//! One node whose rows are spread over many SSTables: operands, splits, partial compactions, purges
//! and whole-file expiry, beside crashes, tablet moves, index builds and changes of `smp`.
//!
//! Every read must equal a model that purges nothing.

mod client;
mod model;

use std::time::Duration;

use backend_memory::{EngineKind, Fault, Operation};
use cql_types::{ShardId, WriteTime};
use messina_sim::machine::{Client, Machine, Node};
use messina_sim::tablets::tablets;
use messina_tests::client::ClientError;
use node_env::files::Crash;
use node_env::spawn::SimSpawnOptions;
use node_env::{Rng as _, SeededRng, TaskGroup};
use tokio::time::{sleep, timeout};

use crate::damage::disk::{Disk, Reach};
use crate::scenario::{ScenarioConfig, catch_violation};
use crate::world::{Counts, STATEMENTS, TIMEOUT, random_duration};
use crate::{damage, nodetool, remedies};
use client::{Checker, GRACE_S, TABLES};

/// How often the node starts.
const RUNS: u64 = 4;

/// The bursts of statements in one run.
const BURSTS: u64 = 12;

/// Gives what has happened, or the first thing that went wrong.
pub(crate) fn run(config: &ScenarioConfig) -> Result<Counts, String> {
    catch_violation(|| {
        node_env::simulation::runtime(config.seed).block_on(async {
            let mut scenario = Scenario::new(config);
            for run in 0..RUNS {
                let ended = timeout(100 * TIMEOUT, scenario.run_node(run)).await;
                assert!(ended.is_ok(), "run {run} hangs");
            }
            scenario.counts
        })
    })
}

struct Scenario {
    machine: Machine,
    rng: SeededRng,
    /// The stream of the damage, if the seed has any.
    damage: Option<SeededRng>,
    checker: Checker,
    counts: Counts,
    /// The highest timestamp that the node has chosen for an acknowledged write.
    assigned: Option<WriteTime>,
}

impl Scenario {
    fn new(config: &ScenarioConfig) -> Self {
        let seed = config.seed;
        let mut rng = SeededRng::new(seed).fork("storage");
        // Slow threads let jobs overlap.
        let slowest = Duration::from_micros([500, 5_000, 30_000][rng.index(3)]);
        let delays = SimSpawnOptions {
            foreground: Duration::from_micros(10)..slowest,
            background: Duration::from_micros(20)..4 * slowest,
            ..SimSpawnOptions::default()
        };
        let mut machine = Machine::with_delays(seed, delays);
        machine.engine = config.engines.of_node(1);
        machine.choose_keyring(seed);
        (machine.bugs, machine.fast_paths) = (config.bugs, config.fast_paths);
        machine.set_num_tokens(2);
        machine.options.storage.part_bytes = [300, node_storage::PART_BYTES][rng.index(2)];
        machine.disk.miss_cache_every(rng.one_in(3).then_some(5));
        Self {
            checker: Checker::new(rng.fork("client"), machine.sim.clock.clone()),
            machine,
            damage: config.has_damage.then(|| rng.fork("damage")),
            rng,
            counts: Counts::new(),
            assigned: None,
        }
    }

    fn count(&mut self, what: &'static str, more: u64) {
        *self.counts.entry(what).or_default() += more;
    }

    async fn run_node(&mut self, run: u64) {
        let shards = u32::try_from(self.rng.between(1, 4)).unwrap();
        tracing::info!(run, shards, "starting");
        let node = self.machine.boot(shards).await.unwrap();
        let kept = node.shared.storage.largest_assigned();
        assert!(
            kept >= self.assigned,
            "the highest assigned timestamp fell from {:?} to {kept:?}",
            self.assigned
        );
        let mut client = node.connect(0).await.unwrap();
        if run == 0 {
            self.create_schema(&mut client).await;
        }
        self.checker.settle_doubt(&mut client).await.unwrap();
        self.checker.scan(&mut client).await.unwrap();
        let seed = self.rng.next_u64();
        let is_cut_short = run + 1 < RUNS && self.rng.one_in(3);
        if is_cut_short {
            let operation = [Operation::Install, Operation::Compact][self.rng.index(2)];
            let skip = self.rng.below(40);
            self.machine
                .disk
                .inject(operation, skip, Fault::Crash { seed });
        }
        let background = TaskGroup::new("background");
        let worked = tokio::select! {
            biased;
            () = node.shared.env.fail_stop.ended() => Err("the node has stopped".to_owned()),
            worked = self.work(&node, &mut client, &background) => worked.map_err(|error| error.to_string()),
        };
        assert!(is_cut_short || worked.is_ok(), "{worked:?}");
        assert_eq!(node.panicked().await, None);
        self.count(
            "compactions",
            node.shared.storage.engine().stats().compactions,
        );
        self.count("crashes in the engine", worked.is_err().into());
        drop((background, client));
        let mut node = Some(node);
        if let Some(rng) = self.damage.as_mut().filter(|_| worked.is_ok()) {
            let rng = SeededRng::new(rng.next_u64());
            self.machine.crash(node.take(), Crash::Process, seed).await;
            Box::pin(self.read_damaged_disk(shards, rng)).await;
        }
        self.machine.crash(node, Crash::Power { seed }, seed).await;
        sleep(random_duration(&mut self.rng, 2_000 * GRACE_S)).await;
    }

    /// The intact copy of a single node is a copy of its directories, which the operator puts back.
    /// Until then, the node may fail reads or refuse to start with a remedy, but returns nothing wrong.
    async fn read_damaged_disk(&mut self, shards: u32, mut rng: SeededRng) {
        let intact = self.machine.disk.copy();
        let is_down = rng.one_in(2);
        if is_down {
            self.strike(None, &mut rng);
        }
        for start in 0..2 {
            let booted = self.machine.boot(shards).await;
            if let Ok(node) = &booted {
                if start == 0 && !is_down {
                    self.strike(Some(node), &mut rng);
                }
                self.read_what_is_left(node).await;
                nodetool::verify(&node.shared.storage);
                sleep(Duration::from_secs(3)).await;
                self.read_what_is_left(node).await;
                assert_eq!(node.panicked().await, None);
            }
            // A read error may have passed by the second start.
            if let Some(why) = booted.as_ref().err().filter(|_| start == 1) {
                let why = why.to_string();
                let has_remedy = remedies::remedy_in(&why).is_some();
                assert!(has_remedy, "a refused start names no remedy: {why}");
                self.count(remedies::REMEDIED, 1);
            }
            self.machine.crash(booted.ok(), Crash::Process, 0).await;
        }
        self.machine.set_disk(intact);
    }

    fn strike(&mut self, node: Option<&Node>, rng: &mut SeededRng) {
        let node = node.filter(|_| self.machine.engine == EngineKind::Memory);
        let disk = Disk {
            files: self.machine.sim.files.clone(),
            engine_disk: self.machine.disk.clone(),
            memory_engine: node.map(|node| node.shared.storage.engine().clone()),
        };
        let has_struck = disk.strike(&Reach::Anywhere, rng).is_some();
        self.count(damage::STRUCK, has_struck.into());
    }

    async fn read_what_is_left(&mut self, node: &Node) {
        let Ok(mut client) = node.connect(0).await else {
            return;
        };
        if self.checker.scan(&mut client).await.is_err() {
            self.count("scans that met damage", 1);
            for table in (0..TABLES.len()).cycle().take(60) {
                let _may_fail = self.checker.read(&mut client, table).await;
            }
        }
    }

    async fn create_schema(&mut self, client: &mut Client) {
        let keyspace = "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}";
        client.query(keyspace).await.unwrap();
        client
            .query("CREATE TABLE k.assigned (p int PRIMARY KEY, v int)")
            .await
            .unwrap();
        for table in &TABLES {
            client.query(&table.create(&mut self.rng)).await.unwrap();
        }
    }

    async fn work(
        &mut self,
        node: &Node,
        client: &mut Client,
        background: &TaskGroup,
    ) -> Result<(), ClientError> {
        client.query("DROP INDEX IF EXISTS k.by_n").await?;
        let storage = &node.shared.storage;
        for _ in 0..BURSTS {
            // Runs pile up meanwhile, so that later steps merge only some of them.
            storage.pause_compactions(self.rng.one_in(2));
            let table = self.rng.index(TABLES.len());
            for _ in 0..self.rng.between(5, 40) {
                self.act(node, client, table, background).await?;
            }
            match self.rng.below(8) {
                0 => self.build_index(node, client, background).await?,
                1 | 2 => self.flush_all(node).await,
                3 | 4 => self.flush_shadowed_values(node, client, table).await?,
                _ => {}
            }
            let pause_s = [0, 0, GRACE_S + 3, GRACE_S + 3, 70][self.rng.index(5)];
            sleep(Duration::from_secs(pause_s)).await;
            if pause_s > 0 && self.rng.one_in(2) {
                storage.pause_compactions(false);
                sleep(Duration::from_secs(1)).await;
            }
            self.checker.scan(client).await?;
        }
        storage.pause_compactions(false);
        if self.rng.one_in(2) {
            self.write_with_assigned_timestamps(client).await?;
            self.flush_all(node).await;
        }
        Ok(())
    }

    async fn act(
        &mut self,
        node: &Node,
        client: &mut Client,
        table: usize,
        background: &TaskGroup,
    ) -> Result<(), ClientError> {
        match self.rng.below(40) {
            0..6 => start_flush(node, self.rng.index(node.shards.len()), background),
            6 => self.start_move(node, background),
            7 => {
                let storage = node.shared.storage.clone();
                let purge = async move { drop(storage.purge_tombstones().await) };
                background.spawn("purge", purge).unwrap();
            }
            8..18 => self.checker.read(client, table).await?,
            _ => self.checker.write(client, table).await?,
        }
        self.count(STATEMENTS, 1);
        Ok(())
    }

    /// Flushes all shards at once. A failure shows in the statements that follow.
    async fn flush_all(&self, node: &Node) {
        let flushes = node
            .shards
            .iter()
            .map(|shard| shard.replica.store().flush());
        drop(
            timeout(
                Duration::from_secs(2),
                futures_util::future::join_all(flushes),
            )
            .await,
        );
    }

    async fn write_with_assigned_timestamps(
        &mut self,
        client: &mut Client,
    ) -> Result<(), ClientError> {
        for p in 0..6 {
            client
                .query(&format!("INSERT INTO k.assigned (p, v) VALUES ({p}, 0)"))
                .await?;
        }
        for row in client
            .query("SELECT WRITETIME(v) FROM k.assigned")
            .await?
            .cells()
        {
            let micros = i64::from_be_bytes(row[0].as_deref().unwrap().try_into().unwrap());
            self.assigned = self.assigned.max(Some(WriteTime(micros)));
        }
        Ok(())
    }

    /// Leaves tombstones in older SSTables than the values that they shadow. Those share theirs with
    /// later writes, so a compaction of one size or time window takes only the tombstones.
    async fn flush_shadowed_values(
        &mut self,
        node: &Node,
        client: &mut Client,
        table: usize,
    ) -> Result<(), ClientError> {
        node.shared.storage.pause_compactions(true);
        let mut deleted = Vec::new();
        for _ in 0..4 {
            for _ in 0..3 {
                deleted.push(self.checker.delete_new_row(client, table).await?);
            }
            self.checker.write(client, table).await?;
            self.flush_all(node).await;
        }
        for row in deleted {
            self.checker.write_below(client, table, row).await?;
        }
        sleep(Duration::from_secs([GRACE_S + 3, 70][self.rng.index(2)])).await;
        for _ in 0..self.rng.between(2, 16) {
            self.checker.write(client, table).await?;
        }
        self.flush_all(node).await;
        node.shared.storage.pause_compactions(false);
        sleep(Duration::from_secs(1)).await;
        Ok(())
    }

    /// Creates an index while flushes are in progress, compares it with the model, and drops it.
    async fn build_index(
        &mut self,
        node: &Node,
        client: &mut Client,
        background: &TaskGroup,
    ) -> Result<(), ClientError> {
        for _ in 0..8 {
            self.checker.write(client, 0).await?;
        }
        for shard in 0..node.shards.len() {
            start_flush(node, shard, background);
        }
        client
            .query("CREATE INDEX by_n ON k.t (n) USING 'sai'")
            .await?;
        for _ in 0..4 {
            self.checker.write(client, 0).await?;
        }
        // The index refuses queries until it is built.
        for _ in 0..100 {
            sleep(Duration::from_millis(200)).await;
            if client.query("SELECT p FROM k.t WHERE n = 0").await.is_ok() {
                break;
            }
        }
        self.checker.search(client).await?;
        self.count("index builds", 1);
        client.query("DROP INDEX k.by_n").await.map(drop)
    }

    /// Gives a tablet of the first table to another shard, while statements go on.
    fn start_move(&mut self, node: &Node, background: &TaskGroup) {
        let (shared, shards) = (
            node.shared.clone(),
            u32::try_from(node.shards.len()).unwrap(),
        );
        let state = shared.published.load();
        let tablet = &tablets(&state)[self.rng.index(tablets(&state).len())];
        let (host, from) = (state.local.host_id, tablet.replicas[0].shard_of(shards));
        let wanted = node_api::TabletMove {
            keyspace: "k".to_owned(),
            table: "t".to_owned(),
            token: tablet.last_token,
            from: (host, from),
            to: (host, ShardId((from.0 + 1) % shards)),
        };
        self.count("moves", (shards > 1).into());
        // A tablet that is moving already refuses.
        let moving = async move { drop(messina::move_tablet(&shared, &wanted).await) };
        background.spawn("move", moving).unwrap();
    }
}

fn start_flush(node: &Node, shard: usize, background: &TaskGroup) {
    let store = node.shards[shard].replica.store().clone();
    let flush = async move { drop(store.flush().await) };
    background.spawn("flush", flush).unwrap();
}
