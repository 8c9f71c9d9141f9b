//! The graphs' samples, the events and the sizes that the console shows, as REST returns them.

use messina_tests::node::Node;
use serde_json::{Value, json};

use crate::cluster::cluster;
use crate::cluster::monitoring::{get, run, until};

fn list<'v>(response: &'v Value, name: &str) -> &'v [Value] {
    response[name].as_array().map_or(&[], Vec::as_slice)
}

fn address(node: &Node) -> String {
    node.address().ip().to_string()
}

async fn until_event(node: &Node, kind: &str, part: &str) -> Value {
    let is_it =
        |event: &Value| event["kind"] == kind && event["text"].as_str().unwrap().contains(part);
    until(node, "/messina/events", |all| {
        list(all, "events").iter().any(is_it)
    })
    .await
}

#[tokio::test]
async fn samples_and_events_outlast_the_loss_and_the_restart_of_nodes() {
    let mut nodes = cluster(&[1, 1, 1], &[]).await;
    let lost = address(&nodes[2]);
    run(&nodes[2], ["INSERT INTO k.t (p) VALUES (1)"; 20]).await;
    nodes[2]
        .connect()
        .await
        .query("SELECT nope FROM k.t")
        .await
        .unwrap_err();
    let of_lost = format!("/messina/history?node={lost}");
    let has_error = |all: &Value| {
        list(all, "samples")
            .iter()
            .any(|one| one["errors_invalid"].is_number())
    };
    until(&nodes[1], &of_lost, has_error).await;
    let own = until(&nodes[0], &of_lost, has_error).await;
    let newest = list(&own, "samples").last().unwrap();
    for (used, limit) in [
        ("cpu_cores", "cpu_limit"),
        ("memory_bytes", "memory_limit"),
        ("sorted_runs", "sorted_runs_limit"),
        ("downtime_seconds", "hint_window_seconds"),
    ] {
        assert!(
            newest[used].is_number() && newest[limit].as_f64() > Some(0.0),
            "{newest}"
        );
    }
    let before = until(&nodes[0], "/messina/history", |all| {
        list(all, "samples")
            .last()
            .is_some_and(|one| one["nodes"] == 3.0)
            && has_error(all)
    })
    .await;
    let keeps = |past: &Value| {
        let past = list(past, "samples").to_vec();
        move |all: &Value| {
            past.iter()
                .filter(|one| one["errors_invalid"].is_number())
                .all(|one| {
                    list(all, "samples").iter().any(|kept| {
                        ["time", "writes", "errors_invalid"]
                            .iter()
                            .all(|name| kept[name] == one[name])
                    })
                })
        }
    };

    nodes[2].kill();
    until_event(&nodes[0], "down", &lost).await;
    assert!(keeps(&before)(&get(&nodes[0], "/messina/history").await));
    let by_node = get(&nodes[0], "/messina/cluster/history").await;
    assert!(
        by_node["nodes"][2]["report"]["samples"][0]["writes"].is_number(),
        "{by_node}"
    );

    // Only the other survivor can tell this node of the lost one, and of what came before.
    until_event(&nodes[1], "down", &lost).await;
    nodes[0].kill();
    nodes[0].start_again(1).await;
    until(&nodes[0], &of_lost, keeps(&own)).await;
    until(&nodes[0], "/messina/history", keeps(&before)).await;
    until_event(&nodes[0], "restart", &address(&nodes[0])).await;
    until_event(&nodes[0], "schema", "CREATE TABLE k.t").await;
    until_event(&nodes[0], "join", &format!("{lost} is done")).await;

    nodes[2].start_again(1).await;
    until(&nodes[2], &of_lost, keeps(&own)).await;
    until_event(&nodes[0], "up", &lost).await;
    assert_eq!(
        nodes[0]
            .api("GET", "/messina/history?node=nobody")
            .await
            .unwrap()
            .0,
        400
    );
}

#[tokio::test]
async fn statements_and_restores_are_events() {
    let node = &cluster(&[1], &[]).await[0];
    run(
        node,
        [
            "CREATE TABLE k.u (p int PRIMARY KEY)",
            "INSERT INTO k.u (p) VALUES (1)",
            "CREATE TABLE IF NOT EXISTS k.u (p int PRIMARY KEY)",
            "/* gone */ DROP TABLE k.u",
        ],
    )
    .await;
    node.tool("restore", &["--undo", "k.u"], &[]).await.unwrap();
    until_event(node, "restore", "k.u has ended").await;
    until_event(node, "schema", "DROP").await;
    let events = get(node, "/messina/events?filter=K.U").await;
    let texts = Vec::from_iter(list(&events, "events").iter().map(|event| &event["text"]));
    assert_eq!(
        json!(texts),
        json!([
            "The restore of k.u has ended",
            "The restore of k.u began",
            "/* gone */ DROP TABLE k.u",
            "CREATE TABLE k.u (p int PRIMARY KEY)"
        ])
    );
    let keyspaces = get(node, "/messina/keyspaces").await;
    assert_eq!(
        keyspaces["keyspaces"][0]["factors"],
        json!([{ "data_center": "datacenter1", "factor": 3, "nodes": 1 }])
    );
}

#[rstest::rstest]
#[tokio::test]
async fn sizes_include_memtables_and_count_a_partition_once(
    #[values("sstable", "lsm", "fjall")] engine: &str,
) {
    let node = &cluster(&[2], &["--backend", engine]).await[0];
    run(node, ["CREATE TABLE k.u (p int PRIMARY KEY)"]).await;
    let write = async |keys: std::ops::Range<u32>| {
        let rows = keys.flat_map(|key| {
            [
                format!("INSERT INTO k.t (p) VALUES ({key})"),
                format!("INSERT INTO k.u (p) VALUES ({})", key % 2),
            ]
        });
        run(node, rows).await;
    };
    let until_counted = async |partitions: u32, is_flushed: bool| {
        until(node, "/messina/tables?sort=name", |all| {
            let [large, small] = [0, 1].map(|at| &all["tables"][at]);
            let bytes = |table: &Value| table["memtable_bytes"].as_u64().unwrap_or(0);
            large["partitions"] == partitions
                && small["partitions"] == 2
                && if is_flushed {
                    bytes(large) == 0
                } else {
                    bytes(large) > 5 * bytes(small) && bytes(small) > 0
                }
        })
        .await;
    };
    write(0..40).await;
    until_counted(40, false).await;
    node.nodetool(&["flush"]).await.unwrap();
    until_counted(40, true).await;
    write(20..50).await;
    until_counted(50, false).await;
}
