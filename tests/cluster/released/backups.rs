//! The backups that a release has taken are restored into a new node.

use messina_tests::node::Node;
use messina_tests::program;
use rstest::rstest;
use tempfile::TempDir;

use super::features::{LOGINS, assert_rows, check_roles, released_answers, restore};
use super::{answer, key_option, recorded, unpack};
use crate::cluster::{OPTIONS, texts};

/// A restore keeps `leader_data_center` only if the replication names that data center.
const ONE_REPLICA: &str = "{'class': 'NetworkTopologyStrategy', 'datacenter1': 1}";

/// A folder of an archive, and its path.
fn location(archive: &str, name: &str) -> (TempDir, String) {
    let folder = tempfile::tempdir().unwrap();
    unpack(archive, &format!("{name}/"), folder.path());
    let path = folder.path().to_str().unwrap().to_owned();
    (folder, path)
}

/// The backups were made before the statements of `logged.cql`.
async fn check_flushed_rows(node: &Node) {
    check_roles(node).await;
    for (source, rows) in [
        ("shop.kinds", 60),
        (
            "kept.visits WHERE page = 5 AND total = 5 ALLOW FILTERING",
            1,
        ),
        ("kept.users WHERE email = 'u8@example.com'", 1),
        ("kept.users WHERE age > 55", 4),
        ("kept.users_by_age", 60),
        ("kept.points ORDER BY v ANN OF [1, 1, 0] LIMIT 3", 3),
        ("kept.documents", 1_200),
        ("kept.large", 4),
    ] {
        assert_rows(node, source, rows).await;
    }
}

#[rstest]
#[case("0.4")]
#[case("0.5-encrypted")]
#[tokio::test]
async fn a_released_backup_is_restored(#[case] archive: &str) {
    let (_folder, location) = location(archive, "backup");
    let (_keys, key) = key_option(archive, "--key-file");
    let node = Node::start(program(), 2, &[&OPTIONS[..], &LOGINS].concat()).await;
    let mut arguments = vec![&*location, "--only", "shop,kept", "--roles"];
    arguments.extend(key.as_deref());
    restore(&node, &arguments).await;
    check_flushed_rows(&node).await;
}

/// Restores the scheduled backup of an archive into a new node.
async fn restore_scheduled(archive: &str, more: &[&str]) -> Node {
    let (_folder, location) = location(archive, "scheduled");
    let (_keys, key) = key_option(archive, "--backup-encryption-key-file");
    let allowed = ["--backup-allowed-locations", &location];
    let mut options = [&OPTIONS[..], &LOGINS, &allowed].concat();
    options.extend(key.as_deref());
    let node = Node::start(program(), 2, &options).await;
    let arguments = [&location, "--replication", ONE_REPLICA];
    restore(&node, &[&arguments[..], more].concat()).await;
    node
}

async fn steps(node: &Node) -> Vec<String> {
    let mut steps = texts(node, "SELECT step FROM kept.steps").await.concat();
    steps.sort();
    steps
}

/// With `sstable` a scheduled backup has pieces of files, and with the other engines rows.
#[rstest]
#[case("0.5-encrypted")]
#[case("0.5-lsm")]
#[tokio::test]
async fn a_released_scheduled_backup_is_restored(#[case] archive: &str) {
    let node = restore_scheduled(archive, &[]).await;
    check_flushed_rows(&node).await;
    assert_eq!(steps(&node).await, ["before the backup"]);
}

#[rstest]
#[case("0.5-encrypted")]
#[case("0.5-three-nodes")]
#[tokio::test]
async fn a_time_in_a_released_archive_of_writes_is_restored(#[case] archive: &str) {
    let time = recorded(archive, "time");
    let node = restore_scheduled(archive, &["--at", time.as_str().unwrap()]).await;
    check_roles(&node).await;
    let steps = steps(&node).await;
    assert_eq!(steps, ["after the backup", "before the backup"]);
    for (select, rows) in released_answers(archive) {
        // No backup has a CDC log, and a restore makes no standby.
        if !select.contains("_scylla_cdc_log") && !select.contains("messina_standby") {
            assert!(answer(&node, &select).await == rows, "{select}");
        }
    }
}
