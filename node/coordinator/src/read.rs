//! The read path. This file has the fast path: a few rows that one shard of this node can serve.
//!
//! ```text
//!  read ─ a few rows on one shard ─► served inline, or by that shard
//!       ├ one row on several nodes ─► short_row ─► digest, as below
//!       └ otherwise ─► paged ─ a part on this node ─► its shard
//!                            └ a part on several ─► digest ─ equal ─► rows
//!                                                          └ mismatch ─► read_repair, or indexed
//! ```
//!
//! `executor` chooses the replicas for the last two, and waits for enough of them. `global_index` reads the entries of an
//! index and then its base rows that way. `nearest` does the same for the candidates of a vector search.
//!
//! # Cost
//! A read whose replicas agree takes one round of calls, and the rows cross the network once at most.

mod batchlog_v1;
mod digest;
mod dropped_index;
mod executor;
pub(crate) mod fragments;
mod global_index;
mod indexed;
mod nearest;
mod outcome;
mod page_reader;
mod paged;
mod read_repair;
mod short_row;
mod speculation;

pub(crate) use dropped_index::DroppedIndexGuard;
pub(crate) use executor::ReplicatedReader;
pub use outcome::{PendingRead, ReadOutcome};
pub(crate) use paged::{PagedReader, check_level};
pub(crate) use read_repair::REPAIR_BYTES;
pub(crate) use speculation::Speculation;
