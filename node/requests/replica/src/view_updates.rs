//! The base replica's part in keeping materialized views and global indexes up to date.
//!
//! ```text
//! write ─► lock ─► read the stored rows ─► derive ─► one frame: the write, and its view updates ─► backlog ─► sender
//!                                                                as rows of this shard's views,
//!                                                                or as a pending view update
//! ```
//!
//! What is done in one poll needs no lock, only that nobody holds it. `docs/internals/views.md` has the whole design.
//!
//! # Invariant
//! No write is acknowledged before it is applied. Only a client's large deletion is stored first and applied later, and its
//! ticket waits for that. A hint, repair or replay is applied before its call returns, and is repeated by its sender otherwise.

mod backlog;
mod deletion_progress;
mod derived;
mod large_deletion;
mod loss;
mod stored;
mod ticket;

pub use backlog::{BaseWrite, PendingUpdate, ViewBacklog, ViewCounters, ViewMutation, ViewWork};
pub(crate) use deletion_progress::{DeletionId, DeletionProgress};
pub(crate) use derived::{AffectedPartition, BaseShard, Derivation, Derived, affected_partitions};
pub(crate) use large_deletion::{deletes_ranges, deletions_within};
pub use loss::{LossCause, PossibleLoss, PossibleLosses};
pub(crate) use stored::{Extent, StoredReader};
pub use ticket::Applied;
