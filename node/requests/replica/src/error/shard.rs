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
    /// Its view updates cannot be made in this poll, or its columns are not known yet. These are the mutations, for a caller that can wait.
    #[error("the write must wait for its view updates; try again")]
    MustWait(Vec<Mutation>),
    /// It has a column or a field of a user type from a schema change that this node has not applied.
    #[error(
        "a replica has not applied the schema change that adds a column or field of the write; try again, and check \
         `nodetool describecluster` if that does not help"
    )]
    UnknownColumn,
    /// Too many view updates are pending on the shard, or too many writes wait for the partition.
    #[error(
        "View update backlog is too high on node containing the base replica; nothing was written, try again later"
    )]
    ViewBacklogFull,
    /// The write and its view updates do not fit into one frame.
    #[error(
        "the rows that the write changes are too large for their view updates; write less at a time, or raise commitlog_segment_size_in_mb"
    )]
    ViewUpdatesTooLarge,
    /// The base rows cannot be read, for the reason that storage gives.
    #[error("cannot read the rows that the write changes for their view updates: {0}")]
    ViewRead(Box<str>),
    /// It is applied, and its view updates are still pending.
    #[error("its view updates have not reached enough replicas yet")]
    ViewsPending,
    /// It is stored, and its deletions are still being applied piece by piece.
    #[error("it deletes many rows of a table with views, and goes on in the background")]
    DeletionPending,
    /// Only some pieces of its deletions are applied, and it is not stored.
    #[error(
        "it deletes many rows of a table with views, and did not finish in time; the next attempt continues it"
    )]
    DeletionUnfinished,
    /// The standby state of a table has changed since the write was admitted.
    #[error("the standby state of the table has changed")]
    StandbyChanged,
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
            Self::Log(_)
            | Self::ViewsPending
            | Self::DeletionPending
            | Self::DeletionUnfinished => true,
            Self::NoTable(_)
            | Self::Moved(_)
            | Self::MustWait(_)
            | Self::UnknownColumn
            | Self::ViewBacklogFull
            | Self::ViewUpdatesTooLarge
            | Self::ViewRead(_)
            | Self::StandbyChanged
            | Self::Stale => false,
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

impl FetchError {
    /// Whether one row exceeds the limit of the read.
    #[must_use]
    pub const fn is_row_too_large(&self) -> bool {
        matches!(self, Self::Storage(StorageError::RowOutgrowsPage))
    }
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
