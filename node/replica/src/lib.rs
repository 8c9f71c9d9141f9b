//! Replica operations: apply, read, truncate, on the shard that owns the data.
//!
//! ```text
//! another node ─► a coordinator on this node, then one of:
//! coordinator on this shard ──── direct call ───────────────────────┐
//! coordinator on another shard ─ Siblings ─ ReplicaRequest, a slot ─┴─► Replica ─► node-storage
//! ```
//!
//! One vocabulary for both carriers: the owner of a mutation does the same with it wherever it came from.
//! A request brings the schema that it was bound with; where its data lives is looked up in the owner's own, newest
//! state, so that a write never lands in a space that was given up.
//!
//! # Cost of a request of another shard
//! A place in a queue there and one in a queue back, a turn on each side that many requests share; no task, and no
//! allocation but the box of a read.

mod error;
mod holding;
mod replica;
mod request;
mod shards;
mod siblings;
mod view;

pub use error::{ApplyError, FetchError, NoAnswer};
pub use node_storage::watermark::{AllPinned, WatermarkPin};
pub use node_storage::{
    LogError, LogPosition, StorageError, WriteBatch, WriteError as StorageWriteError,
};
pub use replica::{HAND_OVER_POINTS, Replica};
pub use request::{Fence, Origin, Permit, Read, ReplicaAnswer, ReplicaRequest, Write};
pub use shards::{AnswerQueue, HandedOver, RequestQueue, ShardHandle, ShardInbox, ShardSizes};
pub use siblings::{Answer, Letter, Mailbox, Siblings, Ticket};
pub use view::{Route, ShardView};
