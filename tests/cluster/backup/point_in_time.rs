//! Restores that the nodes read themselves: of scheduled backups, to a time, and over a live table.

use std::fs::File;
use std::time::Duration;

use messina_tests::node::Node;
use messina_tests::program;
use node_env::{Clock as _, SystemClock};
use tempfile::TempDir;
use tokio::time::sleep;

use super::faults::with_kills;
use super::keys::key_file;
use super::{
    POINTS, assert_duplicate, count, cql, files, inject, messina, refused, single, with_rows,
};
use crate::cluster::storage::until;
use crate::cluster::{OPTIONS, post};

pub(crate) const ALLOWED: &str = "--backup-allowed-locations";

/// It lets a single node restore the keyspaces of a cluster.
pub(crate) const ONE_REPLICA: &str =
    "--replication {'class':'NetworkTopologyStrategy','replication_factor':1}";

pub(super) fn folder() -> (TempDir, String) {
    let folder = tempfile::tempdir().unwrap();
    let path = format!("{}/backups", folder.path().to_str().unwrap());
    (folder, path)
}

/// Sets a schedule, and waits for its first backup.
pub(super) async fn back_up(node: &Node, location: &str, archives: bool) {
    let path = format!("/messina/backup/schedule?location={location}&archive_writes={archives}");
    post(node, &path).await;
    let schedule = async || node.api("GET", "/messina/backup/schedule").await.unwrap().1;
    until(async || schedule().await.contains("snapshot_time")).await;
}

/// A value of `--at` that is after all writes so far, and before all later ones.
pub(crate) async fn now() -> String {
    let seconds = || SystemClock::new().wall_micros() / 1_000_000;
    let time = seconds() + 1;
    while seconds() <= time {
        sleep(Duration::from_millis(50)).await;
    }
    format!("@{time}")
}

#[tokio::test]
async fn a_scheduled_backup_restores_into_another_cluster_that_may_read_it() {
    let (_folder, location) = folder();
    let source = with_rows(&["--backend=sstable", ALLOWED, &location]).await;
    back_up(&source, &location, false).await;
    let line = format!("restore {location}");
    let stranger = single(&[]).await;
    refused(&stranger, &line, "backup_allowed_locations").await;
    drop(stranger);

    let options = [
        &OPTIONS[..],
        &["--backend=lsm", "--num-tokens=4", ALLOWED, &location],
    ]
    .concat();
    let mut nodes = Node::start_cluster(program(), &[1, 1], &options).await;
    let summary = messina(&nodes[0], &line).await.unwrap();
    assert!(summary.starts_with("Restored backup"), "{summary}");
    assert_eq!(count(&nodes[1], "k.t").await, 40);
    refused(&nodes[0], &line, "has rows or tombstones").await;
    let again = format!("{line} --only k --as again");
    with_kills(&mut nodes, &again, &[(1, "restore_before_import")]).await;
    assert_eq!(count(&nodes[0], "again.t").await, 40);
    let is_pin = |path: &std::path::PathBuf| path.to_str().unwrap().contains("/pins/");
    assert!(files(&location).iter().any(is_pin));

    for path in files(format!("{location}/format-2/nodes")) {
        if path.to_str().unwrap().contains("/data/") {
            File::create(path).unwrap();
        }
    }
    let line = format!("{line} --only k --as copy");
    refused(&nodes[0], &line, "No other replica has these rows").await;
    let created = "system_schema.keyspaces WHERE keyspace_name = 'copy'";
    assert_eq!(count(&nodes[0], created).await, 0);
}

#[tokio::test]
async fn a_node_with_a_key_reads_a_location_in_the_clear_only_on_request() {
    let (folder, location) = folder();
    let source = with_rows(&[ALLOWED, &location]).await;
    back_up(&source, &location, false).await;
    let key = key_file(&folder, &[1]);
    let node = single(&[ALLOWED, &location, "--backup-encryption-key-file", &key]).await;
    let line = format!("restore {location}");
    refused(&node, &line, "add --unencrypted").await;
    let line = format!("{line} --unencrypted");
    messina(&node, &line).await.unwrap();
    assert_eq!(count(&node, "k.t").await, 40);
}

#[tokio::test]
async fn a_backup_of_a_table_that_was_being_restored_must_be_named() {
    let (_folder, location) = folder();
    // Without the feature, a comment is enough for a restore that never ends.
    let suppress =
        "--error-injections-at-startup=[{name: suppress_features, value: restore_records}]";
    let node = with_rows(&[ALLOWED, &location, suppress]).await;
    let marker = format!("[restoring {:032x}, 0 ranges done]", 7);
    cql(&node, &format!("ALTER TABLE k.t WITH comment = '{marker}'")).await;
    back_up(&node, &location, false).await;
    let line = format!("restore {location} --only k.t --as k.u");
    refused(&node, &line, "was being restored").await;
}

#[tokio::test]
async fn a_time_has_the_rows_counters_and_schema_of_that_time() {
    let (_folder, location) = folder();
    let node = with_rows(&[ALLOWED, &location]).await;
    let before_the_backup = "
        CREATE TABLE k.c (p int PRIMARY KEY, n counter)
        UPDATE k.c SET n = n + 5 WHERE p = 0
        CREATE TABLE k.e (p int PRIMARY KEY)
        INSERT INTO k.e (p) VALUES (0)
        CREATE TABLE k.u (p int PRIMARY KEY, v int) WITH transactional_mode = 'full'
        CREATE UNIQUE INDEX ON k.u (v)
        INSERT INTO k.u (p, v) VALUES (1, 1)";
    cql(&node, before_the_backup).await;
    back_up(&node, &location, true).await;
    let before_the_time = "
        ALTER TABLE k.t DROP v
        ALTER TABLE k.t ADD w int
        INSERT INTO k.t (p, w) VALUES (40, 1)
        DELETE FROM k.t WHERE p = 0
        UPDATE k.c SET n = n + 2 WHERE p = 0
        BEGIN TRANSACTION UPDATE k.u SET v = 2 WHERE p = 1; UPDATE k.u SET v = 1 WHERE p = 2; COMMIT TRANSACTION
        TRUNCATE k.e
        INSERT INTO k.e (p) VALUES (1)";
    cql(&node, before_the_time).await;
    let time = now().await;
    let after_the_time = "
        DELETE FROM k.t USING TIMESTAMP 9000000000000000 WHERE p = 1
        INSERT INTO k.e (p) VALUES (2) USING TIMESTAMP 1
        UPDATE k.c SET n = n + 100 WHERE p = 0
        BEGIN TRANSACTION UPDATE k.u SET v = 3 WHERE p = 1; DELETE FROM k.u WHERE p = 2; COMMIT TRANSACTION
        DROP TABLE k.t";
    cql(&node, after_the_time).await;

    let line = format!("restore {location} --only k --as past --at");
    messina(&node, &format!("{line} {time}")).await.unwrap();
    for (from, rows) in [
        ("past.t", 40),
        ("past.t WHERE p = 0", 0),
        ("past.t WHERE w = 1 ALLOW FILTERING", 1),
        ("past.c WHERE n = 7 ALLOW FILTERING", 1),
        ("past.e", 1),
        ("past.e WHERE p = 1", 1),
        ("past.u WHERE v IN (1, 2)", 2),
    ] {
        assert_eq!(count(&node, from).await, rows, "{from}");
    }
    assert_duplicate(&node, "UPDATE past.u SET v = 1 WHERE p = 1").await;
    cql(&node, "UPDATE past.u SET v = 3 WHERE p = 3").await;
    for (time, why) in [
        ("2020-01-01T00:00Z", "The restorable span is"),
        ("2100-01-01T00:00Z", "The restorable span is"),
        ("2100-01-01T00:00Z", "Z  all writes"),
        ("2020-01-01T00:00", "needs a time zone"),
    ] {
        refused(&node, &format!("{line} {time}"), why).await;
    }
}

#[tokio::test]
async fn a_replacement_brings_deleted_rows_back_resumes_and_can_be_taken_back() {
    let (_folder, location) = folder();
    let node = with_rows(&[ALLOWED, &location, "--auto-snapshot=false"]).await;
    cql(&node, "CREATE MATERIALIZED VIEW k.m AS SELECT * FROM k.t WHERE v IS NOT NULL AND p IS NOT NULL PRIMARY KEY (v, p)").await;
    back_up(&node, &location, true).await;
    let time = now().await;
    cql(&node, "DELETE FROM k.t WHERE p IN (1, 2, 3)").await;

    let line = format!("restore {location} --only k.t --at {time} --replace");
    refused(&node, &line, "needs a confirmation").await;
    assert_eq!(count(&node, "k.t").await, 37);

    let (line, point) = (format!("{line} --yes"), "restore_before_import");
    inject(&node, &format!("{point}?action=fail")).await;
    let impatient = format!("{line} --retry-timeout 1");
    refused(&node, &impatient, "The restore is incomplete").await;
    assert_eq!(count(&node, "k.t").await, 0);
    let path = format!("{POINTS}/{point}");
    node.api("DELETE", &path).await.unwrap();
    // A second truncation would lose this row.
    cql(&node, "INSERT INTO k.t (p, v) VALUES (40, 'new')").await;
    let summary = messina(&node, &line).await.unwrap();
    assert_eq!(count(&node, "k.t").await, 41);
    assert_eq!(count(&node, "k.m").await, 41);

    // The helper adds the host and the port by itself.
    let port = node.api("GET", "/v2/config/api_port").await.unwrap().1;
    let (start, flags) = summary.split_once(" k.t --at ").expect(&summary);
    assert!(start.contains("run: messina restore --host "), "{summary}");
    assert!(
        start.ends_with(&format!(" --port {}", port.trim())),
        "{summary}"
    );
    let way_back = format!("restore k.t --at {} --yes", flags.lines().next().unwrap());
    messina(&node, &way_back).await.unwrap();
    assert_eq!(count(&node, "k.t").await, 37);

    cql(&node, "DROP MATERIALIZED VIEW k.m\nALTER TABLE k.t DROP v").await;
    refused(&node, &line, "has dropped the column `v`").await;
    assert_eq!(count(&node, "k.t").await, 37);
}
