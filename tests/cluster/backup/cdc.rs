//! Backups keep the option `cdc` and leave the log out, and a restore ends all positions of a feed.

use messina_tests::node::Node;

use super::point_in_time::{ALLOWED, back_up, folder, now};
use super::{count, cql, location, messina, refused, with_rows};

const ENABLE: &str = "
    ALTER TABLE k.t WITH cdc = {'enabled': true}
    INSERT INTO k.t (p) VALUES (40)";

/// Asserts that a restored table has so many rows, and a log with only what is written from now on.
async fn assert_begins_anew(node: &Node, table: &str, rows: usize) {
    assert_eq!(count(node, table).await, rows);
    cql(node, &format!("INSERT INTO {table} (p) VALUES (0)")).await;
    assert_eq!(count(node, &format!("{table}_scylla_cdc_log")).await, 1);
}

#[tokio::test]
async fn a_restore_logs_nothing_and_is_a_gap_for_the_feed() {
    let node = with_rows(&[]).await;
    cql(&node, ENABLE).await;
    let location = location(&node);
    let line = format!("backup {location} --only k.t_scylla_cdc_log");
    refused(&node, &line, "CDC logs are not saved").await;
    messina(&node, &format!("backup {location}")).await.unwrap();
    let line = format!("restore {location} --only k.t --as k.u");
    messina(&node, &line).await.unwrap();
    assert_begins_anew(&node, "k.u", 41).await;

    let (mut client, feed) = (
        node.connect().await,
        "SELECT position FROM CHANGES(k.t) WHERE position >",
    );
    for line in ["restore --undo k", &format!("restore {location} --merge")] {
        cql(&node, "TRUNCATE k.t").await;
        let cells = client
            .query(&format!("{feed} now()"))
            .await
            .unwrap()
            .cells();
        let position = cells[0][0]
            .iter()
            .flatten()
            .map(|byte| format!("{byte:02x}"));
        let resume = format!("{feed} 0x{}", String::from_iter(position));
        messina(&node, line).await.unwrap();
        let error = client.query(&resume).await.expect_err(line).to_string();
        assert!(error.contains("followed by a gap"), "{error}");
        assert_begins_anew(&node, "k.t", 41).await;
    }
    cql(&node, "DROP TABLE k.t").await;
    messina(&node, "restore --undo k").await.unwrap();
    assert_begins_anew(&node, "k.t", 41).await;
}

#[tokio::test]
async fn the_archive_has_captured_writes_without_their_log() {
    let (_folder, location) = folder();
    let node = with_rows(&[ALLOWED, &location]).await;
    back_up(&node, &location, true).await;
    cql(&node, ENABLE).await;
    let inserts = String::from_iter((42..50).map(|p| format!("INSERT INTO k.t (p) VALUES ({p});")));
    let writes =
        format!("INSERT INTO k.t (p) VALUES (41) IF NOT EXISTS\nBEGIN BATCH {inserts} APPLY BATCH");
    cql(&node, &writes).await;
    let line = format!("restore {location} --only k --as past --at {}", now().await);
    messina(&node, &line).await.unwrap();
    assert_begins_anew(&node, "past.t", 50).await;
}
