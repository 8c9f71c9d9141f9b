//! What consumers and operators see of a CDC log: its schema, its streams and its size.

use std::cell::Cell;
use std::time::Duration;

use cql_types::Consistency::{All, One, Quorum};
use futures_util::future::{join, join_all};
use messina_tests::HANG_TIMEOUT;
use messina_tests::node::Node;
use tokio::time::{sleep, timeout};

use super::{cluster, post, request, texts};

const GENERATIONS: &str = "system_distributed.cdc_generation_timestamps WHERE key = 'timestamps'";
const OF_TABLE: &str = "WHERE keyspace_name = 'k' AND table_name = 't'";
const ENABLE: &str = "ALTER TABLE k.t WITH cdc = {'enabled': true, 'ttl': 600}";

async fn count(node: &Node, statement: &str) -> usize {
    request(node, Quorum, statement).await.unwrap()
}

/// Asks for the one timestamp in all ways that consumers do, and returns it.
async fn only_time(node: &Node, column: &str, source: &str) -> String {
    let select = |value: &str| format!("SELECT toJson(toUnixTimestamp({value})) FROM {source}");
    let [time] = texts(node, &select(column))
        .await
        .concat()
        .try_into()
        .unwrap();
    for order in ["ASC", "DESC"] {
        for (relation, rows) in [("<=", 1), (">", 0)] {
            let query = format!(
                "{} AND {column} {relation} {time} ORDER BY {column} {order} LIMIT 1",
                select(column)
            );
            assert_eq!(count(node, &query).await, rows, "{query}");
        }
    }
    let least = format!("{} AND {column} > 0", select(&format!("min({column})")));
    assert_eq!(texts(node, &least).await, [[time.as_str()]]);
    time
}

#[tokio::test]
async fn all_nodes_list_the_same_streams_for_ever() {
    let nodes = cluster(&[1; 3], &[]).await;
    assert_eq!(
        count(&nodes[0], &format!("SELECT * FROM {GENERATIONS}")).await,
        0
    );
    count(&nodes[1], ENABLE).await;
    let time = only_time(&nodes[0], "time", GENERATIONS).await;
    let timestamps = format!("system.cdc_timestamps {OF_TABLE}");
    for node in &nodes {
        assert_eq!(only_time(node, "timestamp", &timestamps).await, time);
        let own = format!(
            "SELECT toJson(stream_id) FROM system.cdc_streams {OF_TABLE} AND timestamp = {time} AND stream_state = 0"
        );
        let own = texts(node, &own).await.concat();
        let shared = format!(
            "SELECT toJson(streams) FROM system_distributed.cdc_streams_descriptions_v2 WHERE time = {time}"
        );
        assert_eq!(count(node, &shared).await, 64);
        let mut shared = texts(node, &shared).await.concat();
        shared.sort();
        assert_eq!(
            Vec::from_iter(own.iter().map(|id| format!("[{id}]"))),
            shared
        );
    }
    let listed = "SELECT table_name FROM system_schema.tables WHERE keyspace_name = 'system_distributed' AND table_name < 'd'";
    assert_eq!(
        texts(&nodes[0], listed).await,
        [
            ["cdc_generation_timestamps"],
            ["cdc_streams_descriptions_v2"]
        ]
    );
    nodes[2]
        .nodetool(&["checkAndRepairCdcStreams"])
        .await
        .unwrap();

    count(&nodes[2], "ALTER TABLE k.t WITH cdc = false").await;
    count(&nodes[2], "DROP TABLE k.t_scylla_cdc_log").await;
    assert_eq!(
        count(&nodes[2], &format!("SELECT * FROM {timestamps}")).await,
        0
    );
    count(&nodes[2], ENABLE).await;
    assert_eq!(only_time(&nodes[2], "time", GENERATIONS).await, time);
}

#[tokio::test]
async fn a_log_is_loaded_again_and_shows_its_size() {
    let node = &mut cluster(&[2], &[]).await[0];
    for statement in [
        "CREATE TYPE k.u (a int)",
        ENABLE,
        "ALTER TABLE k.t ADD (l list<int> MASKED WITH mask_replace([0]), u u)",
        "ALTER TYPE k.u ADD b text",
        "CREATE INDEX ON k.t (l)",
    ] {
        request(node, One, statement).await.unwrap();
    }
    for statement in [
        "CREATE INDEX ON k.t_scylla_cdc_log (p)",
        "CREATE TABLE k.copy LIKE k.t_scylla_cdc_log",
        "CREATE MATERIALIZED VIEW k.v AS SELECT * FROM k.t_scylla_cdc_log WHERE p IS NOT NULL PRIMARY KEY (p)",
        "CREATE MATERIALIZED VIEW k.v AS SELECT * FROM k.t WHERE p IS NOT NULL PRIMARY KEY (p) WITH cdc = true",
    ] {
        let refusal = request(node, One, statement).await.unwrap_err();
        assert!(refusal.contains("CDC"), "{statement}: {refusal}");
    }
    request(node, One, "INSERT INTO k.t (p, l) VALUES (1, [2])")
        .await
        .unwrap();
    post(node, "/storage_service/flush").await;
    let log = "DESCRIBE TABLE k.t_scylla_cdc_log WITH INTERNALS";
    let before = texts(node, log).await;
    node.kill();
    node.start_again(2).await;
    assert_eq!(texts(node, log).await, before);
    assert!(before[0][3].starts_with("/*"));
    assert_eq!(before[0][3].matches("system.mask_null()").count(), 2);
    let keyspace = texts(node, "DESCRIBE KEYSPACE k").await.concat().concat();
    assert!(keyspace.contains("'ttl': '600'") && !keyspace.contains("cdc_log"));
    let partitioner = "SELECT partitioner FROM system_schema.scylla_tables WHERE keyspace_name = 'k' AND table_name = 't_scylla_cdc_log'";
    assert_eq!(
        texts(node, partitioner).await,
        [["com.scylladb.dht.CDCPartitioner"]]
    );

    // A scrape does not wait for the first measurement.
    let measured = async {
        loop {
            let metrics = node.metrics().await.unwrap();
            let mut lines = metrics.lines();
            if let Some(line) = lines.find(|line| line.starts_with("messina_table_cdc_log_bytes{"))
            {
                break line.to_owned();
            }
            sleep(Duration::from_millis(50)).await;
        }
    };
    let line = timeout(HANG_TIMEOUT, measured).await.unwrap();
    assert!(
        line.contains("table=\"t\"") && !line.ends_with(" 0"),
        "{line}"
    );
}

#[tokio::test]
async fn the_fence_fails_no_write_and_leaves_none_uncaptured() {
    let nodes = cluster(&[2, 1, 1], &["--counter-write-request-timeout-in-ms=20000"]).await;
    for statement in [
        "CREATE TABLE k.counts (p int PRIMARY KEY, n counter)",
        "CREATE TABLE k.locks (p int PRIMARY KEY)",
    ] {
        count(&nodes[0], statement).await;
    }
    let (next, is_enabled, is_done) = (Cell::new(0), Cell::new(false), Cell::new(false));
    let write = async |node: &Node, pattern: &str| {
        let mut captured = Vec::new();
        while !is_done.get() {
            let (key, was_enabled) = (next.replace(next.get() + 1).to_string(), is_enabled.get());
            let outcome = request(node, Quorum, &pattern.replace('?', &key)).await;
            assert!(outcome.is_ok(), "{pattern}: {outcome:?}");
            captured.extend((was_enabled && pattern.contains("k.t")).then_some(key));
        }
        captured
    };
    let writers = nodes.iter().flat_map(|node| {
        [
            "INSERT INTO k.t (p) VALUES (?)",
            "INSERT INTO k.locks (p) VALUES (?) IF NOT EXISTS",
            "UPDATE k.counts SET n += 1 WHERE p = ?",
        ]
        .map(|pattern| write(node, pattern))
    });
    let alter = async {
        for node in nodes.iter().cycle().take(12) {
            count(node, ENABLE).await;
            is_enabled.set(true);
        }
        is_done.set(true);
    };
    let (captured, ()) = join(join_all(writers), alter).await;
    // This repairs the replica that `texts` reads.
    let select = "SELECT toJson(p) FROM k.t_scylla_cdc_log";
    request(&nodes[0], All, select).await.unwrap();
    let (captured, logged) = (captured.concat(), texts(&nodes[0], select).await.concat());
    assert!(!captured.is_empty());
    assert_eq!(captured.iter().find(|key| !logged.contains(key)), None);
}
