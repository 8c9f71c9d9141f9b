//! The interface to the clocks of the outside world.
//!
//! [`SystemClock`] asks the operating system, `SimClock` follows tokio's virtual time or is moved by hand.
//! What the node goes by is [`crate::NodeClock`], which does not believe every jump.

#[cfg(feature = "simulation")]
mod sim;

use std::fmt;
use std::time::Duration;

#[cfg(feature = "simulation")]
pub use sim::SimClock;

/// The two times of the outside world.
pub trait Clock: Send + Sync + fmt::Debug {
    /// Time since some fixed moment of this process; never goes back.
    fn monotonic(&self) -> Duration;

    /// Microseconds since 1970 as the machine believes; may jump both ways.
    fn wall_micros(&self) -> i64;
}

/// The operating system's clocks.
#[derive(Debug)]
pub struct SystemClock {
    started: std::time::Instant,
}

impl SystemClock {
    /// Counts monotonic time from now.
    #[must_use]
    #[expect(
        clippy::disallowed_methods,
        reason = "this is the wrapper that other crates must use"
    )]
    pub fn new() -> Self {
        Self {
            started: std::time::Instant::now(),
        }
    }
}

impl Default for SystemClock {
    fn default() -> Self {
        Self::new()
    }
}

impl Clock for SystemClock {
    fn monotonic(&self) -> Duration {
        self.started.elapsed()
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "this is the wrapper that other crates must use"
    )]
    fn wall_micros(&self) -> i64 {
        match std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH) {
            Ok(since) => micros(since),
            Err(before) => micros(before.duration()).saturating_neg(),
        }
    }
}

/// A duration in microseconds, as clocks count; those beyond 292,000 years are cut.
pub(crate) fn micros(duration: Duration) -> i64 {
    i64::try_from(duration.as_micros()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What every clock must do.
    fn conforms(clock: &dyn Clock) {
        let (first, wall) = (clock.monotonic(), clock.wall_micros());
        let mut last = first;
        for _ in 0..1_000 {
            let next = clock.monotonic();
            assert!(next >= last);
            last = next;
        }
        assert!(clock.wall_micros() >= wall);
    }

    #[test]
    fn both_clocks_conform() {
        conforms(&SystemClock::new());
        conforms(&SimClock::manual(SimClock::START_MICROS));
        assert!(SystemClock::new().wall_micros() > SimClock::START_MICROS);
    }
}
