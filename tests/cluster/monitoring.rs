//! Statistics of requests, tables, statements and keys, as metrics and REST show them. `tests/console` tests the pages.

use std::time::Duration;

use cql_protocol::{Consistency, OutgoingParameters};
use messina_tests::HANG_TIMEOUT;
use messina_tests::node::Node;
use node_env::Deadline;
use scylla::client::session_builder::SessionBuilder;
use scylla::frame::Compression;
use scylla::statement::batch::Batch;
use scylla::statement::unprepared::Statement;
use serde_json::{Value, json};

use crate::cluster::cluster;

pub(crate) async fn get(node: &Node, path: &str) -> Value {
    let (status, body) = node.api("GET", path).await.unwrap();
    assert_eq!(status, 200, "{path}: {body}");
    serde_json::from_str(&body).unwrap()
}

/// A request is counted only after its response has left, and sizes are measured in the background.
pub(crate) async fn eventually<T: std::fmt::Display>(
    fetch: impl AsyncFn() -> T,
    holds: impl Fn(&T) -> bool,
) -> T {
    let deadline = Deadline::after(HANG_TIMEOUT);
    loop {
        let found = fetch().await;
        if holds(&found) {
            return found;
        }
        assert!(!deadline.has_passed(), "{found}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

pub(crate) async fn until(node: &Node, path: &str, holds: impl Fn(&Value) -> bool) -> Value {
    eventually(async || get(node, path).await, holds).await
}

async fn until_metrics(node: &Node, lines: &[&str]) -> String {
    let has_all = |text: &String| {
        lines
            .iter()
            .all(|wanted| text.lines().any(|line| line == *wanted))
    };
    eventually(async || node.metrics().await.unwrap(), has_all).await
}

pub(crate) async fn run(node: &Node, statements: impl IntoIterator<Item = impl AsRef<str>>) {
    let mut client = node.connect().await;
    for statement in statements {
        client.query(statement.as_ref()).await.unwrap();
    }
}

#[tokio::test]
async fn requests_are_counted_by_kind_table_and_statement() {
    let node = &cluster(&[2], &["--max-table-metrics", "1"]).await[0];
    run(
        node,
        (-10..10).map(|key| format!("INSERT INTO k.t (p) VALUES ({key})")),
    )
    .await;
    let large = format!("INSERT INTO k.t (p) VALUES (987654){}", " ".repeat(100_000));
    run(
        node,
        [
            &large,
            "SELECT p FROM k.t WHERE p IN (1, 2, 3)",
            "SELECT count(*) FROM k.t",
            "CREATE TABLE k.c (p int PRIMARY KEY, n counter)",
            "UPDATE k.c SET n = n + 1 WHERE p = 1",
        ],
    )
    .await;
    let mut client = node.connect().await;
    let all = OutgoingParameters::new(Consistency::All);
    for failing in [
        "SELECT p FROM k.t WHERE p = 1",
        "DELETE FROM k.t WHERE p = 1 IF EXISTS",
    ] {
        client.query_with(failing, &all).await.unwrap_err();
    }
    let session = SessionBuilder::new()
        .known_node_addr(node.address())
        .compression(Some(Compression::Lz4));
    let (session, mut batch) = (session.build().await.unwrap(), Batch::default());
    batch.append_statement(
        session
            .prepare("DELETE FROM k.t WHERE p = ?")
            .await
            .unwrap(),
    );
    batch.set_consistency(scylla::statement::Consistency::One);
    session.batch(&batch, ((5,),)).await.unwrap();
    let mut denied = Statement::new(format!(
        "DELETE FROM system.local WHERE key = '{}'",
        "a".repeat(2_000)
    ));
    for is_traced in [false, true] {
        denied.set_tracing(is_traced);
        session.query_unpaged(denied.clone(), ()).await.unwrap_err();
    }
    let metrics = until_metrics(
        node,
        &[
            r#"messina_client_request_seconds_count{kind="write"} 21"#,
            r#"messina_client_request_seconds_count{kind="counter"} 1"#,
            r#"messina_client_request_seconds_count{kind="batch"} 1"#,
            r#"messina_client_errors_total{kind="read",error="unavailable"} 1"#,
            r#"messina_client_errors_total{kind="lwt",error="unavailable"} 1"#,
            r#"messina_client_errors_total{kind="other",error="unauthorized"} 2"#,
            r#"messina_table_read_seconds_count{keyspace="k",table="t"} 3"#,
            r#"messina_table_write_seconds_count{keyspace="k",table="t"} 23"#,
            r#"messina_table_errors_total{keyspace="k",table="t"} 2"#,
        ],
    )
    .await;
    // One node cannot satisfy the factor, and the series about that have their own limit.
    let mut of_other = metrics.lines().filter(|line| line.contains(r#"table="c""#));
    assert!(of_other.all(|line| line.starts_with("messina_table_tablets_lacking")));
    let report = until(node, "/messina/cluster/statements", |all| {
        all["nodes"][0]["report"].is_object()
    })
    .await;
    let statements = report["nodes"][0]["report"]["statements"]
        .as_array()
        .unwrap();
    let listed = Vec::from_iter(
        statements
            .iter()
            .map(|one| json!([one["text"], one["kind"], one["count"], one["rows"]])),
    );
    for expected in [
        json!(["INSERT INTO k.t (p) VALUES (?)", "write", 21, 0]),
        json!(["SELECT p FROM k.t WHERE p IN (?, ...)", "read", 1, 3]),
        json!(["SELECT count(*) FROM k.t", "scan", 1, 21]),
        json!(["BATCH DELETE FROM k.t WHERE p = ? ...", "batch", 1, 0]),
    ] {
        assert!(listed.contains(&expected), "{expected} in {listed:?}");
    }
}

#[tokio::test]
async fn each_table_has_its_own_size_and_cache_lookups() {
    let node = &cluster(&[1], &[]).await[0];
    run(
        node,
        [
            "CREATE TABLE k.big (p int PRIMARY KEY, v list<uuid>)",
            // Reads must get to the block cache.
            "ALTER TABLE k.t WITH caching = {'enabled': false}",
            "INSERT INTO k.t (p) VALUES (1)",
        ],
    )
    .await;
    let random = ["uuid()"; 500].join(",");
    run(
        node,
        (0..50).map(|key| format!("INSERT INTO k.big (p, v) VALUES ({key}, [{random}])")),
    )
    .await;
    node.api("POST", "/storage_service/flush").await.unwrap();
    let before = until(node, "/messina/tables", |list| {
        list["tables"][0]["partitions"] == 50
    })
    .await;
    let number = |list: &Value, at: usize, field: &str| list["tables"][at][field].as_u64().unwrap();
    let all = get(node, "/storage_service/load").await.as_f64().unwrap();
    assert!(
        (0.8..=1.0).contains(&(number(&before, 0, "disk_bytes") as f64 / all)),
        "{before} of {all}"
    );
    assert!(
        (1..20_000).contains(&number(&before, 1, "disk_bytes")),
        "{before}"
    );
    run(node, ["SELECT p FROM k.t WHERE p = 1"; 200]).await;
    let after = get(node, "/messina/tables").await;
    let hits = |at| number(&after, at, "cache_hits") - number(&before, at, "cache_hits");
    assert!(hits(1) >= 199 && hits(0) < 199, "{after}");
    assert_eq!(after["tables"][1]["local_reads"]["count"], 200);
    assert_eq!(after["tables"][0]["local_writes"]["count"], 50);
    assert_eq!(get(node, "/messina/tables?filter=K.B").await["total"], 1);
    for bad in [
        "table=t",
        "keyspace=x",
        "keyspace=k&table=x",
        "limit=1001",
        "sort=up",
    ] {
        assert_eq!(
            node.api("GET", &format!("/messina/tables?{bad}"))
                .await
                .unwrap()
                .0,
            400,
            "{bad}"
        );
    }
}

#[tokio::test]
async fn any_node_reports_the_slow_queries_and_hot_keys_of_the_others() {
    let mut nodes = cluster(&[1, 2, 1], &["--tombstone-warn-threshold", "10"]).await;
    run(
        &nodes[1],
        ["CREATE TABLE k.q (p text, c int, PRIMARY KEY (p, c))"],
    )
    .await;
    nodes[2].kill();
    nodes[1]
        .until_api_says("/failure_detector/count/endpoint/down", "1")
        .await;
    run(
        &nodes[1],
        (0..30).map(|row| format!("DELETE FROM k.q WHERE p = 'marker' AND c = {row}")),
    )
    .await;
    nodes[1]
        .api("POST", "/storage_service/slow_query?enable=true")
        .await
        .unwrap();
    let (mut client, quorum) = (
        nodes[1].connect().await,
        OutgoingParameters::new(Consistency::Quorum),
    );
    for _ in 0..100 {
        client
            .query_with("SELECT * FROM k.q WHERE p = 'marker'", &quorum)
            .await
            .unwrap();
    }
    let of_second = async |report: &str, list: &str| {
        let path = format!("/messina/cluster/{report}");
        let all = until(&nodes[0], &path, |all| {
            all["nodes"][1]["report"][list][0].is_object()
                && all["nodes"][2]["error"] == "the node is down"
        })
        .await;
        all["nodes"][1]["report"][list].clone()
    };
    let slow = &of_second("slow_queries", "queries").await[0];
    assert_eq!(
        json!([slow["text"], slow["tombstones"]]),
        json!(["SELECT * FROM k.q WHERE p = ?", 30])
    );
    assert!(
        slow["events"].to_string().contains("30 tombstone"),
        "{slow}"
    );
    assert_eq!(of_second("hot_keys", "keys").await[0]["key"], "marker");
    let findings = of_second("overview", "findings").await.to_string();
    assert!(
        findings.contains("k.q read 30 tombstones") && !findings.contains("marker"),
        "{findings}"
    );
    let log = eventually(
        async || nodes[1].log(),
        |log| log.contains("Read 30 tombstone cells"),
    )
    .await;
    assert!(!log.contains("marker"), "{log}");
    let map = get(&nodes[0], "/messina/tablets?keyspace=k&table=q").await;
    assert_eq!(
        map["nodes"][2]["shards"],
        json!([map["tablets"].as_array().unwrap().len()])
    );
}

#[tokio::test]
async fn nodetool_and_the_latency_tables_show_the_statistics() {
    let node = &cluster(&[2], &[]).await[0];
    run(node, ["CREATE TABLE k.idle (p int PRIMARY KEY)"]).await;
    run(
        node,
        (0..7).map(|key| format!("INSERT INTO k.t (p) VALUES ({key})")),
    )
    .await;
    until(node, "/messina/requests", |kinds| {
        kinds["write"]["count"] == 7
    })
    .await;
    let nodetool = async |line: &str| node.nodetool(&Vec::from_iter(line.split(' '))).await;
    for (line, expected) in [
        (
            "tablestats -H k.t",
            "Keyspace: k\n\tRead Count: 0\n\tRead Latency: NaN ms\n\tWrite Count: 7\n",
        ),
        ("tablestats k.t", "\t\tTable: t\n\t\tSSTable count: "),
        (
            "tablestats k.t",
            "\t\tSpace used by snapshots (total): 0\n\t\tOff heap memory used (total): NaN\n",
        ),
        ("tablestats k.t --json", "\"memtable_cell_count\": null,"),
        ("tablestats -s writes -t 1", "\tTable: k.t\n"),
        ("cfstats -i k.idle", "\t\tLocal write count: 7\n"),
        ("tablestats -s local_write_count -t 1", "\tTable: k.t\n"),
        ("tablestats k.t --json", "\"local_write_count\": 7,"),
        (
            "tablehistograms k t",
            "k/t histograms\nPercentile      Read Latency     Write Latency          SSTables",
        ),
        (
            "proxyhistograms --json",
            "\"unconditional_write\": {\n    \"count\": 7,",
        ),
    ] {
        let output = nodetool(line).await.unwrap();
        assert!(
            output.contains(expected) && !output.contains("idle"),
            "{line}: {output}"
        );
    }
    assert!(
        nodetool("tablestats k.x")
            .await
            .unwrap_err()
            .contains("does not exist")
    );
    for side in ["coordinator", "local"] {
        let select = format!(
            "SELECT count FROM system_views.{side}_write_latency WHERE keyspace_name = 'k' AND table_name = 't'"
        );
        let cells = node.connect().await.query(&select).await.unwrap().cells();
        assert_eq!(cells, [[Some(7_i64.to_be_bytes().to_vec())]]);
    }
    let reading = run(
        node,
        [
            "SELECT p FROM k.t WHERE p = 42",
            "SELECT p FROM k.idle WHERE p = 1",
        ]
        .into_iter()
        .cycle(),
    );
    let top = eventually(
        async || nodetool("toppartitions k t 200").await.unwrap(),
        |output| output.contains("k.t   42 "),
    );
    tokio::select! {
        () = reading => unreachable!(),
        output = top => assert!(!output.contains("idle") && output.contains("Nothing recorded"), "{output}"),
    }
}
