//! The new files of a step, which keeps time windows apart so that they can still expire as whole files.
//!
//! The merge of a key goes to the window that had its newest version.

use std::sync::Arc;

use backend::Error;

use super::claims::Area;
use crate::output::Output;
use crate::state::State;
use crate::strategy::{Strategy, ids};
use crate::table::{Kind, Purpose};
use crate::version::{RunId, Version, VirtualSstable};

/// A step writes at most so many files side by side. Beyond that, neighbouring windows become one.
const WINDOWS_MAX: usize = 64;

/// The oldest run of each time window in an area, in ascending order. There is at least one.
pub(super) fn oldest_runs(strategy: &Strategy<'_>, version: &Version, area: &Area) -> Vec<RunId> {
    let segments = strategy.segments(version.group_of(&area.keys.start));
    let (oldest, later) = (*area.runs.start(), segments.into_iter().rev());
    let later = later.map(|runs| *ids(runs).start());
    let later = later.filter(|id| *id > oldest && area.runs.contains(id));
    let all = Vec::from_iter(std::iter::once(oldest).chain(later));
    let step = all.len().div_ceil(WINDOWS_MAX);
    all.into_iter().step_by(step).collect()
}

struct Window {
    run: RunId,
    sequence: u64,
    output: Output,
}

/// The windows of a step, the oldest first. It must outlive the install, as an [`Output`] must.
#[derive(Default)]
pub(super) struct Outputs {
    windows: Vec<Window>,
    file_bytes: u64,
}

impl Outputs {
    /// Prepares for the SSTables of some runs. `is_last` says that nothing older has their keys.
    pub(super) fn begin(
        &mut self,
        state: &Arc<State>,
        oldest_runs: &[RunId],
        inputs: &[(RunId, Vec<VirtualSstable>)],
        is_last: bool,
    ) {
        self.file_bytes = state.sizes.file_bytes;
        for (position, &run) in oldest_runs.iter().enumerate() {
            let end = oldest_runs.get(position + 1).copied().unwrap_or(RunId::MAX);
            let from = |first: RunId| {
                let runs = inputs
                    .iter()
                    .filter(move |(id, _)| (first..end).contains(id));
                runs.flat_map(|(_, sstables)| sstables)
            };
            // The flag of a last run also says that its puts hide nothing. It costs the whole keys in the filters.
            let has_puts = from(run).any(|it| it.physical.table.descriptor().count(Kind::PUT) > 0);
            let mut output = Output::new(state, Purpose::Compaction);
            output.set_last_run(is_last && (position == 0 || has_puts));
            self.windows.push(Window {
                run,
                sequence: from(0).map(|it| it.sequence).max().unwrap_or(0),
                output,
            });
        }
    }

    /// The output for a key whose newest version is in the run `run`.
    #[inline]
    pub(super) fn of(&mut self, run: RunId) -> Result<&mut Output, Error> {
        let has_several = self.windows.len() > 1;
        let Some(window) = self.windows.iter_mut().rfind(|it| it.run <= run) else {
            unreachable!("the first window begins with the oldest run");
        };
        // Such a step is long enough to fill a file for each window.
        if has_several && window.output.file_bytes() > self.file_bytes {
            window.output.end_file()?;
        }
        Ok(&mut window.output)
    }

    /// About how long all files are.
    #[inline]
    pub(super) fn total_bytes(&self) -> u64 {
        self.windows.iter().map(|it| it.output.total_bytes()).sum()
    }

    /// Makes all files durable, and returns their SSTables with the runs that they belong to.
    pub(super) fn finish(&mut self) -> Result<Vec<(RunId, VirtualSstable)>, Error> {
        let mut written = Vec::new();
        for window in &mut self.windows {
            let sstables = window.output.finish()?.iter().cloned();
            written.extend(sstables.map(|it| (window.run, it.with_sequence(window.sequence))));
        }
        Ok(written)
    }
}
