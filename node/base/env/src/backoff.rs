//! Exponential backoff: how long to wait before the next attempt.

use std::time::Duration;

use crate::rng::{Rng as _, SeededRng};

/// Delays that double from one retry to the next, up to a limit.
///
/// The caller counts its retries from zero. It should draw the jitter from a stream of its own
/// ([`Env::rng`](crate::Env::rng)), so that a retry does not shift the other draws of a seed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Backoff {
    first: Duration,
    longest: Duration,
}

impl Backoff {
    /// Delays that start at `first` and never exceed `longest`.
    ///
    /// # Panics
    /// `first` is zero, so that it would never grow, or exceeds `longest`.
    #[must_use]
    pub const fn new(first: Duration, longest: Duration) -> Self {
        assert!(
            !first.is_zero() && first.as_nanos() <= longest.as_nanos(),
            "the first delay must be positive and at most the longest"
        );
        Self { first, longest }
    }

    /// The delay after `retries` earlier ones, for a caller that competes with no other node.
    #[must_use]
    pub fn without_jitter(self, retries: u32) -> Duration {
        let factor = 2_u32.saturating_pow(retries);
        self.first.saturating_mul(factor).min(self.longest)
    }

    /// A random delay from the upper half of [`Backoff::without_jitter`], so that nodes that have
    /// failed together do not retry together.
    #[must_use]
    pub fn with_jitter(self, retries: u32, rng: &mut SeededRng) -> Duration {
        let micros = self.micros(retries);
        Duration::from_micros(rng.between(micros / 2, micros))
    }

    /// A random delay between zero and [`Backoff::without_jitter`], for contenders of which one
    /// should go first soon.
    #[must_use]
    pub fn with_full_jitter(self, retries: u32, rng: &mut SeededRng) -> Duration {
        Duration::from_micros(rng.below(self.micros(retries)))
    }

    fn micros(self, retries: u32) -> u64 {
        u64::try_from(self.without_jitter(retries).as_micros()).unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));

    #[test]
    fn delays_double_up_to_the_longest() {
        let delays = [0, 1, 2, 3, 4, 5, 32, u32::MAX];
        assert_eq!(
            delays.map(|retries| BACKOFF.without_jitter(retries).as_millis()),
            [50, 100, 200, 400, 800, 1_000, 1_000, 1_000]
        );
    }

    #[test]
    fn jitter_only_shortens_a_delay() {
        let mut rng = SeededRng::new(1);
        for retries in (0..8).chain([u32::MAX]) {
            let limit = BACKOFF.without_jitter(retries);
            let mut shortest_full = limit;
            for _ in 0..200 {
                let delay = BACKOFF.with_jitter(retries, &mut rng);
                assert!((limit / 2..limit).contains(&delay), "{delay:?}");
                let full = BACKOFF.with_full_jitter(retries, &mut rng);
                assert!(full < limit, "{full:?}");
                shortest_full = shortest_full.min(full);
            }
            assert!(shortest_full < limit / 4, "{shortest_full:?}");
        }
    }

    #[test]
    fn nodes_that_fail_together_do_not_retry_together() {
        let delay_of = |node| BACKOFF.with_jitter(5, &mut SeededRng::new(node));
        let millis = BTreeSet::from_iter((0..200).map(|node| delay_of(node).as_millis()));
        assert!(millis.len() > 130, "{millis:?}");
        assert_eq!(delay_of(7), delay_of(7), "a seed must replay");
    }

    #[test]
    #[should_panic(expected = "the first delay must be positive")]
    fn a_delay_that_cannot_grow_is_rejected() {
        let _backoff = Backoff::new(Duration::ZERO, Duration::from_secs(1));
    }
}
