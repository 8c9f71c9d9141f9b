//! All maintenance of a database: merges, splits and joins of groups, discards, expiry and salvage.
//!
//! A call of `compact` claims its work under the planner's lock, and does it without a
//! lock. A large merge goes in steps over key ranges of about one file. Each step is installed by
//! itself, with the inputs narrowed to what is left, so it needs little free space.

mod block_copy;
mod choice;
pub(crate) mod claims;
mod cut;
mod dead_files;
mod discards;
mod everything;
mod expiry;
mod garbage;
mod groups;
mod hidden;
mod inputs;
mod jobs;
mod others;
mod outputs;
mod piece;
mod plain_files;
mod planner;
mod room;
mod scheduled;
mod step;
mod suggested;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use backend::{CompactionGoal, DiskBudget, Error, Progress, Reclaimed};
use parking_lot::Mutex;

use self::choice::Choice;
use self::claims::{Area, Claim, Claims};
use self::discards::Discards;
use self::jobs::{Job, Reason, Step};
use self::planner::{Planner, Stage, Work};
use self::step::{EDITED, Limit, Outcome};
use crate::key_range::KeyRange;
use crate::salvage;
use crate::state::State;

/// The maintenance of one engine. Any number of threads may call it at once.
#[derive(Default)]
pub(crate) struct Compactor {
    /// No SSTable is read under this lock.
    planner: Mutex<Planner>,
    claims: Claims,
    discards: Discards,
    minimizes_space: AtomicBool,
}

impl Compactor {
    pub(crate) fn compact(
        &self,
        state: &Arc<State>,
        goal: CompactionGoal,
    ) -> Result<Progress, Error> {
        match goal {
            CompactionGoal::Due => self.work(state, None),
            CompactionGoal::Everything => {
                let discarded = self.discards.unremoved(&*state.version()?);
                discards::remove(state, &self.claims, &discarded)?;
                let progress = everything::compact(state, &self.claims)?;
                self.discards.forget_finished(state);
                Ok(progress)
            }
        }
    }

    pub(crate) fn compact_within(
        &self,
        state: &Arc<State>,
        budget: &dyn DiskBudget,
    ) -> Result<Progress, Error> {
        self.work(state, Some(budget))
    }

    pub(crate) fn discard_range(
        &self,
        state: &Arc<State>,
        start: &[u8],
        end: Option<&[u8]>,
    ) -> Result<Reclaimed, Error> {
        self.discards
            .add(state, &self.claims, KeyRange::new(start, end))
    }

    /// Cancels the steps in a range, and lets none begin there while the claim lives.
    pub(crate) fn seize(&self, range: &KeyRange) -> Claim<'_> {
        self.claims.seize(Area::all_runs(range.clone()))
    }

    pub(crate) fn pending_discards(&self) -> u64 {
        self.discards.count()
    }

    pub(crate) fn schedule_rewrite(&self) {
        let mut planner = self.planner.lock();
        planner
            .jobs
            .open
            .retain(|job| job.reason != Reason::Scheduled);
        planner.jobs.forget_refusals();
        planner.scheduled.unopened = vec![KeyRange::default()];
    }

    pub(crate) fn rewrite_backlog_bytes(&self, state: &State) -> Option<u64> {
        let planner = self.planner.lock();
        Some(
            planner
                .scheduled
                .backlog_bytes(&*state.version().ok()?, &planner.jobs),
        )
    }

    pub(crate) fn minimize_space_amplification(&self, is_enabled: bool) -> bool {
        self.minimizes_space.store(is_enabled, Ordering::Relaxed);
        is_enabled
    }

    fn work(&self, state: &Arc<State>, budget: Option<&dyn DiskBudget>) -> Result<Progress, Error> {
        state.rate_once_ready()?;
        state.roll_manifest_over();
        suggested::open_jobs(state, &self.claims, &self.planner)?;
        let mut chosen = self.choose(state, budget)?;
        if chosen.is_none() && self.measure(state)? {
            chosen = self.choose(state, budget)?;
            if chosen.is_none() && self.measure(state)? {
                return Ok(EDITED);
            }
        }
        let Some((stage, work)) = chosen else {
            return Ok(Progress::Idle);
        };
        if let Some(budget) = budget {
            budget.borrow(match &work {
                Work::Step(Step {
                    limit: Limit::Whole(bytes),
                    ..
                }) => *bytes,
                Work::Salvage(_, _, sstable) => sstable.bytes,
                Work::Step(_)
                | Work::Discard(_)
                | Work::Expire(_)
                | Work::Split(_)
                | Work::Join(..) => 0,
            });
        }
        let result = match work {
            Work::Step(step) => self.run(state, step),
            Work::Salvage(claim, run, sstable) => salvage::salvage(state, &claim, run, sstable),
            Work::Discard(ranges) => discards::remove(state, &self.claims, &ranges).map(freed),
            Work::Expire(expired) => expiry::remove(state, &expired).map(freed),
            Work::Split(key) => state.install(|change| {
                change.split(&key);
                Ok(EDITED)
            }),
            Work::Join(_claim, join) => join.install(state).map(|()| EDITED),
        };
        self.planner.lock().note_outcome(stage, result.is_ok());
        result
    }

    fn choose(
        &self,
        state: &State,
        budget: Option<&dyn DiskBudget>,
    ) -> Result<Option<(Stage, Work<'_>)>, Error> {
        let is_short = budget.is_some_and(DiskBudget::is_short);
        let choice = Choice {
            state,
            planner: &self.planner,
            claims: &self.claims,
            discards: &self.discards,
            budget,
            is_frugal: is_short || self.minimizes_space.load(Ordering::Relaxed),
        };
        let chosen = choice.choose()?;
        let misrated = std::mem::take(&mut self.planner.lock().misrated);
        if !misrated.is_empty() {
            // It writes nothing. If it fails with another install, the next sweep repeats it.
            _ = state.install(|change| {
                misrated.iter().for_each(|start| change.touch(start));
                Ok(())
            });
        }
        Ok(chosen)
    }

    /// Measures the hidden bytes of some groups that wait for it, and returns whether there were any.
    fn measure(&self, state: &State) -> Result<bool, Error> {
        let version = state.version()?;
        let groups = self.planner.lock().measurements.take_wanted(&version);
        drop(version);
        for group in &groups {
            let measurement = hidden::measure(&state.hooks, group);
            let mut planner = self.planner.lock();
            planner.measurements.insert(measurement);
            planner.enqueue(group);
        }
        Ok(!groups.is_empty())
    }

    /// Runs a step, and gives what is left of it back to the planner before its claim ends.
    fn run(&self, state: &Arc<State>, step: Step<'_>) -> Result<Progress, Error> {
        let Job { area, reason } = step.job;
        let outcome = match step::run(state, &step.claim, &area, step.limit) {
            // The next step salvages the SSTable, so the caller has no reason to pause.
            Err(Error::Corrupt { .. }) if salvage::is_due(state, &area) => Ok(Outcome::Outdated),
            outcome => outcome,
        };
        if reason == Reason::Garbage {
            suggested::forget(state, &area.keys);
        }
        let unreadable = outcome
            .is_err()
            .then(|| step::unreadable_files(state, &area));
        let mut planner = self.planner.lock();
        planner
            .jobs
            .unreadable
            .extend(unreadable.unwrap_or_default());
        if reason == Reason::Scheduled {
            planner.scheduled.running.retain(|it| *it != area);
            if !matches!(outcome, Ok(Outcome::Done { .. })) {
                planner.scheduled.unopened.push(area.keys.clone());
            }
        }
        if !matches!(outcome, Ok(Outcome::Done { .. }))
            && let Ok(version) = state.version()
        {
            planner.forget_rewrite(&version, &area);
        }
        let progress = outcome.map(|outcome| match outcome {
            Outcome::Done { progress, rest } => {
                let area = rest.map(|keys| area.with_keys(keys));
                // The rest of a file is found again.
                let area = area.filter(|_| !reason.frees_files());
                planner
                    .jobs
                    .open
                    .extend(area.map(|area| Job { area, reason }));
                progress
            }
            Outcome::TooLarge => {
                planner.jobs.refuse(area.clone(), step.loan_bytes);
                EDITED
            }
            Outcome::Outdated => EDITED,
        });
        drop(step.claim);
        // Another call may have found all work in these groups taken. A failed step waits for the sweep.
        if let Ok(version) = state.version() {
            for group in version.groups_in(&area.keys.start, area.keys.end.as_deref()) {
                match progress {
                    Ok(_) => planner.enqueue(group),
                    Err(_) => planner.dequeue(&group.range.start),
                }
            }
        }
        progress
    }
}

fn freed(read_bytes: u64) -> Progress {
    let written_bytes = 0;
    Progress::Worked {
        read_bytes,
        written_bytes,
    }
}
