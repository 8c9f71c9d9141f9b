//! What release 0.4 can do works through every node at each step of a rolling upgrade.

use cql_protocol::Consistency;
use messina_tests::node::Node;
use messina_tests::program;
use serde_json::Value;

use super::{OVERVIEW, start_old_cluster, until_features_are_enabled};
use crate::cluster::released::answer;
use crate::cluster::{post, request, until_all_are_up, until_rows};

/// A node with strongly consistent tablets cannot start again with fewer.
const SHARDS: u32 = 2;

const REPLICATION: &str = "{'class': 'NetworkTopologyStrategy', 'replication_factor': 3}";

const SCHEMA: [&str; 13] = [
    "CREATE KEYSPACE k WITH replication = REPLICATION",
    "CREATE KEYSPACE strong WITH replication = REPLICATION AND consistency = 'global'",
    "CREATE TABLE strong.turns (p int PRIMARY KEY, turn int)",
    "CREATE TABLE k.turns (p int PRIMARY KEY, turn int)",
    "CREATE TABLE k.counters (p int PRIMARY KEY, turn counter)",
    "CREATE TABLE k.hinted (p int PRIMARY KEY)",
    "CREATE TABLE k.t (turn int PRIMARY KEY, a int, b int, name text, v vector<float, 2>) \
     WITH compression = {'class': 'ZstdCompressor'}",
    "CREATE INDEX ON k.t (a)",
    "CREATE INDEX ON k.t (b) USING 'sai'",
    "CREATE INDEX ON k.t (v) USING 'sai' WITH OPTIONS = {'similarity_function': 'euclidean'}",
    "CREATE CUSTOM INDEX ON k.t (name) USING 'org.apache.cassandra.index.sasi.SASIIndex'",
    "CREATE MATERIALIZED VIEW k.by_b AS SELECT b, turn FROM k.t \
     WHERE b IS NOT NULL AND turn IS NOT NULL PRIMARY KEY (b, turn)",
    "INSERT INTO k.turns (p, turn) VALUES (1, 0) IF NOT EXISTS",
];

async fn run(node: &Node, statement: &str) {
    let done = request(node, Consistency::Quorum, statement).await;
    done.unwrap_or_else(|error| panic!("{statement}: {error}"));
}

/// Each node in turn writes with every feature, and the next one reads that.
async fn take_turns(nodes: &[Node], turn: &mut usize) {
    for (number, writer) in nodes.iter().enumerate() {
        let last = *turn;
        *turn += 1;
        // A write is not repeated, so it must not meet an election.
        answer(writer, "SELECT JSON turn FROM strong.turns").await;
        for write in [
            "UPDATE strong.turns SET turn = TURN WHERE p = 1",
            &format!("UPDATE k.turns SET turn = TURN WHERE p = 1 IF turn = {last}"),
            "UPDATE k.counters SET turn = turn + 1 WHERE p = 1",
            "INSERT INTO k.t (turn, a, b, name, v) VALUES (TURN, TURN, TURN, 'TURN th', [TURN, 1])",
        ] {
            run(writer, &write.replace("TURN", &turn.to_string())).await;
        }
        let reader = &nodes[(number + 1) % nodes.len()];
        for source in [
            "strong.turns WHERE p = 1",
            "k.turns WHERE p = 1",
            "k.counters WHERE p = 1",
            "k.t WHERE a = TURN",
            "k.t WHERE b >= TURN",
            "k.t WHERE name LIKE 'TURN t%'",
            "k.t ORDER BY v ANN OF [TURN, 1] LIMIT 1",
            "k.by_b WHERE b = TURN",
        ] {
            let select = format!("SELECT JSON turn FROM {source}");
            let rows = answer(reader, &select.replace("TURN", &turn.to_string())).await;
            assert_eq!(rows, [format!("{{\"turn\": {turn}}}")], "{select}");
        }
    }
}

async fn upgrade(node: &mut Node) {
    assert!(node.terminate().await.success());
    node.set_program(program());
    node.start_again(SHARDS).await;
}

/// The second node stores a hint for the first before its upgrade, and delivers it afterwards.
async fn upgrade_with_a_pending_hint(nodes: &mut [Node]) {
    assert!(nodes[0].terminate().await.success());
    run(&nodes[1], "INSERT INTO k.hinted (p) VALUES (1)").await;
    until_hints_were("written", &nodes[1]).await;
    upgrade(&mut nodes[1]).await;
    nodes[0].start_again(SHARDS).await;
    until_all_are_up(nodes).await;
    until_hints_were("sent", &nodes[1]).await;
    until_rows(&nodes[0], "SELECT p FROM k.hinted", 1).await;
}

async fn until_hints_were(verb: &str, node: &Node) {
    let name = format!("messina_hints_{verb}_total");
    let has_counted = |metrics: &String| {
        let mut lines = metrics.lines();
        lines.any(|line| line.starts_with(&name) && !line.ends_with(" 0"))
    };
    crate::cluster::monitoring::eventually(async || node.metrics().await.unwrap(), has_counted)
        .await;
}

/// The console of any node has the version of all, and the commit of the upgraded one.
async fn assert_upgrade_is_visible(nodes: &[Node], upgraded: &Node) {
    let (address, commit) = (upgraded.address().ip(), crate::cluster::version::commit());
    let shows = |overview: &Value| {
        let members = overview["nodes"].as_array().unwrap();
        members.iter().all(|member| {
            let report = &member["report"];
            report["version"].is_string()
                && (member["address"] != address.to_string() || report["commit"] == commit)
        })
    };
    for node in nodes {
        crate::cluster::monitoring::until(node, OVERVIEW, shows).await;
    }
}

/// One node's program repairs and saves, and the other's restores the backup and undoes a DROP.
async fn back_up_and_restore(saving: &Node, restoring: &Node, turn: usize) {
    let folder = tempfile::tempdir().unwrap();
    let (location, copy) = (folder.path().to_str().unwrap(), "k.counters_copy");
    saving.nodetool(&["repair", "k", "t"]).await.unwrap();
    let backup = [location, "--only", "k.counters"];
    saving.tool("backup", &backup, &[]).await.unwrap();
    let restore = [location, "--only", "k.counters", "--as", copy];
    restoring.tool("restore", &restore, &[]).await.unwrap();
    run(saving, &format!("DROP TABLE {copy}")).await;
    let undone = restoring.tool("restore", &["--undo", copy], &[]).await;
    undone.unwrap();
    let restored = answer(saving, &format!("SELECT JSON turn FROM {copy}")).await;
    assert_eq!(restored, [format!("{{\"turn\": {turn}}}")]);
}

#[tokio::test]
async fn every_feature_works_between_old_and_new_nodes() {
    let (mut nodes, mut turn) = (start_old_cluster(&[SHARDS; 3], &[]).await, 0);
    for statement in SCHEMA {
        run(&nodes[0], &statement.replace("REPLICATION", REPLICATION)).await;
    }
    take_turns(&nodes, &mut turn).await;
    post(&nodes[2], "/storage_service/keyspace_flush/k").await;

    upgrade(&mut nodes[2]).await;
    until_all_are_up(&nodes).await;
    assert_upgrade_is_visible(&nodes, &nodes[2]).await;
    take_turns(&nodes, &mut turn).await;
    back_up_and_restore(&nodes[0], &nodes[2], turn).await;

    upgrade_with_a_pending_hint(&mut nodes).await;
    take_turns(&nodes, &mut turn).await;

    upgrade(&mut nodes[0]).await;
    until_all_are_up(&nodes).await;
    until_features_are_enabled(&nodes).await;
    take_turns(&nodes, &mut turn).await;
    for node in &nodes {
        let rows = request(node, Consistency::All, "SELECT turn FROM k.by_b").await;
        assert_eq!(rows, Ok(turn));
        assert!(!node.log().contains("ERROR"), "{}", node.log());
    }
}
