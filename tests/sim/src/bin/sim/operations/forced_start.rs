//! A member gets an older copy of its disk, or loses its commit logs. It is refused, started by force, and repaired.
//!
//! It may lose the writes for which it alone was a quorum. Clients pause until the repair ends, as the manual advises.

use std::path::Path;
use std::rc::Rc;

use node_env::files::{Access, SyncPoint};
use node_env::{Files as _, Rng as _, SeededRng, SimFiles};
use tokio::time::sleep;

use super::cluster::{Cluster, SECOND};
use super::node_loss::allow_losses;
use super::plan::Feature;
use super::steps::repeat;
use crate::strong;
use crate::world::{random_duration, until};

pub(crate) async fn run(cluster: &Cluster<'_>, rng: &mut SeededRng) {
    let (world, clients) = (cluster.world, &cluster.clients);
    let (host, mut copy) = (world.host(rng.index(world.hosts().len())), None);
    if !rng.one_in(3) {
        let machine = host.stop().await;
        copy = Some(machine.disk.copy());
        host.start(machine);
        cluster.catch_up().await;
        // Its peers store its new generation, by which they will know the copy.
        sleep(2 * SECOND).await;
    }
    clients.burst(None).await;
    sleep(random_duration(rng, 1_000)).await;
    clients.burst(None).await;
    clients.pause().await;

    let (mut machine, before) = (host.stop().await, world.state());
    tracing::info!(node = %host.address, is_copy = copy.is_some(), "operator: forced start");
    if let Some(copy) = copy {
        machine.set_disk(copy);
        host.is_stale.set(true);
    } else {
        damage_logs(&machine.sim.files, &machine.options.storage.log_directory);
        host.has_damaged_logs.set(true);
    }
    allow_losses(cluster, &before, &[Rc::clone(&host)]).await;
    world.may_recover_tablets.set(true);
    host.start(machine);
    until("an older copy is refused", SECOND / 10, async || {
        !host.is_stale.get()
    })
    .await;
    host.lacks_writes.set(true);
    if cluster.plan.has(Feature::Strong) && cluster.operator.factor() == 4 {
        strong::cut_beside_a_retired_voter(world, &host, rng.fork("retired voter")).await;
    }
    cluster.allow_damage(rng).await;
    cluster.catch_up().await;
    let repair = async || {
        world.assert_no_failed_groups(&host);
        cluster.repair(60 * SECOND).await
    };
    repeat(cluster, "the repair after a forced start", repair).await;
    host.lacks_writes.set(false);
    clients.resume();
}

/// Cuts off the commit logs of all shards, but not that of the system tables.
fn damage_logs(files: &SimFiles, directory: &Path) {
    for entry in files.list(directory).unwrap() {
        if entry.name.ends_with(".log") && !entry.name.contains("-local-") {
            let file = files
                .open(&directory.join(entry.name), Access::ReadWrite)
                .unwrap();
            file.set_len(1_000).unwrap();
            file.sync_data(SyncPoint("damage")).unwrap();
        }
    }
}
