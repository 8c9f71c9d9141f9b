//! Chooses ballots and backoff times. A ballot follows the node's clock unless a higher one is known, and never moves that clock.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use cql_types::{TableId, Token, WriteTime};
use node_env::{Backoff, NodeClock, SeededRng};
use node_paxos::Ballot;

/// So many hot partitions are remembered.
const RECENT: usize = 256;

/// The bounds of the window from which a backoff time is drawn.
const BACKOFF_MIN: Duration = Duration::from_millis(2);
const BACKOFF_MAX: Duration = Duration::from_millis(200);

/// A partition, by its table, the last truncation of that, and its token.
type PartitionId = (TableId, WriteTime, Token);
type RecentBallot = Cell<Option<(PartitionId, Ballot)>>;

pub(crate) struct Ballots {
    pub(super) clock: Arc<NodeClock>,
    /// The last ballot of some partitions. Without it, each request behind a faster clock would start with a rejection.
    recent: Box<[RecentBallot]>,
    rng: RefCell<SeededRng>,
}

impl Ballots {
    pub(crate) fn new(clock: Arc<NodeClock>, rng: SeededRng) -> Self {
        Self {
            clock,
            recent: vec![Cell::new(None); RECENT].into(),
            rng: RefCell::new(rng),
        }
    }

    /// A ballot above one that was seen so long ago.
    ///
    /// It adds that time, as the other proposer's clock has: a node with a slow clock would never win otherwise.
    pub(super) fn next(&self, partition: PartitionId, seen: Ballot, age: Duration) -> Ballot {
        let mut ballot = Ballot(self.clock.request_time());
        if seen != Ballot::NONE {
            ballot = ballot.max(
                seen.plus(1)
                    .plus(i64::try_from(age.as_micros()).unwrap_or(0)),
            );
        }
        let [low, ..] = partition.2.0.to_le_bytes();
        if let Some(recent) = self.recent.get(usize::from(low)) {
            if let Some((_, last)) = recent.get().filter(|(known, _)| *known == partition) {
                ballot = ballot.max(last.plus(1));
            }
            recent.set(Some((partition, ballot)));
        }
        ballot
    }

    /// How long to leave a partition to others after an attempt that took so long.
    ///
    /// The window stops growing early: a request that has lost often must not get ever fewer chances.
    pub(super) fn backoff(&self, attempt: Duration, failures: u32) -> Duration {
        let first = attempt.saturating_mul(4).clamp(BACKOFF_MIN, BACKOFF_MAX);
        Backoff::new(first, BACKOFF_MAX)
            .with_full_jitter(failures.min(2), &mut self.rng.borrow_mut())
    }
}
