//! What a proposer does once a majority has promised its ballot.

use crate::acceptor::AcceptorState;
use crate::proposal::{Ballot, Proposal, Value};

/// What a majority of acceptors knows together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Summary {
    /// The highest committed ballot.
    pub committed: Ballot,
    /// The highest proposal after that.
    pub in_progress: Option<Proposal>,
    /// Whether all have the same commit and proposal. Only then did they all respond after a majority had every earlier commit;
    /// otherwise their rows together may lack one.
    pub is_uniform: bool,
    /// Whether no ballot was promised after these, under which a value could be on its way.
    pub is_quiet: bool,
    /// The latest commit, if a majority may lack it.
    pub missing_commit: Option<Proposal>,
    recovered: Ballot,
}

impl Summary {
    /// Of the states of a majority, as they were before any promise of this round.
    ///
    /// # Panics
    /// Without states.
    #[must_use]
    pub fn of<'s>(states: impl Iterator<Item = &'s AcceptorState> + Clone) -> Self {
        let Some(committed) = states.clone().map(|state| state.committed).max() else {
            unreachable!("a majority has no members")
        };
        let accepted = || states.clone().filter_map(|state| state.accepted.as_ref());
        // Only the highest proposal can have been decided. Finishing a lower one could apply a
        // value that a later round has ruled out.
        let in_progress = accepted()
            .filter(|proposal| proposal.ballot > committed)
            .max_by_key(|proposal| proposal.ballot);
        let latest = in_progress.map_or(committed, |proposal| proposal.ballot);
        // One of them has accepted the committed value. If it is gone there, it was pruned or replaced by a later proposal,
        // and a majority had the commit before either.
        let is_missing =
            in_progress.is_none() && states.clone().any(|state| state.committed < committed);
        let missing_commit = accepted().find(|proposal| {
            is_missing && proposal.ballot == committed && proposal.value.is_some()
        });
        Self {
            committed,
            is_uniform: states
                .clone()
                .all(|state| state.committed == committed && state.latest() == latest),
            is_quiet: states.clone().all(|state| state.promised <= latest),
            missing_commit: missing_commit.cloned(),
            in_progress: in_progress.cloned(),
            recovered: states
                .clone()
                .map(|state| state.recovered)
                .fold(Ballot::NONE, Ord::max),
        }
    }

    /// The value that may have been decided and is not known to be committed.
    #[must_use]
    pub fn undecided(&self) -> Option<&Value> {
        self.in_progress.as_ref()?.value.as_ref()
    }

    /// Whether rows that were read with these states are final: all have every decided value, and no other is in progress.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        self.is_uniform && self.is_quiet && self.undecided().is_none()
    }
}

/// The next step of a proposer. Each but [`Next::Applied`] and [`Next::Unknown`] first needs [`Summary::missing_commit`] on a
/// majority.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next {
    /// Nothing is in progress: read, and propose a new value or the empty one.
    Evaluate,
    /// Propose and commit this earlier value. Unless it [is its own](Proposer::owns), prepare again then.
    Finish(Value),
    /// Propose the empty value and prepare again: this round cannot tell what became of its own value.
    Clear,
    /// Another proposer has decided its value.
    Applied(Value),
    /// A proposer with the same id has overwritten the record of its value.
    Unknown,
}

/// One request's memory of the value that it has proposed, from round to round.
#[derive(Debug, Default)]
pub struct Proposer {
    pending: Option<Value>,
    /// Whether an earlier round has seen a commit after the origin of that value.
    is_superseded: bool,
}

impl Proposer {
    /// Notes a value of its own, before it is sent.
    ///
    /// # Panics
    /// If its earlier value may still be decided.
    pub fn propose(&mut self, value: &Value) {
        assert!(
            self.pending.is_none(),
            "a second value is proposed while the first may be decided"
        );
        (self.pending, self.is_superseded) = (Some(value.clone()), false);
    }

    /// Whether a value of its own was proposed, and may have been or be decided.
    #[must_use]
    pub fn is_pending(&self) -> bool {
        self.pending.is_some()
    }

    /// Whether this is that value.
    #[must_use]
    pub fn owns(&self, value: &Value) -> bool {
        self.pending
            .as_ref()
            .is_some_and(|own| own.origin == value.origin)
    }

    /// Decides on the promises of a majority.
    pub fn next(&mut self, summary: &Summary) -> Next {
        if let Some(own) = &self.pending {
            // Another proposer has committed this value, so evaluating again would apply the update
            // twice.
            if summary.recovered == own.origin {
                return Next::Applied(own.clone());
            }
            // An acceptor outside this majority may hold the value, so it can still be decided. It
            // must be finished or ruled out first, or the client could be told that a condition has
            // failed although its update is applied later.
            if summary.committed < own.origin {
                return match summary.undecided() {
                    Some(value) => Next::Finish(value.clone()),
                    // Behind an empty proposal a commit may hide that a majority has, but that came after these responses.
                    None if summary.in_progress.is_some() && !summary.is_uniform => Next::Clear,
                    None => Next::Finish(own.clone()),
                };
            }
            // It cannot be decided any more. If it was, a majority had its record before the later commit was proposed.
            let is_conclusive = summary.is_uniform || self.is_superseded;
            self.is_superseded = true;
            match (is_conclusive, summary.recovered > own.origin) {
                (false, _) => {
                    return summary
                        .undecided()
                        .cloned()
                        .map_or(Next::Clear, Next::Finish);
                }
                (true, true) => return Next::Unknown,
                (true, false) => self.pending = None,
            }
        }
        // A value in progress may already be decided and acknowledged. A new proposal would replace
        // it on the acceptors, and that write would be lost.
        summary
            .undecided()
            .cloned()
            .map_or(Next::Evaluate, Next::Finish)
    }
}
