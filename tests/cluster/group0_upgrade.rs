//! The upgrade from one voter to a replicated group 0, with nodes that are down or silent.

use std::time::Duration;

use cql_protocol::Consistency;
use messina_tests::HANG_TIMEOUT;
use messina_tests::node::Node;
use tokio::time::{sleep, timeout};

use crate::cluster::journal::Journal;
use crate::cluster::recovery::{
    CREATE, LEAVE, POST_RAFT, assert_invalid, execute, inject, recover, restart, start,
    until_state, until_voters,
};
use crate::cluster::{cluster, until_all_are_up, until_log_says, until_rows};

const OPTION: &str = "--consistent-cluster-management";
const INJECTIONS: &str = "--error-injections-at-startup";
const PRE_RAFT: &str = "use_pre_raft_procedures";
const HOLD: &str = "group0_upgrade_before_synchronize";

/// Three nodes before the upgrade, of which two were restarted for it.
async fn nearly_ready() -> Vec<Node> {
    let mut nodes = cluster(&[1; 3], &[OPTION, "false"]).await;
    nodes.iter_mut().for_each(|node| node.forget_option(OPTION));
    for node in &mut nodes[..2] {
        restart(node, &[]).await;
    }
    nodes
}

async fn until_log_repeats(node: &Node, text: &str) {
    let count = || node.log().matches(text).count();
    let wanted = count() + 2;
    let looking = async {
        while count() < wanted {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(HANG_TIMEOUT, looking).await.unwrap();
}

#[tokio::test]
async fn no_request_fails_during_the_rolling_restart() {
    let mut nodes = cluster(&[1; 3], &[OPTION, "false"]).await;
    let journal = Journal::begin(&nodes[0]).await;
    let upgrade = async {
        for number in 0..nodes.len() {
            nodes[number].forget_option(OPTION);
            restart(&mut nodes[number], &[]).await;
            until_all_are_up(&nodes).await;
            journal.until_connected(nodes.len()).await;
            journal.some_steps().await;
        }
        for node in &nodes {
            until_state(node, POST_RAFT).await;
        }
        execute(&nodes[2], &[CREATE]).await;
    };
    journal.during(upgrade).await;
    journal.check(&nodes[0], Consistency::All).await;
}

#[tokio::test]
async fn the_upgrade_waits_for_every_peer_and_for_changes_in_flight() {
    const SILENT: &str = "rpc_receive_group0_state";
    let mut nodes = nearly_ready().await;
    let last = nodes[2].address().ip();
    until_voters(&nodes[0], 1).await;
    let logger = nodes[0]
        .api("POST", "/system/logger/raft_group0_upgrade?level=debug")
        .await;
    assert_eq!(logger.unwrap().0, 200);
    until_log_says(&nodes[0], &format!("waiting for {last} to restart")).await;
    // A peer that is down, and known only from the tables, is named again and again.
    nodes[2].kill();
    restart(&mut nodes[0], &[]).await;
    until_log_repeats(&nodes[0], &format!("waiting for {last} to respond")).await;
    until_state(&nodes[0], PRE_RAFT).await;
    start(
        &mut nodes[2],
        &[
            INJECTIONS,
            &format!("[{{name: {SILENT}, action: await_message}}, {HOLD}]"),
        ],
    )
    .await;
    // It stops with a request pending, and then knows that peer only from its tables.
    restart(&mut nodes[1], &[]).await;
    until_log_says(&nodes[1], &format!("waiting for {last} to respond")).await;
    execute(&nodes[1], &["CREATE TABLE k.before (p int PRIMARY KEY)"]).await;
    for node in &nodes {
        until_state(node, PRE_RAFT).await;
    }
    let mut client = nodes[1].connect().await;
    let alter = |grace| format!("ALTER TABLE k.t WITH gc_grace_seconds = {grace}");
    client.query(&alter(0)).await.unwrap();
    inject(&nodes[2], "DELETE", SILENT).await;
    let mut grace = 0;
    while client.query(&alter(grace + 1)).await.is_ok() {
        grace += 1;
    }
    assert_invalid(&nodes[1], CREATE, "upgrade onto group 0 is in progress").await;
    execute(&nodes[1], &["INSERT INTO k.t (p) VALUES (1)"]).await;
    restart(&mut nodes[1], &[]).await;
    until_state(&nodes[1], "synchronize").await;
    assert_invalid(&nodes[1], LEAVE, "can only be set to 'recovery'").await;
    inject(&nodes[2], "DELETE", HOLD).await;
    for node in &nodes {
        until_state(node, POST_RAFT).await;
        until_voters(node, 3).await;
        let select = format!(
            "SELECT id FROM system_schema.tables WHERE keyspace_name = 'k' AND gc_grace_seconds = {grace} ALLOW FILTERING"
        );
        until_rows(node, &select, 1).await;
    }
    nodes[0].kill();
    execute(&nodes[1], &[CREATE]).await;
}

#[tokio::test]
async fn an_upgrade_that_is_stuck_on_a_dead_node_is_recovered() {
    let mut nodes = nearly_ready().await;
    restart(&mut nodes[2], &[INJECTIONS, &format!("[{HOLD}]")]).await;
    for node in &nodes[..2] {
        until_state(node, "synchronize").await;
    }
    nodes[2].kill();
    restart(&mut nodes[1], &[]).await;
    until_log_says(
        &nodes[1],
        &format!("waiting for {} to respond", nodes[2].address().ip()),
    )
    .await;
    recover(&nodes[1], &nodes[2..]).await.unwrap();
    until_state(&nodes[0], POST_RAFT).await;
    execute(&nodes[0], &[CREATE]).await;
}
