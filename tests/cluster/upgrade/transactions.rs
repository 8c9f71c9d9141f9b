//! Transactions, and the schemas that need them, wait for the last node.

use cql_types::Consistency::Quorum;
use messina_tests::node::Node;

use super::{INJECTIONS, start_old_cluster, until_features_are_enabled, upgrade_node};
use crate::cluster::released::answer;
use crate::cluster::{request, texts};

const NEW: [&str; 7] = [
    "CREATE TABLE plain.t (p int PRIMARY KEY) WITH transactional_mode = 'full'",
    "CREATE TABLE strong.u (p int PRIMARY KEY) WITH transactions = {'enabled': true}",
    "ALTER KEYSPACE plain WITH leader_data_center = 'datacenter1'",
    "BEGIN TRANSACTION SELECT * FROM strong.t WHERE p = 1; COMMIT TRANSACTION",
    "BEGIN TRANSACTION UPDATE strong.t SET v += 'x' WHERE p = 1; UPDATE strong.t SET v += 'y' WHERE p = 2; COMMIT TRANSACTION",
    "CREATE UNIQUE INDEX ON strong.t (v)",
    "CREATE MATERIALIZED VIEW strong.by_v AS SELECT * FROM strong.t WHERE v IS NOT NULL AND p IS NOT NULL PRIMARY KEY (v, p)",
];

#[tokio::test]
async fn transactions_are_refused_until_all_nodes_support_them() {
    let suppress = "[{name: suppress_features, value: transactions}]";
    let mut nodes = start_old_cluster(&[1, 1], &[INJECTIONS, suppress]).await;
    let replication = "{'class': 'NetworkTopologyStrategy', 'replication_factor': 2}";
    for statement in [
        &format!("CREATE KEYSPACE plain WITH replication = {replication}"),
        &format!(
            "CREATE KEYSPACE strong WITH replication = {replication} AND consistency = 'global'"
        ),
        "CREATE TABLE strong.t (p int PRIMARY KEY, v text)",
    ] {
        request(&nodes[0], Quorum, statement).await.unwrap();
    }

    upgrade(&mut nodes, 1).await;
    let old = nodes[0].address().ip().to_string();
    for statement in NEW {
        let refused = request(&nodes[1], Quorum, statement).await.unwrap_err();
        // Only a schema change names the nodes.
        let nodes = if statement.starts_with("BEGIN") {
            "all nodes"
        } else {
            &old
        };
        assert!(
            refused.contains("upgrade") && refused.contains(nodes),
            "{statement}: {refused}"
        );
    }
    // A logged batch needs no transaction.
    let batch = "BEGIN BATCH UPDATE strong.t SET v = 'a' WHERE p = 1; UPDATE strong.t SET v = 'b' WHERE p = 2; APPLY BATCH";
    request(&nodes[1], Quorum, batch).await.unwrap();

    upgrade(&mut nodes, 0).await;
    until_features_are_enabled(&nodes).await;
    for statement in NEW {
        request(&nodes[0], Quorum, statement).await.unwrap();
    }
    let read = "BEGIN TRANSACTION SELECT v FROM strong.t WHERE p IN (1, 2); COMMIT TRANSACTION";
    assert_eq!(texts(&nodes[0], read).await, [["ax"], ["by"]]);
}

const EXTENDED: [&str; 10] = [
    "CREATE UNIQUE INDEX ON k.t (v, n) WITH OPTIONS = {'case_sensitive': 'true'}",
    "DELETE FROM k.t WHERE p = 1 IF coalesce(n, 0) = 0",
    "SELECT coalesce(n, 0) FROM k.t",
    "UPDATE k.t SET v = 'a', n = coalesce(n, 0) + 1 WHERE p = 1",
    "UPDATE k.t SET n = 1 WHERE p = 1",
    "BEGIN TRANSACTION UPDATE k.t SET n = 1 WHERE p = 1; COMMIT TRANSACTION",
    "BEGIN TRANSACTION LET x = (SELECT n FROM k.t WHERE p = 1); IF x IS NULL THEN ELSE DELETE FROM k.t WHERE p = 2; END IF COMMIT TRANSACTION",
    "BEGIN TRANSACTION LET x = (SELECT n FROM k.t WHERE p = 1); IF x IS NULL THEN END IF DELETE FROM k.t WHERE p = 2; COMMIT TRANSACTION",
    "BEGIN TRANSACTION SELECT p FROM k.t WHERE v = 'a'; COMMIT TRANSACTION",
    "CREATE UNIQUE INDEX ON k.t (v) WITH OPTIONS = {'case_sensitive': 'false'}",
];

#[tokio::test]
async fn the_extensions_of_transactions_wait_for_their_feature() {
    let suppress = "[{name: suppress_features, value: extended_transactions}]";
    let mut nodes = start_old_cluster(&[1, 1], &[INJECTIONS, suppress]).await;
    for statement in [
        "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 2}",
        "CREATE TABLE k.t (p int PRIMARY KEY, v text NOT NULL, n int) WITH transactional_mode = 'full'",
        "CREATE UNIQUE INDEX ON k.t (v)",
    ] {
        request(&nodes[0], Quorum, statement).await.unwrap();
    }

    // A released node does not know these statements, so only an upgraded one can say why it refuses them.
    upgrade_node(&mut nodes, 1).await;
    for statement in EXTENDED {
        let refused = request(&nodes[1], Quorum, statement).await.unwrap_err();
        assert!(refused.contains("upgrade"), "{statement}: {refused}");
    }

    upgrade_node(&mut nodes, 0).await;
    until_features_are_enabled(&nodes).await;
    answer(&nodes[0], "SELECT JSON v FROM k.t").await;
    for statement in EXTENDED {
        request(&nodes[0], Quorum, statement).await.unwrap();
    }
}

#[tokio::test]
async fn the_reads_of_exact_copies_wait_for_their_feature() {
    let suppress = "[{name: suppress_features, value: standby_tables}]";
    let mut nodes = start_old_cluster(&[1, 1], &[INJECTIONS, suppress]).await;
    for statement in [
        "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 2}",
        "CREATE TABLE k.t (p int PRIMARY KEY, l list<int>) WITH transactional_mode = 'full' AND cdc = {'enabled': true}",
    ] {
        request(&nodes[0], Quorum, statement).await.unwrap();
    }
    let reads = [
        "SELECT JSON position FROM CHANGES(k.t) WHERE position > frontier()",
        "SELECT JSON position FROM CHANGES(k.t) WHERE position > created()",
        "SELECT JSON row_marker_writetime() FROM k.t",
        "SELECT JSON list_keys(l) FROM k.t",
    ];

    upgrade_node(&mut nodes, 1).await;
    for statement in reads {
        let refused = request(&nodes[1], Quorum, statement).await.unwrap_err();
        assert!(refused.contains("upgrade"), "{statement}: {refused}");
    }

    upgrade_node(&mut nodes, 0).await;
    until_features_are_enabled(&nodes).await;
    for statement in reads {
        answer(&nodes[0], statement).await;
    }
}

async fn upgrade(nodes: &mut [Node], number: usize) {
    upgrade_node(nodes, number).await;
    // A write is not repeated, so it must not meet an election.
    answer(&nodes[number], "SELECT JSON v FROM strong.t").await;
}
