//! Nodes die for good, and the cluster rebuilds their replicas without a command.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cql_protocol::Consistency::{All, Quorum};
use messina_tests::node::Node;
use messina_tests::{HANG_TIMEOUT, program};
use node_env::Deadline;
use tokio::time::sleep;

use crate::cluster::journal::Journal;
use crate::cluster::recovery::{execute, until_voters};
use crate::cluster::{OPTIONS, texts, until_all_are_up};

const POLL: Duration = Duration::from_millis(300);

fn options(rack: &str) -> Vec<&str> {
    let own = [
        "--num-tokens",
        "2",
        "--self-healing-delay-in-s",
        "3",
        "--rack",
        rack,
    ];
    [&OPTIONS[..], &own[..]].concat()
}

fn ip(node: &Node) -> String {
    node.address().ip().to_string()
}

/// Five nodes, each in a rack of its own, and the table of the journal.
async fn five_nodes() -> Vec<Node> {
    let mut nodes = Node::start_cluster(program(), &[1], &options("r1")).await;
    for (number, rack) in (2..).zip(["r2", "r3", "r4", "r5"]) {
        let mut node = nodes[0].new_peer(number, &options(rack));
        node.start_again(1).await;
        nodes.push(node);
    }
    until_all_are_up(&nodes).await;
    until_voters(&nodes[4], 5).await;
    let keyspace = "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 3} \
                    AND tablets = {'initial': 8}";
    execute(
        &nodes[4],
        &[keyspace, "CREATE TABLE k.t (p int PRIMARY KEY)"],
    )
    .await;
    nodes
}

/// The addresses of the replicas of each tablet.
async fn replicas(node: &Node) -> Vec<BTreeSet<String>> {
    let select = "SELECT start_token, CAST(endpoint AS text) FROM system.token_ring \
                  WHERE keyspace_name = 'k' AND table_name = 't'";
    let mut by_tablet = BTreeMap::<String, BTreeSet<String>>::new();
    for row in texts(node, select).await {
        by_tablet
            .entry(row[0].clone())
            .or_default()
            .insert(row[1].clone());
    }
    by_tablet.into_values().collect()
}

/// Waits until what a node says of self-healing passes a test. The command only reads.
async fn until_status(node: &Node, holds: impl Fn(&str) -> bool) {
    let deadline = Deadline::after(HANG_TIMEOUT);
    loop {
        let status = node.nodetool(&["selfhealing"]).await.unwrap();
        if holds(&status) {
            return;
        }
        assert!(!deadline.has_passed(), "{status}");
        sleep(POLL).await;
    }
}

#[tokio::test]
async fn of_five_nodes_one_is_lost_and_later_a_second() {
    let mut nodes = five_nodes().await;
    let journal = Journal::begin(&nodes[4]).await;
    let mut lost = Vec::new();
    // The founder leads group 0, and goes first.
    for _ in 0..2 {
        let mut dead = nodes.remove(0);
        let address = ip(&dead);
        let before = replicas(&nodes[0]).await;
        assert!(
            before.iter().any(|tablet| tablet.contains(&address)),
            "{before:?}"
        );
        let healing = async {
            dead.kill();
            let is_healed =
                |line: &str| line.contains("has rebuilt all") && line.contains(&address);
            until_status(&nodes[0], |status| status.lines().any(is_healed)).await;
            until_voters(&nodes[0], 3).await;
        };
        journal.during(healing).await;
        let (live, after) = (
            BTreeSet::from_iter(nodes.iter().map(ip)),
            replicas(&nodes[0]).await,
        );
        let is_whole = |tablet: &BTreeSet<String>| tablet.len() == 3 && tablet.is_subset(&live);
        assert!(!after.is_empty() && after.iter().all(is_whole), "{after:?}");
        journal.check(&nodes[0], All).await;
        lost.push(dead);
    }
    for node in &nodes {
        journal.check_copy(node).await;
    }

    // The first node still has rows that were deleted since.
    let mut first = lost.remove(0);
    let address = ip(&first);
    let returning = async {
        first.start_again(1).await;
        until_status(&nodes[0], |status| !status.contains(&address)).await;
    };
    journal.during(returning).await;
    journal.check(&first, Quorum).await;
    journal.check(&nodes[0], All).await;

    let announced = nodes[0]
        .nodetool(&["maintenance", &address, "--duration", "600"])
        .await;
    assert!(announced.unwrap().contains(&address));
    let refusal = nodes[0].nodetool(&["maintenance", "--duration", "0"]).await;
    assert!(refusal.unwrap_err().contains("from 1 to"));
    let ended = nodes[0].nodetool(&["maintenance", &address, "--end"]).await;
    assert!(!ended.unwrap().contains(&address));
}
