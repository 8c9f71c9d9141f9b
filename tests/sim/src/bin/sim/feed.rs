//! Readers follow `CHANGES(k.t)` while all kinds of writes meet faults, splits inside of streams, and perhaps churn.
//!
//! A seed is short, so that many fit into a run. Its clients mostly rest, and wake just before a fault and when tablets change.

mod clocks;
mod history;
mod reader;
mod write;

use std::cell::Cell;
use std::time::Duration;

use cql_types::CdcStream;
use cql_types::Consistency::{self, All, One, Serial};
use futures_util::future::join_all;
use messina_sim::changes::{COLUMNS, keys_of_stream, parse_log, select_log};
use messina_sim::machine::Machine;
use messina_sim::tablets::{tablet, token};
use messina_tests::transactions::Rows;
use node_env::{Deadline, Rng as _, SeededRng, TaskGroup};
use node_topology::TabletChange;
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::churn::{self, Operator};
use crate::scenario::{ScenarioConfig, catch_violation};
use crate::world::{Counts, TIMEOUT, Variant, World, random_duration, until};
use crate::{damage, faults, remedies, stalls, strong, transactions, update};
use clocks::Clocks;
use history::History;
use reader::Reader;

const WRITERS: usize = 4;
const FAULTS: usize = 4;
const CHURN_ROUNDS: usize = 1;
const RESIZES: usize = 3;
const REPAIR_INTERVAL_S: u32 = 4;
const POLL: Duration = Duration::from_millis(20);

/// A run with fewer acknowledged writes has shown nothing.
const WRITES_MIN: usize = 10;

/// Gives what has happened, or the first thing that went wrong.
pub(crate) fn run(config: &ScenarioConfig) -> Result<Counts, String> {
    let mut rng = SeededRng::new(config.seed).fork(&format!("feed {}", config.is_strong));
    let (repairs, is_patient, clocks) = (rng.one_in(6), rng.one_in(2), Clocks::default());
    let set_up = |mut machine: Machine| {
        (machine.bugs, machine.fast_paths) = (config.bugs, config.fast_paths);
        machine.choose_engine(config.engines);
        machine.choose_relays(config.seed);
        machine.set_num_tokens(1);
        let options = &mut machine.options.config.options;
        options.auto_repair_enabled = repairs;
        options.auto_repair_interval_in_seconds = REPAIR_INTERVAL_S;
        if config.has_churn {
            churn::set_up(&mut machine, config.seed);
            // The log is several times as large as its base, and each tablet takes time.
            machine.options.balancing.target_tablet_bytes *= 4;
        }
        if config.is_strong {
            strong::set_up(&mut machine, config.seed);
        } else {
            clocks.bound_new(&machine);
        }
        if config.has_damage {
            damage::set_up(&mut machine, config.seed);
        }
        if is_patient {
            // A write can then be acknowledged after the feed has passed its time.
            machine.options.coordinator.write_timeout = Duration::from_secs(12);
        }
        machine
    };
    let mut variant = Variant {
        has_damage: config.has_damage,
        ..Variant::DEFAULT
    };
    if config.is_strong {
        (variant.is_strong, variant.sync) = (true, update::variant(config.seed).sync);
    }
    if config.has_churn {
        variant = churn::variant(variant, config.nodes, config.seed);
    }
    catch_violation(|| {
        node_env::simulation::runtime(config.seed).block_on(async {
            let machines = TaskGroup::new("machines");
            let world = World::start(config.seed, config.nodes, variant, set_up, &machines);
            let scenario = Scenario {
                config,
                world: &world,
                operator: Operator::new(&world, &machines, &set_up),
                clocks: &clocks,
                burst: Notify::new(),
                is_over: Cell::new(false),
            };
            tokio::select! {
                biased;
                _ = machines.panicked() => {}
                () = Box::pin(scenario.drive(rng)) => {}
            }
            world.counts.take()
        })
    })
}

struct Scenario<'a> {
    config: &'a ScenarioConfig,
    world: &'a World,
    operator: Operator<'a>,
    clocks: &'a Clocks,
    burst: Notify,
    is_over: Cell<bool>,
}

impl Scenario<'_> {
    async fn drive(&self, mut rng: SeededRng) {
        let world = self.world;
        until("all nodes have joined", POLL, async || world.all_serve()).await;
        let has_images = rng.below(4) < if self.config.is_strong { 3 } else { 1 };
        tracing::info!(variant = ?world.variant, has_images, "all nodes are serving");
        self.create_schema(has_images).await;
        let skewed = world.host(rng.index(world.hosts().len()));
        faults::move_clock(&skewed, [-3_000_000, 0, 3_000_000][rng.index(3)]);
        self.clocks.bound_all(world);

        // The operator moves the tablets of the first three keys.
        let state = world.state();
        let keys = [(0, 3), (1, 2), (2, 1)].into_iter();
        let keys = keys.flat_map(|(first, count)| keys_of_stream(&state, first).take(count));
        let history = History::new(world, keys.collect(), has_images);
        let middle = CdcStream::of(token(&state, 0)).last_token().0;
        let ranges = match rng.below(4) {
            0 => vec![(i64::MIN, middle), (middle + 1, i64::MAX)],
            _ => vec![(i64::MIN, i64::MAX)],
        };
        let readers = ranges.into_iter().map(async |(first, last)| {
            let mut rng = rng.fork(&format!("reader {first}"));
            let mut reader = Reader::new(&history, first..=last);
            while self.rest(&mut rng, 1_000).await {
                reader.act(&mut rng).await;
            }
            reader
        });
        // The seeds of strongly consistent tables are shorter.
        let longest_ms = if self.config.is_strong { 2_000 } else { 4_000 };
        let writers = (0..WRITERS).map(async |number| {
            let mut rng = rng.fork(&format!("writer {number}"));
            while self.rest(&mut rng, longest_ms).await {
                history.write(&mut rng).await;
            }
        });
        let events = self.disturb(&history.keys, rng.fork("events"));
        let work = async { tokio::join!(join_all(readers), join_all(writers), events).0 };
        let work = stalls::beside_stalls(self.operator.world(), self.config.stall_seed(), work);
        let readers = remedies::beside_damage(&self.operator, self.config.damage_seed, work).await;
        if self.config.has_churn {
            self.operator.finish(&mut rng).await;
        }
        self.check(&history, readers, &mut rng).await;
    }

    async fn create_schema(&self, has_images: bool) {
        let options = if self.config.is_strong {
            strong::KEYSPACE_OPTIONS
        } else {
            churn::keyspace_options(self.config.seed)
        };
        let keyspace = format!(
            "CREATE KEYSPACE k WITH replication = {{'class': 'NetworkTopologyStrategy', 'replication_factor': {}}}{options}",
            self.world.variant.replication_factor
        );
        let images = if has_images {
            ", 'preimage': 'full', 'postimage': true"
        } else {
            ""
        };
        let table = format!("CREATE TABLE k.t ({COLUMNS}) WITH cdc = {{'enabled': true{images}}}");
        for statement in [keyspace, table] {
            self.world.request(0, One, &statement).await.unwrap();
        }
        if !self.config.is_strong {
            damage::hasten_paxos_recovery(self.world, "k.t").await;
        }
        sleep(5 * POLL).await;
    }

    /// Waits for a client's next turn, and returns whether it has one.
    async fn rest(&self, rng: &mut SeededRng, longest_ms: u64) -> bool {
        let changes = rng.between(1, 16);
        let tablets_change = async {
            for _ in 0..changes {
                self.world.has_advanced.notified().await;
            }
        };
        if !self.is_over.get() {
            tokio::select! {
                biased;
                () = self.burst.notified() => {}
                () = tablets_change => {}
                () = sleep(random_duration(rng, longest_ms)) => {}
            }
            sleep(random_duration(rng, 10)).await;
        }
        !self.is_over.get()
    }

    /// Returns while the requests of the clients are in any of their steps.
    async fn start_burst(&self, rng: &mut SeededRng) {
        if self.config.is_strong && rng.one_in(2) {
            transactions::delay_step(self.world, rng);
        }
        self.burst.notify_waiters();
        sleep(random_duration(rng, 20)).await;
    }

    async fn disturb(&self, keys: &[i32], mut rng: SeededRng) {
        let (world, kinds) = (self.world, &self.config.faults);
        let inject = async |kind: &str, rng: &mut SeededRng| {
            self.start_burst(rng).await;
            if !self.config.is_strong {
                update::inject_fault(kind, world, rng).await;
            } else if kind == "all" && rng.one_in(2) {
                strong::inject_fault(world, rng).await;
            } else {
                faults::inject(kind, world, false, rng).await;
            }
            self.clocks.bound_all(world);
        };
        self.start_burst(&mut rng).await;
        if !self.config.is_strong {
            // The feed stays behind, and is to have rows to deliver when the faults begin.
            sleep(Duration::from_secs(4)).await;
        }
        let resizes = self.resize(keys, rng.fork("resizes"));
        tokio::join!(resizes, async {
            if self.config.has_churn {
                return self
                    .operator
                    .run_rounds(CHURN_ROUNDS, inject, kinds, &rng)
                    .await;
            }
            for _ in 0..FAULTS {
                inject(&kinds[rng.index(kinds.len())], &mut rng).await;
                sleep(random_duration(&mut rng, 3_000)).await;
            }
            world.heal_network();
        });
        self.is_over.set(true);
        self.burst.notify_waiters();
    }

    /// Splits and merges tablets between the keys of one stream, which the balancer hardly ever does to so small a table.
    async fn resize(&self, keys: &[i32], mut rng: SeededRng) {
        for _ in 0..RESIZES {
            sleep(random_duration(&mut rng, 2_000)).await;
            self.start_burst(&mut rng).await;
            let (state, key) = (self.world.state(), keys[rng.index(3)]);
            let at = token(&state, key);
            let action = node_topology::Action {
                table: state.schema.table("k", "t").unwrap().id,
                change: if tablet(&state, key).last_token == at {
                    TabletChange::Merge(vec![at])
                } else {
                    TabletChange::Split(vec![at])
                },
                reason: "resize".into(),
            };
            let host = self.world.host(self.world.leader().unwrap_or(0));
            let limit = Duration::from_secs(2);
            let resizing = host.call(limit, async |node| node.group0.balance(vec![action]).await);
            let outcome = resizing.await;
            tracing::info!(key, ?outcome, "operator: resize");
        }
    }

    async fn check(&self, history: &History<'_>, readers: Vec<Reader<'_>>, rng: &mut SeededRng) {
        let deadline = Deadline::after(TIMEOUT);
        while history.acknowledged() < WRITES_MIN {
            assert!(!deadline.has_passed(), "almost no write succeeds");
            history.write(rng).await;
            sleep(5 * POLL).await;
        }
        let end = clocks::latest(self.world);
        self.world.settle().await;
        for key in &history.keys {
            // This finishes the Paxos rounds and transactions that were abandoned.
            let select = format!("SELECT v FROM k.t WHERE p = {key} AND c = 0");
            self.insist(Serial, &select).await;
        }
        let table = self.insist(All, "SELECT p, c, v, w FROM k.t").await;
        let log = parse_log(self.insist(All, &select_log()).await);
        let mut feed = Vec::new();
        for reader in readers {
            feed.extend(reader.finish(end, rng).await);
        }
        history.check(table, &log, &feed);
        if self.config.is_strong {
            strong::check(self.world).await;
        }
    }

    async fn insist(&self, level: Consistency, select: &str) -> Rows {
        let deadline = Deadline::after(TIMEOUT);
        loop {
            match self.world.request_rows(0, level, select).await {
                Ok(rows) => return rows,
                Err(error) => assert!(!deadline.has_passed(), "{select}: {error}"),
            }
            sleep(Duration::from_secs(1)).await;
        }
    }
}
