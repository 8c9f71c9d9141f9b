//! The figures of one node for one interval, and how those of several nodes combine. Their names are wire format.

use serde_json::{Map, Value};

#[derive(Clone, Copy)]
enum Merge {
    Sum,
    Highest,
    Lowest,
}

use Merge::{Highest, Lowest, Sum};

/// Rates are per second, and latencies in microseconds.
const FIGURES: [(&str, Merge); 40] = [
    ("reads", Sum),
    ("writes", Sum),
    ("others", Sum),
    ("errors", Sum),
    // Percentiles cannot be added or averaged.
    ("read_p50", Highest),
    ("read_p99", Highest),
    ("write_p50", Highest),
    ("write_p99", Highest),
    ("errors_timeout", Sum),
    ("errors_unavailable", Sum),
    ("errors_overloaded", Sum),
    ("errors_failure", Sum),
    ("errors_unauthorized", Sum),
    ("errors_invalid", Sum),
    ("errors_server", Sum),
    ("queue_p50", Highest),
    ("queue_p99", Highest),
    ("shed", Sum),
    ("expired", Sum),
    ("long_polls", Sum),
    ("client_memory_largest_bytes", Highest),
    ("cpu_cores", Sum),
    ("cpu_limit", Sum),
    ("cpu_percent", Highest),
    ("memory_bytes", Sum),
    ("memory_limit", Sum),
    ("memory_percent", Highest),
    ("disk_bytes", Sum),
    ("disk_limit", Sum),
    ("disk_percent", Highest),
    ("compaction_backlog_bytes", Sum),
    ("compactions_running", Sum),
    ("sorted_runs", Highest),
    ("sorted_runs_limit", Lowest),
    ("hints_written", Sum),
    ("hints_sent", Sum),
    ("hints_dropped", Sum),
    ("downtime_seconds", Highest),
    ("hint_window_seconds", Lowest),
    ("nodes", Sum),
];

/// The first so many figures are those of `/messina/cluster/history`.
const REQUEST_FIGURES: usize = 8;

/// An unknown figure is NaN. A node keeps 720 samples of every node, so they are small.
#[derive(Clone, Copy)]
pub(super) struct Sample([f32; FIGURES.len()]);

impl Sample {
    pub(super) const UNKNOWN: Self = Self([f32::NAN; FIGURES.len()]);

    /// A sample of one node, from figures by name. A newer release may know more of them, and an older one fewer.
    pub(super) fn of<N: AsRef<str>>(figures: impl IntoIterator<Item = (N, Option<f64>)>) -> Self {
        let mut sample = Self::UNKNOWN;
        for (name, value) in figures {
            sample.set(name.as_ref(), value);
        }
        sample.set("nodes", Some(1.0));
        sample
    }

    #[expect(clippy::cast_possible_truncation, reason = "a graph needs few digits")]
    fn set(&mut self, name: &str, value: Option<f64>) {
        let mut slots = self.0.iter_mut().zip(&FIGURES);
        if let Some((slot, _)) = slots.find(|(_, (known, _))| *known == name) {
            let value = value.map(|value| value as f32);
            *slot = value.filter(|value| value.is_finite()).unwrap_or(f32::NAN);
        }
    }

    pub(super) fn merge(&mut self, other: &Self) {
        for ((own, other), (_, merge)) in self.0.iter_mut().zip(other.0).zip(&FIGURES) {
            *own = match merge {
                Sum if !own.is_nan() && !other.is_nan() => *own + other,
                Sum | Highest => own.max(other),
                Lowest => own.min(other),
            };
        }
    }

    fn figures(&self) -> impl Iterator<Item = (String, Value)> {
        FIGURES.iter().zip(self.0).map(|((name, _), value)| {
            let rounded = (f64::from(value) * 1e3).round() / 1e3;
            ((*name).to_owned(), Value::from(rounded))
        })
    }

    /// The figures that are known.
    pub(super) fn json(&self, time: i64) -> Value {
        with_time(time, self.figures().filter(|(_, value)| !value.is_null()))
    }

    /// Throughput, latency and errors, with null for what is unknown.
    pub(super) fn requests_json(&self, time: i64) -> Value {
        with_time(time, self.figures().take(REQUEST_FIGURES))
    }
}

fn with_time(time: i64, figures: impl Iterator<Item = (String, Value)>) -> Value {
    Map::from_iter(figures.chain([("time".to_owned(), time.into())])).into()
}
