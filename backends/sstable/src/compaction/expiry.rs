//! Drops expired SSTables without reading them.

use backend::{Error, OverlappingSstables, Sstable};

use super::claims::{Area, Claim};
use super::jobs::Scene;
use crate::state::State;
use crate::table::Kind;
use crate::version::{Group, RunId, VirtualSstable};

/// Claims the expired SSTables of a group, from the oldest run on.
pub(super) fn claim<'c>(scene: &Scene<'_, 'c>, group: &Group) -> Vec<(Area, Claim<'c>)> {
    let Some(hooks) = &scene.state.hooks.properties else {
        return Vec::new();
    };
    let mut expired = Vec::new();
    for (position, run) in group.runs.iter().enumerate().rev() {
        for sstable in &run.sstables {
            let mut overlapping = Overlapping {
                state: scene.state,
                run: run.id,
                sstable,
            };
            if !hooks.is_expired(sstable.summary(), &mut overlapping) {
                continue;
            }
            let area = Area::of_sstable(run.id, sstable);
            let descriptor = sstable.physical.table.descriptor();
            let mut older = group.runs.iter().skip(position + 1);
            let may_hide = descriptor.count(Kind::OPERAND) < descriptor.entries()
                && older.any(|run| !run.within(&area.keys).is_empty());
            let mut losses = scene.strategy.losses_of(group);
            if !may_hide && !losses.any(|loss| area.keys.overlaps(&loss.start, Some(&loss.end))) {
                let claim = scene.claim_sstable(run.id, sstable, 0);
                expired.extend(claim.map(|claim| (area, claim)));
            }
        }
    }
    expired
}

/// Removes SSTables that [`claim`] has found.
pub(super) fn remove(state: &State, found: &[(Area, Claim<'_>)]) -> Result<u64, Error> {
    state.install(|change| {
        // A salvage may have come between, and the lost entries need this SSTable's tombstones.
        let losses = change.version().losses().to_vec();
        let meets_loss = |area: &Area| {
            let mut losses = losses.iter();
            losses.any(|loss| area.keys.overlaps(&loss.start, Some(&loss.end)))
        };
        let valid = found
            .iter()
            .filter(|(area, claim)| !claim.is_cancelled() && !meets_loss(area));
        Ok(valid
            .map(|(area, _)| change.remove(&area.keys, area.runs.clone()))
            .sum())
    })
}

/// The SSTables that overlap one at the time of each question.
struct Overlapping<'a> {
    state: &'a State,
    run: RunId,
    sstable: &'a VirtualSstable,
}

impl OverlappingSstables for Overlapping<'_> {
    fn any(&mut self, matches: &mut dyn FnMut(Sstable<'_>) -> bool) -> bool {
        let Ok(version) = self.state.version() else {
            return true;
        };
        let (start, end) = (&self.sstable.start, Some(&*self.sstable.end));
        let runs = version.groups_in(start, end).flat_map(|group| &group.runs);
        let others = runs.filter(|run| run.id != self.run);
        others
            .flat_map(|run| run.overlapping(start, end))
            .any(|it| matches(it.summary()))
    }
}
