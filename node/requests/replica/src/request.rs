//! A coordinator's requests to a replica, and the responses: the same values, whatever carries them.

use std::sync::Arc;

use cql_mutation::{Mutation, ReadCommand, ReadResult, ReplicaRows};
use cql_schema::Table;
use cql_types::{ShardId, Token};
use node_env::Deadline;
use node_storage::ReadOutput;

use crate::error::{ApplyError, FetchError, WriteError};
use crate::fallback::{Fallback, PointError};
use crate::fencing::Origin;
use crate::read_memory::ReadPermit;
use crate::update::{Update, Updated};

/// A request to a replica.
#[derive(Debug)]
pub enum ReplicaRequest {
    /// Apply mutations, whole. Completes when they are durable.
    Write(Write),
    /// Read a page at most, or search for vectors, until the deadline. Completes when what was read is durable.
    Read(Box<Read>, Deadline),
    /// A read, if it takes a few look-ups or is a short slice.
    ReadNow(Box<PointRead>),
    /// Read what is there, dead or alive, to compare it with what other nodes have. Completes as a read.
    ReadMutations(Box<Read>, Deadline),
    /// Read and write one partition under its lock, unless the deadline passes first. Completes when both are durable.
    Update(Arc<Update>, Deadline),
}

/// Mutations of partitions that one shard owns.
#[derive(Debug)]
pub struct Write {
    /// They become visible in one poll.
    pub mutations: Vec<Mutation>,
    /// Where they come from.
    pub origin: Origin,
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

/// A read of a few single rows or of a short slice, with the route that was planned for it.
#[derive(Debug)]
pub struct PointRead {
    /// What to read.
    pub read: Read,
    /// The shard that owns the rows.
    pub shard: ShardId,
    /// The token of the first partition.
    pub token: Token,
    /// The memory for a result that may wait for a client. The owner extends it to the result, and
    /// it comes back with that. A caller without one must drop a long result at once.
    pub permit: Option<ReadPermit>,
}

impl PointRead {
    /// Extends the permit to what was found, or leaves that to the general read, which can wait.
    #[inline]
    pub(crate) fn reserve_for(
        &mut self,
        found: Result<ReadOutput, PointError>,
    ) -> Result<ReadOutput, PointError> {
        if let (Some(permit), Ok(output)) = (&mut self.permit, &found)
            && !permit.try_cover(output.result.byte_count() as u64)
        {
            return Err(PointError::Declined(Fallback::LongRow));
        }
        found
    }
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
    Now(Box<PointRead>, Result<ReadResult, PointError>),
    /// To an update; `None` if its tablet has moved and nothing was done.
    Updated(Box<Result<Option<Updated>, WriteError>>),
}

impl ReplicaResponse {
    /// The response to a write.
    #[expect(clippy::missing_errors_doc, reason = "it only unwraps the response")]
    pub fn written(self) -> Result<(), ApplyError> {
        match self {
            Self::Written(written) => written,
            Self::Rows(_) | Self::Mutations(_) | Self::Now(..) | Self::Updated(_) => {
                unreachable!("received a read response to a write")
            }
        }
    }

    /// The response to a read that waits as long as it takes.
    #[expect(clippy::missing_errors_doc, reason = "it only unwraps the response")]
    pub fn rows(self) -> Result<ReadResult, FetchError> {
        match self {
            Self::Rows(rows) => rows,
            Self::Written(_) | Self::Mutations(_) | Self::Now(..) | Self::Updated(_) => {
                unreachable!("the response does not match the read")
            }
        }
    }

    /// The response to a read that compares.
    #[expect(clippy::missing_errors_doc, reason = "it only unwraps the response")]
    pub fn mutations(self) -> Result<ReplicaRows, FetchError> {
        match self {
            Self::Mutations(rows) => rows,
            Self::Written(_) | Self::Rows(_) | Self::Now(..) | Self::Updated(_) => {
                unreachable!("the response does not match the read")
            }
        }
    }

    /// The response to a read that is done at once or not at all.
    pub fn read_now(self) -> (Box<PointRead>, Result<ReadResult, PointError>) {
        match self {
            Self::Now(read, found) => (read, found),
            Self::Written(_) | Self::Rows(_) | Self::Mutations(_) | Self::Updated(_) => {
                unreachable!("the response does not match the read")
            }
        }
    }
}
