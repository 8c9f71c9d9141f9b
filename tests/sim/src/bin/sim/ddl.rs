//! CREATE, ALTER, DROP and looks behind a read barrier are linearizable, through whichever nodes they come.
//!
//! A definition has a number of its own as its grace.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use cql_types::Consistency::One;
use node_env::{Rng as _, SeededRng};
use todc_utils::Specification;

use crate::scenario::{Workload, assert_linearizable};
use crate::world::{World, ints, may_have_applied, until};

/// The history of each table.
#[derive(Default)]
pub(crate) struct Ddl {
    time: Cell<i32>,
    tables: [RefCell<Vec<(i32, i32, Operation)>>; 4],
}

/// With whether it was done, or refused since the table was there or was not; `None` if nobody knows.
#[derive(Clone, Copy, Debug)]
enum Operation {
    Create(i32, Option<bool>),
    Alter(i32, Option<bool>),
    Drop(Option<bool>),
    Observed(Option<i32>),
}

struct Table;

impl Specification for Table {
    type State = Option<i32>;
    type Operation = Operation;

    fn init() -> Option<i32> {
        None
    }

    fn apply(operation: &Operation, before: &Option<i32>) -> (bool, Option<i32>) {
        let (works, after, told) = match *operation {
            Operation::Create(grace, told) => (before.is_none(), Some(grace), told),
            Operation::Alter(grace, told) => (before.is_some(), Some(grace), told),
            Operation::Drop(told) => (before.is_some(), None, told),
            Operation::Observed(seen) => return (seen == *before, *before),
        };
        (
            told.is_none_or(|told| told == works),
            if works { after } else { *before },
        )
    }
}

impl Ddl {
    fn now(&self) -> i32 {
        self.time.replace(self.time.get() + 1)
    }

    async fn observe(&self, world: &World, node: usize, table: usize) -> Option<()> {
        let began = self.now();
        let group0 = world.host(node).shared()?.group0;
        group0.read_barrier(Duration::from_secs(2)).await.ok()?;
        let select = format!(
            "SELECT gc_grace_seconds FROM system_schema.tables WHERE keyspace_name = 'k' AND table_name = 't{table}'"
        );
        let seen = ints::<Vec<_>>(world.request(node, One, &select).await.ok()?).pop();
        self.tables[table]
            .borrow_mut()
            .push((began, self.now(), Operation::Observed(seen)));
        Some(())
    }
}

impl Workload for Ddl {
    const COLUMNS: Option<&str> = None;
    const THINK_TIME_MS: u64 = 1_200;

    async fn inject_fault(&self, kind: &str, world: &World, rng: &mut SeededRng) {
        // Chance alone seldom puts a crash between two frames of a snapshot.
        if kind == "all" && rng.one_in(6) {
            crate::faults::die_while_catching_up(world, rng).await;
        } else {
            crate::faults::inject(kind, world, true, rng).await;
        }
    }

    async fn act(&self, world: &World, node: usize, rng: &mut SeededRng) {
        let (table, began) = (rng.index(self.tables.len()), self.now());
        // A frame takes none of the longest, and the tables need several frames with two of the next.
        let comment = "c".repeat(match rng.below(20) {
            0 => 140_000,
            1..8 => 35_000,
            _ => 0,
        });
        let with = format!("WITH gc_grace_seconds = {began} AND comment = '{comment}'");
        let (statement, operation): (_, fn(_, _) -> _) = match rng.below(7) {
            0..2 => (
                format!("CREATE TABLE k.t{table} (p int PRIMARY KEY) {with}"),
                Operation::Create,
            ),
            2..5 => (format!("ALTER TABLE k.t{table} {with}"), Operation::Alter),
            5 => (format!("DROP TABLE k.t{table}"), |_, told| {
                Operation::Drop(told)
            }),
            _ => {
                self.observe(world, node, table).await;
                return;
            }
        };
        let told = match world.request(node, One, &statement).await {
            Ok(_) => Some(true),
            Err(error) if may_have_applied(&error) => None,
            Err(error)
                if ["exist", "unconfigured"]
                    .iter()
                    .any(|word| error.to_string().contains(word)) =>
            {
                Some(false)
            }
            Err(_) => return,
        };
        // What never ends may take its place behind everything else, where nobody sees it.
        let ended = told.map_or(i32::MAX, |_| self.now());
        self.tables[table]
            .borrow_mut()
            .push((began, ended, operation(began, told)));
    }

    async fn check(&self, world: &World) {
        for (table, history) in self.tables.iter().enumerate() {
            for node in 0..world.hosts().len() {
                // It may wait behind a change that nobody takes, of a node whose clock is wrong.
                until(
                    "a read barrier succeeds",
                    Duration::from_secs(1),
                    async || self.observe(world, node, table).await.is_some(),
                )
                .await;
            }
            assert_linearizable::<Table>(&history.take());
        }
    }
}
