//! Keeps the threads of a verification within the budget for background work.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use node_env::spawn::yield_cpu;
use node_env::{BackgroundBudget, CpuWatch, Env, Throttle};
use parking_lot::{Condvar, Mutex};

/// A thread works for at least this time between two pauses within a file.
const STEP_MIN: Duration = Duration::from_millis(50);

/// After so many bytes a thread offers its CPU to clients, and reports its progress.
const SLICE_BYTES: u64 = 64 << 10;

/// Ends a verification, and its pauses.
#[derive(Default)]
pub(super) struct Cancellation {
    is_cancelled: AtomicBool,
    lock: Mutex<()>,
    cancelled: Condvar,
}

impl Cancellation {
    pub(super) fn cancel(&self) {
        let _locked = self.lock.lock();
        self.is_cancelled.store(true, Ordering::Relaxed);
        self.cancelled.notify_all();
    }

    pub(super) const fn flag(&self) -> &AtomicBool {
        &self.is_cancelled
    }

    pub(super) fn is_cancelled(&self) -> bool {
        self.is_cancelled.load(Ordering::Relaxed)
    }

    fn pause(&self, time: Duration) {
        let mut locked = self.lock.lock();
        if !time.is_zero() && !self.is_cancelled() {
            self.cancelled.wait_for(&mut locked, time);
        }
    }
}

/// Paces the verification of one file. The simulator's clock stands still meanwhile, so nothing blocks the simulator.
pub(super) struct Pacer<'a> {
    budget: &'a BackgroundBudget,
    cancellation: &'a Cancellation,
    throttle: Throttle,
    step: CpuWatch,
    /// Those of the current slice.
    bytes: u64,
}

impl<'a> Pacer<'a> {
    pub(super) fn start(env: &'a Env, cancellation: &'a Cancellation) -> Self {
        Self {
            budget: &env.background,
            cancellation,
            throttle: env.background.parallel_throttle("verification"),
            step: env.background.cpu_watch(),
            bytes: 0,
        }
    }

    /// Counts a read, and blocks if a pause is due. Returns the bytes of a slice when that ends.
    pub(super) fn read(&mut self, bytes: u64, may_pause: impl FnOnce() -> bool) -> Option<u64> {
        self.bytes += bytes;
        if self.bytes < SLICE_BYTES {
            return None;
        }
        yield_cpu();
        if self.step.wall_time() >= STEP_MIN {
            if may_pause() {
                self.pause();
            }
            self.step = self.budget.cpu_watch();
        }
        Some(self.take_bytes())
    }

    /// Ends the slice, and returns its bytes.
    pub(super) fn take_bytes(&mut self) -> u64 {
        std::mem::take(&mut self.bytes)
    }

    /// Charges the last step too, or many small files would cost nothing.
    pub(super) fn finish(self) {
        if !self.step.wall_time().is_zero() {
            self.pause();
        }
    }

    fn pause(&self) {
        self.cancellation
            .pause(self.throttle.charge_step(&self.step));
    }
}

#[cfg(test)]
mod tests {
    use node_env::SimMachine;
    use node_env::keep_busy;
    use node_env::simulation::run;
    use node_env::spawn::SimSpawnOptions;

    use super::*;

    #[test]
    fn all_work_is_charged_and_a_busy_node_asks_for_pauses() {
        run(async {
            let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
            keep_busy(&env.background, 10).await;
            // So the test does not wait for its pauses.
            let cancellation = Cancellation::default();
            cancellation.cancel();
            let mut pacer = Pacer::start(&env, &cancellation);
            tokio::time::advance(2 * STEP_MIN).await;
            assert_eq!(pacer.read(1, || true), None);
            assert_eq!(pacer.read(SLICE_BYTES, || true), Some(SLICE_BYTES + 1));
            let counters = env.background.counters();
            assert_eq!(counters.yielded_micros.get(), 900_000);
            tokio::time::advance(STEP_MIN / 10).await;
            pacer.finish();
            assert_eq!(counters.work_micros.get(), 105_000);
        });
    }
}
