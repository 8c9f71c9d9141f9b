//! Measures the requests of this node, and its resources with their limits.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cql_types::HostId;
use node_env::metrics::{Metric, Reading, Value};
use node_env::{ColdCollect as _, Deadline, LatencyHistogram, offload};
use node_query::stats::{ClassStats, ErrorClass, RequestClass};

use super::requests::by_class;
use super::sample::Sample;
use crate::context::MonitorContext;
use crate::metrics::{cpu_time, resident_bytes};

/// How long a sample waits for the disk to say how much it holds.
const DISK_TIMEOUT: Duration = Duration::from_millis(300);

type Figures = Vec<(String, Option<f64>)>;

/// The requests since the node started.
#[derive(Default)]
struct Requests {
    reads: LatencyHistogram,
    writes: LatencyHistogram,
    others: u64,
    errors: [u64; ErrorClass::ALL.len()],
}

impl Requests {
    fn of(classes: impl IntoIterator<Item = (RequestClass, ClassStats)>) -> Self {
        let mut all = Self::default();
        for (class, stats) in classes {
            match class {
                RequestClass::Read | RequestClass::Scan => all.reads.merge(&stats.latency),
                RequestClass::Write
                | RequestClass::Batch
                | RequestClass::Lwt
                | RequestClass::Transaction
                | RequestClass::Counter => all.writes.merge(&stats.latency),
                RequestClass::Other | RequestClass::Feed => all.others += stats.latency.count(),
            }
            for (sum, count) in all.errors.iter_mut().zip(stats.errors) {
                *sum += count;
            }
        }
        all
    }

    fn since(&self, before: &Self, elapsed: Duration) -> Figures {
        let (reads, writes) = (
            self.reads.since(&before.reads),
            self.writes.since(&before.writes),
        );
        let counts = self.errors.iter().zip(before.errors);
        let errors = ErrorClass::ALL
            .into_iter()
            .zip(counts.map(|(now, before)| now - before))
            // An application never sees UNPREPARED.
            .filter(|(error, count)| *error != ErrorClass::Unprepared && *count > 0);
        let all_errors = errors.clone().map(|(_, count)| count).sum();
        let mut figures = named([
            ("reads", rate(reads.count(), elapsed)),
            ("writes", rate(writes.count(), elapsed)),
            ("others", rate(self.others - before.others, elapsed)),
            ("errors", rate(all_errors, elapsed)),
            ("read_p50", reads.quantile(0.5)),
            ("read_p99", reads.quantile(0.99)),
            ("write_p50", writes.quantile(0.5)),
            ("write_p99", writes.quantile(0.99)),
        ]);
        figures
            .extend(errors.map(|(error, count)| {
                (format!("errors_{}", error.as_str()), rate(count, elapsed))
            }));
        figures
    }
}

/// The signs of overload on all shards, since the node started.
#[derive(Default)]
struct Overload {
    /// Where each bucket of the queue time ends, in seconds, and its requests.
    queued: Vec<(f64, u64)>,
    shed: u64,
    expired: u64,
    long_polls: u64,
}

impl Overload {
    fn of(node: &MonitorContext) -> Self {
        let mut all = Self::default();
        for metric in node.counters.iter().flat_map(|shard| shard.counts()) {
            all.add(metric);
        }
        let shards = node.clients.stats.iter();
        all.long_polls = shards.map(|shard| shard.polls.long.get()).sum();
        all
    }

    fn add(&mut self, metric: Metric) {
        match (metric.name, metric.reading) {
            ("messina_requests_shed_total", Reading::Counter(Value::Integer(count))) => {
                self.shed += count;
            }
            ("messina_requests_expired_total", Reading::Counter(Value::Integer(count))) => {
                self.expired += count;
            }
            ("messina_request_queue_seconds", Reading::Histogram(histogram)) => {
                self.queued.resize(histogram.buckets.len(), (0.0, 0));
                for (sum, (end, count)) in self.queued.iter_mut().zip(histogram.buckets) {
                    *sum = (end, sum.1 + count);
                }
            }
            _ => {}
        }
    }

    fn since(&self, before: &Self, elapsed: Duration) -> Figures {
        let mut queued = self.queued.clone();
        for ((_, count), (_, earlier)) in queued.iter_mut().zip(&before.queued) {
            *count = count.saturating_sub(*earlier);
        }
        let micros = |fraction: f64| quantile(&queued, fraction).map(|seconds| seconds * 1e6);
        let long_polls = self.long_polls - before.long_polls;
        named([
            ("queue_p50", micros(0.5)),
            ("queue_p99", micros(0.99)),
            ("shed", rate(self.shed - before.shed, elapsed)),
            ("expired", rate(self.expired - before.expired, elapsed)),
            ("long_polls", rate(long_polls, elapsed)),
        ])
    }
}

/// Interpolates within a bucket, as Prometheus does. Returns `None` if all are empty.
fn quantile(buckets: &[(f64, u64)], fraction: f64) -> Option<f64> {
    let all: u64 = buckets.iter().map(|(_, count)| count).sum();
    let (mut rank, mut start) = (fraction * all as f64, 0.0);
    for &(end, count) in buckets {
        if count > 0 && rank <= count as f64 {
            let width = if end.is_finite() { end - start } else { 0.0 };
            return Some(start + width * rank / count as f64);
        }
        (rank, start) = (rank - count as f64, end);
    }
    None
}

fn client_memory(node: &MonitorContext) -> Figures {
    let shards = node.clients.connected.iter();
    let largest = shards.map(|clients| clients.largest_memory()).max();
    named([(
        "client_memory_largest_bytes",
        largest.map(|bytes| bytes as f64),
    )])
}

/// Remembers the counters of the last sample.
pub(super) struct Sampler {
    requests: Requests,
    overload: Overload,
    cpu_seconds: Option<f64>,
    hints: [u64; 3],
    down_since: BTreeMap<HostId, Duration>,
    /// Held while the disk is asked, so that a disk that hangs takes only one thread.
    disk_query: Arc<tokio::sync::Mutex<()>>,
}

impl Sampler {
    pub(super) fn new() -> Self {
        Self {
            requests: Requests::default(),
            overload: Overload::default(),
            cpu_seconds: cpu_time(),
            hints: [0; 3],
            down_since: BTreeMap::new(),
            disk_query: Arc::default(),
        }
    }

    /// `elapsed` is the time since the last sample.
    pub(super) async fn take(&mut self, node: &MonitorContext, elapsed: Duration) -> Sample {
        let before = std::mem::replace(&mut self.requests, Requests::of(by_class(node)));
        let overload = std::mem::replace(&mut self.overload, Overload::of(node));
        let figures = [
            self.requests.since(&before, elapsed),
            self.overload.since(&overload, elapsed),
            client_memory(node),
            self.process(node, elapsed),
            self.hints(node, elapsed),
            compaction(node),
            self.disk(node).await.unwrap_or_default(),
        ];
        Sample::of(figures.into_iter().flatten())
    }

    fn process(&mut self, node: &MonitorContext, elapsed: Duration) -> Figures {
        let machine = node.config.load().machine();
        let before = std::mem::replace(&mut self.cpu_seconds, cpu_time());
        let cores = (self.cpu_seconds.zip(before))
            .map(|(now, before)| (now - before) / elapsed.as_secs_f64());
        let (processors, memory) = (f64::from(machine.processors), machine.memory.0 as f64);
        let resident = resident_bytes().map(|bytes| bytes as f64);
        named([
            ("cpu_cores", cores),
            ("cpu_limit", Some(processors)),
            ("cpu_percent", percent(cores, processors)),
            ("memory_bytes", resident),
            ("memory_limit", Some(memory)),
            ("memory_percent", percent(resident, memory)),
        ])
    }

    fn hints(&mut self, node: &MonitorContext, elapsed: Duration) -> Figures {
        let counters = &node.coordinator_counters;
        let totals = [
            counters.hints_written.get(),
            counters.hints_sent.get(),
            counters.hints_dropped.get(),
        ];
        let [written, sent, dropped] = totals;
        let [had_written, had_sent, had_dropped] = std::mem::replace(&mut self.hints, totals);
        let (state, down) = (node.published.load(), node.liveness.down.load());
        let now = node.env.clock.monotonic();
        // An excluded node gets no hints.
        let awaited = down
            .iter()
            .filter(|host| !state.topology.is_excluded(**host));
        self.down_since = awaited
            .map(|host| (*host, self.down_since.get(host).copied().unwrap_or(now)))
            .cold_collect();
        let earliest = self.down_since.values().min().copied().unwrap_or(now);
        let window = node.coordinator.load().hints.window;
        named([
            ("hints_written", rate(written - had_written, elapsed)),
            ("hints_sent", rate(sent - had_sent, elapsed)),
            ("hints_dropped", rate(dropped - had_dropped, elapsed)),
            ("downtime_seconds", Some((now - earliest).as_secs_f64())),
            ("hint_window_seconds", Some(window.as_secs_f64())),
        ])
    }

    /// Measures the disk that is shortest of space. Its limit is what it holds when the node begins to reject writes.
    async fn disk(&self, node: &MonitorContext) -> Option<Figures> {
        let asking = Arc::clone(&self.disk_query).try_lock_owned().ok()?;
        let status = node.storage.disk().status();
        let directory = status.directory;
        let query = offload(&node.env.spawn, "query used disk space", move || {
            let _asking = asking;
            rustix::fs::statvfs(&directory)
        });
        let space = Deadline::after(DISK_TIMEOUT)
            .run(query)
            .await
            .ok()?
            .ok()?
            .ok()?;
        let used = space.f_blocks.saturating_sub(space.f_bfree) as f64 * space.f_frsize as f64;
        let limit = used + status.writable_bytes as f64;
        Some(named([
            ("disk_bytes", Some(used)),
            ("disk_limit", Some(limit)),
            ("disk_percent", percent(Some(used), limit)),
        ]))
    }
}

fn compaction(node: &MonitorContext) -> Figures {
    let stats = node.storage.engine().cached_stats();
    let backlog = node.storage.compaction_backlog_bytes();
    let running = node.storage.compaction_log().in_progress().len();
    named([
        ("compaction_backlog_bytes", Some(backlog as f64)),
        ("compactions_running", Some(running as f64)),
        ("sorted_runs", Some(stats.runs as f64)),
        (
            "sorted_runs_limit",
            stats.runs_limit.map(|runs| runs as f64),
        ),
    ])
}

fn named<const N: usize>(figures: [(&str, Option<f64>); N]) -> Figures {
    figures.map(|(name, value)| (name.to_owned(), value)).into()
}

fn rate(count: u64, elapsed: Duration) -> Option<f64> {
    (!elapsed.is_zero()).then(|| (count as f64 * 100.0 / elapsed.as_secs_f64()).round() / 100.0)
}

fn percent(used: Option<f64>, limit: f64) -> Option<f64> {
    used.map(|used| used * 100.0 / limit)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_queue_time_of_a_sample_is_that_of_its_own_interval() {
        let overload = |fast, slow, shed| Overload {
            queued: vec![(0.001, fast), (0.003, slow), (f64::INFINITY, 0)],
            shed,
            ..Overload::default()
        };
        let figures = overload(900, 10, 25).since(&overload(900, 0, 5), Duration::from_secs(5));
        let sample = Sample::of(figures).json(0);
        assert_eq!(
            json!(["queue_p50", "shed", "expired"].map(|name| &sample[name])),
            json!([2_000.0, 4.0, 0.0])
        );
        assert_eq!(quantile(&[(0.001, 0)], 0.5), None);
    }

    #[test]
    fn a_sample_shows_its_own_interval_with_each_kind_of_error() {
        let mut stats = ClassStats::default();
        stats.latency.record(100, 5_000);
        let before = Requests::of([(RequestClass::Scan, stats.clone())]);
        stats.latency.record(9_000, 50);
        stats.errors = [5; ErrorClass::ALL.len()];
        let now = Requests::of([(RequestClass::Scan, stats)]);
        let sample = Sample::of(now.since(&before, Duration::from_secs(5))).json(0);
        assert_eq!(
            json!(["reads", "errors", "read_p50", "write_p50"].map(|name| &sample[name])),
            json!([10.0, 7.0, 9_216.0, null])
        );
        for error in ErrorClass::ALL {
            let expected = (error != ErrorClass::Unprepared).then_some(1.0);
            assert_eq!(
                sample[format!("errors_{}", error.as_str())].as_f64(),
                expected
            );
        }
    }
}
