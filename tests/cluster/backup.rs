//! Snapshots, `messina backup` and `messina restore`.

mod bad_input;
mod cdc;
mod cluster_snapshots;
mod content;
mod deleted_replicas;
mod faults;
mod formats;
pub(crate) mod keys;
mod latest;
mod locations;
mod markers;
mod missing_rows;
mod mock_s3;
mod newest;
mod one_command;
mod plans;
pub(crate) mod point_in_time;
mod random_times;
mod renames;
mod replicas;
mod resume;
mod s3;
mod s3_files;
mod s3_setups;
pub(crate) mod schedule;
mod schedule_keys;
mod scheduled_sources;
mod snapshots;
mod standby;
mod tasks;
mod transfers;
mod undo;
mod views;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use cql_protocol::{Consistency, OutgoingParameters};
use messina_tests::node::Node;
use messina_tests::{HANG_TIMEOUT, program};
use node_env::Deadline;

use crate::cluster::storage::until;
use crate::cluster::{OPTIONS, post, request};

const POINTS: &str = "/v2/error_injection/injection";
const KEYSPACE: &str = "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}";

async fn single(more: &[&str]) -> Node {
    let options = [&OPTIONS, more, &["--num-tokens", "4"]].concat();
    Node::start_cluster(program(), &[2], &options)
        .await
        .remove(0)
}

/// Runs a statement for each line, at ALL.
pub(crate) async fn cql(node: &Node, script: &str) {
    let mut client = node.connect().await;
    for statement in script.trim().lines() {
        let result = client
            .query_with(statement, &OutgoingParameters::new(Consistency::All))
            .await;
        result.unwrap_or_else(|error| panic!("{statement:.200}: {error}"));
    }
}

/// A node with 40 rows in `k.t`.
async fn with_rows(more: &[&str]) -> Node {
    let node = single(more).await;
    let rows =
        String::from_iter((0..40).map(|p| format!("INSERT INTO k.t (p, v) VALUES ({p}, 'old');")));
    cql(&node, &format!("{KEYSPACE}\nCREATE TABLE k.t (p int PRIMARY KEY, v text)\nBEGIN UNLOGGED BATCH {rows} APPLY BATCH")).await;
    node
}

async fn count(node: &Node, from: &str) -> usize {
    request(node, Consistency::One, &format!("SELECT * FROM {from}"))
        .await
        .unwrap()
}

async fn assert_duplicate(node: &Node, write: &str) {
    let error = node.connect().await.query(write).await.expect_err(write);
    assert!(error.to_string().contains("Duplicate value"), "{error}");
}

/// Runs `messina` with the words of a line.
async fn messina(node: &Node, line: &str) -> Result<String, String> {
    let words = Vec::from_iter(line.split(' '));
    node.tool(words[0], &words[1..], &[]).await
}

async fn refused(node: &Node, line: &str, why: &str) {
    let error = messina(node, line).await.expect_err(line);
    assert!(error.contains(why), "{line}: {error}");
}

async fn until_hit(node: &Node, point: &str, times: usize) {
    let path = format!("{POINTS}/{point}/enters");
    let hits = async || node.api("GET", &path).await.unwrap().1.parse::<usize>();
    until(async || hits().await.unwrap() >= times).await;
}

async fn until_built(node: &Node, view: &str) {
    let deadline = Deadline::after(HANG_TIMEOUT);
    while let Err(why) = node.nodetool(&["viewbuildstatus", view]).await {
        assert!(!deadline.has_passed(), "{why}");
        assert!(why.contains("has not finished building"), "{why}");
        tokio::time::sleep(std::time::Duration::from_millis(200)).await;
    }
}

async fn inject(node: &Node, point: &str) {
    post(node, &format!("{POINTS}/{point}")).await;
}

/// A directory that goes with the node.
fn location(node: &Node) -> String {
    node.workdir()
        .with_file_name("backups")
        .to_str()
        .unwrap()
        .to_owned()
}

pub(crate) fn files(directory: impl AsRef<Path>) -> BTreeSet<PathBuf> {
    let paths = std::fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    paths
        .flat_map(|path| {
            if path.is_dir() {
                files(path)
            } else {
                [path].into()
            }
        })
        .collect()
}
