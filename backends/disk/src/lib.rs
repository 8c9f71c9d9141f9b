//! The simulated disk of the tests: one tree of files that loses power, fills up and decays.
//!
//! ```text
//!   node_env::SimFiles ──────────┐
//!   backend_memory::MemoryFiles ─┴─► Mount, OpenFile ─► SimDisk: files, hard links, one capacity, crashes, damage
//!   the `memory` engine ───────────────────────────────────┘ (it takes space, but has no files)
//! ```
//!
//! Beside what programs see, the disk keeps what a power cut would leave: the bytes that each write has replaced since the last
//! sync of its file, and the changes of each directory since its last sync. Faults that are planned for a kind of call belong to
//! the adapters, which know why a call is made.
//!
//! Everything follows from the seeds given. Only the `simulation` features depend on this crate, so users do not get it.

mod chance;
mod content;
mod directory;
mod disk;
mod error;
mod file;
mod mount;
mod tree;

pub use chance::Guarantees;
pub use disk::{Crash, SimDisk, Tear};
pub use error::DiskError;
pub use file::SECTOR;
pub use mount::{Lock, Mount, OpenFile};
pub use tree::{Metadata, StoredFile};
