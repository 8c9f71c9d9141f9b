//! What the calls of `compact` remember, so that each looks at few groups, and the next merge of a group.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::claims::{Area, Claim};
use super::dead_files::DeadFiles;
use super::garbage;
use super::groups::Join;
use super::hidden::Measurements;
use super::jobs::{Job, Jobs, Reason, Scene, Step};
use super::plain_files::PlainFiles;
use super::scheduled::Scheduled;
use crate::key_range::KeyRange;
use crate::state::Changed;
use crate::strategy::ids;
use crate::version::{Group, RunId, Version, VirtualSstable};

/// An overdue window is rewritten again only if the last time has freed one such part of it, or an older one has gone.
const WINDOW_GAIN_SHARE: u64 = 64;

/// What a call of `compact` does.
pub(super) enum Work<'c> {
    Step(Step<'c>),
    Salvage(Claim<'c>, RunId, VirtualSstable),
    Discard(Vec<KeyRange>),
    Expire(Vec<(Area, Claim<'c>)>),
    Split(Vec<u8>),
    Join(Claim<'c>, Join),
}

/// Where work is looked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    Damage,
    CrowdedGroups,
    Discards,
    Expiry,
    UrgentDeadFiles,
    ChangedGroups,
    Scheduled,
    DeadFiles,
    Sweep,
    PlainFiles,
}

/// Crowded groups come first, then the others that have a merge due, and among each those with the most runs.
type Priority = Reverse<(bool, bool, u64)>;

/// What is remembered between calls.
#[derive(Default)]
pub(super) struct Planner {
    pub(super) jobs: Jobs,
    pub(super) scheduled: Scheduled,
    pub(super) measurements: Measurements,
    /// The stages whose last work has failed. They come last, so that the others go on.
    failing: Vec<Stage>,
    /// The groups whose ratings are outdated, because their options or their surroundings changed.
    pub(super) misrated: Vec<Bytes>,
    pub(super) dead_files: DeadFiles,
    pub(super) plain_files: PlainFiles,
    /// The groups to look at, by the keys that they began with.
    queue: BTreeSet<(Priority, Bytes)>,
    queued: BTreeMap<Bytes, Priority>,
    sweep_from: Bytes,
    expiry_from: Bytes,
    /// For a window, by its group and its oldest run: its bytes and the group's oldest run before its last rewrite.
    rewritten_windows: BTreeMap<(Bytes, RunId), (u64, RunId)>,
}

impl Planner {
    pub(super) fn note(&mut self, version: &Version, changed: Changed) {
        self.dead_files.note(version, changed.files);
        for key in changed.groups {
            self.enqueue(version.group_of(&key));
        }
    }

    pub(super) fn enqueue(&mut self, group: &Group) {
        let (start, rating) = (&group.range.start, group.rating);
        let priority = Reverse((rating.is_crowded, rating.backlog_bytes > 0, rating.runs));
        self.dequeue(start);
        self.queued.insert(start.clone(), priority);
        self.queue.insert((priority, start.clone()));
    }

    pub(super) fn dequeue(&mut self, start: &Bytes) {
        if let Some(priority) = self.queued.remove(start) {
            self.queue.remove(&(priority, start.clone()));
        }
    }

    /// The stages in the order in which a call tries them.
    pub(super) fn stages(&self) -> impl IntoIterator<Item = Stage> + use<> {
        let mut stages = [
            Stage::Damage,
            Stage::CrowdedGroups,
            Stage::Discards,
            Stage::Expiry,
            Stage::UrgentDeadFiles,
            Stage::ChangedGroups,
            Stage::Scheduled,
            Stage::DeadFiles,
            Stage::Sweep,
            Stage::PlainFiles,
        ];
        stages.sort_by_key(|stage| self.failing.iter().position(|it| it == stage));
        stages
    }

    /// Notes that a call has found no work.
    pub(super) fn note_idle(&mut self, version: &Version) {
        self.failing.clear();
        self.jobs.unreadable.clear();
        self.forget_windows(version);
    }

    pub(super) fn note_outcome(&mut self, stage: Stage, is_ok: bool) {
        self.failing.retain(|it| *it != stage);
        // A group whose work has failed leaves the queue instead.
        if !is_ok && !matches!(stage, Stage::CrowdedGroups | Stage::ChangedGroups) {
            self.failing.push(stage);
        }
    }

    /// Takes the first group from the queue, and returns the key that it began with.
    pub(super) fn next_changed(&mut self, only_crowded: bool) -> Option<Bytes> {
        let (Reverse((is_crowded, ..)), start) = self.queue.first()?.clone();
        (is_crowded || !only_crowded).then(|| {
            self.dequeue(&start);
            start
        })
    }

    pub(super) fn next_to_expire<'v>(&mut self, version: &'v Version) -> &'v Group {
        next_group(version, &mut self.expiry_from)
    }

    pub(super) fn next_to_sweep<'v>(&mut self, version: &'v Version) -> &'v Group {
        next_group(version, &mut self.sweep_from)
    }

    pub(super) fn next_step<'c>(
        &mut self,
        scene: &Scene<'_, 'c>,
        group: &Group,
    ) -> Option<Step<'c>> {
        let is_here = |area: &&Area| area.keys.intersects(&group.range);
        let open = self.jobs.open.iter().map(|job| &job.area);
        let areas = open.chain(scene.running.iter().map(|held| &held.area));
        let mut busy = Vec::from_iter(areas.filter(is_here).map(|area| area.runs.clone()));
        let is_idle = busy.is_empty();
        let job = |runs, reason| {
            let (keys, runs) = (group.range.clone(), ids(runs));
            Job {
                area: Area { keys, runs },
                reason,
            }
        };
        // Another merge would give the garbage a new SSTable, and so put off its deadline.
        let overdue = is_idle.then(|| garbage::past_deadline(scene, group));
        if let Some(step) = overdue
            .flatten()
            .and_then(|job| self.jobs.begin(scene, &job))
        {
            return Some(step);
        }
        // New merges are among newer and smaller runs, so they go before those that are open.
        loop {
            let is_busy = |id| busy.iter().any(|runs| runs.contains(&id));
            let Some(runs) = scene.strategy.merges(group, is_busy).into_iter().next() else {
                break;
            };
            if let Some(step) = self.jobs.begin(scene, &job(runs, Reason::Runs)) {
                return Some(step);
            }
            // It does not fit the disk, but a merge without its oldest run may.
            let oldest = *ids(runs).start();
            busy.push(oldest..=oldest);
        }
        if !is_idle {
            return self.jobs.resume(scene, |job| is_here(&&job.area));
        }
        if let Some(step) = self.rewrite_window(scene, group) {
            return Some(step);
        }
        let worthwhile = garbage::worthwhile(scene, group, &mut self.measurements);
        if let Some(job) = worthwhile {
            return self.jobs.begin(scene, &job);
        }
        self.jobs.begin(scene, &garbage::in_old_file(scene, group)?)
    }

    /// Rewrites a time window by itself, if much of it should have expired as whole files by now.
    fn rewrite_window<'c>(&mut self, scene: &Scene<'_, 'c>, group: &Group) -> Option<Step<'c>> {
        let mut overdue = scene.strategy.overdue_windows(group).into_iter();
        overdue.find_map(|runs| {
            let window = (group.range.start.clone(), *ids(runs).start());
            let bytes = runs.iter().map(|run| run.bytes).sum();
            let oldest = *ids(&group.runs).start();
            // Rows of older windows can keep tombstones, which the hooks cannot foresee.
            if let Some(&(bytes_then, oldest_then)) = self.rewritten_windows.get(&window)
                && oldest == oldest_then
                && bytes >= bytes_then - bytes_then / WINDOW_GAIN_SHARE
            {
                return None;
            }
            let (keys, runs, reason) = (group.range.clone(), ids(runs), Reason::Garbage);
            let area = Area { keys, runs };
            let step = self.jobs.begin(scene, &Job { area, reason })?;
            self.rewritten_windows.insert(window, (bytes, oldest));
            Some(step)
        })
    }

    /// Notes that a step has not been installed, so that its window may be rewritten again.
    pub(super) fn forget_rewrite(&mut self, version: &Version, area: &Area) {
        let start = version.group_of(&area.keys.start).range.start.clone();
        self.rewritten_windows.remove(&(start, *area.runs.start()));
    }

    /// Forgets the rewritten windows that are gone.
    fn forget_windows(&mut self, version: &Version) {
        self.rewritten_windows.retain(|(start, id), _| {
            let group = version.group_of(start);
            group.range.start == start && group.runs.iter().any(|run| run.id == *id)
        });
    }
}

/// The group at a cursor, which moves on and wraps around.
fn next_group<'v>(version: &'v Version, cursor: &mut Bytes) -> &'v Group {
    let group = version.group_of(cursor);
    *cursor = group.range.end.clone().unwrap_or_default();
    group
}
