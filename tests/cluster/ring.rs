//! Tokens, vnode keyspaces, and what the system tables and the task manager show of them.

use std::collections::BTreeSet;

use cql_protocol::Consistency::One;
use messina_tests::node::Node;
use serde_json::Value;

use crate::cluster::elastic::settle;
use crate::cluster::{OPTIONS, cluster, post, request, texts, until_rows};

async fn get(node: &Node, path: &str) -> Value {
    let (status, body) = node.api("GET", path).await.unwrap();
    assert_eq!(status, 200, "{path}: {body}");
    serde_json::from_str(&body).unwrap()
}

fn peer(first: &Node, number: u8, more: &[&str]) -> Node {
    first.new_peer(number, &[&OPTIONS, more].concat())
}

/// Start, end and replica of each range, which must be the same in `system.token_ring` and REST.
async fn ring(node: &Node, keyspace: &str, table: Option<&str>) -> BTreeSet<Vec<String>> {
    let select = format!(
        "SELECT start_token, end_token, CAST(endpoint AS text) FROM system.token_ring \
         WHERE keyspace_name = '{keyspace}' AND table_name = '{}'",
        table.unwrap_or("<ALL>")
    );
    let rows = BTreeSet::from_iter(texts(node, &select).await);
    let query = table
        .map(|table| format!("?table={table}"))
        .unwrap_or_default();
    let ranges = get(
        node,
        &format!("/storage_service/describe_ring/{keyspace}{query}"),
    )
    .await;
    let mut described = BTreeSet::new();
    for range in ranges.as_array().unwrap() {
        for endpoint in range["endpoints"].as_array().unwrap() {
            let row = [&range["start_token"], &range["end_token"], endpoint];
            described.insert(row.map(|text| text.as_str().unwrap().to_owned()).to_vec());
        }
    }
    assert_eq!(rows, described);
    rows
}

async fn session(node: &Node) -> Option<Vec<u8>> {
    let select = "SELECT session FROM system.topology LIMIT 1";
    let rows = node.connect().await.query(select).await.unwrap().cells();
    rows[0][0].clone()
}

#[tokio::test]
async fn vnodes_follow_the_given_tokens_under_the_topology_session() {
    let mut nodes = cluster(&[2], &["--initial-token", "-100,4000000000000000000"]).await;
    for statement in [
        "CREATE KEYSPACE v WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1} AND tablets = {'enabled': false}",
        "CREATE TABLE v.t (p int PRIMARY KEY)",
        "INSERT INTO v.t (p) VALUES (0)",
    ] {
        request(&nodes[0], One, statement).await.unwrap();
    }
    assert_eq!(session(&nodes[0]).await, None);

    let mut taken = peer(&nodes[0], 3, &["--initial-token", "7,-100"]);
    assert!(!taken.start_until_exit(1).await.success());
    assert!(
        taken.log().contains("Failed to assign tokens"),
        "{}",
        taken.log()
    );

    post(
        &nodes[0],
        "/storage_service/tablets/balancing?enabled=false",
    )
    .await;
    let options = [
        "--initial-token",
        "5 , -1000",
        "--error-injections-at-startup",
        "[stream_before_fetch]",
    ];
    nodes.push(peer(&nodes[0], 2, &options));
    nodes[1].start_again(1).await;
    let streaming = "SELECT last_token FROM system.tablets WHERE keyspace_name = 'v' AND stage = 'streaming' LIMIT 1 ALLOW FILTERING";
    until_rows(&nodes[0], streaming, 1).await;
    assert!(session(&nodes[0]).await.is_some());
    nodes[1]
        .api("DELETE", "/v2/error_injection/injection")
        .await
        .unwrap();
    settle(&nodes).await;
    assert_eq!(session(&nodes[0]).await, None);

    let [first, second] = [0, 1].map(|node| nodes[node].address().ip().to_string());
    let tokens = get(&nodes[0], &format!("/storage_service/tokens/{second}")).await;
    assert_eq!(tokens, serde_json::json!(["-1000", "5"]));
    let expected = [
        ["4000000000000000000", "-1000", &second],
        ["-1000", "-100", &first],
        ["-100", "5", &second],
        ["5", "4000000000000000000", &first],
    ];
    let expected = expected.map(|row| row.map(str::to_owned).to_vec());
    assert_eq!(ring(&nodes[1], "v", None).await, expected.into());
    let replicas = get(&nodes[0], "/storage_service/natural_endpoints/v?cf=t&key=0").await;
    assert_eq!(replicas, serde_json::json!([second]));
    assert_eq!(request(&nodes[0], One, "SELECT p FROM v.t").await, Ok(1));
}

#[tokio::test]
async fn tablets_and_tasks_are_listed_until_they_are_gone() {
    let mut nodes = cluster(&[1], &[]).await;
    nodes.push(peer(&nodes[0], 2, &[]));
    nodes[1].start_again(2).await;
    settle(&nodes).await;
    let node = &nodes[1];
    let before = ring(node, "k", Some("t")).await.len();
    request(
        node,
        One,
        "ALTER TABLE k.t WITH tablets = {'min_tablet_count': 32}",
    )
    .await
    .unwrap();
    settle(&nodes).await;
    assert_eq!(
        (before, ring(node, "k", Some("t")).await.len()),
        (2 * 16, 2 * 32)
    );
    until_rows(node, "SELECT node FROM system.load_per_node", 2).await;
    until_rows(node, "SELECT last_token FROM system.tablet_sizes", 32).await;

    let count = async |module| {
        let tasks = get(node, &format!("/task_manager/list_module_tasks/{module}")).await;
        tasks.as_array().unwrap().len()
    };
    assert!(
        count("streaming").await > 0 && count("tablets").await > 0 && count("node_ops").await > 0
    );
    post(node, "/task_manager/drain/streaming").await;
    assert!(count("streaming").await == 0 && count("tablets").await > 0);
    post(node, "/task_manager/ttl?ttl=0").await;
    assert_eq!(get(node, "/task_manager/ttl").await, 0);
    assert!(count("tablets").await == 0 && count("node_ops").await > 0);
    post(node, "/task_manager/user_ttl?user_ttl=0").await;
    assert_eq!(count("node_ops").await, 0);

    request(node, One, "DROP TABLE k.t").await.unwrap();
    assert_eq!(
        request(node, One, "SELECT * FROM system.tablets").await,
        Ok(0)
    );
}
