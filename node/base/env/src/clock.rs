//! The interface to the clocks of the outside world.
//!
//! [`SystemClock`] asks the operating system, [`SimClock`] follows tokio's virtual time or is moved by hand.
//! What the node goes by is [`crate::NodeClock`], which does not believe every jump.

use std::fmt;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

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

/// A clock for tests: follows tokio's (virtual) time, or stands still until moved; its wall time can jump.
#[derive(Debug)]
pub struct SimClock {
    /// Set when monotonic time is tokio's.
    origin: Option<tokio::time::Instant>,
    /// Microseconds added to monotonic time by hand.
    advanced: AtomicI64,
    /// Wall time minus monotonic time, in microseconds.
    skew: AtomicI64,
}

impl SimClock {
    /// 2020-01-01T00:00:00Z, a round start for wall clocks of simulations.
    pub const START_MICROS: i64 = 1_577_836_800_000_000;

    /// A clock that stands still until [`SimClock::advance`].
    #[must_use]
    pub fn manual(wall_micros: i64) -> Self {
        Self {
            origin: None,
            advanced: AtomicI64::new(0),
            skew: AtomicI64::new(wall_micros),
        }
    }

    /// A clock that follows tokio's time.
    ///
    /// # Panics
    /// Outside of a runtime, where that time is the real one.
    #[must_use]
    pub fn follow_tokio(wall_micros: i64) -> Self {
        let is_inside = tokio::runtime::Handle::try_current().is_ok();
        assert!(is_inside, "a simulated clock needs a paused runtime");
        Self {
            origin: Some(tokio::time::Instant::now()),
            advanced: AtomicI64::new(0),
            skew: AtomicI64::new(wall_micros),
        }
    }

    /// Moves both times on.
    pub fn advance(&self, by: Duration) {
        self.advanced.fetch_add(micros(by), Ordering::Relaxed);
    }

    /// Makes the wall clock jump, back if negative; monotonic time goes on undisturbed.
    pub fn jump_wall_micros(&self, by: i64) {
        self.skew.fetch_add(by, Ordering::Relaxed);
    }
}

impl Clock for SimClock {
    fn monotonic(&self) -> Duration {
        let by_hand = u64::try_from(self.advanced.load(Ordering::Relaxed)).unwrap_or(0);
        Duration::from_micros(by_hand)
            + self
                .origin
                .map_or(Duration::ZERO, |origin| origin.elapsed())
    }

    fn wall_micros(&self) -> i64 {
        self.skew
            .load(Ordering::Relaxed)
            .saturating_add(micros(self.monotonic()))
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
