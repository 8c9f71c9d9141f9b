//! A rolling upgrade under load, with DDL and truncated Raft logs between the steps. Then the cluster grows.
//!
//! `MESSINA_UPGRADE_FROM` names the binary to start from; `tests/cluster/build-release` builds that
//! of a release. Without it the nodes start as this build, which cannot show a missing verb. Here
//! they start with some cluster features suppressed, and in `mixed` with all that they have.

mod cdc;
mod downgrade;
mod language;
mod mixed;
mod transactions;

use std::collections::BTreeSet;
use std::path::PathBuf;

use cql_protocol::Consistency;
use messina_tests::node::Node;
use messina_tests::program;

use crate::cluster::elastic::{assert_spread_over, grow};
use crate::cluster::journal::Journal;
use crate::cluster::storage::until;
use crate::cluster::{OPTIONS, post, request, texts, until_all_are_up, until_rows};

const INJECTIONS: &str = "--error-injections-at-startup";
const SUPPRESSED: [&str; 3] = ["indexes_and_views", "command_format_2", "tablet_migration"];
const OVERVIEW: &str = "/messina/cluster/overview";

fn released_program() -> Option<PathBuf> {
    std::env::var_os("MESSINA_UPGRADE_FROM").map(PathBuf::from)
}

async fn start_old_cluster(shards: &[u32], more: &[&str]) -> Vec<Node> {
    let program = released_program().unwrap_or_else(|| program().into());
    let nodes = Node::start_cluster(program, shards, &[&OPTIONS[..], more].concat()).await;
    until_all_are_up(&nodes).await;
    nodes
}

/// Restarts a node as this build, with one shard and all features.
async fn upgrade_node(nodes: &mut [Node], number: usize) {
    assert!(nodes[number].terminate().await.success());
    nodes[number].set_program(program());
    nodes[number].forget_option(INJECTIONS);
    nodes[number].start_again(1).await;
    until_all_are_up(nodes).await;
    post(&nodes[number], "/raft/read_barrier").await;
}

/// Waits until the cluster has enabled every feature that its first node supports, and gives them.
pub(crate) async fn until_features_are_enabled(nodes: &[Node]) -> BTreeSet<String> {
    let features = supported_features(&nodes[0], "local").await;
    for feature in SUPPRESSED {
        assert!(features.contains(feature), "{features:?}");
    }
    let conditions = features
        .iter()
        .map(|feature| format!("enabled_features CONTAINS '{feature}'"));
    let enabled = format!(
        "SELECT host_id FROM system.topology WHERE {} ALLOW FILTERING",
        Vec::from_iter(conditions).join(" AND ")
    );
    until_rows(&nodes[0], &enabled, nodes.len()).await;
    features
}

async fn supported_features(node: &Node, table: &str) -> BTreeSet<String> {
    let select = format!("SELECT supported_features FROM system.{table} LIMIT 1");
    let rows = texts(node, &select).await;
    rows[0][0].split(',').map(str::to_owned).collect()
}

/// Writes every kind of replicated table that a schema has.
async fn define(node: &Node, keyspace: &str, name: &str) {
    for statement in [
        "CREATE TYPE KS.NAME (a int)",
        "CREATE TABLE KS.NAME (p int PRIMARY KEY, u set<frozen<NAME>>, old int)",
        "ALTER TYPE KS.NAME ADD b int",
        "ALTER TABLE KS.NAME DROP old",
        "INSERT INTO KS.NAME (p, u) VALUES (1, {{a: 1, b: 2}})",
    ] {
        let statement = statement.replace("KS", keyspace).replace("NAME", name);
        request(node, Consistency::Quorum, &statement)
            .await
            .unwrap();
    }
}

fn create_index(table: &str) -> String {
    format!("CREATE INDEX ON k.{table} (u)")
}

/// An upgraded node names the old one as the reason for what it cannot do yet.
async fn assert_waits_for(old: &Node, upgraded: &Node, table: &str) {
    let refused = request(upgraded, Consistency::One, &create_index(table)).await;
    let refused = refused.unwrap_err();
    assert!(
        refused.contains("upgrade") && refused.contains(&old.address().ip().to_string()),
        "{refused}"
    );
    // Releases before 0.4 have no reports for the console.
    if old.api("GET", OVERVIEW).await.unwrap().0 == 404 {
        let is_explained = |overview: &serde_json::Value| {
            let error = overview["nodes"][0]["error"].to_string();
            error.contains("older release")
        };
        crate::cluster::monitoring::until(upgraded, OVERVIEW, is_explained).await;
    }
}

#[tokio::test]
async fn a_rolling_upgrade_fails_no_request_and_loses_nothing() {
    let suppress = format!(
        "[{{name: suppress_features, value: {}}}]",
        SUPPRESSED.join(";")
    );
    let mut nodes = start_old_cluster(&[1, 2, 1], &[INJECTIONS, &suppress]).await;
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
            define(&nodes[others[0]], "k", tables.last().unwrap()).await;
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
            define(&nodes[upgraded], "k", tables.last().unwrap()).await;
            if upgraded > 0 {
                assert_waits_for(&nodes[0], &nodes[upgraded], tables.last().unwrap()).await;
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
    let features = until_features_are_enabled(&nodes).await;
    // A node lists the features of this release only after it has raised its data format.
    until(async || supported_features(&nodes[0], "peers").await == features).await;
    tables.push("afterwards".to_owned());
    define(&nodes[1], "k", "afterwards").await;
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
