//! Upper bounds on the write times of conditional updates that took no Paxos and stored no ballot.
//!
//! Later ballots for a partition must be above them. One bound stands for many partitions, so that such an update costs no
//! second row; a proposer that is rejected for another partition's sake only tries again.

use std::cell::{Cell, OnceCell};

use cql_types::{Token, WriteTime};
use node_paxos::{Ballot, state_row};

/// At 100,000 updates a second, a bucket is raised every 40 ms.
const BUCKETS: usize = 4_096;

/// The bounds of one shard.
pub(crate) struct BallotFloors {
    /// For what earlier runs and other shards have written.
    all: Cell<WriteTime>,
    buckets: OnceCell<Box<[Cell<WriteTime>]>>,
}

impl BallotFloors {
    pub(crate) fn new(all: WriteTime) -> Self {
        Self {
            all: Cell::new(all),
            buckets: OnceCell::new(),
        }
    }

    /// The bound for a partition. One from a clock that was wrong by more than a day is ignored: it would spread.
    pub(crate) fn get(&self, token: Token, now: WriteTime) -> Ballot {
        let bucket = self.buckets.get().and_then(|all| all.get(index(token)));
        let times = [Some(self.all.get()), bucket.map(Cell::get)];
        let plausible = times.into_iter().flatten().map(Ballot);
        plausible
            .filter(|floor| state_row::is_plausible(*floor, now))
            .fold(Ballot::NONE, Ord::max)
    }

    pub(crate) fn raise(&self, token: Token, time: WriteTime) {
        let buckets = self
            .buckets
            .get_or_init(|| vec![Cell::new(WriteTime::MIN); BUCKETS].into());
        if let Some(bucket) = buckets.get(index(token)) {
            bucket.set(time);
        }
    }

    pub(crate) fn raise_all(&self, time: WriteTime) {
        self.all.set(self.all.get().max(time));
    }
}

fn index(token: Token) -> usize {
    let [low, high, ..] = token.0.to_le_bytes();
    usize::from(u16::from_le_bytes([low, high])) % BUCKETS
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 86_400_000_000;

    #[test]
    fn a_floor_covers_its_partition_and_spares_most_others() {
        let floors = BallotFloors::new(WriteTime(10));
        floors.raise(Token(7), WriteTime(50));
        let get = |token| floors.get(Token(token), WriteTime(20)).0.0;
        assert_eq!([get(7), get(8)], [50, 10]);
        floors.raise_all(WriteTime(60));
        assert_eq!([get(7), get(8)], [60, 60]);
    }

    #[test]
    fn a_floor_far_in_the_future_does_not_spread() {
        let floors = BallotFloors::new(WriteTime(365 * DAY));
        floors.raise(Token(7), WriteTime(50));
        let get = |token| floors.get(Token(token), WriteTime(60));
        assert_eq!([get(7), get(8)], [Ballot(WriteTime(50)), Ballot::NONE]);
    }
}
