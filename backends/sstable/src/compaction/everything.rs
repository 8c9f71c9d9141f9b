//! A major compaction on the caller's thread (C22), one group after another.

use std::sync::Arc;

use backend::{Error, Progress};

use super::claims::{Area, Claim, Claims};
use super::piece::{Action, Piece};
use super::step::{self, Limit, Outcome};
use crate::key_range::KeyRange;
use crate::salvage;
use crate::state::State;
use crate::strategy::{Strategy, ids};

/// Rewrites all groups. It waits for the steps that are running in each.
pub(super) fn compact(state: &Arc<State>, claims: &Claims) -> Result<Progress, Error> {
    let mut progress = Progress::Idle;
    let mut rest = Some(KeyRange::default());
    while let Some(range) = &rest {
        let keys = range.intersection(&state.version()?.group_of(&range.start).range);
        let claim = claims.wait_for(Area::all_runs(keys.clone()));
        match compact_group(state, &claim, &keys, &mut progress) {
            Ok(Some(done)) => rest = range.after(&done),
            Ok(None) => {}
            // The next round salvages the SSTable that this one has found to be damaged.
            Err(Error::Corrupt { .. }) if salvage::is_due(state, &Area::all_runs(keys)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(progress)
}

/// Rewrites the first group of the claimed keys, and returns its keys; `None` if it must begin again.
fn compact_group(
    state: &Arc<State>,
    claim: &Claim<'_>,
    keys: &KeyRange,
    progress: &mut Progress,
) -> Result<Option<KeyRange>, Error> {
    let version = state.version()?;
    let mut damaged = salvage::damaged(state, &version).into_iter();
    if let Some((run, mut sstable)) = damaged.find(|(_, it)| keys.intersects(&it.range())) {
        drop((version, damaged));
        let claimed = keys.intersection(&sstable.range());
        (sstable.start, sstable.end) = (claimed.start, claimed.end.unwrap_or_default());
        add(progress, salvage::salvage(state, claim, run, sstable)?);
        return Ok(None);
    }
    let group = version.group_of(&keys.start);
    let keys = keys.intersection(&group.range);
    let strategy = Strategy::new(&state.hooks, state.sizes, &version);
    let merges = Vec::from_iter(strategy.major_merges(group).into_iter().map(ids));
    // The runs that are flushed meanwhile may be merged beside it.
    let runs = 0..=version.next_run() - 1;
    claim.narrow(Area {
        keys: keys.clone(),
        runs,
    });
    drop(version);
    for runs in merges {
        let all = Area {
            keys: keys.clone(),
            runs,
        };
        let mut rest = Some(keys.clone());
        while let Some(range) = rest {
            let version = state.version()?;
            let file_bytes = state.sizes.step_bytes(version.totals().live_bytes);
            let piece = Piece::first(&version, &all.with_keys(range.clone()), file_bytes, false);
            let limit = Limit::CutAt(piece.cut_bytes(file_bytes));
            let Piece { area, action, .. } = piece;
            drop(version);
            rest = range.after(&area.keys);
            if action == Action::Nothing {
                continue;
            }
            match step::run(state, claim, &area, limit)? {
                Outcome::Done {
                    progress: more,
                    rest: cut,
                } => {
                    add(progress, more);
                    rest = cut
                        .map(|cut| KeyRange {
                            end: range.end,
                            ..cut
                        })
                        .or(rest);
                }
                Outcome::TooLarge | Outcome::Outdated => return Ok(None),
            }
        }
    }
    Ok(Some(keys))
}

fn add(sum: &mut Progress, more: Progress) {
    let bytes = |progress| match progress {
        Progress::Idle => (0, 0),
        Progress::Worked {
            read_bytes,
            written_bytes,
        } => (read_bytes, written_bytes),
    };
    let (before, more) = (bytes(*sum), bytes(more));
    *sum = Progress::Worked {
        read_bytes: before.0 + more.0,
        written_bytes: before.1 + more.1,
    };
}
