//! The schema and the load. A request is in the journal before it is sent.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use cql_types::Consistency;
use cql_types::Consistency::{Any, One, Quorum, Serial};
use futures_util::future::join_all;
use node_env::{Deadline, Rng as _, SeededRng};
use tokio::time::sleep;

use super::journal::{
    CONDITIONAL, COUNTERS, FailedBatch, Journal, PARTITIONS, PLAIN, RECREATED, Request, STRONG,
    TABLES, Table, Write,
};
use crate::damage::SHORT_PROPAGATION_DELAY;
use crate::strong;
use crate::world::{Cells, TIMEOUT, World, ints, random_duration};

const CLIENTS: usize = 2;
const THINK_TIME_MS: u64 = 1_200;
const POLL: Duration = Duration::from_millis(100);
const HOUR_MICROS: i64 = 3_600_000_000;

/// A view of [`CONDITIONAL`].
pub(crate) const VIEW: &str = "by_c";

pub(crate) async fn until_all_serve(world: &World) {
    world
        .until("all nodes are up", POLL, async || world.all_serve())
        .await;
}

/// Repeats a statement through one node after the other until it succeeds.
pub(crate) async fn insist(world: &World, level: Consistency, statement: &str) -> Cells {
    let (mut deadline, mut node) = (Deadline::after(TIMEOUT), 0);
    loop {
        world.extend_deadline(&mut deadline);
        match world.request(node, level, statement).await {
            Ok(cells) => return cells,
            Err(error) => assert!(!deadline.has_passed(), "{statement} keeps failing: {error}"),
        }
        node += 1;
        sleep(POLL).await;
    }
}

/// The journal positions that a statement selects.
pub(crate) async fn positions(world: &World, level: Consistency, select: &str) -> BTreeSet<usize> {
    let values: Vec<i32> = ints(insist(world, level, select).await);
    BTreeSet::from_iter(values.into_iter().map(|one| usize::try_from(one).unwrap()))
}

pub(crate) fn replication(factor: usize) -> String {
    format!("{{'class': 'NetworkTopologyStrategy', 'replication_factor': {factor}}}")
}

pub(crate) fn definition(world: &World, table: Table) -> String {
    let columns = if table == COUNTERS {
        "p int PRIMARY KEY, n counter"
    } else {
        "p int, c int, v int, PRIMARY KEY (p, c)"
    };
    let (keyspace, name) = table;
    let create = format!("CREATE TABLE IF NOT EXISTS {keyspace}.{name} ({columns})");
    // A node cannot tell what a lost block held, so it also waits for tables without conditional writes.
    if world.variant.has_damage && [PLAIN, RECREATED, CONDITIONAL].contains(&table) {
        format!("{create} WITH {SHORT_PROPAGATION_DELAY}")
    } else {
        create
    }
}

fn using(timestamp: Option<i64>) -> String {
    timestamp.map_or_else(String::new, |at| format!(" USING TIMESTAMP {at}"))
}

fn insertion(position: usize, write: &Write) -> String {
    let ((keyspace, name), p) = (write.table, write.partition);
    let (column, value) = write.column.map_or_else(Default::default, |number| {
        (format!(", x{number}"), format!(", {position}"))
    });
    format!(
        "INSERT INTO {keyspace}.{name} (p, c, v{column}) VALUES ({p}, {position}, {position}{value}){}",
        using(write.timestamp)
    )
}

pub(crate) struct Clients<'a> {
    pub(crate) world: &'a World,
    pub(crate) journal: &'a Journal,
    /// The added column that writes to [`PLAIN`] set.
    pub(crate) column: Cell<Option<usize>>,
    rng: RefCell<SeededRng>,
}

impl<'a> Clients<'a> {
    pub(crate) fn new(world: &'a World, journal: &'a Journal, rng: SeededRng) -> Self {
        Self {
            world,
            journal,
            column: Cell::new(None),
            rng: RefCell::new(rng),
        }
    }

    pub(crate) async fn create_schema(&self, map: &str, has_view: bool) {
        let keyspaces = [
            ("k", " AND tablets = {'initial': 1}"),
            ("s", strong::KEYSPACE_OPTIONS),
        ];
        let mut statements = Vec::from(keyspaces.map(|(name, options)| {
            format!("CREATE KEYSPACE IF NOT EXISTS {name} WITH replication = {map}{options}")
        }));
        statements.extend(TABLES.map(|table| definition(self.world, table)));
        if has_view {
            statements.push(format!(
                "CREATE MATERIALIZED VIEW IF NOT EXISTS k.{VIEW} AS SELECT p, c, v FROM k.c \
                 WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p)"
            ));
        }
        for statement in statements {
            insist(self.world, One, &statement).await;
        }
    }

    /// Writes until `work` ends. The requests that are running then stay unacknowledged.
    pub(crate) async fn beside<T>(&self, work: impl Future<Output = T>) -> T {
        let running = join_all((0..CLIENTS).map(|_| self.keep_writing()));
        tokio::select! {
            biased;
            result = work => result,
            _ = running => unreachable!("clients never end"),
        }
    }

    async fn keep_writing(&self) {
        let mut rng = SeededRng::new(self.rng.borrow_mut().next_u64());
        loop {
            sleep(random_duration(&mut rng, THINK_TIME_MS)).await;
            let node = rng.index(self.world.hosts().len());
            if self.world.host(node).shared().is_some() {
                self.send_any(node, &mut rng).await;
            }
        }
    }

    async fn send_any(&self, node: usize, rng: &mut SeededRng) {
        let (partition, level) = (
            rng.index(PARTITIONS),
            [Any, One, Quorum, Quorum][rng.index(4)],
        );
        let timestamp = self.journal.now() + [0, 0, -24, 1][rng.index(4)] * HOUR_MICROS;
        let (table, timestamp) = match rng.below(12) {
            0..=2 => (PLAIN, Some(timestamp)),
            3 => (RECREATED, Some(timestamp)),
            4 => (PLAIN, None),
            5 => return self.send_batch(node, partition, level, timestamp).await,
            6 => return self.send_deletion(node, level, rng).await,
            7 | 8 => (CONDITIONAL, None),
            9 => (COUNTERS, None),
            _ => (STRONG, None),
        };
        let is_plain = table == PLAIN || table == RECREATED;
        let level = if is_plain { level } else { Quorum };
        self.send_write(node, (table, partition), level, timestamp)
            .await;
    }

    /// Adds a write to the journal, and returns it with its position.
    fn note_write(
        &self,
        (table, partition): (Table, usize),
        level: Consistency,
        timestamp: Option<i64>,
    ) -> (usize, Write) {
        let write = Write {
            table,
            partition,
            request: self.journal.new_request(level == Quorum),
            timestamp,
            column: self.column.get().filter(|_| table == PLAIN),
            deletion: None,
            void_at: None,
        };
        let mut writes = self.journal.writes.borrow_mut();
        writes.push(write);
        (writes.len() - 1, write)
    }

    /// Returns when the statement was acknowledged, if it was applied.
    async fn send_once(&self, node: usize, level: Consistency, statement: &str) -> Option<i64> {
        let cells = self.world.request(node, level, statement).await.ok()?;
        let is_applied = cells.first().is_none_or(|applied| applied[0] == 1);
        is_applied.then(|| self.journal.now())
    }

    /// Returns whether it was acknowledged.
    pub(crate) async fn send_write(
        &self,
        node: usize,
        (table, p): (Table, usize),
        level: Consistency,
        timestamp: Option<i64>,
    ) -> bool {
        let (position, write) = self.note_write((table, p), level, timestamp);
        let statement = if table == COUNTERS {
            format!("UPDATE k.n SET n = n + {position} WHERE p = {p}")
        } else if table == CONDITIONAL {
            format!("{} IF NOT EXISTS", insertion(position, &write))
        } else {
            insertion(position, &write)
        };
        let acknowledged = self.send_once(node, level, &statement).await;
        let mut writes = self.journal.writes.borrow_mut();
        writes[position].request.acknowledged = acknowledged;
        acknowledged.is_some()
    }

    pub(crate) async fn send_batch(
        &self,
        node: usize,
        p: usize,
        level: Consistency,
        timestamp: i64,
    ) {
        let places = [(PLAIN, p), (RECREATED, (p + 1) % PARTITIONS)];
        let parts = places.map(|place| self.note_write(place, level, Some(timestamp)));
        let [one, other] = parts.map(|(position, write)| insertion(position, &write));
        let batch = format!("BEGIN BATCH {one}; {other}; APPLY BATCH");
        let acknowledged = self.send_once(node, level, &batch).await;
        if acknowledged.is_none() {
            let failed = FailedBatch {
                parts: parts.map(|(position, _)| position),
                failed_at: self.journal.now(),
            };
            self.journal.failed_batches.borrow_mut().push(failed);
        }
        let mut writes = self.journal.writes.borrow_mut();
        for (position, _) in parts {
            writes[position].request.acknowledged = acknowledged;
        }
    }

    /// Deletes an acknowledged row, if the order of the two does not depend on the clocks.
    async fn send_deletion(&self, node: usize, level: Consistency, rng: &mut SeededRng) {
        let position = rng.index(self.journal.writes.borrow().len());
        let write = self.journal.writes.borrow().get(position).copied();
        let Some(write) = write.filter(|write| {
            (write.timestamp.is_some() || write.table == STRONG)
                && write.request.acknowledged.is_some()
                && write.deletion.is_none()
        }) else {
            return;
        };
        let ((keyspace, name), p) = (write.table, write.partition);
        let level = if write.table == STRONG { Quorum } else { level };
        let request = self.journal.new_request(level == Quorum);
        self.journal.writes.borrow_mut()[position].deletion = Some(request);
        let statement = format!(
            "DELETE FROM {keyspace}.{name}{} WHERE p = {p} AND c = {position}",
            using(write.timestamp.map(|at| at + 1))
        );
        let acknowledged = self.send_once(node, level, &statement).await;
        self.journal.writes.borrow_mut()[position].deletion = Some(Request {
            acknowledged,
            ..request
        });
    }

    /// Marks the failed writes that no consensus has chosen so far.
    pub(crate) async fn find_void_writes(&self) {
        let began = self.journal.now();
        for (table, level) in [(CONDITIONAL, Serial), (STRONG, Quorum)] {
            let ((keyspace, name), mut seen) = (table, BTreeSet::new());
            for p in 0..PARTITIONS {
                let select = format!("SELECT v FROM {keyspace}.{name} WHERE p = {p}");
                seen.extend(positions(self.world, level, &select).await);
            }
            let mut writes = self.journal.writes.borrow_mut();
            for (position, write) in writes.iter_mut().enumerate() {
                if write.table == table
                    && write.request.acknowledged.is_none()
                    && !seen.contains(&position)
                    && self.journal.truncations_of(write).is_empty()
                {
                    write.void_at = Some(began);
                    self.world.count("void writes");
                }
            }
        }
    }
}
