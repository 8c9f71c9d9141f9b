//! Measures the last step of a job that changes the lists of a vector index. One job at a time takes that step for a table.

use std::time::Duration;

use node_env::CpuWatch;

use super::FlushContext;

/// The time of one such step.
pub(super) struct ListTime {
    watch: CpuWatch,
    /// The worker's time for tasks that offload threads could have taken, when the step began.
    left_before: Duration,
}

impl ListTime {
    pub(super) fn start(context: &FlushContext) -> Self {
        Self {
            watch: context.background.cpu_watch(),
            left_before: context.offloaded.left_to_worker(),
        }
    }

    /// Adds it to the metrics. `install` has run since the install began, whose waits for the disk count as serial.
    pub(super) fn count(self, install: &CpuWatch, context: &FlushContext) {
        let waited = install.wall_time().saturating_sub(install.cpu_time());
        let left = context.offloaded.left_to_worker();
        let left = left.saturating_sub(self.left_before);
        let serial = self.watch.cpu_time().saturating_sub(left) + waited;
        let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let (counters, locked) = (&context.counters, self.watch.wall_time());
        counters.list_lock_micros.add(micros(locked));
        counters.list_serial_micros.add(micros(serial));
    }
}
