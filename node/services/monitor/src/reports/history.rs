//! The samples of the last hour, of every node. A node keeps those of its peers, so the past stays when one of them is lost.

use std::collections::BTreeMap;

use cql_types::HostId;
use serde_json::{Value, json};

use super::sample::Sample;

/// Between two samples.
pub(super) const INTERVAL_MS: i64 = 5_000;

const HOUR_MS: i64 = 3_600_000;

/// How far the clock of a peer may be ahead.
const AHEAD_MS: i64 = 60_000;

#[derive(Default)]
pub(super) struct History {
    /// By node and time: about 200 KB for each node.
    samples: BTreeMap<HostId, BTreeMap<i64, Sample>>,
    /// The time of this node's last sample, or of its start.
    now: i64,
    /// The peers have been asked for their samples up to this time. A later sum would look like a drop in throughput.
    complete_until: i64,
    /// Counts the samples that came after their time was complete.
    late: u64,
}

impl History {
    /// Forgets the samples that are too old, and those from before the clock was set back.
    pub(super) fn advance(&mut self, now: i64) {
        self.now = now;
        self.samples.retain(|_, samples| {
            *samples = samples.split_off(&(now - HOUR_MS + 1));
            samples.split_off(&(now + AHEAD_MS));
            !samples.is_empty()
        });
    }

    /// Keeps a sample unless the node has one for that time. The times that it accepts bound the memory.
    pub(super) fn add(&mut self, host: HostId, time: i64, sample: Sample) {
        if time % INTERVAL_MS == 0 && self.now - HOUR_MS < time && time < self.now + AHEAD_MS {
            let samples = self.samples.entry(host).or_default();
            samples.entry(time).or_insert_with(|| {
                self.late += u64::from(time <= self.complete_until);
                sample
            });
        }
    }

    pub(super) fn complete(&mut self, until: i64) {
        self.complete_until = until;
    }

    fn of(&self, host: HostId) -> impl DoubleEndedIterator<Item = (i64, &Sample)> {
        let samples = self.samples.get(&host).into_iter().flatten();
        samples.map(|(time, sample)| (*time, sample))
    }

    /// The times of the oldest and the newest sample of a node.
    pub(super) fn span(&self, host: HostId) -> Option<(i64, i64)> {
        Some((self.of(host).next()?.0, self.of(host).next_back()?.0))
    }

    pub(super) fn newest(&self, host: HostId) -> Option<Value> {
        let (time, sample) = self.of(host).next_back()?;
        Some(sample.json(time))
    }

    /// The samples of a node after `since`, oldest first.
    pub(super) fn after(&self, host: HostId, since: i64) -> Vec<(i64, &Sample)> {
        let newer = self.of(host).rev().take_while(|(time, _)| *time > since);
        let mut samples = Vec::from_iter(newer);
        samples.reverse();
        samples
    }

    /// Throughput, latency and errors of one node.
    pub(super) fn requests(&self, host: HostId, since: i64) -> Value {
        let samples = self.after(host, since).into_iter();
        let samples = Value::from_iter(samples.map(|(time, sample)| sample.requests_json(time)));
        json!({ "interval_ms": INTERVAL_MS, "samples": samples })
    }

    /// All figures of one node, or of all nodes together. Earlier samples are the same as long as `late_samples` is.
    pub(super) fn timeline(&self, only: Option<HostId>, since: i64) -> Value {
        let mut merged = BTreeMap::new();
        let hosts = self.samples.keys();
        for host in hosts.filter(|host| only.is_none_or(|only| only == **host)) {
            for (time, sample) in self.after(*host, since) {
                merged.entry(time).or_insert(Sample::UNKNOWN).merge(sample);
            }
        }
        let complete = merged.range(..=self.complete_until);
        json!({
            "interval_ms": INTERVAL_MS,
            "end": self.complete_until,
            "late_samples": self.late,
            "samples": Value::from_iter(complete.map(|(time, sample)| sample.json(*time))),
        })
    }
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;

    use super::*;

    fn host(number: u32) -> HostId {
        HostId(Uuid::from_u128(number.into()))
    }

    fn sample(value: f64) -> Sample {
        Sample::of(["reads", "read_p99", "sorted_runs_limit"].map(|name| (name, Some(value))))
    }

    #[test]
    fn samples_stay_for_an_hour_whatever_times_a_peer_sends() {
        let mut history = History::default();
        for time in (1..=1_000).map(|tick| tick * INTERVAL_MS) {
            history.advance(time);
            history.add(host(1), time, sample(1.0));
            for odd in [i64::MIN, i64::MAX, time + 1, time + HOUR_MS, time - HOUR_MS] {
                history.add(host(2), odd, sample(1.0));
            }
        }
        assert_eq!(history.after(host(1), i64::MIN).len(), 720);
        assert_eq!(history.span(host(2)), None);
    }

    #[test]
    fn the_timeline_merges_the_nodes_up_to_the_last_complete_time() {
        let mut history = History::default();
        history.advance(10_000);
        history.add(host(1), 5_000, sample(1.0));
        history.add(host(2), 5_000, sample(2.0));
        history.add(host(1), 10_000, sample(4.0));
        history.complete(5_000);
        // A sample never replaces one that may have been shown.
        history.add(host(2), 5_000, sample(9.0));
        let all = history.timeline(None, 0);
        let merged = json!({ "time": 5_000, "nodes": 2.0, "reads": 3.0, "read_p99": 2.0, "sorted_runs_limit": 1.0 });
        assert_eq!(
            (&all["samples"], &all["late_samples"]),
            (&json!([merged]), &json!(0))
        );
        assert_eq!(
            history.timeline(Some(host(2)), 0)["samples"][0]["reads"],
            2.0
        );
        history.add(host(3), 5_000, sample(1.0));
        assert_eq!(history.timeline(None, 0)["late_samples"], 1);
    }
}
