//! What the parts of the workload share: the schema, the client, and a clock that orders requests and responses.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;
use std::time::Duration;

use list_append::Outcome;
use node_env::rng::shuffle;
use node_env::{Deadline, SeededRng};
use tokio::time::sleep;

/// The columns of the tables that a [`Setup`] names.
pub const COLUMNS: &str = "p int, c int, v int, l list<int>, PRIMARY KEY (p, c)";

pub(super) const COMMITS: &str = "commits of several rows";

/// A statement that fails for longer will never succeed.
const TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_INTERVAL: Duration = Duration::from_millis(300);

/// The cells of a result, row by row.
pub type Rows = Vec<Vec<Option<Vec<u8>>>>;

/// What a client is told.
pub type Response = Result<Rows, Failure>;

/// Why a statement has no result, with the message.
#[derive(Debug)]
pub enum Failure {
    /// The server has called it invalid.
    Invalid(String),
    /// It was not applied, and never will be.
    NotApplied(String),
    /// It may be applied at any time.
    Unknown(String),
}

impl Failure {
    /// Takes an error of Messina at its word.
    #[must_use]
    pub fn of_message(message: String) -> Self {
        if message.contains("may have been") {
            Self::Unknown(message)
        } else {
            Self::NotApplied(message)
        }
    }
}

/// A way to a cluster.
pub trait Client {
    /// Sends a statement at QUORUM, and never repeats it.
    fn run<'a>(&'a self, statement: &'a str) -> Pin<Box<dyn Future<Output = Response> + 'a>>;
}

/// Repeats an attempt until it succeeds.
pub(super) async fn repeat<T, E: fmt::Debug>(
    what: &str,
    mut attempt: impl AsyncFnMut() -> Result<T, E>,
) -> T {
    let deadline = Deadline::after(TIMEOUT);
    loop {
        match attempt().await {
            Ok(result) => return result,
            Err(why) => assert!(!deadline.has_passed(), "{what} keeps failing: {why:?}"),
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// Repeats an idempotent statement until it succeeds.
///
/// # Panics
/// It fails for two minutes.
pub async fn insist(client: &dyn Client, statement: &str) -> Rows {
    repeat(statement, async || client.run(statement).await).await
}

/// The tables and features that a workload uses.
#[derive(Clone, Copy, Debug)]
pub struct Setup {
    /// They have the lists and the accounts, and are named with their keyspaces.
    pub tables: [&'static str; 2],
    /// A table that some transfers also write. Nothing reads it, so it may be truncated.
    pub scratch_table: Option<&'static str>,
    /// Whether there is a table `k.users` with a unique index and a view.
    pub has_users: bool,
    /// Whether a batch over several partitions may have conditions, and a transaction may return `[applied]`. Cassandra refuses both.
    pub has_conditional_batches: bool,
}

impl Setup {
    /// Creates the tables, the index and the view, unless they exist. The keyspaces must exist.
    pub async fn create_tables(&self, client: &dyn Client) {
        for table in self.tables.into_iter().chain(self.scratch_table) {
            let mode = "transactional_mode = 'full'";
            let create = format!("CREATE TABLE IF NOT EXISTS {table} ({COLUMNS}) WITH {mode}");
            insist(client, &create).await;
        }
        if self.has_users {
            for create in [
                "CREATE TABLE IF NOT EXISTS k.users (id int PRIMARY KEY, name int, team int, v int)",
                "CREATE UNIQUE INDEX IF NOT EXISTS names ON k.users (name)",
                "CREATE MATERIALIZED VIEW IF NOT EXISTS k.teams AS SELECT * FROM k.users \
                 WHERE team IS NOT NULL AND id IS NOT NULL PRIMARY KEY (team, id)",
            ] {
                insist(client, create).await;
            }
        }
    }
}

/// The row of a list or an account.
#[derive(Clone, Copy)]
pub(super) struct Row {
    pub(super) table: &'static str,
    pub(super) p: i32,
    pub(super) c: i32,
}

impl Row {
    pub(super) fn select(self) -> String {
        let Self { table, p, c } = self;
        format!("SELECT v, l FROM {table} WHERE p = {p} AND c = {c}")
    }

    pub(super) fn update(self, assignments: &str) -> String {
        let Self { table, p, c } = self;
        format!("UPDATE {table} SET {assignments} WHERE p = {p} AND c = {c}")
    }
}

/// A transaction that returns `v` and `l` of each row in `reads`. The condition can name these rows as `r0`, `r1` and so on.
pub(super) fn transaction(reads: &[Row], condition: Option<&str>, writes: &[String]) -> String {
    let mut body = String::new();
    for (number, row) in reads.iter().enumerate() {
        body += &format!("LET r{number} = ({}); ", row.select());
    }
    if !reads.is_empty() {
        let references = (0..reads.len()).map(|number| format!("r{number}.v, r{number}.l"));
        body += &format!("SELECT {}; ", Vec::from_iter(references).join(", "));
    }
    let writes = String::from_iter(writes.iter().map(|write| format!("{write}; ")));
    body += &match condition {
        Some(condition) => format!("IF {condition} THEN {writes}END IF "),
        None => writes,
    };
    format!("BEGIN TRANSACTION {body}COMMIT TRANSACTION")
}

/// A transaction that tests the row it updates, as `r0`, and returns only `[applied]`. Its leader evaluates it without a lock.
pub(super) fn transaction_without_lock(row: Row, condition: &str, update: &str) -> String {
    format!(
        "BEGIN TRANSACTION LET r0 = ({}); SELECT [applied]; \
         IF {condition} THEN {update}; END IF COMMIT TRANSACTION",
        row.select()
    )
}

/// Has a transaction also read a range that begins at a row. No conditional write can do that, so a transaction on this
/// partition is forwarded to its leader.
pub(super) fn with_range(transaction: &str, Row { table, p, c }: Row) -> String {
    let range = format!("SELECT v FROM {table} WHERE p = {p} AND c >= {c} LIMIT 1");
    transaction.replacen("LET ", &format!("LET nearest = ({range}); LET "), 1)
}

pub(super) fn int(cell: &Option<Vec<u8>>) -> Option<i32> {
    Some(i32::from_be_bytes(cell.as_deref()?.try_into().unwrap()))
}

pub(super) fn elements(cell: &Option<Vec<u8>>) -> Vec<u64> {
    // A list has a count, and a length before each element.
    let elements = cell.iter().flat_map(|list| list[4..].chunks(8));
    let decode = |element: &[u8]| u32::from_be_bytes(element[4..].try_into().unwrap());
    elements.map(decode).map(u64::from).collect()
}

/// Chooses `count` different numbers below `limit`.
pub(super) fn choose(rng: &mut SeededRng, count: usize, limit: usize) -> Vec<usize> {
    let mut all = Vec::from_iter(0..limit);
    shuffle(rng, &mut all);
    all.truncate(count);
    all
}

pub(super) struct Context {
    pub(super) setup: Setup,
    pub(super) generation: i32,
    /// It is false once the cluster may have lost writes.
    pub(super) is_checked: Cell<bool>,
    pub(super) counts: RefCell<BTreeMap<&'static str, u64>>,
    clock: Cell<u64>,
}

impl Context {
    pub(super) fn new(setup: Setup, generation: i32) -> Self {
        Self {
            setup,
            generation,
            is_checked: Cell::new(true),
            counts: RefCell::default(),
            clock: Cell::new(1),
        }
    }

    /// No time is returned twice, so times also serve as unique values.
    pub(super) fn tick(&self) -> u64 {
        self.clock.replace(self.clock.get() + 1)
    }

    /// Takes the number of a table, a partition, and 0 or 1 for the row.
    pub(super) fn row(&self, (table, p, row): (usize, i32, i32)) -> Row {
        Row {
            table: self.setup.tables[table],
            p,
            c: 2 * self.generation + row,
        }
    }

    pub(super) fn count(&self, what: &'static str) {
        *self.counts.borrow_mut().entry(what).or_default() += 1;
    }

    #[track_caller]
    pub(super) fn require(&self, holds: bool, violation: fmt::Arguments<'_>) {
        assert!(holds || !self.is_checked.get(), "{violation}");
    }

    /// Sends a valid statement of some kind, and counts its outcome.
    pub(super) async fn send(
        &self,
        client: &dyn Client,
        kind: &'static str,
        statement: &str,
    ) -> (Outcome, Response) {
        let response = client.run(statement).await;
        let (counted, outcome) = match &response {
            Ok(_) => (kind, Outcome::Committed(self.tick())),
            Err(Failure::Invalid(why)) => panic!("{statement} is refused: {why}"),
            Err(Failure::NotApplied(_)) => ("requests not applied", Outcome::Aborted),
            Err(Failure::Unknown(_)) => ("unknown outcomes", Outcome::Unknown),
        };
        self.count(counted);
        (outcome, response)
    }
}
