//! Errors of a single shard.

use cql_mutation::Mutation;
use cql_types::TableId;
use node_storage::{LogError, StorageError, WriteError};
use thiserror::Error;

/// Why a shard did not apply a write, or may not have.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ApplyError {
    /// The table was dropped.
    #[error("unconfigured table (id {0})")]
    NoTable(TableId),
    /// A tablet has moved since the write was routed. These are the mutations, to be sent to the new owner.
    #[error("the partition has moved to another shard; try again")]
    Moved(Vec<Mutation>),
    /// Its fencing token is stale: a table was truncated, or the fence was raised, after the write had begun.
    #[error("the table was truncated or the topology changed during the write")]
    Stale,
    /// Storage rejected it; [`ApplyError::is_unknown`] says whether it may have been applied.
    #[error(transparent)]
    Storage(#[from] WriteError),
    /// The commit log failed after it was applied in memory: it may or may not survive a restart.
    #[error(transparent)]
    Log(LogError),
}

impl ApplyError {
    /// Whether the write may have been applied.
    #[must_use]
    pub fn is_unknown(&self) -> bool {
        match self {
            Self::Storage(error) => error.is_unknown(),
            Self::Log(_) => true,
            Self::NoTable(_) | Self::Moved(_) | Self::Stale => false,
        }
    }
}

/// Why a shard did not serve a read.
#[derive(Debug, Error)]
pub enum FetchError {
    /// The table was dropped.
    #[error("unconfigured table (id {0})")]
    NoTable(TableId),
    /// Tablets have moved since the read was routed; route it again.
    #[error("the partitions have moved to another shard; try again")]
    Moved,
    /// Storage could not read.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The commit log failed, so what was read may not survive a crash.
    #[error(transparent)]
    Log(LogError),
    /// The read was sent to another shard, which did not respond.
    #[error(transparent)]
    NoResponse(NoResponse),
}

/// Why another shard did not respond.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum NoResponse {
    /// The request did not reach the shard in time.
    #[error("the request queue of the shard that owns the partition is full")]
    NotSent,
    /// The shard had the request and did not respond in time.
    #[error("timed out waiting for the shard that owns the partition")]
    TimedOut,
    /// The shard is stopping, and never had the request.
    #[error("the node is shutting down")]
    Stopping,
    /// The shard had the request and dropped it: it is stopping, or the request panicked.
    #[error("the shard that owns the partition dropped the request")]
    Dropped,
}

impl NoResponse {
    /// Whether the replica may have executed the request.
    #[must_use]
    pub const fn is_unknown(self) -> bool {
        match self {
            Self::TimedOut | Self::Dropped => true,
            Self::NotSent | Self::Stopping => false,
        }
    }
}
