//! A change: the edits of one install, made from operations on key ranges.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeBounds;
use std::sync::Arc;

use bytes::Bytes;

use crate::key_range::KeyRange;
use crate::version::{DataFile, Edit, Group, Loss, Rating, RunId, Version, VirtualSstable};

/// About how many bytes of an SSTable lie in `start..end`, a part of its range. It may answer zero
/// only if no key lies there, and that part is then dropped.
pub(crate) type Estimator<'a> = dyn Fn(&VirtualSstable, &[u8], &[u8]) -> u64 + 'a;

/// A version under way, and the edits that have made it.
///
/// Its methods panic if their conditions do not hold, before anything is stored.
pub(crate) struct Change<'a> {
    version: Version,
    /// The sequence number of the new entries that it adds.
    sequence: u64,
    estimate: &'a Estimator<'a>,
    edits: Vec<Edit>,
    touched: Touched,
}

/// What a change has touched.
#[derive(Debug, Default)]
pub(crate) struct Touched {
    /// A key of each group that has changed; at the time it was the group's start.
    pub(crate) groups: BTreeSet<Bytes>,
    /// The files that have gained or lost an SSTable, by their numbers.
    pub(crate) files: BTreeMap<u64, Arc<DataFile>>,
}

impl<'a> Change<'a> {
    pub(crate) fn new(version: Version, estimate: &'a Estimator<'a>) -> Self {
        Self {
            sequence: version.next_sequence(),
            version,
            estimate,
            edits: Vec::new(),
            touched: Touched::default(),
        }
    }

    /// The version with the operations so far.
    pub(crate) fn version(&self) -> &Version {
        &self.version
    }

    /// Adds an SSTable to the run `run`, in which nothing may overlap it. It is narrowed to each of
    /// the groups that it crosses, and the run is made where it is missing.
    pub(crate) fn add(&mut self, run: RunId, sstable: &VirtualSstable) {
        let groups = self.version.groups_in(&sstable.start, Some(&sstable.end));
        let parts: Vec<_> = groups
            .filter_map(|group| self.narrow(sstable, &group.range))
            .collect();
        for mut sstable in parts {
            if sstable.sequence == VirtualSstable::NEW {
                sstable.sequence = self.sequence;
            }
            self.push(Edit::Add { run, sstable });
        }
    }

    /// Takes the keys of `range` out of the runs `runs` of all groups. SSTables that reach beyond
    /// the range are narrowed. Returns about how many bytes it took.
    pub(crate) fn remove(&mut self, range: &KeyRange, runs: impl RangeBounds<RunId>) -> u64 {
        let (start, end) = (&*range.start, range.end.as_deref());
        let groups: Vec<_> = self.version.groups_in(start, end).cloned().collect();
        let live_bytes = self.version.totals().live_bytes;
        let below = KeyRange {
            start: Bytes::new(),
            end: Some(range.start.clone()),
        };
        let above = range.end.clone().map(|start| KeyRange { start, end: None });
        let kept: Vec<_> = std::iter::once(below).chain(above).collect();
        let all_runs = groups.iter().flat_map(|group| &group.runs);
        for run in all_runs.filter(|run| runs.contains(&run.id)) {
            for sstable in run.overlapping(start, end).iter().rev() {
                self.replace_by_parts(run.id, sstable, &kept);
            }
        }
        live_bytes.saturating_sub(self.version.totals().live_bytes)
    }

    /// Makes `key` the start of a group, unless it is one. Both halves keep the numbers of the runs.
    pub(crate) fn split(&mut self, key: &[u8]) {
        let group = Arc::clone(self.version.group_of(key));
        if *group.range.start == *key {
            return;
        }
        let halves = [KeyRange::new(&[], Some(key)), KeyRange::new(key, None)];
        for run in &group.runs {
            if let Some(sstable) = run.find(key).filter(|it| *it.start != *key) {
                self.replace_by_parts(run.id, sstable, &halves);
            }
        }
        let key = Bytes::copy_from_slice(key);
        self.push(Edit::Split { key });
    }

    /// Joins the group that starts at `key` to the one before it. Runs with the same number become
    /// one, and no number changes; see [`Self::align_runs`].
    pub(crate) fn join(&mut self, key: &[u8]) {
        let key = Bytes::copy_from_slice(key);
        self.push(Edit::Join { key });
    }

    /// Gives the runs of the groups in `range` new numbers, so that all their oldest runs have the
    /// same one, and so on upwards. Joined, they then have no more runs than the largest of them.
    ///
    /// No compaction may be under way in these groups, and no loss may overlap them.
    pub(crate) fn align_runs(&mut self, range: &KeyRange) {
        let groups = self.version.groups_in(&range.start, range.end.as_deref());
        let groups: Vec<_> = groups.cloned().collect();
        let first = self.version.next_run();
        for group in &groups {
            let overlaps = |loss: &Loss| group.range.overlaps(&loss.start, Some(&loss.end));
            let has_loss = self.version.losses().iter().any(overlaps);
            assert!(!has_loss, "a loss refers to the numbers of the runs");
            for (id, run) in (first..).zip(group.runs.iter().rev()) {
                for sstable in &run.sstables {
                    self.replace_by_parts(run.id, sstable, &[]);
                    self.add(id, sstable);
                }
            }
        }
    }

    /// Replaces the list of losses.
    pub(crate) fn set_losses(&mut self, losses: Vec<Loss>) {
        if losses != self.version.losses() {
            self.push(Edit::Losses(losses.into()));
        }
    }

    /// Has the group of `key` rated again, which stores nothing.
    pub(crate) fn touch(&mut self, key: &[u8]) {
        let start = &self.version.group_of(key).range.start;
        self.touched.groups.insert(start.clone());
    }

    /// As [`Self::touch`], for each group that overlaps `start..end`.
    pub(crate) fn touch_range(&mut self, start: &[u8], end: &[u8]) {
        let groups = self.version.groups_in(start, Some(end));
        self.touched
            .groups
            .extend(groups.map(|group| group.range.start.clone()));
    }

    /// Rates the groups that have changed, and returns the new version and the way to it.
    pub(crate) fn finish(
        mut self,
        rate: impl Fn(&Group) -> Rating,
    ) -> (Version, Vec<Edit>, Touched) {
        for key in &self.touched.groups {
            let rating = rate(self.version.group_of(key));
            self.version.rate(key, rating);
        }
        (self.version, self.edits, self.touched)
    }

    fn replace_by_parts(&mut self, run: RunId, sstable: &VirtualSstable, parts: &[KeyRange]) {
        let start = sstable.start.clone();
        self.touch_file(sstable);
        self.push(Edit::Remove { run, start });
        for part in parts {
            if let Some(sstable) = self.narrow(sstable, part) {
                self.push(Edit::Add { run, sstable });
            }
        }
    }

    /// The part of an SSTable that lies in `range`, unless it has no key there.
    fn narrow(&self, sstable: &VirtualSstable, range: &KeyRange) -> Option<VirtualSstable> {
        let start = (&sstable.start).max(&range.start);
        let end = range
            .end
            .as_ref()
            .map_or(&sstable.end, |end| end.min(&sstable.end));
        if start >= end {
            return None;
        }
        if (start, end) == (&sstable.start, &sstable.end) {
            return Some(sstable.clone());
        }
        let bytes = (self.estimate)(sstable, start, end);
        (bytes > 0).then(|| VirtualSstable {
            physical: Arc::clone(&sstable.physical),
            start: start.clone(),
            end: end.clone(),
            bytes: bytes.min(sstable.bytes),
            sequence: sstable.sequence,
        })
    }

    fn touch_file(&mut self, sstable: &VirtualSstable) {
        let file = &sstable.physical.file;
        self.touched.files.insert(file.number, Arc::clone(file));
    }

    fn push(&mut self, edit: Edit) {
        let key = match &edit {
            Edit::Add { sstable, .. } => {
                self.touch_file(sstable);
                Some(&sstable.start)
            }
            Edit::Remove { start: key, .. } | Edit::Split { key } | Edit::Join { key } => Some(key),
            Edit::Losses(_) => None,
        };
        // A split or a join changes the groups on both sides of its key.
        key.inspect(|key| self.touch(key));
        if let Err(misfit) = self.version.apply(edit.clone()) {
            unreachable!("an edit does not fit its version: {misfit}");
        }
        key.inspect(|key| self.touch(key));
        self.edits.push(edit);
    }
}
