//! With encryption at rest, no file of a node holds keys, values or schemas in the clear.
#![expect(clippy::disallowed_methods, reason = "it searches real files")]

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cql_protocol::Consistency::{One, Quorum};
use messina_tests::node::Node;
use messina_tests::program;

use crate::cluster::storage::until;
use crate::cluster::{OPTIONS, request, until_all_are_up};

const KEY: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";

/// Every marker begins so.
pub(crate) const MARKER: &str = "MARKER";

pub(crate) const SCHEMA: &str = "
    CREATE KEYSPACE k WITH $replication
    CREATE KEYSPACE saved WITH $replication
    CREATE KEYSPACE gone WITH $replication
    CREATE KEYSPACE strong WITH $replication AND tablets = {'initial': 1} AND consistency = 'global'
    CREATE TABLE k.t (p text, c text, s text STATIC, v text, tags set<text>, \"MARKERCOLUMN\" int, PRIMARY KEY (p, c)) WITH $plain
    CREATE TABLE k.indexed (p text PRIMARY KEY, by_global text, by_attached text, by_view text) WITH $plain
    CREATE INDEX ON k.indexed (by_global)
    CREATE INDEX ON k.indexed (by_attached) USING 'sai'
    CREATE MATERIALIZED VIEW k.by_view AS SELECT p, by_view FROM k.indexed WHERE p IS NOT NULL AND by_view IS NOT NULL PRIMARY KEY (by_view, p) WITH $plain
    CREATE TABLE k.points (p text PRIMARY KEY, v vector<float, 3>) WITH $plain
    CREATE INDEX ON k.points (v) USING 'sai' WITH OPTIONS = {'similarity_function': 'euclidean'}
    CREATE TABLE k.counts (p text PRIMARY KEY, n counter) WITH $plain
    CREATE TABLE k.locks (p text PRIMARY KEY, v text) WITH $plain
    CREATE TABLE strong.t (p text PRIMARY KEY, v text) WITH $plain
    CREATE TABLE saved.t (p text PRIMARY KEY, \"MARKERSAVED\" text) WITH $plain
    CREATE TABLE gone.t (p text PRIMARY KEY, \"MARKERGONE\" text) WITH $plain";

/// The set is above the threshold for large collections, so its keys get into `STATISTICS`.
pub(crate) const WRITES: &str = "
    INSERT INTO k.t (p, c, s, v, tags) VALUES ('MARKERPARTITION', 'MARKERCLUSTERING', 'MARKERSTATIC', 'MARKERVALUE', {'MARKERELEMENT', 'a', 'b', 'c', 'd'})
    DELETE FROM k.t WHERE p = 'MARKERDELETED' AND c > 'MARKERBOUND'
    BEGIN BATCH INSERT INTO k.t (p, c) VALUES ('MARKERBATCH', 'a'); INSERT INTO k.t (p, c) VALUES ('other', 'a') APPLY BATCH
    INSERT INTO k.indexed (p, by_global, by_attached, by_view) VALUES ('MARKERBASE', 'MARKERGLOBAL', 'MARKERATTACHED', 'MARKERVIEW')
    INSERT INTO k.points (p, v) VALUES ('MARKERPOINT', $vector)
    UPDATE k.counts SET n = n + 1 WHERE p = 'MARKERCOUNTER'
    INSERT INTO k.locks (p, v) VALUES ('MARKERLOCK', 'MARKERPAXOS') IF NOT EXISTS
    INSERT INTO strong.t (p, v) VALUES ('MARKERSTRONG', 'MARKERRAFT')
    INSERT INTO saved.t (p, \"MARKERSAVED\") VALUES ('MARKERSNAPSHOT', 'a')
    INSERT INTO gone.t (p, \"MARKERGONE\") VALUES ('MARKERDROPPED', 'a')";

pub(crate) const HINTED: &str =
    "INSERT INTO k.t (p, c, v) VALUES ('MARKERHINT', 'a', 'MARKERUNFLUSHED')";

/// Each finds one row.
pub(crate) const READS: &str = "
    SELECT p FROM k.t WHERE p = 'MARKERPARTITION' AND c = 'MARKERCLUSTERING' AND s = 'MARKERSTATIC' AND v = 'MARKERVALUE' AND tags CONTAINS 'MARKERELEMENT' ALLOW FILTERING
    SELECT p FROM k.t WHERE p = 'MARKERBATCH'
    SELECT p FROM k.t WHERE p = 'MARKERHINT' AND v = 'MARKERUNFLUSHED' ALLOW FILTERING
    SELECT p FROM k.indexed WHERE by_global = 'MARKERGLOBAL'
    SELECT p FROM k.indexed WHERE by_attached = 'MARKERATTACHED'
    SELECT p FROM k.by_view WHERE by_view = 'MARKERVIEW'
    SELECT n FROM k.counts WHERE p = 'MARKERCOUNTER'
    SELECT p FROM k.locks WHERE p = 'MARKERLOCK' AND v = 'MARKERPAXOS' ALLOW FILTERING
    SELECT v FROM strong.t WHERE p = 'MARKERSTRONG'";

pub(crate) fn statements(script: &str) -> Vec<String> {
    let vector = [*b"MARK", *b"ERVE", *b"CTOR"].map(f32::from_be_bytes);
    let script = script
        .replace(
            "$replication",
            "replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 3}",
        )
        .replace("$plain", "compression = {'enabled': false}")
        .replace("$vector", &format!("{vector:?}"));
    Vec::from_iter(script.trim().lines().map(|line| line.trim().to_owned()))
}

pub(crate) async fn execute(node: &Node, script: &str) {
    for statement in statements(script) {
        let result = request(node, Quorum, &statement).await;
        result.unwrap_or_else(|error| panic!("{statement}: {error}"));
    }
}

/// Adds the text of each file below `directory` that has a marker. A running node may remove files meanwhile.
fn search(directory: &Path, found: &mut BTreeMap<PathBuf, String>) {
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        let path = entry.path();
        // The reserves are large, and nothing is ever written to them.
        let is_reserve = path.to_string_lossy().ends_with("reserve");
        if path.is_dir() {
            search(&path, found);
        } else if !is_reserve && let Ok(bytes) = std::fs::read(&path) {
            let text = String::from_utf8_lossy(&bytes);
            if text.contains(MARKER) {
                let text = text.replace('\0', "");
                found.entry(path).or_default().push_str(&text);
            }
        }
    }
}

async fn read_back(nodes: &[Node]) {
    until_all_are_up(nodes).await;
    // Only its hint brings this row to the last node.
    let hinted = "SELECT p FROM k.t WHERE p = 'MARKERHINT'";
    until(async || request(&nodes[2], One, hinted).await == Ok(1)).await;
    for select in statements(READS) {
        until(async || request(&nodes[1], Quorum, &select).await == Ok(1)).await;
    }
    for select in statements("SELECT p FROM k.points ORDER BY v ANN OF $vector LIMIT 1") {
        until(async || request(&nodes[1], One, &select).await == Ok(1)).await;
    }
    let restore = ["--snapshot", "monday", "--only", "saved", "--as", "copy"];
    nodes[0].tool("restore", &restore, &[]).await.unwrap();
    let undo = ["--undo", "gone.t"];
    nodes[0].tool("restore", &undo, &[]).await.unwrap();
    for select in [
        "SELECT p FROM copy.t WHERE p = 'MARKERSNAPSHOT'",
        "SELECT p FROM gone.t WHERE p = 'MARKERDROPPED'",
    ] {
        assert_eq!(request(&nodes[0], Quorum, select).await, Ok(1), "{select}");
    }
}

/// Writes the markers, kills the cluster, and reads them back. Returns the files in which one was found at any stage.
async fn files_with_markers(more: &[&str]) -> BTreeMap<PathBuf, String> {
    let large = [
        "--compaction-collection-elements-count-warning-threshold",
        "3",
    ];
    let options = [&OPTIONS[..], &large[..], more].concat();
    let mut nodes = Node::start_cluster(program(), &[1, 2, 1], &options).await;
    let mut found = BTreeMap::new();
    let mut search_all = |nodes: &[Node]| {
        for node in nodes {
            search(&node.workdir(), &mut found);
        }
    };
    until_all_are_up(&nodes).await;
    execute(&nodes[0], SCHEMA).await;
    execute(&nodes[0], WRITES).await;
    search_all(&nodes);

    let snapshot = ["cluster", "snapshot", "-t", "monday"];
    nodes[0].nodetool(&snapshot).await.unwrap();
    execute(&nodes[0], "DROP TABLE gone.t").await;
    for node in &nodes {
        node.nodetool(&["flush"]).await.unwrap();
        let statistics = node.workdir().join("data/STATISTICS");
        until(async || statistics.exists()).await;
    }
    nodes[2].kill();
    nodes[0]
        .until_api_says("/failure_detector/count/endpoint/up", "2")
        .await;
    execute(&nodes[0], HINTED).await;
    let sync_point = nodes[0].api("POST", "/hinted_handoff/sync_point").await;
    let id = sync_point.unwrap().1;
    let hints = format!("/hinted_handoff/sync_point?id={}", id.trim_matches('"'));
    nodes[0].until_api_says(&hints, "\"IN_PROGRESS\"").await;
    // A flush makes the hint durable, whenever it was logged.
    nodes[0].nodetool(&["flush"]).await.unwrap();
    nodes[..2].iter_mut().for_each(Node::kill);
    search_all(&nodes);

    for node in &mut nodes {
        node.start_again(1).await;
    }
    read_back(&nodes).await;
    nodes.iter_mut().for_each(Node::kill);
    search_all(&nodes);
    found
}

#[tokio::test]
async fn no_marker_is_in_any_file_of_an_encrypted_cluster() {
    let key = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(key.path(), KEY).unwrap();
    let found = files_with_markers(&["--encryption-key-file", key.path().to_str().unwrap()]).await;
    assert!(found.is_empty(), "{:#?}", found.keys());
}

#[tokio::test]
async fn every_marker_is_found_without_encryption() {
    let found = files_with_markers(&[]).await;
    let scripts = [SCHEMA, WRITES, HINTED, "MARKERVECTOR"].join(" ");
    let words = scripts.split(|c: char| !c.is_ascii_uppercase());
    for marker in words.filter(|word| word.starts_with(MARKER)) {
        assert!(found.values().any(|text| text.contains(marker)), "{marker}");
    }
    for kind in [
        "/commitlog/",
        "/engine/",
        "/monday.data/",
        ".manifest",
        "/STATISTICS",
    ] {
        let mut paths = found.keys().map(|path| path.to_string_lossy());
        assert!(paths.any(|path| path.contains(kind)), "{kind}");
    }
}
