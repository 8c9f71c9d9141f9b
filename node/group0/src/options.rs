//! How long agreed changes may take, and how much of their log is kept.

use std::time::Duration;

/// The options of the agreed log.
#[derive(Debug, Clone, Copy)]
pub struct Group0Options {
    /// How long changes may take.
    pub timeouts: ChangeTimeouts,
    /// When the log is shortened.
    pub log_length: LogLength,
    /// The most bytes of rows in `system_schema`. It binds proposals, and nothing that is agreed already.
    pub schema_max: usize,
}

/// How long the requester of a change waits for it.
#[derive(Debug, Clone, Copy)]
pub struct ChangeTimeouts {
    /// Of the schema and of tablets.
    pub change: Duration,
    /// For a truncation.
    pub truncate: Duration,
}

/// When the kept log of the group is shortened, and to what.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogLength {
    /// A snapshot is taken when so many entries were applied since the last.
    pub snapshot_entries: u64,
    /// Or when they have so many bytes.
    pub snapshot_bytes: usize,
    /// Entries that stay behind a snapshot, for members that lag, at most.
    pub trailing_entries: u64,
    /// Their bytes, at most.
    pub trailing_bytes: usize,
}

impl Default for LogLength {
    fn default() -> Self {
        Self {
            snapshot_entries: 1_024,
            snapshot_bytes: 1 << 20,
            trailing_entries: 200,
            trailing_bytes: 256 << 10,
        }
    }
}
