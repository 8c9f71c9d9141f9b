//! When dead data may go: tombstones, what has expired, and whole ranges of tokens.
//!
//! ```text
//!  rules      grace of each table, dead ranges ─┐
//!                                               ├─► PurgePolicy ─► flushes, tombstone GC, compaction filter
//!  watermark  what a log can still bring back ──┘
//! ```

pub(crate) mod compaction_filter;
pub(crate) mod rules;
pub mod watermark;
