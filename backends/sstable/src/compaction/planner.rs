//! Chooses the next work, and looks at few groups to do so.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use backend::CompactionStrategy;
use bytes::Bytes;

use super::claims::{Area, Claim};
use super::dead_files::DeadFiles;
use super::discards::Discards;
use super::expiry;
use super::groups::{self, Join};
use super::jobs::{Job, Jobs, Reason, Scene, Step};
use super::plain_files::PlainFiles;
use super::scheduled::Scheduled;
use crate::key_range::KeyRange;
use crate::salvage;
use crate::state::Changed;
use crate::strategy::{Strategy, ids};
use crate::version::{Group, RunId, Version, VirtualSstable};

/// A call that finds nothing else sweeps this many groups, or this part of all if that is more.
const SWEEP_MIN: usize = 256;
const SWEEP_SHARE: usize = 12;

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
    Discards,
    Expiry,
    UrgentDeadFiles,
    ChangedGroups,
    Scheduled,
    DeadFiles,
    Sweep,
    PlainFiles,
}

/// The groups that have a merge due come first, and among them those with the most runs.
type Priority = Reverse<(bool, u64)>;

/// What is remembered between calls.
#[derive(Default)]
pub(super) struct Planner {
    pub(super) jobs: Jobs,
    pub(super) scheduled: Scheduled,
    /// The stages whose last work has failed. They come last, so that the others go on.
    failing: Vec<Stage>,
    /// The groups whose ratings are outdated, because their options or their surroundings changed.
    pub(super) misrated: Vec<Bytes>,
    dead_files: DeadFiles,
    plain_files: PlainFiles,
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
        let start = &group.range.start;
        let priority = Reverse((group.rating.backlog_bytes > 0, group.rating.runs));
        self.dequeue(start);
        self.queued.insert(start.clone(), priority);
        self.queue.insert((priority, start.clone()));
    }

    pub(super) fn dequeue(&mut self, start: &Bytes) {
        if let Some(priority) = self.queued.remove(start) {
            self.queue.remove(&(priority, start.clone()));
        }
    }

    pub(super) fn choose<'c>(
        &mut self,
        scene: &Scene<'_, 'c>,
        discards: &Discards,
        is_frugal: bool,
    ) -> Option<(Stage, Work<'c>)> {
        let mut stages = [
            Stage::Damage,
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
        let are_urgent = DeadFiles::are_urgent(scene);
        let is_ready = scene.state.hooks.are_ranges_ready();
        let chosen = stages.into_iter().find_map(|stage| {
            let work = match stage {
                Stage::ChangedGroups | Stage::Scheduled | Stage::Sweep | Stage::PlainFiles
                    if !is_ready =>
                {
                    None
                }
                Stage::Damage => claim_damaged(scene),
                Stage::Discards => match discards.unremoved(scene.version) {
                    ranges if !ranges.is_empty() => Some(Work::Discard(ranges)),
                    _ => discards.next_step(scene, &self.jobs).map(Work::Step),
                },
                // Every call looks at one group, since a busy node never gets to the sweep.
                Stage::Expiry => expire(scene, next_group(scene.version, &mut self.expiry_from)),
                Stage::UrgentDeadFiles if !are_urgent => None,
                Stage::DeadFiles if are_urgent => None,
                Stage::UrgentDeadFiles | Stage::DeadFiles => self
                    .dead_files
                    .next_step(scene, &self.jobs, is_frugal)
                    .map(Work::Step),
                Stage::ChangedGroups => self.review_changed(scene),
                Stage::Scheduled => self
                    .scheduled
                    .next_step(scene, &mut self.jobs)
                    .map(Work::Step),
                Stage::Sweep => self.sweep(scene),
                Stage::PlainFiles => self
                    .plain_files
                    .next_step(scene, &self.jobs)
                    .map(Work::Step),
            };
            Some((stage, work?))
        });
        if chosen.is_none() {
            self.failing.clear();
            self.jobs.unreadable.clear();
            self.forget_windows(scene.version);
        }
        chosen
    }

    pub(super) fn note_outcome(&mut self, stage: Stage, is_ok: bool) {
        self.failing.retain(|it| *it != stage);
        // A group whose work has failed leaves the queue instead.
        if !is_ok && stage != Stage::ChangedGroups {
            self.failing.push(stage);
        }
    }

    fn review_changed<'c>(&mut self, scene: &Scene<'_, 'c>) -> Option<Work<'c>> {
        while let Some((_, start)) = self.queue.pop_first() {
            self.queued.remove(&start);
            if let Some(work) = self.review(scene, scene.version.group_of(&start)) {
                return Some(work);
            }
        }
        None
    }

    /// Looks at the next groups in turn, for what time or other options have made due.
    fn sweep<'c>(&mut self, scene: &Scene<'_, 'c>) -> Option<Work<'c>> {
        let groups = scene.version.group_count();
        (0..groups.min(SWEEP_MIN.max(groups / SWEEP_SHARE))).find_map(|_| {
            let group = next_group(scene.version, &mut self.sweep_from);
            self.review(scene, group)
        })
    }

    /// Finds work in one group. It is queued again if it has a step, so that others can take more.
    fn review<'c>(&mut self, scene: &Scene<'_, 'c>, group: &Group) -> Option<Work<'c>> {
        let usual = Strategy::new(&scene.state.hooks, scene.state.sizes, scene.version);
        if usual.rate(group) != group.rating {
            self.misrated.push(group.range.start.clone());
        }
        if let Some(work) = expire(scene, group) {
            return Some(work);
        }
        // If a read fails, the merges report it or salvage the SSTable.
        if let Ok(Some(key)) = groups::split_key(scene.state, scene.version, group) {
            return Some(Work::Split(key));
        }
        if let Some(step) = self.next_step(scene, group) {
            self.enqueue(group);
            return Some(Work::Step(step));
        }
        let join = Join::around(scene, &self.jobs, group)?;
        let claim = scene.claim(&Area::all_runs(join.range.clone()), 0)?;
        Some(Work::Join(claim, join))
    }

    fn next_step<'c>(&mut self, scene: &Scene<'_, 'c>, group: &Group) -> Option<Step<'c>> {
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
        let is_allowed = || {
            scene.strategy.option(group) != CompactionStrategy::Disabled
                && scene.strategy.segments(group).len() == 1
        };
        let is_due = scene.strategy.is_worth_compacting(group) && is_allowed();
        if is_due {
            return self.jobs.begin(scene, &job(&group.runs, Reason::Garbage));
        }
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
            let step = self.jobs.begin(scene, &job(runs, Reason::Garbage))?;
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

fn expire<'c>(scene: &Scene<'_, 'c>, group: &Group) -> Option<Work<'c>> {
    let expired = expiry::claim(scene, group);
    (!expired.is_empty()).then_some(Work::Expire(expired))
}

fn claim_damaged<'c>(scene: &Scene<'_, 'c>) -> Option<Work<'c>> {
    let damaged = salvage::damaged(scene.state, scene.version).into_iter();
    let mut fitting = damaged.filter(|(_, sstable)| sstable.bytes <= scene.room.loan_bytes);
    fitting.find_map(|(run, sstable)| {
        let claim = scene.claim_sstable(run, &sstable, sstable.bytes)?;
        Some(Work::Salvage(claim, run, sstable))
    })
}
