//! Encrypts the files that were written without a keyring, by rewriting their SSTables (C45).

use super::claims::Area;
use super::jobs::{Job, Jobs, Reason, Scene, Step};
use super::step::Limit;

/// A call tries so many files. On a full disk none may fit, and each try asks the file system.
const TRIES_MAX: usize = 64;

/// The progress of the rewrite, which takes the files in turn.
#[derive(Default)]
pub(super) struct PlainFiles {
    /// The number of the file that was tried last.
    last: u64,
}

impl PlainFiles {
    /// The next step. It stays with one file until that is free, so it needs little space.
    pub(super) fn next_step<'c>(&mut self, scene: &Scene<'_, 'c>, jobs: &Jobs) -> Option<Step<'c>> {
        let (version, last) = (scene.version, self.last);
        if scene.state.files.cache.keyring.is_none() || version.totals().plain_files == 0 {
            return None;
        }
        let numbers = || {
            let plain = version.files().filter(|used| used.is_plain);
            plain.map(|used| used.file.number)
        };
        let later = numbers().skip_while(|number| *number < last);
        let earlier = numbers().take_while(|number| *number < last);
        let mut step = later.chain(earlier).take(TRIES_MAX).find_map(|number| {
            self.last = number;
            version
                .sstables_of_file(number)
                .find_map(|(_, run, sstable)| {
                    let (area, reason) = (Area::of_sstable(run, sstable), Reason::Plain);
                    jobs.first_step(scene, &Job { area, reason }).0
                })
        })?;
        if let Limit::CutAt(bytes) = step.limit {
            step.limit = Limit::CopyUpTo(bytes);
        }
        Some(step)
    }
}
