//! The stored state of the conversion of a table to a strongly consistent one; see `docs/internals/conversion.md`.

use std::sync::Arc;

use cql_schema::Table;
use cql_types::{TableId, WriteTime};
use system_tables::system::tablets::extended::Static;
pub use system_tables::types::ConversionStage;

use crate::state::ClusterState;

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

impl ClusterState {
    /// The conversion of a table, or of the base table of a view, an index or a CDC log. One that was cancelled does not count.
    #[must_use]
    pub fn conversion(&self, table: TableId) -> Option<&Conversion> {
        let table = self.schema.table_by_id(table)?;
        let base = table.view.as_ref().map(|view| view.base);
        let base = (self.schema).table_by_id(base.or(table.cdc_base).unwrap_or(table.id))?;
        let conversion = self.tablets.get(base.id)?.conversion()?;
        (conversion.has_ended() != base.is_converting()).then_some(conversion)
    }

    /// Whether the replicas of a table refuse every write that neither a repair nor a Raft log brings.
    #[must_use]
    pub fn is_frozen(&self, table: &Table) -> bool {
        self.conversion(table.id)
            .is_some_and(|conversion| match conversion.stage {
                ConversionStage::Frozen => table.view.is_none(),
                ConversionStage::ViewsFrozen => !table.is_index(),
                ConversionStage::Done => true,
                ConversionStage::Repairing
                | ConversionStage::Draining
                | ConversionStage::Failed => false,
            })
    }

    /// A table and its materialized views, whose tablets all get Raft groups when it is converted.
    pub fn converted_with<'s>(
        &'s self,
        table: &'s Arc<Table>,
    ) -> impl Iterator<Item = &'s Arc<Table>> {
        let views = self.schema.views_of(table).filter(|view| !view.is_index());
        [table].into_iter().chain(views)
    }

    /// How many tablets those have.
    #[must_use]
    pub fn tablets_to_convert(&self, table: &Arc<Table>) -> usize {
        let maps = self.converted_with(table);
        let maps = maps.filter_map(|table| self.tablets.get(table.id));
        maps.map(|map| map.tablets().len()).sum()
    }
}
