//! What a read returns at once: its rows, or a way to wait for them.

use std::pin::Pin;

use cql_mutation::{ReadResult, WrittenRows};
use node_replica::{Completion, LogPosition, ReadError, ReadPage, RequestId};

/// A read in flight.
pub type PendingRead = Pin<Box<dyn Future<Output = Result<ReadPage, ReadError>>>>;

/// Receives the next outcome of a read that waits for other nodes.
pub type ReadCompletion = Completion<Result<ReadOutcome, ReadError>>;

/// The outcome of a read.
pub enum ReadOutcome {
    /// Served by this shard; the response may be sent when this position of the shard's log is durable.
    Local(ReadResult, LogPosition),
    /// Sent to the one shard that owns everything; its response is for `Coordinator::on_shard_read`.
    OtherShard(RequestId),
    /// Sent to other nodes; the coordinator posts the next outcome by the deadline of the read.
    InFlight(ReadCompletion),
    /// In flight.
    Pending(PendingRead),
}

/// The outcome of a read that was given a sink for its rows.
pub enum DirectOutcome {
    /// The sink has the page, which may be sent when this position of the shard's log is durable.
    Written(WrittenRows, LogPosition),
    /// The read has taken another path. What the sink has taken must be dropped.
    Other(ReadOutcome),
}
