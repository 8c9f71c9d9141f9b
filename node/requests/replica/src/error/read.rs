//! Why a read failed.

use std::time::Duration;

use cql_mutation::PageLimit;
use cql_mutation::cdc::{ExpandError, PositionError};
use cql_schema::Table;
use cql_types::{Consistency, HostId};
use node_rpc::{CallError, RequestTooLarge, ResponseTooLarge};
use node_storage::StorageError;
use system_tables::TableError;
use thiserror::Error;

use super::message::{MessageError, ReplicaBehind};
use super::quorum::{ResponseCounts, Unavailable};
use super::shard::{FetchError, NoResponse};
use super::write::{WriteCause, WriteError};

/// Why a read failed; reads change nothing, so a retry is always safe.
#[derive(Debug, Error)]
pub enum ReadError {
    /// Too few replicas are alive.
    #[error(transparent)]
    Unavailable(Unavailable),
    /// The read is invalid as it is.
    #[error(transparent)]
    Rejected(ReadCause),
    /// The reads in flight use all read memory; the client should retry later.
    #[error(transparent)]
    Overloaded(ReadCause),
    /// No response in time.
    #[error(transparent)]
    Timeout(ReadCause),
    /// The replica could not read.
    #[error(transparent)]
    Failed(ReadCause),
    /// Fewer replicas than the level requires have responded.
    #[error("{responses}; {cause}")]
    TooFewResponses {
        /// How the replicas responded.
        responses: ResponseCounts,
        /// Whether one of them has sent rows, and not a digest.
        has_rows: bool,
        /// The last of their errors.
        cause: Box<ReadCause>,
    },
    /// A row exceeds the limit of the response. The coordinator retries with a larger permit, if it can get one.
    #[error("a row exceeds the size limit of the response")]
    RowOutgrowsPage,
    /// The page scanned so many tombstones, which is above its limit.
    #[error(
        "the read scanned {0} tombstones, more than tombstone_failure_threshold allows; \
         read a smaller range, delete whole ranges and partitions instead of rows and cells, \
         or, for a queue, let the table's tombstone_gc purge them sooner; see docs/operations/large-data.md#queues"
    )]
    Tombstones(u64),
}

/// What happened to a read. Large payloads are boxed, since every read returns a `Result` with this in it.
#[derive(Debug, Error)]
pub enum ReadCause {
    /// The table with this name was dropped.
    #[error("unconfigured table {0}")]
    NoTable(Box<str>),
    /// `MUTATION_FRAGMENTS` of a table that no shard stores.
    #[error(
        "this table is virtual or served from memory, so it has no mutation fragments; select from the table itself"
    )]
    NoFragments,
    /// A read of `MUTATION_FRAGMENTS` cannot continue.
    #[error(
        "the paging state belongs to another statement, or to a partition that this node does not store; fetch all pages from one node"
    )]
    FragmentPagingState,
    /// A feed cannot go on without a gap.
    #[error(transparent)]
    FeedPosition(PositionError),
    /// A change record cannot be shown.
    #[error(transparent)]
    ChangeRecord(Box<ExpandError>),
    /// The level is for writes.
    #[error("{0} ConsistencyLevel is only supported for writes")]
    WriteOnlyConsistency(Consistency),
    /// A node of an older release would not understand the filter.
    #[error("this kind of filter is not supported by all nodes; upgrade them first")]
    UnsupportedFilter,
    /// A row exceeds so many bytes, the most that any response holds.
    #[error(
        "a row has more than {0} bytes in the selected columns, which is the limit for one row in a response; \
         select fewer columns, or single elements, such as m['key']"
    )]
    RowTooLarge(u64),
    /// The rows of a vector search exceed so many bytes.
    #[error(
        "the rows of a vector search come in one page, and these exceed {0} bytes; lower the LIMIT, or select fewer columns"
    )]
    SearchTooLarge(u64),
    /// The response of a replica exceeds this node's message size limit.
    #[error(
        "node {0} cannot send {1}; select fewer columns, or single elements, such as m['key'], or give this node more `memory`"
    )]
    ResponseTooLarge(HostId, ResponseTooLarge),
    /// The request exceeds the replica's message size limit.
    #[error(
        "the read is too large for node {0}: {1}; use fewer or shorter values, or give that node more `memory`"
    )]
    RequestTooLarge(HostId, RequestTooLarge),
    /// The read memory of the shard, so many bytes, is in use.
    #[error(
        "other reads held this connection's part of the shard's {0} bytes of read memory, or the slots for oversized responses, until the timeout; try again later, with fewer reads in flight or smaller pages"
    )]
    MemoryExhausted(u64),
    /// The page was not complete within this time.
    #[error("the read timed out after {} ms", .0.as_millis())]
    Deadline(Duration),
    /// The owning shard did not serve it.
    #[error(transparent)]
    Fetch(Box<FetchError>),
    /// A system table cannot be read.
    #[error(transparent)]
    SystemTable(TableError),
    /// The implementation of a virtual table failed.
    #[error(transparent)]
    VirtualTable(Box<dyn std::error::Error + Send + Sync>),
    /// The request of another node cannot be decoded.
    #[error(transparent)]
    Malformed(MessageError),
    /// The replica has an older cluster state.
    #[error(transparent)]
    Behind(ReplicaBehind),
    /// The call to a replica failed.
    #[error("node {0}: {1}")]
    Call(HostId, Box<CallError>),
    /// The response of a replica cannot be decoded.
    #[error("failed to decode the response of node {0}: {1}")]
    BadResponse(HostId, Box<MessageError>),
    /// The error text in the response of another node.
    #[error("{0}")]
    Remote(Box<str>),
    /// Another node responded with no bytes.
    #[error("received an empty response from another node")]
    EmptyResponse,
    /// No replica failed, but too few responded.
    #[error("the others timed out")]
    ReplicasTimedOut,
    /// The read was routed by an older topology than its replica has.
    #[error("the tablet has moved, and this node has not learnt where to in time; try again")]
    StaleTopology,
    /// The error of one replica.
    #[error(transparent)]
    Replica(Box<ReadError>),
    /// A replica did not apply the mutations of a read repair.
    #[error("failed to repair node {0}: {1}")]
    RepairFailed(HostId, Box<WriteError>),
    /// The rows of a conditional statement exceed so many bytes.
    #[error(
        "the rows that the conditions read exceed {0} bytes or the tombstone limit; test fewer rows or smaller columns"
    )]
    ConditionTooLarge(u64),
    /// A SERIAL read could not finish the transactions in progress.
    #[error(transparent)]
    Paxos(Box<WriteCause>),
    /// No replica of a strongly consistent tablet has passed a read barrier.
    #[error(
        "the Raft group of the tablet has no reachable leader; try again later, or read at ONE, which may be stale"
    )]
    NoLeader,
    /// Its Raft group has refused the read barrier.
    #[error(transparent)]
    Raft(Box<WriteError>),
    /// The read repair did not end in time.
    #[error("the replicas differ, and read repair timed out")]
    RepairTimedOut,
}

impl From<PositionError> for ReadError {
    fn from(error: PositionError) -> Self {
        Self::Rejected(ReadCause::FeedPosition(error))
    }
}

impl From<ExpandError> for ReadError {
    fn from(error: ExpandError) -> Self {
        let kind = match error {
            ExpandError::NewerSchema => Self::Timeout,
            ExpandError::Damaged(_) => Self::Failed,
        };
        kind(ReadCause::ChangeRecord(Box::new(error)))
    }
}

impl From<FetchError> for ReadCause {
    fn from(error: FetchError) -> Self {
        Self::Fetch(Box::new(error))
    }
}

impl From<NoResponse> for ReadError {
    fn from(error: NoResponse) -> Self {
        Self::from_fetch(FetchError::NoResponse(error), &PageLimit::NONE)
    }
}

impl ReadError {
    /// The read must be routed again, by a newer topology.
    #[must_use]
    pub const fn stale() -> Self {
        Self::Timeout(ReadCause::StaleTopology)
    }

    /// Whether it is [`ReadError::stale`].
    #[must_use]
    pub const fn is_stale(&self) -> bool {
        matches!(self, Self::Timeout(ReadCause::StaleTopology))
    }

    /// The table was dropped.
    #[must_use]
    #[cold]
    pub fn no_table(table: &Table) -> Self {
        Self::Rejected(ReadCause::NoTable(Box::from(&*table.name)))
    }

    /// The error of a shard that was asked for a page with these limits.
    #[must_use]
    #[cold]
    pub fn from_fetch(error: FetchError, page: &PageLimit) -> Self {
        match error {
            FetchError::NoTable(_) => Self::Rejected(error.into()),
            FetchError::Storage(StorageError::RowOutgrowsPage) => {
                Self::Rejected(ReadCause::RowTooLarge(page.row_bytes))
            }
            FetchError::NoResponse(NoResponse::NotSent | NoResponse::TimedOut) => {
                Self::Timeout(error.into())
            }
            FetchError::Storage(_)
            | FetchError::Log(_)
            | FetchError::Moved
            | FetchError::NoResponse(NoResponse::Stopping | NoResponse::Dropped) => {
                Self::Failed(error.into())
            }
        }
    }
}
