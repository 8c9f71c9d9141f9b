//! The writes of a scenario with their outcomes, and what the table, its log and its feed must show of them.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use cql_protocol::ErrorCode;
use cql_types::Consistency::{One, Quorum};
use messina_sim::changes::{LogRow, Operation, int};
use messina_sim::tablets::token;
use messina_tests::transactions::Rows;
use node_env::{Clock as _, Rng as _, SeededRng};

use super::write::{Delta, Kind, SHARED_ROW, Write};
use crate::update::Ticks;
use crate::world::World;

type Table = BTreeMap<(i32, i32), [Option<i32>; 2]>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// A quorum had it at this tick.
    Acknowledged(i32),
    NotApplied,
    Unknown,
}

#[derive(Debug)]
struct Request {
    write: Write,
    began: i32,
    outcome: Outcome,
    /// The number of transitions that had ended before it began.
    transitions: usize,
}

/// The rows of one write in one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Change {
    number: i32,
    partition: i32,
    pub(super) rows: Vec<LogRow>,
}

fn deltas(rows: &[LogRow]) -> impl Iterator<Item = Delta> {
    let is_image =
        |row: &LogRow| matches!(row.operation, Operation::Preimage | Operation::Postimage);
    rows.iter()
        .filter(move |row| !is_image(row))
        .map(|row| Delta {
            key: row.key,
            operation: row.operation,
            values: row.values,
        })
}

impl Change {
    fn image(&self, operation: Operation, key: (i32, i32)) -> Option<[Option<i32>; 2]> {
        let is_wanted = |row: &&LogRow| (row.operation, row.key) == (operation, key);
        self.rows.iter().find(is_wanted).map(|row| row.values)
    }
}

/// The changes by write and partition.
fn index<'c>(
    changes: &'c [Change],
    place: &str,
    may_repeat: bool,
) -> BTreeMap<(i32, i32), &'c Change> {
    let mut all = BTreeMap::new();
    for change in changes {
        if let Some(first) = all.insert((change.number, change.partition), change) {
            let is_copy = may_repeat && first == change;
            assert!(
                is_copy,
                "the {place} has a write twice: {first:?} and {change:?}"
            );
        }
    }
    all
}

pub(super) struct History<'a> {
    pub(super) world: &'a World,
    pub(super) keys: Vec<i32>,
    has_images: bool,
    ticks: Ticks,
    requests: RefCell<BTreeMap<i32, Request>>,
}

impl<'a> History<'a> {
    pub(super) fn new(world: &'a World, keys: Vec<i32>, has_images: bool) -> Self {
        Self {
            world,
            keys,
            has_images,
            ticks: Ticks::default(),
            requests: RefCell::default(),
        }
    }

    /// As a driver, it avoids the nodes that are down or do not have the table yet.
    pub(super) fn any_node(&self, rng: &mut SeededRng) -> Option<usize> {
        let nodes = self.world.hosts().len();
        (rng.index(nodes)..).take(nodes).find(|node| {
            let node = self.world.host(*node).shared();
            node.is_some_and(|node| node.published.load().schema.table("k", "t").is_some())
        })
    }

    pub(super) async fn write(&self, rng: &mut SeededRng) {
        let Some(node) = self.any_node(rng) else {
            return;
        };
        let (world, is_strong) = (self.world, self.world.variant.is_strong);
        let number = i32::try_from(self.requests.borrow().len()).unwrap() + 1;
        let now = world.host(node).clock.wall_micros();
        let write = Write::random(number, &self.keys, is_strong, now, rng);
        let (statement, kind) = (write.statement(), write.kind);
        let request = Request {
            write,
            began: self.ticks.next(),
            outcome: Outcome::Unknown,
            transitions: world.ended_transitions(),
        };
        self.requests.borrow_mut().insert(number, request);
        let level = if !is_strong && rng.one_in(8) {
            One
        } else {
            Quorum
        };
        let outcome = match world.request(node, level, &statement).await {
            Ok(cells) if kind == Kind::Conditional && cells[0] == [0] => Outcome::NotApplied,
            Ok(_) if level == Quorum => Outcome::Acknowledged(self.ticks.next()),
            Ok(_) => Outcome::Unknown,
            Err(error) => {
                let is_refused = matches!(
                    error.code(),
                    Some(ErrorCode::Invalid | ErrorCode::SyntaxError)
                );
                assert!(!is_refused, "{statement}: {error}");
                let is_certain = is_strong
                    && !matches!(kind, Kind::LoggedBatch | Kind::UnloggedBatch)
                    && error.code().is_some()
                    && !error.to_string().contains("may have been");
                if is_certain {
                    Outcome::NotApplied
                } else {
                    Outcome::Unknown
                }
            }
        };
        world.count(match outcome {
            Outcome::Acknowledged(_) => kind.plural(),
            Outcome::NotApplied => "writes not applied",
            Outcome::Unknown => "unknown outcomes",
        });
        self.requests.borrow_mut().get_mut(&number).unwrap().outcome = outcome;
    }

    pub(super) fn acknowledged(&self) -> usize {
        let is_acknowledged = |one: &&Request| matches!(one.outcome, Outcome::Acknowledged(_));
        self.requests
            .borrow()
            .values()
            .filter(is_acknowledged)
            .count()
    }

    /// Groups rows, which must be whole changes that say what was written.
    pub(super) fn changes(&self, rows: &[LogRow]) -> Vec<Change> {
        let requests = self.requests.borrow();
        Vec::from_iter(rows.split_inclusive(|row| row.is_last).map(|rows| {
            let is_next =
                |(number, row): (i32, &LogRow)| (row.number, row.time) == (number, rows[0].time);
            let is_whole = rows[rows.len() - 1].is_last && (0..).zip(rows).all(is_next);
            assert!(is_whole, "a write is divided: {rows:?}");
            let number = deltas(rows).find_map(|delta| delta.values[0]).unwrap_or(0);
            let Some(Request { write, .. }) = requests.get(&number) else {
                panic!("nobody has written {rows:?}")
            };
            let partition = rows[0].key.0;
            let written = write.deltas.iter().filter(|delta| delta.key.0 == partition);
            let has_postimage = rows[rows.len() - 1].operation == Operation::Postimage;
            let is_faithful = deltas(rows).eq(written.copied())
                && write.timestamp.is_none_or(|time| time == rows[0].micros())
                && has_postimage == self.has_images;
            assert!(is_faithful, "{write:?} is shown as {rows:?}");
            Change {
                number,
                partition,
                rows: rows.to_vec(),
            }
        }))
    }

    /// Checks the adjacent changes of a page whose times mark them as one transaction.
    pub(super) fn check_transaction(&self, changes: &[Change], tokens: &RangeInclusive<i64>) {
        let (number, state) = (changes[0].number, self.world.state());
        let is_one = changes.iter().all(|change| change.number == number);
        assert!(
            is_one,
            "several writes look like one transaction: {changes:?}"
        );
        let write = &self.requests.borrow()[&number].write;
        let shown = changes.iter().flat_map(|change| deltas(&change.rows));
        let is_read = |delta: &&Delta| tokens.contains(&token(&state, delta.key.0).0);
        assert!(
            write.kind == Kind::UnloggedBatch
                || write.deltas.iter().filter(is_read).count() == shown.count(),
            "a page has only {changes:?} of {write:?}"
        );
    }

    /// Compares all of the table, the log and the feed at rest.
    pub(super) fn check(&self, table: Rows, log: &[LogRow], feed: &[Change]) {
        let table = Table::from_iter(table.into_iter().map(|row| {
            let [p, c, v, w] = <[_; 4]>::try_from(row).unwrap().map(int);
            ((p.unwrap(), c.unwrap()), [v, w])
        }));
        let (log, is_strong) = (self.changes(log), self.world.variant.is_strong);
        let (logged, fed) = (index(&log, "log", false), index(feed, "feed", !is_strong));
        for (number, request) in self.requests.borrow().iter() {
            let mut found = BTreeSet::new();
            for Delta { key, .. } in &request.write.deltas {
                let [in_log, in_feed] = [&logged, &fed].map(|all| all.get(&(*number, key.0)));
                let is_right = match request.outcome {
                    Outcome::Acknowledged(_) => in_log.is_some() && in_feed == in_log,
                    Outcome::NotApplied => in_log.is_none() && in_feed.is_none(),
                    Outcome::Unknown => !is_strong || in_feed == in_log,
                };
                assert!(
                    is_right,
                    "for {key:?} of {request:?}, the log has {in_log:?} and the feed {in_feed:?}"
                );
                let in_table = table
                    .get(key)
                    .is_some_and(|row| row.contains(&Some(*number)));
                if in_table != in_log.is_some() && (in_table || key.1 != SHARED_ROW) {
                    // Streams and repairs copy the table and its log one after the other. If the only
                    // replica of a write then leaves, one of the two can remain.
                    let may_be_parted = !is_strong
                        && request.outcome == Outcome::Unknown
                        && request.transitions < self.world.ended_transitions();
                    assert!(
                        may_be_parted,
                        "{key:?} of {request:?} is not atomic with its log rows {in_log:?}"
                    );
                    self.world
                        .count("unacknowledged writes parted from their log rows");
                }
                found.insert(in_log.is_some());
            }
            let is_atomic =
                !is_strong || request.write.kind == Kind::UnloggedBatch || found.len() == 1;
            assert!(is_atomic, "the log has a part of {request:?}");
        }
        if is_strong {
            self.check_order(feed);
            assert_eq!(
                self.replay(feed),
                table,
                "the feed does not lead to the table"
            );
        }
    }

    /// In each partition, a write follows all that were acknowledged before it began.
    fn check_order(&self, feed: &[Change]) {
        let (requests, mut latest) = (self.requests.borrow(), BTreeMap::new());
        for change in feed {
            let (request, began) = (
                &requests[&change.number],
                latest.entry(change.partition).or_insert(0),
            );
            let is_late = matches!(request.outcome, Outcome::Acknowledged(tick) if tick < *began);
            assert!(
                !is_late,
                "{change:?} follows a write that began after it had ended"
            );
            *began = request.began.max(*began);
        }
    }

    /// Applies the deltas in the order of the feed. The images must show each row before and after that.
    fn replay(&self, feed: &[Change]) -> Table {
        let mut table = Table::new();
        for change in feed {
            for Delta {
                key,
                values: [v, w],
                ..
            } in deltas(&change.rows)
            {
                let old = table.remove(&key);
                let new = v.map(|_| [v, w.or(old.and_then(|old| old[1]))]);
                table.extend(new.map(|new| (key, new)));
                if self.has_images {
                    let images = [Operation::Preimage, Operation::Postimage]
                        .map(|one| change.image(one, key));
                    assert_eq!(images, [old, new], "the images of {change:?} are wrong");
                    self.world.count("images compared");
                }
            }
        }
        table
    }
}
