//! Table properties: what the node knows of the rows of an SSTable without reading it.
//!
//! ```text
//!  flush, compaction ─► collector ─► bytes in the engine's manifest ─┬─► whether a flush may write an operand
//!                                                                    ├─► where a point read may stop
//!                                                                    ├─► whether a tombstone may go
//!                                                                    └─► what has expired, and what to compact
//! ```
//!
//! Properties that are missing, damaged or of a later version mean the worst to each of their users.

pub(crate) mod collector;
pub(crate) mod format;
#[cfg(test)]
mod tests;
