//! The invariants of the times that a session records in group 0.
//!
//! They hold whatever the replicas respond and whatever their clocks say. That a repair time never
//! falls is not among them: a repair lowers a time that came from clocks that were ahead.

use cql_types::{Seconds, WriteTime};
use node_cluster::RepairTimes;

use crate::message::Opened;

/// Panics unless `times` claim no more than a session has established.
///
/// `opened` has the response of each replica, and `undecided` is the first ballot of the oldest
/// undecided Paxos value.
pub(crate) fn assert_established(times: RepairTimes, opened: &[Opened], undecided: WriteTime) {
    let check = |holds: bool, invariant: &str| {
        assert!(
            holds,
            "repair invariant violated: {invariant}; {times:?} from {opened:?} and {undecided:?}"
        );
    };
    let (repaired, settled) = (times.repaired, times.paxos_settled_before);
    // A later time would let a tombstone be purged that some replica lacks.
    check(
        opened
            .iter()
            .all(|one| repaired <= Some(Seconds(one.second))),
        "repair time <= the start of the session on each replica",
    );
    check(
        repaired <= Some(undecided.seconds()),
        "repair time <= the oldest undecided value",
    );
    // A higher ballot would let a promise or a value be purged that a proposer still relies on.
    check(
        opened
            .iter()
            .all(|one| settled <= Some(WriteTime(one.ballot_floor))),
        "settled ballot <= the ballot floor of each replica",
    );
    check(
        settled <= Some(undecided),
        "settled ballot <= the oldest undecided value",
    );
}
