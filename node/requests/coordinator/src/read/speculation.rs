//! Speculative retry: when a read stops waiting for a slow replica and contacts one more. Pure.
//!
//! # Invariant
//! No recorded latency includes the delay of a speculative retry. The delay is a percentile of those latencies, and would
//! otherwise double again and again while a replica hangs.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::HostId;

/// Bucket `n` counts reads below 2^n milliseconds; timers are no finer than the first.
const BUCKETS: usize = 16;

/// With so many reads counted, all counts are halved: what was long ago weighs little.
const DECAY_SAMPLES: u32 = 4_096;

/// The time of any percentile before there are enough reads to tell.
const DEFAULT_DELAY: Duration = Duration::from_millis(50);
const MIN_SAMPLES: u32 = 100;

/// One read in so many may ask a further replica. When all replicas are slow, more requests would make them slower.
const READS_PER_RETRY: u32 = 10;

/// So many may do it in a row.
const BURST: u32 = 256;

/// A replica hangs when so many reads in a row have done without it. Far fewer than [`BURST`], so that retries are left.
const MISSES_MAX: u32 = 32;

/// How long the reads of a shard have taken lately, and how many more replicas they have asked.
#[derive(Default)]
pub(crate) struct Speculation {
    reads: [u32; BUCKETS],
    /// Reads that must end until all speculative retries are paid for.
    debt: u32,
    /// How many reads in a row have done without each replica.
    misses: BTreeMap<HostId, u32>,
}

impl Speculation {
    pub(crate) fn record(&mut self, latency: Duration) {
        let bucket = latency
            .as_millis()
            .checked_ilog2()
            .map_or(0, |doublings| doublings as usize + 1);
        if let Some(reads) = self.reads.get_mut(bucket.min(BUCKETS - 1)) {
            *reads += 1;
        }
        if self.reads.iter().sum::<u32>() >= DECAY_SAMPLES {
            self.reads = self.reads.map(|reads| reads / 2);
        }
        self.debt = self.debt.saturating_sub(1);
    }

    /// Notes that a replica has responded in time.
    #[inline]
    pub(super) fn record_response(&mut self, host: HostId) {
        if !self.misses.is_empty() {
            self.misses.remove(&host);
        }
    }

    /// Notes that a speculative retry has stood in for a replica. Returns whether that replica hangs.
    pub(super) fn record_miss(&mut self, host: HostId) -> bool {
        let misses = self.misses.entry(host).or_default();
        *misses += 1;
        *misses >= MISSES_MAX && self.misses.remove(&host).is_some()
    }

    /// The time within which so many percent of reads completed, rounded up to a power of two.
    pub(crate) fn percentile(&self, percent: f64) -> Duration {
        let all: u32 = self.reads.iter().sum();
        if all < MIN_SAMPLES {
            return DEFAULT_DELAY;
        }
        let mut counted = 0;
        let faster = self.reads.iter().take_while(|reads| {
            counted += **reads;
            f64::from(counted) < f64::from(all) * percent / 100.0
        });
        Duration::from_millis(1 << faster.count())
    }

    /// Takes the right to ask one more replica, if there is any left.
    pub(super) fn try_speculate(&mut self) -> bool {
        let is_allowed = self.debt < BURST * READS_PER_RETRY;
        if is_allowed {
            self.debt += READS_PER_RETRY;
        }
        debug_assert!(
            self.debt < (BURST + 1) * READS_PER_RETRY,
            "speculative retries exceed their budget"
        );
        is_allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_follow_recent_reads() {
        let mut speculation = Speculation::default();
        assert_eq!(speculation.percentile(99.0), DEFAULT_DELAY);
        for read in 0..1_000 {
            speculation.record(Duration::from_millis(if read % 20 == 0 { 100 } else { 3 }));
        }
        assert_eq!(
            [90.0, 99.0].map(|percent| speculation.percentile(percent).as_millis()),
            [4, 128]
        );
        (0..10_000).for_each(|_| speculation.record(Duration::ZERO));
        assert_eq!(speculation.percentile(95.0).as_millis(), 1);
    }

    #[test]
    fn slow_replicas_get_a_tenth_more_requests_at_most() {
        let mut speculation = Speculation::default();
        let extra = (0..10_000).filter(|_| {
            speculation.record(Duration::from_secs(1));
            speculation.try_speculate()
        });
        assert_eq!(extra.count(), 1_000 + BURST as usize);
    }
}
