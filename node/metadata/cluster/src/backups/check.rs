//! What the leader has found when it last planned a restore. Field names are wire format.
//!
//! It is not in group 0, so a check makes no node write to its disk. The leader sends it to the others.

use serde::{Deserialize, Serialize};

use crate::hex_id::HexId;

/// The result of a restore check. Times are in milliseconds since 1970.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreCheck {
    /// The command that set or took over the location that was checked.
    pub lineage: HexId,
    /// When it began.
    pub checked_at: i64,
    /// When the next one should long have ended.
    pub expires_at: i64,
    /// Why it could not run. It then says nothing of any time.
    pub error: Option<String>,
    /// The first time that any table can be restored to.
    pub earliest: Option<i64>,
    /// The last time that all tables can be restored to, apart from those that are too new to have any.
    pub latest: Option<i64>,
    /// The tables that lag most.
    pub lagging: Vec<LaggingTable>,
    /// How many tables lag, with those.
    pub lagging_count: usize,
    /// How many backups were deleted although the schedule keeps them.
    pub deleted_backups: usize,
    /// Up to 16 gaps, oldest first.
    #[serde(default)]
    pub gaps: Vec<RestoreGap>,
}

/// Times after the oldest base backup to which some tables cannot be restored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreGap {
    /// The first time.
    pub from: i64,
    /// The last time.
    pub until: i64,
    /// Up to 8 of the tables, each as `KEYSPACE.TABLE`.
    pub tables: Vec<String>,
    /// How many tables have the gap, with those.
    pub table_count: usize,
    /// The cause, which may name the location.
    pub reason: String,
    /// When a check first found it, unless it is no loss: a restore or the creation of its tables explains it, or its times
    /// were not checked.
    #[serde(default)]
    pub found_at: Option<i64>,
}

/// A table whose last restorable time is older than the schedule explains.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LaggingTable {
    /// The name of its keyspace.
    pub keyspace: String,
    /// The name of the table.
    pub table: String,
    /// The last restorable time of the table, if it has any.
    pub latest: Option<i64>,
    /// The cause, which may name the location.
    pub reason: Option<String>,
}

impl RestoreCheck {
    /// A check that has found nothing.
    #[must_use]
    pub const fn empty(lineage: HexId, checked_at: i64) -> Self {
        Self {
            lineage,
            checked_at,
            expires_at: checked_at,
            error: None,
            earliest: None,
            latest: None,
            lagging: Vec::new(),
            lagging_count: 0,
            deleted_backups: 0,
            gaps: Vec::new(),
        }
    }

    /// Whether the checks have stopped, so that this one says nothing of the present.
    #[must_use]
    pub const fn has_expired(&self, now: i64) -> bool {
        now > self.expires_at
    }
}
