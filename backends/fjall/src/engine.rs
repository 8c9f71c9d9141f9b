//! The engine.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use backend::{
    Bytes, CacheLookups, Changes, CompactionGoal, Damage, DiskBudget, Engine, Error, Health,
    Ingest, Progress, ReadOptions, Reclaimed, Snapshot, Stats, VerifyReport,
};
use backend_lsm::in_place::{Unlimited, bytes_between};
use backend_lsm::salvage::Loss;
use backend_lsm::verify;
use fjall::AbstractTree as _;

use crate::checkpoint::checkpoint;
use crate::error::translate;
use crate::ingest::FjallIngest;
use crate::state::{FjallState, runs};

/// From this many runs on, an ingest rewrites everything first: the worker has fallen far behind, and the manifest has
/// room for 255 in a level.
const RUNS_SOFT_LIMIT: u64 = 128;

/// Where fjall cuts the files of a major compaction.
const MAJOR_TABLE_BYTES: u64 = 64_000_000;

/// fjall behind the storage trait.
pub struct FjallEngine {
    pub(crate) state: Arc<FjallState>,
}

impl FjallEngine {
    pub(crate) fn new(state: FjallState) -> Self {
        Self {
            state: Arc::new(state),
        }
    }

    /// In this order, since the worker of a reopened database would meet the damage again.
    fn salvage_and_recover(&self) -> Result<(), Error> {
        self.state.check_worker()?;
        if self.state.map().is_ok() {
            self.state.salvage()?;
        }
        self.state.recover()
    }

    fn begin(&self) -> Result<(), Error> {
        self.state.recover()?;
        if runs(&self.state.map()?.keyspace) >= RUNS_SOFT_LIMIT {
            self.rewrite()?;
        }
        Ok(())
    }

    /// Rewrites everything on the caller's thread.
    fn rewrite(&self) -> Result<Progress, Error> {
        let _maintenance = self.state.maintenance.lock();
        if self.state.has_long_values()? {
            // While an ingest that will wake it is alive, the worker stays, and the merge is fjall's.
            match self.state.set_worker(false) {
                Ok(()) | Err(Error::IngestInProgress) => {}
                Err(error) => return Err(error),
            }
        }
        // Held to the end, so that no other thread reopens the database meanwhile.
        let map = self.state.map()?;
        let keyspace = &map.keyspace;
        if keyspace.table_count() == 0 {
            return Ok(Progress::Idle);
        }
        if !self.state.has_worker() {
            let merged = self
                .state
                .in_place
                .prepare_major(&keyspace.tree, MAJOR_TABLE_BYTES);
            let merged = merged.inspect_err(|error| self.state.losses().note_failure(error))?;
            if let Some(replacement) = merged {
                return self.state.install_merge(&map, replacement);
            }
        }
        let read_bytes = keyspace.disk_space();
        if let Err(error) = keyspace.major_compact() {
            self.state.mark_for_recovery();
            let error = translate("compact", error);
            self.state.losses().note_failure(&error);
            return Err(error);
        }
        self.state.refresh_view();
        // fjall keeps the replaced tables until an ingest and another compaction have followed, or it is reopened.
        self.state.note_orphan_files();
        let written_bytes = keyspace.disk_space();
        self.state.compactions.fetch_add(1, Ordering::Relaxed);
        self.state
            .compaction_written_bytes
            .fetch_add(written_bytes, Ordering::Relaxed);
        Ok(Progress::Worked {
            read_bytes,
            written_bytes,
        })
    }
}

impl Engine for FjallEngine {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.snapshot().get(key)
    }

    fn snapshot(&self) -> Arc<dyn Snapshot> {
        self.snapshot_with(ReadOptions::default())
    }

    fn snapshot_with(&self, options: ReadOptions) -> Arc<dyn Snapshot> {
        self.state.views.take_snapshot(options)
    }

    fn survivors(&self) -> Arc<dyn Snapshot> {
        self.state.views.take_survivors()
    }

    fn sequence(&self) -> Option<u64> {
        self.state.sequence()
    }

    fn changes_since(&self, sequence: u64) -> Option<Arc<dyn Changes>> {
        self.state.views.changes_from(sequence)
    }

    fn damage(&self) -> Damage {
        let losses = self.state.losses();
        Damage {
            awaits_compaction: losses.awaits_compaction(),
            lost: losses.list().iter().map(Loss::range).collect(),
        }
    }

    fn mark_restored(&self, lost: &Range<Vec<u8>>, restored: &Range<Vec<u8>>) -> Result<(), Error> {
        self.state.map()?;
        self.state.losses().remove(lost, restored)?;
        self.state.refresh_view();
        Ok(())
    }

    fn ingest(&self) -> Result<Box<dyn Ingest>, Error> {
        self.state.begin_ingest()?;
        let ingest = Box::new(FjallIngest::new(Arc::clone(&self.state)));
        let begun = self.begin();
        if begun.is_err() {
            self.state.record_outcome(&begun);
        }
        begun.map(|()| ingest as Box<dyn Ingest>)
    }

    fn compact(&self, goal: CompactionGoal) -> Result<Progress, Error> {
        match goal {
            // A flush cannot reopen the files, since it reads them. And a reader may have kept the last rewrite from deleting its
            // old ones.
            CompactionGoal::Due => {
                self.salvage_and_recover()?;
                let in_place = &self.state.in_place;
                in_place.schedule_suggested(&self.state.map()?.keyspace.tree);
                if in_place.has_work(false)
                    || !self.state.has_worker()
                    || self.state.has_long_values()?
                {
                    return self.compact_within(&Unlimited);
                }
                Ok(Progress::Idle)
            }
            CompactionGoal::Everything => {
                let done = self.salvage_and_recover().and_then(|()| self.rewrite());
                let done = done.and_then(|progress| self.state.recover().map(|()| progress));
                self.state.record_outcome(&done);
                done
            }
        }
    }

    fn compact_within(&self, budget: &dyn DiskBudget) -> Result<Progress, Error> {
        self.salvage_and_recover()?;
        let progress = self.state.compact_within(budget);
        if !matches!(progress, Ok(Progress::Idle)) {
            self.state.record_outcome(&progress);
        }
        progress
    }

    fn schedule_rewrite(&self) {
        if let Ok(map) = self.state.map() {
            self.state.in_place.schedule(&map.keyspace.tree);
        }
    }

    fn rewrite_backlog_bytes(&self) -> Option<u64> {
        Some(self.state.in_place.backlog_bytes())
    }

    fn suggest_compaction(&self, start: &[u8], end: &[u8], passed: u64) {
        let suggestions = self.state.in_place.suggestions();
        suggestions.add(start.to_vec()..end.to_vec(), passed);
    }

    /// Only a note for when space is short: otherwise the hooks drop these keys.
    fn discard_range(&self, start: &[u8], end: Option<&[u8]>) -> Result<Reclaimed, Error> {
        self.state.in_place.discard(start, end);
        Ok(Reclaimed::default())
    }

    fn checkpoint(&self, directory: &Path) -> Result<(), Error> {
        checkpoint(&*self.state.map()?, &self.state.install, directory)
    }

    fn verify(&self, cancel: &AtomicBool) -> Result<VerifyReport, Error> {
        self.verify_with_progress(cancel, &mut |_| {})
    }

    fn live_files(&self) -> Result<Vec<backend::LiveFile>, Error> {
        let version = self.state.map()?.keyspace.tree.current_version();
        Ok(verify::live_files(version.iter_tables()))
    }

    fn verify_file(
        &self,
        number: u64,
        cancel: &AtomicBool,
        on_read: &mut dyn FnMut(u64),
    ) -> Result<VerifyReport, Error> {
        let check = {
            let map = self.state.map()?;
            let (tree, directory) = (&map.keyspace.tree, map.folder.path());
            let (version, paths) = (
                tree.current_version(),
                (directory, &*tree.tree_config().path),
            );
            verify::FileCheck::open(paths, version.iter_tables(), number)?
        };
        let mut report = check.run(self.state.losses(), cancel, on_read)?;
        if number == backend::LiveFile::REST {
            report.damage.extend(self.state.map()?.metadata.verify()?);
        }
        Ok(report)
    }

    fn verify_with_progress(
        &self,
        cancel: &AtomicBool,
        on_read: &mut dyn FnMut(u64),
    ) -> Result<VerifyReport, Error> {
        let (map, losses) = (self.state.map()?, self.state.losses());
        let version = map.keyspace.tree.current_version();
        let paths = (map.folder.path(), &*map.keyspace.tree.tree_config().path);
        let mut report = verify::verify(paths, version.iter_tables(), losses, cancel, on_read)?;
        report.damage.extend(map.metadata.verify()?);
        Ok(report)
    }

    fn stats(&self) -> Stats {
        // fjall has no hook at the end of its worker's compactions, and a node calls this regularly.
        self.state.refresh_view();
        self.cached_stats()
    }

    fn cached_stats(&self) -> Stats {
        if self.state.views.is_closed() {
            return Stats::default();
        }
        let tree = self.state.tree_stats();
        Stats {
            runs_limit: Some(RUNS_SOFT_LIMIT),
            cache_bytes: self.state.cache().used_bytes(),
            ingests: self.state.ingests.load(Ordering::Relaxed),
            compactions: tree.compactions + self.state.compactions.load(Ordering::Relaxed),
            compaction_written_bytes: self.state.compaction_written_bytes.load(Ordering::Relaxed),
            ..tree
        }
    }

    fn approximate_size(&self, start: &[u8], end: &[u8]) -> Option<u64> {
        let map = self.state.map().ok()?;
        Some(bytes_between(&map.keyspace.tree, start, end))
    }

    fn take_cache_lookups(&self) -> Option<Vec<([u8; 4], CacheLookups)>> {
        Some(self.state.cache().take_lookups())
    }

    fn cache_bytes(&self) -> Option<u64> {
        Some(self.state.cache().used_bytes())
    }

    fn cache_inserted_bytes(&self) -> Option<u64> {
        Some(self.state.cache().inserted_bytes())
    }

    fn limit_cache(&self, bytes: u64) {
        self.state.cache().set_limit(bytes);
    }

    fn health(&self) -> Health {
        self.state.health()
    }

    fn close(&self) -> Result<(), Error> {
        self.state.close()
    }
}
