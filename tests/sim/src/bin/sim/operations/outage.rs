//! Nodes are away for longer than the grace and the hint window, one of them from the middle of its work. Nothing may be lost.

use std::rc::Rc;
use std::time::Duration;

use messina_sim::machine::Machine;
use node_env::rng::shuffle;
use node_env::{Rng as _, SeededRng};
use tokio::time::sleep;

use super::cluster::{Cluster, SECOND, fail_at};
use super::plan::Feature;
use crate::damage;
use crate::world::{Host, random_duration};

/// Longer than the hint window, and than the time for which Paxos keeps sending a value.
const OUTAGE: Duration = Duration::from_secs(4 * 3_600);

/// Where a node can fail and leave work half done, and in how many of four outages it does.
const POINTS: [(&str, u64); 5] = [
    ("rpc_receive_write", 3),
    ("view_update_send", 3),
    ("rpc_receive_hints", 1),
    ("rpc_receive_tablet_raft", 1),
    ("batch_logged", 1),
];

/// Stops a node, and waits until the others have noticed. Returns `None` if it was replaced for its damage.
async fn take_away(cluster: &Cluster<'_>, host: &Rc<Host>) -> Option<Machine> {
    damage::until_replaced(cluster.world).await;
    if !cluster.world.has(host) {
        return None;
    }
    tracing::info!(node = %host.address, "a node goes away");
    let machine = host.stop().await;
    let has_noticed = async || {
        let others = cluster.world.serving();
        others
            .iter()
            .all(|node| node.liveness.down.load().contains(&host.id.get().unwrap()))
    };
    cluster
        .world
        .until("a node is seen as down", SECOND / 10, has_noticed)
        .await;
    Some(machine)
}

fn bring_back(host: &Host, machine: Option<Machine>) {
    if let Some(machine) = machine {
        host.start(machine);
    }
}

/// Hours pass on all clocks without a heartbeat being simulated. Then the nodes that are up purge what they may.
async fn let_hours_pass(cluster: &Cluster<'_>) {
    cluster.clients.pause().await;
    tracing::info!("hours pass");
    cluster.clients.clock.advance(OUTAGE);
    cluster
        .world
        .hosts()
        .iter()
        .for_each(|host| host.clock.advance(OUTAGE));
    sleep(2 * SECOND).await;
    for host in cluster.world.hosts() {
        host.purge().await;
    }
}

pub(crate) async fn run(cluster: &Cluster<'_>, rng: &mut SeededRng) {
    damage::until_replaced(cluster.world).await;
    let (clients, mut nodes) = (
        &cluster.clients,
        Vec::from_iter(0..cluster.world.hosts().len()),
    );
    shuffle(rng, &mut nodes);
    let [first, second, witness] = [0, 1, 2].map(|at| cluster.world.host(nodes[at]));
    // Pending view updates expire.
    clients.are_views_exact.set(false);

    let mut away = vec![(&first, take_away(cluster, &first).await)];
    clients.burst(None).await;
    clients.delete_large_partition().await;
    // A node that returns in between has something to be repaired.
    let share = if cluster.plan.has(Feature::LargePartition) {
        3
    } else {
        1
    };
    let first_returns = rng.below(4) < share;
    if first_returns {
        let_hours_pass(cluster).await;
        away.drain(..)
            .for_each(|(host, machine)| bring_back(host, machine));
        cluster.catch_up().await;
    }

    let victim = if first_returns { &first } else { &second };
    let points = POINTS
        .into_iter()
        .filter(|(_, share)| rng.below(4) < *share);
    let failing = Vec::from_iter(points.map(|(point, _)| fail_at(victim, point)));
    if first_returns && !rng.one_in(6) {
        let _may_fail = cluster.repair(5 * SECOND).await;
    }
    let (time_left, coordinator) = (
        random_duration(rng, 500),
        (!rng.one_in(4)).then_some(nodes[2]),
    );
    let dying = async {
        sleep(time_left).await;
        take_away(cluster, victim).await
    };
    away.push((victim, tokio::join!(clients.burst(coordinator), dying).1));
    drop(failing);
    let_hours_pass(cluster).await;

    // Clients have kept trying through the node that stayed, and get through as soon as it hears the others.
    away.into_iter()
        .for_each(|(host, machine)| bring_back(host, machine));
    let hears_all = async || {
        !cluster.world.has(&witness)
            || witness
                .shared()
                .is_some_and(|node| node.liveness.down.load().is_empty())
    };
    cluster
        .world
        .until("the nodes are back", SECOND / 200, hears_all)
        .await;
    clients.burst(Some(nodes[2])).await;
    cluster.catch_up().await;

    // Those that were away must suffice for a quorum.
    let machine = take_away(cluster, &witness).await;
    clients.read_once(None).await;
    bring_back(&witness, machine);
    clients.resume();
}
