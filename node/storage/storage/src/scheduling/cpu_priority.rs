//! Makes flushes and compactions give way to the shards that they share a CPU with.
//!
//! They yield after each time slice. Its length bounds what they add to a request's latency, and sets their share of a busy
//! CPU; on an idle one they lose nothing. It doubles as they fall behind, so that they take no more than they need to keep up.
//! A lower thread priority would not do: a process without privileges cannot raise it again.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use node_env::Stopwatch;
use node_env::spawn::yield_cpu;

use super::backpressure::UNTHROTTLED;

const SLICE_MIN: Duration = Duration::from_micros(100);

/// Slices grow from this pressure on, in permille: a memtable is being flushed, and the next one is a third full.
const PRESSURE_MIN: u64 = 340;

/// Each such time that a job of the flush worker has run doubles its slice, since repairs and operators wait for it.
const AGING_PERIOD: Duration = Duration::from_secs(5);

/// A background scan offers its CPU to clients after so many bytes.
pub(crate) const YIELD_BYTES: usize = 16 << 10;

const ENTRIES_PER_CLOCK_READ: u8 = 8;

/// How often the time slice is doubled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Urgency(u8);

impl Urgency {
    pub(crate) const NONE: Self = Self(0);
    pub(crate) const LOW: Self = Self(1);
    pub(crate) const MEDIUM: Self = Self(2);
    pub(crate) const HIGH: Self = Self(4);
    /// Writes are delayed, or the node stops: nothing yields.
    pub(crate) const BEHIND: Self = Self(5);

    /// `pressure` is in permille of the limit of memtables or compactions.
    pub(crate) fn of_pressure(pressure: u64) -> Self {
        let Some(over) = pressure.checked_sub(PRESSURE_MIN) else {
            return Self::NONE;
        };
        let steps = over * u64::from(Self::HIGH.0) / (UNTHROTTLED + 1 - PRESSURE_MIN);
        u8::try_from(steps + 1)
            .map_or(Self::BEHIND, Self)
            .min(Self::BEHIND)
    }

    pub(crate) fn of_age(age: Duration) -> Self {
        u8::try_from(age.as_secs() / AGING_PERIOD.as_secs())
            .map_or(Self::HIGH, Self)
            .min(Self::HIGH)
    }

    fn slice(self) -> Option<Duration> {
        (self < Self::BEHIND).then(|| SLICE_MIN * (1 << self.0))
    }
}

/// The highest urgency since a job of a flush worker last ended while compactions kept up.
/// Each worker has one, and the node one for all other work.
#[derive(Debug, Default)]
pub(crate) struct CpuPriority(AtomicU8);

impl CpuPriority {
    pub(crate) fn urgency(&self) -> Urgency {
        Urgency(self.0.load(Ordering::Relaxed))
    }

    #[inline]
    pub(crate) fn raise(&self, urgency: Urgency) {
        // All shards call it for each write, so it must seldom write.
        if urgency > self.urgency() {
            self.0.fetch_max(urgency.0, Ordering::Relaxed);
        }
    }

    pub(crate) fn reset(&self) {
        self.0.store(Urgency::NONE.0, Ordering::Relaxed);
    }

    /// For work that has steps of a few tenths of a millisecond.
    pub(crate) fn yield_unless_behind(&self) {
        if self.urgency() < Urgency::BEHIND {
            yield_cpu();
        }
    }
}

/// The current time slice of one flush or compaction.
pub(crate) struct TimeSlice {
    priority: Arc<CpuPriority>,
    urgency_min: Urgency,
    began: Stopwatch,
    entries: u8,
}

impl TimeSlice {
    pub(crate) fn new(priority: &Arc<CpuPriority>, urgency_min: Urgency) -> Self {
        Self {
            priority: Arc::clone(priority),
            urgency_min,
            began: Stopwatch::start(),
            entries: 0,
        }
    }

    /// Yields if the slice is over. Returns whether it did.
    #[inline]
    pub(crate) fn count_entry(&mut self) -> bool {
        self.entries = (self.entries + 1) % ENTRIES_PER_CLOCK_READ;
        self.entries == 0 && self.yield_if_over()
    }

    fn yield_if_over(&mut self) -> bool {
        let slice = self.priority.urgency().max(self.urgency_min).slice();
        let is_over = slice.is_some_and(|slice| self.began.elapsed() >= slice);
        if is_over {
            yield_cpu();
            self.began = Stopwatch::start();
        }
        is_over
    }
}

#[cfg(test)]
mod tests {
    use node_env::simulation::run;

    use super::*;

    #[test]
    fn slices_grow_until_writes_are_delayed() {
        let micros = |urgency: Urgency| urgency.slice().map(|slice| slice.as_micros());
        let pressures = [0, 339, 340, 400, 440, 500, 501, u64::from(u32::MAX)];
        assert_eq!(
            pressures.map(|pressure| micros(Urgency::of_pressure(pressure))),
            [
                Some(100),
                Some(100),
                Some(200),
                Some(400),
                Some(800),
                Some(1_600),
                None,
                None
            ]
        );
        assert_eq!(
            [4, 5, 20, 100_000].map(|age| micros(Urgency::of_age(Duration::from_secs(age)))),
            [100, 200, 1_600, 1_600].map(Some)
        );
    }

    #[test]
    fn work_yields_when_its_slice_is_over() {
        run(async {
            let priority = Arc::new(CpuPriority::default());
            let mut slice = TimeSlice::new(&priority, Urgency::NONE);
            let mut yields = || (0..64).filter(|_| slice.count_entry()).count();
            let millisecond = || tokio::time::advance(Duration::from_millis(1));
            assert_eq!(yields(), 0);
            millisecond().await;
            assert_eq!(yields(), 1);
            priority.raise(Urgency::BEHIND);
            priority.raise(Urgency::LOW);
            millisecond().await;
            assert_eq!(yields(), 0);
            priority.reset();
            assert_eq!(yields(), 1);
        });
    }
}
