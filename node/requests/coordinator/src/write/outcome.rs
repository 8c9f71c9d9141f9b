//! What became of a write in the poll that began it.

use std::pin::Pin;

use node_replica::{Completion, LogPosition, RequestId, WriteError};

use super::not_isolated::NotIsolated;

/// A write in flight.
pub type PendingWrite = Pin<Box<dyn Future<Output = Result<(), WriteError>>>>;

/// A write in flight that should be isolated. It ends with the warning for its client if it was not.
pub type PendingStrongWrite =
    Pin<Box<dyn Future<Output = Result<Option<NotIsolated>, WriteError>>>>;

/// Receives the next outcome of a write that waits for other nodes.
pub type WriteCompletion = Completion<Result<WriteOutcome, WriteError>>;

/// The outcome of a write.
pub enum WriteOutcome {
    /// Applied on this shard; it survives a crash when this position of the shard's log is durable.
    Local(LogPosition),
    /// Sent to the one shard that owns everything; its response is for [`Coordinator::on_shard_write`](crate::Coordinator::on_shard_write).
    OtherShard(RequestId),
    /// Sent to other nodes; the coordinator posts the next outcome by the deadline of the write.
    InFlight(WriteCompletion),
    /// In flight; durable when the future ends.
    Pending(PendingWrite),
    /// The same, of a statement or logged batch for several strongly consistent partitions.
    PendingStrong(PendingStrongWrite),
}
