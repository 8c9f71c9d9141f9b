//! The results of fast paths, which either finish at once or change nothing.

use cql_mutation::Mutation;
use node_storage::LogPosition;
use thiserror::Error;

use crate::error::FetchError;

/// Why a request has left a fast path for a general one. Traces print it after "because".
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum Fallback {
    /// A simulation has disabled the fast paths.
    #[error("fast paths are disabled")]
    Disabled,
    /// The request was routed before a tablet moved, or a tablet has not arrived yet.
    #[error("a tablet has moved")]
    TabletMoved,
    /// A block is in neither the block cache nor the page cache.
    #[error("the read would block on the disk")]
    NeedsDisk,
    /// The rows need a memory permit.
    #[error("a row is too long")]
    LongRow,
    /// A slice exceeds the work or the bytes of one poll, or is skipped since similar ones failed.
    #[error("the slice is too long, or similar ones have just fallen back")]
    LongSlice,
    /// The slices that this shard has sent to others have taken all of their memory.
    #[error("too many slices are in flight to other shards")]
    TooManySlices,
    /// The general read reports the error, or tries another replica.
    #[error("the read has failed on this replica")]
    ReadFailed,
    /// The request has to wait for an entry of the queue.
    #[error("the queue of the other shard is full")]
    QueueFull,
    /// The connection is not open yet, or has too many requests in flight.
    #[error("the connection to a replica is not ready")]
    ConnectionNotReady,
    /// The write waits for commit log space, a flush or a tablet that is arriving.
    #[error("the shard cannot admit the write yet")]
    NotAdmitted,
    /// See [`ApplyError::MustWait`](crate::ApplyError::MustWait).
    #[error("the write must wait for its view updates or for a schema change")]
    WriteMustWait,
    /// A conditional or counter update cannot read and write its partition in one poll.
    #[error("the update must wait for its partition or for the disk")]
    UpdateMustWait,
    /// The tablet is moving, or its only replica cannot apply the update in one step.
    #[error("one replica cannot decide it alone")]
    NeedsPaxos,
    /// Replicas are down, moving or avoided, or the table always speculates.
    #[error("other replicas must be read")]
    OtherReplicas,
    /// The row, the digest or the local commit log sync has not come in time.
    #[error("a replica is slow")]
    SlowReplica,
    /// The digest differs, or an error has come in its place.
    #[error("the other replica has not confirmed the row")]
    NotConfirmed,
}

/// Why a point read has returned no rows.
#[derive(Debug)]
pub enum PointError {
    /// The general read can serve it.
    Declined(Fallback),
    /// It has failed.
    Failed(FetchError),
}

/// The outcome of [`Replica::try_apply`](crate::Replica::try_apply).
#[derive(Debug)]
pub enum ApplyOutcome {
    /// The write is visible, and durable when this position of the shard's log is.
    Applied(LogPosition),
    /// Nothing was applied; the mutations are for a caller that can wait, or route them again.
    Declined(Vec<Mutation>, Fallback),
}
