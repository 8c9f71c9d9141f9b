//! The clock of a simulated machine.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use super::{Clock, micros};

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
