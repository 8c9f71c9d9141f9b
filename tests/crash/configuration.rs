//! A real process under the configuration and the limits that its operator gives it.

use messina_tests::client::Connection;
use messina_tests::node::Node;
use messina_tests::program;
use messina_tests::render::{Outcome, render};
use rustix::process::Signal;
use tokio::net::TcpStream;

#[tokio::test]
async fn names_that_a_release_retyped_are_kept() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("options.yaml");
    #[expect(
        clippy::disallowed_methods,
        reason = "this test edits the options as a person does"
    )]
    let write = |text: &str| std::fs::write(&file, text).unwrap();
    // What the releases made of the second file.
    write("cluster_name: '2024.1'\ndc: 'false'\nrack: '1'\n");
    let mut node = Node::start(program(), 1, &["--options-file", file.to_str().unwrap()]).await;
    node.kill();
    let names = "cluster_name: 2024.10\ndc: no\nrack: 01\n";
    write(names);
    node.start_again(1).await;
    let query = "SELECT cluster_name, data_center, rack FROM system.local";
    let local = node.connect().await.query(query).await.unwrap();
    let local = render(&Outcome::Pages(vec![local]), "\0").join("\n");
    assert!(
        local.replace(' ', "").contains("'2024.1'|'false'|'1'"),
        "{local}"
    );
    write(&format!("{names}read_request_timeout_in_ms: 3000\n"));
    node.signal(Signal::HUP);
    node.until_api_says("/v2/config/read_request_timeout_in_ms", "3000")
        .await;
    for (path, expected) in [
        ("/storage_service/cluster_name", r#""2024.1""#),
        ("/v2/config/cluster_name", r#""2024.1""#),
        ("/v2/config/dc", r#""false""#),
        ("/v2/config/rack", r#""1""#),
        ("/v2/config/hinted_handoff_enabled", "true"),
    ] {
        assert_eq!(node.api("GET", path).await.unwrap().1, expected, "{path}");
    }
    node.terminate().await;
    let log = node.log();
    assert!(log.contains(r#"write rack: "1""#), "{log}");
    assert!(!log.contains("takes effect after a restart"), "{log}");
}

#[tokio::test]
async fn clients_do_not_take_the_files_that_storage_needs() {
    let arguments = [
        "--commitlog-segment-size-in-mb=1",
        "--batch-size-fail-threshold-in-kb=256",
        program().to_str().unwrap(),
    ];
    let limited = concat!(env!("CARGO_MANIFEST_DIR"), "/crash/few-files");
    let mut node = Node::start(limited, 1, &arguments).await;
    let mut first = node.connect().await;
    for statement in [
        "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
        "CREATE TABLE k.t (id int PRIMARY KEY, v text)",
    ] {
        first.query(statement).await.unwrap();
    }
    let mut served = Vec::new();
    let rejection = loop {
        match Connection::open(node.address()).await {
            Ok(connection) => served.push(connection),
            Err(error) => break error.to_string(),
        }
    };
    assert!(rejection.contains("open file limit"), "{rejection}");
    // More than the limit, and none says a word.
    let mut silent = Vec::new();
    for _ in 0..260 {
        silent.push(TcpStream::connect(node.address()).await.unwrap());
    }
    let value = "x".repeat(200_000);
    for id in 0..25 {
        let insert = format!("INSERT INTO k.t (id, v) VALUES ({id}, '{value}')");
        first.query(&insert).await.unwrap();
    }
    node.terminate().await;
    let log = node.log();
    assert!(log.contains("limit=256 was=6"), "{log}");
    assert!(!log.contains("Too many open files"), "{log}");
}
