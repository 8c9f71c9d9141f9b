//! Opens merges for the key ranges in which reads have passed many dead entries.
//!
//! Such a merge has all runs but only that range, so it costs about as much as one of those reads.

use backend::CompactionStrategy;
use backend::Error;
use parking_lot::Mutex;

use super::claims::{Area, Claims};
use super::jobs::{Job, Reason};
use super::planner::Planner;
use crate::key_range::KeyRange;
use crate::state::State;
use crate::strategy::{Strategy, ids};

/// With so many merges for garbage open, suggestions are dropped. Reads make them again.
const OPEN_JOBS_MAX: usize = 256;

pub(super) fn open_jobs(
    state: &State,
    claims: &Claims,
    planner: &Mutex<Planner>,
) -> Result<(), Error> {
    let suggested = (state.context()?.suggestions).take(|_| true);
    if suggested.is_empty() || !state.hooks.are_ranges_ready() {
        return Ok(());
    }
    let mut planner = planner.lock();
    let (running, version) = (claims.list(), state.version()?);
    let strategy = Strategy::new(&state.hooks, state.sizes, &version);
    for suggestion in suggested {
        let (start, end) = (&suggestion.keys.start, Some(&suggestion.keys.end[..]));
        for group in version.groups_in(start, end) {
            if group.runs.is_empty()
                || strategy.losses_of(group).next().is_some()
                || strategy.option(group) == CompactionStrategy::Disabled
            {
                continue;
            }
            let keys = KeyRange::new(start, end).intersection(&group.range);
            let (runs, reason) = (ids(&group.runs), Reason::Garbage);
            let open = &planner.jobs.open;
            let mut busy =
                (open.iter().map(|it| &it.area)).chain(running.iter().map(|it| &it.area));
            // A merge into the last run removes the dead entries anyway.
            let is_taken =
                busy.any(|it| it.keys.intersects(&keys) && it.runs.contains(runs.start()));
            if !is_taken && open.iter().filter(|it| it.reason == reason).count() < OPEN_JOBS_MAX {
                let area = Area { keys, runs };
                planner.jobs.open.push(Job { area, reason });
                planner.enqueue(group);
            }
        }
    }
    Ok(())
}

/// Drops what reads have suggested while a step was merging these keys.
pub(super) fn forget(state: &State, keys: &KeyRange) {
    if let Ok(context) = state.context() {
        (context.suggestions).take(|it| keys.overlaps(&it.keys.start, Some(&it.keys.end)));
    }
}
