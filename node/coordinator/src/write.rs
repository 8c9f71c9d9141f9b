//! The components that execute the [paths](crate::WritePath) of writes beyond a single shard.
//!
//! ```text
//!  replicated ─ no remote replicas ─► the shards of this node
//!             └ all replicas ─► in_flight ─► response_handler ─► response; hints for those that miss it
//! ```
//!
//! # Cost
//! A write is encoded once, and takes a call to each remote replica.

mod in_flight;
mod outcome;
mod partitions;
mod replicated;
mod response_handler;

pub(crate) use in_flight::InFlightWrites;
pub use outcome::{WriteCompletion, WriteOutcome};
pub(crate) use partitions::{CONCURRENCY, write_each};
pub use replicated::PendingWrite;
pub(crate) use replicated::{ReplicatedWriter, WriteTargets};
pub(crate) use response_handler::{Derived, HintPolicy, Leader, ReplicaGroup};
