//! The storage trait, its numbered contract and its conformance suite.
//!
//! An engine keeps one ordered map from bytes to bytes.
//! It is written by sorted batches only (an [`Ingest`], atomic and durable when it finishes) and read through
//! point lookups and [`Snapshot`]s; everything that CQL means is the business of the layers above.
//!
//! ```text
//!   sorted rows ──► Engine::ingest ──► put/delete… ──► finish    atomic, durable, visible
//!   readers     ──► Engine::get, Engine::snapshot ──► get, multi_get, scan
//!   offload     ──► Engine::compact ──► GcHooks::run ──► GcRun::visit   bounded steps, by the caller's thread
//! ```
//!
//! All calls block and an engine starts no work on its own, so *who* waits for a disk is visible in the caller.
//! What an engine must do is written in [`contract`], as numbered clauses; [`conformance`] holds a check for each:
//! one line, [`backend_conformance!`], makes them tests of an engine.

// This crate is part of the stable API.
#![warn(missing_docs)]

#[doc(hidden)]
pub mod block_cache;
mod budget;
mod capability;
mod changes;
pub mod conformance;
pub mod contract;
pub mod directory;
mod engine;
mod entries;
mod error;
mod feature;
mod former;
mod gc;
#[doc(hidden)]
pub mod ghost_cache;
mod limits;
pub mod long_blocks;
mod merge;
mod missing;
mod open;
pub mod page_cache;
mod properties;
mod published;
mod range_options;
#[doc(hidden)]
pub mod suggestions;

pub use budget::DiskBudget;
pub use bytes::Bytes;
pub use capability::Capability;
pub use changes::{ChangeVisitor, Changes, Visited};
pub use encryption::Keyring;
pub use engine::files::{EntryCheck, Export, FileRange, Import};
pub use engine::live_file::LiveFile;
pub use engine::pieces::{Piece, PieceChunk};
pub use engine::{
    Backlog, CacheLookups, CompactionGoal, Damage, Direction, Engine, Entry, FilterMemory, Health,
    Ingest, Ingested, Progress, ReadOptions, Reclaimed, Scan, Snapshot, SstableVisitor, Stats,
    Unencrypted, VerifyReport, Visitor,
};
pub use entries::Entries;
pub use error::Error;
pub use feature::Feature;
#[doc(hidden)]
pub use former::WithFormerMethods;
pub use gc::{Gc, GcHooks, GcRun, KeepAll};
pub use limits::{MAX_KEY_BYTES, MAX_VALUE_BYTES};
pub use merge::{Age, MergeOperator, Merged, OtherVersions};
pub use missing::{default_methods, feature_warnings};
pub use open::{Factory, OpenOptions};
pub use properties::{
    MAX_PROPERTIES_BYTES, OverlappingSstables, PropertyCollector, PropertyHooks, Sstable,
};
pub use published::Published;
pub use range_options::{
    CompactionStrategy, Compression, PrefixExtractor, RangeHooks, RangeOptions,
};

/// The former name of [`CompactionGoal`]; engines written against earlier releases use it.
pub use engine::CompactionGoal as Goal;

/// The former name of [`directory`]; engines written against earlier releases use it.
pub mod folder {
    pub use crate::directory::{
        DatabaseDirectory as Folder, cached_files, cached_files_under, create_durably,
        sync_directory as sync_folder,
    };
}
