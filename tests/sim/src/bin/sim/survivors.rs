//! Rows that were written at ALL survive on any node, while the schema keeps changing.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use cql_types::Consistency::{All, One};
use node_env::{Rng as _, SeededRng};

use crate::scenario::Workload;
use crate::world::{World, ints};

#[derive(Default)]
pub(crate) struct Survivors {
    next: Cell<i32>,
    written: RefCell<BTreeSet<i32>>,
}

impl Workload for Survivors {
    const COLUMNS: Option<&str> = Some("p int PRIMARY KEY");

    async fn act(&self, world: &World, node: usize, rng: &mut SeededRng) {
        let key = self.next.replace(self.next.get() + 1);
        if rng.one_in(3) {
            drop(
                world
                    .request(
                        node,
                        One,
                        &format!("ALTER TABLE k.t WITH comment = '{key}'"),
                    )
                    .await,
            );
        } else if world
            .request(node, All, &format!("INSERT INTO k.t (p) VALUES ({key})"))
            .await
            .is_ok()
        {
            self.written.borrow_mut().insert(key);
        }
    }

    async fn check(&self, world: &World) {
        for cells in world.request_each("SELECT p FROM k.t").await {
            assert!(
                ints::<BTreeSet<_>>(cells).is_superset(&self.written.borrow()),
                "a survivor has lost rows"
            );
        }
        world
            .request(0, One, "CREATE TABLE k.after (p int PRIMARY KEY)")
            .await
            .unwrap();
        world
            .request_each("INSERT INTO k.after (p) VALUES (1)")
            .await;
    }
}
