//! The compaction strategy: which sorted runs of a group are merged. It never touches the disk.

mod tiers;

use std::ops::RangeInclusive;
use std::sync::Arc;

use backend::{CompactionStrategy, PropertyHooks, RangeOptions};

use self::tiers::{LastRun, Tiers};
use crate::hooks::Hooks;
use crate::key_range::predecessor;
use crate::sizes::{RUNS_LIMIT, Sizes};
use crate::version::{Group, Loss, Rating, Run, RunId, Version};

/// The newer runs are merged into the last one at this share of its size.
const PERCENT: u64 = 33;

/// The same when space is short.
const FRUGAL_PERCENT: u64 = 12;

/// A small database lets that share rise to all, as long as it costs only this many groups' bytes.
const SLACK_GROUPS: u64 = 4;

/// Runs below this part of a group's size count as equal.
const FLOOR_SHARE: u64 = 4096;

/// From this many runs on a group is crowded, if its merges are below the smallest size of a step.
const CROWDED_RUNS: u64 = RUNS_LIMIT / 4;

/// A group whose compaction is disabled gets some all the same, once background jobs would wait for it.
const DISABLED_RUNS_MAX: u64 = RUNS_LIMIT * 3 / 8;

/// Adjacent sorted runs, the newest first.
pub(crate) type Runs<'a> = &'a [Arc<Run>];

/// The strategy, with what it needs to know of one version.
pub(crate) struct Strategy<'a> {
    hooks: &'a Hooks,
    losses: Vec<Loss>,
    floor_bytes: u64,
    crowded_bytes_max: u64,
    last_run: LastRun,
}

impl<'a> Strategy<'a> {
    pub(crate) fn new(hooks: &'a Hooks, sizes: Sizes, version: &Version) -> Self {
        let slack = sizes.group_bytes.saturating_mul(SLACK_GROUPS * 100);
        Self {
            hooks,
            losses: version.losses().to_vec(),
            floor_bytes: sizes.group_bytes / FLOOR_SHARE,
            crowded_bytes_max: sizes.step_bytes(0),
            last_run: LastRun {
                percent: (slack / version.totals().live_bytes.max(1)).clamp(PERCENT, 100),
                eager_bytes: sizes.group_bytes,
            },
        }
    }

    /// Makes it write more in order to take less space.
    pub(crate) fn frugal(mut self) -> Self {
        self.last_run = LastRun {
            percent: FRUGAL_PERCENT,
            eager_bytes: 0,
        };
        self
    }

    /// The option of a group's data. A group whose data has several is about to be split.
    pub(crate) fn option(&self, group: &Group) -> CompactionStrategy {
        let of = |key: &[u8]| self.hooks.options(key).0.compaction;
        // The bound of a narrowed SSTable may lie in a range without data.
        let stored = group.sstables().find_map(|it| {
            let descriptor = it.physical.table.descriptor();
            let keys = [&descriptor.first_key, &descriptor.last_key];
            keys.into_iter()
                .find(|key| it.start <= *key && **key < it.end)
        });
        let default = RangeOptions::default().compaction;
        match (stored, group.sstables().next()) {
            (Some(key), _) => of(key),
            (None, Some(it)) if of(&it.start) == default => of(&predecessor(&it.end)),
            (None, Some(it)) => of(&it.start),
            (None, None) => default,
        }
    }

    /// Cuts the runs where no merge may cross: between time windows, and at the age of a loss. The
    /// newest segment comes first, and the others are *closed*.
    pub(crate) fn segments<'g>(&self, group: &'g Group) -> Vec<Runs<'g>> {
        self.segments_with(group, self.option(group))
    }

    fn segments_with<'g>(&self, group: &'g Group, option: CompactionStrategy) -> Vec<Runs<'g>> {
        let losses = Vec::from_iter(self.losses_of(group).map(|loss| loss.run));
        let mut window = None;
        let oldest_first = group.runs.iter().rev().map(|run| {
            // A late write with an old timestamp joins the window in which it arrives.
            window = window.max(self.window_of(run, option));
            (window, losses.iter().filter(|lost| **lost < run.id).count())
        });
        let marks = Vec::from_iter(oldest_first);
        let mut rest = group.runs.as_slice();
        let segments = marks.chunk_by(PartialEq::eq).rev();
        let segments = segments.filter_map(|equal| rest.split_off(..equal.len()));
        segments.collect()
    }

    fn window_of(&self, run: &Run, option: CompactionStrategy) -> Option<i64> {
        let CompactionStrategy::TimeWindow { window_seconds, .. } = option else {
            return None;
        };
        let hooks = self.hooks.properties.as_ref()?;
        let sstables = run.sstables.iter();
        sstables
            .filter_map(|it| hooks.time_window(it.summary(), window_seconds))
            .max()
    }

    pub(crate) fn losses_of(&self, group: &Group) -> impl Iterator<Item = &Loss> {
        let overlaps = |loss: &&Loss| group.range.overlaps(&loss.start, Some(&loss.end));
        self.losses.iter().filter(overlaps)
    }

    /// The merges that are due among the runs that are not busy, the newest first.
    pub(crate) fn merges<'g>(
        &self,
        group: &'g Group,
        is_busy: impl Fn(RunId) -> bool,
    ) -> Vec<Runs<'g>> {
        let option = self.option(group);
        self.merges_in(group, &self.segments_with(group, option), option, is_busy)
    }

    fn merges_in<'g>(
        &self,
        group: &Group,
        segments: &[Runs<'g>],
        option: CompactionStrategy,
        is_busy: impl Fn(RunId) -> bool,
    ) -> Vec<Runs<'g>> {
        let (fanout, last_run) = match option {
            CompactionStrategy::Tiered { fanout } => (fanout, Some(self.last_run)),
            // The newest window becomes one run anyway when it closes.
            CompactionStrategy::TimeWindow { fanout, .. } => (fanout, None),
            CompactionStrategy::Disabled if counted_runs(segments) >= DISABLED_RUNS_MAX => {
                (4, None)
            }
            CompactionStrategy::Disabled => return Vec::new(),
        };
        let mut merges = Vec::new();
        for (position, segment) in segments.iter().enumerate() {
            for free in segment.split(|run| is_busy(run.id)) {
                let is_whole = free.len() == segment.len();
                let tiers = Tiers {
                    fanout: fanout.into(),
                    floor_bytes: self.floor_bytes,
                    last_run: last_run.filter(|_| is_whole),
                };
                let chosen = if position > 0 && is_whole {
                    Some(0..free.len()).filter(|all| all.len() > 1)
                } else {
                    let sizes = Vec::from_iter(free.iter().map(|run| run.bytes));
                    tiers.choose_apart(&sizes, || self.count_watched(group, free))
                };
                merges.extend(chosen.and_then(|positions| free.get(positions)));
            }
        }
        merges
    }

    /// How many of the newest of some runs have entries whose changes the hooks will ask for (C44).
    fn count_watched(&self, group: &Group, runs: Runs<'_>) -> usize {
        let (start, end) = (&group.range.start, group.range.end.as_deref());
        let oldest = runs.iter().map(|run| run.sequence()).min();
        let watched = (self.hooks.ranges.as_ref().zip(oldest))
            .and_then(|(hooks, oldest)| hooks.next_watched_sequence(start, end, oldest));
        watched.map_or(0, |watched| {
            let newer = runs.iter().take_while(|run| run.sequence() >= watched);
            newer.count()
        })
    }

    /// The merges of a major compaction. Time windows are merged one by one, unless deletions reach across them.
    pub(crate) fn major_merges<'g>(&self, group: &'g Group) -> Vec<Runs<'g>> {
        let segments = self.segments(group);
        let is_possible = segments.len() > 1 && self.losses_of(group).next().is_none();
        let has_deletions = |hooks: &Arc<dyn PropertyHooks>| {
            let sstables = group.summaries();
            hooks.hidden_bytes_max(&sstables) > 0
                || hooks.is_worth_compacting(&sstables)
                || (group.runs.iter())
                    .any(|run| run.sstables.iter().any(|it| group.may_hide(run.id, it)))
        };
        if is_possible && self.hooks.properties.as_ref().is_some_and(has_deletions) {
            return vec![&group.runs];
        }
        segments
    }

    /// The time windows that the hooks want rewritten, the oldest first.
    pub(crate) fn overdue_windows<'g>(&self, group: &'g Group) -> Vec<Runs<'g>> {
        let option = self.option(group);
        let (CompactionStrategy::TimeWindow { window_seconds, .. }, Some(hooks), None) =
            (option, &self.hooks.properties, self.losses_of(group).next())
        else {
            return Vec::new();
        };
        let is_overdue = |runs: &Runs<'_>| {
            let sstables = runs.iter().flat_map(|run| &run.sstables);
            let sstables = Vec::from_iter(sstables.map(|it| it.summary()));
            hooks.is_overdue(&sstables, window_seconds)
        };
        let windows = self.segments_with(group, option).into_iter();
        windows.rev().filter(is_overdue).collect()
    }

    pub(crate) fn rate(&self, group: &Group) -> Rating {
        if !self.hooks.are_ranges_ready() {
            return Rating::default();
        }
        let option = self.option(group);
        let segments = self.segments_with(group, option);
        let due = self.merges_in(group, &segments, option, |_| false);
        let runs = counted_runs(&segments);
        let backlog_bytes = due.into_iter().flatten().map(|run| run.bytes).sum();
        Rating {
            runs,
            backlog_bytes,
            is_crowded: runs >= CROWDED_RUNS
                && (1..=self.crowded_bytes_max).contains(&backlog_bytes),
        }
    }
}

/// The numbers from the oldest of some runs to the newest.
pub(crate) fn ids(runs: Runs<'_>) -> RangeInclusive<RunId> {
    match (runs.last(), runs.first()) {
        (Some(oldest), Some(newest)) => oldest.id..=newest.id,
        _ => unreachable!("a merge has a run"),
    }
}

/// The runs without the closed segments that need no more compaction (C35).
fn counted_runs(segments: &[Runs<'_>]) -> u64 {
    let lengths = segments.iter().map(|runs| runs.len() as u64).enumerate();
    lengths
        .filter(|(position, runs)| *position == 0 || *runs > 1)
        .map(|(_, runs)| runs)
        .sum()
}
