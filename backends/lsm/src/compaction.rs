//! Compaction steps, and how the space of discarded ranges comes back.
//!
//! A step is one merge of the levelled strategy. When it has nothing to do and discarded keys are left in tables that
//! also hold others, everything is rewritten once that pays: the strategy cannot be told which tables to take. What does not fit
//! the caller's budget is done [in place](crate::in_place) instead.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use backend::{CompactionGoal, DiskBudget, Error, Progress, Reclaimed};
use lsm_tree::compaction::CompactionStrategy;
use lsm_tree::{AbstractTree, AnyTree};

use crate::discards::KeyRange;
use crate::in_place::{CHEAP_IN_PLACE_TABLES_MAX, Replacement, Step, Unlimited, is_dead};
use crate::opener::OpenTree;
use crate::space_amplification::Levels;
use crate::state::{EVERY_OLD_VERSION, LsmState};
use crate::strategy::close_gap;
use crate::view::{View, bytes_of};

/// A map up to this size is rewritten for any discarded key that is left.
const ALWAYS_REWRITE_BYTES: u64 = 512 * 1024 * 1024;

/// A larger one, when at least one in so many bytes lies in tables with discarded keys.
const REWRITE_SHARE: u64 = 8;

impl LsmState {
    /// One step, on the caller's thread.
    pub(crate) fn compact(
        &self,
        goal: CompactionGoal,
        budget: Option<&dyn DiskBudget>,
    ) -> Result<Progress, Error> {
        let _maintenance = self.maintenance.lock();
        let open = self.open()?;
        let Some(tree) = open.tree() else {
            return Ok(Progress::Idle);
        };
        self.in_place.schedule_suggested(tree);
        self.recover_and_clean(&open)?;
        self.salvage(&open)?;
        let open = self.open()?;
        self.drop_retired();
        let before = self.view()?;
        let ranges = self.discards.list();
        if let Some(budget) = budget
            && before.tables().any(|table| is_dead(table, &ranges))
        {
            // Dropping them takes a new manifest.
            budget.borrow(0);
        }
        let dropped = self.drop_discarded()?;
        let worked = match (goal, budget) {
            (CompactionGoal::Due, Some(budget)) => self.run_within(&open, budget)?,
            (CompactionGoal::Due, None) if self.in_place.has_work(false) => {
                self.run_within(&open, &Unlimited)?
            }
            (CompactionGoal::Due, None) => {
                self.run_due(&open)? || self.rewrite_for_discards(&open)?
            }
            (CompactionGoal::Everything, _) => self.rewrite_everything(&open)?,
        };
        if !worked && dropped.bytes == 0 {
            return Ok(Progress::Idle);
        }
        self.drop_discarded()?;
        let progress = compare(&before, &*self.view()?);
        drop(before);
        self.drop_retired();
        self.compactions.fetch_add(1, Ordering::Relaxed);
        if let Progress::Worked { written_bytes, .. } = progress {
            self.compaction_written_bytes
                .fetch_add(written_bytes, Ordering::Relaxed);
        }
        Ok(progress)
    }

    /// Runs something of the tree, publishes what it did, and says whether it did anything.
    fn run(
        &self,
        open: &OpenTree,
        work: impl FnOnce(&AnyTree) -> lsm_tree::Result<()>,
    ) -> Result<bool, Error> {
        let Some(tree) = open.tree() else {
            return Ok(false);
        };
        let before = tree.current_version().id();
        let done = work(tree);
        if let Err(error) = done {
            self.failed();
            // Gives the space of what was half written back at once, unless an ingest is alive.
            self.recover_and_clean(open).or_else(|error| match error {
                Error::IngestInProgress => Ok(()),
                other => Err(other),
            })?;
            return Err(self.view()?.failed("compact", error));
        }
        let worked = tree.current_version().id() != before;
        if worked {
            self.publish(open);
        }
        Ok(worked)
    }

    /// The usual step if there is room for it, or else one in place.
    fn run_within(&self, open: &OpenTree, budget: &dyn DiskBudget) -> Result<bool, Error> {
        let Some(tree) = open.tree() else {
            return Ok(false);
        };
        let spare_bytes = budget.spare_bytes();
        let has_room = self.in_place.merge_bytes_max(tree) <= spare_bytes;
        if has_room && self.run_due(open)? {
            return Ok(true);
        }
        let bytes = self.view()?.bytes();
        let is_needed = !has_room || budget.is_short() || self.in_place.backlog_bytes() > 0;
        if !is_needed && tree.table_count() > CHEAP_IN_PLACE_TABLES_MAX {
            return Ok(bytes <= spare_bytes && self.rewrite_for_discards(open)?);
        }
        // Beyond that size only a few files have discarded keys beside others, so rewriting just those is far cheaper.
        if bytes <= ALWAYS_REWRITE_BYTES.min(spare_bytes) && self.rewrite_for_discards(open)? {
            return Ok(true);
        }
        let step = self.in_place.prepare(tree, budget);
        let step = step.inspect_err(|error| self.opener.losses.note_failure(error))?;
        let Some(Step::Replace(replacement)) = step else {
            return Ok(step.is_some());
        };
        self.replace(open, tree, replacement)
    }

    fn replace(
        &self,
        open: &OpenTree,
        tree: &AnyTree,
        replacement: Replacement,
    ) -> Result<bool, Error> {
        let _installs = self.hold_installs();
        let installed = replacement.install(tree).inspect_err(|_| self.failed());
        // Also after a failure: an ingest may have published the version that was taken back.
        self.publish(open);
        installed.map(|_| true)
    }

    fn run_due(&self, open: &OpenTree) -> Result<bool, Error> {
        let Some(tree) = open.tree() else {
            return Ok(false);
        };
        if let Some(strategy) = close_gap(tree) {
            return self.run_strategy(open, Arc::new(strategy));
        }
        let options = self.strategy_options;
        match self.levels_if_saving_space(tree) {
            Some(levels) => self.minimize_space(open, &levels),
            None if options.is_premature(tree) => Ok(false),
            None => self.run_strategy(open, Arc::new(options.next_strategy(tree))),
        }
    }

    pub(crate) fn run_strategy(
        &self,
        open: &OpenTree,
        strategy: Arc<dyn CompactionStrategy>,
    ) -> Result<bool, Error> {
        self.merge(
            open,
            |tree| self.in_place.prepare_merge(tree, &*strategy),
            |tree| tree.compact(Arc::clone(&strategy), EVERY_OLD_VERSION),
        )
    }

    /// Installs what `prepare` has merged, as it does for long values and uncompressed files, or else runs the tree's `work`.
    fn merge(
        &self,
        open: &OpenTree,
        prepare: impl FnOnce(&AnyTree) -> Result<Option<Replacement>, Error>,
        work: impl FnOnce(&AnyTree) -> lsm_tree::Result<()>,
    ) -> Result<bool, Error> {
        let Some(tree) = open.tree() else {
            return Ok(false);
        };
        match prepare(tree).inspect_err(|error| self.opener.losses.note_failure(error))? {
            Some(replacement) => self.replace(open, tree, replacement),
            None => self.run(open, work),
        }
    }

    fn levels_if_saving_space(&self, tree: &AnyTree) -> Option<Levels> {
        let saves_space = self.minimizes_space.load(Ordering::Relaxed);
        saves_space.then(|| Levels::of(tree, self.strategy_options))
    }

    fn rewrite_everything(&self, open: &OpenTree) -> Result<bool, Error> {
        if self.view()?.runs().is_empty() {
            return Ok(false);
        }
        self.rewriting.store(true, Ordering::Release);
        let table_bytes = |tree: &AnyTree| {
            self.levels_if_saving_space(tree)
                .map_or(self.strategy_options.grown_table_bytes(tree), |levels| {
                    levels.last_level_table_bytes()
                })
        };
        let done = self.merge(
            open,
            |tree| self.in_place.prepare_major(tree, table_bytes(tree)),
            |tree| tree.major_compact(table_bytes(tree), EVERY_OLD_VERSION),
        );
        self.rewriting.store(false, Ordering::Release);
        done
    }

    /// Rewrites everything if discarded keys are left among others and it pays.
    fn rewrite_for_discards(&self, open: &OpenTree) -> Result<bool, Error> {
        let ranges = self.discards.list();
        let view = self.view()?;
        let touched = |table: &&lsm_tree::Table| {
            let keys = &table.metadata.key_range;
            ranges
                .iter()
                .any(|range| range.overlaps(keys.min(), keys.max()))
        };
        let touched_bytes = bytes_of(view.tables().filter(touched));
        let total_bytes = view.bytes();
        let pays =
            total_bytes <= ALWAYS_REWRITE_BYTES || touched_bytes >= total_bytes / REWRITE_SHARE;
        if touched_bytes == 0 || !pays {
            return Ok(false);
        }
        drop(view);
        self.rewrite_everything(open)
    }

    /// Drops the tables that hold nothing but discarded keys, and forgets the ranges of which nothing is left.
    ///
    /// The caller holds `maintenance`.
    pub(crate) fn drop_discarded(&self) -> Result<Reclaimed, Error> {
        let mut reclaimed = Reclaimed::default();
        if self.discards.len() == 0 {
            return Ok(reclaimed);
        }
        let open = self.open()?;
        for range in self.discards.list() {
            let view = self.view()?;
            let covered = |table: &&lsm_tree::Table| {
                let keys = &table.metadata.key_range;
                range.covers(keys.min(), keys.max())
            };
            let bytes = bytes_of(view.tables().filter(covered));
            drop(view);
            if bytes > 0 && self.run(&open, |tree| tree.drop_range::<&[u8], _>(range.bounds()))? {
                reclaimed.bytes += bytes;
            }
            if !holds(&*self.view()?, &range) {
                self.discards.done(&range);
            }
        }
        Ok(reclaimed)
    }
}

/// Whether a table may hold a key of the range, a deleted one included.
fn holds(view: &View, range: &KeyRange) -> bool {
    let (start, end) = range.bounds();
    let bounds = (
        start.map(lsm_tree::UserKey::new),
        end.map(lsm_tree::UserKey::new),
    );
    for table in view.overlapping(range) {
        // An error counts too. A start repeats each discard, and must not fail at a damaged block.
        if table.range(bounds.clone()).next().is_some() {
            return true;
        }
    }
    false
}

/// What a step replaced and wrote.
fn compare(before: &View, after: &View) -> Progress {
    Progress::Worked {
        read_bytes: before.bytes_missing_in(after),
        written_bytes: after.bytes_missing_in(before),
    }
}
