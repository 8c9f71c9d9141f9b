//! A fault-injecting engine: wraps a real one, and panics or reports an error at chosen calls.

use std::ops::{Bound, Range};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use backend::{
    Backlog, Bytes, CacheLookups, Changes, CompactionGoal, Direction, DiskBudget, Engine, Entry,
    EntryCheck, Error, Export, Factory, Feature, FileRange, FilterMemory, GcHooks, Health, Import,
    Ingest, Ingested, Keyring, OpenOptions, Piece, Progress, Reclaimed, Scan, Snapshot,
    SstableVisitor, Stats, Unencrypted, VerifyReport,
};

/// What it does to a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EngineFault {
    /// It panics and has done nothing.
    PanicBefore,
    /// It does what it should, and then panics.
    PanicAfter,
    /// It says that the disk failed and has done nothing.
    FailBefore,
    /// It does what it should, and says that the disk failed.
    FailAfter,
}

/// The fault plan that the engines of a machine share. A new one injects nothing.
#[derive(Debug, Default)]
pub struct FaultPlan {
    calls: AtomicU64,
    plan: Mutex<Option<(Range<u64>, EngineFault)>>,
}

impl FaultPlan {
    /// From the `first`-th call from now on it does this to so many calls.
    pub fn inject(&self, fault: EngineFault, first: u64, count: u64) {
        let first = self.calls.load(Ordering::Relaxed) + first;
        *self.plan.lock().unwrap_or_else(PoisonError::into_inner) =
            Some((first..first.saturating_add(count), fault));
    }

    /// It behaves from now on; whether it had done what was planned.
    pub fn clear(&self) -> bool {
        let plan = self
            .plan
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        plan.is_some_and(|(calls, _)| calls.start < self.calls.load(Ordering::Relaxed))
    }

    fn fault(&self) -> Option<EngineFault> {
        let call = self.calls.fetch_add(1, Ordering::Relaxed);
        let plan = self.plan.lock().unwrap_or_else(PoisonError::into_inner);
        let plan = plan.as_ref().filter(|(calls, _)| calls.contains(&call));
        plan.map(|(_, fault)| *fault)
    }

    /// A call that can fail.
    fn call<T>(&self, body: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
        let failed = || {
            Error::io(
                "call the engine",
                std::io::Error::other("injected engine fault"),
            )
        };
        match self.fault() {
            None => body(),
            Some(EngineFault::FailBefore) => Err(failed()),
            Some(EngineFault::FailAfter) => body().and(Err(failed())),
            Some(EngineFault::PanicBefore) => panic!("injected engine fault"),
            Some(EngineFault::PanicAfter) => {
                let done = body().is_ok();
                panic!("injected engine fault after the call completed: {done}");
            }
        }
    }

    /// A call that cannot.
    fn call_infallible<T>(&self, body: impl FnOnce() -> T) -> T {
        match self.fault() {
            None | Some(EngineFault::FailBefore | EngineFault::FailAfter) => body(),
            Some(EngineFault::PanicBefore | EngineFault::PanicAfter) => {
                panic!("injected engine fault")
            }
        }
    }
}

/// Opens engines that share a fault plan.
pub struct FaultInjectingFactory {
    /// Opens the wrapped engines.
    pub inner: Box<dyn Factory>,
    /// What becomes of their calls.
    pub fault_plan: Arc<FaultPlan>,
}

impl Factory for FaultInjectingFactory {
    fn name(&self) -> &'static str {
        self.inner.name()
    }

    fn features(&self) -> Vec<Feature> {
        self.inner.features()
    }

    fn file_format(&self) -> Option<&'static str> {
        self.inner.file_format()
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
        let open = || self.inner.open_with_keyring(options, hooks, keyring);
        let inner = self.fault_plan.call(open)?;
        Ok(Arc::new(FaultInjectingEngine {
            inner,
            fault_plan: Arc::clone(&self.fault_plan),
        }))
    }
}

/// Something of an engine, and its fault plan.
struct FaultInjectingEngine<T: ?Sized> {
    fault_plan: Arc<FaultPlan>,
    inner: T,
}

#[deny(clippy::missing_trait_methods)]
impl Engine for FaultInjectingEngine<Arc<dyn Engine>> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.fault_plan.call(|| self.inner.get(key))
    }

    fn snapshot(&self) -> Arc<dyn Snapshot> {
        Arc::new(FaultInjectingEngine {
            inner: self.fault_plan.call_infallible(|| self.inner.snapshot()),
            fault_plan: Arc::clone(&self.fault_plan),
        })
    }

    fn snapshot_with(&self, options: backend::ReadOptions) -> Arc<dyn Snapshot> {
        Arc::new(FaultInjectingEngine {
            inner: self
                .fault_plan
                .call_infallible(|| self.inner.snapshot_with(options)),
            fault_plan: Arc::clone(&self.fault_plan),
        })
    }

    fn survivors(&self) -> Arc<dyn Snapshot> {
        Arc::new(FaultInjectingEngine {
            inner: self.fault_plan.call_infallible(|| self.inner.survivors()),
            fault_plan: Arc::clone(&self.fault_plan),
        })
    }

    fn sequence(&self) -> Option<u64> {
        self.inner.sequence()
    }

    fn changes_since(&self, sequence: u64) -> Option<Arc<dyn Changes>> {
        self.inner.changes_since(sequence)
    }

    fn damage(&self) -> backend::Damage {
        self.inner.damage()
    }

    fn mark_restored(&self, lost: &Range<Vec<u8>>, restored: &Range<Vec<u8>>) -> Result<(), Error> {
        self.fault_plan
            .call(|| self.inner.mark_restored(lost, restored))
    }

    fn ingest(&self) -> Result<Box<dyn Ingest>, Error> {
        Ok(Box::new(FaultInjectingEngine {
            inner: self.fault_plan.call(|| self.inner.ingest())?,
            fault_plan: Arc::clone(&self.fault_plan),
        }))
    }

    fn export_range(&self, range: &FileRange) -> Result<Arc<dyn Export>, Error> {
        Ok(Arc::new(FaultInjectingEngine {
            inner: self.fault_plan.call(|| self.inner.export_range(range))?,
            fault_plan: Arc::clone(&self.fault_plan),
        }))
    }

    fn import_range(&self, range: &FileRange) -> Result<Box<dyn Import>, Error> {
        Ok(Box::new(FaultInjectingEngine {
            inner: self.fault_plan.call(|| self.inner.import_range(range))?,
            fault_plan: Arc::clone(&self.fault_plan),
        }))
    }

    fn pieces(&self, range: &FileRange) -> Result<Vec<Arc<dyn Piece>>, Error> {
        self.fault_plan.call(|| self.inner.pieces(range))
    }

    fn import_pieces(&self, range: &FileRange, ids: &[u128]) -> Result<Box<dyn Import>, Error> {
        Ok(Box::new(FaultInjectingEngine {
            inner: self
                .fault_plan
                .call(|| self.inner.import_pieces(range, ids))?,
            fault_plan: Arc::clone(&self.fault_plan),
        }))
    }

    fn unencrypted(&self) -> Unencrypted {
        self.inner.unencrypted()
    }

    fn discard_range(&self, start: &[u8], end: Option<&[u8]>) -> Result<Reclaimed, Error> {
        self.fault_plan
            .call(|| self.inner.discard_range(start, end))
    }

    fn compact(&self, goal: CompactionGoal) -> Result<Progress, Error> {
        self.fault_plan.call(|| self.inner.compact(goal))
    }

    fn compact_within(&self, budget: &dyn DiskBudget) -> Result<Progress, Error> {
        self.fault_plan.call(|| self.inner.compact_within(budget))
    }

    fn suggest_compaction(&self, start: &[u8], end: &[u8], passed: u64) {
        self.inner.suggest_compaction(start, end, passed);
    }

    fn compact_metadata(&self) {
        self.inner.compact_metadata();
    }

    fn schedule_rewrite(&self) {
        self.inner.schedule_rewrite();
    }

    fn rewrite_backlog_bytes(&self) -> Option<u64> {
        self.inner.rewrite_backlog_bytes()
    }

    fn checkpoint(&self, directory: &Path) -> Result<(), Error> {
        self.fault_plan.call(|| self.inner.checkpoint(directory))
    }

    fn verify(&self, cancel: &AtomicBool) -> Result<VerifyReport, Error> {
        self.fault_plan.call(|| self.inner.verify(cancel))
    }

    fn live_files(&self) -> Result<Vec<backend::LiveFile>, Error> {
        self.inner.live_files()
    }

    fn verify_file(
        &self,
        number: u64,
        cancel: &AtomicBool,
        on_read: &mut dyn FnMut(u64),
    ) -> Result<VerifyReport, Error> {
        self.fault_plan
            .call(|| self.inner.verify_file(number, cancel, on_read))
    }

    fn verify_with_progress(
        &self,
        cancel: &AtomicBool,
        on_read: &mut dyn FnMut(u64),
    ) -> Result<VerifyReport, Error> {
        self.fault_plan
            .call(|| self.inner.verify_with_progress(cancel, on_read))
    }

    fn stats(&self) -> Stats {
        self.fault_plan.call_infallible(|| self.inner.stats())
    }

    fn cached_stats(&self) -> Stats {
        self.fault_plan
            .call_infallible(|| self.inner.cached_stats())
    }

    fn approximate_size(&self, start: &[u8], end: &[u8]) -> Option<u64> {
        self.inner.approximate_size(start, end)
    }

    fn take_cache_lookups(&self) -> Option<Vec<([u8; 4], CacheLookups)>> {
        self.inner.take_cache_lookups()
    }

    fn cache_inserted_bytes(&self) -> Option<u64> {
        self.inner.cache_inserted_bytes()
    }

    fn limit_cache(&self, bytes: u64) {
        self.inner.limit_cache(bytes);
    }

    fn cache_bytes(&self) -> Option<u64> {
        self.inner.cache_bytes()
    }

    fn compaction_backlog_bytes(&self) -> u64 {
        self.inner.compaction_backlog_bytes()
    }

    fn backlog_above(&self, runs: u64) -> Option<Vec<Backlog>> {
        self.inner.backlog_above(runs)
    }

    fn minimize_space_amplification(&self, is_enabled: bool) -> bool {
        self.inner.minimize_space_amplification(is_enabled)
    }

    fn limit_filter_memory(&self, bytes: u64) {
        self.inner.limit_filter_memory(bytes);
    }

    fn filter_memory(&self) -> FilterMemory {
        self.inner.filter_memory()
    }

    fn health(&self) -> Health {
        self.fault_plan.call_infallible(|| self.inner.health())
    }

    fn close(&self) -> Result<(), Error> {
        self.fault_plan.call(|| self.inner.close())
    }
}

/// Batched reads keep their defaults, so that a fault can strike each of their keys.
impl Snapshot for FaultInjectingEngine<Arc<dyn Snapshot>> {
    fn restricted_to(&self, ranges: &[Range<Vec<u8>>]) -> Option<Arc<dyn Snapshot>> {
        Some(Arc::new(Self {
            inner: self.inner.restricted_to(ranges)?,
            fault_plan: Arc::clone(&self.fault_plan),
        }))
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.fault_plan.call(|| self.inner.get(key))
    }

    fn get_since_loss(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.fault_plan.call(|| self.inner.get_since_loss(key))
    }

    fn prefetch(&self, keys: &[&[u8]]) -> bool {
        self.inner.prefetch(keys)
    }

    fn may_have_lost(&self, key: &[u8]) -> Option<bool> {
        self.inner.may_have_lost(key)
    }

    fn visit_sstables(&self, start: &[u8], end: &[u8], visitor: &mut SstableVisitor<'_>) -> bool {
        self.inner.visit_sstables(start, end, visitor)
    }

    fn scan(
        &self,
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        direction: Direction,
    ) -> Result<Box<dyn Scan>, Error> {
        Ok(Box::new(FaultInjectingEngine {
            inner: self
                .fault_plan
                .call(|| self.inner.scan(start, end, direction))?,
            fault_plan: Arc::clone(&self.fault_plan),
        }))
    }
}

impl Scan for FaultInjectingEngine<Box<dyn Scan>> {
    fn next(&mut self) -> Result<Option<Entry>, Error> {
        self.fault_plan.call(|| self.inner.next())
    }
}

#[deny(clippy::missing_trait_methods)]
impl Ingest for FaultInjectingEngine<Box<dyn Ingest>> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        self.fault_plan.call(|| self.inner.put(key, value))
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Error> {
        self.fault_plan.call(|| self.inner.delete(key))
    }

    fn merge(&mut self, key: &[u8], operand: &[u8]) -> Result<(), Error> {
        self.fault_plan.call(|| self.inner.merge(key, operand))
    }

    fn finish(self: Box<Self>) -> Result<Ingested, Error> {
        let Self { fault_plan, inner } = *self;
        fault_plan.call(|| inner.finish())
    }

    fn abort(self: Box<Self>) {
        let Self { fault_plan, inner } = *self;
        fault_plan.call_infallible(|| inner.abort());
    }
}

#[deny(clippy::missing_trait_methods)]
impl Export for FaultInjectingEngine<Arc<dyn Export>> {
    fn read(&self, cursor: &[u8], bytes: usize) -> Result<Vec<u8>, Error> {
        self.fault_plan.call(|| self.inner.read(cursor, bytes))
    }
}

#[deny(clippy::missing_trait_methods)]
impl Import for FaultInjectingEngine<Box<dyn Import>> {
    fn cursor(&self) -> Option<&[u8]> {
        self.inner.cursor()
    }

    fn add(&mut self, chunk: &[u8], check: &mut EntryCheck<'_>) -> Result<(), Error> {
        self.fault_plan.call(|| self.inner.add(chunk, check))
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>, Error> {
        self.fault_plan.call(|| self.inner.snapshot())
    }

    fn into_ingest(self: Box<Self>) -> Result<Box<dyn Ingest>, Error> {
        let Self { fault_plan, inner } = *self;
        let inner = fault_plan.call(|| inner.into_ingest())?;
        Ok(Box::new(FaultInjectingEngine { fault_plan, inner }))
    }
}
