//! Restores of a state from before a table or its columns were renamed.

use messina_tests::node::Node;

use super::point_in_time::{ALLOWED, back_up, folder, now};
use super::{KEYSPACE, count, cql, location, messina, refused, single};
use crate::cluster::texts;

const TABLE: &str = "
    CREATE TABLE k.t (p int PRIMARY KEY, a text, b text)
    CREATE INDEX by_a ON k.t (a)
    CREATE MATERIALIZED VIEW k.by_b AS SELECT a FROM k.t WHERE b IS NOT NULL AND p IS NOT NULL PRIMARY KEY (b, p)
    INSERT INTO k.t (p, a, b) VALUES (1, 'first', 'second')";

/// By their names alone, the saved rows would go into the wrong table, and into the wrong columns.
const RENAMES: &str = "
    ALTER TABLE k.t RENAME a TO swap AND b TO a AND swap TO b
    ALTER TABLE k.t RENAME TO u
    CREATE TABLE k.t (p int PRIMARY KEY, a text, b text)";

async fn with_table(options: &[&str]) -> Node {
    let node = single(options).await;
    cql(&node, &format!("{KEYSPACE}{TABLE}")).await;
    node
}

async fn assert_restored(node: &Node) {
    for from in [
        "k.u WHERE p = 1",
        "k.u WHERE b = 'first'",
        "k.by_b WHERE a = 'second'",
    ] {
        let rows = texts(node, &format!("SELECT a, b FROM {from}")).await;
        assert_eq!(rows, [["second", "first"]], "{from}");
    }
    assert_eq!(count(node, "k.t").await, 0);
}

#[tokio::test]
async fn a_backup_and_a_snapshot_go_into_the_renamed_table_and_columns() {
    let mut node = with_table(&[]).await;
    let directory = location(&node);
    let backup = format!("backup {directory}");
    messina(&node, &backup).await.unwrap();
    node.nodetool(&["snapshot", "-t", "before"]).await.unwrap();
    cql(&node, RENAMES).await;
    node.kill();
    node.start_again(2).await;

    let from = format!("--from {directory}");
    for state in [from.as_str(), "--at before"] {
        refused(&node, &format!("restore k.t {state}"), "is now `k.u`").await;
        let damage = "
            DROP INDEX k.by_a
            DROP MATERIALIZED VIEW k.by_b
            UPDATE k.u SET a = 'wrong' WHERE p = 1";
        cql(&node, damage).await;
        let line = format!("restore k.u {state} --replace --yes");
        let plan = messina(&node, &format!("{line} --dry-run")).await.unwrap();
        for text in ["k.u was saved as k.t", "the saved column `a` is now `b`"] {
            assert!(plan.contains(text), "{plan}");
        }
        messina(&node, &line).await.unwrap();
        assert_restored(&node).await;
    }

    cql(&node, "DELETE FROM k.u WHERE p = 1").await;
    let line = format!("restore k.u {from} --missing-rows --yes");
    messina(&node, &line).await.unwrap();
    assert_restored(&node).await;

    // A copy has the columns as they were called then.
    let line = format!("restore k.u {from} --as k.copy");
    messina(&node, &line).await.unwrap();
    let rows = texts(&node, "SELECT a, b FROM k.copy").await;
    assert_eq!(rows, [["first", "second"]]);
}

#[tokio::test]
async fn a_truncation_is_undone_under_the_new_name_only() {
    let node = with_table(&[]).await;
    cql(&node, &format!("TRUNCATE k.t{RENAMES}")).await;
    let why = "no node has an automatic snapshot";
    refused(&node, "restore --undo k.t", why).await;
    messina(&node, "restore --undo k.u").await.unwrap();
    assert_restored(&node).await;
}

#[tokio::test]
async fn times_before_and_after_a_rename_go_into_the_renamed_table() {
    let (_folder, location) = folder();
    let node = with_table(&[ALLOWED, &location]).await;
    back_up(&node, &location, true).await;
    cql(&node, "INSERT INTO k.t (p, a, b) VALUES (2, 'a2', 'b2')").await;
    let before = now().await;
    cql(&node, RENAMES).await;
    cql(&node, "INSERT INTO k.u (p, a, b) VALUES (3, 'b3', 'a3')").await;
    let after = now().await;
    cql(&node, "UPDATE k.u SET a = 'wrong' WHERE p IN (1, 2, 3)").await;
    for (names, time, rows) in [("k.u", &after, 3), ("k", &before, 2)] {
        let line = format!("restore {names} --at {time} --replace --yes");
        messina(&node, &line).await.unwrap();
        assert_restored(&node).await;
        let found = texts(&node, "SELECT a, b FROM k.u WHERE p IN (2, 3)").await;
        assert_eq!(found, [["b2", "a2"], ["b3", "a3"]][..rows - 1]);
    }
}

#[tokio::test]
async fn the_values_of_a_dropped_column_never_go_into_one_that_has_taken_its_name() {
    let node = single(&[]).await;
    let table = "
        CREATE TABLE k.t (p int PRIMARY KEY, a text, b text)
        INSERT INTO k.t (p, a, b) VALUES (1, 'dropped', 'kept')
        TRUNCATE k.t
        ALTER TABLE k.t DROP a
        ALTER TABLE k.t RENAME b TO a
        ALTER TABLE k.t RENAME TO u";
    cql(&node, &format!("{KEYSPACE}{table}")).await;
    refused(&node, "restore --undo k.u", "`ALTER TABLE k.u DROP a`").await;
    let plan = messina(&node, "restore k.u --dry-run").await.unwrap();
    assert!(plan.contains("has dropped the column `a` since"), "{plan}");
    messina(&node, "restore k.u").await.unwrap();
    assert_eq!(texts(&node, "SELECT a FROM k.u").await, [["kept"]]);
}
