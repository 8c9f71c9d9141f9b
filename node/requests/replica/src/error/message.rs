//! Why a replica does not act on a request of another node.

use cql_mutation::DecodeError;
use cql_types::TableId;
use node_paxos::FormatError;
use thiserror::Error;

/// A malformed message or batchlog entry.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum MessageError {
    /// It ends before its content does.
    #[error("the data is truncated")]
    Truncated,
    /// A mutation or a read command in it is malformed.
    #[error(transparent)]
    Decode(Box<DecodeError>),
    /// Each hint must come with one truncation time.
    #[error("the number of hints differs from the number of truncation times")]
    HintCount,
    /// A digest of so many bytes.
    #[error("a digest has {0} bytes instead of 16")]
    DigestLength(usize),
    /// A batchlog entry of a later release.
    #[error("unknown format {0}, written by a newer version")]
    UnknownVersion(i32),
    /// Its parts contradict each other, or the request that it responds to.
    #[error("the parts of the message do not belong together")]
    Inconsistent,
    /// A Paxos value cannot be read.
    #[error(transparent)]
    Paxos(#[from] FormatError),
}

impl From<bytes::TryGetError> for MessageError {
    fn from(_: bytes::TryGetError) -> Self {
        Self::Truncated
    }
}

impl From<DecodeError> for MessageError {
    fn from(error: DecodeError) -> Self {
        Self::Decode(Box::new(error))
    }
}

/// The replica did not catch up with the coordinator's cluster state in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum ReplicaBehind {
    /// It cannot tell whether it lags or the table was dropped.
    #[error("table (id {0}) is unknown to a replica")]
    Table(TableId),
    /// The request names a later truncation.
    #[error("a replica has not applied the latest truncation of the table yet")]
    Truncation,
    /// The request was made with a later schema, truncation or topology.
    #[error("a replica has not applied the latest schema or topology change yet")]
    State,
}
