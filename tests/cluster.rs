//! Clusters of real processes on loopback, with a real driver: nodes are killed under load, and nothing acknowledged is lost.

mod availability;
mod backup;
mod bit_flips;
mod build_script;
mod cdc_schema;
mod check_options;
mod data_centers;
mod disk;
mod elastic;
mod extensions;
mod feed_polls;
mod fragments;
mod full_disk;
mod group0_upgrade;
mod guided_recovery;
mod healing;
mod history;
mod joins;
mod journal;
mod migration;
mod monitoring;
mod nodetool;
mod plaintext;
mod recovery;
mod released;
mod renames;
mod repair;
mod report;
mod resident_size;
mod rest;
mod rest_hosts;
mod rest_tls;
mod ring;
mod roles;
mod statements;
mod storage;
mod strong;
mod tasks;
mod timed_journal;
mod transactions;
mod updates;
mod upgrade;
mod version;
mod virtual_tables;

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use cql_protocol::{Consistency, OutgoingParameters};
use futures_util::future::join_all;
use messina_tests::client::SUPERUSER;
use messina_tests::client::cheap_hash;
use messina_tests::node::Node;
use messina_tests::{HANG_TIMEOUT, program};
use scylla::client::session_builder::SessionBuilder;
use scylla::observability::history::HistoryCollector;
use tokio::sync::watch;
use tokio::time::timeout;

/// Nodes of several tests share the processors of a slow machine.
const OPTIONS: [&str; 6] = [
    "--memory",
    "128MB",
    "--commitlog-segment-size-in-mb",
    "4",
    "--write-request-timeout-in-ms",
    "20000",
];

const WRITERS: i32 = 4;

/// Writes between two things that happen to a node.
const STEP: usize = 200;

async fn cluster(shards: &[u32], more: &[&str]) -> Vec<Node> {
    let nodes = Node::start_cluster(program(), shards, &[&OPTIONS, more].concat()).await;
    until_all_are_up(&nodes).await;
    let mut client = nodes[0].connect().await;
    let keyspace = "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 3}";
    client.query(keyspace).await.unwrap();
    client
        .query("CREATE TABLE k.t (p int PRIMARY KEY)")
        .await
        .unwrap();
    nodes
}

async fn until_all_are_up(nodes: &[Node]) {
    for node in nodes {
        node.until_api_says(
            "/failure_detector/count/endpoint/up",
            &nodes.len().to_string(),
        )
        .await;
    }
}

async fn keys(node: &Node, level: Consistency) -> BTreeSet<i32> {
    let response = node
        .connect()
        .await
        .query_with("SELECT p FROM k.t", &OutgoingParameters::new(level))
        .await;
    let cells = response.unwrap().cells().into_iter().flatten().flatten();
    cells
        .map(|cell| i32::from_be_bytes(cell.try_into().unwrap()))
        .collect()
}

/// Kills and starts each node in turn while a driver writes at QUORUM, with nothing but its default policy for retries.
async fn kill_each_under_load(shards: &[u32], options: &[&str]) {
    let mut nodes = cluster(shards, options).await;
    let session = SessionBuilder::new()
        .known_nodes_addr(nodes.iter().map(Node::address))
        .build()
        .await
        .unwrap();
    let mut insert = session
        .prepare("INSERT INTO k.t (p) VALUES (?)")
        .await
        .unwrap();
    insert.set_consistency(scylla::statement::Consistency::Quorum);
    insert.set_is_idempotent(true);
    let history = Arc::new(HistoryCollector::new());
    insert.set_history_listener(history.clone());
    let (journal, mut written) = watch::channel(BTreeSet::new());
    let writer = async |first| {
        for key in (0..).map(|round| first + round * WRITERS) {
            session.execute_unpaged(&insert, (key,)).await.unwrap();
            journal.send_modify(|keys| keys.extend([key]));
        }
    };
    let mut some_writes = async || {
        let goal = written.borrow().len() + STEP;
        written.wait_for(|keys| keys.len() >= goal).await.unwrap();
    };
    let killing = async {
        for (victim, shards) in shards.iter().enumerate() {
            some_writes().await;
            nodes[victim].kill();
            some_writes().await;
            // Or the last heartbeat of its former run would pass for a sign that it is back.
            for (_, other) in nodes
                .iter()
                .enumerate()
                .filter(|(number, _)| *number != victim)
            {
                other
                    .until_api_says(
                        "/failure_detector/count/endpoint/up",
                        &(nodes.len() - 1).to_string(),
                    )
                    .await;
            }
            nodes[victim].start_again(*shards).await;
            until_all_are_up(&nodes).await;
        }
    };
    tokio::select! {
        _ = join_all((0..WRITERS).map(writer)) => unreachable!(),
        killed = timeout(HANG_TIMEOUT, killing) => killed.unwrap(),
    }
    let written = journal.borrow().clone();
    let requests = history.take_structured_history().requests;
    let with_attempts = |least| {
        requests
            .iter()
            .filter(|request| request.non_speculative_fiber.attempts.len() >= least)
            .count()
    };
    println!(
        "{} nodes, {} writes, {} retries",
        nodes.len(),
        written.len(),
        with_attempts(2)
    );
    assert_eq!(with_attempts(3), 0, "one retry is not enough");
    assert!(
        keys(&nodes[0], Consistency::All)
            .await
            .is_superset(&written)
    );
    for node in &nodes {
        assert!(keys(node, Consistency::One).await.is_superset(&written));
    }
}

#[tokio::test]
async fn no_write_fails_or_is_lost_while_each_node_is_killed_in_turn() {
    let [certificate, key, authority] = ["node.pem", "node.key", "authority.pem"].map(|name| {
        format!(
            "{}/../node/base/rpc/testdata/{name}",
            env!("CARGO_MANIFEST_DIR")
        )
    });
    let tls = format!(
        "{{internode_encryption: all, certificate: {certificate:?}, keyfile: {key:?}, truststore: {authority:?}}}"
    );
    kill_each_under_load(
        &[1, 2, 1],
        &[
            "--server-encryption-options",
            &tls,
            "--internode-compression",
            "all",
        ],
    )
    .await;
}

#[tokio::test]
async fn no_write_fails_or_is_lost_while_each_of_five_nodes_is_killed_in_turn() {
    kill_each_under_load(&[1; 5], &[]).await;
}

#[tokio::test]
async fn a_node_that_was_down_gets_its_hints_and_the_schema_of_all_others() {
    let mut nodes = cluster(&[1, 2, 1], &[]).await;
    // The founder leads.
    assert!(nodes[0].terminate().await.success());
    let work = async |node: &Node, keys: std::ops::Range<i32>| {
        let mut client = node.connect().await;
        for key in keys {
            client
                .query(&format!("INSERT INTO k.t (p) VALUES ({key})"))
                .await
                .unwrap();
            client
                .query(&format!("CREATE TABLE k.t{key} (p int PRIMARY KEY)"))
                .await
                .unwrap();
        }
    };
    tokio::join!(work(&nodes[1], 0..50), work(&nodes[2], 50..100));
    let mut questions = Vec::new();
    for node in &nodes[1..] {
        let (_, id) = node
            .api("POST", "/hinted_handoff/sync_point")
            .await
            .unwrap();
        let question = format!("/hinted_handoff/sync_point?id={}", id.trim_matches('"'));
        node.until_api_says(&question, "\"IN_PROGRESS\"").await;
        questions.push(question);
        // So that it is given the tables, and not the entries.
        assert_eq!(
            node.api("POST", "/raft/trigger_snapshot/0")
                .await
                .unwrap()
                .0,
            200
        );
    }
    nodes[0].start_again(2).await;
    for (node, question) in nodes[1..].iter().zip(questions) {
        node.until_api_says(&question, "\"DONE\"").await;
    }
    assert_eq!(keys(&nodes[0], Consistency::One).await, (0..100).collect());
    assert_eq!(
        nodes[0].api("POST", "/raft/read_barrier").await.unwrap().0,
        200
    );
    let tables = "SELECT table_name FROM system_schema.tables WHERE keyspace_name = 'k'";
    assert_eq!(
        nodes[0]
            .connect()
            .await
            .query(tables)
            .await
            .unwrap()
            .cells()
            .len(),
        101
    );
}

#[tokio::test]
async fn a_wiped_member_exits_with_1() {
    let program = program();
    let mut nodes = Node::start_cluster(program, &[1; 3], &OPTIONS).await;
    for (wiped, why) in [(1, "join rejected by node"), (0, "a second cluster")] {
        let node = &mut nodes[wiped];
        node.kill();
        std::fs::remove_dir_all(node.workdir()).unwrap();
        for _ in 0..2 {
            assert_eq!(node.start_until_exit(1).await.code(), Some(1));
            let log = node.log();
            assert!(log.contains(why), "{log}");
        }
    }
}

#[tokio::test]
async fn a_driver_learns_where_tablets_are() {
    let nodes = cluster(&[2, 3, 1], &[]).await;
    let mut client = nodes[0].connect().await;
    client.query("CREATE KEYSPACE single WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}").await.unwrap();
    client
        .query("CREATE TABLE single.t (p int PRIMARY KEY)")
        .await
        .unwrap();
    // Each node counts its own replicas: `system.token_ring` has a row for each.
    let mut counted = 0;
    for node in &nodes {
        assert_eq!(node.api("POST", "/raft/read_barrier").await.unwrap().0, 200);
        let metrics = node.metrics().await.unwrap();
        let lines = metrics
            .lines()
            .filter(|line| line.starts_with("messina_shard_tablets{"));
        counted += lines
            .map(|line| line.split_once(' ').unwrap().1.parse::<usize>().unwrap())
            .sum::<usize>();
    }
    let ring = "SELECT endpoint FROM system.token_ring WHERE keyspace_name IN ('k', 'single')";
    assert_eq!(
        request(&nodes[0], Consistency::One, ring).await,
        Ok(counted)
    );
    let session = SessionBuilder::new()
        .known_node_addr(nodes[0].address())
        .build()
        .await
        .unwrap();
    let select = session
        .prepare("SELECT p FROM single.t WHERE p = ?")
        .await
        .unwrap();
    for key in 0..20 {
        let path = format!("/storage_service/natural_endpoints/single?cf=t&key={key}");
        let (_, replicas) = nodes[0].api("GET", &path).await.unwrap();
        // By chance it would meet one of six shards so often in a row once in years.
        let learning = async {
            let mut streak = Vec::new();
            while streak.len() < 15 {
                let response = session.execute_unpaged(&select, (key,)).await.unwrap();
                let asked = response.request_coordinator();
                streak.retain(|shard| *shard == asked.shard());
                streak.push(asked.shard());
                if replicas != format!("[\"{}\"]", asked.node().address.ip()) {
                    streak.clear();
                }
            }
        };
        timeout(HANG_TIMEOUT, learning).await.unwrap();
    }
}

async fn inject(node: &Node, point: &str) {
    assert_eq!(
        node.api("POST", &format!("/v2/error_injection/injection/{point}"))
            .await
            .unwrap()
            .0,
        200
    );
}

async fn request(node: &Node, level: Consistency, statement: &str) -> Result<usize, String> {
    let response = node
        .connect()
        .await
        .query_with(statement, &OutgoingParameters::new(level))
        .await;
    response
        .map(|rows| rows.cells().len())
        .map_err(|error| error.to_string())
}

async fn post(node: &Node, path: &str) {
    let (status, body) = node.api("POST", path).await.unwrap();
    assert_eq!(status, 200, "{path}: {body}");
}

async fn host_id(node: &Node) -> String {
    let (_, id) = node
        .api("GET", "/storage_service/hostid/local")
        .await
        .unwrap();
    id.trim_matches('"').to_owned()
}

/// The rows of a query whose columns are all text.
async fn texts(node: &Node, select: &str) -> Vec<Vec<String>> {
    let rows = node.connect().await.query(select).await.unwrap().cells();
    let text = |cell: Option<Vec<u8>>| String::from_utf8(cell.unwrap()).unwrap();
    rows.into_iter()
        .map(|row| row.into_iter().map(text).collect())
        .collect()
}

async fn until_rows(node: &Node, select: &str, rows: usize) {
    let mut looks = tokio::time::interval(Duration::from_millis(50));
    let looking = async {
        while request(node, Consistency::One, select).await != Ok(rows) {
            looks.tick().await;
        }
    };
    timeout(HANG_TIMEOUT, looking).await.unwrap();
}

async fn until_log_says(node: &Node, text: &str) {
    let looking = async {
        while !node.log().contains(text) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(HANG_TIMEOUT, looking).await.unwrap();
}

/// The status codes of `/health` and `/ready`.
async fn probes(node: &Node) -> [u16; 2] {
    let (health, ready) = tokio::join!(node.api("GET", "/health"), node.api("GET", "/ready"));
    [health.unwrap().0, ready.unwrap().0]
}

#[tokio::test]
async fn a_change_outlives_its_leader_and_a_lost_quorum_is_named() {
    let mut nodes = cluster(&[1; 3], &[]).await;
    inject(&nodes[0], "group0_keep_after?action=await_message").await;
    let mut client = nodes[1].connect().await;
    let killing = async {
        // It has the entry on its disk.
        nodes[0]
            .until_api_says(
                "/v2/error_injection/injection/group0_keep_after/enters",
                "1",
            )
            .await;
        nodes[0].kill();
    };
    tokio::join!(
        client.query("CREATE TABLE k.one (p int PRIMARY KEY)"),
        killing
    )
    .0
    .unwrap();

    until_log_says(
        &nodes[1],
        &format!("Node {} is down", nodes[0].address().ip()),
    )
    .await;
    assert_eq!(probes(&nodes[1]).await, [200, 200]);

    nodes[2].kill();
    let dead = format!("Node {} is down", nodes[2].address().ip());
    until_log_says(&nodes[1], &dead).await;
    client
        .query(
            "UPDATE system.config SET value = '4000' WHERE name = 'group0_raft_op_timeout_in_ms'",
        )
        .await
        .unwrap();
    let create = "CREATE TABLE k.two (p int PRIMARY KEY)";
    let refused = client.query(create).await.unwrap_err().to_string();
    let (_, barrier) = nodes[1]
        .api("POST", "/raft/read_barrier?timeout=1")
        .await
        .unwrap();
    for text in [refused, barrier] {
        assert!(
            text.contains("there is no raft quorum, total voters count 3"),
            "{text}"
        );
    }
    client
        .query("INSERT INTO k.one (p) VALUES (1)")
        .await
        .unwrap();

    until_log_says(&nodes[1], "The Raft log has no quorum").await;
    assert_eq!(probes(&nodes[1]).await, [503, 503]);
    let (_, status) = nodes[1].api("GET", "/messina/status").await.unwrap();
    for said in [
        &dead,
        "no leader",
        "\"messina_nodes_down\":2",
        "\"messina_raft_has_quorum\":0",
    ] {
        assert!(status.contains(said), "{said} in {status}");
    }

    nodes[0].start_again(1).await;
    request(&nodes[0], Consistency::One, create).await.unwrap();
    until_log_says(&nodes[1], "The Raft log has a quorum again").await;
    assert_eq!(
        request(&nodes[0], Consistency::Quorum, "SELECT p FROM k.one").await,
        Ok(1)
    );
}

#[tokio::test]
async fn the_batch_of_a_killed_coordinator_is_replayed() {
    let mut nodes = cluster(&[1, 2, 1], &[]).await;
    inject(&nodes[0], "batch_logged").await;
    let batch =
        "BEGIN BATCH INSERT INTO k.t (p) VALUES (1); INSERT INTO k.t (p) VALUES (2) APPLY BATCH";
    request(&nodes[0], Consistency::Quorum, batch)
        .await
        .unwrap_err();
    nodes[0].kill();
    for node in &nodes[1..] {
        until_rows(node, "SELECT p FROM k.t", 2).await;
    }
}

#[tokio::test]
async fn a_feature_is_used_when_the_last_node_has_it() {
    const FLAG: &str = "--error-injections-at-startup";
    // An older node would not understand the verb; this one refuses it.
    let mut nodes = cluster(
        &[1; 3],
        &[
            FLAG,
            "[{name: suppress_features, value: digest_reads}, rpc_receive_digest]",
        ],
    )
    .await;
    let select = "SELECT p FROM k.t WHERE p = 1";
    request(
        &nodes[0],
        Consistency::All,
        "INSERT INTO k.t (p) VALUES (1)",
    )
    .await
    .unwrap();
    for upgraded in 0..nodes.len() {
        assert!(nodes[upgraded].terminate().await.success());
        nodes[upgraded].forget_option(FLAG);
        nodes[upgraded].start_again(1).await;
        until_all_are_up(&nodes).await;
        for node in &nodes {
            assert_eq!(request(node, Consistency::All, select).await, Ok(1));
        }
    }
    until_rows(&nodes[0], "SELECT host_id FROM system.topology WHERE enabled_features CONTAINS 'digest_reads' ALLOW FILTERING", 3).await;
    inject(&nodes[2], "rpc_receive_digest").await;
    request(&nodes[0], Consistency::All, select)
        .await
        .unwrap_err();
    until_rows(&nodes[1], "SELECT ip_addr FROM system.discovery", 1).await;
}

#[tokio::test]
async fn a_node_stops_while_a_change_of_roles_waits() {
    let hash = format!("--auth-superuser-salted-password={}", cheap_hash(SUPERUSER));
    let mut nodes = cluster(
        &[1, 1, 1],
        &[
            "--authenticator=PasswordAuthenticator",
            &hash,
            "--auth-superuser-reset=true",
        ],
    )
    .await;
    nodes[0]
        .connect()
        .await
        .query("CREATE ROLE ann")
        .await
        .unwrap();
    nodes.iter_mut().for_each(Node::kill);
    // The last to join is no majority, whoever has a vote by now.
    let alone = &mut nodes[2];
    alone.start_again(1).await;
    let mut client = alone.connect().await;
    let raise_timeout =
        "UPDATE system.config SET value = '600000' WHERE name = 'group0_raft_op_timeout_in_ms'";
    client.query(raise_timeout).await.unwrap();
    let in_flight = async || storage::metric(alone, "messina_requests_serving").await;
    storage::until(async || in_flight().await == 0).await;
    let mut change = pin!(client.query("CREATE SERVICE LEVEL waits"));
    tokio::select! {
        response = &mut change => panic!("the change does not wait: {:?}", response.err()),
        () = storage::until(async || in_flight().await == 1) => {}
    }
    // A node that waited for the change would fail at its own deadline for stopping.
    assert!(alone.terminate().await.success());
    assert!(change.await.is_err());
}
