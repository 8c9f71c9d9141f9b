//! One bad replica stops no backup and no restore while others have its tablets.
#![expect(clippy::disallowed_methods, reason = "it damages real files")]

use std::fs;

use cql_protocol::Consistency::{All, One, Quorum};
use messina_tests::node::Node;
use node_env::{Rng as _, SeededRng};

use super::{
    POINTS, assert_duplicate, cql, files, inject, location, messina, refused, until_built,
};
use crate::cluster::recovery::recover;
use crate::cluster::{cluster, keys, request, until_all_are_up};

const OPTIONS: [&str; 3] = ["--num-tokens", "2", "--auto-repair-enabled=false"];
const STRONG: &str = "
    CREATE KEYSPACE s WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 3} AND tablets = {'initial': 2} AND consistency = 'global'
    CREATE TABLE s.t (p int PRIMARY KEY)";

async fn three_with_a_row() -> Vec<Node> {
    let nodes = cluster(&[1; 3], &OPTIONS).await;
    cql(&nodes[0], "INSERT INTO k.t (p) VALUES (1)").await;
    nodes
}

async fn until_down(node: &Node, count: &str) {
    node.until_api_says("/failure_detector/count/endpoint/down", count)
        .await;
}

#[tokio::test]
async fn a_backup_goes_on_without_a_snapshot_that_fails_or_hangs() {
    const POINT: &str = "snapshot_before_write";
    let nodes = three_with_a_row().await;
    let (directory, address) = (location(&nodes[0]), nodes[2].address().ip());
    inject(&nodes[2], &format!("{POINT}?action=await_message")).await;
    let line = format!("backup {directory} --retry-timeout 1");
    let summary = messina(&nodes[0], &line).await.unwrap();
    assert!(
        summary.contains(&format!("without node {address}")),
        "{summary}"
    );
    nodes[2]
        .api("DELETE", &format!("{POINTS}/{POINT}"))
        .await
        .unwrap();

    // A file is where the directory of snapshots belongs.
    let block = |node: &Node| {
        let path = node.workdir().join("data/snapshots");
        drop(fs::remove_dir(&path));
        fs::write(path, "").unwrap();
    };
    block(&nodes[2]);
    let summary = messina(&nodes[0], &line).await.unwrap();
    assert!(
        summary.contains(&format!("without node {address}")),
        "{summary}"
    );
    messina(&nodes[0], &format!("restore {directory} --as copy"))
        .await
        .unwrap();
    assert_eq!(request(&nodes[0], All, "SELECT p FROM copy.t").await, Ok(1));
    nodes[..2].iter().for_each(block);
    refused(&nodes[0], &line, &format!("node {address}: ")).await;
}

#[tokio::test]
async fn a_dead_node_stops_no_resumed_backup_no_undo_and_no_backup_after_a_recovery() {
    let mut nodes = three_with_a_row().await;
    let (directory, address) = (location(&nodes[0]), nodes[2].address().ip());
    cql(&nodes[0], STRONG).await;
    request(&nodes[0], Quorum, "INSERT INTO s.t (p) VALUES (1)")
        .await
        .unwrap();
    inject(&nodes[2], "backup_before_export").await;
    let backup = format!("backup {directory} --retry-timeout 2");
    refused(&nodes[0], &backup, "--resume").await;
    cql(&nodes[0], "DROP TABLE k.t").await;
    nodes[2].kill();
    until_down(&nodes[0], "1").await;

    refused(
        &nodes[0],
        &format!("{backup} --resume"),
        &format!("node {address}"),
    )
    .await;
    let summary = messina(&nodes[0], &format!("{backup} --resume --skip-down-nodes"))
        .await
        .unwrap();
    assert!(
        summary.contains(&format!("without some replicas of node {address}")),
        "{summary}"
    );
    let summary = messina(&nodes[0], "restore --undo k --retry-timeout 2")
        .await
        .unwrap();
    assert!(
        summary.contains(&format!("Node {address} lacks")),
        "{summary}"
    );
    assert_eq!(keys(&nodes[0], Quorum).await, [1].into());
    // A strongly consistent table gives up its replicas on the dead node, be it old or new.
    for (flag, table) in [("--merge", "s.t"), ("--as=other", "other.t")] {
        let line = format!("restore {directory} --only s {flag} --skip-down-nodes");
        messina(&nodes[0], &line).await.unwrap();
        let select = format!("SELECT p FROM {table}");
        assert_eq!(request(&nodes[0], Quorum, &select).await, Ok(1));
    }
    cql(&nodes[0], "DROP KEYSPACE other").await;

    nodes[1].kill();
    until_down(&nodes[0], "2").await;
    recover(&nodes[0], &nodes[1..]).await.unwrap();
    let summary = messina(&nodes[0], &backup).await.unwrap();
    assert!(summary.contains("2 tables"), "{summary}");
    messina(
        &nodes[0],
        &format!("restore {directory} --only s.t --as k.strong"),
    )
    .await
    .unwrap();
    assert_eq!(
        request(&nodes[0], One, "SELECT p FROM k.strong").await,
        Ok(1)
    );
}

#[tokio::test]
async fn a_replacement_and_a_unique_index_need_every_replica() {
    let options = [&OPTIONS[..], &["--auto-snapshot=false"]].concat();
    let mut nodes = cluster(&[1; 3], &options).await;
    let (directory, address) = (location(&nodes[0]), nodes[2].address().ip());
    cql(&nodes[0], "INSERT INTO k.t (p) VALUES (1)").await;
    let unique = "
        CREATE TABLE k.u (p int PRIMARY KEY, v int) WITH transactional_mode = 'full'
        CREATE UNIQUE INDEX one_v ON k.u (v)
        INSERT INTO k.u (p, v) VALUES (1, 1)";
    cql(&nodes[0], unique).await;
    let backup = format!("backup {directory}");
    messina(&nodes[0], &backup).await.unwrap();
    cql(&nodes[0], "INSERT INTO k.t (p) VALUES (2)").await;
    nodes[2].kill();
    until_down(&nodes[0], "1").await;

    let line = format!("restore {directory} --only k.t --replace --yes");
    let skipping = format!("{line} --skip-down-nodes");
    let why = messina(&nodes[0], &skipping).await.unwrap_err();
    let cause = format!("cannot be replaced without node {address}");
    assert!(why.contains(&cause), "{why}");
    assert!(why.contains("Nothing was changed"), "{why}");
    assert_eq!(keys(&nodes[0], Quorum).await, [1, 2].into());

    let unique = format!("restore {directory} --only k.u --skip-down-nodes");
    refused(
        &nodes[0],
        &unique,
        "cannot get the restored rows without node",
    )
    .await;
    let (copy, build) = (format!("{unique} --as k.copy"), "view_build_step");
    // The other nodes could end the build before the command looks at it.
    inject(&nodes[0], build).await;
    refused(&nodes[0], &copy, "copy_one_v: it refuses writes").await;
    let path = format!("{POINTS}/{build}");
    nodes[0].api("DELETE", &path).await.unwrap();

    nodes[2].start_again(1).await;
    until_all_are_up(&nodes).await;
    messina(&nodes[0], &line).await.unwrap();
    assert_eq!(keys(&nodes[0], All).await, [1].into());
    for node in &nodes {
        let listed = messina(node, "nodetool listsnapshots").await.unwrap();
        assert!(listed.contains("truncated-"), "{listed}");
    }
    until_built(&nodes[0], "k.copy_one_v").await;
    assert_duplicate(&nodes[0], "INSERT INTO k.copy (p, v) VALUES (2, 1)").await;
}

#[tokio::test]
async fn an_undo_goes_on_without_a_damaged_replica() {
    let (mut nodes, mut rng) = (cluster(&[1; 3], &OPTIONS).await, SeededRng::new(1));
    let rows = String::from_iter((0..60).map(|p| {
        let value = String::from_iter((0..2_000).map(|_| format!("{:016x}", rng.next_u64())));
        format!("INSERT INTO k.t (p, b) VALUES ({p}, 0x{value})\n")
    }));
    cql(
        &nodes[0],
        &format!("ALTER TABLE k.t ADD b blob\n{rows}DROP TABLE k.t"),
    )
    .await;
    messina(&nodes[2], "nodetool compact").await.unwrap();
    assert!(nodes[2].terminate().await.success());
    let tables = files(nodes[2].workdir().join("data/engine"));
    let largest = tables
        .iter()
        .filter(|path| path.extension().is_some_and(|end| end == "sst"))
        .max_by_key(|path| path.metadata().unwrap().len())
        .unwrap();
    let mut bytes = fs::read(largest).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle..middle + 64].fill(0xaa);
    fs::write(largest, bytes).unwrap();
    nodes[2].start_again(1).await;
    until_all_are_up(&nodes).await;

    let mut undo = nodes[0].spawn_tool("restore", &["--undo", "k.t"]);
    undo.until_it_says("going on with the other replicas of k.t")
        .await;
    undo.until_it_says("Restored").await;
    assert_eq!(keys(&nodes[0], All).await, (0..60).collect());
}
