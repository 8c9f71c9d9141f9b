//! Files grow with the data, because the tree's time to choose and install a step grows with the square of their number.
//!
//! The levelled strategy derives the sizes of its levels from that of its files. Large files would make the first levels so
//! large that each merge of a few flushes rewrote gigabytes. So only a step between lower levels gets them, with options that
//! leave those levels their sizes.

use lsm_tree::compaction::Leveled;
use lsm_tree::{AbstractTree, AnyTree};

use crate::strategy::{LEVEL_RATIO, StrategyOptions};

/// Files are at most so many times their usual size. A node's reserve must have room to rewrite one on a full disk.
const GROWTH_MAX: u64 = 128;

/// A step makes files at most so many times as large as those of its level. The strategy tries all sets of neighbours up to a
/// multiple of that size, which would take long among many small files.
const STEP_GROWTH_MAX: u64 = 4;

/// A level that is full has at least so many files, so that a step takes only a part of it.
const LEVEL_TABLES_MIN: u64 = 8;

impl StrategyOptions {
    /// Where the files of the lowest levels are cut.
    pub(crate) fn grown_table_bytes(self, tree: &AnyTree) -> u64 {
        let version = tree.current_version();
        let bytes: u64 = version.iter_levels().map(|level| level.size()).sum();
        (bytes / self.tables_wanted).clamp(self.table_bytes, self.table_bytes * GROWTH_MAX)
    }

    /// The strategy for the next step. It chooses the same level as [`strategy`](Self::strategy).
    pub(crate) fn next_strategy(self, tree: &AnyTree) -> Leveled {
        let Some(bytes) = self.bytes_of_next_output(tree) else {
            return self.strategy();
        };
        let ratio = LEVEL_RATIO as f32;
        let first_ratio = ratio * self.table_bytes as f32 / bytes as f32;
        self.strategy()
            .with_table_target_size(bytes)
            .with_level_ratio_policy(vec![first_ratio, ratio])
    }

    /// The size of the files that the next step is to write, if it starts below the second level and they are to grow.
    fn bytes_of_next_output(self, tree: &AnyTree) -> Option<u64> {
        let version = tree.current_version();
        let threshold = u64::from(self.first_level_tables);
        let limits = std::iter::successors(Some(self.table_bytes * threshold), |bytes| {
            bytes.checked_mul(LEVEL_RATIO)
        });
        let lower = version.iter_levels().skip(1);
        let levels = Vec::from_iter(lower.skip_while(|level| level.is_empty()).zip(limits));
        // The strategy then adds a level, unless all seven are in use, and that raises the limits of the others.
        if levels.len() + 1 < version.level_count()
            && levels.iter().all(|(level, limit)| level.size() > *limit)
        {
            return None;
        }
        let pairs = levels.iter().zip(levels.iter().skip(1)).enumerate();
        let scored = pairs.map(|(depth, ((level, limit), next))| {
            (level.size() as f64 / *limit as f64, depth, next)
        });
        let (score, depth, (next, next_limit)) = scored.max_by(|a, b| a.0.total_cmp(&b.0))?;
        let first_score = version.l0().table_count() as f64 / threshold as f64;
        if depth == 0 || score <= first_score.max(1.0) {
            return None;
        }
        let mean_bytes = next.size() / next.table_count().max(1) as u64;
        let bytes = self
            .grown_table_bytes(tree)
            .min(mean_bytes * STEP_GROWTH_MAX)
            .min(next_limit / LEVEL_TABLES_MIN);
        (bytes > self.table_bytes).then_some(bytes)
    }
}
