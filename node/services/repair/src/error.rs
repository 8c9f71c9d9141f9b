//! Why a repair has not finished.

use cql_mutation::DecodeError;
use cql_types::HostId;
use node_env::spawn::OffloadError;
use node_env::{FileError, Injected};
use node_group0::Group0Error;
use node_paxos::FormatError;
use node_replica::{FetchError, WriteError};
use node_rpc::CallError;
use node_rpc::body::BadBody;
use node_storage::StorageError;
use serde::{Deserialize, Serialize};

/// Why one node has not done a step. Each text follows the address of the node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub(crate) enum NodeError {
    #[error("is down; start, replace or remove it")]
    Down,
    #[error("is busy with another repair")]
    Busy,
    #[error("has closed the repair session")]
    SessionClosed,
    #[error("sees the tablet moving, or its table truncated or dropped")]
    TabletChanged,
    #[error("has lost a part of the table to damage, and has not restored it yet")]
    Damaged,
    /// The first tokens that it has lost. Only a coordinator that restores its own replica is told.
    #[error("has lost a part of the table to damage, and has not restored it yet")]
    DamagedAt(i64, i64),
    #[error("is restoring the table from a backup; finish or abandon that first")]
    Restoring,
    /// Only the coordinator of a conversion is told these two.
    #[error("has a write time {seconds} s in the future among the tokens {first} to {last}")]
    FutureWrite { seconds: u64, first: i64, last: i64 },
    #[error("{0}")]
    NotReady(String),
    #[error("has failed: {0}")]
    Failed(String),
}

macro_rules! failed_by {
    ($($error:ty),*) => {$(
        impl From<$error> for NodeError {
            fn from(error: $error) -> Self {
                Self::Failed(error.to_string())
            }
        }
    )*};
}

failed_by!(
    BadBody,
    CallError,
    DecodeError,
    FetchError,
    FormatError,
    Injected,
    OffloadError,
    StorageError,
    WriteError
);

#[derive(Debug, thiserror::Error)]
pub(crate) enum RepairError {
    #[error("{address} {error}")]
    Node {
        host: HostId,
        address: String,
        error: NodeError,
    },
    #[error("a tablet is in transition (stage {0}); repair it when it has moved")]
    InTransition(&'static str),
    #[error("the repair time stays, since hints and logged batches were not flushed: {0}")]
    NotFlushed(Box<Self>),
    #[error("the repair time was not recorded: {0}")]
    NotRecorded(#[from] Group0Error),
    #[error("a replica has sent an invalid response: {0}")]
    BadResponse(&'static str),
    #[error("a replica has sent an invalid mutation: {0}")]
    BadMutation(#[from] DecodeError),
    #[error("no other replica is intact; restore the rows from a backup")]
    NoIntactReplica,
    #[error("the possibly incomplete ranges were not saved: {0}")]
    NotSaved(#[from] FileError),
    #[error("it was aborted")]
    Aborted,
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Offload(#[from] OffloadError),
    #[error(transparent)]
    Injected(#[from] Injected),
}

impl RepairError {
    /// Whether it passes by itself.
    pub(crate) const fn is_transient(&self) -> bool {
        matches!(
            self,
            Self::InTransition(_)
                | Self::Offload(OffloadError::Overloaded { .. })
                | Self::Node {
                    error: NodeError::Busy | NodeError::SessionClosed | NodeError::TabletChanged,
                    ..
                }
        )
    }

    /// The node that is its cause.
    pub(crate) fn host(&self) -> Option<HostId> {
        match self {
            Self::Node { host, .. } => Some(*host),
            Self::NotFlushed(cause) => cause.host(),
            _ => None,
        }
    }
}

/// Encodes the response to a step that has succeeded.
pub(crate) fn respond(value: impl Serialize) -> Vec<u8> {
    node_rpc::body::to_bytes(&Ok::<_, NodeError>(value))
}
