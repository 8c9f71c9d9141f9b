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
use crate::cluster::{OPTIONS, until_all_are_up};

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
