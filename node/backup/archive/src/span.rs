//! Which times can be restored, and from which base backup. Pure.

use std::collections::{BTreeMap, BTreeSet};

use node_cluster::HexId;
use node_env::{ColdFromIter as _, ColdSort as _};

use crate::base::{Base, Scope};
use crate::chain::Gap;
use crate::index::Index;
use crate::losses::Losses;
use crate::names::SKEW_MICROS;

/// In the request of a restore, it stands for the last restorable time. No span contains it.
pub const LATEST: i64 = i64::MAX;

/// Times that can be restored from one base backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Interval {
    /// The position of that backup among those given.
    pub base: usize,
    /// The first time.
    pub from: i64,
    /// The time after the last one.
    pub until: i64,
    /// If false, writes of some nodes are missing, and [`Losses`] says which.
    pub is_complete: bool,
}

/// Which writes a restore of a time has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Coverage {
    /// The position of its base backup, if that is not whole. The restore then lacks what that backup lacks.
    pub partial_base: Option<usize>,
    /// Whether the archive has the writes of all nodes since that backup.
    pub is_complete: bool,
}

impl Coverage {
    /// A restore has all writes.
    pub const ALL: Self = Self {
        partial_base: None,
        is_complete: true,
    };
}

/// The restorable times of a location.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Span {
    /// By their first times. Those of different base backups overlap.
    pub intervals: Vec<Interval>,
    /// The gaps that a base backup meets, each with its timeline. The end of each chain is one.
    pub gaps: Vec<(HexId, Gap)>,
}

/// The end of the first import that the backup may lack, or `i64::MAX`.
#[must_use]
pub fn import_end(index: &Index, base: &Base, scope: &Scope) -> i64 {
    let mut first_seen = BTreeMap::new();
    for (at, members) in &index.members {
        for (table, since) in &members.imports {
            if scope.tables.is_empty() || scope.tables.contains(table) {
                first_seen.entry((*table, *since)).or_insert(*at);
            }
        }
    }
    let later = first_seen.into_iter().filter_map(|((_, since), at)| {
        // The time of group 0 never goes back, so it may be ahead of all clocks.
        let is_ahead = since > at.saturating_add(SKEW_MICROS);
        let latest = if is_ahead { at } else { since };
        (latest >= base.begin).then_some(since.min(at))
    });
    later.min().unwrap_or(i64::MAX)
}

impl Span {
    /// `indexes` has the timelines of the base backups. A backup without one restores no time.
    #[must_use]
    pub fn of(indexes: &[Index], bases: &[Base], scope: &Scope) -> Self {
        let mut span = Self::default();
        for index in indexes.iter().filter(|index| !index.members.is_empty()) {
            let mut oldest = None::<&Base>;
            let numbered = bases.iter().enumerate();
            for (position, base) in numbered.filter(|(_, base)| base.timeline == index.timeline) {
                oldest = oldest.filter(|one| one.begin <= base.begin).or(Some(base));
                if scope.unusable_bases.contains(&position) {
                    continue;
                }
                let met = index.gaps_after(base);
                let lost = Losses::of_gaps(index, &met, base, i64::MAX, scope).quorum;
                let lost = lost.filter(|_| !scope.allows_missing_writes);
                let unknown = index.members_end(base.members_from());
                let end = lost
                    .map_or(i64::MAX, |lost| lost.0)
                    .min(import_end(index, base, scope))
                    .min(unknown.map_or(i64::MAX, |bad| bad.0))
                    .min(index.end());
                let complete_end = met.first().map_or(end, |gap| gap.from.min(end));
                let parts = [
                    (base.end, complete_end, true),
                    (base.end.max(complete_end), end, false),
                ];
                let parts = parts.into_iter().filter(|part| part.0 < part.1);
                span.intervals
                    .extend(parts.map(|(from, until, is_complete)| Interval {
                        base: position,
                        from,
                        until,
                        is_complete,
                    }));
            }
            let met = oldest.into_iter().flat_map(|base| index.gaps_after(base));
            span.gaps.extend(met.map(|gap| (index.timeline, gap)));
        }
        span.intervals.cold_sort_by_key(|interval| interval.from);
        span
    }

    /// The best way to restore a time: one of the newest timeline, then one from a whole backup, then a complete one, and then
    /// that with the least to replay. `bases` has the oldest first.
    ///
    /// A gap never costs a write at QUORUM, but the nodes that a backup has left out may.
    #[must_use]
    pub fn choose(&self, time: i64, bases: &[Base]) -> Option<Interval> {
        let mut newest = BTreeMap::new();
        for (position, base) in bases.iter().enumerate() {
            newest.insert(base.timeline, position);
        }
        let all = self.intervals.iter().copied();
        all.filter(|one| (one.from..one.until).contains(&time))
            .max_by_key(|one| {
                let base = bases.get(one.base)?;
                let timeline = newest.get(&base.timeline).copied();
                Some((timeline, base.is_whole, one.is_complete, base.end))
            })
    }

    /// The last time from `earliest` to `time` that lacks no write at LOCAL_QUORUM, with the base backup of `time`.
    #[must_use]
    pub fn last_with_local_quorum(
        &self,
        index: &Index,
        bases: &[Base],
        scope: &Scope,
        (earliest, time): (i64, i64),
    ) -> Option<i64> {
        let base = bases.get(self.choose(time, bases)?.base)?;
        let lost = Losses::of(index, base, time, scope).local_quorum_from;
        let last = lost.map_or(time, |from| from.saturating_sub(1));
        (last >= earliest.max(base.end)).then_some(last)
    }

    /// The restorable times without overlaps, for display: the first time, the one after the last, and what the way that
    /// [`Self::choose`] takes has.
    #[must_use]
    pub fn merged(&self, bases: &[Base]) -> Vec<(i64, i64, Coverage)> {
        let bounds = self.intervals.iter().flat_map(|one| [one.from, one.until]);
        let bounds = BTreeSet::cold_from_iter(bounds);
        let mut merged = Vec::<(i64, i64, Coverage)>::new();
        for (&from, &until) in bounds.iter().zip(bounds.iter().skip(1)) {
            let Some(chosen) = self.choose(from, bases) else {
                continue;
            };
            let is_partial = bases.get(chosen.base).is_some_and(|base| !base.is_whole);
            let coverage = Coverage {
                partial_base: is_partial.then_some(chosen.base),
                is_complete: chosen.is_complete,
            };
            match merged.last_mut() {
                Some(last) if last.1 == from && last.2 == coverage => last.1 = until,
                Some(_) | None => merged.push((from, until, coverage)),
            }
        }
        merged
    }
}
