//! What a node tells operators about itself and its cluster.
//!
//! | module | job |
//! |---|---|
//! | [`admin`] | responds to the REST API's requests for status, placement and progress |
//! | [`health`] | decides whether the cluster and its data are healthy, and whether a node may stop |
//! | [`metrics`] | gathers the status and the metrics of this node |
//! | [`reports`] | takes samples, and builds the reports of the console and of `nodetool` |
//! | [`tasks`], [`compactions`] | list the long jobs |
//! | [`index_recall`] | measures the recall of vector indexes |
//! | `key_check` | finds out whether the next start would have the master keys: [`KeyCheck`] |
//! | `standby_positions` | reads how far the followers of a standby are: [`StandbyPositions`] |
//! | `unencrypted` | finds what is still in the clear: [`EncryptionMonitor`] |
//! | `upgrade` | tells whether this node holds an upgrade |
//! | `virtual_tables` | generates the rows of virtual tables: [`NodeVirtualTables`] |
//! | `warnings`, `redaction` | keep the latest warnings of the log: [`RecentWarnings`] |
//!
//! They see the node through one [`MonitorContext`]. `node_api` serves all of this over HTTP.

pub mod admin;
pub mod compactions;
mod context;
mod estimates;
pub mod health;
pub mod index_recall;
mod key_check;
mod large_data;
pub mod metrics;
mod names;
mod program;
mod redaction;
mod report_errors;
pub mod reports;
mod standby_positions;
mod table_storage;
pub mod tasks;
mod unencrypted;
mod upgrade;
mod virtual_tables;
mod warnings;

pub use context::{MonitorContext, SetOptions, WriteStored};
pub use key_check::{KeyCheck, scheduled_location};
pub use names::{names, table_name};
pub use program::Program;
pub use standby_positions::StandbyPositions;
pub use table_storage::{TableStorage, disk_bytes_of};
pub use unencrypted::EncryptionMonitor;
pub use virtual_tables::NodeVirtualTables;
pub use warnings::RecentWarnings;

/// Operators set the level of these lines with the logger `messina`.
const LOGGER: &str = "messina::monitor";
