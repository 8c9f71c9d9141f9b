//! Carries out one step of a merge: it replaces an area by its merge, in the oldest run of each of its time windows.

use std::sync::Arc;

use backend::{Error, Gc, Progress};
use bytes::Bytes;

use super::block_copy;
use super::claims::{Area, Claim};
use super::cut::Cut;
use super::inputs::Inputs;
use super::others::{OthersOfKey, Surroundings};
use super::outputs::{Outputs, oldest_runs};
use crate::key_range::KeyRange;
use crate::state::State;
use crate::strategy::Strategy;
use crate::table::Kind;
use crate::version::{RunId, Version, VirtualSstable};

/// The progress of a step that changes only the manifest.
pub(crate) const EDITED: Progress = Progress::Worked {
    read_bytes: 0,
    written_bytes: 0,
};

/// How much a step writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Limit {
    /// It moves SSTables that overlap no other.
    Move,
    /// It ends at the first key after this many bytes.
    CutAt(u64),
    /// The same for one run that only has to lose discarded keys or to be encrypted, so its blocks may stay as they are.
    CopyUpTo(u64),
    /// It is given up beyond this many bytes, since only the whole step frees its inputs.
    Whole(u64),
}

/// How a step has ended.
#[derive(Debug)]
pub(super) enum Outcome {
    /// It is installed, up to the keys `rest` that it has not reached.
    Done {
        progress: Progress,
        rest: Option<KeyRange>,
    },
    /// It has outgrown [`Limit::Whole`].
    TooLarge,
    /// A discard, an import or damage has come between.
    Outdated,
}

pub(super) fn run(
    state: &Arc<State>,
    claim: &Claim<'_>,
    area: &Area,
    limit: Limit,
) -> Result<Outcome, Error> {
    // It is dropped last, and then removes the files of the inputs.
    let mut outputs = Outputs::default();
    let version = state.version()?;
    let (oldest, newest) = (*area.runs.start(), *area.runs.end());
    let losses = version.losses().iter();
    let mut losses = losses
        .filter(|it| area.keys.overlaps(&it.start, Some(&it.end)))
        .peekable();
    let has_losses = losses.peek().is_some();
    if losses.any(|loss| (oldest..newest).contains(&loss.run)) {
        return Ok(Outcome::Outdated);
    }
    let groups = version.groups_in(&area.keys.start, area.keys.end.as_deref());
    let mut older = groups
        .flat_map(|group| &group.runs)
        .filter(|run| run.id < oldest);
    let is_last = !has_losses && older.all(|run| run.within(&area.keys).is_empty());
    let runs = sstables_of(&version, area);
    let windows = oldest_runs(
        &Strategy::new(&state.hooks, state.sizes, &version),
        &version,
        area,
    );
    drop((older, losses));
    drop(version);
    let (sstables, cut) = if limit == Limit::Move {
        let sstables = Vec::from_iter(runs.into_iter().flat_map(|(_, sstables)| sstables));
        if !are_disjoint(&sstables) {
            return Ok(Outcome::Outdated);
        }
        (
            Vec::from_iter(sstables.into_iter().map(|it| (oldest, it))),
            None,
        )
    } else {
        outputs.begin(state, &windows, &runs, is_last);
        let cut = if let (Limit::CopyUpTo(bytes), [(run, sstables)]) = (limit, runs.as_slice())
            && block_copy::is_worthwhile(sstables, bytes)
        {
            let cut = block_copy::copy(
                sstables,
                Cut::new(state, claim, bytes, true),
                outputs.of(*run)?,
            )?;
            // They would keep their files from being removed after the install.
            drop(runs);
            cut
        } else {
            let inputs = Inputs::new(runs, state.hooks.merge.clone(), &state.long_blocks)?;
            merge(state, claim, area, is_last, limit, inputs, &mut outputs)?
        };
        if claim.is_cancelled() {
            return Ok(Outcome::Outdated);
        }
        if cut.is_some() && matches!(limit, Limit::Whole(_)) {
            return Ok(Outcome::TooLarge);
        }
        (outputs.finish()?, cut)
    };
    let bytes: u64 = sstables.iter().map(|(_, it)| it.bytes).sum();
    if matches!(limit, Limit::Whole(max) if bytes > max) {
        return Ok(Outcome::TooLarge);
    }
    let done = KeyRange {
        start: area.keys.start.clone(),
        end: cut.clone().or_else(|| area.keys.end.clone()),
    };
    state.install(|change| {
        if claim.is_cancelled() {
            return Ok(Outcome::Outdated);
        }
        let read_bytes = change.remove(&done, area.runs.clone());
        sstables
            .iter()
            .for_each(|(run, sstable)| change.add(*run, sstable));
        let progress = match limit {
            Limit::Move => EDITED,
            Limit::CutAt(_) | Limit::CopyUpTo(_) | Limit::Whole(_) => Progress::Worked {
                read_bytes,
                written_bytes: bytes,
            },
        };
        let end = area.keys.end.clone();
        let rest = cut.clone().map(|start| KeyRange { start, end });
        Ok(Outcome::Done { progress, rest })
    })
}

/// The SSTables of each run in an area, with their bounds narrowed to it but not their sizes.
fn sstables_of(version: &Version, area: &Area) -> Vec<(RunId, Vec<VirtualSstable>)> {
    let mut runs = std::collections::BTreeMap::<_, Vec<_>>::new();
    let groups = version.groups_in(&area.keys.start, area.keys.end.as_deref());
    let all_runs = groups.flat_map(|group| &group.runs);
    for run in all_runs.filter(|run| area.runs.contains(&run.id)) {
        for sstable in run.within(&area.keys) {
            let keys = area.keys.intersection(&sstable.range());
            runs.entry(run.id).or_default().push(VirtualSstable {
                start: keys.start,
                end: keys.end.unwrap_or_default(),
                ..sstable.clone()
            });
        }
    }
    runs.into_iter().collect()
}

/// The files of an area in which the first read fails.
pub(super) fn unreadable_files(state: &State, area: &Area) -> Vec<u64> {
    let runs = state.version().map(|version| sstables_of(&version, area));
    let sstables = runs
        .unwrap_or_default()
        .into_iter()
        .flat_map(|(_, sstables)| sstables);
    let failing = sstables.filter(|it| {
        it.physical
            .table
            .sequential_cursor()
            .seek(&it.start)
            .is_err()
    });
    failing.map(|it| it.physical.file.number).collect()
}

fn are_disjoint(sstables: &[VirtualSstable]) -> bool {
    let mut sorted = Vec::from_iter(sstables);
    sorted.sort_by_key(|it| &it.start);
    sorted
        .iter()
        .zip(sorted.iter().skip(1))
        .all(|(lower, upper)| lower.end <= upper.start)
}

/// Writes what the hooks leave of the inputs, and returns the first key that it has not reached.
fn merge(
    state: &State,
    claim: &Claim<'_>,
    area: &Area,
    is_last: bool,
    limit: Limit,
    mut inputs: Inputs<'_>,
    outputs: &mut Outputs,
) -> Result<Option<Bytes>, Error> {
    let bytes_max = match limit {
        Limit::CutAt(bytes) | Limit::CopyUpTo(bytes) | Limit::Whole(bytes) => bytes,
        Limit::Move => unreachable!("a move writes nothing"),
    };
    let mut cut = Cut::new(state, claim, bytes_max, !matches!(limit, Limit::Whole(_)));
    let mut hooks = state.hooks.gc.run(is_last);
    let mut surroundings = Surroundings::new(state, area.runs.clone());
    while let Some((key, kind, value, run)) = inputs.next()? {
        if cut.is_before(key.len() + value.len(), outputs.total_bytes()) {
            return Ok(Some(Bytes::copy_from_slice(key)));
        }
        let hides_older = kind != Kind::OPERAND;
        let verdict = if kind == Kind::DELETE {
            Gc::Remove
        } else if state.hooks.merge.is_some() {
            let mut others = OthersOfKey {
                surroundings: &mut surroundings,
                key,
                hides_older,
            };
            hooks.visit_partial(key, value, &mut others)
        } else if hides_older {
            hooks.visit(key, value)
        } else {
            // Hooks without an operator would take an operand for a whole value.
            Gc::Keep
        };
        match verdict {
            Gc::Keep => outputs.of(run)?.add(key, kind, value)?,
            Gc::Replace(value) => outputs.of(run)?.add(key, kind, &value)?,
            Gc::Remove if hides_older && !is_last && surroundings.has_older(key) => {
                outputs.of(run)?.add(key, Kind::DELETE, &[])?;
            }
            Gc::Remove => {}
        }
    }
    Ok(None)
}
