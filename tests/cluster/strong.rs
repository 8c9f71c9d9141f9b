//! Strongly consistent tables on real processes, with a real driver.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use cql_protocol::Consistency::{One, Quorum};
use futures_util::future::join_all;
use messina_tests::node::Node;
use messina_tests::{HANG_TIMEOUT, program};
use rustix::process::Signal;
use scylla::client::session::Session;
use scylla::client::session_builder::SessionBuilder;

use crate::cluster::disk::Disk;
use crate::cluster::storage::{metric, until};
use crate::cluster::{OPTIONS, cluster, keys, request, until_all_are_up};

const WRITERS: i32 = 8;

async fn strong_cluster(shards: &[u32]) -> Vec<Node> {
    strong_cluster_on(|_, _| {}, shards).await
}

async fn strong_cluster_on(prepare: impl Fn(u8, &Path), shards: &[u32]) -> Vec<Node> {
    let program = program();
    let nodes = Node::start_cluster_on(prepare, program, shards, &OPTIONS).await;
    until_all_are_up(&nodes).await;
    for statement in [
        "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 3} \
         AND tablets = {'initial': 4} AND consistency = 'global'",
        "CREATE TABLE k.t (p int PRIMARY KEY)",
    ] {
        request(&nodes[0], One, statement).await.unwrap();
    }
    nodes
}

async fn session(nodes: &[Node]) -> Session {
    SessionBuilder::new()
        .known_nodes_addr(nodes.iter().map(Node::address))
        .build()
        .await
        .unwrap()
}

/// Writers of new keys.
#[derive(Default)]
struct Load {
    next: Cell<i32>,
    acknowledged: RefCell<BTreeSet<i32>>,
    errors: RefCell<Vec<String>>,
}

impl Load {
    /// Runs until `work` has ended.
    async fn during(
        &self,
        write: impl AsyncFn(i32) -> Result<(), String>,
        work: impl Future<Output = ()>,
    ) {
        let is_over = Cell::new(false);
        let writer = async |_| {
            while !is_over.get() {
                let key = self.next.replace(self.next.get() + 1);
                match write(key).await {
                    Ok(()) => drop(self.acknowledged.borrow_mut().insert(key)),
                    Err(error) => self.errors.borrow_mut().push(error),
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::join!(join_all((0..WRITERS).map(writer)), async {
            work.await;
            is_over.set(true);
        });
    }

    async fn some_writes(&self) {
        let goal = self.acknowledged.borrow().len() + 100;
        until(async || self.acknowledged.borrow().len() >= goal).await;
    }
}

#[tokio::test]
async fn killing_one_node_and_all_loses_nothing_acknowledged() {
    let (mut nodes, load) = (strong_cluster(&[2, 1, 1]).await, Load::default());
    let session = session(&nodes).await;
    let insert = session
        .prepare("INSERT INTO k.t (p) VALUES (?)")
        .await
        .unwrap();
    let write = async |key| {
        session
            .execute_unpaged(&insert, (key,))
            .await
            .map(drop)
            .map_err(|error| error.to_string())
    };
    load.during(write, async {
        load.some_writes().await;
        nodes[1].kill();
        load.some_writes().await;
        nodes[1].start_again(1).await;
        load.some_writes().await;
        nodes.iter_mut().for_each(Node::kill);
    })
    .await;
    // With fewer shards than its tablets name.
    nodes[0].start_again(1).await;
    nodes[0].kill();
    join_all(nodes.iter_mut().map(|node| node.start_again(2))).await;
    until_all_are_up(&nodes).await;
    let stored = keys(&nodes[2], Quorum).await;
    assert_eq!(&load.acknowledged.take() - &stored, BTreeSet::new());

    // The state of each group is on the shard of its replica.
    let on_shard = async |shard| {
        let select = format!(
            "SELECT idx FROM system.raft_groups_snapshots WHERE shard = {shard} ALLOW FILTERING"
        );
        request(&nodes[0], One, &select).await.unwrap()
    };
    let tablets = request(
        &nodes[0],
        One,
        "SELECT raft_group_id FROM system.tablets WHERE keyspace_name = 'k' ALLOW FILTERING",
    );
    let (first, second) = (on_shard(0).await, on_shard(1).await);
    assert!(first > 0 && second > 0 && first + second == tablets.await.unwrap());
}

#[tokio::test]
async fn a_power_loss_of_all_nodes_loses_nothing_acknowledged() {
    let disks = match Result::<Vec<_>, _>::from_iter((0..3).map(|_| Disk::mount())) {
        Ok(disks) => disks,
        Err(why) => {
            return backend_trials::skip(
                "power loss, three nodes",
                &format!("cannot mount a loop device: {why}"),
            );
        }
    };
    let link = |number: u8, workdir: &Path| disks[usize::from(number - 1)].link(workdir);
    let (mut nodes, load) = (strong_cluster_on(link, &[2; 3]).await, Load::default());
    for _ in 0..3 {
        let session = session(&nodes).await;
        let write = async |key| {
            let insert = format!("INSERT INTO k.t (p) VALUES ({key})");
            let result = session.query_unpaged(insert, ()).await;
            result.map(drop).map_err(|error| error.to_string())
        };
        load.during(write, async {
            load.some_writes().await;
            nodes.iter().for_each(|node| node.signal(Signal::STOP));
            nodes.iter_mut().for_each(Node::kill);
        })
        .await;
        disks.iter().for_each(Disk::lose_power);
        join_all(nodes.iter_mut().map(|node| node.start_again(2))).await;
        until_all_are_up(&nodes).await;
        let stored = keys(&nodes[2], Quorum).await;
        assert_eq!(&*load.acknowledged.borrow() - &stored, BTreeSet::new());
    }
}

#[tokio::test]
async fn a_driver_finds_the_leaders_and_health_names_a_lost_majority() {
    let mut nodes = strong_cluster(&[1, 1, 1]).await;
    let session = session(&nodes).await;
    let insert = session
        .prepare("INSERT INTO k.t (p) VALUES (?)")
        .await
        .unwrap();
    let forwarded = async || {
        let counts = nodes
            .iter()
            .map(|node| metric(node, "messina_strong_forwarded_total"));
        join_all(counts).await
    };
    let steering = async {
        loop {
            let before = forwarded().await;
            for result in
                join_all((0..500).map(|key| session.execute_unpaged(&insert, (key,)))).await
            {
                result.unwrap();
            }
            if forwarded().await == before {
                break;
            }
        }
    };
    let steered = tokio::time::timeout(HANG_TIMEOUT, steering).await;
    assert!(steered.is_ok(), "writes still reach followers");

    until_metric(&nodes[0], "messina_strong_groups_awake", |awake| awake == 0).await;
    nodes[1..].iter_mut().for_each(Node::kill);
    let groups = metric(&nodes[0], "messina_strong_groups").await;
    until_metric(&nodes[0], "messina_strong_tablets_unavailable", |count| {
        count == groups
    })
    .await;
    let (_, health) = nodes[0].api("GET", "/health").await.unwrap();
    assert!(health.contains("have no Raft majority"), "{health}");
}

#[tokio::test]
async fn compacted_entries_leave_the_memtable() {
    const WRITES: u64 = 40;
    const BYTES: u64 = 20_000;
    let nodes = strong_cluster(&[1]).await;
    let node = &nodes[0];
    request(node, One, "ALTER TABLE k.t ADD v text")
        .await
        .unwrap();
    let flushes = async || metric(node, "messina_memtable_seals_total").await;
    let before = flushes().await;
    let value = "v".repeat(usize::try_from(BYTES).unwrap());
    let update = format!("UPDATE k.t SET v = '{value}' WHERE p = 0");
    for _ in 0..WRITES {
        request(node, One, &update).await.unwrap();
    }
    until_metric(node, "messina_memtable_bytes", |bytes| {
        bytes < WRITES * BYTES / 4
    })
    .await;
    assert_eq!(flushes().await, before);
}

async fn until_metric(node: &Node, name: &str, holds: impl Fn(u64) -> bool) {
    until(async || holds(metric(node, name).await)).await;
}

#[tokio::test]
async fn a_planned_stop_fails_no_write_and_a_backup_has_them_all() {
    let (mut nodes, load) = (strong_cluster(&[1, 1, 1]).await, Load::default());
    let (stopping, others) = nodes.split_last_mut().unwrap();
    let write = async |key: i32| {
        let node = &others[usize::from(key % 2 == 0)];
        request(
            node,
            One,
            &format!("INSERT INTO k.t (p) VALUES ({key}) IF NOT EXISTS"),
        )
        .await
        .map(drop)
    };
    load.during(write, async {
        load.some_writes().await;
        assert!(stopping.terminate().await.success());
        load.some_writes().await;
        stopping.start_again(1).await;
    })
    .await;
    assert_eq!(load.errors.take(), [""; 0]);

    until_all_are_up(&nodes).await;
    let (node, location) = (&nodes[0], nodes[0].workdir().with_file_name("backups"));
    node.tool("backup", &[location.to_str().unwrap()], &[])
        .await
        .unwrap();
    request(node, One, "DROP KEYSPACE k").await.unwrap();
    node.tool("restore", &[location.to_str().unwrap()], &[])
        .await
        .unwrap();
    assert_eq!(keys(node, Quorum).await, load.acknowledged.take());
    let refused = request(node, One, "DELETE FROM k.t USING TIMESTAMP 1 WHERE p = 0").await;
    assert!(refused.unwrap_err().contains("strongly consistent"));
    assert!(
        node.nodetool(&["recovertablets"])
            .await
            .unwrap()
            .starts_with("No tablet has lost its majority")
    );
}

#[tokio::test]
async fn a_restore_refuses_write_times_that_would_hide_later_writes() {
    const FUTURE: &str = "USING TIMESTAMP 4000000000000000";
    let nodes = cluster(&[1], &[]).await;
    let (node, location) = (&nodes[0], nodes[0].workdir().with_file_name("backups"));
    let location = location.to_str().unwrap();
    for statement in [
        "CREATE KEYSPACE s WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1} AND consistency = 'global'",
        "CREATE TABLE k.cell (p int PRIMARY KEY)",
        "CREATE TABLE k.tombstone (p int PRIMARY KEY)",
        &format!("INSERT INTO k.cell (p) VALUES (1) {FUTURE}"),
        &format!("DELETE FROM k.tombstone {FUTURE} WHERE p = 1"),
    ] {
        request(node, One, statement).await.unwrap();
    }
    node.tool("backup", &[location], &[]).await.unwrap();
    for table in ["cell", "tombstone"] {
        let (from, to) = (format!("k.{table}"), format!("s.{table}"));
        let restored = node
            .tool("restore", &[location, "--only", &from, "--as", &to], &[])
            .await;
        let error = restored.unwrap_err();
        assert!(error.contains("in the future"), "{error}");
        request(node, One, &format!("INSERT INTO {to} (p) VALUES (1)"))
            .await
            .unwrap();
        assert_eq!(
            request(node, Quorum, &format!("SELECT p FROM {to}")).await,
            Ok(1)
        );
    }
}
