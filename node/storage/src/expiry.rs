//! Gives the disk space of expired data back where ordinary compactions do not get to it.
//!
//! Writers keep a histogram of when stored bytes expire, and a major compaction runs when enough of them are purgeable. The
//! histogram decides only when: what goes is up to the compaction filter, so a wrong estimate never purges anything early.

pub(crate) mod headroom;
pub(crate) mod histogram;
pub(crate) mod reclaimer;
