//! Swarm testing: each seed switches on a random subset of features and faults, and plays some procedures of an operator.
//!
//! ```text
//!  plan ─► for each round: a procedure, beside clients and faults ─► heal ─► every operation ends ─► every row is read
//!                              │                        │
//!                              └── what it may lose ─► model ◄─ what was acknowledged and seen
//! ```
//!
//! No check knows a particular bug. Reads must agree with the model, no write time may lie in the future, no Raft group may
//! stop, and once the faults are healed, reads, writes and procedures must end.

mod backup;
mod clients;
mod cluster;
mod conversion;
mod forced_start;
mod model;
mod node_loss;
mod outage;
mod plan;
mod renames;
mod steps;

use std::rc::Rc;
use std::time::Duration;

use messina_sim::machine::Machine;
use node_env::{Clock as _, Rng as _, SeededRng, TaskGroup};
use node_storage::Reserve;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::churn::Operator;
use crate::scenario::{ScenarioConfig, catch_violation};
use crate::world::{Counts, Host, Variant, World, random_duration, until};
use crate::{damage, remedies, stalls, strong};
use clients::Clients;
use cluster::{Cluster, SECOND};
pub(crate) use plan::Plan;
use plan::{Feature, Procedure, Round};

const HOUR_MICROS: i64 = 3_600_000_000;

/// With the two seconds by which a new node may be behind, clocks stay within the ten that the cluster tolerates.
const SKEW_MICROS: i64 = 6_000_000;

/// A wrong clock is a fault, so a procedure may wait for its correction.
const WRONG_CLOCK_TIME_MAX: Duration = Duration::from_secs(40);

/// Gives what has happened, or the first thing that went wrong.
pub(crate) fn run(plan: &Plan, config: &ScenarioConfig) -> Result<Counts, String> {
    let set_up = |mut machine: Machine| {
        (machine.bugs, machine.fast_paths) = (config.bugs, config.fast_paths);
        machine.choose_engine(config.engines);
        machine.choose_relays(plan.seed);
        machine.set_num_tokens(1);
        machine.options.balancing.load_interval = 2 * SECOND;
        machine.options.storage.streamed_file_bytes = 1..=8 << 10;
        let options = &mut machine.options.config.options;
        options.auto_snapshot = plan.plays(Procedure::Undo);
        options.auto_repair_enabled = plan.has(Feature::AutoRepair);
        if plan.faults.contains(&"full-disk") {
            machine.options.storage.reserve = Reserve::Fixed(256 << 10);
        }
        if plan.has_raft_groups() {
            strong::set_up(&mut machine, plan.seed);
        }
        if config.has_damage {
            damage::set_up(&mut machine, plan.seed);
        }
        machine
    };
    let variant = Variant {
        replication_factor: plan.factor,
        loses_nodes: true,
        is_strong: plan.has_raft_groups(),
        converts: plan.has(Feature::Conversion),
        has_damage: config.has_damage,
        ..Variant::DEFAULT
    };
    catch_violation(|| {
        node_env::simulation::runtime(plan.seed).block_on(async {
            let machines = TaskGroup::new("machines");
            let world = World::start(plan.seed, plan.nodes, variant, set_up, &machines);
            let operator = Operator::new(&world, &machines, &set_up);
            let cluster = Cluster::new(&world, plan, operator, Clients::new(&world, plan));
            tokio::select! {
                biased;
                _ = machines.panicked() => {}
                () = drive(&cluster, config) => {}
            }
            world.counts.take()
        })
    })
}

async fn drive(cluster: &Cluster<'_>, config: &ScenarioConfig) {
    let (world, plan, clients) = (cluster.world, cluster.plan, &cluster.clients);
    let rng = SeededRng::new(plan.seed);
    tracing::info!("plan: {plan}");
    until(
        "all nodes have joined",
        Duration::from_millis(5),
        async || world.all_serve(),
    )
    .await;
    if plan.has(Feature::Skew) {
        let ahead = world.host(rng.fork("skew").index(plan.nodes.into()));
        ahead.clock.jump_wall_micros(SKEW_MICROS);
        ahead.shared().inspect(|node| node.env.clock.follow_wall());
    }
    cluster.create_schema().await;
    clients.write_all().await;
    let rounds = async {
        for (number, round) in plan.rounds.iter().enumerate() {
            tracing::info!(number, ?round, "round");
            damage::until_replaced(world).await;
            // An undo also looks through the automatic snapshots of earlier rounds.
            let mut ahead = plan.rounds[number..].iter().map(|it| it.procedure);
            if round.procedure == Procedure::Restore || ahead.any(|it| it == Procedure::Undo) {
                damage::keep_snapshots(world);
            } else {
                world.damaged_snapshots.replace(None);
            }
            // It takes three nodes to outvote a clock, or to survive the loss of two.
            while world.hosts().len() < 3 {
                cluster
                    .operator
                    .join(
                        None,
                        &mut rng.fork(&format!("join {number} {}", world.hosts().len())),
                    )
                    .await;
                cluster.come_to_rest().await;
            }
            let playing = play(cluster, *round, rng.fork(&format!("round {number}")));
            // These rounds begin with no copy to spare, or need all nodes to outvote the wrong clock.
            let keeps_copies =
                round.procedure.keeps_nodes_up() || round.procedure == Procedure::Outage;
            if round.has_wrong_clock || !keeps_copies {
                cluster.ban_damage().await;
            }
            Box::pin(playing).await;
            cluster.damage_ban.set(None);
        }
    };
    let rounds = stalls::beside_stalls(world, config.stall_seed(), rounds);
    let rounds = remedies::beside_damage(&cluster.operator, config.damage_seed, rounds);
    let rounds = Box::pin(rounds);
    let rounds = async {
        let Some(load) = &clients.transactions else {
            return rounds.await;
        };
        load.begin().await;
        load.beside(rounds).await;
        load.finish().await;
    };
    tokio::select! {
        biased;
        () = rounds => {}
        () = clients.run(&rng) => {}
        () = conversion::request_beside_rounds(cluster, rng.fork("conversion")) => {}
    }
    conversion::finish(cluster).await;
    clients.write_all().await;
    clients.read_all().await;
    clients.check_dependents().await;
    if plan.has_raft_groups() {
        strong::check(world).await;
    }
}

/// Begins and ends with a cluster at rest, and with the clients paused.
async fn play(cluster: &Cluster<'_>, round: Round, mut rng: SeededRng) {
    let (world, clients) = (cluster.world, &cluster.clients);
    clients.fill_large_partition().await;
    let wrong = if round.has_wrong_clock {
        Some(set_clock_wrong(cluster, &mut rng).await)
    } else {
        None
    };
    if wrong.is_some() && round.procedure.keeps_nodes_up() {
        cluster.allow_damage(&rng).await;
    }
    clients.resume();
    let has_ended = Notify::new();
    let procedure = async {
        run_procedure(cluster, round.procedure, &mut rng).await;
        world.count(round.procedure.name());
        clients.burst(None).await;
        clients.pause().await;
        has_ended.notify_one();
    };
    let correction = async {
        if let Some(host) = wrong {
            // A single node goes by its own clock.
            let is_alone = async || world.hosts().len() == 1;
            tokio::select! {
                biased;
                _ = timeout(WRONG_CLOCK_TIME_MAX, has_ended.notified()) => {}
                () = until("a node is alone", SECOND, is_alone) => {}
            }
            correct_clock(cluster, &host).await;
        }
    };
    tokio::join!(procedure, correction);
    cluster.come_to_rest().await;
    if round.procedure == Procedure::Writes {
        // Hints and logged batches arrive while nothing newer hides what they do.
        cluster.ban_damage().await;
        world.settle().await;
        cluster.damage_ban.set(None);
    }
    clients.model.borrow_mut().come_to_rest();
    clients.read_all().await;
}

async fn run_procedure(cluster: &Cluster<'_>, procedure: Procedure, rng: &mut SeededRng) {
    match procedure {
        Procedure::Writes => write_under_faults(cluster, rng).await,
        Procedure::Topology => {
            let mut own = rng.fork("change");
            let changes = async {
                cluster.change_topology(&mut own).await;
                cluster.change_topology(&mut own).await;
            };
            cluster.under_faults(rng, changes).await;
        }
        Procedure::Restore => backup::restore(cluster, rng).await,
        Procedure::Undo => backup::undo(cluster, rng).await,
        Procedure::Recovery => node_loss::lose_most_nodes(cluster, rng).await,
        Procedure::TabletRecovery => node_loss::lose_half_of_a_tablet(cluster, rng).await,
        Procedure::Removal => node_loss::lose_during_a_move(cluster, rng).await,
        Procedure::ForcedStart => forced_start::run(cluster, rng).await,
        Procedure::Outage => outage::run(cluster, rng).await,
    }
}

/// Changes of the schema and writes, while nodes fail at injection points.
async fn write_under_faults(cluster: &Cluster<'_>, rng: &mut SeededRng) {
    let (clients, mut own) = (&cluster.clients, rng.fork("writes"));
    let work = async {
        sleep(random_duration(&mut own, 2_000)).await;
        clients.change_schema(None, &mut own).await;
        clients.burst(None).await;
    };
    cluster.under_faults(rng, work).await;
    // While a truncation may still arrive, the model demands nothing of writes.
    clients.pause().await;
    cluster.come_to_rest().await;
    clients.model.borrow_mut().come_to_rest();
    clients.resume();
    let hosts = cluster.world.hosts();
    let point =
        ["batch_logged", "rpc_receive_write"][usize::from(!cluster.plan.has(Feature::Batches))];
    let failing = Vec::from_iter(hosts.iter().map(|host| cluster::fail_at(host, point)));
    // Each coordinator leaves writes half done, with the time of its own clock, and later writes meet them.
    for node in 0..hosts.len() {
        clients.burst(Some(node)).await;
    }
    drop(failing);
    clients.burst(None).await;
}

/// One clock is hours wrong. The others are there to outvote it at first, since the manual promises nothing otherwise.
async fn set_clock_wrong(cluster: &Cluster<'_>, rng: &mut SeededRng) -> Rc<Host> {
    let host = cluster.world.host(rng.index(cluster.world.hosts().len()));
    let hours = [8, 8, 1, -8][rng.index(4)];
    tracing::info!(node = %host.address, hours, "a clock is wrong");
    let machine = host.stop().await;
    host.has_wrong_clock.set(true);
    host.had_wrong_clock.set(true);
    host.clock.jump_wall_micros(hours * HOUR_MICROS);
    host.start(machine);
    cluster.has_wrong_clock.set(true);
    cluster.catch_up().await;
    // Leaderships of tablets return to it.
    cluster.clients.read_once(None).await;
    sleep(4 * SECOND).await;
    cluster.world.count("wrong clocks");
    host
}

async fn correct_clock(cluster: &Cluster<'_>, host: &Host) {
    let error = host.clock.wall_micros() - cluster.clients.clock.wall_micros();
    let hours = (error + error.signum() * HOUR_MICROS / 2) / HOUR_MICROS;
    host.clock.jump_wall_micros(-hours * HOUR_MICROS);
    let is_right = async || {
        let Some(node) = host.shared() else {
            return host.is_lost.get();
        };
        node.env.clock.follow_wall();
        if cluster.world.hosts().len() == 1 {
            // No peer is left to agree with it.
            let _maybe_not_stored = node.clock_file.confirm().await;
        }
        node.env.clock.jump() == 0 && !node.env.clock.is_outvoted()
    };
    sleep(SECOND).await;
    cluster
        .world
        .until("a corrected clock is followed", SECOND, is_right)
        .await;
    host.has_wrong_clock.set(false);
    cluster.has_wrong_clock.set(false);
}
