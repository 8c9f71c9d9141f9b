//! Measures the steps that one job at a time takes for a table with a vector index: the last step of a job that changes the
//! lists, and each step of a build or sweep of that index.

use std::time::Duration;

use node_env::CpuWatch;

use super::FlushContext;

/// The time of one such step.
pub(crate) struct ListTime {
    watch: CpuWatch,
    /// The worker's time for tasks that offload threads could have taken, when the step began.
    left_before: Duration,
}

impl ListTime {
    pub(crate) fn start(context: &FlushContext) -> Self {
        Self {
            watch: context.background.cpu_watch(),
            left_before: context.offloaded.left_to_worker(),
        }
    }

    /// Adds it to the metrics. `install` has run since the step's install began, whose waits for the disk count as serial.
    pub(crate) fn count(self, install: Option<&CpuWatch>, context: &FlushContext) {
        let waited = install.map_or(Duration::ZERO, |install| {
            install.wall_time().saturating_sub(install.cpu_time())
        });
        let left = context.offloaded.left_to_worker();
        let left = left.saturating_sub(self.left_before);
        let serial = self.watch.cpu_time().saturating_sub(left) + waited;
        let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let (counters, locked) = (&context.counters, self.watch.wall_time());
        counters.list_lock_micros.add(micros(locked));
        counters.list_serial_micros.add(micros(serial));
    }
}
