//! The snapshots of a node.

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
