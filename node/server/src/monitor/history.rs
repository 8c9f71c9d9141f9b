//! Throughput, latency and errors of the last hour.

use std::collections::VecDeque;
use std::time::Duration;

use node_env::LatencyHistogram;
use node_query::stats::{ClassStats, ErrorClass, RequestClass};
use serde::Serialize;
use serde_json::{Value, json};

/// Between two samples.
pub(super) const INTERVAL_MS: i64 = 5_000;

const HOUR_MS: i64 = 3_600_000;

/// Rates per second, and latencies in microseconds.
#[derive(Serialize)]
struct Sample {
    time: i64,
    reads: f64,
    writes: f64,
    others: f64,
    errors: f64,
    read_p50: Option<f64>,
    read_p99: Option<f64>,
    write_p50: Option<f64>,
    write_p99: Option<f64>,
}

#[derive(Default)]
struct Totals {
    reads: LatencyHistogram,
    writes: LatencyHistogram,
    others: u64,
    errors: u64,
}

#[derive(Default)]
pub(super) struct History {
    samples: VecDeque<Sample>,
    totals: Totals,
}

impl History {
    /// `requests` are all since the start.
    pub(super) fn add(
        &mut self,
        time: i64,
        elapsed: Duration,
        requests: impl IntoIterator<Item = (RequestClass, ClassStats)>,
    ) {
        let mut now = Totals::default();
        for (class, stats) in requests {
            match class {
                RequestClass::Read | RequestClass::Scan => now.reads.merge(&stats.latency),
                RequestClass::Write
                | RequestClass::Batch
                | RequestClass::Lwt
                | RequestClass::Counter => now.writes.merge(&stats.latency),
                RequestClass::Other => now.others += stats.latency.count(),
            }
            // An application never sees UNPREPARED.
            let errors = ErrorClass::ALL
                .into_iter()
                .zip(stats.errors)
                .filter(|(error, _)| *error != ErrorClass::Unprepared);
            now.errors += errors.map(|(_, count)| count).sum::<u64>();
        }
        let before = &self.totals;
        let (reads, writes) = (
            now.reads.since(&before.reads),
            now.writes.since(&before.writes),
        );
        let rate = |count: u64| (count as f64 * 100.0 / elapsed.as_secs_f64()).round() / 100.0;
        // Later samples are from before the clock was set back.
        self.samples
            .retain(|sample| time - HOUR_MS < sample.time && sample.time < time);
        self.samples.push_back(Sample {
            time,
            reads: rate(reads.count()),
            writes: rate(writes.count()),
            others: rate(now.others - before.others),
            errors: rate(now.errors - before.errors),
            read_p50: reads.quantile(0.5),
            read_p99: reads.quantile(0.99),
            write_p50: writes.quantile(0.5),
            write_p99: writes.quantile(0.99),
        });
        self.totals = now;
    }

    pub(super) fn report(&self, since: i64) -> Value {
        let samples = Vec::from_iter(self.samples.iter().filter(|sample| sample.time > since));
        json!({ "interval_ms": INTERVAL_MS, "samples": samples })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_show_their_own_interval_for_an_hour() {
        let (mut history, mut stats) = (History::default(), ClassStats::default());
        for tick in 1..=1_000 {
            stats
                .latency
                .record(if tick < 1_000 { 100 } else { 9_000 }, 50);
            stats.errors[ErrorClass::Timeout as usize] += 5;
            stats.errors[ErrorClass::Unprepared as usize] += 5;
            history.add(
                tick * INTERVAL_MS,
                Duration::from_secs(5),
                [(RequestClass::Scan, stats.clone())],
            );
        }
        assert_eq!(history.samples.len(), 720);
        let last = &history.report(999 * INTERVAL_MS)["samples"][0];
        assert_eq!(
            json!([
                last["reads"],
                last["errors"],
                last["read_p50"],
                last["write_p50"]
            ]),
            json!([10.0, 1.0, 9_216.0, null])
        );
    }
}
