//! Gives the disk space of expired data back where ordinary compactions do not get to it.
//!
//! Writers keep a histogram of when stored bytes expire (`statistics/histogram.rs`). While many are about to, the engine minimizes
//! space amplification. If enough of them are purgeable all the same, a major compaction runs (`statistics/reclaimer.rs`). The
//! histogram decides only when: what goes is up to the compaction filter, so a wrong estimate never purges anything early.
//!
//! An engine with table properties needs neither: `estimate` tells it which key ranges are worth a compaction.

pub(crate) mod estimate;
pub(crate) mod headroom;
