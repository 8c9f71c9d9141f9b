//! The background work of materialized views and global indexes: builds and checks.
//!
//! | module | job |
//! |---|---|
//! | [`builds`] | fills a new view from this node's base rows, and reports its progress to group 0 |
//! | [`checks`] | compares views with their base tables, on request or after a possible loss of updates |
//! | [`admin`] | responds to what operators ask about views |
//!
//! This crate decides what runs when, and on which shard or node. The reads and writes of each
//! step are in `node_coordinator`, which also sends the view updates of ordinary writes.

pub mod admin;
pub mod bugs;
pub mod builds;
pub mod checks;
#[doc(hidden)]
pub mod fuzz;

pub use builds::ViewBuilds;
pub use checks::context::ViewCheckContext;
pub use checks::tasks::{ViewCheckCounters, ViewChecks};
pub use checks::unsynced_file::UnsyncedFile;

/// Operators set the level of these lines with the logger `messina`.
const LOGGER: &str = "messina::views";
