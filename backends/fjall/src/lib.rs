//! The `fjall` database behind the storage trait.
//!
//! fjall is a whole database: a journal, memtables, named maps and threads of its own around `lsm-tree`, which the engine
//! `lsm` drives directly. This one keeps one map in it and uses what suits a caller with a commit log:
//!
//! ```text
//!   ingest ──► Keyspace::start_ingestion ──► table files, manifest, all synced       the journal stays empty
//!   readers ─► a published view of the tables, with the reader of `lsm`              they wait for no install
//!   fjall's worker ──► compactions, when it likes ──► hooks                          `compact(Due)` is mostly idle
//! ```
//!
//! What fjall does not do, and this crate does:
//!
//! - **Directories that are there after a loss of power.** fjall does not sync the directory of its maps. A database is made under
//!   another name, synced whole and renamed, so it exists whole or not at all; later nothing makes a directory.
//! - **A way back.** One failed compaction poisons fjall until it is opened again, and a failed install can leave the
//!   manifest ahead of what is in memory. The next ingest reopens the files, as soon as nobody reads.
//! - **Nonblocking reads.** fjall waits for installs and for the disk, and its cache cannot shrink. So its tables are read as
//!   `lsm` reads them.
//! - **Salvage.** A table with a damaged block is replaced by its readable part, while the database is closed.
//! - **Checkpoints.** An empty database gets links to the table files.
//! - **A way out of a full disk.** While there is no room for its merges, the worker is off and files are rewritten in place.
//! - **Long values.** Its merges would hold many of them. Once there is one, the worker is off, and `compact` merges as `lsm` does.
//! - **Bounds.** Values are never inserted one by one: that may sleep in the caller, and its queue between the worker and
//!   itself has deadlocked.
//!
//! What is left out is said by [`Capability`](backend::Capability).

mod checkpoint;
mod compaction_filter;
mod database;
mod engine;
mod error;
mod factory;
mod in_place;
mod ingest;
mod metadata;
mod salvage;
mod state;
#[cfg(test)]
mod tests;

pub use engine::FjallEngine;
pub use factory::FjallFactory;
