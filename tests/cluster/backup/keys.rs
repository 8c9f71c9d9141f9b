//! Encrypted backups through the command.
#![expect(clippy::disallowed_methods, reason = "it removes a real key file")]

use std::fs::File;
use std::io::Write as _;

use tempfile::TempDir;

use super::mock_s3::MockS3;
use super::schedule::says;
use super::{count, files, location, messina, refused, with_rows};

/// Returns the path of a file with these keys.
pub(crate) fn key_file(folder: &TempDir, numbers: &[u8]) -> String {
    let name = String::from_iter(numbers.iter().map(u8::to_string));
    let path = folder.path().join(name);
    let mut file = File::create(&path).unwrap();
    for number in numbers {
        writeln!(file, "{number:064x}").unwrap();
    }
    path.to_str().unwrap().to_owned()
}

fn has_schema(location: &str) -> bool {
    files(location).into_iter().any(|path| {
        let bytes = std::fs::read(path).unwrap();
        String::from_utf8_lossy(&bytes).contains("CREATE TABLE")
    })
}

#[tokio::test]
async fn an_encrypted_location_needs_its_key_and_outlasts_a_rotation() {
    let (node, folder) = (with_rows(&[]).await, tempfile::tempdir().unwrap());
    let [old, both, new] = [&[1_u8][..], &[2, 1][..], &[2][..]].map(|keys| key_file(&folder, keys));
    let (plain, secret) = (format!("{}-plain", location(&node)), location(&node));
    let run = async |line: String| messina(&node, &line).await.unwrap();
    run(format!("backup {plain}")).await;
    run(format!("backup {secret} --key-file {old}")).await;
    assert!(has_schema(&plain) && !has_schema(&secret));
    let stored = files(&secret);
    for chunk in files(format!("{plain}/chunks")) {
        assert!(
            stored
                .iter()
                .all(|one| one.file_name() != chunk.file_name())
        );
    }
    for command in [
        "backup",
        "backup list",
        "backup verify",
        "backup prune --keep 1",
        "restore",
    ] {
        for (arguments, why) in [
            (secret.clone(), "no key is set; pass --key-file"),
            (format!("{secret} --key-file {new}"), "the given keys are"),
            (format!("{plain} --key-file {old}"), "is not encrypted"),
            (format!("{secret} --key-file /dev/stdin"), "--key-command"),
        ] {
            refused(&node, &format!("{command} {arguments}"), why).await;
        }
    }
    assert_eq!(files(&secret), stored);

    let rekeyed = run(format!("backup rekey {secret} --key-file {both}")).await;
    assert!(rekeyed.contains("--retire ID"), "{rekeyed}");
    run(format!("backup {secret} --key-file {new}")).await;
    // The location has gained two copies of a wrapped keyring and a manifest, and no chunk.
    assert_eq!(files(&secret).len(), stored.len() + 3);
    run(format!("backup prune {secret} --keep 1 --key-file {new}")).await;
    run(format!("backup verify {secret} --key-file {new}")).await;
    run(format!(
        "restore {secret} --only k --as copy --key-file {new}"
    ))
    .await;
    assert_eq!(count(&node, "copy.t").await, 40);
}

#[tokio::test]
async fn a_node_with_a_key_hands_out_no_backup_in_the_clear() {
    let (folder, s3) = (tempfile::tempdir().unwrap(), MockS3::start().await);
    let key = key_file(&folder, &[1]);
    let node = with_rows(&["--backup-encryption-key-file", &key]).await;
    let why = s3.run(&node, "backup", |_| None).await.unwrap_err();
    assert!(why.contains("must be encrypted"), "{why}");
    assert!(s3.objects.borrow().is_empty());
    for command in ["backup", "backup verify", "restore --only k --as copy"] {
        let line = format!("{command} --key-file {key}");
        s3.run(&node, &line, |_| None).await.unwrap();
    }
    assert_eq!(count(&node, "copy.t").await, 40);
}

#[tokio::test]
async fn a_rotation_of_the_node_keeps_the_scheduled_location_readable() {
    let folder = tempfile::tempdir().unwrap();
    let [own, both, new] = [&[1_u8][..], &[2, 1][..], &[2][..]].map(|keys| key_file(&folder, keys));
    let root = folder.path().to_str().unwrap();
    let options = [
        "--backend=sstable",
        "--encryption-key-file",
        own.as_str(),
        "--backup-allowed-locations",
        root,
    ];
    let (node, location) = (with_rows(&options).await, format!("{root}/backups"));
    let run = async |line: String| messina(&node, &line).await.unwrap();
    run(format!("backup {location} --key-file {own}")).await;
    let path = format!("/messina/backup/schedule?location={location}");
    for path in [path.as_str(), "/messina/backup/schedule/pause"] {
        let (status, body) = node.api("POST", path).await.unwrap();
        assert_eq!(status, 200, "{body}");
    }

    std::fs::copy(&both, &own).unwrap();
    node.nodetool(&["rotatemasterkey"]).await.unwrap();
    run(format!("backup verify {location} --key-file {new}")).await;
}

/// Takes the key file away, and replaces it while the node runs.
async fn lose_and_replace_key(option: &str) {
    let folder = tempfile::tempdir().unwrap();
    let [own, new] = [[1_u8], [2]].map(|keys| key_file(&folder, &keys));
    let root = folder.path().to_str().unwrap();
    let options = [
        "--backend=sstable",
        option,
        own.as_str(),
        "--backup-allowed-locations",
        root,
    ];
    let (mut node, location) = (with_rows(&options).await, format!("{root}/backups"));
    says(&node, &format!("backup schedule set {location}"), "active").await;
    says(&node, "backup schedule run", "Saved backup").await;
    let stop = ["ok-to-stop", "--allow-low-replication"];
    node.nodetool(&stop).await.unwrap();

    std::fs::remove_file(&own).unwrap();
    let status = node.nodetool(&["encryptionstatus"]).await.unwrap();
    let (_, health) = node.api("GET", "/health").await.unwrap();
    // It exits with 1, and has its findings on standard output.
    let checklist = node.tool_command("nodetool", &["checklist"]).output();
    let checklist = String::from_utf8(checklist.unwrap().stdout).unwrap();
    let refusal = node.nodetool(&stop).await.unwrap_err();
    for text in [health, status, checklist, refusal] {
        let words = Vec::from_iter(text.split_whitespace()).join(" ");
        assert!(words.contains("would not start again"), "{text}");
    }
    let metrics = node.metrics().await.unwrap();
    assert!(metrics.contains("messina_master_key_problems 1"));

    // A new key alone rescues nothing, and the old one still serves the backups.
    std::fs::copy(&new, &own).unwrap();
    let refusal = node.nodetool(&stop).await.unwrap_err();
    assert!(refusal.contains("rotatemasterkey"), "{refusal}");
    says(&node, "backup schedule run", "Saved backup").await;
    let verify = format!("backup verify {location} --key-file {new}");
    refused(&node, &verify, "the given keys are").await;

    node.nodetool(&["rotatemasterkey"]).await.unwrap();
    node.nodetool(&stop).await.unwrap();
    node.terminate().await;
    node.start_again(2).await;
    let restore = format!("restore {location} --only k --as copy");
    says(&node, &restore, "Restored").await;
    assert_eq!(count(&node, "copy.t").await, 40);
}

#[tokio::test]
async fn a_lost_master_key_is_reported_and_replaced_from_memory() {
    lose_and_replace_key("--encryption-key-file").await;
}

#[tokio::test]
async fn a_lost_key_of_backups_is_reported_and_replaced_from_memory() {
    lose_and_replace_key("--backup-encryption-key-file").await;
}
