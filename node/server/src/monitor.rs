//! Monitoring for the console, `nodetool` and Prometheus. It is kept in memory, and lost at a restart.
//!
//! ```text
//!  REST ─► queue ─► service ─┬─► reports of this node ◄─ shards' statistics, storage, and a sample every 5 s
//!                            └─► rpc ─► queue ─► service of each other node
//! ```

mod clients;
mod cluster;
mod findings;
mod history;
mod hot_keys;
mod large_data;
mod moves;
pub(crate) mod repairs;
pub(crate) mod requests;
mod service;
mod statements;
pub(crate) mod tables;
mod tablets;
mod tasks;

pub(crate) use moves::MoveProgress;
pub(crate) use service::MonitorInit;
