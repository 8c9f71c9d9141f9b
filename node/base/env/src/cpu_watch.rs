//! Measures the CPU time of a thread, which leaves out its waits for a CPU, the disk and locks.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

use crate::deadline::Stopwatch;

/// The CPU time of a step. It is read on the thread that has started or resumed it.
///
/// Simulated work takes no time but the delays before it, so in a simulation this is the virtual time since the start.
#[derive(Clone, Copy, Debug)]
pub struct CpuWatch {
    began: Stopwatch,
    /// The thread's clock when it last began to count; `None` in a simulation.
    since: Option<Duration>,
    counted: Duration,
}

impl CpuWatch {
    pub(crate) fn start(is_real: bool) -> Self {
        Self {
            began: Stopwatch::start(),
            since: is_real.then(thread_time),
            counted: Duration::ZERO,
        }
    }

    /// The CPU time so far. It must not be suspended.
    #[must_use]
    pub fn cpu_time(&self) -> Duration {
        match self.since {
            Some(since) => self.counted + thread_time().saturating_sub(since),
            None => self.wall_time(),
        }
    }

    /// All the time since its start.
    #[must_use]
    pub fn wall_time(&self) -> Duration {
        self.began.elapsed()
    }

    /// Keeps the time so far, before the thread does other work.
    pub fn suspend(&mut self) {
        self.counted = self.cpu_time();
    }

    /// Counts the calling thread's time from now on.
    pub fn resume(&mut self) {
        self.since = self.since.map(|_| thread_time());
    }
}

pub(crate) fn thread_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEP: Duration = Duration::from_millis(20);

    fn spin() {
        let watch = CpuWatch::start(true);
        while watch.cpu_time() < STEP {}
    }

    #[test]
    fn neither_waits_nor_the_work_of_others_count() {
        let mut watch = CpuWatch::start(true);
        spin();
        watch.suspend();
        spin();
        watch.resume();
        std::thread::park_timeout(2 * STEP);
        assert!((STEP..2 * STEP).contains(&watch.cpu_time()), "{watch:?}");
    }
}
