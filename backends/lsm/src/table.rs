//! Point reads and scans of one table file.
//!
//! ```text
//! top-level filter index ─► filter partition
//! top-level block index  ─► index partition ─► data block ─► entry
//! └────────── pinned, within a budget ──────┘  └ block cache ┘
//! ```
//!
//! The tree's own reader looks each partition up in the block cache, parses index entries at every step of its searches, and
//! allocates each key. This one takes about half the time. Partitions beyond the budget are searched in the block cache.

mod block_cache;
mod block_file;
mod block_index;
mod bloom;
mod cache_counters;
mod cursor;
mod data_block;
mod last_blocks;
mod long_starts;
mod pin_budget;
mod reader;
mod reverse_cursor;

pub use block_cache::BlockCache;
pub(crate) use cursor::{Opened, TableCursor};
pub(crate) use data_block::prefetch_restart_points;
pub(crate) use last_blocks::LastBlocks;
pub(crate) use reader::{Lookup, TableReader, check_may_block};
pub(crate) use reverse_cursor::ReverseCursor;
