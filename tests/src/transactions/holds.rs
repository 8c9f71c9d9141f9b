//! Cells with a TTL, which requests of every kind read while they expire. [`list_append`] checks the history.
//!
//! Each round has a new *hold*, the cell `v` of a row, and appends to the list of that row and to that of another partition.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use list_append::{Key, Outcome, Transaction, Value, expiring_cell};
use node_env::{Rng as _, SeededRng};
use tokio::time::sleep;

use super::context::{
    COLUMNS, Client, Context, Row, Setup, elements, insist, transaction, transaction_without_lock,
};

const TABLE: &str = "k.holds";

/// Each of the three clients of a round sends so many.
const REQUESTS: usize = 8;
const PAUSE_MS_MAX: u64 = 1_000;

/// The requests of a round last for about as long.
const TTL_MAX: u64 = 4;

/// The keys of a round in the history count from its first partition: the two lists, and then the hold.
const KEYS: i32 = 3;

/// The requests on expiring cells, and what they were told.
pub struct Holds {
    context: Context,
    history: RefCell<Vec<Transaction>>,
    rounds: Cell<i32>,
}

const fn row(p: i32) -> Row {
    Row {
        table: TABLE,
        p,
        c: 0,
    }
}

fn key(p: i32) -> Key {
    p.try_into().unwrap()
}

/// Takes `v` and `l` of a partition, or no cells if its row does not exist.
fn decode(p: i32, cells: &[Option<Vec<u8>>]) -> Vec<(Key, Vec<Value>)> {
    let mut reads = vec![(key(p), cells.get(1).map(elements).unwrap_or_default())];
    if p % KEYS == 0 {
        let is_alive = cells.first().is_some_and(Option::is_some);
        reads.push(expiring_cell(key(p + 2), is_alive));
    }
    reads
}

impl Holds {
    /// Creates their table. The keyspace `k` must exist.
    pub async fn create(setup: Setup, client: &dyn Client) -> Self {
        let mode = "transactional_mode = 'full'";
        let create = format!("CREATE TABLE IF NOT EXISTS {TABLE} ({COLUMNS}) WITH {mode}");
        insist(client, &create).await;
        Self {
            context: Context::new(setup, 0),
            history: RefCell::default(),
            rounds: Cell::new(0),
        }
    }

    /// Writes a hold, and has several clients use it for some seconds. It may be cancelled.
    pub async fn run_round(&self, client: &dyn Client, rng: &mut SeededRng) {
        let p = KEYS * self.rounds.replace(self.rounds.get() + 1);
        let (start, ttl) = (self.context.tick(), 1 + rng.below(TTL_MAX));
        let hold = format!("UPDATE {TABLE} USING TTL {ttl} SET v = 1 WHERE p = {p} AND c = 0");
        if client.run(&hold).await.is_err() {
            return;
        }
        let expiry = Transaction::expiry(key(p + 2), start);
        self.history.borrow_mut().push(expiry);
        let [a, b, c] = [(); 3].map(|()| self.run_client(client, p, rng.next_u64()));
        tokio::join!(a, b, c);
    }

    async fn run_client(&self, client: &dyn Client, p: i32, seed: u64) {
        let mut rng = SeededRng::new(seed);
        for _ in 0..REQUESTS {
            sleep(Duration::from_millis(rng.below(PAUSE_MS_MAX))).await;
            let either = p + i32::from(rng.one_in(2));
            match rng.below(6) {
                0 | 1 => self.read(client, either).await,
                2 => self.append_if_held(client, p).await,
                3 => self.transact(client, &[p, p + 1], None).await,
                _ => self.transact(client, &[p], Some(either)).await,
            }
        }
    }

    /// Adds a request to the history before it is sent. Returns its position there, and the statement of its append.
    fn begin(&self, list: Option<i32>) -> (usize, Option<String>) {
        let (start, mut history) = (self.context.tick(), self.history.borrow_mut());
        history.push(Transaction {
            start,
            outcome: Outcome::Unknown,
            reads: Vec::new(),
            appends: Vec::from_iter(list.map(|p| (key(p), start))),
        });
        let update = list.map(|p| row(p).update(&format!("l = l + [{start}]")));
        (history.len() - 1, update)
    }

    fn end(&self, position: usize, outcome: Outcome, reads: Vec<(Key, Vec<Value>)>) {
        let request = &mut self.history.borrow_mut()[position];
        (request.outcome, request.reads) = (outcome, reads);
    }

    async fn read(&self, client: &dyn Client, p: i32) {
        let ((position, _), select) = (self.begin(None), row(p).select());
        let (outcome, response) = self.context.send(client, "reads", &select).await;
        let reads = response.map(|rows| decode(p, &rows.concat()));
        self.end(position, outcome, reads.unwrap_or_default());
    }

    async fn transact(&self, client: &dyn Client, partitions: &[i32], list: Option<i32>) {
        let (position, update) = self.begin(list);
        let rows = Vec::from_iter(partitions.iter().copied().map(row));
        let statement = transaction(&rows, None, update.as_slice());
        let (outcome, response) = self.context.send(client, "transactions", &statement).await;
        let cells = response.unwrap_or_default().concat();
        let found = partitions.iter().zip(cells.chunks(2));
        let reads = found.flat_map(|(p, cells)| decode(*p, cells));
        self.end(position, outcome, reads.collect());
    }

    async fn append_if_held(&self, client: &dyn Client, p: i32) {
        let (position, update) = self.begin(Some(p));
        let statement = if position.is_multiple_of(2) && self.context.setup.has_conditional_batches
        {
            transaction_without_lock(row(p), "r0.v = 1", &update.unwrap())
        } else {
            format!("{} IF v = 1", update.unwrap())
        };
        let (outcome, response) = self.context.send(client, "conditions", &statement).await;
        let is_applied = response.ok().map(|rows| rows[0][0] != Some(vec![0]));
        if is_applied == Some(false) {
            self.history.borrow_mut()[position].appends.clear();
        }
        let read = is_applied.map(|is_alive| expiring_cell(key(p + 2), is_alive));
        self.end(position, outcome, Vec::from_iter(read));
    }

    /// Checks the history.
    ///
    /// # Panics
    /// It is not strictly serializable.
    pub fn check(&self) {
        let history = self.history.borrow();
        if let Err(anomaly) = list_append::check(&history) {
            let requests = Vec::from_iter(history.iter().enumerate());
            panic!(
                "the history of holds is not strictly serializable: {anomaly:?} of {requests:?}"
            );
        }
    }
}
