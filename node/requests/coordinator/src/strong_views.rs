//! Keeps the materialized views and unique indexes of strongly consistent tables exact.
//!
//! ```text
//! lock and read base rows ─► derive ─► lock view partitions, and read those of claimed values ─► commit all
//! ```
//!
//! # Invariants
//! * A view row changes only in a transaction that holds the lock of its base row.
//! * A transaction waits for no base partition once it has locked one of a view, so there is no deadlock.
//!
//! `docs/internals/views.md` has the whole design.

mod changes;
mod lookups;
mod replay;
mod rewrite;
mod writer;

pub(crate) use rewrite::{Rewrite, Rewriter};
pub(crate) use writer::StrongViewWriter;
