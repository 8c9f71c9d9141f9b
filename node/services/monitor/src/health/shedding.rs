//! The client requests that this node has shed lately.

use std::collections::VecDeque;
use std::time::Duration;

use crate::context::MonitorContext;

/// For so long a shed request is a problem. Probes and scrapes come more often, so they miss none.
const WINDOW: Duration = Duration::from_secs(30);

/// The least time between two samples, which bounds their number.
const SAMPLE_PERIOD: Duration = Duration::from_millis(500);

/// Counts of shed requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Shed {
    all: u64,
    /// Those whose timeout had passed.
    expired: u64,
}

impl Shed {
    /// Those of all shards since the start.
    pub(super) fn of(node: &MonitorContext) -> Self {
        let shards = node.counters.iter();
        Self {
            // A shard counts these second, so reading them first keeps them a part of all.
            expired: shards.clone().map(|shard| shard.expired.get()).sum(),
            all: shards.map(|shard| shard.shed.get()).sum(),
        }
    }

    /// The sentence for `/health` about the counts of the window, without a full stop.
    pub(super) fn problem(self) -> Option<String> {
        let Self { all, expired } = self;
        let requests = if all == 1 { "request" } else { "requests" };
        (all > 0).then(|| {
            format!(
                "This node is overloaded, and has shed {all} client {requests} in the last {} s, of which {expired} had expired in its queue: send fewer requests at a time, give bulk jobs a service level with `workload_type = 'batch'`, or add nodes",
                WINDOW.as_secs()
            )
        })
    }
}

/// Samples of the counts within the window.
#[derive(Default)]
pub(super) struct Shedding {
    samples: VecDeque<(Duration, Shed)>,
}

impl Shedding {
    /// Takes the counts since the start, and gives those of the window; `now` never goes back.
    pub(super) fn observe(&mut self, total: Shed, now: Duration) -> Shed {
        let age = |at: &Duration| now.saturating_sub(*at);
        self.samples.retain(|(at, _)| age(at) <= WINDOW);
        let last = self.samples.back();
        if last.is_none_or(|(at, _)| age(at) >= SAMPLE_PERIOD) {
            self.samples.push_back((now, total));
        }
        let first = self.samples.front().map_or(total, |(_, first)| *first);
        Shed {
            all: total.all.saturating_sub(first.all),
            expired: total.expired.saturating_sub(first.expired),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shed_requests_are_a_problem_for_half_a_minute() {
        let mut shedding = Shedding::default();
        for second in 0..60 {
            let (all, expired) = if second < 10 { (5, 1) } else { (12, 3) };
            let recent = shedding.observe(Shed { all, expired }, Duration::from_secs(second));
            let problem = recent.problem();
            assert_eq!(problem.is_some(), (10..40).contains(&second), "{second}");
            let counts = "shed 7 client requests in the last 30 s, of which 2 had expired";
            assert!(problem.is_none_or(|text| text.contains(counts)));
        }
    }
}
