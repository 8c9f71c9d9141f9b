//! Time slices: how much a connection does before it yields to the other tasks of its shard.
//!
//! ```text
//!  one poll of the task = one slice: its turn, requests in flight, new frames, one write ─► over? yield, read
//! ```
//!
//! A slice ends after a number of frames or an amount of time, whatever they were spent on. It overruns by little: the
//! requests executed between two clock checks, or two steps of reads.
//! Neither requests in flight nor new frames can starve the others.

use std::cell::Cell;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use node_env::NodeClock;
use node_env::scheduler::{Flow, Scheduler};

use crate::stats::{Profile, Recorder};

/// Steps that requests in flight take in one time slice.
const STEPS_MAX: u32 = 128;

/// Frames that are executed in one time slice.
const FRAMES_MAX: usize = 64;

/// A time slice also ends when it has taken this long. A request takes some microseconds, but one that reads many rows, or reads
/// from the disk, takes a thousand times as many.
const TIME_MAX: Duration = Duration::from_micros(500);

/// Frames between two clock checks.
const FRAMES_PER_CLOCK_CHECK: usize = 4;

/// The time slice of one connection.
pub(crate) struct TimeSlice {
    clock: Arc<NodeClock>,
    recorder: Rc<Recorder>,
    start: Cell<Duration>,
    frames: Cell<usize>,
    errors: Cell<u32>,
    steps: Cell<u32>,
    scheduler: Rc<Scheduler>,
    /// The connection as the scheduler knows it.
    pub(crate) flow: Rc<Flow>,
}

impl TimeSlice {
    pub(crate) fn new(
        clock: Arc<NodeClock>,
        recorder: Rc<Recorder>,
        scheduler: Rc<Scheduler>,
    ) -> Self {
        Self {
            start: Cell::new(clock.monotonic()),
            frames: Cell::new(0),
            errors: Cell::new(0),
            steps: Cell::new(0),
            flow: scheduler.flow(),
            scheduler,
            clock,
            recorder,
        }
    }

    /// Runs the work of a connection; each of its polls is a time slice.
    pub(crate) async fn each_poll<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        poll_fn(|context| {
            self.start.set(self.clock.monotonic());
            self.frames.set(0);
            self.steps.set(0);
            self.scheduler.run(&self.flow, || {
                let done = work.as_mut().poll(context);
                if node_env::HAS_SIMULATION {
                    // A refusal costs little beside an execution.
                    let frames = u32::try_from(self.frames.get()).unwrap_or(u32::MAX);
                    self.flow
                        .count_work(frames.saturating_sub(self.errors.take()) + self.steps.get());
                }
                if let Some(level) = self.scheduler.current() {
                    level.counters.requests.add(self.frames.get() as u64);
                }
                done
            })
        })
        .await
    }

    /// Whether the scheduler lets the connection work in this time slice.
    #[inline]
    pub(crate) fn poll_turn(&self, context: &mut Context<'_>) -> Poll<()> {
        self.scheduler.poll_turn(&self.flow, context)
    }

    /// When it began. Requests of one time slice count as taken up together.
    pub(crate) fn start(&self) -> Duration {
        self.start.get()
    }

    /// The time by the same clock.
    pub(crate) fn now(&self) -> Duration {
        self.clock.monotonic()
    }

    /// Whether another frame may be executed; some may in every time slice.
    #[inline]
    pub(crate) fn accepts_frames(&self) -> bool {
        let frames = self.frames.get();
        let checks_clock = frames > 0 && frames.is_multiple_of(FRAMES_PER_CLOCK_CHECK);
        frames < FRAMES_MAX && !(checks_clock && self.is_out_of_time())
    }

    /// Whether another response may be written after so many; some may in every time slice.
    pub(crate) fn accepts_completion(&self, written: usize) -> bool {
        let checks_clock = written > 0 && written.is_multiple_of(FRAMES_PER_CLOCK_CHECK);
        !(checks_clock && self.is_out_of_time())
    }

    /// A frame was executed.
    pub(crate) fn count_frame(&self) {
        self.frames.set(self.frames.get() + 1);
    }

    /// A request was answered with an error.
    pub(crate) fn count_error(&self) {
        self.errors.update(|errors| errors.saturating_add(1));
    }

    /// Whether requests in flight have had their part, when frames wait for theirs.
    pub(crate) fn is_half_over(&self) -> bool {
        self.steps.get() >= STEPS_MAX / 2 || self.spent() > TIME_MAX / 2
    }

    /// Whether the connection should give way.
    pub(crate) fn is_over(&self) -> bool {
        self.frames.get() >= FRAMES_MAX || self.steps.get() >= STEPS_MAX || self.is_out_of_time()
    }

    fn is_out_of_time(&self) -> bool {
        self.spent() > TIME_MAX
    }

    fn spent(&self) -> Duration {
        self.now().saturating_sub(self.start.get())
    }

    /// Lets a request in flight take a step, which adds to its profile.
    #[inline]
    pub(crate) fn step<T>(
        &self,
        profile: &mut Profile,
        context: &mut Context<'_>,
        step: impl FnOnce(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        self.steps.update(|steps| steps.saturating_add(1));
        self.recorder.current.set(*profile);
        let result = step(context);
        *profile = self.recorder.current.take();
        if result.is_pending() && self.is_over() {
            // A `FuturesUnordered` polls all that are ready in one go, unless two of them have woken themselves.
            context.waker().wake_by_ref();
        }
        result
    }

    /// How many steps requests in flight have taken.
    pub(crate) fn steps(&self) -> u32 {
        self.steps.get()
    }
}
