//! Transactions among all other kinds of statements, with faults that strike them midway, and with or without churn.
//!
//! A seed is short, so that many fit into a run. The statements and their checks are those of [`messina_tests::transactions`].

mod late_index;
mod load;

use std::future::{pending, poll_fn};
use std::task::Poll;
use std::time::Duration;

use messina_sim::machine::Machine;
use messina_tests::transactions::{COLUMNS, Client as _, Holds, Pairs, Setup, insist};
use node_env::injection::{Action, Parameters, Times};
use node_env::{Rng as _, SeededRng, TaskGroup};
use node_rpc::verb;
use tokio::time::sleep;

use crate::churn::{self, Operator};
use crate::scenario::{ScenarioConfig, catch_violation};
use crate::world::{Counts, Variant, World, random_duration, until};
use crate::{damage, faults, remedies, stalls, strong, update};
pub(crate) use load::{Load, delay_step};

const FAULTS: usize = 3;
const CHURN_ROUNDS: usize = 1;
const REPAIR_INTERVAL_S: u32 = 4;

/// With the faults of clocks, this stays within the ten seconds that the cluster tolerates.
const SKEW_MICROS: i64 = 3_000_000;

const POLL: Duration = Duration::from_millis(20);

fn choose_setup(config: &ScenarioConfig, rng: &mut SeededRng) -> Setup {
    // The operator looks after the factor of one keyspace only.
    let is_one_keyspace = config.has_churn || rng.one_in(2);
    Setup {
        tables: ["k.t", if is_one_keyspace { "k.u" } else { "other.u" }],
        scratch_table: rng.one_in(8).then_some("k.scratch"),
        has_users: config.seed % 7 == 3,
        has_conditional_batches: true,
    }
}

/// Gives what has happened, or the first thing that went wrong.
pub(crate) fn run(config: &ScenarioConfig) -> Result<Counts, String> {
    let mut rng = SeededRng::new(config.seed).fork("transactions");
    let (setup, repairs) = (choose_setup(config, &mut rng), rng.one_in(8));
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
        }
        strong::set_up(&mut machine, config.seed);
        if config.has_damage {
            damage::set_up(&mut machine, config.seed);
        }
        machine
    };
    let mut variant = Variant {
        is_strong: true,
        has_damage: config.has_damage,
        ..update::variant(config.seed)
    };
    if config.has_churn {
        variant.replication_factor = 3;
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
                load: Load::new(&world, setup, config.seed),
            };
            tokio::select! {
                biased;
                _ = machines.panicked() => {}
                () = scenario.load.beside(scenario.drive(rng)) => {}
            }
            world.counts.take()
        })
    })
}

struct Scenario<'a> {
    config: &'a ScenarioConfig,
    world: &'a World,
    operator: Operator<'a>,
    load: Load<'a>,
}

impl Scenario<'_> {
    async fn drive(&self, mut rng: SeededRng) {
        let (world, load, kinds) = (self.world, &self.load, &self.config.faults);
        until("all nodes have joined", POLL, async || world.all_serve()).await;
        tracing::info!(variant = ?world.variant, setup = ?load.setup, "all nodes are serving");
        self.create_schema().await;
        let mut holds = None;
        if self.config.seed % 3 == 1 {
            holds = Some(Holds::create(load.setup, load).await);
        }
        let mut pairs = None;
        if self.config.seed % 3 == 2 {
            pairs = Some(Pairs::create(load).await);
        }
        if rng.one_in(2) {
            let ahead = world.host(rng.index(world.hosts().len()));
            faults::move_clock(&ahead, SKEW_MICROS);
        }
        load.begin().await;
        load.resume();
        let inject = async |kind: &str, rng: &mut SeededRng| self.inject_fault(kind, rng).await;
        let operator = &self.operator;
        let disturbing = async {
            if self.config.has_churn {
                return operator.run_rounds(CHURN_ROUNDS, inject, kinds, &rng).await;
            }
            for _ in 0..FAULTS {
                inject(&kinds[rng.index(kinds.len())], &mut rng).await;
                sleep(random_duration(&mut rng, 2_000)).await;
            }
            world.heal_network();
        };
        let has_late_index = late_index::is_chosen(self.config);
        if has_late_index {
            late_index::fill(load).await;
        }
        let disturbing = async {
            let creating = async {
                if has_late_index {
                    late_index::create(world, load, self.config.seed).await;
                }
            };
            tokio::join!(disturbing, creating);
        };
        let disturbing =
            stalls::beside_stalls(operator.world(), self.config.stall_seed(), disturbing);
        tokio::select! {
            biased;
            _ = remedies::beside_damage(operator, self.config.damage_seed, disturbing) => {}
            () = self.run_rounds(holds.as_ref(), pairs.as_ref()) => {}
        }
        holds.iter().for_each(Holds::check);
        if self.config.has_churn {
            operator.finish(&mut rng).await;
        }
        until("all nodes are back up", POLL, async || world.all_serve()).await;
        if has_late_index {
            late_index::finish(world, load).await;
        }
        load.finish().await;
        // A group that still has a record of a transaction does not fall silent.
        strong::check(world).await;
    }

    /// Runs one of them until the cluster may have lost writes, which they would take for a violation. Never ends.
    async fn run_rounds(&self, holds: Option<&Holds>, pairs: Option<&Pairs>) {
        let mut rng = SeededRng::new(self.config.seed).fork("holds");
        let running = async {
            while holds.is_some() || pairs.is_some() {
                if let Some(holds) = holds {
                    holds.run_round(&self.load, &mut rng).await;
                }
                if let Some(pairs) = pairs {
                    pairs.run_round(&self.load, &mut rng).await;
                }
                sleep(random_duration(&mut rng, 4_000)).await;
            }
        };
        // It needs no waker, because it is polled before each step of a round.
        let losing = poll_fn(|_| {
            if self.load.workload().allows_losses() {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        });
        tokio::select! {
            biased;
            () = losing => {}
            () = running => {}
        }
        pending::<()>().await;
    }

    /// `k.t` is strongly consistent by its keyspace, and a table in `other` by its own option.
    async fn create_schema(&self) {
        let (load, factor) = (&self.load, self.world.variant.replication_factor);
        let create_keyspace = async |name: &str, options: &str| {
            let create = format!(
                "CREATE KEYSPACE IF NOT EXISTS {name} WITH replication = \
                 {{'class': 'NetworkTopologyStrategy', 'replication_factor': {factor}}}{options}"
            );
            insist(load, &create).await;
        };
        create_keyspace("k", strong::KEYSPACE_OPTIONS).await;
        if load.setup.tables[1].starts_with("other.") {
            create_keyspace("other", " AND tablets = {'initial': 1}").await;
        }
        insist(load, &format!("CREATE TABLE IF NOT EXISTS k.t ({COLUMNS})")).await;
        load.create_tables().await;
    }

    async fn inject_fault(&self, kind: &str, rng: &mut SeededRng) {
        let world = self.world;
        self.load.start_burst().await;
        if kind != "all" {
            return faults::inject(kind, world, false, rng).await;
        }
        match (rng.below(12), self.load.setup.scratch_table) {
            (0..=3, Some(table)) => {
                if self.load.run(&format!("TRUNCATE {table}")).await.is_ok() {
                    world.count("truncations");
                }
            }
            (0 | 4, _) => self.delay_messages(rng).await,
            (5, _) => update::disturb_verb(world, &verb::TABLET_OPERATION, rng).await,
            (1 | 6..=8, _) => strong::inject_fault(world, rng).await,
            _ => faults::inject(kind, world, false, rng).await,
        }
    }

    /// Some requests of coordinators come so late that a recovery or an election gets ahead of them.
    async fn delay_messages(&self, rng: &mut SeededRng) {
        let point = verb::TABLET_OPERATION.receive_point.name;
        let delay = Action::Delay(random_duration(rng, 3_000));
        tracing::info!(?delay, "delaying requests to leaders");
        let mut guards = Vec::new();
        for node in self.world.serving() {
            let (times, injections) = (Times::Once { skip: rng.below(6) }, node.env.injections);
            let guard = injections.enable_within(point, delay, times, Parameters::new());
            guards.push(guard.unwrap());
        }
        sleep(10 * POLL).await;
    }
}
