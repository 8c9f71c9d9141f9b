//! Compactions and the other maintenance of one node.

use serde::{Deserialize, Serialize};

/// In place of a keyspace or table: the data is not that of one user table.
pub const ANY_TABLE: &str = "*";

/// A request to one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Maintenance {
    /// Opens the CQL ports, or closes them and their connections.
    SetNativeTransport(bool),
    /// Resumes or pauses automatic compactions.
    SetAutoCompaction(bool),
    /// Reads the options again, as SIGHUP does.
    ReloadConfig,
    /// Reads all data files; fails if they are damaged.
    Verify,
}

/// The state of compactions, with totals since the node started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompactionStatus {
    /// Whether automatic compactions are enabled.
    pub auto_compaction: bool,
    /// Compactions that have succeeded.
    pub completed: u64,
    /// Those that have failed.
    pub failed: u64,
    /// Bytes that they have written.
    pub written_bytes: u64,
    /// Sorted runs that a lookup may have to visit: the backlog.
    pub sorted_runs: u64,
    /// The compactions in progress.
    pub compactions: Vec<Compaction>,
}

/// A compaction in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compaction {
    /// A time UUID.
    pub id: String,
    /// The keyspace of `cf`.
    pub ks: String,
    /// The table that it has reached, or [`ANY_TABLE`].
    pub cf: String,
    /// `Compaction` or `Major compaction`.
    pub task_type: String,
    /// Units that are done.
    pub completed: u64,
    /// At most how many there are, if that is known.
    pub total: Option<u64>,
    /// What is counted.
    pub unit: String,
    /// Its input files, if that is known.
    pub sstables: Option<u64>,
}

impl Compaction {
    /// From 0 to 1.
    #[must_use]
    pub fn completion_ratio(&self) -> Option<f64> {
        Some(self.completed as f64 / self.total?.max(self.completed).max(1) as f64)
    }
}

/// A compaction that has succeeded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompactionRecord {
    /// A time UUID.
    pub id: String,
    /// The keyspace of `cf`.
    pub ks: String,
    /// The only user table in its files, or [`ANY_TABLE`].
    pub cf: String,
    /// As [`Compaction::task_type`].
    pub compaction_type: String,
    /// Its end, in milliseconds since the epoch.
    pub compacted_at: i64,
    /// How long it took.
    pub duration_ms: u64,
    /// Bytes of the files that it replaced.
    pub bytes_in: u64,
    /// Bytes of the files that it wrote.
    pub bytes_out: u64,
}
