//! A storage engine with compaction groups, a merge operator and one file for each flush.
//!
//! ```text
//!   ingest, compaction ──► output ──► table        new files of SSTables
//!                      ──► state::install ──► change ──► version, manifest
//!   transfer ──► output, replacement               ranges that move or are saved as stored blocks
//!   snapshot ──► point_read, scan ──► version ──► table, cache
//! ```
//!
//! A `version` lists compaction groups, their sorted runs and the SSTables of those. It and the
//! `strategy` never touch the disk, and all else reaches it through a [`FileSystem`].

mod block;
mod cache;
mod change;
mod checkpoint;
mod compaction;
mod data_files;
mod engine;
mod factory;
mod file_names;
mod file_system;
mod hooks;
mod ingest;
mod key_range;
mod manifest;
mod newer_sstables;
mod number_hasher;
mod open;
mod output;
mod point_read;
mod prefetched;
mod real_files;
mod replacement;
mod salvage;
mod scan;
mod sizes;
mod snapshot;
mod state;
mod strategy;
mod table;
mod transfer;
mod verify;
mod version;
mod view;

pub use factory::SstableFactory;
pub use file_system::{FileSystem, ReadFile, WriteFile};
#[doc(hidden)]
pub use manifest::fuzz as fuzz_manifest;
pub use real_files::RealFileSystem;
pub use sizes::Sizes;
pub use table::fuzz_table;
#[doc(hidden)]
pub use transfer::fuzz_chunk;
