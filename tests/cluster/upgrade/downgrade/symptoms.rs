//! The log lines of a node that meets a format that it does not know.
//!
//! A node takes most of those for damage, and goes on: it skips a hint, rebuilds an index, or gets the rows from another replica.
//! No query would show that.

use messina_tests::node::Node;

use crate::cluster::post;

const SYMPTOMS: [&str; 15] = [
    " ERROR ",
    // Stored data.
    "damaged",
    "corrupt",
    "decode",
    "discarding a hint",
    "failed to read the file",
    "failed to read the journal",
    "failed to read the marks",
    "failed to archive",
    "starting without statistics",
    // Messages.
    "malformed",
    "invalid group 0",
    "protocol error",
    "does not support this request",
    "refused a file of a tablet",
];

/// Has a node log the Raft messages that it cannot decode, until it stops.
pub(super) async fn log_dropped_messages(node: &Node) {
    for logger in ["node_group0", "node_strong"] {
        post(node, &format!("/system/logger/{logger}?level=debug")).await;
    }
}

/// Checks the log of all starts of a node.
pub(super) fn assert_none(node: &Node) {
    let log = node.log();
    let is_symptom = |line: &&str| SYMPTOMS.iter().any(|words| line.contains(words));
    let lines = Vec::from_iter(log.lines().filter(is_symptom));
    let address = node.address();
    assert!(lines.is_empty(), "{address} has logged {lines:#?}");
}
