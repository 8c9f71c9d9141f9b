//! Indexes and views, which are built while clients write, answer at QUORUM as the acknowledged writes demand. At rest an index
//! gives the rows of a scan on each node, and each replica of a view equals its base.
//!
//! The cells of a row are written one by one, so replicas miss different halves of what a query asks for.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use cql_types::Consistency::{self, All, One, Quorum};
use node_env::{Rng as _, SeededRng};

use crate::scenario::Workload;
use crate::world::{World, ints, until};

const ROWS: usize = 6;
const VALUES: i32 = 2;
const CELLS: [&str; 2] = ["a", "b"];

const ATTACHED: [&str; 2] = [
    "CREATE INDEX IF NOT EXISTS ON k.t (a) USING 'sai'",
    "CREATE INDEX IF NOT EXISTS ON k.t (b) USING 'sai'",
];

const DERIVED: [&str; 2] = [
    "CREATE INDEX IF NOT EXISTS ON k.t (a)",
    "CREATE MATERIALIZED VIEW IF NOT EXISTS k.v AS SELECT * FROM k.t WHERE p IS NOT NULL AND c IS NOT NULL AND b IS NOT NULL PRIMARY KEY (b, p, c)",
];

/// With `HAS_VIEW` a global index on `a` and a view by `b`; else an attached index on each.
#[derive(Default)]
pub(crate) struct Indexes<const HAS_VIEW: bool> {
    time: Cell<i32>,
    /// The writes of each cell of each row, in the order of their times.
    writes: RefCell<[[Vec<Write>; 2]; ROWS]>,
}

#[derive(Debug, Clone, Copy)]
struct Write {
    time: i32,
    value: Option<i32>,
    is_acknowledged: bool,
}

/// For each cell, the time of its newest acknowledged write.
type Floors = [[i32; 2]; ROWS];

impl<const HAS_VIEW: bool> Indexes<HAS_VIEW> {
    const DEFINITIONS: [&str; 2] = if HAS_VIEW { DERIVED } else { ATTACHED };

    async fn write(&self, world: &World, node: usize, rng: &mut SeededRng) {
        let (row, cell, time) = (
            rng.index(ROWS),
            rng.index(2),
            self.time.replace(self.time.get() + 1) + 1,
        );
        let (key, value) = (
            format!("p = {} AND c = {row}", row % 3),
            i32::try_from(rng.index(2)).unwrap(),
        );
        let (statement, cells, value) = match rng.below(10) {
            0 => (
                format!("DELETE FROM k.t USING TIMESTAMP {time} WHERE {key}"),
                0..2,
                None,
            ),
            1 => (
                format!(
                    "DELETE {} FROM k.t USING TIMESTAMP {time} WHERE {key}",
                    CELLS[cell]
                ),
                cell..cell + 1,
                None,
            ),
            _ => (
                format!(
                    "UPDATE k.t USING TIMESTAMP {time} SET {} = {value} WHERE {key}",
                    CELLS[cell]
                ),
                cell..cell + 1,
                Some(value),
            ),
        };
        for writes in &mut self.writes.borrow_mut()[row][cells] {
            writes.push(Write {
                time,
                value,
                is_acknowledged: false,
            });
        }
        if world.request(node, Quorum, &statement).await.is_ok() {
            for write in self.writes.borrow_mut()[row].iter_mut().flatten() {
                write.is_acknowledged |= write.time == time;
            }
        }
    }

    fn floors(&self) -> Floors {
        let floor = |writes: &Vec<Write>| {
            writes
                .iter()
                .rfind(|write| write.is_acknowledged)
                .map_or(0, |write| write.time)
        };
        self.writes
            .borrow()
            .each_ref()
            .map(|cells| cells.each_ref().map(floor))
    }

    /// Reads the rows whose cells have the `wanted` values.
    async fn read(&self, world: &World, node: usize, table: &str, wanted: [Option<i32>; 2]) {
        let conditions = CELLS
            .iter()
            .zip(wanted)
            .filter_map(|(cell, value)| Some(format!("{cell} = {}", value?)));
        let query = format!(
            "SELECT c FROM k.{table} WHERE {} ALLOW FILTERING",
            Vec::from_iter(conditions).join(" AND ")
        );
        let (floors, before) = (self.floors(), self.writes.borrow().clone());
        let Ok(cells) = world.request(node, Quorum, &query).await else {
            return;
        };
        let found: Vec<i32> = ints(cells);
        assert_eq!(
            BTreeSet::from_iter(&found).len(),
            found.len(),
            "{query} repeats a row: {found:?}"
        );
        for (row, cells) in self.writes.borrow().iter().enumerate() {
            let (mut must, mut may) = (true, true);
            for (cell, value) in wanted
                .iter()
                .enumerate()
                .filter(|(_, value)| value.is_some())
            {
                let floor = floors[row][cell];
                let recent = || cells[cell].iter().filter(|write| write.time >= floor);
                must &= floor > 0 && recent().all(|write| write.value == *value);
                // A view is not filtered by its base, so it shows an unacknowledged write until a replica has both that and its successor.
                let is_open =
                    |write: &Write| table == "v" && !write.is_acknowledged && write.value == *value;
                may &= recent().any(|write| write.value == *value)
                    || before[row][cell].iter().any(is_open);
            }
            let has = found.contains(&i32::try_from(row).unwrap());
            assert!(
                if has { may } else { !must },
                "{query} gave {found:?}, but row {row} had reached {:?} of {cells:?}",
                floors[row]
            );
        }
    }

    /// Whether each node answers at ONE as a scan of the base does.
    async fn agrees(world: &World, table: &str, cell: &str) -> bool {
        let rows = async |node, level: Consistency, query: String| {
            world
                .request(node, level, &query)
                .await
                .ok()
                .map(ints::<BTreeSet<i32>>)
        };
        // Repairs what hints have not; with a factor above the nodes, majorities must do.
        let nodes = 0..world.hosts().len();
        if world.request(0, All, "SELECT * FROM k.t").await.is_err() {
            for node in nodes.clone() {
                _ = world.request(node, Quorum, "SELECT * FROM k.t").await;
            }
        }
        for (node, value) in nodes.flat_map(|node| (0..VALUES).map(move |value| (node, value))) {
            // No index serves a negation.
            let scanned = rows(
                node,
                One,
                format!(
                    "SELECT c FROM k.t WHERE {cell} != {} ALLOW FILTERING",
                    1 - value
                ),
            )
            .await;
            let found = rows(
                node,
                One,
                format!("SELECT c FROM k.{table} WHERE {cell} = {value}"),
            )
            .await;
            if scanned.is_none() || scanned != found {
                tracing::info!(node, table, cell, value, ?scanned, ?found, "not equal yet");
                return false;
            }
        }
        true
    }
}

fn is_view_built(world: &World) -> bool {
    let state = world.state();
    state
        .schema
        .table("k", "v")
        .is_some_and(|view| state.is_view_built(view.id))
}

impl<const HAS_VIEW: bool> Workload for Indexes<HAS_VIEW> {
    const COLUMNS: Option<&str> = Some("p int, c int, a int, b int, PRIMARY KEY (p, c)");

    async fn prepare(&self, world: &World) {
        world.request(0, One, Self::DEFINITIONS[0]).await.unwrap();
    }

    async fn act(&self, world: &World, node: usize, rng: &mut SeededRng) {
        let [a, b] = [(); 2].map(|()| Some(i32::try_from(rng.index(2)).unwrap()));
        match rng.below(24) {
            0 => {
                _ = world
                    .request(node, One, Self::DEFINITIONS[rng.index(2)])
                    .await
            }
            1 if rng.one_in(4) => {
                _ = world
                    .request(node, One, "DROP INDEX IF EXISTS k.t_a_idx")
                    .await
            }
            1 | 2 => world.host(node).purge().await,
            3..=6 => self.read(world, node, "t", [a, None]).await,
            7..=12 if HAS_VIEW && is_view_built(world) => {
                self.read(world, node, "v", [None, b]).await
            }
            7..=12 => self.read(world, node, "t", [a, b]).await,
            _ => self.write(world, node, rng).await,
        }
    }

    async fn check(&self, world: &World) {
        for definition in Self::DEFINITIONS {
            world.request(0, One, definition).await.unwrap();
        }
        let second = Duration::from_secs(1);
        until("the builds have ended", second, async || {
            let state = world.state();
            state
                .schema
                .table("k", "t")
                .unwrap()
                .views()
                .iter()
                .all(|view| state.is_view_built(*view))
        })
        .await;
        until("the index on a equals a scan", second, async || {
            Self::agrees(world, "t", "a").await
        })
        .await;
        until("the rows by b equal a scan", second, async || {
            Self::agrees(world, if HAS_VIEW { "v" } else { "t" }, "b").await
        })
        .await;
    }
}
