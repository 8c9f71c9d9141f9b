//! What was written or deleted at QUORUM is read so at QUORUM, and what one reader has seen no later one misses.
//!
//! A write has its own time as its value.

use std::cell::{Cell, RefCell};

use cql_types::Consistency::Quorum;
use node_env::{Rng as _, SeededRng};

use crate::scenario::Workload;
use crate::world::{World, ints};

#[derive(Default)]
pub(crate) struct Registers([Register; 3]);

#[derive(Default)]
struct Register {
    /// For each time from 1 on, whether somebody has tried to delete it then, or else to write it.
    deletions: RefCell<Vec<bool>>,
    /// The time that every read must have reached.
    known: Cell<usize>,
}

impl Registers {
    async fn read(&self, world: &World, node: usize, key: usize) -> bool {
        let Register { deletions, known } = &self.0[key];
        let least = known.get();
        let Ok(cells) = world
            .request(node, Quorum, &format!("SELECT v FROM k.t WHERE p = {key}"))
            .await
        else {
            return false;
        };
        let (value, deletions) = (ints::<Vec<_>>(cells).pop(), deletions.borrow());
        let value_at =
            |time: usize| (time > 0 && !deletions[time - 1]).then(|| i32::try_from(time).unwrap());
        let Some(time) = (least..=deletions.len()).find(|time| value_at(*time) == value) else {
            panic!("register {key} was at {least}, but a later read returned {value:?}");
        };
        // Replicas that agree that nothing is there need not have the same tombstone.
        if value.is_some() {
            known.update(|known| known.max(time));
        }
        true
    }
}

impl Workload for Registers {
    const COLUMNS: Option<&str> = Some("p int PRIMARY KEY, v int");

    async fn act(&self, world: &World, node: usize, rng: &mut SeededRng) {
        let key = rng.index(self.0.len());
        if rng.one_in(2) {
            self.read(world, node, key).await;
            return;
        }
        let (Register { deletions, known }, deletes) = (&self.0[key], rng.one_in(4));
        deletions.borrow_mut().push(deletes);
        let time = deletions.borrow().len();
        let statement = if deletes {
            format!("DELETE FROM k.t USING TIMESTAMP {time} WHERE p = {key}")
        } else {
            format!("INSERT INTO k.t (p, v) VALUES ({key}, {time}) USING TIMESTAMP {time}")
        };
        if world.request(node, Quorum, &statement).await.is_ok() {
            known.update(|known| known.max(time));
        }
    }

    async fn check(&self, world: &World) {
        for node in 0..world.hosts().len() {
            for key in 0..self.0.len() {
                assert!(
                    self.read(world, node, key).await,
                    "node {node} did not resume serving reads"
                );
            }
        }
    }
}
