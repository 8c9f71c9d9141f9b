//! The levelled compaction strategy and its options.

use std::sync::Arc;

use lsm_tree::compaction::Leveled;

/// How large table files are, and how many of them may wait.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StrategyOptions {
    /// Where table files are cut.
    pub(crate) table_bytes: u64,
    /// Table files in the first level that make a compaction due.
    first_level_tables: u8,
}

impl Default for StrategyOptions {
    fn default() -> Self {
        Self {
            table_bytes: 64 * 1024 * 1024,
            first_level_tables: 4,
        }
    }
}

impl StrategyOptions {
    /// The strategy that gives it, step by step.
    pub(crate) fn strategy(self) -> Arc<Leveled> {
        let strategy = Leveled::default().with_l0_threshold(self.first_level_tables);
        Arc::new(strategy.with_table_target_size(self.table_bytes))
    }
}
