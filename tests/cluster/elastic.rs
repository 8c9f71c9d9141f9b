//! Nodes join, leave and are replaced under load: no request fails, nothing is missing, and nothing comes back.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;

use cql_protocol::Consistency::{All, One, Quorum};
use cql_protocol::{Event, EventType, TopologyChange};
use futures_util::future::join_all;
use messina_tests::node::Node;
use messina_tests::{HANG_TIMEOUT, program};
use rustix::process::Signal;
use tokio::time::timeout;

use crate::cluster::journal::Journal;
use crate::cluster::migration::move_path;
use crate::cluster::{
    OPTIONS, cluster, host_id, post, request, texts, until_all_are_up, until_log_says,
};

/// Fewer tokens make fewer tablets.
const TOKENS: [&str; 2] = ["--num-tokens", "4"];

/// Starts new nodes at once, and waits until the tablets have stopped moving.
pub(crate) async fn grow(nodes: &mut Vec<Node>, numbers: &[u8], more: &[&str]) {
    let options = [&OPTIONS, more].concat();
    let mut new = Vec::from_iter(numbers.iter().map(|n| nodes[0].new_peer(*n, &options)));
    join_all(new.iter_mut().map(|node| node.start_again(1))).await;
    nodes.extend(new);
    settle(nodes).await;
}

pub(crate) async fn settle(nodes: &[Node]) {
    until_all_are_up(nodes).await;
    for node in nodes {
        post(node, "/storage_service/quiesce_topology").await;
    }
}

/// Every tablet of `k.t` has three replicas, and these nodes, and no others, each have a fair share.
pub(crate) async fn assert_spread_over(nodes: &[Node]) {
    let select = "SELECT start_token, CAST(endpoint AS text) FROM system.token_ring \
                  WHERE keyspace_name = 'k' AND table_name = 't'";
    let (mut by_tablet, mut by_node) = (BTreeMap::new(), BTreeMap::new());
    for row in texts(&nodes[0], select).await {
        *by_tablet.entry(row[0].clone()).or_insert(0) += 1;
        *by_node.entry(row[1].clone()).or_insert(0) += 1;
    }
    assert!(by_tablet.values().all(|count| *count == 3), "{by_tablet:?}");
    let addresses = BTreeSet::from_iter(nodes.iter().map(|node| node.address().ip().to_string()));
    assert!(by_node.keys().eq(&addresses), "{by_node:?}");
    let mean = 3 * by_tablet.len() / nodes.len();
    assert!(
        by_node.values().all(|count| 2 * count >= mean),
        "{by_node:?}"
    );
}

async fn until_one_is_down(nodes: &[Node]) {
    for node in nodes {
        node.until_api_says("/failure_detector/count/endpoint/down", "1")
            .await;
    }
}

#[tokio::test]
async fn one_node_grows_to_three_and_is_lost_and_replaced() {
    let options = [&OPTIONS[..], &TOKENS].concat();
    let mut nodes = Node::start_cluster(program(), &[2], &options).await;
    for statement in [
        "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}",
        "CREATE TABLE k.t (p int PRIMARY KEY)",
        "CREATE KEYSPACE early WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3} AND tablets = {'initial': 1}",
        "CREATE TABLE early.locks (p int PRIMARY KEY, owner text)",
        "CREATE TABLE early.hits (p int PRIMARY KEY, n counter)",
        "INSERT INTO early.locks (p, owner) VALUES (1, 'ann')",
        "UPDATE early.hits SET n = n + 5 WHERE p = 1",
    ] {
        request(&nodes[0], One, statement).await.unwrap();
    }
    let journal = Journal::begin(&nodes[0]).await;
    let alter = "ALTER KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 3}";
    let growing = async {
        grow(&mut nodes, &[2, 3], &TOKENS).await;
        request(&nodes[1], One, alter).await.unwrap();
        settle(&nodes).await;
    };
    journal.during(growing).await;
    assert_spread_over(&nodes).await;
    for node in &nodes {
        journal.check_copy(node).await;
    }

    let mut first = nodes.remove(0);
    let lost_id = host_id(&first).await;
    let refusal = nodes[0].nodetool(&["removenode", &lost_id]).await;
    assert!(refusal.unwrap_err().contains("is up"));
    let replacing = async {
        first.kill();
        until_one_is_down(&nodes).await;
        let refusal = nodes[0].nodetool(&["removenode", &lost_id]).await;
        assert!(refusal.unwrap_err().contains("replication factor 3"));
        let options = [&OPTIONS[..], &["--replace-node-first-boot", &lost_id]].concat();
        let mut new = nodes[0].new_peer(4, &options);
        new.start_again(1).await;
        new.nodetool(&["rebuild"]).await.unwrap();
        nodes.push(new);
        settle(&nodes).await;
    };
    journal.during(replacing).await;
    assert_spread_over(&nodes).await;
    journal.check_copy(&nodes[2]).await;
    assert!(!first.start_until_exit(2).await.success());
    assert!(first.log().contains("removed"), "{}", first.log());

    let stopping = async { assert!(nodes[0].terminate().await.success()) };
    journal.during(stopping).await;
    journal.check(&nodes[2], Quorum).await;
    for statement in [
        "UPDATE early.locks SET owner = 'bob' WHERE p = 1 IF owner = 'ann'",
        "UPDATE early.hits SET n = n + 1 WHERE p = 1",
    ] {
        request(&nodes[2], Quorum, statement).await.unwrap();
    }
    for select in [
        "SELECT p FROM early.locks WHERE p = 1 AND owner = 'bob' ALLOW FILTERING",
        "SELECT p FROM early.hits WHERE p = 1 AND n = 6 ALLOW FILTERING",
    ] {
        assert_eq!(request(&nodes[2], Quorum, select).await, Ok(1), "{select}");
    }
}

#[tokio::test]
async fn three_nodes_grow_to_five_and_shrink_to_three() {
    let mut nodes = cluster(&[1, 1, 2], &TOKENS).await;
    let mut listener = nodes[2].connect().await;
    listener
        .register(&[EventType::TopologyChange])
        .await
        .unwrap();
    let journal = Journal::begin(&nodes[2]).await;
    journal.during(grow(&mut nodes, &[4, 5], &TOKENS)).await;
    assert_spread_over(&nodes).await;
    journal.check(&nodes[4], Quorum).await;

    // The founder leads, so it must hand that over too.
    let (mut leaving, mut dead) = (nodes.remove(0), nodes.remove(0));
    let dead_id = host_id(&dead).await;
    let shrinking = async {
        leaving.nodetool(&["decommission"]).await.unwrap();
        assert!(leaving.exit().await.success());
        dead.kill();
        until_one_is_down(&nodes).await;
        nodes[1].nodetool(&["removenode", &dead_id]).await.unwrap();
        settle(&nodes).await;
    };
    journal.during(shrinking).await;
    assert_spread_over(&nodes).await;
    let cleanup = nodes[0].nodetool(&["cleanup", "--global"]);
    timeout(HANG_TIMEOUT, cleanup).await.unwrap().unwrap();
    for node in &nodes {
        journal.check_copy(node).await;
    }
    journal.check(&nodes[0], All).await;
    let refusal = nodes[0].nodetool(&["decommission"]).await;
    assert!(refusal.unwrap_err().contains("replication factor 3"));

    let came = [&nodes[1], &nodes[2]].map(|node| (TopologyChange::NewNode, node.address()));
    let went = [&leaving, &dead].map(|node| (TopologyChange::RemovedNode, node.address()));
    let mut expected = [came, went].concat();
    while !expected.is_empty() {
        let event = timeout(HANG_TIMEOUT, listener.event()).await;
        let event = event.unwrap_or_else(|_| panic!("no events {expected:?}"));
        if let Event::Topology { change, node } = event.unwrap() {
            expected.retain(|one| *one != (change, node));
        }
    }
}

#[tokio::test]
async fn operations_without_a_quorum_fail_in_time_or_end_with_the_node() {
    let mut nodes = cluster(&[1; 3], &TOKENS).await;
    settle(&nodes).await;
    let (dead_id, other_id) = (host_id(&nodes[1]).await, host_id(&nodes[2]).await);
    let operations = [
        move_path("k", &nodes[1], &nodes[0]).await + "&force=true",
        "/storage_service/tablets/balancing?enabled=false".to_owned(),
        "/storage_service/rebuild".to_owned(),
        "/storage_service/cleanup_all?global=true".to_owned(),
        "/storage_service/decommission?force=true".to_owned(),
        format!("/storage_service/remove_node?host_id={dead_id}&force=true"),
        "/storage_service/cdc_streams_check_and_repair".to_owned(),
    ];
    nodes.truncate(1);
    let alone = &mut nodes[0];
    until_log_says(alone, "The Raft log has no quorum").await;
    let set_timeout = |millis| {
        format!(
            "UPDATE system.config SET value = '{millis}' WHERE name = 'group0_raft_op_timeout_in_ms'"
        )
    };
    request(alone, One, &set_timeout(300)).await.unwrap();
    for path in &operations {
        let (status, text) = alone.api("POST", path).await.unwrap();
        assert_eq!(status, 500, "{path}: {text}");
        assert!(text.contains("there is no raft quorum"), "{path}: {text}");
    }
    let refusal = alone.nodetool(&["checkAndRepairCdcStreams"]).await;
    assert!(refusal.unwrap_err().contains("there is no raft quorum"));

    request(alone, One, &set_timeout(600_000)).await.unwrap();
    alone
        .until_api_says("/failure_detector/count/endpoint/down", "2")
        .await;
    // A removal that gives up two dead replicas of three logs this just before it waits for group 0.
    let warning = "data at risk";
    assert!(!alone.log().contains(warning));
    {
        let path = format!("{}&ignore_nodes={other_id}", operations[5]);
        let mut removal = pin!(alone.api("POST", &path));
        tokio::select! {
            response = &mut removal => panic!("the removal does not wait: {response:?}"),
            () = until_log_says(alone, warning) => {}
        }
        alone.signal(Signal::TERM);
        assert!(!matches!(removal.await, Ok((200, _))));
    }
    assert!(alone.exit().await.success());
}

#[tokio::test]
async fn a_rebuild_names_the_factor_that_exceeds_the_nodes() {
    let nodes = cluster(&[1; 2], &TOKENS).await;
    let refusal = nodes[0].nodetool(&["rebuild"]).await.unwrap_err();
    assert!(refusal.contains("factor 3"), "{refusal}");
}
