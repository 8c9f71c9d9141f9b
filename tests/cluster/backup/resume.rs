//! Commands that are killed, and commands that meet.

use super::{
    POINTS, count, cql, inject, location, messina, refused, until_built, until_hit, with_rows,
};

#[tokio::test]
async fn a_restore_that_is_killed_after_any_statement_resumes() {
    const POINT: &str = "restore_after_statement";
    let node = with_rows(&[]).await;
    let directory = location(&node);
    cql(
        &node,
        "CREATE TABLE k.a (p int PRIMARY KEY, n counter)\nUPDATE k.a SET n = n + 5 WHERE p = 1",
    )
    .await;
    messina(&node, &format!("backup {directory}"))
        .await
        .unwrap();
    // The keyspace, and for each table its creation and three changes of its marker.
    for statement in 0..9 {
        let copy = format!("copy{statement}");
        inject(
            &node,
            &format!("{POINT}?action=await_message&one_shot=true&skip={statement}"),
        )
        .await;
        let hits = node.api("GET", &format!("{POINTS}/{POINT}/enters")).await;
        let hits: usize = hits.unwrap().1.parse().unwrap();
        let command = node.spawn_tool("restore", &[&directory, "--as", &copy, "--no-roles"]);
        until_hit(&node, POINT, hits + statement + 1).await;
        drop(command);
        node.api("DELETE", &format!("{POINTS}/{POINT}"))
            .await
            .unwrap();
        // Clients use a table as soon as it exists.
        let has_table = statement >= 2;
        if has_table {
            cql(&node, &format!("INSERT INTO {copy}.t (p) VALUES (100)")).await;
        }
        let line = format!("restore {directory} --as {copy}");
        messina(&node, &line).await.expect(&line);
        assert_eq!(
            count(&node, &format!("{copy}.t")).await,
            40 + usize::from(has_table)
        );
        assert_eq!(
            count(&node, &format!("{copy}.a WHERE n = 5 ALLOW FILTERING")).await,
            1
        );
        let unmarked = format!(
            "system_schema.tables WHERE keyspace_name = '{copy}' AND comment = '' ALLOW FILTERING"
        );
        assert_eq!(count(&node, &unmarked).await, 2);
        refused(&node, &line, "has rows or tombstones").await;
    }
}

#[tokio::test]
async fn a_resumed_restore_names_duplicates_and_a_row_that_is_too_large_for_a_view() {
    const POINT: &str = "restore_after_statement";
    let node = with_rows(&[]).await;
    let directory = location(&node);
    let table = |name| {
        format!(
            "CREATE TABLE k.{name} (p int PRIMARY KEY, v int, x text) WITH transactional_mode = 'full'"
        )
    };
    let (saved, target, large) = (table("u"), table("copy"), "x".repeat(1_100_000));
    let script = format!(
        "{saved}
        INSERT INTO k.u (p, v, x) VALUES (1, 1, '{large}')
        INSERT INTO k.u (p, v) VALUES (2, 1)
        {target}
        CREATE UNIQUE INDEX one_v ON k.copy (v)"
    );
    cql(&node, &script).await;
    cql(&node, "CREATE MATERIALIZED VIEW k.m AS SELECT * FROM k.u WHERE p IS NOT NULL AND v IS NOT NULL PRIMARY KEY (v, p)").await;
    messina(&node, &format!("backup {directory}"))
        .await
        .unwrap();

    let line = format!("{directory} --only k.u --as k.copy --retry-timeout 2");
    // The marker is set and changed, the view is created, and the marker is removed.
    inject(
        &node,
        &format!("{POINT}?action=await_message&one_shot=true&skip=3"),
    )
    .await;
    let command = node.spawn_tool("restore", &Vec::from_iter(line.split(' ')));
    until_hit(&node, POINT, 4).await;
    drop(command);
    node.api("DELETE", &format!("{POINTS}/{POINT}"))
        .await
        .unwrap();
    let error = messina(&node, &format!("restore {line}"))
        .await
        .unwrap_err();
    for part in [
        "only its end is left",
        "k.one_v: restored rows violate it",
        "k.copy_m: its build keeps failing",
        "shorten or delete it",
        "The restore has ended, so do not repeat it",
    ] {
        assert!(error.contains(part), "{part}: {error}");
    }
    cql(&node, "DELETE x FROM k.copy WHERE p = 1").await;
    until_built(&node, "k.copy_m").await;
    assert_eq!(count(&node, "k.copy_m").await, 2);

    let merge = format!("restore {directory} --only k.u --merge --retry-timeout 2");
    refused(&node, &merge, "all else is restored:\nk.m: its build").await;
}

#[tokio::test]
async fn a_running_backup_keeps_others_from_its_location() {
    const POINT: &str = "backup_before_export";
    let node = with_rows(&[]).await;
    let directory = location(&node);
    inject(&node, &format!("{POINT}?action=await_message")).await;
    let mut first = node.spawn_tool("backup", &[&directory]);
    until_hit(&node, POINT, 1).await;
    for line in [
        format!("backup {directory}"),
        format!("backup prune {directory} --keep 1"),
    ] {
        refused(&node, &line, "another backup or prune is running").await;
    }
    node.api("DELETE", &format!("{POINTS}/{POINT}"))
        .await
        .unwrap();
    first.until_it_says("Saved backup").await;
}

#[tokio::test]
async fn a_location_that_a_backup_has_filled_can_be_pruned() {
    let node = with_rows(&[]).await;
    let directory = location(&node);
    let backup = format!("backup {directory}");
    for key in [100, 101] {
        messina(&node, &backup).await.unwrap();
        cql(&node, &format!("INSERT INTO k.t (p) VALUES ({key})")).await;
    }
    inject(&node, "backup_before_export?one_shot=true&skip=1").await;
    refused(&node, &format!("{backup} --retry-timeout 0"), "--resume").await;
    // As on a full disk, no heartbeat can be written.
    let heartbeat = format!("{directory}/pending/heartbeat");
    std::fs::create_dir(&heartbeat).unwrap();
    let prune = format!("backup prune {directory} --keep 1");
    refused(&node, &prune, "--despite-incomplete").await;
    let pruned = messina(&node, &format!("{prune} --despite-incomplete")).await;
    assert!(pruned.unwrap().contains("Deleted 1 of 2"));
    std::fs::remove_dir(&heartbeat).unwrap();
    messina(&node, &format!("{backup} --resume")).await.unwrap();
    let restore = format!("restore {directory} --as copy");
    messina(&node, &restore).await.unwrap();
    assert_eq!(count(&node, "copy.t").await, 42);
}
