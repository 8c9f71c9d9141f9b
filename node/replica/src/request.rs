//! A coordinator's requests to a replica, and the responses: the same values, whatever carries them.

use std::sync::Arc;

use cql_mutation::{Mutation, ReadCommand, ReadResult, ReplicaRows};
use cql_schema::Table;
use cql_types::{Uuid, WriteTime};

use crate::error::{ApplyError, FetchError};

/// A request to a replica.
#[derive(Debug)]
pub enum ReplicaRequest {
    /// Apply mutations, whole. Completes when they are durable.
    Write(Write),
    /// Read a page at most. Completes when what was read is durable.
    Read(Box<Read>),
    /// The same, if it takes a few look-ups.
    ReadNow(Box<Read>),
    /// Read what is there, dead or alive, to compare it with what other nodes have. Completes as a read.
    ReadMutations(Box<Read>),
}

/// Mutations of partitions that one shard owns.
#[derive(Debug)]
pub struct Write {
    /// They become visible in one poll.
    pub mutations: Vec<Mutation>,
    /// Where they come from.
    pub origin: Origin,
}

/// What a replica must know of the past of a write.
#[derive(Debug, Clone, Copy)]
pub struct Origin {
    /// The write time, if this node assigned it.
    pub assigned: Option<WriteTime>,
    /// Checked in the poll that applies it.
    pub fencing_token: FencingToken,
}

/// Why a write may be applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FencingToken {
    /// It does not leave its node, and its client still waits: it may as well come after whatever has happened since.
    Local,
    /// The same, but it was planned in the state of this time, and is rejected by a later table with the same id.
    Planned(WriteTime),
    /// Its coordinator knew this much of the cluster.
    Fenced(Fence),
    /// It belongs to a request of the cluster, and is rejected unless this session of it is open.
    Session(Uuid),
}

/// What a coordinator knew when it began a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fence {
    /// The version of the topology by which it found the replicas; rejected once the fence of the cluster is above it.
    pub version: i64,
    /// The last truncation of its tables; rejected after a later one. `None` while some node is too old to read this.
    pub truncation: Option<WriteTime>,
}

impl From<Fence> for Origin {
    /// Of a write whose times were not assigned just now by this node.
    fn from(fence: Fence) -> Self {
        Self {
            assigned: None,
            fencing_token: FencingToken::Fenced(fence),
        }
    }
}

impl Origin {
    /// Of a client's write that does not leave its node, and was planned in the state of that time.
    #[must_use]
    pub const fn planned(assigned: Option<WriteTime>, state: WriteTime) -> Self {
        Self {
            assigned,
            fencing_token: FencingToken::Planned(state),
        }
    }

    /// Of a write that does not leave its node.
    #[must_use]
    pub const fn local(assigned: Option<WriteTime>) -> Self {
        Self {
            assigned,
            fencing_token: FencingToken::Local,
        }
    }
}

/// A read of partitions that one shard owns.
#[derive(Debug)]
pub struct Read {
    /// The table, in the schema that the command was bound with.
    pub table: Arc<Table>,
    /// What to read.
    pub command: ReadCommand,
    /// The moves of the tablets by which the shard was found.
    pub moves: u64,
}

/// The response of a replica.
#[derive(Debug)]
pub enum ReplicaResponse {
    /// To a write.
    Written(Result<(), ApplyError>),
    /// To a read.
    Rows(Result<ReadResult, FetchError>),
    /// To a read that compares.
    Mutations(Result<ReplicaRows, FetchError>),
    /// To a read that is done at once or not at all; it comes back for those who go on with it.
    Now(Box<Read>, Result<Option<ReadResult>, FetchError>),
}

impl ReplicaResponse {
    /// The response to a write.
    #[expect(clippy::missing_errors_doc, reason = "it only unwraps the response")]
    pub fn written(self) -> Result<(), ApplyError> {
        match self {
            Self::Written(written) => written,
            Self::Rows(_) | Self::Mutations(_) | Self::Now(..) => {
                unreachable!("received a read response to a write")
            }
        }
    }

    /// The response to a read that waits as long as it takes.
    #[expect(clippy::missing_errors_doc, reason = "it only unwraps the response")]
    pub fn rows(self) -> Result<ReadResult, FetchError> {
        match self {
            Self::Rows(rows) => rows,
            Self::Written(_) | Self::Mutations(_) | Self::Now(..) => {
                unreachable!("the response does not match the read")
            }
        }
    }

    /// The response to a read that compares.
    #[expect(clippy::missing_errors_doc, reason = "it only unwraps the response")]
    pub fn mutations(self) -> Result<ReplicaRows, FetchError> {
        match self {
            Self::Mutations(rows) => rows,
            Self::Written(_) | Self::Rows(_) | Self::Now(..) => {
                unreachable!("the response does not match the read")
            }
        }
    }

    /// The response to a read that is done at once or not at all.
    pub fn read_now(self) -> (Box<Read>, Result<Option<ReadResult>, FetchError>) {
        match self {
            Self::Now(read, found) => (read, found),
            Self::Written(_) | Self::Rows(_) | Self::Mutations(_) => {
                unreachable!("the response does not match the read")
            }
        }
    }
}
