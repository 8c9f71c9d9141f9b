//! The engine: the storage trait over the shared [`State`].

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use backend::{
    Backlog, CacheLookups, Changes, CompactionGoal, Damage, DiskBudget, Engine, Error, Export,
    FileRange, FilterMemory, Health, Import, Ingest, Piece, Progress, ReadOptions, Reclaimed,
    Snapshot, Stats, Unencrypted, VerifyReport,
};
use bytes::Bytes;
use parking_lot::Mutex;

use crate::compaction::Compactor;
use crate::ingest::{IngestCounts, SstableIngest};
use crate::newer_sstables::NewerSstables;
use crate::sizes::{INGEST_REMOVALS, RUNS_LIMIT};
use crate::state::{State, estimate};
use crate::transfer::{SstableExport, SstableImport, list_pieces};
use crate::version::{Loss, Version, VirtualSstable};
use crate::view::OnLoss;
use crate::{checkpoint, verify};

/// An open database.
pub(crate) struct SstableEngine {
    state: Arc<State>,
    compactor: Arc<Compactor>,
    ingests: Arc<Mutex<IngestCounts>>,
    compactions: AtomicU64,
    compaction_written_bytes: AtomicU64,
}

impl SstableEngine {
    pub(crate) fn new(state: State) -> Self {
        Self {
            state: Arc::new(state),
            compactor: Arc::default(),
            ingests: Arc::default(),
            compactions: AtomicU64::new(0),
            compaction_written_bytes: AtomicU64::new(0),
        }
    }

    /// Does a compaction step, and keeps account of it.
    fn step(&self, step: impl FnOnce() -> Result<Progress, Error>) -> Result<Progress, Error> {
        // The directory stays locked while the step writes to it, also after a close.
        let _context = self.state.context()?;
        self.state.remove_unused_files();
        self.state.files.cache.filters.review();
        let progress = step();
        self.state.remove_unused_files();
        match &progress {
            // A step without work says nothing about a disk that has refused a flush.
            Ok(Progress::Idle) => {}
            Ok(Progress::Worked { written_bytes, .. }) => {
                self.compactions.fetch_add(1, Ordering::Relaxed);
                self.compaction_written_bytes
                    .fetch_add(*written_bytes, Ordering::Relaxed);
                self.state.note(None);
            }
            Err(error) => self.state.note(Some(error)),
        }
        progress
    }

    fn snapshot_of(&self, on_loss: OnLoss, options: ReadOptions) -> Arc<dyn Snapshot> {
        self.state
            .with_snapshots(|snapshots| snapshots.get(on_loss, options))
    }
}

/// The rated runs of the group that has the most.
fn most_runs(version: &Version) -> u64 {
    version
        .groups_by_runs()
        .next()
        .map_or(0, |group| group.rating.runs)
}

impl Engine for SstableEngine {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.state
            .with_snapshots(|snapshots| Arc::clone(&snapshots.blocking))
            .get(key)
    }

    fn snapshot(&self) -> Arc<dyn Snapshot> {
        self.snapshot_of(OnLoss::Fail, ReadOptions::default())
    }

    fn snapshot_with(&self, options: ReadOptions) -> Arc<dyn Snapshot> {
        self.snapshot_of(OnLoss::Fail, options)
    }

    fn survivors(&self) -> Arc<dyn Snapshot> {
        self.snapshot_of(OnLoss::Skip, ReadOptions::default())
    }

    fn sequence(&self) -> Option<u64> {
        Some(self.state.version().ok()?.next_sequence())
    }

    fn changes_since(&self, sequence: u64) -> Option<Arc<dyn Changes>> {
        Some(Arc::new(NewerSstables::new(
            self.state.view().ok()?,
            sequence,
        )))
    }

    fn damage(&self) -> Damage {
        let Ok(version) = self.state.version() else {
            return Damage::default();
        };
        // A snapshot may keep a damaged SSTable alive that has been replaced.
        let is_live = |(file, offset): (u64, u64)| {
            let mut sstables = version.sstables_of_file(file);
            sstables.any(|(_, _, it)| it.physical.table.descriptor().offset == offset)
        };
        let ranges = version
            .losses()
            .iter()
            .map(|loss| loss.start.to_vec()..loss.end.to_vec());
        Damage {
            awaits_compaction: self.state.files.cache.damaged().into_iter().any(is_live),
            lost: ranges.collect(),
        }
    }

    fn mark_restored(&self, lost: &Range<Vec<u8>>, restored: &Range<Vec<u8>>) -> Result<(), Error> {
        let is_named = |loss: &Loss| loss.start == lost.start && loss.end == lost.end;
        let rest = |loss: &Loss| -> Vec<Loss> {
            let below = (&lost.start, (&lost.end).min(&restored.start));
            let above = ((&lost.start).max(&restored.end), &lost.end);
            let parts = [below, above]
                .into_iter()
                .filter(|(start, end)| start < end);
            let parts = parts.map(|(start, end)| Loss {
                start: Bytes::copy_from_slice(start),
                end: Bytes::copy_from_slice(end),
                ..loss.clone()
            });
            parts.collect()
        };
        self.state.install(|change| {
            let mut losses = change.version().losses().to_vec();
            // Only the first ends. Another SSTable may have lost the same keys since the caller has looked.
            let first = losses.iter().position(is_named);
            if let Some(at) = first.filter(|_| !restored.is_empty()) {
                let parts = rest(&losses.remove(at));
                losses.splice(at..at, parts);
            }
            change.set_losses(losses);
            change.touch_range(&lost.start, &lost.end);
            Ok(())
        })
    }

    fn ingest(&self) -> Result<Box<dyn Ingest>, Error> {
        if most_runs(&*self.state.version()?) >= RUNS_LIMIT {
            // What keeps compactions from working must not keep writes from coming in.
            self.compact(CompactionGoal::Due).ok();
        }
        self.state.remove_newest_unused_files(INGEST_REMOVALS);
        let ingest = SstableIngest::begin(&self.state, &self.ingests, None)?;
        Ok(Box::new(ingest))
    }

    fn export_range(&self, range: &FileRange) -> Result<Arc<dyn Export>, Error> {
        let version = self.state.version()?;
        Ok(Arc::new(SstableExport::begin(&version, range)?))
    }

    fn import_range(&self, range: &FileRange) -> Result<Box<dyn Import>, Error> {
        let import = SstableImport::begin(&self.state, &self.ingests, &self.compactor, range)?;
        Ok(Box::new(import))
    }

    fn pieces(&self, range: &FileRange) -> Result<Vec<Arc<dyn Piece>>, Error> {
        list_pieces(&*self.state.version()?, range)
    }

    fn import_pieces(&self, range: &FileRange, ids: &[u128]) -> Result<Box<dyn Import>, Error> {
        let import = SstableImport::begin(&self.state, &self.ingests, &self.compactor, range)?;
        Ok(Box::new(import.expecting_pieces(ids)))
    }

    fn discard_range(&self, start: &[u8], end: Option<&[u8]>) -> Result<Reclaimed, Error> {
        let _context = self.state.context()?;
        let reclaimed = self.compactor.discard_range(&self.state, start, end);
        self.state.remove_unused_files();
        reclaimed
    }

    fn compact(&self, goal: CompactionGoal) -> Result<Progress, Error> {
        self.step(|| self.compactor.compact(&self.state, goal))
    }

    fn compact_within(&self, budget: &dyn DiskBudget) -> Result<Progress, Error> {
        self.step(|| self.compactor.compact_within(&self.state, budget))
    }

    fn schedule_rewrite(&self) {
        self.compactor.schedule_rewrite();
    }

    fn rewrite_backlog_bytes(&self) -> Option<u64> {
        self.compactor.rewrite_backlog_bytes(&self.state)
    }

    fn suggest_compaction(&self, start: &[u8], end: &[u8], passed: u64) {
        if let Ok(context) = self.state.context() {
            let keys = start.to_vec()..end.to_vec();
            context.suggestions.add(keys, passed);
        }
    }

    fn compact_metadata(&self) {
        // The directory stays locked while the manifest is written, also after a close.
        if let Ok(_context) = self.state.context() {
            self.state.drop_manifest_history();
        }
    }

    fn checkpoint(&self, directory: &Path) -> Result<(), Error> {
        checkpoint::checkpoint(&self.state, directory)
    }

    fn verify(&self, cancel: &AtomicBool) -> Result<VerifyReport, Error> {
        self.verify_with_progress(cancel, &mut |_| {})
    }

    fn live_files(&self) -> Result<Vec<backend::LiveFile>, Error> {
        Ok(verify::live_files(&*self.state.version()?))
    }

    fn verify_file(
        &self,
        number: u64,
        cancel: &AtomicBool,
        on_read: &mut dyn FnMut(u64),
    ) -> Result<VerifyReport, Error> {
        verify::verify_file(&self.state, number, cancel, on_read)
    }

    fn verify_with_progress(
        &self,
        cancel: &AtomicBool,
        on_read: &mut dyn FnMut(u64),
    ) -> Result<VerifyReport, Error> {
        verify::verify(&self.state, cancel, on_read)
    }

    fn stats(&self) -> Stats {
        let Ok(version) = self.state.version() else {
            return Stats::default();
        };
        let cache = &self.state.files.cache;
        let ingests = self.ingests.lock().finished;
        Stats {
            disk_bytes: version.totals().disk_bytes,
            files: version.files().len() as u64,
            entries: version.totals().entries,
            runs: most_runs(&version),
            runs_limit: Some(RUNS_LIMIT),
            cache_bytes: cache.cache_bytes(),
            // Filters and indexes count towards the cache.
            pinned_bytes: 0,
            pending_discards: self.compactor.pending_discards(),
            ingests,
            compactions: self.compactions.load(Ordering::Relaxed),
            compaction_written_bytes: self.compaction_written_bytes.load(Ordering::Relaxed),
        }
    }

    fn unencrypted(&self) -> Unencrypted {
        let totals = self.state.version().map(|version| version.totals());
        let totals = totals.unwrap_or_default();
        Unencrypted {
            files: totals.plain_files,
            bytes: totals.plain_bytes,
        }
    }

    fn approximate_size(&self, start: &[u8], end: &[u8]) -> Option<u64> {
        let version = self.state.version().ok()?;
        let part = |sstable: &VirtualSstable| {
            if *start <= *sstable.start && *sstable.end <= *end {
                return sstable.bytes;
            }
            estimate(sstable, start.max(&sstable.start), end.min(&sstable.end))
        };
        let runs = version
            .groups_in(start, Some(end))
            .flat_map(|group| &group.runs);
        Some(
            runs.flat_map(|run| run.overlapping(start, Some(end)))
                .map(part)
                .sum(),
        )
    }

    fn take_cache_lookups(&self) -> Option<Vec<([u8; 4], CacheLookups)>> {
        Some(self.state.files.cache.take_lookups())
    }

    fn cache_inserted_bytes(&self) -> Option<u64> {
        Some(self.state.files.cache.blocks.inserted_bytes())
    }

    fn limit_cache(&self, bytes: u64) {
        self.state.files.cache.blocks.set_limit(bytes);
    }

    fn cache_bytes(&self) -> Option<u64> {
        Some(self.state.files.cache.cache_bytes())
    }

    fn compaction_backlog_bytes(&self) -> u64 {
        self.state
            .version()
            .map_or(0, |version| version.totals().backlog_bytes)
    }

    fn backlog_above(&self, runs: u64) -> Option<Vec<Backlog>> {
        let version = self.state.version().ok()?;
        let groups = version
            .groups_by_runs()
            .take_while(|group| group.rating.runs > runs);
        let backlog = groups.map(|group| Backlog {
            start: group.range.start.to_vec(),
            end: group.range.end.as_deref().map(<[u8]>::to_vec),
            runs: group.rating.runs,
        });
        let mut backlog: Vec<_> = backlog.collect();
        backlog.sort_unstable_by(|left, right| left.start.cmp(&right.start));
        Some(backlog)
    }

    fn minimize_space_amplification(&self, is_enabled: bool) -> bool {
        self.compactor.minimize_space_amplification(is_enabled)
    }

    fn limit_filter_memory(&self, bytes: u64) {
        self.state.files.cache.limit_filter_memory(bytes);
    }

    fn filter_memory(&self) -> FilterMemory {
        self.state.files.cache.filter_memory()
    }

    fn health(&self) -> Health {
        self.state.health()
    }

    fn close(&self) -> Result<(), Error> {
        let ingests = self.ingests.lock();
        if ingests.living > 0 {
            return Err(Error::IngestInProgress);
        }
        self.state.close();
        Ok(())
    }
}
