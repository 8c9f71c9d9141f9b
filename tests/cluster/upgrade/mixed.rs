//! What the old release can do works through every node at each step of a rolling upgrade.

use cql_protocol::Consistency;
use messina_tests::node::Node;
use messina_tests::program;
use serde_json::Value;

use super::{OVERVIEW, start_old_cluster, supported_features, until_features_are_enabled};
use crate::cluster::released::answer;
use crate::cluster::{post, request, until_all_are_up, until_rows};

/// In release 0.4, a node with strongly consistent tablets cannot start again with fewer.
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

const SCHEMA_SINCE_0_5: [&str; 5] = [
    "CREATE TABLE strong.t (turn int PRIMARY KEY, a int CHECK a > 0) \
     WITH cdc = {'enabled': true, 'postimage': true}",
    "CREATE UNIQUE INDEX ON strong.t (a)",
    "CREATE MATERIALIZED VIEW strong.by_a AS SELECT a, turn FROM strong.t \
     WHERE a IS NOT NULL AND turn IS NOT NULL PRIMARY KEY (a, turn)",
    "CREATE FUNCTION strong.same (a int) RETURNS NULL ON NULL INPUT RETURNS int \
     LANGUAGE java AS 'return a;'",
    "ALTER TABLE k.t WITH cdc = {'enabled': true, 'preimage': true}",
];

async fn run(node: &Node, statement: &str) {
    let done = request(node, Consistency::Quorum, statement).await;
    done.unwrap_or_else(|error| panic!("{statement}: {error}"));
}

async fn assert_turn(reader: &Node, select: &str, turn: usize) {
    let rows = answer(reader, &select.replace("TURN", &turn.to_string())).await;
    assert_eq!(rows, [format!("{{\"turn\": {turn}}}")], "{select}");
}

async fn take_turn_since_0_5(writer: &Node, reader: &Node, turn: usize) {
    // A write is not repeated, so it must not meet an election.
    for source in ["t WHERE turn", "t WHERE a", "by_a WHERE a"] {
        let select = format!("SELECT JSON turn FROM strong.{source} = {turn}");
        answer(writer, &select).await;
    }
    let transaction = format!(
        "BEGIN TRANSACTION INSERT INTO strong.t (turn, a) VALUES ({turn}, {turn}); \
         UPDATE strong.turns SET turn = {turn} WHERE p = 2; COMMIT TRANSACTION"
    );
    run(writer, &transaction).await;
    for select in [
        "SELECT JSON turn FROM strong.turns WHERE p = 2",
        "SELECT JSON turn FROM strong.t WHERE a = TURN",
        "SELECT JSON turn FROM strong.by_a WHERE a = TURN",
        "SELECT JSON strong.same(a) AS turn FROM strong.t WHERE turn = TURN",
        "SELECT JSON turn FROM k.t WHERE turn = TURN AND a IS NOT NULL ALLOW FILTERING",
        "SELECT JSON turn FROM k.t_scylla_cdc_log WHERE turn = TURN ALLOW FILTERING",
        "SELECT JSON turn FROM strong.t_scylla_cdc_log \
         WHERE turn = TURN AND \"cdc$operation\" = 9 ALLOW FILTERING",
    ] {
        assert_turn(reader, select, turn).await;
    }
}

/// Each node in turn writes with every feature, and the next one reads that.
async fn take_turns(nodes: &[Node], turn: &mut usize, is_since_0_5: bool) {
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
            assert_turn(reader, &format!("SELECT JSON turn FROM {source}"), *turn).await;
        }
        if is_since_0_5 {
            take_turn_since_0_5(writer, reader, *turn).await;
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
    let features = supported_features(&nodes[0], "local").await;
    let is_since_0_5 = features.contains("transactions");
    let later = SCHEMA_SINCE_0_5.into_iter().filter(|_| is_since_0_5);
    for statement in SCHEMA.into_iter().chain(later) {
        run(&nodes[0], &statement.replace("REPLICATION", REPLICATION)).await;
    }
    take_turns(&nodes, &mut turn, is_since_0_5).await;
    post(&nodes[2], "/storage_service/keyspace_flush/k").await;

    upgrade(&mut nodes[2]).await;
    until_all_are_up(&nodes).await;
    assert_upgrade_is_visible(&nodes, &nodes[2]).await;
    take_turns(&nodes, &mut turn, is_since_0_5).await;
    back_up_and_restore(&nodes[0], &nodes[2], turn).await;

    upgrade_with_a_pending_hint(&mut nodes).await;
    take_turns(&nodes, &mut turn, is_since_0_5).await;

    upgrade(&mut nodes[0]).await;
    until_all_are_up(&nodes).await;
    until_features_are_enabled(&nodes).await;
    take_turns(&nodes, &mut turn, is_since_0_5).await;
    for node in &nodes {
        let rows = request(node, Consistency::All, "SELECT turn FROM k.by_b").await;
        assert_eq!(rows, Ok(turn));
        assert!(!node.log().contains("ERROR"), "{}", node.log());
    }
}
