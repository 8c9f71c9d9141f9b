//! The operating system's statistics for this process.

use node_env::{Metric, metrics};
use platform::{Platform, ProcessStatus};

/// The metrics of this process.
pub(super) fn current() -> Vec<Metric> {
    process_metrics(Platform::current().process_status(), cpu_time())
}

fn process_metrics(status: ProcessStatus, cpu_seconds: Option<f64>) -> Vec<Metric> {
    metrics! {
        /// Resident memory size, in bytes.
        Gauge "process_resident_memory_bytes" = status.resident_bytes,
        /// User and system CPU time, in seconds.
        Counter "process_cpu_seconds_total" = cpu_seconds,
        /// Threads of the process.
        Gauge "process_threads" = status.threads,
    }
}

/// Bytes of memory that are resident, if the system says so.
#[must_use]
pub fn resident_bytes() -> Option<u64> {
    Platform::current().process_status().resident_bytes
}

/// User and system CPU time in seconds, if the system says so.
pub(crate) fn cpu_time() -> Option<f64> {
    platform::process_cpu_time().map(|time| time.as_secs_f64())
}

#[cfg(test)]
mod tests {
    use node_env::metrics::{Reading, Value};

    use super::*;

    fn readings_of(status: ProcessStatus) -> Vec<Reading> {
        let metrics = process_metrics(status, Some(1.75)).into_iter();
        metrics.map(|metric| metric.reading).collect()
    }

    #[test]
    fn linux_tells_memory_time_and_threads() {
        let status = ProcessStatus {
            resident_bytes: Some(62_914_560),
            threads: Some(9),
        };
        let readings = [
            Reading::Gauge(Value::Integer(62_914_560)),
            Reading::Counter(Value::Float(1.75)),
            Reading::Gauge(Value::Integer(9)),
        ];
        assert_eq!(readings_of(status), readings);
    }

    #[test]
    fn another_system_tells_only_the_time() {
        let readings = [
            Reading::Gauge(Value::Unknown),
            Reading::Counter(Value::Float(1.75)),
            Reading::Gauge(Value::Unknown),
        ];
        assert_eq!(readings_of(Platform::Portable.process_status()), readings);
    }
}
