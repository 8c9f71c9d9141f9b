//! A rolling upgrade under load, with DDL and truncated Raft logs between the steps. Then the cluster grows.
//!
//! `MESSINA_UPGRADE_FROM` names the binary to start from; `tests/cluster/build-release` builds that of a release. Without it
//! the nodes start as this build without its newest features, which cannot show a missing verb.

use std::collections::BTreeSet;

use cql_protocol::Consistency;
use messina::boot::VERSIONS;
use messina_tests::node::Node;
use messina_tests::program;

use crate::cluster::elastic::{assert_spread_over, grow};
use crate::cluster::journal::Journal;
use crate::cluster::{OPTIONS, post, request, until_all_are_up, until_rows};

const INJECTIONS: &str = "--error-injections-at-startup";

async fn start_old_cluster() -> Vec<Node> {
    let suppress = format!(
        "[{{name: suppress_features, value: {};{};{}}}]",
        node_cluster::INDEXES_FEATURE,
        node_group0::COMMAND_FORMAT_2,
        node_cluster::MIGRATION_FEATURE
    );
    let (program, more) = match std::env::var("MESSINA_UPGRADE_FROM") {
        Ok(program) => (program.into(), Vec::new()),
        Err(_) => (program().to_owned(), vec![INJECTIONS, &suppress]),
    };
    let nodes = Node::start_cluster(program, &[1, 2, 1], &[&OPTIONS[..], &more].concat()).await;
    until_all_are_up(&nodes).await;
    nodes
}

/// Writes every kind of replicated table that a schema has.
async fn define(node: &Node, name: &str) {
    for statement in [
        "CREATE TYPE k.NAME (a int)",
        "CREATE TABLE k.NAME (p int PRIMARY KEY, u set<frozen<NAME>>, old int)",
        "ALTER TYPE k.NAME ADD b int",
        "ALTER TABLE k.NAME DROP old",
        "INSERT INTO k.NAME (p, u) VALUES (1, {{a: 1, b: 2}})",
    ] {
        let statement = statement.replace("NAME", name);
        request(node, Consistency::Quorum, &statement)
            .await
            .unwrap();
    }
}

fn create_index(table: &str) -> String {
    format!("CREATE INDEX ON k.{table} (u)")
}

#[tokio::test]
async fn a_rolling_upgrade_fails_no_request_and_loses_nothing() {
    let mut nodes = start_old_cluster().await;
    for statement in [
        "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 3}",
        "CREATE TABLE k.t (p int PRIMARY KEY)",
        "CREATE TABLE k.emptied (p int PRIMARY KEY)",
    ] {
        request(&nodes[0], Consistency::One, statement)
            .await
            .unwrap();
    }
    let journal = Journal::begin(&nodes[0]).await;
    let mut tables = Vec::new();
    let upgrading = async {
        // The founder leads, and goes last: the others must get their snapshots from the old version.
        for upgraded in (0..nodes.len()).rev() {
            journal.some_steps().await;
            assert!(nodes[upgraded].terminate().await.success());
            let others = Vec::from_iter((0..nodes.len()).filter(|other| *other != upgraded));
            tables.push(format!("without_{upgraded}"));
            define(&nodes[others[0]], tables.last().unwrap()).await;
            for other in others {
                post(&nodes[other], "/raft/trigger_snapshot/0").await;
            }
            journal.some_steps().await;
            nodes[upgraded].set_program(program());
            nodes[upgraded].forget_option(INJECTIONS);
            nodes[upgraded].start_again(2).await;
            until_all_are_up(&nodes).await;
            post(&nodes[upgraded], "/raft/read_barrier").await;
            tables.push(format!("through_{upgraded}"));
            define(&nodes[upgraded], tables.last().unwrap()).await;
            if upgraded > 0 {
                if std::env::var_os("MESSINA_UPGRADE_FROM").is_some() {
                    let is_explained = |overview: &serde_json::Value| {
                        overview["nodes"][0]["error"]
                            .to_string()
                            .contains("older release")
                    };
                    crate::cluster::monitoring::until(
                        &nodes[upgraded],
                        "/messina/cluster/overview",
                        is_explained,
                    )
                    .await;
                }
                let refused = request(
                    &nodes[upgraded],
                    Consistency::One,
                    &create_index(tables.last().unwrap()),
                )
                .await
                .unwrap_err();
                assert!(
                    refused.contains("upgrade")
                        && refused.contains(&nodes[0].address().ip().to_string()),
                    "{refused}"
                );
            }
            for statement in ["INSERT INTO k.emptied (p) VALUES (1)", "TRUNCATE k.emptied"] {
                request(&nodes[upgraded], Consistency::All, statement)
                    .await
                    .unwrap();
            }
        }
    };
    journal.during(upgrading).await;
    journal.check(&nodes[0], Consistency::All).await;
    for feature in VERSIONS.features {
        let enabled = format!(
            "SELECT host_id FROM system.topology WHERE enabled_features CONTAINS '{feature}' ALLOW FILTERING"
        );
        until_rows(&nodes[0], &enabled, nodes.len()).await;
    }
    let mut client = nodes[0].connect().await;
    for table in ["local", "peers"] {
        let select = format!("SELECT supported_features FROM system.{table} LIMIT 1");
        let cell = client
            .query(&select)
            .await
            .unwrap()
            .cells()
            .concat()
            .remove(0);
        let shown = String::from_utf8(cell.unwrap()).unwrap();
        let supported = BTreeSet::from_iter(VERSIONS.features.iter().copied());
        assert_eq!(BTreeSet::from_iter(shown.split(',')), supported);
    }
    tables.push("afterwards".to_owned());
    define(&nodes[1], "afterwards").await;
    request(&nodes[1], Consistency::One, &create_index("without_2"))
        .await
        .unwrap();
    journal.during(grow(&mut nodes, &[4], &[])).await;
    assert_spread_over(&nodes).await;
    journal.check(&nodes[3], Consistency::Quorum).await;
    for node in &nodes {
        for table in &tables {
            let select = format!("SELECT u FROM k.{table}");
            assert_eq!(
                request(node, Consistency::All, &select).await,
                Ok(1),
                "{table}"
            );
        }
        let indexed = "SELECT p FROM k.without_2 WHERE u CONTAINS {a: 1, b: 2}";
        assert_eq!(request(node, Consistency::Quorum, indexed).await, Ok(1));
        let emptied = request(node, Consistency::All, "SELECT p FROM k.emptied").await;
        assert_eq!(emptied, Ok(0));
        assert!(!node.log().contains("ERROR"), "{}", node.log());
    }
}
