//! The invariants of one replica of a tablet, asserted where its state changes.
//!
//! They are local: they hold whatever a peer sends, whatever the clock says, and whatever state the
//! replica was started from. The times of the entries that it receives are not checked, because
//! another node has assigned them. Those of its own entries are checked in `leader`.

use cql_types::WriteTime;
use node_raft::GroupId;

/// The applied index and the last write time of a replica at one moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Watermarks {
    pub(crate) applied: u64,
    pub(crate) last_time: WriteTime,
}

impl Watermarks {
    /// Panics unless this state of a group can follow `before`.
    pub(crate) fn assert_follows(self, before: Self, group: GroupId) {
        // As a leader, the replica would otherwise assign times that its own rows shadow.
        assert!(
            self.last_time >= before.last_time,
            "the last write time of group {group} falls from {before:?} to {self:?}"
        );
        // This one also relies on the order in which the Raft driver delivers entries.
        debug_assert!(
            self.applied >= before.applied,
            "the applied index of group {group} falls from {before:?} to {self:?}"
        );
    }
}

/// Panics unless a leader's new write time is above `last`.
///
/// A restored row or a peer's request can bring the greatest time, above which there is none.
pub(crate) fn assert_time_rises(time: WriteTime, last: WriteTime, group: GroupId) {
    assert!(
        time > last || time == WriteTime::MAX,
        "the leader of group {group} assigns {time:?} after {last:?}"
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_greatest_write_time_may_repeat() {
        assert_time_rises(WriteTime::MAX, WriteTime::MAX, GroupId(1));
    }

    #[test]
    #[should_panic(expected = "assigns")]
    fn no_other_write_time_may_repeat() {
        assert_time_rises(WriteTime(7), WriteTime(7), GroupId(1));
    }
}
