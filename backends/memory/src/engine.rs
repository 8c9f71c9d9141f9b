//! The engine: one directory of a simulated disk behind the storage trait.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use backend::{
    Bytes, Changes, CompactionGoal, Engine, Error, GcHooks, Health, Ingest, Progress, Reclaimed,
    Snapshot, Stats, VerifyReport,
};
use parking_lot::Mutex;

use crate::compaction::{self, DUE_RUNS, RUNS_SOFT_LIMIT};
use crate::disk::{DirectoryLock, Lease, MemoryDisk, Operation};
use crate::ingest::MemoryIngest;
use crate::run::{Range, Version};
use crate::snapshot::{Damaged, MemoryChanges, MemorySnapshot};

/// An engine on a [`MemoryDisk`].
pub struct MemoryEngine {
    state: Arc<EngineState>,
    hooks: Arc<dyn GcHooks>,
    discards: Mutex<Vec<Range>>,
    /// One compaction at a time.
    compacting: Mutex<()>,
    compactions: AtomicU64,
    compaction_written_bytes: AtomicU64,
}

/// State shared by an engine and its ingest.
pub(crate) struct EngineState {
    pub(crate) disk: MemoryDisk,
    pub(crate) lease: Arc<Lease>,
    /// Taken away when the engine closes.
    directory_lock: Mutex<Option<Arc<DirectoryLock>>>,
    pub(crate) ingesting: AtomicBool,
    pub(crate) ingests: AtomicU64,
    /// Why the last write failed, if it did.
    last_error: Mutex<Option<String>>,
}

impl EngineState {
    pub(crate) fn open(&self) -> Result<(), Error> {
        self.directory_lock().map(drop).ok_or(Error::Closed)
    }

    fn directory_lock(&self) -> Option<Arc<DirectoryLock>> {
        self.directory_lock.lock().clone()
    }

    /// Remembers for [`Engine::health`] how a write went; mistakes of the caller do not count.
    pub(crate) fn record_outcome<T>(&self, result: &Result<T, Error>) {
        let last_error = match result {
            Ok(_) => None,
            Err(error @ (Error::Io { .. } | Error::Corrupt { .. })) => Some(error.to_string()),
            Err(_) => return,
        };
        *self.last_error.lock() = last_error;
    }
}

impl MemoryEngine {
    pub(crate) fn new(
        disk: MemoryDisk,
        lease: Lease,
        directory_lock: Arc<DirectoryLock>,
        hooks: Arc<dyn GcHooks>,
    ) -> Self {
        Self {
            state: Arc::new(EngineState {
                disk,
                lease: Arc::new(lease),
                directory_lock: Mutex::new(Some(directory_lock)),
                ingesting: AtomicBool::new(false),
                ingests: AtomicU64::new(0),
                last_error: Mutex::new(None),
            }),
            hooks,
            discards: Mutex::new(Vec::new()),
            compacting: Mutex::new(()),
            compactions: AtomicU64::new(0),
            compaction_written_bytes: AtomicU64::new(0),
        }
    }

    fn version(&self) -> Result<Arc<Version>, Error> {
        self.state.open()?;
        self.state.disk.version(&self.state.lease)
    }

    fn new_snapshot(&self, damaged: Damaged) -> MemorySnapshot {
        let directory_lock = self.state.directory_lock();
        MemorySnapshot {
            damaged,
            nonblocking: false,
            disk: self.state.disk.clone(),
            lease: self.state.lease.clone(),
            version: directory_lock
                .and_then(|directory_lock| Some((self.version().ok()?, directory_lock))),
        }
    }

    /// Merges and installs; the discards that it carried out are forgotten.
    fn rewrite(&self, version: &Arc<Version>, discards: &[Range]) -> Result<Progress, Error> {
        let mut gc = self.hooks.run(true);
        let merged = compaction::merge(version, discards, &mut *gc);
        let written_bytes = merged.bytes();
        self.state.disk.install(
            &self.state.lease,
            Operation::Compact,
            written_bytes,
            |current| compaction::replace(current, version, merged),
        )?;
        let mut pending = self.discards.lock();
        pending.retain(|range| !discards.contains(range));
        self.compactions.fetch_add(1, Ordering::Relaxed);
        self.compaction_written_bytes
            .fetch_add(written_bytes, Ordering::Relaxed);
        Ok(Progress::Worked {
            read_bytes: version.bytes(),
            written_bytes,
        })
    }
}

impl Engine for MemoryEngine {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let version = self.version()?;
        self.state
            .disk
            .operate(&self.state.lease, Operation::Read)?;
        match version.newest(key) {
            Some(cell) => cell.check(key).cloned(),
            None => Ok(None),
        }
    }

    fn snapshot(&self) -> Arc<dyn Snapshot> {
        Arc::new(self.new_snapshot(Damaged::Fails))
    }

    fn snapshot_with(&self, options: backend::ReadOptions) -> Arc<dyn Snapshot> {
        Arc::new(MemorySnapshot {
            nonblocking: options.nonblocking,
            ..self.new_snapshot(Damaged::Fails)
        })
    }

    fn survivors(&self) -> Arc<dyn Snapshot> {
        Arc::new(self.new_snapshot(Damaged::IsAbsent))
    }

    fn sequence(&self) -> Option<u64> {
        self.version().ok().map(|version| version.sequence)
    }

    fn changes_since(&self, sequence: u64) -> Option<Arc<dyn Changes>> {
        let snapshot = self.new_snapshot(Damaged::Fails);
        snapshot.version.as_ref()?;
        Some(Arc::new(MemoryChanges { snapshot, sequence }))
    }

    fn damage(&self) -> backend::Damage {
        backend::Damage {
            awaits_compaction: false,
            lost: self
                .version()
                .map_or(Vec::new(), |version| version.lost.clone()),
        }
    }

    fn mark_restored(
        &self,
        lost: &std::ops::Range<Vec<u8>>,
        restored: &std::ops::Range<Vec<u8>>,
    ) -> Result<(), Error> {
        self.state.open()?;
        let change = |version: &Version| version.restoring(lost, restored);
        self.state
            .disk
            .install(&self.state.lease, Operation::Install, 0, change)
    }

    fn ingest(&self) -> Result<Box<dyn Ingest>, Error> {
        if self.version()?.runs.len() >= RUNS_SOFT_LIMIT {
            self.compact(CompactionGoal::Due)?;
        }
        if self.state.ingesting.swap(true, Ordering::AcqRel) {
            return Err(Error::IngestInProgress);
        }
        Ok(Box::new(MemoryIngest::new(self.state.clone())))
    }

    fn discard_range(&self, start: &[u8], end: Option<&[u8]>) -> Result<Reclaimed, Error> {
        let version = self.version()?;
        let end = end.map_or(std::ops::Bound::Unbounded, std::ops::Bound::Excluded);
        let range = Range::new(std::ops::Bound::Included(start), end);
        let mut discards = self.discards.lock();
        if version.runs.iter().any(|run| run.holds(&range)) && !discards.contains(&range) {
            discards.push(range);
        }
        Ok(Reclaimed::default())
    }

    fn compact(&self, goal: CompactionGoal) -> Result<Progress, Error> {
        let _one = self.compacting.lock();
        let version = self.version()?;
        let discards = self.discards.lock().clone();
        let due = match goal {
            CompactionGoal::Due => version.runs.len() >= DUE_RUNS || !discards.is_empty(),
            CompactionGoal::Everything => !version.runs.is_empty(),
        };
        if !due {
            return Ok(Progress::Idle);
        }
        let progress = self.rewrite(&version, &discards);
        self.state.record_outcome(&progress);
        progress
    }

    fn checkpoint(&self, directory: &Path) -> Result<(), Error> {
        let version = self.version()?;
        self.state
            .disk
            .create(&self.state.lease, directory, version)
    }

    fn verify(&self, cancel: &AtomicBool) -> Result<VerifyReport, Error> {
        self.verify_with_progress(cancel, &mut |_| {})
    }

    fn verify_with_progress(
        &self,
        cancel: &AtomicBool,
        on_read: &mut dyn FnMut(u64),
    ) -> Result<VerifyReport, Error> {
        let version = self.version()?;
        let mut report = VerifyReport {
            complete: true,
            ..VerifyReport::default()
        };
        for (number, run) in version.runs.iter().enumerate() {
            for (key, cell) in run.iter() {
                if cancel.load(Ordering::Relaxed) {
                    report.complete = false;
                    return Ok(report);
                }
                let bytes = cell.stored_bytes(key);
                report.bytes += bytes;
                on_read(bytes);
                match cell.check(key) {
                    Ok(_) => report.entries += 1,
                    Err(error) => report.damage.push(format!("run {number}: {error}")),
                }
            }
        }
        Ok(report)
    }

    fn cache_bytes(&self) -> Option<u64> {
        self.state.disk.cache_bytes()
    }

    fn stats(&self) -> Stats {
        let version = self.version().unwrap_or_default();
        let pending = self.discards.lock().len();
        Stats {
            disk_bytes: version.bytes(),
            files: version.runs.len() as u64,
            entries: version.entries(),
            runs: version.runs.len() as u64,
            runs_limit: Some(RUNS_SOFT_LIMIT as u64),
            cache_bytes: self.cache_bytes().unwrap_or(0),
            pinned_bytes: 0,
            pending_discards: pending as u64,
            ingests: self.state.ingests.load(Ordering::Relaxed),
            compactions: self.compactions.load(Ordering::Relaxed),
            compaction_written_bytes: self.compaction_written_bytes.load(Ordering::Relaxed),
        }
    }

    fn approximate_size(&self, start: &[u8], end: &[u8]) -> Option<u64> {
        let version = self.version().ok()?;
        let runs = version.runs.iter();
        Some(runs.map(|run| run.bytes_between(start, end)).sum())
    }

    fn health(&self) -> Health {
        if self.version().is_err() {
            return Health::Failed {
                reason: "the engine is closed or its machine crashed".to_owned(),
            };
        }
        match &*self.state.last_error.lock() {
            None => Health::Ok,
            Some(reason) => Health::ReadOnly {
                reason: reason.clone(),
            },
        }
    }

    fn close(&self) -> Result<(), Error> {
        if self.state.ingesting.load(Ordering::Acquire) {
            return Err(Error::IngestInProgress);
        }
        *self.state.directory_lock.lock() = None;
        Ok(())
    }
}
