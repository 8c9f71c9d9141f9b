//! `messina backup schedule`, and the other commands on the backups of a schedule.
#![expect(clippy::disallowed_methods, reason = "it removes a real file")]

use std::path::Path;
use std::process::Command;

use messina_tests::node::Node;
use messina_tests::program;
use tempfile::TempDir;

use super::tasks::{release, until_task};
use super::{cql, files, inject, messina, refused, single, until_hit, with_rows};
use crate::cluster::{OPTIONS, until_all_are_up};

/// A node with rows, and a location that it may use.
async fn start() -> (Node, TempDir, String) {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path().to_str().unwrap();
    let node = with_rows(&["--backup-allowed-locations", root]).await;
    let location = format!("{root}/backups");
    (node, folder, location)
}

pub(crate) async fn says(node: &Node, line: &str, expected: &str) -> String {
    let said = messina(node, line).await.expect(line);
    assert!(said.contains(expected), "{line}: {said}");
    said
}

/// Runs `messina backup` in a folder, and returns its exit code and all its output.
async fn backup_in(node: &Node, folder: &Path, words: &[&str]) -> (Option<i32>, String) {
    let port = node.api("GET", "/v2/config/api_port").await.unwrap().1;
    let mut command = Command::new(program());
    command
        .env_clear()
        .current_dir(folder)
        .arg("backup")
        .args(words);
    command.args(["--host", &node.address().ip().to_string(), "--port", &port]);
    let output = command.output().unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code(), said)
}

#[tokio::test]
async fn a_schedule_is_set_paused_cleared_and_taken_over() {
    let (node, _folder, location) = start().await;
    says(&node, "backup schedule show", "no backup schedule").await;
    refused(&node, "backup schedule run", "no backup schedule").await;
    let set = format!("backup schedule set {location}");
    for (more, why) in [
        ("--interval soon", "invalid interval"),
        ("--key-file keys", "backup_encryption_key_file"),
        ("--region eu-west-1", "need a location of the form s3://"),
    ] {
        refused(&node, &format!("{set} {more}"), why).await;
    }
    refused(&node, "backup schedule set backups", "absolute path").await;
    says(&node, &format!("{set} --interval 12h --keep 3"), "12h").await;
    let saved = says(&node, "backup schedule run", "Saved backup").await;
    says(
        &node,
        "backup schedule show",
        saved.split(' ').nth(2).unwrap(),
    )
    .await;
    says(&node, &format!("{set} --keep-for 30d"), "for 30d").await;

    says(&node, "backup schedule pause", "paused").await;
    says(&node, "backup schedule show", "paused").await;
    says(&node, "backup schedule resume", "resumed").await;
    says(&node, "backup schedule show", "active").await;
    says(&node, "backup schedule clear", "no backup schedule").await;
    refused(&node, &set, "--take-over").await;
    says(&node, &format!("{set} --take-over"), "active").await;
    says(&node, "backup schedule run", "Saved backup").await;
    assert!(files(format!("{location}/format-2/checks")).is_empty());
}

#[tokio::test]
async fn a_cluster_without_tables_does_not_take_over_a_location() {
    let (lost, folder, location) = start().await;
    let set = format!("backup schedule set {location}");
    says(&lost, &set, "active").await;
    says(&lost, "backup schedule run", "Saved backup").await;
    drop(lost);

    let root = folder.path().to_str().unwrap();
    let empty = single(&["--backup-allowed-locations", root]).await;
    refused(&empty, &format!("{set} --take-over"), "has no tables").await;
    let unreadable = "backup schedule set /not/allowed --take-over";
    refused(&empty, unreadable, "has no tables").await;
    refused(&empty, unreadable, "not every node can use the location").await;
    says(&empty, "backup schedule show", "no backup schedule").await;
    says(&empty, &format!("{set} --no-check"), &location).await;
    refused(
        &empty,
        "backup schedule resume --take-over",
        "has no tables",
    )
    .await;
    says(&empty, &format!("{set} --take-over --no-check"), &location).await;
}

#[tokio::test]
async fn a_location_that_one_node_may_not_use_gets_no_schedule() {
    let (node, _folder, location) = start().await;
    let mut peer = node.new_peer(2, &OPTIONS);
    peer.start_again(1).await;
    let nodes = [node, peer];
    until_all_are_up(&nodes).await;
    let [node, peer] = &nodes;
    let set = format!("backup schedule set {location}");
    let why = messina(node, &set).await.unwrap_err();
    let names = |node: &Node| why.contains(&format!("node {}", node.address().ip()));
    assert!(names(peer) && !names(node), "{why}");
    assert!(why.contains("backup_allowed_locations"), "{why}");
    says(node, "backup schedule show", "no backup schedule").await;
    says(node, &format!("{set} --no-check"), "active").await;
}

#[tokio::test]
async fn the_rest_api_checks_the_location_as_the_command_does() {
    let (node, folder, location) = start().await;
    let (other, root) = (tempfile::tempdir().unwrap(), folder.path().display());
    let post = async |query: &str| {
        let path = format!("/messina/backup/schedule?location={query}");
        node.api("POST", &path).await.unwrap()
    };
    std::fs::File::create(folder.path().join("file")).unwrap();
    let disallowed = other.path().display().to_string();
    for (query, why) in [
        (disallowed.clone(), "backup_allowed_locations"),
        (format!("{root}/file/backups"), "cannot open the directory"),
        (format!("{root}/../up&no_check=true"), "without `..`"),
        (format!("{location}&interval=1"), "between 60 s"),
    ] {
        let (status, body) = post(&query).await;
        assert!(status == 400 && body.contains(why), "{query}: {body}");
    }
    assert!(!Path::new(&location).exists());
    says(&node, "backup schedule show", "no backup schedule").await;

    assert_eq!(post(&location).await.0, 200);
    says(&node, "backup schedule run", "Saved backup").await;
    says(&node, "backup schedule clear", "no backup schedule").await;
    let (status, body) = post(&location).await;
    assert!(status == 400 && body.contains("take_over=true"), "{body}");
    assert_eq!(post(&format!("{location}&take_over=true")).await.0, 200);
    says(&node, "backup schedule run", "Saved backup").await;
    assert_eq!(post(&format!("{disallowed}&no_check=true")).await.0, 200);
}

#[tokio::test]
async fn list_verify_and_prune_take_both_formats() {
    let (node, _folder, location) = start().await;
    let [list, verify] = ["list", "verify"].map(|name| format!("backup {name} {location}"));
    for _ in 0..2 {
        says(&node, &format!("backup {location}"), "are new").await;
    }
    let set = format!("backup schedule set {location} --verify-interval 0");
    says(&node, &set, "never").await;
    for _ in 0..2 {
        says(&node, "backup schedule run", "Saved backup").await;
    }
    let prune = format!("backup prune {location} --keep 1");
    let before = says(&node, &list, "1 table").await;
    let planned = says(&node, &format!("{prune} --dry-run"), "would delete:").await;
    assert!(planned.contains("cuts its span"), "{planned}");
    says(&node, &list, &before).await;
    let output = Command::new(program())
        .env_clear()
        .args(prune.split(' '))
        .output()
        .unwrap();
    let [pruned, gone] =
        [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    assert!(output.status.success(), "{gone}");
    assert!(pruned.contains("Deleted 1 of 2 backups"), "{pruned}");
    let oldest = before.split(' ').next().unwrap();
    assert!(!pruned.contains(oldest), "{pruned}");
    assert!(gone.contains(oldest) && !gone.contains("\\n"), "{gone}");
    assert!(pruned.contains("scheduled backups"), "{pruned}");
    let listed = says(&node, &list, "1 table").await;
    let lines = Vec::from_iter(listed.lines());
    let kinds = Vec::from_iter(lines.iter().map(|line| line.ends_with(", scheduled")));
    assert_eq!(kinds, [false, true], "{listed}");
    says(&node, &verify, ", scheduled").await;

    let mut stored = files(format!("{location}/format-2/nodes")).into_iter();
    let data = stored.find(|path| path.to_str().unwrap().contains("/data/"));
    std::fs::remove_file(data.unwrap()).unwrap();
    refused(&node, &verify, "it is missing").await;
    let older = lines[0].split(' ').next().unwrap();
    says(&node, &format!("{verify} --id {older}"), "is intact").await;
    says(&node, "backup schedule run", "Saved backup").await;
    says(&node, &verify, "is intact").await;
}

#[tokio::test]
async fn an_aborted_task_fails_the_whole_backup() {
    const SNAPSHOT: &str = "snapshot_before_write";
    let (node, _folder, location) = start().await;
    let set = format!("backup schedule set {location} --verify-interval 0");
    says(&node, &set, "active").await;
    says(&node, "backup schedule run", "Saved backup").await;
    says(&node, "backup schedule pause", "paused").await;
    inject(&node, &format!("{SNAPSHOT}?action=await_message")).await;
    let aborting = async {
        until_hit(&node, SNAPSHOT, 1).await;
        let task = until_task(&node, "backup", |task| task["state"] == "running").await;
        let abort = format!("nodetool tasks abort {}", task["id"].as_str().unwrap());
        messina(&node, &abort).await.unwrap();
    };
    let running = refused(&node, "backup schedule run", "has failed: it was aborted");
    tokio::join!(running, aborting);
    release(&node, SNAPSHOT).await;
    says(&node, "backup schedule run", "Saved backup").await;
}

#[tokio::test]
async fn a_schema_that_cannot_be_created_again_is_a_warning() {
    let (node, folder, location) = start().await;
    let script = "
        CREATE TYPE k.trip (km int)
        CREATE TABLE k.a (p int PRIMARY KEY, trip frozen<trip>)
        CREATE INDEX by_trip ON k.a (trip)
        ALTER TYPE k.trip ADD took duration";
    cql(&node, script).await;
    says(&node, &format!("backup schedule set {location}"), "active").await;
    let (code, said) = backup_in(&node, folder.path(), &["schedule", "run"]).await;
    assert_eq!(code, Some(2), "{said}");
    let warning = "a restore cannot create k.by_trip";
    assert!(
        said.contains("Saved backup") && said.contains(warning),
        "{said}"
    );
    says(&node, "backup schedule show", warning).await;
}

#[tokio::test]
async fn a_directory_named_schedule_still_gets_backups() {
    let (node, folder, _) = start().await;
    let (code, said) = backup_in(&node, folder.path(), &["schedule"]).await;
    assert_eq!(code, Some(1), "{said}");
    assert!(files(&folder).is_empty());
    for words in [
        &["./schedule"][..],
        &["schedule"],
        &["schedule", "--only", "k"],
    ] {
        let (code, said) = backup_in(&node, folder.path(), words).await;
        assert_eq!(code, Some(0), "{said}");
    }
    assert_eq!(files(folder.path().join("schedule/backups")).len(), 3);
    let (_, said) = backup_in(&node, folder.path(), &["schedule", "show"]).await;
    assert!(said.contains("no backup schedule"), "{said}");
}

#[tokio::test]
async fn a_new_location_that_looks_like_a_command_gets_a_warning() {
    let (node, folder, _) = start().await;
    for (location, warns) in [("run", true), ("run", false), ("./other", false)] {
        let (code, said) = backup_in(&node, folder.path(), &[location]).await;
        assert_eq!(code, Some(0), "{said}");
        assert_eq!(said.contains("is not a command"), warns, "{said}");
    }
}
