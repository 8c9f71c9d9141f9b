//! The views and unique indexes of restored tables.

use messina_tests::node::Node;
use rstest::rstest;

use super::{
    POINTS, assert_duplicate, count, cql, inject, location, messina, refused, until_built,
    until_hit, with_rows,
};

async fn assert_refused(node: &Node, write: &str, why: &str) {
    let error = node.connect().await.query(write).await.expect_err(write);
    assert!(error.to_string().contains(why), "{error}");
}

#[tokio::test]
async fn a_restore_fails_if_it_brings_a_value_with_a_ttl_under_a_unique_index() {
    let node = with_rows(&[]).await;
    let directory = location(&node);
    let script = "
        CREATE TABLE k.users (p int PRIMARY KEY, v text) WITH transactional_mode = 'full'
        INSERT INTO k.users (p, v) VALUES (1, 'ann') USING TTL 2592000
        INSERT INTO k.users (p, v) VALUES (2, 'bob')";
    cql(&node, script).await;
    let backup = format!("backup {directory}");
    messina(&node, &backup).await.unwrap();
    let script = "
        INSERT INTO k.users (p, v) VALUES (1, 'ann')
        CREATE UNIQUE INDEX one_v ON k.users (v)";
    cql(&node, script).await;
    until_built(&node, "k.one_v").await;

    let restore = format!("restore {directory} --only k.users --replace --yes");
    refused(&node, &restore, "k.one_v: restored rows violate it").await;
    assert_eq!(count(&node, "k.users WHERE v = 'ann'").await, 1);
    let insert = "INSERT INTO k.users (p, v) VALUES (3, 'ann')";
    assert_refused(&node, insert, "restored rows violate it").await;

    cql(&node, "DELETE v FROM k.users WHERE p = 1").await;
    until_built(&node, "k.one_v").await;
    cql(&node, insert).await;
    assert_duplicate(&node, "INSERT INTO k.users (p, v) VALUES (4, 'bob')").await;
}

#[tokio::test]
async fn a_restore_ends_with_its_views_built() {
    let node = with_rows(&[]).await;
    let directory = location(&node);
    let script = "
        CREATE INDEX of_v ON k.t (v)
        CREATE MATERIALIZED VIEW k.by_v AS SELECT * FROM k.t WHERE p IS NOT NULL AND v IS NOT NULL PRIMARY KEY (v, p)";
    cql(&node, script).await;
    let backup = format!("backup {directory}");
    messina(&node, &backup).await.unwrap();
    // The saved row is newer, so the merge replaces this one past the write path.
    let script = "
        TRUNCATE k.t
        INSERT INTO k.t (p, v) VALUES (1, 'stale') USING TIMESTAMP 1";
    cql(&node, script).await;

    let restore = format!("restore {directory} --merge");
    messina(&node, &restore).await.unwrap();
    for view in ["k.by_v", "k.of_v"] {
        node.nodetool(&["viewbuildstatus", view]).await.unwrap();
    }
    for rows in ["k.by_v", "k.by_v WHERE v = 'old'", "k.t WHERE v = 'old'"] {
        assert_eq!(count(&node, rows).await, 40, "{rows}");
    }
}

#[rstest]
#[case::undo("k.u", "k.u")]
#[case::copy("k.u --as k.copy", "k.copy")]
#[tokio::test]
async fn no_write_passes_the_unique_index_of_a_table_that_a_restore_creates(
    #[case] arguments: &str,
    #[case] table: &str,
) {
    const POINT: &str = "restore_after_statement";
    let node = with_rows(&[]).await;
    let script = "
        CREATE TABLE k.u (p int PRIMARY KEY, v text) WITH transactional_mode = 'full'
        CREATE UNIQUE INDEX one_v ON k.u (v)
        INSERT INTO k.u (p, v) VALUES (1, 'ann')
        DROP TABLE k.u";
    cql(&node, script).await;

    // The first statement creates the table.
    inject(
        &node,
        &format!("{POINT}?action=await_message&one_shot=true"),
    )
    .await;
    let command = node.spawn_tool("restore", &Vec::from_iter(arguments.split(' ')));
    until_hit(&node, POINT, 1).await;
    let insert = |value: &str| format!("INSERT INTO {table} (p, v) VALUES (2, '{value}')");
    assert_refused(
        &node,
        &insert("ann"),
        "until a restore of its table has ended",
    )
    .await;
    drop(command);
    let path = format!("{POINTS}/{POINT}");
    node.api("DELETE", &path).await.unwrap();

    let line = format!("restore {arguments}");
    messina(&node, &line).await.expect(&line);
    assert_duplicate(&node, &insert("ann")).await;
    cql(&node, &insert("bob")).await;
    assert_eq!(count(&node, table).await, 2);
}
