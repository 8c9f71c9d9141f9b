//! Gives the disk space of expired data back where ordinary compactions do not get to it.
//!
//! Writers keep a histogram of when stored bytes expire. While many are about to, the engine minimizes space amplification.
//! If enough of them are purgeable all the same, a major compaction runs. The histogram decides only when: what goes is up to the
//! compaction filter, so a wrong estimate never purges anything early.
//!
//! An engine with table properties needs neither: `garbage` tells it which key ranges are worth a compaction.

pub(crate) mod garbage;
pub(crate) mod headroom;
pub(crate) mod histogram;
pub(crate) mod reclaimer;
