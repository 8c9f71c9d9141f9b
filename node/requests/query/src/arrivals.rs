//! When the bytes of a client have arrived.

use std::collections::VecDeque;
use std::time::Duration;

use cql_types::length_usize;

/// Beyond so many stamps, the last one moves on, which only makes some requests look younger.
const STAMPS_MAX: usize = 2_048;

/// The times of arrival of the bytes that wait.
#[derive(Debug, Default)]
pub(crate) struct Arrivals {
    received: u64,
    /// The count of bytes that had been received at each time.
    stamps: VecDeque<(u64, Duration)>,
}

impl Arrivals {
    /// Notes so many more bytes.
    #[inline]
    pub(crate) fn count(&mut self, bytes: usize) {
        self.received += bytes as u64;
    }

    /// Gives a time to the bytes that have none.
    #[inline]
    pub(crate) fn stamp(&mut self, now: Duration) {
        if self
            .stamps
            .back()
            .is_some_and(|(end, _)| *end == self.received)
        {
            return;
        }
        if self.stamps.len() == STAMPS_MAX {
            self.stamps.pop_back();
        }
        self.stamps.push_back((self.received, now));
    }

    /// The time of the byte before the last `waiting` ones, and the count of bytes with a later time. Earlier bytes are forgotten.
    #[inline]
    pub(crate) fn before(&mut self, waiting: usize) -> Option<(Duration, usize)> {
        let taken = self.received.saturating_sub(waiting as u64);
        loop {
            let (end, time) = *self.stamps.front()?;
            if end >= taken {
                return Some((time, length_usize(self.received - end)));
            }
            self.stamps.pop_front();
        }
    }
}

/// The clock of a connection's arrivals. It stands still while the client holds up its own requests by taking no responses.
#[derive(Debug, Default)]
pub(crate) struct QueueClock {
    paused: Duration,
    paused_since: Option<Duration>,
}

impl QueueClock {
    /// Its time when the node's monotonic clock shows `now`.
    #[inline]
    pub(crate) fn at(&self, now: Duration) -> Duration {
        self.paused_since.unwrap_or(now).saturating_sub(self.paused)
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.paused_since.is_some()
    }

    pub(crate) fn set_paused(&mut self, is_paused: bool, now: Duration) {
        if let Some(since) = self.paused_since.take() {
            self.paused += now.saturating_sub(since);
        }
        self.paused_since = is_paused.then_some(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_has_arrived_with_its_last_byte() {
        let mut arrivals = Arrivals::default();
        for second in 1..=3 {
            arrivals.count(10);
            arrivals.stamp(Duration::from_secs(second));
        }
        arrivals.count(10);
        let seconds =
            [35, 30, 29, 10, 9].map(|waiting| Some(arrivals.before(waiting)?.0.as_secs()));
        assert_eq!(seconds, [Some(1), Some(1), Some(2), Some(3), None]);
    }

    #[test]
    fn a_pause_is_no_wait() {
        let (mut clock, at) = (QueueClock::default(), Duration::from_secs);
        clock.set_paused(true, at(10));
        assert_eq!(clock.at(at(20)), at(10));
        clock.set_paused(false, at(30));
        assert_eq!(clock.at(at(31)), at(11));
    }
}
