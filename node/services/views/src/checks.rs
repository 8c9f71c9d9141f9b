//! View checks as tasks of a node: those that an operator asks for, and those that start because view updates may be lost.
//!
//! Shard 0 coordinates one of each kind at a time. A check covers the whole cluster: each tablet of
//! the base table and of the view is in the *share* of one of its replicas. A node scans its share
//! in *rounds*, on all its shards, and keeps nothing from one round to the next.

pub mod automatic;
pub(crate) mod context;
pub mod losses;
pub(crate) mod message;
mod needs;
pub mod requested;
mod round;
mod run;
mod shares;
pub(crate) mod tasks;
pub(crate) mod unsynced_file;
pub mod worker;
