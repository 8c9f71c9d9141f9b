//! Restores by the nodes from a location that is read-only, needs another key, or has damaged objects.
#![expect(clippy::disallowed_methods, reason = "it damages real files")]

use std::fs;
use std::path::PathBuf;

use messina_tests::node::Node;

use super::keys::key_file;
use super::mock_s3::{KEYS, LOCATION, MockS3};
use super::point_in_time::{ALLOWED, ONE_REPLICA, folder, now};
use super::schedule::says;
use super::{count, cql, files, messina, refused, single, with_rows};
use crate::cluster::{cluster, host_id};

const BACKUP_KEY: &str = "--backup-encryption-key-file";

async fn has_keyspace(node: &Node, name: &str) -> bool {
    let from = format!("system_schema.keyspaces WHERE keyspace_name = '{name}'");
    count(node, &from).await > 0
}

/// Takes the first backup, and then writes a row that only the archive has.
pub(super) async fn back_up_and_write(node: &Node, location: &str) {
    let set = format!("backup schedule set {location} --point-in-time --verify-interval 0");
    says(node, &set, "active").await;
    says(node, "backup schedule run", "Saved backup").await;
    says(node, "backup schedule pause", "paused").await;
    cql(node, "INSERT INTO k.t (p) VALUES (40)").await;
}

/// Returns a time after all writes so far, once the location can restore it.
pub(super) async fn archived_time(node: &Node, location: &str) -> String {
    let time = now().await;
    let line = format!("restore {location} --only k --as copy --at {time} --dry-run");
    says(node, &line, "Dry run").await;
    time
}

/// Runs a restore that must succeed with this warning.
async fn restore_with_warning(node: &Node, arguments: &str, warning: &str) {
    let mut command = node.spawn_tool("restore", &Vec::from_iter(arguments.split(' ')));
    command.until_it_says("restoring backup").await;
    command.until_it_says(warning).await;
    command.until_it_says("Restored backup").await;
}

/// Changes a byte in the middle of each file whose path has all of these parts, and returns those files.
pub(super) fn damage(location: &str, parts: &[&str]) -> Vec<PathBuf> {
    let mut paths = Vec::from_iter(files(location));
    paths.retain(|path| {
        let name = path.to_str().unwrap();
        parts.iter().all(|part| name.contains(*part))
    });
    assert!(!paths.is_empty(), "{parts:?}");
    for path in &paths {
        let mut bytes = fs::read(path).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] = bytes[middle].wrapping_add(1);
        fs::write(path, bytes).unwrap();
    }
    paths
}

#[tokio::test]
async fn a_bucket_that_may_only_be_read_restores_a_backup_and_a_time() {
    let (folder, s3) = (tempfile::tempdir().unwrap(), MockS3::start().await);
    let (key, credentials) = (key_file(&folder, &[1]), folder.path().join("s3.env"));
    let lines = KEYS.map(|(name, value)| format!("{name}={value}\n"));
    let text = format!("{}AWS_ENDPOINT_URL={}\n", lines.concat(), s3.url);
    fs::write(&credentials, text).unwrap();
    let options = [
        BACKUP_KEY,
        key.as_str(),
        "--backup-credentials-file",
        credentials.to_str().unwrap(),
    ];
    let location = format!("{LOCATION} --endpoint {}", s3.url);
    s3.serve_during(Box::pin(async {
        let source = with_rows(&options).await;
        back_up_and_write(&source, &location).await;
        let time = archived_time(&source, &location).await;
        drop(source);

        s3.is_read_only.set(true);
        let target = single(&options).await;
        restore_with_warning(&target, &location, "cannot be pinned").await;
        assert_eq!(count(&target, "k.t").await, 40);
        let past = format!("{location} --only k --as past --at {time}");
        restore_with_warning(&target, &past, "cannot be pinned").await;
        assert_eq!(count(&target, "past.t").await, 41);
    }))
    .await;
}

#[tokio::test]
async fn a_missing_or_wrong_key_changes_nothing_and_a_rotated_one_restores_all_times() {
    let (folder, location) = folder();
    let [own, both, new, wrong] =
        [&[1_u8][..], &[2, 1][..], &[2][..], &[3][..]].map(|keys| key_file(&folder, keys));
    let options = [ALLOWED, location.as_str(), "--encryption-key-file", &own];
    let source = with_rows(&options).await;
    back_up_and_write(&source, &location).await;
    let before_rotation = now().await;
    fs::copy(&both, &own).unwrap();
    source.nodetool(&["rotatemasterkey"]).await.unwrap();
    cql(&source, "INSERT INTO k.t (p) VALUES (41)").await;
    let after_rotation = archived_time(&source, &location).await;
    drop(source);

    let contents = || {
        let paths = files(&location).into_iter();
        Vec::from_iter(paths.map(|path| (fs::read(&path).unwrap(), path)))
    };
    let (stored, restore) = (contents(), format!("restore {location}"));
    let keyless = single(&[ALLOWED, location.as_str()]).await;
    let target = single(&[ALLOWED, location.as_str(), BACKUP_KEY, &wrong]).await;
    for (node, why) in [(&keyless, "no key is set"), (&target, "the given keys are")] {
        // The key of the command does not reach the nodes.
        for more in [
            format!("--at {after_rotation}"),
            format!("--key-file {new}"),
        ] {
            let line = format!("{restore} {more}");
            let error = messina(node, &line).await.expect_err(&line);
            let is_of_node = error.contains("the node cannot read the location");
            assert!(is_of_node && error.contains(why), "{line}: {error}");
        }
        assert!(!has_keyspace(node, "k").await);
    }
    // The command needs no key for a scheduled backup, so it asks for none.
    let error = messina(&keyless, &restore).await.expect_err(&restore);
    let remedy = "on the node; give the nodes that key with the option backup_encryption_key_file";
    assert!(error.contains(remedy), "{error}");
    assert!(!error.contains("pass --key-file"), "{error}");
    assert!(contents() == stored, "the location has changed");

    // The node needs no restart, and no longer the key under which the backup was taken.
    fs::copy(&new, &wrong).unwrap();
    for (more, rows) in [
        (format!("--key-file {new}"), 40),
        (format!("--at {before_rotation}"), 41),
        (format!("--at {after_rotation}"), 42),
    ] {
        let line = format!("{restore} --only k --as k{rows} {more}");
        says(&target, &line, "Restored").await;
        assert_eq!(count(&target, &format!("k{rows}.t")).await, rows);
    }
}

#[tokio::test]
async fn other_replicas_cover_damaged_objects_of_a_backup_and_of_the_archive() {
    let (folder, location) = folder();
    let key = key_file(&folder, &[1]);
    let access = [ALLOWED, location.as_str(), BACKUP_KEY, key.as_str()];
    let options = [&access[..], &["--num-tokens", "4"][..]].concat();
    let nodes = cluster(&[1; 3], &options).await;
    let rows = (0..40).map(|p| format!("INSERT INTO k.t (p) VALUES ({p})\n"));
    cql(&nodes[0], &String::from_iter(rows)).await;
    back_up_and_write(&nodes[0], &location).await;
    let time = archived_time(&nodes[0], &location).await;
    let host = host_id(&nodes[1]).await;
    drop(nodes);
    let target = single(&access).await;
    let arguments = |name: &str| format!("{location} --only k --as {name} {ONE_REPLICA}");
    // A folder may have the host ID with or without its hyphens.
    let own = format!("/nodes/{}", &host[..8]);

    damage(&location, &["/format-2/", own.as_str(), "/data/"]);
    let warning = "going on with the other replicas";
    restore_with_warning(&target, &arguments("saved"), warning).await;
    assert_eq!(count(&target, "saved.t").await, 40);

    let archived = damage(&location, &["/archive/", own.as_str(), "-writes"]);
    let past = format!("restore {} --at {time}", arguments("past"));
    refused(&target, &past, "damaged").await;
    assert!(!has_keyspace(&target, "past").await);
    for path in archived {
        fs::remove_file(path).unwrap();
    }
    says(&target, &past, "the archive lacks writes of node").await;
    assert_eq!(count(&target, "past.t").await, 41);

    damage(&location, &["/format-2/nodes/", "/data/"]);
    let line = format!("restore {}", arguments("lost"));
    refused(&target, &line, "No other replica has these rows").await;
}
