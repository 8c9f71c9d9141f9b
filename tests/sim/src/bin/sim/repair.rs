//! Replicas that miss writes and deletes become equal by themselves, and no deleted row returns, although tombstones wait for
//! nothing but repair. Reads are at ONE, so they repair nothing.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use cql_types::Consistency::{self, Any, One};
use node_env::{Rng as _, SeededRng};
use tokio::time::sleep;

use crate::faults;
use crate::scenario::Workload;
use crate::world::{World, ints, random_duration, until};

/// More than clocks differ and messages are delayed in a scenario.
const PROPAGATION_DELAY_S: u64 = 15;
const SECOND: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct Repairs {
    last: Cell<i32>,
    /// Without them, the grace is zero.
    has_hints: Cell<bool>,
    /// Acknowledged, and nobody has tried to delete them.
    kept: RefCell<BTreeSet<i32>>,
    /// Not acknowledged, so a hint or the batchlog may still bring them.
    uncertain: RefCell<BTreeSet<i32>>,
    deleted: RefCell<BTreeSet<i32>>,
}

/// Every third row has a partition of its own.
fn partition_of(row: i32) -> i32 {
    if row % 3 == 0 { row } else { row % 3 }
}

impl Repairs {
    async fn insert(&self, world: &World, node: usize, count: i32) {
        let first = self.last.replace(self.last.get() + count);
        let inserts = String::from_iter((first..first + count).map(|row| {
            format!(
                "INSERT INTO k.t (p, c) VALUES ({}, {row}) USING TIMESTAMP {};",
                partition_of(row),
                2 * row
            )
        }));
        let statement = if count == 1 {
            inserts
        } else {
            format!("BEGIN BATCH {inserts} APPLY BATCH")
        };
        let is_acknowledged = world
            .request(node, world.durable_level(), &statement)
            .await
            .is_ok();
        if is_acknowledged {
            &self.kept
        } else {
            &self.uncertain
        }
        .borrow_mut()
        .extend(first..first + count);
    }

    /// Several rows go in a logged batch.
    async fn delete(&self, world: &World, node: usize, level: Consistency, rows: &[i32]) {
        let deletes = String::from_iter(rows.iter().map(|row| {
            let kinds = [
                String::new(),
                format!("AND c = {row}"),
                format!("AND c >= {row} AND c < {}", row + 1),
            ];
            format!(
                "DELETE FROM k.t USING TIMESTAMP {} WHERE p = {} {};",
                2 * row + 1,
                partition_of(*row),
                kinds[usize::try_from(row % 3).unwrap()]
            )
        }));
        let statement = match rows {
            [] => return,
            [_] => deletes,
            _ => format!("BEGIN BATCH {deletes} APPLY BATCH"),
        };
        if world.request(node, level, &statement).await.is_ok() {
            self.deleted.borrow_mut().extend(rows);
        }
    }
}

async fn purge(world: &World, node: usize) {
    let host = world.host(node);
    let purged = || {
        host.shared()
            .map(|node| node.storage.counters().rows_purged_by_compaction.get())
    };
    let before = purged();
    host.purge().await;
    if purged() > before {
        world.count("purges");
    }
}

impl Workload for Repairs {
    const COLUMNS: Option<&str> = Some("p int, c int, PRIMARY KEY (p, c)");
    const THINK_TIME_MS: u64 = 1_500;
    const FAULTS: usize = 8;
    const ALWAYS_REPAIRS: bool = true;

    async fn prepare(&self, world: &World) {
        self.has_hints
            .set(world.state().local.host_id.0.as_u128().is_multiple_of(2));
        let (grace, mode) = if self.has_hints.get() {
            (864_000, "'mode': 'repair', ")
        } else {
            (0, "")
        };
        let alter = format!(
            "ALTER TABLE k.t WITH gc_grace_seconds = {grace} AND tombstone_gc = {{{mode}'propagation_delay_in_seconds': {PROPAGATION_DELAY_S}}}"
        );
        world.request(0, One, &alter).await.unwrap();
        self.insert(world, 0, 12).await;
    }

    /// Some partitions outlast the propagation delay. What they have held up is lost with its connection.
    async fn inject_fault(&self, kind: &str, world: &World, rng: &mut SeededRng) {
        let is_long = kind == "all" && rng.one_in(6);
        faults::inject(if is_long { "partition" } else { kind }, world, false, rng).await;
        sleep(random_duration(rng, 3_000) + SECOND * 20 * u32::from(is_long)).await;
        for one in world.hosts() {
            world
                .hosts()
                .iter()
                .for_each(|other| world.network.reset(one.address, other.address));
        }
        world.heal_network();
        sleep(2 * SECOND).await;
    }

    async fn act(&self, world: &World, node: usize, rng: &mut SeededRng) {
        let shared = world.host(node).shared();
        if shared.is_some_and(|node| node.repairs.counters.incremental_read_bytes.get() > 0) {
            world.count("requests after an incremental repair");
        }
        let row = match rng.below(8) {
            0 | 1 => return self.insert(world, node, 1).await,
            2 => return self.insert(world, node, 2).await,
            3 => self.kept.borrow_mut().pop_first(),
            // A single replica without a grace has no defence against a late write.
            4 if self.has_hints.get() || world.least_factor.get() > 1 => {
                self.kept.borrow_mut().pop_last()
            }
            5 if self.has_hints.get() || world.least_factor.get() > 1 => {
                self.uncertain.borrow_mut().pop_last()
            }
            _ => return purge(world, node).await,
        };
        let second = rng.one_in(3).then(|| self.kept.borrow_mut().pop_first());
        let rows = Vec::from_iter(row.into_iter().chain(second.flatten()));
        // The check waits for repair times, and so for the hints, but a single replica has none.
        let may_be_hinted = world.least_factor.get() > 1;
        let level = match world.durable_level() {
            One if may_be_hinted && rng.one_in(2) => Any,
            level => level,
        };
        self.delete(world, node, level, &rows).await;
    }

    async fn check(&self, world: &World) {
        let began = world
            .serving()
            .iter()
            .map(|node| node.env.clock.expiry_seconds())
            .max();
        until("all tablets are repaired", SECOND, async || {
            let state = world.state();
            let map = state
                .tablets
                .get(state.schema.table("k", "t").unwrap().id)
                .unwrap();
            map.tablets().iter().all(|tablet| {
                tablet.replicas.len() == 1 || map.repair_times(tablet.last_token).repaired > began
            })
        })
        .await;
        let each = Vec::from_iter(
            world
                .request_each("SELECT c FROM k.t")
                .await
                .into_iter()
                .map(ints::<BTreeSet<i32>>),
        );
        for rows in &each {
            let (missing, back) = (&*self.kept.borrow() - rows, &*self.deleted.borrow() & rows);
            assert!(missing.is_empty(), "lost acknowledged writes: {missing:?}");
            assert!(back.is_empty(), "deleted rows reappeared: {back:?}");
            assert_eq!(rows, &each[0], "replicas differ");
        }
    }
}
