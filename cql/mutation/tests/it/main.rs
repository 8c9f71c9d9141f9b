//! What this crate promises, tested from outside: the algebra of merging, reads against a naive model,
//! golden bytes of the formats, golden scripts, and bytes that are not ours.
#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::cast_possible_truncation,
    reason = "tests"
)]

mod algebra;
mod borrowed_batches;
mod cdc;
mod collections;
mod conditional;
mod counters;
mod digests;
mod format;
mod generate;
mod large;
mod malformed;
mod model;
mod ordered;
mod reading;
mod replicas;
mod row_mutations;
mod row_reads;
mod scripts;
mod table;
mod views;
