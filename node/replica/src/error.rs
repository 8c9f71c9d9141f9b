//! Why a replica did not do what it was asked.

use std::fmt;

use cql_mutation::Mutation;
use cql_types::TableId;
use node_storage::{LogError, StorageError, WriteError};

/// Why a write was not applied, or may not have been.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ApplyError {
    /// The table is gone.
    NoTable(TableId),
    /// This shard does not hold all of the partitions: a tablet has moved since it was asked. These are the mutations, to be
    /// sent to where it is now.
    Moved(Vec<Mutation>),
    /// Its permit is over: a table was truncated, or the fence was raised, after the write had begun.
    Stale,
    /// Storage refused it; [`ApplyError::is_unknown`] says whether it may have been applied.
    Storage(WriteError),
    /// The log failed after it was applied in memory: it may be there after a restart, and may not.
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

impl fmt::Display for ApplyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoTable(table) => write!(f, "unconfigured table (id {})", table.0),
            Self::Stale => {
                f.write_str("its table was truncated or the topology has changed meanwhile")
            }
            Self::Moved(_) => f.write_str("the partition has moved to another shard; try again"),
            Self::Storage(error) => error.fmt(f),
            Self::Log(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for ApplyError {}

impl From<WriteError> for ApplyError {
    fn from(error: WriteError) -> Self {
        Self::Storage(error)
    }
}

/// Why a read was not answered.
#[derive(Debug)]
pub enum FetchError {
    /// The table is gone.
    NoTable(TableId),
    /// Tablets have moved since this shard was asked; look up again where the partitions are.
    Moved,
    /// Storage could not read.
    Storage(StorageError),
    /// The log failed, so nobody can say whether what was read will be there after a crash.
    Log(LogError),
    /// Another shard was asked, and there is no answer.
    NoAnswer(NoAnswer),
}

impl fmt::Display for FetchError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoTable(table) => write!(f, "unconfigured table (id {})", table.0),
            Self::Moved => f.write_str("the partitions have moved to another shard; try again"),
            Self::Storage(error) => error.fmt(f),
            Self::Log(error) => error.fmt(f),
            Self::NoAnswer(why) => why.fmt(f),
        }
    }
}

impl std::error::Error for FetchError {}

impl From<StorageError> for FetchError {
    fn from(error: StorageError) -> Self {
        Self::Storage(error)
    }
}

/// Why there is no answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NoAnswer {
    /// The request did not reach the shard in time.
    NotSent,
    /// The shard had the request and did not answer in time.
    Late,
    /// The shard stops, and never had the request.
    Stopping,
    /// The shard had the request and dropped it: it stops, or the request panicked.
    Dropped,
}

impl NoAnswer {
    /// Whether the replica may have done what it was asked.
    #[must_use]
    pub const fn is_unknown(self) -> bool {
        match self {
            Self::Late | Self::Dropped => true,
            Self::NotSent | Self::Stopping => false,
        }
    }
}

impl fmt::Display for NoAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotSent => "the shard that owns the partition has too many requests waiting",
            Self::Late => "the shard that owns the partition did not answer in time",
            Self::Stopping => "the node is shutting down",
            Self::Dropped => "the shard that owns the partition gave no answer",
        })
    }
}

impl std::error::Error for NoAnswer {}
