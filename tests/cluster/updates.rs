//! The timeout options of conditional writes and counter updates reach the coordinator.

use cql_protocol::Consistency::{All, One};
use messina_tests::node::Node;

use crate::cluster::{cluster, request};

/// For longer than the default of the contention timeout, and shorter than that of counters.
async fn delay(node: &Node, point: &str) {
    let path =
        format!("/v2/error_injection/injection/{point}?one_shot=true&action=delay&delay_ms=3000");
    let (status, body) = node.api("POST", &path).await.unwrap();
    assert_eq!(status, 200, "{body}");
}

#[tokio::test]
async fn updates_wait_as_long_as_their_options_say() {
    let options = [
        "--cas-contention-timeout-in-ms=20000",
        "--counter-write-request-timeout-in-ms=1000",
    ];
    let nodes = cluster(&[1, 1, 1], &options).await;
    request(
        &nodes[0],
        One,
        "CREATE TABLE k.c (p int PRIMARY KEY, n counter)",
    )
    .await
    .unwrap();

    delay(&nodes[2], "rpc_receive_write").await;
    let error = request(&nodes[0], All, "UPDATE k.c SET n = n + 1 WHERE p = 1")
        .await
        .unwrap_err();
    assert!(
        error.contains("WriteTimeout") && error.contains("Counter"),
        "{error}"
    );

    for node in &nodes[1..] {
        delay(node, "rpc_receive_paxos_propose").await;
    }
    let insert = || {
        request(
            &nodes[0],
            One,
            "INSERT INTO k.t (p) VALUES (1) IF NOT EXISTS",
        )
    };
    assert_eq!(tokio::join!(insert(), insert()), (Ok(1), Ok(1)));
}
