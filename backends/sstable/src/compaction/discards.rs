//! Discarded ranges (C23): one edit takes their keys out, and steps rewrite the SSTables that they
//! share with living keys.

use std::collections::BTreeMap;
use std::sync::Arc;

use backend::{Error, ReadOptions, Reclaimed};
use bytes::Bytes;
use parking_lot::Mutex;

use super::claims::{Area, Claims};
use super::jobs::{Job, Jobs, Reason, Scene, Step, has_sstable};
use super::step::Limit;
use crate::key_range::{KeyRange, successor};
use crate::state::State;
use crate::version::{Loss, Version, VirtualSstable};

/// The discarded ranges of which something may still be on disk, by their bounds.
#[derive(Default)]
pub(super) struct Discards(Mutex<BTreeMap<(Bytes, Option<Bytes>), Pending>>);

#[derive(Clone)]
struct Pending {
    range: KeyRange,
    /// The SSTables that may have its keys lie in here.
    around: KeyRange,
    /// The version is known to have none of its keys.
    is_removed: bool,
}

impl Pending {
    fn key(&self) -> (Bytes, Option<Bytes>) {
        (self.range.start.clone(), self.range.end.clone())
    }
}

/// An SSTable with discarded keys beyond its bounds.
pub(super) struct Shared<'a> {
    sstable: &'a VirtualSstable,
    /// All that lives of its physical SSTable.
    area: Area,
}

impl Shared<'_> {
    /// The first step of its rewrite, unless another thread has done that since it was found.
    pub(super) fn first_step<'c>(self, scene: &Scene<'_, 'c>, jobs: &Jobs) -> Option<Step<'c>> {
        let (area, reason) = (self.area, Reason::DeadBytes);
        if !has_sstable(scene.version, *area.runs.start(), self.sstable) {
            return None;
        }
        let mut step = jobs.first_step(scene, &Job { area, reason }).0?;
        if let Limit::CutAt(bytes) = step.limit {
            step.limit = Limit::CopyUpTo(bytes);
        }
        Some(step)
    }
}

impl Discards {
    pub(super) fn count(&self) -> u64 {
        self.0.lock().len() as u64
    }

    /// Discards a range. A repeated call reads and writes nothing.
    pub(super) fn add(
        &self,
        state: &State,
        claims: &Claims,
        range: KeyRange,
    ) -> Result<Reclaimed, Error> {
        if range.is_empty() {
            return Ok(Reclaimed::default());
        }
        let version = state.version()?;
        // After a restart, only the groups next to the range tell of SSTables that it has shared.
        let lower = version.group_before(Some(&*range.start).filter(|it| !it.is_empty()));
        let upper = range.end.as_ref().map(|end| &version.group_of(end).range);
        let near = KeyRange {
            start: lower.range.start.clone().min(range.start.clone()),
            end: upper.and_then(|it| it.end.clone()),
        };
        let written = sstables_in(&version, &near).map(physical_range);
        let around = written
            .filter(|it| it.intersects(&range))
            .reduce(|a, b| a.hull(&b));
        // An SSTable that spans the range frees nothing now, and only a read tells if it has such keys.
        let has_bound_inside = sstables_in(&version, &range).any(|it| {
            range.start <= it.start || range.end.as_ref().is_none_or(|end| it.end <= end)
        });
        let has_loss = version
            .losses()
            .iter()
            .any(|it| range.overlaps(&it.start, Some(&it.end)));
        drop(version);
        let mut reclaimed = Reclaimed::default();
        if has_bound_inside || has_loss {
            reclaimed.bytes = remove(state, claims, std::slice::from_ref(&range))?;
        }
        let version = state.version()?;
        let is_shared = |it: &VirtualSstable| physical_range(it).intersects(&range);
        if let Some(around) = around.filter(|around| sstables_in(&version, around).any(is_shared)) {
            let is_removed = false;
            let pending = Pending {
                range,
                around,
                is_removed,
            };
            self.0.lock().insert(pending.key(), pending);
        }
        Ok(reclaimed)
    }

    /// The pending ranges that still have keys in the version.
    pub(super) fn unremoved(&self, version: &Version) -> Vec<KeyRange> {
        let unknown = Vec::from_iter(self.0.lock().values().filter(|it| !it.is_removed).cloned());
        let mut ranges = Vec::new();
        for pending in unknown {
            let has_keys =
                |it: &VirtualSstable| holds_any(it, &pending.range.intersection(&it.range()));
            if sstables_in(version, &pending.range).any(has_keys) {
                ranges.push(pending.range);
            } else if let Some(pending) = self.0.lock().get_mut(&pending.key()) {
                pending.is_removed = true;
            }
        }
        ranges
    }

    pub(super) fn forget_finished(&self, state: &State) {
        self.find_shared(state, |_| None::<()>);
    }

    /// Offers `take` each SSTable that has discarded keys in its file. It forgets the ranges that have none.
    pub(super) fn find_shared<T>(
        &self,
        state: &State,
        take: impl Fn(Shared<'_>) -> Option<T>,
    ) -> Option<T> {
        let removed = Vec::from_iter(self.0.lock().values().filter(|it| it.is_removed).cloned());
        // An older version could lack the removals, and so make a range look finished.
        let version = state.version().ok()?;
        for pending in removed {
            let (around, mut is_finished) = (&pending.around, true);
            let groups = version.groups_in(&around.start, around.end.as_deref());
            for run in groups.flat_map(|group| &group.runs) {
                let narrowed = run.within(around).iter().filter(|it| !it.is_whole());
                for sstable in narrowed.filter(|it| holds_any(it, &pending.range)) {
                    is_finished = false;
                    let parts = run.within(&physical_range(sstable)).iter();
                    let parts = parts.filter(|it| Arc::ptr_eq(&it.physical, &sstable.physical));
                    let keys = parts.fold(sstable.range(), |all, it| all.hull(&it.range()));
                    let runs = run.id..=run.id;
                    let area = Area { keys, runs };
                    if let Some(taken) = take(Shared { sstable, area }) {
                        return Some(taken);
                    }
                }
            }
            if is_finished {
                self.0.lock().remove(&pending.key());
            }
        }
        None
    }
}

/// Takes ranges out of the version, and returns the bytes of the files that go with them.
pub(super) fn remove(state: &State, claims: &Claims, ranges: &[KeyRange]) -> Result<u64, Error> {
    let seize = |range: &KeyRange| claims.seize(Area::all_runs(range.clone()));
    let _claims = Vec::from_iter(ranges.iter().map(seize));
    state.install(|change| {
        let before = change.version().totals().disk_bytes;
        for range in ranges {
            change.remove(range, ..);
            let losses = change.version().losses().iter();
            change.set_losses(losses.flat_map(|loss| outside(loss, range)).collect());
        }
        Ok(before.saturating_sub(change.version().totals().disk_bytes))
    })
}

/// The parts of a loss that lie outside of a range.
fn outside(loss: &Loss, range: &KeyRange) -> impl Iterator<Item = Loss> + use<> {
    let below = Loss {
        end: (&loss.end).min(&range.start).clone(),
        ..loss.clone()
    };
    let above = range.end.as_ref().map(|end| Loss {
        start: (&loss.start).max(end).clone(),
        ..loss.clone()
    });
    std::iter::once(below)
        .chain(above)
        .filter(|it| it.start < it.end)
}

fn sstables_in<'a>(
    version: &'a Version,
    range: &'a KeyRange,
) -> impl Iterator<Item = &'a VirtualSstable> {
    let groups = version.groups_in(&range.start, range.end.as_deref());
    groups
        .flat_map(|group| &group.runs)
        .flat_map(|run| run.within(range))
}

/// The keys that an SSTable spanned when it was written.
fn physical_range(sstable: &VirtualSstable) -> KeyRange {
    let descriptor = sstable.physical.table.descriptor();
    KeyRange {
        start: descriptor.first_key.clone(),
        end: Some(successor(&descriptor.last_key)),
    }
}

/// Whether the physical SSTable may have a key of the range.
fn holds_any(sstable: &VirtualSstable, range: &KeyRange) -> bool {
    if !physical_range(sstable).intersects(range) {
        return false;
    }
    let mut cursor = sstable.physical.table.cursor(ReadOptions::default());
    let found = cursor.seek(&range.start);
    found.map_or(true, |found| found && range.ends_after(cursor.key()))
}
