//! The operating system's statistics for this process.

use node_env::{Metric, metrics};

/// Parts of a second in which Linux tells processor times to programs, on every architecture that it supports.
const TICKS_PER_SECOND: f64 = 100.0;

/// The metrics of this process.
pub(super) fn current() -> Vec<Metric> {
    process_metrics(|path| std::fs::read_to_string(path).ok())
}

/// Reads them with `read`, which gives the text of a file such as `/proc/self/status`, or nothing where there is none.
fn process_metrics(read: impl Fn(&str) -> Option<String>) -> Vec<Metric> {
    let status = read("/proc/self/status").unwrap_or_default();
    let stat = read("/proc/self/stat").unwrap_or_default();
    metrics! {
        /// Resident memory size, in bytes.
        Gauge "process_resident_memory_bytes" = resident(&status),
        /// User and system CPU time, in seconds.
        Counter "process_cpu_seconds_total" = cpu_seconds(&stat),
        /// Threads of the process.
        Gauge "process_threads" = field(&status, "Threads:"),
    }
}

/// Bytes of memory that are resident, if the system says so.
#[must_use]
pub fn resident_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    resident(&status)
}

/// User and system CPU time in seconds, if the system says so.
pub(crate) fn cpu_time() -> Option<f64> {
    cpu_seconds(&std::fs::read_to_string("/proc/self/stat").ok()?)
}

fn resident(status: &str) -> Option<u64> {
    field(status, "VmRSS:").map(|kib| kib.saturating_mul(1_024))
}

/// The number after a name at the beginning of a line.
fn field(status: &str, name: &str) -> Option<u64> {
    let rest = status.lines().find_map(|line| line.strip_prefix(name))?;
    rest.split_whitespace().next()?.parse().ok()
}

/// The 14th and 15th fields: ticks of user and of kernel time.
fn cpu_seconds(stat: &str) -> Option<f64> {
    // The second field, the program's name in parentheses, may contain anything.
    let (_, after_name) = stat.rsplit_once(')')?;
    let mut ticks = after_name.split_whitespace().skip(11);
    let mut next = || ticks.next()?.parse::<u64>().ok();
    Some(next()?.saturating_add(next()?) as f64 / TICKS_PER_SECOND)
}

#[cfg(test)]
mod tests {
    use node_env::metrics::{Reading, Value};

    use super::*;

    fn readings_of(read: impl Fn(&str) -> Option<String>) -> Vec<Reading> {
        let metrics = process_metrics(read).into_iter();
        metrics.map(|metric| metric.reading).collect()
    }

    #[test]
    fn linux_tells_memory_time_and_threads() {
        let read = |path: &str| match path {
            "/proc/self/status" => {
                Some("Name:\tmessina\nVmRSS:\t   61440 kB\nThreads:\t9\n".to_owned())
            }
            "/proc/self/stat" => {
                Some("7 (a) b) S 1 7 7 0 -1 4194560 999 0 0 0 150 25 3 4 20 0 9 0 1 2 3".to_owned())
            }
            _ => None,
        };
        let readings = [
            Reading::Gauge(Value::Integer(62_914_560)),
            Reading::Counter(Value::Float(1.75)),
            Reading::Gauge(Value::Integer(9)),
        ];
        assert_eq!(readings_of(read), readings);
    }

    #[test]
    fn another_system_tells_nothing() {
        let unknown = [
            Reading::Gauge(Value::Unknown),
            Reading::Counter(Value::Unknown),
            Reading::Gauge(Value::Unknown),
        ];
        assert_eq!(readings_of(|_| None), unknown);
        assert_eq!(readings_of(|_| Some("odd)".to_owned())), unknown);
    }
}
