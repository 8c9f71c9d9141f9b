//! Data directories that the releases left at `kill -9` open with every row.
//!
//! `released/write.py` made the archives from the statements beside it. What they must hold is what this build makes of the
//! same statements on an empty directory.

use std::path::Path;
use std::process::Command;

use cql_protocol::{Consistency, OutgoingParameters};
use messina::boot::VERSIONS;
use messina_tests::node::Node;
use messina_tests::program;
use rstest::rstest;

use crate::cluster::{OPTIONS, request, until_all_are_up, until_rows};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/cluster/released");

type Rows = Vec<Vec<Option<Vec<u8>>>>;

fn unpack(archive: &str, node: u8, workdir: &Path) {
    std::fs::create_dir_all(workdir).unwrap();
    let unpacked = Command::new("tar")
        .args(["-xzf", &format!("{FOLDER}/{archive}.tar.gz")])
        .args(["--strip-components=1", "-C"])
        .arg(workdir)
        .arg(format!("n{node}"))
        .status();
    assert!(unpacked.unwrap().success());
}

/// The statements of a file: one on each line, and 60 of a line with `$i`.
fn statements(name: &str) -> Vec<String> {
    let text = std::fs::read_to_string(format!("{FOLDER}/{name}.cql")).unwrap();
    let lines = text.lines().filter(|line| !line.starts_with("--"));
    let repeated = lines.flat_map(|line| {
        let count = if line.contains("$i") { 60 } else { 1 };
        (0..count).map(move |i| line.replace("$i", &i.to_string()))
    });
    repeated.collect()
}

async fn content(node: &Node, level: Consistency) -> Vec<Rows> {
    let mut client = node.connect().await;
    let mut content = Vec::new();
    for select in statements("content") {
        let rows = client
            .query_with(&select, &OutgoingParameters::new(level))
            .await;
        let rows = rows.unwrap().cells();
        assert!(!rows.is_empty(), "{select}");
        content.push(rows);
    }
    content
}

async fn expected_content() -> Vec<Rows> {
    let options = [&OPTIONS[..], &["--commitlog-sync", "periodic"]].concat();
    let node = Node::start(program(), 1, &options).await;
    let mut client = node.connect().await;
    for statement in ["flushed", "logged"].into_iter().flat_map(statements) {
        client
            .query(&statement.replace("$factor", "1"))
            .await
            .unwrap();
    }
    content(&node, Consistency::One).await
}

#[rstest]
#[case("2216352", &[3])]
#[case("b77f77f", &[1])]
#[case("7090ce3", &[2])]
#[case("7090ce3-three-nodes", &[2, 1, 3])]
#[tokio::test]
async fn a_released_directory_opens_with_every_row(#[case] archive: &str, #[case] shards: &[u32]) {
    let expected = expected_content().await;
    let prepare = |node, workdir: &Path| unpack(archive, node, workdir);
    let mut nodes = Node::start_cluster_on(prepare, program(), shards, &OPTIONS).await;
    until_all_are_up(&nodes).await;
    for node in &nodes {
        assert_eq!(content(node, Consistency::One).await, expected);
    }
    for feature in VERSIONS.features {
        let enabled = format!(
            "SELECT host_id FROM system.topology WHERE enabled_features CONTAINS '{feature}' ALLOW FILTERING"
        );
        until_rows(&nodes[0], &enabled, nodes.len()).await;
    }
    for change in [
        "CREATE TYPE shop.later (a int)",
        "ALTER TYPE shop.later ADD b int",
        "CREATE TABLE shop.later (p int PRIMARY KEY, v frozen<later>)",
        "INSERT INTO shop.later (p, v) VALUES (1, {a: 1, b: 2})",
    ] {
        request(&nodes[0], Consistency::All, change).await.unwrap();
    }
    nodes[0].kill();
    nodes[0].start_again(1).await;
    assert_eq!(content(&nodes[0], Consistency::One).await, expected);
    let later = request(&nodes[0], Consistency::One, "SELECT v FROM shop.later").await;
    assert_eq!(later, Ok(1));
}
