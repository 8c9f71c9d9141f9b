//! Every kind of statement reads lists and appends unique values to them, and [`list_append`] checks the history.
//!
//! An append also sets `v` to its value, for conditions. If write times follow the order of the appends, `v` is the last element.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use list_append::{Anomaly, Key, Outcome, Transaction, Value};
use node_env::{Rng as _, SeededRng};

use super::context::{
    COMMITS, Client, Context, Failure, Row, choose, elements, insist, int, repeat, transaction,
    transaction_without_lock, with_range,
};

/// The table, partition and row of each list. Two share a partition, and two of different tables a token.
/// No two have the same primary key, because Cassandra 6.0-alpha2 takes those for one row even in different tables.
const ROWS: [(usize, i32, i32); 6] = [
    (0, 0, 0),
    (0, 0, 1),
    (0, 1, 0),
    (0, 2, 0),
    (1, 1, 1),
    (1, 3, 0),
];
const LISTS: usize = ROWS.len();

/// The lists that share a partition.
const NEIGHBORS: [usize; 2] = [0, 1];

const RETURNING: &str = "transactions on one partition that return rows";

type Read = (Key, Vec<Value>);

pub(super) struct Lists {
    context: Rc<Context>,
    history: RefCell<Vec<Transaction>>,
    /// The last acknowledged value of each list, which conditions expect.
    last_values: [Cell<Option<Value>>; LISTS],
}

impl Lists {
    pub(super) fn new(context: Rc<Context>) -> Self {
        Self {
            context,
            history: RefCell::default(),
            last_values: Default::default(),
        }
    }

    pub(super) async fn act(&self, client: &dyn Client, rng: &mut SeededRng) {
        let mut some = |least: usize| {
            let count = least + rng.index(4 - least);
            choose(rng, count, LISTS)
        };
        let (reads, writes, mut several) = (some(1), some(1), some(2));
        let (one, has_condition) = (&writes[..1], rng.one_in(3));
        match rng.below(16) {
            1 if has_condition => _ = self.transact(client, &NEIGHBORS, &[], false).await,
            0 | 1 => _ = self.transact(client, &several, &[], false).await,
            2..=6 => _ = self.transact(client, &reads, &writes, has_condition).await,
            7 if NEIGHBORS.contains(&writes[0]) => {
                _ = self.transact(client, &NEIGHBORS, one, has_condition).await
            }
            7 => _ = self.transact(client, one, one, has_condition).await,
            8 => _ = self.transact(client, &[], &several, false).await,
            9 | 10 => {
                // Reads that follow each other would show a part of a transaction.
                for list in several {
                    self.read(client, list).await;
                }
            }
            11 => self.scan(client, rng.index(2)).await,
            12 if has_condition => _ = self.transact(client, &[], one, false).await,
            13 if has_condition && self.context.setup.has_conditional_batches => {
                self.transact_without_lock(client, writes[0]).await;
            }
            12 => self.write(client, one, false).await,
            13 => self.write(client, one, true).await,
            _ => {
                let has_condition = has_condition && self.context.setup.has_conditional_batches;
                // A batch is always isolated only with a `transactional_mode`, which the first table may lack.
                if !has_condition && several.iter().all(|list| ROWS[*list].0 == 0) {
                    several[0] = LISTS - 1;
                }
                self.write(client, &several, has_condition).await;
            }
        }
    }

    fn row(&self, list: usize) -> Row {
        self.context.row(ROWS[list])
    }

    /// Takes the cells `v` and `l`, or none if the row does not exist.
    fn decode(&self, list: usize, cells: &[Option<Vec<u8>>]) -> Read {
        let values = cells.get(1).map(elements).unwrap_or_default();
        let last = cells.first().and_then(int).map(|v| v.try_into().unwrap());
        self.context.require(
            last == values.last().copied(),
            format_args!("list {list} is {values:?}, but its latest write is {last:?}"),
        );
        (list as Key, values)
    }

    /// Adds a request to the history before it is sent. Returns its position there, and the statements that append its start time.
    fn begin(&self, writes: &[usize]) -> (usize, Vec<String>) {
        let (start, mut history) = (self.context.tick(), self.history.borrow_mut());
        history.push(Transaction {
            start,
            outcome: Outcome::Unknown,
            reads: Vec::new(),
            appends: writes.iter().map(|list| (*list as Key, start)).collect(),
        });
        let append = format!("l = l + [{start}], v = {start}");
        let updates = writes.iter().map(|list| self.row(*list).update(&append));
        (history.len() - 1, updates.collect())
    }

    fn end(&self, position: usize, outcome: Outcome, reads: Vec<Read>) {
        let request = &mut self.history.borrow_mut()[position];
        (request.outcome, request.reads) = (outcome, reads);
        if let Outcome::Committed(_) = outcome {
            for (list, value) in &request.appends {
                self.last_values[usize::try_from(*list).unwrap()].set(Some(*value));
            }
            if request.appends.len() > 1 {
                self.context.count(COMMITS);
            }
        }
    }

    fn add_reads(&self, start: u64, outcome: Outcome, reads: Vec<Read>) {
        self.history.borrow_mut().push(Transaction {
            start,
            outcome,
            reads,
            appends: Vec::new(),
        });
    }

    /// The condition is on the first list that it reads.
    async fn transact(
        &self,
        client: &dyn Client,
        reads: &[usize],
        writes: &[usize],
        has_condition: bool,
    ) -> Result<(), Failure> {
        let expected = has_condition.then(|| self.last_values[reads[0]].get());
        let condition = expected.map(|last| match last {
            Some(value) => format!("r0.v = {value}"),
            None => "r0.v IS NULL".to_owned(),
        });
        let mut kind = match (reads, writes) {
            ([], _) => "write-only transactions",
            (_, []) if reads == NEIGHBORS => "reads of one partition",
            (_, []) => "read-only transactions",
            (_, [list]) if reads == [*list] || reads == NEIGHBORS && reads.contains(list) => {
                RETURNING
            }
            _ if has_condition => "conditional transactions",
            _ => "read-write transactions",
        };
        let (start, (position, updates)) = (self.context.tick(), self.begin(writes));
        let rows = Vec::from_iter(reads.iter().map(|list| self.row(*list)));
        let mut statement = transaction(&rows, condition.as_deref(), &updates);
        let may_forward = kind == RETURNING && self.context.setup.has_conditional_batches;
        if may_forward && position.is_multiple_of(2) {
            (kind, statement) = ("transactions to forward", with_range(&statement, rows[0]));
        }
        let (outcome, response) = self.context.send(client, kind, &statement).await;
        let response = response.inspect_err(|_| self.end(position, outcome, Vec::new()));
        let cells = response?.concat();
        assert_eq!(cells.len(), 2 * reads.len(), "the cells of {statement}");
        let found = reads.iter().zip(cells.chunks(2));
        let found = Vec::from_iter(found.map(|(list, cells)| self.decode(*list, cells)));
        if expected.is_none_or(|last| last == found[0].1.last().copied()) {
            self.end(position, outcome, found);
        } else {
            self.end(position, Outcome::Aborted, Vec::new());
            self.add_reads(start, outcome, found);
        }
        Ok(())
    }

    /// Reads a list, and appends to it unless it has changed since.
    async fn transact_without_lock(&self, client: &dyn Client, list: usize) {
        let Some(read) = self.read(client, list).await else {
            return;
        };
        let condition = match read.1.last() {
            Some(value) => format!("r0.v = {value}"),
            None => "r0.v IS NULL".to_owned(),
        };
        let (kind, (position, updates)) = ("transactions without a lock", self.begin(&[list]));
        let statement = transaction_without_lock(self.row(list), &condition, &updates[0]);
        let (mut outcome, response) = self.context.send(client, kind, &statement).await;
        if response.is_ok_and(|rows| rows[0][0] == Some(vec![0])) {
            outcome = Outcome::Aborted;
        }
        self.end(position, outcome, vec![read]);
    }

    async fn read(&self, client: &dyn Client, list: usize) -> Option<Read> {
        let (start, select) = (self.context.tick(), self.row(list).select());
        let (outcome, response) = self.context.send(client, "plain reads", &select).await;
        let read = self.decode(list, &response.ok()?.concat());
        self.add_reads(start, outcome, vec![read.clone()]);
        Some(read)
    }

    /// A scan is no snapshot, so each of its lists counts as a read of its own.
    async fn scan(&self, client: &dyn Client, table: usize) {
        let (start, name) = (self.context.tick(), self.context.setup.tables[table]);
        let select = format!("SELECT p, c, v, l FROM {name}");
        let (outcome, Ok(rows)) = self.context.send(client, "scans", &select).await else {
            return;
        };
        for list in (0..LISTS).filter(|list| ROWS[*list].0 == table) {
            let key = [self.row(list).p, self.row(list).c].map(Some);
            let row = rows.iter().find(|row| [int(&row[0]), int(&row[1])] == key);
            let read = self.decode(list, row.map_or(&[], |row| &row[2..]));
            self.add_reads(start, outcome, vec![read]);
        }
    }

    /// Several appends go in a logged batch. The condition is that the first list is still as it has just been read.
    async fn write(&self, client: &dyn Client, lists: &[usize], has_condition: bool) {
        let mut reads = Vec::new();
        if has_condition {
            match self.read(client, lists[0]).await {
                Some(read) => reads.push(read),
                None => return,
            }
        }
        let (position, mut updates) = self.begin(lists);
        if let Some((_, values)) = reads.first() {
            let last = values.last().map_or("null".to_owned(), Value::to_string);
            updates[0] += &format!(" IF v = {last}");
        }
        let (kinds, statement) = match updates.as_slice() {
            [update] => (["plain writes", "conditional writes"], update.clone()),
            _ => (
                ["logged batches", "conditional batches"],
                format!("BEGIN BATCH {} APPLY BATCH", updates.join("; ")),
            ),
        };
        let kind = kinds[usize::from(has_condition)];
        let (mut outcome, response) = self.context.send(client, kind, &statement).await;
        if has_condition && response.is_ok_and(|rows| rows[0][0] == Some(vec![0])) {
            outcome = Outcome::Aborted;
        }
        self.end(position, outcome, reads);
    }

    pub(super) async fn finish(&self, client: &dyn Client) {
        let all = Vec::from_iter(0..LISTS);
        let attempt = async || self.transact(client, &all, &all, false).await;
        repeat("a transaction on all lists", attempt).await;
        self.check_history();
    }

    pub(super) fn check_history(&self) {
        let history = self.history.borrow();
        let Err(anomaly) = list_append::check(&history) else {
            return;
        };
        let involved = match &anomaly {
            Anomaly::GarbageRead(reader, ..)
            | Anomaly::DuplicateValue(reader, ..)
            | Anomaly::AbortedRead(reader, ..)
            | Anomaly::PartialRead(reader, ..) => vec![*reader],
            Anomaly::IncompatibleOrder(one, other, _) => vec![*one, *other],
            Anomaly::Cycle(steps) => steps.iter().map(|step| step.0).collect(),
        };
        let involved = Vec::from_iter(involved.into_iter().map(|at| (at, &history[at])));
        self.context.require(
            false,
            format_args!("the history is not strictly serializable: {anomaly:?} of {involved:?}"),
        );
    }

    /// Writes to single partitions go on during a backup, so the copy need not be the state of one moment.
    pub(super) async fn check_copy(&self, client: &dyn Client, since: u64) {
        let mut copy = Vec::new();
        for list in 0..LISTS {
            let rows = insist(client, &self.row(list).select()).await;
            copy.push(self.decode(list, &rows.concat()).1);
        }
        let copy_of = |list: &Key| &copy[usize::try_from(*list).unwrap()];
        let history = self.history.borrow();
        for (list, whole) in &history.last().unwrap().reads {
            let values = copy_of(list);
            assert!(
                whole.starts_with(values),
                "the copy of list {list} has {values:?} of {whole:?}"
            );
        }
        for request in history.iter() {
            let is_there = |(list, value): &(Key, Value)| copy_of(list).contains(value);
            let is_due = matches!(request.outcome, Outcome::Committed(end) if end < since)
                || request.appends.iter().any(is_there);
            assert!(
                !is_due || request.appends.iter().all(is_there),
                "the copy from {since} lacks appends of {request:?}: {copy:?}"
            );
        }
    }
}
