//! Which backup a restore takes if it names none.

use super::point_in_time::{ALLOWED, folder};
use super::schedule::says;
use super::{count, cql, location, single, with_rows};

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
