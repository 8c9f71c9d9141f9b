//! Merges that are under way, and the choice of their next steps.
//!
//! They live only in memory. Each step leaves a valid version, so after a restart the strategy just
//! chooses again.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::claims::{Area, Claim, Claims, Held};
use super::outputs::oldest_runs;
use super::piece::{Action, Piece};
use super::room::{Request, Room};
use super::step::Limit;
use crate::key_range::KeyRange;
use crate::sizes::RUNS_LIMIT;
use crate::state::State;
use crate::strategy::Strategy;
use crate::version::{RunId, Version, VirtualSstable};

/// From this many runs on, a merge is worth its space even if a checkpoint keeps its inputs.
const URGENT_RUNS: u64 = RUNS_LIMIT / 4;

/// A step that keeps time windows apart is longer by their number, up to this one, so that its files are not tiny.
const STEP_FILES_MAX: usize = 16;

/// At most this many refusals are remembered.
const REFUSALS_MAX: usize = 4096;

/// What one call of `compact` chooses from. The version is newer than the list of claims, so it has
/// the install of each step that is not in that list.
pub(super) struct Scene<'s, 'c> {
    pub(super) state: &'s State,
    pub(super) claims: &'c Claims,
    pub(super) running: Vec<Held>,
    pub(super) version: &'s Version,
    pub(super) strategy: Strategy<'s>,
    pub(super) room: Room,
}

impl<'c> Scene<'_, 'c> {
    pub(super) fn is_free(&self, area: &Area) -> bool {
        !self.running.iter().any(|it| it.area.overlaps(area))
    }

    /// About how many bytes a step in an area writes.
    fn step_bytes(&self, area: &Area) -> u64 {
        let windows = oldest_runs(&self.strategy, self.version, area).len();
        let file_bytes = self
            .state
            .sizes
            .step_bytes(self.version.totals().live_bytes);
        file_bytes.saturating_mul(windows.min(STEP_FILES_MAX) as u64)
    }

    pub(super) fn claim(&self, area: &Area, bytes: u64) -> Option<Claim<'c>> {
        self.is_free(area)
            .then(|| self.claims.try_claim(area.clone(), bytes))?
    }

    /// Claims one SSTable as it is. A discard or a major compaction takes no planner's lock, and so
    /// may have replaced it since this version was loaded.
    pub(super) fn claim_sstable(
        &self,
        run: RunId,
        sstable: &VirtualSstable,
        bytes: u64,
    ) -> Option<Claim<'c>> {
        let claim = self.claim(&Area::of_sstable(run, sstable), bytes)?;
        has_sstable(&*self.state.version().ok()?, run, sstable).then_some(claim)
    }
}

/// Whether a run still has an SSTable of an earlier version, with the same bounds.
pub(super) fn has_sstable(version: &Version, run: RunId, sstable: &VirtualSstable) -> bool {
    let mut runs = version.group_of(&sstable.start).runs.iter();
    let current = runs
        .find(|it| it.id == run)
        .and_then(|it| it.find(&sstable.start));
    current.is_some_and(|it| {
        Arc::ptr_eq(&it.physical, &sstable.physical) && it.range() == sstable.range()
    })
}

/// Why an area is merged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    /// It has too many runs.
    Runs,
    /// It has much garbage, or some that slows reads or is past its deadline.
    Garbage,
    /// Its files have dead bytes.
    DeadBytes,
    /// A rewrite was scheduled.
    Scheduled,
    /// Its files are in the clear although there is a keyring.
    Plain,
}

impl Reason {
    /// Whether it is a reason to rewrite all that lives in a file.
    pub(super) fn frees_files(self) -> bool {
        matches!(self, Self::DeadBytes | Self::Plain)
    }
}

/// The part of a merge that no step has taken yet.
#[derive(Clone, Debug)]
pub(super) struct Job {
    pub(super) area: Area,
    pub(super) reason: Reason,
}

/// A claimed part of a job.
pub(super) struct Step<'c> {
    pub(super) job: Job,
    pub(super) claim: Claim<'c>,
    pub(super) limit: Limit,
    /// The loan that was to be had when it was chosen.
    pub(super) loan_bytes: u64,
}

/// The jobs of an engine.
#[derive(Default)]
pub(super) struct Jobs {
    pub(super) open: Vec<Job>,
    /// The areas whose steps have outgrown a loan, with the loan that was to be had.
    refusals: Vec<(Area, u64)>,
    /// The files that steps have failed to read. They are left out until nothing else is due, so
    /// that the other runs are still merged.
    pub(super) unreadable: BTreeSet<u64>,
}

impl Jobs {
    /// Opens a job if a step of it can begin now, and returns that step.
    pub(super) fn begin<'c>(&mut self, scene: &Scene<'_, 'c>, job: &Job) -> Option<Step<'c>> {
        let (step, rest) = self.first_step(scene, job);
        self.open
            .extend(rest.into_iter().filter(|_| step.is_some()));
        step
    }

    /// The next step of an open job that `is_wanted`.
    pub(super) fn resume<'c>(
        &mut self,
        scene: &Scene<'_, 'c>,
        is_wanted: impl Fn(&Job) -> bool,
    ) -> Option<Step<'c>> {
        let mut position = 0;
        while let Some(job) = self.open.get(position) {
            if !is_wanted(job) {
                position += 1;
                continue;
            }
            let (step, rest) = self.first_step(scene, job);
            let count = rest.len();
            self.open.splice(position..=position, rest);
            position += count;
            if step.is_some() {
                return step;
            }
        }
        None
    }

    /// Claims the first piece of a job that is free and fits. Also returns what is left to do.
    pub(super) fn first_step<'c>(
        &self,
        scene: &Scene<'_, 'c>,
        job: &Job,
    ) -> (Option<Step<'c>>, Vec<Job>) {
        let part = |keys| Job {
            area: job.area.with_keys(keys),
            reason: job.reason,
        };
        let target_bytes = scene.step_bytes(&job.area).min(scene.room.loan_bytes);
        let may_move = job.reason == Reason::Runs;
        let mut left: Vec<Job> = Vec::new();
        let mut rest = Some(job.area.keys.clone());
        while let Some(keys) = rest {
            let area = job.area.with_keys(keys);
            let piece = Piece::first(scene.version, &area, target_bytes, may_move);
            rest = area.keys.after(&piece.area.keys);
            if piece.action == Action::Nothing {
                continue;
            }
            if let Some(step) = self.claim(scene, &piece, part(piece.area.keys.clone())) {
                left.extend(rest.map(part));
                return (Some(step), left);
            }
            let KeyRange { start, end } = piece.area.keys;
            match left.last_mut() {
                Some(last) if last.area.keys.end.as_ref() == Some(&start) => {
                    last.area.keys.end = end
                }
                Some(_) | None => left.push(part(KeyRange { start, end })),
            }
        }
        (None, left)
    }

    fn claim<'c>(&self, scene: &Scene<'_, 'c>, piece: &Piece<'_>, job: Job) -> Option<Step<'c>> {
        let is_unusable = |it: &&VirtualSstable| {
            it.physical.table.damage().is_some()
                || self.unreadable.contains(&it.physical.file.number)
        };
        if piece.inputs.iter().any(is_unusable) || !scene.is_free(&job.area) {
            return None;
        }
        let loan_bytes = scene.room.loan_bytes;
        let (limit, bytes) = if piece.action == Action::Move {
            (Limit::Move, 0)
        } else {
            let is_refused = self.refusals.iter().any(|(area, tried)| {
                (area.runs == job.area.runs || *area.runs.end() == RunId::MAX)
                    && area.overlaps(&job.area)
                    && loan_bytes <= tried.saturating_add(tried / 4)
            });
            let runs = scene.version.group_of(&job.area.keys.start).rating.runs;
            let request = Request {
                step_bytes: scene.step_bytes(&job.area),
                may_borrow: !is_refused,
                frees_files: job.reason.frees_files(),
                is_urgent: job.reason == Reason::Runs && runs >= URGENT_RUNS,
            };
            scene.room.fit(scene.state, scene.version, piece, request)?
        };
        let claim = scene.claim(&job.area, bytes)?;
        Some(Step {
            job,
            claim,
            limit,
            loan_bytes,
        })
    }

    /// Keeps an area from borrowing again until clearly more is to be had.
    pub(super) fn refuse(&mut self, area: Area, loan_bytes: u64) {
        if self.refusals.len() >= REFUSALS_MAX {
            // Forgetting the oldest alone could let the same steps fail in turn for ever.
            let most = self.refusals.drain(..).map(|(_, tried)| tried).max();
            let all = Area::all_runs(KeyRange::default());
            self.refusals.push((all, most.unwrap_or(loan_bytes)));
        }
        self.refusals.push((area, loan_bytes));
    }

    pub(super) fn forget_refusals(&mut self) {
        self.refusals.clear();
    }
}
