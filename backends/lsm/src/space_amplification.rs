//! Compaction for low space amplification: newer data reaches the last level early, a narrow key range at a time.
//!
//! The tree takes no strategy of ours, so each step is the levelled strategy with options that leave it one choice.

use lsm_tree::compaction::Leveled;
use lsm_tree::{AbstractTree, AnyTree};

use crate::strategy::{StrategyOptions, TABLE_BYTES_MIN};

/// The other levels may hold one such part of what the last one does.
const UPPER_SHARE: u64 = 8;

/// A step keeps its input until it ends, so a small level is cut into about so many files.
const LAST_LEVEL_TABLES: u64 = 32;
const UPPER_LEVEL_TABLES: u64 = 16;

/// The sizes of a tree's levels.
pub(crate) struct Levels {
    options: StrategyOptions,
    first_tables: u8,
    first_runs: usize,
    first_bytes: u64,
    middle_bytes: u64,
    penultimate_bytes: u64,
    last_bytes: u64,
    is_first_due: bool,
    has_excess: bool,
}

impl Levels {
    pub(crate) fn of(tree: &AnyTree, options: StrategyOptions) -> Self {
        let version = tree.current_version();
        let sizes = Vec::from_iter(version.iter_levels().map(|level| level.size()));
        let [first_bytes, ref middle @ .., penultimate_bytes, last_bytes] = sizes[..] else {
            unreachable!("a tree has seven levels")
        };
        Self {
            options,
            first_tables: u8::try_from(version.l0().table_count()).unwrap_or(u8::MAX),
            first_runs: version.l0().run_count(),
            first_bytes,
            middle_bytes: middle.iter().sum(),
            penultimate_bytes,
            last_bytes,
            is_first_due: options.is_first_level_due(tree),
            has_excess: options.excess_bytes(tree) > 0,
        }
    }

    /// Strategies to try in turn, until one does something.
    pub(crate) fn strategies(&self) -> impl Iterator<Item = Leveled> {
        let usual = || self.options.strategy();
        let is_top_heavy = self.first_bytes + self.middle_bytes + self.penultimate_bytes
            > self.last_bytes / UPPER_SHARE;
        let steps = [
            self.is_first_due
                .then(|| self.merge_first_level().unwrap_or_else(usual)),
            self.has_excess.then(usual),
            self.push_down().filter(|_| is_top_heavy),
            self.merge_first_level().filter(|_| is_top_heavy),
        ];
        steps.into_iter().flatten()
    }

    /// Where files of the last level are cut.
    pub(crate) fn last_level_table_bytes(&self) -> u64 {
        let bytes = self.last_bytes.max(self.first_bytes) / LAST_LEVEL_TABLES;
        bytes.clamp(TABLE_BYTES_MIN, self.options.table_bytes)
    }

    /// Merges the first level into narrow files above the last. `None` if the usual files are narrow enough, or if a single
    /// run would only be moved.
    fn merge_first_level(&self) -> Option<Leveled> {
        let threshold = self.first_tables.min(self.options.first_level_tables);
        // A level may hold the threshold times the file size. Beyond that, it would go first.
        let table_bytes = ((self.first_bytes + self.penultimate_bytes) / UPPER_LEVEL_TABLES)
            .max(self.penultimate_bytes.div_ceil(threshold.max(1).into()))
            .max(TABLE_BYTES_MIN);
        (self.first_runs > 1 && self.middle_bytes == 0 && table_bytes < self.options.table_bytes)
            .then(|| leveled(threshold, table_bytes))
    }

    /// Moves a few files down a level. With a threshold of zero every level is too large, and the lowest goes first.
    fn push_down(&self) -> Option<Leveled> {
        (self.middle_bytes + self.penultimate_bytes > 0)
            .then(|| leveled(0, self.last_level_table_bytes()))
    }
}

fn leveled(first_level_tables: u8, table_bytes: u64) -> Leveled {
    Leveled::default()
        .with_l0_threshold(first_level_tables)
        .with_table_target_size(table_bytes)
}
