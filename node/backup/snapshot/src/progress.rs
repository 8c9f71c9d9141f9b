//! What the commands report for their tasks. Field names are wire format.

use node_env::task_manager::Progress;
use serde::{Deserialize, Serialize};

use crate::format::Id;

/// How many ranges a command has saved or restored. Each replica of a tablet is one range.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct RangeProgress {
    /// The ranges that are finished.
    pub done: usize,
    /// All ranges, including those.
    pub total: usize,
}

impl From<RangeProgress> for Progress {
    fn from(ranges: RangeProgress) -> Self {
        Self {
            units: "ranges",
            completed: ranges.done.min(ranges.total) as u64,
            total: ranges.total as u64,
        }
    }
}

/// Whether and how a backup command has ended.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub enum BackupState {
    /// The command still runs.
    Running,
    /// The backup is complete.
    Done,
    /// The command has failed. It keeps the reason to itself, because that may name the location.
    Failed,
}

/// The heartbeat of a backup command.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct BackupReport {
    /// The random ID of this run of the command.
    pub run: Id,
    /// Whether and how the command has ended.
    pub state: BackupState,
    /// How far the upload is; `None` before it begins.
    pub ranges: Option<RangeProgress>,
}
