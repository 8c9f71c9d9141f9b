//! The background threads of a node: the flush workers, the compaction pool and the `statistics` thread.
//!
//! The flush workers run the jobs of `flush`, `garbage` and `index_build`, so they stand above all three.

pub(crate) mod compaction;
pub(crate) mod flush;
mod flush_job;
mod flush_loop;
mod garbage;
pub(crate) mod statistics;
