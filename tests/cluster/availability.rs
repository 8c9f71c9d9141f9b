//! `/health`, `nodetool` and the metrics agree on what clients can do, and `ok-to-stop` guards a restart.

use std::time::Duration;

use cql_protocol::Consistency::{One, Quorum};
use messina_tests::HANG_TIMEOUT;
use messina_tests::node::Node;
use tokio::time::{sleep, timeout};

use crate::cluster::{cluster, host_id, inject, probes, request};

async fn run(node: &Node, line: &str) -> Result<String, String> {
    node.nodetool(&Vec::from_iter(line.split(' '))).await
}

/// Repeats a command until its output has a text, whatever its exit status.
async fn until_says(node: &Node, line: &str, text: &str) -> String {
    let mut said = String::new();
    let asking = async {
        while !said.contains(text) {
            sleep(Duration::from_millis(100)).await;
            said = run(node, line).await.unwrap_or_else(|error| error);
        }
    };
    let in_time = timeout(HANG_TIMEOUT, asking).await;
    assert!(in_time.is_ok(), "`{line}` never says {text}: {said}");
    said
}

fn keyspace(name: &str, factor: u32) -> String {
    format!(
        "CREATE KEYSPACE {name} WITH replication = {{'class': 'NetworkTopologyStrategy', 'replication_factor': {factor}}}"
    )
}

#[tokio::test]
async fn a_restart_is_guarded_and_its_outage_is_named() {
    let mut nodes = cluster(&[1; 3], &["--num-tokens", "2"]).await;
    let third = nodes[2].address().ip().to_string();
    run(&nodes[0], &format!("ok-to-stop {third} --wait 90"))
        .await
        .unwrap();
    let unknown = run(&nodes[0], "ok-to-stop nobody --wait 900").await;
    assert!(unknown.unwrap_err().contains("no node has the address"));
    for statement in [
        &keyspace("one", 1),
        "CREATE TABLE one.t (p int PRIMARY KEY)",
    ] {
        request(&nodes[0], One, statement).await.unwrap();
    }
    let refusal = run(&nodes[2], "ok-to-stop --wait 900").await.unwrap_err();
    assert!(refusal.contains("replication factor is 1"), "{refusal}");
    let accepting = "ok-to-stop --allow-low-replication";
    let consent = run(&nodes[2], &format!("{accepting} --reserve --wait 90")).await;
    assert!(consent.unwrap().contains("warning: "));
    until_says(&nodes[1], accepting, "another operator").await;

    nodes[2].kill();
    run(&nodes[1], accepting).await.unwrap_err();
    let (status, _) = nodes[1].api("GET", "/messina/ok_to_stop").await.unwrap();
    assert_eq!(status, 409);
    let health = until_says(&nodes[0], "health", &format!("({third} is down)")).await;
    assert!(
        health.starts_with("degraded") && health.contains("Data is unavailable: "),
        "{health}"
    );
    assert_eq!(probes(&nodes[0]).await, [200, 200]);
    let scan = request(&nodes[0], One, "SELECT * FROM one.t").await;
    scan.unwrap_err();
    let tables = run(&nodes[0], "availability").await.unwrap();
    let worst = tables.lines().nth(1).unwrap();
    assert!(worst.starts_with("one.t  every replica"), "{tables}");
    let lost = worst.split_whitespace().nth(3).unwrap();
    let metrics = nodes[0].metrics().await.unwrap();
    for sample in [
        "messina_tablets_without_replica",
        r#"messina_table_tablets_lacking{keyspace="one",table="t",lacks="every_replica",data_center=""}"#,
    ] {
        assert!(
            metrics.contains(&format!("\n{sample} {lost}\n")),
            "{sample}"
        );
    }

    let [_, second, restarted] = &mut nodes[..] else {
        unreachable!("there are three nodes")
    };
    let waiting = format!("{accepting} --wait 150");
    let (waited, ()) = tokio::join!(run(second, &waiting), restarted.start_again(1));
    waited.unwrap();
    until_says(&nodes[0], "availability", "Every tablet has").await;
}

#[tokio::test]
async fn a_removed_node_is_listed_until_its_replicas_are_rebuilt() {
    let mut nodes = cluster(&[1; 4], &["--num-tokens", "2"]).await;
    let dead = host_id(&nodes[3]).await;
    nodes[3].kill();
    for node in &nodes[..3] {
        let down = "/failure_detector/count/endpoint/down";
        node.until_api_says(down, "1").await;
        inject(node, "stream_before_fetch?action=await_message").await;
    }
    let _removal = nodes[0].spawn_tool("nodetool", &["removenode", &dead]);
    until_says(&nodes[0], "tasks", "rebuild").await;
    let status = run(&nodes[0], "status").await.unwrap();
    let line = status.lines().find(|line| line.contains(&dead));
    assert!(line.is_some_and(|line| line.starts_with("DX")), "{status}");
    until_says(&nodes[0], "health", "not rebuilt yet").await;
    run(&nodes[1], "ok-to-stop").await.unwrap_err();
    for node in &nodes[..3] {
        let all = "/v2/error_injection/injection";
        node.api("DELETE", all).await.unwrap();
    }
    nodes[0]
        .until_api_says("/storage_service/nodes/excluded", "[]")
        .await;
    run(&nodes[1], "ok-to-stop --wait 90").await.unwrap();
}

#[tokio::test]
async fn a_high_factor_a_restore_and_medusa_are_problems() {
    let node = &cluster(&[1], &[]).await[0];
    request(node, Quorum, "SELECT * FROM k.t")
        .await
        .unwrap_err();
    let health = run(node, "health").await.unwrap();
    assert!(health.contains("unavailable at QUORUM") && health.contains("exceeds the nodes"));
    for statement in [
        "DROP KEYSPACE k",
        &keyspace("one", 1),
        "CREATE TABLE one.t (p int PRIMARY KEY)",
        "CREATE TABLE one.kept (p int PRIMARY KEY)",
        "INSERT INTO one.t (p) VALUES (1)",
        "DROP TABLE one.t",
    ] {
        request(node, One, statement).await.unwrap();
    }
    assert_eq!(run(node, "health").await.unwrap(), "ok\n");

    run(node, "snapshot -t medusa-b").await.unwrap();
    until_says(node, "health", "use `messina backup` instead").await;
    run(node, "clearsnapshot -t medusa-b").await.unwrap();

    inject(node, "restore_before_import?action=fail").await;
    let restore = node.spawn_tool("restore", &["--undo", "one.t"]);
    until_says(node, "tasks", "one.t is being restored").await;
    drop(restore);
    until_says(node, "health", "The restore of one.t").await;
    let all = "/v2/error_injection/injection";
    node.api("DELETE", all).await.unwrap();
    node.tool("restore", &["--undo", "one.t"], &[])
        .await
        .unwrap();
    assert_eq!(run(node, "health").await.unwrap(), "ok\n");
    until_says(node, "tasks list restore", "done").await;
}
