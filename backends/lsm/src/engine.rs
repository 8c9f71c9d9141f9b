//! The engine: the storage trait over what [`state`](crate::state) keeps.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use backend::{
    Bytes, CacheLookups, Changes, CompactionGoal, Damage, DiskBudget, Engine, Error, FilterMemory,
    Health, Ingest, Progress, ReadOptions, Reclaimed, Snapshot, Stats, VerifyReport,
};
use lsm_tree::AbstractTree;

use crate::changes::{ViewChanges, sequence_after};
use crate::discards::KeyRange;
use crate::ingest::LsmIngest;
use crate::losses::Loss;
use crate::snapshot::ViewSnapshot;
use crate::state::LsmState;
use crate::verify;
use crate::view::OnLoss;

/// From this many runs on, an ingest does a compaction step first.
const RUNS_SOFT_LIMIT: usize = 64;

/// From this many on it is refused: the manifest has room for 255 in a level.
const RUNS_HARD_LIMIT: usize = 250;

/// `lsm-tree` behind the storage trait.
pub struct LsmEngine {
    pub(crate) state: Arc<LsmState>,
}

impl LsmEngine {
    pub(crate) fn new(state: LsmState) -> Self {
        Self {
            state: Arc::new(state),
        }
    }

    /// Calls `body` while the lock is held that the tree holds over the syncs of an install.
    ///
    /// For the conformance check of C16.
    ///
    /// # Errors
    /// [`Error::Closed`] if the engine has been closed.
    pub fn while_install_held(&self, body: &mut dyn FnMut()) -> Result<(), Error> {
        let open = self.state.open()?;
        let tree = open.tree_to_write(&self.state.opener)?;
        let _held = tree.get_version_history_lock();
        body();
        Ok(())
    }

    /// Keeps the runs in bounds before another one comes.
    fn limit_runs(&self) -> Result<(), Error> {
        let runs = || Ok::<_, Error>(self.state.view()?.runs().len());
        // Rewriting everything may take an hour; then the limit of the manifest is the limit.
        if runs()? < RUNS_SOFT_LIMIT
            || self.state.rewriting.load(Ordering::Acquire) && runs()? < RUNS_HARD_LIMIT
        {
            return Ok(());
        }
        // The step in progress may do.
        drop(self.state.maintenance.lock());
        if runs()? < RUNS_SOFT_LIMIT {
            return Ok(());
        }
        match self.compact(CompactionGoal::Due) {
            // What keeps compactions from working must not keep writes from coming in, as long as there is room.
            Err(_) if runs()? < RUNS_HARD_LIMIT => Ok(()),
            compacted => compacted.map(drop),
        }
    }

    fn compact_step(
        &self,
        goal: CompactionGoal,
        budget: Option<&dyn DiskBudget>,
    ) -> Result<Progress, Error> {
        let progress = self.state.compact(goal, budget);
        // A step without work says nothing about a disk that has refused a flush.
        if !matches!(progress, Ok(Progress::Idle)) {
            self.state.record_outcome(&progress);
        }
        progress
    }

    fn new_snapshot(&self, lost: OnLoss, options: ReadOptions) -> Arc<dyn Snapshot> {
        let view = self.state.thread_view().ok();
        Arc::new(ViewSnapshot::new(view, lost, options))
    }

    /// Replaced views that are still read, or were when a writer looked last.
    #[must_use]
    pub fn retired_views(&self) -> usize {
        self.state.retired_count()
    }
}

impl Engine for LsmEngine {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.state
            .thread_view()?
            .get(key, OnLoss::Fails, ReadOptions::default(), None)
    }

    fn snapshot(&self) -> Arc<dyn Snapshot> {
        self.new_snapshot(OnLoss::Fails, ReadOptions::default())
    }

    fn snapshot_with(&self, options: ReadOptions) -> Arc<dyn Snapshot> {
        self.new_snapshot(OnLoss::Fails, options)
    }

    fn survivors(&self) -> Arc<dyn Snapshot> {
        self.new_snapshot(OnLoss::IsAbsent, ReadOptions::default())
    }

    fn sequence(&self) -> Option<u64> {
        // The tree is not reopened while a replaced view is held.
        let view = self.state.view().ok()?;
        let sequence = sequence_after(view.tables());
        let floor = &self.state.opener.sequence_floor;
        floor.fetch_max(sequence, Ordering::SeqCst);
        Some(sequence)
    }

    fn changes_since(&self, sequence: u64) -> Option<Arc<dyn Changes>> {
        Some(Arc::new(ViewChanges::new(
            self.state.view().ok()?,
            sequence,
        )))
    }

    fn damage(&self) -> Damage {
        Damage {
            awaits_compaction: self.state.opener.losses.awaits_compaction(),
            lost: self
                .state
                .view()
                .iter()
                .flat_map(|view| view.losses())
                .map(Loss::range)
                .collect(),
        }
    }

    fn mark_restored(&self, lost: &Range<Vec<u8>>, restored: &Range<Vec<u8>>) -> Result<(), Error> {
        self.state.open()?;
        let losses = &self.state.opener.losses;
        losses.remove(lost, restored)?;
        self.state.republish(|view| view.with_losses(losses.list()));
        Ok(())
    }

    fn ingest(&self) -> Result<Box<dyn Ingest>, Error> {
        self.limit_runs()?;
        let open = self.state.begin_ingest()?;
        Ok(Box::new(LsmIngest::new(self.state.clone(), open)))
    }

    fn discard_range(&self, start: &[u8], end: Option<&[u8]>) -> Result<Reclaimed, Error> {
        self.state.open()?;
        self.state.discards.add(KeyRange::new(start, end));
        // A compaction in progress does the rest when it is done.
        match self.state.maintenance.try_lock() {
            Some(_maintenance) => self.state.drop_discarded(),
            None => Ok(Reclaimed::default()),
        }
    }

    fn compact(&self, goal: CompactionGoal) -> Result<Progress, Error> {
        self.compact_step(goal, None)
    }

    fn compact_within(&self, budget: &dyn DiskBudget) -> Result<Progress, Error> {
        self.compact_step(CompactionGoal::Due, Some(budget))
    }

    fn schedule_rewrite(&self) {
        if let Ok(open) = self.state.open()
            && let Some(tree) = open.tree()
        {
            self.state.in_place.schedule(tree);
        }
    }

    fn rewrite_backlog_bytes(&self) -> Option<u64> {
        Some(self.state.in_place.backlog_bytes())
    }

    fn suggest_compaction(&self, start: &[u8], end: &[u8], passed: u64) {
        let suggestions = self.state.in_place.suggestions();
        suggestions.add(start.to_vec()..end.to_vec(), passed);
    }

    fn checkpoint(&self, directory: &Path) -> Result<(), Error> {
        self.state.checkpoint(directory)
    }

    fn verify(&self, cancel: &AtomicBool) -> Result<VerifyReport, Error> {
        self.verify_with_progress(cancel, &mut |_| {})
    }

    fn live_files(&self) -> Result<Vec<backend::LiveFile>, Error> {
        Ok(verify::live_files(self.state.view()?.tables()))
    }

    fn verify_file(
        &self,
        number: u64,
        cancel: &AtomicBool,
        on_read: &mut dyn FnMut(u64),
    ) -> Result<VerifyReport, Error> {
        let path = self.state.open()?.directory.path.clone();
        let check = verify::FileCheck::open((&path, &path), self.state.view()?.tables(), number)?;
        check.run(&self.state.opener.losses, cancel, on_read)
    }

    fn verify_with_progress(
        &self,
        cancel: &AtomicBool,
        on_read: &mut dyn FnMut(u64),
    ) -> Result<VerifyReport, Error> {
        let directory = self.state.open()?.directory.clone();
        let (view, losses) = (self.state.view()?, &self.state.opener.losses);
        let paths = (&*directory.path, &*directory.path);
        verify::verify(paths, view.tables(), losses, cancel, on_read)
    }

    fn stats(&self) -> Stats {
        let Ok(view) = self.state.view() else {
            return Stats::default();
        };
        let pinned = |table: &lsm_tree::Table| {
            (table.pinned_filter_size() + table.pinned_block_index_size()) as u64
        };
        Stats {
            disk_bytes: view.bytes(),
            files: view.tables().count() as u64,
            entries: view.tables().map(|table| table.metadata.item_count).sum(),
            runs: view.runs().len() as u64,
            runs_limit: Some(RUNS_SOFT_LIMIT as u64),
            cache_bytes: self.state.opener.cache.used_bytes(),
            pinned_bytes: view.tables().map(pinned).sum(),
            pending_discards: self.state.discards.len(),
            ingests: self.state.ingests.load(Ordering::Relaxed),
            compactions: self.state.compactions.load(Ordering::Relaxed),
            compaction_written_bytes: self.state.compaction_written_bytes.load(Ordering::Relaxed),
        }
    }

    fn approximate_size(&self, start: &[u8], end: &[u8]) -> Option<u64> {
        Some(self.state.view().ok()?.bytes_between(start, end))
    }

    fn take_cache_lookups(&self) -> Option<Vec<([u8; 4], CacheLookups)>> {
        Some(self.state.opener.cache.take_lookups())
    }

    fn cache_bytes(&self) -> Option<u64> {
        Some(self.state.opener.cache.used_bytes())
    }

    fn cache_inserted_bytes(&self) -> Option<u64> {
        Some(self.state.opener.cache.inserted_bytes())
    }

    fn limit_cache(&self, bytes: u64) {
        self.state.opener.cache.set_limit(bytes);
    }

    fn compaction_backlog_bytes(&self) -> u64 {
        self.state.backlog_bytes.load(Ordering::Relaxed)
    }

    fn minimize_space_amplification(&self, is_enabled: bool) -> bool {
        self.state
            .minimizes_space
            .store(is_enabled, Ordering::Relaxed);
        is_enabled
    }

    fn limit_filter_memory(&self, bytes: u64) {
        self.state.limit_filter_memory(bytes);
    }

    fn filter_memory(&self) -> FilterMemory {
        self.state
            .view()
            .map(|view| view.filter_memory)
            .unwrap_or_default()
    }

    fn health(&self) -> Health {
        if self.state.view().is_err() {
            return Health::Failed {
                reason: "the engine is closed".to_owned(),
            };
        }
        match self.state.last_error() {
            None => Health::Ok,
            Some(reason) => Health::ReadOnly { reason },
        }
    }

    fn close(&self) -> Result<(), Error> {
        self.state.close()
    }
}
