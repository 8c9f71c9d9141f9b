//! Where the tables of a tree lie, and which of them a step replaces.

use std::ops::Range;

use lsm_tree::{AbstractTree, AnyTree, Table};

/// The files of a tree at one moment, in the order in which reads visit them.
pub(super) struct Layout {
    /// The number of the tree's version.
    pub(super) version: u64,
    /// Each run with its level.
    pub(super) runs: Vec<(u8, Vec<Table>)>,
}

impl Layout {
    pub(super) fn of(tree: &AnyTree) -> Self {
        let (version, mut runs) = (tree.current_version(), Vec::new());
        for (number, level) in (0..).zip(version.iter_levels()) {
            runs.extend(level.iter().map(|run| (number, run.to_vec())));
        }
        Self {
            version: version.id(),
            runs,
        }
    }

    /// Each table with the index of its run.
    pub(super) fn tables(&self) -> impl DoubleEndedIterator<Item = (usize, &Table)> {
        let runs = self.runs.iter().enumerate();
        runs.flat_map(|(run, (_, tables))| tables.iter().map(move |table| (run, table)))
    }
}

/// What a step replaces: one table, or all tables of neighbouring runs.
pub(super) struct Input {
    pub(super) runs: Range<usize>,
    pub(super) tables: Vec<Table>,
}

impl Input {
    pub(super) fn single(run: usize, table: &Table) -> Self {
        Self {
            runs: run..run + 1,
            tables: vec![table.clone()],
        }
    }
}
