//! The invariants of one member's Raft state, asserted around every call of the library.
//!
//! They are local: they hold whatever a peer sends and whatever state a member was started from. The invariants of the
//! stored entries are asserted in [`crate::log`], those of their delivery in `group/ready.rs`.

use raft::{INVALID_ID, RawNode};

use crate::log::Log;

/// The term, the vote and the log indexes of a member at one moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Watermarks {
    pub(crate) term: u64,
    pub(crate) vote: u64,
    pub(crate) applied: u64,
    pub(crate) committed: u64,
    pub(crate) persisted: u64,
    pub(crate) last: u64,
}

impl Watermarks {
    pub(crate) fn of(node: &RawNode<Log>) -> Self {
        let log = &node.raft.raft_log;
        Self {
            term: node.raft.term,
            vote: node.raft.vote,
            applied: log.applied,
            committed: log.committed,
            persisted: log.persisted,
            last: log.last_index(),
        }
    }

    /// Panics unless this state is consistent and can follow `before`.
    pub(crate) fn assert_follows(&self, before: &Self) {
        let check = |holds: bool, invariant: &str| {
            assert!(
                holds,
                "Raft invariant violated: {invariant}; from {before:?} to {self:?}"
            );
        };
        check(self.term >= before.term, "the term is monotonic");
        check(
            self.term > before.term || before.vote == INVALID_ID || self.vote == before.vote,
            "a member votes once per term",
        );
        check(
            self.committed >= before.committed,
            "the commit index is monotonic",
        );
        check(
            self.applied >= before.applied,
            "the applied index is monotonic",
        );
        // A new leader or a snapshot may replace persisted entries, but only uncommitted ones.
        check(
            self.persisted >= before.persisted.min(before.committed),
            "the persisted index is monotonic up to the commit index",
        );
        check(self.applied <= self.committed, "applied <= committed");
        check(self.committed <= self.last, "committed <= last index");
        check(self.persisted <= self.last, "persisted <= last index");
    }
}
