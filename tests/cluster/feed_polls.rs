//! What a poll of `CHANGES` means for its connection and its node.

use cql_protocol::{ErrorKind, Response};
use messina_tests::client::{ClientError, Connection, one};
use messina_tests::node::Node;
use messina_tests::program;

use crate::cluster::virtual_tables::select;

const WRITE: &str = "INSERT INTO k.t (p) VALUES (7)";

async fn start() -> (Node, Connection) {
    let node = Node::start(program(), 2, &[]).await;
    let mut client = node.connect().await;
    for statement in [
        "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}",
        "CREATE TABLE k.t (p int PRIMARY KEY) WITH transactional_mode = 'full' AND cdc = {'enabled': true}",
    ] {
        client.query(statement).await.unwrap();
    }
    (node, client)
}

/// The rest of a SELECT for the changes from now on.
async fn from_now(client: &mut Connection) -> String {
    let now = select(
        client,
        "position FROM CHANGES(k.t) WHERE position > now()",
        None,
    )
    .await;
    format!(
        "FROM CHANGES(k.t) WHERE position > {}",
        now[0]["position"].as_str().unwrap()
    )
}

/// Sends a poll that would outlast the test, and gets the response to a later request.
async fn begin_poll(client: &mut Connection) {
    let poll = format!("SELECT p {} USING TIMEOUT 1h", from_now(client).await);
    let both = client.request(|encoder, out, stream| {
        encoder.query(out, i16::MAX, &poll, &one());
        encoder.query(out, stream, "SELECT * FROM k.t", &one());
    });
    both.await.unwrap();
}

async fn response_to_poll(client: &mut Connection) -> Response {
    match client.event().await {
        Err(ClientError::Unexpected(response)) => *response,
        other => panic!("the poll has no response: {other:?}"),
    }
}

#[tokio::test]
async fn a_poll_ends_with_a_write_a_schema_change_or_the_shutdown() {
    let (mut node, mut client) = start().await;
    // Setting the option passes a topology barrier.
    for statement in [
        WRITE,
        "ALTER TABLE k.t WITH cdc = {'enabled': true, 'postimage': true}",
    ] {
        begin_poll(&mut client).await;
        node.connect().await.query(statement).await.unwrap();
        let response = response_to_poll(&mut client).await;
        assert!(matches!(response, Response::Result(_)), "{response:?}");
    }
    begin_poll(&mut client).await;
    assert!(node.terminate().await.success());
    let response = response_to_poll(&mut client).await;
    assert!(
        matches!(&response, Response::Error(error) if error.kind == ErrorKind::Overloaded),
        "{response:?}"
    );
}

#[tokio::test]
async fn a_poll_is_no_slow_query() {
    let (node, mut client) = start().await;
    for enable in [false, true] {
        let path = format!("/storage_service/slow_query?enable={enable}&threshold=0");
        assert_eq!(node.api("POST", &path).await.unwrap().0, 200);
        from_now(&mut client).await;
        client.query(WRITE).await.unwrap();
    }
    let (_, slow) = node
        .api("GET", "/messina/cluster/slow_queries")
        .await
        .unwrap();
    assert!(
        slow.contains("INSERT") && !slow.contains("position"),
        "{slow}"
    );
    let metrics = node.metrics().await.unwrap();
    assert!(metrics.contains(r#"messina_client_request_seconds_count{kind="feed"} 2"#));
}

#[tokio::test]
async fn a_gap_is_an_error() {
    let (_node, mut client) = start().await;
    let poll = format!("SELECT p {}", from_now(&mut client).await);
    for (statement, expected) in [
        (
            "ALTER TABLE k.t WITH cdc = {'enabled': false}",
            "CDC is not enabled",
        ),
        (
            "ALTER TABLE k.t WITH cdc = {'enabled': true}",
            "The position is followed by a gap",
        ),
        ("DROP TABLE k.t", "unconfigured table"),
        (
            "CREATE TABLE k.t (p int PRIMARY KEY) WITH cdc = {'enabled': true}",
            "The position belongs to another table",
        ),
    ] {
        client.query(statement).await.unwrap();
        let Err(ClientError::Server(refusal)) = client.query(&poll).await else {
            panic!("the feed goes on after {statement}");
        };
        assert_eq!(refusal.error.kind, ErrorKind::Invalid);
        assert!(refusal.error.message.starts_with(expected), "{refusal:?}");
    }
}
