//! How long requests take, counted in buckets that double.

use std::time::Duration;

use node_env::Counter;
use node_env::metrics::{Histogram, Reading};

/// Requests below so many microseconds are in the first bucket; each other bucket ends at twice the time.
const FIRST_MICROS: u64 = 64;

/// The last but one ends at half a minute, longer than any request may take by default.
const BUCKETS: usize = 21;

/// Requests of one shard by the time that they took.
#[derive(Debug, Default)]
pub struct Latencies {
    counts: [Counter; BUCKETS],
    micros: Counter,
}

impl Latencies {
    pub(crate) fn add(&self, took: Duration, requests: u64) {
        // A request does not take 584,000 years.
        let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        let doublings = (micros / FIRST_MICROS).checked_ilog2();
        let bucket = doublings.map_or(0, |doublings| doublings as usize + 1);
        if let Some(count) = self.counts.get(bucket.min(BUCKETS - 1)) {
            count.add(requests);
        }
        self.micros.add(micros.saturating_mul(requests));
    }

    /// Where each bucket ends, in seconds, and how many requests are in it.
    fn buckets(&self) -> Vec<(f64, u64)> {
        let ends = (0..BUCKETS - 1).map(|index| seconds(FIRST_MICROS << index));
        let ends = ends.chain([f64::INFINITY]);
        ends.zip(self.counts.iter().map(Counter::get)).collect()
    }

    /// The requests for operators, in seconds.
    #[must_use]
    pub fn read(&self) -> Reading {
        Reading::Histogram(Histogram {
            sum: seconds(self.micros.get()),
            buckets: self.buckets(),
        })
    }
}

fn seconds(micros: u64) -> f64 {
    Duration::from_micros(micros).as_secs_f64()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_in_the_first_bucket_that_ends_behind_it() {
        let latencies = Latencies::default();
        let micros = [0, 63, 64, 127, 128, 33_554_431, 33_554_432, u64::MAX / 4];
        for micros in micros {
            let before = latencies.buckets();
            latencies.add(Duration::from_micros(micros), 2);
            let changed = before.iter().zip(latencies.buckets());
            let changed = changed.enumerate().filter(|(_, (old, new))| *old != new);
            let changed: Vec<usize> = changed.map(|(index, _)| index).collect();
            let first = before.iter().position(|(end, _)| seconds(micros) < *end);
            assert_eq!(changed, [first.unwrap()], "{micros}");
        }
        let all: u64 = latencies.buckets().iter().map(|(_, count)| count).sum();
        assert_eq!(all, 16);
    }
}
