//! Data directories that the releases left at `kill -9` open with every row.
//!
//! `released/write.py` made the archives from the statements beside it. What they must hold is what this build makes of the
//! same statements on an empty directory. `features` and `backups` check what the archives have from 0.4 on.

mod backups;
#[cfg(target_os = "linux")]
mod conversion;
mod features;
mod feeds;

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use cql_protocol::{Consistency, OutgoingParameters};
use messina_tests::node::Node;
use messina_tests::{HANG_TIMEOUT, program};
use node_env::Deadline;
use rstest::rstest;
use serde_json::Value;
use tempfile::TempDir;
use tokio::time::sleep;

use crate::cluster::upgrade::until_features_are_enabled;
use crate::cluster::{OPTIONS, request, until_all_are_up};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/cluster/released");

type Rows = Vec<Vec<Option<Vec<u8>>>>;

/// Unpacks a file or folder of an archive into `target`.
fn unpack(archive: &str, member: &str, target: &Path) {
    std::fs::create_dir_all(target).unwrap();
    let unpacked = Command::new("tar")
        .args(["-xzf", &format!("{FOLDER}/{archive}.tar.gz")])
        .arg(format!(
            "--strip-components={}",
            member.matches('/').count()
        ))
        .arg("-C")
        .arg(target)
        .arg(member)
        .status();
    assert!(unpacked.unwrap().success());
}

/// What `write.py` has recorded in a JSON file of an archive.
fn recorded(archive: &str, name: &str) -> Value {
    let (folder, file) = (tempfile::tempdir().unwrap(), format!("{name}.json"));
    unpack(archive, &file, folder.path());
    serde_json::from_slice(&std::fs::read(folder.path().join(file)).unwrap()).unwrap()
}

/// A folder with the master keys of an archive, and `flag` with their file if it is encrypted.
fn key_option(archive: &str, flag: &str) -> (TempDir, Option<String>) {
    let folder = tempfile::tempdir().unwrap();
    let option = archive.ends_with("-encrypted").then(|| {
        unpack(archive, "master.keys", folder.path());
        format!("{flag}={}", folder.path().join("master.keys").display())
    });
    (folder, option)
}

async fn open(archive: &str, shards: &[u32], more: &[&str]) -> Vec<Node> {
    let prepare = |node, workdir: &Path| unpack(archive, &format!("n{node}/"), workdir);
    let options = [&OPTIONS[..], more].concat();
    let nodes = Node::start_cluster_on(prepare, program(), shards, &options).await;
    until_all_are_up(&nodes).await;
    nodes
}

/// The time since the archive was written, which tar has kept with its files.
fn age(archive: &str) -> Duration {
    let folder = tempfile::tempdir().unwrap();
    unpack(archive, "n1/data/FORMAT", folder.path());
    let file = folder.path().join("FORMAT").metadata().unwrap();
    file.modified().unwrap().elapsed().unwrap_or_default()
}

/// The rows of a `SELECT JSON` at QUORUM. It is repeated while it fails, as during an election.
pub(crate) async fn answer(node: &Node, select: &str) -> Vec<String> {
    let mut client = node.connect().await;
    let deadline = Deadline::after(HANG_TIMEOUT);
    let parameters = OutgoingParameters::new(Consistency::Quorum);
    loop {
        match client.query_with(select, &parameters).await {
            Ok(rows) => {
                let cells = rows.cells().into_iter().flatten().flatten();
                return cells.map(|cell| String::from_utf8(cell).unwrap()).collect();
            }
            Err(error) => assert!(!deadline.has_passed(), "{select}: {error}"),
        }
        sleep(Duration::from_millis(500)).await;
    }
}

/// The statements of a file: one on each line, and 60 of a line with `$i`.
pub(crate) fn statements(name: &str) -> Vec<String> {
    let text = std::fs::read_to_string(format!("{FOLDER}/{name}.cql")).unwrap();
    let lines = text.lines().filter(|line| !line.starts_with("--"));
    let repeated = lines.flat_map(|line| {
        let count = if line.contains("$i") { 60 } else { 1 };
        (0..count).map(move |i| line.replace("$i", &i.to_string()))
    });
    repeated.collect()
}

pub(crate) async fn content(node: &Node, level: Consistency) -> Vec<Rows> {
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

async fn expected_content(age: Duration) -> Vec<Rows> {
    let options = [&OPTIONS[..], &["--commitlog-sync", "periodic"]].concat();
    let node = Node::start(program(), 1, &options).await;
    let mut client = node.connect().await;
    for statement in ["flushed", "logged"].into_iter().flat_map(statements) {
        // The archive's rows expire one day, which must not fail the test.
        let ttl = statement.split_once("USING TTL ");
        if ttl.is_some_and(|(_, seconds)| age.as_secs() >= seconds.parse::<u64>().unwrap()) {
            continue;
        }
        client
            .query(&statement.replace("$factor", "1"))
            .await
            .unwrap();
    }
    content(&node, Consistency::One).await
}

#[rstest]
#[case("0.1", &[3])]
#[case("0.2", &[1])]
#[case("0.3", &[2])]
#[case("0.3-three-nodes", &[2, 1, 3])]
#[tokio::test]
async fn a_released_directory_opens_with_every_row(#[case] archive: &str, #[case] shards: &[u32]) {
    let mut nodes = open(archive, shards, &[]).await;
    check_rows_across_a_crash(archive, &mut nodes, 1).await;
}

/// The rows are there, also after schema changes, a crash and a start with so many shards.
async fn check_rows_across_a_crash(archive: &str, nodes: &mut [Node], shards: u32) {
    let expected = expected_content(age(archive)).await;
    for node in nodes.iter() {
        assert_eq!(content(node, Consistency::One).await, expected);
    }
    until_features_are_enabled(nodes).await;
    for change in [
        "CREATE TYPE shop.later (a int)",
        "ALTER TYPE shop.later ADD b int",
        "CREATE TABLE shop.later (p int PRIMARY KEY, v frozen<later>)",
        "INSERT INTO shop.later (p, v) VALUES (1, {a: 1, b: 2})",
    ] {
        request(&nodes[0], Consistency::All, change).await.unwrap();
    }
    nodes[0].kill();
    nodes[0].start_again(shards).await;
    assert_eq!(content(&nodes[0], Consistency::One).await, expected);
    let later = request(&nodes[0], Consistency::One, "SELECT v FROM shop.later").await;
    assert_eq!(later, Ok(1));
}
