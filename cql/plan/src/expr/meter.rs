//! Cuts the calls of user-defined functions into time slices, by the steps that they take.
//!
//! The loops over calls are `async` only so that they can pause. They wait for nothing, and need no runtime.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll, Waker};

use cql_java::Budget;

use crate::error::{DiagnosticCode, PlanError};

/// A slice ends with the first call or pause in a call after this many steps, after some tenths of a millisecond.
const STEPS_PER_SLICE: u64 = 20_000;

/// The steps that compiling a byte of a body counts as.
const COMPILE_STEPS: u64 = 4;

/// The steps of all calls that cannot pause, such as those on the locked rows of a transaction.
const UNPAUSED_STEPS_MAX: u64 = 2 * cql_java::STEPS_MAX;

const BYTES_PER_STEP: usize = 16;

/// Converting a larger value takes longer than a time slice.
const LARGE_VALUE_BYTES: usize = 512 << 10;

/// What a paused [`Computation`] needs in order to go on.
#[derive(Debug, Default)]
struct Demand {
    bytes: AtomicUsize,
    /// The part of `bytes` that is the heap of a paused call.
    heap_bytes: AtomicUsize,
    /// Whether the slice must not end in a call that is still short.
    runs_on: AtomicBool,
    has_large_values: AtomicBool,
    is_in_long_call: AtomicBool,
    is_interrupted: AtomicBool,
}

/// Counts the steps of a [`Computation`].
#[derive(Debug)]
pub struct Meter {
    pub(super) budget: Budget,
    /// The bytes of the rows or groups that are finished.
    pub(crate) kept_bytes: usize,
    /// `None` if it cannot pause.
    demand: Option<Arc<Demand>>,
}

impl Meter {
    /// A meter that fails instead of pausing.
    pub(crate) fn unpaused() -> Self {
        Self {
            budget: Budget::default(),
            kept_bytes: 0,
            demand: None,
        }
    }

    /// Counts the handling of a value outside of a function's body.
    #[inline]
    pub(crate) fn count_value(&mut self, bytes: usize) {
        self.budget.steps += 1 + (bytes / BYTES_PER_STEP) as u64;
    }

    /// Counts the compilation of a body that was evicted. Calls that cannot pause do not pay, or the cache would decide their outcome.
    #[cold]
    pub(super) fn count_compilation(&mut self, body_bytes: usize) {
        if self.demand.is_some() {
            self.budget.steps += body_bytes as u64 * COMPILE_STEPS;
        }
    }

    #[inline]
    pub(crate) fn is_due(&self) -> bool {
        self.budget.steps >= STEPS_PER_SLICE
    }

    /// Checks the limit of a meter that cannot pause.
    pub(crate) fn check(&self) -> Result<(), PlanError> {
        if self.budget.steps <= UNPAUSED_STEPS_MAX {
            return Ok(());
        }
        Err(PlanError::invalid(format!("the functions on the rows of a transaction may take at most {UNPAUSED_STEPS_MAX} steps in all"))
            .with_code(DiagnosticCode::Limit)
            .help("call them in a SELECT outside of the transaction"))
    }

    /// Reports the memory in use, of which the next slice works on `value_bytes`.
    pub(crate) fn report(&self, value_bytes: usize) {
        if let Some(demand) = &self.demand {
            demand
                .bytes
                .store(self.kept_bytes + value_bytes, Ordering::Relaxed);
            demand
                .has_large_values
                .store(value_bytes > LARGE_VALUE_BYTES, Ordering::Relaxed);
        }
    }

    /// Ends the slice, with a [report](Self::report).
    pub(crate) async fn pause(&mut self, value_bytes: usize) -> Result<(), PlanError> {
        if self.demand.is_none() {
            return self.check();
        }
        self.report(value_bytes);
        self.end_slice().await;
        Ok(())
    }

    /// Whether the last call has paused, and has yet to give its result.
    #[inline]
    pub(crate) fn has_paused_call(&self) -> bool {
        self.budget.is_paused()
    }

    /// Ends the slice in the middle of a call, if it is over or the call must leave the shard. Returns whether the call may go on.
    pub(super) async fn pause_call(&mut self, value_bytes: usize) -> bool {
        let Some(demand) = self.demand.clone() else {
            unreachable!("the calls of an unpaused meter cannot pause")
        };
        let is_large = self.budget.is_paused_call_large();
        let is_misplaced = is_large && !demand.has_large_values.load(Ordering::Relaxed);
        let is_long = self.budget.is_paused_call_long();
        let runs_on = !is_long && demand.runs_on.load(Ordering::Relaxed);
        if runs_on || (!self.is_due() && !is_misplaced) {
            return true;
        }
        let heap_bytes = self.budget.paused_bytes();
        self.report(value_bytes + heap_bytes);
        demand.heap_bytes.store(heap_bytes, Ordering::Relaxed);
        demand
            .has_large_values
            .fetch_or(is_large, Ordering::Relaxed);
        demand.is_in_long_call.store(is_long, Ordering::Relaxed);
        self.end_slice().await;
        demand.is_in_long_call.store(false, Ordering::Relaxed);
        // The call may end before the next report.
        demand.bytes.fetch_sub(heap_bytes, Ordering::Relaxed);
        demand.heap_bytes.store(0, Ordering::Relaxed);
        !demand.is_interrupted.load(Ordering::Relaxed)
    }

    async fn end_slice(&mut self) {
        self.budget.steps = 0;
        let mut next = Poll::Pending;
        poll_fn(|_| std::mem::replace(&mut next, Poll::Ready(()))).await;
    }
}

/// Runs work whose meter is [`Meter::unpaused`].
pub(crate) fn without_pause<T>(work: impl Future<Output = T>) -> T {
    match pin!(work).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(done) => done,
        Poll::Pending => unreachable!("an unpaused meter has paused"),
    }
}

/// Work that calls user-defined functions. Its owner runs each time slice, on any thread.
pub struct Computation<'a, T> {
    work: Pin<Box<dyn Future<Output = T> + Send + 'a>>,
    demand: Arc<Demand>,
}

impl<'a, T> Computation<'a, T> {
    /// The work may await only methods that take its meter.
    pub fn new<F: Future<Output = T> + Send + 'a>(work: impl FnOnce(Meter) -> F) -> Self {
        let demand = Arc::<Demand>::default();
        let meter = Meter {
            budget: Budget::with_pauses(),
            kept_bytes: 0,
            demand: Some(Arc::clone(&demand)),
        };
        Self {
            work: Box::pin(work(meter)),
            demand,
        }
    }

    /// Runs one time slice. It must not be called again once it is ready.
    pub fn resume(&mut self) -> Poll<T> {
        self.work
            .as_mut()
            .poll(&mut Context::from_waker(Waker::noop()))
    }

    /// Runs a slice that ends only between calls, or in a call of more than [`cql_java::STEPS_MAX`] steps.
    pub fn run_on(&mut self) -> Poll<T> {
        self.demand.runs_on.store(true, Ordering::Relaxed);
        let progress = self.resume();
        self.demand.runs_on.store(false, Ordering::Relaxed);
        progress
    }

    /// The part of [`Self::retained_bytes`] that is the heap of a paused call.
    #[must_use]
    pub fn heap_bytes(&self) -> usize {
        self.demand.heap_bytes.load(Ordering::Relaxed)
    }

    /// Whether it has paused in a call that alone has taken many slices.
    #[must_use]
    pub fn is_in_long_call(&self) -> bool {
        self.demand.is_in_long_call.load(Ordering::Relaxed)
    }

    /// Makes the paused call fail in the next slice, because the request has no time left.
    pub fn interrupt(&self) {
        self.demand.is_interrupted.store(true, Ordering::Relaxed);
    }

    /// The bytes of the results, states and heap that it has made and still holds.
    #[must_use]
    pub fn retained_bytes(&self) -> usize {
        self.demand.bytes.load(Ordering::Relaxed)
    }

    /// Whether the next slice may take long, because it works on large values.
    #[must_use]
    pub fn has_large_values(&self) -> bool {
        self.demand.has_large_values.load(Ordering::Relaxed)
    }
}
