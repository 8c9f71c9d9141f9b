//! Backup and restore, and the undoing of DROP and TRUNCATE.
//!
//! A restore loses what was written after the backup began, and nothing else. A merge and an undo lose nothing.

use std::cell::Cell;

use cql_types::Consistency::One;
use node_env::{Rng as _, SeededRng};
use node_snapshot::{CutScope, CutStep, KeptTable, Manifest, SavedTable, Step, Take, covers};

use super::cluster::Cluster;
use super::steps::{self, Saved, describe, names, on_all, repeat};

/// Saves the keyspace while clients write and tablets move. Then destroys and restores it, or merges the backup into it.
pub(crate) async fn restore(cluster: &Cluster<'_>, rng: &mut SeededRng) {
    let (clients, drops) = (&cluster.clients, !rng.one_in(3));
    clients.burst(None).await;
    let mut model = clients.model.borrow().clone();
    let transactions = clients.transactions.as_ref();
    let transactions = transactions.map(|load| (load, load.workload().now()));
    let saved = beside_moves(cluster, rng, back_up(cluster)).await;
    model.allow_writes_until(&clients.model.borrow());
    clients.burst(None).await;
    if rng.one_in(4) {
        // Newer writes and deletions win, so clients must notice nothing. Counters cannot be merged.
        let rows = saved.iter().find(|one| one.table.name == "t").unwrap();
        cluster.catch_up().await;
        clients.are_views_exact.set(false);
        return beside_moves(cluster, rng, steps::import(cluster, rows)).await;
    }
    clients.pause().await;
    cluster.catch_up().await;
    if let Some((load, _)) = transactions {
        Box::pin(load.finish()).await;
    }
    destroy(cluster, drops).await;
    clients.model.replace(model);
    load(cluster, &saved, drops, rng).await;
    if let Some((load, since)) = transactions {
        Box::pin(load.workload().check_copy(load, since)).await;
        cluster.world.count("restores of transactions");
        load.begin().await;
    }
    clients.resume();
    clients.burst(None).await;
}

/// Drops or truncates the tables, and loads their automatic snapshots.
pub(crate) async fn undo(cluster: &Cluster<'_>, rng: &mut SeededRng) {
    let (clients, drops) = (&cluster.clients, !rng.one_in(3));
    clients.burst(None).await;
    clients.pause().await;
    cluster.come_to_rest().await;
    // An automatic snapshot has no Paxos state, so a SERIAL read must have finished the last commit.
    clients.read_all().await;
    let before = repeat(cluster, "a description", async || describe(cluster).await).await;
    destroy(cluster, drops).await;
    let (prefix, mut saved) = (if drops { "dropped-" } else { "truncated-" }, Vec::new());
    for table in before.catalog.tables {
        let find = async || {
            let mut members = before.members.clone();
            let mut kept = on_all(cluster, &members, Step::FindAutomatic(names())).await;
            if kept.is_err() && cluster.world.variant.has_damage {
                members.retain(|member| !steps::is_damaged(cluster, member.host));
                kept = on_all(cluster, &members, Step::FindAutomatic(names())).await;
            }
            let (kept, mut manifests): (Vec<Vec<KeptTable>>, _) = (kept?, Vec::new());
            for (member, kept) in members.chunks(1).zip(kept) {
                for one in kept.into_iter().filter(|one| {
                    one.incarnation == (table.id, table.truncation) && one.tag.starts_with(prefix)
                }) {
                    let found: Vec<Option<Manifest>> =
                        on_all(cluster, member, Step::Find(one.tag)).await?;
                    manifests.extend(found.into_iter().flatten());
                }
            }
            Ok(manifests)
        };
        let manifests = repeat(cluster, "the search for snapshots", find).await;
        saved.push(save(cluster, table, &manifests).await);
    }
    load(cluster, &saved, drops, rng).await;
    clients.resume();
    clients.burst(None).await;
}

/// Runs `work` under faults, and in half of the cases while tablets move.
async fn beside_moves<T>(
    cluster: &Cluster<'_>,
    rng: &mut SeededRng,
    work: impl Future<Output = T>,
) -> T {
    let moves = rng.one_in(2);
    let moving = async {
        if moves {
            cluster.operator.move_tablets(&mut cluster.new_rng()).await;
        }
    };
    cluster
        .under_faults(rng, async { tokio::join!(moving, work).1 })
        .await
}

/// Takes snapshots until each replica of one moment is in that of its node, and exports them.
async fn back_up(cluster: &Cluster<'_>) -> Vec<Saved> {
    let (name, attempts) = (cluster.new_rng().next_u64(), Cell::new(0));
    let take = async || {
        let live = describe(cluster).await?;
        let ids = live.catalog.tables.iter().map(|table| table.id).collect();
        on_all::<()>(cluster, &live.members, Step::Settle(ids)).await?;
        let live = describe(cluster).await?;
        let tag = format!("backup-{name}-{}", attempts.replace(attempts.get() + 1));
        let scope = CutScope {
            tag: tag.clone(),
            names: names(),
            hosts: live.members.iter().map(|member| member.host).collect(),
        };
        if let Some(load) = &cluster.clients.transactions {
            load.start_transfers().await;
        }
        if live.needs_cut {
            steps::cut::<bool>(cluster, CutStep::Begin(scope.clone())).await?;
        }
        let take = Take {
            tag,
            names: names(),
            ttl: 0,
            skip_flush: false,
        };
        let manifests: Vec<Manifest> = on_all(cluster, &live.members, Step::Take(take)).await?;
        if live.needs_cut
            && let Some(warning) = steps::cut(cluster, CutStep::Verify(scope)).await?
        {
            return Err(warning);
        }
        for (member, manifest) in live.members.iter().zip(&manifests) {
            for table in &live.catalog.tables {
                let has_replicas = |own: &SavedTable| {
                    let mut replicas = table
                        .ranges
                        .iter()
                        .filter(|range| range.host == member.host);
                    own.version == table.version
                        && replicas.all(|range| covers(&own.ranges, range.first, range.last))
                };
                if !manifest
                    .catalog
                    .table("k", &table.name)
                    .is_some_and(has_replicas)
                {
                    return Err("the schema or the tablets changed during the snapshot".to_owned());
                }
            }
        }
        Ok((live.catalog.tables, manifests))
    };
    let ((tables, manifests), mut saved) = (repeat(cluster, "a backup", take).await, Vec::new());
    for table in tables {
        saved.push(save(cluster, table, &manifests).await);
    }
    saved
}

async fn save(cluster: &Cluster<'_>, table: SavedTable, manifests: &[Manifest]) -> Saved {
    let mut chunks = Vec::new();
    for manifest in manifests {
        if let Some(own) = manifest.catalog.table("k", &table.name) {
            chunks.extend(steps::export(cluster, &manifest.tag, own).await);
        }
    }
    Saved { table, chunks }
}

async fn destroy(cluster: &Cluster<'_>, drops: bool) {
    let statement = if drops {
        "DROP TABLE IF EXISTS"
    } else {
        "TRUNCATE"
    };
    if drops {
        cluster
            .clients
            .insist(One, "DROP MATERIALIZED VIEW IF EXISTS k.v")
            .await;
    }
    let mut tables = Vec::from_iter(cluster.tables().iter().map(|name| format!("k.{name}")));
    if let Some(load) = &cluster.clients.transactions {
        tables.extend(load.setup.tables.map(str::to_owned));
        if load.setup.has_users {
            // Imports derive no view updates, so both are built again afterwards.
            for dependent in [
                "MATERIALIZED VIEW IF EXISTS k.teams",
                "INDEX IF EXISTS k.names",
            ] {
                cluster
                    .clients
                    .insist(One, &format!("DROP {dependent}"))
                    .await;
            }
            tables.push("k.users".to_owned());
        }
    }
    for table in tables {
        cluster
            .clients
            .insist(One, &format!("{statement} {table}"))
            .await;
    }
    cluster.catch_up().await;
}

/// The clients must be paused until it ends, since they would see a part of the rows.
async fn load(cluster: &Cluster<'_>, saved: &[Saved], is_dropped: bool, rng: &mut SeededRng) {
    for one in saved {
        steps::create(cluster, &one.table).await;
    }
    cluster.catch_up().await;
    let importing = async {
        for one in saved {
            steps::import(cluster, one).await;
        }
    };
    beside_moves(cluster, rng, importing).await;
    cluster.create_dependents().await;
    cluster.catch_up().await;
    // Imports derive no view updates.
    cluster.clients.are_views_exact.set(is_dropped);
}
