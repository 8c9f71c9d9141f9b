//! What one replica knows of the Paxos of a partition, and which requests it grants.

use crate::proposal::{Ballot, Proposal};

/// The Paxos state of one partition on one replica.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AcceptorState {
    /// The highest ballot that it has promised.
    pub promised: Ballot,
    /// The last proposal that it has accepted, unless that was pruned because all replicas have its commit.
    pub accepted: Option<Proposal>,
    /// The highest ballot whose value it has applied.
    pub committed: Ballot,
    /// The origin of the last value of the asking proposer that was committed under a later ballot. So a proposer learns that
    /// another one has finished its value.
    pub recovered: Ballot,
}

impl AcceptorState {
    /// Whether it knows no ballot.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.highest() == Ballot::NONE
    }

    /// The highest ballot that it has accepted or committed.
    #[must_use]
    pub fn latest(&self) -> Ballot {
        self.in_progress()
            .map_or(self.committed, |proposal| proposal.ballot)
    }

    /// The highest ballot that it knows.
    #[must_use]
    pub fn highest(&self) -> Ballot {
        self.promised.max(self.latest())
    }

    /// The proposal that it has accepted after its last commit.
    #[must_use]
    pub fn in_progress(&self) -> Option<&Proposal> {
        self.accepted
            .as_ref()
            .filter(|proposal| proposal.ballot > self.committed)
    }

    /// Whether it has a value of which it does not know that it was committed.
    #[must_use]
    pub fn is_undecided(&self) -> bool {
        self.in_progress()
            .is_some_and(|proposal| proposal.value.is_some())
    }

    /// Whether it promises a ballot.
    #[must_use]
    pub fn may_promise(&self, ballot: Ballot) -> bool {
        // An equal ballot is rejected too. Otherwise two proposers whose clocks show the same time
        // could both get a majority, and propose different values under one ballot.
        ballot > self.highest()
    }

    /// Whether it accepts a proposal under a ballot, which it need not have promised itself.
    #[must_use]
    pub fn may_accept(&self, ballot: Ballot) -> bool {
        // The proposer of a higher ballot relies on the state that came with its promise, and would
        // miss a value that was accepted afterwards.
        ballot >= self.highest() && ballot > self.committed
    }
}
