//! The real `sstable` engine on a simulated disk.
//!
//! A thin wrapper tells the disk which [`Operation`] each file call belongs to. Snapshots are the
//! engine's own.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use backend::{
    Backlog, Bytes, CacheLookups, Changes, CompactionGoal, Damage, DiskBudget, Engine, EntryCheck,
    Error, Export, Factory, Feature, FileRange, FilterMemory, GcHooks, Health, Import, Ingest,
    Ingested, Keyring, OpenOptions, Piece, Progress, ReadOptions, Reclaimed, Snapshot, Stats,
    Unencrypted, VerifyReport,
};
use backend_sstable::{Sizes, SstableFactory};

use crate::disk::{Fault, MemoryDisk, Operation};
use crate::file_faults::{Activity, Armed};
use crate::file_system::MemoryFiles;

/// Opens `sstable` engines on one [`MemoryDisk`], also after its crashes.
#[derive(Clone, Debug)]
pub struct SimulatedSstableFactory {
    disk: MemoryDisk,
    sizes: Sizes,
}

impl SimulatedSstableFactory {
    /// A factory whose groups and files hold 4 KiB, so that a few rows make them split.
    #[must_use]
    pub fn new(disk: MemoryDisk) -> Self {
        Self::with_sizes(disk, Sizes::divided_by(1 << 16))
    }

    /// A factory with other sizes.
    #[must_use]
    pub fn with_sizes(disk: MemoryDisk, sizes: Sizes) -> Self {
        Self { disk, sizes }
    }

    /// The disk of its engines.
    #[must_use]
    pub fn disk(&self) -> &MemoryDisk {
        &self.disk
    }

    fn real(&self) -> SstableFactory {
        SstableFactory::new(Arc::new(MemoryFiles::new(&self.disk)), self.sizes)
    }
}

impl Factory for SimulatedSstableFactory {
    /// A node would look for the checkpoints of an engine named `sstable` on the real disk.
    fn name(&self) -> &'static str {
        "simulated-sstable"
    }

    fn features(&self) -> Vec<Feature> {
        self.real().features()
    }

    fn file_format(&self) -> Option<&'static str> {
        self.real().file_format()
    }

    fn open(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
    ) -> Result<Arc<dyn Engine>, Error> {
        self.open_with_keyring(options, hooks, None)
    }

    fn open_with_keyring(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
        keyring: Option<Arc<Keyring>>,
    ) -> Result<Arc<dyn Engine>, Error> {
        let files = MemoryFiles::new(&self.disk);
        let engine = self.real().open_with_keyring(options, hooks, keyring)?;
        Ok(Arc::new(SimulatedEngine { engine, files }))
    }
}

/// Runs a call of the engine. Like `memory`, an engine is closed once its machine has crashed.
fn while_alive<T>(
    files: &MemoryFiles,
    call: impl FnOnce() -> Result<T, Error>,
) -> Result<T, Error> {
    let check = || files.state().map(drop).map_err(|_| Error::Closed);
    check()?;
    let result = call();
    check().and(result)
}

/// Runs a call that may install something. A fault that has met no file call strikes afterwards.
fn install<T>(
    files: &MemoryFiles,
    operation: Operation,
    armed: Option<Armed>,
    call: impl FnOnce() -> Result<T, Error>,
) -> Result<T, Error> {
    while_alive(files, || {
        let unannounced = Some(operation);
        let mut activity = Activity { unannounced, armed };
        let result = activity.during(call);
        match activity.armed.map(|armed| armed.fault) {
            None => {}
            Some(Fault::Crash { seed }) => files.disk().device.cut_power(seed),
            Some(fault @ (Fault::Io | Fault::NoSpace)) => files.disk().inject(operation, 0, fault),
        }
        result
    })
}

struct SimulatedEngine {
    engine: Arc<dyn Engine>,
    files: MemoryFiles,
}

#[deny(clippy::missing_trait_methods)]
impl Engine for SimulatedEngine {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        while_alive(&self.files, || self.engine.get(key))
    }

    fn snapshot(&self) -> Arc<dyn Snapshot> {
        self.engine.snapshot()
    }

    fn snapshot_with(&self, options: ReadOptions) -> Arc<dyn Snapshot> {
        self.engine.snapshot_with(options)
    }

    fn survivors(&self) -> Arc<dyn Snapshot> {
        self.engine.survivors()
    }

    fn sequence(&self) -> Option<u64> {
        self.engine.sequence()
    }

    fn changes_since(&self, sequence: u64) -> Option<Arc<dyn Changes>> {
        self.engine.changes_since(sequence)
    }

    fn damage(&self) -> Damage {
        self.engine.damage()
    }

    fn mark_restored(&self, lost: &Range<Vec<u8>>, restored: &Range<Vec<u8>>) -> Result<(), Error> {
        let mark = || self.engine.mark_restored(lost, restored);
        install(&self.files, Operation::Install, None, mark)
    }

    fn ingest(&self) -> Result<Box<dyn Ingest>, Error> {
        Ok(Box::new(SimulatedIngest {
            ingest: while_alive(&self.files, || self.engine.ingest())?,
            files: self.files.clone(),
            activity: Activity::default(),
        }))
    }

    fn export_range(&self, range: &FileRange) -> Result<Arc<dyn Export>, Error> {
        while_alive(&self.files, || self.engine.export_range(range))
    }

    fn import_range(&self, range: &FileRange) -> Result<Box<dyn Import>, Error> {
        Ok(Box::new(SimulatedImport {
            import: while_alive(&self.files, || self.engine.import_range(range))?,
            files: self.files.clone(),
        }))
    }

    fn pieces(&self, range: &FileRange) -> Result<Vec<Arc<dyn Piece>>, Error> {
        while_alive(&self.files, || self.engine.pieces(range))
    }

    fn import_pieces(&self, range: &FileRange, ids: &[u128]) -> Result<Box<dyn Import>, Error> {
        Ok(Box::new(SimulatedImport {
            import: while_alive(&self.files, || self.engine.import_pieces(range, ids))?,
            files: self.files.clone(),
        }))
    }

    fn unencrypted(&self) -> Unencrypted {
        self.engine.unencrypted()
    }

    fn discard_range(&self, start: &[u8], end: Option<&[u8]>) -> Result<Reclaimed, Error> {
        while_alive(&self.files, || self.engine.discard_range(start, end))
    }

    fn compact(&self, goal: CompactionGoal) -> Result<Progress, Error> {
        let step = || self.engine.compact(goal);
        install(&self.files, Operation::Compact, None, step)
    }

    fn compact_within(&self, budget: &dyn DiskBudget) -> Result<Progress, Error> {
        let step = || self.engine.compact_within(budget);
        install(&self.files, Operation::Compact, None, step)
    }

    fn suggest_compaction(&self, start: &[u8], end: &[u8], passed: u64) {
        self.engine.suggest_compaction(start, end, passed);
    }

    fn compact_metadata(&self) {
        self.engine.compact_metadata();
    }

    fn schedule_rewrite(&self) {
        self.engine.schedule_rewrite();
    }

    fn rewrite_backlog_bytes(&self) -> Option<u64> {
        self.engine.rewrite_backlog_bytes()
    }

    fn checkpoint(&self, directory: &Path) -> Result<(), Error> {
        while_alive(&self.files, || self.engine.checkpoint(directory))
    }

    fn verify(&self, cancel: &AtomicBool) -> Result<VerifyReport, Error> {
        while_alive(&self.files, || self.engine.verify(cancel))
    }

    fn live_files(&self) -> Result<Vec<backend::LiveFile>, Error> {
        self.engine.live_files()
    }

    fn verify_file(
        &self,
        number: u64,
        cancel: &AtomicBool,
        on_read: &mut dyn FnMut(u64),
    ) -> Result<VerifyReport, Error> {
        while_alive(&self.files, || {
            self.engine.verify_file(number, cancel, on_read)
        })
    }

    fn verify_with_progress(
        &self,
        cancel: &AtomicBool,
        on_read: &mut dyn FnMut(u64),
    ) -> Result<VerifyReport, Error> {
        while_alive(&self.files, || {
            self.engine.verify_with_progress(cancel, on_read)
        })
    }

    fn stats(&self) -> Stats {
        self.engine.stats()
    }

    fn cached_stats(&self) -> Stats {
        self.engine.cached_stats()
    }

    fn approximate_size(&self, start: &[u8], end: &[u8]) -> Option<u64> {
        self.engine.approximate_size(start, end)
    }

    fn take_cache_lookups(&self) -> Option<Vec<([u8; 4], CacheLookups)>> {
        self.engine.take_cache_lookups()
    }

    fn cache_inserted_bytes(&self) -> Option<u64> {
        self.engine.cache_inserted_bytes()
    }

    fn limit_cache(&self, bytes: u64) {
        self.engine.limit_cache(bytes);
    }

    fn cache_bytes(&self) -> Option<u64> {
        let pretended = self.files.disk().cache_bytes();
        pretended.or_else(|| self.engine.cache_bytes())
    }

    fn compaction_backlog_bytes(&self) -> u64 {
        self.engine.compaction_backlog_bytes()
    }

    fn backlog_above(&self, runs: u64) -> Option<Vec<Backlog>> {
        self.engine.backlog_above(runs)
    }

    fn minimize_space_amplification(&self, is_enabled: bool) -> bool {
        self.engine.minimize_space_amplification(is_enabled)
    }

    fn limit_filter_memory(&self, bytes: u64) {
        self.engine.limit_filter_memory(bytes);
    }

    fn filter_memory(&self) -> FilterMemory {
        self.engine.filter_memory()
    }

    fn health(&self) -> Health {
        match self.files.state().map(drop) {
            Ok(()) => self.engine.health(),
            Err(error) => Health::Failed {
                reason: error.to_string(),
            },
        }
    }

    fn close(&self) -> Result<(), Error> {
        self.engine.close()
    }
}

struct SimulatedImport {
    import: Box<dyn Import>,
    files: MemoryFiles,
}

#[deny(clippy::missing_trait_methods)]
impl Import for SimulatedImport {
    fn cursor(&self) -> Option<&[u8]> {
        self.import.cursor()
    }

    fn add(&mut self, chunk: &[u8], check: &mut EntryCheck<'_>) -> Result<(), Error> {
        while_alive(&self.files, || self.import.add(chunk, check))
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>, Error> {
        while_alive(&self.files, || self.import.snapshot())
    }

    fn into_ingest(self: Box<Self>) -> Result<Box<dyn Ingest>, Error> {
        let Self { import, files } = *self;
        Ok(Box::new(SimulatedIngest {
            ingest: while_alive(&files, || import.into_ingest())?,
            files,
            activity: Activity::default(),
        }))
    }
}

struct SimulatedIngest {
    ingest: Box<dyn Ingest>,
    files: MemoryFiles,
    /// The engine buffers entries, so the fault of one waits for the next file call.
    activity: Activity,
}

impl SimulatedIngest {
    fn add(&mut self, add: impl FnOnce(&mut dyn Ingest) -> Result<(), Error>) -> Result<(), Error> {
        match self.files.announce(Operation::Put) {
            None => {}
            Some(Fault::Crash { seed }) => self.files.disk().device.cut_power(seed),
            Some(fault @ (Fault::Io | Fault::NoSpace)) => {
                self.activity.armed = Some(Armed::at_once(fault));
            }
        }
        while_alive(&self.files, || {
            self.activity.during(|| add(&mut *self.ingest))
        })
    }
}

#[deny(clippy::missing_trait_methods)]
impl Ingest for SimulatedIngest {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        self.add(|ingest| ingest.put(key, value))
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Error> {
        self.add(|ingest| ingest.delete(key))
    }

    fn merge(&mut self, key: &[u8], operand: &[u8]) -> Result<(), Error> {
        self.add(|ingest| ingest.merge(key, operand))
    }

    fn finish(self: Box<Self>) -> Result<Ingested, Error> {
        let Self {
            ingest,
            files,
            activity,
        } = *self;
        install(&files, Operation::Install, activity.armed, || {
            ingest.finish()
        })
    }

    fn abort(self: Box<Self>) {
        self.ingest.abort();
    }
}
