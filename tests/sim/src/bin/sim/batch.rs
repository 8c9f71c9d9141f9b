//! A logged batch is written whole or not at all, unless its batchlog is lost for good; and whole if it was acknowledged.
//!
//! Every third batch is for one partition. It has no batchlog entry, and is whole because it is one write.

use std::cell::RefCell;
use std::rc::Rc;

use cql_types::Consistency::{All, Quorum};
use node_env::{Rng as _, SeededRng};

use crate::scenario::Workload;
use crate::world::{Host, World, ints};

const ROWS: usize = 5;

/// For each batch, whether it was acknowledged, and the nodes that may have logged it.
#[derive(Default)]
pub(crate) struct Batches(RefCell<Vec<(bool, Vec<Rc<Host>>)>>);

impl Workload for Batches {
    const COLUMNS: Option<&str> = Some("p int, c int, number int, PRIMARY KEY (p, c)");
    const THINK_TIME_MS: u64 = 1_500;

    async fn act(&self, world: &World, node: usize, rng: &mut SeededRng) {
        let number = self.0.borrow().len();
        self.0.borrow_mut().push((false, world.hosts()));
        let inserts = (0..ROWS).map(|row| {
            let key = number * ROWS + if number % 3 == 2 { 0 } else { row };
            format!("INSERT INTO k.t (p, c, number) VALUES ({key}, {row}, {number});")
        });
        let batch = format!("BEGIN BATCH {} APPLY BATCH", String::from_iter(inserts));
        let response = world
            .request(node, [world.durable_level(), Quorum][rng.index(2)], &batch)
            .await;
        self.0.borrow_mut()[number].0 = response.is_ok();
    }

    async fn check(&self, world: &World) {
        let numbers: Vec<i32> = ints(
            world
                .request(0, All, "SELECT number FROM k.t")
                .await
                .unwrap(),
        );
        for (number, (is_acknowledged, hosts)) in (0..).zip(self.0.take()) {
            let rows = numbers.iter().filter(|of| **of == number).count();
            // A batch for one partition has no batchlog that could be lost.
            let has_lost = |host: &Rc<Host>| host.is_lost.get() || host.was_damaged.get();
            let may_lack_log = number % 3 != 2 && hosts.iter().any(has_lost);
            assert!(
                rows == ROWS || (rows == 0 || may_lack_log) && !is_acknowledged,
                "batch {number} was partially applied: {rows} rows"
            );
        }
    }
}
