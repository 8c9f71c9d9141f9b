//! What a node knows of each space: whether it is dead, when its tombstones may go, its options, tablets and repair marks.
//!
//! ```text
//!  rules      grace of each table, dead ranges ─┐
//!                                               ├─► PurgePolicy ─► flushes, tombstone GC, compaction filter
//!  watermark  what a log can still bring back ──┘
//! ```

pub(crate) mod deadlines;
pub(crate) mod partition_times;
pub(crate) mod range_options;
pub(crate) mod repair_marks;
pub(crate) mod rules;
pub(crate) mod tablets;
pub mod watermark;
