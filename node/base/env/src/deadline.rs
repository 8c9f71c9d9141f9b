//! Deadlines: every wait has one.

use std::future::Future;
use std::time::Duration;

use futures_util::TryFutureExt as _;
use tokio::time::Instant;

/// A moment after which nobody wants the answer any more. On tokio's time, which is virtual in a simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Deadline {
    at: Instant,
}

/// The deadline passed first. The work may or may not have been done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the operation timed out; it may still complete")]
pub struct DeadlinePassed;

impl Deadline {
    /// The longest wait there is: about a century stands for ever.
    const LONGEST: Duration = Duration::from_secs(100 * 365 * 86_400);

    /// That much later than now.
    #[must_use]
    pub fn after(wait: Duration) -> Self {
        Self {
            at: Instant::now() + wait.min(Self::LONGEST),
        }
    }

    /// For work that has no deadline of its own: it ends by being cancelled.
    #[must_use]
    pub fn never() -> Self {
        Self::after(Self::LONGEST)
    }

    /// The earlier of two.
    #[must_use]
    pub fn or_earlier(self, other: Self) -> Self {
        self.min(other)
    }

    /// The later of two.
    #[must_use]
    pub fn or_later(self, other: Self) -> Self {
        self.max(other)
    }

    /// Time left; zero once passed.
    #[must_use]
    pub fn remaining(self) -> Duration {
        self.at.saturating_duration_since(Instant::now())
    }

    /// Whether it has passed.
    #[must_use]
    pub fn has_passed(self) -> bool {
        self.remaining().is_zero()
    }

    /// The moment, for tokio's timers.
    #[must_use]
    pub fn instant(self) -> Instant {
        self.at
    }

    /// Waits for `work`, until then.
    ///
    /// # Errors
    /// [`DeadlinePassed`]; `work` is dropped.
    ///
    /// # Cancel safety
    /// As safe as `work`.
    pub fn run<F: Future>(
        self,
        work: F,
    ) -> impl Future<Output = Result<F::Output, DeadlinePassed>> {
        // An async function would hold `work` twice.
        tokio::time::timeout_at(self.at, work).map_err(|_| DeadlinePassed)
    }
}

/// Measures by the clock of deadlines, which is virtual in a simulation.
#[derive(Debug, Clone, Copy)]
pub struct Stopwatch(Instant);

impl Stopwatch {
    /// One that runs from now on.
    #[must_use]
    pub fn start() -> Self {
        Self(Instant::now())
    }

    /// The time since its start.
    #[must_use]
    pub fn elapsed(self) -> Duration {
        self.0.elapsed()
    }

    /// The deadline that is so much later than its start. It reads no clock.
    #[must_use]
    #[inline]
    pub fn deadline(self, wait: Duration) -> Deadline {
        Deadline {
            at: self.0 + wait.min(Deadline::LONGEST),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::simulation::run;

    #[test]
    fn work_ends_at_the_deadline() {
        run(async {
            let deadline = Deadline::after(Duration::from_secs(5));
            assert_eq!(deadline.run(async { 7 }).await, Ok(7));
            assert_eq!(deadline.remaining(), Duration::from_secs(5));
            assert_eq!(
                deadline.run(std::future::pending::<()>()).await,
                Err(DeadlinePassed)
            );
            assert!(deadline.has_passed());
            assert!(deadline < Deadline::never());
            assert_eq!(deadline.or_earlier(Deadline::never()), deadline);
            assert_eq!(Deadline::never().or_later(deadline), Deadline::never());
        });
    }
}
