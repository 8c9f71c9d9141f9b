//! The time by which the cells of a tablet expire: the second of its last write time.
//!
//! # Invariants
//! * No linearizable request judges expiry at an earlier second than that.
//! * One that has seen a cell expired responds only when the log has committed a time that is not before that expiry.
//! * Nothing that has seen a cell alive enters the log behind such a time.
//!
//! So only a request that is the first to meet an expired cell pays for an entry.

use cql_mutation::ReadCommand;
use cql_types::{Seconds, TableId, Token, WriteTime};
use node_env::NodeClock;
use node_replica::ShardView;

/// Clocks that agree with a third one differ by at most so many seconds.
const SKEW_SECONDS: u32 = 20;

/// Clocks that agree never commit a time that is so many seconds ahead of one of them.
pub(crate) const AHEAD_SECONDS_MAX: u32 = 60;

/// What the barriers of a read say of the time of its tablets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReadTime {
    /// The highest of their last write times.
    pub(crate) latest: WriteTime,
    /// All of them have committed this time, and no transaction that was prepared before it on these tokens is undecided.
    pub(crate) settled: WriteTime,
}

impl ReadTime {
    /// The read time of an empty set of tablets.
    pub(crate) const NONE: Self = Self {
        latest: WriteTime::MIN,
        settled: WriteTime::MAX,
    };

    pub(crate) fn and(self, other: Self) -> Self {
        Self {
            latest: self.latest.max(other.latest),
            settled: self.settled.min(other.settled),
        }
    }
}

/// The time of the cluster, as far as a replica of a token knows it. A sole replica must serve without hearing another clock,
/// and two have no third clock to end a dispute.
pub(crate) fn agreed_time(
    clock: &NodeClock,
    state: &ShardView,
    (table, token): (TableId, Token),
) -> Option<WriteTime> {
    clock.agreed_time().or_else(|| {
        let replicas = state.route(table)?.tablet(token).replicas.len();
        let takes_own = replicas == 1 || replicas == 2 && clock.is_compared();
        takes_own.then(|| clock.newest_time())
    })
}

/// The second of a tablet with this last write time. A time far in the future stems from a wrong clock that nothing has
/// checked, and must expire nothing.
pub(crate) fn second_of(time: WriteTime, agreed: Option<WriteTime>) -> Seconds {
    let agreed = agreed.map(WriteTime::seconds);
    let instead = agreed.filter(|agreed| time.seconds() > agreed.after(AHEAD_SECONDS_MAX));
    instead.unwrap_or(time.seconds())
}

/// Whether a second is later than any clock that agrees. It must not move the time of a tablet. A coordinator of release 0.5
/// passes on such a `now_in_seconds` of its client.
pub(crate) fn is_future(asked: Seconds, agreed: WriteTime) -> bool {
    asked > agreed.seconds().after(SKEW_SECONDS)
}

/// Whether the result of a read need not have the cells that have decided it.
pub(crate) fn hides_cells(read: &ReadCommand) -> bool {
    read.distinct || !read.filter.is_empty()
}

/// The first write time of a second.
pub(crate) const fn start_of(second: Seconds) -> WriteTime {
    WriteTime(second.0.saturating_mul(1_000_000))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_far_in_the_future_expires_nothing() {
        let agreed = Some(start_of(Seconds(1_000)));
        let second = |time, agreed| second_of(start_of(Seconds(time)), agreed).0;
        assert_eq!(second(900, agreed), 900);
        assert_eq!(second(1_060, agreed), 1_060);
        assert_eq!(second(1_061, agreed), 1_000);
    }
}
