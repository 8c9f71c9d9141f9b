//! Why a request to a group was not answered with what was asked for.

use crate::id::{GroupId, MemberId};

/// The reason why a request was not carried out.
///
/// The difference that matters: [`RaftError::Timeout`] with `unknown` and [`RaftError::CommitStatusUnknown`] mean that
/// the entry may still be, or have been, committed; after every other error it definitely is not.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RaftError {
    /// There is no such group here.
    #[error("group [{0}] is not on this node")]
    NoSuchGroup(GroupId),
    /// Another member leads: ask there.
    #[error("not the leader; {}", leader_hint(*leader))]
    NotLeader {
        /// Who, if known.
        leader: Option<MemberId>,
    },
    /// Too many requests wait, or too many bytes are not committed yet: later.
    #[error("too many pending requests for this Raft group; retry later")]
    Overloaded,
    /// The command is empty or larger than the limit.
    #[error("{}", size_problem(*bytes, *limit))]
    BadSize {
        /// Its size in bytes.
        bytes: usize,
        /// The largest size allowed, in bytes.
        limit: usize,
    },
    /// Another entry took the place: definitely not applied, propose again.
    #[error("the entry was replaced by another one and not applied; retry")]
    DroppedEntry,
    /// A snapshot jumped over the place: nobody here knows.
    #[error("the entry was skipped by a snapshot; it may or may not have been applied")]
    CommitStatusUnknown,
    /// The deadline passed.
    #[error("{text}")]
    Timeout {
        /// Whether the entry may still be committed.
        unknown: bool,
        /// What waited, and who is dead if that is why.
        text: String,
    },
    /// The leader heard nothing from most voters.
    #[error("the leader lost contact with a quorum of voters")]
    NoQuorum,
    /// The change of members cannot be made, or another one is in flight.
    #[error("configuration change rejected: {why}")]
    ChangeRejected {
        /// The rule that the change breaks.
        why: String,
    },
    /// This member does not belong to the group any more.
    #[error("this member was removed from the Raft group")]
    Removed,
    /// The group was taken away from this driver.
    #[error("the Raft group was stopped")]
    Stopped,
    /// The group failed in this process and is not touched any more.
    #[error("the Raft group failed; restart the node: {why}")]
    Failed {
        /// The first failure.
        why: String,
    },
}

fn leader_hint(leader: Option<MemberId>) -> String {
    match leader {
        Some(leader) => format!("the leader is member {leader}"),
        None => "no leader is known".to_owned(),
    }
}

fn size_problem(bytes: usize, limit: usize) -> String {
    match bytes {
        0 => "a command must not be empty".to_owned(),
        _ => format!("a command of {bytes} bytes exceeds the limit of {limit} bytes"),
    }
}
