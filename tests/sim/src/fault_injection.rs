//! A fault-injecting engine: wraps a real one, and panics or reports an error at chosen calls.

use std::ops::{Bound, Range};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use backend::{
    Bytes, Capability, CompactionGoal, Direction, Engine, Entry, Error, Factory, GcHooks, Health,
    Ingest, Ingested, OpenOptions, Progress, Reclaimed, Scan, Snapshot, Stats, VerifyReport,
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

impl EngineFault {
    /// All of them.
    pub const ALL: [Self; 4] = [
        Self::PanicBefore,
        Self::PanicAfter,
        Self::FailBefore,
        Self::FailAfter,
    ];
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
pub struct FaultInjectingFactory<F> {
    /// Opens the wrapped engines.
    pub inner: F,
    /// What becomes of their calls.
    pub fault_plan: Arc<FaultPlan>,
}

impl<F: Factory> Factory for FaultInjectingFactory<F> {
    fn name(&self) -> &'static str {
        self.inner.name()
    }

    fn capabilities(&self) -> &'static [Capability] {
        self.inner.capabilities()
    }

    fn open(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
    ) -> Result<Arc<dyn Engine>, Error> {
        let inner = self.fault_plan.call(|| self.inner.open(options, hooks))?;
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

    fn discard_range(&self, start: &[u8], end: Option<&[u8]>) -> Result<Reclaimed, Error> {
        self.fault_plan
            .call(|| self.inner.discard_range(start, end))
    }

    fn compact(&self, goal: CompactionGoal) -> Result<Progress, Error> {
        self.fault_plan.call(|| self.inner.compact(goal))
    }

    fn checkpoint(&self, directory: &Path) -> Result<(), Error> {
        self.fault_plan.call(|| self.inner.checkpoint(directory))
    }

    fn verify(&self, cancel: &AtomicBool) -> Result<VerifyReport, Error> {
        self.fault_plan.call(|| self.inner.verify(cancel))
    }

    fn stats(&self) -> Stats {
        self.fault_plan.call_infallible(|| self.inner.stats())
    }

    fn health(&self) -> Health {
        self.fault_plan.call_infallible(|| self.inner.health())
    }

    fn close(&self) -> Result<(), Error> {
        self.fault_plan.call(|| self.inner.close())
    }
}

impl Snapshot for FaultInjectingEngine<Arc<dyn Snapshot>> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.fault_plan.call(|| self.inner.get(key))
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

impl Ingest for FaultInjectingEngine<Box<dyn Ingest>> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        self.fault_plan.call(|| self.inner.put(key, value))
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Error> {
        self.fault_plan.call(|| self.inner.delete(key))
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
