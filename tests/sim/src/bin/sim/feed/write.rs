//! Random writes. Each has a number, which it stores in every partition that it changes.

use messina_sim::changes::Operation;
use node_env::{Rng as _, SeededRng};

/// The row of each partition that all writes share. Any other row has the number of its only write.
pub(super) const SHARED_ROW: i32 = 0;

/// What a write does to one row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Delta {
    pub(super) key: (i32, i32),
    pub(super) operation: Operation,
    pub(super) values: [Option<i32>; 2],
}

impl Delta {
    fn random(partition: i32, number: i32, rng: &mut SeededRng) -> Self {
        let (row, operation) =
            [(SHARED_ROW, Operation::Update), (number, Operation::Insert)][rng.index(2)];
        Self {
            key: (partition, row),
            operation,
            values: [
                Some(number),
                (row == SHARED_ROW && rng.one_in(3)).then_some(number),
            ],
        }
    }

    fn statement(&self, using: &str) -> String {
        let (p, c) = self.key;
        let row = format!("WHERE p = {p} AND c = {c}");
        match self.values {
            [None, _] => format!("DELETE FROM k.t{using} {row}"),
            [Some(v), _] if c != SHARED_ROW => {
                format!("INSERT INTO k.t (p, c, v) VALUES ({p}, {c}, {v}){using}")
            }
            [Some(v), None] => format!("UPDATE k.t{using} SET v = {v} {row}"),
            [Some(v), Some(w)] => format!("UPDATE k.t{using} SET v = {v}, w = {w} {row}"),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Plain,
    Conditional,
    /// A batch in one partition that also deletes the shared row.
    Deletion,
    LoggedBatch,
    UnloggedBatch,
    Transaction,
}

impl Kind {
    pub(super) fn plural(self) -> &'static str {
        match self {
            Self::Plain => "plain writes",
            Self::Conditional => "conditional writes",
            Self::Deletion => "deletions",
            Self::LoggedBatch => "logged batches",
            Self::UnloggedBatch => "unlogged batches",
            Self::Transaction => "transactions",
        }
    }
}

#[derive(Debug, Clone)]
pub(super) struct Write {
    pub(super) kind: Kind,
    /// Those of one partition are in clustering order.
    pub(super) deltas: Vec<Delta>,
    pub(super) timestamp: Option<i64>,
}

impl Write {
    pub(super) fn random(
        number: i32,
        keys: &[i32],
        is_strong: bool,
        now: i64,
        rng: &mut SeededRng,
    ) -> Self {
        let (mut kind, partitions) = match rng.below(if is_strong { 10 } else { 7 }) {
            0..=2 => (Kind::Plain, 1),
            3 | 4 => (Kind::Conditional, 1),
            5 => (Kind::LoggedBatch, 2 + rng.index(2)),
            6 => (Kind::UnloggedBatch, 2),
            _ => (Kind::Transaction, 1 + rng.index(3)),
        };
        let mut unused = keys.to_vec();
        let mut deltas = Vec::from_iter((0..partitions).map(|_| {
            let partition = unused.swap_remove(rng.index(unused.len()));
            Delta::random(partition, number, rng)
        }));
        if kind == Kind::Plain && deltas[0].key.1 != SHARED_ROW && rng.one_in(3) {
            kind = Kind::Deletion;
            let deletion = Delta {
                key: (deltas[0].key.0, SHARED_ROW),
                operation: Operation::RowDelete,
                values: [None; 2],
            };
            deltas.insert(0, deletion);
        }
        // Some are just near enough to need no copy for the feed, and one is older than the TTL of the log.
        let offset_ms = [-200_000_000, -7_000, -1_900, 1_900, 3_600_000][rng.index(5)];
        let is_dated = !is_strong && kind != Kind::Conditional && rng.one_in(3);
        let timestamp = is_dated.then_some(now + 1_000 * offset_ms);
        Self {
            kind,
            deltas,
            timestamp,
        }
    }

    pub(super) fn statement(&self) -> String {
        let using = self
            .timestamp
            .map_or_else(String::new, |time| format!(" USING TIMESTAMP {time}"));
        let body =
            Vec::from_iter(self.deltas.iter().map(|delta| delta.statement(&using))).join("; ");
        match self.kind {
            Kind::Plain => body,
            Kind::Conditional if self.deltas[0].key.1 == SHARED_ROW => format!("{body} IF EXISTS"),
            Kind::Conditional => format!("{body} IF NOT EXISTS"),
            Kind::Deletion | Kind::LoggedBatch => format!("BEGIN BATCH {body} APPLY BATCH"),
            Kind::UnloggedBatch => format!("BEGIN UNLOGGED BATCH {body} APPLY BATCH"),
            Kind::Transaction => format!("BEGIN TRANSACTION {body}; COMMIT TRANSACTION"),
        }
    }
}
