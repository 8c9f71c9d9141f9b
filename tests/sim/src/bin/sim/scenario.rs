//! Runs one seed, from empty machines to the final check.

use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Once;
use std::time::Duration;

use cql_types::Consistency;
use futures_util::future::join_all;
use messina_sim::engines::Engines;
use messina_sim::machine::Machine;
use node_env::{FastPaths, InjectedBugs, Rng as _, SeededRng, TaskGroup};
use todc_utils::{Action, History, Specification, WGLChecker};
use tokio::time::{Instant, sleep};

use crate::churn::{self, Operator};
use crate::recovery::Loss;
use crate::world::{Counts, Variant, World, random_duration, until};
use crate::{damage, faults, healing, remedies, stalls, strong};

const CLIENTS: usize = 4;

/// Tablets are cut at tokens, and each one takes time.
const NUM_TOKENS: u32 = 2;
const REPAIR_INTERVAL_S: u32 = 4;
/// Half of the scenarios make every third repair a full one, which alone folds counters.
const FULL_REPAIR_INTERVAL_S: u32 = 3 * REPAIR_INTERVAL_S;

/// What a scenario is made of.
pub(crate) struct ScenarioConfig {
    pub(crate) seed: u64,
    pub(crate) nodes: u8,
    pub(crate) engines: Engines,
    pub(crate) faults: Vec<String>,
    pub(crate) bugs: InjectedBugs,
    pub(crate) fast_paths: FastPaths,
    /// Whether nodes come and go, and tablets move.
    pub(crate) has_churn: bool,
    /// Whether the keyspace is strongly consistent.
    pub(crate) is_strong: bool,
    /// Whether self-healing is on during the churn.
    pub(crate) is_healing: bool,
    /// Whether bits flip, blocks tear and reads fail.
    pub(crate) has_damage: bool,
    /// Decides when and where. It differs among workloads, or a seed would meet the same damage in all.
    pub(crate) damage_seed: u64,
    /// Whether further clients stop reading or sending.
    pub(crate) has_stalls: bool,
    /// Whether most voters die.
    pub(crate) loss: Option<Loss>,
}

impl ScenarioConfig {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            seed,
            nodes: if seed.is_multiple_of(2) { 3 } else { 5 },
            engines: Engines::of_seed(seed),
            faults: vec!["all".to_owned()],
            bugs: InjectedBugs::NONE,
            fast_paths: messina_sim::fast_paths::of_seed(seed),
            has_churn: false,
            is_strong: false,
            is_healing: false,
            has_damage: false,
            damage_seed: seed,
            has_stalls: false,
            loss: None,
        }
    }

    /// The seed of the stalled clients, if it has any. Like that of the damage, it differs among workloads.
    pub(crate) fn stall_seed(&self) -> Option<u64> {
        self.has_stalls.then_some(self.damage_seed)
    }
}

/// What clients do, and what they may expect. A violation is a panic.
pub(crate) trait Workload: Default {
    /// The columns of `k.t`. Without rows to expire, a node may believe in a wrong day.
    const COLUMNS: Option<&str>;

    /// The most milliseconds between two acts of a client.
    const THINK_TIME_MS: u64 = 600;
    /// Faults while the nodes find each other and join.
    const EARLY_FAULTS: usize = 0;
    /// Faults while the clients work.
    const FAULTS: usize = 12;
    /// Nodes beyond those of the config.
    const SPARE_NODES: u8 = 0;
    /// Whether a node that was away for some seconds mostly gets entries, and no snapshot.
    const LONG_RAFT_LOG: bool = false;
    /// Whether the nodes ask for passwords.
    const HAS_LOGINS: bool = false;

    /// Whether some seeds have relays, with which a node learns of a broken link only when it uses that.
    const MAY_HAVE_RELAYS: bool = true;

    /// Whether all scenarios repair all the time, and not only a third.
    const ALWAYS_REPAIRS: bool = false;

    /// The setup for a seed.
    fn variant(_: u64) -> Variant {
        Variant::DEFAULT
    }

    /// Before the faults.
    async fn prepare(&self, _: &World) {}

    /// One of the faults while the clients work.
    async fn inject_fault(&self, kind: &str, world: &World, rng: &mut SeededRng) {
        faults::inject(kind, world, Self::COLUMNS.is_none(), rng).await;
    }

    /// One act of a client, through this node.
    async fn act(&self, world: &World, node: usize, rng: &mut SeededRng);

    /// After everything is healed, and hints and batches are delivered.
    async fn check(&self, world: &World);
}

/// Nodes find each other, and stay together.
#[derive(Default)]
pub(crate) struct Idle<const EARLY_FAULTS: usize>;

impl<const EARLY_FAULTS: usize> Workload for Idle<EARLY_FAULTS> {
    const EARLY_FAULTS: usize = EARLY_FAULTS;
    const COLUMNS: Option<&str> = None;

    async fn act(&self, _: &World, _: usize, _: &mut SeededRng) {}

    async fn check(&self, _: &World) {}
}

thread_local! {
    /// The first panic of the scenario on this thread, also of a task whose panics a node survives.
    static PANIC: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Gives what has happened, or the first thing that went wrong.
pub(crate) fn catch_violation(scenario: impl FnOnce() -> Counts) -> Result<Counts, String> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let usual = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            PANIC.set(PANIC.take().or_else(|| Some(panic.to_string())));
            if cfg!(test) {
                usual(panic);
            }
        }));
    });
    let scenario_result = catch_unwind(AssertUnwindSafe(scenario));
    PANIC
        .take()
        .map_or_else(|| Ok(scenario_result.unwrap()), Err)
}

/// Unoptimised, the nested futures of an operator's procedures need more than the 2 MiB of a test's thread.
pub(crate) fn on_large_stack<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(16 << 20);
        thread.spawn_scoped(scope, work).unwrap().join().unwrap()
    })
}

pub(crate) fn run_scenario<W: Workload>(config: &ScenarioConfig) -> Result<Counts, String> {
    catch_violation(|| {
        node_env::simulation::runtime(config.seed).block_on(async {
            let machines = TaskGroup::new("machines");
            let set_up = |mut machine: Machine| {
                (machine.bugs, machine.fast_paths) = (config.bugs, config.fast_paths);
                machine.choose_engine(config.engines);
                machine.set_num_tokens(NUM_TOKENS);
                if W::MAY_HAVE_RELAYS {
                    machine.choose_relays(config.seed);
                }
                let options = &mut machine.options.config.options;
                (
                    options.auto_repair_enabled,
                    options.auto_repair_interval_in_seconds,
                ) = (W::ALWAYS_REPAIRS || config.seed % 3 == 1, REPAIR_INTERVAL_S);
                if config.seed.is_multiple_of(2) {
                    options.full_repair_interval_in_seconds = FULL_REPAIR_INTERVAL_S;
                }
                if config.has_churn {
                    churn::set_up(&mut machine, config.seed);
                }
                if config.is_healing {
                    healing::set_up(&mut machine, config.seed);
                }
                if config.is_strong {
                    strong::set_up(&mut machine, config.seed);
                }
                if let Some(loss) = config.loss {
                    loss.set_up(&mut machine);
                }
                if config.has_damage {
                    damage::set_up(&mut machine, config.seed);
                }
                if W::LONG_RAFT_LOG && !config.seed.is_multiple_of(5) {
                    machine.options.group0.log_retention.trailing_entries = 100;
                }
                if W::HAS_LOGINS {
                    machine.with_logins()
                } else {
                    machine
                }
            };
            let mut variant = Variant {
                is_strong: config.is_strong,
                ..W::variant(config.seed)
            };
            if config.has_churn {
                variant = churn::variant(variant, config.nodes, config.seed);
            }
            if config.is_healing {
                (variant.is_healing, variant.replication_factor) = (true, config.nodes.min(3));
            }
            let nodes = config.nodes + W::SPARE_NODES;
            let mut variant = config.loss.map_or(variant, |loss| Variant {
                is_strong: config.is_strong,
                ..loss.variant(nodes)
            });
            variant.has_damage = config.has_damage;
            let world = World::start(config.seed, nodes, variant, set_up, &machines);
            let operator = Operator::new(&world, &machines, &set_up);
            tokio::select! {
                biased;
                _ = machines.panicked() => {}
                () = drive::<W>(&world, &operator, config) => {}
            }
            world.counts.take()
        })
    })
}

async fn create_schema<W: Workload>(world: &World, has_moves: bool, seed: u64) {
    let keyspace = format!(
        "CREATE KEYSPACE k WITH replication = {{'class': 'NetworkTopologyStrategy', 'replication_factor': {}}}{}",
        world.variant.replication_factor,
        if world.variant.is_strong {
            strong::KEYSPACE_OPTIONS
        } else if has_moves {
            churn::keyspace_options(seed)
        } else {
            ""
        }
    );
    world.request(0, Consistency::One, &keyspace).await.unwrap();
    if let Some(columns) = W::COLUMNS {
        // So that repair folds counters at once.
        let gc = "{'propagation_delay_in_seconds': 0}";
        let table = format!("CREATE TABLE k.t ({columns}) WITH tombstone_gc = {gc}");
        world.request(0, Consistency::One, &table).await.unwrap();
    }
}

async fn drive<W: Workload>(world: &World, on_call: &Operator<'_>, config: &ScenarioConfig) {
    let mut operator = (config.has_churn || config.loss.is_some()).then_some(on_call);
    let (rng, began) = (SeededRng::new(config.seed), Instant::now());
    let (workload, is_over) = (W::default(), Cell::new(false));
    let inject_fault = async |kind: &str, rng: &mut SeededRng| {
        if config.is_strong && kind == "all" && rng.one_in(2) {
            strong::inject_fault(world, rng).await;
        } else {
            workload.inject_fault(kind, world, rng).await;
        }
    };
    let inject_faults = async |name, count, pause_ms, is_early| {
        let mut rng = rng.fork(name);
        for _ in 0..count {
            sleep(random_duration(&mut rng, pause_ms)).await;
            let wanted = &config.faults[rng.index(config.faults.len())];
            if is_early {
                faults::inject(wanted, world, false, &mut rng).await;
            } else {
                inject_fault(wanted, &mut rng).await;
            }
        }
        world.heal_network();
    };
    if W::EARLY_FAULTS > 0 {
        inject_faults("early faults", W::EARLY_FAULTS, 150, true).await;
        world.settle().await;
    }
    until(
        "all nodes have joined",
        Duration::from_millis(5),
        async || world.all_serve(),
    )
    .await;
    tracing::info!(after = ?began.elapsed(), variant = ?world.variant, "all nodes are serving");
    create_schema::<W>(world, operator.is_some(), config.seed).await;
    // A recovery may lose acknowledged changes of schema and roles, so their workloads begin after it.
    if let Some(loss) = config.loss.filter(|_| W::COLUMNS.is_none()) {
        let losing = loss.run(
            world,
            operator.take().unwrap(),
            &config.faults,
            rng.fork("loss"),
        );
        // The workload meets damage too, which must not repeat these faults.
        remedies::beside_damage(on_call, !config.damage_seed, losing).await;
        world.settle().await;
    }

    workload.prepare(world).await;
    let clients = (0..CLIENTS).map(async |number| {
        let mut rng = rng.fork(&format!("client {number}"));
        while !is_over.get() {
            let node = rng.index(world.hosts().len());
            if world.host(node).shared().is_some() {
                workload.act(world, node, &mut rng).await;
            }
            sleep(random_duration(&mut rng, W::THINK_TIME_MS)).await;
        }
    });
    let name = W::COLUMNS.unwrap_or_default();
    let transient_fault = async {
        match operator {
            Some(operator) if let Some(loss) = config.loss => {
                Box::pin(loss.run(world, operator, &config.faults, rng.fork(name))).await
            }
            Some(operator) => {
                operator
                    .run(name, &inject_fault, &config.faults, &rng)
                    .await
            }
            None => inject_faults("faults", W::FAULTS, 1_500, false).await,
        }
        is_over.set(true);
    };
    let work = async { tokio::join!(join_all(clients), transient_fault) };
    let work = stalls::beside_stalls(world, config.stall_seed(), work);
    remedies::beside_damage(on_call, config.damage_seed, work).await;
    if let Some(operator) = operator.filter(|_| config.loss != Some(Loss::MostReplicas)) {
        operator.finish(&mut rng.fork("finish")).await;
    }
    world.settle().await;
    workload.check(world).await;
    if config.is_strong {
        strong::check(world).await;
    }
}

/// Some order must explain these operations, each with the times at which it began and ended.
pub(crate) fn assert_linearizable<S: Specification>(history: &[(i32, i32, S::Operation)]) {
    let mut actions = Vec::new();
    for (client, (began, ended, operation)) in history.iter().enumerate() {
        actions.extend([
            (began, (client, Action::Call(operation.clone()))),
            (ended, (client, Action::Response(operation.clone()))),
        ]);
    }
    actions.sort_by_key(|(time, _)| *time);
    let actions = History::from_actions(actions.into_iter().map(|(_, action)| action).collect());
    assert!(
        WGLChecker::<S>::is_linearizable(actions),
        "history is not linearizable: {history:?}"
    );
}
