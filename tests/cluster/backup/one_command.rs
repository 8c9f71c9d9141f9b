//! `backup set`, `now` and `status`, and the `restore` that finds its source itself.

use super::point_in_time::{ALLOWED, folder, now};
use super::schedule::says;
use super::scheduled_sources::archived_time;
use super::{count, cql, location, messina, refused, single, with_rows};
use crate::cluster::storage::until;

#[tokio::test]
async fn a_drop_a_bad_deployment_and_a_lost_cluster_take_one_command_each() {
    let (_folder, location) = folder();
    let node = with_rows(&[ALLOWED, &location]).await;
    refused(&node, "backup set --keep 30d", "name a location").await;
    refused(&node, "restore k.t --as k.u", "no backup schedule").await;
    let bare = "CREATE TABLE k.bare (p int PRIMARY KEY) WITH allow_auto_snapshot = false";
    cql(&node, bare).await;
    says(
        &node,
        &format!("backup set {location} --keep 30d"),
        "for 30d",
    )
    .await;
    says(&node, "backup set --verify-interval 0", "for 30d").await;
    let saved = says(&node, "backup now", "Saved backup").await;
    let id = saved.split(' ').nth(2).unwrap();
    cql(
        &node,
        "INSERT INTO k.t (p) VALUES (40)\nINSERT INTO k.bare (p) VALUES (1)",
    )
    .await;
    let before = archived_time(&node, &location).await;
    says(&node, &format!("restore k.t --at {id} --as k.saved"), id).await;
    assert_eq!(count(&node, "k.saved").await, 40);

    cql(&node, "DROP TABLE k.saved\nDROP TABLE k.bare").await;
    let status = says(&node, "backup status k", "DROP TABLE k.bare").await;
    assert!(
        status.contains(id) && status.contains("snapshot of k.saved"),
        "{status}"
    );
    says(&node, "restore k.saved", "Restored snapshot").await;
    says(&node, "restore k.bare", "with the writes up to").await;
    assert_eq!(
        (count(&node, "k.saved").await, count(&node, "k.bare").await),
        (40, 1)
    );

    // A table that a restore has loaded is restorable again after the next backup.
    says(&node, "backup now", "Saved backup").await;
    cql(&node, "DELETE FROM k.t WHERE p = 40").await;
    let line = format!("restore k --at {before} --replace --yes");
    says(&node, &line, "Restored").await;
    assert_eq!(count(&node, "k.t").await, 41);
    says(&node, "backup now", "Saved backup").await;
    cql(&node, "INSERT INTO k.t (p) VALUES (41)").await;
    archived_time(&node, &location).await;
    drop(node);

    let new = single(&[ALLOWED, &location]).await;
    says(&new, &format!("restore --from {location}"), "--take-over").await;
    assert_eq!(count(&new, "k.t").await, 42);
}

#[tokio::test]
async fn restored_tables_that_no_backup_has_hold_back_no_other() {
    let (_folder, location) = folder();
    let node = with_rows(&[ALLOWED, &location]).await;
    cql(&node, "CREATE TABLE k.other (p int PRIMARY KEY)").await;
    says(&node, &format!("backup set {location}"), "active").await;
    says(&node, "backup now", "Saved backup").await;
    // The first upload after the backup may be still to come.
    says(
        &node,
        "restore k.t --at latest --as k.c --dry-run",
        "Dry run",
    )
    .await;
    messina(&node, "backup schedule pause").await.unwrap();
    let before = archived_time(&node, &location).await;
    cql(&node, "INSERT INTO k.t (p) VALUES (40)").await;
    for flags in ["--as k.trial", "--replace --yes"] {
        let line = format!("restore k.t --at {before} {flags}");
        says(&node, &line, "Restored").await;
    }
    cql(&node, "INSERT INTO k.other (p) VALUES (1)").await;
    let line = format!("restore k.other --at {} --as k.c --dry-run", now().await);
    says(&node, &line, "Dry run").await;
    drop(node);

    let new = single(&[ALLOWED, &location]).await;
    let line = format!("restore --from {location}");
    let dry_run = format!("{line} --dry-run");
    let plan = says(&new, &dry_run, "k.trial: no earlier state").await;
    assert!(plan.contains("`messina restore k.t --from"), "{plan}");
    refused(&new, &line, "it is partial").await;
    assert_eq!(count(&new, "k.other").await, 1);
    let line = |name: &str| format!("restore {name} --from {location}");
    refused(&new, &line("k.trial"), "no earlier state").await;
    says(&new, &line("k.t --dry-run"), "this goes back to 20").await;
    refused(&new, &line("k.t"), "it is partial").await;
    assert_eq!(count(&new, "k.t").await, 41);
}

#[tokio::test]
async fn without_archived_writes_the_newest_backup_is_the_last_state() {
    let (_folder, location) = folder();
    let node = with_rows(&[ALLOWED, &location]).await;
    says(
        &node,
        &format!("backup set {location} --no-point-in-time"),
        "off",
    )
    .await;
    says(&node, "backup now", "Saved backup").await;
    says(&node, "restore k.t --as k.copy", "Restored backup").await;
    assert_eq!(count(&node, "k.copy").await, 40);
    refused(&node, "restore k.t", "pass --missing-rows").await;
    // The likelier cause comes first.
    for (flag, cause, other) in [
        (
            "--at 2027-03-01T14:04",
            "needs a time zone",
            "If a snapshot is meant",
        ),
        (
            "--at monday",
            "no node has the snapshot",
            "If a time is meant",
        ),
        (
            "--from /absent",
            "backup_allowed_locations",
            "Only if you have saved",
        ),
    ] {
        let line = format!("restore k.t {flag}");
        let error = messina(&node, &line).await.unwrap_err();
        let first = error.split_once(other).map(|(first, _)| first);
        assert!(first.is_some_and(|first| first.contains(cause)), "{error}");
    }
    says(&node, "backup set --off", "no backup schedule").await;
}

#[tokio::test]
async fn a_copy_has_the_cells_that_have_expired_and_another_restore_counts_them() {
    let node = with_rows(&[]).await;
    let script = "
        CREATE TABLE k.e (p int PRIMARY KEY, v int)
        INSERT INTO k.e (p, v) VALUES (0, 0) USING TTL 1";
    cql(&node, script).await;
    now().await;
    cql(&node, "INSERT INTO k.e (p, v) VALUES (1, 1) USING TTL 8").await;
    messina(&node, "nodetool snapshot -t then k").await.unwrap();
    until(async || count(&node, "k.e").await == 0).await;
    says(&node, "restore k.e --at then --as k.copy", "without it").await;
    assert_eq!(count(&node, "k.copy").await, 1);
    let released = "restore --snapshot then --only k.e --as k.old";
    says(&node, released, "about 1 rows of k.old are missing").await;
    assert_eq!(count(&node, "k.old").await, 0);
}

#[tokio::test]
async fn a_plan_names_the_masks_that_a_copy_lacks_and_escapes_names() {
    let node = with_rows(&[]).await;
    cql(
        &node,
        "CREATE TABLE k.e (p int PRIMARY KEY, \"a\x1b[31m\rb\" timestamp TTL)",
    )
    .await;
    let directory = location(&node);
    messina(&node, &format!("backup {directory}"))
        .await
        .unwrap();
    cql(&node, "ALTER TABLE k.t ALTER v MASKED WITH DEFAULT").await;
    let line = format!("restore k --from {directory} --as copy --dry-run");
    let plan = says(&node, &line, "k.t has a mask on v, which copy.t lacks").await;
    assert!(
        plan.contains(r"a\x1b[31m\rb") && !plan.contains('\x1b'),
        "{plan}"
    );
}

#[tokio::test]
async fn a_new_cluster_finds_a_table_that_was_dropped_before_the_loss() {
    let (_folder, location) = folder();
    let node = with_rows(&[ALLOWED, &location]).await;
    says(&node, &format!("backup set {location}"), "active").await;
    says(&node, "backup now", "Saved backup").await;
    let script = "
        CREATE TABLE k.gone (p int PRIMARY KEY)
        INSERT INTO k.gone (p) VALUES (1)";
    cql(&node, script).await;
    archived_time(&node, &location).await;
    cql(&node, "DROP TABLE k.gone").await;
    says(&node, "backup now", "Saved backup").await;
    archived_time(&node, &location).await;
    drop(node);

    let new = single(&[ALLOWED, &location]).await;
    let line = |names: &str| format!("restore {names} --from {location}");
    refused(&new, &line("k.t,k.gone"), "last existed at 20").await;
    refused(&new, &line("k.never"), "no user table").await;
    refused(&new, &line("k.never"), "`messina backup status`").await;
    says(&new, &line("k.gone"), "with the writes up to").await;
    assert_eq!(count(&new, "k.gone").await, 1);
}

#[tokio::test]
async fn the_rows_that_a_replacement_has_discarded_do_not_return_unasked() {
    let node = with_rows(&[]).await;
    messina(&node, "nodetool snapshot -t good k").await.unwrap();
    cql(&node, "INSERT INTO k.t (p) VALUES (40)").await;
    says(&node, "restore k.t --at good --replace --yes", "Restored").await;
    refused(&node, "restore k.t", "no backup schedule").await;
    assert_eq!(count(&node, "k.t").await, 40);
    says(&node, "restore --undo k.t --dry-run", "undoing").await;
    cql(&node, "TRUNCATE k.t").await;
    says(&node, "restore k.t", "Restored snapshot").await;
    assert_eq!(count(&node, "k.t").await, 40);
}
