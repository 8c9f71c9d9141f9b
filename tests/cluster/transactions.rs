//! Transactions on real processes, with a real driver. [`messina_tests::transactions`] has the statements and their checks.

use std::cell::Cell;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{LocalBoxFuture, join_all};
use messina_tests::node::Node;
use messina_tests::program;
use messina_tests::transactions::{
    COMMITS, Client, Failure, Response, Rows, Setup, Workload, insist,
};
use node_env::{Rng as _, SeededRng};
use rstest::rstest;
use rustix::process::Signal;
use scylla::client::session::Session;
use scylla::client::session_builder::SessionBuilder;
use scylla::deserialize::row::ColumnIterator;
use scylla::errors::{DbError, ExecutionError, RequestAttemptError};
use scylla::policies::retry::FallthroughRetryPolicy;
use scylla::response::query_result::QueryResult;
use scylla::statement::{Consistency, Statement};
use tokio::time::sleep;

use crate::cluster::disk::Disk;
use crate::cluster::elastic::grow;
use crate::cluster::storage::until;
use crate::cluster::{OPTIONS, post, until_all_are_up};

/// `IP:PORT` of a running CQL server, in place of a node of our own.
const AGAINST_VARIABLE: &str = "TRANSACTIONS_AGAINST";

const CLIENTS: usize = 6;

/// Commits of several rows between two things that happen to the cluster.
const STEP: u64 = 10;

/// A client rests for up to so long after a request, because the nodes need the processors.
const PAUSE_MS: u64 = 100;

const SETUP: Setup = Setup {
    tables: ["k.t", "other.u"],
    scratch_table: None,
    has_users: true,
    has_conditional_batches: true,
};

pub(crate) struct Driver {
    session: Session,
    /// Only Messina's errors say whether a statement may have been applied.
    trusts_errors: bool,
}

impl Driver {
    pub(crate) async fn connect(address: SocketAddr) -> Self {
        let session = SessionBuilder::new().known_node_addr(address);
        Self {
            session: session.fetch_schema_metadata(false).build().await.unwrap(),
            trusts_errors: true,
        }
    }

    fn classify(&self, error: ExecutionError) -> Failure {
        let ExecutionError::LastAttemptError(RequestAttemptError::DbError(code, message)) = error
        else {
            return Failure::Unknown(error.to_string());
        };
        match code {
            DbError::Invalid | DbError::SyntaxError => Failure::Invalid(message),
            _ if self.trusts_errors => Failure::of_message(message),
            _ => Failure::Unknown(message),
        }
    }
}

fn cells_of(result: QueryResult) -> Rows {
    if !result.is_rows() {
        return Rows::new();
    }
    let result = result.into_rows_result().unwrap();
    let rows = result.rows::<ColumnIterator<'_, '_>>().unwrap().map(|row| {
        let cells = row.unwrap().map(|column| column.unwrap().slice);
        cells.map(|cell| Some(cell?.as_slice().to_vec())).collect()
    });
    rows.collect()
}

impl Client for Driver {
    fn run<'a>(&'a self, text: &'a str) -> LocalBoxFuture<'a, Response> {
        let mut statement = Statement::new(text);
        statement.set_consistency(Consistency::Quorum);
        statement.set_serial_consistency(Some(scylla::statement::SerialConsistency::Serial));
        statement.set_retry_policy(Some(Arc::new(FallthroughRetryPolicy::new())));
        Box::pin(async {
            let result = self.session.query_unpaged(statement, ()).await;
            result.map(cells_of).map_err(|error| self.classify(error))
        })
    }
}

/// The clients of a workload.
pub(crate) struct Load {
    pub(crate) workload: Workload,
    driver: Driver,
}

async fn create_keyspace(driver: &Driver, name: &str, factor: usize, options: &str) {
    let create = format!(
        "CREATE KEYSPACE IF NOT EXISTS {name} WITH replication = \
         {{'class': 'NetworkTopologyStrategy', 'replication_factor': {factor}}} {options}"
    );
    insist(driver, &create).await;
}

/// Waits until the unique index and the view are built.
pub(crate) async fn until_built(driver: &Driver) {
    for table in ["built_views", "\"IndexInfo\""] {
        let select = format!("SELECT * FROM system.{table}");
        until(async || !insist(driver, &select).await.is_empty()).await;
    }
}

impl Load {
    /// Creates the keyspaces `k`, which is strongly consistent, and `other`, whose table is so by its own option.
    pub(crate) async fn on_cluster(nodes: &[Node]) -> Self {
        until_all_are_up(nodes).await;
        let driver = Driver::connect(nodes[0].address()).await;
        let tablets = "AND tablets = {'initial': 2}";
        let strong = format!("{tablets} AND consistency = 'global'");
        create_keyspace(&driver, "k", 3, &strong).await;
        create_keyspace(&driver, "other", 3, tablets).await;
        let load = Self::begin(driver, SETUP).await;
        until_built(&load.driver).await;
        load
    }

    async fn begin(driver: Driver, setup: Setup) -> Self {
        setup.create_tables(&driver).await;
        let workload = Workload::new(setup, 0);
        workload.begin(&driver).await;
        Self { workload, driver }
    }

    /// Runs the clients from before `events` until after them, and then checks everything.
    pub(crate) async fn check_during<T>(&self, events: impl Future<Output = T>) -> T {
        self.check_clients(0..CLIENTS, STEP, Box::pin(events)).await
    }

    /// As [`Self::check_during`], with one client that rests, for nodes that have other load or no optimisation.
    pub(crate) async fn check_lightly_during<T>(&self, events: impl Future<Output = T>) -> T {
        self.check_clients(1..2, 1, Box::pin(events)).await
    }

    async fn check_clients<T>(
        &self,
        numbers: Range<usize>,
        step: u64,
        events: impl Future<Output = T>,
    ) -> T {
        let is_over = Cell::new(false);
        let client = async |number| {
            let mut rng = SeededRng::from_system();
            while !is_over.get() {
                // One client hardly rests, so that every event meets a transfer.
                if number == 0 {
                    self.workload.transfer(&self.driver, &mut rng).await;
                    sleep(Duration::from_millis(5)).await;
                } else {
                    self.workload.act(&self.driver, &mut rng).await;
                    sleep(Duration::from_millis(rng.below(PAUSE_MS))).await;
                }
            }
        };
        let events = async {
            self.until_commits(step).await;
            let result = events.await;
            self.until_commits(step).await;
            is_over.set(true);
            result
        };
        let (_, result) = tokio::join!(join_all(numbers.map(client)), events);
        self.workload.finish(&self.driver).await;
        println!("{:?}", self.workload.counts());
        result
    }

    pub(crate) async fn until_commits(&self, more: u64) {
        let commits = || self.workload.counts().get(COMMITS).copied().unwrap_or(0);
        let goal = commits() + more;
        until(async || commits() >= goal).await;
    }
}

/// Returns one disk for each node, or none if they cannot be mounted.
fn mount_disks() -> Vec<Disk> {
    Result::from_iter((0..3).map(|_| Disk::mount())).unwrap_or_else(|why| {
        let why = format!("cannot mount a loop device: {why}");
        backend_trials::skip("power loss during transactions", &why);
        Vec::new()
    })
}

/// Kills all nodes at the same moment, lets these disks lose power, and starts the nodes again.
async fn crash_all(nodes: &mut [Node], disks: &[Disk], shards: u32) {
    nodes.iter().for_each(|node| node.signal(Signal::STOP));
    nodes.iter_mut().for_each(Node::kill);
    disks.iter().for_each(Disk::lose_power);
    join_all(nodes.iter_mut().map(|node| node.start_again(shards))).await;
    until_all_are_up(nodes).await;
}

#[rstest]
#[tokio::test]
async fn transactions_outlast_kills_power_loss_a_join_and_a_decommission(
    #[values("sstable", "lsm", "fjall")] engine: &str,
) {
    let (disks, more) = (mount_disks(), ["--backend", engine, "--num-tokens", "1"]);
    let link = |number: u8, workdir: &Path| {
        if let Some(disk) = disks.get(usize::from(number - 1)) {
            disk.link(workdir);
        }
    };
    let options = [&OPTIONS[..], &more].concat();
    let mut nodes = Node::start_cluster_on(link, program(), &[2, 1, 1], &options).await;
    let load = Load::on_cluster(&nodes).await;
    load.check_during(async {
        for victim in 0..nodes.len() {
            nodes[victim].kill();
            load.until_commits(STEP).await;
            nodes[victim].start_again(1).await;
            until_all_are_up(&nodes).await;
            load.until_commits(STEP).await;
        }
        crash_all(&mut nodes, &[], 2).await;
        load.until_commits(STEP).await;
        crash_all(&mut nodes, &disks, 1).await;
        load.until_commits(STEP).await;
        grow(&mut nodes, &[4], &more).await;
        nodes[1].nodetool(&["decommission"]).await.unwrap();
    })
    .await;
}

#[tokio::test]
async fn one_of_64_clients_gets_a_unique_value() {
    let options = [&OPTIONS[..], &["--num-tokens", "1"]].concat();
    let nodes = Node::start_cluster(program(), &[2, 1, 1], &options).await;
    let driver = Load::on_cluster(&nodes).await.driver;
    let claim = async |id: i32| {
        let insert = format!("INSERT INTO k.users (id, name) VALUES ({id}, 7)");
        match driver.run(&insert).await {
            Ok(_) => Some(vec![Some(id.to_be_bytes().to_vec())]),
            Err(Failure::Invalid(_)) => None,
            Err(failure) => panic!("{insert}: {failure:?}"),
        }
    };
    let winners = Rows::from_iter(join_all((0..64).map(claim)).await.into_iter().flatten());
    assert_eq!(winners.len(), 1);
    for restriction in ["", "WHERE name = 7"] {
        let select = format!("SELECT id FROM k.users {restriction}");
        assert_eq!(insist(&driver, &select).await, winners);
    }
}

/// Starts three nodes with the table `k.users`, whose addresses are unique regardless of case.
async fn cluster_with_addresses() -> (Vec<Node>, Driver) {
    let options = [&OPTIONS[..], &["--num-tokens", "1"]].concat();
    let nodes = Node::start_cluster(program(), &[2, 1, 1], &options).await;
    until_all_are_up(&nodes).await;
    let driver = Driver::connect(nodes[0].address()).await;
    create_keyspace(&driver, "k", 3, "AND tablets = {'initial': 2}").await;
    for statement in [
        "CREATE TABLE k.users (id int PRIMARY KEY, email text NOT NULL, n int) WITH transactional_mode = 'full'",
        "CREATE UNIQUE INDEX ON k.users (email) WITH OPTIONS = {'case_sensitive': 'false'}",
    ] {
        insist(&driver, statement).await;
    }
    let read = "BEGIN TRANSACTION SELECT id FROM k.users WHERE email = ''; COMMIT TRANSACTION";
    for node in &nodes {
        until(async || node.connect().await.query(read).await.is_ok()).await;
    }
    (nodes, driver)
}

fn int(number: i32) -> Option<Vec<u8>> {
    Some(number.to_be_bytes().to_vec())
}

#[tokio::test]
async fn concurrent_sign_ups_agree_on_one_owner_without_an_error() {
    let (_nodes, driver) = cluster_with_addresses().await;
    let sign_up = async |id: i32| {
        let email = if id % 2 == 0 { "Ann" } else { "aNN" };
        let text = format!(
            "BEGIN TRANSACTION LET u = (SELECT id FROM k.users WHERE email = '{email}'); SELECT [branch], coalesce(u.id, {id}); \
             IF u IS NULL THEN INSERT INTO k.users (id, email) VALUES ({id}, '{email}'); END IF COMMIT TRANSACTION"
        );
        driver.run(&text).await.unwrap().remove(0)
    };
    let results = join_all((0..32).map(sign_up)).await;
    let owners = insist(&driver, "SELECT id FROM k.users").await;
    assert_eq!(owners.len(), 1);
    assert_eq!(results.iter().filter(|row| row[0] == int(1)).count(), 1);
    assert!(
        results.iter().all(|row| row[1..] == owners[0]),
        "{results:?}"
    );

    // Whichever node leads its partition tests the row, and starts the total.
    let add = async |id: i32| {
        let text = format!("UPDATE k.users SET n = coalesce(n, 0) + 1 WHERE id = {id}");
        match driver.run(&text).await {
            Ok(_) => assert_eq!([int(id)], owners[0][..]),
            Err(Failure::Invalid(why)) => assert!(why.contains("is NOT NULL"), "{why}"),
            Err(failure) => panic!("{text}: {failure:?}"),
        }
    };
    join_all((0..96).map(|step| add(step % 32))).await;
    assert_eq!(insist(&driver, "SELECT n FROM k.users").await, [[int(3)]]);
}

/// No duplicate arises here, so only the lock of a free value keeps both from being applied.
#[tokio::test]
async fn two_transactions_cannot_both_miss_the_value_that_the_other_writes() {
    let (_nodes, driver) = cluster_with_addresses().await;
    let write = async |id: i32| {
        let other = id ^ 1;
        let text = format!(
            "BEGIN TRANSACTION LET u = (SELECT id FROM k.users WHERE email = '{other}'); SELECT [branch]; \
             IF u IS NULL THEN INSERT INTO k.users (id, email) VALUES ({id}, '{id}'); END IF COMMIT TRANSACTION"
        );
        driver.run(&text).await.unwrap() == [[int(1)]]
    };
    for pair in 0..24 {
        let (first, second) = tokio::join!(write(2 * pair), write(2 * pair + 1));
        assert_ne!(first, second, "pair {pair}");
    }
}

#[tokio::test]
async fn a_transaction_does_not_read_by_an_index_that_is_being_built() {
    const BUILD_STEP: &str = "/v2/error_injection/injection/view_build_step";
    let node = Node::start(program(), 1, &OPTIONS).await;
    let driver = Driver::connect(node.address()).await;
    create_keyspace(&driver, "k", 1, "").await;
    post(&node, BUILD_STEP).await;
    for statement in [
        "CREATE TABLE k.users (id int PRIMARY KEY, email text) WITH transactional_mode = 'full'",
        "INSERT INTO k.users (id, email) VALUES (1, 'Ann')",
        "CREATE UNIQUE INDEX ON k.users (email) WITH OPTIONS = {'case_sensitive': 'false'}",
    ] {
        insist(&driver, statement).await;
    }
    let select = "SELECT id FROM k.users WHERE email = 'ann'";
    let read = format!("BEGIN TRANSACTION {select}; COMMIT TRANSACTION");
    let refused = driver.run(&read).await;
    assert!(
        matches!(&refused, Err(Failure::Invalid(why)) if why.contains("until it is built")),
        "{refused:?}"
    );
    assert_eq!(insist(&driver, select).await, [[int(1)]]);

    node.api("DELETE", BUILD_STEP).await.unwrap();
    until(async || driver.run(&read).await.is_ok()).await;
    assert_eq!(insist(&driver, &read).await, [[int(1)]]);
}

/// It uses only what Cassandra 6 has too, so a run against that tests the checks themselves.
#[tokio::test]
async fn the_history_of_any_server_is_strictly_serializable() {
    const KEYSPACES: [&str; 2] = ["list_append_1", "list_append_2"];
    let (node, address) = match std::env::var(AGAINST_VARIABLE) {
        Ok(address) => (None, address.parse().expect("it must be IP:PORT")),
        Err(_) => {
            let node = Node::start(program(), 2, &OPTIONS).await;
            let address = node.address();
            (Some(node), address)
        }
    };
    let mut driver = Driver::connect(address).await;
    driver.trusts_errors = node.is_some();
    for name in KEYSPACES {
        insist(&driver, &format!("DROP TABLE IF EXISTS {name}.t")).await;
        create_keyspace(&driver, name, 1, "").await;
    }
    let setup = Setup {
        tables: ["list_append_1.t", "list_append_2.t"],
        has_users: false,
        has_conditional_batches: false,
        ..SETUP
    };
    let load = Load::begin(driver, setup).await;
    load.check_during(load.until_commits(20 * STEP)).await;
}
