//! Keeps leadership from flapping between the preferred leader and the other members.

use std::time::Duration;

use node_env::Backoff;

/// A node that was down gets no leadership from another data center until it has been up for so long.
pub(crate) const STEADY_AFTER: Duration = Duration::from_secs(30);

/// Between two returns. The preferred leader may be up, and yet too slow or too badly connected to keep its place.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(10), Duration::from_secs(160));

/// A return that has lasted so long has succeeded.
const FORGET_AFTER: Duration = Duration::from_secs(600);

/// How often a member has lately tried to return the leadership to the preferred leader.
#[derive(Default)]
pub(crate) struct LeaderReturns {
    repeats: u32,
    /// By the monotonic clock.
    last: Option<Duration>,
}

impl LeaderReturns {
    pub(crate) fn is_due(&self, now: Duration) -> bool {
        let pause = BACKOFF.without_jitter(self.repeats);
        self.last.is_none_or(|last| now >= last + pause)
    }

    pub(crate) fn add(&mut self, now: Duration) {
        let is_repeat = self.last.is_some_and(|last| now < last + FORGET_AFTER);
        self.repeats = if is_repeat {
            self.repeats.saturating_add(1)
        } else {
            0
        };
        self.last = Some(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn returns_that_keep_failing_get_rarer_until_one_lasts() {
        let mut returns = LeaderReturns::default();
        let mut attempts = |seconds: std::ops::Range<u64>| {
            let mut made = Vec::new();
            for second in seconds {
                if returns.is_due(Duration::from_secs(second)) {
                    returns.add(Duration::from_secs(second));
                    made.push(second);
                }
            }
            made
        };
        assert_eq!(attempts(0..500), [0, 10, 30, 70, 150, 310, 470]);
        assert_eq!(attempts(2_000..2_020), [2_000, 2_010]);
    }
}
