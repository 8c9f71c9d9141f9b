//! The levelled compaction strategy and its options.

use lsm_tree::compaction::{Leveled, MoveDown};
use lsm_tree::{AbstractTree, AnyTree};

/// Each level of the strategy is so many times as large as the one above.
pub(crate) const LEVEL_RATIO: u64 = 10;

/// So many table files in the first level are merged, however few runs they make.
const FIRST_LEVEL_TABLES_MAX: usize = 256;

/// A merge between two lower levels seldom has more files: one of the upper, and those that it spans in the lower.
const MERGE_TABLES_MAX: u64 = 16;

/// Smaller files would cost more in syncs and indexes than they hold.
pub(crate) const TABLE_BYTES_MIN: u64 = 64 * 1024;

/// How large table files are, and how many of them may wait.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StrategyOptions {
    /// Where table files are cut, until there are too many.
    pub(crate) table_bytes: u64,
    /// Files grow when the data would fill more than this many. Upper levels and the ends of steps add smaller ones.
    pub(crate) tables_wanted: u64,
    /// Table files in the first level that make a compaction due.
    pub(crate) first_level_tables: u8,
}

impl Default for StrategyOptions {
    fn default() -> Self {
        Self {
            table_bytes: 64 * 1024 * 1024,
            tables_wanted: 1_000,
            first_level_tables: 4,
        }
    }
}

impl StrategyOptions {
    /// Whether the strategy would merge the first level although reads would gain nothing. It counts files, but a read visits
    /// runs, and the files of a stream lie side by side in one run. They wait until they would fill the next level.
    pub(crate) fn is_premature(self, tree: &AnyTree) -> bool {
        let (version, threshold) = (tree.current_version(), self.first_level_tables);
        let (first, next_bytes) = (version.l0(), self.table_bytes * u64::from(threshold));
        // A step is all or nothing, and a level above the last that has outgrown its size must not wait.
        (threshold.into()..FIRST_LEVEL_TABLES_MAX).contains(&first.table_count())
            && first.run_count() < threshold.into()
            && first.size() < next_bytes
            && self.excess_bytes(tree) == 0
    }

    /// By how much the levels between the first and the last have outgrown their sizes.
    pub(crate) fn excess_bytes(self, tree: &AnyTree) -> u64 {
        let version = tree.current_version();
        let next_bytes = self.table_bytes * u64::from(self.first_level_tables);
        let lower = version
            .iter_levels()
            .take(version.level_count() - 1)
            .skip(1);
        let limits =
            std::iter::successors(Some(next_bytes), |bytes| bytes.checked_mul(LEVEL_RATIO));
        let sizes = lower
            .map(|level| level.size())
            .skip_while(|bytes| *bytes == 0)
            .zip(limits);
        sizes
            .map(|(bytes, limit)| bytes.saturating_sub(limit))
            .sum()
    }

    pub(crate) fn is_first_level_due(self, tree: &AnyTree) -> bool {
        tree.current_version().l0().table_count() >= self.first_level_tables.into()
            && !self.is_premature(tree)
    }

    /// The bytes that are due to move down a level.
    pub(crate) fn backlog_bytes(self, tree: &AnyTree) -> u64 {
        let first_bytes = tree.current_version().l0().size();
        self.excess_bytes(tree) + u64::from(self.is_first_level_due(tree)) * first_bytes
    }

    /// About the most bytes that the next merge writes: the whole first level with the one below, or some files of lower ones.
    pub(crate) fn merge_bytes_max(self, tree: &AnyTree) -> u64 {
        let version = tree.current_version();
        let lower = version.iter_levels().skip(1).map(|level| level.size());
        let lower = Vec::from_iter(lower.filter(|bytes| *bytes > 0));
        let some_files_of = |bytes: u64| bytes.min(MERGE_TABLES_MAX * self.table_bytes);
        let of_first = version.l0().size() + lower.first().copied().map_or(0, some_files_of);
        let grown_bytes = MERGE_TABLES_MAX * self.grown_table_bytes(tree);
        of_first.max(grown_bytes.min(lower.iter().sum()))
    }

    /// The strategy that gives it, step by step.
    pub(crate) fn strategy(self) -> Leveled {
        let strategy = Leveled::default().with_l0_threshold(self.first_level_tables);
        strategy.with_table_target_size(self.table_bytes)
    }
}

/// Moves a level down if the next one is empty, as after a discard: the levelled strategy asserts that it is not.
pub(crate) fn close_gap(tree: &AnyTree) -> Option<MoveDown> {
    let version = tree.current_version();
    let pairs = version.iter_levels().zip(version.iter_levels().skip(1));
    let gaps = (0..).zip(pairs).skip(1);
    gaps.filter(|(_, (level, next))| !level.is_empty() && next.is_empty())
        .map(|(level, _)| MoveDown(level, level + 1))
        .last()
}
