//! Monitoring for the console, `nodetool` and Prometheus. It is kept in memory. A node that restarts gets the
//! samples and events back from its peers, and loses the rest.
//!
//! ```text
//!  REST ─► queue ─► service ─┬─► reports of this node ◄─ shards' statistics, storage, and a sample every 5 s
//!                            └─► rpc ─► queue ─► service of each other node
//! ```

mod checklist;
mod clients;
mod cluster;
mod diagnostics;
mod event_sources;
mod events;
mod findings;
mod history;
mod hot_keys;
mod keyspaces;
mod large_data;
mod moves;
mod peer_history;
mod queue;
mod repairs;
mod requests;
mod sample;
mod sampler;
mod series;
mod service;
mod statement_findings;
mod statement_history;
mod statements;
pub(crate) mod tables;
mod tablets;
mod tasks;
mod transactions;

pub use moves::MoveProgress;
pub use queue::{MonitorJob, MonitorQueue};
pub use series::{example_series, series};
pub use service::MonitorInit;
