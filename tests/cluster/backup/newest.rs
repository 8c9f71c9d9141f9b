//! Which backup a restore takes if it names none.

use super::point_in_time::{ALLOWED, ONE_REPLICA, back_up, folder};
use super::schedule::says;
use super::{count, cql, location, refused, single, with_rows};
use crate::cluster::cluster;

#[tokio::test]
async fn a_backup_of_one_table_does_not_hide_that_of_the_cluster() {
    let (_folder, location) = folder();
    let options = [ALLOWED, location.as_str()];
    let source = with_rows(&options).await;
    cql(&source, "CREATE TABLE k.small (p int PRIMARY KEY)").await;
    let set = format!("backup schedule set {location} --verify-interval 0");
    says(&source, &set, "active").await;
    says(&source, "backup schedule run", "Saved backup").await;
    says(&source, "backup schedule pause", "paused").await;
    cql(&source, "INSERT INTO k.small (p) VALUES (1)").await;
    let partial = format!("backup {location} --only k.small");
    says(&source, &partial, "Saved backup").await;
    drop(source);

    let target = single(&options).await;
    let mut command = target.spawn_tool("restore", &[location.as_str()]);
    command.until_it_says("was taken without k.t").await;
    command.until_it_says("Restored backup").await;
    assert_eq!(count(&target, "k.t").await, 40);
    assert_eq!(count(&target, "k.small").await, 0);

    for (table, rows) in [("small", 1), ("t", 40)] {
        let line = format!("restore {location} --only k.{table} --as k.{table}_copy");
        says(&target, &line, "Restored backup").await;
        assert_eq!(count(&target, &format!("k.{table}_copy")).await, rows);
    }
}

#[tokio::test]
async fn a_backup_whose_selection_has_all_tables_is_not_passed_over() {
    let node = with_rows(&[]).await;
    let directory = location(&node);
    says(&node, &format!("backup {directory}"), "Saved backup").await;
    cql(&node, "INSERT INTO k.t (p) VALUES (40)").await;
    says(
        &node,
        &format!("backup {directory} --only k"),
        "Saved backup",
    )
    .await;
    cql(&node, "DROP KEYSPACE k").await;
    says(&node, &format!("restore {directory}"), "Restored backup").await;
    assert_eq!(count(&node, "k.t").await, 41);
}

#[tokio::test]
async fn a_table_that_a_backup_has_in_part_is_restored_only_on_request() {
    let (_folder, location) = folder();
    let options = [ALLOWED, location.as_str()];
    let mut nodes = cluster(&[1; 3], &options).await;
    let script = "
        CREATE KEYSPACE scratch WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1} AND tablets = {'initial': 8}
        CREATE TABLE scratch.t (p int PRIMARY KEY)
        INSERT INTO k.t (p) VALUES (1)";
    cql(&nodes[0], script).await;
    nodes.truncate(2);
    nodes[0]
        .until_api_says("/failure_detector/count/endpoint/down", "1")
        .await;
    nodes[1]
        .until_api_says("/failure_detector/count/endpoint/down", "1")
        .await;
    back_up(&nodes[0], &location, false).await;
    drop(nodes);

    let target = single(&options).await;
    let line = format!("restore {location} {ONE_REPLICA}");
    refused(&target, &line, "scratch.t: backup").await;
    says(
        &target,
        &format!("{line} --except scratch"),
        "Restored backup",
    )
    .await;
    assert_eq!(count(&target, "k.t").await, 1);
    let accepted = format!("{line} --only scratch --allow-missing-writes");
    let plan = says(
        &target,
        &format!("{accepted} --dry-run"),
        "rows are missing",
    )
    .await;
    refused(&target, &accepted, "it is partial").await;
    assert_eq!(count(&target, "scratch.t").await, 0);
    let id = plan.split_whitespace().nth(2).unwrap();
    let named = format!("{line} --only scratch --as named --id {id}");
    refused(&target, &named, "it is partial").await;
}
