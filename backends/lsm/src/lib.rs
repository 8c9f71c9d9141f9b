//! `lsm-tree` behind the storage trait: the engine of releases up to 0.4.
//!
//! We use the tree inside fjall, and not the `fjall` crate around it: our commit log makes its journal needless, its
//! workers compact when they like, and one failed compaction poisons its database until a restart.
//!
//! ```text
//!   ingest ──► bulk ingestion ──► table files, manifest, all synced ─┐
//!   compact ─► levelled compaction, on the caller's thread ──────────┤ publish
//!                                                                    ▼
//!   get, multi_get, scan ─────────────────────────────────────────► View: the tables of one version
//! ```
//!
//! - **Reads never wait** (C16): the tree's own read path takes a lock that an install holds over several syncs. A
//!   view is our own list of its immutable tables, replaced whole after each install; taking a snapshot
//!   is a reference count. Nothing here is ever read through the tree.
//! - **Nonblocking reads** (C33) take a block from the page cache by `RWF_NOWAIT`. They open no file, and never use the
//!   tree's reader.
//! - **Nothing is poisoned** (C14, C15): after a failed install the manifest is checked and rolled back, what was half
//!   written is removed, and the next call tries again.
//! - **Damage costs what it damages**: a table with a damaged block is rewritten without it, so that compactions and
//!   ingests go on; the keys that were in it are noted, and reads of them fail.
//! - **A full disk can be emptied**: when no merge fits, files are rewritten [in place](in_place), one at a time.
//! - **Nothing runs by itself**: no journal, no memtable, no worker. An empty database has no files but its lock.
//! - **Memory**: filters and indexes are partitioned. A sixteenth of the cache's capacity pins the partitions that are read
//!   first; the others share a [`BlockCache`] with data blocks, which the node resizes.
//! - **What a shard thread never does**: delete files. Superseded views are kept until a writer finds them unused.
//!
//! A value is a slice of the engine's block: no copy per read, and a value that is kept keeps its block of 4 KiB or more.
//! Key-value separation stays off: its files miss a sync that a loss of power would find.

mod changes;
pub mod checkpoint;
mod compaction;
mod compaction_filter;
mod directory;
mod discards;
mod engine;
mod error;
mod factory;
mod fault;
mod file_growth;
mod filter_limit;
pub mod in_place;
mod ingest;
pub mod long_values;
mod losses;
mod manifest;
mod opener;
mod run_scan;
pub mod salvage;
mod scan;
mod snapshot;
mod space_amplification;
mod state;
mod strategy;
mod table;
pub mod tree_views;
pub mod verify;
mod view;

pub use engine::LsmEngine;
pub use error::describe_damage;
pub use factory::LsmFactory;
pub use fault::{FaultSwitch, Refusal};
pub use table::BlockCache;
