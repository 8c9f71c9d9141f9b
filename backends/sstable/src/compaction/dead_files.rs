//! Frees files that are mostly dead, by rewriting the SSTables that still live in them.

use std::collections::BTreeSet;

use super::claims::Area;
use super::jobs::{Job, Jobs, Reason, Scene, Step};
use super::room::REMNANT_SHARE;
use crate::version::{FileUse, Version};

/// Dead bytes may stay until they reach this part of the living ones. Most are in the files of
/// flushes, whose other SSTables are about to be merged anyway.
const TOLERATED_SHARE: u64 = 8;

/// A remnant is worth a step of its own if its file has this part of the usual size.
const WORTHWHILE_SHARE: u64 = 64;

/// The files of which at least a quarter is dead.
#[derive(Default)]
pub(super) struct DeadFiles(BTreeSet<u64>);

impl DeadFiles {
    pub(super) fn note(&mut self, version: &Version, changed: BTreeSet<u64>) {
        let is_dead = |used: &FileUse| used.dead_bytes() >= used.file.bytes.div_ceil(4);
        let changed = changed.into_iter();
        self.0
            .extend(changed.filter(|number| version.file(*number).is_some_and(is_dead)));
    }

    /// Whether they take so much space that they should go before runs are merged.
    pub(super) fn are_urgent(scene: &Scene<'_, '_>) -> bool {
        let totals = scene.version.totals();
        scene.room.is_short || totals.disk_bytes / 2 > totals.live_bytes
    }

    /// The next step for the file with the smallest living share.
    pub(super) fn next_step<'c>(
        &mut self,
        scene: &Scene<'_, 'c>,
        jobs: &Jobs,
        is_frugal: bool,
    ) -> Option<Step<'c>> {
        let (version, file_bytes) = (scene.version, scene.state.sizes.file_bytes);
        self.0.retain(|number| version.file(*number).is_some());
        let totals = version.totals();
        let dead_bytes = totals.disk_bytes.saturating_sub(totals.live_bytes);
        let are_many = is_frugal || dead_bytes > totals.live_bytes / TOLERATED_SHARE;
        let is_tight = scene.room.is_short && scene.room.spare_bytes / 2 < file_bytes;
        let is_due = |used: &&FileUse| {
            let (live, all) = (used.live_bytes, used.file.bytes);
            is_tight
                || are_many && live <= all / 3
                || all >= file_bytes / WORTHWHILE_SHARE
                    && (live <= all / REMNANT_SHARE || is_left_by_a_split(version, used))
        };
        let files = self.0.iter().filter_map(|number| version.file(*number));
        let mut due = Vec::from_iter(files.filter(is_due));
        due.sort_by_key(|used| {
            u128::from(used.live_bytes) * 1024 / u128::from(used.file.bytes.max(1))
        });
        let sstables = due
            .iter()
            .flat_map(|used| version.sstables_of_file(used.file.number));
        let mut areas = sstables.map(|(_, run, sstable)| Area::of_sstable(run, sstable));
        areas.find_map(|area| {
            // An open merge is about to replace it, unless that waits for this space.
            let is_awaited = !is_tight && jobs.open.iter().any(|job| job.area.overlaps(&area));
            let reason = Reason::DeadBytes;
            (!is_awaited).then(|| jobs.first_step(scene, &Job { area, reason }).0)?
        })
    }
}

/// Whether a file lives on for a group that a split has cut off, and for which its dead bytes are too many to tolerate.
///
/// A small table beside a large one may never be merged. It would keep old rows of the large one, and be rewritten after its DROP.
fn is_left_by_a_split(version: &Version, used: &FileUse) -> bool {
    let mut sstables = version.sstables_of_file(used.file.number);
    // A split leaves a part on either side of the large table. Finding the many SSTables of a flush would walk all groups.
    used.sstables <= 2
        && sstables.any(|(group, _, sstable)| {
            let written = sstable.physical.table.descriptor();
            let is_cut_off =
                written.first_key < group.range.start || !group.range.ends_after(&written.last_key);
            is_cut_off && used.dead_bytes() > group.bytes() / TOLERATED_SHARE
        })
}
