//! Which objects of one chain have the writes of some times, found from their names. Pure.

use std::ops::RangeInclusive;

use crate::base::Base;
use crate::names::{Entry, Kind};

/// A run has at most so many objects, unless its chain has too many runs then.
pub const RUN_OBJECTS: usize = 256;
const RUN_BYTES: u64 = 64 << 20;

/// Beyond so many runs of a chain, all get twice as long. The plan of a large cluster must fit into one response.
pub(crate) const CHAIN_RUNS: usize = 256;

/// Consecutive objects with writes of one node, and the times in them that count.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    /// The name of the first.
    pub first: String,
    /// The name of the last.
    pub last: String,
    /// How many they are.
    pub objects: usize,
    /// Their length.
    pub bytes: u64,
    /// The first time.
    pub from: i64,
    /// The last time.
    pub until: i64,
}

/// It grows with the times that a clock has gone back, and not with the objects.
#[derive(Debug)]
pub(crate) struct Runs {
    times: RangeInclusive<i64>,
    base: Option<Base>,
    last: Option<Entry>,
    /// Each follows so many objects that are not needed.
    runs: Vec<(usize, Run)>,
    skipped: usize,
    runs_max: usize,
    objects_max: usize,
    bytes_max: u64,
}

impl Runs {
    pub(crate) const fn new(times: RangeInclusive<i64>) -> Self {
        Self {
            times,
            base: None,
            last: None,
            runs: Vec::new(),
            skipped: 0,
            runs_max: CHAIN_RUNS,
            objects_max: RUN_OBJECTS,
            bytes_max: RUN_BYTES,
        }
    }

    /// For a restore of `time` from `base`.
    pub(crate) fn after(base: Base, time: i64) -> Self {
        Self {
            base: Some(base),
            ..Self::new(base.replays_from()..=time)
        }
    }

    /// Makes a run of each object, however many they are.
    pub(crate) fn of_one_object(base: Base, time: i64) -> Self {
        Self {
            runs_max: usize::MAX,
            objects_max: 1,
            ..Self::after(base, time)
        }
    }

    /// Entries come in the order of their numbers, up to the end of the chain: any later one can make earlier times void.
    pub(crate) fn add(&mut self, entry: Entry, name: String, bytes: u64) {
        if let Some(before) = self.last.replace(entry)
            && entry.goes_back_from(&before)
        {
            for (_, run) in &mut self.runs {
                run.until = run.until.min(entry.from.saturating_sub(1));
            }
        }
        // A restore must not depend on objects that are older than its base, which may be damaged.
        if let Kind::Refers { change, .. } = entry.kind
            && self
                .base
                .is_some_and(|base| base.replaces(change, entry.newest))
        {
            self.runs.clear();
        }
        let (from, until) = (*self.times.start(), *self.times.end());
        if entry.kind != Kind::Writes || entry.newest < from || until < entry.from {
            self.skipped += usize::from(entry.kind == Kind::Writes);
            return;
        }
        let skipped = std::mem::take(&mut self.skipped);
        self.append(
            skipped,
            Run {
                first: name.clone(),
                last: name,
                objects: 1,
                bytes,
                from,
                until,
            },
        );
        if self.runs.len() > self.runs_max {
            self.objects_max = self.objects_max.saturating_mul(2);
            self.bytes_max = self.bytes_max.saturating_mul(2);
            for (skipped, run) in std::mem::take(&mut self.runs) {
                self.append(skipped, run);
            }
        }
    }

    /// An object with a late transaction may come long after the others. Only a chain with too many runs reads those between.
    fn append(&mut self, skipped: usize, run: Run) {
        if let Some((_, open)) = self.runs.last_mut()
            && (skipped == 0 || self.objects_max > RUN_OBJECTS)
            && open.until == run.until
            && open.objects + skipped + run.objects <= self.objects_max
            && open.bytes.saturating_add(run.bytes) <= self.bytes_max
        {
            open.objects += skipped + run.objects;
            open.bytes = open.bytes.saturating_add(run.bytes);
            open.last = run.last;
            return;
        }
        self.runs.push((skipped, run));
    }

    pub(crate) fn finish(self) -> Vec<Run> {
        let runs = self.runs.into_iter().map(|(_, run)| run);
        runs.filter(|run| run.from <= run.until).collect()
    }
}
