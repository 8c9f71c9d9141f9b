//! Decides where groups are split and which are joined.

use backend::{CompactionStrategy, Error, ReadOptions};
use bytes::Bytes;

use super::claims::{Area, Claim};
use super::jobs::{Jobs, Scene};
use crate::key_range::{KeyRange, predecessor};
use crate::state::State;
use crate::version::{Group, Version};

/// Groups are joined up to this part of the size at which they are split.
const SMALL_SHARE: u64 = 4;

/// One edit joins at most this many groups.
const JOINED_MAX: usize = 256;

/// The key at which a group should be split.
///
/// # Errors
/// An SSTable cannot be read.
pub(super) fn split_key(
    state: &State,
    version: &Version,
    group: &Group,
) -> Result<Option<Vec<u8>>, Error> {
    let starts = group.runs.iter().filter_map(|run| run.sstables.first());
    let ends = group.runs.iter().filter_map(|run| run.sstables.last());
    let (Some(start), Some(end)) = (
        starts.map(|it| &it.start).min(),
        ends.map(|it| &it.end).max(),
    ) else {
        return Ok(None);
    };
    if let Some(key) = change_of_strategy(state, group, start, end)? {
        return Ok(Some(key));
    }
    let hooks = state.hooks.ranges.as_ref();
    // Most groups are one tablet, which their bounds show without a read.
    let below_end = predecessor(end).max(start.clone());
    let is_divisible = |first: &[u8], last: &[u8]| {
        hooks.is_none_or(|hooks| hooks.split_key(first, first, last).is_some())
    };
    let (bytes, bytes_max) = (group.bytes(), state.sizes.group_bytes);
    let is_large_with = |other: &Group| bytes + other.bytes() > bytes_max / SMALL_SHARE;
    let lower = Some(&group.range.start).filter(|start| !start.is_empty());
    let lower = lower.filter(|start| is_large_with(version.group_before(Some(start))));
    let upper = group
        .range
        .end
        .as_ref()
        .filter(|end| is_large_with(version.group_of(end)));
    let split = |first: &[u8], last: &[u8], middle: &[u8]| {
        let key = match hooks {
            Some(_) if bytes <= bytes_max => None,
            Some(hooks) => hooks.split_key(first, middle, last),
            None if bytes <= bytes_max => None,
            None => Some(if middle > first { middle } else { last }.to_vec()),
        };
        // Asked about a bound of the group, the hooks name another key only if that is a better
        // place. Then the group has the edge of a large table, and other tables too.
        let better_than = |bound: &Bytes, first: &[u8], last: &[u8]| {
            hooks?
                .split_key(first, bound, last)
                .filter(|key| key != bound)
        };
        let key = key.or_else(|| lower.and_then(|it| better_than(it, &predecessor(it), last)));
        let key = key.or_else(|| upper.and_then(|it| better_than(it, first, it)));
        key.filter(|key| first < key.as_slice() && key.as_slice() <= last)
    };
    if !is_divisible(start, &below_end)
        || bytes <= bytes_max && split(start, &below_end, start).is_none()
    {
        return Ok(None);
    }
    let (Some(first), Some(last)) = (first_key_from(group, &[])?, last_key(group)?) else {
        return Ok(None);
    };
    if first >= last || !is_divisible(&first, &last) {
        return Ok(None);
    }
    let middle = middle_key(group)?.unwrap_or_default();
    Ok(split(&first, &last, middle.as_slice().clamp(&first, &last)))
}

/// The first place between two keys of a group at which the compaction strategy changes.
fn change_of_strategy(
    state: &State,
    group: &Group,
    start: &[u8],
    end: &[u8],
) -> Result<Option<Vec<u8>>, Error> {
    let range_of = |key: &[u8]| {
        let (options, next) = state.hooks.options(key);
        (
            options.compaction,
            next.filter(|next| key < next.as_slice() && next.as_slice() < end),
        )
    };
    if range_of(start).1.is_none() {
        return Ok(None);
    }
    let Some(first) = first_key_from(group, &[])? else {
        return Ok(None);
    };
    let (strategy, mut next) = range_of(&first);
    while let Some(boundary) = next {
        let mut range = range_of(&boundary);
        if range.0 != strategy {
            let Some(key) = first_key_from(group, &boundary)? else {
                break;
            };
            range = range_of(&key);
        }
        if range.0 != strategy {
            return Ok(Some(boundary));
        }
        next = range.1;
    }
    Ok(None)
}

/// The smallest stored key of a group that is not below `from`.
fn first_key_from(group: &Group, from: &[u8]) -> Result<Option<Bytes>, Error> {
    let mut first: Option<Bytes> = None;
    for run in &group.runs {
        for sstable in run.overlapping(from, None) {
            let (table, start) = (&sstable.physical.table, from.max(&sstable.start));
            if first.as_deref().is_some_and(|first| first <= start) {
                break;
            }
            let key = if *start <= *table.descriptor().first_key {
                Some(table.descriptor().first_key.clone())
            } else {
                let mut cursor = table.cursor(ReadOptions::default());
                cursor.seek(start)?.then(|| cursor.key_bytes())
            };
            first = first
                .into_iter()
                .chain(key.filter(|key| *key < sstable.end))
                .min();
        }
    }
    Ok(first)
}

fn last_key(group: &Group) -> Result<Option<Bytes>, Error> {
    let mut last: Option<Bytes> = None;
    for run in &group.runs {
        for sstable in run.sstables.iter().rev() {
            let table = &sstable.physical.table;
            if last.as_ref().is_some_and(|last| *last >= sstable.end) {
                break;
            }
            let key = if table.descriptor().last_key < sstable.end {
                Some(table.descriptor().last_key.clone())
            } else {
                let mut cursor = table.cursor(ReadOptions::default());
                cursor
                    .seek_before(&sstable.end)?
                    .then(|| cursor.key_bytes())
            };
            last = last.max(key.filter(|key| *key >= sstable.start));
        }
    }
    Ok(last)
}

/// A key with about half of a group's bytes below it: the weighted median of its SSTables' middles.
fn middle_key(group: &Group) -> Result<Option<Vec<u8>>, Error> {
    let mut middles = Vec::new();
    for sstable in group.sstables() {
        let table = &sstable.physical.table;
        let offset = table.approximate_offset(&sstable.start)? + sstable.bytes / 2;
        middles.push((table.key_at_offset(offset)?, sstable.bytes));
    }
    middles.sort();
    let mut left = group.bytes() / 2;
    let mut middles = middles.into_iter();
    let median = middles.find(|(_, bytes)| {
        left = left.saturating_sub(*bytes);
        left == 0
    });
    Ok(median.map(|(key, _)| key))
}

/// Adjacent groups that become one.
pub(super) struct Join {
    pub(super) range: KeyRange,
    /// Whether their runs are paired by position. That would mix time windows.
    aligns_runs: bool,
}

impl Join {
    /// Finds the small neighbours of a small group. The result is no group that would be split, so
    /// groups never flap.
    pub(super) fn around(scene: &Scene<'_, '_>, group: &Group) -> Option<Self> {
        let (version, small_bytes) = (scene.version, scene.state.sizes.group_bytes / SMALL_SHARE);
        let is_idle = |group: &Group| {
            scene.strategy.losses_of(group).next().is_none()
                && scene.is_free(&Area::all_runs(group.range.clone()))
        };
        let has_windows = |group: &Group| {
            matches!(
                scene.strategy.option(group),
                CompactionStrategy::TimeWindow { .. }
            )
        };
        let with = |joined: &Group, other: &Group| {
            let both_have_data = !joined.runs.is_empty() && !other.runs.is_empty();
            let option = |group| scene.strategy.option(group);
            if joined.bytes() + other.bytes() > small_bytes
                || both_have_data && option(joined) != option(other)
                || !is_idle(other)
            {
                return None;
            }
            let both = Group {
                range: joined.range.hull(&other.range),
                runs: [joined.runs.as_slice(), &other.runs].concat(),
                ..Group::default()
            };
            let has_too_many_runs = both_have_data && has_windows(other) && both.runs.len() > 24;
            let stays = || matches!(split_key(scene.state, version, &both), Ok(None));
            (!has_too_many_runs && stays()).then_some(both)
        };
        if group.bytes() > small_bytes || !is_idle(group) {
            return None;
        }
        let mut joined = group.clone();
        for _ in 1..JOINED_MAX {
            let KeyRange { start, end } = &joined.range;
            let upper = end.as_ref().map(|end| version.group_of(end));
            let lower = (!start.is_empty()).then(|| version.group_before(Some(start)));
            match upper
                .into_iter()
                .chain(lower)
                .find_map(|other| with(&joined, other))
            {
                Some(both) => joined = both,
                None => break,
            }
        }
        (joined.range != group.range).then(|| Self {
            aligns_runs: !has_windows(&joined),
            range: joined.range,
        })
    }

    /// Claims all runs of the range, unless its groups are busy or have other bounds by now.
    pub(super) fn claim<'c>(&self, scene: &Scene<'_, 'c>, jobs: &Jobs) -> Option<Claim<'c>> {
        let (version, range) = (scene.version, &self.range);
        let first = &version.group_of(&range.start).range;
        let last = &version.group_before(range.end.as_deref()).range;
        let mut losses = version.losses().iter();
        let is_possible = first != last
            && first.hull(last) == *range
            && !losses.any(|loss| range.overlaps(&loss.start, Some(&loss.end)))
            && !jobs.open.iter().any(|job| job.area.keys.intersects(range));
        is_possible.then(|| scene.claim(&Area::all_runs(range.clone()), 0))?
    }

    /// The caller has claimed all runs of the range.
    pub(super) fn install(&self, state: &State) -> Result<(), Error> {
        state.install(|change| {
            let KeyRange { start, end } = &self.range;
            let groups = change.version().groups_in(start, end.as_deref());
            let starts = Vec::from_iter(groups.skip(1).map(|group| group.range.start.clone()));
            let mut losses = change.version().losses().iter();
            let has_loss = losses.any(|loss| self.range.overlaps(&loss.start, Some(&loss.end)));
            if self.aligns_runs && !has_loss {
                change.align_runs(&self.range);
            }
            starts.iter().for_each(|start| change.join(start));
            Ok(())
        })
    }
}
