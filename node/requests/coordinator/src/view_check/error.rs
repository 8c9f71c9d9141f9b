//! Why a view check cannot go on.

use cql_mutation::DecodeError;
use node_env::injection::Injected;
use node_replica::{ReadError, WriteError};
use system_tables::TableError;
use thiserror::Error;

/// Why a view check cannot go on.
#[derive(Debug, Error)]
pub enum ViewCheckError {
    /// The view is gone.
    #[error("the view was dropped")]
    Dropped,
    /// The nodes with these addresses are down.
    #[error("a view check needs all replicas, but these are down: {0}")]
    Down(String),
    /// All replicas of a tablet are excluded.
    #[error("a tablet has no replica left")]
    NoReplica,
    /// Its recovery decides which rows a strongly consistent tablet keeps.
    #[error(
        "a strongly consistent tablet has lost its majority; run `messina nodetool recovertablets` first"
    )]
    LostMajority,
    /// The stored definition of the view is damaged.
    #[error(transparent)]
    Definition(#[from] DecodeError),
    /// A replica could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// A repair, or the progress, could not be written.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// The stored progress is damaged.
    #[error(transparent)]
    Table(#[from] TableError),
    /// An injection point has failed.
    #[error(transparent)]
    Injected(#[from] Injected),
}
