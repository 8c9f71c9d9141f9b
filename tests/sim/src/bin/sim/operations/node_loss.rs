//! Nodes die for good, and the operator recovers group 0, removes them and recovers tablets, as far as each is needed.
//!
//! Only a tablet that loses a quorum of its replicas may lose writes, and only those that no surviving replica has.

use std::collections::BTreeSet;
use std::rc::Rc;

use cql_types::Consistency::One;
use cql_types::{HostId, PartitionKey};
use messina_sim::tablets::replicas;
use node_cluster::{ClusterState, Tablet, TabletReplica};
use node_env::injection::Scope;
use node_env::rng::shuffle;
use node_env::{Rng as _, SeededRng};
use node_group0::recovery::UpgradeState;
use system_tables::types::TabletStage;
use tokio::time::{sleep, timeout};

use super::clients::{COUNTERS, keys};
use super::cluster::{Cluster, SECOND, fail_at};
use super::plan::Feature;
use super::steps::repeat;
use crate::world::{Host, World, until};

/// Those in which the old or the new replicas are the only ones with all rows come more often.
const STAGES: [TabletStage; 10] = [
    TabletStage::AllowWriteBothReadOld,
    TabletStage::WriteBothReadOld,
    TabletStage::Streaming,
    TabletStage::Streaming,
    TabletStage::WriteBothReadNew,
    TabletStage::UseNew,
    TabletStage::UseNew,
    TabletStage::UseNew,
    TabletStage::Cleanup,
    TabletStage::EndMigration,
];

/// Most nodes die, mostly while the others lag in group 0.
pub(crate) async fn lose_most_nodes(cluster: &Cluster<'_>, rng: &mut SeededRng) {
    let (world, mut dead) = (cluster.world, cluster.world.hosts());
    shuffle(rng, &mut dead);
    let survivors = dead.split_off(dead.len() / 2 + 1);
    let mut failing = Vec::new();
    if !rng.one_in(4) {
        failing.extend(
            survivors
                .iter()
                .map(|host| fail_at(host, "rpc_receive_group0")),
        );
        let is_dying = |node: &usize| dead.iter().any(|host| Rc::ptr_eq(host, &world.host(*node)));
        let has_leader = async || world.leader().is_some_and(|node| is_dying(&node));
        let _maybe_never = timeout(5 * SECOND, until("a leader", SECOND / 10, has_leader)).await;
    }
    cluster.clients.change_schema(world.leader(), rng).await;
    cluster.clients.burst(world.leader()).await;
    cluster.clients.start_transactions().await;
    lose(cluster, &dead, failing, rng).await;
}

/// Half of the replicas of a tablet die, mostly while one of the others misses writes.
pub(crate) async fn lose_half_of_a_tablet(cluster: &Cluster<'_>, rng: &mut SeededRng) {
    let mut dead = hosts_of(cluster.world, replicas(&cluster.world.state(), 0));
    shuffle(rng, &mut dead);
    let survivors = dead.split_off(dead.len().div_ceil(2));
    let mut failing = Vec::new();
    if let Some(lagging) = survivors.first().filter(|_| !rng.one_in(6)) {
        failing.extend(
            ["rpc_receive_tablet_raft", "rpc_receive_write"].map(|point| fail_at(lagging, point)),
        );
    }
    cluster.clients.burst(None).await;
    cluster.clients.burst(None).await;
    // Followers learn of the last commits.
    sleep(SECOND / 2).await;
    cluster.clients.start_transactions().await;
    lose(cluster, &dead, failing, rng).await;
}

/// One or two of a tablet's old and new replicas die when it reaches some stage.
pub(crate) async fn lose_during_a_move(cluster: &Cluster<'_>, rng: &mut SeededRng) {
    let (world, stage, mut own) = (
        cluster.world,
        STAGES[rng.index(STAGES.len())],
        rng.fork("change"),
    );
    let (count, takes_pending) = (1 + usize::from(rng.one_in(5)), rng.one_in(2));
    let striking = async {
        let Ok(tablet) = timeout(3 * SECOND, tablet_in_stage(world, stage)).await else {
            return;
        };
        let mut dead = hosts_of(world, tablet.replicas.iter().map(|replica| replica.host));
        shuffle(rng, &mut dead);
        let pending = hosts_of(world, tablet.pending_replica().map(|replica| replica.host));
        let place = if takes_pending { 0 } else { dead.len() };
        dead.splice(place..place, pending);
        dead.truncate(count);
        tracing::info!(?stage, ?tablet, "a tablet has reached the stage");
        world.count("losses during moves");
        lose(cluster, &dead, Vec::new(), rng).await;
    };
    tokio::join!(striking, cluster.change_topology(&mut own));
}

/// In the order of the machines, which does not depend on their random ids.
fn hosts_of(world: &World, ids: impl IntoIterator<Item = HostId>) -> Vec<Rc<Host>> {
    let (ids, mut hosts) = (BTreeSet::from_iter(ids), world.hosts());
    hosts.retain(|host| host.id.get().is_some_and(|id| ids.contains(&id)));
    hosts
}

fn tablet_of<'s>(state: &'s ClusterState, table: &str, p: i32) -> &'s Tablet {
    let table = state.schema.table("k", table).unwrap();
    let token = table.token(&PartitionKey::from_components(&[&p.to_be_bytes()]).unwrap());
    state.tablets.get(table.id).unwrap().tablet(token).unwrap()
}

/// Waits until a tablet with rows is in a stage.
async fn tablet_in_stage(world: &World, stage: TabletStage) -> Tablet {
    loop {
        let state = world.state();
        let is_there = |tablet: &&Tablet| {
            tablet
                .transition
                .as_ref()
                .is_some_and(|transition| transition.stage == stage)
        };
        if let Some(tablet) = keys()
            .map(|(p, _)| tablet_of(&state, "t", p))
            .find(is_there)
        {
            return tablet.clone();
        }
        world.has_advanced.notified().await;
    }
}

/// `None` if a tablet must keep all its writes. Otherwise, it must keep those from before this version of the topology.
fn safe_version(tablet: &Tablet, dead: &BTreeSet<HostId>) -> Option<i64> {
    let dead_among = |set: &[TabletReplica]| {
        set.iter()
            .filter(|replica| dead.contains(&replica.host))
            .count()
    };
    let loses_old = dead_among(&tablet.replicas) > tablet.replicas.len() / 2;
    let Some(transition) = tablet
        .transition
        .as_ref()
        .filter(|transition| !transition.is_rolling_back())
    else {
        return loses_old.then_some(0);
    };
    let new = &transition.new_replicas;
    // The voters of a Raft group are the old replicas until some time in `use_new`.
    let (loses_new, is_strong) = (dead_among(new) > new.len() / 2, tablet.raft_group.is_some());
    match transition.stage {
        TabletStage::WriteBothReadNew => (loses_old && (is_strong || loses_new)).then_some(0),
        // The last copy is never deleted, and the old replicas have what was written before this stage.
        TabletStage::UseNew if !loses_old && dead_among(new) == new.len() => {
            Some(transition.version)
        }
        TabletStage::UseNew => (loses_new || is_strong && loses_old).then_some(0),
        TabletStage::Cleanup | TabletStage::EndMigration => loses_new.then_some(0),
        _ => loses_old.then_some(0),
    }
}

/// Tells the model what may be lost with the disks of these nodes, which are down. The clients must be paused.
pub(crate) async fn allow_losses(cluster: &Cluster<'_>, state: &ClusterState, dead: &[Rc<Host>]) {
    let (clients, dead) = (
        &cluster.clients,
        BTreeSet::from_iter(dead.iter().filter_map(|host| host.id.get())),
    );
    clients.are_views_exact.set(false);
    if let Some(load) = &clients.transactions {
        let mut tablets = state
            .user_tablets()
            .flat_map(|(_, map)| map.tablets().iter());
        if tablets.any(|tablet| safe_version(tablet, &dead).is_some()) {
            load.workload().allow_losses();
        }
    }
    if let Some(renamed) = &clients.renamed {
        renamed.allow_losses(state, |tablet| safe_version(tablet, &dead).is_some());
    }
    for key in keys() {
        let tablet = tablet_of(state, "t", key.0);
        let Some(safe_version) = safe_version(tablet, &dead) else {
            continue;
        };
        let stays = |id: HostId| {
            let is_leaving = tablet
                .leaving_replica()
                .is_some_and(|replica| replica.host == id);
            !dead.contains(&id)
                && !is_leaving
                && tablet.replicas.iter().any(|replica| replica.host == id)
        };
        let mut survived = BTreeSet::new();
        for (node, host) in cluster.world.hosts().iter().enumerate() {
            if host.id.get().is_some_and(stays) {
                survived.extend(clients.select(Some(node), One, key).await.ok().flatten());
            }
        }
        tracing::info!(?key, ?survived, safe_version, "writes may be lost");
        clients
            .model
            .borrow_mut()
            .lose_writes(key, &survived, safe_version);
    }
    for key in COUNTERS
        .into_iter()
        .filter(|_| cluster.plan.has(Feature::Counters))
    {
        if safe_version(tablet_of(state, "n", key), &dead).is_some() {
            clients.model.borrow_mut().lose_increments(key);
        }
    }
}

/// The nodes die at once. The survivors are `failing` until the model knows what they have.
async fn lose(
    cluster: &Cluster<'_>,
    dead: &[Rc<Host>],
    failing: Vec<Option<Scope>>,
    rng: &mut SeededRng,
) {
    let (world, clients, at_death) = (cluster.world, &cluster.clients, cluster.world.state());
    tracing::info!(nodes = ?Vec::from_iter(dead.iter().map(|host| host.address)), "nodes die for good");
    world.lose_majority(dead);
    world.may_recover_tablets.set(true);
    clients
        .model
        .borrow_mut()
        .set_truncation_acknowledged(false);
    tokio::join!(clients.pause(), sleep(3 * SECOND));
    // A stage may have been committed since, or a recovery may go on from an earlier one.
    allow_losses(cluster, &at_death, dead).await;
    if world.state().topology.version != at_death.topology.version {
        allow_losses(cluster, &world.state(), dead).await;
    }
    drop((failing, at_death));
    cluster.allow_damage(rng).await;
    clients.resume();

    // A split cannot enter the log of a group that lacks its majority.
    let resizes = rng.below(4)
        < if cluster.plan.has(Feature::Strong) {
            3
        } else {
            1
        };
    let recovering = async {
        recover_group0(cluster, dead).await;
        if resizes {
            cluster.operator.resize(&mut cluster.new_rng()).await;
            sleep(SECOND).await;
        }
        let removing = async {
            for host in dead {
                cluster
                    .operator
                    .remove_dead(host, dead, true, &mut cluster.new_rng())
                    .await;
            }
        };
        tokio::select! {
            biased;
            () = removing => {}
            () = keep_recovering_tablets(cluster) => {}
        }
    };
    cluster.under_faults(rng, recovering).await;
}

/// Repeats `nodetool recover` until group 0 works on all survivors. It is refused if they have a quorum.
async fn recover_group0(cluster: &Cluster<'_>, dead: &[Rc<Host>]) {
    let attempt = async || {
        let is_recovering = cluster.world.serving().iter().any(|node| {
            UpgradeState::of(&node.published.load().system_cache) != UpgradeState::PostRaft
        });
        if !is_recovering && cluster.has_caught_up().await {
            return Ok(());
        }
        let (host, names) = (
            cluster.any_host(),
            dead.iter().map(|host| host.address.to_string()),
        );
        let outcome = host
            .call(60 * SECOND, async |node| {
                node.recovery.recover(names.collect()).await
            })
            .await;
        Err(format!("the last attempt gave {outcome:?}"))
    };
    repeat(cluster, "the recovery of group 0", attempt).await;
}

/// Runs `nodetool recovertablets --force` every second. Never ends.
async fn keep_recovering_tablets(cluster: &Cluster<'_>) {
    loop {
        sleep(SECOND).await;
        let host = cluster.any_host();
        let outcome = host
            .call(30 * SECOND, async |node| {
                messina::recover_tablets(node, true).await
            })
            .await;
        tracing::info!(?outcome, "operator: recovertablets");
    }
}
