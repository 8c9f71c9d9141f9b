//! An engine that panics, or says that it failed, at any of its calls: a wrapper around an honest one.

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
pub enum Misdeed {
    /// It panics and has done nothing.
    PanicFirst,
    /// It does what it should, and then panics.
    PanicLast,
    /// It says that the disk failed and has done nothing.
    FailFirst,
    /// It does what it should, and says that the disk failed.
    FailLast,
}

impl Misdeed {
    /// All of them.
    pub const ALL: [Self; 4] = [
        Self::PanicFirst,
        Self::PanicLast,
        Self::FailFirst,
        Self::FailLast,
    ];
}

/// The mood that the engines of a machine share. A new one is peaceful.
#[derive(Debug, Default)]
pub struct Mood {
    calls: AtomicU64,
    plan: Mutex<Option<(Range<u64>, Misdeed)>>,
}

impl Mood {
    /// From the `first`-th call from now on it does this to so many calls.
    pub fn turn(&self, misdeed: Misdeed, first: u64, count: u64) {
        let first = self.calls.load(Ordering::Relaxed) + first;
        *self.plan.lock().unwrap_or_else(PoisonError::into_inner) =
            Some((first..first.saturating_add(count), misdeed));
    }

    /// It behaves from now on; whether it had done what was planned.
    pub fn calm(&self) -> bool {
        let plan = self
            .plan
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        plan.is_some_and(|(calls, _)| calls.start < self.calls.load(Ordering::Relaxed))
    }

    fn misdeed(&self) -> Option<Misdeed> {
        let call = self.calls.fetch_add(1, Ordering::Relaxed);
        let plan = self.plan.lock().unwrap_or_else(PoisonError::into_inner);
        let plan = plan.as_ref().filter(|(calls, _)| calls.contains(&call));
        plan.map(|(_, misdeed)| *misdeed)
    }

    /// A call that can fail.
    fn call<T>(&self, body: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
        let failed = || Error::io("keep calm", std::io::Error::other("a hostile engine"));
        match self.misdeed() {
            None => body(),
            Some(Misdeed::FailFirst) => Err(failed()),
            Some(Misdeed::FailLast) => body().and(Err(failed())),
            Some(Misdeed::PanicFirst) => panic!("a hostile engine"),
            Some(Misdeed::PanicLast) => {
                let done = body().is_ok();
                panic!("a hostile engine, after it had done its work: {done}");
            }
        }
    }

    /// A call that cannot.
    fn tell<T>(&self, body: impl FnOnce() -> T) -> T {
        match self.misdeed() {
            None | Some(Misdeed::FailFirst | Misdeed::FailLast) => body(),
            Some(Misdeed::PanicFirst | Misdeed::PanicLast) => panic!("a hostile engine"),
        }
    }
}

/// Opens engines that share a mood.
pub struct HostileFactory<F> {
    /// Opens the honest ones.
    pub inner: F,
    /// What becomes of their calls.
    pub mood: Arc<Mood>,
}

impl<F: Factory> Factory for HostileFactory<F> {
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
        let inner = self.mood.call(|| self.inner.open(options, hooks))?;
        Ok(Arc::new(Hostile {
            inner,
            mood: Arc::clone(&self.mood),
        }))
    }
}

/// Something of an engine, and its mood.
struct Hostile<T: ?Sized> {
    mood: Arc<Mood>,
    inner: T,
}

impl Engine for Hostile<Arc<dyn Engine>> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.mood.call(|| self.inner.get(key))
    }

    fn snapshot(&self) -> Arc<dyn Snapshot> {
        Arc::new(Hostile {
            inner: self.mood.tell(|| self.inner.snapshot()),
            mood: Arc::clone(&self.mood),
        })
    }

    fn survivors(&self) -> Arc<dyn Snapshot> {
        Arc::new(Hostile {
            inner: self.mood.tell(|| self.inner.survivors()),
            mood: Arc::clone(&self.mood),
        })
    }

    fn ingest(&self) -> Result<Box<dyn Ingest>, Error> {
        Ok(Box::new(Hostile {
            inner: self.mood.call(|| self.inner.ingest())?,
            mood: Arc::clone(&self.mood),
        }))
    }

    fn discard_range(&self, start: &[u8], end: Option<&[u8]>) -> Result<Reclaimed, Error> {
        self.mood.call(|| self.inner.discard_range(start, end))
    }

    fn compact(&self, goal: CompactionGoal) -> Result<Progress, Error> {
        self.mood.call(|| self.inner.compact(goal))
    }

    fn checkpoint(&self, directory: &Path) -> Result<(), Error> {
        self.mood.call(|| self.inner.checkpoint(directory))
    }

    fn verify(&self, cancel: &AtomicBool) -> Result<VerifyReport, Error> {
        self.mood.call(|| self.inner.verify(cancel))
    }

    fn stats(&self) -> Stats {
        self.mood.tell(|| self.inner.stats())
    }

    fn health(&self) -> Health {
        self.mood.tell(|| self.inner.health())
    }

    fn close(&self) -> Result<(), Error> {
        self.mood.call(|| self.inner.close())
    }
}

impl Snapshot for Hostile<Arc<dyn Snapshot>> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.mood.call(|| self.inner.get(key))
    }

    fn scan(
        &self,
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        direction: Direction,
    ) -> Result<Box<dyn Scan>, Error> {
        Ok(Box::new(Hostile {
            inner: self.mood.call(|| self.inner.scan(start, end, direction))?,
            mood: Arc::clone(&self.mood),
        }))
    }
}

impl Scan for Hostile<Box<dyn Scan>> {
    fn next(&mut self) -> Result<Option<Entry>, Error> {
        self.mood.call(|| self.inner.next())
    }
}

impl Ingest for Hostile<Box<dyn Ingest>> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        self.mood.call(|| self.inner.put(key, value))
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Error> {
        self.mood.call(|| self.inner.delete(key))
    }

    fn finish(self: Box<Self>) -> Result<Ingested, Error> {
        let Self { mood, inner } = *self;
        mood.call(|| inner.finish())
    }

    fn abort(self: Box<Self>) {
        let Self { mood, inner } = *self;
        mood.tell(|| inner.abort());
    }
}
