//! The status of self-healing.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Self-healing as one node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SelfHealing {
    /// The time for which a node is down before it is marked out; 0 if self-healing is off.
    pub delay_seconds: u32,
    /// The nodes that are marked out, are in maintenance, or have rows to deliver.
    pub nodes: Vec<HealingNode>,
    /// Sentences that say what self-healing is doing, or why it does nothing.
    pub notices: Vec<String>,
    /// The rows that this node has delivered since its start.
    pub delivered_rows: u64,
    /// The rows that were too old to be delivered, by table.
    pub too_old_rows: BTreeMap<String, u64>,
    /// The reason why this node cannot deliver its rows.
    pub delivery_error: Option<String>,
}

/// A node that self-healing is concerned with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealingNode {
    /// The node's internode address.
    pub address: String,
    /// The node's host ID.
    pub host_id: String,
    /// The time at which the node was marked out, in seconds since 1970.
    pub out_since: Option<i64>,
    /// The time at which the node's announced maintenance expires, in seconds since 1970.
    pub maintenance_until: Option<i64>,
    /// The number of tables of which the node may have writes that the new replicas lack.
    pub tables_to_deliver: usize,
    /// The number of those tables whose writes are too old to be delivered.
    pub tables_too_old: usize,
}
