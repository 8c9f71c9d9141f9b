//! Backups and restores in `nodetool tasks`.

use std::time::Duration;

use messina_tests::HANG_TIMEOUT;
use messina_tests::node::Node;
use serde_json::Value;
use tokio::time::{sleep, timeout};

use super::{POINTS, count, inject, location, messina, refused, until_hit, with_rows};

const EXPORT: &str = "backup_before_export";

/// Waits until the newest task of a module is as expected, and returns it.
pub(super) async fn until_task(
    node: &Node,
    module: &str,
    is_expected: impl Fn(&Value) -> bool,
) -> Value {
    let path = format!("/task_manager/list_module_tasks/{module}");
    let mut tasks = Vec::<Value>::new();
    let looking = async {
        while !tasks.last().is_some_and(&is_expected) {
            sleep(Duration::from_millis(100)).await;
            tasks = serde_json::from_str(&node.api("GET", &path).await.unwrap().1).unwrap();
        }
    };
    let found = timeout(HANG_TIMEOUT, looking).await;
    assert!(found.is_ok(), "{tasks:?}");
    tasks.pop().unwrap()
}

/// The ranges that a running task has done, and those that it has left.
fn ranges(task: &Value) -> Option<(u64, u64)> {
    let done = task["progress_completed"].as_u64()?;
    let left = task["progress_total"].as_u64()? - done;
    (task["state"] == "running" && task["progress_units"] == "ranges").then_some((done, left))
}

pub(super) async fn release(node: &Node, point: &str) {
    let path = format!("{POINTS}/{point}");
    node.api("DELETE", &path).await.unwrap();
}

#[tokio::test]
async fn a_backup_is_listed_with_progress_and_can_be_aborted_and_resumed() {
    let node = with_rows(&[]).await;
    let directory = location(&node);
    // One range is held, and all others are saved.
    let hold = format!("{EXPORT}?action=await_message&one_shot=true");
    inject(&node, &hold).await;
    let aborting = async {
        let has_one_left = |task: &Value| matches!(ranges(task), Some((1.., 1)));
        let task = until_task(&node, "backup", has_one_left).await;
        let id = task["id"].as_str().unwrap();
        let listed = messina(&node, "nodetool tasks").await.unwrap();
        assert!(listed.contains(id), "{listed}");
        let abort = format!("nodetool tasks abort {id}");
        messina(&node, &abort).await.unwrap();
    };
    let backup = format!("backup {directory}");
    tokio::join!(refused(&node, &backup, "task was aborted"), aborting);
    until_task(&node, "backup", |task| task["error"] == "it was aborted").await;

    release(&node, EXPORT).await;
    let resume = format!("{backup} --resume");
    messina(&node, &resume).await.unwrap();
    let done = until_task(&node, "backup", |task| task["state"] == "done").await;
    assert!(done["progress_total"].as_u64().unwrap() > 0, "{done}");
    assert_eq!(done["progress_completed"], done["progress_total"]);
    let restore = format!("restore {directory} --as copy");
    messina(&node, &restore).await.unwrap();
    assert_eq!(count(&node, "copy.t").await, 40);

    refused(&node, &resume, "no backup to resume").await;
    let has_failed = |task: &Value| task["error"].as_str().unwrap().contains("has failed");
    until_task(&node, "backup", has_failed).await;
}

#[tokio::test]
async fn the_task_of_a_killed_backup_fails() {
    let node = with_rows(&[]).await;
    inject(&node, &format!("{EXPORT}?action=await_message")).await;
    let command = node.spawn_tool("backup", &[&location(&node)]);
    until_hit(&node, EXPORT, 1).await;
    let running = until_task(&node, "backup", |task| task["state"] == "running").await;
    drop(command);
    let failed = until_task(&node, "backup", |task| task["state"] == "failed").await;
    assert_eq!(failed["id"], running["id"]);
    let why = failed["error"].as_str().unwrap();
    assert!(why.contains("stopped responding"), "{why}");
}

#[tokio::test]
async fn the_task_of_a_restore_has_progress() {
    const IMPORT: &str = "restore_before_import";
    let node = with_rows(&[]).await;
    let directory = location(&node);
    let backup = format!("backup {directory}");
    messina(&node, &backup).await.unwrap();
    inject(&node, &format!("{IMPORT}?action=await_message")).await;
    let watching = async {
        let has_all_left = |task: &Value| matches!(ranges(task), Some((0, 1..)));
        let task = until_task(&node, "restore", has_all_left).await;
        assert_eq!(task["keyspace"], "copy");
        release(&node, IMPORT).await;
    };
    let restore = format!("restore {directory} --as copy");
    let (restored, ()) = tokio::join!(messina(&node, &restore), watching);
    restored.unwrap();
    until_task(&node, "restore", |task| task["state"] == "done").await;
}
