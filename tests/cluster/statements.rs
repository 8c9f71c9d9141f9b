//! Failed statements, rows scanned, plans and hot keys, as the console gets them.

use cql_protocol::{Consistency, OutgoingParameters};
use messina_tests::node::Node;
use scylla::client::SelfIdentity;
use scylla::client::session_builder::SessionBuilder;
use scylla::statement::batch::{Batch, BatchType};
use serde_json::{Value, json};

use crate::cluster::cluster;
use crate::cluster::monitoring::{eventually, until};

/// The report of the first node, once it holds.
async fn report(node: &Node, path: &str, holds: impl Fn(&Value) -> bool) -> Value {
    let path = format!("/messina/cluster/{path}");
    until(node, &path, |all| holds(&all["nodes"][0]["report"])).await["nodes"][0]["report"].take()
}

fn find<'r>(rows: &'r Value, field: &str, value: &str) -> &'r Value {
    let mut rows = rows.as_array().into_iter().flatten();
    rows.find(|row| row[field] == value).unwrap_or(&Value::Null)
}

#[tokio::test]
async fn failed_statements_are_listed_and_count_for_their_table() {
    // With peers, an invalid statement is answered only after a read barrier.
    let nodes = cluster(&[1, 1], &[]).await;
    let (node, mut client) = (&nodes[0], nodes[0].connect().await);
    client.query("USE k").await.unwrap();
    for key in 0..3 {
        let statement = format!("SELECT nope FROM k.t WHERE p = {key}");
        client.query(&statement).await.unwrap_err();
        let probe = "SELECT * FROM system.nothing";
        client.query(probe).await.unwrap_err();
    }
    let large = format!("SELECT large FROM t{}", " ".repeat(100_000));
    for statement in [
        "SELECT role FORM k.t",
        "SELECT * FROM k.missing",
        "CREATE TABLE t (p int PRIMARY KEY)",
        &large,
    ] {
        client.query(statement).await.unwrap_err();
    }
    client
        .prepare("DELETE FROM \"t\" WHERE q = ?")
        .await
        .unwrap_err();
    let all = OutgoingParameters::new(Consistency::All);
    client
        .query_with("INSERT INTO t (p) VALUES (1)", &all)
        .await
        .unwrap_err();
    let session = SessionBuilder::new().known_node_addr(node.address());
    let (session, mut batch) = (session.build().await.unwrap(), Batch::default());
    session
        .query_unpaged("CREATE TABLE k.u (p int PRIMARY KEY)", ())
        .await
        .unwrap();
    batch.append_statement("INSERT INTO k.t (p) VALUES (1)");
    batch.append_statement("INSERT INTO k.u (second) VALUES (1)");
    session.batch(&batch, ((), ())).await.unwrap_err();

    let errors = report(node, "errors", |errors| errors["kinds"]["unavailable"] == 1).await;
    for (text, table, count, message) in [
        ("SELECT nope FROM k.t WHERE p = ?", "t", 3, "nope"),
        ("SELECT role FORM k.t", "t", 1, "FORM"),
        (
            "SELECT * FROM k.missing",
            "",
            1,
            "unconfigured table missing",
        ),
        ("CREATE TABLE t (p int PRIMARY KEY)", "t", 1, "already"),
        ("SELECT large FROM t", "t", 1, "large"),
        ("DELETE FROM \"t\" WHERE q = ?", "t", 1, "q"),
        (
            "INSERT INTO t (p) VALUES (?)",
            "t",
            1,
            "[errors#unavailable]",
        ),
    ] {
        let row = find(&errors["failures"], "text", text);
        assert_eq!(
            json!([row["table"], row["count"]]),
            json!([table, count]),
            "{text}: {errors}"
        );
        assert!(row["message"].as_str().unwrap().contains(message), "{row}");
        assert!(row["client"].as_str().unwrap().starts_with("127."), "{row}");
    }
    // The driver has chosen the coordinator of the batch.
    let batches = until(node, "/messina/cluster/errors?keyspace=k&table=u", |_| true).await;
    assert!(
        batches
            .to_string()
            .contains("INSERT INTO k.u (second) VALUES (?)"),
        "{batches}"
    );
    until(node, "/messina/tables?keyspace=k&table=t", |list| {
        list["tables"][0]["errors"] == 8
    })
    .await;
    let statements = report(node, "statements?filter=NOPE", |report| {
        report["total"] == 1
    })
    .await;
    assert_eq!(statements["statements"][0]["errors"], 3);
    for (query, rows) in [("", 0), ("&separate_system=true", 1)] {
        let path = format!("statements?filter=missing{query}");
        assert_eq!(report(node, &path, Value::is_object).await["total"], rows);
    }
    let findings = &report(node, "overview", Value::is_object).await["findings"];
    let text =
        "A statement on k.t keeps failing: 3 of 3 recent requests got an error of the kind invalid";
    let expected =
        json!([{ "kind": "failing_statement", "keyspace": "k", "table": "t", "text": text }]);
    assert_eq!(*findings, expected);
}

#[tokio::test]
async fn failures_show_no_password_and_are_bounded() {
    let node = &cluster(&[1], &[]).await[0];
    let mut client = node.connect().await;
    client
        .query("CREATE TABLE k.people (id int PRIMARY KEY, password int)")
        .await
        .unwrap();
    let statements = [
        "CREATE ROLE a WITH PASSWORD = 'hunter2' AND LOGIN = true",
        "CREATE ROLE b WITH PASSWORD = hunter2",
        "ALTER ROLE c WITH PASWORD = \"hunter2\"",
        "CREAT ROLE d WITH hunter2",
        "CREATE USER e WITH PASSWORD 'it's hunter2'",
        "CREATE ROL f WITH PASSWORD = $$hunter2",
        "USE k; ALTER USER g WITH PASWORD 'hunter2'",
        "LOGIN i hunter2",
        "GRANT ALL ON k.t TO j IDENTIFIED BY hunter2",
        "SELECT * FROM k.t; ALTER USER l WITH hunter2",
        "SELECT h FROM k.t /* hunter2 */",
        "INSERT INTO k.people (id, password) VALUES (1, 'hunter2')",
        "INSERT INTO k.people JSON '{\"id\": 1, \"password\": \"hunter2\"}'",
        "UPDATE system.config SET value = 'hunter2' WHERE name = 'auth_superuser_salted_password'",
    ];
    for statement in statements {
        client.query(statement).await.unwrap_err();
    }
    let errors = report(node, "errors", Value::is_object).await;
    let all = |errors: &Value| {
        let kinds = errors["kinds"].as_object().unwrap().values();
        kinds.map(|count| count.as_u64().unwrap()).sum::<u64>()
    };
    assert_eq!(all(&errors), statements.len() as u64);
    let listed = report(node, "statements?separate_system=true", Value::is_object).await;
    assert!(
        !format!("{errors}{listed}").contains("hunter2"),
        "{errors:#}{listed:#}"
    );

    for number in 0..600 {
        for statement in [
            &format!("SELECT c{number} FROM k.t"),
            "SELECT again FROM k.t",
        ] {
            client.query(statement).await.unwrap_err();
        }
    }
    let errors = report(node, "errors?limit=5", Value::is_object).await;
    assert_eq!(errors["failures"].as_array().unwrap().len(), 5);
    assert_eq!(all(&errors), statements.len() as u64 + 1_200);
    assert_eq!(
        find(&errors["failures"], "text", "SELECT again FROM k.t")["count"],
        600
    );
}

#[tokio::test]
async fn a_full_scan_shows_its_plan_and_the_rows_that_other_nodes_scanned() {
    let nodes = cluster(&[2, 1], &[]).await;
    let (node, mut client) = (&nodes[0], nodes[0].connect().await);
    for statement in [
        "CREATE KEYSPACE one WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1} AND tablets = {'initial': 8}",
        "CREATE TABLE one.t (p int PRIMARY KEY, v int)",
    ] {
        client.query(statement).await.unwrap();
    }
    for key in 0..120 {
        client
            .query(&format!("INSERT INTO one.t (p, v) VALUES ({key}, 0)"))
            .await
            .unwrap();
    }
    let scan = "SELECT p FROM one.t WHERE v = 1 ALLOW FILTERING";
    for statement in [
        "SELECT * FROM system.local",
        "SELECT p FROM one.t LIMIT 1",
        scan,
    ] {
        client.query(statement).await.unwrap();
    }
    let text = scan.replace('1', "?");
    let has_run = |times: u64| {
        let text = &text;
        move |report: &Value| find(&report["statements"], "text", text)["count"] == times
    };
    let all = report(node, "statements?since=1&separate_system=true", has_run(1)).await;
    let row = find(&all["statements"], "text", &text);
    assert_eq!(
        json!([row["rows"], row["rows_scanned"], row["is_full_scan"]]),
        json!([0, 120, true])
    );
    assert_eq!(row["plan"][1], "partitions: all (full scan)");
    let inserts = find(&all["statements"], "kind", "write");
    let latencies = ["p50", "p95", "p99", "max"]
        .map(|name| inserts[format!("{name}_micros")].as_f64().unwrap());
    assert!(latencies.is_sorted() && latencies[0] > 0.0, "{inserts}");
    assert!(
        find(&all["statements"], "keyspace", "system").is_null(),
        "{all}"
    );
    assert!(
        find(&all["system_statements"], "table", "local").is_object(),
        "{all}"
    );
    // Without the parameter there is one list, as in release 0.4.
    let all = report(node, "statements", Value::is_object).await;
    assert!(
        find(&all["statements"], "table", "local").is_object(),
        "{all}"
    );
    report(node, &format!("statements?since={}", i64::MAX), |later| {
        later["total"] == 0
    })
    .await;
    let findings = &report(node, "overview", Value::is_object).await["findings"];
    let expected = "A query on one.t is a full scan: it has recently scanned 120 rows and kept 0";
    assert_eq!(find(findings, "kind", "full_scan")["text"], expected);

    client
        .query("CREATE INDEX ON one.t (v) USING 'sai'")
        .await
        .unwrap();
    client.query(scan).await.unwrap();
    let all = report(node, "statements", has_run(2)).await;
    assert_eq!(
        find(&all["statements"], "text", &text)["is_full_scan"],
        false
    );
    assert_eq!(
        report(node, "overview", Value::is_object).await["findings"],
        json!([])
    );
}

#[tokio::test]
async fn a_batch_counts_each_partition_once_and_its_client_is_named() {
    let node = &cluster(&[1], &[]).await[0];
    let table = "CREATE TABLE k.queue (q int, n int, PRIMARY KEY (q, n))";
    node.connect().await.query(table).await.unwrap();
    let identity = SelfIdentity::new()
        .with_application_name("checkout")
        .with_application_version("2.1");
    let session = SessionBuilder::new()
        .known_node_addr(node.address())
        .custom_identity(identity);
    let session = session.build().await.unwrap();
    let clients = report(node, "clients", Value::is_object).await;
    assert_eq!(
        find(&clients["clients"], "application_name", "checkout")["application_version"],
        "2.1"
    );

    let mut batch = Batch::new(BatchType::Unlogged);
    batch.set_consistency(scylla::statement::Consistency::One);
    // Partition 0 has nine statements in ten, and they are not all neighbours.
    for row in 0..100 {
        let key = i32::from(row % 10 == 0);
        batch.append_statement(&*format!(
            "DELETE FROM k.queue WHERE q = {key} AND n = {row}"
        ));
    }
    let writing = async {
        loop {
            session.batch(&batch, vec![(); 100]).await.unwrap();
        }
    };
    let counting = eventually(
        async || until(node, "/messina/top_partitions?duration=200", |_| true).await,
        |top| top["write"][1].is_object(),
    );
    tokio::select! {
        () = writing => unreachable!(),
        top = counting => {
            // The watch may begin or end between the two partitions of a batch.
            let [first, second] = [0, 1].map(|at| top["write"][at]["count"].as_u64().unwrap());
            assert!(first <= second + 1, "{top}");
        }
    }
}
