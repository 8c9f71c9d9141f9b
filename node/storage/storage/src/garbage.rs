//! Removes dead data: tombstones, what has expired, and whole ranges of tokens. The rules for when it may go are in `spaces`.
//!
//! | where | what it removes |
//! |---|---|
//! | `compaction_filter` | dead ranges, and tombstones and expired cells inside rows, while the engine compacts |
//! | `sstable_hooks` | whole SSTables that have expired |
//! | `tombstone_gc` | range and partition tombstones and dead large rows, as a job of the flush workers |
//! | `expiry` | nothing itself: it estimates whether a compaction is worth its cost |
//! | `stretch` | nothing itself: it finds the tombstones that slow a read down, and that a merge can purge |
//! | `deadline` | nothing itself: it says what has to be merged, however little that frees |
//!
//! Where rows are stored as operands, `row_purger` also asks what other SSTables have for a key.

pub(crate) mod compaction_filter;
pub(crate) mod context;
pub(crate) mod deadline;
pub(crate) mod expiry;
mod row_purger;
mod sstable_hooks;
pub(crate) mod stretch;
pub(crate) mod tombstone_gc;
