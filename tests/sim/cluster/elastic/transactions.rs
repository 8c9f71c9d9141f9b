//! The protocol of transactions, in scenarios that aim at one rule each.

mod batches;
mod commits;
mod expiry;
mod follower;
mod forwarded;
mod one_partition;
mod procedures;
mod reads;
mod statements;
mod tablets;
mod waiters;
mod waiting_rows;

use std::time::Duration;

use cql_types::Consistency::Quorum;
use messina_sim::tablets::token;
use node_env::InjectedBugs;
use node_env::injection::Action;
use tokio::time::sleep;

use super::super::Member;
use super::strong::{found_strong, strong_with};
use super::{Cluster, SECOND};

const LOCK: &str = "transaction_before_lock";
const PREPARE: &str = "transaction_before_prepare";
const QUERY: &str = "transaction_before_query";
const RESOLVE: &str = "transaction_before_resolve";
const SEND_OPERATION: &str = "rpc_send_tablet_operation";
const SEND_RAFT: &str = "rpc_send_tablet_raft";
const RECEIVE_RAFT: &str = "rpc_receive_tablet_raft";

/// The balances before and after one transfer.
const BEFORE: [i32; 2] = [10, 20];
const AFTER: [i32; 2] = [9, 21];

/// Three nodes and two accounts. Node 1 leads `from`, node 2 leads `to`, and node 3 coordinates.
struct Bank {
    cluster: Cluster,
    from: i32,
    to: i32,
}

fn transaction(body: &str) -> String {
    format!("BEGIN TRANSACTION {body} COMMIT TRANSACTION")
}

fn set(key: i32, value: i32) -> String {
    format!("UPDATE k.t SET v = {value} WHERE p = {key}")
}

fn select(key: i32) -> String {
    format!("SELECT v FROM k.t WHERE p = {key}")
}

fn transfer(from: i32, to: i32) -> String {
    transaction(&format!(
        "UPDATE k.t SET v -= 1 WHERE p = {from}; UPDATE k.t SET v += 1 WHERE p = {to};"
    ))
}

fn key_led_by(member: &Member, table: &str) -> i32 {
    let state = member.state();
    let table = state.schema.table("k", table).unwrap().id;
    let map = state.tablets.get(table).unwrap();
    let leader = |key| map.preferred_leader(table, token(&state, key)).unwrap();
    (0..10_000)
        .find(|key| leader(*key).host == member.host())
        .unwrap()
}

impl Bank {
    async fn new(bugs: InjectedBugs) -> Self {
        Self::with_factor(bugs, 3).await
    }

    async fn with_factor(bugs: InjectedBugs, factor: usize) -> Self {
        Self::in_cluster(strong_with(bugs, 3, factor, 4).await).await
    }

    /// A Raft entry may take half a segment, so these are larger than any transaction.
    async fn with_large_entries() -> Self {
        let mut cluster = Cluster::empty(InjectedBugs::NONE);
        for number in 1..=3 {
            let mut machine = cluster.machine(number);
            machine.options.storage.log.segment_bytes = 4 << 20;
            cluster.start(number, machine).await;
        }
        Self::in_cluster(found_strong(cluster, 0, 3, 4).await).await
    }

    async fn in_cluster(cluster: Cluster) -> Self {
        cluster.stop_balancer().await;
        let [from, to] = [1, 2].map(|number| key_led_by(cluster.node(number), "t"));
        Self::open(cluster, from, to).await
    }

    async fn open(cluster: Cluster, from: i32, to: i32) -> Self {
        // Until the preferred leaders lead.
        sleep(4 * SECOND).await;
        for (key, value) in [from, to].into_iter().zip(BEFORE) {
            cluster.node(3).run(Quorum, &set(key, value)).await;
        }
        Self { cluster, from, to }
    }

    fn node(&self, number: u8) -> &Member {
        self.cluster.node(number)
    }

    fn set_timeout(&self, timeout: Duration) {
        self.node(3)
            .set_options(|options| options.write_timeout = timeout);
    }

    async fn transfer(&self) -> Result<(), String> {
        let response = self
            .node(3)
            .request(Quorum, &transfer(self.from, self.to))
            .await;
        response.map(drop).map_err(|error| error.to_string())
    }

    /// Commits a transfer whose records stay prepared until the injections end.
    async fn transfer_unresolved(&self) {
        self.inject_all(RESOLVE, Action::Fail);
        self.inject_all(QUERY, Action::Fail);
        self.transfer().await.unwrap();
    }

    fn inject_all(&self, point: &str, action: Action) {
        for member in &self.cluster.members {
            member.inject(point, action);
        }
    }

    fn end_injection(&self, number: u8, point: &str) {
        self.node(number)
            .node
            .shared
            .env
            .injections
            .disable(point)
            .unwrap();
    }

    fn end_injections(&self) {
        self.cluster.members.iter().for_each(Member::end_injections);
    }

    /// Lets the others take over the busy groups of node 1.
    async fn depose_first(&self) {
        for point in [SEND_RAFT, RECEIVE_RAFT] {
            self.node(1).inject(point, Action::Fail);
        }
        sleep(3 * SECOND).await;
    }

    /// The balances once the injections have ended.
    async fn balances(&self) -> Vec<i32> {
        self.end_injections();
        let read = async |key| self.node(2).run(Quorum, &select(key)).await;
        [read(self.from).await, read(self.to).await].concat()
    }
}
