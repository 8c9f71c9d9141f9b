//! Yields the CPU to the shards, without giving all of it away.
//!
//! Beside busy processes, a yield costs a whole time slice of the kernel. Work that yields every few microseconds then gets less
//! than a hundredth of a CPU, which is too little for work that writes, tablet moves or operators wait for.

use std::time::Duration;

use super::yield_cpu;
use crate::deadline::Stopwatch;

/// Yields take at most so many times as long as the work between them.
const YIELDED_PER_WORKED: u32 = 4;

/// The yields of one piece of work.
#[derive(Debug)]
pub struct MinimumShare {
    since_yield: Stopwatch,
    last_yield: Duration,
}

impl Default for MinimumShare {
    fn default() -> Self {
        Self {
            since_yield: Stopwatch::start(),
            last_yield: Duration::ZERO,
        }
    }
}

impl MinimumShare {
    /// Yields unless the last yield was long.
    pub fn yield_cpu(&mut self) {
        if self.is_due() {
            let began = Stopwatch::start();
            yield_cpu();
            self.note_yield(began.elapsed());
        }
    }

    fn is_due(&self) -> bool {
        self.since_yield.elapsed() >= self.last_yield / YIELDED_PER_WORKED
    }

    fn note_yield(&mut self, took: Duration) {
        (self.since_yield, self.last_yield) = (Stopwatch::start(), took);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::simulation::run;

    #[test]
    fn a_long_yield_is_followed_by_a_quarter_of_its_time_in_work() {
        run(async {
            let mut share = MinimumShare::default();
            assert!(share.is_due());
            share.note_yield(Duration::from_millis(8));
            for is_due in [false, true] {
                tokio::time::advance(Duration::from_millis(1)).await;
                assert_eq!(share.is_due(), is_due);
            }
        });
    }
}
