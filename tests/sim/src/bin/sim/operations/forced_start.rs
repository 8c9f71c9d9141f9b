//! A member gets an older copy of its disks, is refused, and is started with `--force-start` and repaired.
//!
//! It may lose the writes for which it alone was a quorum. Clients pause until the repair ends, as the manual advises.

use std::rc::Rc;

use node_env::{Rng as _, SeededRng};
use tokio::time::sleep;

use super::cluster::{Cluster, SECOND};
use super::node_loss::allow_losses;
use super::steps::repeat;
use crate::world::{random_duration, until};

pub(crate) async fn run(cluster: &Cluster<'_>, rng: &mut SeededRng) {
    let (world, clients) = (cluster.world, &cluster.clients);
    let host = world.host(rng.index(world.hosts().len()));
    let machine = host.stop().await;
    let copy = (machine.sim.files.copy(), machine.disk.copy());
    host.start(machine);
    cluster.catch_up().await;
    // Its peers store its new generation, by which they will know the copy.
    sleep(2 * SECOND).await;
    clients.burst(None).await;
    sleep(random_duration(rng, 1_000)).await;
    clients.burst(None).await;
    clients.pause().await;

    let (mut machine, before) = (host.stop().await, world.state());
    tracing::info!(node = %host.address, "operator: forced start");
    (machine.sim.files, machine.disk) = copy;
    allow_losses(cluster, &before, &[Rc::clone(&host)]).await;
    world.may_recover_tablets.set(true);
    host.is_stale.set(true);
    host.start(machine);
    until("an older copy is refused", SECOND / 10, async || {
        !host.is_stale.get()
    })
    .await;
    cluster.catch_up().await;
    let repair = async || {
        world.assert_no_failed_groups(&host);
        cluster.repair(60 * SECOND).await
    };
    repeat("the repair after a forced start", repair).await;
    clients.resume();
}
