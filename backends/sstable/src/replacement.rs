//! The install of an import, which replaces a range by its files in one manifest record (C42).

use std::sync::Arc;

use backend::Error;

use crate::compaction::Compactor;
use crate::key_range::KeyRange;
use crate::output::Output;
use crate::state::State;
use crate::version::VirtualSstable;

/// The durable files of an import. Dropping it retires them, unless they were installed.
pub(crate) struct Replacement {
    pub(crate) compactor: Arc<Compactor>,
    pub(crate) range: KeyRange,
    pub(crate) files: Output,
    /// For each SSTable of the files, how many runs were older than its own.
    pub(crate) runs: Vec<usize>,
}

impl Replacement {
    /// Installs the files, and the SSTables of an ingest as the newest run.
    pub(crate) fn install(&self, state: &State, newest: &[VirtualSstable]) -> Result<(), Error> {
        let _claim = self.compactor.seize(&self.range);
        state.install_and_keep_files(|change| {
            let mut losses = change.version().losses().iter();
            if let Some(loss) = losses.find(|it| self.range.overlaps(&it.start, Some(&it.end))) {
                return Err(loss.error());
            }
            // Nothing else is left in the range, so any numbers would do. Those of the group, from
            // its oldest run on, keep it from having more runs with each import, and merging them.
            let runs = &change.version().group_of(&self.range.start).runs;
            let existing = runs.iter().rev().map(|run| run.id);
            let count = self.runs.iter().max().map_or(0, |newest| newest + 1);
            let numbers = Vec::from_iter(existing.chain(change.version().next_run()..).take(count));
            change.remove(&self.range, ..);
            for (sstable, run) in self.files.sstables().iter().zip(&self.runs) {
                let Some(number) = numbers.get(*run) else {
                    unreachable!("each run has a number");
                };
                change.add(*number, sstable);
            }
            let run = change.version().next_run();
            newest.iter().for_each(|sstable| change.add(run, sstable));
            Ok(())
        })
    }
}
