//! Damage strikes while something else is wrong, and every operation must still end.
//!
//! ```text
//!  write at ALL ─► delete, and flush one node ─► the others purge ─► a second fault ─► damage
//!     ─► clients, operations and the operator, while a dead node stays dead ─► every replica is read
//! ```
//!
//! All replicas are equal when the faults strike, so one of three is enough for an intact copy.

mod plan;
mod table;

use std::cell::Cell;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use backend_memory::EngineKind;
use cql_types::Consistency::{self, All, One, Quorum};
use futures_util::future::join_all;
use messina::boot::NodeShared;
use messina_sim::machine::Machine;
use messina_sim::tablets::replicas;
use node_env::rng::shuffle;
use node_env::{Deadline, Rng as _, SeededRng, TaskGroup};
use tokio::time::{Instant, sleep};

use crate::churn::Operator;
use crate::damage::disk::Reach;
use crate::damage::{self, VERIFY_INTERVAL_S};
use crate::scenario::{ScenarioConfig, catch_violation};
use crate::world::{Counts, HEALING_TIMEOUT, Host, Variant, World, random_duration, until};
use crate::{healing, nodetool, remedies};
pub(crate) use plan::Plan;
use plan::{Circumstance, Operation};
use table::{MAP, Table};

const SECOND: Duration = Duration::from_secs(1);

/// Tombstones may be purged by the first repair after so many seconds.
const GRACE_S: u32 = 2;

/// The map fills some blocks. Its first elements have even numbers, and later ones lie between them.
const ELEMENTS: i32 = 120;

/// So few that one block can have rows of two tables.
const ROWS: i32 = 8;

/// The clients act so often after the damage, which covers the time in which it is found and restored.
const ACTS: i32 = 24;

/// An operator removes a dead node if something has waited for it so long.
const PATIENCE: Duration = Duration::from_secs(20);

/// Gives what has happened, or the first thing that went wrong.
pub(crate) fn run(plan: &Plan, config: &ScenarioConfig) -> Result<Counts, String> {
    let is_healing = plan.circumstance == Circumstance::SelfHealing;
    let set_up = |mut machine: Machine| {
        (machine.bugs, machine.fast_paths) = (config.bugs, config.fast_paths);
        machine.choose_engine(config.engines);
        machine.set_num_tokens(1);
        damage::set_up(&mut machine, config.seed);
        // Its restores must end without a command.
        machine.options.config.options.auto_repair_enabled = true;
        machine.options.storage.part_bytes = 600;
        machine.options.balancing.load_interval = 2 * SECOND;
        if config.seed.is_multiple_of(2) {
            machine.options.storage.streamed_file_bytes = 1..=8 << 10;
        }
        if is_healing {
            healing::set_up(&mut machine, config.seed);
        }
        machine
    };
    let variant = Variant {
        has_damage: true,
        loses_nodes: true,
        is_healing,
        ..Variant::DEFAULT
    };
    catch_violation(|| {
        node_env::simulation::runtime(config.seed).block_on(async {
            let machines = TaskGroup::new("machines");
            let world = World::start(config.seed, plan.nodes(), variant, set_up, &machines);
            let scenario = Scenario {
                plan,
                world: &world,
                operator: Operator::new(&world, &machines, &set_up),
                tables: [MAP, "k.u", "k.w"].map(Table::new),
                single: Table::new("single.t"),
            };
            let (rng, no_other_faults) = (SeededRng::new(config.seed), Cell::new(true));
            let attending =
                remedies::attend(&scenario.operator, &no_other_faults, rng.fork("remedies"));
            tokio::select! {
                biased;
                _ = machines.panicked() => {}
                () = Box::pin(scenario.drive(rng.fork("bad blocks"))) => {}
                () = Box::pin(attending) => {}
            }
            world.counts.take()
        })
    })
}

struct Scenario<'a> {
    plan: &'a Plan,
    world: &'a World,
    operator: Operator<'a>,
    /// They have three replicas.
    tables: [Table; 3],
    /// It has one replica, and is created between the last two of the others.
    single: Table,
}

/// Repeats an attempt until it succeeds.
async fn insist<E: ToString>(what: &str, attempt: impl AsyncFn() -> Result<(), E>) {
    let deadline = Deadline::after(HEALING_TIMEOUT);
    while let Err(error) = attempt().await {
        let why = error.to_string();
        assert!(!deadline.has_passed(), "{what} keeps failing: {why}");
        sleep(SECOND).await;
    }
}

impl Scenario<'_> {
    fn has_single(&self) -> bool {
        self.plan.circumstance == Circumstance::OnlyReplica
    }

    /// Through the first node that serves.
    fn at(&self, level: Consistency) -> (&World, usize, Consistency) {
        let hosts = self.world.hosts();
        let node = hosts.iter().position(|host| host.shared().is_some());
        (self.world, node.unwrap_or(0), level)
    }

    async fn execute(&self, statement: &str) {
        let attempt = async || {
            let (world, node, level) = self.at(One);
            world.request(node, level, statement).await.map(drop)
        };
        insist(statement, attempt).await;
    }

    async fn repair(&self) {
        let attempt = async || {
            let request = nodetool::repair_request("k", &damage::absent_members(self.world));
            nodetool::repair(&self.world.host(self.at(One).1), &request, 60 * SECOND).await
        };
        insist("a repair", attempt).await;
    }

    async fn drive(&self, mut rng: SeededRng) {
        let world = self.world;
        until("all nodes have joined", SECOND / 50, async || {
            world.all_serve()
        })
        .await;
        tracing::info!(plan = ?self.plan, "all nodes are serving");
        self.fill().await;
        let (victim, other) = self.choose_replicas(&mut rng);
        let last_flush = self.delete_and_purge(&victim, &mut rng).await;
        victim.has_only_copies.set(self.has_single());
        let mut stopped = None;
        match self.plan.circumstance {
            Circumstance::OnlyReplica => {}
            Circumstance::AbsentReplica => stopped = Some(other.stop().await),
            Circumstance::SelfHealing | Circumstance::DeadReplica => world.lose(&other),
            Circumstance::DamagedReplica => {
                let files = damage::disk_of(&other).data_files();
                damage::strike(world, &other, &Reach::Files(files), &mut rng);
            }
        }
        self.strike(&victim, last_flush, &mut rng);
        let operations = self.plan.operations.iter().map(|operation| {
            let rng = rng.fork(&format!("{operation:?}"));
            self.operate(*operation, &victim, rng)
        });
        let returning = async {
            if let Some(machine) = stopped {
                sleep((VERIFY_INTERVAL_S + 3) * SECOND).await;
                other.start(machine);
            }
        };
        let ending = async {
            let clients = self.act(&victim, rng.fork("clients"));
            tokio::join!(clients, join_all(operations), returning);
            damage::until_healed(world).await;
            until("the dead node is rebuilt", SECOND, async || {
                world.has(&other) || world.state().tablets_naming(other.id.get().unwrap()) == 0
            })
            .await;
            self.check(&victim).await;
        };
        tokio::select! {
            biased;
            () = Box::pin(ending) => {}
            () = Box::pin(self.remove_if_needed(&other, rng.fork("removal"))) => {}
        }
    }

    /// Leaves all replicas with the same rows, in compacted files.
    async fn fill(&self) {
        let [map, first, last] = &self.tables;
        let mut tables = vec![map, first, last];
        let mut keyspaces = vec![("k", 3, 1)];
        if self.has_single() {
            tables.insert(2, &self.single);
            keyspaces.push(("single", 1, 4));
        }
        for (name, factor, tablets) in keyspaces {
            self.execute(&format!(
                "CREATE KEYSPACE IF NOT EXISTS {name} WITH tablets = {{'initial': {tablets}}} AND \
                 replication = {{'class': 'NetworkTopologyStrategy', 'replication_factor': {factor}}}"
            ))
            .await;
        }
        for table in &tables {
            self.execute(&format!(
                "CREATE TABLE IF NOT EXISTS {} ({}) WITH gc_grace_seconds = {GRACE_S} \
                 AND tombstone_gc = {{'propagation_delay_in_seconds': {GRACE_S}}}",
                table.name,
                table.columns()
            ))
            .await;
        }
        for table in tables {
            let count = if table.name == MAP { ELEMENTS } else { ROWS };
            for numbers in Vec::from_iter((0..count).map(|it| 2 * it)).chunks(40) {
                insist("a write", async || table.add(self.at(All), numbers).await).await;
            }
        }
        until("no tablet moves", SECOND, async || {
            !self.world.state().tablets.has_transitions()
        })
        .await;
        for host in self.world.hosts() {
            host.purge().await;
        }
    }

    /// Two replicas of the map. The first has data files, if any has.
    fn choose_replicas(&self, rng: &mut SeededRng) -> (Rc<Host>, Rc<Host>) {
        let (ids, mut hosts) = (replicas(&self.world.state(), 0), self.world.hosts());
        hosts.retain(|host| ids.contains(&host.id.get().unwrap()));
        shuffle(rng, &mut hosts);
        hosts.sort_by_key(|host| host.engine == EngineKind::Memory);
        (Rc::clone(&hosts[0]), Rc::clone(&hosts[1]))
    }

    /// Leaves the victim as the only node with tombstones, in other files than what they delete. Returns those files.
    async fn delete_and_purge(&self, victim: &Host, rng: &mut SeededRng) -> Vec<PathBuf> {
        victim.shared().unwrap().storage.pause_compactions(true);
        // The map would part the rows of the other tables from the only replica's.
        for table in self.tables.iter().skip(self.has_single().into()) {
            let count = if table.name == MAP { ELEMENTS } else { ROWS };
            let numbers = (0..count).skip(rng.index(3)).step_by(3).map(|it| 2 * it);
            let numbers = Vec::from_iter(numbers);
            let attempt = async || table.delete(self.at(All), &numbers).await;
            insist("a deletion", attempt).await;
        }
        let before = damage::disk_of(victim).data_files();
        victim.flush(false).await;
        let mut last_flush = damage::disk_of(victim).data_files();
        last_flush.retain(|path| !before.contains(path));
        sleep((2 * GRACE_S + 1) * SECOND).await;
        self.repair().await;
        sleep(SECOND).await;
        for host in self.world.hosts() {
            if host.address != victim.address {
                host.purge().await;
            }
        }
        last_flush
    }

    fn strike(&self, victim: &Host, last_flush: Vec<PathBuf>, rng: &mut SeededRng) {
        let storage = victim.shared().unwrap().storage;
        let reach = if self.has_single() && victim.engine == EngineKind::Memory {
            // Its losses are ranges of keys, which may have those of the only replica.
            Reach::Redundant
        } else if self.plan.strikes_last_flush {
            Reach::Files(last_flush)
        } else {
            Reach::Anywhere
        };
        damage::strike(self.world, victim, &reach, rng);
        storage.pause_compactions(false);
        if rng.one_in(2) {
            nodetool::verify(&storage);
        }
    }

    /// Writes between the first numbers, flushes the damaged node, and reads.
    async fn act(&self, victim: &Host, mut rng: SeededRng) {
        // Two damaged nodes must not be a write's only ones.
        let is_second_damaged = self.plan.circumstance == Circumstance::DamagedReplica;
        let level = if is_second_damaged { All } else { Quorum };
        for act in 0..ACTS {
            sleep(random_duration(&mut rng, 800)).await;
            let numbers = (act..ELEMENTS).step_by(ACTS as usize).map(|it| 2 * it + 1);
            let (numbers, table) = (Vec::from_iter(numbers), &self.tables[rng.index(3)]);
            let _may_fail = self.tables[0].add(self.at(level), &numbers).await;
            if table.name != MAP {
                let _may_fail = table.add(self.at(level), &numbers[..1]).await;
            }
            if rng.one_in(2) {
                victim.flush(false).await;
            }
            if rng.one_in(3) {
                let _may_fail = table.check(self.at(Quorum), "").await;
                self.check_single(victim).await;
            }
        }
    }

    /// The damage has touched no row of the only replica, so its node must not call any of them lost.
    async fn check_single(&self, victim: &Host) {
        let mut hosts = self.world.hosts().into_iter();
        let node = hosts.position(|host| host.address == victim.address);
        if let Some(node) = node.filter(|_| self.has_single())
            && let Err(error) = self.single.check((self.world, node, One), "").await
        {
            let why = error.to_string();
            assert!(!why.contains("is lost"), "an intact table is gone: {why}");
        }
    }

    async fn operate(&self, operation: Operation, victim: &Host, mut rng: SeededRng) {
        sleep(random_duration(&mut rng, 3_000)).await;
        tracing::info!(?operation, "operation");
        match operation {
            Operation::AttachedIndex => {
                self.execute("CREATE INDEX IF NOT EXISTS ON k.u (v) USING 'sai'")
                    .await
            }
            Operation::GlobalIndex => self.execute("CREATE INDEX IF NOT EXISTS ON k.u (v)").await,
            Operation::Moves => self.operator.move_tablets(&mut rng).await,
            Operation::Split => self.operator.resize(&mut rng).await,
            Operation::Join => self.operator.join(None, &mut rng).await,
            Operation::Repair => self.repair().await,
            Operation::Restart => victim.kill(),
        }
    }

    /// Removes a dead node if health names that, and something keeps waiting. Never ends.
    ///
    /// Neither the rebuild of self-healing nor a restore beside it may need that command.
    async fn remove_if_needed(&self, dead: &Host, mut rng: SeededRng) {
        let (world, id, mut since) = (self.world, dead.id.get().unwrap(), Instant::now());
        let is_dead = dead.is_lost.get();
        while is_dead && since.elapsed() < PATIENCE {
            sleep(SECOND).await;
            let mut damage = world.hosts().into_iter().filter_map(|host| host.damage());
            if damage.any(|known| known.needs_replacement) {
                break;
            }
            let is_rebuilt = world.state().tablets_naming(id) == 0;
            let has_losses = |node: &NodeShared| nodetool::has_known_damage(&node.storage);
            if world.variant.is_healing && (!is_rebuilt || world.serving().iter().any(has_losses)) {
                since = Instant::now();
            }
        }
        if is_dead {
            until("health names the removal", SECOND, async || {
                let problems = nodetool::health(&world.host(self.at(One).1)).await;
                problems
                    .iter()
                    .flatten()
                    .any(|it| it.contains("removenode"))
            })
            .await;
            self.operator.remove_dead(dead, &[], false, &mut rng).await;
        }
        std::future::pending().await
    }

    /// Every move and build ends, and every replica has exactly what was acknowledged.
    async fn check(&self, victim: &Host) {
        let (world, operations) = (self.world, &self.plan.operations);
        until("no tablet moves", SECOND, async || {
            !world.state().tablets.has_transitions()
        })
        .await;
        self.repair().await;
        for table in &self.tables {
            for node in 0..world.hosts().len() {
                insist("a read", async || table.check((world, node, One), "").await).await;
            }
        }
        if operations.contains(&Operation::AttachedIndex)
            || operations.contains(&Operation::GlobalIndex)
        {
            until("the index is built", SECOND, async || {
                let state = world.state();
                let views = state.schema.table("k", "u").unwrap().views();
                views.iter().all(|view| state.is_view_built(*view))
            })
            .await;
            let search = async || self.tables[1].check(self.at(Quorum), "WHERE v = 1").await;
            insist("a read of the index", search).await;
        }
        if self.has_single() {
            assert!(world.has(victim), "the only replica had to be replaced");
            let read = async || self.single.check(self.at(One), "").await;
            insist("a read of the only replica", read).await;
        }
    }
}
