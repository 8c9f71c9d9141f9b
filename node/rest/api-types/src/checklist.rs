//! A node's part of the production checklist. It travels between nodes, so its names are wire format.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The result of the checks on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeChecklist {
    /// The names of the checks that the node's release has.
    pub checks: Vec<String>,
    /// The checks that have failed.
    pub findings: Vec<Finding>,
    /// The settings that all nodes should share, by name.
    pub settings: BTreeMap<String, String>,
    /// Why a check could not be made.
    pub error: Option<String>,
}

/// A failed check. The order puts the critical ones first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Finding {
    /// How serious it is.
    pub severity: Severity,
    /// The name of the check.
    pub check: String,
    /// The setting, and its consequence.
    pub problem: String,
    /// What the operator must do.
    pub remedy: String,
}

/// How serious a [`Finding`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// It lets strangers in, discloses credentials or loses acknowledged writes.
    Critical,
    /// It is a risk that some clusters accept.
    Warning,
}
