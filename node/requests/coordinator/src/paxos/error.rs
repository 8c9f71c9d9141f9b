//! Why a lightweight transaction failed, and whether it may have been applied.

use node_replica::{ReadCause, ReadError, ResponseCounts, WriteCause, WriteError};
use thiserror::Error;

/// Why a conditional update failed.
#[derive(Debug, Error)]
pub enum CasError {
    /// It was refused, and not applied.
    #[error(transparent)]
    Refused(WriteError),
    /// Its rows could not be read; it was not applied.
    #[error(transparent)]
    Read(ReadError),
    /// It was not applied, and never will be.
    #[error(
        "the conditional write timed out and was not applied: {}",
        reason(cause)
    )]
    Timeout {
        /// How the acceptors responded.
        responses: ResponseCounts,
        /// The last obstacle.
        cause: Box<WriteCause>,
    },
    /// It was proposed, and may have been or be applied.
    #[error("the conditional write may have been applied; read at SERIAL to find out: {cause}")]
    Unknown {
        /// How the acceptors responded.
        responses: ResponseCounts,
        /// The last obstacle.
        cause: Box<WriteCause>,
    },
    /// It was applied, but fewer replicas than its consistency level requires have acknowledged the commit.
    #[error(
        "the conditional write was applied, but its commit did not reach the consistency level: {}", reason_of(.0)
    )]
    Commit(WriteError),
}

/// For an error that knows the outcome: the text of a cause without its guess at one.
fn reason(cause: &WriteCause) -> String {
    match cause {
        WriteCause::Deadline(_) => "too few replicas responded in time".to_owned(),
        WriteCause::Call(host, _) => format!("no response from node {host}"),
        WriteCause::Nested(error) => reason_of(error),
        other => other.to_string(),
    }
}

fn reason_of(error: &WriteError) -> String {
    match error {
        WriteError::Unknown(cause) => reason(cause),
        WriteError::TooFewResponses {
            responses, cause, ..
        } => format!("{responses}; {}", reason(cause)),
        WriteError::Stale => {
            "this node has not applied the latest truncation or topology change yet".to_owned()
        }
        other => other.to_string(),
    }
}

impl CasError {
    /// The error of the only replica, or of a Raft leader, as that of the transaction.
    pub(crate) fn of_single_call(error: WriteError) -> Self {
        if error.is_failure() {
            return Self::Refused(error);
        }
        let responses = ResponseCounts {
            required: 1,
            received: 0,
            failed: Box::default(),
        };
        if error.may_be_applied() {
            Self::Unknown {
                responses,
                cause: Box::new(error.into_cause()),
            }
        } else {
            Self::Timeout {
                responses,
                cause: Box::new(error.into_cause()),
            }
        }
    }

    /// As the error of a SERIAL read, which has no value of its own.
    pub(super) fn into_read_error(self) -> ReadError {
        let cause = |error| ReadCause::Paxos(Box::new(error));
        match self {
            Self::Read(error) => error,
            Self::Refused(WriteError::Unavailable(error)) => ReadError::Unavailable(error),
            Self::Refused(error @ WriteError::Overloaded(_)) => {
                ReadError::Overloaded(cause(error.into_cause()))
            }
            Self::Refused(error) if error.is_rejection() => {
                ReadError::Rejected(cause(error.into_cause()))
            }
            Self::Refused(error) => ReadError::Failed(cause(error.into_cause())),
            Self::Commit(error) => ReadError::Timeout(cause(error.into_cause())),
            Self::Timeout {
                responses,
                cause: last,
            }
            | Self::Unknown {
                responses,
                cause: last,
            } => ReadError::TooFewResponses {
                responses,
                has_rows: false,
                cause: Box::new(cause(*last)),
            },
        }
    }
}

/// Why one attempt ended without a result.
#[derive(Debug)]
pub(super) enum Failure {
    /// An acceptor knows a higher ballot.
    Preempted(node_paxos::Ballot),
    /// Too few acceptors responded; so many did.
    Replicas(u32, WriteError),
    /// The rows could not be read.
    Read(ReadError),
}

impl From<WriteError> for Failure {
    fn from(error: WriteError) -> Self {
        Self::Replicas(0, error)
    }
}
