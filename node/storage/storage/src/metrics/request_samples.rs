//! Samples the tokens that this node's replicas read and write, for the balancer.
//!
//! A request that is not sampled costs one decrement. The gaps between samples are random, so that
//! they fall in step with no client, and they grow with the load, so that the samples are bounded.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{Partitions, ReadCommand};
use cql_schema::Table;
use cql_types::{TableId, Token};
use node_env::{Rng as _, SeededRng};
use parking_lot::Mutex;

/// A shard with so many samples drops half of them.
const SAMPLES_MAX: usize = 2_048;

/// The mean gap until a shard knows its load.
const FIRST_GAP: u64 = 64;

/// A shard whose samples nobody has taken for long must not skip the whole next period.
const GAP_MAX: u64 = 8_192;

/// Requests for one token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Sample {
    table: TableId,
    token: Token,
    requests: u64,
}

/// The samples of one shard.
struct Reservoir {
    samples: Vec<Sample>,
    /// The mean number of requests from one sample to the next.
    gap: u64,
    rng: SeededRng,
}

impl Reservoir {
    /// Returns how many requests to skip.
    fn add(&mut self, table: TableId, token: Token) -> u64 {
        self.samples.push(Sample {
            table,
            token,
            requests: self.gap,
        });
        if self.samples.len() >= SAMPLES_MAX {
            let rng = &mut self.rng;
            self.samples.retain_mut(|sample| {
                sample.requests = sample.requests.saturating_mul(2);
                rng.one_in(2)
            });
            self.gap = GAP_MAX.min(self.gap * 2);
        }
        self.rng.below(self.gap * 2 - 1)
    }

    /// Also sets the gap at which the same load would fill half of the reservoir.
    fn take(&mut self) -> Vec<Sample> {
        let requests = self.samples.iter().map(|sample| sample.requests);
        let requests = requests.fold(0, u64::saturating_add);
        self.gap = GAP_MAX.min(1 + requests / (SAMPLES_MAX as u64 / 2));
        std::mem::take(&mut self.samples)
    }
}

/// The samples of all shards.
#[derive(Default)]
pub struct RequestSamples {
    shards: Mutex<Vec<Arc<Mutex<Reservoir>>>>,
    taken_at: Mutex<Option<Duration>>,
}

impl RequestSamples {
    pub(crate) fn add_shard(&self) -> RequestSampler {
        let mut shards = self.shards.lock();
        let reservoir = Arc::new(Mutex::new(Reservoir {
            samples: Vec::new(),
            gap: FIRST_GAP,
            rng: SeededRng::new(shards.len() as u64),
        }));
        shards.push(Arc::clone(&reservoir));
        RequestSampler {
            skipped: Cell::new(0),
            reservoir,
        }
    }

    /// The rates since the last call; all are 0 at the first. `now` is from the monotonic clock.
    #[must_use]
    pub fn take(&self, now: Duration) -> RequestRates {
        let mut samples = Vec::new();
        for shard in self.shards.lock().iter() {
            let taken = shard.lock().take();
            samples.extend(taken);
        }
        let since = self.taken_at.lock().replace(now).unwrap_or(now);
        samples.sort_unstable();
        let mut sum = 0_u64;
        for sample in &mut samples {
            sum = sum.saturating_add(sample.requests);
            sample.requests = sum;
        }
        RequestRates {
            sums: samples,
            elapsed: now.saturating_sub(since),
        }
    }
}

/// The requests of one period.
#[derive(Debug)]
pub struct RequestRates {
    /// Ascending, and each with the requests of all samples up to it.
    sums: Vec<Sample>,
    elapsed: Duration,
}

impl RequestRates {
    /// The requests in a second for the tokens from `first` to `last`, both included.
    #[must_use]
    pub fn of(&self, table: TableId, first: Token, last: Token) -> u64 {
        let sums = &self.sums;
        let start = sums.partition_point(|one| (one.table, one.token) < (table, first));
        let end = sums.partition_point(|one| (one.table, one.token) <= (table, last));
        let before = |index| sums.split_at(index).0.last().map_or(0, |one| one.requests);
        let requests = u128::from(before(end).saturating_sub(before(start)));
        let rate = (requests * 1_000).checked_div(self.elapsed.as_millis());
        u64::try_from(rate.unwrap_or(0)).unwrap_or(u64::MAX)
    }
}

/// Where one shard samples.
pub(crate) struct RequestSampler {
    /// How many more requests pass before the next sample.
    skipped: Cell<u64>,
    reservoir: Arc<Mutex<Reservoir>>,
}

impl RequestSampler {
    /// Counts a request for one partition. Only a sample needs its token.
    #[inline]
    pub(crate) fn count(&self, table: TableId, token: impl FnOnce() -> Token) {
        match self.skipped.get().checked_sub(1) {
            Some(left) => self.skipped.set(left),
            None => self.sample(table, token()),
        }
    }

    /// Counts each partition that a read names. A scan of a token range names none.
    #[inline]
    pub(crate) fn count_read(&self, table: &Table, command: &ReadCommand) {
        if let Partitions::Keys(keys) = &command.partitions {
            for key in keys {
                self.count(table.id, || table.token(key));
            }
        }
    }

    #[cold]
    #[inline(never)]
    fn sample(&self, table: TableId, token: Token) {
        self.skipped.set(self.reservoir.lock().add(table, token));
    }
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;

    use super::*;

    const TABLE: TableId = TableId(Uuid::from_u128(1));
    const OTHER: TableId = TableId(Uuid::from_u128(2));

    #[test]
    fn a_low_rate_is_counted_exactly() {
        let all = RequestSamples::default();
        let shards = [all.add_shard(), all.add_shard()];
        let first = all.take(Duration::from_secs(5));
        assert_eq!(first.of(TABLE, Token::MIN, Token::MAX), 0);
        for token in 0..100 {
            shards[0].count(TABLE, || Token(token));
            shards[1].count(TABLE, || Token(7));
            shards[1].count(OTHER, || Token(7));
        }
        let rates = all.take(Duration::from_secs(7));
        assert_eq!(rates.of(TABLE, Token::MIN, Token::MAX), 100);
        assert_eq!(rates.of(TABLE, Token(8), Token(27)), 10);
        assert_eq!(rates.of(OTHER, Token(7), Token(7)), 50);
        assert_eq!(rates.of(OTHER, Token(8), Token::MAX), 0);
    }

    #[test]
    fn a_high_rate_takes_few_samples_and_no_pattern_misleads_them() {
        let all = RequestSamples::default();
        let shard = all.add_shard();
        drop(all.take(Duration::ZERO));
        for (second, samples_max) in [(1, 12_000), (2, 1_500)] {
            let mut samples = 0;
            for request in 0..200_000 {
                shard.count(TABLE, || {
                    samples += 1;
                    Token(request % 2)
                });
            }
            assert!(samples <= samples_max, "{samples}");
            let rates = all.take(Duration::from_secs(second));
            assert!(rates.sums.len() <= SAMPLES_MAX);
            for token in [Token(0), Token(1)] {
                let rate = rates.of(TABLE, token, token);
                assert!((80_000..120_000).contains(&rate), "{rate}");
            }
        }
    }
}
