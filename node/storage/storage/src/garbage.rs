//! When dead data may go: tombstones, what has expired, and whole ranges of tokens.
//!
//! ```text
//!  rules      grace of each table, dead ranges ─┐
//!                                               ├─► PurgePolicy ─► flushes, tombstone GC, compaction filter
//!  watermark  what a log can still bring back ──┘
//! ```
//!
//! Where rows are stored as operands, `row_purger` also asks what other SSTables have for a key.

pub(crate) mod compaction_filter;
pub(crate) mod context;
mod row_purger;
pub(crate) mod rules;
pub mod watermark;
