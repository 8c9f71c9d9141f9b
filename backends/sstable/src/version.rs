//! A version: all that a database consists of at one moment, and the edits that lead to the next.
//!
//! It never touches the disk. A clone shares everything, and an edit copies only the group, the run
//! and the paths to them that it changes.

mod group;
mod group_map;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};

pub(crate) use self::group::{
    DataFile, Group, Loss, PhysicalSstable, Rating, Run, RunId, VirtualSstable,
};
use self::group_map::GroupMap;
use crate::block::input::compare;
use crate::key_range::KeyRange;

/// The smallest changes of a version, as the manifest stores them.
#[derive(Clone, Debug)]
pub(crate) enum Edit {
    /// Adds an SSTable to a run of the group that it lies in, and makes the run if it is missing.
    Add { run: RunId, sstable: VirtualSstable },
    /// Removes the SSTable that begins at `start`, and its run if it was the last.
    Remove { run: RunId, start: Bytes },
    /// Makes `key` the start of a group. No SSTable may cross it.
    Split { key: Bytes },
    /// Joins the group that starts at `key` to the one before it. Runs with one number become one.
    Join { key: Bytes },
    /// Replaces the list of losses.
    Losses(Arc<[Loss]>),
}

/// Why an edit does not fit a version.
pub(crate) type Misfit = &'static str;

/// How much of a file is in use.
#[derive(Clone, Debug)]
pub(crate) struct FileUse {
    pub(crate) file: Arc<DataFile>,
    /// How many virtual SSTables lie in it.
    pub(crate) sstables: u64,
    /// The sum of their sizes, which are estimates if they were narrowed.
    pub(crate) live_bytes: u64,
    /// None of them lies outside of `start..end`.
    pub(crate) start: Bytes,
    pub(crate) end: Bytes,
    /// Either all SSTables of a file are encrypted, or none is.
    pub(crate) is_plain: bool,
}

impl FileUse {
    pub(crate) fn dead_bytes(&self) -> u64 {
        self.file.bytes.saturating_sub(self.live_bytes)
    }
}

/// Sums over a version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Totals {
    /// The bytes of the files.
    pub(crate) disk_bytes: u64,
    /// The bytes of the virtual SSTables.
    pub(crate) live_bytes: u64,
    pub(crate) entries: u64,
    pub(crate) backlog_bytes: u64,
    /// The files that are not encrypted, and their bytes.
    pub(crate) plain_files: u64,
    pub(crate) plain_bytes: u64,
}

/// The groups, files and losses of a database.
#[derive(Clone, Debug)]
pub(crate) struct Version {
    /// They cover the key space.
    groups: GroupMap,
    /// The rated runs and the start of each group that has any.
    by_runs: RedBlackTreeSetSync<(u64, Bytes)>,
    files: RedBlackTreeMapSync<u64, FileUse>,
    losses: Arc<[Loss]>,
    totals: Totals,
    next_run: RunId,
    next_sequence: u64,
}

impl Default for Version {
    fn default() -> Self {
        Self {
            groups: GroupMap::default(),
            by_runs: RedBlackTreeSetSync::new_sync(),
            files: RedBlackTreeMapSync::new_sync(),
            losses: Arc::default(),
            totals: Totals::default(),
            next_run: 1,
            next_sequence: 1,
        }
    }
}

impl Version {
    /// The group that has `key`.
    #[inline]
    pub(crate) fn group_of(&self, key: &[u8]) -> &Arc<Group> {
        self.groups.last_where(|start| compare(start, key).is_le())
    }

    /// The group that has the keys just below `end`; `None` is the end of the key space.
    pub(crate) fn group_before(&self, end: Option<&[u8]>) -> &Arc<Group> {
        self.groups
            .last_where(|start| end.is_none_or(|end| start < end))
    }

    pub(crate) fn group_count(&self) -> usize {
        self.groups.len()
    }

    /// All groups, in key order.
    pub(crate) fn groups(&self) -> impl Iterator<Item = &Arc<Group>> {
        self.groups.iter()
    }

    /// The groups that overlap `start..end`, in key order.
    pub(crate) fn groups_in<'a>(
        &'a self,
        start: &[u8],
        end: Option<&'a [u8]>,
    ) -> impl Iterator<Item = &'a Arc<Group>> + use<'a> {
        let first = end
            .is_none_or(|end| start < end)
            .then(|| self.group_of(start));
        std::iter::successors(first, move |group| {
            let next = group.range.end.as_deref()?;
            end.is_none_or(|end| next < end)
                .then(|| self.group_of(next))
        })
    }

    /// The groups that have rated runs, those with the most first.
    pub(crate) fn groups_by_runs(&self) -> impl Iterator<Item = &Arc<Group>> {
        let starts = self.by_runs.iter().rev();
        starts.map(|(_, start)| self.group_of(start))
    }

    pub(crate) fn file(&self, number: u64) -> Option<&FileUse> {
        self.files.get(&number)
    }

    /// The files that have a live SSTable, by ascending numbers.
    pub(crate) fn files(&self) -> impl ExactSizeIterator<Item = &FileUse> {
        self.files.values()
    }

    /// The SSTables that lie in a file. It walks the groups between the file's bounds.
    pub(crate) fn sstables_of_file(
        &self,
        number: u64,
    ) -> impl Iterator<Item = (&Arc<Group>, RunId, &VirtualSstable)> {
        let used = self.file(number).into_iter();
        let groups = used.flat_map(|used| self.groups_in(&used.start, Some(&used.end)));
        let runs = groups.flat_map(|group| group.runs.iter().map(move |run| (group, run)));
        runs.flat_map(|(group, run)| run.sstables.iter().map(move |it| (group, run.id, it)))
            .filter(move |(_, _, it)| it.physical.file.number == number)
    }

    pub(crate) fn losses(&self) -> &[Loss] {
        &self.losses
    }

    pub(crate) fn totals(&self) -> Totals {
        self.totals
    }

    /// A number above that of every run and loss.
    pub(crate) fn next_run(&self) -> RunId {
        self.next_run
    }

    /// A sequence number above that of every SSTable.
    pub(crate) fn next_sequence(&self) -> u64 {
        self.next_sequence
    }

    /// The edits that make this version out of an empty one.
    pub(crate) fn edits(&self) -> impl Iterator<Item = Edit> {
        let groups = self.groups().flat_map(|group| {
            let split = group.range.end.clone().map(|key| Edit::Split { key });
            let adds = group.runs.iter().flat_map(|run| {
                run.sstables.iter().map(|sstable| Edit::Add {
                    run: run.id,
                    sstable: sstable.clone(),
                })
            });
            split.into_iter().chain(adds)
        });
        groups.chain([Edit::Losses(Arc::clone(&self.losses))])
    }

    /// A version to be read in `ranges` alone. It has the SSTables that overlap them, and all losses.
    pub(crate) fn restricted_to(&self, ranges: &[Range<Vec<u8>>]) -> Self {
        let (mut bounds, mut sstables) = (BTreeSet::new(), BTreeMap::new());
        for Range { start, end } in ranges {
            for group in self.groups_in(start, Some(end)) {
                bounds.extend(group.range.end.clone());
                for run in &group.runs {
                    for sstable in run.overlapping(start, Some(end)) {
                        sstables.insert((&sstable.start, run.id), sstable);
                    }
                }
            }
        }
        let splits = bounds.into_iter().map(|key| Edit::Split { key });
        let adds = sstables.into_iter().map(|((_, run), sstable)| Edit::Add {
            run,
            sstable: sstable.clone(),
        });
        let mut version = Self::default();
        let losses = Edit::Losses(Arc::clone(&self.losses));
        for edit in splits.chain(adds).chain([losses]) {
            if let Err(misfit) = version.apply(edit) {
                unreachable!("a part of a version is none: {misfit}");
            }
        }
        version
    }

    /// Applies an edit. The ratings of the groups that it changes are stale until [`Self::rate`].
    ///
    /// # Errors
    /// The edit does not fit; the version must be dropped then.
    pub(crate) fn apply(&mut self, edit: Edit) -> Result<(), Misfit> {
        match edit {
            Edit::Add { run, sstable } => self.add(run, sstable),
            Edit::Remove { run, start } => self.remove(run, &start),
            Edit::Split { key } => self.split(key),
            Edit::Join { key } => self.join(&key),
            Edit::Losses(losses) => {
                for loss in &*losses {
                    require(loss.start < loss.end, "a lost range is empty")?;
                    self.use_run(loss.run)?;
                }
                self.losses = losses;
                Ok(())
            }
        }
    }

    /// Sets the rating of the group that has `key`.
    pub(crate) fn rate(&mut self, key: &[u8], rating: Rating) {
        let group = self.group_of(key);
        let (old, start) = (group.rating, group.range.start.clone());
        if old == rating {
            return;
        }
        self.groups.get_mut(key).rating = rating;
        let others = self.totals.backlog_bytes.wrapping_sub(old.backlog_bytes);
        self.totals.backlog_bytes = others.wrapping_add(rating.backlog_bytes);
        if old.runs != rating.runs {
            if old.runs > 0 {
                self.by_runs.remove_mut(&(old.runs, start.clone()));
            }
            if rating.runs > 0 {
                self.by_runs.insert_mut((rating.runs, start));
            }
        }
    }

    fn use_run(&mut self, id: RunId) -> Result<(), Misfit> {
        require(id < 1 << 63, "a run's number is too high")?;
        self.next_run = self.next_run.max(id + 1);
        Ok(())
    }

    fn add(&mut self, id: RunId, sstable: VirtualSstable) -> Result<(), Misfit> {
        require(sstable.start < sstable.end, "an SSTable has no keys")?;
        require(sstable.sequence < 1 << 63, "a sequence number is too high")?;
        self.next_sequence = self.next_sequence.max(sstable.sequence + 1);
        self.use_run(id)?;
        self.count_in(&sstable)?;
        let group = self.groups.get_mut(&sstable.start);
        let fits = group
            .range
            .end
            .as_ref()
            .is_none_or(|end| sstable.end <= end);
        require(fits, "an SSTable crosses the end of its group")?;
        let position = group.runs.partition_point(|run| run.id > id);
        match group.runs.get_mut(position).filter(|run| run.id == id) {
            Some(run) => {
                let overlapping = run.positions(&sstable.start, Some(&sstable.end));
                require(overlapping.is_empty(), "two SSTables of a run overlap")?;
                let run = Arc::make_mut(run);
                run.bytes += sstable.bytes;
                run.sstables.insert(overlapping.start, sstable);
            }
            None => {
                let run = Run {
                    id,
                    bytes: sstable.bytes,
                    sstables: vec![sstable],
                };
                group.runs.insert(position, Arc::new(run));
            }
        }
        Ok(())
    }

    fn remove(&mut self, id: RunId, start: &[u8]) -> Result<(), Misfit> {
        let missing = "a removed SSTable does not exist";
        let group = self.groups.get_mut(start);
        let mut runs = group.runs.iter_mut().enumerate();
        let (position, run) = runs.find(|(_, run)| run.id == id).ok_or(missing)?;
        let found = run.sstables.binary_search_by(|it| (*it.start).cmp(start));
        let run = Arc::make_mut(run);
        let sstable = run.sstables.remove(found.map_err(|_| missing)?);
        run.bytes -= sstable.bytes;
        if run.sstables.is_empty() {
            group.runs.remove(position);
        }
        self.count_out(&sstable);
        Ok(())
    }

    fn split(&mut self, key: Bytes) -> Result<(), Misfit> {
        let lower = self.groups.get_mut(&key);
        require(lower.range.start != key, "a group is split at its start")?;
        let mut upper = Group {
            range: KeyRange {
                start: key.clone(),
                end: lower.range.end.replace(key.clone()),
            },
            ..Group::default()
        };
        for run in &mut lower.runs {
            let position = run.sstables.partition_point(|it| it.end <= key);
            let Some(first) = run.sstables.get(position) else {
                continue;
            };
            require(first.start >= key, "an SSTable crosses a split")?;
            let run = Arc::make_mut(run);
            let sstables = run.sstables.split_off(position);
            let bytes = sstables.iter().map(|it| it.bytes).sum();
            run.bytes -= bytes;
            upper.runs.push(Arc::new(Run {
                id: run.id,
                sstables,
                bytes,
            }));
        }
        lower.runs.retain(|run| !run.sstables.is_empty());
        self.groups.insert(upper);
        Ok(())
    }

    fn join(&mut self, key: &[u8]) -> Result<(), Misfit> {
        let is_bound = !key.is_empty() && *self.group_of(key).range.start == *key;
        require(is_bound, "no two groups meet at a join")?;
        self.rate(key, Rating::default());
        let upper = self.groups.remove(key);
        let lower = self.groups.get_mut(key);
        lower.range.end.clone_from(&upper.range.end);
        for run in &upper.runs {
            let position = lower.runs.partition_point(|it| it.id > run.id);
            match lower.runs.get_mut(position).filter(|it| it.id == run.id) {
                Some(same) => {
                    let same = Arc::make_mut(same);
                    same.bytes += run.bytes;
                    same.sstables.extend_from_slice(&run.sstables);
                }
                None => lower.runs.insert(position, Arc::clone(run)),
            }
        }
        Ok(())
    }

    fn count_in(&mut self, sstable: &VirtualSstable) -> Result<(), Misfit> {
        let file = &sstable.physical.file;
        let sum = |total: u64, more: u64| {
            let sum = total.checked_add(more).filter(|sum| *sum < 1 << 60);
            sum.ok_or("a size is too large")
        };
        self.totals.live_bytes = sum(self.totals.live_bytes, sstable.bytes)?;
        self.totals.entries = sum(self.totals.entries, sstable.entries())?;
        if let Some(used) = self.files.get_mut(&file.number) {
            used.sstables += 1;
            used.live_bytes += sstable.bytes;
            if sstable.start < used.start {
                used.start = sstable.start.clone();
            }
            if sstable.end > used.end {
                used.end = sstable.end.clone();
            }
            return Ok(());
        }
        self.totals.disk_bytes = sum(self.totals.disk_bytes, file.bytes)?;
        let is_plain = sstable.physical.table.descriptor().key.is_none();
        if is_plain {
            self.totals.plain_files += 1;
            self.totals.plain_bytes += file.bytes;
        }
        let used = FileUse {
            is_plain,
            file: Arc::clone(file),
            sstables: 1,
            live_bytes: sstable.bytes,
            start: sstable.start.clone(),
            end: sstable.end.clone(),
        };
        self.files.insert_mut(file.number, used);
        Ok(())
    }

    fn count_out(&mut self, sstable: &VirtualSstable) {
        let number = sstable.physical.file.number;
        self.totals.live_bytes -= sstable.bytes;
        self.totals.entries -= sstable.entries();
        let Some(used) = self.files.get_mut(&number) else {
            unreachable!("the file of a live SSTable is listed");
        };
        used.sstables -= 1;
        used.live_bytes -= sstable.bytes;
        if used.sstables == 0 {
            self.totals.disk_bytes -= used.file.bytes;
            if used.is_plain {
                self.totals.plain_files -= 1;
                self.totals.plain_bytes -= used.file.bytes;
            }
            self.files.remove_mut(&number);
        }
    }
}

fn require(holds: bool, otherwise: Misfit) -> Result<(), Misfit> {
    if holds { Ok(()) } else { Err(otherwise) }
}
