//! Backups of a standby, and restores into one.

use cql_protocol::Version;
use messina_tests::client::Connection;
use messina_tests::node::Node;
use rstest::rstest;
use tokio::net::TcpStream;

use super::point_in_time::{ALLOWED, back_up, folder, now};
use super::schedule::says;
use super::scheduled_sources::archived_time;
use super::{KEYSPACE, count, cql, location, messina, refused, single, with_rows};

const FOLLOWER: &str = "00000000-0000-4000-8000-000000000001";
const BEING_COPIED: &str = "being copied from its source";

/// Makes `k.t` a read-only standby in this state, and runs a statement for each line as its follower.
async fn follow(node: &Node, state: &str, script: &str) {
    let option = format!(
        "{{'state': '{state}', 'follower': '{FOLLOWER}', 'source': 'east', 'source_table': '{FOLLOWER}', 'read_only': 'true'}}"
    );
    cql(node, &format!("ALTER TABLE k.t WITH standby = {option}")).await;
    let options = [
        ("APPLICATION_NAME", "messina-follower"),
        ("CLIENT_ID", FOLLOWER),
    ];
    let stream = TcpStream::connect(node.address()).await.unwrap();
    let starting = Connection::start_with(stream, Version::V4, None, &options);
    let mut follower = starting.await.unwrap();
    for statement in script.lines() {
        follower.query(statement).await.expect(statement);
    }
}

#[tokio::test]
async fn a_backup_during_a_copy_is_not_taken_for_whole() {
    let (_folder, scheduled) = folder();
    let node = with_rows(&[ALLOWED, &scheduled]).await;
    follow(&node, "copying", "").await;
    back_up(&node, &scheduled, false).await;
    let line = format!("restore {scheduled} --only k.t --as k.u");
    refused(&node, &line, BEING_COPIED).await;

    let own = location(&node);
    let mut command = node.spawn_tool("backup", &[&own]);
    command
        .until_it_says(&format!("k.t is {BEING_COPIED}"))
        .await;
    command.until_it_says("Saved backup").await;
    let line = format!("restore {own} --only k.t --as k.u");
    says(&node, &line, &format!("k.t was {BEING_COPIED}")).await;
}

#[tokio::test]
async fn only_the_times_outside_of_a_copy_are_restored() {
    let (_folder, location) = folder();
    let node = with_rows(&[ALLOWED, &location]).await;
    follow(&node, "following", "").await;
    back_up(&node, &location, true).await;
    let before = archived_time(&node, &location).await;
    follow(
        &node,
        "copying",
        "TRUNCATE k.t\nINSERT INTO k.t (p) VALUES (0)",
    )
    .await;
    let during = now().await;
    let line =
        |name: &str, time: &str| format!("restore {location} --only k.t --as k.{name} --at {time}");
    refused(&node, &line("during", &during), BEING_COPIED).await;
    let latest = line("latest", "latest --dry-run");
    says(&node, &latest, "for the state before that copy").await;

    follow(&node, "following", "INSERT INTO k.t (p) VALUES (1)").await;
    let after = now().await;
    for (name, time, rows) in [("after", after, 2), ("before", before, 40)] {
        messina(&node, &line(name, &time)).await.unwrap();
        assert_eq!(count(&node, &format!("k.{name}")).await, rows);
    }
}

#[tokio::test]
async fn a_standby_refuses_a_restore_at_once_and_its_backup_gives_ordinary_tables() {
    let node = with_rows(&[]).await;
    follow(&node, "following", "").await;
    let location = location(&node);
    says(&node, &format!("backup {location}"), "1 table").await;
    for flags in [
        "--merge",
        "--replace --yes",
        "--missing-rows --yes",
        "--merge --dry-run",
    ] {
        let line = format!("restore {location} --only k.t {flags}");
        let error = messina(&node, &line).await.expect_err(&line);
        assert!(
            error.contains("messina promote") && !error.contains("incomplete"),
            "{line}: {error}"
        );
    }
    node.nodetool(&["snapshot", "-t", "own", "k"])
        .await
        .unwrap();
    let listed = node.nodetool(&["listsnapshots"]).await.unwrap();
    assert!(listed.contains("own"), "{listed}");
    assert!(
        !listed.contains("before-restore") && !listed.contains("messina_standby"),
        "{listed}"
    );

    let other = single(&[]).await;
    messina(&other, &format!("restore {location}"))
        .await
        .unwrap();
    cql(&other, "INSERT INTO k.t (p) VALUES (40)").await;
    assert_eq!(count(&other, "k.t").await, 41);
    let tables = "system_schema.tables WHERE keyspace_name = 'k'";
    assert_eq!(count(&other, tables).await, 1);
    assert_eq!(count(&other, "system.messina_standby_tables").await, 0);
}

#[tokio::test]
async fn the_plan_of_a_restore_warns_that_it_stops_a_writable_standby() {
    const WARNING: &str = "this restore stops that";
    let node = with_rows(&[]).await;
    let alter = format!(
        "ALTER TABLE k.t WITH standby = {{'state': 'following', 'follower': '{FOLLOWER}', 'source': 'east', 'source_table': '{FOLLOWER}'}}"
    );
    cql(&node, &alter).await;
    let location = location(&node);
    says(&node, &format!("backup {location}"), "1 table").await;
    let line = format!("restore {location} --only k.t --merge");
    let dry_run = format!("{line} --dry-run");
    says(&node, &dry_run, WARNING).await;

    messina(&node, &line).await.expect(&line);
    let stopped = "system.messina_standby_tables WHERE state = 'stopped' ALLOW FILTERING";
    assert_eq!(count(&node, stopped).await, 1);
    let plan = messina(&node, &dry_run).await.expect(&dry_run);
    assert!(!plan.contains(WARNING), "{plan}");
}

/// An undo merges the old rows with the copied ones, and a replacement gives the old rows alone.
#[rstest]
#[tokio::test]
async fn the_old_rows_return_after_a_promotion_during_a_copy(
    #[values("", "WITH transactional_mode = 'full'")] options: &str,
    #[values(("--undo k.t", [1, 2]), ("k.t --replace --yes", [2, 0]))] case: (&str, [usize; 2]),
) {
    let (node, (flags, expected)) = (single(&[]).await, case);
    let script = format!(
        "{KEYSPACE}
        CREATE TABLE k.t (p int PRIMARY KEY, v text) {options}
        INSERT INTO k.t (p, v) VALUES (0, 'old')
        INSERT INTO k.t (p, v) VALUES (1, 'old')"
    );
    cql(&node, &script).await;
    let copy = "TRUNCATE k.t
        INSERT INTO k.t (p, v) VALUES (1, 'new')
        INSERT INTO k.t (p, v) VALUES (2, 'new')";
    follow(&node, "copying", copy).await;
    cql(
        &node,
        "ALTER TABLE k.t WITH standby = {'state': 'promoted'}",
    )
    .await;
    messina(&node, &format!("restore {flags}")).await.unwrap();
    for (value, rows) in ["old", "new"].into_iter().zip(expected) {
        let from = format!("k.t WHERE v = '{value}' ALLOW FILTERING");
        assert_eq!(count(&node, &from).await, rows, "{value}");
    }
}

#[tokio::test]
async fn the_backup_of_a_standby_with_transactions_has_a_consistent_cut() {
    let node = single(&[]).await;
    // A write under a unique index is a transaction, without which no backup takes a cut.
    let script = format!(
        "{KEYSPACE}
        CREATE TABLE k.t (p int PRIMARY KEY, v text) WITH transactional_mode = 'full'
        CREATE UNIQUE INDEX one_v ON k.t (v)
        INSERT INTO k.t (p, v) VALUES (0, 'ann')"
    );
    cql(&node, &script).await;
    follow(&node, "following", "").await;
    let location = location(&node);
    // A warning about the cut would make the command exit with 2.
    let line = format!("backup {location}");
    let summary = messina(&node, &line).await.expect(&line);
    assert!(!summary.contains("saved in part"), "{summary}");
    let line = format!("restore {location} --only k.t --as k.u");
    messina(&node, &line).await.expect(&line);
    assert_eq!(count(&node, "k.u").await, 1);
}
