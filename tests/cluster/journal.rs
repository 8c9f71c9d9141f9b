//! Clients that write, delete and read `k.t` at QUORUM through a real driver, and remember what was acknowledged.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use cql_protocol::Consistency;
use futures_util::future::join_all;
use messina_tests::HANG_TIMEOUT;
use messina_tests::node::Node;
use scylla::client::session::Session;
use scylla::client::session_builder::SessionBuilder;
use scylla::statement::prepared::PreparedStatement;
use tokio::time::{sleep, timeout};

use crate::cluster::keys;

const CLIENTS: usize = 2;

/// Steps of each client before the first change, so that every tablet has rows.
const FIRST_STEPS: i32 = 60;

/// Between two steps of a client; the nodes need the processors.
const PAUSE: Duration = Duration::from_millis(100);

pub(crate) struct Journal {
    session: Session,
    insert: PreparedStatement,
    delete: PreparedStatement,
    select: PreparedStatement,
    /// Inserted and not deleted. No key is inserted twice, so no later write hides a loss.
    live: RefCell<BTreeSet<i32>>,
    steps: [Cell<i32>; CLIENTS],
}

impl Journal {
    /// Connects to the cluster of `node`, and writes the first rows.
    pub(crate) async fn begin(node: &Node) -> Self {
        let session = SessionBuilder::new().known_node_addr(node.address());
        let session = session.build().await.unwrap();
        let prepare = async |text| {
            let mut statement = session.prepare(text).await.unwrap();
            statement.set_consistency(scylla::statement::Consistency::Quorum);
            statement.set_is_idempotent(true);
            statement
        };
        let journal = Self {
            insert: prepare("INSERT INTO k.t (p) VALUES (?)").await,
            delete: prepare("DELETE FROM k.t WHERE p = ?").await,
            select: prepare("SELECT p FROM k.t WHERE p = ?").await,
            session,
            live: RefCell::default(),
            steps: Default::default(),
        };
        for _ in 0..FIRST_STEPS {
            join_all((0..CLIENTS).map(|client| journal.step(client))).await;
        }
        journal
    }

    /// Inserts a new key, reads an old one, and sometimes deletes another. Each client has its own keys.
    async fn step(&self, client: usize) {
        let step = self.steps[client].replace(self.steps[client].get() + 1);
        let key = |step| step * i32::try_from(CLIENTS).unwrap() + i32::try_from(client).unwrap();
        let execute = async |statement: &PreparedStatement, key: i32| {
            let response = self.session.execute_unpaged(statement, (key,)).await;
            response
                .unwrap_or_else(|error| panic!("{} of {key}: {error}", statement.get_statement()))
        };
        execute(&self.insert, key(step)).await;
        self.live.borrow_mut().insert(key(step));
        if step % 4 == 0 {
            execute(&self.delete, key(step / 2)).await;
            self.live.borrow_mut().remove(&key(step / 2));
        }
        let old = key(step / 3);
        let rows = execute(&self.select, old).await.into_rows_result().unwrap();
        let is_live = self.live.borrow().contains(&old);
        assert_eq!(rows.rows_num(), usize::from(is_live), "key {old}");
    }

    /// Runs the clients from before `change` until after it. No request may fail after the driver's default retries.
    pub(crate) async fn during<T>(&self, change: impl Future<Output = T>) -> T {
        let is_over = Cell::new(false);
        let client = async |client| {
            while !is_over.get() {
                self.step(client).await;
                sleep(PAUSE).await;
            }
            self.step(client).await;
        };
        let change = async {
            let result = timeout(HANG_TIMEOUT, change).await;
            is_over.set(true);
            result.unwrap()
        };
        tokio::join!(join_all((0..CLIENTS).map(client)), change).1
    }

    /// Waits until each client has taken a few more steps; only within [`Self::during`].
    pub(crate) async fn some_steps(&self) {
        for (steps, before) in self.steps.iter().zip(self.steps.clone()) {
            while steps.get() < before.get() + 3 {
                sleep(PAUSE).await;
            }
        }
    }

    /// Waits until the driver has connections to so many nodes.
    pub(crate) async fn until_connected(&self, count: usize) {
        let connected = || {
            let state = self.session.get_cluster_state();
            state
                .get_nodes_info()
                .iter()
                .filter(|node| node.is_connected())
                .count()
        };
        while connected() < count {
            sleep(PAUSE).await;
        }
    }

    pub(crate) fn live(&self) -> BTreeSet<i32> {
        self.live.borrow().clone()
    }

    /// Nothing is missing, and nothing has come back.
    pub(crate) async fn check(&self, node: &Node, level: Consistency) {
        let (found, live) = (keys(node, level).await, self.live.borrow());
        let (missing, returned) = (&*live - &found, &found - &*live);
        assert!(
            missing.is_empty() && returned.is_empty(),
            "missing: {missing:?}, returned: {returned:?}"
        );
    }

    /// As [`Self::check`], for the copy of a node that has every tablet. The last writes may still be on their way to it.
    pub(crate) async fn check_copy(&self, node: &Node) {
        let agreeing = async {
            while keys(node, Consistency::One).await != *self.live.borrow() {
                sleep(PAUSE).await;
            }
        };
        if timeout(HANG_TIMEOUT, agreeing).await.is_err() {
            self.check(node, Consistency::One).await;
        }
    }
}
