//! Compaction for low space amplification: newer data reaches the last level early, a narrow key range at a time.
//!
//! The tree takes no strategy of ours, so each step is the levelled strategy with options that leave it one choice.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use backend::Error;
use lsm_tree::compaction::Leveled;
use lsm_tree::{AbstractTree, AnyTree};

use crate::opener::OpenTree;
use crate::state::LsmState;
use crate::strategy::{StrategyOptions, TABLE_BYTES_MIN};

/// When the other levels hold one such part of what the last one does, a pass merges the level above into it.
const UPPER_SHARE: u64 = 8;

/// Flushes may refill that level for ever, so a pass ends when it has read all data so many times.
const PASS_FACTOR: u64 = 2;

/// A step keeps its input until it ends, so a small level is cut into about so many files.
const LAST_LEVEL_TABLES: u64 = 32;
const UPPER_LEVEL_TABLES: u64 = 16;

/// The sizes of a tree's levels.
pub(crate) struct Levels {
    options: StrategyOptions,
    /// The strategy of an ordinary step.
    usual: Leveled,
    grown_table_bytes: u64,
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
            usual: options.next_strategy(tree),
            grown_table_bytes: options.grown_table_bytes(tree),
            // Only compared with a threshold that is a `u8` too.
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

    fn upper_bytes(&self) -> u64 {
        self.first_bytes + self.middle_bytes + self.penultimate_bytes
    }

    /// Where files of the last level are cut.
    pub(crate) fn last_level_table_bytes(&self) -> u64 {
        let bytes = (self.upper_bytes() + self.last_bytes) / LAST_LEVEL_TABLES;
        bytes.clamp(TABLE_BYTES_MIN, self.grown_table_bytes)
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

    /// Merges a few files into the last level. With a threshold of zero every level is too large, and the lowest goes first.
    fn merge_into_last_level(&self) -> Option<Leveled> {
        (self.penultimate_bytes > 0).then(|| leveled(0, self.last_level_table_bytes()))
    }
}

impl LsmState {
    /// One step; whether it did anything. The caller holds `maintenance`.
    pub(crate) fn minimize_space(&self, open: &OpenTree, levels: &Levels) -> Result<bool, Error> {
        let step = |strategy: Option<Leveled>| match strategy {
            Some(strategy) => self.run_strategy(open, Arc::new(strategy)),
            None => Ok(false),
        };
        let usual = || levels.usual.clone();
        let first = || levels.merge_first_level().unwrap_or_else(usual);
        if step(levels.is_first_due.then(first))? || step(levels.has_excess.then(usual))? {
            return Ok(true);
        }
        // The cheapest merge comes first, so only a whole pass reaches the old end of a wide partition.
        let is_top_heavy = levels.upper_bytes() > levels.last_bytes / UPPER_SHARE;
        let pass_bytes = match self.pass_bytes_left.swap(0, Ordering::Relaxed) {
            0 if is_top_heavy => PASS_FACTOR * (levels.upper_bytes() + levels.last_bytes),
            left => left,
        };
        let before = self.view()?;
        if step(levels.merge_into_last_level().filter(|_| pass_bytes > 0))? {
            let is_over = open
                .tree()
                .is_none_or(|tree| Levels::of(tree, levels.options).penultimate_bytes == 0);
            let left = pass_bytes.saturating_sub(before.bytes_missing_in(&*self.view()?));
            self.pass_bytes_left
                .store(if is_over { 0 } else { left }, Ordering::Relaxed);
            return Ok(true);
        }
        drop(before);
        step(levels.merge_first_level().filter(|_| is_top_heavy))
    }
}

fn leveled(first_level_tables: u8, table_bytes: u64) -> Leveled {
    Leveled::default()
        .with_l0_threshold(first_level_tables)
        .with_table_target_size(table_bytes)
}
