//! Finds the merges that are due for the sake of garbage: because they free much, or because a deadline has passed.
//!
//! It reads nothing. A group with lost keys gets none that crosses runs.

use std::sync::Arc;

use backend::{CompactionStrategy, PropertyHooks};

use super::claims::Area;
use super::hidden::Measurements;
use super::jobs::{Job, Reason, Scene};
use crate::strategy::ids;
use crate::version::{Group, Run, Version, VirtualSstable};

/// No key is above it.
const LAST_KEY: [u8; 16] = [0xff; 16];

fn hooks_for<'s>(scene: &Scene<'s, '_>, group: &Group) -> Option<&'s dyn PropertyHooks> {
    let is_possible = !group.runs.is_empty() && scene.strategy.losses_of(group).next().is_none();
    let hooks = scene.state.hooks.properties.as_deref();
    hooks.filter(|_| is_possible)
}

fn merge_of(area: Area) -> Job {
    let reason = Reason::Garbage;
    Job { area, reason }
}

/// The merge of all runs of a group, if it would free enough.
pub(super) fn worthwhile(
    scene: &Scene<'_, '_>,
    group: &Group,
    measurements: &mut Measurements,
) -> Option<Job> {
    let hooks = hooks_for(scene, group)?;
    let window_seconds = match scene.strategy.option(group) {
        CompactionStrategy::Disabled => return None,
        CompactionStrategy::Tiered { .. } => None,
        CompactionStrategy::TimeWindow { window_seconds, .. } => {
            (scene.strategy.segments(group).len() > 1).then_some(window_seconds)
        }
    };
    let sstables = group.summaries();
    let hidden_bytes = measurements.hidden_bytes(group, hooks.hidden_bytes_max(&sstables));
    let (keys, runs) = (group.range.clone(), ids(&group.runs));
    let is_due = hooks.is_worth_merging(&sstables, hidden_bytes, window_seconds);
    is_due.then(|| merge_of(Area { keys, runs }))
}

/// The merge of all runs around an SSTable that is past its deadline. It takes whole SSTables of the last run, so that their
/// files go with it.
pub(super) fn past_deadline(scene: &Scene<'_, '_>, group: &Group) -> Option<Job> {
    let (hooks, last) = (hooks_for(scene, group)?, group.runs.last()?);
    let mut older = Vec::new();
    for run in &group.runs {
        for sstable in &run.sstables {
            older.clear();
            older.extend(group.below(run.id, sstable).map(VirtualSstable::summary));
            let may_hide = group.may_hide(run.id, sstable);
            if hooks.is_past_deadline(&group.range.start, sstable.summary(), &older, may_hide) {
                let own = sstable.range();
                let keys =
                    (last.within(&own).iter()).fold(own.clone(), |all, it| all.hull(&it.range()));
                let runs = ids(&group.runs);
                return Some(merge_of(Area { keys, runs }));
            }
        }
    }
    None
}

/// The rewrite of SSTables whose files are past the deadline for their dead bytes.
pub(super) fn in_old_file(scene: &Scene<'_, '_>, group: &Group) -> Option<Job> {
    let hooks = scene.state.hooks.properties.as_deref()?;
    let is_due = |sstable: &VirtualSstable| {
        let written = sstable.physical.table.descriptor();
        // Nothing tells which keys the other SSTables of a file have had.
        let (first, last) = if written.length == sstable.physical.file.bytes {
            (&*written.first_key, &*written.last_key)
        } else {
            (&[][..], &LAST_KEY[..])
        };
        has_dead_bytes(scene.version, sstable)
            && hooks.is_file_past_deadline(sstable.summary(), first, last)
    };
    let (run, sstable) = (group.runs.iter())
        .find_map(|run| Some((run.id, run.sstables.iter().find(|it| is_due(it))?)))?;
    // The small runs of many old flushes become one file, and not one each.
    let is_all_due = |run: &Arc<Run>| run.sstables.iter().all(is_due);
    let segments = scene.strategy.segments(group).into_iter();
    let mut adjacent = segments.flat_map(|runs| runs.split(|run| !is_all_due(run)));
    let is_enabled = scene.strategy.option(group) != CompactionStrategy::Disabled;
    Some(match adjacent.find(|runs| runs.len() > 1 && is_enabled) {
        Some(runs) => merge_of(Area {
            keys: group.range.clone(),
            runs: ids(runs),
        }),
        None => Job {
            area: Area::of_sstable(run, sstable),
            reason: Reason::DeadBytes,
        },
    })
}

/// Whether the file of an SSTable has entries that no longer exist. The sizes do not show a hole within one block.
fn has_dead_bytes(version: &Version, sstable: &VirtualSstable) -> bool {
    let (physical, start, end) = (&sstable.physical, &sstable.start, &sstable.end);
    let has_part = |group: &Group, is_next: &dyn Fn(&VirtualSstable) -> bool| {
        (group.sstables()).any(|it| Arc::ptr_eq(&it.physical, physical) && is_next(it))
    };
    let (written, used) = (
        physical.table.descriptor(),
        version.file(physical.file.number),
    );
    used.is_some_and(|used| used.dead_bytes() > 0)
        || written.first_key < *start
            && !has_part(version.group_before(Some(start)), &|it| it.end == *start)
        || *end <= written.last_key && !has_part(version.group_of(end), &|it| it.start == *end)
}
