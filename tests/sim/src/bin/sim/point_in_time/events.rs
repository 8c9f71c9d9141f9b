//! What happens to a cluster while it archives. Each event begins and ends with all nodes up.

use std::time::Duration;

use cql_types::Consistency::{Any, One, Quorum};
use futures_util::future::join_all;
use node_cluster::backups::BackupChange;
use node_config::{Bytes, Config};
use node_env::injection::{Action, Parameters, Times};
use node_env::{Injections, Rng as _, SeededRng};
use node_rpc::simulation::SimLink;
use tokio::time::sleep;

use super::clients::{Clients, definition, insist, until_all_serve};
use super::journal::{
    CONDITIONAL, COUNTERS, Column, PARTITIONS, PLAIN, RECREATED, Request, STRONG, Table,
};
use super::plan::Event;
use crate::churn::Operator;
use crate::world::{World, random_duration};
use crate::{damage, strong};

const SECOND: Duration = Duration::from_secs(1);

pub(crate) async fn play(
    event: Event,
    operator: &Operator<'_>,
    clients: &Clients<'_>,
    rng: &mut SeededRng,
) {
    tracing::info!(?event, "event");
    let (world, journal) = (clients.world, clients.journal);
    let victim = world.host(rng.index(world.hosts().len()));
    match event {
        Event::Columns => change_columns(clients, rng).await,
        Event::Truncation => {
            let table = [PLAIN, COUNTERS, STRONG][rng.index(3)];
            let truncate = format!("TRUNCATE {}.{}", table.0, table.1);
            empty_table(clients, table, &[truncate]).await;
        }
        Event::Drop => {
            let statements = [
                "DROP TABLE IF EXISTS k.d".to_owned(),
                definition(world, RECREATED),
            ];
            empty_table(clients, RECREATED, &statements).await;
        }
        Event::Join => operator.join(None, rng).await,
        Event::Moves => {
            if rng.one_in(3) {
                operator.resize(rng).await;
            }
            operator.move_tablets(rng).await;
        }
        Event::Kill => {
            let machine = victim.stop().await;
            sleep(random_duration(rng, 30_000)).await;
            victim.start(machine);
        }
        Event::PowerLoss => world.hosts().iter().for_each(|host| host.kill()),
        Event::Replacement => {
            let ban = world.damage_bans.enter();
            damage::until_healed(world).await;
            let victim = if world.has(&victim) {
                victim
            } else {
                world.host(0)
            };
            let lost_at = &journal.node_lost_at;
            lost_at.set(lost_at.get().or(Some(journal.now())));
            drop(ban);
            operator.replace(&victim, rng).await;
        }
        Event::Isolation => isolate(clients, rng).await,
        Event::FullSpools => fill_spools(world, rng).await,
        Event::Undelivered => leave_undelivered(clients, rng).await,
    }
    until_all_serve(world).await;
}

/// Runs statements that change the schema, and returns them as one request.
async fn change_schema(clients: &Clients<'_>, statements: &[String]) -> Request {
    let request = clients.journal.new_request(true);
    for statement in statements {
        insist(clients.world, One, statement).await;
    }
    Request {
        acknowledged: Some(clients.journal.now()),
        ..request
    }
}

async fn empty_table(clients: &Clients<'_>, table: Table, statements: &[String]) {
    let request = change_schema(clients, statements).await;
    let mut truncations = clients.journal.truncations.borrow_mut();
    truncations.push((table, request));
    clients.world.count("truncations");
}

/// Adds two columns, and drops the first, so that a restore must renumber the second.
async fn change_columns(clients: &Clients<'_>, rng: &mut SeededRng) {
    let columns = &clients.journal.columns;
    let first = columns.borrow().len();
    for number in [first, first + 1] {
        let add = format!("ALTER TABLE k.t ADD IF NOT EXISTS x{number} int");
        let (added, dropped) = (change_schema(clients, &[add]).await, None);
        columns.borrow_mut().push(Column { added, dropped });
        clients.column.set(Some(number));
        sleep(random_duration(rng, 8_000)).await;
    }
    let statement = format!("ALTER TABLE k.t DROP IF EXISTS x{first}");
    let dropped = change_schema(clients, &[statement]).await;
    columns.borrow_mut()[first].dropped = Some(dropped);
    clients.world.count("dropped columns");
}

/// Writes to each partition of the tables with a consensus at once, so many times or until a write fails.
async fn write_by_consensus(clients: &Clients<'_>, node: usize, rounds: usize) {
    let places = (0..PARTITIONS).flat_map(|p| [(CONDITIONAL, p), (STRONG, p)]);
    let writing = places.map(|place| async move {
        for _ in 0..rounds {
            if !clients.send_write(node, place, Quorum, None).await {
                break;
            }
        }
    });
    join_all(writing).await;
}

/// A leader is cut off amid its writes. It keeps Raft entries and Paxos values that the others then rule out.
async fn isolate(clients: &Clients<'_>, rng: &mut SeededRng) {
    let world = clients.world;
    let (victim, delay) = (strong::leader(world, rng), random_duration(rng, 30));
    let cutting = async {
        sleep(delay).await;
        let cut = SimLink {
            is_cut: true,
            ..SimLink::default()
        };
        world.set_links(|from, to| ((from == victim) != (to == victim)).then(|| cut.clone()));
        write_by_consensus(clients, victim, 1).await;
    };
    tokio::join!(write_by_consensus(clients, victim, 5), cutting);
    sleep(4 * SECOND).await;
    write_by_consensus(clients, victim + 1, 1).await;
    world.heal_network();
    world.count("isolations");
}

/// One node or all have no room for their next object, and give their writes up.
async fn fill_spools(world: &World, rng: &mut SeededRng) {
    let mut nodes = world.serving();
    if rng.one_in(2) {
        nodes = vec![nodes.swap_remove(rng.index(nodes.len()))];
    }
    let configs = Vec::from_iter(nodes.iter().map(|node| node.config.load()));
    for node in &nodes {
        let mut config = Config::clone(&node.config.load());
        config.options.backup_archive_spool_size = Bytes(0);
        node.config.publish(config);
    }
    // A node makes an object every 15 s.
    sleep(17 * SECOND).await;
    for (node, config) in nodes.iter().zip(configs) {
        node.config.publish(config);
    }
    world.count("full spools");
}

fn inject(injections: &Injections, point: &str, action: Action) {
    let enabled = injections.enable(point, action, Times::Always, Parameters::new());
    enabled.unwrap();
}

/// Each node logs a batch and takes a write at ANY, and gets neither to another replica until well after a base backup.
async fn leave_undelivered(clients: &Clients<'_>, rng: &mut SeededRng) {
    const REPLAYS: [&str; 2] = ["rpc_send_hints", "skip_batch_replay"];
    let (world, nodes) = (clients.world, clients.world.serving());
    for node in &nodes {
        for point in REPLAYS {
            inject(&node.env.injections, point, Action::Fail);
        }
    }
    for (number, node) in nodes.iter().enumerate() {
        let (injections, p) = (&node.env.injections, rng.index(PARTITIONS));
        let timestamp = clients.journal.now();
        inject(injections, "batch_logged", Action::Delay(SECOND / 2));
        let cutting = async {
            sleep(SECOND / 4).await;
            inject(injections, "rpc_send_write", Action::Fail);
        };
        tokio::join!(clients.send_batch(number, p, Quorum, timestamp), cutting);
        for table in [PLAIN, RECREATED] {
            clients.send_write(number, (table, p), Any, None).await;
        }
        for point in ["batch_logged", "rpc_send_write"] {
            injections.disable(point).unwrap();
        }
    }
    // A restore replays 10 s before its base, by clocks that may be 4 s apart.
    sleep(15 * SECOND).await;
    let (group0, now) = (&nodes[0].group0, nodes[0].env.clock.request_time());
    drop(group0.change_backups(BackupChange::Request, now).await);
    sleep(40 * SECOND).await;
    for node in &nodes {
        for point in REPLAYS {
            node.env.injections.disable(point).unwrap();
        }
    }
    world.count("backups with undelivered writes");
}
