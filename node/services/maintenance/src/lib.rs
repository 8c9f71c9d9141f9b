//! Carries out what operators ask a node to do with its data.
//!
//! | module | job |
//! |---|---|
//! | `storage`, `verify`, `indexes`, `master_key` | flush, compact, verify files, rebuild indexes, rotate the master key: [`StorageAdmin`] |
//! | `snapshots`, `local_snapshots`, `cluster_snapshots` | take, list and clear: [`SnapshotAdmin`] |
//! | `backup_schedule`, `location_check` | show and change the schedule of backups, for [`SnapshotAdmin`] |
//! | `backup_keys` | gives the location of scheduled backups a new master key: [`BackupKeys`] |
//! | `settlements` | applies decided writes before a backup: [`serve_settlements`] |
//! | `missing_rows`, `saved_rows` | finds and writes back the rows that a table has lost: [`serve_row_scans`] |
//! | `tasks`, `repair` | begin and abort repairs, view checks and topology operations: [`TaskAdmin`] |
//! | `hints` | waits until hints are delivered: [`HintAdmin`] |
//! | [`system_writes`] | passes a superuser's CQL writes to system tables on to group 0 |
//!
//! The work itself is in `node_storage`, `node_snapshot` and `node_coordinator`. Their requests are
//! here so that those crates, and the backup commands, do not depend on the REST server.

mod backup_keys;
mod backup_schedule;
mod cluster_snapshots;
mod hints;
mod indexes;
mod local_snapshots;
mod location_check;
mod master_key;
mod missing_rows;
mod repair;
mod saved_rows;
mod settlements;
mod snapshots;
mod storage;
pub mod system_writes;
mod tasks;
mod verify;

pub use backup_keys::BackupKeys;
pub use hints::HintAdmin;
pub use local_snapshots::SnapshotContext;
pub use missing_rows::{BEFORE_MISSING_ROWS, serve_row_scans};
pub use repair::request_repair;
pub use settlements::serve_settlements;
pub use snapshots::SnapshotAdmin;
pub use storage::StorageAdmin;
pub use tasks::TaskAdmin;
