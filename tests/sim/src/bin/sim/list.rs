//! What is appended to a list is there once or not at all; what was acknowledged at QUORUM or read at QUORUM stays, in its order.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use cql_types::Consistency::{All, One, Quorum};
use node_env::{Rng as _, SeededRng};

use crate::scenario::Workload;
use crate::world::{World, ints};

#[derive(Default)]
pub(crate) struct Lists {
    last: Cell<i32>,
    known: RefCell<BTreeSet<i32>>,
    reads: RefCell<Vec<Vec<i32>>>,
}

impl Lists {
    /// All lists, one behind the other.
    async fn read(
        &self,
        world: &World,
        node: usize,
        level: cql_types::Consistency,
    ) -> Option<Vec<i32>> {
        let least = self.known.borrow().clone();
        let lists = world
            .request(node, level, "SELECT l FROM k.t WHERE p IN (0, 1, 2)")
            .await
            .ok()?;
        // A count, and a length before each element.
        let read: Vec<i32> = ints(
            lists
                .iter()
                .flat_map(|list| list[4..].chunks(8))
                .map(|element| element[4..].to_vec())
                .collect(),
        );
        let elements = BTreeSet::from_iter(read.clone());
        assert!(
            elements.is_superset(&least),
            "lost acknowledged writes: {:?}",
            &least - &elements
        );
        assert!(
            elements.len() == read.len() && elements.last() <= Some(&self.last.get()),
            "read elements that were never appended: {read:?}"
        );
        self.known.borrow_mut().extend(elements);
        Some(read)
    }
}

impl Workload for Lists {
    const COLUMNS: Option<&str> = Some("p int PRIMARY KEY, l list<int>");

    async fn act(&self, world: &World, node: usize, rng: &mut SeededRng) {
        if rng.one_in(2) {
            let read = self.read(world, node, Quorum).await;
            return self.reads.borrow_mut().extend(read);
        }
        let element = self.last.replace(self.last.get() + 1);
        // Those at ONE promise nothing, and make replicas differ.
        let level = if rng.one_in(3) { One } else { Quorum };
        let append = format!(
            "UPDATE k.t SET l = l + [{element}] WHERE p = {}",
            element % 3
        );
        if world.request(node, level, &append).await.is_ok() && level == Quorum {
            self.known.borrow_mut().insert(element);
        }
    }

    async fn check(&self, world: &World) {
        let whole = self.read(world, 0, All).await.unwrap();
        for read in self.reads.take() {
            assert!(
                whole
                    .iter()
                    .filter(|element| read.contains(element))
                    .eq(&read),
                "{read:?} became {whole:?}"
            );
        }
    }
}
