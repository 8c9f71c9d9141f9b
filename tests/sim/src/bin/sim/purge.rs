//! Rows that were written at ALL are on every replica, and rows that were deleted at ALL stay deleted, although tombstones are
//! purged at once. Reads are at ONE, so they repair nothing.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use cql_types::Consistency::{All, One};
use node_env::{Rng as _, SeededRng};

use crate::damage;
use crate::scenario::Workload;
use crate::world::{World, ints, until};

/// Each row is written once, and deleted only after that was acknowledged.
#[derive(Default)]
pub(crate) struct Purges {
    last: Cell<i32>,
    /// Acknowledged, and nobody has tried to delete them.
    kept: RefCell<BTreeSet<i32>>,
    deleted: RefCell<BTreeSet<i32>>,
}

impl Purges {
    async fn read(&self, world: &World, node: usize) -> bool {
        let (kept, deleted) = (self.kept.borrow().clone(), self.deleted.borrow().clone());
        let may_be_stale = world.host(node).may_answer_from_old_data();
        let Ok(cells) = world.request(node, One, "SELECT c FROM k.t").await else {
            return false;
        };
        if may_be_stale {
            world.count("reads on a node that has missed a join");
            return true;
        }
        let rows: BTreeSet<i32> = ints(cells);
        let missing = &(&kept & &self.kept.borrow()) - &rows;
        assert!(missing.is_empty(), "lost acknowledged writes: {missing:?}");
        let back = &rows & &deleted;
        assert!(back.is_empty(), "deleted rows reappeared: {back:?}");
        true
    }

    async fn insert(&self, world: &World, node: usize) {
        let row = self.last.replace(self.last.get() + 1);
        let insert = format!(
            "INSERT INTO k.t (p, c) VALUES ({}, {row}) USING TIMESTAMP {}",
            row % 3,
            2 * row
        );
        if world.request(node, All, &insert).await.is_ok() {
            self.kept.borrow_mut().insert(row);
        }
    }
}

impl Workload for Purges {
    const COLUMNS: Option<&str> = Some("p int, c int, PRIMARY KEY (p, c)");
    const THINK_TIME_MS: u64 = 500;

    async fn prepare(&self, world: &World) {
        let alter =
            "ALTER TABLE k.t WITH gc_grace_seconds = 0 AND tombstone_gc = {'mode': 'timeout'}";
        world.request(0, One, alter).await.unwrap();
        // That has reset the propagation delay, on which purging by timeout does not depend.
        damage::hasten_paxos_recovery(world, "k.t").await;
        until(
            "rows are written",
            std::time::Duration::from_millis(1),
            async || {
                self.insert(world, 0).await;
                self.kept.borrow().len() >= 20
            },
        )
        .await;
    }

    async fn act(&self, world: &World, node: usize, rng: &mut SeededRng) {
        match rng.below(8) {
            0 | 1 => self.insert(world, node).await,
            2 | 3 => {
                let Some(row) = self.kept.borrow_mut().pop_first() else {
                    return;
                };
                let delete = format!(
                    "DELETE FROM k.t USING TIMESTAMP {} WHERE p = {} AND c = {row}",
                    2 * row + 1,
                    row % 3
                );
                if world.request(node, All, &delete).await.is_ok() {
                    self.deleted.borrow_mut().insert(row);
                }
            }
            4 | 5 => world.host(node).purge().await,
            _ => _ = self.read(world, node).await,
        }
    }

    async fn check(&self, world: &World) {
        for node in 0..world.hosts().len() {
            assert!(self.read(world, node).await, "reads did not resume");
        }
    }
}
