//! One call's search for work. It reads SSTables only while it does not hold the planner's lock, and
//! takes that lock anew for each group, so a slow disk or a long sweep holds up no other thread.

use backend::{DiskBudget, Error};
use parking_lot::Mutex;

use super::claims::Claims;
use super::dead_files::DeadFiles;
use super::discards::Discards;
use super::expiry;
use super::groups::{self, Join};
use super::jobs::{Reason, Scene, Step};
use super::planner::{Planner, Stage, Work};
use super::room::Room;
use crate::salvage;
use crate::state::State;
use crate::strategy::Strategy;
use crate::version::Group;

/// A call that finds nothing else sweeps this many groups, or this part of all if that is more.
const SWEEP_MIN: usize = 256;
const SWEEP_SHARE: usize = 12;

/// What a call chooses with. Its methods find nothing once the engine is closed.
pub(super) struct Choice<'s, 'c> {
    pub(super) state: &'s State,
    pub(super) planner: &'s Mutex<Planner>,
    pub(super) claims: &'c Claims,
    pub(super) discards: &'s Discards,
    pub(super) budget: Option<&'s dyn DiskBudget>,
    pub(super) is_frugal: bool,
}

impl<'c> Choice<'_, 'c> {
    pub(super) fn choose(&self) -> Result<Option<(Stage, Work<'c>)>, Error> {
        let stages = {
            let mut planner = self.planner.lock();
            let changed = self.state.take_changed();
            planner.note(&*self.state.version()?, changed);
            planner.stages()
        };
        let mut stages = stages.into_iter();
        let chosen = stages.find_map(|stage| Some((stage, self.find(stage)?)));
        if chosen.is_none() {
            let mut planner = self.planner.lock();
            planner.note_idle(&*self.state.version()?);
        }
        Ok(chosen)
    }

    fn find(&self, stage: Stage) -> Option<Work<'c>> {
        match stage {
            Stage::CrowdedGroups
            | Stage::ChangedGroups
            | Stage::Scheduled
            | Stage::Sweep
            | Stage::PlainFiles
                if !self.state.hooks.are_ranges_ready() =>
            {
                None
            }
            Stage::Damage => self.plan(|_, scene| claim_damaged(scene)),
            Stage::CrowdedGroups | Stage::ChangedGroups => {
                let only_crowded = stage == Stage::CrowdedGroups;
                std::iter::from_fn(|| self.planner.lock().next_changed(only_crowded))
                    .find_map(|start| self.review(&start))
            }
            Stage::Discards => self.discard(),
            // Every call looks at one group, since a busy node never gets to the sweep.
            Stage::Expiry => self.look(|scene| {
                let group = self.planner.lock().next_to_expire(scene.version);
                expire(scene, group)
            }),
            Stage::UrgentDeadFiles | Stage::DeadFiles => self.step(|planner, scene| {
                let is_turn = DeadFiles::are_urgent(scene) == (stage == Stage::UrgentDeadFiles);
                let (files, jobs) = (&mut planner.dead_files, &planner.jobs);
                is_turn.then(|| files.next_step(scene, jobs, self.is_frugal))?
            }),
            Stage::Scheduled => {
                self.step(|planner, scene| planner.scheduled.next_step(scene, &mut planner.jobs))
            }
            Stage::Sweep => self.sweep(),
            Stage::PlainFiles => {
                self.step(|planner, scene| planner.plain_files.next_step(scene, &planner.jobs))
            }
        }
    }

    /// Shows `find` the present scene. Without the planner's lock, it may be outdated at once.
    fn look<R>(&self, find: impl FnOnce(&Scene<'_, 'c>) -> Option<R>) -> Option<R> {
        let (state, running) = (self.state, self.claims.list());
        let version = state.version().ok()?;
        let strategy = Strategy::new(&state.hooks, state.sizes, &version);
        find(&Scene {
            state,
            claims: self.claims,
            room: Room::new(self.budget, &running),
            running,
            version: &version,
            strategy: if self.is_frugal {
                strategy.frugal()
            } else {
                strategy
            },
        })
    }

    /// As [`Self::look`], under the planner's lock. `find` must not read SSTables.
    fn plan<R>(&self, find: impl FnOnce(&mut Planner, &Scene<'_, 'c>) -> Option<R>) -> Option<R> {
        let mut planner = self.planner.lock();
        self.look(|scene| find(&mut planner, scene))
    }

    /// As [`Self::plan`], for a step.
    fn step(
        &self,
        find: impl FnOnce(&mut Planner, &Scene<'_, 'c>) -> Option<Step<'c>>,
    ) -> Option<Work<'c>> {
        self.plan(|planner, scene| {
            let step = find(planner, scene)?;
            if step.job.reason == Reason::Scheduled {
                planner.scheduled.running.push(step.job.area.clone());
            }
            Some(Work::Step(step))
        })
    }

    fn discard(&self) -> Option<Work<'c>> {
        let ranges = self.discards.unremoved(&*self.state.version().ok()?);
        if !ranges.is_empty() {
            return Some(Work::Discard(ranges));
        }
        self.discards.find_shared(self.state, |shared| {
            self.step(|planner, scene| shared.first_step(scene, &planner.jobs))
        })
    }

    /// Looks at the next groups in turn, for what time or other options have made due.
    fn sweep(&self) -> Option<Work<'c>> {
        let groups = self.state.version().ok()?.group_count();
        (0..groups.min(SWEEP_MIN.max(groups / SWEEP_SHARE))).find_map(|_| {
            let version = self.state.version().ok()?;
            let group = self.planner.lock().next_to_sweep(&version);
            self.review(&group.range.start)
        })
    }

    /// Finds work in the group of a key. It is queued again if it has a step, so that others can take more.
    fn review(&self, key: &[u8]) -> Option<Work<'c>> {
        self.look(|scene| {
            let (state, group) = (scene.state, scene.version.group_of(key));
            let usual = Strategy::new(&state.hooks, state.sizes, scene.version);
            if usual.rate(group) != group.rating {
                self.planner.lock().misrated.push(group.range.start.clone());
            }
            if let Some(work) = expire(scene, group) {
                return Some(work);
            }
            // If a read fails, the merges report it or salvage the SSTable.
            if let Ok(Some(key)) = groups::split_key(state, scene.version, group) {
                return Some(Work::Split(key));
            }
            let step = self.step(|planner, scene| {
                let group = scene.version.group_of(key);
                let step = planner.next_step(scene, group)?;
                planner.enqueue(group);
                Some(step)
            });
            step.or_else(|| {
                let join = Join::around(scene, group)?;
                let claim = self.plan(|planner, scene| join.claim(scene, &planner.jobs))?;
                Some(Work::Join(claim, join))
            })
        })
    }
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
