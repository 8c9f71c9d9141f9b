//! Finds large partitions, rows, cells and collections.
//!
//! ```text
//! flush, stream, compaction ─► detector ─► candidates ─► tracker ◄─► measurement: one scan of one partition
//! ```
//!
//! A writer sees only a slice of a partition, so it merely names candidates. Every record comes from a scan of the whole
//! partition, which is repeated when it has changed.

pub(crate) mod detector;
pub(crate) mod measurement;
pub(crate) mod record;
pub(crate) mod tracker;
