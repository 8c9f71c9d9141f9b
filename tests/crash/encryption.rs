//! Encryption at rest as an operator uses it: switching it on for existing data, rotating the key, and starts that are refused.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use messina_tests::node::Node;
use messina_tests::{HANG_TIMEOUT, program};
use tokio::time::{sleep, timeout};

const OLD: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";
const NEW: &str = "0102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f20";

/// It has no repetition, so compression leaves it as it is.
const MARKER: &str = "zq7Xk2Vw9Jp4Rt6Ym1Bn8Hc3";

#[expect(
    clippy::disallowed_methods,
    reason = "this test edits the keys as a person does"
)]
fn write_keys(file: &Path, keys: &[&str]) {
    std::fs::write(file, keys.join("\n")).unwrap();
}

/// The content of all files of a stopped node, but for its reserves, which are large and empty.
fn files(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut all = BTreeMap::new();
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            all.extend(files(&path));
        } else if !path.to_string_lossy().ends_with("reserve") {
            let bytes = std::fs::read(&path).unwrap();
            all.insert(path, bytes);
        }
    }
    all
}

fn files_with_marker(node: &Node) -> Vec<PathBuf> {
    let mut all = files(&node.workdir());
    all.retain(|_, bytes| String::from_utf8_lossy(bytes).contains(MARKER));
    all.into_keys().collect()
}

async fn insert(node: &Node, id: u32) {
    let statement = format!("INSERT INTO k.t (id, v) VALUES ({id}, '{MARKER}')");
    node.connect().await.query(&statement).await.unwrap();
}

async fn until_status_has(node: &Node, wanted: &str) {
    let has_it = async {
        while !node
            .nodetool(&["encryptionstatus"])
            .await
            .is_ok_and(|text| text.contains(wanted))
        {
            sleep(Duration::from_millis(100)).await;
        }
    };
    let result = timeout(HANG_TIMEOUT, has_it).await;
    assert!(
        result.is_ok(),
        "the status lacks {wanted:?}\n{}",
        node.log()
    );
}

async fn assert_refused(node: &mut Node, cause: &str) {
    let before = files(&node.workdir());
    assert!(!node.start_until_exit(1).await.success());
    assert!(node.log().contains(cause), "{}", node.log());
    assert!(before == files(&node.workdir()), "the files have changed");
}

async fn plain_node_with_a_row() -> Node {
    let options = [
        "--backend=sstable",
        "--commitlog-segment-size-in-mb=1",
        "--batch-size-fail-threshold-in-kb=256",
    ];
    let node = Node::start(program(), 1, &options).await;
    for statement in [
        "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
        "CREATE TABLE k.t (id int PRIMARY KEY, v text)",
    ] {
        node.connect().await.query(statement).await.unwrap();
    }
    insert(&node, 1).await;
    node
}

#[tokio::test]
async fn existing_data_is_encrypted_and_then_needs_its_key() {
    let folder = tempfile::tempdir().unwrap();
    let keys = folder.path().join("keys");
    let mut node = plain_node_with_a_row().await;
    node.nodetool(&["flush"]).await.unwrap();
    node.nodetool(&["snapshot", "-t", "plain"]).await.unwrap();
    insert(&node, 2).await;
    until_status_has(&node, "Encryption at rest is off").await;
    assert!(node.nodetool(&["rotatemasterkey"]).await.is_err());
    node.kill();
    assert!(!files_with_marker(&node).is_empty());

    write_keys(&keys, &[OLD]);
    let command = format!("cat '{}'", keys.display());
    node.begin_start(1, &["--encryption-key-command", &command]);
    until_status_has(&node, "Still in the clear:\n  Snapshot plain").await;
    assert!(
        node.metrics()
            .await
            .unwrap()
            .contains("messina_unencrypted_snapshots 1")
    );
    node.nodetool(&["clearsnapshot", "-t", "plain"])
        .await
        .unwrap();
    until_status_has(&node, "All data is encrypted").await;

    write_keys(&keys, &[NEW]);
    until_status_has(&node, "would not start again").await;
    write_keys(&keys, &[NEW, OLD]);
    assert!(
        node.nodetool(&["rotatemasterkey"])
            .await
            .unwrap()
            .contains("Rotated")
    );
    node.terminate().await;

    write_keys(&keys, &[NEW]);
    node.start_again(1).await;
    insert(&node, 3).await;
    let rows = node
        .connect()
        .await
        .query("SELECT v FROM k.t")
        .await
        .unwrap();
    assert_eq!(
        rows.cells(),
        vec![vec![Some(MARKER.as_bytes().to_vec())]; 3]
    );
    node.kill();
    assert_eq!(files_with_marker(&node), Vec::<PathBuf>::new());

    write_keys(&keys, &[OLD]);
    assert_refused(&mut node, "needs the master key").await;
    node.forget_option("--encryption-key-command");
    assert_refused(&mut node, "is encrypted; set encryption_key_file").await;
    assert!(!node.log().contains(OLD) && !node.log().contains(NEW));
}

/// Whether the restore journal and each manifest of a snapshot are encrypted.
fn documents(node: &Node) -> Vec<bool> {
    let mut all = files(&node.workdir());
    all.retain(|path, _| {
        let name = path.to_string_lossy();
        name.ends_with("restore.journal") || name.ends_with(".manifest")
    });
    Vec::from_iter(all.values().map(|bytes| bytes.starts_with(b"\x89MESENC")))
}

#[tokio::test]
async fn the_first_start_with_a_key_encrypts_the_journal_and_manifests() {
    let folder = tempfile::tempdir().unwrap();
    let keys = folder.path().join("keys");
    let mut node = plain_node_with_a_row().await;
    node.connect().await.query("DROP TABLE k.t").await.unwrap();
    node.terminate().await;
    assert_eq!(documents(&node), [false; 2]);

    write_keys(&keys, &[OLD]);
    node.begin_start(1, &["--encryption-key-file", keys.to_str().unwrap()]);
    until_status_has(&node, "All data is encrypted").await;
    node.terminate().await;
    assert_eq!(documents(&node), [true; 2]);
    assert_eq!(files_with_marker(&node), Vec::<PathBuf>::new());

    node.start_again(1).await;
    std::fs::copy(&keys, node.workdir().join("data/stray")).unwrap();
    until_status_has(&node, "data/stray").await;
    node.tool("restore", &["--undo", "k.t"], &[]).await.unwrap();
    let mut connection = node.connect().await;
    let rows = connection.query("SELECT v FROM k.t").await.unwrap();
    assert_eq!(rows.cells(), vec![vec![Some(MARKER.as_bytes().to_vec())]]);
}
