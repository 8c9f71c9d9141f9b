//! When an upgrade is finalized, and that single nodes and new members can go back until then.

use cql_protocol::Consistency::{All, One};
use messina_tests::node::Node;
use rstest::rstest;

use super::releases::Release::{Held, Previous, Upgraded};
use super::releases::{Cluster, assert_feature};
use super::tables;
use crate::cluster::backup::cql;
use crate::cluster::elastic::settle;
use crate::cluster::post;
use crate::cluster::released::{content, statements};
use crate::cluster::timed_journal::{TimedJournal, micros};

/// Runs statements of the released archives, which have the types of CQL and each kind of deletion.
async fn run_file(node: &Node, name: &str) {
    let script = statements(name).join("\n");
    cql(node, &script.replace("$factor", "1")).await;
}

/// No other replica can make up for what the previous release fails to read here.
#[rstest]
#[tokio::test]
async fn a_held_node_goes_back_after_a_crash_with_all_its_writes(
    #[values("sstable", "lsm", "fjall")] engine: &str,
) {
    let mut cluster = Cluster::create(&[Previous], 2, &["--backend", engine]).await;
    cluster.restart(0, Held).await;
    tables::create(&cluster.nodes[0], 1).await;
    let (journal, addresses) = (TimedJournal::new(&tables::TABLES), cluster.addresses());
    let writing = Box::pin(async {
        let node = &cluster.nodes[0];
        run_file(node, "flushed").await;
        for operation in ["flush", "compact", "flush"] {
            journal.some_writes(2).await;
            post(node, &format!("/storage_service/{operation}")).await;
        }
        run_file(node, "logged").await;
        journal.some_writes(2).await;
        cluster.check_upgrade().await;
        let written = content(node, One).await;
        cluster.kill(0);
        written
    });
    let written = journal.during(&addresses, writing).await;

    cluster.start(0, Previous).await;
    assert_eq!(content(&cluster.nodes[0], One).await, written);
    tables::check(&cluster.nodes[0], &journal, micros()..=i64::MAX).await;
    cluster.assert_no_symptoms();
}

#[tokio::test]
async fn a_node_without_a_hold_is_finalized_when_it_begins_to_serve() {
    let mut cluster = Cluster::create(&[Previous], 1, &[]).await;
    cluster.check_upgrade().await;
    cluster.stop(0).await;
    cluster.begin_to_serve(0, Upgraded).await;
    cluster.assert_formats(true);
    assert_feature(&cluster.nodes[0], true).await;
    cluster.until_finalized().await;
    let log = cluster.nodes[0].log();
    assert_eq!(log.matches("this node cannot go back").count(), 1, "{log}");
    cluster.assert_previous_release_refuses().await;
}

#[tokio::test]
async fn a_held_node_is_finalized_by_the_command_and_stays_so() {
    let mut cluster = Cluster::create(&[Previous], 1, &[]).await;
    cluster.restart(0, Held).await;
    cluster.check_upgrade().await;
    cluster.finalize().await;
    cluster.kill(0);
    cluster.start(0, Held).await;
    cluster.check_upgrade().await;
    // The command may be repeated.
    cluster.finalize().await;
    cluster.assert_previous_release_refuses().await;
}

#[tokio::test]
async fn a_new_cluster_begins_finalized_in_spite_of_a_hold() {
    let mut cluster = Cluster::create(&[Held], 1, &[]).await;
    cluster.assert_formats(true);
    cluster.add_node(Held).await;
    cluster.until_finalized().await;
    cluster.assert_previous_release_refuses().await;
}

#[tokio::test]
async fn a_cluster_without_a_hold_is_finalized_only_when_its_last_node_runs_this_build() {
    let mut cluster = Cluster::create(&[Previous; 3], 1, &[]).await;
    // Every node has then run this build, but that is no confirmation.
    for (number, release) in [(2, Upgraded), (2, Previous), (1, Upgraded), (0, Upgraded)] {
        cluster.restart(number, release).await;
        cluster.check_upgrade().await;
    }
    cluster.stop(2).await;
    cluster.check_upgrade().await;
    cluster.start(2, Upgraded).await;
    cluster.until_finalized().await;
    cluster.assert_previous_release_refuses().await;
}

#[tokio::test]
async fn a_new_node_that_joins_a_held_cluster_can_go_back() {
    let mut cluster = Cluster::create(&[Previous], 1, &[]).await;
    cluster.restart(0, Held).await;
    let node = &cluster.nodes[0];
    run_file(node, "flushed").await;
    run_file(node, "logged").await;
    let written = content(node, All).await;

    // The hold of the first node is enough.
    cluster.add_node(Upgraded).await;
    settle(&cluster.nodes).await;
    let alter = "ALTER KEYSPACE shop WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 2}";
    cql(&cluster.nodes[0], alter).await;
    settle(&cluster.nodes).await;
    cluster.check_upgrade().await;

    cluster.kill(1);
    cluster.start(1, Previous).await;
    cluster.check_upgrade().await;
    // Only the new node's own replicas can answer now.
    cluster.stop(0).await;
    assert_eq!(content(&cluster.nodes[1], One).await, written);
    cluster.assert_no_symptoms();
}
