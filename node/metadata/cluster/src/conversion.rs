//! The stored state of the conversion of a table to a strongly consistent one; see `docs/internals/conversion.md`.

use cql_types::WriteTime;
use system_tables::system::tablets::extended::Static;
pub use system_tables::types::ConversionStage;

/// How far the last conversion of a table has come.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conversion {
    /// Its stage.
    pub stage: ConversionStage,
    /// The attempt that holds the writes.
    pub attempt: Option<i64>,
    /// How many tablets of the table and its views have been repaired for it.
    pub tablets_done: u32,
    /// What it waits for, or why it has failed.
    pub reason: Option<String>,
    /// Once it is done: no eventually consistent write has a later write time, or has reached a replica later by its clock.
    pub last_time: Option<WriteTime>,
}

impl Conversion {
    pub(crate) fn of_row(row: &Static) -> Option<Self> {
        Some(Self {
            stage: row.conversion_stage?,
            attempt: row.conversion_attempt,
            tablets_done: row.conversion_tablets_done.map_or(0, i32::unsigned_abs),
            reason: row.conversion_reason.clone(),
            last_time: row.conversion_time.map(WriteTime),
        })
    }

    /// Whether it is done or has failed.
    #[must_use]
    pub const fn has_ended(&self) -> bool {
        matches!(self.stage, ConversionStage::Done | ConversionStage::Failed)
    }

    /// Whether coordinators hold new writes.
    #[must_use]
    pub const fn holds_writes(&self) -> bool {
        matches!(self.stage, ConversionStage::Draining) || self.holds_reads()
    }

    /// Whether they hold reads too. A node may be the last to learn that the table is converted, and would then read replicas
    /// that have not applied the latest entries of their Raft logs.
    #[must_use]
    pub const fn holds_reads(&self) -> bool {
        matches!(
            self.stage,
            ConversionStage::Frozen | ConversionStage::ViewsFrozen
        )
    }
}
