//! Writes stay in their table and columns while all three are renamed, whichever names the replicas know.
//!
//! The table is `r` and a number, and its columns are two letters and a number. Row `n` has `n` in the first, and `-n` in the second.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use cql_schema::Table;
use cql_types::Consistency::{self, All, One, Quorum};
use node_env::{Rng as _, SeededRng};

use crate::scenario::Workload;
use crate::world::{World, ints};

/// The letters of the columns, for each table that may be in the keyspace. No other column begins with them.
const LETTERS: [[char; 2]; 2] = [['a', 'b'], ['x', 'y']];

/// Each table has a range of numbers for its rows and names.
const NUMBERS: i32 = 1_000_000;

/// What a node calls the table and its two columns.
pub(crate) type Names = [String; 3];

pub(crate) struct Renames {
    letters: [char; 2],
    first: i32,
    last: Cell<i32>,
    acknowledged: RefCell<BTreeSet<i32>>,
}

impl Default for Renames {
    fn default() -> Self {
        Self::new(0)
    }
}

impl Renames {
    /// The first or the second table of a keyspace.
    pub(crate) fn new(number: u8) -> Self {
        let first = NUMBERS * i32::from(number);
        Self {
            letters: LETTERS[usize::from(number)],
            first,
            last: Cell::new(first),
            acknowledged: RefCell::default(),
        }
    }

    /// What follows `CREATE TABLE`.
    pub(crate) fn definition(&self) -> String {
        let ([a, b], n) = (self.letters, self.first);
        // Lost Paxos state heals only after the propagation delay.
        format!(
            "k.r{n} (p int, c int, {a}{n} int, {b}{n} int, PRIMARY KEY (p, c)) WITH tombstone_gc = {{'propagation_delay_in_seconds': 60}}"
        )
    }

    pub(crate) fn is(&self, table: &Table) -> bool {
        let mut columns = table.columns().iter();
        &*table.keyspace == "k" && columns.any(|column| column.name.starts_with(self.letters[0]))
    }

    pub(crate) fn assert_own_row(&self, n: i32) {
        let numbers = self.first..self.first + NUMBERS;
        assert!(numbers.contains(&n), "row {n} is from another table");
    }

    pub(crate) fn allow_losses(&self) {
        self.acknowledged.borrow_mut().clear();
    }

    /// A number that no row or name has had.
    pub(crate) fn next_number(&self) -> i32 {
        self.last.update(|last| last + 1);
        self.last.get()
    }

    pub(crate) async fn names(&self, world: &World, node: usize) -> Option<Names> {
        let select =
            "SELECT table_name, column_name FROM system_schema.columns WHERE keyspace_name = 'k'";
        let cells = world.request(node, One, select).await.ok()?.into_iter();
        let texts = Vec::from_iter(cells.map(|cell| String::from_utf8(cell).unwrap()));
        let [a, b] = self.letters.map(|letter| {
            let mut rows = texts.chunks(2).filter(|row| row[1].starts_with(letter));
            let row = rows.next();
            assert_eq!(rows.next(), None, "a former name has stayed: {texts:?}");
            row
        });
        Some([&a?[0], &a?[1], &b?[1]].map(String::clone))
    }

    /// A statement that renames the table or its columns.
    pub(crate) fn rename(&self, [table, a, b]: &Names, n: i32, rng: &mut SeededRng) -> String {
        let [first, second] = self.letters;
        let change = match rng.below(3) {
            0 => format!("TO r{n}"),
            1 => format!("{a} TO {first}{n}"),
            _ => format!("{a} TO {first}{n} AND {b} TO {second}{n}"),
        };
        format!("ALTER TABLE k.{table} RENAME {change}")
    }

    pub(crate) async fn insert(&self, world: &World, node: usize, [table, a, b]: &Names, n: i32) {
        let insert = format!(
            "INSERT INTO k.{table} (p, c, {a}, {b}) VALUES ({}, {n}, {n}, -{n})",
            n % 3
        );
        if world.request(node, Quorum, &insert).await.is_ok() {
            self.acknowledged.borrow_mut().insert(n);
        }
    }

    pub(crate) async fn read(&self, world: &World, node: usize, level: Consistency) -> Option<()> {
        let ([table, a, b], acknowledged) = (
            self.names(world, node).await?,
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
            self.assert_own_row(row[0]);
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
        let create = format!("CREATE TABLE {}", self.definition());
        world.request(0, One, &create).await.unwrap();
    }

    async fn act(&self, world: &World, node: usize, rng: &mut SeededRng) {
        let Some(names) = self.names(world, node).await else {
            return;
        };
        let n = self.next_number();
        if rng.one_in(6) {
            // Whether it has happened shows in the names.
            let _outcome = world.request(node, One, &self.rename(&names, n, rng)).await;
        } else if rng.one_in(3) {
            self.read(world, node, Quorum).await;
        } else {
            self.insert(world, node, &names, n).await;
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
