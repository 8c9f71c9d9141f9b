//! Conditional writes and SERIAL reads of a register are linearizable.
//!
//! With several replicas, a write with an unknown outcome takes effect before the next SERIAL read ends, or never.

use std::cell::{Cell, RefCell};

use cql_types::Consistency::{Quorum, Serial};
use node_env::{Rng as _, SeededRng};
use todc_utils::Specification;

use crate::scenario::{Workload, assert_linearizable};
use crate::update::{self, Outcome, Ticks, burst, commit_level};
use crate::world::{Cells, Variant, World, ints};

/// Each write has a value of its own, above all keys.
const FIRST_VALUE: i32 = 100;

/// The partitions: one row, which replicas read in one poll; a static column; a static column and rows, written by a batch.
const ROW: usize = 0;
const STATIC: usize = 1;
const BATCH: usize = 2;

type Value = Option<i32>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Operation {
    Read(Value),
    /// A condition that did not hold has shown this.
    Found(Value),
    /// Without an expected value its condition always holds.
    Write {
        expected: Option<Value>,
        new: i32,
    },
}

#[derive(Default)]
struct Register {
    history: RefCell<Vec<(i32, i32, Operation)>>,
    unknown: RefCell<Vec<(i32, i32, Operation)>>,
    last_seen: Cell<Value>,
}

impl Specification for Register {
    type State = Value;
    type Operation = Operation;

    fn init() -> Value {
        None
    }

    fn apply(operation: &Operation, before: &Value) -> (bool, Value) {
        match *operation {
            Operation::Read(seen) | Operation::Found(seen) => (seen == *before, *before),
            Operation::Write { expected, new } => {
                (expected.is_none_or(|old| old == *before), Some(new))
            }
        }
    }
}

impl Register {
    /// Values are unique, so an unknown write was applied if somebody has seen it, and explains nothing otherwise.
    fn check(&self, reads_settle_writes: bool) {
        let mut history = self.history.take();
        for (began, ended, write) in self.unknown.take() {
            let value = Self::apply(&write, &None).1;
            let is_seen = |(_, _, operation): &(_, _, _)| {
                [Operation::Read(value), Operation::Found(value)].contains(operation)
            };
            if history.iter().any(is_seen) {
                let later_reads = history.iter().filter(|(began, _, operation)| {
                    *began > ended && matches!(operation, Operation::Read(_))
                });
                let settled = later_reads
                    .map(|(_, ended, _)| *ended)
                    .min()
                    .filter(|_| reads_settle_writes);
                history.push((began, settled.unwrap_or(i32::MAX), write));
            }
        }
        assert_linearizable::<Self>(&history);
    }
}

#[derive(Default)]
pub(crate) struct CasRegisters {
    registers: [Register; 3],
    ticks: Ticks,
}

/// The value in these cells, and how many have it.
fn value_of(cells: Cells) -> (Value, usize) {
    let mut values: Vec<i32> = ints(cells);
    values.retain(|value| *value >= FIRST_VALUE);
    assert!(
        values.iter().all(|value| *value == values[0]),
        "a batch is torn: {values:?}"
    );
    (values.first().copied(), values.len())
}

fn statement(key: usize, expected: Option<Value>, new: i32) -> String {
    let test = match expected {
        None => "!= 0".to_owned(),
        Some(None) => "= null".to_owned(),
        Some(Some(old)) => format!("= {old}"),
    };
    let row = |c| format!("UPDATE k.t SET v = {new} WHERE p = {key} AND c = {c}");
    match key {
        ROW if expected == Some(None) => {
            format!("INSERT INTO k.t (p, c, v) VALUES ({key}, 0, {new}) IF NOT EXISTS")
        }
        ROW => format!("{} IF v {test}", row(0)),
        STATIC => format!("UPDATE k.t SET s = {new} WHERE p = {key} IF s {test}"),
        _ => {
            let third = if new % 2 == 0 {
                row(2)
            } else {
                format!("DELETE FROM k.t WHERE p = {key} AND c = 2")
            };
            format!(
                "BEGIN BATCH {} IF v {test}; {} IF v {test}; UPDATE k.t SET s = {new} WHERE p = {key}; {third} APPLY BATCH",
                row(0),
                row(1)
            )
        }
    }
}

impl CasRegisters {
    async fn read(&self, world: &World, node: usize, key: usize) -> bool {
        let (register, began) = (&self.registers[key], self.ticks.next());
        let row = if key == ROW { " AND c = 0" } else { "" };
        let select = format!("SELECT s, v FROM k.t WHERE p = {key}{row}");
        let level = if world.variant.is_strong && began % 2 == 0 {
            Quorum
        } else {
            Serial
        };
        let Ok(cells) = world.request(node, level, &select).await else {
            return false;
        };
        let (value, count) = value_of(cells);
        if let (BATCH, Some(value)) = (key, value) {
            assert_eq!(
                count,
                if value % 2 == 0 { 6 } else { 4 },
                "batch {value} is torn"
            );
        }
        register.last_seen.set(value);
        register
            .history
            .borrow_mut()
            .push((began, self.ticks.next(), Operation::Read(value)));
        true
    }

    async fn write(&self, world: &World, node: usize, key: usize, rng: &mut SeededRng) -> Outcome {
        let (register, began) = (&self.registers[key], self.ticks.next());
        let (expected, new) = (
            (!rng.one_in(4)).then(|| register.last_seen.get()),
            FIRST_VALUE + began,
        );
        let (mut statement, level) = (statement(key, expected, new), commit_level(rng));
        // Only in a strongly consistent table may plain writes be mixed in.
        let outcome = if world.variant.is_strong && expected.is_none() {
            statement = statement
                .replace(" IF v != 0", "")
                .replace(" IF s != 0", "");
            Outcome::of_plain_write(world.request(node, level, &statement).await)
        } else {
            Outcome::of(world.request(node, level, &statement).await)
        };
        let (write, ended) = (Operation::Write { expected, new }, self.ticks.next());
        match &outcome {
            Outcome::Applied => {
                register.last_seen.set(Some(new));
                register.history.borrow_mut().push((began, ended, write));
            }
            Outcome::NotApplied(cells) => {
                let (found, _) = value_of(cells.clone());
                assert!(
                    expected.is_some_and(|old| old != found),
                    "write {new} was not applied over {found:?}"
                );
                register.last_seen.set(found);
                register
                    .history
                    .borrow_mut()
                    .push((began, ended, Operation::Found(found)));
            }
            Outcome::Unknown => register.unknown.borrow_mut().push((began, ended, write)),
            Outcome::Failed => {}
        }
        outcome
    }
}

impl Workload for CasRegisters {
    const COLUMNS: Option<&str> = Some("p int, c int, s int STATIC, v int, PRIMARY KEY (p, c)");

    fn variant(seed: u64) -> Variant {
        update::variant(seed)
    }

    async fn inject_fault(&self, kind: &str, world: &World, rng: &mut SeededRng) {
        update::inject_fault(kind, world, rng).await;
    }

    async fn act(&self, world: &World, node: usize, rng: &mut SeededRng) {
        let key = rng.index(self.registers.len());
        burst(world, node, rng, async |node, rng| {
            if rng.one_in(3) {
                self.read(world, node, key).await;
            } else {
                self.write(world, node, key, rng).await;
            }
        })
        .await;
    }

    async fn check(&self, world: &World) {
        for (key, register) in self.registers.iter().enumerate() {
            assert!(self.read(world, 0, key).await, "reads did not resume");
            let outcome = self.write(world, 1, key, &mut SeededRng::new(0)).await;
            let is_read = self.read(world, 2, key).await;
            register.check(update::reads_settle_writes(world));
            assert!(
                outcome == Outcome::Applied && is_read,
                "writes did not resume: {outcome:?}"
            );
        }
    }
}
