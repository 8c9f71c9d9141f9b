//! The status of an upgrade: whether it is finalized, and whether nodes can still go back to the previous release.

use serde::{Deserialize, Serialize};

/// An upgrade as the node that was asked has just found it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeStatus {
    /// The version of the node that was asked, such as `0.6.0`.
    pub version: String,
    /// The one release that nodes of that version can go back to, such as `0.5`.
    pub previous_release: String,
    pub is_finalized: bool,
    pub downgrade: Downgrade,
    pub nodes: Vec<NodeUpgrade>,
}

/// Whether all nodes can go back to the previous release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Downgrade {
    Possible,
    Impossible,
    /// A quorum of group 0, or a node that may have raised its data format, has not responded in time.
    Unknown,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeUpgrade {
    /// The internode address.
    pub address: String,
    pub host_id: String,
    pub stage: UpgradeStage,
}

/// How far a node is, compared with the release of the node that was asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UpgradeStage {
    /// It is down, cut off, or still starting.
    Unreachable,
    /// It is joining or leaving the cluster.
    JoiningOrLeaving,
    EarlierRelease,
    /// It runs this release with `hold_upgrade`, and its directories suit the previous one.
    Held,
    /// It runs this release without a hold, and its directories suit the previous one.
    Upgraded,
    /// It has raised its data format, which the previous release refuses.
    Finalized,
    LaterRelease,
}
