//! What was written before TRUNCATE never comes back, and what is written after it stays.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use cql_types::Consistency::{All, One, Quorum};
use node_env::{Rng as _, SeededRng};

use crate::scenario::Workload;
use crate::world::{World, ints, may_have_applied};

#[derive(Default)]
pub(crate) struct Truncations {
    last: Cell<i32>,
    acknowledged: RefCell<BTreeSet<i32>>,
    gone: RefCell<BTreeSet<i32>>,
    /// Keys from this one on were begun after the last truncation; none while that may still come.
    first_kept: Cell<i32>,
    is_truncating: Cell<bool>,
}

impl Truncations {
    async fn read(
        &self,
        world: &World,
        node: usize,
        level: cql_types::Consistency,
    ) -> Option<BTreeSet<i32>> {
        let gone = self.gone.borrow().clone();
        let keys: BTreeSet<i32> = ints(
            world
                .request(node, level, "SELECT c FROM k.t WHERE p IN (0, 1, 2)")
                .await
                .ok()?,
        );
        assert!(
            keys.is_disjoint(&gone),
            "truncated rows reappeared: {:?}",
            &keys & &gone
        );
        Some(keys)
    }
}

impl Workload for Truncations {
    const COLUMNS: Option<&str> = Some("p int, c int, PRIMARY KEY (p, c)");
    const THINK_TIME_MS: u64 = 400;

    async fn act(&self, world: &World, node: usize, rng: &mut SeededRng) {
        if rng.one_in(15) && !self.is_truncating.replace(true) {
            let before = self.acknowledged.borrow().clone();
            match world.request(node, One, "TRUNCATE k.t").await {
                Ok(_) => {
                    self.gone.replace(before);
                    self.first_kept.set(self.last.get());
                }
                Err(error) if may_have_applied(&error) => self.first_kept.set(i32::MAX),
                Err(_) => {}
            }
            self.is_truncating.set(false);
        } else if rng.one_in(3) {
            self.read(world, node, Quorum).await;
        } else {
            let key = self.last.replace(self.last.get() + 1);
            let level = world.durable_level();
            // It may also have missed a truncation, which discards what it takes alone.
            let may_be_lost = level == One && world.host(node).may_answer_from_old_data();
            let insert = format!("INSERT INTO k.t (p, c) VALUES ({}, {key})", key % 3);
            if world.request(node, level, &insert).await.is_ok() && !may_be_lost {
                self.acknowledged.borrow_mut().insert(key);
            }
        }
    }

    async fn check(&self, world: &World) {
        let left = self.read(world, 0, All).await.unwrap();
        let kept = self.acknowledged.take().split_off(&self.first_kept.get());
        assert!(
            left.is_superset(&kept),
            "lost acknowledged writes: {:?}",
            &kept - &left
        );
        for node in 0..world.hosts().len() {
            world.request(node, One, "TRUNCATE k.t").await.unwrap();
        }
    }
}
