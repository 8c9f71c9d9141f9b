//! Tells a client that has stalled from one that is only slow.

use std::time::Duration;

use node_env::{Deadline, Stopwatch};

/// Fewer bytes are no progress, so that a client cannot keep what others wait for by trickling.
const BYTES_MIN: usize = 128 << 10;

/// How often a client that has stalled is looked at again.
const CHECK_PERIOD: Duration = Duration::from_millis(100);

/// The progress of a transfer to or from a client.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Progress {
    since: Stopwatch,
    bytes: usize,
    bytes_min: usize,
}

impl Progress {
    pub(crate) fn begin() -> Self {
        Self::in_steps_of(BYTES_MIN)
    }

    /// Fewer than `bytes_min` bytes are no progress.
    pub(crate) fn in_steps_of(bytes_min: usize) -> Self {
        Self {
            since: Stopwatch::start(),
            bytes: 0,
            bytes_min,
        }
    }

    /// Notes that so many bytes have passed.
    pub(crate) fn count(&mut self, bytes: usize) {
        self.bytes += bytes;
        if self.bytes >= self.bytes_min {
            *self = Self::in_steps_of(self.bytes_min);
        }
    }

    pub(crate) fn has_stalled_for(&self, time: Duration) -> bool {
        self.since.elapsed() >= time
    }

    /// When it has stalled for `time`, which may have passed.
    pub(crate) fn deadline(&self, time: Duration) -> Deadline {
        self.since.deadline(time)
    }

    /// When it will have stalled for `time`, or the time of the next look if it has already.
    pub(crate) fn next_check(&self, time: Duration) -> Deadline {
        let left = time.saturating_sub(self.since.elapsed());
        Deadline::after(left.max(CHECK_PERIOD))
    }
}
