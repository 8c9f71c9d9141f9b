//! A histogram of latencies that is small enough to keep for each table on each shard.

use std::time::Duration;

use crate::metrics::Histogram;

/// Buckets for each doubling, so that a percentile is off by a quarter at most.
const STEPS: usize = 4;

/// Longer latencies count as this one: over an hour.
const MICROS_MAX: u64 = u32::MAX as u64;

/// Prometheus gets one bucket for each of these powers of two, in microseconds.
const EXPORTED: std::ops::RangeInclusive<u32> = 6..=25;

/// Latencies in microseconds. It allocates only for one that is higher than all before.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LatencyHistogram {
    counts: Vec<u64>,
    sum: u64,
}

#[inline]
fn bucket(micros: u64) -> usize {
    let shift = (micros | STEPS as u64).ilog2() - STEPS.ilog2();
    #[expect(clippy::cast_possible_truncation, reason = "three bits are left")]
    let step = (micros >> shift) as usize;
    shift as usize * STEPS + step
}

/// The lowest latency of a bucket.
fn start(bucket: usize) -> u64 {
    let shift = (bucket / STEPS).saturating_sub(1);
    ((bucket - shift * STEPS) as u64) << shift
}

impl LatencyHistogram {
    /// A latency as it is recorded.
    #[must_use]
    #[inline]
    pub fn micros(latency: Duration) -> u64 {
        (latency.as_secs().min(MICROS_MAX) * 1_000_000 + u64::from(latency.subsec_micros()))
            .min(MICROS_MAX)
    }

    /// Counts so many operations with one latency.
    #[inline]
    pub fn record(&mut self, micros: u64, operations: u64) {
        self.add(bucket(micros), operations);
        self.sum = self.sum.wrapping_add(micros * operations);
    }

    #[inline]
    fn add(&mut self, bucket: usize, operations: u64) {
        match self.counts.get_mut(bucket) {
            Some(count) => *count += operations,
            None => self.grow(bucket, operations),
        }
    }

    #[cold]
    fn grow(&mut self, bucket: usize, operations: u64) {
        self.counts.reserve_exact(bucket + 1 - self.counts.len());
        self.counts.resize(bucket, 0);
        self.counts.push(operations);
    }

    /// Adds the operations of another histogram.
    pub fn merge(&mut self, other: &Self) {
        for (bucket, count) in other.counts.iter().enumerate().rev() {
            self.add(bucket, *count);
        }
        self.sum = self.sum.wrapping_add(other.sum);
    }

    /// What was recorded after `earlier`, a copy of this histogram.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        let mut counts = self.counts.clone();
        for (count, before) in counts.iter_mut().zip(&earlier.counts) {
            *count -= before;
        }
        Self {
            counts,
            sum: self.sum.wrapping_sub(earlier.sum),
        }
    }

    /// The number of operations.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// In microseconds; `None` without operations.
    #[must_use]
    pub fn mean(&self) -> Option<f64> {
        let count = self.count();
        (count > 0).then(|| self.sum as f64 / count as f64)
    }

    /// The microseconds that a fraction of the operations stayed below; `None` without operations.
    #[must_use]
    pub fn quantile(&self, fraction: f64) -> Option<f64> {
        let (rank, mut below) = (fraction * self.count() as f64, 0);
        for (bucket, count) in self
            .counts
            .iter()
            .enumerate()
            .filter(|(_, count)| **count > 0)
        {
            if (below + count) as f64 >= rank {
                let (start, end) = (start(bucket) as f64, start(bucket + 1) as f64);
                return Some(
                    (start + (end - start) * (rank - below as f64) / *count as f64).round(),
                );
            }
            below += count;
        }
        None
    }
}

impl From<&LatencyHistogram> for Histogram {
    /// In seconds.
    fn from(latencies: &LatencyHistogram) -> Self {
        let (mut counts, mut taken) = (latencies.counts.iter(), 0);
        let mut buckets = Vec::from_iter(EXPORTED.map(|power| {
            let end = bucket(1 << power);
            let count = counts
                .by_ref()
                .take(end - std::mem::replace(&mut taken, end))
                .sum();
            (f64::from(1 << power) / 1e6, count)
        }));
        buckets.push((f64::INFINITY, counts.sum()));
        Self {
            sum: latencies.sum as f64 / 1e6,
            buckets,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Rng as _, SeededRng};

    #[test]
    fn each_latency_is_within_its_bucket() {
        for micros in (0..5_000).chain([LatencyHistogram::micros(Duration::MAX)]) {
            assert!((start(bucket(micros))..start(bucket(micros) + 1)).contains(&micros));
        }
    }

    #[test]
    fn merged_histograms_agree_with_the_sorted_latencies() {
        let mut rng = SeededRng::new(1);
        let mut all = Vec::from_iter((0..1_000).map(|_| rng.next_u64() >> (36 + rng.index(24))));
        let mut halves = [LatencyHistogram::default(), LatencyHistogram::default()];
        for (index, micros) in all.iter().enumerate() {
            halves[index % 2].record(*micros, 3);
        }
        let mut merged = halves[0].clone();
        merged.merge(&halves[1]);
        assert_eq!(merged.since(&halves[0]).mean(), halves[1].mean());
        all.sort_unstable();
        for (fraction, rank) in [(0.0, 0), (0.5, 499), (0.99, 989), (1.0, 999)] {
            let exact = all[rank] as f64;
            assert!(
                (merged.quantile(fraction).unwrap() - exact).abs() <= exact / 4.0 + 1.0,
                "{fraction}"
            );
        }
        let mut below = 0;
        for (end, count) in Histogram::from(&merged).buckets {
            below += count;
            assert_eq!(
                below,
                3 * all.partition_point(|micros| (*micros as f64 / 1e6) < end) as u64
            );
        }
        assert_eq!(LatencyHistogram::default().quantile(0.5), None);
    }
}
