//! Converts the tables to strongly consistent ones, beside whatever else the operator does.

use cql_types::Consistency::One;
use node_env::{Rng as _, SeededRng};
use tokio::time::{sleep, timeout};

use super::cluster::{Cluster, SECOND};
use super::plan::Feature;
use crate::world::{TIMEOUT, World, random_duration};

fn alter(table: &str, mode: &str) -> String {
    format!("ALTER TABLE k.{table} WITH transactional_mode = '{mode}'")
}

/// Asks for the conversions now and then, because a recovery or a restore may take one back. Some it cancels. Never ends.
pub(super) async fn request_beside_rounds(cluster: &Cluster<'_>, mut rng: SeededRng) {
    if !cluster.plan.has(Feature::Conversion) {
        return std::future::pending().await;
    }
    let world = cluster.world;
    loop {
        let longest = [2_000, 6_000, 30_000][rng.index(3)];
        sleep(random_duration(&mut rng, longest)).await;
        for table in cluster.tables() {
            let node = rng.index(world.hosts().len());
            let wait = random_duration(&mut rng, 300);
            let _maybe_begun = timeout(wait, world.request(node, One, &alter(table, "full"))).await;
            // Requests meet the hold.
            cluster.clients.burst_unless_paused().await;
            if rng.one_in(8) {
                let node = rng.index(world.hosts().len());
                let _maybe_too_late =
                    timeout(SECOND, world.request(node, One, &alter(table, "off"))).await;
            }
        }
    }
}

/// A conversion waits for the rows of a view that an automatic check must leave, so the operator does what health says.
async fn repair_reported_views(world: &World) {
    for host in world.hosts() {
        let is_reported = host.shared().is_some_and(|node| {
            let problems = node.view_checks.problems(&node.published.load().schema);
            problems.iter().any(|one| one.starts_with("k.v differs"))
        });
        if is_reported {
            let checking = host.call(TIMEOUT, async |node| {
                messina::check_view(&node, "k", "v", true).await
            });
            let _maybe_failed = checking.await;
        }
    }
}

/// Once all is healed, the conversions must end.
pub(super) async fn finish(cluster: &Cluster<'_>) {
    if !cluster.plan.has(Feature::Conversion) {
        return;
    }
    let world = cluster.world;
    for table in cluster.tables() {
        let is_converted = async || {
            let state = world.state();
            state
                .schema
                .table("k", table)
                .is_some_and(|table| table.is_strongly_consistent)
        };
        if is_converted().await {
            world.count("conversions beside procedures");
        }
        cluster.clients.insist(One, &alter(table, "full")).await;
        let has_ended = async || {
            repair_reported_views(world).await;
            is_converted().await
        };
        world.until("a table is converted", SECOND, has_ended).await;
    }
    if let Some(renamed) = &cluster.clients.renamed {
        Box::pin(renamed.finish()).await;
    }
    cluster.come_to_rest().await;
}
