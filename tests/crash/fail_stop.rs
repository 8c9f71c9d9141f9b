//! A node is whole or it ends: a log that nobody can write, signals, panics, a directory that is gone.

use std::time::Duration;

use messina_tests::client::Connection;
use messina_tests::node::Node;
use messina_tests::{HANG_TIMEOUT, program};
use rustix::process::Signal;

/// What the process ends with when a promise cannot be kept.
const FAIL_STOP: Option<i32> = Some(3);

async fn create_table(connection: &mut Connection) {
    for statement in [
        "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
        "CREATE TABLE k.t (id int PRIMARY KEY)",
        "INSERT INTO k.t (id) VALUES (1)",
    ] {
        connection.query(statement).await.unwrap();
    }
}

/// Enables an injection point.
async fn inject(node: &Node, point: &str, action: &str) {
    let path = format!("/v2/error_injection/injection/{point}?one_shot=true&action={action}");
    assert_eq!(node.api("POST", &path).await.unwrap().0, 200);
}

#[tokio::test]
async fn a_log_on_a_full_disk_costs_nothing_but_the_log() {
    let mut node = Node::start_logging_to("/dev/full", program(), 1, &[]).await;
    let mut connection = node.connect().await;
    create_table(&mut connection).await;
    connection.query("DROP TABLE k.t").await.unwrap();
    let (_, mode) = node
        .api("GET", "/storage_service/operation_mode")
        .await
        .unwrap();
    assert_eq!(mode, "\"NORMAL\"");
    assert_eq!(node.terminate().await.code(), Some(0));
}

#[tokio::test]
async fn a_hangup_makes_the_node_read_its_options_again() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("options.yaml");
    #[expect(
        clippy::disallowed_methods,
        reason = "this test edits the options as a person does"
    )]
    let write = |timeout: u32| {
        let text = format!("read_request_timeout_in_ms: {timeout}\nlog_level: warn\n");
        std::fs::write(&file, text).unwrap();
    };
    write(4_000);
    let arguments = ["--options-file", file.to_str().unwrap()];
    let mut node = Node::start(program(), 1, &arguments).await;
    let option = "/v2/config/read_request_timeout_in_ms";
    assert_eq!(node.api("GET", option).await.unwrap().1, "4000");
    write(3_000);
    node.signal(Signal::HUP);
    node.until_api_says(option, "3000").await;
    // Over REST it changes too, and a mistake changes nothing.
    let set = |value: &str| format!("{option}?value={value}");
    assert_eq!(node.api("POST", &set("2000")).await.unwrap().0, 200);
    assert_eq!(node.api("POST", &set("0")).await.unwrap().0, 400);
    assert_eq!(node.api("GET", option).await.unwrap().1, "2000");
    assert_eq!(node.terminate().await.code(), Some(0));
}

#[tokio::test]
async fn a_second_signal_ends_a_node_that_does_not_stop() {
    let mut node = Node::start(program(), 1, &[]).await;
    inject(&node, "stop_begins", "await_message").await;
    node.signal(Signal::TERM);
    node.until_api_says("/storage_service/operation_mode", "\"DRAINING\"")
        .await;
    let (code, body) = node.api("GET", "/ready").await.unwrap();
    assert!(code == 503 && body.contains("stopping"), "{body}");
    // Those of the first second count as repetitions.
    while node.api("GET", "/health").await.is_ok() {
        node.signal(Signal::INT);
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(node.exit().await.code(), FAIL_STOP);
    assert!(node.log().contains("received a second stop signal"));
}

#[tokio::test]
async fn a_panic_ends_one_connection_or_the_whole_node() {
    let mut node = Node::start(program(), 1, &[]).await;
    let mut connection = node.connect().await;
    create_table(&mut connection).await;
    inject(&node, "connection_begins", "panic").await;
    assert!(Connection::open(node.address()).await.is_err());
    connection.query("SELECT * FROM k.t").await.unwrap();
    let metrics = node.metrics().await.unwrap();
    assert!(metrics.contains("messina_connections_panicked_total{shard=\"0\"} 1"));
    // The clock's task is one that all rely on.
    inject(&node, "clock_looks", "panic").await;
    assert_eq!(node.exit().await.code(), FAIL_STOP);
    assert!(node.log().contains("injected panic `clock_looks`"));
    node.start_again(1).await;
    let rows = node.connect().await.query("SELECT * FROM k.t").await;
    assert_eq!(rows.unwrap().cells().len(), 1);
}

#[tokio::test]
async fn points_are_enabled_from_the_start() {
    let points = "[{name: group0_keep_after, action: custom, rows: 7}]";
    let arguments = ["--error-injections-at-startup", points];
    let mut node = Node::start(program(), 1, &arguments).await;
    let path = "/v2/error_injection/injection/group0_keep_after";
    let (_, state) = node.api("GET", path).await.unwrap();
    let expected = r#"[{"enabled":true,"parameters":[{"key":"rows","value":"7"}]}]"#;
    assert_eq!(state, expected);
    // The first start agrees on the first state, long before there is REST.
    let (_, enters) = node.api("GET", &format!("{path}/enters")).await.unwrap();
    assert_ne!(enters, "0");
    assert_eq!(node.terminate().await.code(), Some(0));
}

#[tokio::test]
async fn a_node_whose_directory_is_gone_still_stops() {
    let mut node = Node::start(program(), 1, &[]).await;
    create_table(&mut node.connect().await).await;
    // It fails when the engine makes a file meanwhile.
    while std::fs::remove_dir_all(node.workdir()).is_err() {}
    let stopped = tokio::time::timeout(HANG_TIMEOUT, node.terminate()).await;
    assert!(stopped.is_ok());
}
