//! What became of a write in the poll that began it.

use node_replica::{LogPosition, RequestId};

use super::replicated::PendingWrite;

/// The outcome of a write.
pub enum WriteOutcome {
    /// Applied on this shard; it survives a crash when this position of the shard's log is durable.
    Local(LogPosition),
    /// Sent to the one shard that owns everything; its response is for [`Coordinator::on_shard_write`](crate::Coordinator::on_shard_write).
    OtherShard(RequestId),
    /// In flight; durable when the future ends.
    Pending(PendingWrite),
}
