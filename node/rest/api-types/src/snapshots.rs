//! The snapshots of a node, and of a cluster.

use serde::{Deserialize, Serialize};

/// A table in a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotTable {
    /// Its keyspace.
    #[serde(rename = "ks")]
    pub keyspace: String,
    /// Its name.
    #[serde(rename = "cf")]
    pub table: String,
    /// Estimated bytes on disk.
    pub total: u64,
    /// Estimated bytes on disk that no table shares.
    pub live: u64,
    /// In milliseconds since the epoch.
    pub created_at: i64,
    /// The same, if it has a time to live.
    pub expires_at: Option<i64>,
    /// Where the node has its files; an automatic snapshot has none of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directory: Option<String>,
}

/// A table in a snapshot, on all nodes that have it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterSnapshotTable {
    /// The name of the snapshot.
    pub tag: String,
    /// How many nodes have it.
    pub nodes: usize,
    /// The sums of their sizes, and the earliest of their times.
    #[serde(flatten)]
    pub table: SnapshotTable,
}

impl ClusterSnapshotTable {
    /// As one node has it.
    #[must_use]
    pub fn new(tag: String, mut table: SnapshotTable) -> Self {
        table.directory = None;
        Self {
            tag,
            nodes: 1,
            table,
        }
    }

    /// Adds what another node has of it.
    pub fn add_node(&mut self, other: &SnapshotTable) {
        let sum = &mut self.table;
        self.nodes += 1;
        sum.total = sum.total.saturating_add(other.total);
        sum.live = sum.live.saturating_add(other.live);
        sum.created_at = sum.created_at.min(other.created_at);
        sum.expires_at = sum.expires_at.into_iter().chain(other.expires_at).min();
    }
}

/// The snapshots of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterSnapshots {
    /// By tag, keyspace and table.
    pub tables: Vec<ClusterSnapshotTable>,
    /// How many members the cluster has.
    pub nodes: usize,
    /// The nodes whose snapshots are missing from the list, with the reason.
    pub failures: Vec<String>,
}

/// A change of the snapshots that all nodes have made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterSnapshotChange {
    /// The snapshots that were taken or cleared.
    pub tags: Vec<String>,
    /// How many members the cluster has.
    pub nodes: usize,
    /// Why a snapshot may be incomplete all the same.
    pub warning: Option<String>,
}

/// A change of the snapshots. `names` are `KEYSPACE` or `KEYSPACE.TABLE`; none means all user tables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotRequest {
    /// Takes one.
    Take {
        /// By default the time in milliseconds.
        tag: Option<String>,
        /// What it has.
        names: Vec<String>,
        /// Whether it leaves out the memtables.
        skip_flush: bool,
        /// Seconds, or a duration with its unit.
        ttl: Option<String>,
    },
    /// Removes tables from snapshots, and the snapshots that become empty.
    Clear {
        /// By default all snapshots.
        tag: Option<String>,
        /// What is removed.
        names: Vec<String>,
    },
}
