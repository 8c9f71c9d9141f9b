//! The components that execute the [paths](crate::WritePath) of writes beyond a single shard.
//!
//! ```text
//!  replicated ─ no remote replicas ─► the shards of this node
//!             └ all replicas ─► in_flight ─► response_handler ─► response; hints for those that miss it
//! ```
//!
//! # Cost
//! A write is encoded once, and each remote replica gets these bytes in a shared message. A client's
//! write of one mutation to replicas that are all up has no future, and allocates only its request.

mod in_flight;
mod late_copies;
mod live_replicas;
mod not_isolated;
mod open_handlers;
mod outcome;
mod partitions;
mod replicated;
mod response_handler;

pub(crate) use in_flight::InFlightWrites;
pub(crate) use late_copies::{copy_late_commit, copy_late_writes};
pub(crate) use live_replicas::LiveReplicaCache;
pub(crate) use not_isolated::NoTransaction;
pub use not_isolated::NotIsolated;
pub use outcome::{PendingStrongWrite, PendingWrite, WriteCompletion, WriteOutcome};
pub(crate) use partitions::{CONCURRENCY, write_each};
pub(crate) use replicated::{ReplicatedWriter, WriteTargets};
pub(crate) use response_handler::{Derived, HintPolicy, Leader, ReplicaGroup};
