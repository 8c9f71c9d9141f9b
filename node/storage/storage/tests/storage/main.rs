//! The storage of simulated nodes, compared with a model that knows nothing of its code.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::cast_possible_truncation,
    reason = "tests"
)]

#[macro_use]
mod engines;

mod backlog;
mod cache_sizing;
mod commitlog_faults;
mod compaction_pool;
mod compression;
mod crash;
mod damage;
mod damage_at_start;
mod directories;
mod encryption;
mod erasure;
mod estimates;
mod expiry;
mod export;
mod file_streams;
mod flush_reads;
mod flush_workers;
mod garbage;
mod golden;
mod index_model;
mod indexed_table;
mod indexes;
mod injected_bugs;
mod key_value_scans;
mod keyring;
mod large_data;
mod large_garbage;
mod large_rows;
mod long_keys;
mod losses;
mod memory;
mod migration;
mod model;
mod old_writes;
mod operands;
mod parallel_replay;
mod purge_model;
mod queues;
mod range_chunks;
mod ranges;
mod read_threads;
mod reads;
mod real_engines;
mod row_cache;
mod skipping;
mod spaces;
mod start;
mod syncs;
mod table_options;
mod tombstone_gc;
mod vectors;
mod verification;
mod world;
