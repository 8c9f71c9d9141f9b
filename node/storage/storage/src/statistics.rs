//! What a node knows about its stored data without reading it: what is large, and what expires when.
//!
//! Ingests and compactions report through an `observer`. The `statistics` thread in `workers` acts on the reports, and saves
//! them in a `file`.

pub(crate) mod earliest;
pub(crate) mod erasure;
pub(crate) mod estimate;
pub(crate) mod file;
pub(crate) mod garbage_reads;
pub(crate) mod histogram;
pub(crate) mod large_data;
pub(crate) mod large_rows;
pub(crate) mod observer;
pub(crate) mod reclaimer;
pub(crate) mod row_summary;
pub(crate) mod shared;
mod unpurged;
