//! Tells long work on a shard when to yield.

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use crate::deadline::Stopwatch;

/// How long work runs between two yields.
const SLICE: Duration = Duration::from_micros(500);

/// The bytes between two clock reads, which take at most some tenths of a millisecond.
const BYTES_PER_CLOCK_READ: usize = 16 << 10;

/// The bytes of a slice in a simulation, whose polls take no time.
const SIMULATED_SLICE_BYTES: usize = 1 << 20;

/// The time slice of one piece of work. Short work reads no clock.
#[derive(Debug, Default)]
pub struct YieldTimer {
    unchecked_bytes: usize,
    checked_bytes: usize,
    started: Option<Stopwatch>,
    is_disabled: bool,
}

impl YieldTimer {
    /// A timer for work on an offload thread, which never yields.
    #[must_use]
    pub fn disabled() -> Self {
        Self {
            is_disabled: true,
            ..Self::default()
        }
    }

    /// Whether to yield before a step that looks at about so many bytes. The first step of a slice always runs.
    #[inline]
    pub fn should_yield(&mut self, bytes: usize) -> bool {
        self.unchecked_bytes = self.unchecked_bytes.saturating_add(bytes);
        self.unchecked_bytes >= BYTES_PER_CLOCK_READ && self.is_over()
    }

    #[cold]
    fn is_over(&mut self) -> bool {
        let bytes = std::mem::take(&mut self.unchecked_bytes);
        self.checked_bytes = self.checked_bytes.saturating_add(bytes);
        let Some(started) = self.started else {
            self.started = (!self.is_disabled).then(Stopwatch::start);
            return false;
        };
        crate::HAS_SIMULATION && self.checked_bytes >= SIMULATED_SLICE_BYTES
            || started.elapsed() >= SLICE
    }

    /// Lets other work run, and begins the next slice.
    pub async fn yield_now(&mut self) {
        // A connection polls all its ready requests in one go, unless they wake themselves. Tokio defers the wake-up of its
        // yield, so that alone would let hundreds of slices run in one poll.
        let mut has_woken = false;
        let waking = poll_fn(|context| {
            if std::mem::replace(&mut has_woken, true) {
                return Poll::Ready(());
            }
            context.waker().wake_by_ref();
            Poll::Pending
        });
        waking.await;
        tokio::task::yield_now().await;
        (self.unchecked_bytes, self.checked_bytes, self.started) = (0, 0, None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::simulation::run;

    #[test]
    fn a_slice_ends_by_time_or_by_work_but_not_before_its_first_step() {
        run(async {
            let mut timer = YieldTimer::default();
            assert!(!timer.should_yield(usize::MAX));
            assert!(timer.should_yield(BYTES_PER_CLOCK_READ));
            timer.yield_now().await;
            assert!((0..4).all(|_| !timer.should_yield(BYTES_PER_CLOCK_READ)));
            tokio::time::advance(SLICE * 2).await;
            assert!(!timer.should_yield(1));
            assert!(timer.should_yield(BYTES_PER_CLOCK_READ));
            let mut disabled = YieldTimer::disabled();
            assert!((0..4).all(|_| !disabled.should_yield(usize::MAX)));
        });
    }
}
