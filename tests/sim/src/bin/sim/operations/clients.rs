//! The clients of all features together. They tell the model what they were told, and have it check what they read.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cql_protocol::ErrorCode;
use cql_types::Consistency::{self, All, One, Quorum, Serial};
use futures_util::future::join_all;
use messina_tests::client::ClientError;
use messina_tests::transactions::Setup;
use node_env::{Clock as _, Deadline, Rng as _, SeededRng, SimClock};
use tokio::time::{sleep, timeout};

use super::model::{Key, Model, Status, Value};
use super::plan::{Feature, Plan};
use super::renames::{RenamedTables, SCHEMA_WAIT};
use crate::transactions::Load;
use crate::update::Outcome;
use crate::world::{Cells, TIMEOUT, World, ints, random_duration, until};

const PARTITIONS: i32 = 8;
const ROWS: i32 = 2;
pub(crate) const COUNTERS: [i32; 2] = [0, 1];

/// The model takes this partition for one row.
const LARGE: Key = (100, 0);
const LARGE_ROWS: i32 = 1_100;

/// Their rows have the added columns.
const WIDE_PARTITIONS: [i32; 3] = [200, 201, 202];

/// More than the clocks that are in sync differ.
const AHEAD_MICROS_MAX: i64 = 30_000_000;

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) struct Clients<'a> {
    pub(crate) model: RefCell<Model>,
    /// The true time.
    pub(crate) clock: SimClock,
    /// Whether nothing has happened after which a view needs a repair to equal its base.
    pub(crate) are_views_exact: Cell<bool>,
    /// They pause and resume with the others, and have their own checks.
    pub(crate) transactions: Option<Load<'a>>,
    /// Beside conversions, some requests are followed by one to these tables, which have their own checks.
    pub(crate) renamed: Option<RenamedTables<'a>>,
    world: &'a World,
    plan: &'a Plan,
    rng: RefCell<SeededRng>,
    is_paused: Cell<bool>,
    running: Cell<usize>,
    /// The rows that have a request.
    busy: RefCell<BTreeSet<Key>>,
    /// What conditions expect.
    last_seen: RefCell<BTreeMap<Key, Value>>,
    last_value: Cell<i32>,
    last_timestamp: Cell<i64>,
    last_column: Cell<i32>,
    increments: [Cell<u32>; COUNTERS.len()],
    has_large_partition: Cell<bool>,
}

fn small_keys() -> impl Iterator<Item = Key> {
    (0..PARTITIONS).flat_map(|p| (0..ROWS).map(move |c| (p, c)))
}

/// The rows that the model knows.
pub(crate) fn keys() -> impl Iterator<Item = Key> {
    small_keys().chain([LARGE])
}

fn long(cell: &[u8]) -> i64 {
    i64::from_be_bytes(cell.try_into().unwrap())
}

impl<'a> Clients<'a> {
    /// They begin paused.
    pub(crate) fn new(world: &'a World, plan: &'a Plan) -> Self {
        let setup = Setup {
            tables: ["k.a", "k.b"],
            // So transactions take part in the tablets that the procedures aim at.
            scratch_table: Some("k.t"),
            has_users: plan.seed % 7 == 3,
            has_conditional_batches: true,
        };
        let has_transactions = plan.has(Feature::Transactions);
        Self {
            transactions: has_transactions.then(|| Load::new(world, setup, plan.seed)),
            renamed: (plan.has(Feature::Conversion)).then(|| RenamedTables::new(world)),
            model: RefCell::new(Model::new(keys(), plan.purges_unrepaired())),
            clock: SimClock::follow_tokio(SimClock::START_MICROS),
            are_views_exact: Cell::new(true),
            world,
            plan,
            rng: RefCell::new(SeededRng::new(plan.seed).fork("clients")),
            is_paused: Cell::new(true),
            running: Cell::new(0),
            busy: RefCell::default(),
            last_seen: RefCell::default(),
            last_value: Cell::new(1_000),
            last_timestamp: Cell::new(0),
            last_column: Cell::new(0),
            increments: Default::default(),
            has_large_partition: Cell::new(false),
        }
    }

    /// Sends requests now and then, unless it is paused. Never ends.
    pub(crate) async fn run(&self, rng: &SeededRng) {
        let client = async |number| {
            let mut rng = rng.fork(&format!("client {number}"));
            loop {
                sleep(random_duration(&mut rng, 800)).await;
                if !self.is_paused.get() {
                    self.act(None, rng.below(PARTITIONS as u64).try_into().unwrap())
                        .await;
                }
            }
        };
        join_all((0..2).map(client)).await;
    }

    pub(crate) fn resume(&self) {
        self.is_paused.set(false);
        self.transactions.iter().for_each(Load::resume);
    }

    /// Returns when the running requests have ended.
    pub(crate) async fn pause(&self) {
        self.is_paused.set(true);
        if let Some(load) = &self.transactions {
            load.pause().await;
        }
        let has_ended = async || self.running.get() == 0;
        until(
            "all requests have ended",
            Duration::from_millis(10),
            has_ended,
        )
        .await;
    }

    /// Returns while some transactions are in flight, if the plan has any.
    pub(crate) async fn start_transactions(&self) {
        if let Some(load) = &self.transactions {
            load.start_burst().await;
        }
    }

    /// One request for each partition at once, through this node or through any.
    pub(crate) async fn burst(&self, node: Option<usize>) {
        self.start_transactions().await;
        join_all((0..PARTITIONS).map(|p| self.act(node, p))).await;
    }

    pub(crate) async fn burst_unless_paused(&self) {
        if !self.is_paused.get() {
            self.burst(None).await;
        }
    }

    fn new_rng(&self) -> SeededRng {
        SeededRng::new(self.rng.borrow_mut().next_u64())
    }

    /// As a driver, it avoids the nodes that are down or out of sync.
    fn choose(&self, node: Option<usize>) -> usize {
        let is_up = |node: &usize| {
            let shared = self.world.host(*node).shared();
            shared.is_some_and(|node| !node.env.clock.is_outvoted())
        };
        let up = Vec::from_iter((0..self.world.hosts().len()).filter(is_up));
        node.or_else(|| up.get(self.new_rng().index(up.len().max(1))).copied())
            .unwrap_or(0)
    }

    async fn request(
        &self,
        node: Option<usize>,
        level: Consistency,
        statement: &str,
    ) -> Result<Cells, ClientError> {
        self.world
            .request(self.choose(node), level, statement)
            .await
    }

    /// Repeats a statement until it succeeds.
    pub(crate) async fn insist(&self, level: Consistency, statement: &str) -> Cells {
        let mut deadline = Deadline::after(TIMEOUT);
        loop {
            self.world.extend_deadline(&mut deadline);
            match self.request(None, level, statement).await {
                Ok(cells) => return cells,
                Err(error) => assert!(
                    !deadline.has_passed(),
                    "{statement:.80} keeps failing: {error}"
                ),
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    fn version(&self) -> i64 {
        self.world.state().topology.version
    }

    fn is_conditional(&self, key: Key) -> bool {
        key != LARGE
            && self.plan.has(Feature::Conditional)
            && (key.0 % 2 == 1 || !self.plan.has(Feature::Plain))
    }

    fn new_value(&self) -> i32 {
        self.last_value.replace(self.last_value.get() + 1)
    }

    /// The clause with which a driver's clock orders plain writes.
    fn using_timestamp(&self) -> String {
        if self.plan.has(Feature::Strong) {
            return String::new();
        }
        self.last_timestamp
            .update(|last| self.clock.wall_micros().max(last + 1));
        format!("USING TIMESTAMP {}", self.last_timestamp.get())
    }

    async fn act(&self, node: Option<usize>, p: i32) {
        let mut rng = self.new_rng();
        let key = (p, rng.below(ROWS as u64).try_into().unwrap());
        let mut keys = vec![key];
        if self.plan.has(Feature::Batches) && !self.is_conditional(key) && rng.one_in(2) {
            keys.push(((p + 2) % PARTITIONS, key.1));
        }
        keys.retain(|key| self.busy.borrow_mut().insert(*key));
        let Some(&key) = keys.first() else { return };
        self.running.update(|count| count + 1);
        let deletes = self.plan.has(Feature::Deletes) && rng.one_in(4);
        match rng.below(8) {
            0 if self.plan.has(Feature::Counters) => self.count(node, &mut rng).await,
            0 | 1 => _ = self.read(node, key).await,
            _ if self.is_conditional(key) => _ = self.write_if(node, key, deletes, &mut rng).await,
            _ => _ = self.write(node, &keys, deletes, &mut rng).await,
        }
        self.busy.borrow_mut().retain(|key| !keys.contains(key));
        if let Some(renamed) = self.renamed.as_ref().filter(|_| rng.one_in(6)) {
            Box::pin(renamed.act(self.choose(node), &mut rng)).await;
        }
        self.running.update(|count| count - 1);
    }

    async fn read(&self, node: Option<usize>, key: Key) -> Result<(), ClientError> {
        let level = if self.is_conditional(key) {
            Serial
        } else {
            Quorum
        };
        let value = self.select(node, level, key).await?;
        if key == LARGE {
            self.model.borrow().check(key, value);
        } else {
            self.model.borrow_mut().see(key, value, self.version());
            self.last_seen.borrow_mut().insert(key, value);
        }
        Ok(())
    }

    /// Reads a row without asking the model.
    pub(crate) async fn select(
        &self,
        node: Option<usize>,
        level: Consistency,
        key @ (p, c): Key,
    ) -> Result<Value, ClientError> {
        let row = if key == LARGE {
            "LIMIT 1".to_owned()
        } else {
            format!("AND c = {c}")
        };
        let select = format!("SELECT v, writetime(v) FROM k.t WHERE p = {p} {row}");
        let mut cells = self.request(node, level, &select).await?;
        if let Some(written) = cells.pop() {
            let ahead = long(&written) - self.clock.wall_micros();
            assert!(
                ahead < AHEAD_MICROS_MAX,
                "row {key:?} has a write time {} s in the future",
                ahead / 1_000_000
            );
        }
        Ok(ints::<Vec<_>>(cells).pop())
    }

    /// Several rows go in a logged batch.
    async fn write(
        &self,
        node: Option<usize>,
        keys: &[Key],
        deletes: bool,
        rng: &mut SeededRng,
    ) -> Result<(), ClientError> {
        let (value, using) = ((!deletes).then(|| self.new_value()), self.using_timestamp());
        let mut statement = String::from_iter(keys.iter().map(|(p, c)| match value {
            Some(value) => format!("UPDATE k.t {using} SET v = {value} WHERE p = {p} AND c = {c};"),
            None if rng.one_in(2) => format!("DELETE FROM k.t {using} WHERE p = {p} AND c = {c};"),
            None => format!(
                "DELETE FROM k.t {using} WHERE p = {p} AND c >= {c} AND c < {};",
                c + 1
            ),
        }));
        if keys.len() > 1 {
            // With more partitions than a transaction may have, the batch takes the batchlog, whose write times must not follow a clock.
            if self.plan.has(Feature::Strong) && self.plan.has(Feature::Skew) && keys[0].1 == 0 {
                let unused = Vec::from_iter((1_000..1_256).map(|p| p.to_string())).join(", ");
                statement += &format!("DELETE FROM k.t WHERE p IN ({unused}) AND c = 0;");
            }
            statement = format!("BEGIN BATCH {statement} APPLY BATCH");
        }
        let places = Vec::from_iter(
            keys.iter()
                .map(|key| self.model.borrow_mut().begin_write(*key, value)),
        );
        let mut response = self.request(node, Quorum, &statement).await;
        // Once the table is converted, its log orders the writes.
        if self.plan.has(Feature::Conversion)
            && response.as_ref().is_err_and(|error| {
                error.code() == Some(ErrorCode::Invalid) && error.to_string().contains("TIMESTAMP")
            })
        {
            response = self
                .request(node, Quorum, &statement.replace(&using, ""))
                .await;
        }
        let status = match &response {
            Ok(_) => Status::Acknowledged,
            Err(error)
                if matches!(
                    error.code(),
                    Some(ErrorCode::Unavailable | ErrorCode::IsBootstrapping)
                ) && keys.len() == 1 =>
            {
                Status::Refused
            }
            // A batch that has failed at this point has reached no leader, and its replay must overwrite nothing.
            Err(error) if error.to_string().contains("batch_logged") => Status::Unknown,
            Err(_) if self.plan.has_raft_groups() => Status::InFlight,
            Err(_) => Status::Unknown,
        };
        for (key, place) in keys.iter().zip(places) {
            self.model
                .borrow_mut()
                .end_write(*key, place, status, self.version());
        }
        response.map(drop)
    }

    async fn write_if(
        &self,
        node: Option<usize>,
        key @ (p, c): Key,
        deletes: bool,
        rng: &mut SeededRng,
    ) -> Outcome {
        let expected = self.last_seen.borrow().get(&key).copied().flatten();
        let value = (!deletes || expected.is_none()).then(|| self.new_value());
        let statement = format!(
            "{} WHERE p = {p} AND c = {c} IF v = {}",
            value.map_or("DELETE FROM k.t".to_owned(), |value| format!(
                "UPDATE k.t SET v = {value}"
            )),
            expected.map_or("null".to_owned(), |value| value.to_string())
        );
        let place = self.model.borrow_mut().begin_write(key, value);
        let outcome = Outcome::of(
            self.request(node, [One, Quorum][rng.index(2)], &statement)
                .await,
        );
        let (mut model, version) = (self.model.borrow_mut(), self.version());
        match &outcome {
            Outcome::Applied => {
                model.check(key, expected);
                model.end_write(key, place, Status::Acknowledged, version);
                self.last_seen.borrow_mut().insert(key, value);
            }
            Outcome::NotApplied(cells) => {
                let found = ints::<Vec<_>>(cells.clone()).pop();
                model.end_write(key, place, Status::Refused, version);
                model.see(key, found, version);
                self.last_seen.borrow_mut().insert(key, found);
            }
            Outcome::Failed => model.end_write(key, place, Status::Refused, version),
            Outcome::Unknown => model.end_write(key, place, Status::InFlight, version),
        }
        outcome
    }

    async fn count(&self, node: Option<usize>, rng: &mut SeededRng) {
        let at = rng.index(COUNTERS.len());
        let (key, sent) = (
            COUNTERS[at],
            self.increments[at].replace(self.increments[at].get() + 1),
        );
        if sent < i64::BITS - 1 {
            let update = format!("UPDATE k.n SET n = n + {} WHERE p = {key}", 1_i64 << sent);
            self.model.borrow_mut().begin_increment(key, 1 << sent);
            if self.request(node, Quorum, &update).await.is_ok() {
                self.model.borrow_mut().require_increments(key, 1 << sent);
            }
        }
    }

    /// Tries to read each row. No other request may be running.
    pub(crate) async fn read_once(&self, node: Option<usize>) {
        join_all(small_keys().map(|key| self.read(node, key))).await;
    }

    /// Reads everything, which must become possible. No other request may be running.
    pub(crate) async fn read_all(&self) {
        let mut deadline = Deadline::after(TIMEOUT);
        for key in keys() {
            while let Err(error) = self.read(None, key).await {
                self.world.extend_deadline(&mut deadline);
                assert!(
                    !deadline.has_passed(),
                    "reads of row {key:?} do not resume: {error}"
                );
                sleep(RETRY_INTERVAL).await;
            }
        }
        if self.plan.has(Feature::LargePartition) {
            // A quorum may consist of the replicas that have purged the deletion.
            let select = format!("SELECT v FROM k.t WHERE p = {} LIMIT 1", LARGE.0);
            let value = ints::<Vec<_>>(self.insist(All, &select).await).pop();
            self.model.borrow().check(LARGE, value);
        }
        for key in COUNTERS
            .into_iter()
            .filter(|_| self.plan.has(Feature::Counters))
        {
            let total = self
                .insist(Quorum, &format!("SELECT n FROM k.n WHERE p = {key}"))
                .await;
            self.model
                .borrow_mut()
                .see_total(key, total.first().map_or(0, |cell| long(cell)));
        }
        if self.plan.has(Feature::Columns) {
            let column = self.last_column.replace(self.last_column.get() + 1);
            self.insist(
                One,
                &format!("ALTER TABLE k.t ADD IF NOT EXISTS c{column} int"),
            )
            .await;
            let select = format!(
                "SELECT c{column} FROM k.t WHERE p >= {} ALLOW FILTERING",
                WIDE_PARTITIONS[0]
            );
            let values: Vec<i32> = ints(self.insist(Quorum, &select).await);
            assert!(
                values.is_empty(),
                "the new column c{column} has the values of others: {values:?}"
            );
        }
    }

    /// Writes each row, which must become possible. No other request may be running.
    pub(crate) async fn write_all(&self) {
        let (deadline, mut rng) = (Deadline::after(TIMEOUT), self.new_rng());
        for key in small_keys() {
            loop {
                let failure = if self.is_conditional(key) {
                    let outcome = self.write_if(None, key, false, &mut rng).await;
                    (outcome != Outcome::Applied).then(|| format!("{outcome:?}"))
                } else {
                    self.write(None, &[key], false, &mut rng)
                        .await
                        .err()
                        .map(|error| error.to_string())
                };
                let Some(why) = failure else { break };
                assert!(
                    !deadline.has_passed(),
                    "writes to row {key:?} do not resume: {why}"
                );
                sleep(RETRY_INTERVAL).await;
            }
        }
    }

    /// Only once, because its rows are dear.
    pub(crate) async fn fill_large_partition(&self) {
        const ROWS_PER_BATCH: i32 = 100;
        if !self.plan.has(Feature::LargePartition) || self.has_large_partition.replace(true) {
            return;
        }
        let (value, using) = (self.new_value(), self.using_timestamp());
        let place = self.model.borrow_mut().begin_write(LARGE, Some(value));
        for batch in 0..LARGE_ROWS / ROWS_PER_BATCH {
            let rows = batch * ROWS_PER_BATCH..(batch + 1) * ROWS_PER_BATCH;
            let rows = rows.map(|c| {
                format!(
                    "UPDATE k.t SET v = {value} WHERE p = {} AND c = {c};",
                    LARGE.0
                )
            });
            self.insist(
                All,
                &format!(
                    "BEGIN UNLOGGED BATCH {using} {} APPLY BATCH",
                    String::from_iter(rows)
                ),
            )
            .await;
        }
        self.model
            .borrow_mut()
            .end_write(LARGE, place, Status::Acknowledged, self.version());
    }

    pub(crate) async fn delete_large_partition(&self) {
        if self.plan.has(Feature::LargePartition) {
            let place = self.model.borrow_mut().begin_write(LARGE, None);
            let delete = format!(
                "DELETE FROM k.t {} WHERE p = {}",
                self.using_timestamp(),
                LARGE.0
            );
            if self.request(None, Quorum, &delete).await.is_ok() {
                self.model.borrow_mut().end_write(
                    LARGE,
                    place,
                    Status::Acknowledged,
                    self.version(),
                );
            }
        }
    }

    /// Truncates the table, and adds, writes and drops columns, as far as the plan has these features. Once in a round.
    pub(crate) async fn change_schema(&self, node: Option<usize>, rng: &mut SeededRng) {
        if self.plan.has(Feature::Truncation) {
            self.pause().await;
            self.model.borrow_mut().begin_truncation();
            self.resume();
            let response = timeout(SCHEMA_WAIT, self.request(node, One, "TRUNCATE k.t")).await;
            self.model
                .borrow_mut()
                .set_truncation_acknowledged(matches!(response, Ok(Ok(_))));
        }
        if self.plan.has(Feature::Columns) {
            let column = self.last_column.replace(self.last_column.get() + 1);
            let add = format!("ALTER TABLE k.t ADD c{column} int");
            let _maybe_added = timeout(SCHEMA_WAIT, self.request(node, One, &add)).await;
            let write = async |p| {
                let update = format!("UPDATE k.t SET c{column} = {column} WHERE p = {p} AND c = 0");
                self.request(node, Quorum, &update).await
            };
            join_all(WIDE_PARTITIONS.map(write)).await;
            if rng.one_in(3) {
                let drop = format!(
                    "ALTER TABLE k.t DROP c{}",
                    rng.between(0, column.unsigned_abs().into())
                );
                let _maybe_dropped = timeout(SCHEMA_WAIT, self.request(node, One, &drop)).await;
            }
        }
    }

    /// Whether a node has checked the view, and has repaired each row that differed.
    async fn repair_view(&self) -> bool {
        let hosts = self.world.hosts();
        let Some(host) = hosts.iter().find(|host| host.shared().is_some()) else {
            return false;
        };
        let checking = host.call(TIMEOUT, async |node| {
            messina::check_view(&node, "k", "v", true).await
        });
        matches!(checking.await, Some(Ok(result)) if result.unrepaired() == 0)
    }

    /// The index and the view must come to find each row. Every row has just been written.
    pub(crate) async fn check_dependents(&self) {
        if self.plan.has(Feature::Index) {
            let rows = self.last_seen.borrow().clone();
            for ((p, _), value) in rows.into_iter().step_by(3) {
                let select = format!("SELECT p FROM k.t WHERE v = {}", value.unwrap_or(0));
                let finds = async || {
                    value.is_none() || ints::<Vec<_>>(self.insist(Quorum, &select).await) == [p]
                };
                until("the index finds a row", RETRY_INTERVAL, finds).await;
            }
        }
        if self.plan.has(Feature::View) {
            if !self.are_views_exact.get() {
                let repairs = async || self.repair_view().await;
                until("the view is repaired", RETRY_INTERVAL, repairs).await;
            }
            let values = async |table| {
                ints::<BTreeSet<_>>(self.insist(All, &format!("SELECT v FROM k.{table}")).await)
            };
            until("the view equals its base", RETRY_INTERVAL, async || {
                values("t").await == values("v").await
            })
            .await;
        }
    }
}
