//! What an operator sees of storage: large data, filter memory and the commit log's logger.

use std::time::Duration;

use messina_tests::node::Node;
use messina_tests::{HANG_TIMEOUT, program};
use rstest::rstest;
use tokio::time::{sleep, timeout};

use crate::cluster::OPTIONS;

const PARTITIONS: &str = "SELECT partition_key, CAST(rows AS text) FROM system.large_partitions WHERE keyspace_name = 'k' AND table_name = 't'";
const ROWS: &str = "SELECT partition_key, clustering_key FROM system.large_rows";
const CELLS: &str = "SELECT partition_key, clustering_key, column_name, CAST(collection_elements AS text) FROM system.large_cells";

async fn start(backend: &str) -> Node {
    let options = [
        "--backend",
        backend,
        "--compaction-large-partition-warning-threshold-mb=1",
        "--compaction-large-row-warning-threshold-mb=1",
        "--compaction-rows-count-warning-threshold=5",
    ];
    let options = [&OPTIONS[..], &options].concat();
    let node = Node::start_cluster(program(), &[2], &options)
        .await
        .remove(0);
    execute(&node, "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}").await;
    execute(&node, "CREATE TABLE k.t (p text, n int, c text, v text, s set<int>, PRIMARY KEY ((p, n), c)) WITH CLUSTERING ORDER BY (c DESC)").await;
    node
}

async fn execute(node: &Node, statement: &str) {
    node.connect().await.query(statement).await.unwrap();
}

async fn select(node: &Node, statement: &str) -> Vec<String> {
    let rows = node.connect().await.query(statement).await.unwrap().cells();
    let text = |cell: Option<Vec<u8>>| String::from_utf8(cell.unwrap()).unwrap();
    rows.into_iter()
        .map(|row| Vec::from_iter(row.into_iter().map(text)).join(" "))
        .collect()
}

async fn insert(node: &Node, n: i32, c: i32, value_bytes: usize) {
    let value = "v".repeat(value_bytes);
    execute(
        node,
        &format!("INSERT INTO k.t (p, n, c, v) VALUES ('SECRET', {n}, 'SECRET{c}', '{value}')"),
    )
    .await;
}

async fn flush(node: &Node) {
    assert_eq!(
        node.api("POST", "/storage_service/flush").await.unwrap().0,
        200
    );
}

async fn set_option(node: &Node, name: &str, value: &str) {
    execute(
        node,
        &format!("UPDATE system.config SET value = '{value}' WHERE name = '{name}'"),
    )
    .await;
}

pub(crate) async fn metric(node: &Node, name: &str) -> u64 {
    let metrics = node.metrics().await.unwrap();
    let line = metrics
        .lines()
        .find(|line| line.split([' ', '{']).next() == Some(name));
    line.unwrap().rsplit(' ').next().unwrap().parse().unwrap()
}

pub(crate) async fn until(mut is_so: impl AsyncFnMut() -> bool) {
    let waiting = async {
        while !is_so().await {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(HANG_TIMEOUT, waiting).await.unwrap();
}

async fn until_logged(node: &Node, texts: &[&str]) {
    until(async || texts.iter().all(|text| node.log().contains(text))).await;
}

#[rstest]
#[tokio::test]
async fn large_data_is_recorded_with_keys_and_logged_without(
    #[values("sstable", "lsm", "fjall", "memory")] backend: &str,
) {
    let mut node = start(backend).await;
    set_option(
        &node,
        "compaction_collection_elements_count_warning_threshold",
        "3",
    )
    .await;
    insert(&node, 1, 0, 1_100_000).await;
    for c in 0..6 {
        insert(&node, 2, c, 1).await;
    }
    execute(
        &node,
        "UPDATE k.t SET s = s + {1, 2, 3, 4} WHERE p = 'SECRET' AND n = 3 AND c = 'x'",
    )
    .await;
    flush(&node).await;
    until(async || select(&node, PARTITIONS).await == ["SECRET:1 1", "SECRET:2 6"]).await;
    until(async || select(&node, CELLS).await == ["SECRET:1 SECRET0 v 0", "SECRET:3 x s 4"]).await;
    for kind in ["partition", "rows", "cell", "collection"] {
        assert_eq!(
            metric(
                &node,
                &format!("scylla_database_large_{kind}_exceeding_threshold")
            )
            .await,
            1,
            "{kind}"
        );
    }
    until_logged(
        &node,
        &[
            "Writing large partition k/t:  (",
            "Writing large row k/t:  (",
            "Writing large cell k/t: v (1100000 bytes) to space-",
            "Writing large collection k/t: s (",
        ],
    )
    .await;
    assert!(!node.log().contains("SECRET"));
    if backend != "memory" {
        assert!(node.terminate().await.success());
        node.start_again(1).await;
    }
    let delete = "DELETE FROM system.large_rows WHERE keyspace_name = 'k' AND table_name = 't'";
    node.connect().await.query(delete).await.unwrap_err();
    assert_eq!(select(&node, ROWS).await, ["SECRET:1 SECRET0"]);
    execute(&node, "ALTER TABLE k.t DROP v").await;
    until(async || select(&node, PARTITIONS).await == ["SECRET:2 6"]).await;
    execute(
        &node,
        if backend == "lsm" {
            "TRUNCATE k.t"
        } else {
            "DROP TABLE k.t"
        },
    )
    .await;
    for table in [PARTITIONS, ROWS, CELLS] {
        until(async || select(&node, table).await.is_empty()).await;
    }
}

#[tokio::test]
async fn records_follow_their_tablets_to_another_node() {
    let old = start("lsm").await;
    for c in 0..6 {
        insert(&old, 2, c, 1).await;
    }
    let mut new = old.new_peer(
        2,
        &[
            &OPTIONS[..],
            &["--compaction-rows-count-warning-threshold=5"],
        ]
        .concat(),
    );
    new.start_again(1).await;
    old.until_api_says("/failure_detector/count/endpoint/up", "2")
        .await;
    old.nodetool(&["decommission"]).await.unwrap();
    until(async || select(&new, PARTITIONS).await == ["SECRET:2 6"]).await;
}

#[tokio::test]
async fn filters_are_reclaimed_and_come_back() {
    const OPTION: &str = "components_memory_reclaim_threshold";
    let node = start("lsm").await;
    insert(&node, 1, 0, 3).await;
    flush(&node).await;
    for (share, has_filters) in [("0.2", true), ("1e-10", false), ("1", true)] {
        set_option(&node, OPTION, share).await;
        until(async || {
            (metric(&node, "scylla_sstables_bloom_filter_memory_size").await > 0) == has_filters
        })
        .await;
        assert_eq!(
            select(
                &node,
                "SELECT v FROM k.t WHERE p = 'SECRET' AND n IN (1, 2) AND c = 'SECRET0'"
            )
            .await,
            ["vvv"]
        );
    }
    until_logged(&node, &["bytes of memory from components of"]).await;
    until(async || metric(&node, "messina_compaction_backlog_bytes").await == 0).await;
    for share in ["1.1", "-1", "NaN", "half"] {
        assert_eq!(
            node.api("POST", &format!("/v2/config/{OPTION}?value={share}"))
                .await
                .unwrap()
                .0,
            400
        );
    }
    let node = start("fjall").await;
    set_option(&node, OPTION, "0.1").await;
    until_logged(&node, &["cannot limit filter memory"]).await;
}

#[tokio::test]
async fn the_commitlog_logger_names_segments() {
    let node = start("lsm").await;
    assert_eq!(
        node.api("POST", "/system/logger/commitlog?level=trace")
            .await
            .unwrap()
            .0,
        200
    );
    let events = [
        "created a segment",
        "the segment is dirty",
        "synced a segment",
        "the segment is clean",
        "recycled a segment",
        "removed a segment",
    ];
    until(async || {
        insert(&node, 1, 0, 1_000_000).await;
        flush(&node).await;
        events.iter().all(|event| node.log().contains(event))
    })
    .await;
    let log = node.log();
    for event in events {
        let line = log.lines().find(|line| line.contains(event)).unwrap();
        assert!(
            line.contains("segment=0000000001-") && line.contains(".log ") && !line.contains('{'),
            "{line}"
        );
    }
}
