//! The feeds of a released directory go on from the positions that readers of the release have saved.

use std::collections::BTreeMap;
use std::process::Command;

use messina_tests::client::SUPERUSER;
use messina_tests::node::Node;
use messina_tests::{HANG_TIMEOUT, program};
use node_env::Deadline;
use serde_json::{Map, Value};

use super::{answer, recorded, unpack};

pub(super) async fn check_feeds(archive: &str, node: &Node) {
    let feeds: BTreeMap<String, Value> =
        serde_json::from_value(recorded(archive, "feeds")).unwrap();
    assert!(!feeds.is_empty());
    for (table, feed) in feeds {
        let expected = feed["rows"].as_array().unwrap();
        let rows = changes_after(node, &table, &feed["position"], expected.len()).await;
        assert_eq!(rows, *expected, "{table}");
        let printed = objects(feed["printed"].as_str().unwrap());
        let mut resumed = objects(&resumed_output(archive, node, &table));
        // The manual of the release allows later ones to add fields.
        for (line, released) in resumed.iter_mut().zip(&printed) {
            line.retain(|field, _| released.contains_key(field));
        }
        assert_eq!(resumed, printed);
    }
}

fn objects(lines: &str) -> Vec<Map<String, Value>> {
    Vec::from_iter(
        lines
            .lines()
            .map(|line| serde_json::from_str(line).unwrap()),
    )
}

/// The first changes after a position, as the texts of `SELECT JSON`.
async fn changes_after(node: &Node, table: &str, position: &Value, count: usize) -> Vec<String> {
    let (mut position, mut changes) = (position.clone(), Vec::new());
    let deadline = Deadline::after(HANG_TIMEOUT);
    // A response may be short although more follows.
    while !deadline.has_passed() {
        let after = position.as_str().unwrap();
        let select = format!("SELECT JSON * FROM CHANGES({table}) WHERE position > {after}");
        for text in answer(node, &select).await {
            let row: Value = serde_json::from_str(&text).unwrap();
            position = row["position"].clone();
            if !row["cdc$operation"].is_null() {
                changes.push(text);
            }
        }
        if changes.len() >= count {
            break;
        }
    }
    changes
}

/// What `messina changes` prints with the state file of the release.
fn resumed_output(archive: &str, node: &Node, table: &str) -> String {
    let (folder, address) = (tempfile::tempdir().unwrap(), node.address());
    unpack(archive, "feeds/", folder.path());
    let output = Command::new(program())
        .env_clear()
        .args(["changes", table, "--until-caught-up", "--state"])
        .arg(folder.path().join(table))
        .args(["--host", &address.ip().to_string()])
        .args(["--port", &address.port().to_string()])
        .args(["-u", SUPERUSER, "-p", SUPERUSER])
        .output();
    let output = output.unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}
