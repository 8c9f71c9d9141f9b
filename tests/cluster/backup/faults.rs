//! Backups and restores while clients write, nodes are killed and tablets move.

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use cql_protocol::Consistency::{All, One};
use messina_tests::node::Node;
use messina_tests::{HANG_TIMEOUT, program};
use tokio::time::timeout;

use super::{POINTS, count, cql, inject, location, messina, refused, single, until_hit, with_rows};
use crate::cluster::elastic::grow;
use crate::cluster::journal::Journal;
use crate::cluster::recovery::restart;
use crate::cluster::{OPTIONS, cluster, keys, post, request, until_all_are_up, until_rows};

const TOKENS: [&str; 2] = ["--num-tokens", "2"];
const ONE_REPLICA: &str =
    "--replication {'class':'NetworkTopologyStrategy','replication_factor':1}";
const IMPORT: &str = "restore_before_import";

/// Runs a command through the first node, and kills and restarts each victim when it has reached its point.
pub(super) async fn with_kills(nodes: &mut [Node], line: &str, victims: &[(usize, &str)]) {
    for (victim, point) in victims {
        inject(&nodes[*victim], &format!("{point}?action=await_message")).await;
    }
    // Never started: it only has the address of the first node.
    let contact = nodes[0].new_peer(1, &[]);
    let killing = async {
        for (victim, point) in victims {
            until_hit(&nodes[*victim], point, 1).await;
            nodes[*victim].kill();
            nodes[*victim].start_again(1).await;
            until_all_are_up(nodes).await;
        }
    };
    let both = async { tokio::join!(async { messina(&contact, line).await.unwrap() }, killing) };
    timeout(HANG_TIMEOUT, both).await.unwrap();
}

#[tokio::test]
async fn three_nodes_under_load_are_restored_into_one_and_into_five() {
    let folder = tempfile::tempdir().unwrap();
    let directory = folder.path().display();
    let mut nodes = cluster(&[1, 2, 1], &TOKENS).await;
    cql(
        &nodes[0],
        "CREATE MATERIALIZED VIEW k.v AS SELECT p FROM k.t WHERE p IS NOT NULL PRIMARY KEY (p)",
    )
    .await;
    let journal = Journal::begin(&nodes[0]).await;
    let before = journal.live();
    let victims = [
        (1, "rpc_receive_backup"),
        (2, "snapshot_before_write"),
        (0, "backup_before_export"),
    ];
    journal
        .during(with_kills(
            &mut nodes,
            &format!("backup {directory}"),
            &victims,
        ))
        .await;
    let acknowledged = &before & &journal.live();
    let deleted = &BTreeSet::from_iter(0..*before.last().unwrap()) - &before;
    assert!(!acknowledged.is_empty() && !deleted.is_empty());
    drop((journal, nodes));

    let mut one = [single(&[]).await];
    with_kills(
        &mut one,
        &format!("restore {directory} {ONE_REPLICA}"),
        &[(0, IMPORT)],
    )
    .await;
    let restored = keys(&one[0], One).await;
    assert!(restored.is_superset(&acknowledged) && restored.is_disjoint(&deleted));
    drop(one);

    let mut five = Node::start_cluster(program(), &[1; 5], &[&OPTIONS[..], &TOKENS].concat()).await;
    with_kills(
        &mut five,
        &format!("restore {directory}"),
        &[(0, "restore_after_statement"), (3, IMPORT)],
    )
    .await;
    for node in &five {
        assert_eq!(keys(node, One).await, restored);
    }
    assert_eq!(
        request(&five[0], All, "SELECT p FROM k.v").await,
        Ok(restored.len())
    );

    messina(&five[0], "nodetool snapshot -t partial")
        .await
        .unwrap();
    refused(
        &five[0],
        "restore --snapshot partial --as copy",
        "lacks tablets",
    )
    .await;
    cql(&five[1], "DROP MATERIALIZED VIEW k.v\nDROP TABLE k.t").await;
    messina(&five[2], "restore --undo k.t").await.unwrap();
    assert_eq!(keys(&five[2], One).await, restored);
}

/// Kills the node before every step of a command: each start lets one step pass, and holds the next.
async fn with_a_kill_at_each_step(node: &mut Node, line: &str) {
    const OPTION: &str = "--error-injections-at-startup";
    const STEP: &str = "backup_before_step";
    let injection = format!("[{{name: {STEP}, action: await_message, one_shot: true, skip: 1}}]");
    restart(node, &[OPTION, &injection]).await;
    let contact = node.new_peer(1, &[]);
    let (mut command, mut kills) = (pin!(messina(&contact, line)), 0);
    let killing = async {
        loop {
            tokio::select! {
                output = &mut command => return output.unwrap(),
                () = until_hit(node, STEP, 2) => {}
            }
            node.kill();
            node.start_again(1).await;
            kills += 1;
        }
    };
    timeout(HANG_TIMEOUT, killing).await.unwrap();
    assert!(kills >= 5, "{line}: {kills}");
    node.forget_option(OPTION);
    restart(node, &[]).await;
}

#[tokio::test]
async fn a_backup_and_a_restore_survive_a_kill_at_each_step() {
    let mut node = with_rows(&[]).await;
    let directory = location(&node);
    cql(
        &node,
        "CREATE MATERIALIZED VIEW k.v AS SELECT p FROM k.t WHERE p IS NOT NULL PRIMARY KEY (p)",
    )
    .await;
    with_a_kill_at_each_step(&mut node, &format!("backup {directory}")).await;
    assert_eq!(count(&node, "system.snapshots").await, 0);
    with_a_kill_at_each_step(&mut node, &format!("restore {directory} --as copy")).await;
    for table in ["copy.t", "copy.v"] {
        assert_eq!(count(&node, table).await, 40);
    }
    let unmarked =
        "system_schema.tables WHERE keyspace_name = 'copy' AND comment = '' ALLOW FILTERING";
    assert_eq!(count(&node, unmarked).await, 1);
}

#[tokio::test]
async fn commands_show_their_progress_and_go_on_after_they_are_killed() {
    let node = with_rows(&[]).await;
    let directory = location(&node);
    let (backup, restore) = ([&*directory], [&*directory, "--as", "copy"]);
    for (name, arguments, point, again) in [
        ("backup", &backup[..], "backup_before_export", " --resume"),
        ("restore", &restore[..], IMPORT, ""),
    ] {
        inject(&node, &format!("{point}?action=await_message")).await;
        let mut command = node.spawn_tool(name, arguments);
        until_hit(&node, point, 1).await;
        command.until_it_says(" left").await;
        drop(command);
        node.api("DELETE", &format!("{POINTS}/{point}"))
            .await
            .unwrap();
        let line = format!("{name} {}{again}", arguments.join(" "));
        messina(&node, &line).await.unwrap();
    }
    assert_eq!(count(&node, "copy.t").await, 40);
    assert_eq!(count(&node, "system.snapshots").await, 0);
}

/// That node learns of it from a Raft snapshot, so its stale replica has the newest tag.
async fn undo_a_drop_that_a_node_has_missed(nodes: &mut [Node]) {
    assert!(nodes[2].terminate().await.success());
    nodes[0]
        .until_api_says("/failure_detector/count/endpoint/down", "1")
        .await;
    for statement in [
        "INSERT INTO k.t (p) VALUES (4)",
        "DROP TABLE k.t",
        "DROP TABLE copy.t",
    ] {
        request(&nodes[0], One, statement).await.unwrap();
    }
    for node in &nodes[..2] {
        post(node, "/raft/read_barrier").await;
        post(node, "/raft/trigger_snapshot/0").await;
    }
    nodes[2].start_again(1).await;
    until_all_are_up(nodes).await;
    until_rows(&nodes[2], "SELECT * FROM system.snapshots", 2).await;
    messina(&nodes[0], "restore --undo k.t").await.unwrap();
    assert_eq!(keys(&nodes[0], One).await, [2, 3, 4].into());
}

#[tokio::test]
async fn replicas_that_differ_are_merged_and_a_resumed_restore_revives_nothing() {
    let mut nodes = cluster(
        &[1; 3],
        &[&TOKENS[..], &["--hinted-handoff-enabled=false"]].concat(),
    )
    .await;
    let directory = location(&nodes[0]);
    cql(&nodes[0], "INSERT INTO k.t (p) VALUES (1)").await;
    // A restore loads it first, so `k.t` waits its turn.
    cql(
        &nodes[0],
        "CREATE TABLE k.a (p int PRIMARY KEY)\nINSERT INTO k.a (p) VALUES (1)",
    )
    .await;
    assert!(nodes[2].terminate().await.success());
    nodes[0]
        .until_api_says("/failure_detector/count/endpoint/down", "1")
        .await;
    for statement in [
        "DELETE FROM k.t WHERE p = 1",
        "INSERT INTO k.t (p) VALUES (2)",
    ] {
        request(&nodes[0], One, statement).await.unwrap();
    }
    refused(
        &nodes[0],
        &format!("backup {directory}"),
        "--skip-down-nodes",
    )
    .await;
    messina(&nodes[0], &format!("backup {directory} --skip-down-nodes"))
        .await
        .unwrap();
    nodes[2].start_again(1).await;
    until_all_are_up(&nodes).await;

    inject(&nodes[1], "backup_before_export?one_shot=true&skip=1").await;
    refused(
        &nodes[2],
        &format!("backup {directory} --retry-timeout 0"),
        "--resume",
    )
    .await;
    refused(
        &nodes[2],
        &format!("backup prune {directory} --keep 1"),
        "interrupted",
    )
    .await;
    cql(&nodes[0], "INSERT INTO k.t (p) VALUES (3)").await;
    messina(&nodes[2], &format!("backup {directory} --resume"))
        .await
        .unwrap();
    messina(&nodes[2], &format!("restore {directory} --as copy"))
        .await
        .unwrap();
    assert_eq!(
        (
            count(&nodes[2], "copy.t").await,
            count(&nodes[2], "copy.t WHERE p = 2").await
        ),
        (1, 1)
    );

    undo_a_drop_that_a_node_has_missed(&mut nodes).await;

    // A tombstone must wait for the rows that the restore has yet to bring, whatever the grace period.
    let mut one = single(&[]).await;
    cql(
        &one,
        &format!(
            "{}\nCREATE TABLE k.t (p int PRIMARY KEY) WITH gc_grace_seconds = 0",
            super::KEYSPACE
        ),
    )
    .await;
    inject(&one, IMPORT).await;
    refused(
        &one,
        &format!("restore {directory} --retry-timeout 0"),
        "repeat the command",
    )
    .await;
    cql(&one, "DELETE FROM k.t WHERE p = 2").await;
    assert!(one.terminate().await.success());
    one.start_again(1).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    post(&one, "/storage_service/compact").await;
    messina(&one, &format!("restore {directory}"))
        .await
        .unwrap();
    assert_eq!(keys(&one, One).await, [].into());
}

#[tokio::test]
async fn an_import_follows_tablets_that_have_moved_since_it_was_routed() {
    let mut nodes = vec![with_rows(&[]).await];
    let contact = nodes[0].new_peer(1, &[]);
    cql(&nodes[0], "TRUNCATE k.t").await;
    inject(&nodes[0], &format!("{IMPORT}?action=await_message")).await;
    let moving = async {
        until_hit(&nodes[0], IMPORT, 1).await;
        grow(&mut nodes, &[2], &TOKENS).await;
        post(&nodes[0], &format!("{POINTS}/{IMPORT}/message")).await;
    };
    tokio::join!(
        async { messina(&contact, "restore --undo k.t").await.unwrap() },
        moving
    );
    assert_eq!(keys(&nodes[1], One).await, (0..40).collect());
    // A departure is no DROP.
    assert_eq!(count(&nodes[0], "system.snapshots").await, 1);
}
