//! A rolling upgrade under load, with DDL and truncated Raft logs between the steps.
//!
//! `MESSINA_UPGRADE_FROM` names the binary to start from; `tests/cluster/build-release` builds that of a release. Without it
//! the nodes start as this build without its newest features, which cannot show a missing verb.

use std::collections::BTreeSet;
use std::time::Duration;

use cql_protocol::Consistency;
use futures_util::future::join_all;
use messina::boot::VERSIONS;
use messina_tests::node::Node;
use scylla::client::session_builder::SessionBuilder;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::{OPTIONS, STEP, WRITERS, keys, request, until_all_are_up, until_rows};

const PROGRAM: &str = env!("CARGO_BIN_EXE_messina-node");
const INJECTIONS: &str = "--error-injections-at-startup";

async fn start_old_cluster() -> Vec<Node> {
    let suppress = format!(
        "[{{name: suppress_features, value: {}}}]",
        node_group0::COMMAND_FORMAT_2
    );
    let (program, more) = match std::env::var("MESSINA_UPGRADE_FROM") {
        Ok(program) => (program, Vec::new()),
        Err(_) => (PROGRAM.to_owned(), vec![INJECTIONS, &suppress]),
    };
    let nodes = Node::start_cluster(program, &[1, 2, 1], &[&OPTIONS[..], &more].concat()).await;
    until_all_are_up(&nodes).await;
    nodes
}

async fn post(node: &Node, path: &str) {
    let (status, body) = node.api("POST", path).await.unwrap();
    assert_eq!(status, 200, "{path}: {body}");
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
    let session = SessionBuilder::new()
        .known_nodes_addr(nodes.iter().map(Node::address))
        .build()
        .await
        .unwrap();
    let prepare = async |text| {
        let mut statement = session.prepare(text).await.unwrap();
        statement.set_consistency(scylla::statement::Consistency::Quorum);
        statement.set_is_idempotent(true);
        statement
    };
    let insert = prepare("INSERT INTO k.t (p) VALUES (?)").await;
    let select = prepare("SELECT p FROM k.t WHERE p = ?").await;
    let (journal, mut written) = watch::channel(BTreeSet::new());
    let client = async |first| {
        for key in (0..).map(|round| first + round * WRITERS) {
            session.execute_unpaged(&insert, (key,)).await.unwrap();
            journal.send_modify(|keys| keys.extend([key]));
            let found = session.execute_unpaged(&select, (key,)).await.unwrap();
            assert_eq!(found.into_rows_result().unwrap().rows_num(), 1);
        }
    };
    let mut some_writes = async || {
        let goal = written.borrow().len() + STEP / 4;
        written.wait_for(|keys| keys.len() >= goal).await.unwrap();
    };
    let mut tables = Vec::new();
    let upgrading = async {
        // The founder leads, and goes last: the others must get their snapshots from the old version.
        for upgraded in (0..nodes.len()).rev() {
            some_writes().await;
            assert!(nodes[upgraded].terminate().await.success());
            let others = Vec::from_iter((0..nodes.len()).filter(|other| *other != upgraded));
            tables.push(format!("without_{upgraded}"));
            define(&nodes[others[0]], tables.last().unwrap()).await;
            for other in others {
                post(&nodes[other], "/raft/trigger_snapshot/0").await;
            }
            some_writes().await;
            nodes[upgraded].set_program(PROGRAM);
            nodes[upgraded].forget_option(INJECTIONS);
            nodes[upgraded].start_again(2).await;
            until_all_are_up(&nodes).await;
            post(&nodes[upgraded], "/raft/read_barrier").await;
            tables.push(format!("through_{upgraded}"));
            define(&nodes[upgraded], tables.last().unwrap()).await;
            for statement in ["INSERT INTO k.emptied (p) VALUES (1)", "TRUNCATE k.emptied"] {
                request(&nodes[upgraded], Consistency::All, statement)
                    .await
                    .unwrap();
            }
        }
    };
    tokio::select! {
        _ = join_all((0..WRITERS).map(client)) => unreachable!(),
        upgraded = timeout(Duration::from_secs(240), upgrading) => upgraded.unwrap(),
    }

    let written = journal.borrow().clone();
    assert!(
        keys(&nodes[0], Consistency::All)
            .await
            .is_superset(&written)
    );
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
    for node in &nodes {
        for table in &tables {
            let select = format!("SELECT u FROM k.{table}");
            assert_eq!(
                request(node, Consistency::All, &select).await,
                Ok(1),
                "{table}"
            );
        }
        let emptied = request(node, Consistency::All, "SELECT p FROM k.emptied").await;
        assert_eq!(emptied, Ok(0));
        assert!(!node.log().contains("ERROR"), "{}", node.log());
    }
}
