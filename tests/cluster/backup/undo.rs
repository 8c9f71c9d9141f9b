//! `--undo` takes the last destructive statement in its scope or none, and none twice.
#![expect(clippy::disallowed_methods, reason = "it damages a real file")]

use super::{count, cql, messina, refused, with_rows};
use crate::cluster::storage::until;

#[tokio::test]
async fn a_statement_without_a_snapshot_hides_an_earlier_truncate() {
    let mut node = with_rows(&[]).await;
    let schema = "
        CREATE TYPE k.place (city text)
        CREATE TABLE k.users (p int PRIMARY KEY, v int, w int, x int)
        CREATE MATERIALIZED VIEW k.by_v AS SELECT p, v FROM k.users WHERE v IS NOT NULL AND p IS NOT NULL PRIMARY KEY (v, p)
        CREATE INDEX by_w ON k.users (w) USING 'sai'
        CREATE TABLE k.scratch (p int PRIMARY KEY) WITH allow_auto_snapshot = false
        TRUNCATE k.t";
    cql(&node, schema).await;
    for (statement, why) in [
        (
            "DROP MATERIALIZED VIEW k.by_v",
            "CREATE MATERIALIZED VIEW k.by_v",
        ),
        ("DROP INDEX k.by_w", "CREATE CUSTOM INDEX by_w"),
        ("ALTER TABLE k.users DROP x", "column has no snapshot"),
        ("DROP TYPE k.place", "type has no snapshot"),
        ("TRUNCATE k.scratch", "allow_auto_snapshot"),
        ("DROP TABLE k.scratch", "allow_auto_snapshot"),
    ] {
        cql(&node, statement).await;
        let error = messina(&node, "restore --undo k")
            .await
            .expect_err(statement);
        assert!(error.contains(statement) && error.contains(why), "{error}");
    }
    node.kill();
    node.start_again(1).await;
    refused(&node, "restore --undo k", "`DROP TABLE k.scratch`").await;
    // The statements on other tables are outside of this scope.
    let plan = messina(&node, "restore --undo k.t --dry-run")
        .await
        .unwrap();
    assert!(
        plan.contains("`TRUNCATE k.t` of 20") && plan.contains("s ago"),
        "{plan}"
    );

    node.kill();
    std::fs::write(node.workdir().join("data/restore.journal"), "damaged").unwrap();
    node.start_again(1).await;
    refused(
        &node,
        "restore --undo k",
        "whether a later statement has followed",
    )
    .await;
    assert_eq!(count(&node, "k.t").await, 0);
}

#[tokio::test]
async fn an_undo_says_what_it_merges_keeps_a_snapshot_and_happens_once() {
    let mut node = with_rows(&[]).await;
    cql(&node, "TRUNCATE k.t\nINSERT INTO k.t (p) VALUES (100)").await;
    let plan = messina(&node, "restore --undo k --dry-run").await.unwrap();
    assert!(
        plan.contains("k.t: merge into a table that has data"),
        "{plan}"
    );
    assert_eq!(
        (
            count(&node, "k.t").await,
            count(&node, "system.snapshots").await
        ),
        (1, 1)
    );

    let summary = messina(&node, "restore --undo k").await.unwrap();
    assert_eq!(count(&node, "k.t").await, 41);
    let tag = summary.split('`').nth(1).expect(&summary);
    messina(&node, &format!("restore --snapshot {tag} --as k.before"))
        .await
        .unwrap();
    assert_eq!(count(&node, "k.before").await, 1);

    node.kill();
    node.start_again(1).await;
    for line in [
        "restore --undo k",
        "restore --undo k.t",
        "restore --undo k --as k.t",
    ] {
        refused(&node, line, "already undone").await;
    }
    messina(&node, "restore --undo k.t --as k.copy")
        .await
        .unwrap();
    assert_eq!(count(&node, "k.copy").await, 40);

    // The tables of one statement may return one by one.
    cql(&node, "DROP KEYSPACE k").await;
    messina(&node, "restore --undo k --except k.t,k.before")
        .await
        .unwrap();
    messina(&node, "restore --undo k").await.unwrap();
    assert_eq!(
        (count(&node, "k.t").await, count(&node, "k.copy").await),
        (41, 40)
    );
    refused(&node, "restore --undo k", "already undone").await;
}

#[tokio::test]
async fn a_snapshot_that_could_not_be_saved_at_first_outlasts_a_restart() {
    let mut node = with_rows(&[]).await;
    let directory = node.workdir().join("data/snapshots");
    std::fs::write(&directory, "in the way").unwrap();
    let unblock = async {
        until(async || node.log().contains("failed to save an automatic snapshot")).await;
        assert_eq!(count(&node, "k.t").await, 40);
        std::fs::remove_file(&directory).unwrap();
    };
    tokio::join!(cql(&node, "DROP TABLE k.t"), unblock);
    node.kill();
    node.start_again(1).await;
    messina(&node, "restore --undo k").await.unwrap();
    assert_eq!(count(&node, "k.t").await, 40);
}
