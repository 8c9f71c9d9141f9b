//! The reads and writes of each table on this node's replicas. All are counted; a sample is timed, because reading the clock
//! twice would add a fiftieth to a small request.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use cql_mutation::{Partitions, ReadCommand};
use cql_types::TableId;
use node_env::{LatencyHistogram, Stopwatch};
use parking_lot::Mutex;

/// A shard times so many operations of a table, and then one in so many. Prime, so that it falls in step with no batch size.
const SAMPLING: u64 = 61;

#[derive(Clone, Copy)]
pub(crate) enum Operation {
    Read,
    Scan,
    Write,
}

impl From<&ReadCommand> for Operation {
    fn from(command: &ReadCommand) -> Self {
        match command.partitions {
            Partitions::Keys(_) => Self::Read,
            Partitions::Range { .. } => Self::Scan,
        }
    }
}

/// Operations of one kind since the node started.
#[derive(Clone, Debug, Default)]
pub struct LocalOperations {
    /// How many there were.
    pub count: u64,
    /// Sampled, and without the wait for a commit log sync.
    pub latency: LatencyHistogram,
}

#[derive(Default)]
struct Recorded {
    /// Only its shard changes it.
    count: AtomicU64,
    latency: Mutex<LatencyHistogram>,
}

/// One table on one shard.
#[derive(Default)]
struct TableRecord([Recorded; 3]);

impl TableRecord {
    #[inline]
    fn of(&self, operation: Operation) -> &Recorded {
        let [reads, scans, writes] = &self.0;
        match operation {
            Operation::Read => reads,
            Operation::Scan => scans,
            Operation::Write => writes,
        }
    }
}

type Tables = Mutex<BTreeMap<TableId, Arc<TableRecord>>>;

/// The activity of all shards.
#[derive(Default)]
pub struct TableActivity(Mutex<Vec<Arc<Tables>>>);

impl TableActivity {
    pub(crate) fn add_shard(&self) -> ShardActivity {
        let tables = Arc::default();
        self.0.lock().push(Arc::clone(&tables));
        ShardActivity {
            tables,
            last: RefCell::default(),
            previous: RefCell::default(),
        }
    }

    /// The partition reads, range scans and writes of a table.
    #[must_use]
    pub fn of(&self, table: TableId) -> [LocalOperations; 3] {
        let mut sums = <[LocalOperations; 3]>::default();
        for record in self
            .0
            .lock()
            .iter()
            .filter_map(|tables| tables.lock().get(&table).cloned())
        {
            for (sum, recorded) in sums.iter_mut().zip(&record.0) {
                sum.count += recorded.count.load(Ordering::Relaxed);
                sum.latency.merge(&recorded.latency.lock());
            }
        }
        sums
    }

    /// Forgets the tables that were dropped.
    pub fn retain(&self, exists: impl Fn(TableId) -> bool) {
        for tables in self.0.lock().iter() {
            let known = Vec::from_iter(tables.lock().keys().copied());
            for table in known.into_iter().filter(|table| !exists(*table)) {
                tables.lock().remove(&table);
            }
        }
    }
}

type KnownTable = (TableId, Arc<TableRecord>);

/// Where one shard records.
pub(crate) struct ShardActivity {
    tables: Arc<Tables>,
    /// Most operations are on the table of the one before.
    last: RefCell<Option<KnownTable>>,
    /// The writes of a table and of its CDC log alternate.
    previous: RefCell<Option<KnownTable>>,
}

impl ShardActivity {
    /// Counts an operation. If it is sampled, it lasts until the timer is dropped.
    #[inline]
    pub(crate) fn begin(&self, table: TableId, operation: Operation) -> Option<Timer> {
        let mut last = self.last.borrow_mut();
        let record = match &mut *last {
            Some((known, record)) if *known == table => record,
            other => self.switch_to(table, other),
        };
        let count = &record.of(operation).count;
        let number = count.load(Ordering::Relaxed) + 1;
        count.store(number, Ordering::Relaxed);
        (number < SAMPLING || number.is_multiple_of(SAMPLING)).then(|| Timer {
            record: Arc::clone(record),
            operation,
            weight: if number <= SAMPLING { 1 } else { SAMPLING },
            started: Stopwatch::start(),
        })
    }

    /// Takes back the operation that was just begun, because it is done in another way.
    #[cold]
    pub(crate) fn cancel(&self, operation: Operation, timer: &mut Option<Timer>) {
        if let Some((_, record)) = &*self.last.borrow() {
            record.of(operation).count.fetch_sub(1, Ordering::Relaxed);
        }
        if let Some(timer) = timer {
            timer.weight = 0;
        }
    }

    #[inline(never)]
    fn switch_to<'l>(
        &self,
        table: TableId,
        last: &'l mut Option<KnownTable>,
    ) -> &'l mut Arc<TableRecord> {
        let record = match self.previous.replace(last.take()) {
            // The map has let go of the record of a dropped table, whose ID a new one may have.
            Some((known, record)) if known == table && Arc::strong_count(&record) > 1 => record,
            Some(_) | None => Arc::clone(self.tables.lock().entry(table).or_default()),
        };
        &mut last.insert((table, record)).1
    }
}

pub(crate) struct Timer {
    record: Arc<TableRecord>,
    operation: Operation,
    /// How many operations it stands for.
    weight: u64,
    started: Stopwatch,
}

impl Drop for Timer {
    fn drop(&mut self) {
        let micros = LatencyHistogram::micros(self.started.elapsed());
        self.record
            .of(self.operation)
            .latency
            .lock()
            .record(micros, self.weight);
    }
}
