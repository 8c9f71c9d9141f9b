//! The components that execute the [paths](crate::ReadPath) of reads beyond a single shard.
//!
//! ```text
//!  one row from one or two replicas ─► in_flight ─ slow or different ─► short_row
//!  any other row on other nodes ─► short_row ─► digest, as below
//!  a page ─► paged ─ a part on this node ─► its shard
//!                  └ a part on several ─► digest ─ equal ─► rows
//!                                                └ mismatch ─► read_repair, or indexed
//! ```
//!
//! `executor` chooses the replicas of a part, and waits for enough of them. `global_index` reads the entries of an
//! index and then its base rows that way. `nearest` does the same for the candidates of a vector search.
//!
//! # Cost
//! A read whose replicas agree takes one round of calls, and the rows cross the network once at most.

pub(crate) mod batchlog_v1;
mod digest;
mod dropped_index;
mod executor;
pub(crate) mod fragments;
mod global_index;
mod in_flight;
mod indexed;
mod late_scan;
mod nearest;
mod outcome;
mod page_reader;
mod paged;
mod read_repair;
mod replica_choices;
mod row_in_flight;
mod sent;
mod short_row;
mod speculation;

pub(crate) use dropped_index::DroppedIndexGuard;
pub(crate) use executor::ReplicatedReader;
pub(crate) use global_index::IndexLookup;
pub(crate) use in_flight::InFlightReads;
pub use outcome::{DirectOutcome, PendingRead, ReadCompletion, ReadOutcome};
pub(crate) use paged::{PagedRead, PagedReader, RowSource};
pub(crate) use read_repair::REPAIR_BYTES;
pub(crate) use speculation::Speculation;
