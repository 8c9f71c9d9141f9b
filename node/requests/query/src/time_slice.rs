//! Time slices: how much a connection does before it yields to the other tasks of its shard.
//!
//! ```text
//!  one poll of the task = one slice: requests in flight, new frames, one write ─► over? yield, read ─► next poll
//! ```
//!
//! A slice ends after a number of frames or an amount of time, whatever they were spent on. It overruns by little: the
//! requests executed between two clock checks, or two steps of reads.
//! Neither requests in flight nor new frames can starve the others.

use std::cell::{Cell, RefCell};
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use node_env::NodeClock;
use node_env::scheduler::{Class, Scheduler, YieldState};

use crate::stats::{Profile, Recorder};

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
    steps: Cell<u64>,
    /// Whose time its time slices take; `None` while all are served alike.
    pub(crate) class: RefCell<Option<Rc<Class>>>,
}

impl TimeSlice {
    pub(crate) fn new(clock: Arc<NodeClock>, recorder: Rc<Recorder>) -> Self {
        Self {
            start: Cell::new(clock.monotonic()),
            frames: Cell::new(0),
            steps: Cell::new(0),
            class: RefCell::default(),
            clock,
            recorder,
        }
    }

    /// Runs the work of a connection; each of its polls is a time slice.
    pub(crate) async fn each_poll<T>(
        &self,
        scheduler: &Scheduler,
        work: impl Future<Output = T>,
    ) -> T {
        let (mut work, mut waiting) = (pin!(work), YieldState::default());
        poll_fn(|context| {
            self.start.set(self.clock.monotonic());
            self.frames.set(0);
            let Some(class) = self.class.borrow().clone() else {
                return work.as_mut().poll(context);
            };
            let done = scheduler.poll(&class, &mut waiting, work.as_mut(), context);
            class.share.counters.requests.add(self.frames.get() as u64);
            done
        })
        .await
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

    /// Whether requests in flight have had their part, when frames wait for theirs.
    pub(crate) fn is_half_over(&self) -> bool {
        self.spent() > TIME_MAX / 2
    }

    /// Whether the connection should give way.
    pub(crate) fn is_over(&self) -> bool {
        self.frames.get() >= FRAMES_MAX || self.is_out_of_time()
    }

    fn is_out_of_time(&self) -> bool {
        self.spent() > TIME_MAX
    }

    fn spent(&self) -> Duration {
        self.now().saturating_sub(self.start.get())
    }

    /// Lets a request in flight take a step, which adds to its profile.
    #[inline]
    pub(crate) fn step<T>(&self, profile: &mut Profile, step: impl FnOnce() -> T) -> T {
        self.steps.set(self.steps.get().wrapping_add(1));
        self.recorder.current.set(*profile);
        let result = step();
        *profile = self.recorder.current.take();
        result
    }

    /// How many steps requests in flight have gone.
    pub(crate) fn steps(&self) -> u64 {
        self.steps.get()
    }
}
