//! `sstable` keeps every feature when another program registers it under another name, and the programs of
//! release 0.5 keep their snapshots and backups.

use std::hash::{BuildHasher as _, RandomState};
use std::io::Write as _;
use std::time::Duration;

use messina_tests::HANG_TIMEOUT;
use messina_tests::node::Node;
use tempfile::NamedTempFile;
use tokio::time::{sleep, timeout};

const PROGRAM: &str = env!("CARGO_BIN_EXE_renamed-node");
const ROWS: usize = 100;

async fn start(more: &[&str]) -> Node {
    start_on("renamed", more).await
}

/// A node of two shards, with one tablet of flushed rows in `k.t`, which is large enough to move as files.
async fn start_on(engine: &str, more: &[&str]) -> Node {
    let options = [&["--backend", engine], more].concat();
    let node = Node::start_cluster(PROGRAM, &[2], &options).await.remove(0);
    let mut client = node.connect().await;
    for statement in [
        "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 1} AND tablets = {'initial': 1}",
        "CREATE TABLE k.t (p int, c int, v blob, PRIMARY KEY (p, c))",
    ] {
        client.query(statement).await.unwrap();
    }
    for row in 0..ROWS {
        let random = RandomState::new();
        let value = String::from_iter((0..1_000).map(|n| format!("{:016x}", random.hash_one(n))));
        let insert = format!("INSERT INTO k.t (p, c, v) VALUES (0, {row}, 0x{value})");
        client.query(&insert).await.unwrap();
    }
    node.nodetool(&["flush"]).await.unwrap();
    node
}

async fn rows(node: &Node, table: &str) -> usize {
    let select = format!("SELECT c FROM {table}");
    let found = node.connect().await.query(&select).await;
    found.unwrap().cells().len()
}

/// Runs the program with the words of a line.
async fn run(node: &Node, line: &str) -> String {
    let words = Vec::from_iter(line.split(' '));
    node.tool(words[0], &words[1..], &[]).await.expect(line)
}

async fn until(mut is_so: impl AsyncFnMut() -> bool) {
    let waiting = async {
        while !is_so().await {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(HANG_TIMEOUT, waiting).await.unwrap();
}

fn key_file() -> NamedTempFile {
    let mut keys = NamedTempFile::new().unwrap();
    writeln!(keys, "{}", "0123456789abcdef".repeat(4)).unwrap();
    keys
}

/// Takes a snapshot, and restores it as the table of that name.
async fn snapshot_and_restore(node: &Node, tag: &str) {
    run(node, &format!("nodetool snapshot -t {tag} k")).await;
    run(
        node,
        &format!("restore --snapshot {tag} --only k.t --as k.{tag}"),
    )
    .await;
    assert_eq!(rows(node, &format!("k.{tag}")).await, ROWS);
}

/// Takes a backup into a folder, and restores it as `k.restored`.
async fn back_up_and_restore(node: &Node, root: &str) {
    run(node, &format!("backup schedule set {root}/backups")).await;
    run(node, "backup schedule run").await;
    run(
        node,
        &format!("restore {root}/backups --only k.t --as k.restored"),
    )
    .await;
    assert_eq!(rows(node, "k.restored").await, ROWS);
}

#[tokio::test]
async fn it_lacks_nothing_and_encrypts() {
    let keys = key_file();
    let node = start(&["--encryption-key-file", keys.path().to_str().unwrap()]).await;
    let log = node.log();
    assert!(
        log.contains("the storage engine has every feature"),
        "{log}"
    );
    assert!(!log.contains("storage engine is limited"), "{log}");
    let status = async || run(&node, "nodetool encryptionstatus").await;
    until(async || status().await.contains("All data is encrypted")).await;
}

#[tokio::test]
async fn its_snapshots_are_checkpoints() {
    let node = start(&[]).await;
    snapshot_and_restore(&node, "monday").await;
    let log = node.log();
    assert!(log.contains("renamed opens monday.data"), "{log}");
}

#[tokio::test]
async fn its_backups_are_pieces() {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path().to_str().unwrap();
    let node = start(&["--backup-allowed-locations", root]).await;
    back_up_and_restore(&node, root).await;
    // Only pieces are read through a scratch database.
    let log = node.log();
    assert!(log.contains("renamed opens .scratch-"), "{log}");
}

#[tokio::test]
async fn its_checkpoints_and_pieces_wait_until_the_upgrade_is_finalized() {
    const INJECTIONS: &str = "--error-injections-at-startup";
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path().to_str().unwrap();
    let previous = "[{name: suppress_features, value: data_format_6}]";
    let mut node = start(&["--backup-allowed-locations", root, INJECTIONS, previous]).await;
    assert!(node.terminate().await.success());
    node.forget_option(INJECTIONS);
    node.set_variable("MESSINA_HOLD_UPGRADE", "true");
    node.start_again(2).await;
    snapshot_and_restore(&node, "held").await;
    back_up_and_restore(&node, root).await;
    let log = node.log();
    assert!(!log.contains(" opens held.data"), "{log}");
    assert!(!log.contains(" opens .scratch-"), "{log}");

    run(&node, "nodetool upgrade finalize").await;
    snapshot_and_restore(&node, "finalized").await;
    let log = node.log();
    assert!(log.contains("renamed opens finalized.data"), "{log}");
}

#[tokio::test]
async fn a_program_without_sstable_restores_its_pieces() {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path().to_str().unwrap();
    let allowed = ["--backup-allowed-locations", root];
    let mut source = start_on("sstable", &allowed).await;
    back_up_and_restore(&source, root).await;
    let log = source.log();
    assert!(log.contains("renamed opens .scratch-"), "{log}");
    assert!(source.terminate().await.success());

    let options = [["--backend", "overstated"], allowed].concat();
    let target = Node::start(PROGRAM, 1, &options).await;
    run(&target, &format!("restore {root}/backups --only k.t")).await;
    assert_eq!(rows(&target, "k.t").await, ROWS);
}

#[tokio::test]
async fn an_encrypted_node_restores_past_a_wrapper_that_takes_no_keyring() {
    let (folder, keys) = (tempfile::tempdir().unwrap(), key_file());
    let root = folder.path().to_str().unwrap();
    let options = [
        ["--backup-allowed-locations", root],
        ["--encryption-key-file", keys.path().to_str().unwrap()],
    ];
    let node = start_on("sstable", &options.concat()).await;
    back_up_and_restore(&node, root).await;
    let log = node.log();
    assert!(!log.contains("renamed opens"), "{log}");
}

#[tokio::test]
async fn an_engine_that_only_declares_checkpoints_takes_snapshots() {
    let node = start_on("overstated", &[]).await;
    snapshot_and_restore(&node, "monday").await;
}

#[tokio::test]
async fn its_tablets_move_as_files() {
    let first = start(&[]).await;
    let mut second = first.new_peer(2, &["--backend", "renamed"]);
    second.start_again(2).await;
    let alter = "ALTER KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 2}";
    first.connect().await.query(alter).await.unwrap();
    until(async || {
        let metrics = second.metrics().await.unwrap();
        let mut lines = metrics.lines();
        let bytes = lines.find(|line| line.starts_with("messina_streaming_file_bytes_total"));
        !bytes.unwrap().ends_with(" 0")
    })
    .await;
}
