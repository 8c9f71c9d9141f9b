//! The timeouts of group 0 changes, the retention of the Raft log, and the use of relays.

use std::time::Duration;

/// The options of group 0.
#[derive(Debug, Clone, Copy)]
pub struct Group0Options {
    /// How long changes may take.
    pub timeouts: ChangeTimeouts,
    /// When the Raft log is compacted.
    pub log_retention: LogRetention,
    /// The most bytes of rows in `system_schema`. It binds proposals, and nothing that is committed already.
    pub schema_max: usize,
    /// If false, a cluster that this node founds starts before the upgrade onto group 0, and this node holds it there.
    pub consistent_cluster_management: bool,
    /// Whether this node keeps the upgrade from the previous release from being finalized without an operator's command.
    pub holds_upgrade: bool,
    /// When heartbeats and statuses go through relays.
    pub relaying: RelayOptions,
}

/// When heartbeats and statuses go through relays. Only simulations change the defaults.
#[derive(Debug, Clone, Copy)]
pub struct RelayOptions {
    /// In a cluster of up to so many nodes, all nodes talk to each other.
    pub direct_nodes_max: usize,
    /// So many voters are relays, and so is the leader.
    pub voters: usize,
}

impl Default for RelayOptions {
    fn default() -> Self {
        Self {
            direct_nodes_max: 16,
            voters: 3,
        }
    }
}

impl RelayOptions {
    /// Whether a cluster of so many nodes has relays.
    #[must_use]
    pub const fn is_large(self, nodes: usize) -> bool {
        nodes > self.direct_nodes_max
    }
}

/// How long the requester of a change waits for it.
#[derive(Debug, Clone, Copy)]
pub struct ChangeTimeouts {
    /// Of the schema and of tablets.
    pub change: Duration,
    /// For a truncation.
    pub truncate: Duration,
}

/// When the Raft log is compacted, and how much of it is retained.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogRetention {
    /// A snapshot is taken when so many entries were applied since the last.
    pub snapshot_entries: u64,
    /// Or when they have so many bytes.
    pub snapshot_bytes: usize,
    /// Entries that stay behind a snapshot, for members that lag, at most.
    pub trailing_entries: u64,
    /// Their bytes, at most. A leader keeps more if a snapshot of its tablets is larger.
    pub trailing_bytes: usize,
}

impl Default for LogRetention {
    fn default() -> Self {
        Self {
            snapshot_entries: 1_024,
            snapshot_bytes: 1 << 20,
            trailing_entries: 200,
            trailing_bytes: 256 << 10,
        }
    }
}
