//! Every feature that a release has stored since 0.4 is read back, with each engine.
//!
//! What the queries must return is what the release answered before it was killed. The only hints
//! are those of writes at ANY, since others expire; the rolling upgrade delivers one of those.

use std::collections::BTreeMap;

use cql_protocol::Consistency;
use messina_tests::client::Connection;
use messina_tests::node::Node;
use messina_tests::program;
use rstest::rstest;

use super::feeds::check_feeds;
use super::{answer, check_rows_across_a_crash, key_option, open, recorded, unpack};
use crate::cluster::{OPTIONS, request, texts, until_rows};

pub(super) const LOGINS: [&str; 2] = [
    "--authenticator=PasswordAuthenticator",
    "--authorizer=CassandraAuthorizer",
];

/// The rows of the release for each query of `features/content.cql`.
pub(super) fn released_answers(archive: &str) -> BTreeMap<String, Vec<String>> {
    let answers: BTreeMap<_, _> = serde_json::from_value(recorded(archive, "answers")).unwrap();
    assert!(!answers.is_empty());
    answers
}

async fn check_answers(archive: &str, node: &Node) {
    for (select, rows) in released_answers(archive) {
        // Some rows are too long to print.
        assert!(answer(node, &select).await == rows, "{select}");
    }
}

pub(super) async fn check_roles(node: &Node) {
    let client = Connection::open(node.address()).await.unwrap();
    let mut reader = client.log_in("reader", "only-reads").await.unwrap();
    let masked = reader.query("SELECT card FROM kept.users WHERE id = 1");
    assert_eq!(masked.await.unwrap().cells(), [[Some(b"hidden".to_vec())]]);
    let refused = reader.query("DELETE FROM kept.users WHERE id = 1").await;
    let refused = refused.unwrap_err().to_string();
    assert!(refused.contains("MODIFY"), "{refused}");
    let attached = texts(node, "LIST ATTACHED SERVICE LEVEL OF reader").await;
    assert_eq!(attached, [["reader", "reports"]]);
    let level = node
        .connect()
        .await
        .query("LIST SERVICE LEVEL reports")
        .await;
    let cells = level.unwrap().cells().concat();
    assert!(cells.contains(&Some(b"batch".to_vec())), "{cells:?}");
}

/// Runs `messina restore` with the node's token.
pub(super) async fn restore(node: &Node, arguments: &[&str]) {
    let token = node.workdir().join("data/rest.token");
    let arguments = [&["--token-file", token.to_str().unwrap()], arguments].concat();
    node.tool("restore", &arguments, &[]).await.unwrap();
}

pub(super) async fn assert_rows(node: &Node, source: &str, rows: usize) {
    let select = format!("SELECT * FROM {source}");
    let found = request(node, Consistency::Quorum, &select).await;
    assert_eq!(found, Ok(rows), "{select}");
}

async fn check_snapshots(node: &Node) {
    restore(node, &["--undo", "kept.dropped"]).await;
    assert_rows(node, "kept.dropped", 61).await;
    restore(node, &["--undo", "kept.emptied", "--as", "kept.refilled"]).await;
    assert_rows(node, "kept.refilled", 60).await;
    let only = ["--only", "kept.documents", "--as", "kept.monday"];
    restore(node, &[&["--snapshot", "monday"], &only[..]].concat()).await;
    assert_rows(node, "kept.monday", 1_200).await;
}

/// What 0.5 has added, and no answer shows.
async fn check_additions_of_0_5(archive: &str, nodes: &[Node]) {
    let last = nodes.last().unwrap();
    check_feeds(archive, last).await;
    // Only the records of a transaction have these rows: all were prepared, and none was resolved.
    let prepared = answer(last, "SELECT JSON id FROM strong.prepared").await;
    assert_eq!(prepared.len(), 4, "{prepared:?}");
    for (write, cause) in [
        (
            "UPDATE kept.members SET email = 'new@example.com' WHERE id = 8",
            "unique index",
        ),
        (
            "UPDATE kept.checked SET amount = -1 WHERE id = 8",
            "amount >= 0",
        ),
    ] {
        let refusal = request(last, Consistency::Quorum, write).await.unwrap_err();
        assert!(refusal.contains(cause), "{refusal}");
    }
    assert_rows(
        last,
        "system.messina_backup_schedule WHERE good_backup_id IS NOT NULL ALLOW FILTERING",
        1,
    )
    .await;
    if nodes.len() > 1 {
        // Only hints have the rows of the first node.
        until_rows(last, "SELECT id FROM lone.hinted", 60).await;
    }
}

#[rstest]
#[case("0.4", "lsm", &[3])]
#[case("0.4-fjall", "fjall", &[2])]
#[case("0.4-three-nodes", "lsm", &[2, 2, 3])]
#[case("0.5-encrypted", "sstable", &[3])]
#[case("0.5-lsm", "lsm", &[1])]
#[case("0.5-fjall", "fjall", &[2])]
#[case("0.5-three-nodes", "sstable", &[2, 1, 3])]
#[tokio::test]
async fn a_released_directory_opens_with_every_feature(
    #[case] archive: &str,
    #[case] engine: &str,
    #[case] shards: &[u32],
) {
    let threshold = "--compaction-rows-count-warning-threshold=1000";
    let (_keys, key) = key_option(archive, "--encryption-key-file");
    let mut options = [&LOGINS[..], &["--backend", engine, threshold]].concat();
    options.extend(key.as_deref());
    let mut nodes = open(archive, shards, &options).await;
    let last = nodes.last().unwrap();
    check_answers(archive, last).await;
    check_roles(last).await;
    assert_rows(last, "system.large_partitions", 2).await;
    // That engine keeps dictionaries inside its files.
    if engine != "sstable" {
        let metrics = last.metrics().await.unwrap();
        let dictionary = "messina_compression_dictionaries 1";
        assert!(metrics.lines().any(|line| line == dictionary), "{metrics}");
    }
    if nodes.len() > 1 {
        // Only Paxos state has this row: all nodes had accepted it, and none had its commit.
        let accepted = "SELECT owner FROM kept.locks WHERE id = 100";
        assert_eq!(request(last, Consistency::Serial, accepted).await, Ok(1));
    }
    if !archive.starts_with("0.4") {
        check_additions_of_0_5(archive, &nodes).await;
    }
    check_snapshots(last).await;

    check_rows_across_a_crash(archive, &mut nodes, 3).await;
    nodes[0].nodetool(&["flush"]).await.unwrap();
    check_answers(archive, &nodes[0]).await;
    let increment = "UPDATE kept.visits SET total = total + 1 WHERE page = 5";
    let incremented = request(&nodes[0], Consistency::All, increment).await;
    incremented.unwrap();
    let total = "SELECT JSON total FROM kept.visits WHERE page = 5";
    assert_eq!(answer(&nodes[0], total).await, [r#"{"total": 106}"#]);
    for node in &nodes {
        // A node rebuilds a damaged index by itself, so only its log would tell.
        let log = node.log();
        assert!(!log.contains("ERROR") && !log.contains("damaged"), "{log}");
    }
}

#[cfg(target_os = "linux")]
#[rstest]
#[case("0.4", &["sstable"], 3)]
#[case("0.4-fjall", &["sstable", "lsm"], 2)]
#[tokio::test]
async fn a_converted_directory_has_every_feature_and_its_snapshots(
    #[case] archive: &str,
    #[case] targets: &[&str],
    #[case] shards: u32,
) {
    let prepare = |_, workdir: &std::path::Path| {
        unpack(archive, "n1/", workdir);
        for target in targets {
            super::conversion::convert(workdir, target).unwrap();
        }
    };
    let options = [&OPTIONS[..], &LOGINS].concat();
    let mut nodes = Node::start_cluster_on(prepare, program(), &[shards], &options).await;
    check_answers(archive, &nodes[0]).await;
    check_roles(&nodes[0]).await;
    check_snapshots(&nodes[0]).await;
    check_rows_across_a_crash(archive, &mut nodes, 3).await;
    nodes[0].nodetool(&["flush"]).await.unwrap();
    nodes[0].nodetool(&["compact"]).await.unwrap();
    check_answers(archive, &nodes[0]).await;
}
