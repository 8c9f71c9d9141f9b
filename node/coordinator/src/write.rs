//! The write path. This file has the fast path: mutations that one shard owns, of tables without remote replicas.
//!
//! ```text
//!  mutations ─ one shard owns them ─► applied inline as one frame, or sent to that shard
//!            ├ strongly consistent tables ─► strong ─► their Raft leaders
//!            ├ a logged batch over several shards ─► batchlog ─┐
//!            └ otherwise ─► replicated ◄───────────────────────┘
//!                              ├ no remote replicas ─► the shards of this node
//!                              └ all replicas ─► in_flight ─► response_handler ─► response; hints for those that miss it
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
pub use outcome::WriteOutcome;
pub(crate) use partitions::{CONCURRENCY, write_each};
pub use replicated::PendingWrite;
pub(crate) use replicated::{ReplicatedWriter, WriteTargets};
pub(crate) use response_handler::{Derived, HintPolicy, ReplicaGroup};
