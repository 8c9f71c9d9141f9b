//! Writes stay in their table and columns while all three are renamed, whichever names the replicas know.
//!
//! The table is `r` and a number, and its columns are `a` and `b` and a number. Row `n` has `n` in the first, and `-n` in the second.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use cql_types::Consistency::{self, All, One, Quorum};
use node_env::{Rng as _, SeededRng};

use crate::scenario::Workload;
use crate::world::{World, ints};

#[derive(Default)]
pub(crate) struct Renames {
    last: Cell<i32>,
    acknowledged: RefCell<BTreeSet<i32>>,
}

/// What a node calls the table and its two columns.
async fn names(world: &World, node: usize) -> Option<[String; 3]> {
    let select =
        "SELECT table_name, column_name FROM system_schema.columns WHERE keyspace_name = 'k'";
    let cells = world.request(node, One, select).await.ok()?.into_iter();
    let texts = BTreeSet::from_iter(cells.map(|cell| String::from_utf8(cell).unwrap()));
    let found = ['r', 'a', 'b'].map(|letter| {
        let mut names = texts.iter().filter(|text| text.starts_with(letter));
        let name = names.next().cloned();
        assert_eq!(names.next(), None, "a former name has stayed: {texts:?}");
        name
    });
    let [table, a, b] = found;
    Some([table?, a?, b?])
}

impl Renames {
    async fn read(&self, world: &World, node: usize, level: Consistency) -> Option<()> {
        let ([table, a, b], acknowledged) = (
            names(world, node).await?,
            self.acknowledged.borrow().clone(),
        );
        let select = format!("SELECT c, {a}, {b} FROM k.{table} WHERE p IN (0, 1, 2)");
        let cells: Vec<i32> = ints(world.request(node, level, &select).await.ok()?);
        let mut keys = BTreeSet::new();
        for row in cells.chunks(3) {
            assert_eq!(
                row,
                [row[0], row[0], -row[0]],
                "values are in other columns"
            );
            keys.insert(row[0]);
        }
        assert!(
            keys.is_superset(&acknowledged),
            "lost acknowledged writes: {:?}",
            &acknowledged - &keys
        );
        Some(())
    }
}

impl Workload for Renames {
    const COLUMNS: Option<&str> = Some("p int PRIMARY KEY");
    const THINK_TIME_MS: u64 = 400;

    async fn prepare(&self, world: &World) {
        let create = "CREATE TABLE k.r0 (p int, c int, a0 int, b0 int, PRIMARY KEY (p, c))";
        world.request(0, One, create).await.unwrap();
    }

    async fn act(&self, world: &World, node: usize, rng: &mut SeededRng) {
        let Some([table, a, b]) = names(world, node).await else {
            return;
        };
        self.last.update(|last| last + 1);
        let n = self.last.get();
        if rng.one_in(6) {
            let change = match rng.below(3) {
                0 => format!("TO r{n}"),
                1 => format!("{a} TO a{n}"),
                _ => format!("{a} TO a{n} AND {b} TO b{n}"),
            };
            let rename = format!("ALTER TABLE k.{table} RENAME {change}");
            // Whether it has happened shows in the names.
            let _outcome = world.request(node, One, &rename).await;
        } else if rng.one_in(3) {
            self.read(world, node, Quorum).await;
        } else {
            let insert = format!(
                "INSERT INTO k.{table} (p, c, {a}, {b}) VALUES ({}, {n}, {n}, -{n})",
                n % 3
            );
            if world.request(node, Quorum, &insert).await.is_ok() {
                self.acknowledged.borrow_mut().insert(n);
            }
        }
    }

    async fn check(&self, world: &World) {
        let every = std::time::Duration::from_secs(1);
        for node in 0..world.hosts().len() {
            // A rename that has timed out may still commit.
            let has_read = async || self.read(world, node, All).await.is_some();
            world.until("all rows are read", every, has_read).await;
        }
    }
}
