//! Ordered maps with seeded faults: the reference engine, and the engines of simulations.
//!
//! A [`MemoryDisk`] holds the databases of one machine; [`MemoryFactory`] opens engines on it.
//! With the feature `simulation` it lies on a simulated disk, which outlives the engines, so a test can crash a node and open its
//! data again. `SimulatedSstableFactory` then runs the real `sstable` engine on the files of that disk, with the same faults.
//!
//! ```text
//!   MemoryFactory ─► MemoryEngine ─┬─ reads ──► Version: runs, newest first
//!                                  ├─ ingest ─► a run of its own ─► finish swaps the Version
//!                                  └─ compact ► all runs become one: versions, deletes, garbage go
//!   MemoryDisk: capacity, faults to come, crash(seed), damage(seed), what was asked of it
//! ```
//!
//! Everything is deterministic: no clock, no randomness but the seeds given, no thread.
//! Cost: a read visits every run, so compact as with a real engine; each entry carries a checksum that reads check.
//!
//! Invariants: a version is immutable, and a directory names exactly one; swapping it is the only commit.

mod compaction;
#[cfg(feature = "simulation")]
mod controls;
#[cfg(feature = "simulation")]
mod device;
mod disk;
mod engine;
mod factory;
#[cfg(feature = "simulation")]
mod file_faults;
#[cfg(feature = "simulation")]
mod file_system;
mod ingest;
#[cfg(feature = "simulation")]
mod kind;
mod losses;
mod mix;
#[cfg(not(feature = "simulation"))]
mod no_device;
mod run;
mod snapshot;
#[cfg(feature = "simulation")]
mod sstable;

pub use disk::{Fault, MemoryDisk, Operation};
pub use engine::MemoryEngine;
pub use factory::MemoryFactory;
#[cfg(feature = "simulation")]
pub use file_system::MemoryFiles;
#[cfg(feature = "simulation")]
pub use kind::EngineKind;
#[cfg(feature = "simulation")]
pub use sstable::SimulatedSstableFactory;
