//! Compaction for a disk that is short of space: one file is replaced by what is alive in it, at the same place in the tree.
//!
//! A merge of the levelled strategy needs room for many files, and a major compaction for all. A step here writes one file
//! that is not larger than what it replaces, so the space that it needs does not grow with the database. In this order, steps
//!
//! 1. drop the files that hold only discarded keys,
//! 2. rewrite those that hold some, the largest share of them first,
//! 3. merge neighbouring runs of the first level, so that flushes can go on,
//! 4. rewrite the files of a scheduled rewrite, and those in which reads pass many dead entries, the oldest first.
//!
//! A file that a checkpoint links is left alone, since its space would not come back.
//!
//! The same means serve the ordinary merges of a tree with long values.
//!
//! The `fjall` engine has the same tree, and uses this too.

mod entries;
mod install;
mod layout;
mod merge;
mod rewrite;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use backend::suggestions::Suggestions;
use backend::{DiskBudget, Error, GcHooks};
use lsm_tree::compaction::{self, Choice, CompactionStrategy};
use lsm_tree::{AbstractTree, AnyTree, CompressionType, SeqNo, Table, TableId};
use parking_lot::Mutex;

pub use install::{Replacement, SKIPPED};

use crate::discards::{Discards, KeyRange};
use crate::error::translate;
use crate::long_values::LongValues;
use crate::strategy::StrategyOptions;
use crate::table::TableReader;
use crate::view::{bytes_of, table_bytes};
use layout::{Input, Layout};
use rewrite::{Rewrite, Rewritten, Tools};

/// A step in place keeps flushes from being installed, for a time that grows with the square of the number of files: the tree
/// searches a list for each file that it moves. That is a tenth of a second for so many, and seconds for 10 TB.
pub(crate) const CHEAP_IN_PLACE_TABLES_MAX: usize = 20_000;

/// A smaller tree moves its files down without compressing them.
const UNCOMPRESSED_TREE_BYTES: u64 = 64 << 20;

/// With so many runs in the first level, neighbouring ones are merged.
const FIRST_LEVEL_RUNS_MAX: usize = 12;

/// Files are rewritten for the sake of reads once those have passed a dead entry for every so many of their bytes. The
/// rewrite then costs a few times as much as the reads have.
const BYTES_PER_PASSED_ENTRY: u64 = 64;

/// An install costs as much as rewriting so many bytes.
const INSTALL_BYTES: u64 = 4 << 20;

/// The budget of a caller that has none.
pub struct Unlimited;

impl DiskBudget for Unlimited {
    fn is_short(&self) -> bool {
        false
    }

    fn spare_bytes(&self) -> u64 {
        u64::MAX
    }

    fn loan_bytes_max(&self) -> u64 {
        u64::MAX
    }

    fn borrow(&self, _bytes: u64) {}
}

/// The steps of one engine. The caller runs one at a time.
pub struct InPlace {
    hooks: Arc<dyn GcHooks>,
    discards: Discards,
    block_bytes: u32,
    options: StrategyOptions,
    /// The sizes of the tables that a scheduled rewrite has not reached.
    scheduled: Mutex<BTreeMap<TableId, u64>>,
    /// For a table whose live part has outgrown a budget, that budget.
    outgrown: Mutex<BTreeMap<TableId, u64>>,
    /// The last look found nothing that could be done, and nothing was asked for since.
    is_stalled: AtomicBool,
    suggestions: Arc<Suggestions>,
    long_values: LongValues,
}

impl InPlace {
    /// For a tree with the default options of the levelled strategy, in the engine that has `directory`.
    #[must_use]
    pub fn new(directory: &Path, hooks: Arc<dyn GcHooks>, block_bytes: u32) -> Self {
        Self::with(
            directory,
            hooks,
            Discards::default(),
            block_bytes,
            StrategyOptions::default(),
        )
    }

    pub(crate) fn with(
        directory: &Path,
        hooks: Arc<dyn GcHooks>,
        discards: Discards,
        block_bytes: u32,
        options: StrategyOptions,
    ) -> Self {
        Self {
            hooks,
            discards,
            block_bytes,
            options,
            scheduled: Mutex::default(),
            outgrown: Mutex::default(),
            is_stalled: AtomicBool::new(false),
            suggestions: Arc::default(),
            long_values: LongValues::new(directory),
        }
    }

    /// Ingests take their turns here.
    #[must_use]
    pub fn long_values(&self) -> &LongValues {
        &self.long_values
    }

    /// Writes the files of the merge that `strategy` chooses, if the tree has long values, or compresses the files that it
    /// would move. With `None`, the step is left to the tree.
    pub(crate) fn prepare_merge(
        &self,
        tree: &AnyTree,
        strategy: &dyn CompactionStrategy,
    ) -> Result<Option<Replacement>, Error> {
        let has_long_values = self.long_values.are_in(tree);
        let is_large = bytes_of(tree.current_version().iter_tables()) >= UNCOMPRESSED_TREE_BYTES;
        if !has_long_values && !is_large {
            return Ok(None);
        }
        // No table is in another merge, and the type that would say so has no public name.
        match strategy.choose(
            &tree.current_version(),
            tree.tree_config(),
            &Default::default(),
        ) {
            Choice::Merge(input) if has_long_values => self.merge(tree, &input).map(Some),
            Choice::Move(mut input) if is_large && self.needs_compression(tree, &input) => {
                input.canonical_level = tree.tree_config().level_count - 1;
                self.merge(tree, &input).map(Some)
            }
            Choice::DoNothing | Choice::Merge(_) | Choice::Move(_) | Choice::Drop(_) => Ok(None),
        }
    }

    /// Whether a move takes uncompressed files to a level where they may stay. The files of a stream or a conversion
    /// overlap nothing, so no merge would ever compress them.
    fn needs_compression(&self, tree: &AnyTree, input: &compaction::Input) -> bool {
        let version = tree.current_version();
        let is_moved = |table: &&Table| input.table_ids.contains(&table.id());
        let moved = Vec::from_iter(version.iter_tables().filter(is_moved));
        let is_plain =
            |table: &&Table| table.metadata.data_block_compression == CompressionType::None;
        (input.canonical_level > 1 || input.dest_level + 1 == tree.tree_config().level_count)
            && tree.table_count() <= CHEAP_IN_PLACE_TABLES_MAX
            && moved.iter().any(is_plain)
            && bytes_of(moved.iter().copied()) <= self.merge_bytes_max(tree)
    }

    /// Does the next step of the levelled strategy in a tree with long values, but for the install of a merge.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Corrupt`]. The manifest on disk may be ahead of the tree.
    pub fn prepare_levelled(&self, tree: &AnyTree) -> Result<Option<Step>, Error> {
        let strategy = self.options.strategy();
        if let Some(replacement) = self.prepare_merge(tree, &strategy)? {
            return Ok(Some(Step::Replace(replacement)));
        }
        let before = tree.current_version().id();
        let moved = tree.compact(Arc::new(strategy), SeqNo::MAX);
        moved.map_err(|error| translate("compact", error))?;
        Ok((tree.current_version().id() != before).then_some(Step::Skip))
    }

    /// Writes the files of a merge of all tables, if the tree has long values. With `None`, that is left to the tree.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Corrupt`]; nothing has changed.
    pub fn prepare_major(
        &self,
        tree: &AnyTree,
        table_bytes: u64,
    ) -> Result<Option<Replacement>, Error> {
        if !self.long_values.are_in(tree) {
            return Ok(None);
        }
        let last_level = tree.tree_config().level_count - 1;
        let input = compaction::Input {
            table_ids: tree
                .current_version()
                .iter_tables()
                .map(Table::id)
                .collect(),
            dest_level: last_level,
            canonical_level: last_level,
            target_size: table_bytes,
        };
        self.merge(tree, &input).map(Some)
    }

    fn merge(&self, tree: &AnyTree, input: &compaction::Input) -> Result<Replacement, Error> {
        merge::merge(tree, input, self.tools()).map_err(|error| translate("compact", error))
    }

    fn tools(&self) -> Tools<'_> {
        Tools {
            hooks: &*self.hooks,
            discards: &self.discards,
            long_values: &self.long_values,
            block_bytes: self.block_bytes,
        }
    }

    /// Notes keys that nobody will read or write again.
    pub fn discard(&self, start: &[u8], end: Option<&[u8]>) {
        self.discards.add(KeyRange::new(start, end));
        self.is_stalled.store(false, Ordering::Release);
    }

    /// Whether a scheduled rewrite can go on, or with `counts_discards` the removal of discarded keys.
    #[must_use]
    pub fn has_work(&self, counts_discards: bool) -> bool {
        let is_asked = self.backlog_bytes() > 0 || counts_discards && self.discards.len() > 0;
        is_asked && !self.is_stalled.load(Ordering::Acquire)
    }

    /// About the most bytes that a merge of the levelled strategy writes.
    #[must_use]
    pub fn merge_bytes_max(&self, tree: &AnyTree) -> u64 {
        self.options.merge_bytes_max(tree)
    }

    /// See [`Engine::schedule_rewrite`](backend::Engine::schedule_rewrite).
    pub fn schedule(&self, tree: &AnyTree) {
        let version = tree.current_version();
        let sizes = version
            .iter_tables()
            .map(|table| (table.id(), table_bytes(table)));
        *self.scheduled.lock() = sizes.collect();
        self.outgrown.lock().clear();
        self.is_stalled.store(false, Ordering::Release);
    }

    /// The ranges in which reads have passed many dead entries.
    #[must_use]
    pub fn suggestions(&self) -> &Arc<Suggestions> {
        &self.suggestions
    }

    /// Schedules the files of the suggested ranges whose reads have cost enough, unless others are still being rewritten.
    pub fn schedule_suggested(&self, tree: &AnyTree) {
        if self.has_work(false) {
            return;
        }
        let (version, mut due) = (tree.current_version(), Vec::new());
        self.suggestions.take(|suggestion| {
            let ranges = [KeyRange::new(
                &suggestion.keys.start,
                Some(&suggestion.keys.end),
            )];
            let touched = |table: &&Table| overlapping(table, &ranges).next().is_some();
            let tables = Vec::from_iter(version.iter_tables().filter(touched));
            let cost = bytes_of(tables.iter().copied()) + INSTALL_BYTES;
            let is_due = suggestion.passed >= cost / BYTES_PER_PASSED_ENTRY;
            due.extend(is_due.then_some(tables));
            is_due
        });
        // What a checkpoint links is not rewritten, and then the deletes above it have to stay.
        due.retain(|tables| !tables.iter().any(|table| is_linked(table)));
        for table in due.into_iter().flatten() {
            self.scheduled.lock().insert(table.id(), table_bytes(table));
            self.is_stalled.store(false, Ordering::Release);
        }
    }

    /// See [`Engine::rewrite_backlog_bytes`](backend::Engine::rewrite_backlog_bytes).
    #[must_use]
    pub fn backlog_bytes(&self) -> u64 {
        self.scheduled.lock().values().sum()
    }

    /// Writes the file of the next step. `None` if nothing is to be done that fits the budget.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Corrupt`]; nothing has changed.
    pub fn prepare(&self, tree: &AnyTree, budget: &dyn DiskBudget) -> Result<Option<Step>, Error> {
        let is_idle = self.discards.len() == 0
            && self.scheduled.lock().is_empty()
            && !self.has_runs_to_merge(tree, budget);
        if is_idle {
            return Ok(None);
        }
        let (layout, ranges) = (Layout::of(tree), self.discards.list());
        let alive = BTreeSet::from_iter(layout.tables().map(|(_, table)| table.id()));
        self.scheduled.lock().retain(|id, _| alive.contains(id));
        self.outgrown.lock().retain(|id, _| alive.contains(id));
        let tables = layout.tables().map(|(_, table)| table);
        let dead = Vec::from_iter(tables.filter(|table| is_dead(table, &ranges)).cloned());
        if !dead.is_empty() {
            budget.borrow(0);
            return Ok(Some(Step::Replace(Replacement::new(
                dead,
                None,
                layout.version,
            ))));
        }
        let bytes_max = budget.loan_bytes_max();
        let input = self
            .most_dead(tree, &layout, &ranges, bytes_max)?
            .or_else(|| {
                let is_due = self.has_runs_to_merge(tree, budget);
                is_due.then(|| self.neighbouring_runs(&layout, budget))?
            })
            .or_else(|| self.next_scheduled(&layout, bytes_max));
        self.is_stalled.store(input.is_none(), Ordering::Release);
        input
            .map(|input| self.rewrite(tree, &layout, input, budget))
            .transpose()
    }

    fn rewrite(
        &self,
        tree: &AnyTree,
        layout: &Layout,
        input: Input,
        budget: &dyn DiskBudget,
    ) -> Result<Step, Error> {
        let bytes_max = budget.loan_bytes_max();
        budget.borrow(bytes_of(input.tables.iter()).min(bytes_max));
        let rewrite = Rewrite {
            tree,
            layout,
            input: &input,
            tools: self.tools(),
            bytes_max,
        };
        let ids = input.tables.iter().map(Table::id);
        match rewrite.run()? {
            Rewritten::Changed(output) => {
                return Ok(Step::Replace(Replacement::new(
                    input.tables,
                    output,
                    layout.version,
                )));
            }
            Rewritten::Unchanged => ids.for_each(|id| _ = self.scheduled.lock().remove(&id)),
            Rewritten::TooLarge => self.outgrown.lock().extend(ids.map(|id| (id, bytes_max))),
        }
        Ok(Step::Skip)
    }

    /// Whether rewriting a table can free space, and is not known to need more than there is.
    fn is_worth_trying(&self, table: &Table, bytes_max: u64) -> bool {
        let outgrown = self.outgrown.lock().get(&table.id()).copied();
        outgrown.is_none_or(|tried| bytes_max > tried.saturating_add(tried / 4))
            && !is_linked(table)
    }

    /// The table with the largest share of discarded keys whose other keys fit. Forgets the ranges if no table has any.
    fn most_dead(
        &self,
        tree: &AnyTree,
        layout: &Layout,
        ranges: &[KeyRange],
        bytes_max: u64,
    ) -> Result<Option<Input>, Error> {
        let touched = layout
            .tables()
            .filter(|(_, table)| overlapping(table, ranges).next().is_some());
        let mut touched = Vec::from_iter(touched.map(|(run, table)| {
            let live_bytes = table_bytes(table).saturating_sub(bytes_within(tree, table, ranges));
            (live_bytes, run, table)
        }));
        touched.sort_by_key(|(live_bytes, _, table)| {
            live_bytes.saturating_mul(1_000) / table_bytes(table).max(1)
        });
        let mut is_any_left = false;
        for (live_bytes, run, table) in touched {
            let fits = live_bytes <= bytes_max && self.is_worth_trying(table, bytes_max);
            if (fits || !is_any_left) && holds_any(table, ranges)? {
                if fits {
                    return Ok(Some(Input::single(run, table)));
                }
                is_any_left = true;
            }
        }
        if !is_any_left {
            ranges.iter().for_each(|range| self.discards.done(range));
        }
        Ok(None)
    }

    fn has_runs_to_merge(&self, tree: &AnyTree, budget: &dyn DiskBudget) -> bool {
        tree.l0_run_count() >= FIRST_LEVEL_RUNS_MAX
            && self.merge_bytes_max(tree) > budget.spare_bytes()
    }

    /// The most neighbouring runs of the first level that together make one file.
    fn neighbouring_runs(&self, layout: &Layout, budget: &dyn DiskBudget) -> Option<Input> {
        let loan_bytes_max = budget.loan_bytes_max();
        let bytes_max = loan_bytes_max.min(self.options.table_bytes);
        let first_level = layout.runs.iter().take_while(|(level, _)| *level == 0);
        let sizes = Vec::from_iter(first_level.map(|(_, tables)| {
            let is_free = |table| self.is_worth_trying(table, loan_bytes_max);
            tables.iter().all(is_free).then(|| bytes_of(tables.iter()))
        }));
        let from = |first: usize| {
            let mut left = bytes_max;
            let fitting = sizes.iter().skip(first).map_while(|bytes| {
                left = left.checked_sub((*bytes)?)?;
                Some(())
            });
            first..first + fitting.count()
        };
        let runs = (0..sizes.len()).map(from).max_by_key(Range::len)?;
        let tables = layout.tables().filter(|(run, _)| runs.contains(run));
        let tables = tables.map(|(_, table)| table.clone()).collect();
        (runs.len() > 1).then_some(Input { runs, tables })
    }

    /// The oldest first, so that a later step finds nothing left below its deletes.
    fn next_scheduled(&self, layout: &Layout, bytes_max: u64) -> Option<Input> {
        let (run, table) = layout.tables().rev().find(|(_, table)| {
            let is_scheduled = self.scheduled.lock().contains_key(&table.id());
            is_scheduled && self.is_worth_trying(table, bytes_max)
        })?;
        Some(Input::single(run, table))
    }
}

/// The outcome of [`InPlace::prepare`].
pub enum Step {
    /// A file was read or moved, and stays as it is.
    Skip,
    /// Files can be replaced.
    Replace(Replacement),
}

/// The ranges that reach into a table. They ascend.
fn overlapping<'a>(table: &'a Table, ranges: &'a [KeyRange]) -> impl Iterator<Item = &'a KeyRange> {
    let keys = &table.metadata.key_range;
    let is_before = |range: &KeyRange| {
        range
            .end
            .as_ref()
            .is_some_and(|end| end[..] <= keys.min()[..])
    };
    let rest = ranges.iter().skip(ranges.partition_point(is_before));
    rest.take_while(|range| range.overlaps(keys.min(), keys.max()))
}

/// Whether a table holds nothing but discarded keys.
pub(crate) fn is_dead(table: &Table, ranges: &[KeyRange]) -> bool {
    let keys = &table.metadata.key_range;
    overlapping(table, ranges).any(|range| range.covers(keys.min(), keys.max()))
}

/// Whether a table holds a key of the ranges, a deleted one included.
fn holds_any(table: &Table, ranges: &[KeyRange]) -> Result<bool, Error> {
    for range in overlapping(table, ranges) {
        let (start, end) = range.bounds();
        let key = lsm_tree::UserKey::new;
        let first = table.range((start.map(key), end.map(key))).next();
        let first = first.transpose();
        if first
            .map_err(|error| translate("look for discarded keys", error))?
            .is_some()
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// See [`Engine::approximate_size`](backend::Engine::approximate_size).
#[must_use]
pub fn bytes_between(tree: &AnyTree, start: &[u8], end: &[u8]) -> u64 {
    let (ranges, version) = ([KeyRange::new(start, Some(end))], tree.current_version());
    let touched = |table: &&Table| overlapping(table, &ranges).next().is_some();
    let tables = version.iter_tables().filter(touched);
    tables.map(|table| bytes_within(tree, table, &ranges)).sum()
}

/// About the bytes of a table's keys in some ranges, by its index.
fn bytes_within(tree: &AnyTree, table: &Table, ranges: &[KeyRange]) -> u64 {
    let reader = TableReader::new(tree, table.clone(), None);
    let bytes = |range: &KeyRange| {
        let end = match &range.end {
            Some(end) => reader.offset_of(end)?,
            None => table_bytes(table),
        };
        Some(end.saturating_sub(reader.offset_of(&range.start)?))
    };
    overlapping(table, ranges).filter_map(bytes).sum()
}

fn is_linked(table: &Table) -> bool {
    std::fs::metadata(&*table.path).is_ok_and(|file| file.nlink() > 1)
}
