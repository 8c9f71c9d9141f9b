//! Per-row TTL: the background service that deletes the rows whose TTL column has passed.
//!
//! | module | job |
//! |---|---|
//! | [`planner`] | begins the scans of a node, assigns their tablets, and saves their progress |
//! | [`worker`] | reads one shard's pages from the local replica, which only proposes rows |
//! | `delete` | decides on each proposed row with the other replicas, and deletes it |
//! | `cutoff` | says which expiration times have surely passed |
//!
//! # Invariants
//! * A deletion never shadows a later value of the TTL column.
//! * Safety does not depend on who scans. Two nodes may expire the same row at once.
//! * Without a table that has a TTL column, no timer runs and nothing is read.

pub mod bugs;
mod context;
mod cutoff;
mod delete;
mod error;
mod owner;
pub mod planner;
mod scan;
mod service;
mod store;
pub mod worker;

pub use context::ExpiryContext;
pub use cutoff::has_expired;
pub use service::{ExpiryCounters, RowExpiry};
